//! Simulates a node's background threads, which write and verify snapshots, and send and store snapshot chunks.

use super::checker::{CheckResult, fail};
use super::disk::Snapshot;
use super::io::{ReceivedSnapshot, disk_error};
use super::profile::{MS, Micros, between, chance_per_mille};
use super::world::{NodeTask, World};
use crate::node::inbox::{Incoming, SnapshotResult};
use crate::raft::ready::Input;
use crate::store::snapshot;
use crate::types::SnapshotMeta;
use crate::types::message::{Body, Message, SendChunk, StoreChunk};

/// The state of a node's snapshot threads. It is lost in a crash.
#[derive(Default)]
pub struct SnapshotThreads {
    /// The snapshot that is being received from the leader: its metadata, and the text received so far.
    receiving: Option<(SnapshotMeta, String)>,
    /// When the thread that stores chunks will have finished its queued work.
    storing_busy_until: Micros,
}

impl World {
    pub fn start_writing_snapshot(&mut self, node_index: usize, snapshot: Snapshot) -> CheckResult {
        if self.disks[node_index].is_checkable() {
            self.checker.check_snapshot(self.nodes[node_index].id, snapshot.meta)?;
        }
        let delay = between(&mut self.rng, self.profile.snapshot_time);
        self.schedule_task(delay, node_index, NodeTask::FinishSnapshot(snapshot));
        Ok(())
    }

    /// Reports the result of writing a snapshot to the node's main loop. The write randomly fails with a full disk.
    pub fn finish_snapshot(&mut self, node_index: usize, snapshot: Snapshot) -> CheckResult {
        let is_disk_full = chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate);
        let result = if is_disk_full { Err(disk_error("snapshot", true)) } else { Ok(snapshot) };
        self.nodes[node_index].queue(SnapshotResult::Written(result).into());
        self.poll_node(node_index)
    }

    /// Simulates the node's check of its snapshot file. The check randomly reports corruption.
    pub fn verify_snapshot(&mut self, node_index: usize) {
        let is_corrupt = chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate);
        self.nodes[node_index]
            .queue(SnapshotResult::Verified(if is_corrupt { Err("simulated".into()) } else { Ok(()) }).into());
    }

    /// Schedules the sending of a chunk, or randomly drops it to imitate a lost connection or a full queue.
    pub fn schedule_send_chunk(&mut self, node_index: usize, chunk: SendChunk) {
        if !chance_per_mille(&mut self.rng, self.profile.chunk_loss_rate) {
            let delay = between(&mut self.rng, (0, self.profile.chunk_delay));
            self.schedule_task(delay, node_index, NodeTask::SendChunk(chunk));
        }
    }

    /// Schedules the storing of a received chunk. One thread stores all chunks, so each waits for the previous chunk.
    pub fn schedule_store_chunk(&mut self, node_index: usize, chunk: StoreChunk) {
        let duration = between(&mut self.rng, (0, self.profile.chunk_delay));
        let snapshot_threads = &mut self.nodes[node_index].snapshot_threads;
        snapshot_threads.storing_busy_until = snapshot_threads.storing_busy_until.max(self.now) + duration;
        let delay = snapshot_threads.storing_busy_until - self.now;
        self.schedule_task(delay, node_index, NodeTask::StoreChunk(chunk));
    }

    /// Reads a chunk from the snapshot file and sends it, unless the snapshot has been replaced.
    pub fn send_chunk(&mut self, node_index: usize, chunk: SendChunk) -> CheckResult {
        let SendChunk { to, term, meta, offset, bytes } = chunk;
        let file = self.disks[node_index].snapshot().filter(|snapshot| snapshot.meta == meta);
        let Some(text) = file.map(|file| file.text.clone()) else {
            return Ok(());
        };
        if offset > meta.bytes {
            return fail("chunks", format!("{} sends from byte {offset} of {meta:?}", self.nodes[node_index].id));
        }
        let mut end = text.len().min(offset as usize + bytes);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        let data = text[offset as usize..end].into();
        self.transmit(node_index, to, &Message { term, body: Body::InstallSnapshot { meta, offset, data } }, None)
    }

    /// Stores a received chunk. After the last chunk, verifies the whole snapshot.
    pub fn store_chunk(&mut self, node_index: usize, chunk: StoreChunk) -> CheckResult {
        let StoreChunk { meta, offset, data } = chunk;
        let node = &mut self.nodes[node_index];
        if offset == 0 {
            node.snapshot_threads.receiving = Some((meta, String::new()));
        }
        let snapshot_broken = |reason: &str| Incoming::Input(Input::SnapshotBroken { meta, why: reason.to_owned() });
        let result = match node.snapshot_threads.receiving.take() {
            Some((expected_meta, mut text)) if expected_meta == meta && text.len() as u64 == offset => {
                text.push_str(&data);
                let stored_bytes = text.len() as u64;
                if stored_bytes < meta.bytes {
                    node.snapshot_threads.receiving = Some((meta, text));
                    Incoming::Input(Input::ChunkStored { meta, through: stored_bytes })
                } else if chance_per_mille(&mut self.rng, self.profile.snapshot_failure_rate) {
                    snapshot_broken("simulated")
                } else {
                    if self.disks[node_index].is_checkable() {
                        self.checker.check_snapshot(node.id, meta)?;
                    }
                    match snapshot::read(&mut text.as_bytes()) {
                        Ok((parsed_meta, store)) if parsed_meta == meta => {
                            SnapshotResult::Received(meta, Ok(ReceivedSnapshot { meta, text, store })).into()
                        }
                        other => {
                            return fail("chunks", format!("{} has assembled an invalid snapshot: {other:?}", node.id));
                        }
                    }
                }
            }
            _ => snapshot_broken("a piece that does not follow"),
        };
        node.queue(result);
        self.poll_node(node_index)
    }
}

/// The possible `(min, max)` ranges for the time that writing a snapshot takes. Each run uses one range.
pub const SNAPSHOT_TIMES: [(Micros, Micros); 3] = [(0, 0), (MS, 5 * MS), (20 * MS, 300 * MS)];
