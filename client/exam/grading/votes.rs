//! Autograder checks for how a student's node responds to vote requests. Times are in virtual seconds.
//!
//! A check controls the nodes through a [`Trial`], which executes commands and records them as a replayable script:
//!
//! - `play 2 refuses` replaces node_2 with a stub that denies its vote.
//! - `see 1: …` asserts that node_1 handles a given call, and `never 1: …` that it does not. Such an assertion is
//!   called a *claim*.
//!
//! The last argument of [`Trial::fail`] holds the claims to add to the end of the script.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::problem::Problem;
use super::result::{CheckError, CheckResult};
use super::startup::start_serving_nodes;
use super::trial::{LEADER_WAIT_SECS, Trial};
use crate::exam::student::history::RecordedCall;
use crate::exam::student::world::World;

/// The node that runs the student's file when the other two nodes are stubs.
pub const STUDENT_NODE: NodeId = NodeId(1);
pub const PEERS_REFUSE_VOTES: [&str; 2] = ["play 2 refuses", "play 3 refuses"];
/// The number of heartbeats that [`check_after_election`] waits for before it requests votes: two per follower.
const HEARTBEATS_TO_AWAIT: usize = 4;

// Each rule has two lines: a requirement of the course assignment, and a hint in the form of a question.
const RULE_VOTE_IN_NEW_TERM: &str = "A vote is valid for one term. In a newer term the node can vote again.
  What does request_vote() do with its stored vote when it sees a newer term?";
const RULE_REJECT_OLD_TERM: &str = "A vote for an older term is refused.
  Does request_vote() compare the terms?";

/// Requests a vote from the student's node. If the reply has an unexpected type, such as a string or a list, the check
/// is inconclusive.
fn request_vote(trial: &mut Trial, term: i64, candidate: u64) -> Result<RecordedCall, CheckError> {
    let call = trial.request_vote(STUDENT_NODE, term, candidate)?;
    match &call.response {
        None | Some(MethodResponse::Value(Value::Nil | Value::Bool(_) | Value::Int(_)) | MethodResponse::Fault(_)) => {
            Ok(call)
        }
        _ => call.inconclusive_as_custom_call(),
    }
}

/// Makes the check inconclusive if the call has neither granted nor denied the vote. None counts as a denial, because a
/// candidate treats it as one.
fn expect_answer(trial: &Trial, call: &RecordedCall) -> Result<(), CheckError> {
    match call.exception_message() {
        Some(message) if !call.returned_none() => trial.inconclusive(message),
        _ if call.response.is_none() => trial.inconclusive(format!("{} gets no answer", call.request_text())),
        _ => Ok(()),
    }
}

/// Starts the student's node, and immediately requests its vote for node_2 in term 5. Returns the trial and that call.
/// The check is inconclusive if the node denies the vote.
fn start_as_voter(world: &mut World) -> Result<(Trial<'_>, RecordedCall), CheckError> {
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let first_vote = request_vote(&mut trial, 5, 2)?;
    if first_vote.returned_truthy() {
        return Ok((trial, first_vote));
    }
    let denial = || format!("it grants no first vote: {} = {}", first_vote.request_text(), first_vote.response_text());
    trial.inconclusive(first_vote.exception_message().unwrap_or_else(denial))
}

/// Returns `result`, unless the nodes vote in their own way, which the stubs cannot imitate. To find out, sends a vote
/// request. That changes the node's state, so the check must end here.
pub fn unless_custom_vote_reply<T>(trial: &mut Trial, result: Result<T, CheckError>) -> Result<T, CheckError> {
    if trial.exited_node().is_none() {
        // 99 is an arbitrary high term.
        request_vote(trial, 99, 2)?;
        // Some nodes send their vote later, in a separate call.
        trial.sleep(1.0)?;
        trial.inconclusive_if_custom_protocol()?;
    }
    result
}

/// Makes the check inconclusive if the term is not the first parameter of the node's own vote requests. The checks call
/// `request_vote(TERM, CANDIDATE)`, so a node that expects another order would misread their requests.
fn inconclusive_if_term_not_first(trial: &mut Trial) -> Result<(), CheckError> {
    let own_id = Value::Int(STUDENT_NODE.0 as i64);
    trial.without_recording(|trial| {
        // An abort during this wait must not discard a failure that the caller has already observed.
        let Ok(Some(request)) = wait_for_election(trial, 0.0) else { return Ok(()) };
        match &request.request.params[..] {
            // The order looks swapped only if the node's ID is the first parameter and not also the last.
            [first_param @ Value::Int(_), .., last_param] if *first_param != own_id || *last_param == own_id => Ok(()),
            _ => request.inconclusive_as_custom_call(),
        }
    })
}

fn expect_no_double_vote(trial: &mut Trial) -> Result<(), CheckError> {
    let Some(violation) = trial.world.history.check_double_vote(STUDENT_NODE) else { return Ok(()) };
    inconclusive_if_term_not_first(trial)?;
    trial.fail_with_violation(violation)
}

