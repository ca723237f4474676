//! Causes an election while a leader is running, and implements the last part of the autograder's check `votes`.
//!
//! Such an election also happens on a reliable network, for example if a follower's timeout expires just before a new
//! leader's first heartbeat. In Raft, it ends with exactly one leader. The assignment's code template says only that a
//! leader refuses every vote, and not that it steps down. So `step-down` is not graded, and `votes` fails only a leader
//! that grants its vote and keeps leading, which neither the template nor Raft allows.

use raft_lab::types::NodeId;

use super::result::{CheckError, evidence_lines};
use super::trial::Trial;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::EvidenceLine;

/// A follower may not know the leader's term, because a heartbeat carries none. Its first election is then in the
/// leader's term, and it can win only the second.
pub const FORCED_ELECTION_COUNT: usize = 2;

// The rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_VOTER_DOES_NOT_LEAD: &str = "A leader either refuses a vote, or grants it and becomes a follower.
  What does a leader do when it gets a vote request with a newer term?";

/// An election that the exam has caused, by firing the election timer of `follower`.
pub struct ForcedElection {
    old_leader: NodeId,
    pub follower: NodeId,
    pub fired_at: f64,
}

/// Fails if a leader votes for another node, and both lead from then on. Passes if there is no leader or a node exits,
/// because other checks report those failures.
pub fn check_vote_of_running_leader(trial: &mut Trial) -> Result<(), CheckError> {
    for _ in 0..FORCED_ELECTION_COUNT {
        let Some(election) = force_election(trial)? else { return Ok(()) };

        // Both nodes may lead for a while, until one of them learns of the other.
        trial.wait_with_election_limit(|trial| vote_for_other_leader(trial, &election).is_none())?;
        if let Some(vote) = vote_for_other_leader(trial, &election) {
            let mut evidence = vec![vote.evidence_line_with_remark("the leader grants its vote")];
            evidence.extend(leader_polls(trial));

            let message = format!("{}, although {} has granted its vote", describe_result(trial, &election), vote.to);
            // `fail_with_problem` would blame the follower for the election that the exam has caused.
            return trial.fail(RULE_VOTER_DOES_NOT_LEAD, message, evidence, "see leader");
        }

        if trial.leaders().len() > 1 {
            // Only `step-down` judges this.
            break;
        }
    }
    Ok(())
}

/// If the old leader still leads, returns the vote that it has granted to another current leader.
fn vote_for_other_leader<'a>(trial: &'a Trial, election: &ForcedElection) -> Option<&'a RecordedCall> {
    let leaders = trial.leaders();
    if !leaders.contains(&election.old_leader) {
        return None;
    }

    let is_other_leader = |node| node != election.old_leader && leaders.contains(&node);
    let requests = trial.calls_since(election.fired_at, RecordedCall::is_vote_request);
    let mut votes = requests.into_iter().filter(|call| call.to == election.old_leader && call.returned_truthy());
    votes.find(|vote| vote.calling_node().is_some_and(is_other_leader))
}

/// Fires a follower's election timer, and lets the election finish. Returns `None` without doing so if there is no
/// single leader, or if a node has exited.
pub fn force_election(trial: &mut Trial) -> Result<Option<ForcedElection>, CheckError> {
    trial.wait_until_between_heartbeats()?;
    let Some(old_leader) = trial.wait_for_leader()? else { return Ok(None) };
    trial.record_claim(&format!("see leader {}", old_leader.0))?;
    if trial.exited_node().is_some() {
        return Ok(None);
    }

    let follower = trial.other_nodes(old_leader)[0];
    let fired_at = trial.now();
    trial.execute(&format!("timer {}", follower.0))?;
    trial.sleep_for_two_heartbeats()?;
    Ok(Some(ForcedElection { old_leader, follower, fired_at }))
}

pub fn leader_polls(trial: &Trial) -> Vec<EvidenceLine> {
    evidence_lines(ALL_NODES.into_iter().filter_map(|node| trial.latest_leader_poll(node)))
}

/// Describes an election that has not ended with exactly one leader.
pub fn describe_result(trial: &Trial, election: &ForcedElection) -> String {
    let ForcedElection { old_leader, follower, fired_at } = election;
    let elapsed = trial.now() - fired_at;
    let state = trial.describe_leader_count();
    format!("the exam lets {follower} time out while {old_leader} leads, and after {elapsed:.0} s {state}")
}
