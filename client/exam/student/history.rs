//! Records the history of a run of a student's nodes: calls, starts, stops and injected faults.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::net::TcpStream;
use std::time::Duration;

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::play::Manner;
use raft_lab::text::{cut, plain};
use raft_lab::types::NodeId;
use raft_lab::wire::fault::Fault;

use super::traceback::PrintedException;

/// The longest call or answer that is shown.
const MAX_SHOWN_CHARS: usize = 200;
/// How many seconds an answer to is_leader() stays valid.
const IS_LEADER_TTL: f64 = 3.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    Node(NodeId),
    /// The course's client.
    Client,
    Examiner,
}

#[derive(Clone, Debug)]
pub struct Exchange {
    /// Its place among all calls.
    pub number: usize,
    pub at: f64,
    pub from: Caller,
    pub to: NodeId,
    pub request: MethodCall,
    pub ended_at: Option<f64>,
    /// `None`: no answer has come yet, or the call has ended without one.
    pub response: Option<MethodResponse>,
}

#[derive(Clone, Copy)]
pub enum NodeState {
    Stopped,
    Starting,
    /// Other nodes can call the lab's port. On this machine it has another number.
    Serving(u16),
    /// The node listens at localhost alone: other containers could not call it.
    LocalhostOnly,
    /// A story answers for the node.
    Stub(Manner),
}

/// A fault of the network in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    Cut,
    Delay(Duration),
}

#[derive(Clone, Debug)]
pub enum RunEvent {
    /// A call was made. Here and below, calls have the number of their [`Exchange`].
    CallStarted(usize),
    /// A call was answered, or ended without an answer.
    CallEnded(usize),
    Started(NodeId),
    Stopped(NodeId),
    Fault(NodeId, Fault),
    Raised(NodeId, PrintedException),
    /// A node has printed another line. Only held nodes have this event.
    Printed(NodeId, String),
    /// A held node has called nobody for a long time. The text says so.
    Silent(NodeId, String),
    /// The caller no longer waits for the answer, or the answer was lost.
    ResponseLost(usize),
}

/// Which line of the page shows something: the node in whose column it stands, its time and its text.
#[derive(Clone, Debug)]
pub struct LineRef {
    pub lane: NodeId,
    pub at: f64,
    pub text: String,
}

#[derive(Default)]
pub struct History {
    pub nodes: BTreeMap<NodeId, NodeState>,
    /// When each node was started last.
    pub started_at: BTreeMap<NodeId, f64>,
    /// When an exception last ended a thread of each node.
    pub thread_died_at: BTreeMap<NodeId, f64>,
    /// The events with their times, in order. [`PageWriter`](super::page_writer::PageWriter) takes them.
    pub events: Vec<(f64, RunEvent)>,
    /// When a node was last started or stopped, or got a fault. For a pause: when the pause ends.
    pub last_disruption_at: f64,
    /// Faults from the first node to the second.
    pub link_faults: BTreeMap<(NodeId, NodeId), LinkFault>,
    /// When a split vote was last forced.
    pub split_vote_at: Option<f64>,
    /// The real port for each other port that a node serves: `8000`, or `8000/udp` for datagrams.
    pub ports: HashMap<(NodeId, String), u16>,
    /// The caller and the called node of the next connection from this port.
    pub expected_connections: HashMap<u16, (NodeId, NodeId)>,
    /// A connection to each process, with its port. A byte on it ends the process, and it closes when the process ends.
    pub processes: BTreeMap<NodeId, (u16, TcpStream)>,
    pub calls: Vec<Exchange>,
    /// The size of all calls between nodes.
    pub call_bytes: usize,
    /// When nodes looked for a stopped one.
    pub failed_lookups: Vec<f64>,
    /// A message if a node calls another port than the lab's, and nobody serves it.
    pub wrong_port_warning: Option<String>,
    /// A message if nodes exchange data in a way that cannot be seen here, like a shared file.
    pub untraceable_warning: Option<String>,
    /// The imported modules that are not part of Python.
    pub external_imports: BTreeSet<String>,
    pub is_shut_down: bool,
}