/// Checks that a node votes at most once per term: before, during and after an election.
pub fn check_one_vote_per_term(world: &mut World) -> CheckResult {
    let mut trial = check_before_election(world)?;

    let since = trial.now();
    let election = wait_for_election(&mut trial, since);
    if let Ok(Some(own_request)) = &election {
        check_during_election(&mut trial, own_request)?;
    }

    // This part starts new nodes, so it can find a failure even if the run above was aborted.
    check_after_election(world)?;

    match election? {
        Some(_) => Ok("a node votes once per term, and a candidate votes for itself".to_string()),
        None => Ok("a node votes once per term".to_string()),
    }
}

/// Checks that a follower grants one vote in each new term. Returns the trial, whose node is still running.
fn check_before_election(world: &mut World) -> Result<Trial<'_>, CheckError> {
    let (mut trial, first_vote) = start_as_voter(world)?;
    let second_vote = request_vote(&mut trial, 5, 3)?;
    expect_no_double_vote(&mut trial)?;
    for term in [6, 7] {
        let new_term_vote = request_vote(&mut trial, term, 3)?;
        if !new_term_vote.returned_truthy() {
            inconclusive_if_term_not_first(&mut trial)?;
            let remark = "nobody else asks in this term: this must be True";
            let evidence =
                vec![first_vote.evidence_line(""), second_vote.evidence_line(""), new_term_vote.evidence_line(remark)];
            let claim = format!("see 1: {} = True", new_term_vote.request_text());
            let message = format!("{STUDENT_NODE} does not vote in term {term}");
            let result = trial.fail(RULE_VOTE_IN_NEW_TERM, message, evidence, &claim);
            let problem = Problem::of_call(&new_term_vote).filter(|_| !new_term_vote.returned_none());
            return result.map_err(|error| error.with_problem(problem));
        }
    }
    expect_answer(&trial, &second_vote)?;
    Ok(trial)
}

/// Checks that the candidate that has sent `own_request` does not vote for another node in the same term. It cannot win
/// the election, because both stubs deny their votes.
fn check_during_election(trial: &mut Trial, own_request: &RecordedCall) -> Result<(), CheckError> {
    inconclusive_if_term_not_first(trial)?;
    let Some(Value::Int(term)) = own_request.request.params.first() else {
        return own_request.inconclusive_as_custom_call();
    };

    // Give the candidate time to finish counting its votes.
    trial.sleep(1.0)?;
    let rival_vote = request_vote(trial, *term, 2)?;
    expect_no_double_vote(trial)?;
    expect_answer(trial, &rival_vote)
}

/// Lets three nodes elect a leader and exchange a few heartbeats. Then asks each node to vote for another candidate in
/// the leader's term, and checks that no node votes twice.
fn check_after_election(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_serving_nodes(world, &[])?;
    // Pass if no leader is elected or a node exits, because other checks report those failures.
    let Some(leader) = trial.wait_for_leader()? else { return Ok(()) };
    let since = trial.now();
    trial.wait_until(LEADER_WAIT_SECS, |trial| {
        trial.calls_since(since, RecordedCall::is_heartbeat).len() >= HEARTBEATS_TO_AWAIT
    })?;
    let request = trial.calls_since(0.0, |call| call.is_vote_request() && call.calling_node() == Some(leader)).pop();
    let (Some(&Value::Int(term @ 0..)), &[follower_a, follower_b], None) =
        (request.and_then(|call| call.request.params.first()), &trial.other_nodes(leader)[..], trial.exited_node())
    else {
        return Ok(());
    };
    for (voter, candidate) in [(follower_a, follower_b), (follower_b, follower_a), (leader, follower_a)] {
        trial.request_vote(voter, term, candidate.0)?;
        if let Some(violation) = trial.world.history.check_double_vote(voter) {
            return trial.fail_with_violation(violation);
        }
    }
    Ok(())
}

/// Waits until the stubs have answered two vote requests that started at or after `since`. Returns the first request,
/// or `None` on timeout. An error means that the run was aborted.
pub fn wait_for_election(trial: &mut Trial, since: f64) -> Result<Option<RecordedCall>, CheckError> {
    let is_completed_request = |call: &RecordedCall| call.is_vote_request() && call.ended_at.is_some();
    let has_two_answers =
        trial.wait_during_election(|trial| trial.calls_since(since, is_completed_request).len() >= 2)?;
    if !has_two_answers {
        return Ok(None);
    }

    Ok(Some(trial.calls_since(since, is_completed_request)[0].clone()))
}

/// Checks that the node denies a vote for an older term. This check is not graded, because the assignment's code
/// template does not require the behaviour.
pub fn check_old_term_denied(world: &mut World) -> CheckResult {
    let (mut trial, first_vote) = start_as_voter(world)?;
    trial.record_claim("see 1: request_vote(5, 2) = True")?;
    let old_term_vote = request_vote(&mut trial, 3, 3)?;
    if old_term_vote.returned_truthy() {
        inconclusive_if_term_not_first(&mut trial)?;
        let evidence = vec![first_vote.evidence_line(""), old_term_vote.evidence_line("an older term")];
        let message = format!("{STUDENT_NODE} votes in term 3 after term 5");
        return trial.fail(RULE_REJECT_OLD_TERM, message, evidence, "never 1: request_vote(3, 3) = True");
    }
    expect_answer(&trial, &old_term_vote)?;
    Ok("a node refuses a vote request from an older term".to_string())
}
