//! The state of a node (Figure 2), and the only methods that change its term, vote, commit index and role.
//!
//! A step does no I/O. It collects results in `output`: messages to send, records to write to disk, and *lines* to
//! print, such as START, APPEND or COMMIT. The `report…` methods add the lines.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::leader::Leader;
use super::log::Log;
use super::progress::Progress;
use super::ready::{ElectionTimer, HeartbeatTimer, Ready, Refusal, StepOutput};
use super::rules::Rules;
use crate::event::repeats::RepeatLimiter;
use crate::event::{EventKind, PeerState, Reason, StartSettings};
use crate::policy::{BURST_APPENDS, BurstDetector, COMMIT_DELAY, Limits};
use crate::trust::Trust;
use crate::types::message::{Body, Message};
use crate::types::{Disk, DiskId, EntryId, Hello, Index, NodeId, Persistent, Record, Role, SnapshotMeta, Term, Token};

/// The Raft state machine of one node.
#[derive(Clone, Debug)]
pub struct Raft {
    // Figure 2: persistent state on all servers, "updated on stable storage before responding to RPCs". Every change
    // queues a record for the disk in `output`, and the raft loop syncs those records before it sends the replies.
    /// The latest term that this node has seen: 0 on first boot, and increases monotonically.
    current_term: Term,
    /// The candidate that received this node's vote in the current term.
    voted_for: Option<NodeId>,
    /// The entries, each with a command and its term. The first index is 1.
    pub(super) log: Log,

    // Figure 2: volatile state on all servers. Both are the log's base at startup, and then never decrease.
    /// The highest index known to be committed.
    commit_index: Index,
    /// The highest index that was passed to the raft loop, which applies those entries before the next step.
    pub(super) last_applied: Index,

    // Figure 2: volatile state on leaders, "reinitialized after election".
    /// The role. A leader has nextIndex\[\] and matchIndex\[\], as one [`Progress`] per follower (`progress.rs`).
    pub(super) state: State,

    // The other fields are not in Figure 2.
    pub(super) config: Config,
    /// The time of the current step.
    pub(super) now: Duration,
    /// The output of the current step so far.
    pub(super) output: StepOutput,
    /// Limits how much one step sends and applies.
    pub(super) limits: Limits,
    /// The last known state of each peer's connection. A peer that is not in the map counts as reachable.
    pub(super) links: BTreeMap<NodeId, PeerState>,
    /// When this node last heard from a leader, stepped down as leader, or started.
    pub(super) last_contact: Duration,
    /// The latest commit index received from a leader. While this node catches up, `commit_index` is lower. It can
    /// decrease: a node with an empty disk may hear the leader of one cluster, and then join a new cluster.
    pub(super) leader_commit: Index,
    pub(super) reporting: ReportState,

    // Snapshots (§7).
    /// The snapshot that replaces the log up to its base.
    pub(super) snapshot: Option<SnapshotMeta>,
    pub(super) incoming_snapshot: Option<IncomingSnapshot>,

    // Extensions.
    /// Detects nodes that have lost their data, so that their messages can be ignored (`trust.rs`).
    pub(super) trust: Trust,
    /// What this node knows to be committed, which a file preserves across restarts (`saved_commit.rs`).
    pub(super) saved_commit: SavedCommit,
    /// Set if a leader's log differs from this one at or before this index, in a way that Raft rules out. A restore
    /// from backups can cause that (`divergence.rs`).
    pub(super) diverged_at: Option<Index>,
    /// The leader's snapshot that has shown that divergence, if one has. It is not received again.
    pub(super) conflicting_snapshot: Option<SnapshotMeta>,
    /// Detects a high rate of client appends (`commit_delay.rs`).
    pub(super) append_burst: BurstDetector,
}

/// A role, with the data that only this role has.
#[derive(Clone, Debug)]
pub enum State {
    Follower {
        leader: Option<NodeId>,
    },
    /// Extension (`pre_vote.rs`): the node asks for pre-votes.
    PreCandidate(Tally),
    Candidate(Tally),
    Leader(Leader),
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