impl History {
    /// The call with this number, unless it was deleted.
    pub fn call_mut(&mut self, number: usize) -> Option<&mut Exchange> {
        let index = self.calls.binary_search_by_key(&number, |call| call.number).ok()?;
        self.calls.get_mut(index)
    }

    /// The newest answer of a node to is_leader(), unless it is old or the node no longer serves.
    pub fn latest_is_leader_call(&self, node: NodeId, now: f64) -> Option<&Exchange> {
        let started_at = *self.started_at.get(&node)?;
        let recent_calls =
            self.calls.iter().rev().take_while(|call| call.at > started_at.max(now - 3.0 * IS_LEADER_TTL));
        let mut recent_calls = recent_calls.filter(|call| call.to == node && call.request.method == "is_leader");
        let latest_call =
            recent_calls.find(|call| call.ended_at.is_some_and(|ended_at| ended_at > now - IS_LEADER_TTL))?;
        let is_serving = matches!(self.nodes.get(&node), Some(NodeState::Serving(_)));
        (is_serving && matches!(latest_call.response, Some(MethodResponse::Value(_)))).then_some(latest_call)
    }

    pub fn leaders(&self, now: f64) -> Vec<NodeId> {
        let nodes = self.started_at.keys().copied();
        nodes.filter(|node| self.latest_is_leader_call(*node, now).is_some_and(Exchange::is_truthy)).collect()
    }

    pub fn record_disruption(&mut self, at: f64, event: RunEvent) {
        let duration = if let RunEvent::Fault(_, Fault::Pause { lasts }) = &event { lasts.as_secs_f64() } else { 0.0 };
        self.last_disruption_at = self.last_disruption_at.max(at + duration);
        self.events.push((at, event));
    }

    pub fn record_stop(&mut self, node: NodeId, at: f64) {
        if !matches!(self.nodes.insert(node, NodeState::Stopped), None | Some(NodeState::Stopped)) {
            self.record_disruption(at, RunEvent::Stopped(node));
        }
    }
}

impl Exchange {
    /// The calling node. If the examiner asks for a vote: the candidate.
    pub fn caller(&self) -> Option<NodeId> {
        match (self.from, self.request.params.last()) {
            (Caller::Node(node), _) => Some(node),
            (Caller::Examiner, Some(Value::Int(candidate))) => Some(NodeId(u64::try_from(*candidate).ok()?)),
            _ => None,
        }
    }

