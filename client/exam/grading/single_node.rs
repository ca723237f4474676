//! Autograder checks that run a student's file on node_1 only. The other two nodes are *stubs*, which send fixed
//! replies. Times are in virtual seconds, and each log entry is a string.
//!
//! A check controls the nodes through a [`Trial`], which executes commands and records them as a replayable script:
//!
//! ```text
//! lab 3             starts three nodes
//! play 2 refuses    replaces node_2 with a stub that denies its vote
//! play 3 refuses
//! run 20s           lets time pass
//! play 2 votes      node_2 now grants its vote
//! run 30s
//! see leader        asserts that there is a leader
//! ```

use raft_lab::http::xml_rpc::{MethodResponse, Value};

use super::problem::{RULE_BECOME_LEADER, RULE_ONE_FOLLOWER_SUFFICES, rule_for_exception};
use super::result::{
    CheckError, CheckResult, evidence_lines, evidence_lines_with_remark, inconclusive, with_optional_part,
};
use super::startup::start_serving_nodes;
use super::timing::LEADER_WAIT_SECS;
use super::trial::{TEST_ENTRY, Trial};
use super::votes::{PEERS_REFUSE_VOTES, STUDENT_NODE, inconclusive_if_custom_voting, wait_for_election};
use crate::exam::student::history::{RUN_START, RecordedCall};
use crate::exam::student::world::World;

/// The number of elections that the node loses before it is allowed to win.
const ELECTIONS_TO_LOSE: usize = 3;

/// Checks that the node becomes the leader with two votes of three, but not with only its own.
pub fn check_majority_election(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let first_election = wait_for_election(&mut trial, RUN_START)?;
    if first_election.is_none() {
        let reason = format!("it does not ask both others for a vote in {:.0} s", trial.leader_wait_secs());
        return trial.inconclusive_with_problem(&reason);
    }

    // The node votes for itself in each election that it loses, and must not add up these votes.
    for _ in 0..ELECTIONS_TO_LOSE {
        // A node that wrongly leads shows it only in a heartbeat, or in `is_leader()`, which is polled once per second.
        trial.sleep(1.5)?;
        if let Some(violation) = trial.world.history.check_minority_leader(STUDENT_NODE) {
            return trial.fail_with_violation(violation);
        }

        let since = trial.now();
        let next_election = wait_for_election(&mut trial, since)?;
        if next_election.is_none() {
            break;
        }
    }

    check_win_with_two_votes(trial)
}

/// Lets node_2 grant its vote from now on, and checks that the node becomes the leader.
fn check_win_with_two_votes(mut trial: Trial) -> CheckResult {
    trial.execute("play 2 votes")?;
    let since = trial.now();

    // Wait for node_2's vote only. With that vote and its own, the node has a majority and need not ask node_3.
    let is_granted = |call: &RecordedCall| call.is_vote_request() && call.returned_truthy();
    let has_vote = trial.wait_with_election_limit(|trial| !trial.calls_since(since, is_granted).is_empty())?;
    if has_vote {
        // Allow time for the node to become the leader, because some students' nodes count their votes after a delay.
        let is_leader = trial.wait_until(LEADER_WAIT_SECS, |trial| trial.leaders() == [STUDENT_NODE])?;
        if is_leader {
            return Ok("a candidate wins with two of three votes, but not with one".to_string());
        }
    }

    let mut evidence = evidence_lines_with_remark(trial.calls_since(since, is_granted), "two votes including its own");
    if let Some(poll) = trial.latest_leader_poll(STUDENT_NODE) {
        evidence.push(poll.evidence_line_with_remark("this must be True"));
    }
    let seconds = trial.now() - since;
    let message = format!("node_1 does not become leader within {seconds:.0} s, although node_2 would vote for it");
    let failure = trial.fail_with_problem(RULE_BECOME_LEADER, message, evidence, "see leader");
    inconclusive_if_custom_voting(&mut trial, failure)
}

// The remaining checks need node_1 as the leader.

/// The reason why a check is inconclusive if the leader's heartbeats stop.
pub const NO_REGULAR_HEARTBEATS: &str = "the check needs a leader that keeps sending heartbeats";

