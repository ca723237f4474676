//! Looks for a [`Problem`] with replication: the student's nodes have a stable leader, but does it replicate?
//!
//! In the assignment, a log entry is a string. The client passes it to the leader's `leader_receive_log()`, the leader
//! must send it to the followers, and one of them must accept it.

use raft_lab::http::xml_rpc::{MethodResponse, Value};

use super::description::Problem;
use super::run::Run;
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::{RULE_REPLICATE, RULE_RETURN_VALUE};

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
pub const RULE_ONE_FOLLOWER_SUFFICES: &str =
    "Two of three are a majority: the leader and one follower. Nodes may stop, and the others continue.
  How many answers does the leader require, with its own? Does a failed call skip the count? What does it return?";
const RULE_ACCEPT_STRING: &str = "A follower accepts the leader's string, and returns True.
  When does heartbeat() return False, and does it wait for a lock?";

pub fn find_problem(run: &Run) -> Option<Problem> {
    if let Some(problem) = run.recent_client_calls().find_map(Problem::from_failed_call) {
        return Some(problem);
    }

    // A node that is no longer the leader rightly ignores the string.
    let is_to_leader = |call: &RecordedCall| run.leader_at(call.at) == Some(call.to);
    let append = run.recent_client_calls().find(|call| is_to_leader(call))?;
    if let Some(MethodResponse::Value(Value::Nil)) = append.response {
        let text = format!("leader_receive_log() of {} returns None", append.to);
        return Some(Problem::new(RULE_RETURN_VALUE, text, [append.evidence_line()]));
    }

    let strings: Vec<&str> = run.recent_client_calls().filter_map(RecordedCall::appended_text).collect();
    if !strings.iter().any(|string| run.history.may_have_sent(append.at.., string)) {
        let text = "no call to a follower contains the string";
        let problem = Problem::new(RULE_REPLICATE, text, [append.evidence_line()]);
        return Some(problem.attributed_to(append.to).with_reason_for_missing_call(run));
    }

    let has_string = |call: &RecordedCall| strings.iter().any(|string| call.contains_text(string));
    let deliveries: Vec<_> = run.history.peer_calls(append.at..).filter(|call| has_string(call)).collect();
    if deliveries.iter().any(|call| call.is_accepted()) {
        return None;
    }
    let refusal = deliveries.first()?;
    Some(Problem::new(RULE_ACCEPT_STRING, "no follower accepts the string", [refusal.evidence_line()]))
}
