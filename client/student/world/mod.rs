//! A student's nodes in a *held* world: time passes only when a story says so, and each message between nodes waits
//! until the story delivers it or loses it. So the same story always gives the same run.
//!
//! The Python modules in `../held` run inside each node, before the student's file. They let one thread run at a time,
//! and when all threads wait, they report that the node is *idle*.
//!
//! - `fork_server` starts the nodes. `control` is the connection to each of their processes.
//! - `turns` lets the time of the nodes pass. `calls` moves the messages on the `connections` between them.
//! - `player` plays stories: `commands` carries out a line, `claims` judges a claim, `version` sees a changed file.

mod calls;
mod claims;
mod commands;
mod connections;
mod control;
mod fork_server;
pub mod player;
mod turns;
mod version;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, fs};

use connections::{HeldConnection, HeldMessage, seconds};
use control::{ControlConnection, ControlListener};
use fork_server::ForkServer;
use raft_lab::play::Manner;
use raft_lab::play::network::Cuts;
use raft_lab::types::NodeId;

use super::history::{History, NodeState, RunEvent};
use super::output::LONGEST_LINE;
use super::page_writer::PageWriter;
use super::processes::Python;
use super::traceback::{LineKind, Traceback};
use crate::reach::thread::not_started;
use crate::terminal::output::Failure;

/// How many bytes the nodes of a story may send and print. The exam allows more.
const MAX_BYTES: usize = 2 * MB;
const MB: usize = 1024 * 1024;
/// How many times the processes of a story may run. Nodes that wake up 20 times per second reach it after half an hour.
const MAX_TURNS: usize = 100_000;
const MAX_UNDER_WAY: usize = 1_000;
/// How many messages may arrive, or processes run, while no time passes. With more, the nodes never come to rest.
const MAX_AT_ONCE: usize = 10_000;
/// The time between two events of the history, in seconds. It is so short because a node may print thousands of lines.
const MOMENT: f64 = 1e-6;
/// A step of a node's own time while it starts or owes an answer, in seconds.
const TICK: f64 = 0.05;
/// The time between the starts of two nodes, in seconds, as with containers. It is no whole number of ticks, so loops
/// that sleep for a tick do not all wake at the same moment.
const APART: f64 = 0.13;
/// The most ticks until a new node serves. That is less than an election timeout.
const SERVES: usize = 100;
/// The most ticks that a node may take for its answers after a message has arrived.
const ANSWER_TICKS: usize = 20;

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
    pub const VOID: &str = "Nothing is judged: ";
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
    /// How many of its [`ANSWER_TICKS`] are left.
    answer_ticks: usize,
    /// The beginning of a line whose end it has not yet printed.
    text: Vec<u8>,
    traceback: Traceback,
    /// The last exception that it has printed.
    raised: String,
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
    pub max_bytes: usize,
}

