//! A student's nodes are judged mainly by the calls between them. This file records those XML-RPC calls, together with
//! the starts, stops and injected faults that may excuse a missing call. Times are in seconds since the run started.
//!
//! The nodes implement a course assignment: a simplified Raft in Python, whose log entries are strings. They run either
//! in real time, or in virtual time under the control of a story.
//!
//! Students may deviate from the assignment's code template, and such a custom call (`rules.rs`) is harder to judge.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::net::TcpStream;
use std::ops::RangeFrom;
use std::time::Duration;

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::play::StubBehaviour;
use raft_lab::text::{escape_free_text, truncate_chars};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

use super::traceback::PrintedException;

/// The time at which a run starts. "Since `RUN_START`" means "in the whole run".
pub const RUN_START: f64 = 0.0;
/// Shown as the response if a method returns None, and its server reports that as an error.
pub const UNSENDABLE_NONE: &str = "None, which XML-RPC cannot send";
/// The maximum displayed length of a request or a response.
const MAX_SHOWN_CHARS: usize = 200;
/// The number of seconds for which a reply to `is_leader()` stays valid.
const IS_LEADER_TTL: f64 = 3.0;
/// How far back to search for a valid reply to `is_leader()`. A slow call may have started long before its reply.
const POLL_SEARCH_SECS: f64 = 9.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    Node(NodeId),
    /// The client, which appends strings to the replicated log.
    Client,
    /// The autograder or a story. Both poll the nodes by calling `is_leader()`, and request votes on behalf of other
    /// nodes. Reports show this caller as "exam".
    Examiner,
}

/// One call to a node: the request and, once it has arrived, the response.
#[derive(Clone, Debug)]
pub struct RecordedCall {
    /// The sequence number of the call.
    pub number: usize,
    /// The time at which the call started.
    pub at: f64,
    pub from: Caller,
    pub to: NodeId,
    pub request: MethodCall,
    pub ended_at: Option<f64>,
    /// `None` if the call is still pending, or ended without a response.
    pub response: Option<MethodResponse>,
    /// Where the student's code raised an exception, such as `line 45, in heartbeat`. Known only in virtual time.
    pub exception_location: Option<String>,
}

#[derive(Clone, Copy)]
pub enum NodeState {
    Stopped,
    Starting,
    /// The node is listening. Contains the local port that stands in for port 1234, which the assignment requires.
    Listening(u16),
    /// The node listens only on localhost, so other containers could not reach it.
    LocalhostOnly,
    /// The story has replaced the node with a stub that sends fixed replies.
    Stub(StubBehaviour),
}

/// A network fault on one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    Cut,
    Delay(Duration),
}

/// An event in the history. The `usize` in a variant is the [`RecordedCall::number`] of a call.
#[derive(Clone, Debug)]
pub enum RunEvent {
    CallStarted(usize),
    /// A call ended, with or without a response.
    CallEnded(usize),
    Started(NodeId),
    Stopped(NodeId),
    /// A fault such as a pause or a cut link. It is unrelated to [`MethodResponse::Fault`], XML-RPC's error response.
    FaultInjected(NodeId, Fault),
    /// A node printed the traceback of an exception.
    ExceptionPrinted(NodeId, PrintedException),
    /// A node printed a line that is not part of a traceback. Recorded only in virtual time.
    Printed(NodeId, String),
    /// A virtual-time node made no call for a long time. Contains the message to display.
    Inactive(NodeId, String),
    /// The response was dropped, or the caller stopped waiting for it.
    ResponseLost(usize),
}

/// Identifies a line on the web page.
#[derive(Clone, Debug)]
pub struct LineRef {
    pub lane: NodeId,
    pub at: f64,
    pub text: String,
}

/// An exception that a node has printed.
pub struct RecordedException {
    pub at: f64,
    pub node: NodeId,
    pub exception: PrintedException,
}

impl RecordedException {
    /// For an exception that was not caught.
    pub fn describe_thread_end(&self) -> String {
        format!("{} ends a thread of {}", self.exception.summary(), self.node)
    }
}

/// A node's attempt to reach a host that is not a node.
pub struct UnknownHostLookup {
    pub at: f64,
    pub node: NodeId,
    pub host: String,
}

/// A connection that one node is about to open to another.
pub struct ExpectedConnection {
    pub from: NodeId,
    pub to: NodeId,
}

