//! Looks for the [`Problem`] that keeps the student's nodes from electing a leader. A candidate must request votes, get
//! one, and then return True from `is_leader()`.
//!
//! Times are in seconds.

use raft_lab::types::NodeId;

use super::description::Problem;
use super::heartbeats::{RULE_ONLY_WINNER_LEADS, RULE_STABLE_LEADER};
use super::run::{GRACE_PERIOD, Run};
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, NodeState, RUN_START, RecordedCall};

/// Explains why there is no leader, or returns `None` if the calls show no reason. Starts with the furthest stage that
/// an election can reach, and works backwards.
pub fn find_problem(run: &Run) -> Option<Problem> {
    // The exam cannot interpret calls that differ from those of the assignment.
    if run.history.peer_calls(run.last_disruption_at..).any(RecordedCall::is_custom) {
        return None;
    }

    // A node acts as the leader: it sends heartbeats.
    if let Some(heartbeat) = run.history.peer_calls(run.last_disruption_at..).find(|call| call.is_leader_only_call()) {
        return heartbeat_without_leadership(run, heartbeat);
    }
    // A candidate has got a vote.
    if let Some(vote) = run.recent_vote_requests().find(|call| call.returned_truthy()) {
        return vote_without_leadership(run, vote);
    }
    // No request has got a vote, although one should have.
    if let Some(request) = run.recent_vote_requests().find(|request| deserves_vote(run, request)) {
        return Some(Problem::new(RULE_GRANT_VOTE, "no vote request gets True", [request.evidence_line()]));
    }
    missing_vote_request(run)
}

fn heartbeat_without_leadership(run: &Run, heartbeat: &RecordedCall) -> Option<Problem> {
    let sender = heartbeat.calling_node()?;
    let text = format!("{sender} sends a heartbeat, but is_leader() does not return True");

    // A leader that sends a heartbeat to itself may step down when it receives that heartbeat.
    if let Some(heartbeat_to_itself) = run.evidence_of_call_to_itself(RecordedCall::is_heartbeat) {
        return Some(Problem::new(RULE_STABLE_LEADER, text, [heartbeat_to_itself, heartbeat.evidence_line()]));
    }

    // The exam polls `is_leader()` regularly. If that has worked before, the node has probably led too briefly for a
    // poll to see it.
    let rule = if run.has_had_leader() { RULE_STABLE_LEADER } else { RULE_IS_LEADER };
    Some(Problem::new(rule, text, [heartbeat.evidence_line()]))
}

fn vote_without_leadership(run: &Run, vote: &RecordedCall) -> Option<Problem> {
    let candidate = vote.calling_node()?;
    let text = format!("{candidate} gets a vote, but does not lead");
    let vote_line = vote.evidence_line_with_remark("two votes including its own");

    // A candidate that calls its own `request_vote()` and does not get True may lose its own vote.
    let is_refusal = |call: &RecordedCall| call.to == candidate && call.is_vote_request() && !call.returned_truthy();
    let problem = if let Some(own_refusal) = run.evidence_of_call_to_itself(is_refusal) {
        Problem::new(RULE_COUNT_OWN_VOTE, format!("{text}; it also asks itself, and refuses"), [own_refusal, vote_line])
    } else if run.history.has_called_stopped_node_since(run.last_disruption_at) {
        Problem::new(RULE_ONE_VOTER_SUFFICES, text, [vote_line])
    } else {
        Problem::new(RULE_BECOME_LEADER, text, [vote_line])
    };
    Some(problem.attributed_to(candidate).with_printed_exception(run))
}

/// Two nodes that request votes within this many seconds count as rival candidates.
const SPLIT_VOTE_WINDOW: f64 = 1.0;

/// Returns true if the voter has had time to answer, and is neither a rival candidate nor a stub. A stub stands in for
/// a node, and may be set to refuse every vote.
fn deserves_vote(run: &Run, request: &RecordedCall) -> bool {
    let voter = request.to;
    let had_time_to_answer = request.at < run.now - GRACE_PERIOD;
    let is_stub = matches!(run.history.nodes.get(&voter), Some(NodeState::Stub(_)));
    let is_rival_request =
        |other: &RecordedCall| other.from == Caller::Node(voter) && (other.at - request.at).abs() < SPLIT_VOTE_WINDOW;
    had_time_to_answer && !is_stub && !run.recent_vote_requests().any(is_rival_request)
}

