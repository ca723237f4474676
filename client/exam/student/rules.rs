//! Detects rule violations by a student's nodes, for both the autograder and the web page. A violation is reported only
//! if the recorded calls leave no doubt. Times are in seconds since the start of the run.
//!
//! The rules come from a course assignment: a simplified Raft in Python, whose log entries are strings. A call is
//! *custom* if it differs from the assignment's code template.

use std::collections::BTreeSet;
use std::ops::RangeFrom;

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::history::{Caller, History, LineRef, NodeState, RecordedCall};

/// The longest heartbeat interval in the assignment's code templates.
const MAX_HEARTBEAT_INTERVAL: f64 = 5.0;
/// The maximum time that a message is assumed to be in flight.
const DELIVERY_MARGIN: f64 = 1.0;
/// The number of most recent client calls that [`History::check_virtual_time_run`] checks.
const MAX_CHECKED_CLIENT_CALLS: usize = 10;
/// Correct nodes exchange a heartbeat or a vote request at least once in this many seconds.
const MAX_SILENCE: f64 = 25.0;

// Each rule has two lines: the assignment's requirement, and a hint in the form of a question.
const RULE_ONE_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  Does request_vote() remember the term in which it voted, or only the candidate?";
const RULE_KEEP_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  A heartbeat arrived between the two requests. Does heartbeat() clear the stored vote, or call something that does?";
const RULE_SELF_VOTE: &str = "A candidate votes for itself: that is its one vote in this term.
  Does request_vote() look at the vote that the node gave to itself? Is that vote cleared when the election ends?";
const RULE_MAJORITY: &str = "A candidate becomes the leader with a majority: two of three votes, including its own.
  Which answers of request_vote() does the candidate count, and what does it compare the count with?";
const RULE_ACK_AFTER_COMMIT: &str =
    "The client gets True only when the entry is committed: when a majority has accepted it.
  Does the result of leader_receive_log() depend on what the followers answered?";
const RULE_COMMIT_NEEDS_FOLLOWER: &str =
    "The client gets True only when the entry is committed: when two of the three nodes have it.
  Does the leader return True without a commit, count a failed call as a yes, or omit stopped nodes from the total?";
pub const RULE_SERVE_ON_PORT: &str =
    "A node serves is_leader, request_vote, heartbeat and leader_receive_log by XML-RPC on 0.0.0.0, port 1234.
  What does python3 FILE 1 print, in a terminal?";
pub const RULE_RETURN_VALUE: &str = "Each of the assignment's four methods returns an answer.
  Which path ends with an exception, or without a return? Is the method registered, and does the call match it?";
const RULE_ELECTION_TIMEOUT: &str = "A node that gets no heartbeat for 6 to 10 s starts an election.
  Has a thread died from an exception, or does it wait for something that never comes?";
pub const RULE_REPLICATE: &str = "The leader sends each string to all running followers. Then the client gets True.
  Which heartbeat carries the string, and to whom? Does leader_receive_log() return or wait for a lock before that?";

pub const STDLIB_ONLY_HINT: &str = "the assignment forbids modules that are not part of Python";

/// One line of the evidence for a violation, usually a call.
#[derive(Clone, Debug)]
pub struct EvidenceLine {
    pub at: f64,
    pub text: String,
    /// An annotation that is printed next to the line.
    pub remark: &'static str,
    /// The corresponding line on the web page.
    pub page_line: Option<LineRef>,
}

impl EvidenceLine {
    pub fn printed(at: f64, node: NodeId, text: &str) -> EvidenceLine {
        EvidenceLine { at, text: format!("{node} prints: {}", plain(text)), remark: "", page_line: None }
    }
}

/// A violated rule, with the calls that show the violation.
pub struct Violation {
    pub rule: &'static str,
    /// A description of the incorrect behaviour.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
}

impl RecordedCall {
    pub fn evidence_line(&self, remark: &'static str) -> EvidenceLine {
        EvidenceLine { at: self.at, text: self.to_string(), remark, page_line: Some(self.line_in_lane(self.to)) }
    }
}

/// Returns true if the string has only ASCII letters, digits and single spaces between words. Only simple strings can
/// be searched for in calls, because a node may strip or escape other characters before it forwards a string.
fn is_simple_string(text: &str) -> bool {
    text.split(' ').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric()))
}

