//! What goes into the algorithm and what comes out of it, as data.

use std::collections::VecDeque;
use std::time::Duration;

use super::log::Log;
use crate::event::{Event, PeerState, Reason};
use crate::types::message::{Message, SendChunk, StoreChunk};
use crate::types::{Command, Entry, EntryId, Hello, Identity, Index, NodeId, Record, SnapshotMeta, Term, Token};

/// Something that happened outside. [`Raft::step`](super::Raft::step) takes a batch of these. It looks at timers last,
/// whatever their place in the batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A message from the process that said this hello on its connection.
    Message { from: Hello, message: Message },
    /// Bytes of a message of `from`, which leads `term`, are arriving; it is not whole yet. A slow leader is not a dead
    /// one. The reader of the connection limits the time of one message.
    Arriving { from: Hello, term: Term },
    /// A client wants this in the log.
    Propose { token: Token, command: Command },
    /// A client wants to read what is committed by now: linearizable (thesis §6.4).
    Read { token: Token },
    /// A client wants the node trusted again, with the disk that it has now.
    Readmit { token: Token, node: NodeId },
    /// Everything up to this batch of records is on disk.
    Persisted { batch: u64 },
    /// This node has opened a connection, and the peer has answered with this hello, which names the peer's disk. (A
    /// new leader names all disks that it knows, and as a follower it may never have had a message of another
    /// follower.)
    Hello { hello: Hello },
    /// A connection that the peer had opened has ended.
    HungUp { peer: NodeId },
    /// The connection to the peer was made, has ended, or cannot be made. The last is reported once for each absence of
    /// the peer. `why`: to which address, or the reason.
    Peer { peer: NodeId, state: PeerState, why: Reason },
    /// A snapshot of what this node has committed is on its disk, in place of the log through `last`.
    SnapshotMade { meta: SnapshotMeta },
    /// The first `through` bytes of a leader's snapshot are stored (see [`Effect::StoreChunk`]).
    ChunkStored { meta: SnapshotMeta, through: u64 },
    /// A leader's snapshot is stored whole, synced, and verified; `identity` is what it says of cluster and disks. It
    /// can be installed if it `goes_on` from what this node has applied. (It always does, unless nodes were started
    /// from old copies of their data.)
    SnapshotStored { meta: SnapshotMeta, identity: Identity, goes_on: bool },
    /// A leader's snapshot is thrown away: it is damaged, a piece does not follow the last one, or there is no room.
    SnapshotBroken { meta: SnapshotMeta, why: String },
    /// The last step left committed entries to apply.
    GoOn,
    /// The heartbeat timer ticked.
    HeartbeatDue,
    /// The election timer's deadline has passed.
    ElectionTimeout,
}

/// The arguments of an AppendEntries RPC (Figure 2), without term and leaderId.
pub(super) struct AppendEntries {
    /// prevLogIndex and prevLogTerm.
    pub prev: EntryId,
    pub entries: Vec<Entry>,
    pub leader_commit: Index,
    /// Extension (`reads.rs`): the reply repeats this number.
    pub round: u64,
    /// Extension (`divergence.rs`): the checksum of the leader's log up to `prev`.
    pub checksum: Option<u32>,
}

impl AppendEntries {
    pub fn last_index(&self) -> Index {
        self.prev.index + self.entries.len() as Index
    }
}

/// The algorithm's own answer to a client's request; the store gives the other answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Another node leads.
    Redirect { leader: NodeId },
    /// No leader is known; an election may be on its way.
    NoLeader,
    /// Too much already waits to be committed. The command was not taken.
    Busy,
    /// This node lost leadership while the entry waited: it may still be committed, or never.
    Unknown { id: EntryId },
    /// The node is already trusted, or has not connected: there is nothing to do.
    NotRefused { node: NodeId },
    /// The node cannot be readmitted, and why.
    CannotReadmit { why: String },
}

