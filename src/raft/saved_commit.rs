//! Extension: remembers the last committed entry across restarts. In the Raft paper, the commit index is only volatile.
//!
//! `commit_index` is volatile here too, and restarts at the snapshot. In addition, a node saves its last committed
//! entry in the file `committed`. After a restart, it uses that entry to refuse a diverged log (`divergence.rs`), to
//! notice that its disk has lost data (`missing_entry.rs`), and to answer local reads.

use super::state::{Raft, SavedCommit};
use crate::types::{Entry, EntryId, Index};

impl Raft {
    /// Restores the entry and checksum from the file `committed`. Call it before the first step. If the log lacks the
    /// entry, the node waits for it, and the first step logs that. An entry before the end of the snapshot is ignored.
    pub fn remember_committed(&mut self, last: EntryId, checksum: u32) {
        if self.log.contains(last, checksum) {
            self.saved_commit = SavedCommit::Through(last.index);
        } else if last.index > self.log.base().index {
            self.wait_for_entry(last, checksum);
        }
    }

    /// Returns the highest index known to be committed, in this run or an earlier one.
    pub fn known_committed(&self) -> Index {
        match self.saved_commit {
            SavedCommit::Through(index) => self.commit_index().max(index.min(self.log.last().index)),
            SavedCommit::Unknown | SavedCommit::Missing(_) => self.commit_index(),
        }
    }

    /// Returns the entries after `applied` that are known to be committed. Returns none if the next one is in a
    /// snapshot that is not installed yet.
    pub fn committed_after(&self, applied: Index) -> impl Iterator<Item = &Entry> {
        let last = if applied < self.log.base().index { 0 } else { self.known_committed() };
        self.log.range(applied + 1, last)
    }

    /// Returns the reason to refuse local reads, if they could miss data that the cluster has.
    pub(crate) fn local_read_error(&self) -> Option<String> {
        match &self.saved_commit {
            _ if self.trust.is_rejected(self.leader(), self.log.disk_entries()) => {
                Some("the cluster does not trust its disk".into())
            }
            // No leader will repair this log, and its data may exist nowhere else.
            _ if self.diverged_at.is_some() => None,
            SavedCommit::Unknown => Some("it does not know yet which entries are committed".into()),
            SavedCommit::Missing(missing) => Some(format!("it is missing committed entry {}", missing.id)),
            SavedCommit::Through(_) => None,
        }
    }

    /// Returns the entry to save in the file `committed`, or `None` if the file must not change.
    pub(crate) fn commit_to_save(&self) -> Option<EntryId> {
        match self.saved_commit {
            SavedCommit::Missing(_) => None,
            // Entries after the snapshot may be committed too. Saving the base would hide them after a restart.
            SavedCommit::Unknown if self.commit_index() == self.log.base().index => None,
            SavedCommit::Unknown | SavedCommit::Through(_) => self.log.id(self.known_committed()),
        }
    }

    /// Runs at the end of each step. A node without a saved entry learns what is committed once it has caught up with a
    /// leader that has committed an entry of its own term (§8).
    pub(super) fn update_saved_commit(&mut self) {
        self.update_missing_entry();
        let index = self.commit_index();
        if matches!(self.saved_commit, SavedCommit::Unknown)
            && self.leader().is_some()
            && index >= self.leader_commit
            && self.log.id(index).is_some_and(|id| id.term == self.current_term())
        {
            self.saved_commit = SavedCommit::Through(index);
        }
    }
}
