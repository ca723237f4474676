//! Autograder checks that run a student's file on node_1 only. The other two nodes are stubs, so a check can choose the
//! worst-case timing. Times are in virtual seconds, and each log entry is a string.
//!
//! A check controls the nodes through a [`Trial`], which executes commands and records them as a replayable script:
//!
//! - `play 2 votes` replaces node_2 with a stub that grants its vote.
//! - `see leader` asserts that there is a leader, and `see 2: "ADD 1"` that node_2 receives that entry. An assertion in
//!   a script is called a *claim*. The last argument of [`Trial::fail`] holds the claims to add to the script.
//!
//! A check that does not pass either *fails*, or is *inconclusive* because it could not test its subject. For example,
//! the stubs cannot answer *custom* calls, which differ from those in the course assignment. The methods named
//! `…_with_problem` also report the first step of the protocol that is missing or broken.

use raft_lab::types::NodeId;

use super::problem::{RULE_BECOME_LEADER, RULE_ONE_FOLLOWER_SUFFICES};
use super::result::{CheckError, CheckResult, evidence_lines, inconclusive};
use super::startup::start_serving_nodes;
use super::timing::LEADER_WAIT_SECS;
use super::trial::{TEST_ENTRY, Trial};
use super::votes::{PEERS_REFUSE_VOTES, STUDENT_NODE, inconclusive_if_custom_voting, wait_for_election};
use crate::exam::student::history::RecordedCall;
use crate::exam::student::world::World;

const STUB_NODES: [NodeId; 2] = [NodeId(2), NodeId(3)];
/// The number of elections that the node loses before it is allowed to win.
const ELECTIONS_TO_LOSE: usize = 3;
/// In [`RoundPhase::BeforeFirstHeartbeat`], the time between the append and the next round of heartbeats.
const SECS_BEFORE_ROUND: f64 = 0.03;
/// The maximum number of `timer` commands that [`run_until_heartbeat_in_flight`] executes.
const MAX_TIMER_COMMANDS: usize = 5;
/// The number of times that [`append_until_sent`] offers the entry.
const MAX_APPENDS: usize = 3;
const NO_STRING_SENT: &str = "the check needs a leader that sends strings";

/// A requirement of the course assignment, and a hint for the student.
const RULE_SEND_TO_ALL_FOLLOWERS: &str = "The leader sends each committed string to all running followers.
  A string may arrive while the heartbeats are being sent. Who gets it then, and who clears the pending entry?";

/// Checks that the node becomes the leader with two votes of three, but not with only its own.
pub fn check_majority_election(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    if wait_for_election(&mut trial, 0.0)?.is_none() {
        let reason = format!("it does not ask both others for a vote in {:.0} s", trial.leader_wait_secs());
        return trial.inconclusive_with_problem(&reason);
    }

    let lost_elections = lose_elections(&mut trial)?;
    let win = check_win_with_two_votes(trial);

    // Report a failure first, then an abort. An abort has skipped some of the elections, so the check must not pass.
    if let Err(CheckError::Fail(_)) = win {
        return win;
    }
    match lost_elections {
        LostElections::Aborted(error) => Err(error),
        LostElections::Finished => win,
    }
}

enum LostElections {
    Finished,
    /// The simulator has ended a wait for an election with this error, for example because the node prints too much.
    /// The check tries its next step anyway, which may still find a failure.
    Aborted(CheckError),
}

/// Lets the node lose several elections, and fails if it becomes the leader. It votes for itself in each election, and
/// must not add up these votes.
fn lose_elections(trial: &mut Trial) -> Result<LostElections, CheckError> {
    for _ in 0..ELECTIONS_TO_LOSE {
        // A node that wrongly leads shows it only in a heartbeat, or in `is_leader()`, which is polled once per second.
        trial.sleep(1.5)?;
        if let Some(violation) = trial.world.history.check_minority_leader(STUDENT_NODE) {
            return trial.fail_with_violation(violation);
        }

        let since = trial.now();
        match wait_for_election(trial, since) {
            Ok(Some(_)) => {}
            // The node has not asked for two more votes in time.
            Ok(None) => break,
            Err(error) => return Ok(LostElections::Aborted(error)),
        }
    }
    Ok(LostElections::Finished)
}