    /// The answer is true in Python, so the lab's `if node.request_vote(…):` takes it for a yes.
    pub fn is_truthy(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Value(value)) if value.is_true())
    }

    /// There is an answer other than False.
    pub fn is_accepted(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Value(value)) if *value != Value::Bool(false))
    }

    /// The method returned None. A server sends that only with `allow_none=True`.
    pub fn returned_none(&self) -> bool {
        matches!(&self.response, Some(MethodResponse::Fault(reason)) if reason.contains("cannot marshal None"))
    }

    /// A message if the method ended with an exception. The caller gets an `xmlrpc.client.Fault`.
    pub fn exception_message(&self) -> Option<String> {
        let Some(MethodResponse::Fault(reason)) = &self.response else { return None };
        let (method, to) = (&self.request.method, self.to);
        Some(match self.from {
            _ if self.returned_none() => format!("{method}() of {to} returns nothing: it must return True or False"),
            // Python's server answers so if the node has not registered the method.
            Caller::Node(from) if reason.contains("is not supported") => {
                format!("{from} calls {method}(), which {to} does not have")
            }
            _ => format!("{method}() of {to} raises an exception"),
        })
    }

    pub fn is_vote_request(&self) -> bool {
        self.request.method == "request_vote"
    }

    /// Each call between nodes counts as a heartbeat, except vote requests and is_leader().
    pub fn is_heartbeat(&self) -> bool {
        !self.is_vote_request() && self.request.method != "is_leader"
    }

    /// Only a leader makes such a call. A node that accepts it is a follower.
    pub fn implies_leadership(&self) -> bool {
        let name = self.request.method.to_lowercase();
        name.contains("heartbeat") || name.contains("append")
    }

    /// The lab's template has this method.
    pub fn is_lab_method(&self) -> bool {
        ["request_vote", "heartbeat", "is_leader", "leader_receive_log"].contains(&self.request.method.as_str())
    }

    /// The call differs from those of the lab's template. So the exam cannot answer it, nor find a string in it.
    pub fn is_custom(&self) -> bool {
        let is_standard = match self.request.method.as_str() {
            "request_vote" => self.request.params.len() == 2,
            "heartbeat" => matches!(self.request.params[..], [Value::Text(_) | Value::Nil]),
            method => method == "is_leader",
        };
        !is_standard
            || matches!(self.response, Some(MethodResponse::Value(Value::List(_) | Value::Struct(_) | Value::Other(_))))
    }

    /// Names the call that the lab has in place of this one.
    pub fn expected_signature(&self) -> &'static str {
        match self.request.method.as_str() {
            "request_vote" => "the lab's call is request_vote(TERM, CANDIDATE), and returns True or False",
            "heartbeat" => "the lab's call is heartbeat(ENTRY), and returns True or False",
            _ => "the lab's calls are request_vote(TERM, CANDIDATE) and heartbeat(ENTRY)",
        }
    }

    pub fn carries(&self, text: &str) -> bool {
        self.any_text(&|content| content.contains(text))
    }

    /// Whether a parameter contains a text for which `predicate` is true.
    pub fn any_text(&self, predicate: &dyn Fn(&str) -> bool) -> bool {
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

    pub fn request_text(&self) -> String {
        cut(&self.request.to_string(), MAX_SHOWN_CHARS)
    }

    pub fn response_text(&self) -> String {
        let text = match &self.response {
            Some(MethodResponse::Value(value)) => value.to_string(),
            Some(MethodResponse::Fault(_)) if self.returned_none() => "None, which XML-RPC cannot send".to_string(),
            // Python's server writes `<class 'ValueError'>:why`.
            Some(MethodResponse::Fault(reason)) => {
                let reason = reason.lines().last().unwrap_or_default();
                let class_and_message = reason.strip_prefix("<class '").and_then(|reason| reason.split_once("'>:"));
                let (name, reason) = class_and_message.unwrap_or(("exception", reason));
                format!("{name}: {}", plain(reason))
            }
            None => if self.ended_at.is_some() { "no answer" } else { "no answer yet" }.to_string(),
        };
        cut(&text, MAX_SHOWN_CHARS)
    }

    /// The line of the page in the column of the caller: the call without its answer.
    pub fn request_line(&self, lane: NodeId) -> LineRef {
        LineRef { lane, at: self.at, text: format!("{lane} {}", self.request_text()) }
    }

    /// The line of the page in the column of the called node: the call with its answer.
    pub fn response_line(&self) -> LineRef {
        let text = format!("{} {} = {}", self.to, self.request_text(), self.response_text());
        LineRef { lane: self.to, at: self.ended_at.unwrap_or(self.at), text }
    }

    /// The line of the page in this column.
    pub fn line(&self, lane: NodeId) -> LineRef {
        if self.caller() == Some(lane) && lane != self.to { self.request_line(lane) } else { self.response_line() }
    }

    /// The string that the client appends with this call.
    pub fn appended_text(&self) -> Option<&str> {
        let [Value::Text(appended_text)] = &self.request.params[..] else { return None };
        (self.request.method == "leader_receive_log").then_some(appended_text)
    }
}

/// `node_1 → node_2  request_vote(5, 1) = True`
impl fmt::Display for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.from {
            Caller::Node(node) => write!(f, "{node}")?,
            Caller::Client => f.write_str("client")?,
            Caller::Examiner => f.write_str("  exam")?,
        }
        write!(f, " → {}  {} = {}", self.to, self.request_text(), self.response_text())
    }
}
