//! Detects rule violations by a student's nodes, for both the autograder and the web page. A violation is reported only
//! if the recorded calls leave no doubt. Times are in seconds since the start of the run.
//!
//! The rules come from a course assignment: a simplified Raft in Python, whose log entries are strings. A call is
//! *custom* if it differs from the assignment's code template. The template's calls are:
//!
//! - `request_vote(TERM, CANDIDATE)`, from a candidate to another node.
//! - `heartbeat(ENTRY)`, from the leader to a follower. It also replicates the entries.
//! - `leader_receive_log(ENTRY)`, from the client to the leader. This call is an *append*.
//! - `is_leader()`, with which the nodes are polled.
//!
//! [`History::check_real_time_run`] and [`History::check_virtual_time_run`] check a whole run. The autograder also
//! calls the checks for single rules directly.

use std::collections::BTreeSet;

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::text::escape_free_text;
use raft_lab::types::NodeId;

use super::history::{Caller, History, LineRef, NodeState, RUN_START, RecordedCall};

pub const NO_REMARK: &str = "";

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
        EvidenceLine {
            at,
            text: format!("{node} prints: {}", escape_free_text(text)),
            remark: NO_REMARK,
            page_line: None,
        }
    }
}

/// A violated rule, with the calls that show the violation.
pub struct Violation {
    /// Two lines: the assignment's requirement, and a hint in the form of a question.
    pub rule: &'static str,
    /// A description of the incorrect behaviour.
    pub message: String,
    pub evidence: Vec<EvidenceLine>,
}

impl RecordedCall {
    pub fn evidence_line(&self) -> EvidenceLine {
        self.evidence_line_with_remark(NO_REMARK)
    }

    pub fn evidence_line_with_remark(&self, remark: &'static str) -> EvidenceLine {
        EvidenceLine { at: self.at, text: self.to_string(), remark, page_line: Some(self.line_in_lane(self.to)) }
    }
}

impl Violation {
    /// Builds a violation by `node`. `calls` are the evidence, each with its remark. The page highlights them in the
    /// column of `node`.
    fn new(node: NodeId, rule: &'static str, message: String, calls: &[(&RecordedCall, &'static str)]) -> Violation {
        let mut evidence = Vec::new();
        for (call, remark) in calls {
            // For a client call, the evidence is the reply, so use the time of the reply.
            let at = if call.from == Caller::Client { call.ended_at.unwrap_or(call.at) } else { call.at };
            evidence.push(EvidenceLine {
                at,
                text: call.to_string(),
                remark,
                page_line: Some(call.line_in_lane(node)),
            });
        }
        Violation { rule, message, evidence }
    }
}

/// The number of most recent client calls that [`History::check_virtual_time_run`] checks.
const MAX_CHECKED_CLIENT_CALLS: usize = 10;

// Whole runs.
impl History {
    /// Returns the violations of a run in real time.
    pub fn check_real_time_run(&self, now: f64) -> Vec<Violation> {
        let mut violations = self.check_nodes();
        violations.extend(self.check_latest_append(now));
        violations
    }

    /// Returns the violations of a run in virtual time. No time limits apply, because a script decides when each
    /// message arrives.
    pub fn check_virtual_time_run(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for &node in self.started_at.keys() {
            violations.extend(self.check_localhost_only(node));
        }
        violations.extend(self.check_nodes());

        let client_calls = self.calls.iter().rev().filter(|call| call.from == Caller::Client);
        for client_call in client_calls.take(MAX_CHECKED_CLIENT_CALLS) {
            violations.extend(self.check_virtual_time_append(client_call));
        }
        violations
    }

    fn check_nodes(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for &node in self.started_at.keys() {
            violations.extend(self.check_double_vote(node));
            violations.extend(self.check_minority_leader(node));
            violations.extend(self.check_exceptions(node));
        }
        violations
    }
}

/// A call that matches the assignment's `request_vote(TERM, CANDIDATE)`.
struct VoteRequest<'a> {
    call: &'a RecordedCall,
    term: i64,
    candidate: NodeId,
}