/// Lets node_2 grant its vote from now on, and checks that the node becomes the leader.
fn check_win_with_two_votes(mut trial: Trial) -> CheckResult {
    trial.execute("play 2 votes")?;
    let since = trial.now();

    // Wait for node_2's vote only. With that vote and its own, the node has a majority and need not ask node_3.
    let is_granted = |call: &RecordedCall| call.is_vote_request() && call.returned_truthy();
    let has_vote = trial.wait_during_election(|trial| !trial.calls_since(since, is_granted).is_empty())?;
    if has_vote {
        // Allow time for the node to become the leader, because some students' nodes count their votes after a delay.
        let is_leader = trial.wait_until(LEADER_WAIT_SECS, |trial| trial.leaders() == [STUDENT_NODE])?;
        if is_leader {
            return Ok("a candidate wins with two of three votes, but not with one".to_string());
        }
    }

    let mut evidence = evidence_lines(trial.calls_since(since, is_granted), "two votes including its own");
    if let Some(poll) = trial.latest_leader_poll(STUDENT_NODE) {
        evidence.push(poll.evidence_line("this must be True"));
    }
    let message = format!("node_2 would vote for node_1, which does not lead in {:.0} s", trial.now() - since);
    let failure = trial.fail_with_problem(RULE_BECOME_LEADER, message, evidence, "see leader");

    // Test for custom voting only now, because the test sends a vote request, which must not appear in the failure.
    inconclusive_if_custom_voting(&mut trial)?;
    failure
}

/// Checks that the leader does not return True for an append if both followers reject the entry or are stopped.
pub fn check_no_ack_without_replication(world: &mut World) -> CheckResult {
    let rejections = check_with_rejecting_followers(world);
    let append_without_followers = check_with_stopped_followers(world);

    // Report a failure in either scenario, even if the other is inconclusive.
    if let Err(CheckError::Fail(failure)) = rejections {
        return Err(CheckError::Fail(failure));
    }
    if let Err(CheckError::Fail(failure)) = append_without_followers {
        return Err(CheckError::Fail(failure));
    }
    let rejections = rejections?;
    let append_without_followers = append_without_followers?;

    if let Rejections::Respected = rejections {
        return Ok("an append is not confirmed if both followers refuse it or are stopped".to_string());
    }

    // Only the second scenario is left to show that the leader looks at the followers' answers. It does not show that
    // if the append has merely raised an exception.
    if let Some(exception) = append_without_followers.exception_summary() {
        return inconclusive(format!("without followers, leader_receive_log() raises {exception}"));
    }
    Ok("an append is not confirmed if both followers are stopped".to_string())
}

/// What a run has shown about a leader whose followers reject an entry, if that run has not failed.
enum Rejections {
    /// The leader has not confirmed the entry.
    Respected,
    /// The run proves nothing. For example, the leader raises an exception, or it is allowed to ignore rejections.
    Untested,
}

fn check_with_rejecting_followers(world: &mut World) -> Result<Rejections, CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.wait_between_heartbeats()?;

    // Replace both followers with `full` stubs, which reject every entry.
    trial.execute("play 2 full")?;
    trial.execute("play 3 full")?;
    let client_call = append_until_sent(&mut trial)?;
    // Let the heartbeats in flight complete, because `check_unreplicated_ack` ignores an entry with a pending call.
    trial.sleep(1.0)?;

    if let Some(violation) = trial.world.history.check_unreplicated_ack(&client_call) {
        trial.inconclusive_if_entry_encoded(0.0, TEST_ENTRY)?;
        if trial.has_sent(TEST_ENTRY) {
            // If the student's own `heartbeat()` never returns False, the leader need not handle a rejection.
            let can_reject = trial.probe_heartbeat_rejection(STUDENT_NODE)?;
            if !can_reject {
                return Ok(Rejections::Untested);
            }
        }
        return trial.fail_with_violation(violation);
    }

    // True without a violation proves nothing either way. For example, a call with the entry may still be pending.
    if client_call.returned_truthy() || client_call.exception_location.is_some() {
        return Ok(Rejections::Untested);
    }
    Ok(Rejections::Respected)
}

/// Stops both followers, and appends up to two entries. Returns the client's first call.
fn check_with_stopped_followers(world: &mut World) -> Result<RecordedCall, CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.wait_between_heartbeats()?;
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

fn append_and_expect_no_ack(trial: &mut Trial, text: &str) -> Result<RecordedCall, CheckError> {
    let client_call = trial.append(STUDENT_NODE, text)?;
    match trial.world.history.check_unreplicated_ack(&client_call) {
        Some(violation) => trial.fail_with_violation(violation),
        None => Ok(client_call),
    }
}

