//! Checks that run a single student node. The exam replaces the other two nodes with stubs, which lets it choose the
//! worst-case timing.
//!
//! The checks are driven by the commands of a *story*, a script for `client play`. For example, `play 2 votes` makes
//! node_2 a stub that grants its vote, and `see leader` is a *claim* (an assertion). Times are in virtual seconds. *The
//! lab* is the course assignment, in which each log entry is a string. The last argument of [`Trial::fail`] holds the
//! claims that end the story.

use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult, evidence_lines};
use super::startup::start_serving_nodes;
use super::trial::{LEADER_WAIT_SECS, TEST_ENTRY, Trial};
use super::votes::{PEERS_REFUSE_VOTES, STUDENT_NODE, inconclusive_if_custom_vote_reply, wait_for_vote_requests};
use crate::exam::student::history::Exchange;
use crate::exam::student::rules::{EvidenceLine, RULE_MAJORITY};
use crate::exam::student::world::World;

const STUB_NODES: [NodeId; 2] = [NodeId(2), NodeId(3)];
const PEERS_GRANT_VOTES: [&str; 2] = ["play 2 votes", "play 3 votes"];
/// The number of elections that the node loses before it is allowed to win.
const ELECTIONS_TO_LOSE: usize = 3;
/// In [`RoundPhase::BeforeFirstHeartbeat`], the string arrives this many seconds before the next round of heartbeats.
const SECS_BEFORE_ROUND: f64 = 0.03;
/// The maximum number of `timer` commands that [`advance_to_phase`] executes while it waits for a message to a follower.
const MAX_TIMER_COMMANDS: usize = 5;

// Each rule has two lines: the lab's requirement, and a hint in the form of a question.
const RULE_RETRY_ELECTION: &str = "An election that nobody wins is followed by another one, after a new random timeout.
  What restarts the election timer after a lost election?";
const RULE_ONE_FOLLOWER_SUFFICES: &str =
    "Two of three are a majority: the leader and one follower. Nodes may stop, and the others continue.
  How many answers does the leader require before it commits, and does it count itself?";
const RULE_SEND_TO_ALL_FOLLOWERS: &str = "The leader sends each committed string to all running followers.
  A string may arrive while the heartbeats are being sent. Who gets it then, and who clears the pending entry?";

/// Checks that the node becomes the leader with two votes of three, but not with only its own.
pub fn check_majority_election(world: &mut World) -> CheckResult {
    let mut trial = start_serving_nodes(world, &PEERS_REFUSE_VOTES)?;
    let refused_requests = wait_for_vote_requests(&mut trial, 0.0)?;
    // The node votes for itself in each election. These votes must not add up to a majority.
    for _ in 0..ELECTIONS_TO_LOSE {
        trial.sleep(1.5)?;
        if let Some(violation) = trial.world.history.check_minority_leader(STUDENT_NODE) {
            return trial.fail(violation.rule, violation.message, violation.evidence, "");
        }
        let since = trial.now();
        if wait_for_vote_requests(&mut trial, since).is_err() {
            break;
        }
    }
    trial.execute(PEERS_GRANT_VOTES[0])?;
    let since = trial.now();
    // One granted vote and its own make a majority, so the node need not ask the other stub.
    let is_granted = |call: &Exchange| call.is_vote_request() && call.is_truthy();
    if !trial.wait_during_election(|trial| !trial.calls_since(since, is_granted).is_empty())? {
        inconclusive_if_custom_vote_reply(&mut trial)?;
        let message =
            format!("after a lost election, {STUDENT_NODE} starts no new one for {:.0} s", trial.leader_wait_secs());
        return trial.fail(RULE_RETRY_ELECTION, message, evidence_lines(&refused_requests[..2], ""), "see leader");
    }
    // Some nodes wait a few seconds before they count their votes.
    if !trial.wait_until(LEADER_WAIT_SECS, |trial| trial.leaders() == [STUDENT_NODE])? {
        inconclusive_if_custom_vote_reply(&mut trial)?;
        let leader_line = trial.latest_leader_poll(STUDENT_NODE).map(|call| call.evidence_line("this must be True"));
        let vote_lines = evidence_lines(trial.calls_since(since, is_granted), "two votes including its own");
        let message = format!("{STUDENT_NODE} has two of three votes, but does not lead");
        return trial.fail(RULE_MAJORITY, message, vote_lines.into_iter().chain(leader_line).collect(), "see leader");
    }
    Ok("leads with two votes of three, not with one".to_string())
}

