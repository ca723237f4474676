//! Builds the checker's copy of the committed log, and checks each commit.
//!
//! The checker must know of a commit before anything depends on it, but a node may crash before it prints its COMMIT
//! log line. So the checker records a commit at the first sign of it:
//!
//! - The COMMIT log line.
//! - A write of the file `committed`, in which each node saves the id of its last committed entry.
//! - The commit index in an AppendEntries (`sent_messages.rs`).
//! - A write of the members' disk ids, which a node takes from committed entries (`identities.rs`).
//!
//! The checks of a node's internal state run only in white-box mode (`mutants.rs`). Commits are recorded in every mode,
//! because acknowledged writes are compared with the committed log. The first argument of `fail` is the name of a
//! check.

use std::sync::Arc;

use crate::event::Span;
use crate::raft::Raft;
use crate::simulation::disk::SimDisk;
use crate::store::Applied;
use crate::types::{Command, Entry, EntryId, Index, NodeId, Role};

use super::{CheckResult, Checker, disk_of, fail};

impl Checker {
    /// Records a committed entry. It must be recorded already, or directly follow the last recorded entry.
    pub(super) fn check_and_record_commit(&mut self, node: NodeId, entry: &Entry, disks: &[SimDisk]) -> CheckResult {
        if self.is_white_box() {
            self.check_commit(node, entry, disks)?;
        }

        if entry.id.index >= self.first_uncommitted_index() {
            self.committed_log.push(entry.clone());
            self.apply_and_check(entry)?;
        }
        Ok(())
    }

    /// Checks that all nodes commit the same entry at an index, and that a new entry is on a majority of the trusted
    /// disks (`disk_tracker.rs`).
    fn check_commit(&self, node: NodeId, entry: &Entry, disks: &[SimDisk]) -> CheckResult {
        if let Some(committed_entry) = self.committed_log.get(entry.id.index as usize - 1) {
            if committed_entry != entry {
                let details = format!("{node} commits {}, but {} is committed", entry.id, committed_entry.id);
                return fail("one history", details);
            }
            return Ok(());
        }

        let copy_count = self.disk_tracker.count_copies(entry, disks);
        if copy_count < self.majority() {
            let details =
                format!("{node} commits {}, which {copy_count} of {} disks hold", entry.id, self.cluster_size);
            return fail("commit by majority", details);
        }
        Ok(())
    }

    /// Applies a newly committed entry to the checker's own state machine. Checks that no write takes effect twice.
    fn apply_and_check(&mut self, entry: &Entry) -> CheckResult {
        let result = self.reference_store.apply(entry);
        self.record_disk_registration(entry);

        if let Applied::Ok(id) = result {
            // Keep the key's new value, to compare with later reads.
            self.key_versions.record_write(entry);
            for text in strings_written_by(&entry.command) {
                let earlier_write = self.written_strings.insert(text.clone(), id);
                if let Some(first_id) = earlier_write {
                    return fail("exactly once", format!("{text:?} is written twice: {first_id} and {id}"));
                }
            }
        }

        self.apply_results.push(result);
        Ok(())
    }

    pub(super) fn first_uncommitted_index(&self) -> Index {
        self.committed_log.len() as Index + 1
    }

    /// Checks the entries that a COMMIT log line reports. They must be on the node's disk. The node must also have
    /// saved their commit in its `committed` file, or have tried to and failed.
    pub fn on_commit_line(&mut self, raft: &Raft, span: &Span, disks: &[SimDisk]) -> CheckResult {
        let node = raft.hello().node;
        let disk = disk_of(node, disks);

        // Skip the entries up to the log's base, which a snapshot has replaced. `range` includes both ends.
        let first_index = span.first.index.max(raft.log().base().index + 1);
        for entry in raft.log().range(first_index, span.last.index) {
            self.check_and_record_commit(node, entry, disks)?;
            if self.is_white_box() && disk.durable.entry(entry.id.index) != Some(entry) {
                let details = format!("{node} applies {}, which is not on its disk", entry.id);
                return fail("message before its record", details);
            }
        }

        let has_tried_to_save = disk.last_commit_save_attempt().is_some_and(|id| id.index >= span.last.index);
        if self.is_white_box() && !has_tried_to_save {
            let details = format!("{node} commits {}, but has saved {:?}", span.last, disk.saved_commit);
            return fail("commit is saved", details);
        }
        Ok(())
    }

    /// Checks a write of the `committed` file. The saved entry, `last`, must already be in the durable log.
    pub fn on_committed_file_write(&mut self, raft: &Raft, last: EntryId, disks: &[SimDisk]) -> CheckResult {
        let node = raft.hello().node;
        for entry in raft.log().range(self.first_uncommitted_index(), last.index) {
            self.check_and_record_commit(node, entry, disks)?;
        }

        if self.is_white_box() && !disk_of(node, disks).durable.has(last) {
            return fail("saved commit is durable", format!("{node} saves {last} as committed, but it is not durable"));
        }
        Ok(())
    }

    /// Checks that the commit index has not fallen below `old_index`. If a leader has advanced its commit index, checks
    /// that the new index is at an entry of the leader's term (§5.4.2).
    pub fn check_commit_index(&self, node: NodeId, old_index: Index, raft: &Raft) -> CheckResult {
        if !self.is_white_box() {
            return Ok(());
        }

        let new_index = raft.commit_index();
        if new_index < old_index {
            let details = format!("the commit index of {node} falls from {old_index} to {new_index}");
            return fail("commit index grows", details);
        }

        let term = raft.current_term();
        let has_leader_advanced = raft.role() == Role::Leader && new_index > old_index;
        let Some(id) = raft.log().id(new_index) else { return Ok(()) };
        let is_from_earlier_term = id.term != term;
        if has_leader_advanced && is_from_earlier_term {
            let details = format!("{node}, leader of t{term}, commits {id} from an earlier term directly");
            return fail("commit rule 5.4.2", details);
        }
        Ok(())
    }
}

/// Returns the strings that a command writes. Simulated clients never use a string in two different writes.
fn strings_written_by(command: &Command) -> &[Arc<str>] {
    match command {
        Command::Append { text, .. } => std::slice::from_ref(text),
        Command::Write { write, .. } => &write.values,
        _ => &[],
    }
}
