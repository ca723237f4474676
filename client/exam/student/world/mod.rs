//! Runs a student's Python file as a cluster of *virtual-time nodes*, under the control of a story. Time advances only
//! on a command, and each message stays in flight until the story delivers or drops it. The same story therefore always
//! produces the same run.
//!
//! There are three kinds of time, all in seconds:
//! - Each node has its *own clock*, so that a story can fire the timers of a single node.
//! - The *shared clock* is the time of the whole cluster. It advances in *rounds* of 10 ms.
//! - The *event time* orders the events of all nodes in the history. It follows the shared clock, but also advances by
//!   a microsecond per event, so that no two events have the same time.
//!
//! Each node loads the Python package `held` before the student's file. The package lets only one thread run at a time,
//! and reports when all threads are blocked. To keep polling loops cheap, a sleep shorter than 50 ms ends at the next
//! multiple of 50 ms, and a busy-wait loop runs one iteration per 50 ms. Consecutive short sleeps add up correctly,
//! unless the node sends something between them (see `held/turns.py`).
//!
//! - `processes` starts the nodes through `fork_server`, and stops them. `control` communicates with each process.
//! - `scheduler` advances the clock of one node, and `reports` handles what its processes do meanwhile.
//! - `rounds` advances the shared clock. `response_time` gives a node time to answer a call.
//! - `open_close` opens and closes the simulated `connections`. `calls` turns the bytes that nodes send over them into
//!   messages. `delivery` delivers or drops those.
//! - `player` plays stories. It uses `commands` to execute commands, `claims` to check assertions, and `version` to
//!   detect changes to the student's file.
//! - `stored_lists` describes the lists that may be a node's log.
//! - `limits` aborts a story that uses too many resources.

mod calls;
mod claims;
mod commands;
mod connections;
mod control;
mod delivery;
mod fork_server;
mod limits;
mod open_close;
pub mod player;
mod processes;
mod reports;
mod response_time;
mod rounds;
mod scheduler;
pub mod stored_lists;
mod version;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use connections::{InFlightMessage, Port, SimulatedConnection};
use control::{ControlConnection, ControlListener, MB};
use fork_server::ForkServer;
use raft_lab::files;
use raft_lab::play::network::Cuts;
use raft_lab::types::NodeId;

use super::history::{History, RunEvent};
use super::page_writer::PageWriter;
use super::processes::Python;
use super::virtual_time_output::VirtualTimeOutput;
use crate::terminal::output::Failure;

/// The minimum time between two events in the history. Each printed line is an event, so the gap must be small enough
/// that thousands of lines do not noticeably advance the time.
const MIN_EVENT_GAP_SECONDS: f64 = 1e-6;
const ROUND_SECONDS: f64 = 0.01;
/// The length of a tick. A node that is starting or has an unanswered call gets extra time, one tick at a time.
const TICK_SECONDS: f64 = 0.05;
/// The index of the main process in [`VirtualTimeNode::processes`].
const MAIN_PROCESS: usize = 0;

fn rounds_to_seconds(rounds: u64) -> f64 {
    rounds as f64 * ROUND_SECONDS
}

/// The reason why a story cannot continue.
#[derive(Debug)]
pub enum StoryError {
    /// The next line of the story cannot be executed.
    InvalidLine(String),
    /// The whole run is invalid, because the nodes did not start.
    NotStarted(String),
    /// The whole run is invalid, for example because a node did something that virtual time does not support.
    Aborted(String),
}

fn abort_run<T>(reason: impl fmt::Display) -> Result<T, StoryError> {
    Err(StoryError::Aborted(reason.to_string()))
}