fn parse_vote_request(call: &RecordedCall) -> Option<VoteRequest<'_>> {
    if !call.is_vote_request() {
        return None;
    }
    let [Value::Int(term), Value::Int(candidate)] = call.request.params[..] else { return None };
    let candidate = u64::try_from(candidate).ok().map(NodeId)?;

    // Require the second parameter to be the caller's own ID. This excludes nodes that swap the two parameters, whose
    // terms would be misread. The autograder is exempt, because it requests votes on behalf of other nodes.
    if call.from != Caller::Node(candidate) && call.from != Caller::Examiner {
        return None;
    }

    // The reply, if there is one, must clearly mean yes or no.
    let is_valid_reply = match call.response {
        None | Some(MethodResponse::Value(Value::Bool(_) | Value::Int(0 | 1))) => true,
        // The autograder reads any other integer as Python does: as yes. Between nodes, such a call is not judged.
        Some(MethodResponse::Value(Value::Int(_))) => call.from == Caller::Examiner,
        _ => false,
    };
    if !is_valid_reply {
        return None;
    }
    Some(VoteRequest { call, term, candidate })
}

const RULE_ONE_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  Does request_vote() remember the term in which it voted, or only the candidate?";
const RULE_KEEP_VOTE: &str = "One vote per term. A second candidate in the same term gets False.
  A heartbeat arrived between the two requests. Does heartbeat() clear the stored vote, or call something that does?";
const RULE_SELF_VOTE: &str = "A candidate votes for itself: that is its one vote in this term.
  Does each election store that vote, in place of any older one? What clears it? Does request_vote() look at it?";
const RULE_MAJORITY: &str = "A candidate becomes the leader with a majority: two of three votes, including its own.
  Which answers of request_vote() does the candidate count, and what does it compare the count with?";

// Elections.
impl History {
    /// Detects a node that votes for two candidates in one term. A candidate counts as having voted for itself.
    pub fn check_double_vote(&self, node: NodeId) -> Option<Violation> {
        let calls = self.calls_since_start(node)?;
        let requests: Vec<VoteRequest> = calls.filter_map(parse_vote_request).collect();
        let votes_for_others = requests
            .iter()
            .filter(|request| request.call.to == node && request.candidate != node && request.call.returned_truthy());

        let mut earlier_votes: Vec<&VoteRequest> = Vec::new();
        for vote in votes_for_others {
            let conflicting_vote =
                earlier_votes.iter().find(|earlier| earlier.term == vote.term && earlier.candidate != vote.candidate);
            if let Some(first_vote) = conflicting_vote {
                return Some(self.double_vote_violation(node, first_vote, vote));
            }
            if let Some(violation) = check_candidate_votes_for_rival(node, vote, &requests) {
                return Some(violation);
            }
            earlier_votes.push(vote);
        }
        None
    }

    fn double_vote_violation(&self, node: NodeId, first: &VoteRequest, second: &VoteRequest) -> Violation {
        let mut rule = RULE_ONE_VOTE;
        let mut evidence = vec![(first.call, "the first vote")];

        // If a heartbeat arrived between the two votes, it probably cleared the stored vote. Give a hint about that.
        let mut calls_between = self.peer_calls(first.call.at..).take_while(|call| call.at < second.call.at);
        if let Some(heartbeat) = calls_between.find(|call| call.to == node && call.request.method == "heartbeat") {
            rule = RULE_KEEP_VOTE;
            evidence.push((heartbeat, NO_REMARK));
        }

        evidence.push((second.call, "the second request must get False"));
        Violation::new(node, rule, format!("{node} votes twice in term {}", second.term), &evidence)
    }

