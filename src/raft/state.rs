//! The state of a node (Figure 2), and the only ways to change its term, its vote, its commit index and its role.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::leader::Leader;
use super::log::Log;
use super::progress::Progress;
use super::ready::{ElectionTimer, HeartbeatTimer, Ready, Refusal, StepOutput};
use super::rules::Rules;
use crate::event::repeats::Complaints;
use crate::event::{Fact, PeerState, Reason, StartSettings};
use crate::policy::{BURST_APPENDS, Burst, COMMIT_DELAY, Window};
use crate::trust::Trust;
use crate::types::message::{Body, Message};
use crate::types::{Disk, DiskId, EntryId, Hello, Index, NodeId, Persistent, Record, Role, SnapshotMeta, Term};

/// One node's part of the algorithm.
#[derive(Clone, Debug)]
pub struct Raft {
    // Figure 2: persistent state on all servers, "updated on stable storage before responding to RPCs". Every change
    // adds a record to `ready`, and the raft loop syncs those records before it sends the replies.
    /// The latest term that this node has seen: 0 on first boot, and increases monotonically.
    current_term: Term,
    /// The candidate that received this node's vote in the current term.
    voted_for: Option<NodeId>,
    /// The entries, each with a command and its term. The first index is 1.
    pub(super) log: Log,

    // Figure 2: volatile state on all servers. Both start at 0, or at the end of the snapshot, and never decrease.
    /// The highest index known to be committed.
    commit_index: Index,
    /// The highest index that was returned to the caller, which applies it before the next step.
    pub(super) last_applied: Index,

    // Figure 2: volatile state on leaders, "reinitialized after election".
    /// The role. A leader has a [`Progress`] for each follower, with its `next_index` and `match_index`.
    pub(super) state: State,

    // The other fields are not in Figure 2.
    pub(super) config: Config,
    /// The time of the current step.
    pub(super) now: Duration,
    /// The results of the current step so far.
    pub(super) ready: StepOutput,
    /// Limits how much one step sends and applies.
    pub(super) window: Window,
    /// The last known state of each peer's connection. A peer that is not in the map counts as reachable.
    pub(super) links: BTreeMap<NodeId, PeerState>,
    /// When this node last heard from a leader, stepped down as leader, or started.
    pub(super) last_contact: Duration,
    /// The highest commit index received from a leader.
    pub(super) leader_commit: Index,
    pub(super) output: LogOutput,

    // Snapshots (§7).
    /// The snapshot that replaces the log up to its base.
    pub(super) snapshot: Option<SnapshotMeta>,
    pub(super) incoming_snapshot: Option<IncomingSnapshot>,
    /// The last snapshot from a leader that this node discarded. Discarding it again is not logged.
    pub(super) discarded_snapshot: Option<SnapshotMeta>,

    // Extensions.
    pub(super) trust: Trust,
    pub(super) saved_commit: SavedCommit,
    /// A leader's log has diverged from this one at or before this index (`divergence.rs`).
    pub(super) diverged_at: Option<Index>,
    /// Detects a high rate of client appends (`commit_delay.rs`).
    pub(super) append_rate: Burst,
}

/// State that only the log lines need (`report.rs`). No decision depends on it.
#[derive(Clone, Debug, Default)]
pub struct LogOutput {
    /// The first client entry of this step that has no APPEND line yet.
    pub first_unlogged_append: Option<Index>,
    /// The last entry that has a COMMIT line.
    pub logged_commit: Index,
    /// When the election timer will fire. A voter logs how much time it had left.
    pub election_deadline: Option<Duration>,
    pub repeated_errors: Complaints,
}

/// What a node knows from its start and never changes.
#[derive(Clone, Debug)]
pub struct Config {
    pub id: NodeId,
    /// The cluster is `node_1` … `node_<size>`.
    pub size: u64,
    /// The identity of this node's data directory.
    pub disk: DiskId,
    pub new_disk: bool,
    /// Pre-vote (thesis §9.6) and check-quorum (thesis §6.2) together. Without them this is the paper's plain protocol.
    /// One of the two alone livelocks in partial partitions.
    pub pre_vote: bool,
    /// The election timeout is drawn uniformly from this range (§5.2).
    pub election_timeout: (Duration, Duration),
    pub heartbeat_interval: Duration,
    /// The settings as the START line shows them.
    pub settings: StartSettings,
    /// [`Paper`](super::rules::Paper); the simulation replaces a rule to plant a bug.
    pub rules: &'static dyn Rules,
}