/// Checks that the leader returns True for an append while one follower is stopped.
pub fn check_commit_with_one_follower(world: &mut World) -> CheckResult {
    let mut trial = start_as_leader(world)?;
    trial.record_claim("see leader 1")?;
    trial.wait_between_heartbeats()?;

    trial.execute("crash 3")?;
    trial.sleep_for_two_heartbeats()?;
    trial.wait_between_heartbeats()?;

    // The leader may have exited, for example because its call to node_3 has raised an exception.
    if trial.exited_node().is_some() {
        let message = "node_3 is stopped, and node_1 does not stay the leader";
        return trial.fail_with_problem(RULE_ONE_FOLLOWER_SUFFICES, message, Vec::new(), "see leader");
    }

    let client_call = trial.append_with_retries(STUDENT_NODE, TEST_ENTRY)?;
    if !client_call.returned_truthy() {
        let mut evidence = evidence_lines(trial.calls_since(0.0, |call| call.contains_text(TEST_ENTRY)), "");
        // The evidence is the reply, so show the time of the reply.
        let mut reply_line = client_call.evidence_line("two of three nodes run: this must be True");
        reply_line.at = client_call.ended_at.unwrap_or(client_call.at);
        evidence.push(reply_line);

        let message = "node_3 is stopped, and the client does not get True";
        let claim = format!("see client: append \"{TEST_ENTRY}\" ok");
        return trial.fail_with_problem(RULE_ONE_FOLLOWER_SUFFICES, message, evidence, &claim);
    }

    let is_sent = trial.wait_until(trial.replication_secs(), |trial| trial.has_sent(TEST_ENTRY))?;
    if !is_sent {
        return trial.inconclusive_with_problem(NO_STRING_SENT);
    }
    Ok("an append is confirmed while one follower is stopped".to_string())
}

/// The moment at which the client appends an entry, relative to a round of heartbeats. A round has two heartbeats, one
/// per follower.
#[derive(Clone, Copy)]
enum RoundPhase {
    BeforeFirstHeartbeat,
    FirstHeartbeatSent,
    SecondHeartbeatSent,
}

/// Appends an entry in each [`RoundPhase`]. If the leader returns True, checks that both followers receive the entry.
pub fn check_append_during_heartbeats(world: &mut World) -> CheckResult {
    let mut trial = start_as_leader(world)?;
    let appends = [
        (RoundPhase::BeforeFirstHeartbeat, "ADD 1"),
        (RoundPhase::FirstHeartbeatSent, "ADD 2"),
        (RoundPhase::SecondHeartbeatSent, "ADD 3"),
    ];

    for (phase, text) in appends {
        trial.sleep_for_two_heartbeats()?;
        inconclusive_unless_leader(&trial)?;

        let since = trial.now();
        advance_to_phase(&mut trial, phase)?;
        let client_call = trial.append(STUDENT_NODE, text)?;
        if client_call.returned_truthy() {
            expect_delivery_to_both(&mut trial, since, text, &client_call)?;
        }
    }

    // A leader may refuse strings during a round. If it has sent none of the three, offer one between two rounds. If it
    // ignores that one too, the `?` makes the check inconclusive.
    if !appends.iter().any(|(_, text)| trial.has_sent(text)) {
        append_until_sent(&mut trial)?;
    }
    Ok("if an append arrives midway through a heartbeat round and is confirmed, both followers have it".to_string())
}

fn inconclusive_unless_leader(trial: &Trial) -> Result<(), CheckError> {
    let Some(leader_poll) = trial.latest_leader_poll(STUDENT_NODE) else {
        return trial.inconclusive_with_problem("node_1 no longer answers is_leader()");
    };
    if !leader_poll.returned_truthy() {
        return trial.inconclusive_with_problem("is_leader() of node_1 no longer returns True");
    }
    Ok(())
}

/// Advances time to `phase` of the next heartbeat round.
fn advance_to_phase(trial: &mut Trial, phase: RoundPhase) -> Result<(), CheckError> {
    trial.record_claim("see leader 1")?;

    match phase {
        RoundPhase::BeforeFirstHeartbeat => {
            let interval = trial.longest_heartbeat_gap().unwrap_or_else(|| trial.max_heartbeat_interval());
            let heartbeats = trial.calls_since(0.0, RecordedCall::is_heartbeat);
            let last_heartbeat_at = heartbeats.last().map_or(0.0, |call| call.at);
            let secs_until_round = last_heartbeat_at + interval - trial.now();
            trial.sleep((secs_until_round - SECS_BEFORE_ROUND).max(0.0))?;
        }
        RoundPhase::FirstHeartbeatSent => {
            run_until_heartbeat_in_flight(trial)?;
        }
        RoundPhase::SecondHeartbeatSent => {
            // Deliver the first heartbeat and its reply. A leader that calls its followers sequentially sends the
            // second heartbeat only then.
            let follower = run_until_heartbeat_in_flight(trial)?;
            trial.execute(&format!("deliver 1->{}", follower.0))?;
            trial.execute(&format!("deliver {}->1", follower.0))?;
        }
    }
    Ok(())
}