    /// Detects a node that becomes the leader without a majority: it has never received a vote, and both other nodes
    /// refused its last request.
    pub fn check_minority_leader(&self, node: NodeId) -> Option<Violation> {
        let calls = self.calls_since_start(node)?;
        let leadership = first_sign_of_leadership(node, calls.clone())?;

        // Give up if any request was granted, even in an earlier election: the node may lead because of that vote.
        let requests: Vec<_> = calls
            .filter(|call| is_call_to_peer(node, call) && call.is_vote_request() && call.at < leadership.since)
            .collect();
        if requests.iter().any(|call| call.returned_truthy()) {
            return None;
        }

        // Both other nodes must have refused in the last election. The requests of an election have equal parameters.
        let last_call = *requests.last()?;
        let last_election: Vec<_> = requests.into_iter().filter(|call| call.request == last_call.request).collect();
        // A node has only two peers, so two different receivers are both of them.
        let asked_both_peers = last_election.iter().any(|call| call.to != last_call.to);
        let all_refused =
            last_election.iter().all(|call| call.returned_false_or_zero() && call.ended_before(leadership.since));
        if !asked_both_peers || !all_refused {
            return None;
        }

        let mut evidence: Vec<_> = last_election.into_iter().map(|call| (call, "refused")).collect();
        evidence.push((leadership.call, leadership.remark));
        Some(Violation::new(node, RULE_MAJORITY, format!("{node} leads, though both others refused"), &evidence))
    }
}

/// A call that shows a node acting as the leader.
struct SignOfLeadership<'a> {
    call: &'a RecordedCall,
    /// The node was the leader at this time, at the latest.
    since: f64,
    /// The remark for `call` in the evidence.
    remark: &'static str,
}

/// Finds the first heartbeat from `node`, or the first `is_leader()` to which it has replied True.
fn first_sign_of_leadership<'a>(
    node: NodeId,
    calls: impl Iterator<Item = &'a RecordedCall>,
) -> Option<SignOfLeadership<'a>> {
    for call in calls {
        if is_call_to_peer(node, call) && call.request.method == "heartbeat" {
            return Some(SignOfLeadership { call, since: call.at, remark: "only a leader does this" });
        }
        if call.to == node && call.is_poll_returning_true() {
            // Use the time of the reply, because the node may have won while the call was pending.
            let replied_at = call.ended_at?;
            return Some(SignOfLeadership { call, since: replied_at, remark: "this must be False" });
        }
    }
    None
}

fn is_call_to_peer(node: NodeId, call: &RecordedCall) -> bool {
    call.from == Caller::Node(node) && call.to != node
}

/// Detects that `node` had already voted for itself when it granted `vote` to another node in the same term.
fn check_candidate_votes_for_rival(node: NodeId, vote: &VoteRequest, requests: &[VoteRequest]) -> Option<Violation> {
    let own_requests: Vec<&RecordedCall> = requests
        .iter()
        .filter(|request| request.call.from == Caller::Node(node) && request.term == vote.term)
        .map(|request| request.call)
        .collect();
    let earlier_request = own_requests.iter().find(|call| call.at < vote.call.at)?;

    // Usually, a request to another node implies that the candidate has voted for itself. But some candidates cast that
    // vote by calling their own `request_vote()`. Such a call must have returned True before `vote`.
    let mut calls_to_itself = own_requests.iter().filter(|call| call.to == node);
    let lacks_own_vote = calls_to_itself.any(|call| !call.returned_truthy() || !call.ended_before(vote.call.at));
    // A candidate may call itself after the other nodes. So while any request is pending, that call may still follow.
    let is_still_asking = own_requests.iter().any(|call| call.ended_at.is_none());
    if lacks_own_vote || is_still_asking {
        return None;
    }

    let evidence = [(*earlier_request, "as a candidate, it has voted for itself"), (vote.call, "this must be False")];
    let message = format!("{node} is a candidate in term {}, but votes for another node", vote.term);
    Some(Violation::new(node, RULE_SELF_VOTE, message, &evidence))
}

/// The longest heartbeat interval in the assignment's code templates.
const MAX_HEARTBEAT_INTERVAL: f64 = 5.0;
/// The maximum time that a message is assumed to be in flight.
const DELIVERY_MARGIN: f64 = 1.0;
/// The maximum number of failed deliveries that the evidence for a violation shows.
const MAX_SHOWN_DELIVERIES: usize = 4;

const RULE_ACK_AFTER_COMMIT: &str =
    "The client gets True only when the entry is committed: when a majority has accepted it.
  Does the result of leader_receive_log() depend on what the followers answered? Which answers are counted?";
