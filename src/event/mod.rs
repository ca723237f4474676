//! Typed events for a node's log output. Each event is printed as one line, and can be parsed from it:
//!
//! ```text
//! 12:00:07.416 node_1 t1  LEADER    COMMIT     2@1 "SET 5"
//! ```
//!
//! `t1` is term 1, and `2@1` is the entry with index 2 and term 1.

// # How to add an event
//
// 1. Add a variant to `EventKind`, a row to `event_kinds!` in `line.rs`, and a line to `SAMPLE` in `line_tests.rs`.
//    The first row that matches wins. Each field's type must implement `TemplateField`.
// 2. Print it with `report`, in `raft/` or `node/raft_loop/`.
// 3. Give it its JSON in `client/page/event_kinds.rs`. With `kind: "other"`, the page's scripts need no change.
// 4. Check the catch-all arms, which the compiler does not list: `brief.rs`, `paint.rs`, `tools/order/cause.rs`,
//    `tools/verify/`, `client/commands/watch/` and `client/page/causes.rs`.
// 5. A new topic has at most 10 characters. Add it to `LOG_TOPICS` in `tests/nodes/contract/line_protocol.rs`, to
//    `LINE_FORMATS` in `tools/play/claims/formats.rs` if stories may check it, and to `FREE_TEXT_TOPICS` in
//    `quotes.rs` if its free text can quote a string.
// 6. Describe it under "Topics" in client/docs/log.md. If the algorithm reports it, add a transcript to
//    `tests/transcripts/`.

#[doc(hidden)]
pub mod advice;
mod brief;
pub(crate) mod line;
#[doc(hidden)]
pub mod mark;
#[doc(hidden)]
pub mod notice;
#[doc(hidden)]
pub mod paint;
#[doc(hidden)]
pub mod quotes;
mod reason;
pub(crate) mod repeats;
mod settings;
mod span;
mod start;
mod template;
mod whitespace;
pub(crate) mod writer;

use std::time::Duration;

pub use reason::{Address, Reason};
pub use settings::StartSettings;
pub use span::{EntryText, Span};

use crate::text::str_enum;
use crate::types::{DiskId, EntryId, NodeId, Role, Term};

/// One line of a node's log output. `term` and `role` are the values after the event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The time of day in UTC, printed modulo 24 h. A node reads the wall clock once at startup, and then advances this
    /// time monotonically.
    pub at: Duration,
    pub node: NodeId,
    pub term: Term,
    pub role: Role,
    /// The event's type and details.
    pub kind: EventKind,
}

/// The origin of appended entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The leader's own no-op entry at the start of its term.
    NewLeader,
    /// The leader's entry that registers the disk of a node that connected during its term. The cluster then notices if
    /// that node loses its data.
    RegisterDisks,
    Client,
    Leader(NodeId),
}

// Expands to `pub enum PeerState { Connected, Lost, Offline }`. Its `name()` and `Display` give the strings.
str_enum! {
    /// The state of the connection to a peer, and its name in log lines.
    PeerState:
    Connected "connected",
    Lost "lost",
    Offline "offline",
}

