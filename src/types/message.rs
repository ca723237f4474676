//! The messages between nodes: the RPCs of Figure 2 and Figure 13 of the Raft paper, and a few extensions.
//!
//! A request and its reply are separate one-way messages, so a reply repeats the parts of the request that its receiver
//! needs. The paper's `candidateId` and `leaderId` are not fields: the sender is known from the connection.
//!
//! Some extensions deal with lost data, which a new [`DiskId`] reveals (`trust/mod.rs`).
//!
//! An [`EntryId`] is the index and the term of an entry, so it stands for two of the paper's arguments.

use std::sync::Arc;

use super::command::Entry;
use super::ids::{DiskId, EntryId, Index, NodeId, Term};
use super::record::SnapshotMeta;

/// The maximum number of entries in one AppendEntries. The decoder rejects more.
pub const MAX_APPEND_ENTRIES: usize = 512;
/// The maximum encoded size of the entries in one AppendEntries. A single entry always fits: its text has at most
/// 64 KiB, and escaping turns one byte into at most six.
pub const MAX_APPEND_BYTES: usize = 512 * 1024;
/// The maximum size of the snapshot chunk in one InstallSnapshot. Encoding at most doubles it, because the strings in a
/// snapshot are already escaped.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// A message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's current term: the `term` argument or result of every RPC. The receiver checks it in one place,
    /// before it handles the body (§5.1).
    pub term: Term,
    /// The remaining arguments or results.
    pub body: Body,
}

/// The arguments or results of an RPC, except for the term, which is [`Message::term`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Extension (thesis §9.6): asks whether the receiver would vote for the sender in the next term. The fields are
    /// those of [`Body::RequestVote`]. A pre-vote increments no term and records no vote. It carries the sender's
    /// current term, which a receiver with an older term adopts, as with any message.
    PreVote { last: EntryId, voter_disk: Option<DiskId> },
    /// Extension (thesis §9.6): the reply to [`Body::PreVote`]. `granted` corresponds to `voteGranted`.
    PreVoteReply { granted: bool },
    /// RequestVote arguments (Figure 2, §5.2).
    ///
    /// - `last`: `lastLogIndex` and `lastLogTerm`.
    /// - `voter_disk` (extension): if the sender knows that the receiver was readmitted, the receiver's new disk id. A
    ///   matching id allows the receiver to vote again, even if it does not have the readmit entry yet.
    RequestVote { last: EntryId, voter_disk: Option<DiskId> },
    /// RequestVote results (Figure 2). `granted` is `voteGranted`.
    RequestVoteReply { granted: bool },
    /// AppendEntries arguments (Figure 2, §5.3).
    ///
    /// - `prev`: `prevLogIndex` and `prevLogTerm`. Extension: if a follower's snapshot ends at index 9, but the
    ///   leader's log ends earlier, the leader sends index 9 with term 0, which means "I have no entry there".
    /// - `commit`: `leaderCommit`.
    /// - `entries`: `entries[]`.
    /// - `heartbeat` (extension): set if the heartbeat timer triggered the message, so that the receiver can log it.
    /// - `round` (extension, thesis §6.4): a counter that the reply echoes. Before it serves a read, the leader needs
    ///   replies to messages that it sent after the read arrived, and it recognizes them by their round.
    /// - `checksum` (extension): the checksum of the leader's log up to and including `prev`. A peer may omit it.
    AppendEntries {
        prev: EntryId,
        commit: Index,
        heartbeat: bool,
        round: u64,
        entries: Vec<Entry>,
        checksum: Option<u32>,
    },
    /// AppendEntries results with `success` = true (Figure 2).
    ///
    /// - `index` (extension): the follower's log matches the leader's up to and including this index, and is synced to
    ///   disk. The leader uses it for `matchIndex`.
    /// - `round` (extension): echoed from the request.
    Matched { index: Index, round: u64 },
    /// AppendEntries results with `success` = false (Figure 2): the follower lacks the entry `prev`, or has replaced it
    /// with a snapshot.
    ///
    /// - `prev`, `round` (extensions): echoed from the request.
    /// - `conflict` (the optimization at the end of §5.3): a hint for the leader's `nextIndex`.
    Rejected { prev: EntryId, conflict: Conflict, round: u64 },
    /// InstallSnapshot arguments (Figure 13, §7).
    ///
    /// - `meta`: `lastIncludedIndex` and `lastIncludedTerm`, and as extensions the snapshot's size and checksums.
    /// - `offset`: `offset`, in bytes.
    /// - `data`: `data[]`, a chunk of the snapshot's text. There is no `done`: the last chunk ends at `meta.bytes`.
    InstallSnapshot { meta: SnapshotMeta, offset: u64, data: Arc<str> },
    /// InstallSnapshot results: how much of the snapshot the follower has taken in. Figure 13 has only the term, so all
    /// fields are extensions.
    ///
    /// - `last`, `crc`: the snapshot's last entry and CRC-32, which identify it.
    /// - `stored_bytes`: how many bytes of the snapshot the follower has stored so far.
    InstallSnapshotReply { last: EntryId, crc: u32, stored_bytes: u64 },
    /// Extension: a keep-alive from a follower that is still receiving a long message from its leader.
    Receiving,
    /// The reply to an AppendEntries or InstallSnapshot whose `term` < `currentTerm` (step 1 in Figure 2 and
    /// Figure 13). Unlike `Rejected`, it echoes nothing. By the time it arrives, the stale leader may have been elected
    /// again in the new term, and would mistake an echo of its old request for the reply to a current one.
    TermIsOver,
    /// Extension: tells a node that the sender refuses it. `disk` is the disk id that the sender expects the node to
    /// have, and shows the node the reason:
    ///
    /// - If the node has another disk id, it has lost its data. The sender ignores all its messages.
    /// - If the node has this disk id, it is a leader whose log conflicts with the sender's committed entries. The
    ///   sender accepts no entries from it.
    Refused { disk: DiskId },
}

