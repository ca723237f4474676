//! Autograder checks for how a student's node responds to vote requests. Times are in virtual seconds.
//!
//! The claim `see 1: …` asserts that node_1 handles a given call, and `never 1: …` that it does not.
//!
//! A check is inconclusive if, for example, the student's calls differ from the assignment's
//! `request_vote(TERM, CANDIDATE)`.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::types::NodeId;

use super::problem::{Problem, RULE_ANSWER_CALLS};
use super::result::{CheckError, CheckResult, with_optional_part};
use super::startup::start_serving_nodes;
use super::timing::LEADER_WAIT_SECS;
use super::trial::Trial;
use super::two_leaders::check_vote_of_running_leader;
use crate::exam::student::history::{RUN_START, RecordedCall};
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::World;

/// The node that runs the student's file when the other two nodes are stubs.
pub const STUDENT_NODE: NodeId = NodeId(1);
/// Commands that replace node_2 and node_3 with stubs. `play 2 refuses` means: let a stub play the part of node_2, and
/// deny every vote.
pub const PEERS_REFUSE_VOTES: [&str; 2] = ["play 2 refuses", "play 3 refuses"];
/// The term of the first vote that a check requests.
const FIRST_TERM: i64 = 5;

// Each rule has two lines: a requirement of the course assignment, and a hint in the form of a question.
const RULE_VOTE_IN_NEW_TERM: &str = "A vote is valid for one term. In a newer term the node can vote again.
  What does request_vote() do with its stored vote when it sees a newer term?";
const RULE_REJECT_OLD_TERM: &str = "A vote for an older term is refused.
  Does request_vote() compare the terms?";

/// Checks that a node votes at most once per term: before, during and after an election. Also checks that a leader
/// does not keep leading beside a node that it has voted for.
pub fn check_one_vote_per_term(world: &mut World) -> CheckResult {
    let mut trial = check_before_election(world)?;

    let since = trial.now();
    let summary = match wait_for_election(&mut trial, since) {
        Ok(Some(own_request)) => {
            check_during_election(&mut trial, &own_request)?;
            "a node votes once per term, and a candidate votes for itself"
        }
        // The node has not asked for two votes in time.
        Ok(None) => "a node votes once per term",
        // The simulator has aborted the run, for example because the node prints too much. `check_after_election`
        // starts new nodes, so it may still find a failure.
        Err(abort) => {
            check_after_election(world)?;
            return Err(abort);
        }
    };

    check_after_election(world)?;
    Ok(summary.to_string())
}

/// Checks that a follower grants one vote in each new term. Returns the trial, whose node is still running.
fn check_before_election(world: &mut World) -> Result<Trial<'_>, CheckError> {
    // Two candidates ask in the same term.
    let (mut trial, first_vote) = start_as_voter(world)?;
    let rival_request = ask_student_for_vote(&mut trial, FIRST_TERM, NodeId(3))?;
    expect_no_double_vote(&mut trial)?;

    // In each later term, the node must be free to vote again.
    for term in [FIRST_TERM + 1, FIRST_TERM + 2] {
        let new_term_request = ask_student_for_vote(&mut trial, term, NodeId(3))?;
        if !new_term_request.returned_truthy() {
            wait_and_check_argument_order(&mut trial)?;
            let earlier_calls = vec![first_vote.evidence_line(), rival_request.evidence_line()];
            return fail_for_denied_vote(&mut trial, term, &new_term_request, earlier_calls);
        }
    }

    // This comes last, because an inconclusive result would hide the failures above.
    inconclusive_if_unanswered(&trial, &rival_request)?;
    Ok(trial)
}

/// Fails the check because the node has not granted `request`, the only one in `term`. Adds that call to `evidence`.
fn fail_for_denied_vote<T>(
    trial: &mut Trial,
    term: i64,
    request: &RecordedCall,
    mut evidence: Vec<EvidenceLine>,
) -> Result<T, CheckError> {
    evidence.push(request.evidence_line_with_remark("nobody else asks in this term: this must be True"));
    let claim = format!("see 1: {} = True", request.request_text());
    let message = format!("{STUDENT_NODE} does not vote in term {term}");

    // If `request_vote()` has raised an exception, cite it as the `Problem` behind the failure. A method that returns
    // Python's None also causes an XML-RPC error, but that is an ordinary denial, so there is nothing to cite.
    let exception = if request.returned_none() { None } else { Problem::from_failed_call(request) };
    let rule = if request.response.is_none() { RULE_ANSWER_CALLS } else { RULE_VOTE_IN_NEW_TERM };
    trial.fail(rule, message, evidence, &claim).map_err(|error| error.with_problem(exception))
}