impl Refusal {
    /// Could a node that knows this leader give this refusal?
    pub fn agrees_with(&self, leader: Option<NodeId>) -> bool {
        match self {
            Refusal::Redirect { leader: target } => leader == Some(*target),
            Refusal::NoLeader => leader.is_none(),
            _ => true,
        }
    }
}

/// An entry to apply to the state machine, and the request that waits for its result if it came through this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    pub entry: Entry,
    pub token: Option<Token>,
}

/// Draw a duration uniformly from `min..=max`, and wake the node with [`Input::ElectionTimeout`] after it. This
/// replaces the last deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionTimer {
    pub min: Duration,
    pub max: Duration,
}

/// What the heartbeat timer must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatTimer {
    /// Tick every interval, counted from now.
    Start,
    Stop,
}

/// Records to be written in one write and synced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// Batches are numbered from 1 after each start of the node.
    pub number: u64,
    /// Never empty. If the first is a [`Record::Base`], the records begin a new file.
    pub records: Vec<Record>,
    /// The snapshot that is written with them and replaces all that was on disk.
    pub installs: Option<SnapshotMeta>,
}

/// One thing that the outside must do once the batch of a step is on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The content of the snapshot that the batch installed replaces the state machine.
    Install(SnapshotMeta),
    /// Entries that left the log for a snapshot, perhaps very many. Free them where no thread waits for it.
    Free(VecDeque<Entry>),
    Send(NodeId, Message),
    /// Read this piece from the snapshot's file and send it.
    SendChunk(SendChunk),
    StoreChunk(StoreChunk),
    /// A follower got this whole snapshot and did not take it. Verify the file; if it is damaged, write the state
    /// machine to a new one.
    CheckSnapshot(SnapshotMeta),
    Log(Event),
    Refuse(Token, Refusal),
    /// Apply the entry to the state machine, and answer its request.
    Apply(Committed),
    /// Answer the read: all that it must see is applied.
    Serve(Token),
    Election(ElectionTimer),
    Heartbeat(HeartbeatTimer),
    /// Step again with this input, alone or with others. This comes after all other effects. Take [`Input::Persisted`]
    /// at once, but [`Input::GoOn`] only after the inputs that wait already, so that messages and timers have their
    /// turn.
    Step(Input),
}

/// What a step asks the node to do. Only this order is possible:
///
/// 1. [`Ready::begin`] gives the messages that may overtake the disk: a leader's AppendEntries
///    (thesis §10.2.1). Send them.
/// 2. [`Unsynced::batch`] is what to write. Write it and sync it. If that fails the node ends: nothing
///    that follows may happen.
/// 3. [`Unsynced::synced`] gives all the rest, in its order. A crash between any two of these is harmless.
///
/// The types enforce this order of calls: a vote is out of reach until `synced` is called. They cannot prove that the
/// caller has really synced; `node/raft_loop/mod.rs` is the only place where a real node calls it.
///
/// ```compile_fail,E0616
/// # use raft_lab::raft::ready::Ready;
/// fn too_early(ready: Ready) {
///     let (_overtaking, unsynced) = ready.begin();
///     for (to, reply) in unsynced.rest.messages {}
/// }
/// ```
#[must_use]
#[derive(Debug)]
pub struct Ready {
    early_messages: Vec<(NodeId, Message)>,
    unsynced: Unsynced,
}

/// The part of a step that must wait until its batch is on disk.
#[must_use]
#[derive(Debug)]
pub struct Unsynced {
    batch: Option<Batch>,
    output: StepOutput,
}

impl Ready {
    /// What may be sent at once, and what may not.
    pub fn begin(self) -> (Vec<(NodeId, Message)>, Unsynced) {
        (self.early_messages, self.unsynced)
    }

    /// What the step logs.
    pub(crate) fn events(&mut self) -> &mut Vec<Event> {
        &mut self.unsynced.output.events
    }
}

impl Unsynced {
    /// What to write and sync first, if anything.
    pub fn batch(&self) -> Option<&Batch> {
        self.batch.as_ref()
    }