/// Returns the term and the candidate if the call matches the assignment's `request_vote(TERM, CANDIDATE)`.
fn parse_vote_request(call: &RecordedCall) -> Option<(i64, NodeId)> {
    let [Value::Int(term), Value::Int(candidate)] = call.request.params[..] else { return None };
    let candidate = NodeId(u64::try_from(candidate).ok()?);
    let is_boolean = match call.response {
        None | Some(MethodResponse::Value(Value::Bool(_) | Value::Int(0 | 1))) => true,
        // If the autograder sent the request, accept any integer as a boolean. As in Python, only 0 means false.
        Some(MethodResponse::Value(Value::Int(_))) => call.from == Caller::Examiner,
        _ => false,
    };
    // Require the second parameter to be the caller's own ID. This excludes nodes that swap the two parameters, whose
    // terms would be misread. The autograder is exempt, because it requests votes on behalf of other nodes.
    let is_from_candidate = call.from == Caller::Examiner || call.from == Caller::Node(candidate);
    (call.is_vote_request() && is_boolean && is_from_candidate).then_some((term, candidate))
}

impl Violation {
    /// Builds a violation by `node`. `evidence` yields calls with their remarks. The page highlights the calls in the
    /// column of `node`.
    fn new<'a, P>(node: NodeId, rule: &'static str, message: String, evidence: P) -> Violation
    where
        P: IntoIterator<Item = (&'a RecordedCall, &'static str)>,
    {
        let to_evidence_line = |(call, remark): (&RecordedCall, _)| {
            // For a client call, the evidence is the reply, so use the time of the reply.
            let at = call.ended_at.filter(|_| call.from == Caller::Client).unwrap_or(call.at);
            EvidenceLine { at, page_line: Some(call.line_in_lane(node)), ..call.evidence_line(remark) }
        };
        Violation { rule, message, evidence: evidence.into_iter().map(to_evidence_line).collect() }
    }
}

impl History {
    /// Returns the calls since the node's last start, or `None` if some of them have been discarded.
    fn calls_since_start(&self, node: NodeId) -> Option<impl Iterator<Item = &RecordedCall> + Clone> {
        let started_at = *self.started_at.get(&node)?;
        let is_complete = self.calls.first().is_none_or(|call| call.number == 0 || call.at < started_at);
        is_complete.then(|| self.calls.iter().filter(move |call| call.at >= started_at))
    }

    /// Detects a node that votes for two candidates in one term. A candidate counts as having voted for itself.
    pub fn check_double_vote(&self, node: NodeId) -> Option<Violation> {
        let calls = self.calls_since_start(node)?;
        let is_from_node = |call: &&RecordedCall| call.from == Caller::Node(node);
        let granted = calls.clone().filter(|call| call.to == node && !is_from_node(call) && call.returned_truthy());
        let votes = granted.filter_map(|call| Some((call, parse_vote_request(call)?)));
        let votes: Vec<_> = votes.filter(|(_, (_, candidate))| *candidate != node).collect();
        for (index, (second_vote, (term, candidate))) in votes.iter().enumerate() {
            let first_vote = votes[..index]
                .iter()
                .find(|(_, (other_term, other_candidate))| other_term == term && other_candidate != candidate);
            if let Some((first_vote, _)) = first_vote {
                // If a heartbeat arrived between the two votes, it probably cleared the stored vote. Give a hint about
                // that.
                let calls_between = self.peer_calls(first_vote.at..).take_while(|call| call.at < second_vote.at);
                let heartbeat =
                    calls_between.filter(|call| call.to == node).find(|call| call.request.method == "heartbeat");
                let rule = if heartbeat.is_some() { RULE_KEEP_VOTE } else { RULE_ONE_VOTE };
                let evidence =
                    [(*first_vote, "the first vote")].into_iter().chain(heartbeat.map(|heartbeat| (heartbeat, "")));
                let evidence = evidence.chain([(*second_vote, "the second request must get False")]);
                return Some(Violation::new(node, rule, format!("{node} votes twice in term {term}"), evidence));
            }
            let own_requests =
                calls.clone().filter(|call| is_from_node(call) && parse_vote_request(call) == Some((*term, node)));
            // A request to another node implies that the candidate has voted for itself. But some candidates cast their
            // own vote by calling their own `request_vote()`, possibly after calling the other nodes. That call counts
            // only if it returned True before `second_vote`.
            let implies_self_vote = |call: &RecordedCall| match call.to == node {
                true => call.returned_truthy() && call.ended_at < Some(second_vote.at),
                false => call.ended_at.is_some(),
            };
            if let Some(own_request) = own_requests.clone().find(|call| call.at < second_vote.at)
                && own_requests.clone().all(implies_self_vote)
            {
                let evidence =
                    [(own_request, "as a candidate, it has voted for itself"), (*second_vote, "this must be False")];
                let message = format!("{node} is a candidate in term {term}, but votes for another node");
                return Some(Violation::new(node, RULE_SELF_VOTE, message, evidence));
            }
        }
        None
    }

