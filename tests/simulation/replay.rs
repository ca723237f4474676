//! Replays the recorded I/O operations of a node in simulated time, and checks each operation.
//!
//! An iteration of a node's main loop first runs to its end at once, while `io.rs` records its I/O. The node's
//! in-memory state is therefore ahead of the simulated time until the replay has finished.
//!
//! The checker tracks the history of one cluster, so it skips two kinds of disk: a *foreign* disk, which belongs to
//! another cluster, and a disk that was restored from a backup. All other disks are *checkable*.
//!
//! A node's *store* is its state machine. Its *identity* is the cluster id, and the disk id that is registered for each
//! node.

use super::checker::{CheckResult, fail};
use super::copies::SavedCommitTerm;
use super::io::Operation;
use super::profile::{chance_per_mille, to_production_time};
use super::workload::lacks_store_result;
use super::world::{NodeTask, World};
use crate::disk::LogEnd;
use crate::event::{Event, EventKind};
use crate::node::raft_loop::replica::Replica;
use crate::types::Record;

impl World {
    /// Performs the node's recorded operations in order, until an operation blocks or the node crashes.
    pub fn replay_io(&mut self, node_index: usize) -> CheckResult {
        while let Some(operation) = self.take_next_operation(node_index) {
            let is_io_call =
                !matches!(operation, Operation::EndOfStep | Operation::SetSyncStatus(_) | Operation::ClearSyncStatus);
            if is_io_call && chance_per_mille(&mut self.rng, self.profile.mid_iteration_crash_rate) {
                self.crash(node_index, "killed between two operations");
                return Ok(());
            }

            self.perform_operation(node_index, operation)?;
            if self.nodes[node_index].is_blocked {
                return Ok(());
            }
        }

        self.check_in_memory_state(node_index)
    }

    fn take_next_operation(&mut self, node_index: usize) -> Option<Operation> {
        self.nodes[node_index].replica_mut()?.io.operations.pop_front()
    }

    fn perform_operation(&mut self, node_index: usize, operation: Operation) -> CheckResult {
        let node = &mut self.nodes[node_index];
        let disk = &mut self.disks[node_index];

        match operation {
            Operation::Send { to, message, target_disk } => self.send_message(node_index, to, &message, target_disk)?,
            // Drop results that come from another cluster's data, because the checker cannot validate them.
            Operation::Reply { reply_lines, .. } if disk.is_foreign && !reply_lines.iter().all(lacks_store_result) => {}
            Operation::Reply { to, reply_lines } => self.send_reply(to, reply_lines),
            Operation::Print(_) if disk.is_foreign => {}
            Operation::Print(event) => self.check_and_trace_event(node_index, event)?,
            Operation::SetSyncStatus(status) => node.sync.begin(to_production_time(self.now), *status),
            Operation::ClearSyncStatus => {
                node.sync.end(to_production_time(self.now));
            }
            Operation::EndOfStep | Operation::Wait(0) => {}
            Operation::Write { records, .. } => self.check_and_write(node_index, &records)?,
            Operation::Rotate { opening_records } => disk.rotate(opening_records)?,
            Operation::Wait(duration) => {
                node.is_blocked = true;
                self.schedule_task(duration, node_index, NodeTask::FinishSync);
            }
            Operation::Sync => disk.sync()?,
            Operation::SaveCommit(log_end) => self.save_commit(node_index, log_end)?,
            Operation::SaveCommitFailed(log_end) => disk.failed_commit_save = Some(log_end),
            Operation::RenameSnapshot(snapshot) => disk.rename_snapshot(snapshot),
            Operation::SyncDirectory => disk.sync_directory(&mut self.rng)?,
            Operation::WriteSnapshot(snapshot) => self.start_writing_snapshot(node_index, snapshot)?,
            Operation::VerifySnapshot => self.verify_snapshot(node_index),
            Operation::SendChunk(chunk) => self.schedule_send_chunk(node_index, chunk),
            Operation::StoreChunk(chunk) => self.schedule_store_chunk(node_index, chunk),
            Operation::Exit => self.crash(node_index, "its disk has failed"),
        }
        Ok(())
    }