/// The payload of an event: its type and its details. Each variant's comment shows the event type, as printed in the
/// line, and an example of the details (`·` separates alternatives). These fields recur:
///
/// - `size`: the number of nodes in the cluster
/// - `checksum`: the running checksum of the replicated log, up to the last entry that the event refers to
/// - `pre_vote`: true for a pre-vote (a trial vote before the node increases its term), false for a real vote
/// - `why`: the reason for the event
/// - `span`: a range of consecutive entries, with the text of the first and the last
///
/// In a [brief](Event::brief) event, `checksum` and `disk` are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// START `node_1 of 3, election timeout 6-10 s, heartbeat every 2 s`, followed by these optional parts:
    ///
    /// - `, new disk 9f3a01c2d4e5f607`: the disk was just created
    /// - `, snapshot through 4@2`
    /// - `, log through 5@2 sum=1f3c09aa`, or `, empty log` for an existing disk without entries
    /// - `, disk 9f3a01c2d4e5f607`: an existing disk (saved output of the first two releases lacks this part)
    ///
    /// `marks off, ` before the timers says that this line and the following ones are [brief](Event::brief).
    Start {
        size: u64,
        settings: StartSettings,
        new_disk: bool,
        snapshot: EntryId,
        last: EntryId,
        checksum: Option<u32>,
        disk: Option<DiskId>,
        marks_off: bool,
    },
    /// STATE `follower -> pre-candidate: no heartbeat for 7.411 s` (the new role is [`Event::role`])
    State { from: Role, why: Reason },
    /// TERM `t1 -> t3: node_2 is at t3` (the new term is [`Event::term`])
    Term { from: Term, why: Reason },
    /// VOTE `voted for node_1 (itself): 1 of 3` (not logged for a pre-vote)
    VotedForItself { votes: usize, size: u64 },
    /// VOTE `granted to node_1`; pre-vote: `pre-vote granted to node_1 for t1`
    VoteGranted { pre_vote: bool, to: NodeId, term: Term },
    /// VOTE, at the voter: `denied to node_1: already voted for node_3`; `pre-vote denied to node_1: …`
    VoteDenied { pre_vote: bool, to: NodeId, why: Reason },
    /// VOTE `received from node_2: 2 of 3`; `pre-vote received from node_2: 2 of 3`
    VoteReceived { pre_vote: bool, from: NodeId, votes: usize, size: u64 },
    /// VOTE, at the candidate: `refused by node_2: 1 of 3 so far`; `pre-vote refused by node_2: 1 of 3 so far`
    DenialReceived { pre_vote: bool, by: NodeId, votes: usize, size: u64 },
    /// VOTE `pre-vote asked again: no majority for 1.204 s` (the node starts another round of pre-votes)
    PreVoteRetried { why: Reason },
    /// HEARTBEAT `sent to node_2, node_3`
    HeartbeatSent { to: Vec<NodeId> },
    /// HEARTBEAT `received from leader node_1`
    HeartbeatReceived { from: NodeId },
    /// APPEND `1@1 no-op: opens term 1` · `2@1 "SET 5" from client` · `2@1 "SET 5" from leader node_1`
    ///
    /// - a long string: `2@1 "how it starts"… 65536 bytes sum=1f3c09aa from client`
    /// - several entries: `102@3..165@3 64 entries "first" … "last" sum=1f3c09aa from client`
    Append { span: Span, source: Source },
    /// REPLICATED `2@1 on node_2: 2 of 3` · `102@3..165@3 on node_2: 2 of 3` (the `copies` that the leader knows of)
    Replicated { first: EntryId, last: EntryId, on: NodeId, copies: usize, size: u64 },
    /// COMMIT `2@1 "SET 5"` · `1@1 no-op` · several entries as in APPEND
    Commit { span: Span },
    /// TRUNCATE `5@2..7@2: leader node_1 has 5@3 there` · `5@2: …`
    Truncate { first: EntryId, last: EntryId, why: Reason },
    /// PEER `node_2 connected: 10.0.0.3:1234, disk 9f3a01c2d4e5f607` · `node_2 lost: closed by it` ·
    /// `node_2 offline: 10.0.0.3:1234: connection refused` (the peer's disk is shown only if this node accepts it)
    Peer { peer: NodeId, state: PeerState, why: Reason, disk: Option<DiskId> },
    /// PEER `no majority (1 of 3): cannot commit` (`connected` counts the leader and its connected peers)
    NoMajority { connected: usize, size: u64 },
    /// CLIENT, free text: a response to a client other than "ok"
    Client { text: String },
    /// PEER `node_3 readmitted by 12@4 with disk 9f3a01c2d4e5f607: its votes count from t5 on`
    ///
    /// The peer had lost its data. The entry `by` lets it vote again, with its new disk.
    Readmitted { peer: NodeId, by: EntryId, disk: Option<DiskId> },
    /// SNAPSHOT `made through 100@3 sum=1f3c09aa: 2345 bytes, 96 entries leave the log`
    Compacted { last: EntryId, checksum: Option<u32>, bytes: u64, entries: u64 },
    /// SNAPSHOT `installed through 100@3 sum=1f3c09aa from leader node_1: 2345 bytes`
    Installed { last: EntryId, checksum: Option<u32>, bytes: u64, from: NodeId },
    /// SNAPSHOT, free text
    Snapshot { text: String },
    /// FAULT, free text
    Fault { text: String },
    /// DISK, free text: a repair of the data directory, or a slow disk
    Disk { text: String },
    /// ERROR, free text: the problem, its location, and how to fix it
    Error { text: String },
}

impl EventKind {
    /// Returns whether this is a heartbeat. Heartbeats are frequent and carry little information.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, EventKind::HeartbeatSent { .. } | EventKind::HeartbeatReceived { .. })
    }
}
