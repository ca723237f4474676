//! Extension: detects logs that have diverged after a restore from backup. The Raft paper does not have this.
//!
//! Raft guarantees that committed entries are the same on all nodes. That breaks if the nodes are restored from copies
//! of different ages, such as backups of a running cluster. The nodes with the older copies can elect a leader that
//! lacks entries which the newest copy has committed. They can also reuse a term, so that two logs have different
//! entries with the same index and term.
//!
//! A follower therefore compares contents before it acknowledges entries. Each AppendEntries carries the checksum of
//! the leader's log up to `prev`, the entry at prevLogIndex. A follower that finds a divergence *refuses* that log: it
//! keeps its own, prints one ERROR line, and does not take the request's entries. Each request is compared anew.
//!
//! `diverged_at` only remembers the latest refusal, for the node's status and to avoid more ERROR lines. It is cleared
//! once a leader's log matches up to that index, or this node becomes the leader.
//!
//! `compares_checksums` is always true on a real node. Tests and puzzles turn it off to get closer to the paper: only
//! the ids of entries are then compared, and a refused request gets no reply.

use crate::event::advice::REBUILD_HELP;
use crate::raft::ready::AppendEntries;
use crate::raft::state::Raft;
use crate::types::checksum::chain_entry;
use crate::types::message::Body;
use crate::types::{Entry, EntryId, Index, NodeId, SnapshotMeta};

/// How the log of a leader relates to this one, judging by one AppendEntries.
enum Comparison {
    /// This log contains `prev`, and may take the request's entries.
    Compatible,
    /// This log lacks `prev`, which is after its committed entries. That is normal in Raft.
    LacksPrev,
    /// The logs differ in a way that Raft rules out, at or before this entry of the leader.
    Diverged(EntryId),
}

// Comparing the logs.
impl Raft {
    /// Runs before the steps of Figure 2's AppendEntries. Returns the request for those steps, or `None` to skip them.
    pub(in crate::raft) fn check_for_divergence(
        &mut self,
        leader: NodeId,
        mut request: AppendEntries,
    ) -> Option<AppendEntries> {
        if !self.config.rules.compares_checksums() {
            request.checksum = None;
        }

        // Entries in this node's snapshot cannot be compared (`compacted_entries.rs`).
        let request = self.align_with_snapshot(leader, request)?;

        match self.compare_logs(&request) {
            Comparison::Compatible => self.accept_request(leader, request),
            // Step 2 of Figure 2 rejects the request.
            Comparison::LacksPrev => Some(request),
            Comparison::Diverged(leader_entry) => {
                self.refuse_entry(leader, leader_entry);
                None
            }
        }
    }

    fn compare_logs(&self, request: &AppendEntries) -> Comparison {
        // Figure 2's consistency check: this log must contain `prev`.
        let prev = request.prev;
        if !self.config.rules.prev_log_matches(prev, self.log.id(prev.index)) {
            let is_committed = prev.index <= self.known_committed();
            return if is_committed { Comparison::Diverged(prev) } else { Comparison::LacksPrev };
        }

        // Compare the contents up to `prev`. This log lacks `prev` only if a puzzle has broken `prev_log_matches`.
        if let Some(checksum) = request.checksum
            && self.log.has(prev)
            && self.log.checksum(prev.index) != checksum
        {
            return Comparison::Diverged(prev);
        }

        match request.entries.iter().find(|entry| self.is_diverged(entry)) {
            Some(entry) => Comparison::Diverged(entry.id),
            None => Comparison::Compatible,
        }
    }

    /// Returns true if the leader's entry would overwrite a committed entry, or has the id of an entry of this log but
    /// other contents.
    fn is_diverged(&self, leader_entry: &Entry) -> bool {
        let Some(own) = self.log.entry(leader_entry.id.index) else { return false };
        if own.id != leader_entry.id {
            // Overwriting an uncommitted entry is normal in Raft.
            return own.id.index <= self.known_committed();
        }

        // `chain_entry(0, entry)` is the checksum of a single entry.
        self.config.rules.compares_checksums() && chain_entry(0, own) != chain_entry(0, leader_entry)
    }

    /// Returns a compatible request, unless it is malformed (`validation.rs`). It may end an earlier divergence.
    fn accept_request(&mut self, leader: NodeId, request: AppendEntries) -> Option<AppendEntries> {
        if let Err(error) = self.validate_entries(leader, request.prev, &request.entries) {
            self.report_error(error);
            return None;
        }

        // With a checksum, the request shows that nothing has diverged up to its last entry.
        let covers_divergence = self.diverged_at.is_some_and(|index| index <= request.last_index());
        if covers_divergence && request.checksum.is_some() {
            self.clear_divergence();
        }
        Some(request)
    }

    pub(in crate::raft) fn clear_divergence(&mut self) {
        self.diverged_at = None;
        self.conflicting_snapshot = None;
    }
}

// Refusing a leader's log. Each way to find a divergence ends in `refuse_log`.
impl Raft {
    /// The leader's log differs from this one at or before `leader_entry`.
    pub(in crate::raft) fn refuse_entry(&mut self, leader: NodeId, leader_entry: EntryId) {
        // If the snapshot has replaced this node's entry, name the snapshot's last one.
        let own = self.log.id(leader_entry.index).unwrap_or(self.log.base());
        let description = if own == leader_entry {
            format!("both have {own}, but with different strings at or before it")
        } else {
            format!("{own} is committed here, but the leader has {leader_entry}")
        };
        self.refuse_log(leader, leader_entry.index, description);
    }

    /// The leader's snapshot lacks committed entries. It is remembered, so that it is not received again.
    pub(in crate::raft) fn refuse_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta) {
        self.conflicting_snapshot = Some(meta);

        let description = format!("its snapshot through {} lacks entries that are committed here", meta.last);
        self.refuse_log(leader, meta.last.index, description);
    }

    /// Records that the logs have diverged at or before `index`, and tells the operator and the leader.
    pub(super) fn refuse_log(&mut self, leader: NodeId, index: Index, description: String) {
        // Report only the start of a divergence.
        if self.diverged_at.is_none() {
            let advice = if self.trust.is_simulated() {
                ". Do not delete its data; see \"A conflicting log\" in client/docs/data.md".to_string()
            } else {
                format!("; help: {REBUILD_HELP}")
            };
            self.report_error(format!(
                "leader {leader} has a conflicting log: {description}. This node keeps its data and accepts no \
                 entries{advice}"
            ));
        }
        self.diverged_at = Some(index);

        // Without any reply, the leader would take the connection for dead. It counts this one neither as an
        // acknowledgement nor as contact with a follower. Its format requires the id of the leader's data directory.
        if self.config.rules.compares_checksums()
            && let Some(leader_disk) = self.last_trusted_disk_of(leader)
        {
            self.send(leader, Body::conflicting_log(leader_disk));
        }
    }
}
