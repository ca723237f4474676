//! Simulates a node's background threads, which write and verify snapshots, and send and store snapshot chunks.
//!
//! A job that takes time has two functions. For example, `schedule_send_chunk` runs when the node's main loop starts
//! the job, and `send_chunk` does the work after a random delay.
//!
//! Writing, verifying and receiving a snapshot go wrong at random, all with the probability `snapshot_failure_rate`.
//! The node is told so in a [`Report`]. The methods return an error only if a check has found a bug.

use super::checker::{CheckResult, Failure, fail};
use super::disk::SnapshotFile;
use super::io::{ReceivedSnapshot, SimIo, disk_full_error};
use super::profile::{Micros, between, chance_per_mille};
use super::world::{NodeTask, World};
use crate::node::inbox::SnapshotResult;
use crate::node::raft_loop::io::Item;
use crate::raft::ready::Input;
use crate::store::snapshot;
use crate::types::message::{Body, Message, SendChunk, StoreChunk};
use crate::types::{Hello, SnapshotMeta};

/// What a thread puts into the inbox of the node's main loop. `poll_node` then lets the loop run.
type Report = Item<SimIo>;

/// The state of a node's snapshot threads. It is lost in a crash.
#[derive(Default)]
pub struct SnapshotThreads {
    receiving: Option<PartialSnapshot>,
    /// When the thread that stores chunks will have finished its queued work.
    storing_busy_until: Micros,
}

/// A snapshot that is being received from the leader.
struct PartialSnapshot {
    meta: SnapshotMeta,
    /// The chunks that have been received so far.
    text: String,
}

impl World {
    pub fn schedule_write_snapshot(&mut self, node_index: usize, snapshot: SnapshotFile) -> CheckResult {
        self.check_snapshot_against_history(node_index, snapshot.meta)?;
        let delay = between(&mut self.rng, self.profile.snapshot_time);
        self.schedule_task(delay, node_index, NodeTask::WriteSnapshot(snapshot));
        Ok(())
    }