/// Repeats the command `timer 1` until a heartbeat is in flight, and returns its receiver. The command advances
/// node_1's clock until its next call. That call may fail without sending a message, so one attempt may not be enough.
fn run_until_heartbeat_in_flight(trial: &mut Trial) -> Result<NodeId, CheckError> {
    for _ in 0..MAX_TIMER_COMMANDS {
        for follower in STUB_NODES {
            if trial.world.in_flight.iter().any(|message| message.to == follower) {
                return Ok(follower);
            }
        }
        trial.execute("timer 1")?;
    }
    trial.inconclusive_with_problem("the check needs a leader that keeps sending heartbeats")
}

/// Checks that both followers receive `text`, which the leader has confirmed in `client_call`.
fn expect_delivery_to_both(
    trial: &mut Trial,
    since: f64,
    text: &str,
    client_call: &RecordedCall,
) -> Result<(), CheckError> {
    let follower_without_entry =
        |trial: &Trial| STUB_NODES.into_iter().find(|node| trial.deliveries_since(since, *node, text).is_empty());
    trial.wait_until(trial.replication_secs(), |trial| follower_without_entry(trial).is_none())?;
    let Some(follower) = follower_without_entry(trial) else { return Ok(()) };
    trial.inconclusive_if_entry_encoded(since, text)?;

    let mut evidence = evidence_lines(trial.world.history.peer_calls(since..), "");
    evidence.push(client_call.evidence_line("the exam chose this moment"));
    let message = format!("the client gets True for \"{text}\", but {follower} does not receive it");
    let claims = format!("see client: append \"{text}\" ok\nsee {}: \"{text}\"", follower.0);
    trial.fail_with_problem(RULE_SEND_TO_ALL_FOLLOWERS, message, evidence, &claims)
}

/// Starts the student's node and waits until it is the leader. Both stubs vote for it and accept its heartbeats.
fn start_as_leader(world: &mut World) -> Result<Trial<'_>, CheckError> {
    let mut trial = start_serving_nodes(world, &["play 2 votes", "play 3 votes"])?;

    let is_completed_heartbeat = |call: &RecordedCall| call.is_heartbeat() && call.ended_at.is_some();
    let is_working_leader = trial.wait_during_election(|trial| {
        trial.leaders() == [STUDENT_NODE] && trial.calls_since(0.0, is_completed_heartbeat).len() >= 2
    })?;
    if !is_working_leader {
        let result = trial.inconclusive_with_problem("the check needs a leader that sends heartbeats");
        // If the node is not elected because of custom voting, report that reason instead.
        inconclusive_if_custom_voting(&mut trial)?;
        return result;
    }

    // The stubs only answer True or False, which may not be what a custom heartbeat expects.
    let first_heartbeat = trial.calls_since(0.0, RecordedCall::is_heartbeat)[0];
    if first_heartbeat.is_custom() {
        return first_heartbeat.inconclusive_as_custom_call();
    }
    Ok(trial)
}

/// Appends [`TEST_ENTRY`] until the leader sends it to a follower or returns True. It may take several attempts,
/// because the assignment allows a temporary False.
///
/// If all attempts are ignored, the check is inconclusive, so that a leader cannot pass by ignoring every entry.
fn append_until_sent(trial: &mut Trial) -> Result<RecordedCall, CheckError> {
    for _ in 0..MAX_APPENDS {
        trial.wait_between_heartbeats()?;
        let client_call = trial.append(STUDENT_NODE, TEST_ENTRY)?;
        if client_call.returned_truthy() {
            return Ok(client_call);
        }

        let is_sent = trial.wait_until(trial.max_heartbeat_interval(), |trial| trial.has_sent(TEST_ENTRY))?;
        if is_sent {
            return Ok(client_call);
        }
    }
    trial.inconclusive_with_problem(NO_STRING_SENT)
}