/// The connection that tells a real-time node when to start and when to exit. It closes when the node has exited.
pub struct RealTimeControlConnection {
    /// The port at the node's end. It distinguishes the connections from before and after a restart.
    pub peer_port: u16,
    /// The first write starts the student's file. Any later byte terminates the node.
    pub stream: TcpStream,
}

/// The record of one run. `rules.rs` searches it for violations.
#[derive(Default)]
pub struct History {
    // The nodes.
    pub nodes: BTreeMap<NodeId, NodeState>,
    /// The time of each node's most recent start.
    pub started_at: BTreeMap<NodeId, f64>,
    /// The nodes whose program has ended by itself since their last start. Recorded only in virtual time.
    pub exited_nodes: BTreeSet<NodeId>,
    /// For each node, the last time that one of its threads died from an exception.
    pub thread_died_at: BTreeMap<NodeId, f64>,
    /// The exceptions that the nodes have printed. Recorded only in virtual time.
    pub exceptions: Vec<RecordedException>,

    // The calls and other events.
    /// The calls, sorted by start time. A long run in real time discards the oldest ones.
    pub calls: Vec<RecordedCall>,
    /// The total size of the requests between nodes since old calls were last discarded.
    pub call_bytes: usize,
    /// The events with their times, in order. [`PageWriter`](super::page_writer::PageWriter) drains them.
    pub events: Vec<(f64, RunEvent)>,
    /// The time of the last node start, node stop or injected fault. For a pause, this is the end of the pause.
    pub last_disruption_at: f64,

    // The state of the network.
    /// The active link faults, keyed by sender and receiver.
    pub link_faults: BTreeMap<(NodeId, NodeId), LinkFault>,
    /// The time at which two nodes were last made to start an election simultaneously, to force a split vote.
    pub split_vote_at: Option<f64>,
    /// The ports other than 1234 on which the nodes listen. The key is the node and the port that it requested, such as
    /// `8000` or `8000/udp`. The value is the local port that stands in for the requested one.
    pub other_ports: HashMap<(NodeId, String), u16>,
    /// The connections that nodes are about to open, keyed by source port.
    pub expected_connections: HashMap<u16, ExpectedConnection>,
    pub control_connections: BTreeMap<NodeId, RealTimeControlConnection>,
    pub is_shut_down: bool,

    // Observations that help to explain why the nodes do not work.
    /// The times at which a node tried to resolve the name of an unreachable node.
    pub failed_lookup_times: Vec<f64>,
    /// The latest lookup of a host that is not a node. Recorded only in virtual time.
    pub unknown_host: Option<UnknownHostLookup>,
    /// Set if a node calls a port other than 1234 on which the callee does not listen.
    pub wrong_port_warning: Option<String>,
    /// Set if the nodes exchange data in a way that is not recorded, such as through a shared file.
    pub unrecorded_traffic_warning: Option<String>,
    /// The top-level modules that the student's file and its helper modules import. Recorded only in virtual time.
    pub imports: BTreeSet<String>,
    /// The imported modules that are not in Python's standard library.
    pub external_imports: BTreeSet<String>,
}

impl History {
    /// Returns the call with this number, unless it has been discarded.
    pub fn call_mut(&mut self, number: usize) -> Option<&mut RecordedCall> {
        let index = self.calls.binary_search_by_key(&number, |call| call.number).ok()?;
        self.calls.get_mut(index)
    }

    /// Returns the calls between two different nodes that started in the time range.
    pub fn peer_calls(&self, time_range: RangeFrom<f64>) -> impl Iterator<Item = &RecordedCall> + Clone {
        let first = self.calls.partition_point(|call| call.at < time_range.start);
        self.calls[first..].iter().filter(|call| matches!(call.from, Caller::Node(from) if from != call.to))
    }

    /// Returns the calls since the node's last start, or `None` if some of them have been discarded.
    pub fn calls_since_start(&self, node: NodeId) -> Option<impl Iterator<Item = &RecordedCall> + Clone> {
        let started_at = *self.started_at.get(&node)?;
        if let Some(oldest_kept) = self.calls.first() {
            // Calls are numbered from 0.
            let has_discarded_calls = oldest_kept.number > 0;
            let reaches_back_before_start = oldest_kept.at < started_at;
            if has_discarded_calls && !reaches_back_before_start {
                return None;
            }
        }
        Some(self.calls.iter().filter(move |call| call.at >= started_at))
    }

