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
const SHOWN_CHARS: usize = 200;
/// How many seconds an answer to is_leader() stays valid.
const FRESH: f64 = 3.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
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
    pub from: Who,
    pub to: NodeId,
    pub call: MethodCall,
    pub ended: Option<f64>,
    /// `None`: no answer has come yet, or the call has ended without one.
    pub answer: Option<MethodResponse>,
}

#[derive(Clone, Copy)]
pub enum NodeState {
    Stopped,
    Starting,
    /// Other nodes can call the lab's port. On this machine it has another number.
    Serves(u16),
    /// The node listens at localhost alone: other containers could not call it.
    ServesLocalhost,
    /// A story answers for the node.
    Played(Manner),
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
    Called(usize),
    /// A call was answered, or ended without an answer.
    Ended(usize),
    Started(NodeId),
    Stopped(NodeId),
    Fault(NodeId, Fault),
    Raised(NodeId, PrintedException),
    /// A node has printed another line. Only held nodes have this event.
    Printed(NodeId, String),
    /// A held node has called nobody for a long time. The text says so.
    Silent(NodeId, String),
    /// The caller no longer waits for the answer, or the answer was lost.
    Unheard(usize),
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
    pub started: BTreeMap<NodeId, f64>,
    /// When an exception last ended a thread of each node.
    pub thread_ended: BTreeMap<NodeId, f64>,
    /// The events with their times, in order. [`PageWriter`](super::page_writer::PageWriter) takes them.
    pub events: Vec<(f64, RunEvent)>,
    /// When a node was last started or stopped, or got a fault. For a pause: when the pause ends.
    pub disturbed: f64,
    /// Faults from the first node to the second.
    pub links: BTreeMap<(NodeId, NodeId), LinkFault>,
    /// When a split vote was last forced.
    pub split_vote: Option<f64>,
    /// The real port for each other port that a node serves: `8000`, or `8000/udp` for datagrams.
    pub ports: HashMap<(NodeId, String), u16>,
    /// The caller and the called node of the next connection from this port.
    pub callers: HashMap<u16, (NodeId, NodeId)>,
    /// A connection to each process, with its port. A byte on it ends the process, and it closes when the process ends.
    pub processes: BTreeMap<NodeId, (u16, TcpStream)>,
    pub calls: Vec<Exchange>,
    /// The size of all calls between nodes.
    pub bytes: usize,
    /// When nodes looked for a stopped one.
    pub sought: Vec<f64>,
    /// A message if a node calls another port than the lab's, and nobody serves it.
    pub other_port: Option<String>,
    /// A message if nodes exchange data in a way that cannot be seen here, like a shared file.
    pub unseen: Option<String>,
    /// The imported modules that are not part of Python.
    pub packages: BTreeSet<String>,
    pub is_over: bool,
}

impl History {
    /// The call with this number, unless it was deleted.
    pub fn call(&mut self, number: usize) -> Option<&mut Exchange> {
        let place = self.calls.binary_search_by_key(&number, |call| call.number).ok()?;
        self.calls.get_mut(place)
    }

    /// The newest answer of a node to is_leader(), unless it is old or the node no longer serves.
    pub fn leader_answer(&self, node: NodeId, now: f64) -> Option<&Exchange> {
        let started = *self.started.get(&node)?;
        let newest = self.calls.iter().rev().take_while(|call| call.at > started.max(now - 3.0 * FRESH));
        let mut newest = newest.filter(|call| call.to == node && call.call.method == "is_leader");
        let newest = newest.find(|call| call.ended.is_some_and(|ended| ended > now - FRESH))?;
        let serves = matches!(self.nodes.get(&node), Some(NodeState::Serves(_)));
        (serves && matches!(newest.answer, Some(MethodResponse::Value(_)))).then_some(newest)
    }

    pub fn leaders(&self, now: f64) -> Vec<NodeId> {
        let nodes = self.started.keys().copied();
        nodes.filter(|node| self.leader_answer(*node, now).is_some_and(Exchange::is_yes)).collect()
    }

    pub fn disturb(&mut self, at: f64, what: RunEvent) {
        let lasts = if let RunEvent::Fault(_, Fault::Pause { lasts }) = &what { lasts.as_secs_f64() } else { 0.0 };
        self.disturbed = self.disturbed.max(at + lasts);
        self.events.push((at, what));
    }

    pub fn stop(&mut self, node: NodeId, at: f64) {
        if !matches!(self.nodes.insert(node, NodeState::Stopped), None | Some(NodeState::Stopped)) {
            self.disturb(at, RunEvent::Stopped(node));
        }
    }
}

impl Exchange {
    /// The calling node. If the examiner asks for a vote: the candidate.
    pub fn caller(&self) -> Option<NodeId> {
        match (self.from, self.call.params.last()) {
            (Who::Node(node), _) => Some(node),
            (Who::Examiner, Some(Value::Int(candidate))) => Some(NodeId(u64::try_from(*candidate).ok()?)),
            _ => None,
        }
    }

    /// The answer is true in Python, so the lab's `if node.request_vote(…):` takes it for a yes.
    pub fn is_yes(&self) -> bool {
        matches!(&self.answer, Some(MethodResponse::Value(value)) if value.is_true())
    }

    /// There is an answer other than False.
    pub fn is_taken(&self) -> bool {
        matches!(&self.answer, Some(MethodResponse::Value(value)) if *value != Value::Bool(false))
    }