/// One of the student's nodes, running in virtual time.
#[derive(Default)]
pub struct VirtualTimeNode {
    /// The time on the node's own clock, in seconds.
    pub now: f64,
    /// The number of seconds by which `now` is ahead of the shared clock. It is updated from `now` before each round.
    clock_offset: f64,
    /// True if the node has called another node since the scheduler last started to run it. A failed attempt and a
    /// datagram also count.
    pub has_called_peer: bool,
    /// The control connection to each of the node's processes. The first is the main process: when it exits, the others
    /// are killed, as in a container. An element is `None` while [`World::wait_for_turn_end`] is using it.
    processes: Vec<Option<ControlConnection>>,
    /// Child processes that have exited, but that their parents have not yet reaped.
    exited_pids: Vec<u32>,
    /// For each process ID, the network events that have arrived for it, as commands for its control connection. They
    /// are sent when the process next runs.
    inboxes: BTreeMap<u32, Vec<u8>>,
    /// The ID of the process that listens on each port.
    ports: BTreeMap<Port, u32>,
    start_count: u64,
    is_output_buffered: bool,
    /// True if the node has accepted a connection on port 1234, which the assignment requires.
    pub has_accepted_connection: bool,
    /// The number of extra ticks that the node may still use to answer a call.
    response_ticks_left: usize,
    /// `None` until the node has been started.
    output: Option<VirtualTimeOutput>,
}

impl VirtualTimeNode {
    pub fn is_running(&self) -> bool {
        !self.processes.is_empty()
    }

    fn main_process(&self) -> Option<&ControlConnection> {
        self.processes.get(MAIN_PROCESS)?.as_ref()
    }

    fn has_unread_inbox(&self) -> bool {
        !self.inboxes.is_empty()
    }

    /// Returns the time at which the node's next timer expires.
    fn next_timer(&self) -> Option<f64> {
        self.processes.iter().flatten().filter_map(|process| process.next_timer).min_by(f64::total_cmp)
    }
}

/// A time on one node's own clock.
#[derive(Clone, Copy)]
pub struct LocalTime {
    node: NodeId,
    seconds: f64,
}

/// Limits on the traffic and the output of the nodes in one story.
#[derive(Clone, Copy)]
pub struct Limits {
    /// The maximum number of bytes that the nodes may send and print in total.
    max_bytes: usize,
    /// The maximum number of writes to stdout and stderr. This is a separate limit, because the CPU cost of output
    /// depends more on the number of writes than on their size.
    max_output_writes: usize,
}

impl Limits {
    /// The limits for the web page. The size limit is low because the page displays every line.
    pub const PAGE: Limits = Limits { max_bytes: 2 * MB, max_output_writes: usize::MAX };
    /// The limits for one check of `client exam`. A check that exceeds them is inconclusive.
    pub const EXAM: Limits = Limits { max_bytes: 64 * MB, max_output_writes: 50_000 };
}

/// Cumulative counters since the start of the story.
#[derive(Default)]
struct Counters {
    /// The time on the shared clock, in units of [`ROUND_SECONDS`].
    rounds: u64,
    /// The time of the last event. No two events have the same time.
    last_event_at: f64,
    /// The last ID assigned to a connection or a message.
    last_id: u64,
    bytes: usize,
    output_writes: usize,
    /// The number of times that a process has been resumed.
    turns: usize,
}

/// The simulated cluster: the nodes, their clocks, and the network between them.
pub struct World {
    fork_server: ForkServer,
    listener: ControlListener,
    pub python: Arc<Python>,
    /// The absolute path of the student's original file.
    pub file: PathBuf,
    /// The sequence number of the current story. Each story has its own directory.
    story_number: u64,
    nodes: BTreeMap<NodeId, VirtualTimeNode>,
    pub history: History,
    pub page_writer: PageWriter,
    pub in_flight: Vec<InFlightMessage>,
    connections: BTreeMap<u64, SimulatedConnection>,
    cuts: Cuts,
    counters: Counters,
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

    /// Terminates all nodes, and resets the state for a new story.
    pub fn clear(&mut self) {
        for node in self.nodes.values() {
            if let Some(main_process) = node.main_process() {
                self.fork_server.kill_node(main_process.pid);
            }
        }
        let _ = files::remove_dir_all(&self.story_dir());
        self.fork_server.restart_if_exited(&self.python);

        self.story_number += 1;
        self.limits = Limits::PAGE;
        self.history = History::default();
        self.page_writer = PageWriter::default();
        self.counters = Counters::default();
        self.nodes.clear();
        self.in_flight.clear();
        self.connections.clear();
        self.cuts = Cuts::default();
    }