const RULE_COMMIT_NEEDS_FOLLOWER: &str =
    "The client gets True only when the entry is committed: when two of the three nodes have it.
  Does the leader return True without a commit, count a failed call as a yes, or omit stopped nodes from the total?";
const RULE_ONLY_LEADER_CONFIRMS: &str =
    "The client gets True only when the entry is committed: when two of the three nodes have it.
  A leader may restart just before the client's call. What does leader_receive_log() return on a follower?";
pub const RULE_REPLICATE: &str = "The leader sends each string to all running followers. Then the client gets True.
  Which heartbeat carries the string, and to whom? Does leader_receive_log() return or wait for a lock before that?";

// Replication.
impl History {
    /// Detects that the client got True for a string that no follower accepted.
    pub fn check_unreplicated_ack(&self, append: &RecordedCall) -> Option<Violation> {
        let text = append.appended_text()?;
        if !append.returned_truthy() {
            return None;
        }

        // A pending call may still be accepted.
        let deliveries: Vec<_> = self.peer_calls(append.at..).filter(|call| call.contains_text(text)).collect();
        if deliveries.iter().any(|call| call.is_accepted() || call.ended_at.is_none()) {
            return None;
        }

        let leader = append.to;
        let are_followers_stopped =
            self.nodes.iter().all(|(node, state)| *node == leader || matches!(state, NodeState::Stopped));
        let (rule, reason) = if !deliveries.is_empty() {
            // The leader has sent the string, but ignored the answers.
            (RULE_ACK_AFTER_COMMIT, "no follower accepted the string")
        } else if are_followers_stopped && self.is_answered_by_non_leader(append) {
            (RULE_ONLY_LEADER_CONFIRMS, "the node does not lead, and both others are stopped")
        } else if are_followers_stopped {
            // The leader has committed the string on its own.
            (RULE_COMMIT_NEEDS_FOLLOWER, "both followers are stopped")
        } else {
            // A follower is running, but the leader has not sent it the string.
            (RULE_REPLICATE, "no follower accepted the string")
        };

        let mut evidence: Vec<_> =
            deliveries.into_iter().take(MAX_SHOWN_DELIVERIES).map(|call| (call, NO_REMARK)).collect();
        evidence.push((append, "this must not be True"));
        Some(Violation::new(leader, rule, format!("the client gets True, although {reason}"), &evidence))
    }

    /// Returns true if the called node has shown no sign of leadership between its start and its answer.
    fn is_answered_by_non_leader(&self, append: &RecordedCall) -> bool {
        let has_restarted = self.started_at.get(&append.to).is_some_and(|started_at| *started_at > append.at);
        let Some(calls) = self.calls_since_start(append.to) else { return false };
        let leadership = first_sign_of_leadership(append.to, calls);
        !has_restarted && leadership.is_none_or(|leadership| append.ended_before(leadership.since))
    }

    /// Checks the replication of one string in virtual time.
    fn check_virtual_time_append(&self, append: &RecordedCall) -> Option<Violation> {
        let text = append.appended_text()?;
        if !self.can_track_string(append, text) {
            return None;
        }
        if let Some(violation) = self.check_unreplicated_ack(append) {
            return Some(violation);
        }

        // Check the followers only if there has been no node start, node stop or injected fault since the append.
        if self.last_disruption_at >= append.at {
            return None;
        }

        // An infinite `now` turns off the allowance for messages in flight.
        let now = f64::INFINITY;
        let mut followers = self.started_at.keys().filter(|node| **node != append.to);
        followers.find_map(|node| self.check_missed_delivery(append, *node, now))
    }

