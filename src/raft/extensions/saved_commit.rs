//! Extension: remembers the last committed entry across restarts. In the Raft paper, the commit index is only volatile.
//!
//! `commit_index` is volatile here too: after a restart, it starts at the log's base. In addition, a node saves its
//! last committed entry in the file `committed`. After a restart, it uses that entry to refuse a diverged log
//! (`divergence.rs`), to notice that its disk has lost data (`missing_entry.rs`), and to serve local reads.
//!
//! `saved_commit` is `UpTo(index)` if the log is known to be committed up to that index, `Missing` if the log lacks the
//! saved entry, and `Unknown` if neither is known, for example without a usable file.

use crate::raft::ready::LocalReadError;
use crate::raft::state::{Raft, SavedCommit};
use crate::types::{Entry, EntryId, Index};

impl Raft {
    /// Takes the contents of the file `committed`: the entry `last`, and the checksum of the log up to it. Call it
    /// before the first `step`. If the log lacks the entry, the node waits to receive it again, and that `step` reports
    /// an error. It does not wait for an entry that the snapshot has replaced.
    ///
    /// The wait is safe only if each peer's messages arrive in order, as over TCP, and none from before the restart.
    /// An outdated vote request could otherwise make the node give up an entry that the peer has.
    pub fn restore_committed(&mut self, last: EntryId, checksum: u32) {
        if self.log.has_with_checksum(last, checksum) {
            self.saved_commit = SavedCommit::UpTo(last.index);
        } else if last.index > self.log.base().index {
            self.wait_for_entry(last, checksum);
        }
    }

    /// Returns the highest index known to be committed, in this run or an earlier one.
    pub fn known_committed(&self) -> Index {
        let SavedCommit::UpTo(saved_index) = self.saved_commit else { return self.commit_index() };

        let saved_in_log = saved_index.min(self.log.last().index);
        self.commit_index().max(saved_in_log)
    }

    /// Returns the entries after index `applied` that are known to be committed. The result is empty if `applied` is
    /// before the log's base, which happens while the caller has yet to load a leader's snapshot.
    pub fn committed_after(&self, applied: Index) -> impl Iterator<Item = &Entry> {
        // The range from `applied + 1` to `applied` is empty.
        let last = if applied < self.log.base().index { applied } else { self.known_committed() };
        self.log.range(applied + 1, last)
    }

    /// Returns the reason to refuse local reads, if there is one.
    pub(crate) fn local_read_error(&self) -> Option<LocalReadError> {
        // The cluster believes that this node has lost its data directory (`trust.rs`).
        if !self.trust.may_serve_reads(self.leader(), self.log.registrations()) {
            return Some(LocalReadError::UntrustedDisk);
        }

        // Allow reads if this log contradicts the leader's: it is never repaired, and its data may exist nowhere else.
        if self.diverged_at.is_some() {
            return None;
        }

        match &self.saved_commit {
            SavedCommit::Unknown => Some(LocalReadError::CommitUnknown),
            SavedCommit::Missing(missing) => Some(LocalReadError::MissingEntry(missing.id)),
            SavedCommit::UpTo(_) => None,
        }
    }

    /// Returns the entry to save in the file `committed`, or `None` if the file must not change.
    pub(crate) fn commit_to_save(&self) -> Option<EntryId> {
        match self.saved_commit {
            // The file is the only evidence of the missing entry.
            SavedCommit::Missing(_) => None,
            // The commit index is still at the base, but later entries may be committed too. Saving the base would make
            // local reads miss those entries after a restart.
            SavedCommit::Unknown if self.commit_index() == self.log.base().index => None,
            SavedCommit::Unknown | SavedCommit::UpTo(_) => self.log.id(self.known_committed()),
        }
    }

    /// Updates `saved_commit` at the end of each step. It stops being `Unknown` once this node has caught up with a
    /// leader, and has committed an entry of that leader's term. Only then is the commit index known to cover all
    /// entries that earlier leaders have committed (§8).
    pub(in crate::raft) fn update_saved_commit(&mut self) {
        self.update_missing_entry();
        if !matches!(self.saved_commit, SavedCommit::Unknown) {
            return;
        }

        let index = self.commit_index();
        let has_caught_up = self.leader().is_some() && index >= self.leader_commit;
        let is_from_current_term = self.log.term_at(index) == self.current_term();
        if has_caught_up && is_from_current_term {
            self.saved_commit = SavedCommit::UpTo(index);
        }
    }
}