    /// Writes the disk's next queued batch, which consists of `records`.
    fn check_and_write(&mut self, node_index: usize, records: &[Record]) -> CheckResult {
        if self.disks[node_index].is_checkable()
            && let Some(raft) = self.nodes[node_index].raft()
        {
            for record in records {
                if let Record::Identity(identity) = record {
                    self.checker.on_identity_write(raft, identity, &self.disks)?;
                }
            }
        }

        self.disks[node_index].write_next_batch();
        Ok(())
    }

    /// Simulates a successful write of the `committed` file, in which a node saves its last committed entry.
    fn save_commit(&mut self, node_index: usize, log_end: LogEnd) -> CheckResult {
        let disk = &mut self.disks[node_index];
        disk.saved_commit = Some(log_end);
        disk.damaged_committed_file = None;
        disk.failed_commit_save = None;

        if disk.is_from_backup {
            self.saved_commit_terms.insert(SavedCommitTerm { term: log_end.last.term, node_index });
        }
        if disk.is_checkable()
            && let Some(raft) = self.nodes[node_index].raft()
        {
            self.checker.check_and_record_saved_commit(raft, log_end.last, &self.disks)?;
        }
        Ok(())
    }

    /// Checks a line of the node's log output. The line is traced even if a check fails, so that the report shows it.
    fn check_and_trace_event(&mut self, node_index: usize, event: Event) -> CheckResult {
        let commit_result = self.check_commit_line(node_index, &event);
        self.track_applied_index(node_index, &event);
        let event_result = if self.disks[node_index].is_from_backup {
            self.check_conflict_logged_once(node_index, &event)
        } else {
            self.checker.check_and_record_event(&event)
        };
        self.trace.add_event(event);

        commit_result?;
        event_result
    }

    fn check_commit_line(&mut self, node_index: usize, event: &Event) -> CheckResult {
        let EventKind::Commit { span } = &event.fact else { return Ok(()) };
        let Some(raft) = self.nodes[node_index].raft() else { return Ok(()) };
        if self.disks[node_index].is_from_backup {
            return Ok(());
        }
        self.checker.check_and_record_logged_commit(raft, span, &self.disks)
    }

    /// Advances `applied` by the node's log output, because its store is ahead of the simulated time.
    fn track_applied_index(&mut self, node_index: usize, event: &Event) {
        let node = &mut self.nodes[node_index];
        match &event.fact {
            // A node prints the COMMIT line just before it applies the entries and replies to the clients.
            EventKind::Commit { span } if node.is_up() => {
                node.applied = span.last.index.min(node.store().last_applied());
            }
            EventKind::Installed { last, .. } => {
                node.applied = last.index;
                node.is_store_checked = false;
            }
            _ => {}
        }
    }

    /// Checks the node's in-memory state. Call this only after a replay, when the simulated time has caught up.
    fn check_in_memory_state(&mut self, node_index: usize) -> CheckResult {
        let node = &mut self.nodes[node_index];
        let disk = &self.disks[node_index];
        let Some(process) = &node.process else { return Ok(()) };
        let Replica { raft, store, io, .. } = &process.replica;

        let previously_applied = node.applied;
        node.applied = store.last_applied();
        if !disk.is_checkable() || !self.checker.is_white_box() {
            return Ok(());
        }

        let committed_count = self.checker.committed_log.len() as u64;
        if !(previously_applied..=committed_count).contains(&node.applied) {
            let details =
                format!("{} has applied {}, expected {previously_applied} to {committed_count}", node.id, node.applied);
            return fail("applies in order", details);
        }

        // Compare the store with the checker's only once per loaded snapshot, when the node has fully caught up.
        if node.applied == committed_count && !node.is_store_checked {
            node.is_store_checked = true;
            self.checker.check_store(node.id, store)?;
        }

        self.checker.check_identity(node.id, node.applied, raft.identity())?;
        // The handshake that the node sends to its peers must match the identity on its disk.
        if io.hello != Some(disk.hello()) {
            return fail("identity follows the log", format!("{:?} differs from {:?}", io.hello, disk.hello()));
        }
        Ok(())
    }
}