/// Checks that the candidate that has sent `own_request` does not vote for another node in the same term. It cannot win
/// the election, because both stubs deny their votes.
fn check_during_election(trial: &mut Trial, own_request: &RecordedCall) -> Result<(), CheckError> {
    wait_and_check_argument_order(trial)?;
    let Some(&Value::Int(term)) = own_request.request.params.first() else {
        return own_request.inconclusive_as_custom_call();
    };

    // Give the candidate time to finish counting its votes.
    trial.sleep(1.0)?;
    let rival_request = ask_student_for_vote(trial, term, NodeId(2))?;
    expect_no_double_vote(trial)?;
    inconclusive_if_unanswered(trial, &rival_request)
}

/// The number of heartbeats that [`check_after_election`] waits for before it requests votes: two per follower.
const HEARTBEATS_TO_AWAIT: usize = 4;

/// Lets three nodes elect a leader and exchange a few heartbeats. Then tests vote requests in the leader's term, and in
/// later terms.
fn check_after_election(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_serving_nodes(world, &[])?;

    // Pass if no leader is elected or a node exits, because other checks report those failures.
    let Some(leader) = trial.wait_for_leader()? else { return Ok(()) };
    let since = trial.now();
    trial.wait_until(LEADER_WAIT_SECS, |trial| {
        trial.calls_since(since, RecordedCall::is_heartbeat).len() >= HEARTBEATS_TO_AWAIT
    })?;
    if trial.exited_node().is_some() {
        return Ok(());
    }

    check_votes_in_term_of_leader(&mut trial, leader)?;
    check_vote_of_running_leader(&mut trial)
}

/// Asks each node to vote for another candidate in the leader's term, and checks that no node votes twice.
fn check_votes_in_term_of_leader(trial: &mut Trial, leader: NodeId) -> Result<(), CheckError> {
    // Without the leader's term, this check cannot ask for a second vote in that term.
    let Some(term) = latest_election_term(trial, leader) else { return Ok(()) };
    let followers = trial.other_nodes(leader);
    let [follower_a, follower_b] = followers[..] else { return Ok(()) };
    for (voter, candidate) in [(follower_a, follower_b), (follower_b, follower_a), (leader, follower_a)] {
        trial.request_vote(voter, term, candidate)?;
        if let Some(violation) = trial.world.history.check_double_vote(voter) {
            return trial.fail_with_violation(violation);
        }
    }
    Ok(())
}

/// Returns the term in the latest vote request of `candidate`, or `None` if that request shows no valid term.
fn latest_election_term(trial: &Trial, candidate: NodeId) -> Option<i64> {
    let latest = trial.vote_requests_from(candidate).pop()?;
    match latest.request.params.first() {
        Some(&Value::Int(term)) if term >= 0 => Some(term),
        _ => None,
    }
}

/// Checks that the node denies a vote for an older term. This check is not graded, because the assignment's code
/// template does not require the behaviour.
pub fn check_old_term_denied(world: &mut World) -> CheckResult {
    let (mut trial, first_vote) = start_as_voter(world)?;
    trial.record_claim(&format!("see 1: request_vote({FIRST_TERM}, 2) = True"))?;

    let old_term = 3;
    let old_term_request = ask_student_for_vote(&mut trial, old_term, NodeId(3))?;
    if old_term_request.returned_truthy() {
        wait_and_check_argument_order(&mut trial)?;
        let evidence = vec![first_vote.evidence_line(), old_term_request.evidence_line_with_remark("an older term")];
        let message = format!("{STUDENT_NODE} votes in term {old_term} after term {FIRST_TERM}");
        let claim = format!("never 1: request_vote({old_term}, 3) = True");
        return trial.fail(RULE_REJECT_OLD_TERM, message, evidence, &claim);
    }

    inconclusive_if_unanswered(&trial, &old_term_request)?;
    let result = Ok("a node refuses a vote request from an older term".to_string());

    // Once the node is a candidate, its vote for node_2 is from an older term too, and must not be granted again.
    let Ok(Some(own_request)) = wait_for_election(&mut trial, RUN_START) else { return result };
    with_optional_part(result, || check_during_election(&mut trial, &own_request))
}

/// Starts the student's node, and immediately requests its vote for node_2 in [`FIRST_TERM`]. Returns the trial and
/// that call. The check is inconclusive if the node denies the vote.
fn start_as_voter(world: &mut World) -> Result<(Trial<'_>, RecordedCall), CheckError> {
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let first_vote = ask_student_for_vote(&mut trial, FIRST_TERM, NodeId(2))?;
    if first_vote.returned_truthy() {
        return Ok((trial, first_vote));
    }

    if let Some(problem) = Problem::from_failed_call(&first_vote) {
        return trial.inconclusive(problem.text, problem.rule);
    }
    let reason = format!(
        "it refuses even the first vote request: {} = {}",
        first_vote.request_text(),
        first_vote.response_text()
    );
    trial.inconclusive(reason, "Does request_vote() grant a vote in any newer term? Does it wait for a lock?")
}