    /// The method returned None. A server sends that only with `allow_none=True`.
    pub fn returned_nothing(&self) -> bool {
        matches!(&self.answer, Some(MethodResponse::Fault(why)) if why.contains("cannot marshal None"))
    }

    /// A message if the method ended with an exception. The caller gets an `xmlrpc.client.Fault`.
    pub fn raises(&self) -> Option<String> {
        let Some(MethodResponse::Fault(why)) = &self.answer else { return None };
        let (method, to) = (&self.call.method, self.to);
        Some(match self.from {
            _ if self.returned_nothing() => format!("{method}() of {to} returns nothing: it must return True or False"),
            // Python's server answers so if the node has not registered the method.
            Who::Node(from) if why.contains("is not supported") => {
                format!("{from} calls {method}(), which {to} does not have")
            }
            _ => format!("{method}() of {to} raises an exception"),
        })
    }

    pub fn is_vote(&self) -> bool {
        self.call.method == "request_vote"
    }

    /// Each call between nodes counts as a heartbeat, except vote requests and is_leader().
    pub fn is_beat(&self) -> bool {
        !self.is_vote() && self.call.method != "is_leader"
    }

    /// Only a leader makes such a call. A node that accepts it is a follower.
    pub fn leads(&self) -> bool {
        let name = self.call.method.to_lowercase();
        name.contains("heartbeat") || name.contains("append")
    }

    /// The lab's template has this method.
    pub fn is_of_the_lab(&self) -> bool {
        ["request_vote", "heartbeat", "is_leader", "leader_receive_log"].contains(&self.call.method.as_str())
    }

    /// The call differs from those of the lab's template. So the exam cannot answer it, nor find a string in it.
    pub fn is_custom(&self) -> bool {
        let plain = match self.call.method.as_str() {
            "request_vote" => self.call.params.len() == 2,
            "heartbeat" => matches!(self.call.params[..], [Value::Text(_) | Value::Nil]),
            method => method == "is_leader",
        };
        !plain
            || matches!(self.answer, Some(MethodResponse::Value(Value::List(_) | Value::Struct(_) | Value::Other(_))))
    }

    /// Names the call that the lab has in place of this one.
    pub fn of_the_lab(&self) -> &'static str {
        match self.call.method.as_str() {
            "request_vote" => "the lab's call is request_vote(TERM, CANDIDATE), and returns True or False",
            "heartbeat" => "the lab's call is heartbeat(ENTRY), and returns True or False",
            _ => "the lab's calls are request_vote(TERM, CANDIDATE) and heartbeat(ENTRY)",
        }
    }

    pub fn carries(&self, text: &str) -> bool {
        self.has_text(&|own| own.contains(text))
    }

    /// Whether a parameter contains a text for which `is_one` is true.
    pub fn has_text(&self, is_one: &dyn Fn(&str) -> bool) -> bool {
        fn holds(value: &Value, is_one: &dyn Fn(&str) -> bool) -> bool {
            match value {
                Value::Text(own) | Value::Other(own) => is_one(own),
                Value::List(items) => items.iter().any(|item| holds(item, is_one)),
                Value::Struct(members) => members.iter().any(|(_, value)| holds(value, is_one)),
                _ => false,
            }
        }
        self.call.params.iter().any(|value| holds(value, is_one))
    }

    pub fn asks(&self) -> String {
        cut(&self.call.to_string(), SHOWN_CHARS)
    }

    pub fn answer_text(&self) -> String {
        let words = match &self.answer {
            Some(MethodResponse::Value(value)) => value.to_string(),
            Some(MethodResponse::Fault(_)) if self.returned_nothing() => "None, which XML-RPC cannot send".to_string(),
            // Python's server writes `<class 'ValueError'>:why`.
            Some(MethodResponse::Fault(why)) => {
                let why = why.lines().last().unwrap_or_default();
                let named = why.strip_prefix("<class '").and_then(|why| why.split_once("'>:"));
                let (name, why) = named.unwrap_or(("exception", why));
                format!("{name}: {}", plain(why))
            }
            None => if self.ended.is_some() { "no answer" } else { "no answer yet" }.to_string(),
        };
        cut(&words, SHOWN_CHARS)
    }

    /// The line of the page in the column of the caller: the call without its answer.
    pub fn asked(&self, lane: NodeId) -> LineRef {
        LineRef { lane, at: self.at, text: format!("{lane} {}", self.asks()) }
    }

    /// The line of the page in the column of the called node: the call with its answer.
    pub fn answered(&self) -> LineRef {
        let text = format!("{} {} = {}", self.to, self.asks(), self.answer_text());
        LineRef { lane: self.to, at: self.ended.unwrap_or(self.at), text }
    }

    /// The line of the page in this column.
    pub fn line(&self, lane: NodeId) -> LineRef {
        if self.caller() == Some(lane) && lane != self.to { self.asked(lane) } else { self.answered() }
    }

    /// The string that the client appends with this call.
    pub fn text(&self) -> Option<&str> {
        let [Value::Text(text)] = &self.call.params[..] else { return None };
        (self.call.method == "leader_receive_log").then_some(text)
    }
}

/// `node_1 → node_2  request_vote(5, 1) = True`
impl fmt::Display for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.from {
            Who::Node(node) => write!(f, "{node}")?,
            Who::Client => f.write_str("client")?,
            Who::Examiner => f.write_str("  exam")?,
        }
        write!(f, " → {}  {} = {}", self.to, self.asks(), self.answer_text())
    }
}
