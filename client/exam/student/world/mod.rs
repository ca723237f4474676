//! Runs a student's nodes deterministically, in virtual time. Such nodes are called *held*: time advances only when the
//! story says so, and each message stays in flight until the story delivers or drops it. The same story therefore
//! always produces the same run.
//!
//! Each node loads the Python modules in `../held` before the student's file. They let only one thread run at a time,
//! and report the node as *idle* when all its threads are blocked.
//!
//! - `processes` starts the nodes through `fork_server`, and stops them. `control` communicates with each process.
//! - `scheduler` advances the nodes' clocks. `calls` routes messages over the simulated `connections`.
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
mod scheduler;
mod version;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use connections::{HeldConnection, HeldMessage, rounds_to_seconds};
use control::{ControlConnection, ControlListener};
use fork_server::ForkServer;
use raft_lab::files;
use raft_lab::play::network::Cuts;
use raft_lab::types::NodeId;

use super::held_output::HeldOutput;
use super::history::{History, RunEvent};
use super::page_writer::PageWriter;
use super::processes::Python;
use crate::terminal::output::Failure;

/// The time between two events of the history, in seconds. It is so short because a node may print thousands of lines.
const EVENT_SPACING: f64 = 1e-6;
/// A step of a node's own time while it starts or owes an answer, in seconds.
const TICK: f64 = 0.05;
/// The most ticks that a node may take for its answers after a message has arrived.
const RESPONSE_TICKS: usize = 20;
const MB: usize = 1024 * 1024;

/// Why a story cannot go on.
#[derive(Debug)]
pub enum StoryError {
    /// Its next line cannot be carried out.
    InvalidLine(String),
    /// The whole run does not count: no node has started, or one does something that cannot be held.
    InvalidRun(String),
}

impl StoryError {
    /// The first words of the message if a node cannot be held.
    pub const INVALID_RUN_PREFIX: &str = "Nothing was checked: ";
}

fn abort_run<T>(reason: impl fmt::Display) -> Result<T, StoryError> {
    Err(StoryError::InvalidRun(format!("{}{reason}", StoryError::INVALID_RUN_PREFIX)))
}

/// A node of the student. While it is stopped its time stands still.
#[derive(Default)]
pub struct HeldNode {
    /// Its own time, in seconds.
    pub now: f64,
    /// How many seconds it is ahead of the common time.
    clock_offset: f64,
    /// It has called another node since it last began to run.
    pub has_called: bool,
    /// The connections to its processes. When the first process ends, all others end too, as in a container. `None`
    /// while [`World::wait_until_idle`] uses the connection.
    processes: Vec<Option<ControlConnection>>,
    /// Processes that have ended, until their parents wait for them.
    exited_pids: Vec<u32>,
    /// The messages that each process gets when it next runs.
    inbox: BTreeMap<u32, Vec<u8>>,
    /// The process that serves each port, and whether the port is for datagrams.
    ports: BTreeMap<(u16, bool), u32>,
    start_count: u64,
    has_flushed: bool,
    /// It has accepted a connection to the lab's port.
    pub has_accepted_connection: bool,
    /// How many of its [`RESPONSE_TICKS`] are left.
    response_ticks: usize,
    /// `None` until it is started.
    output: Option<HeldOutput>,
}

impl HeldNode {
    pub fn is_running(&self) -> bool {
        !self.processes.is_empty()
    }