    /// Returns true if a call in the time range contains `text`, or is a custom heartbeat, which may encode it.
    pub fn may_have_sent(&self, time_range: RangeFrom<f64>, text: &str) -> bool {
        self.peer_calls(time_range).any(|call| call.contains_text(text) || (call.is_heartbeat() && call.is_custom()))
    }

    /// Returns a custom call that may contain `text` in encoded form. Returns `None` if there is no custom call in the
    /// time range, or if any call in it contains `text` literally.
    pub fn find_call_that_may_encode(&self, time_range: RangeFrom<f64>, text: &str) -> Option<&RecordedCall> {
        if self.peer_calls(time_range.clone()).any(|call| call.contains_text(text)) {
            return None;
        }
        self.peer_calls(time_range).find(|call| call.is_custom())
    }

    /// As in Docker, the host name of a stopped node does not resolve. So an attempt to call that node is recorded as a
    /// failed lookup, and not as a call. A node behind a cut link counts as stopped too.
    pub fn has_called_stopped_node_since(&self, since: f64) -> bool {
        self.failed_lookup_times.last().is_some_and(|at| *at >= since)
    }

    pub fn first_call_to_stopped_node_at(&self) -> Option<f64> {
        self.failed_lookup_times.first().copied()
    }

    /// Returns the latest `is_leader()` call that the node has answered. Returns `None` if the reply has expired, or if
    /// the node is no longer listening.
    pub fn latest_leader_poll(&self, node: NodeId, now: f64) -> Option<&RecordedCall> {
        let started_at = *self.started_at.get(&node)?;
        let Some(NodeState::Listening(_)) = self.nodes.get(&node) else { return None };

        let search_from = started_at.max(now - POLL_SEARCH_SECS);
        let newest_first = self.calls.iter().rev().take_while(|call| call.at > search_from);
        let mut polls = newest_first.filter(|call| call.to == node && call.is_leader_poll());

        let expired_until = now - IS_LEADER_TTL;
        let latest_poll = polls.find(|poll| poll.ended_at.is_some_and(|ended_at| ended_at > expired_until))?;

        match latest_poll.response {
            Some(MethodResponse::Value(_)) => Some(latest_poll),
            Some(MethodResponse::Fault(_)) | None => None,
        }
    }

    /// Returns the nodes whose latest reply to `is_leader()` is true and has not expired.
    pub fn leaders(&self, now: f64) -> Vec<NodeId> {
        let nodes = self.started_at.keys().copied();
        nodes.filter(|node| self.latest_leader_poll(*node, now).is_some_and(RecordedCall::returned_truthy)).collect()
    }

    /// Returns a node that has ended by itself, and that no stub has replaced.
    pub fn exited_node(&self) -> Option<NodeId> {
        self.exited_nodes.iter().copied().find(|node| matches!(self.nodes.get(node), Some(NodeState::Stopped)))
    }

    /// Records a node start, a node stop or an injected fault.
    pub fn record_disruption(&mut self, at: f64, event: RunEvent) {
        let ends_at = match &event {
            RunEvent::FaultInjected(_, Fault::Pause { lasts }) => at + lasts.as_secs_f64(),
            _ => at,
        };
        self.last_disruption_at = self.last_disruption_at.max(ends_at);
        self.events.push((at, event));
    }

    /// Records a printed exception. A chained exception was raised while the node handled its previous exception, and
    /// replaces the previous one in the record.
    pub fn record_exception(&mut self, node: NodeId, at: f64, exception: PrintedException) {
        if exception.is_chained
            && let Some(handled) = self.exceptions.iter().rposition(|recorded| recorded.node == node)
        {
            self.exceptions.remove(handled);
        }

        if exception.ends_thread {
            self.thread_died_at.insert(node, at);
        }
        self.exceptions.push(RecordedException { at, node, exception });
    }

    pub fn record_stop(&mut self, node: NodeId, at: f64) {
        let previous_state = self.nodes.insert(node, NodeState::Stopped);
        let was_running = !matches!(previous_state, None | Some(NodeState::Stopped));
        if was_running {
            self.record_disruption(at, RunEvent::Stopped(node));
        }
    }
}