    /// The batch is on disk, or there is none: this may follow, in this order.
    pub fn synced(self) -> impl Iterator<Item = Effect> {
        let Unsynced { batch, output: rest } = self;
        let installs = batch.as_ref().and_then(|batch| batch.installs);
        let persisted = batch.map(|batch| Input::Persisted { batch: batch.number });
        // Events come before answers: an answer may log a CLIENT line, which must follow the events that led to the
        // answer.
        (installs.into_iter().map(Effect::Install))
            .chain(Some(rest.compacted).filter(|compacted| !compacted.is_empty()).map(Effect::Free))
            .chain(rest.messages.into_iter().map(|(to, message)| Effect::Send(to, message)))
            .chain(rest.send_chunks.into_iter().map(Effect::SendChunk))
            .chain(rest.store_chunk.map(Effect::StoreChunk))
            .chain(rest.check_snapshot.map(Effect::CheckSnapshot))
            .chain(rest.events.into_iter().map(Effect::Log))
            .chain(rest.refusals.into_iter().map(|(token, refusal)| Effect::Refuse(token, refusal)))
            .chain(rest.committed.into_iter().map(Effect::Apply))
            .chain(rest.reads.into_iter().map(Effect::Serve))
            .chain(rest.election_timer.map(Effect::Election))
            .chain(rest.heartbeat_timer.map(Effect::Heartbeat))
            .chain(persisted.map(Effect::Step))
            .chain(rest.has_more_to_apply.then_some(Effect::Step(Input::GoOn)))
    }
}

/// What a step gathers while it works.
#[derive(Clone, Debug, Default)]
pub(super) struct StepOutput {
    /// These may leave before the records are on disk, if all of the records are entries.
    pub(super) early_messages: Vec<(NodeId, Message)>,
    pub(super) records: Vec<Record>,
    /// The leader's snapshot that this step installs.
    pub(super) installed: Option<SnapshotMeta>,
    pub(super) compacted: VecDeque<Entry>,
    pub(super) messages: Vec<(NodeId, Message)>,
    pub(super) send_chunks: Vec<SendChunk>,
    pub(super) store_chunk: Option<StoreChunk>,
    pub(super) check_snapshot: Option<SnapshotMeta>,
    pub(super) committed: Vec<Committed>,
    /// More entries are committed than this step hands out.
    pub(super) has_more_to_apply: bool,
    pub(super) reads: Vec<Token>,
    pub(super) refusals: Vec<(Token, Refusal)>,
    pub(super) events: Vec<Event>,
    pub(super) election_timer: Option<ElectionTimer>,
    pub(super) heartbeat_timer: Option<HeartbeatTimer>,
}

impl StepOutput {
    /// Closes the step, and numbers its batch if there are records.
    pub(super) fn into_ready(mut self, log: &mut Log) -> Ready {
        let records = std::mem::take(&mut self.records);
        let batch = (!records.is_empty()).then(|| {
            let number = log.start_batch(&records);
            Batch { number, records, installs: self.installed }
        });
        if log.has_unsynced_metadata() {
            self.messages.append(&mut self.early_messages);
        }
        Ready { early_messages: std::mem::take(&mut self.early_messages), unsynced: Unsynced { batch, output: self } }
    }
}

/// For the simulation's judge, which looks at a finished step, and for the bug that it plants in the driver.
#[cfg(test)]
#[cfg(feature = "client")]
impl Ready {
    /// Does it change what is on disk?
    pub(crate) fn writes(&self) -> bool {
        self.unsynced.batch.is_some()
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = &(NodeId, Message)> {
        self.early_messages.iter().chain(&self.unsynced.output.messages)
    }

    pub(crate) fn messages_mut(&mut self) -> impl Iterator<Item = &mut (NodeId, Message)> {
        self.unsynced.output.messages.iter_mut()
    }
}

#[cfg(test)]
#[cfg(feature = "client")]
impl Unsynced {
    /// The messages, before the disk has what they promise: a bug that the simulation plants.
    pub(crate) fn take_messages_before_sync(&mut self) -> Vec<(NodeId, Message)> {
        std::mem::take(&mut self.output.messages)
    }
}
