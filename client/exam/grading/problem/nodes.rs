//! Looks for a [`Problem`] with the basics: do the student's nodes keep running, and do their methods return an answer
//! in time? If not, elections, heartbeats and replication cannot work either.

use raft_lab::http::xml_rpc::{MethodResponse, Value};

use super::description::Problem;
use super::run::{MIN_ELECTION_TIMEOUT, Run};
use crate::exam::student::history::{Caller, RecordedCall};

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_KEEP_RUNNING: &str = "A node runs until it is stopped.
  What ends the program: a call of exit(), or the end of the main thread?";
pub const RULE_ANSWER_CALLS: &str = "A node answers calls at any time, also while it waits for another node.
  Does a node hold a lock, or the server's only thread, while it calls another? Which path does not release a lock?";
const RULE_RETURN_BOOL: &str = "is_leader() returns True or False.
  Python's `if` treats any non-empty string as True. Does the method return the state, or compare it?";

pub fn find_problem(run: &Run) -> Option<Problem> {
    if let Some(node) = run.history.exited_node() {
        let no_evidence = [];
        let problem = Problem::new(RULE_KEEP_RUNNING, format!("{node} exits"), no_evidence);
        return Some(problem.attributed_to(node).with_printed_exception(run));
    }
    if let Some(problem) = find_poll_returning_string(run) {
        return Some(problem);
    }
    if let Some(problem) = find_failed_call(run) {
        return Some(problem);
    }
    find_unanswered_call(run)
}

fn find_poll_returning_string(run: &Run) -> Option<Problem> {
    let returned_string = |call: &RecordedCall| matches!(call.response, Some(MethodResponse::Value(Value::Text(_))));
    let poll = run.history.calls.iter().find(|call| call.is_leader_poll() && returned_string(call))?;

    let text = format!("is_leader() of {} returns a string", poll.to);
    Some(Problem::new(RULE_RETURN_BOOL, text, [poll.evidence_line_with_remark("this must be True or False")]))
}

/// Finds a poll or a node's call that was answered with an error. Ignores the client's calls, which belong to
/// `replication.rs`, and the vote requests that the exam itself sends.
fn find_failed_call(run: &Run) -> Option<Problem> {
    let has_recent_leader = run.has_recent_leader();
    let is_relevant = |call: &RecordedCall| matches!(call.from, Caller::Node(_)) || call.is_leader_poll();
    // A failed vote request only denies a vote, so it does no harm once there is a leader.
    let is_harmless = |call: &RecordedCall| has_recent_leader && call.is_vote_request();

    run.history.calls.iter().filter(|call| is_relevant(call) && !is_harmless(call)).find_map(Problem::from_failed_call)
}

/// Finds a call between running nodes that got no answer for at least [`MIN_ELECTION_TIMEOUT`]. This is checked before
/// the elections and heartbeats, because there a blocked thread would look like a timer that does not fire.
fn find_unanswered_call(run: &Run) -> Option<Problem> {
    let slow_calls: Vec<&RecordedCall> = run.history.calls.iter().filter(|call| is_slow(run, call)).collect();
    let waited_until = |call: &RecordedCall| call.at + waiting_time(run, call);
    let recent_call = slow_calls.iter().find(|call| waited_until(call) >= run.last_disruption_at)?;

    let caller = recent_call.calling_node()?;
    let callee = recent_call.to;
    let method = &recent_call.request.method;
    let seconds = waiting_time(run, recent_call);
    let text = format!("{caller} calls {method}(), and {callee} does not answer for {seconds:.0} s");

    // The evidence is the first two slow calls of the whole run, whether they are recent or not.
    let evidence = slow_calls.iter().take(2).map(|call| call.evidence_line());
    Some(Problem::new(RULE_ANSWER_CALLS, text, evidence).attributed_to(callee).with_printed_exception(run))
}

fn is_slow(run: &Run, call: &RecordedCall) -> bool {
    let Caller::Node(from) = call.from else { return false };
    let is_between_running_nodes = run.has_run_since(from, call.at) && run.has_run_since(call.to, call.at);
    // A call of a method that the student has added may not need an answer.
    let needs_answer = call.is_assignment_method();
    is_between_running_nodes && needs_answer && waiting_time(run, call) >= MIN_ELECTION_TIMEOUT
}

fn waiting_time(run: &Run, call: &RecordedCall) -> f64 {
    call.ended_at.unwrap_or(run.now) - call.at
}
