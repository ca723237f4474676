//! The autograder's checks of a leader that steps down. An election while a leader is running must end with exactly one
//! leader. The former leader's next election then shows any state that it has not reset.
//!
//! These checks are not graded, because the assignment's code template does not say that a leader steps down.
//! `two_leaders.rs` causes the election, and has the part of the rule that is graded.
//!
//! The first part is inconclusive if there is no leader, if a node has exited, or if the follower starts no election.
//! The second is inconclusive if the leader's heartbeats have stopped even before it is asked for its vote, or if it no
//! longer answers `is_leader()` afterwards.

use raft_lab::http::xml_rpc::MethodResponse;
use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult, evidence_lines, with_optional_part};
use super::single_node::{NO_REGULAR_HEARTBEATS, start_as_leader};
use super::three_nodes::{check_no_leader_when_alone, election_evidence, has_regular_heartbeats, start_with_leader};
use super::trial::Trial;
use super::two_leaders::{FORCED_ELECTION_COUNT, ForcedElection, describe_result, force_election, leader_polls};
use super::votes::STUDENT_NODE;
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::{EvidenceLine, NO_REMARK};
use crate::exam::student::world::World;

// Each rule has two lines: a requirement of Raft, and a hint in the form of a question.
const RULE_STEP_DOWN: &str = "A leader that learns of a newer term becomes a follower.
  What does a leader do when it gets a vote request with a newer term, or a heartbeat?";
const RULE_FORMER_LEADER_FOLLOWS: &str =
    "A leader that steps down sends no more heartbeats. Without heartbeats, the nodes elect a new leader.
  What stops the heartbeats of a former leader, and what restarts its election timer?";
const RULE_RESET_VOTE_COUNT: &str = "A vote counts only in its term.
  Does each election count its votes anew?";
const RULE_LEAD_AGAIN: &str = "A former leader can lead again.
  Which flag, timer or thread is not reset after it votes or steps down?";

pub fn check_step_down(world: &mut World) -> CheckResult {
    let result = check_one_leader(world);
    if let Err(CheckError::Fail(_)) = result {
        return result;
    }

    // If the heartbeats stop in the first term too, stepping down is not the cause.
    let Ok(mut trial) = start_as_leader(world) else { return result };
    if !trial.wait_with_election_limit(has_regular_heartbeats)? {
        return trial.inconclusive_with_problem(NO_REGULAR_HEARTBEATS);
    }

    let Some(evidence) = depose_leader(&mut trial)? else { return result };

    // A former leader whose timer stays off can make the first part inconclusive. The second part then names the bug.
    with_optional_part(result, || check_leads_again(&mut trial, evidence))
}

/// Checks that an election while a leader is running ends with exactly one leader, which may be any node.
fn check_one_leader(world: &mut World) -> CheckResult {
    let (mut trial, _) = start_with_leader(world, &[])?;
    for _ in 0..FORCED_ELECTION_COUNT {
        let Some(election) = force_election(&mut trial)? else {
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
        let is_resolved = trial.wait_with_election_limit(|trial| trial.leaders().len() <= 1)?;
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

fn fail_without_single_leader(trial: &mut Trial, election: &ForcedElection) -> CheckResult {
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

/// Makes node_1, the leader, step down. Returns the evidence for that: the calls that node_1 has received, and its
/// first False from `is_leader()`. Returns `None` if it keeps leading, or has stopped leading by itself.
fn depose_leader(trial: &mut Trial) -> Result<Option<Vec<EvidenceLine>>, CheckError> {
    trial.wait_until_between_heartbeats()?;
    trial.record_elapsed_time()?;
    if !trial.has_leader() {
        return Ok(None);
    }

    let vote = trial.request_vote(STUDENT_NODE, 5, NodeId(2))?;
    trial.record_elapsed_time()?;

    // A leader that refuses may still step down at a heartbeat. A stub sends none, so let a real node_2 win briefly.
    if trial.has_leader() {
        trial.execute("restart 2")?;
        trial.execute("timer 2")?;
        trial.sleep(3.0)?;
        trial.execute("play 2 votes")?;
    }
    if trial.has_leader() {
        return Ok(None);
    }

    // A node that hangs, exits or raises an exception does not count as a leader either, but it has not stepped down.
    if trial.latest_leader_poll(STUDENT_NODE).is_none() {
        return trial.inconclusive_with_problem("node_1 leads, gets a vote request, and no longer answers is_leader()");
    }
    Ok(Some(step_down_evidence(trial, &vote)))
}

/// Lists the calls to node_1, from the exam's `vote` request until `is_leader()` returns False.
fn step_down_evidence(trial: &Trial, vote: &RecordedCall) -> Vec<EvidenceLine> {
    let all_calls = trial.world.history.calls.iter();
    let received_calls = all_calls.filter(|call| call.to == STUDENT_NODE && call.number >= vote.number);

    let mut calls = Vec::new();
    let mut poll_line = None;
    for call in received_calls {
        if !call.is_leader_poll() {
            calls.push(call);
        } else if matches!(&call.response, Some(MethodResponse::Value(value)) if !value.is_true()) {
            poll_line = Some(call.evidence_line_with_remark("it has stepped down"));
            break;
        }
    }

    let mut evidence = evidence_lines(calls);
    evidence.extend(poll_line);
    evidence
}

/// Adds the `lines` that `evidence` does not have yet.
fn add_new_lines(evidence: &mut Vec<EvidenceLine>, lines: Vec<EvidenceLine>) {
    for line in lines {
        let is_known = evidence.iter().any(|known| known.at == line.at && known.text == line.text);
        if !is_known {
            evidence.push(line);
        }
    }
}

/// Checks that a node does not lead while both others are stopped: neither after its start, nor with the votes of an
/// election that it has won before.
pub fn check_alone(world: &mut World) -> CheckResult {
    let summary = check_no_leader_when_alone(world)?;

    let Ok(mut trial) = start_as_leader(world) else { return Ok(summary) };
    let Ok(Some(mut evidence)) = depose_leader(&mut trial) else { return Ok(summary) };

    trial.execute("crash 2 3")?;
    let text = "the exam stops node_2 and node_3".to_string();
    evidence.push(EvidenceLine { at: trial.now(), text, remark: NO_REMARK, page_line: None });

    if trial.wait_with_election_limit(|trial| trial.has_leader())? {
        add_new_lines(&mut evidence, election_evidence(&trial));
        let message = "node_1 steps down, and leads again while both others are stopped";
        return trial.fail(RULE_RESET_VOTE_COUNT, message, evidence, "# node_1 must not lead now.");
    }
    Ok(summary)
}

/// Checks that a former leader wins again, and keeps sending heartbeats. `evidence` shows how it has stepped down.
fn check_leads_again(trial: &mut Trial, mut evidence: Vec<EvidenceLine>) -> Result<(), CheckError> {
    // Its next timeout may be much longer than its first, so allow twice the longest that the exam tolerates.
    if !trial.wait_until(90.0, |trial| trial.has_leader() && has_regular_heartbeats(trial))? {
        add_new_lines(&mut evidence, election_evidence(trial));
        let message = "node_1 steps down, and does not lead with regular heartbeats again";
        return trial.fail(RULE_LEAD_AGAIN, message, evidence, "# Both others vote for node_1.");
    }
    Ok(())
}
