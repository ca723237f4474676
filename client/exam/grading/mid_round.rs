//! The autograder's check `mid-round`: a leader must not lose an entry that arrives while it is sending heartbeats.
//!
//! Only node_1 runs the student's file. The followers are stubs with fixed replies, so the check can choose the
//! worst-case timing. It controls the nodes through a [`Trial`], which executes commands and records them as a
//! replayable script. Times are in virtual seconds.

use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult, evidence_lines};
use super::single_node::{NO_ENTRY_SENT, NO_REGULAR_HEARTBEATS, append_until_taken, start_as_leader};
use super::trial::Trial;
use super::votes::STUDENT_NODE;
use crate::exam::student::history::{RUN_START, RecordedCall};
use crate::exam::student::world::World;

const FOLLOWERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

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

    for (phase, entry) in appends {
        trial.sleep_for_two_heartbeats()?;
        inconclusive_unless_leader(&trial)?;

        let since = trial.now();
        advance_to_phase(&mut trial, phase)?;
        let client_call = trial.append(STUDENT_NODE, entry)?;
        if client_call.returned_truthy() {
            expect_delivery_to_both(&mut trial, since, entry, &client_call)?;
        }
    }

    // A leader may refuse entries during a round. If it has sent none of the three, offer one between two rounds.
    if !appends.iter().any(|(_, entry)| trial.has_sent(entry)) {
        let client_call = append_until_taken(&mut trial)?;
        if client_call.is_none() {
            return trial.inconclusive_with_problem(NO_ENTRY_SENT);
        }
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

/// In [`RoundPhase::BeforeFirstHeartbeat`], the time between the append and the next round of heartbeats.
const SECS_BEFORE_ROUND: f64 = 0.03;

/// Advances time to `phase` of the next heartbeat round.
fn advance_to_phase(trial: &mut Trial, phase: RoundPhase) -> Result<(), CheckError> {
    // The script of a failure is shortened later. This assertion keeps the election in it.
    trial.record_claim("see leader 1")?;

    match phase {
        RoundPhase::BeforeFirstHeartbeat => {
            let interval = trial.longest_observed_gap().unwrap_or_else(|| trial.allowed_heartbeat_interval());
            let heartbeats = trial.heartbeats();
            let last_heartbeat_at = heartbeats.last().map_or(RUN_START, |call| call.at);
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

const MAX_TIMER_COMMANDS: usize = 5;

/// Repeats the command `timer 1` until a heartbeat is in flight, and returns its receiver. The command advances
/// node_1's clock until its next call. That call may fail without sending a message, so one attempt may not be enough.
fn run_until_heartbeat_in_flight(trial: &mut Trial) -> Result<NodeId, CheckError> {
    for _ in 0..MAX_TIMER_COMMANDS {
        for follower in FOLLOWERS {
            if trial.world.in_flight.iter().any(|message| message.to == follower) {
                return Ok(follower);
            }
        }

        // A reply may be in flight, which `timer 1` does not deliver. First let the leader finish that round.
        trial.wait_until(1.0, |trial| trial.world.in_flight.is_empty())?;
        trial.execute("timer 1")?;
    }
    trial.inconclusive_with_problem(NO_REGULAR_HEARTBEATS)
}

/// A requirement of the course assignment, and a hint for the student.
const RULE_SEND_TO_ALL_FOLLOWERS: &str = "The leader sends each committed string to all running followers.
  A string may arrive while the heartbeats are being sent. Who gets it then, and who clears the pending entry?";

/// Checks that both followers receive `entry`, which the leader has confirmed in `client_call`.
fn expect_delivery_to_both(
    trial: &mut Trial,
    since: f64,
    entry: &str,
    client_call: &RecordedCall,
) -> Result<(), CheckError> {
    let follower_without_entry =
        |trial: &Trial| FOLLOWERS.into_iter().find(|node| trial.deliveries_since(since, *node, entry).is_empty());
    trial.wait_until(trial.replication_secs(), |trial| follower_without_entry(trial).is_none())?;
    let Some(follower) = follower_without_entry(trial) else { return Ok(()) };

    // A call that the assignment does not define may carry the entry in a form that the exam cannot recognise.
    trial.inconclusive_if_entry_encoded(since, entry)?;

    let mut evidence = evidence_lines(trial.world.history.peer_calls(since..));
    evidence.push(client_call.evidence_line_with_remark("the exam chose this moment"));
    let message = format!("the client gets True for \"{entry}\", but {follower} does not receive it");
    // The assertions that end the script. The last one fails on replay.
    let claims = format!("see client: append \"{entry}\" ok\nsee {}: \"{entry}\"", follower.0);
    trial.fail_with_problem(RULE_SEND_TO_ALL_FOLLOWERS, message, evidence, &claims)
}