    /// Detects a node that becomes the leader without a majority: it has never received a vote, and both other nodes
    /// refused its last request.
    pub fn check_minority_leader(&self, node: NodeId) -> Option<Violation> {
        let calls = self.calls_since_start(node)?;
        let is_sent_to_peer = |call: &&RecordedCall| call.from == Caller::Node(node) && call.to != node;
        let confirms_leadership = |call: &RecordedCall| call.to == node && call.confirms_leadership();
        // Find the first call that shows the node acting as the leader.
        let leadership_call = calls
            .clone()
            .find(|call| confirms_leadership(call) || (is_sent_to_peer(call) && call.request.method == "heartbeat"))?;
        // For `is_leader()`, use the time of the reply. The node may have won an election while the call was pending.
        let leader_since =
            if confirms_leadership(leadership_call) { leadership_call.ended_at? } else { leadership_call.at };
        let requests = calls.filter(is_sent_to_peer).filter(|call| call.is_vote_request() && call.at < leader_since);
        let last_request = &requests.clone().last()?.request;
        let last_requests: Vec<_> = requests.clone().filter(|call| call.request == *last_request).collect();
        let is_refused = |call: &&RecordedCall| {
            let is_refusal = matches!(call.response, Some(MethodResponse::Value(Value::Bool(false) | Value::Int(0))));
            is_refusal && call.ended_at < Some(leader_since)
        };
        let asked_both_peers = last_requests.iter().any(|call| call.to != last_requests[0].to);
        if !asked_both_peers
            || !last_requests.iter().all(is_refused)
            || requests.clone().any(RecordedCall::returned_truthy)
        {
            return None;
        }
        let remark = if leadership_call.to == node { "this must be False" } else { "only a leader does this" };
        let evidence = last_requests.into_iter().map(|call| (call, "refused")).chain([(leadership_call, remark)]);
        Some(Violation::new(node, RULE_MAJORITY, format!("{node} leads, though both others refused"), evidence))
    }

    /// Detects a call to the node that failed with an exception since the node's last start.
    fn check_exceptions(&self, node: NodeId) -> Option<Violation> {
        let since = *self.started_at.get(&node)?;
        let mut calls = self.calls.iter().filter(|call| call.to == node && call.at >= since);
        let (call, message) = calls.find_map(|call| Some((call, call.exception_message()?)))?;
        Some(Violation::new(node, RULE_RETURN_VALUE, message, [(call, "")]))
    }

    /// Detects that several nodes are running, but have made no calls for [`MAX_SILENCE`] seconds. Returns `None` if
    /// they may be communicating in a way that is not recorded.
    pub fn check_inactivity(&self, now: f64) -> Option<Violation> {
        let since = now - MAX_SILENCE;
        let running_count = self.nodes.values().filter(|node| !matches!(node, NodeState::Stopped)).count();
        let is_all_traffic_recorded = self.unrecorded_traffic_warning.is_none() && self.wrong_port_warning.is_none();
        let is_undisrupted =
            self.last_disruption_at < since && self.failed_lookup_times.last().is_none_or(|at| *at < since);
        let is_silent =
            running_count > 1 && is_all_traffic_recorded && is_undisrupted && self.peer_calls(since..).next().is_none();
        let message = format!("{running_count} nodes are running, but none has called another for {MAX_SILENCE} s");
        is_silent.then(|| Violation { rule: RULE_ELECTION_TIMEOUT, message, evidence: Vec::new() })
    }

    /// Returns a custom call that may contain `text` in encoded form. Returns `None` if there is no custom call in the
    /// time range, or if any call in it contains `text` literally.
    pub fn find_opaque_call(&self, time_range: RangeFrom<f64>, text: &str) -> Option<&RecordedCall> {
        let custom_call = self.peer_calls(time_range.clone()).find(|call| call.is_custom())?;
        (!self.peer_calls(time_range).any(|call| call.contains_text(text))).then_some(custom_call)
    }

