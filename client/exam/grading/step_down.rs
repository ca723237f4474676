//! The autograder's check `step-down`: an election while a leader is running must end with exactly one leader.
//!
//! The check is not graded, because the assignment's code template does not say that a leader steps down.
//! `two_leaders.rs` causes the election, and has the part of the rule that is graded.

use super::result::{CheckResult, evidence_lines, ignore_inconclusive};
use super::single_node::check_former_leader_wins;
use super::three_nodes::start_with_leader;
use super::trial::Trial;
use super::two_leaders::{ELECTIONS, Election, cause_election, describe_result, leader_polls};
use crate::exam::student::history::RecordedCall;
use crate::exam::student::world::World;

// Each rule has two lines: a requirement of Raft, and a hint in the form of a question.
const RULE_STEP_DOWN: &str = "A leader that learns of a newer term becomes a follower.
  What does a leader do when it gets a vote request with a newer term, or a heartbeat?";
const RULE_FORMER_LEADER_FOLLOWS: &str =
    "A leader that steps down sends no more heartbeats. Without heartbeats, the nodes elect a new leader.
  What stops the heartbeats of a former leader, and what restarts its election timer?";

/// Checks that an election while a leader is running ends with exactly one leader, which may be any node. Then
/// checks that a former leader can lead again.
pub fn check_step_down(world: &mut World) -> CheckResult {
    let (mut trial, _) = start_with_leader(world, &[])?;
    for _ in 0..ELECTIONS {
        let Some(election) = cause_election(&mut trial)? else {
            return trial.inconclusive_with_problem("the check needs three running nodes and a stable leader");
        };
        let follower = election.follower;
        if trial.calls_since(election.fired_at, |call| call.calling_node() == Some(follower)).is_empty() {
            let remark = exception_remark(&trial);
            let hint = format!("What stops its timer: a heartbeat, a call that hangs, or an exception?{remark}");
            return trial
                .inconclusive(format!("cannot make {follower} start an election while another node leads"), &hint);
        }

        // Two nodes may lead for a while. If both then step down, the next election gets its own time limit.
        let is_resolved = trial.wait_during_election(|trial| trial.leaders().len() <= 1)?;
        if is_resolved {
            trial.wait_for_leader()?;
        }
        if trial.leaders().len() != 1 {
            return fail_without_single_leader(&mut trial, &election);
        }
    }

    let summary = format!("an election while a leader runs ends with exactly one leader{}", exception_remark(&trial));
    ignore_inconclusive(check_former_leader_wins(world))?;
    Ok(summary)
}

/// Names the latest call that was answered with an error, if any. No other check reports an exception that only a
/// leader's `request_vote()` or `heartbeat()` raises.
fn exception_remark(trial: &Trial) -> String {
    let message = trial.world.history.calls.iter().rev().find_map(RecordedCall::exception_message);
    message.map_or(String::new(), |message| format!(" ({message})"))
}

fn fail_without_single_leader(trial: &mut Trial, election: &Election) -> CheckResult {
    let mut evidence = evidence_lines(trial.calls_since(election.fired_at, RecordedCall::is_vote_request));
    evidence.extend(leader_polls(trial));

    let message = describe_result(trial, election) + &exception_remark(trial);
    if trial.has_leader() {
        return trial.fail(RULE_STEP_DOWN, message, evidence, "see leader");
    }

    if let Some(heartbeat) = trial.calls_since(election.fired_at, RecordedCall::is_leader_only_call).last() {
        evidence.push(heartbeat.evidence_line_with_remark("the latest heartbeat"));
    }
    trial.fail(RULE_FORMER_LEADER_FOLLOWS, message, evidence, "see leader")
}
