//! Log compaction (§7): decides when to take a snapshot, and discards the entries that it covers.
//!
//! The log's *base* is the last entry that the snapshot covers.

use super::state::{Raft, State};
use crate::event::EventKind;
use crate::policy::LogFiles;
use crate::types::{Identity, Index, Record, SnapshotMeta};

impl Raft {
    /// Returns the records that a new write-ahead log file starts with: the base at `index`, the term and vote, the
    /// cluster id and the nodes' disk ids, and the entries after `index`. A snapshot covers the log up to `index`, or
    /// soon will. `index` must be between the log's base and the commit index.
    pub fn opening_records(&self, index: Index) -> Vec<Record> {
        let id = self.log.id(index).filter(|_| index <= self.commit_index());
        let id = id.unwrap_or_else(|| panic!("a snapshot through {index}, committed is {}", self.commit_index()));
        let vote = Record::Vote { term: self.current_term(), voted_for: self.voted_for() };
        let mut records = vec![Record::Base { id, sum: self.log.checksum(index) }, vote];
        if *self.identity() != Identity::default() {
            records.push(Record::Identity(self.identity().clone()));
        }
        records.extend(self.log.range(index + 1, self.log.last().index).cloned().map(Record::Entry));
        records
    }

    /// If the log is long enough for a snapshot, returns the last index that the snapshot should cover. `files` holds
    /// the log's growth on disk and its size limit.
    pub fn snapshot_due(&self, files: &LogFiles) -> Option<Index> {
        let (base, last) = (self.log.base().index, self.log.last().index);
        let snapshot_bytes = self.snapshot.map_or(0, |meta| meta.bytes);
        let is_due =
            files.is_snapshot_due(snapshot_bytes, self.last_applied - base, last - base, self.is_sending_snapshot());
        (is_due && self.last_applied > base).then_some(self.last_applied)
    }

    /// Returns the metadata of the current snapshot, if there is one.
    pub fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot
    }

    /// Returns true if this leader is sending its snapshot to a live follower. A new snapshot would restart that
    /// transfer.
    pub fn is_sending_snapshot(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        let timeout = self.config.election_timeout.0;
        let is_alive = |last_contact| self.now.saturating_sub(last_contact) < timeout;
        leader.progress.values().any(|progress| progress.is_in_snapshot_mode() && is_alive(progress.last_contact))
    }

    /// Discards the entries that this node's new snapshot covers, unless the log is already compacted that far.
    pub(super) fn on_snapshot_created(&mut self, meta: SnapshotMeta) {
        let old_base = self.log.base().index;
        if meta.last.index <= old_base {
            return;
        }
        self.ready.compacted = self.log.compact(meta.last);
        self.snapshot = Some(meta);
        if let State::Leader(leader) = &mut self.state {
            leader.progress.values_mut().for_each(|progress| progress.on_compaction(meta.last.index));
        }
        let SnapshotMeta { last, sum: checksum, bytes, .. } = meta;
        self.report(EventKind::Compacted { last, sum: checksum, bytes, entries: last.index - old_base });
    }
}