    /// Returns true if a call in the time range contains `text`, or is a custom heartbeat, which may encode it.
    pub fn may_have_sent(&self, time_range: RangeFrom<f64>, text: &str) -> bool {
        self.peer_calls(time_range).any(|call| call.contains_text(text) || (call.is_heartbeat() && call.is_custom()))
    }

    /// Returns the calls between two different nodes that started in the time range.
    pub fn peer_calls(&self, time_range: RangeFrom<f64>) -> impl Iterator<Item = &RecordedCall> + Clone {
        // The calls are sorted by start time.
        let first = self.calls.partition_point(|call| call.at < time_range.start);
        self.calls[first..].iter().filter(|call| matches!(call.from, Caller::Node(from) if from != call.to))
    }

    /// Detects that the client got True for a string that no follower accepted.
    pub fn check_unreplicated_ack(&self, client_call: &RecordedCall) -> Option<Violation> {
        let text = client_call.appended_text().filter(|_| client_call.returned_truthy())?;
        let calls_with_string: Vec<_> =
            self.peer_calls(client_call.at..).filter(|call| call.contains_text(text)).collect();
        if calls_with_string.iter().any(|call| call.is_accepted() || call.ended_at.is_none()) {
            return None;
        }
        let is_leader_or_stopped =
            |(node, state): (&NodeId, &NodeState)| *node == client_call.to || matches!(state, NodeState::Stopped);
        let (rule, reason) = match calls_with_string.is_empty() {
            true if self.nodes.iter().all(is_leader_or_stopped) => {
                (RULE_COMMIT_NEEDS_FOLLOWER, "both followers are stopped")
            }
            true => (RULE_REPLICATE, "no follower accepted the string"),
            false => (RULE_ACK_AFTER_COMMIT, "no follower accepted the string"),
        };
        let evidence = calls_with_string
            .into_iter()
            .take(4)
            .map(|call| (call, ""))
            .chain([(client_call, "this must not be True")]);
        Some(Violation::new(client_call.to, rule, format!("the client gets True, although {reason}"), evidence))
    }

    /// Detects a node that listens only on localhost, where other containers could not reach it.
    pub fn check_localhost_only(&self, node: NodeId) -> Option<Violation> {
        let is_localhost_only = matches!(self.nodes.get(&node), Some(NodeState::LocalhostOnly));
        let message = format!("{node} listens only on localhost, so other containers cannot reach it");
        is_localhost_only.then(|| Violation { rule: RULE_SERVE_ON_PORT, message, evidence: Vec::new() })
    }

    /// Returns the violations of a run in real time.
    pub fn check_real_time_run(&self, now: f64) -> Vec<Violation> {
        self.check_nodes().chain(self.check_latest_append(now)).collect()
    }

    fn check_nodes(&self) -> impl Iterator<Item = Violation> {
        let nodes = self.started_at.keys();
        nodes
            .flat_map(|node| {
                [self.check_double_vote(*node), self.check_minority_leader(*node), self.check_exceptions(*node)]
            })
            .flatten()
    }

    /// Returns the violations of a run in virtual time. No time limits apply, because a script decides when each
    /// message arrives.
    pub fn check_virtual_time_run(&self) -> Vec<Violation> {
        let client_calls =
            self.calls.iter().rev().filter(|call| call.from == Caller::Client).take(MAX_CHECKED_CLIENT_CALLS);
        let has_trackable_string =
            |call: &&RecordedCall| call.appended_text().is_some_and(|text| self.can_track_string(call, text));
        let check_all_followers = |append: &RecordedCall| {
            // Check the followers only if there has been no node start, node stop or injected fault since the append.
            let followers =
                self.started_at.keys().filter(|node| **node != append.to && self.last_disruption_at < append.at);
            followers.copied().find_map(|node| self.check_missed_delivery(append, node, f64::INFINITY))
        };
        let string_violations = client_calls
            .filter(has_trackable_string)
            .filter_map(|call| self.check_unreplicated_ack(call).or_else(|| check_all_followers(call)));
        let localhost_violations = self.started_at.keys().filter_map(|node| self.check_localhost_only(*node));
        localhost_violations.chain(self.check_nodes()).chain(string_violations).collect()
    }

    /// Returns true if `text` would be visible in the recorded calls when the leader forwards it.
    fn can_track_string(&self, client_call: &RecordedCall, text: &str) -> bool {
        is_simple_string(text)
            && self.unrecorded_traffic_warning.is_none()
            && self.find_opaque_call(client_call.at.., text).is_none()
    }

