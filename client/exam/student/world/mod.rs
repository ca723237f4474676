//! Runs a student's nodes deterministically, in virtual time. Such nodes are called *held*: time advances only when the
//! story says so, and each message stays in flight until the story delivers or drops it. The same story therefore
//! always produces the same run.
//!
//! Each node loads the Python modules in `../held` before the student's file. These modules run one thread at a time,
//! and report the node as *idle* when all its threads are blocked.
//!
//! - `processes` starts the nodes through `fork_server`, and stops them. `control` communicates with each process.
//! - `turns` advances the nodes' clocks. `calls` routes messages over the simulated `connections`.
//! - `player` plays stories: `commands` executes commands, `claims` checks claims, and `version` detects file changes.
//! - `limits` aborts a story that uses too many resources.

mod calls;
mod claims;
mod commands;
mod connections;
mod control;
mod fork_server;
mod limits;
pub mod player;
mod processes;
mod turns;
mod version;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, fs};

use connections::{HeldConnection, HeldMessage, seconds};
use control::{ControlConnection, ControlListener};
use fork_server::ForkServer;
use raft_lab::play::network::Cuts;
use raft_lab::types::NodeId;

use super::held_output::HeldOutput;
use super::history::{History, RunEvent};
use super::page_writer::PageWriter;
use super::processes::Python;
use crate::terminal::output::Failure;

/// The time between two events of the history, in seconds. It is so short because a node may print thousands of lines.
const MOMENT: f64 = 1e-6;
/// A step of a node's own time while it starts or owes an answer, in seconds.
const TICK: f64 = 0.05;
/// The most ticks that a node may take for its answers after a message has arrived.
const ANSWER_TICKS: usize = 20;
const MB: usize = 1024 * 1024;

/// Why a story cannot go on.
#[derive(Debug)]
pub enum Halt {
    /// Its next line cannot be carried out.
    Wrong(String),
    /// The whole run does not count: no node has started, or one does something that cannot be held.
    Void(String),
}

impl Halt {
    /// The first words of the message if a node cannot be held.
    pub const VOID: &str = "Nothing was checked: ";
}

fn not_held<T>(why: impl fmt::Display) -> Result<T, Halt> {
    Err(Halt::Void(format!("{}{why}", Halt::VOID)))
}

/// A node of the student. While it is stopped its time stands still.
#[derive(Default)]
pub struct HeldNode {
    /// Its own time, in seconds.
    pub now: f64,
    /// How many seconds it is ahead of the common time.
    ahead: f64,
    /// It has called another node since it last began to run.
    pub called: bool,
    /// The connections to its processes. When the first process ends, all others end too, as in a container. `None`
    /// while [`World::hear`] uses the connection.
    processes: Vec<Option<ControlConnection>>,
    /// Processes that have ended, until their parents wait for them.
    ended: Vec<u32>,
    /// The messages that each process gets when it next runs.
    news: BTreeMap<u32, Vec<u8>>,
    /// The process that serves each port, and whether the port is for datagrams.
    ports: BTreeMap<(u16, bool), u32>,
    starts: u64,
    flushes: bool,
    /// It has accepted a connection to the lab's port.
    pub accepts: bool,
    /// How many of its [`ANSWER_TICKS`] are left.
    answer_ticks: usize,
    /// `None` until it is started.
    output: Option<HeldOutput>,
}

impl HeldNode {
    pub fn runs(&self) -> bool {
        !self.processes.is_empty()
    }

    /// When its next timer ends.
    fn due(&self) -> Option<f64> {
        self.processes.iter().flatten().filter_map(|process| process.due).min_by(f64::total_cmp)
    }
}

/// How much the nodes of a story may send and print.
#[derive(Clone, Copy)]
pub struct Limits {
    bytes: usize,
    /// How many times they may print. That takes more of the processor's time than the bytes do.
    prints: usize,
}

impl Limits {
    /// The page shows each line.
    pub const PAGE: Limits = Limits { bytes: 2 * MB, prints: usize::MAX };
    pub const EXAM: Limits = Limits { bytes: 64 * MB, prints: 50_000 };
}

/// Counters since the story began.
#[derive(Default)]
struct Counts {
    /// The common time, in [`ROUND`](connections::ROUND)s.
    rounds: u64,
    /// The time of the last event. No two events have the same time.
    at: f64,
    /// The last number of a connection or a message.
    next: u64,
    bytes: usize,
    prints: usize,
    turns: usize,
}