    /// Checks the replication of the client's latest string in real time.
    fn check_latest_append(&self, now: f64) -> Option<Violation> {
        let appends: Vec<_> =
            self.calls.iter().filter(|call| call.from == Caller::Client && call.appended_text().is_some()).collect();
        let (append, earlier_appends) = appends.split_last()?;
        let text = append.appended_text()?;
        let replied_at = append.ended_at?;

        let may_be_in_flight = now <= replied_at + DELIVERY_MARGIN;
        // The calls for two appends of the same string would be indistinguishable.
        let is_repeated = earlier_appends.iter().any(|call| call.contains_text(text));
        let was_quiet = self.is_append_undisturbed(append, earlier_appends);
        if may_be_in_flight || is_repeated || !was_quiet || !self.can_track_string(append, text) {
            return None;
        }

        // Only the nodes that were following this leader are expected to receive the string.
        let followers = self.followers_before(append);
        if followers.is_empty() {
            return None;
        }

        if let Some(violation) = self.check_unreplicated_ack(append) {
            return Some(violation);
        }
        followers.into_iter().find_map(|node| self.check_missed_delivery(append, node, now))
    }

    /// Returns true if nothing can have interfered with `append`. From one heartbeat interval before it until now,
    /// there must be no node start, node stop or injected fault. The previous append must have ended before that time,
    /// and no older link fault may still be in effect.
    fn is_append_undisturbed(&self, append: &RecordedCall, earlier_appends: &[&RecordedCall]) -> bool {
        let quiet_since = append.at - MAX_HEARTBEAT_INTERVAL;
        let has_previous_ended = earlier_appends.last().is_none_or(|previous| previous.ended_before(quiet_since));
        has_previous_ended && self.last_disruption_at < quiet_since && self.link_faults.is_empty()
    }

    /// Returns the nodes that accepted a heartbeat from the leader in the two heartbeat intervals before `append`.
    fn followers_before(&self, append: &RecordedCall) -> BTreeSet<NodeId> {
        let leader = Caller::Node(append.to);
        let since = append.at - MAX_HEARTBEAT_INTERVAL - MAX_HEARTBEAT_INTERVAL;
        self.peer_calls(since..)
            .take_while(|call| call.at < append.at)
            .filter(|call| call.from == leader && call.is_heartbeat() && call.is_accepted())
            .map(|call| call.to)
            .collect()
    }

    /// Detects that `node` missed a committed string. This is the case if no call has carried the string to `node`,
    /// although the leader has sent it at least two heartbeats since the client got True.
    fn check_missed_delivery(&self, append: &RecordedCall, node: NodeId, now: f64) -> Option<Violation> {
        let text = append.appended_text()?;
        let calls_to_node = self.peer_calls(append.at..).filter(|call| call.to == node);
        if !append.returned_truthy() || calls_to_node.clone().any(|call| call.contains_text(text)) {
            return None;
        }

        let heartbeats: Vec<_> =
            calls_to_node.filter(|call| call.is_heartbeat() && append.ended_before(call.at)).collect();
        let [first, second, ..] = heartbeats[..] else { return None };
        let leader = Caller::Node(append.to);
        let follows_leader = heartbeats.iter().all(|call| call.from == leader && call.is_accepted());
        let may_be_in_flight = now < second.at + DELIVERY_MARGIN;
        if !follows_leader || may_be_in_flight {
            return None;
        }

        let evidence = [(append, "the leader reports a commit"), (first, "without it"), (second, "without it")];
        let message = format!("the client gets True for \"{text}\", but {node} never receives it");
        Some(Violation::new(node, RULE_REPLICATE, message, &evidence))
    }

    /// Returns true if `text` would be visible in the recorded calls when the leader forwards it.
    fn can_track_string(&self, append: &RecordedCall, text: &str) -> bool {
        is_simple_string(text)
            && self.unrecorded_traffic_warning.is_none()
            && self.find_call_that_may_encode(append.at.., text).is_none()
    }
}

/// Returns true if the string has only ASCII letters, digits and single spaces between words. Only simple strings can
/// be searched for in calls, because a node may strip or escape other characters before it forwards a string.
fn is_simple_string(text: &str) -> bool {
    text.split(' ').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric()))
}

pub const RULE_SERVE_ON_PORT: &str =
    "A node serves is_leader, request_vote, heartbeat and leader_receive_log by XML-RPC on 0.0.0.0, port 1234.
  What does python3 FILE 1 print, in a terminal?";