    /// Reports the result of writing a snapshot to the node's main loop. The write randomly fails with a full disk.
    pub fn write_snapshot(&mut self, node_index: usize, snapshot: SnapshotFile) -> CheckResult {
        let is_disk_full = chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate);
        let result = if is_disk_full { Err(disk_full_error("snapshot")) } else { Ok(snapshot) };
        self.nodes[node_index].push_to_inbox(Report::from(SnapshotResult::Written(result)));
        self.poll_node(node_index)
    }

    /// Simulates the node's check of its snapshot file. The check takes no time, and randomly reports corruption.
    /// There is no `poll_node` here, because the node's recorded I/O is still being replayed (`replay.rs`).
    pub fn queue_verification_result(&mut self, node_index: usize) {
        let is_corrupt = chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate);
        let result = if is_corrupt { Err("simulated".into()) } else { Ok(()) };
        self.nodes[node_index].push_to_inbox(Report::from(SnapshotResult::Verified(result)));
    }

    /// Schedules the sending of a chunk, or randomly drops it to imitate a lost connection or a full queue.
    pub fn schedule_send_chunk(&mut self, node_index: usize, from: Hello, chunk: SendChunk) {
        if !chance_per_mille(&mut self.rng, self.profile.chunk_loss_rate) {
            let delay = between(&mut self.rng, (0, self.profile.chunk_delay));
            self.schedule_task(delay, node_index, NodeTask::SendChunk(from, chunk));
        }
    }

    /// Reads a chunk from the snapshot file and sends it, unless the snapshot has been replaced.
    pub fn send_chunk(&mut self, node_index: usize, from: Hello, chunk: SendChunk) -> CheckResult {
        let SendChunk { to, term, meta, offset, bytes: max_chunk_len } = chunk;
        let Some(file) = self.disks[node_index].newest_snapshot() else { return Ok(()) };
        if file.meta != meta {
            return Ok(());
        }
        // An offset right at the end of the file is valid, and gives an empty chunk.
        if offset > meta.bytes {
            return fail("chunks", format!("{} sends from byte {offset} of {meta:?}", self.nodes[node_index].id));
        }

        let start = offset as usize;
        let mut end = file.text.len().min(start + max_chunk_len);
        while !file.text.is_char_boundary(end) {
            end -= 1;
        }

        let data = file.text[start..end].into();
        let message = Message { term, body: Body::InstallSnapshot { meta, offset, data } };
        // A chunk is not a reply, so its delivery does not depend on which disk the receiver has.
        let requester_disk = None;
        self.transmit(from, to, &message, requester_disk)
    }

    /// Schedules the storing of a received chunk. One thread stores all chunks, so each waits for the previous chunk.
    pub fn schedule_store_chunk(&mut self, node_index: usize, chunk: StoreChunk) {
        let duration = between(&mut self.rng, (0, self.profile.chunk_delay));
        let snapshot_threads = &mut self.nodes[node_index].snapshot_threads;
        snapshot_threads.storing_busy_until = snapshot_threads.storing_busy_until.max(self.now) + duration;
        let delay = snapshot_threads.storing_busy_until - self.now;
        self.schedule_task(delay, node_index, NodeTask::StoreChunk(chunk));
    }

    /// Stores a received chunk, and reports the result to the node's main loop.
    pub fn store_chunk(&mut self, node_index: usize, chunk: StoreChunk) -> CheckResult {
        let report = self.append_chunk(node_index, chunk)?;
        self.nodes[node_index].push_to_inbox(report);
        self.poll_node(node_index)
    }

    /// Appends the chunk to the snapshot that is being received.
    fn append_chunk(&mut self, node_index: usize, chunk: StoreChunk) -> Result<Report, Failure> {
        let StoreChunk { meta, offset, data } = chunk;
        let threads = &mut self.nodes[node_index].snapshot_threads;
        if offset == 0 {
            threads.receiving = Some(PartialSnapshot { meta, text: String::new() });
        }

        // `take` removes the partial snapshot, so it is discarded unless the chunk continues it.
        let mut partial = match threads.receiving.take() {
            Some(partial) if partial.meta == meta && partial.text.len() as u64 == offset => partial,
            _ => return Ok(snapshot_broken(meta, "a piece that does not follow")),
        };
        partial.text.push_str(&data);

        let stored_bytes = partial.text.len() as u64;
        if stored_bytes < meta.bytes {
            threads.receiving = Some(partial);
            return Ok(Report::Input(Input::ChunkStored { meta, stored_bytes }));
        }
        self.finish_receiving(node_index, meta, partial.text)
    }

    /// Verifies a snapshot whose last chunk has arrived. At random, reports the snapshot as broken instead.
    fn finish_receiving(&mut self, node_index: usize, meta: SnapshotMeta, text: String) -> Result<Report, Failure> {
        if chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate) {
            return Ok(snapshot_broken(meta, "simulated"));
        }

        self.check_snapshot_against_history(node_index, meta)?;

        let id = self.nodes[node_index].id;
        let state_machine = match snapshot::read(&mut text.as_bytes()) {
            Ok((parsed_meta, state_machine)) if parsed_meta == meta => state_machine,
            other => return fail("chunks", format!("{id} has assembled an invalid snapshot: {other:?}")),
        };
        let snapshot = ReceivedSnapshot { meta, text, store: state_machine };
        Ok(Report::from(SnapshotResult::Received(meta, Ok(snapshot))))
    }

    /// Checks that the snapshot matches the committed log. Skips a disk from a backup or from another cluster, because
    /// the checker does not know the history of such a disk.
    fn check_snapshot_against_history(&mut self, node_index: usize, meta: SnapshotMeta) -> CheckResult {
        if self.disks[node_index].is_checkable() {
            self.checker.check_snapshot(self.nodes[node_index].id, meta)?;
        }
        Ok(())
    }
}

fn snapshot_broken(meta: SnapshotMeta, reason: &str) -> Report {
    Report::Input(Input::SnapshotDiscarded { meta, why: reason.to_owned() })
}
