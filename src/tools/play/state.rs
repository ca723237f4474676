//! The state of a virtual cluster: nodes, each with its disk, and the messages between them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::bugs::Bug;
use super::members::{Direction, Members};
use super::network::{Cuts, Pending};
use crate::event::Event;
use crate::policy::Window;
use crate::raft::ready::{Input, Unsynced};
use crate::raft::{Config, Raft};
use crate::requests::Requests;
use crate::store::Store;
use crate::types::{EntryId, Hello, NodeId, Persistent, SnapshotMeta};

/// A message under way, with its sender and its receiver.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// Unique: a copy of the message has an id of its own.
    pub id: u64,
    pub link: Direction,
    /// The hello of the sender.
    pub hello: Hello,
    /// The message as on the wire.
    pub line: String,
}

impl Pending for Envelope {
    fn id(&self) -> u64 {
        self.id
    }

    fn link(&self) -> Direction {
        self.link
    }
}

/// What a client hears.
#[derive(Debug)]
pub struct ClientAnswer {
    pub words: String,
    /// The id of the entry that has its string; `None`: no string was appended.
    pub place: Option<EntryId>,
}

/// One thing that happened in a run and that people see.
#[derive(Debug)]
pub enum TraceItem {
    /// The story made a move: see [`Score`](super::Score).
    Moved,
    /// A node logs this event, as this line.
    Logged(Event, String),
    /// A client asks, or hears the answer to its request.
    Client { at: Duration, request: String, answer: Option<ClientAnswer> },
}

/// A snapshot, or its stored part.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub meta: SnapshotMeta,
    pub text: String,
}

/// A snapshot that is whole and verified.
#[derive(Debug)]
pub struct Installable {
    pub snapshot: Snapshot,
    pub store: Store,
}

#[derive(Debug)]
pub struct VirtualNode {
    pub config: Config,
    /// `None` while it is down.
    pub raft: Option<Raft>,
    pub store: Store,
    /// The requests that wait for an answer. The words of a request in the run identify its client.
    pub requests: Requests<String>,
    /// The synced content of the disk.
    pub synced: Persistent,
    /// The snapshot that replaces the beginning of the log on disk.
    pub snapshot: Option<Snapshot>,
    /// The stored pieces of a leader's snapshot.
    pub received: Option<Snapshot>,
    /// A snapshot that has arrived whole, and its content.
    pub installable: Option<Installable>,
    /// The snapshot is damaged: a new one is written from memory.
    pub rewrites: bool,
    /// What the snapshot thread has stored and the algorithm does not know yet. With `stores_slowly` a command of a
    /// transcript hands it over.
    pub stored: Vec<Input>,
    pub stores_slowly: bool,
    /// A batch that a slow disk has not synced yet, with the effects that wait for it. `finish` syncs it.
    pub writing: Option<Unsynced>,
    pub slow_disk: bool,
    /// Inputs that came since the last step. The next one takes them as one batch.
    pub inbox: Vec<Input>,
    pub election_deadline: Duration,
    pub next_heartbeat: Option<Duration>,
    /// How many election timeouts it has drawn.
    pub draws: u64,
}

#[derive(Debug, Default)]
pub struct VirtualCluster {
    pub now: Duration,
    /// How long a step of a node takes.
    pub pace: Duration,
    /// Connections open and break by themselves, faults are logged, and there are limits. The command `lab` starts such
    /// a cluster. In most transcripts it is off, and their commands do all that by hand.
    pub automatic: bool,
    /// The bug that all nodes have.
    pub bug: Option<Bug>,
    /// Decides the ids of the disks in an automatic cluster. Each story has its own, because `client verify` takes
    /// lines with the same disks for one run.
    pub disk_seed: u64,
    pub window: Window,
    pub nodes: BTreeMap<NodeId, VirtualNode>,
    pub under_way: Vec<Envelope>,
    pub cut: Cuts,
    /// The id of the next message.
    pub next_id: u64,
    /// What the story has cost so far; `turns` has the unit and the limit.
    pub work: usize,
    /// What has happened since the caller last emptied this list.
    pub trace: Vec<TraceItem>,
}

impl VirtualCluster {
    /// The node with this id, which must be one of [`VirtualCluster::ids`].
    pub fn node(&mut self, id: NodeId) -> &mut VirtualNode {
        self.nodes.get_mut(&id).unwrap_or_else(|| unreachable!("{id} is not in this cluster"))
    }

    pub fn raft(&self, id: NodeId) -> Option<&Raft> {
        self.nodes.get(&id).and_then(|node| node.raft.as_ref())
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    pub fn members(&self) -> Members {
        Members(self.nodes.len() as u64)
    }
}