/// Starts the student's node and waits until it is the leader. Both stubs vote for it and accept its heartbeats.
fn start_as_leader(world: &mut World) -> Result<Trial<'_>, CheckError> {
    let mut trial = start_serving_nodes(world, &PEERS_GRANT_VOTES)?;
    let heartbeat_count =
        |trial: &Trial| trial.calls_since(0.0, |call| call.is_heartbeat() && call.ended_at.is_some()).len();
    if !trial.wait_during_election(|trial| trial.leaders() == [STUDENT_NODE] && heartbeat_count(trial) >= 2)? {
        return trial.inconclusive("it does not lead even with all votes");
    }
    match trial.calls_since(0.0, Exchange::is_heartbeat)[0] {
        heartbeat if heartbeat.is_custom() => heartbeat.inconclusive_as_custom_call(),
        _ => Ok(trial),
    }
}

/// Checks that the client does not get True if both followers reject the string or are stopped.
pub fn check_no_ack_without_replication(world: &mut World) -> CheckResult {
    // A failure in one run counts even if the other run is inconclusive.
    match (check_with_rejecting_followers(world), check_with_stopped_followers(world)) {
        (Err(failure @ CheckError::Fail(_)), _) | (_, Err(failure @ CheckError::Fail(_))) => Err(failure),
        (rejecting_result, stopped_result) => rejecting_result
            .and(stopped_result)
            .map(|()| "no True if both followers refuse, or are stopped".to_string()),
    }
}

fn check_with_rejecting_followers(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.wait_between_heartbeats()?;
    // A `full` stub rejects every string.
    trial.execute("play 2 full")?;
    trial.execute("play 3 full")?;
    let client_call = trial.append(STUDENT_NODE, TEST_ENTRY)?;
    // Wait for the replies to heartbeats that are still in flight. The stubs reject these too.
    trial.sleep(1.0)?;
    let Some(violation) = trial.world.history.check_unreplicated_ack(&client_call) else { return Ok(()) };
    trial.inconclusive_if_entry_encoded(0.0, TEST_ENTRY)?;
    // In some files `heartbeat()` never returns False, so the leader need not handle a rejection.
    match trial.rejects_heartbeat(STUDENT_NODE)? {
        true => trial.fail(violation.rule, violation.message, violation.evidence, ""),
        false => Ok(()),
    }
}

fn check_with_stopped_followers(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_as_leader(world)?;
    trial.execute("crash 2 3")?;
    // The second string is sent after the leader has had time to detect that its heartbeats fail.
    for text in [TEST_ENTRY, "ADD 1"] {
        let client_call = trial.append(STUDENT_NODE, text)?;
        if let Some(violation) = trial.world.history.check_unreplicated_ack(&client_call) {
            return trial.fail(violation.rule, violation.message, violation.evidence, "");
        }
        if text == TEST_ENTRY {
            trial.wait_for_replication()?;
        }
        if client_call.ended_at.is_none() || trial.leaders() != [STUDENT_NODE] {
            break;
        }
    }
    Ok(())
}

/// Checks that the client gets True while one follower is stopped.
pub fn check_commit_with_one_follower(world: &mut World) -> CheckResult {
    let mut trial = start_as_leader(world)?;
    trial.record_claim("see leader 1")?;
    trial.execute("crash 3")?;
    trial.wait_for_replication()?;
    if trial.exited_node().is_some() {
        let message = "one of two followers is stopped, and the leader exits";
        return trial.fail(RULE_ONE_FOLLOWER_SUFFICES, message, Vec::new(), "see leader");
    }
    let client_call = trial.append_with_retries(STUDENT_NODE, TEST_ENTRY)?;
    if !client_call.is_truthy() {
        let reply_line = client_call.evidence_line("node_3 is stopped, two of three have it: this must be True");
        let reply_line = EvidenceLine { at: client_call.ended_at.unwrap_or(client_call.at), ..reply_line };
        let evidence =
            [evidence_lines(trial.calls_since(0.0, |call| call.carries(TEST_ENTRY)), ""), vec![reply_line]].concat();
        let message = "one follower accepted the string, but the client does not get True";
        return trial.fail(RULE_ONE_FOLLOWER_SUFFICES, message, evidence, "see client: append \"SET 5\" ok");
    }
    Ok("node_3 is stopped, node_2 accepts the string: True".to_string())
}

