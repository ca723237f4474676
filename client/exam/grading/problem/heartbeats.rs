//! Looks for a [`Problem`] with heartbeats: the student's nodes have elected a leader, but does it last? The leader
//! must send heartbeats, they must prevent new elections, and the leader must not step down without a reason.
//!
//! Times are in seconds.

use raft_lab::types::NodeId;

use super::description::Problem;
use super::run::{GRACE_PERIOD, MAX_ELECTION_TIMEOUT, MIN_ELECTION_TIMEOUT, POLL_INTERVAL, Run};
use crate::exam::student::history::{NodeState, RUN_START, RecordedCall};

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_SEND_HEARTBEATS: &str = "The leader calls heartbeat() of both followers every 2 s.
  What starts the heartbeats when a node wins, and what repeats them? Does an `except` hide an error, or skip a node?";
pub const RULE_ONLY_WINNER_LEADS: &str = "Only the winner of an election leads.
  Does each node start as a follower? Does is_leader() return the real state?";
const RULE_RESET_TIMER: &str = "A follower starts an election only after 6 to 10 s without a heartbeat.
  Does heartbeat() reset the election timer, and does the timer's thread see that?";
const RULE_STOP_TIMER: &str = "The leader starts no election.
  What stops the election timer when a node wins? Does is_leader() return the real state?";
pub const RULE_STABLE_LEADER: &str = "The leader stays the leader while it is running, even if a follower stops.
  What makes it a follower again: a failed call, or a heartbeat that it sends to itself?";

pub fn find_problem(run: &Run) -> Option<Problem> {
    // A leader that hangs in `leader_receive_log()` may stop its heartbeats too, but that is only a consequence.
    // So the two loops below ignore what happened after that call began.
    let pending_append = run.recent_client_calls().find(|call| call.ended_at.is_none());
    let checked_until = pending_append.map_or(run.now, |call| call.at);

    for request in run.recent_vote_requests().filter(|call| call.at < checked_until) {
        if let Some(problem) = needless_election(run, request) {
            return Some(problem);
        }
    }

    // A stub starts no election when its heartbeats stop. So also look for a node that is still waiting for a
    // heartbeat.
    for (node, state) in &run.history.nodes {
        if !matches!(state, NodeState::Stopped)
            && let Some(problem) = missing_heartbeat(run, *node, checked_until, MAX_ELECTION_TIMEOUT)
        {
            return Some(problem);
        }
    }

    run.history.calls.iter().find_map(|call| needless_step_down(run, call))
}

/// Explains a vote request that was sent although there was a leader.
fn needless_election(run: &Run, request: &RecordedCall) -> Option<Problem> {
    let candidate = request.calling_node()?;
    let poll = run.poll_showing_leader(request.at)?;
    let request_line = request.evidence_line_with_remark("a needless election");

    if poll.to == candidate {
        let text = format!("{candidate} leads, and starts an election");
        return Some(Problem::new(RULE_STOP_TIMER, text, [poll.evidence_line(), request_line]));
    }

    if let Some(heartbeat) = last_heartbeat(run, candidate, request.at) {
        let gap = request.at - heartbeat.at;
        if gap < MIN_ELECTION_TIMEOUT {
            let text = format!("{candidate} starts an election {gap:.1} s after a heartbeat");
            return Some(Problem::new(RULE_RESET_TIMER, text, [heartbeat.evidence_line(), request_line]));
        }
    }

    missing_heartbeat(run, candidate, request.at, MIN_ELECTION_TIMEOUT)
}

/// Detects that another node leads at the time `at`, but `follower` has had no heartbeat for `limit` seconds.
fn missing_heartbeat(run: &Run, follower: NodeId, at: f64, limit: f64) -> Option<Problem> {
    // A new leader needs time for its first heartbeat, so the same node must have led a little earlier too.
    let leader = run.leader_at(at)?;
    let earlier_poll = run.poll_showing_leader(at - GRACE_PERIOD)?;
    if earlier_poll.to != leader || leader == follower {
        return None;
    }

    let last_heartbeat = last_heartbeat(run, follower, at);
    let started_at = run.history.started_at.get(&follower).copied().unwrap_or_default();
    let waiting_since = last_heartbeat.map_or(started_at, |call| call.at.max(started_at));
    let gap = at - waiting_since;
    if gap < limit {
        return None;
    }

    let text = if run.history.peer_calls(RUN_START..).any(RecordedCall::is_heartbeat) {
        format!("{leader} leads, but {follower} gets no heartbeat for {gap:.0} s")
    } else {
        format!("{leader} leads, but sends no heartbeat")
    };
    let mut evidence = Vec::new();
    if let Some(heartbeat) = last_heartbeat {
        evidence.push(heartbeat.evidence_line_with_remark("its last heartbeat"));
    }
    evidence.push(earlier_poll.evidence_line());

    let has_held_election = run.history.peer_calls(RUN_START..).any(RecordedCall::is_vote_request);
    let rule = if has_held_election { RULE_SEND_HEARTBEATS } else { RULE_ONLY_WINNER_LEADS };
    Some(Problem::new(rule, text, evidence).attributed_to(leader).with_reason_for_missing_call(run))
}

/// Detects that `poll` is a leader's first False, although it has had no reason to step down since its last True.
fn needless_step_down(run: &Run, poll: &RecordedCall) -> Option<Problem> {
    let returned_false = poll.is_leader_poll() && poll.response.is_some() && !poll.returned_truthy();
    if !returned_false {
        return None;
    }
    let node = poll.to;
    let leading_poll = run.poll_showing_leader(poll.at)?;
    if leading_poll.to != node || had_reason_to_step_down(run, leading_poll, poll) {
        return None;
    }

    let text = format!("{node} stops leading, although no other node calls it");
    let mut evidence = vec![leading_poll.evidence_line(), poll.evidence_line_with_remark("this must be True")];
    evidence.extend(run.evidence_of_call_to_itself(RecordedCall::is_heartbeat));
    Some(Problem::new(RULE_STABLE_LEADER, text, evidence))
}

/// Returns true if the leader may have had a reason to step down between the two polls. Any call between
/// two nodes in that time counts, except a heartbeat that a follower accepts.
fn had_reason_to_step_down(run: &Run, leading_poll: &RecordedCall, next_poll: &RecordedCall) -> bool {
    let leader = leading_poll.to;

    // Start a little earlier, to include the calls that were still in flight at the first poll.
    let earliest_start = leading_poll.at - POLL_INTERVAL;
    for call in run.history.peer_calls(earliest_start..).take_while(|call| call.at < next_poll.at) {
        let was_already_over = call.ended_at.is_some_and(|ended_at| ended_at <= leading_poll.at);
        let is_accepted_by_follower = call.to != leader && call.is_heartbeat() && call.is_accepted();
        if was_already_over || is_accepted_by_follower {
            continue;
        }
        return true;
    }
    false
}

fn last_heartbeat<'a>(run: &Run<'a>, follower: NodeId, before: f64) -> Option<&'a RecordedCall> {
    let heartbeats = run.history.peer_calls(RUN_START..).filter(|call| call.is_heartbeat() && call.to == follower);
    heartbeats.filter(|call| call.ended_before(before)).last()
}