// The request.
impl RecordedCall {
    /// Returns the calling node. For a vote request from the examiner, returns the candidate.
    pub fn calling_node(&self) -> Option<NodeId> {
        match self.from {
            Caller::Node(node) => Some(node),
            Caller::Client => None,
            Caller::Examiner => {
                // Of the examiner's calls, only `request_vote(TERM, CANDIDATE)` has two parameters.
                let [_term, Value::Int(candidate)] = &self.request.params[..] else { return None };
                u64::try_from(*candidate).ok().map(NodeId)
            }
        }
    }

    pub fn is_leader_poll(&self) -> bool {
        self.request.method == "is_leader"
    }

    pub fn is_vote_request(&self) -> bool {
        self.request.method == "request_vote"
    }

    /// Returns true if this call between nodes may be a heartbeat. Students can add their own methods, so every call
    /// counts, except vote requests and `is_leader()`.
    pub fn is_heartbeat(&self) -> bool {
        !self.is_vote_request() && !self.is_leader_poll()
    }

    /// Returns true if the method's name shows that only a leader makes this call, such as `send_heartbeat` or
    /// `append_entries`. This is stricter than [`Self::is_heartbeat`].
    pub fn is_leader_only_call(&self) -> bool {
        let name = self.request.method.to_lowercase();
        name.contains("heartbeat") || name.contains("append")
    }

    /// Returns true if the assignment's code template defines the called method.
    pub fn is_assignment_method(&self) -> bool {
        ["request_vote", "heartbeat", "is_leader", "leader_receive_log"].contains(&self.request.method.as_str())
    }

    /// Returns true if the method, the parameters or the return type differ from the assignment's code template. The
    /// autograder cannot generate a reply to a custom call, and cannot reliably find a log entry in its parameters.
    pub fn is_custom(&self) -> bool {
        let is_standard_request = match self.request.method.as_str() {
            "request_vote" => self.request.params.len() == 2,
            "heartbeat" => matches!(self.request.params[..], [Value::Text(_) | Value::Nil]),
            "is_leader" => true,
            _ => false,
        };
        let has_custom_response =
            matches!(self.response, Some(MethodResponse::Value(Value::List(_) | Value::Struct(_) | Value::Other(_))));
        !is_standard_request || has_custom_response
    }

    /// Describes the signature that the assignment specifies for this call.
    pub fn expected_signature(&self) -> &'static str {
        match self.request.method.as_str() {
            "request_vote" => "the assignment's call is request_vote(TERM, CANDIDATE), and returns True or False",
            "heartbeat" => "the assignment's call is heartbeat(ENTRY), and returns True or False",
            _ => "the assignment's calls are request_vote(TERM, CANDIDATE) and heartbeat(ENTRY)",
        }
    }

    /// Returns true if any string in the parameters contains `text`.
    pub fn contains_text(&self, text: &str) -> bool {
        self.any_string_matches(&|content| content.contains(text))
    }

    /// Returns true if any string in the parameters, at any depth, satisfies `predicate`.
    pub fn any_string_matches(&self, predicate: &dyn Fn(&str) -> bool) -> bool {
        fn contains_match(value: &Value, predicate: &dyn Fn(&str) -> bool) -> bool {
            match value {
                Value::Text(content) | Value::Other(content) => predicate(content),
                Value::List(items) => items.iter().any(|item| contains_match(item, predicate)),
                Value::Struct(members) => members.iter().any(|(_, value)| contains_match(value, predicate)),
                _ => false,
            }
        }
        self.request.params.iter().any(|value| contains_match(value, predicate))
    }

    /// Returns the string to append, if this is a call to `leader_receive_log()`.
    pub fn appended_text(&self) -> Option<&str> {
        if self.request.method != "leader_receive_log" {
            return None;
        }
        let [Value::Text(text)] = &self.request.params[..] else { return None };
        Some(text)
    }
}