pub struct World {
    fork_server: ForkServer,
    listener: ControlListener,
    pub python: Arc<Python>,
    /// The student's own file, with its whole path.
    pub file: PathBuf,
    /// The number of this story. Each story has its own folder.
    story: u64,
    nodes: BTreeMap<NodeId, HeldNode>,
    pub history: History,
    pub page_writer: PageWriter,
    pub under_way: Vec<HeldMessage>,
    connections: BTreeMap<u64, HeldConnection>,
    cut: Cuts,
    counts: Counts,
    /// How much the nodes may send and print in this story.
    pub limits: Limits,
}

impl World {
    pub fn new(python: &Arc<Python>, file: PathBuf) -> Result<World, Failure> {
        let closed = |error| Failure::NotDone(format!("cannot open a port on 127.0.0.1: {error}"));
        Ok(World {
            listener: ControlListener::open().map_err(closed)?,
            fork_server: ForkServer::start(python)?,
            python: python.clone(),
            file,
            story: 0,
            nodes: BTreeMap::new(),
            history: History::default(),
            page_writer: PageWriter::default(),
            under_way: Vec::new(),
            connections: BTreeMap::new(),
            cut: Cuts::default(),
            counts: Counts::default(),
            limits: Limits::PAGE,
        })
    }

    /// Ends all nodes, and forgets the story.
    pub fn clear(&mut self) {
        for process in self.nodes.values().filter_map(|node| node.processes.first()?.as_ref()) {
            self.fork_server.end(process.pid);
        }
        let _ = fs::remove_dir_all(self.folder());
        self.story += 1;
        self.limits = Limits::PAGE;
        (self.history, self.page_writer, self.counts) = (History::default(), PageWriter::default(), Counts::default());
        self.nodes.clear();
        self.under_way.clear();
        self.connections.clear();
        self.cut = Cuts::default();
    }

    fn folder(&self) -> PathBuf {
        self.fork_server.folder.path.join(self.story.to_string())
    }

    pub fn node(&mut self, id: NodeId) -> &mut HeldNode {
        self.nodes.entry(id).or_default()
    }

    /// Why no node runs any more. `None`: a node still runs.
    pub fn is_over(&self) -> Option<&str> {
        let raised = self.nodes.values().find_map(|node| node.output.as_ref()?.last_exception());
        (!self.nodes.values().any(HeldNode::runs)).then(|| raised.unwrap_or("its nodes exit immediately"))
    }

    /// The common time, in seconds since the story began. Each later event has a later time.
    pub fn now(&self) -> f64 {
        self.counts.at.max(seconds(self.counts.rounds))
    }

    /// A port that the node serves instead of the lab's.
    pub fn port(&self, id: NodeId) -> Option<u16> {
        self.nodes.get(&id)?.ports.keys().find(|(_, is_udp)| !is_udp).map(|(port, _)| *port)
    }

    /// Whether lines would come late in a container, because no node flushes its output.
    pub fn prints_late(&self) -> bool {
        !self.nodes.values().any(|node| node.flushes)
    }

    pub fn leaders(&self) -> Vec<NodeId> {
        self.history.leaders(self.now())
    }

    /// The time of a new event. If it belongs to a node, `own` has the node's own time.
    fn moment(&mut self, own: Option<(NodeId, f64)>) -> f64 {
        self.counts.at = seconds(self.counts.rounds).max(self.counts.at + MOMENT);
        if let Some((node, now)) = own {
            self.page_writer.clocks.set(node, self.counts.at, now);
        }
        self.counts.at
    }

    /// Records an event of the node. `now` is its own time.
    pub fn note(&mut self, node: NodeId, now: f64, event: RunEvent) {
        let at = self.moment(Some((node, now)));
        self.history.events.push((at, event));
    }

    fn disturb(&mut self, node: NodeId, what: RunEvent) {
        let now = self.node(node).now;
        let at = self.moment(Some((node, now)));
        self.history.disturb(at, what);
    }

    /// Adds to the history what the node prints at its own time `now`.
    fn prints(&mut self, id: NodeId, now: f64, data: &[u8]) {
        for event in self.node(id).output.as_mut().map(|output| output.add(data)).unwrap_or_default() {
            self.note_output(id, now, event);
        }
    }

    /// Takes text without an end of line as a whole line.
    pub fn prints_rest(&mut self, id: NodeId) {
        let node = self.node(id);
        if let (now, Some(event)) = (node.now, node.output.as_mut().and_then(HeldOutput::flush)) {
            self.note_output(id, now, event);
        }
    }

    fn note_output(&mut self, id: NodeId, now: f64, event: RunEvent) {
        let ends_thread = matches!(&event, RunEvent::Raised(_, exception) if exception.ends_thread);
        self.note(id, now, event);
        if ends_thread {
            self.history.thread_ended.insert(id, self.counts.at);
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.clear();
    }
}