/// Starts the student's node and waits until it is the leader. Both stubs vote for it and accept its heartbeats.
pub fn start_as_leader(world: &mut World) -> Result<Trial<'_>, CheckError> {
    let mut trial = start_serving_nodes(world, &["play 2 votes", "play 3 votes"])?;

    let is_completed_heartbeat = |call: &RecordedCall| call.is_heartbeat() && call.ended_at.is_some();
    let is_working_leader = trial.wait_with_election_limit(|trial| {
        trial.leaders() == [STUDENT_NODE] && trial.calls_since(RUN_START, is_completed_heartbeat).len() >= 2
    })?;
    if !is_working_leader {
        let result = trial.inconclusive_with_problem("the check needs a leader that sends heartbeats");
        return inconclusive_if_custom_voting(&mut trial, result);
    }

    // A custom heartbeat may expect other answers than the stubs' True or False.
    let first_heartbeat = trial.heartbeats()[0];
    if first_heartbeat.is_custom() {
        return first_heartbeat.inconclusive_as_custom_call();
    }
    Ok(trial)
}

/// The number of times that [`append_until_taken`] offers the entry. The assignment allows a temporary False.
const MAX_APPENDS: usize = 3;
/// The reason why a check is inconclusive if the leader sends no entry. A leader must not pass by ignoring them all.
pub const NO_ENTRY_SENT: &str = "the check needs a leader that sends strings";

/// Appends [`TEST_ENTRY`] until the leader takes it: the leader returns True, or sends the entry to a follower. Returns
/// the client's last call, or `None` if the leader takes the entry in no attempt.
pub fn append_until_taken(trial: &mut Trial) -> Result<Option<RecordedCall>, CheckError> {
    for _ in 0..MAX_APPENDS {
        trial.wait_until_between_heartbeats()?;
        let client_call = trial.append(STUDENT_NODE, TEST_ENTRY)?;
        if client_call.returned_truthy() {
            return Ok(Some(client_call));
        }

        let is_sent = trial.wait_until(trial.allowed_heartbeat_interval(), |trial| trial.has_sent(TEST_ENTRY))?;
        if is_sent {
            return Ok(Some(client_call));
        }
    }
    Ok(None)
}

/// Checks that neither a leader nor another node returns True for an entry that no second node has accepted.
pub fn check_no_ack_without_replication(world: &mut World) -> CheckResult {
    // The assignment's client calls only the leader, so another node need not cope with the call. It may even hang.
    with_optional_part(check_answers_of_leader(world), || check_answer_of_non_leader(world))
}

/// Appends an entry at a node that has just started, as happens if the leader restarts after the client has found it.
/// Both other nodes are stopped, so the node cannot forward the entry.
fn check_answer_of_non_leader(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_serving_nodes(world, &["crash 2 3"])?;
    let client_call = trial.append(STUDENT_NODE, TEST_ENTRY)?;

    // Another truthy value may be a refusal, such as "not the leader", or the leader's ID.
    if matches!(client_call.response, Some(MethodResponse::Value(Value::Bool(true))))
        && let Some(violation) = trial.world.history.check_unreplicated_ack(&client_call)
    {
        return trial.fail_with_violation(violation);
    }
    Ok(())
}

/// Checks that the leader does not return True for an append if both followers reject the entry or are stopped.
fn check_answers_of_leader(world: &mut World) -> CheckResult {
    let rejecting_result = check_with_rejecting_followers(world);
    let stopped_result = check_with_stopped_followers(world);

    match (rejecting_result, stopped_result) {
        // A failure in either scenario counts, even if the other is inconclusive.
        (Err(CheckError::Fail(failure)), _) | (_, Err(CheckError::Fail(failure))) => Err(CheckError::Fail(failure)),
        (Err(inconclusive), _) | (_, Err(inconclusive)) => Err(inconclusive),

        (Ok(RejectionOutcome::EntryNotConfirmed), Ok(_)) => {
            Ok("an append is not confirmed if both followers refuse it or are stopped".to_string())
        }
        (Ok(RejectionOutcome::Untested), Ok(client_call)) => {
            // Only the stopped followers can show that the leader looks at the answers. An exception does not show it.
            if let Some(exception) = client_call.exception_summary() {
                let reason = format!("without followers, leader_receive_log() raises {exception}");
                return inconclusive(reason, rule_for_exception(&exception));
            }
            Ok("an append is not confirmed if both followers are stopped".to_string())
        }
    }
}

/// The two ways in which a leader can get through [`check_with_rejecting_followers`].
enum RejectionOutcome {
    /// The leader has not returned True for the rejected entry, which is correct.
    EntryNotConfirmed,
    /// The run proves nothing. For example, the leader raises an exception, or is allowed to ignore rejections.
    Untested,
}