    /// Returns the follower's progress, if this node is the leader.
    pub fn progress(&mut self, follower: NodeId) -> Option<&mut Progress> {
        match self {
            State::Leader(leader) => leader.progress.get_mut(&follower),
            _ => None,
        }
    }
}

/// The replies in one election or pre-vote. Each attempt starts with a new tally.
///
/// Each election has its own term, so it never counts a vote from an earlier one. A pre-vote is retried in the same
/// term, so it may count a late reply to the previous attempt. At worst, that starts an unnecessary election.
#[derive(Clone, Debug)]
pub struct Tally {
    /// For each node that has replied, whether it granted its vote.
    pub ballots: BTreeMap<NodeId, bool>,
    pub started_at: Duration,
}

impl Tally {
    /// Starts with the candidate's own vote.
    pub fn new(candidate: NodeId, started_at: Duration) -> Tally {
        Tally { ballots: BTreeMap::from([(candidate, true)]), started_at }
    }

    /// Records a reply. Returns false if it repeats the voter's previous reply.
    pub fn record(&mut self, voter: NodeId, granted: bool) -> bool {
        let previous = self.ballots.insert(voter, granted);
        previous != Some(granted)
    }

    pub fn has_vote_of(&self, voter: NodeId) -> bool {
        self.ballots.get(&voter) == Some(&true)
    }

    pub fn has_denial(&self) -> bool {
        self.votes() < self.ballots.len()
    }

    pub fn votes(&self) -> usize {
        self.ballots.values().filter(|granted| **granted).count()
    }
}

/// The fixed configuration of a node.
#[derive(Clone, Debug)]
pub struct Config {
    pub id: NodeId,
    /// The cluster is `node_1` … `node_<size>`.
    pub size: u64,
    /// The random id of this node's disk.
    pub disk: DiskId,
    /// True if the data directory was created at this startup.
    pub new_disk: bool,
    /// Enables two extensions: pre-vote (thesis §9.6), and check-quorum (thesis §6.2), with which a leader steps down
    /// if it cannot reach a majority.
    pub pre_vote: bool,
    /// The election timeout is drawn uniformly from this range (§5.2).
    pub election_timeout: (Duration, Duration),
    pub heartbeat_interval: Duration,
    /// The settings, for the START line.
    pub settings: StartSettings,
    /// The conditions of Figure 2. A real node uses [`Paper`](super::rules::Paper). The simulation overrides one
    /// condition to inject a bug.
    pub rules: &'static dyn Rules,
}

impl Config {
    pub(super) fn min_election_timeout(&self) -> Duration {
        let (min, _) = self.election_timeout;
        min
    }
}

/// State that only the printed lines need (`report.rs`). No decision depends on it.
#[derive(Clone, Debug, Default)]
pub struct ReportState {
    /// The first entry from a client whose APPEND line is still to be printed in this step.
    pub first_unreported_append: Option<Index>,
    /// The last entry that has a COMMIT line.
    pub reported_commit: Index,
    /// When the election timer will fire. A node that is asked for its vote prints how much time it had left.
    pub election_deadline: Option<Duration>,
    /// The last snapshot whose failed transfer has an ERROR line.
    pub failed_snapshot: Option<SnapshotMeta>,
    /// The rate limiter for errors that repeat.
    pub repeated_errors: RepeatLimiter,
}

/// A leader's snapshot that this follower has partly received.
#[derive(Clone, Debug)]
pub struct IncomingSnapshot {
    pub meta: SnapshotMeta,
    pub stored_bytes: u64,
    /// The end offset of the chunk that is being written, if any. Only one chunk is written at a time.
    pub pending_chunk_end: Option<u64>,
}

