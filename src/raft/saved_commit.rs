//! What a node knows to be committed from before its start. The Raft paper does not have this.
//!
//! In Figure 2 the commit index is volatile, and here too it starts at the snapshot. But a node also saves its last
//! committed entry in the file `committed`. After a restart, it uses that entry to refuse a conflicting log
//! (`divergence.rs`), to notice that its disk has lost data (`missing_entry.rs`), and to answer local reads.

use super::state::{Raft, SavedCommit};
use crate::types::{Entry, EntryId, Index};

impl Raft {
    /// Before its start this node knew that the log was committed through `last`, with this checksum. Call it before
    /// the first step. If the log lacks that entry, the node waits for it, and the first step logs that. An entry
    /// before the end of the snapshot is outdated, and is ignored.
    pub fn remember_committed(&mut self, last: EntryId, checksum: u32) {
        if self.log.contains(last, checksum) {
            self.saved_commit = SavedCommit::Through(last.index);
        } else if last.index > self.log.base().index {
            self.wait_for_entry(last, checksum);
        }
    }

    /// Everything through here is committed, as this node knows now or knew before its start.
    pub fn known_committed(&self) -> Index {
        match self.saved_commit {
            SavedCommit::Through(index) => self.commit_index().max(index.min(self.log.last().index)),
            SavedCommit::Unknown | SavedCommit::Missing(_) => self.commit_index(),
        }
    }

    /// The entries that are known to be committed, after the last applied one. None, if a snapshot that is not in place
    /// yet holds the next one.
    pub fn committed_after(&self, applied: Index) -> impl Iterator<Item = &Entry> {
        let last = if applied < self.log.base().index { 0 } else { self.known_committed() };
        self.log.range(applied + 1, last)
    }

    /// Why a local read could deny data that the cluster has; `None`: it may be answered.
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

    /// The entry that the file `committed` should name now. `None`: the file must stay as it is.
    pub(crate) fn commit_to_save(&self) -> Option<EntryId> {
        match self.saved_commit {
            SavedCommit::Missing(_) => None,
            // The log may have committed entries after the snapshot, and the next start must not deny them.
            SavedCommit::Unknown if self.commit_index() == self.log.base().index => None,
            SavedCommit::Unknown | SavedCommit::Through(_) => self.log.id(self.known_committed()),
        }
    }

    /// Call it at the end of a step. A node without a saved entry knows what is committed once it has caught up with a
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
