//! Extension: detects logs that have diverged after a restore from backup. The Raft paper does not have this.
//!
//! Raft guarantees that committed entries are the same on all nodes. That breaks if the nodes are restored from copies
//! of different ages, such as backups of a running cluster. The nodes with the older copies can elect a leader that
//! lacks entries which the newest copy has committed. They can also reuse a term, so that two logs have different
//! entries with the same index and term.
//!
//! A follower therefore compares contents before it acknowledges entries. Each AppendEntries carries the checksum
//! (`sum`) of the leader's log up to `prev`, the entry at prevLogIndex. If the follower has compacted that part of its
//! log, it asks the leader to continue at the follower's *base*, the last entry in its snapshot. A follower that
//! detects a divergence keeps its log, prints one ERROR line, and accepts no entries.

use crate::raft::ready::AppendEntries;
use crate::raft::state::{Raft, State};
use crate::types::message::{Body, Conflict};
use crate::types::sum::chain_entry;
use crate::types::{Entry, EntryId, Index, NodeId, Term};

/// The term in an id that means "the leader has no entry at this index". Real entries have a term of at least 1.
const NO_ENTRY_TERM: Term = 0;

impl Raft {
    /// Compares the leader's log with this one, before Figure 2's steps. Returns the request without the entries that
    /// the snapshot covers, or `None` if the request must not be processed.
    ///
    /// `diverged_at` remembers a divergence until a request shows that the logs match again. A malformed request must
    /// not count as that proof, so the entries are validated here too (`validation.rs`).
    pub(in crate::raft) fn check_for_divergence(
        &mut self,
        leader: NodeId,
        mut request: AppendEntries,
    ) -> Option<AppendEntries> {
        // A real node always compares contents. A simulated one may have that turned off.
        // A request from an older release has no checksum either.
        if !self.config.rules.compares_contents() {
            request.checksum = None;
        }

        // The leader reports that its log ends before this node's snapshot does (`probe_after_follower_snapshot`).
        // Index 0 is exempt: it has term 0 in every log.
        if request.prev.term == NO_ENTRY_TERM && request.prev.index > 0 {
            self.on_short_leader_log(leader, request.prev.index);
            return None;
        }

        // The entries that the snapshot has replaced cannot be compared. A request that ends at index 0 is an empty
        // heartbeat, which matches any log.
        let last_index = request.last_index();
        let ends_inside_snapshot = 0 < last_index && last_index < self.log.base().index;
        if ends_inside_snapshot && request.checksum.is_some() {
            self.request_entries_after_snapshot(leader, request.prev, request.round);
            return None;
        }
        self.skip_compacted_entries(&mut request);

        // Figure 2's consistency check: this log must contain `prev`.
        let prev = request.prev;
        let prev_matches = self.config.rules.keeps_prefix(prev, self.log.id(prev.index));
        if !prev_matches && prev.index > self.known_committed() {
            // An ordinary inconsistency, after the last entry known to be committed. Step 2 of Figure 2's AppendEntries
            // rejects it.
            return Some(request);
        }
        if !prev_matches {
            // The leader contradicts a committed entry.
            self.refuse_diverged_entry(leader, prev);
            return None;
        }

        if let Some(entry) = self.find_divergence(&request) {
            self.refuse_diverged_entry(leader, entry);
            return None;
        }

        if let Err(error) = self.validate_entries(leader, prev, &request.entries) {
            self.report_error(error);
            return None;
        }

        // If the logs now match at the index where they had diverged, the divergence is over.
        let covers_divergence = self.diverged_at.is_some_and(|index| index <= last_index);
        if covers_divergence && request.checksum.is_some() {
            self.clear_divergence();
        }

        Some(request)
    }

    /// Forgets the divergence. A new leader calls this too, because it has no other leader to differ from.
    pub(in crate::raft) fn clear_divergence(&mut self) {
        self.diverged_at = None;
        self.conflicting_snapshot = None;
    }

    /// Rejects a request whose `prev` is inside this node's snapshot, and asks the leader to continue after the
    /// snapshot. The checksum is known only for the snapshot's last entry, so earlier entries cannot be compared.
    pub(in crate::raft) fn request_entries_after_snapshot(&mut self, leader: NodeId, prev: EntryId, round: u64) {
        // `Lacks` holds the next index that the leader should send.
        let conflict = Conflict::Lacks(self.log.base().index + 1);
        self.send(leader, Body::Rejected { prev, conflict, round });
    }

