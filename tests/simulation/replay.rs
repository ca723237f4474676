//! Performs the recorded I/O of a node in simulated time, and checks each operation.
//!
//! A node must be able to crash between any two I/O calls, and other nodes must run while it waits for its disk. So an
//! iteration of its main loop first runs to its end at once, and `io.rs` only records the calls. This module then
//! *replays* them one by one. Until it has finished, the node's memory is ahead of the simulated time.
//!
//! The checker compares a node with the history of the cluster. That works only if the node's disk is *checkable*,
//! which two kinds of disk are not:
//!
//! - A foreign disk has another cluster's history. The node's log output and its clients' results are dropped.
//! - A disk *from a backup* has lost part of the history. `copies.rs` has separate checks for it.

use super::checker::{CheckResult, fail};
use super::copies::SavedCommitTerm;
use super::io::Operation;
use super::profile::{Micros, chance_per_mille, to_production_time};
use super::workload::lacks_store_result;
use super::world::{NodeTask, ReplyTo, World};
use crate::disk::LogPrefix;
use crate::event::{Event, EventKind};
use crate::node::raft_loop::replica::Replica;
use crate::types::{Index, Record};
use crate::wire::client::Answer;

impl World {
    /// Performs the node's recorded operations in order, until an operation blocks or the node crashes.
    pub fn replay_io(&mut self, node_index: usize) -> CheckResult {
        while let Some(operation) = self.take_next_operation(node_index) {
            // A marker sends and writes nothing, so it needs no crash point of its own.
            let is_marker =
                matches!(operation, Operation::EndOfStep | Operation::SetSyncStatus(_) | Operation::ClearSyncStatus);
            if !is_marker && chance_per_mille(&mut self.rng, self.profile.mid_iteration_crash_rate) {
                self.crash(node_index, "killed between two operations");
                return Ok(());
            }

            self.perform_operation(node_index, operation)?;
            if self.nodes[node_index].is_blocked {
                return Ok(());
            }
        }

        self.finish_replay(node_index)
    }

    fn take_next_operation(&mut self, node_index: usize) -> Option<Operation> {
        self.nodes[node_index].replica_mut()?.io.operations.pop_front()
    }

    fn perform_operation(&mut self, node_index: usize, operation: Operation) -> CheckResult {
        let node = &mut self.nodes[node_index];
        let disk = &mut self.disks[node_index];

        match operation {
            // Output to peers, clients and the terminal.
            Operation::Send { from, to, message, requester_disk } => {
                self.send_message(from, to, &message, requester_disk)?;
            }
            Operation::Reply { to, reply_lines } => self.replay_reply(node_index, to, reply_lines),
            Operation::Print(event) => self.replay_print(node_index, event)?,

            // Changes to the files. They are not durable yet.
            Operation::Write { records, .. } => self.check_and_write(node_index, &records)?,
            Operation::Rotate { opening_records } => disk.rotate(opening_records)?,
            Operation::RenameSnapshot(snapshot) => disk.rename_snapshot(snapshot),

            // A sync is two operations: the `Wait` takes its time, and the next operation makes the change durable.
            Operation::Wait(duration) => self.block_for_sync(node_index, duration),
            Operation::Sync => disk.sync()?,
            Operation::SyncDirectory => disk.sync_directory(&mut self.rng)?,

            // A blocked loop cannot answer `status` requests, so it leaves an answer for the duration of the sync.
            Operation::SetSyncStatus(status) => node.sync.begin(to_production_time(self.now), *status),
            Operation::ClearSyncStatus => {
                node.sync.end(to_production_time(self.now));
            }

            // The `committed` file, in which a node saves its last committed entry.
            Operation::SaveCommit(log_end) => self.save_commit(node_index, log_end)?,
            Operation::SaveCommitFailed(log_end) => disk.failed_commit_save = Some(log_end),

            // Jobs for the background threads (`snapshots.rs`).
            Operation::WriteSnapshot(snapshot) => self.schedule_write_snapshot(node_index, snapshot)?,
            Operation::VerifySnapshot => self.queue_verification_result(node_index),
            Operation::SendChunk(from, chunk) => self.schedule_send_chunk(node_index, from, chunk),
            Operation::StoreChunk(chunk) => self.schedule_store_chunk(node_index, chunk),

            Operation::EndOfStep => {}
            Operation::Exit => self.crash(node_index, "its disk has failed"),
        }
        Ok(())
    }

    fn replay_reply(&mut self, node_index: usize, to: ReplyTo, reply_lines: Vec<Answer>) {
        // The checker cannot validate a result that comes from another cluster's data. A refusal can still be sent.
        let has_foreign_result = self.disks[node_index].is_foreign && !reply_lines.iter().all(lacks_store_result);
        if !has_foreign_result {
            self.send_reply(to, reply_lines);
        }
    }

