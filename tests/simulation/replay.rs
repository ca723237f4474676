//! Replays the recorded I/O operations of a node in simulated time, and checks each operation.
//!
//! An iteration of a node's main loop first runs to its end at once, while `io.rs` records its I/O. The node's
//! in-memory state is therefore ahead of the simulated time until the replay has finished.
//!
//! The checker tracks the history of one cluster, so it skips two kinds of disk. A *foreign* disk belongs to another
//! cluster. A *copy* was restored from a backup.

use super::checker::{CheckResult, fail};
use super::io::Operation;
use super::profile::{chance_per_mille, to_production_time};
use super::workload::is_refusal;
use super::world::{NodeTask, World};
use crate::disk::LogEnd;
use crate::event::{Event, EventKind};
use crate::node::raft_loop::replica::Replica;
use crate::types::Record;

impl World {
    /// Performs the node's recorded operations in order, until an operation blocks or the node crashes.
    pub fn replay_io(&mut self, node_index: usize) -> CheckResult {
        while let Some(operation) =
            self.nodes[node_index].replica_mut().and_then(|replica| replica.io.operations.pop_front())
        {
            let is_io_call = !matches!(operation, Operation::EndOfStep | Operation::SyncStatus(_));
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

    fn perform_operation(&mut self, node_index: usize, operation: Operation) -> CheckResult {
        let (node, disk) = (&mut self.nodes[node_index], &mut self.disks[node_index]);
        match operation {
            Operation::Send(to, message, target_disk) => self.send_message(node_index, to, &message, target_disk)?,
            // Drop results that come from another cluster's data, because the checker cannot validate them.
            Operation::Reply(_, reply_lines) if disk.is_foreign && !reply_lines.iter().all(is_refusal) => {}
            Operation::Reply(to, reply_lines) => self.send_reply(to, reply_lines),
            Operation::Print(_) if disk.is_foreign => {}
            Operation::Print(event) => self.check_and_trace_event(node_index, event)?,
            Operation::SyncStatus(Some(status)) => node.sync.begin(to_production_time(self.now), *status),
            Operation::SyncStatus(None) => _ = node.sync.end(to_production_time(self.now)),
            Operation::EndOfStep | Operation::Wait(0) => {}
            Operation::Write(records, _) => self.check_and_write(node_index, &records)?,
            Operation::Rotate(initial_records) => disk.rotate(initial_records)?,
            Operation::Wait(duration) => {
                node.is_blocked = true;
                self.schedule_task(duration, node_index, NodeTask::FinishSync);
            }
            Operation::Sync => disk.sync()?,
            Operation::SaveCommit(commit_position) => self.save_commit(node_index, commit_position)?,
            Operation::SaveCommitFailed(commit_position) => disk.unsaved_commit = Some(commit_position),
            Operation::Rename(snapshot) => disk.rename_snapshot(snapshot),
            Operation::SyncDirectory => disk.sync_directory(&mut self.rng)?,
            Operation::WriteSnapshot(snapshot) => self.start_writing_snapshot(node_index, snapshot)?,
            Operation::VerifySnapshot => self.verify_snapshot(node_index),
            Operation::SendChunk(chunk) => self.schedule_send_chunk(node_index, chunk),
            Operation::StoreChunk(chunk) => self.schedule_store_chunk(node_index, chunk),
            Operation::Exit => self.crash(node_index, "its disk has failed"),
        }
        Ok(())
    }

    fn check_and_write(&mut self, node_index: usize, records: &[Record]) -> CheckResult {
        for record in records.iter().filter(|_| self.disks[node_index].is_checkable()) {
            if let (Record::Identity(identity), Some(raft)) = (record, self.nodes[node_index].raft()) {
                self.checker.on_identity_write(raft, identity, &self.disks)?;
            }
        }
        self.disks[node_index].write_next_batch();
        Ok(())
    }

    /// Simulates a successful write of the `committed` file, in which a node saves its last committed entry.
    fn save_commit(&mut self, node_index: usize, commit_position: LogEnd) -> CheckResult {
        let disk = &mut self.disks[node_index];
        (disk.saved_commit, disk.damaged_committed_file, disk.unsaved_commit) = (Some(commit_position), None, None);
        if disk.is_from_backup {
            self.saved_commit_terms.insert((commit_position.last.term, node_index));
        }
        match self.nodes[node_index].raft().filter(|_| disk.is_checkable()) {
            Some(raft) => self.checker.check_saved_commit(raft, commit_position.last, &self.disks),
            None => Ok(()),
        }
    }

    fn check_and_trace_event(&mut self, node_index: usize, event: Event) -> CheckResult {
        let (node, is_copy, mut result) = (&mut self.nodes[node_index], self.disks[node_index].is_from_backup, Ok(()));
        match (&event.fact, node.replica()) {
            // Advance `node.applied` when the COMMIT line is replayed, because the store is ahead of the simulated
            // time. A node prints that line just before it applies the entries and replies to the clients.
            (EventKind::Commit { span }, Some(Replica { raft, store, .. })) => {
                if !is_copy {
                    result = self.checker.check_logged_commit(raft, span, &self.disks);
                }
                node.applied = span.last.index.min(store.last_applied());
            }
            (EventKind::Installed { last, .. }, _) => (node.applied, node.is_store_checked) = (last.index, false),
            _ => {}
        }
        let result = result.and(if is_copy {
            self.check_conflict_logged_once(node_index, &event)
        } else {
            self.checker.check_event(&event)
        });
        self.trace.add_event(event);
        result
    }

    /// Checks the node's in-memory state. Call this only after a replay, when the simulated time has caught up.
    fn check_in_memory_state(&mut self, node_index: usize) -> CheckResult {
        let (node, disk) = (&mut self.nodes[node_index], &self.disks[node_index]);
        let Some(Replica { raft, store, io, .. }) = node.process.as_ref().map(|process| &process.replica) else {
            return Ok(());
        };
        let previously_applied = std::mem::replace(&mut node.applied, store.last_applied());
        if !disk.is_checkable() || !self.checker.white_box {
            return Ok(());
        }
        let committed_count = self.checker.committed_log.len() as u64;
        if !(previously_applied..=committed_count).contains(&node.applied) {
            let details =
                format!("{} has applied {}, expected {previously_applied} to {committed_count}", node.id, node.applied);
            return fail("applies in order", details);
        }
        // Compare the store with the checker's only once per loaded snapshot, when the node has fully caught up.
        if node.applied == committed_count && !std::mem::replace(&mut node.is_store_checked, true) {
            self.checker.check_store(node.id, store)?;
        }
        self.checker.check_identity(node.id, node.applied, raft.identity())?;
        // The handshake that the node sends to its peers must match the identity on its disk.
        match io.hello == Some(disk.hello()) {
            true => Ok(()),
            false => fail("identity follows the log", format!("{:?} differs from {:?}", io.hello, disk.hello())),
        }
    }
}