/// Detects that vote requests have stopped, or have never started.
fn missing_vote_request(run: &Run) -> Option<Problem> {
    // A check waits at least 30 s for a leader (`LEADER_WAIT_SECS`). The second half of that wait lasts at least 15 s,
    // and the assignment's election timeout at most 10 s. So a working timer fires in the second half.
    let second_half_start = f64::midpoint(run.last_disruption_at, run.now);
    let last_request = run.history.peer_calls(RUN_START..).filter(|call| call.is_vote_request()).last();
    let is_still_requesting = last_request.is_some_and(|request| request.at >= second_half_start);
    if is_still_requesting {
        return None;
    }

    let (rule, text) = if run.history.has_called_stopped_node_since(second_half_start) {
        // The timer still seems to fire, but the failed call may end each election before the next request.
        (RULE_ONE_VOTER_SUFFICES, "a stopped node is still called, but a running node gets no vote request")
    } else if last_request.is_some() {
        // There was an election, and then the nodes gave up.
        (RULE_RETRY_ELECTION, "no further vote request reaches another node")
    } else if run.history.first_call_to_stopped_node_at().is_some() {
        // A node has tried to call a stopped node, and then given up.
        (RULE_RETRY_ELECTION, "no vote request reaches a running node")
    } else {
        // A node that claims to lead has no reason to start an election.
        let rule = if run.has_had_leader() { RULE_ONLY_WINNER_LEADS } else { RULE_START_ELECTION };
        (rule, "no vote request reaches another node")
    };
    let evidence = last_request.map(|call| call.evidence_line_with_remark("the last request"));
    Some(Problem::new(rule, text, evidence).with_reason_for_missing_call(run))
}

/// Detects an election timer that fires at once. The nodes then interrupt each other's elections, so how far these get
/// says nothing about the code for the later steps.
pub fn find_timer_without_delay(run: &Run) -> Option<Problem> {
    let problems = Vec::from_iter(ALL_NODES.into_iter().filter_map(|node| elections_without_pause(run, node)));

    // A single such node interrupts nobody, so its elections do show what goes wrong in the later steps.
    if problems.len() < 2 {
        return None;
    }
    problems.into_iter().next()
}

/// With this many elections in one second, a node waits less than even the Raft paper's shortest timeout, 0.15 s.
const TOO_MANY_ELECTIONS: usize = 10;

fn elections_without_pause(run: &Run, candidate: NodeId) -> Option<Problem> {
    // Keep one request per election. The requests of one election have the same parameters, unless they are custom.
    let is_own_request = |call: &&RecordedCall| call.from == Caller::Node(candidate) && !call.is_custom();
    let mut elections = Vec::from_iter(run.recent_vote_requests().filter(is_own_request));
    elections.dedup_by_key(|request| &request.request.params);

    let [first, .., last] = elections.last_chunk::<TOO_MANY_ELECTIONS>()?;
    if last.at - first.at >= 1.0 {
        return None;
    }

    let text = format!("{candidate} starts {TOO_MANY_ELECTIONS} elections in less than 1 s");
    let evidence = [first.evidence_line(), last.evidence_line_with_remark("less than 1 s later")];
    Some(Problem::new(RULE_WAIT_BEFORE_ELECTION, text, evidence))
}

// The rules that the report shows to the student. Each has two lines: a requirement of the assignment, and a hint.
const RULE_START_ELECTION: &str =
    "A node that gets no heartbeat for 6 to 10 s starts an election, and calls request_vote() of the others.
  What starts the election timer, and what happens when it fires? Does an `except` hide an error?";
const RULE_RETRY_ELECTION: &str = "Without a leader, each node starts a new election after a new random timeout.
  What restarts the timer after a lost election, a failed call or a heartbeat? Does each election call both others?";
const RULE_WAIT_BEFORE_ELECTION: &str = "A node waits 6 to 10 s before each election, also after a lost one.
  How long does the election timer really wait? Does it get a delay in seconds, or a point in time?";
const RULE_GRANT_VOTE: &str = "A node grants its vote to the first candidate of a newer term.
  Does the candidate increase its term? When does request_vote() return True, and does it wait for a lock?";
pub const RULE_BECOME_LEADER: &str = "A candidate becomes the leader with two of three votes, including its own.
  Which answers does it count, and what does it compare the count with? Does is_leader() see the result?";
pub const RULE_ONE_VOTER_SUFFICES: &str = "Two nodes can elect a leader while the third is stopped.
  A call to a stopped node raises an exception. Does that skip the next request, or the count? Are two votes enough?";
const RULE_COUNT_OWN_VOTE: &str = "A candidate votes for itself, and needs one more vote from the other two nodes.
  Does its own False replace its vote? Does the list of the others compare numbers with sys.argv[1], a string?";
const RULE_IS_LEADER: &str = "Only the leader sends heartbeats, and its is_leader() returns True.
  Which variable does is_leader() read, and what changes it?";
