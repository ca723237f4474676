//! The autograder's checks of a leader that steps down. An election while a leader is running must end with exactly one
//! leader. The former leader's next election then shows any state that it has not reset.
//!
//! These checks are not graded, because the assignment's code template does not say that a leader steps down.
//! `two_leaders.rs` causes the election, and has the part of the rule that is graded.

use super::result::{CheckError, CheckResult, evidence_lines, inconclusive, with_optional_part};
use super::single_node::start_as_leader;
use super::three_nodes::{check_no_leader_when_alone, election_evidence, has_regular_heartbeats, start_with_leader};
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
const RULE_COUNT_ANEW: &str = "A vote counts only in its term.
  Does each election count its votes anew?";
const RULE_LEAD_AGAIN: &str = "A former leader can lead again.
  Which flag, timer or thread is not reset after it votes or steps down?";

pub fn check_step_down(world: &mut World) -> CheckResult {
    // A former leader whose timer stays off can make the first part inconclusive. The second part then names the bug.
    with_optional_part(check_one_leader(world), || check_leads_again(world))
}

/// Checks that an election while a leader is running ends with exactly one leader, which may be any node.
fn check_one_leader(world: &mut World) -> CheckResult {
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
    Ok(format!("an election while a leader runs ends with exactly one leader{}", exception_remark(&trial)))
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

// In the rest, node_1 is a former leader, and the other nodes are stubs. A claim would also match node_1's first
// election, so the story of a failure ends with a comment.

/// Lets node_1 lead, and then makes it step down. The result is inconclusive if it does not.
fn start_as_former_leader(world: &mut World) -> Result<Trial<'_>, CheckError> {
    let mut trial = start_as_leader(world)?;

    // node_2 asks for a vote in term 5.
    trial.execute("vote 1 5 2")?;

    // A leader that refuses may still step down at a heartbeat. A stub sends none, so let a real node_2 win briefly.
    if trial.has_leader() {
        trial.execute("restart 2")?;
        trial.execute("timer 2")?;
        trial.sleep(3.0)?;
        trial.execute("play 2 votes")?;
    }
    if trial.has_leader() { inconclusive("it leads", "") } else { Ok(trial) }
}

/// Checks that a node does not lead while both others are stopped: neither after its start, nor with the votes of an
/// election that it has won before.
pub fn check_alone(world: &mut World) -> CheckResult {
    let summary = check_no_leader_when_alone(world)?;

    let Ok(mut trial) = start_as_former_leader(world) else { return Ok(summary) };
    trial.execute("crash 2 3")?;

    if trial.wait_during_election(|trial| trial.has_leader())? {
        let message = "node_1 steps down, and leads again while both others are stopped";
        return trial.fail(RULE_COUNT_ANEW, message, election_evidence(&trial), "# node_1 must not lead now.");
    }
    Ok(summary)
}

/// Checks that a former leader wins again, and keeps sending heartbeats.
fn check_leads_again(world: &mut World) -> Result<(), CheckError> {
    let mut trial = start_as_former_leader(world)?;

    // Its next timeout may be much longer than its first, so allow twice the longest that the exam tolerates.
    if !trial.wait_until(90.0, |trial| trial.has_leader() && has_regular_heartbeats(trial))? {
        let message = "node_1 steps down, and does not lead with regular heartbeats again";
        return trial.fail(RULE_LEAD_AGAIN, message, election_evidence(&trial), "# Both others vote for node_1.");
    }
    Ok(())
}
