//! Step 2 of the search for a [`Problem`]: why have the student's nodes not elected a leader? A candidate must request
//! votes, get one, and then return True from `is_leader()`.
//!
//! A *poll* is a call of `is_leader()`. A *stub* stands in for a node, and sends fixed replies. *Recent* means at or
//! after `run.since`, the last node start, node stop or injected fault. Times are in seconds. The argument of
//! `evidence_line` is a remark that the report prints next to the call.

use super::description::Problem;
use super::heartbeats::RULE_STABLE_LEADER;
use super::reasons::{with_exception, with_reason_for_missing_call};
use super::run::{GRACE_PERIOD, Run};
use crate::exam::student::history::{Caller, NodeState, RecordedCall};

/// Two nodes that request votes within this many seconds count as rival candidates.
const SPLIT_VOTE_WINDOW: f64 = 1.0;

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_START_ELECTION: &str =
    "A node that gets no heartbeat for 6 to 10 s starts an election, and calls request_vote() of the others.
  What starts the election timer, and what happens when it fires? Does an `except` hide an error?";
const RULE_RETRY_ELECTION: &str = "Without a leader, each node starts a new election after a new random timeout.
  What restarts the timer after a lost election, a failed call or a heartbeat? Does each election call both others?";
const RULE_GRANT_VOTE: &str = "A node grants its vote to the first candidate of a newer term.
  Does the candidate increase its term? When does request_vote() return True, and does it wait for a lock?";
pub const RULE_BECOME_LEADER: &str = "A candidate becomes the leader with two of three votes, including its own.
  Which answers does it count, and what does it compare the count with? Does is_leader() see the result?";
pub const RULE_ONE_VOTER_SUFFICES: &str = "Two nodes can elect a leader while the third is stopped.
  A call to a stopped node raises an exception. Does that skip the next request, or the count? Are two votes enough?";
const RULE_ASK_OTHERS: &str = "A candidate votes for itself, and needs one more vote from the other two nodes.
  Does its own False replace its vote? Does the list of the others compare numbers with sys.argv[1], a string?";
const RULE_IS_LEADER: &str = "Only the leader sends heartbeats, and its is_leader() returns True.
  Which variable does is_leader() read, and what changes it?";

/// Explains why there is no leader. Starts with the furthest stage that an election can reach, and works backwards.
pub fn find_problem(run: &Run) -> Option<Problem> {
    // The exam cannot interpret calls that differ from those of the assignment.
    if run.history.peer_calls(run.since..).any(RecordedCall::is_custom) {
        return None;
    }

    // Only a leader sends heartbeats, so this node acts as one.
    if let Some(heartbeat) = run.history.peer_calls(run.since..).find(|call| call.is_leader_only_call()) {
        return heartbeat_without_leadership(run, heartbeat);
    }
    if let Some(vote) = run.recent_vote_requests().find(|call| call.returned_truthy()) {
        return vote_without_leadership(run, vote);
    }

    let had_time_to_answer = |request: &RecordedCall| request.at < run.now - GRACE_PERIOD;
    let deserves_vote = |request: &RecordedCall| had_time_to_answer(request) && !may_refuse(run, request);
    if let Some(request) = run.recent_vote_requests().find(|request| deserves_vote(request)) {
        return Some(Problem::new(RULE_GRANT_VOTE, "no vote request gets True", [request.evidence_line("")]));
    }
    missing_vote_request(run)
}

fn heartbeat_without_leadership(run: &Run, heartbeat: &RecordedCall) -> Option<Problem> {
    // If `is_leader()` has worked before, the node has probably led too briefly for a poll to see it.
    let has_ever_returned_true = run.history.calls.iter().any(RecordedCall::is_poll_returning_true);
    let heartbeat_to_itself = run.call_to_itself(RecordedCall::is_heartbeat);
    let rule =
        if has_ever_returned_true || heartbeat_to_itself.is_some() { RULE_STABLE_LEADER } else { RULE_IS_LEADER };

    let text = format!("{} sends a heartbeat, but is_leader() does not return True", heartbeat.calling_node()?);
    let mut evidence = Vec::from_iter(heartbeat_to_itself);
    evidence.push(heartbeat.evidence_line(""));
    Some(Problem::new(rule, text, evidence))
}

fn vote_without_leadership(run: &Run, vote: &RecordedCall) -> Option<Problem> {
    let candidate = vote.calling_node()?;
    let mut text = format!("{candidate} gets a vote, but does not lead");
    let mut evidence = Vec::new();

    let own_refusal =
        run.call_to_itself(|call| call.to == candidate && call.is_vote_request() && !call.returned_truthy());
    let rule = if let Some(own_refusal) = own_refusal {
        text.push_str("; it also asks itself, and refuses");
        evidence.push(own_refusal);
        RULE_ASK_OTHERS
    } else if run.has_called_stopped_node(run.since) {
        RULE_ONE_VOTER_SUFFICES
    } else {
        RULE_BECOME_LEADER
    };

    evidence.push(vote.evidence_line("two votes including its own"));
    Some(with_exception(run, Some(candidate), Problem::new(rule, text, evidence)))
}

/// A stub may refuse its vote, and so may a node that became a candidate at about the same time.
fn may_refuse(run: &Run, request: &RecordedCall) -> bool {
    let voter = request.to;
    let is_stub = matches!(run.history.nodes.get(&voter), Some(NodeState::Stub(_)));
    let is_rival_request =
        |other: &RecordedCall| other.from == Caller::Node(voter) && (other.at - request.at).abs() < SPLIT_VOTE_WINDOW;
    is_stub || run.recent_vote_requests().any(is_rival_request)
}

/// Detects that vote requests have stopped, or have never started.
fn missing_vote_request(run: &Run) -> Option<Problem> {
    // A check waits at least 30 s for a leader. The second half of that wait is longer than any election timeout
    // of the assignment (6 to 10 s), so a working timer fires in it.
    let midpoint = f64::midpoint(run.since, run.now);
    let last_request = run.history.peer_calls(0.0..).filter(|call| call.is_vote_request()).last();
    if last_request.is_some_and(|request| request.at >= midpoint) {
        return None;
    }

    let has_ever_called_stopped_node = !run.history.failed_lookup_times.is_empty();
    let (rule, text) = if run.has_called_stopped_node(midpoint) {
        // The timer still seems to fire, but the failed call may end each election before the next request.
        (RULE_ONE_VOTER_SUFFICES, "a stopped node is still called, but a running node gets no vote request")
    } else if last_request.is_some() {
        (RULE_RETRY_ELECTION, "no further vote request reaches another node")
    } else if has_ever_called_stopped_node {
        // A node has tried to call a stopped node in the first half of the wait or earlier, and then given up.
        (RULE_RETRY_ELECTION, "no vote request reaches a running node")
    } else {
        (RULE_START_ELECTION, "no vote request reaches another node")
    };
    let evidence = last_request.map(|call| call.evidence_line("the last request"));
    Some(with_reason_for_missing_call(run, None, Problem::new(rule, text, evidence)))
}