    /// On the leader, handles the reply of `request_entries_after_snapshot`. The follower has compacted the entry at
    /// `prev_index`, so replication resumes after `snapshot_index`, the last index in its snapshot.
    ///
    /// A leader normally has the entry at `snapshot_index`, because it has all committed entries. If it does not, it
    /// sends a `prev` with `NO_ENTRY_TERM`, and the follower reports a divergence.
    pub(in crate::raft) fn probe_after_follower_snapshot(
        &mut self,
        follower: NodeId,
        prev_index: Index,
        snapshot_index: Index,
    ) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(progress) = leader.progress.get_mut(&follower) else { return };

        if snapshot_index > self.log.last().index {
            let round = leader.round;
            let request = Body::AppendEntries {
                prev: EntryId { index: snapshot_index, term: NO_ENTRY_TERM },
                commit: self.commit_index(),
                heartbeat: false,
                round,
                entries: Vec::new(),
                // The follower does not read this checksum.
                sum: Some(0),
            };
            self.send(follower, request);
            return;
        }

        // Ignore a late reply: to an outdated request, or from before the follower acknowledged `snapshot_index`.
        let is_current = progress.is_in_snapshot_mode() || progress.rejection_is_current(prev_index);
        if is_current && progress.match_index < snapshot_index {
            // The leader's own snapshot may end even later.
            let new_prev_index = snapshot_index.max(self.log.base().index);
            progress.probe(new_prev_index + 1);
        }
    }

    /// Returns the first entry of the request, including `prev`, at which the logs have diverged.
    fn find_divergence(&self, request: &AppendEntries) -> Option<EntryId> {
        let prev = request.prev;
        if let Some(checksum) = request.checksum
            && self.log.has(prev)
            && self.log.checksum(prev.index) != checksum
        {
            return Some(prev);
        }

        let diverged = request.entries.iter().find(|entry| self.is_diverged(entry))?;
        Some(diverged.id)
    }

    /// Returns true if the leader's entry conflicts with a committed entry, or has the id of a local entry but
    /// different contents.
    fn is_diverged(&self, leader_entry: &Entry) -> bool {
        let Some(local) = self.log.entry(leader_entry.id.index) else { return false };
        if local.id != leader_entry.id {
            // Overwriting an uncommitted entry is normal in Raft.
            return local.id.index <= self.known_committed();
        }

        // `chain_entry(0, entry)` is the checksum of a single entry.
        self.config.rules.compares_contents() && chain_entry(0, local) != chain_entry(0, leader_entry)
    }

    /// Handles a leader that was asked to resume after this node's snapshot, but has no entry at the snapshot's last
    /// `index`.
    fn on_short_leader_log(&mut self, leader: NodeId, index: Index) {
        if index <= self.known_committed() {
            let local = self.log.id(index).unwrap_or(self.log.base());
            let description = format!("{local} is committed here, but the leader's log ends earlier");
            self.refuse_leader_log(leader, EntryId { index, term: NO_ENTRY_TERM }, &description);
        }
    }

    /// Refuses the leader's log, and describes how it differs at `leader_entry`.
    pub(in crate::raft) fn refuse_diverged_entry(&mut self, leader: NodeId, leader_entry: EntryId) {
        let local = self.log.id(leader_entry.index).unwrap_or(self.log.base());
        let description = if local == leader_entry {
            format!("both have {local}, but with different strings at or before it")
        } else {
            format!("{local} is committed here, but the leader has {leader_entry}")
        };

        self.refuse_leader_log(leader, leader_entry, &description);
    }

    /// Refuses a leader whose log diverges at or before `leader_entry`, and reports it.
    pub(in crate::raft) fn refuse_leader_log(&mut self, leader: NodeId, leader_entry: EntryId, description: &str) {
        // Report only the start of a divergence.
        if self.diverged_at.is_none() {
            self.report_error(format!(
                "leader {leader} has a conflicting log: {description}. This node keeps its data and accepts no \
                 entries. Do not delete its data; see \"A conflicting log\" in client/docs/data.md"
            ));
        }
        self.refuse_without_report(leader, leader_entry);
    }

    /// Records the divergence, and tells the leader. The reply keeps the connection open, but the leader counts it
    /// neither as an acknowledgement nor as contact with a follower.
    pub(in crate::raft) fn refuse_without_report(&mut self, leader: NodeId, leader_entry: EntryId) {
        self.diverged_at = Some(leader_entry.index);

        // `Refused` names the data directory (`disk`) that the receiver should have, and normally tells it that it has
        // the wrong one (`trust.rs`). With the leader's actual directory, it means "conflicting log".
        if self.config.rules.compares_contents()
            && let Some(disk) = self.last_trusted_disk_of(leader)
        {
            self.send(leader, Body::Refused { disk });
        }
    }
}