fn check_with_rejecting_followers(world: &mut World) -> Result<RejectionOutcome, CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.wait_until_between_heartbeats()?;

    // A `full` stub rejects every entry.
    trial.execute("play 2 full")?;
    trial.execute("play 3 full")?;
    let Some(client_call) = append_until_taken(&mut trial)? else {
        return trial.inconclusive_with_problem(NO_ENTRY_SENT);
    };
    // Let the heartbeats in flight complete, because `check_unreplicated_ack` ignores an entry with a pending call.
    trial.sleep(1.0)?;

    let Some(violation) = trial.world.history.check_unreplicated_ack(&client_call) else {
        // If the append has returned True all the same, a call with the entry may still be pending, for example.
        let proves_nothing = client_call.returned_truthy() || client_call.exception_location.is_some();
        return Ok(if proves_nothing { RejectionOutcome::Untested } else { RejectionOutcome::EntryNotConfirmed });
    };

    // The client has got True, and no follower has accepted the entry. There are two excuses. First, the entry may have
    // been sent in a custom call, in a form that the exam cannot recognise.
    trial.inconclusive_if_entry_encoded(RUN_START, TEST_ENTRY)?;

    // Second, if the student's own `heartbeat()` never returns False, the leader need not handle a rejection. That
    // does not excuse a leader that has not even sent the entry.
    if trial.has_sent(TEST_ENTRY) {
        let can_reject = trial.probe_heartbeat_rejection(STUDENT_NODE)?;
        if !can_reject {
            return Ok(RejectionOutcome::Untested);
        }
    }
    trial.fail_with_violation(violation)
}

/// Stops both followers, and appends up to two entries. Returns the client's first call.
fn check_with_stopped_followers(world: &mut World) -> Result<RecordedCall, CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.wait_until_between_heartbeats()?;
    trial.execute("crash 2 3")?;

    // Append immediately, which catches a leader that relies on the answers to its last heartbeat.
    let first_call = append_and_expect_no_ack(&mut trial, TEST_ENTRY)?;

    // Append once more after the leader has had time to detect that its heartbeats fail.
    trial.sleep_for_two_heartbeats()?;
    let is_first_call_over = first_call.ended_at.is_some();
    let is_still_leader = trial.leaders() == [STUDENT_NODE];
    if is_first_call_over && is_still_leader {
        append_and_expect_no_ack(&mut trial, "ADD 1")?;
    }
    Ok(first_call)
}

fn append_and_expect_no_ack(trial: &mut Trial, entry: &str) -> Result<RecordedCall, CheckError> {
    let client_call = trial.append(STUDENT_NODE, entry)?;
    match trial.world.history.check_unreplicated_ack(&client_call) {
        Some(violation) => trial.fail_with_violation(violation),
        None => Ok(client_call),
    }
}

/// Checks that the leader returns True for an append while one follower is stopped.
pub fn check_commit_with_one_follower(world: &mut World) -> CheckResult {
    let mut trial = start_as_leader(world)?;
    // The script of a failure is shortened later. This claim keeps the election in it.
    trial.record_claim("see leader 1")?;
    trial.wait_until_between_heartbeats()?;

    trial.execute("crash 3")?;
    trial.sleep_for_two_heartbeats()?;
    trial.wait_until_between_heartbeats()?;

    // The leader may have exited, for example because its call to node_3 has raised an exception.
    if trial.exited_node().is_some() {
        let message = "node_3 is stopped, and node_1 does not stay the leader";
        return trial.fail_with_problem(RULE_ONE_FOLLOWER_SUFFICES, message, Vec::new(), "see leader");
    }

    let client_call = trial.append_with_retries(STUDENT_NODE, TEST_ENTRY)?;
    if !client_call.returned_truthy() {
        let mut evidence = evidence_lines(trial.calls_since(RUN_START, |call| call.contains_text(TEST_ENTRY)));
        // The evidence is the reply, so show the time of the reply.
        let mut reply_line = client_call.evidence_line_with_remark("two of three nodes run: this must be True");
        reply_line.at = client_call.ended_at.unwrap_or(client_call.at);
        evidence.push(reply_line);

        let message = "node_3 is stopped, and the client does not get True";
        let claim = format!("see client: append \"{TEST_ENTRY}\" ok");
        return trial.fail_with_problem(RULE_ONE_FOLLOWER_SUFFICES, message, evidence, &claim);
    }

    // True for an entry that is never sent does not show that one follower is enough for a commit.
    let is_sent = trial.wait_until(trial.replication_secs(), |trial| trial.has_sent(TEST_ENTRY))?;
    if !is_sent {
        return trial.inconclusive_with_problem(NO_ENTRY_SENT);
    }
    Ok("an append is confirmed while one follower is stopped".to_string())
}
