//! Log compaction (§7): decides when to take a snapshot, and discards the entries that it covers.
//!
//! The raft loop (`node/raft_loop/compaction.rs`) asks `snapshot_due`, starts a new log file with `opening_records`,
//! and writes the snapshot. `on_snapshot_created` then discards the entries from memory.

use super::state::{Raft, State};
use crate::event::EventKind;
use crate::policy::LogFiles;
use crate::types::{Identity, Index, Record, SnapshotMeta};

impl Raft {
    /// Returns the records that a new log file starts with. They hold all persistent state except a snapshot up to
    /// `index`, so that older files can be deleted once that snapshot exists. `index` must be between the log's base
    /// and the commit index.
    pub fn opening_records(&self, index: Index) -> Vec<Record> {
        let id = match self.log.id(index) {
            Some(id) if index <= self.commit_index() => id,
            _ => panic!(
                "a snapshot must end between the log's base ({}) and commitIndex ({}), but ends at {index}",
                self.log.base(),
                self.commit_index()
            ),
        };

        let mut records = vec![
            Record::Base { id, checksum: self.log.checksum(index) },
            Record::Vote { term: self.current_term(), voted_for: self.voted_for() },
        ];
        // Extension (`trust.rs`): the ids of the cluster and of the nodes' data directories, if any are known.
        if *self.identity() != Identity::default() {
            records.push(Record::Identity(self.identity().clone()));
        }
        for entry in self.log.range(index + 1, self.log.last().index) {
            records.push(Record::Entry(entry.clone()));
        }
        records
    }

    /// If the log is long enough for a snapshot, returns the last index that the snapshot should cover. `files` holds
    /// the log's growth on disk and its size limit.
    pub fn snapshot_due(&self, files: &LogFiles) -> Option<Index> {
        let base = self.log.base().index;
        let applied_count = self.last_applied - base;
        if applied_count == 0 {
            return None;
        }

        let entry_count = self.log.last().index - base;
        let snapshot_bytes = self.snapshot.map_or(0, |meta| meta.bytes);
        let is_due = files.is_snapshot_due(snapshot_bytes, applied_count, entry_count, self.is_sending_snapshot());
        if is_due { Some(self.last_applied) } else { None }
    }

    /// Returns the metadata of the current snapshot, if there is one.
    pub fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot
    }

    /// Returns true if this leader is sending its snapshot to a follower that has replied recently. A new snapshot
    /// would restart that transfer.
    pub fn is_sending_snapshot(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };

        leader.progress.values().any(|progress| {
            let silence = self.now.saturating_sub(progress.last_contact);
            progress.is_in_snapshot_mode() && silence < self.config.min_election_timeout()
        })
    }

    /// Discards the entries that this node's new snapshot covers, unless the log is already compacted that far.
    /// That happens if a leader's snapshot was installed while this one was being written.
    pub(super) fn on_snapshot_created(&mut self, meta: SnapshotMeta) {
        let old_base = self.log.base().index;
        let new_base = meta.last.index;
        if new_base <= old_base {
            return;
        }

        self.output.compacted = self.log.compact(meta.last);
        self.snapshot = Some(meta);
        if let State::Leader(leader) = &mut self.state {
            for progress in leader.progress.values_mut() {
                progress.on_compaction(new_base);
            }
        }

        let entries = new_base - old_base;
        self.report(EventKind::Compacted {
            last: meta.last,
            checksum: Some(meta.checksum),
            bytes: meta.bytes,
            entries,
        });
    }
}