    fn story_dir(&self) -> PathBuf {
        self.fork_server.temp_dir.path.join(self.story_number.to_string())
    }

    /// Returns the node. If it does not exist yet, adds it as a node that is not running.
    pub fn node_or_default(&mut self, id: NodeId) -> &mut VirtualTimeNode {
        self.nodes.entry(id).or_default()
    }

    /// If all nodes have exited, returns the reason, which completes the message "FILE does not start: …".
    /// Returns `None` if any node is still running.
    pub fn exit_reason(&self) -> Option<&str> {
        if self.nodes.values().any(VirtualTimeNode::is_running) {
            return None;
        }

        let exception = self.nodes.values().find_map(|node| node.output.as_ref()?.last_exception());
        Some(exception.unwrap_or("its nodes exit immediately"))
    }

    /// Returns the current event time, in seconds since the start of the story. It may be ahead of the shared clock.
    /// No future event has an earlier time.
    pub fn now(&self) -> f64 {
        self.counters.last_event_at.max(rounds_to_seconds(self.counters.rounds))
    }

    /// Returns any TCP port on which the node listens. Used in the error message for a node that listens on the wrong
    /// port.
    pub fn any_tcp_port(&self, id: NodeId) -> Option<u16> {
        self.nodes.get(&id)?.ports.keys().find_map(|port| match port {
            Port::Tcp(number) => Some(*number),
            Port::Udp(_) => None,
        })
    }

    /// Returns true if a node prints, but never flushes. In a container, its lines would appear late.
    pub fn is_output_buffered(&self) -> bool {
        self.nodes.values().any(|node| node.is_output_buffered)
    }

    pub fn leaders(&self) -> Vec<NodeId> {
        self.history.leaders(self.now())
    }

    /// Returns the current time on the node's own clock.
    fn local_time(&mut self, id: NodeId) -> LocalTime {
        LocalTime { node: id, seconds: self.node_or_default(id).now }
    }

    /// Advances the event time, and returns it as the time of a new event.
    fn allocate_event_time(&mut self) -> f64 {
        let round_start = rounds_to_seconds(self.counters.rounds);
        let at = round_start.max(self.counters.last_event_at + MIN_EVENT_GAP_SECONDS);
        self.counters.last_event_at = at;
        at
    }

    /// Like [`World::allocate_event_time`], for an event that the web page shows at a node's `local_time`.
    fn allocate_node_event_time(&mut self, local_time: LocalTime) -> f64 {
        let at = self.allocate_event_time();
        self.page_writer.clocks.add_sample(local_time.node, at, local_time.seconds);
        at
    }

    /// Records an event of a node, and returns its time.
    fn record(&mut self, local_time: LocalTime, event: RunEvent) -> f64 {
        let at = self.allocate_node_event_time(local_time);
        self.history.events.push((at, event));
        at
    }

    /// Records a node start or an injected fault, and returns its time.
    fn record_disruption(&mut self, id: NodeId, event: RunEvent) -> f64 {
        let local_time = self.local_time(id);
        let at = self.allocate_node_event_time(local_time);
        self.history.record_disruption(at, event);
        at
    }

    /// Parses bytes that a node has printed, and records the resulting events.
    fn record_output_bytes(&mut self, printed_at: LocalTime, data: &[u8]) {
        let Some(output) = &mut self.node_or_default(printed_at.node).output else { return };
        for event in output.feed(data) {
            self.record_output_event(printed_at, event);
        }
    }

    /// Records any unterminated output of the node as a complete line.
    pub fn flush_output(&mut self, id: NodeId) {
        let local_time = self.local_time(id);
        let Some(output) = &mut self.node_or_default(id).output else { return };
        if let Some(event) = output.flush() {
            self.record_output_event(local_time, event);
        }
    }

    fn record_output_event(&mut self, printed_at: LocalTime, event: RunEvent) {
        let at = self.record(printed_at, event.clone());
        if let RunEvent::ExceptionPrinted(_, exception) = event {
            self.history.record_exception(printed_at.node, at, exception);
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.clear();
    }
}