/// The moment at which a string arrives, relative to the two heartbeats of a round (one per follower).
#[derive(Clone, Copy)]
enum RoundPhase {
    BeforeFirstHeartbeat,
    BetweenHeartbeats,
    AfterSecondHeartbeat,
}

/// Checks, for each [`RoundPhase`], that a string reaches both followers if the client gets True for it.
pub fn check_append_during_heartbeats(world: &mut World) -> CheckResult {
    let mut trial = start_as_leader(world)?;
    for (phase, text) in [
        (RoundPhase::BeforeFirstHeartbeat, "ADD 1"),
        (RoundPhase::BetweenHeartbeats, "ADD 2"),
        (RoundPhase::AfterSecondHeartbeat, "ADD 3"),
    ] {
        trial.wait_for_replication()?;
        let (since, is_leader) = (trial.now(), trial.leaders() == [STUDENT_NODE]);
        match is_leader && advance_to_phase(&mut trial, phase)? {
            true => {}
            false if text == "ADD 1" => return trial.inconclusive("no heartbeat arrives"),
            // The leader stopped working after an earlier string. Another check reports that.
            false => break,
        }
        let client_call = trial.append(STUDENT_NODE, text)?;
        let lacks_entry = |trial: &Trial, node: &NodeId| {
            trial.calls_since(since, |call| call.to == *node && call.carries(text)).is_empty()
        };
        let timeout = 2.0 * trial.max_heartbeat_interval() + 1.0;
        if !client_call.is_truthy()
            || trial.wait_until(timeout, |trial| !STUB_NODES.iter().any(|node| lacks_entry(trial, node)))?
        {
            continue;
        }
        trial.inconclusive_if_entry_encoded(since, text)?;
        let node_without_entry = STUB_NODES.into_iter().find(|node| lacks_entry(&trial, node)).unwrap_or(STUDENT_NODE);
        let round_lines = evidence_lines(trial.calls_since(since, |_| true), "");
        let evidence = [round_lines, vec![client_call.evidence_line("the examiner chose this moment")]].concat();
        let message = format!("the client gets True for \"{text}\", but {node_without_entry} never receives it");
        let claims = format!("see client: append \"{text}\" ok\nsee {}: \"{text}\"", node_without_entry.0);
        return trial.fail(RULE_SEND_TO_ALL_FOLLOWERS, message, evidence, &claims);
    }
    Ok("a string in the middle of a heartbeat round reaches both, or gets no True".to_string())
}

/// Advances time to `phase` of the next heartbeat round. Returns false if the leader sends no heartbeat.
fn advance_to_phase(trial: &mut Trial, phase: RoundPhase) -> Result<bool, CheckError> {
    trial.record_claim("see leader 1")?;
    if let RoundPhase::BeforeFirstHeartbeat = phase {
        let interval = trial.longest_heartbeat_gap().unwrap_or_else(|| trial.max_heartbeat_interval());
        let last_heartbeat_at = trial.calls_since(0.0, Exchange::is_heartbeat).last().map_or(0.0, |call| call.at);
        let remaining = last_heartbeat_at + interval - trial.now() - SECS_BEFORE_ROUND;
        trial.sleep(remaining.max(0.0))?;
        return Ok(true);
    }
    // `timer` advances the leader's clock until it calls another node. A failed call leaves no message in flight, so
    // this may take several attempts.
    for _ in 0..MAX_TIMER_COMMANDS {
        let has_pending_message = |node: &NodeId| trial.world.in_flight.iter().any(|message| message.to == *node);
        match STUB_NODES.into_iter().find(has_pending_message) {
            None => trial.execute("timer 1")?,
            Some(follower) if let RoundPhase::AfterSecondHeartbeat = phase => {
                // A leader that calls its followers sequentially sends the second heartbeat after the first reply.
                trial.execute(&format!("deliver 1->{}", follower.0))?;
                trial.execute(&format!("deliver {}->1", follower.0))?;
                return Ok(true);
            }
            Some(_) => return Ok(true),
        }
    }
    Ok(false)
}