/// Describes how a follower's log differs from the leader's at `prev`, so that the leader can back up `nextIndex` by
/// more than one entry at a time (end of §5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// The follower's entry at that index has a different term. The value is the follower's first entry of that term.
    Term(EntryId),
    /// The follower has no entry at `prev`. The value is the index of the next entry that it asks for:
    ///
    /// - At or before `prev`: the follower's log is too short, and this is its first missing index.
    /// - After `prev` (extension): the follower has compacted `prev`, and this is the first index after its snapshot.
    ResumeAt(Index),
}

impl Conflict {
    /// Returns the index at which the follower asks the leader to continue. The logs may also differ before it.
    pub fn index(self) -> Index {
        match self {
            Conflict::Term(first) => first.index,
            Conflict::ResumeAt(index) => index,
        }
    }
}

/// Classifies a message as a request, a reply or a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A request from the leader of the term to a follower: AppendEntries or InstallSnapshot.
    FromLeader,
    /// A request for a vote or pre-vote. `last` is the candidate's last log entry.
    FromCandidate { last: EntryId },
    /// A reply to a request, or the keep-alive [`Body::Receiving`].
    Answer,
    /// A notification, which needs no reply.
    Notice,
}

impl Body {
    /// Returns the second form of [`Body::Refused`], which tells a leader that its log conflicts with the sender's.
    pub(crate) fn conflicting_log(leader_disk: DiskId) -> Body {
        Body::Refused { disk: leader_disk }
    }

    pub fn kind(&self) -> Kind {
        use Body::*;
        match *self {
            AppendEntries { .. } | InstallSnapshot { .. } => Kind::FromLeader,
            PreVote { last, .. } | RequestVote { last, .. } => Kind::FromCandidate { last },
            PreVoteReply { .. } | RequestVoteReply { .. } | Matched { .. } | Rejected { .. } => Kind::Answer,
            InstallSnapshotReply { .. } | Receiving | TermIsOver => Kind::Answer,
            Refused { .. } => Kind::Notice,
        }
    }
}

impl Message {
    /// Returns a lower bound on the term of the sender's last entry, judging by this message alone.
    pub fn proven_log_term(&self) -> Term {
        match self.body.kind() {
            // A leader starts its term by appending an entry.
            Kind::FromLeader => self.term,
            Kind::FromCandidate { last } => last.term,
            // These prove nothing about the sender's log.
            Kind::Answer | Kind::Notice => 0,
        }
    }

    /// Returns the approximate size of the message in memory, in bytes.
    pub fn memory_size(&self) -> usize {
        let payload_bytes = match &self.body {
            Body::AppendEntries { entries, .. } => entries.iter().map(|entry| entry.command.memory_size()).sum(),
            Body::InstallSnapshot { data, .. } => data.len(),
            _ => 0,
        };
        size_of::<Message>() + payload_bytes
    }

    /// Returns a copy without the log checksum of an AppendEntries.
    pub fn without_checksum(&self) -> Message {
        let mut message = self.clone();
        if let Body::AppendEntries { checksum, .. } = &mut message.body {
            *checksum = None;
        }
        message
    }
}

/// The algorithm's instruction to send a snapshot chunk to a follower. The algorithm does no I/O, so its caller reads
/// at most `bytes` bytes at `offset`, cuts them at a character boundary, and sends an InstallSnapshot for `term`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendChunk {
    pub to: NodeId,
    pub term: Term,
    pub meta: SnapshotMeta,
    pub offset: u64,
    pub bytes: usize,
}

/// The algorithm's instruction to store a snapshot chunk received from the leader (Figure 13, steps 2 and 3).
///
/// The caller appends `data` to the part of the snapshot that is already stored, or starts a new snapshot if `offset`
/// is 0. It then passes `Input::ChunkStored` to the algorithm, or after the last chunk `Input::SnapshotStored` or
/// `Input::SnapshotDiscarded`. It may do all this asynchronously.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreChunk {
    pub meta: SnapshotMeta,
    pub offset: u64,
    pub data: Arc<str>,
}
