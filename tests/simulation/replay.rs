//! Performs the raft loop's I/O operations, which `io.rs` has recorded, in simulated time, and checks each of them.
//!
//! The checker tracks the history of one cluster. It skips *foreign* disks, which belong to another cluster, and
//! *copies*, which were restored from a backup.

use super::checker::{CheckResult, fail};
use super::io::Operation;
use super::profile::{chance_per_mille, to_lab_time};
use super::workload::is_refusal;
use super::world::{NodeTask, World};
use crate::disk::LogEnd;
use crate::event::{Event, EventKind};
use crate::node::raft_loop::replica::Replica;
use crate::types::Record;

impl World {
    /// Performs the node's operations in order, until one blocks or the node crashes.
    pub fn replay(&mut self, node_index: usize) -> CheckResult {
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
            // The checker tracks only one cluster, so the clients must not get results from another.
            Operation::Reply(_, reply_lines) if disk.is_foreign && !reply_lines.iter().all(is_refusal) => {}
            Operation::Reply(to, reply_lines) => self.send_reply(to, reply_lines),
            Operation::Print(_) if disk.is_foreign => {}
            Operation::Print(event) => self.check_and_trace_event(node_index, event)?,
            Operation::SyncStatus(Some(status)) => node.sync.begin(to_lab_time(self.now), *status),
            Operation::SyncStatus(None) => _ = node.sync.end(to_lab_time(self.now)),
            Operation::EndOfStep | Operation::Wait(0) => {}
            Operation::Write(records, _) => self.check_and_write(node_index, &records)?,
            Operation::Rotate(initial_records) => disk.rotate(initial_records)?,
            Operation::Wait(duration) => {
                node.is_blocked = true;
                self.schedule_task(duration, node_index, NodeTask::EndSync);
            }
            Operation::Sync => disk.sync()?,
            Operation::SaveCommit(commit_position) => self.save_commit(node_index, commit_position)?,
            Operation::SaveCommitFailed(commit_position) => disk.failed_commit = Some(commit_position),
            Operation::Rename(snapshot) => disk.rename(snapshot),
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
        for record in records.iter().filter(|_| self.disks[node_index].is_checked()) {
            if let (Record::Identity(identity), Some(raft)) = (record, self.nodes[node_index].raft()) {
                self.checker.on_identity_write(raft, identity, &self.disks)?;
            }
        }
        self.disks[node_index].write();
        Ok(())
    }

    fn save_commit(&mut self, node_index: usize, commit_position: LogEnd) -> CheckResult {
        let disk = &mut self.disks[node_index];
        (disk.committed, disk.damaged_committed, disk.failed_commit) = (Some(commit_position), None, None);
        if disk.is_copy {
            self.saved_commit_terms.insert((commit_position.last.term, node_index));
        }
        match self.nodes[node_index].raft().filter(|_| disk.is_checked()) {
            Some(raft) => self.checker.check_saved_commit(raft, commit_position.last, &self.disks),
            None => Ok(()),
        }
    }

    fn check_and_trace_event(&mut self, node_index: usize, event: Event) -> CheckResult {
        let (node, is_copy, mut result) = (&mut self.nodes[node_index], self.disks[node_index].is_copy, Ok(()));
        match (&event.fact, node.replica()) {
            // A node prints an entry's COMMIT line before it applies the entry and replies to the client.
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

    /// Checks the node's in-memory state after a replay, when that state is no longer ahead of the simulated time.
    fn check_in_memory_state(&mut self, node_index: usize) -> CheckResult {
        let (node, disk) = (&mut self.nodes[node_index], &self.disks[node_index]);
        let Some(Replica { raft, store, io, .. }) = node.process.as_ref().map(|process| &process.replica) else {
            return Ok(());
        };
        let previously_applied = std::mem::replace(&mut node.applied, store.last_applied());
        if !disk.is_checked() || !self.checker.white_box {
            return Ok(());
        }
        let committed_count = self.checker.committed.len() as u64;
        if !(previously_applied..=committed_count).contains(&node.applied) {
            let details =
                format!("{} has applied {}, expected {previously_applied} to {committed_count}", node.id, node.applied);
            return fail("applies in order", details);
        }
        if node.applied == committed_count && !std::mem::replace(&mut node.is_store_checked, true) {
            self.checker.check_store(node.id, store)?;
        }
        self.checker.check_identity(node.id, node.applied, raft.identity())?;
        match io.hello == Some(disk.hello()) {
            true => Ok(()),
            false => fail("identity follows the log", format!("{:?} differs from {:?}", io.hello, disk.hello())),
        }
    }
}