/// A role and the data that only this role has: a follower cannot touch a `next_index`.
#[derive(Clone, Debug)]
pub enum State {
    Follower { leader: Option<NodeId> },
    PreCandidate(Tally),
    Candidate(Tally),
    Leader(Leader),
}

/// The answers of one round of votes. Each round has its own tally. A pre-vote does not count in an election, nor does
/// an answer of an older term. But a pre-vote that comes late counts in the next round of its term: pre-votes carry no
/// number of their round, and at worst there is one election too many.
#[derive(Clone, Debug)]
pub struct Tally {
    /// Has each node granted its vote?
    pub ballots: BTreeMap<NodeId, bool>,
    pub started_at: Duration,
}

impl Tally {
    /// A round begins with the candidate's own vote alone.
    pub fn new(candidate: NodeId, started_at: Duration) -> Tally {
        Tally { ballots: BTreeMap::from([(candidate, true)]), started_at }
    }

    /// Records a reply. Returns false if it is a duplicate.
    pub fn record(&mut self, voter: NodeId, granted: bool) -> bool {
        self.ballots.insert(voter, granted) != Some(granted)
    }

    pub fn votes(&self) -> usize {
        self.ballots.values().filter(|granted| **granted).count()
    }
}

impl State {
    pub fn role(&self) -> Role {
        match self {
            State::Follower { .. } => Role::Follower,
            State::PreCandidate(_) => Role::PreCandidate,
            State::Candidate(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// What a leader knows of this follower.
    pub fn progress(&mut self, follower: NodeId) -> Option<&mut Progress> {
        match self {
            State::Leader(leader) => leader.progress.get_mut(&follower),
            _ => None,
        }
    }
}

/// A leader's snapshot of which this follower has only a part.
#[derive(Clone, Debug)]
pub struct IncomingSnapshot {
    pub meta: SnapshotMeta,
    /// How many bytes are stored.
    pub stored_bytes: u64,
    /// Where the piece ends that is being stored now, in bytes; `None`: none is. The node takes one piece at a time.
    pub pending_chunk_end: Option<u64>,
}

/// What the file `committed` says about the log (`saved_commit.rs`).
#[derive(Clone, Debug)]
pub enum SavedCommit {
    /// There is no usable file, and the node has not caught up with a leader yet.
    Unknown,
    /// The log is committed through this index. This is not the commit index, but no leader may contradict it.
    Through(Index),
    Missing(MissingEntry),
}

/// An entry that the file `committed` names, and that the log lacks (`missing_entry.rs`).
#[derive(Clone, Debug)]
pub struct MissingEntry {
    pub id: EntryId,
    /// The checksum of the log through it.
    pub checksum: u32,
    /// The peers whose last vote request has shown that they do not have it either.
    pub peers_without: BTreeSet<NodeId>,
    pub is_logged: bool,
}

/// Bugs that no rule can hold: the simulation plants them around a step.
#[cfg(test)]
#[cfg(feature = "client")]
#[path = "../../tests/simulation/planted.rs"]
mod planted;

/// The part of the state that decides what a node does next: the search through all stories compares nodes by it.
#[cfg(test)]
#[cfg(feature = "client")]
#[path = "../../tests/search/likeness.rs"]
mod likeness;

impl Raft {
    /// A node starts as a follower (§5.2), with what its disk held. `snapshot` replaces the log through its base; the
    /// state machine holds its content already. The [`Ready`] logs the start and sets the first timer.
    pub fn new(
        config: Config,
        mut persistent: Persistent,
        snapshot: Option<SnapshotMeta>,
        now: Duration,
    ) -> (Raft, Ready) {
        let base = persistent.base;
        assert_eq!(snapshot.map_or(EntryId::ZERO, |meta| meta.last), base, "the log begins where the snapshot ends");
        let disk = Disk { id: config.disk, since: EntryId::ZERO };
        let hello = Hello { node: config.id, size: config.size, cluster: None, disk };
        let mut raft = Raft {
            now,
            current_term: persistent.current_term,
            voted_for: persistent.voted_for,
            log: Log::recover(&mut persistent),
            commit_index: base.index,
            leader_commit: base.index,
            last_applied: base.index,
            output: LogOutput { logged_commit: base.index, ..LogOutput::default() },
            snapshot,
            incoming_snapshot: None,
            discarded_snapshot: None,
            state: State::Follower { leader: None },
            saved_commit: SavedCommit::Unknown,
            diverged_at: None,
            last_contact: now,
            trust: Trust::new(hello, persistent.identity, config.rules),
            links: BTreeMap::new(),
            append_rate: Burst::new(BURST_APPENDS, COMMIT_DELAY),
            window: Window::default(),
            ready: StepOutput::default(),
            config,
        };
        let last = raft.log.last();
        let sum = raft.log.sum(last.index);
        let Config { size, new_disk, disk, .. } = raft.config;
        let settings = raft.config.settings.clone();
        raft.report(Fact::Start { size, settings, new_disk, snapshot: base, last, sum, disk: Some(disk) });
        raft.reset_election_timer();
        let ready = std::mem::take(&mut raft.ready).into_ready(&mut raft.log);
        (raft, ready)
    }

    pub fn current_term(&self) -> Term {
        self.current_term
    }

    pub fn voted_for(&self) -> Option<NodeId> {
        self.voted_for
    }

    pub fn commit_index(&self) -> Index {
        self.commit_index
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The leader of the current term, if it is known.
    pub fn leader(&self) -> Option<NodeId> {
        match self.state {
            State::Follower { leader } => leader,
            State::Leader(_) => Some(self.config.id),
            State::PreCandidate(_) | State::Candidate(_) => None,
        }
    }

    pub fn role(&self) -> Role {
        self.state.role()
    }

    /// Changes how much one step may send and apply.
    pub fn set_window(&mut self, window: Window) {
        self.window = window;
    }

    /// Says when the election timer will fire; `None`: it does not run. A voter logs how much time it had left.
    pub fn set_election_deadline(&mut self, deadline: Option<Duration>) {
        self.output.election_deadline = deadline;
    }

    /// What is committed stays committed (Figure 2: the commit index increases monotonically).
    pub(super) fn set_commit_index(&mut self, index: Index) {
        let last = self.log.last().index;
        assert!(self.commit_index <= index && index <= last, "{} -> {index} of {last}", self.commit_index);
        self.commit_index = index;
    }

    /// Changes term and vote: in memory and on disk, in one record.
    pub(super) fn set_term_and_vote(&mut self, term: Term, voted_for: Option<NodeId>) {
        let is_first_vote = term == self.current_term && self.voted_for.is_none() && voted_for.is_some();
        assert!(term > self.current_term || is_first_vote, "{voted_for:?} in t{term} after {:?}", self.voted_for);
        self.current_term = term;
        self.voted_for = voted_for;
        self.ready.records.push(Record::Vote { term, voted_for });
        // Messages of the older term are dropped.
        self.ready.messages.retain(|(_, message)| message.term == term);
    }

    /// Every change to follower passes here. The term stays, and so does the vote: it is for the whole term (§5.2).
    pub(super) fn become_follower(&mut self, leader: Option<NodeId>, why: Reason) {
        self.report_appended();
        let from = self.role();
        let old_state = std::mem::replace(&mut self.state, State::Follower { leader });
        if let State::Leader(leader) = old_state {
            let unknown = |index| Refusal::Unknown { id: self.log.id(index).unwrap_or_default() };
            self.ready.refusals.extend(leader.pending_writes.into_iter().map(|(index, token)| (token, unknown(index))));
            // A read changes nothing, so its client may ask again.
            self.ready.refusals.extend(leader.pending_reads.into_iter().map(|(_, token)| (token, Refusal::NoLeader)));
            self.ready.heartbeat_timer = Some(HeartbeatTimer::Stop);
            self.last_contact = self.now;
            self.reset_election_timer();
        }
        if from != Role::Follower {
            self.report(Fact::State { from, why });
        }
    }

    /// Every other change of role passes here. A pre-candidate that starts another round keeps its role: that is logged
    /// as asking again.
    pub(super) fn change_role(&mut self, state: State, why: Reason) {
        let from = self.role();
        self.state = state;
        let is_retry = from == Role::PreCandidate && self.role() == from;
        self.report(if is_retry { Fact::AskedAgain { why } } else { Fact::State { from, why } });
    }

    /// Restarts the election timer with a new timeout. This gives only the range: `RaftTimers::set_election` in
    /// `node/raft_loop/timers.rs` draws the timeout from it.
    pub(super) fn reset_election_timer(&mut self) {
        let (min, max) = self.config.election_timeout;
        self.ready.election_timer = Some(ElectionTimer { min, max });
    }

    pub(super) fn send(&mut self, to: NodeId, body: Body) {
        self.ready.messages.push((to, Message { term: self.current_term, body }));
    }

    pub(super) fn peers(&self) -> Vec<NodeId> {
        (1..=self.config.size).map(NodeId).filter(|id| *id != self.config.id).collect()
    }
}