    /// Checks the replication of the client's latest string. The check runs only if the [`MAX_HEARTBEAT_INTERVAL`]
    /// seconds before the append were quiet: no other pending append, node start, node stop or injected fault.
    fn check_latest_append(&self, now: f64) -> Option<Violation> {
        let mut appends =
            self.calls.iter().rev().filter(|call| call.from == Caller::Client && call.appended_text().is_some());
        let append = appends.next()?;
        let (text, quiet_since) = (append.appended_text()?, append.at - MAX_HEARTBEAT_INTERVAL);
        let previous_ended_at = appends.clone().next().map_or(Some(0.0), |previous| previous.ended_at)?;
        if previous_ended_at >= quiet_since || self.last_disruption_at >= quiet_since || !self.link_faults.is_empty() {
            return None;
        }
        // Skip the check if the string may still be in flight. Also skip it if the client has appended the same string
        // before, because the calls for the two appends would be indistinguishable.
        let is_repeated = appends.any(|call| call.contains_text(text));
        if now <= append.ended_at? + DELIVERY_MARGIN || is_repeated || !self.can_track_string(append, text) {
            return None;
        }
        // Only the nodes that accepted a heartbeat shortly before the append are expected to receive the string.
        let leader = Caller::Node(append.to);
        let heartbeats = self.peer_calls(quiet_since - MAX_HEARTBEAT_INTERVAL..).take_while(|call| call.at < append.at);
        let heartbeats = heartbeats.filter(|call| call.from == leader && call.is_heartbeat() && call.is_accepted());
        let followers: BTreeSet<NodeId> = heartbeats.map(|call| call.to).collect();
        if followers.is_empty() {
            return None;
        }
        self.check_unreplicated_ack(append)
            .or_else(|| followers.into_iter().find_map(|node| self.check_missed_delivery(append, node, now)))
    }

    /// Detects that `node` missed a committed string. This is the case if no call has carried the string to `node`,
    /// although the leader has sent it at least two heartbeats since the client got True.
    fn check_missed_delivery(&self, append: &RecordedCall, node: NodeId, now: f64) -> Option<Violation> {
        let text = append.appended_text().filter(|_| append.returned_truthy())?;
        let calls = self.peer_calls(append.at..).filter(|call| call.to == node);
        let heartbeats: Vec<_> =
            calls.clone().filter(|call| call.is_heartbeat() && Some(call.at) > append.ended_at).collect();
        let [first, second, ..] = heartbeats[..] else { return None };
        let all_accepted = heartbeats.iter().all(|call| call.from == Caller::Node(append.to) && call.is_accepted());
        if calls.clone().any(|call| call.contains_text(text)) || !all_accepted || now < second.at + DELIVERY_MARGIN {
            return None;
        }
        let evidence = [(append, "the leader reports a commit"), (first, "without it"), (second, "without it")];
        let message = format!("the client gets True for \"{text}\", but {node} never receives it");
        Some(Violation::new(node, RULE_REPLICATE, message, evidence))
    }

    /// Returns the warnings for the web page, joined by semicolons. They explain why the nodes may not work, or why
    /// they cannot be checked.
    pub fn warnings(&self) -> String {
        let died_since_start =
            |(node, at): &(&NodeId, &f64)| self.started_at.get(node).is_some_and(|started| started < at);
        let dead_thread = self.thread_died_at.iter().find(died_since_start);
        let dead_thread_warning = dead_thread.map(|(node, _)| format!("a thread of {node} died from an exception"));
        let custom_call = self.peer_calls(0.0..).find(|call| call.is_custom() && call.ended_at.is_some());
        let custom_call = custom_call
            .map(|call| format!("its nodes use their own calls, like {call} ({})", call.expected_signature()));
        let skipped_checks_warning = self
            .unrecorded_traffic_warning
            .clone()
            .or(custom_call)
            .map(|reason| format!("{reason}: some checks are not possible"));
        let warnings = [dead_thread_warning, skipped_checks_warning, self.forbidden_imports_warning()];
        warnings.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }

    /// Returns a warning if the student's file imports third-party packages. The assignment forbids them, but the
    /// import succeeds if they are installed on this machine.
    pub fn forbidden_imports_warning(&self) -> Option<String> {
        let names = self.external_imports.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("it imports {names}: {STDLIB_ONLY_HINT}"))
    }
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