/// Extension (`saved_commit.rs`): a node saves the id of its last committed entry in the file `committed`. This is what
/// it knows to be committed, from that file or since it has caught up with a leader.
#[derive(Clone, Debug)]
pub enum SavedCommit {
    /// There is no usable file, and the node has not caught up with a leader yet.
    Unknown,
    /// The log is committed up to this index, so no leader may overwrite those entries. After a restart, this index may
    /// be ahead of `commit_index`, which starts again at the log's base.
    UpTo(Index),
    /// The log has lost the saved entry.
    Missing(MissingEntry),
}

/// An entry that is in the file `committed`, but not in the log (`missing_entry.rs`).
#[derive(Clone, Debug)]
pub struct MissingEntry {
    pub id: EntryId,
    /// The checksum of the log up to the entry.
    pub checksum: u32,
    /// The peers that lack the entry too, judging by the last log entry in their latest vote request.
    pub peers_lacking_it: BTreeSet<NodeId>,
    /// True once the error about this entry has been printed.
    pub is_reported: bool,
}

impl Raft {
    /// Creates a follower (§5.2) from the state on disk. `snapshot` covers the log up to its base, and must already be
    /// loaded into the state machine. The returned [`Ready`] prints the START line, and starts the election timer.
    pub fn new(
        config: Config,
        mut persistent: Persistent,
        snapshot: Option<SnapshotMeta>,
        now: Duration,
    ) -> (Raft, Ready) {
        let base = persistent.base;
        let snapshot_end = snapshot.map_or(EntryId::ZERO, |meta| meta.last);
        assert_eq!(snapshot_end, base, "the log must begin where the snapshot ends (§7)");

        // Extension (`trust.rs`): `hello` is how this node introduces itself on a connection. `Trust` later fills in
        // `cluster` and `readmitted_by` from the log.
        let disk = Disk { id: config.disk, readmitted_by: EntryId::ZERO };
        let hello = Hello { node: config.id, size: config.size, cluster: None, disk };

        let log = Log::recover(&mut persistent);
        let trust = Trust::new(hello, persistent.identity, config.rules);
        let mut raft = Raft {
            current_term: persistent.current_term,
            voted_for: persistent.voted_for,
            log,
            commit_index: base.index,
            last_applied: base.index,
            state: State::Follower { leader: None },

            config,
            now,
            output: StepOutput::default(),
            limits: Limits::default(),
            links: BTreeMap::new(),
            last_contact: now,
            leader_commit: base.index,
            reporting: ReportState { reported_commit: base.index, ..ReportState::default() },

            snapshot,
            incoming_snapshot: None,

            trust,
            saved_commit: SavedCommit::Unknown,
            diverged_at: None,
            conflicting_snapshot: None,
            append_burst: BurstDetector::new(BURST_APPENDS, COMMIT_DELAY),
        };

        raft.report_start();
        raft.reset_election_timer();

        let output = std::mem::take(&mut raft.output);
        let ready = output.into_ready(&mut raft.log);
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

    /// Returns the leader of the current term, if it is known.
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

    /// Sets the limits on how much one step sends and applies.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Sets the time at which the election timer will fire, or `None` if it is stopped. It is used only for printing.
    pub fn set_election_deadline(&mut self, deadline: Option<Duration>) {
        self.reporting.election_deadline = deadline;
    }

    /// Figure 2: the commit index "increases monotonically".
    pub(super) fn set_commit_index(&mut self, index: Index) {
        let old_index = self.commit_index;
        let last = self.log.last();
        assert!(
            old_index <= index,
            "commitIndex must not decrease (Figure 2), but would go from {old_index} to {index}"
        );
        assert!(
            index <= last.index,
            "commitIndex must stay within the log, but would be {index} in a log that ends at {last}. A follower \
             ensures this with the check of the previous entry, and with step 5 of AppendEntries (Figure 2)"
        );

        self.commit_index = index;
    }

    /// Sets the term and the vote, and queues one record with both for the disk. Panics unless this starts a higher
    /// term, or casts the first vote of the current one.
    pub(super) fn set_term_and_vote(&mut self, term: Term, voted_for: Option<NodeId>) {
        let is_new_term = term > self.current_term;
        let is_first_vote = term == self.current_term && self.voted_for.is_none() && voted_for.is_some();
        assert!(
            is_new_term || is_first_vote,
            "currentTerm must not decrease, and votedFor is set once per term (§5.1, §5.2), but they would go from \
             t{} and {:?} to t{term} and {voted_for:?}",
            self.current_term,
            self.voted_for
        );

        self.current_term = term;
        self.voted_for = voted_for;
        self.output.records.push(Record::Vote { term, voted_for });

        // Drop the messages that this step has queued in an older term. Raft tolerates lost messages.
        self.output.messages.retain(|(_, message)| message.term == term);
    }

    /// Converts to follower. The term and the vote are kept, because a vote is valid for the entire term (§5.2).
    pub(super) fn become_follower(&mut self, leader: Option<NodeId>, why: Reason) {
        // Each printed line shows the role, so add a leader's outstanding APPEND lines before the role changes.
        self.report_appended();

        let old_role = self.role();
        let old_state = std::mem::replace(&mut self.state, State::Follower { leader });
        if let State::Leader(old_leader) = old_state {
            self.end_leadership(old_leader);
        }

        if old_role != Role::Follower {
            self.report(EventKind::State { from: old_role, why });
        }
    }

    /// Answers the clients that were waiting for this node as leader, and switches to a follower's timers.
    fn end_leadership(&mut self, leader: Leader) {
        // The outcome of a pending write is unknown, because a later leader may still commit its entry.
        for write in leader.pending_writes {
            // The entry is not applied yet, so it is still in the log.
            let id = self.log.id(write.index).unwrap_or_default();
            self.refuse(write.token, Refusal::OutcomeUnknown { id });
        }

        // A read has no effect, so its client can safely retry.
        for read in leader.pending_reads {
            self.refuse(read.token, Refusal::NoLeader);
        }

        self.output.heartbeat_timer = Some(HeartbeatTimer::Stop);
        self.last_contact = self.now;
        self.reset_election_timer();
    }

    /// Converts to any role but follower, and reports the change. A repeated pre-vote is reported as a retry.
    pub(super) fn change_role(&mut self, state: State, why: Reason) {
        let old_role = self.role();
        self.state = state;

        if old_role == Role::PreCandidate && self.role() == Role::PreCandidate {
            self.report(EventKind::PreVoteRetried { why });
        } else {
            self.report(EventKind::State { from: old_role, why });
        }
    }

    /// Restarts the election timer. The raft loop draws the random timeout (`node/raft_loop/timers.rs`).
    pub(super) fn reset_election_timer(&mut self) {
        let (min, max) = self.config.election_timeout;
        self.output.election_timer = Some(ElectionTimer { min, max });
    }

    /// Queues a message with the current term. It leaves after this step's records are synced.
    pub(super) fn send(&mut self, to: NodeId, body: Body) {
        self.output.messages.push((to, Message { term: self.current_term, body }));
    }

    /// Queues the answer to a client request that this node did not complete. `token` identifies the request.
    pub(super) fn refuse(&mut self, token: Token, refusal: Refusal) {
        self.output.refusals.push((token, refusal));
    }

    pub(super) fn peers(&self) -> Vec<NodeId> {
        (1..=self.config.size).map(NodeId).filter(|id| *id != self.config.id).collect()
    }
}

/// Bugs that the simulation injects by changing the state between two steps.
#[cfg(test)]
#[cfg(feature = "client")]
#[path = "../../tests/simulation/planted.rs"]
mod planted;

/// Hashes the state that determines a node's behaviour, so that the tests' state-space search can detect equal states.
#[cfg(test)]
#[cfg(feature = "client")]
#[path = "../../tests/search/state_hash.rs"]
mod state_hash;