// The response.
impl RecordedCall {
    /// The test for a granted vote, or any other yes. A student's `if node.request_vote(…):` treats every response as
    /// True that is truthy in Python.
    pub fn returned_truthy(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Value(value)) if value.is_true())
    }

    /// The test for a vote that was clearly refused. A call that failed or is pending does not count.
    pub fn returned_false_or_zero(&self) -> bool {
        matches!(self.response, Some(MethodResponse::Value(Value::Bool(false) | Value::Int(0))))
    }

    /// The test for an accepted heartbeat. Only False rejects a heartbeat, so any other value counts, even 0.
    pub fn is_accepted(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Value(value)) if *value != Value::Bool(false))
    }

    /// Returns true if the method returned None. Python's XML-RPC server reports None as an error (a *fault*), unless
    /// it was created with `allow_none=True`.
    pub fn returned_none(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Fault(reason)) if reason.contains("cannot marshal None"))
    }

    pub fn is_poll_returning_true(&self) -> bool {
        self.is_leader_poll() && self.returned_truthy()
    }

    pub fn ended_before(&self, time: f64) -> bool {
        self.ended_at.is_some_and(|ended_at| ended_at < time)
    }

    /// If the response is an XML-RPC fault, returns a description of the error for the student.
    pub fn exception_message(&self) -> Option<String> {
        let Some(MethodResponse::Fault(reason)) = &self.response else { return None };
        let method = &self.request.method;
        let callee = self.to;
        // Python's server sends this fault if the node has not registered the method.
        let is_method_missing = reason.contains("is not supported");

        let message = if let Some(exception) = self.exception_summary() {
            format!("{method}() of {callee} raises {exception}")
        } else if self.returned_none() {
            format!("{method}() of {callee} returns nothing: it must return True or False")
        } else if is_method_missing {
            match self.from {
                Caller::Node(caller) => format!("{caller} calls {method}(), which {callee} does not have"),
                _ => format!("{callee} does not have {method}()"),
            }
        } else {
            format!("{method}() of {callee} raises an exception")
        };
        Some(message)
    }

    /// Returns the exception that the student's code has raised, such as `KeyError (line 45, in heartbeat)`.
    pub fn exception_summary(&self) -> Option<String> {
        let location = self.exception_location.as_ref()?;
        let response = self.response_text();
        let class = response.split(": ").next()?;
        Some(format!("{class} ({location})"))
    }
}

// Texts for reports and for the web page.
impl RecordedCall {
    pub fn request_text(&self) -> String {
        truncate_chars(&self.request.to_string(), MAX_SHOWN_CHARS)
    }

    pub fn response_text(&self) -> String {
        let text = match &self.response {
            Some(MethodResponse::Value(value)) => value.to_string(),
            Some(MethodResponse::Fault(_)) if self.returned_none() => UNSENDABLE_NONE.to_string(),
            Some(MethodResponse::Fault(reason)) => format_fault(reason),
            None if self.ended_at.is_some() => "no answer".to_string(),
            None => "no answer yet".to_string(),
        };
        truncate_chars(&text, MAX_SHOWN_CHARS)
    }

    /// Returns the page line that shows only the request. `lane` is the caller.
    pub fn request_line(&self, lane: NodeId) -> LineRef {
        LineRef { lane, at: self.at, text: format!("{lane} {}", self.request_text()) }
    }

    /// Returns the page line that shows the request and the response. It is in the callee's lane.
    pub fn response_line(&self) -> LineRef {
        let text = format!("{} {} = {}", self.to, self.request_text(), self.response_text());
        LineRef { lane: self.to, at: self.ended_at.unwrap_or(self.at), text }
    }

    /// Returns the request line if `lane` is the caller's lane, and the response line otherwise.
    pub fn line_in_lane(&self, lane: NodeId) -> LineRef {
        if self.calling_node() == Some(lane) && lane != self.to {
            self.request_line(lane)
        } else {
            self.response_line()
        }
    }
}

/// Converts a fault of Python's server, such as `<class 'ValueError'>:MESSAGE`, to `ValueError: MESSAGE`.
fn format_fault(reason: &str) -> String {
    let last_line = reason.lines().last().unwrap_or_default();
    let class_and_message = last_line.strip_prefix("<class '").and_then(|rest| rest.split_once("'>:"));
    let (class, message) = class_and_message.unwrap_or(("exception", last_line));
    format!("{class}: {}", escape_free_text(message))
}

/// Formats the call as `node_1 → node_2  request_vote(5, 1) = True`.
impl fmt::Display for RecordedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.from {
            Caller::Node(node) => write!(f, "{node}")?,
            Caller::Client => f.write_str("client")?,
            Caller::Examiner => f.write_str("  exam")?,
        }
        write!(f, " → {}  {} = {}", self.to, self.request_text(), self.response_text())
    }
}