/// Requests a vote from [`STUDENT_NODE`]. The reply may be a boolean, None, or an integer such as 0 or 1. Any other
/// value, such as a string or a list, makes the check inconclusive.
fn ask_student_for_vote(trial: &mut Trial, term: i64, candidate: NodeId) -> Result<RecordedCall, CheckError> {
    let call = trial.request_vote(STUDENT_NODE, term, candidate)?;
    if let Some(MethodResponse::Value(value)) = &call.response
        && !matches!(value, Value::Nil | Value::Bool(_) | Value::Int(_))
    {
        return call.inconclusive_as_custom_call();
    }
    Ok(call)
}

/// Makes the check inconclusive if the call has neither granted nor denied the vote. Python's None counts as a denial,
/// because a candidate treats it as one.
fn inconclusive_if_unanswered(trial: &Trial, call: &RecordedCall) -> Result<(), CheckError> {
    if call.returned_none() {
        return Ok(());
    }
    if let Some(problem) = Problem::from_failed_call(call) {
        return trial.inconclusive(problem.text, problem.rule);
    }
    if call.response.is_none() {
        return trial.inconclusive(format!("{} gets no answer", call.request_text()), RULE_ANSWER_CALLS);
    }
    Ok(())
}

fn expect_no_double_vote(trial: &mut Trial) -> Result<(), CheckError> {
    let Some(violation) = trial.world.history.check_double_vote(STUDENT_NODE) else { return Ok(()) };
    wait_and_check_argument_order(trial)?;
    trial.fail_with_violation(violation)
}

/// Waits until the stubs have answered two vote requests that started at or after `since`. Returns the first request,
/// or `None` on timeout. An error means that the run was aborted.
pub fn wait_for_election(trial: &mut Trial, since: f64) -> Result<Option<RecordedCall>, CheckError> {
    let is_completed_request = |call: &RecordedCall| call.is_vote_request() && call.ended_at.is_some();
    let has_two_answers =
        trial.wait_with_election_limit(|trial| trial.calls_since(since, is_completed_request).len() >= 2)?;
    if !has_two_answers {
        return Ok(None);
    }

    Ok(Some(trial.calls_since(since, is_completed_request)[0].clone()))
}

/// Makes the check inconclusive if the node seems not to expect the term first, as in `request_vote(CANDIDATE, TERM)`.
/// Such a node would misread the check's requests. Waits for an election, because the node's own request shows the
/// order.
fn wait_and_check_argument_order(trial: &mut Trial) -> Result<(), CheckError> {
    // The wait is not needed to reproduce a failure, so leave it out of the script.
    trial.without_recording(|trial| {
        // Ignore an abort during this wait. It must not discard a failure that the caller has already observed.
        let Ok(Some(own_request)) = wait_for_election(trial, RUN_START) else { return Ok(()) };
        if !may_start_with_term(&own_request.request.params) {
            return own_request.inconclusive_as_custom_call();
        }
        Ok(())
    })
}

/// Returns true if `params`, from a vote request of node_1, could be `TERM, …, CANDIDATE`. For example:
///
/// - `(2, 1)`: true. The node's ID is last.
/// - `(1, 1)`: true. Both orders look the same in term 1.
/// - `(1, 2)`: false. The node's ID is first, and only there.
/// - `("2", 1)` or `(2)`: false. There must be an integer, followed by at least one more parameter.
fn may_start_with_term(params: &[Value]) -> bool {
    let [Value::Int(first), .., last] = params else { return false };
    let own_id = STUDENT_NODE.0 as i64;
    *first != own_id || *last == Value::Int(own_id)
}

/// Ends a check with `result`, unless the nodes use a voting protocol that the stubs cannot imitate, such as replying
/// with a string. In that case the check is inconclusive.
///
/// To find out, this sends a vote request. The caller builds `result` beforehand, so that the request appears in
/// neither its evidence nor its script.
pub fn inconclusive_if_custom_voting<T>(trial: &mut Trial, result: Result<T, CheckError>) -> Result<T, CheckError> {
    if trial.exited_node().is_some() {
        return result;
    }

    // Whether the node grants the vote does not matter. The `?` ends the check if the reply has an unexpected type.
    let arbitrary_high_term = 99;
    ask_student_for_vote(trial, arbitrary_high_term, NodeId(2))?;

    // Some nodes send their vote later, in a separate call.
    trial.sleep(1.0)?;
    trial.inconclusive_if_custom_protocol()?;
    result
}
