//! The state of a simulated cluster: its nodes, their disks, and the messages in flight.
//!
//! The cluster is driven either by a story or by the tests in `tests/transcripts`.
//!
//! Each node runs the real Raft *algorithm* ([`Raft`]), which does no I/O. It takes [`Input`]s, such as a message or a
//! timeout, in steps, and returns effects for the simulation to execute (see `node_loop.rs`).

use std::collections::BTreeMap;
use std::time::Duration;

use super::bugs::Bug;
use super::members::{Direction, Members};
use super::network::{Cuts, Pending};
use crate::event::Event;
use crate::event::notice::NotLeader;
use crate::policy::Limits;
use crate::raft::ready::{Input, Unsynced};
use crate::raft::{Config, Raft};
use crate::requests::Requests;
use crate::settings::cluster::Cluster;
use crate::store::KvStore;
use crate::types::message::Message;
use crate::types::{Disk, EntryId, Hello, NodeId, Persistent, SnapshotMeta};

/// A message in flight, with its sender and receiver.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// A unique id. A duplicated message gets a new one.
    pub id: u64,
    pub link: Direction,
    /// The sender's handshake line, which identifies its node, cluster and disk.
    pub hello: Hello,
    /// The message in wire format.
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

/// The reply that a client receives.
#[derive(Clone, Debug)]
pub struct ClientAnswer {
    /// The text of the reply.
    pub text: String,
    /// The id of the entry that contains the client's string, or `None` if nothing was appended.
    pub entry: Option<EntryId>,
    /// Set if the node has redirected the client, or knows no leader.
    pub not_leader: Option<NotLeader>,
}

/// An observable event of a run.
#[derive(Debug)]
pub enum TraceItem {
    /// An action that counts in the user's [`Score`](super::Score), such as a delivery or a timeout. It also counts if
    /// it happens by itself during the command `run`.
    Move,
    /// A node logged this event, formatted as this line.
    Logged(Event, String),
    /// A client sent a request (`answer` is `None`), or received the reply.
    Client { at: Duration, request: String, answer: Option<ClientAnswer> },
    /// A node sent a message, which may be lost at once. `id` is that of its [`Envelope`].
    Sent { id: u64, link: Direction, message: Message },
    /// The message with this id reached its receiver. The items that it causes follow.
    Delivered { id: u64 },
}

/// A serialized snapshot, which may be incomplete.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub meta: SnapshotMeta,
    pub text: String,
}

/// A completely received snapshot, and the state parsed from it.
#[derive(Debug)]
pub struct VerifiedSnapshot {
    pub snapshot: Snapshot,
    pub store: KvStore,
}

/// A simulated node.
#[derive(Debug)]
pub struct VirtualNode {
    // These four fields survive a crash. All others are reset.
    pub config: Config,
    /// The term, vote and log that are synced to the disk.
    pub synced: Persistent,
    /// The snapshot on disk, which replaces a prefix of the log.
    pub snapshot: Option<Snapshot>,
    /// The number of election timeouts chosen so far, which determines the next one.
    pub timeout_count: u64,

    // The running process.
    /// `None` while the node is down.
    pub raft: Option<Raft>,
    /// The disk id and the readmission in the node's handshake before its latest step.
    pub disk_before_step: Disk,
    /// The state machine.
    pub store: KvStore,
    /// The pending client requests. Each client is identified by the text of its request, such as `append "SET 5"`.
    pub requests: Requests<String>,
    /// Inputs queued since the last step. The next step handles them together.
    pub inbox: Vec<Input>,
    pub election_deadline: Duration,
    /// `None` while the heartbeat timer is stopped.
    pub next_heartbeat: Option<Duration>,

    // The transfer of a leader's snapshot to a follower, in chunks.
    /// At the follower: the chunks received so far.
    pub partial_snapshot: Option<Snapshot>,
    /// At the follower: the complete snapshot, ready to be installed.
    pub verified_snapshot: Option<VerifiedSnapshot>,
    /// At the follower: the results of storing chunks, until they are passed to the algorithm.
    pub chunk_results: Vec<Input>,
    /// At the leader: set if `snapshot` has turned out to be corrupt, and must be rewritten from memory.
    pub needs_new_snapshot: bool,

    // A slow disk. Only tests simulate one.
    /// If set, each sync stays in `pending_sync` until the test completes it.
    pub slow_disk: bool,
    /// The records that are not synced yet, with the effects that wait for them.
    pub pending_sync: Option<Unsynced>,
    /// If set, `chunk_results` are held back until the test releases them.
    pub delays_chunk_results: bool,
}

impl VirtualNode {
    /// Creates a stopped node with an empty disk.
    pub fn new(config: Config) -> VirtualNode {
        let cluster = Cluster::of_size(config.size).unwrap_or_else(|error| unreachable!("{error}"));
        let disk_before_step = Disk { id: config.disk, readmitted_by: EntryId::ZERO };
        VirtualNode {
            config,
            synced: Persistent::default(),
            snapshot: None,
            timeout_count: 0,
            raft: None,
            disk_before_step,
            store: KvStore::new(),
            requests: Requests::new(cluster),
            inbox: Vec::new(),
            election_deadline: Duration::ZERO,
            next_heartbeat: None,
            partial_snapshot: None,
            verified_snapshot: None,
            chunk_results: Vec::new(),
            needs_new_snapshot: false,
            slow_disk: false,
            pending_sync: None,
            delays_chunk_results: false,
        }
    }
}

/// The simulated nodes, the network between them, and the clock.
#[derive(Debug, Default)]
pub struct VirtualCluster {
    /// The virtual time.
    pub now: Duration,
    /// The virtual time that one step of a node takes.
    pub step_duration: Duration,

    /// If set, connections open and close automatically, faults are logged, and limits are enforced. It is set for all
    /// stories. Most tests leave it off, and control the connections with explicit commands.
    pub story_mode: bool,
    /// The deliberate bug that all nodes have, if any.
    pub bug: Option<Bug>,
    /// In `story_mode`, the seed for the random ids that identify the nodes' disks. It must differ between stories,
    /// because `client verify` treats log lines with the same disk ids as one run.
    pub disk_seed: u64,
    /// The size limits for replicating and applying entries.
    pub limits: Limits,

    pub nodes: BTreeMap<NodeId, VirtualNode>,
    /// The messages that are sent but not yet delivered, the oldest first.
    pub in_flight: Vec<Envelope>,
    /// The links that are currently cut.
    pub cuts: Cuts,
    /// The id of the next message.
    pub next_id: u64,

    /// The work done so far, roughly in bytes sent and logged. A story fails if it exceeds the limit in `node_loop.rs`.
    pub work_used: usize,
    /// The events since the caller last drained this list.
    pub trace: Vec<TraceItem>,
}

impl VirtualCluster {
    /// Returns the node `id`, which must be one of [`VirtualCluster::ids`].
    pub fn node(&mut self, id: NodeId) -> &mut VirtualNode {
        self.nodes.get_mut(&id).unwrap_or_else(|| unreachable!("{id} is not in this cluster"))
    }

    /// Returns the Raft algorithm of node `id`, or `None` if the node is down.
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
