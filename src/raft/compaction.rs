//! Log compaction (§7): when a snapshot replaces the beginning of the log.

use super::state::{Raft, State};
use crate::event::Fact;
use crate::policy::LogFiles;
use crate::types::{Identity, Index, Record, SnapshotMeta};

impl Raft {
    /// The opening records of a new log file: the base at `index`, term and vote, the disks, and the entries after
    /// `index`. A snapshot holds everything through `index`, or soon will. `index` lies between the log's base and the
    /// commit index.
    pub fn opening(&self, index: Index) -> Vec<Record> {
        let id = self.log.id(index).filter(|_| index <= self.commit_index());
        let id = id.unwrap_or_else(|| panic!("a snapshot through {index}, committed is {}", self.commit_index()));
        let vote = Record::Vote { term: self.current_term(), voted_for: self.voted_for() };
        let mut records = vec![Record::Base { id, sum: self.log.sum(index) }, vote];
        if *self.identity() != Identity::default() {
            records.push(Record::Identity(self.identity().clone()));
        }
        records.extend(self.log.range(index + 1, self.log.last().index).cloned().map(Record::Entry));
        records
    }

    /// Must the node begin a new log file, with a snapshot of all before it (§7)? Returns the index through
    /// which the snapshot goes: the last applied one.
    pub fn seal_due(&self, files: &LogFiles) -> Option<Index> {
        let (base, last) = (self.log.base().index, self.log.last().index);
        let snapshot_bytes = self.snapshot.map_or(0, |meta| meta.bytes);
        let due = files.are_long(snapshot_bytes, self.last_applied - base, last - base, self.is_sending_snapshot());
        self.may_seal().filter(|_| due)
    }

    /// May a new log file begin now? Yes, if an applied entry is in no snapshot.
    pub(crate) fn may_seal(&self) -> Option<Index> {
        Some(self.last_applied).filter(|applied| *applied > self.log.base().index)
    }

    /// The snapshot that replaces the beginning of the log.
    pub fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot
    }

    /// Is this leader sending a snapshot to a follower? Then a new one should wait: the follower would have to begin
    /// again.
    pub fn is_sending_snapshot(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        let patience = self.config.election_timeout.0;
        let alive = |last_ack| self.now.saturating_sub(last_ack) < patience;
        leader.progress.values().any(|progress| progress.needs_pieces() && alive(progress.last_ack))
    }

    pub(super) fn snapshot_made(&mut self, meta: SnapshotMeta) {
        let before = self.log.base().index;
        if meta.last.index <= before {
            return;
        }
        self.ready.gone = self.log.compact(meta.last);
        self.snapshot = Some(meta);
        if let State::Leader(leader) = &mut self.state {
            leader.progress.values_mut().for_each(|progress| progress.compacted(meta.last.index));
        }
        let SnapshotMeta { last, sum, bytes, .. } = meta;
        self.report(Fact::Compacted { last, sum, bytes, entries: last.index - before });
    }
}