impl World {
    pub fn new(python: &Arc<Python>, file: PathBuf) -> Result<World, Failure> {
        let closed = |error| Failure::NotDone(format!("no port of 127.0.0.1 can be opened: {error}"));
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
            max_bytes: MAX_BYTES,
        })
    }

    /// Ends all nodes, and forgets the story.
    pub fn clear(&mut self) {
        for process in self.nodes.values().filter_map(|node| node.processes.first()?.as_ref()) {
            self.fork_server.end(process.pid);
        }
        let _ = fs::remove_dir_all(self.folder());
        self.story += 1;
        self.max_bytes = MAX_BYTES;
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
        let raised = self.nodes.values().map(|node| &*node.raised).find(|raised| !raised.is_empty());
        (!self.nodes.values().any(HeldNode::runs)).then(|| raised.unwrap_or("its nodes end at once"))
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

    /// Counts time that the client itself spends on the story, as if processes had run this many times.
    pub fn work(&mut self, turns: usize) -> Result<(), Halt> {
        self.counts.turns += turns;
        self.spend(0)
    }

    /// Counts these bytes, and ends a story that takes too much.
    fn spend(&mut self, bytes: usize) -> Result<(), Halt> {
        self.counts.bytes += bytes;
        let limit = match &self.counts {
            Counts { bytes, .. } if *bytes > self.max_bytes => {
                format!("the nodes send and print more than {} MB: let them print less, or pause", self.max_bytes / MB)
            }
            Counts { turns, .. } if *turns > MAX_TURNS => "the story takes too long: let less time pass".to_string(),
            _ if self.under_way.len() > MAX_UNDER_WAY => format!("more than {MAX_UNDER_WAY} messages are under way"),
            _ => return Ok(()),
        };
        not_held(limit)
    }

    /// Starts these nodes with the file as it is now.
    pub fn start(&mut self, nodes: &[NodeId]) -> Result<(), Halt> {
        for id in nodes {
            self.launch(*id).map_err(|error| Halt::Void(not_started(&id.to_string(), &error).words().to_string()))?;
            self.disturb(*id, RunEvent::Started(*id));
            self.history.started.insert(*id, self.counts.at);
            self.hear(*id, 0)?;
        }
        // Some files need some time until they serve.
        for tick in 0..=SERVES {
            for id in nodes {
                if matches!(self.history.nodes.get(id), Some(NodeState::Starting)) {
                    let now = self.node(*id).now;
                    self.go(*id, if tick == 0 { now } else { now + TICK }, false)?;
                }
            }
        }
        for (later, id) in nodes.iter().rev().enumerate() {
            let now = self.node(*id).now;
            self.go(*id, now + APART * later as f64, false)?;
        }
        self.settle()
    }

    fn launch(&mut self, id: NodeId) -> io::Result<()> {
        let home = self.folder().join(id.to_string());
        let copy = home.join(self.file.file_name().unwrap_or_default());
        fs::create_dir_all(&home).and_then(|()| fs::write(&copy, fs::read(&self.file)?))?;
        let before = std::mem::take(self.node(id));
        let (now, starts) = (before.now.max(seconds(self.counts.rounds)), before.starts + 1);
        let (port, own, seed) = (self.listener.port.to_string(), id.0.to_string(), starts.to_string());
        let beside = self.file.parent().unwrap_or(&home).display().to_string();
        let process =
            self.fork_server.fork(&[&port, &self.listener.token, &own, &seed, &copy.display().to_string(), &beside])?;
        let line = self.listener.wait_for(process).inspect_err(|_| self.fork_server.end(process))?;
        let processes = vec![Some(line)];
        *self.node(id) = HeldNode { now, starts, processes, ..HeldNode::default() };
        self.history.nodes.insert(id, NodeState::Starting);
        Ok(())
    }

    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        let (now, processes) = (node.now, std::mem::take(&mut node.processes));
        node.ports.clear();
        node.news.clear();
        let processes: Vec<u32> = processes.into_iter().flatten().map(|process| process.pid).collect();
        processes.first().into_iter().for_each(|process| self.fork_server.end(*process));
        self.prints_rest(id);
        let at = self.moment(Some((id, now)));
        self.history.stop(id, at);
        self.under_way.retain(|message| message.to != id);
        self.break_connections(&processes);
    }

    /// The story answers for the node from now on.
    pub fn play(&mut self, id: NodeId, manner: Manner) {
        self.stop(id);
        self.disturb(id, RunEvent::Started(id));
        self.history.nodes.insert(id, NodeState::Played(manner));
        // Only started nodes are judged.
        self.history.started.remove(&id);
    }

    /// Adds a message for a process of the node, which gets it when it next runs.
    fn tell(&mut self, node: NodeId, process: u32, words: &str, data: &[u8]) {
        if process != 0 && self.node(node).runs() {
            let news = self.node(node).news.entry(process).or_default();
            news.extend(words.bytes().chain([b'\n']));
            news.extend_from_slice(data);
        }
    }

    /// Takes what the node prints. A line counts when it is complete.
    fn prints(&mut self, id: NodeId, at: f64, data: &[u8]) -> Result<(), Halt> {
        self.spend(data.len())?;
        let mut text = std::mem::take(&mut self.node(id).text);
        text.extend_from_slice(data);
        for line in text.split_inclusive(|byte| *byte == b'\n').flat_map(|line| line.chunks(LONGEST_LINE)) {
            if line.ends_with(b"\n") || line.len() == LONGEST_LINE {
                self.prints_line(id, at, String::from_utf8_lossy(line).trim_end());
            } else {
                self.node(id).text = line.to_vec();
            }
        }
        Ok(())
    }

    /// Takes text without an end of line as a whole line.
    pub fn prints_rest(&mut self, id: NodeId) {
        let node = self.node(id);
        let (now, text) = (node.now, std::mem::take(&mut node.text));
        if !text.is_empty() {
            self.prints_line(id, now, &String::from_utf8_lossy(&text));
        }
    }

    fn prints_line(&mut self, id: NodeId, now: f64, line: &str) {
        // The node runs a copy of the file in its home folder. The student's file has another path.
        let (home, file) = (self.folder().join(id.to_string()), self.file.clone());
        let copy = home.join(file.file_name().unwrap_or_default()).display().to_string();
        let text = line.replace(&copy, &file.display().to_string()).replace(&home.display().to_string(), "~");
        let node = self.node(id);
        match node.traceback.read(&text, &file) {
            // After such a line comes the exception itself.
            LineKind::Text if text.is_empty() || text.starts_with("Exception in thread ") => {}
            LineKind::Text => self.note(id, now, RunEvent::Printed(id, text)),
            LineKind::Exception(exception) => {
                node.raised.clone_from(&exception.text);
                let ends_thread = exception.ends_thread;
                self.note(id, now, RunEvent::Raised(id, exception));
                if ends_thread {
                    self.history.thread_ended.insert(id, self.counts.at);
                }
            }
            LineKind::Own | LineKind::Elsewhere => {}
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.clear();
    }
}