pub const RULE_RETURN_VALUE: &str = "Each of the assignment's four methods returns an answer.
  Which path ends with an exception, or without a return? Is the method registered, and does the call match it?";
const RULE_ELECTION_TIMEOUT: &str = "A node that gets no heartbeat for 6 to 10 s starts an election.
  Has a thread died from an exception, or does it wait for something that never comes?";

/// Correct nodes exchange a heartbeat or a vote request at least once in this many seconds.
const MAX_SILENCE: f64 = 25.0;
pub const STDLIB_ONLY_HINT: &str = "the assignment forbids modules that are not part of Python";

// Nodes that do not work at all, and warnings.
impl History {
    /// Detects a node that listens only on localhost, where other containers could not reach it.
    pub fn check_localhost_only(&self, node: NodeId) -> Option<Violation> {
        let Some(NodeState::LocalhostOnly) = self.nodes.get(&node) else { return None };
        let message = format!("{node} listens only on localhost, so other containers cannot reach it");
        Some(Violation { rule: RULE_SERVE_ON_PORT, message, evidence: Vec::new() })
    }

    /// Detects a call to the node that failed with an exception since the node's last start.
    fn check_exceptions(&self, node: NodeId) -> Option<Violation> {
        let since = *self.started_at.get(&node)?;
        for call in self.calls.iter().filter(|call| call.to == node && call.at >= since) {
            if let Some(message) = call.exception_message() {
                return Some(Violation::new(node, RULE_RETURN_VALUE, message, &[(call, NO_REMARK)]));
            }
        }
        None
    }

    /// Detects that several nodes are running, but have made no calls for [`MAX_SILENCE`] seconds.
    pub fn check_inactivity(&self, now: f64) -> Option<Violation> {
        // The nodes may be communicating in a way that is not recorded.
        if self.unrecorded_traffic_warning.is_some() || self.wrong_port_warning.is_some() {
            return None;
        }

        let since = now - MAX_SILENCE;
        let has_called = self.peer_calls(since..).next().is_some();
        let has_tried_to_call = self.has_called_stopped_node_since(since);
        if has_called || has_tried_to_call || self.last_disruption_at >= since {
            return None;
        }

        let running_count = self.nodes.values().filter(|node| !matches!(node, NodeState::Stopped)).count();
        if running_count < 2 {
            return None;
        }
        let message = format!("{running_count} nodes are running, but none has called another for {MAX_SILENCE} s");
        Some(Violation { rule: RULE_ELECTION_TIMEOUT, message, evidence: Vec::new() })
    }

    /// Returns the warnings for the web page, joined by semicolons. They explain why the nodes may not work, or why
    /// they cannot be checked.
    pub fn warnings(&self) -> String {
        let mut warnings = Vec::new();
        if let Some(node) = self.node_with_dead_thread() {
            warnings.push(format!("a thread of {node} died from an exception"));
        }
        if let Some(reason) = self.reason_for_skipped_checks() {
            warnings.push(format!("{reason}: some checks are not possible"));
        }
        warnings.extend(self.forbidden_imports_warning());
        warnings.join("; ")
    }

    /// Returns a node in which a thread has died since the node's last start.
    fn node_with_dead_thread(&self) -> Option<NodeId> {
        for (node, died_at) in &self.thread_died_at {
            if self.started_at.get(node).is_some_and(|started_at| started_at < died_at) {
                return Some(*node);
            }
        }
        None
    }

    fn reason_for_skipped_checks(&self) -> Option<String> {
        if let Some(warning) = &self.unrecorded_traffic_warning {
            return Some(warning.clone());
        }
        let call = self.peer_calls(RUN_START..).find(|call| call.is_custom() && call.ended_at.is_some())?;
        Some(format!("its nodes use their own calls, like {call} ({})", call.expected_signature()))
    }

    /// Returns a warning if the student's file imports third-party packages. The assignment forbids them, but the
    /// import succeeds if they are installed on this machine.
    pub fn forbidden_imports_warning(&self) -> Option<String> {
        let names = self.external_imports.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        if names.is_empty() {
            return None;
        }
        Some(format!("it imports {names}: {STDLIB_ONLY_HINT}"))
    }
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