    /// Interrupts the replay. It continues when the task `FinishSync` runs.
    fn block_for_sync(&mut self, node_index: usize, duration: Micros) {
        if duration > 0 {
            self.nodes[node_index].is_blocked = true;
            self.schedule_task(duration, node_index, NodeTask::FinishSync);
        }
    }

    /// Writes `records` to the log. `start_replay` has already queued them as the disk's next batch.
    fn check_and_write(&mut self, node_index: usize, records: &[Record]) -> CheckResult {
        // An `Identity` record changes the cluster id, or the disk id that the node expects of each member.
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

    /// Simulates a successful write of the `committed` file.
    fn save_commit(&mut self, node_index: usize, log_end: LogPrefix) -> CheckResult {
        let disk = &mut self.disks[node_index];
        disk.saved_commit = Some(log_end);
        disk.damaged_committed_file = None;
        disk.failed_commit_save = None;

        if disk.is_from_backup {
            // `copies.rs` expects a write to survive only if a majority has saved a commit of the write's term.
            self.saved_commit_terms.insert(SavedCommitTerm { term: log_end.last.term, node_index });
        }
        if disk.is_checkable()
            && let Some(raft) = self.nodes[node_index].raft()
        {
            self.checker.on_committed_file_write(raft, log_end.last, &self.disks)?;
        }
        Ok(())
    }

    /// Checks a line of the node's log output. The line is traced even if a check fails, so that the report shows it.
    fn replay_print(&mut self, node_index: usize, event: Event) -> CheckResult {
        if self.disks[node_index].is_foreign {
            return Ok(());
        }

        let commit_result = self.check_commit_line(node_index, &event);
        self.track_applied_index(node_index, &event);
        let event_result = if self.disks[node_index].is_from_backup {
            // Backups of different ages may contradict each other. A node may report that, but not again and again.
            self.check_conflict_logged_once(node_index, &event)
        } else {
            self.checker.check_and_record_event(&event)
        };
        self.trace.add_event(event);

        commit_result?;
        event_result
    }

    fn check_commit_line(&mut self, node_index: usize, event: &Event) -> CheckResult {
        let EventKind::Commit { span } = &event.kind else { return Ok(()) };
        let Some(raft) = self.nodes[node_index].raft() else { return Ok(()) };
        if !self.disks[node_index].is_checkable() {
            return Ok(());
        }
        self.checker.on_commit_line(raft, span, &self.disks)
    }

    /// Sets `applied` from a line that the node prints. The store cannot tell the value during a replay: it has already
    /// applied the entries of the whole iteration.
    fn track_applied_index(&mut self, node_index: usize, event: &Event) {
        let node = &mut self.nodes[node_index];
        match &event.kind {
            // A node prints the COMMIT line just before it applies the entries and replies to the clients. But the
            // entries that it loaded at startup share one line, and applying them can take several iterations.
            EventKind::Commit { span } if node.is_up() => {
                node.applied = span.last.index.min(node.store().last_applied());
            }
            // The node has loaded a snapshot from the leader.
            EventKind::Installed { last, .. } => {
                node.applied = last.index;
                node.is_store_checked = false;
            }
            _ => {}
        }
    }

    /// Runs after the last operation. The simulated time has now caught up with the node's memory.
    fn finish_replay(&mut self, node_index: usize) -> CheckResult {
        let node = &mut self.nodes[node_index];
        if !node.is_up() {
            return Ok(());
        }

        let previously_applied = node.applied;
        node.applied = node.store().last_applied();

        if self.disks[node_index].is_checkable() && self.checker.is_white_box() {
            self.check_in_memory_state(node_index, previously_applied)?;
        }
        Ok(())
    }

    fn check_in_memory_state(&mut self, node_index: usize, previously_applied: Index) -> CheckResult {
        let node = &mut self.nodes[node_index];
        let disk = &self.disks[node_index];
        let Some(process) = &node.process else { return Ok(()) };
        let Replica { raft, state_machine, io, .. } = &process.replica;

        // A node never goes back, and applies only committed entries.
        let committed_count = self.checker.committed_log.len() as u64;
        if !(previously_applied..=committed_count).contains(&node.applied) {
            let details =
                format!("{} has applied {}, expected {previously_applied} to {committed_count}", node.id, node.applied);
            return fail("applies in order", details);
        }

        // Compare the store with the checker's only once per loaded snapshot, when the node has fully caught up.
        if node.applied == committed_count && !node.is_store_checked {
            node.is_store_checked = true;
            self.checker.check_store(node.id, state_machine)?;
        }

        // The node's identity must follow from the committed log, and `hello` must match the identity on its disk.
        self.checker.check_identity(node.id, node.applied, raft.identity())?;
        if io.hello != Some(disk.hello()) {
            return fail("identity follows the log", format!("{:?} differs from {:?}", io.hello, disk.hello()));
        }
        Ok(())
    }
}