    /// When its next timer ends.
    fn next_timer(&self) -> Option<f64> {
        self.processes.iter().flatten().filter_map(|process| process.next_timer).min_by(f64::total_cmp)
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
struct Counters {
    /// The common time, in units of [`ROUND_SECONDS`](connections::ROUND_SECONDS).
    rounds: u64,
    /// The time of the last event. No two events have the same time.
    last_event_at: f64,
    /// The last number of a connection or a message.
    last_id: u64,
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
    story_number: u64,
    nodes: BTreeMap<NodeId, HeldNode>,
    pub history: History,
    pub page_writer: PageWriter,
    pub in_flight: Vec<HeldMessage>,
    connections: BTreeMap<u64, HeldConnection>,
    cuts: Cuts,
    counters: Counters,
    /// How much the nodes may send and print in this story.
    pub limits: Limits,
}

impl World {
    pub fn new(python: &Arc<Python>, file: PathBuf) -> Result<World, Failure> {
        let listen_error = |error| Failure::Failed(format!("cannot open a port on 127.0.0.1: {error}"));
        Ok(World {
            listener: ControlListener::open().map_err(listen_error)?,
            fork_server: ForkServer::start(python)?,
            python: python.clone(),
            file,
            story_number: 0,
            nodes: BTreeMap::new(),
            history: History::default(),
            page_writer: PageWriter::default(),
            in_flight: Vec::new(),
            connections: BTreeMap::new(),
            cuts: Cuts::default(),
            counters: Counters::default(),
            limits: Limits::PAGE,
        })
    }

    /// Ends all nodes, and forgets the story.
    pub fn clear(&mut self) {
        for process in self.nodes.values().filter_map(|node| node.processes.first()?.as_ref()) {
            self.fork_server.kill(process.pid);
        }
        let _ = files::remove_dir_all(&self.story_dir());
        self.story_number += 1;
        self.limits = Limits::PAGE;
        (self.history, self.page_writer, self.counters) =
            (History::default(), PageWriter::default(), Counters::default());
        self.nodes.clear();
        self.in_flight.clear();
        self.connections.clear();
        self.cuts = Cuts::default();
    }

    fn story_dir(&self) -> PathBuf {
        self.fork_server.temp_dir.path.join(self.story_number.to_string())
    }

    pub fn node(&mut self, id: NodeId) -> &mut HeldNode {
        self.nodes.entry(id).or_default()
    }

    /// Why no node runs any more. `None`: a node still runs.
    pub fn exit_reason(&self) -> Option<&str> {
        let exception = self.nodes.values().find_map(|node| node.output.as_ref()?.last_exception());
        (!self.nodes.values().any(HeldNode::is_running)).then(|| exception.unwrap_or("its nodes exit immediately"))
    }

    /// The common time, in seconds since the story began. Each later event has a later time.
    pub fn now(&self) -> f64 {
        self.counters.last_event_at.max(rounds_to_seconds(self.counters.rounds))
    }

    /// A port that the node serves instead of the lab's.
    pub fn other_port(&self, id: NodeId) -> Option<u16> {
        self.nodes.get(&id)?.ports.keys().find(|(_, is_udp)| !is_udp).map(|(other_port, _)| *other_port)
    }

    /// Whether lines would come late in a container, because no node flushes its output.
    pub fn is_output_buffered(&self) -> bool {
        !self.nodes.values().any(|node| node.has_flushed)
    }

    pub fn leaders(&self) -> Vec<NodeId> {
        self.history.leaders(self.now())
    }

    /// The time of a new event. If it belongs to a node, `local_time` has the node's own time.
    fn next_event_time(&mut self, local_time: Option<(NodeId, f64)>) -> f64 {
        self.counters.last_event_at =
            rounds_to_seconds(self.counters.rounds).max(self.counters.last_event_at + EVENT_SPACING);
        if let Some((node, now)) = local_time {
            self.page_writer.clocks.set(node, self.counters.last_event_at, now);
        }
        self.counters.last_event_at
    }

    /// Records an event of the node. `now` is its own time.
    pub fn record(&mut self, node: NodeId, now: f64, event: RunEvent) {
        let at = self.next_event_time(Some((node, now)));
        self.history.events.push((at, event));
    }

    fn record_disruption(&mut self, node: NodeId, event: RunEvent) {
        let now = self.node(node).now;
        let at = self.next_event_time(Some((node, now)));
        self.history.record_disruption(at, event);
    }

    /// Adds to the history what the node prints at its own time `now`.
    fn feed_output(&mut self, id: NodeId, now: f64, data: &[u8]) {
        for event in self.node(id).output.as_mut().map(|output| output.feed(data)).unwrap_or_default() {
            self.record_output(id, now, event);
        }
    }

    /// Takes text without an end of line as a whole line.
    pub fn flush_output(&mut self, id: NodeId) {
        let node = self.node(id);
        if let (now, Some(event)) = (node.now, node.output.as_mut().and_then(HeldOutput::flush)) {
            self.record_output(id, now, event);
        }
    }

    fn record_output(&mut self, id: NodeId, now: f64, event: RunEvent) {
        let ends_thread = matches!(&event, RunEvent::Raised(_, exception) if exception.ends_thread);
        self.record(id, now, event);
        if ends_thread {
            self.history.thread_died_at.insert(id, self.counters.last_event_at);
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.clear();
    }
}
