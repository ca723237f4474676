//! Events: what happened, as types. One event is one printed line.

mod form;
pub(crate) mod line;
pub mod mark;
pub mod order;
#[doc(hidden)]
pub mod pace;
pub mod paint;
mod reason;
pub mod repeats;
mod settings;
mod span;
pub(crate) mod writer;

use std::time::Duration;

pub use reason::{Address, Reason};
pub use settings::StartSettings;
pub use span::{EntryText, Span};

use crate::text::names;
use crate::types::{DiskId, EntryId, NodeId, Role, Term};

/// One line of a node's log. `term` and `role` are those after the event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// When it happened: the time of day, UTC. (A node's clock starts at the time of day of its start and never jumps;
    /// the log shows it modulo 24 h.)
    pub at: Duration,
    pub node: NodeId,
    pub term: Term,
    pub role: Role,
    pub fact: Fact,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The node itself, to open its term.
    OpensTerm,
    /// The leader itself, for a node that it has met in its term.
    NamesDisks,
    Client,
    Leader(NodeId),
}

names! {
    /// The state of the connection to a peer, with its word in the log.
    PeerState:
    Connected "connected",
    Lost "lost",
    Offline "offline",
}

/// What happened. The comment of each variant is its text, after the TOPIC column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// START `node_1 of 3, election timeout 6-10 s, heartbeat every 2 s`. Then come these parts, each only if it
    /// applies:
    ///
    /// - `, new disk 9f3a01c2d4e5f607`: the disk was made just now
    /// - `, snapshot through 4@2`
    /// - `, log through 5@2 sum=1f3c09aa`; on an old disk without entries `, empty log`
    /// - `, disk 9f3a01c2d4e5f607`: an old disk (earlier versions did not name it)
    Start {
        size: u64,
        settings: StartSettings,
        new_disk: bool,
        snapshot: EntryId,
        last: EntryId,
        sum: u32,
        disk: Option<DiskId>,
    },
    /// STATE `follower -> pre-candidate: no heartbeat for 7.411 s` (the new role is the event's)
    State { from: Role, why: Reason },
    /// TERM `t1 -> t3: node_2 is at t3` (the new term is the event's)
    Term { from: Term, why: Reason },
    /// VOTE `voted for node_1 (itself): 1 of 3`; a pre-vote has no such line
    VotedForItself { votes: usize, size: u64 },
    /// VOTE `granted to node_1`; pre-vote: `pre-vote granted to node_1 for t1`
    Granted { pre: bool, to: NodeId, term: Term },
    /// VOTE `denied to node_1: already voted for node_3`; `pre-vote denied to node_1: …`
    Denied { pre: bool, to: NodeId, why: Reason },
    /// VOTE `received from node_2: 2 of 3`; `pre-vote received from node_2: 2 of 3`
    Received { pre: bool, from: NodeId, votes: usize, size: u64 },
    /// VOTE `refused by node_2: 1 of 3 so far`; `pre-vote refused by node_2: 1 of 3 so far`
    Refused { pre: bool, by: NodeId, votes: usize, size: u64 },
    /// VOTE `pre-vote asked again: no majority for 1.204 s`
    AskedAgain { why: Reason },
    /// HEARTBEAT `sent to node_2, node_3`
    HeartbeatSent { to: Vec<NodeId> },
    /// HEARTBEAT `received from leader node_1`
    HeartbeatReceived { from: NodeId },
    /// APPEND `1@1 no-op: opens term 1` · `2@1 "SET 5" from client` · `2@1 "SET 5" from leader node_1`
    ///
    /// - a long string: `2@1 "how it starts"… 65536 bytes sum=1f3c09aa from client`
    /// - several entries: `102@3..165@3 64 entries "first" … "last" sum=1f3c09aa from client`
    Append { span: Span, source: Source },
    /// REPLICATED `2@1 on node_2: 2 of 3` · `102@3..165@3 on node_2: 2 of 3`
    Replicated { first: EntryId, last: EntryId, on: NodeId, copies: usize, size: u64 },
    /// COMMIT `2@1 "SET 5"` · `1@1 no-op` · a span as in APPEND
    Commit { span: Span },
    /// TRUNCATE `5@2..7@2: leader node_1 has 5@3 there` · `5@2: …`
    Truncate { first: EntryId, last: EntryId, why: Reason },
    /// PEER `node_2 connected: 10.0.0.3:1234, disk 9f3a01c2d4e5f607` · `node_2 lost: closed by it` ·
    /// `node_2 offline: 10.0.0.3:1234: connection refused`; only a disk that is trusted is named
    Peer { peer: NodeId, state: PeerState, why: Reason, disk: Option<DiskId> },
    /// CLIENT: an answer to a client other than "ok", in words
    Client { text: String },
    /// PEER `node_3 readmitted by 12@4 with disk 9f3a01c2d4e5f607: its votes count from t5 on`
    Readmitted { peer: NodeId, by: EntryId, disk: DiskId },
    /// SNAPSHOT `made through 100@3 sum=1f3c09aa: 2345 bytes, 96 entries leave the log`
    Compacted { last: EntryId, sum: u32, bytes: u64, entries: u64 },
    /// SNAPSHOT `installed through 100@3 sum=1f3c09aa from leader node_1: 2345 bytes`
    Installed { last: EntryId, sum: u32, bytes: u64, from: NodeId },
    /// SNAPSHOT, in words
    Snapshot { text: String },
    /// FAULT, in words
    Fault { text: String },
    /// DISK: what the node found and repaired on its disk, or that the disk is slow, in words
    Disk { text: String },
    /// ERROR: what is wrong, where, and the fix
    Error { text: String },
}

impl Fact {
    /// Heartbeats come all the time and say little.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, Fact::HeartbeatSent { .. } | Fact::HeartbeatReceived { .. })
    }
}
