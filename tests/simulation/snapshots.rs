//! The background threads of a simulated node. They write and verify snapshots, and send and store their chunks.

use super::checker::{Checked, fail};
use super::disk::Snapshot;
use super::io::{ReceivedSnapshot, disk_error};
use super::profile::{MS, Micros, between, chance};
use super::world::{Work, World};
use crate::node::inbox::{Incoming, SnapshotResult};
use crate::raft::ready::Input;
use crate::store::snapshot;
use crate::types::SnapshotMeta;
use crate::types::message::{Body, Message, SendChunk, StoreChunk};

/// The state of those threads; a crash loses it.
#[derive(Default)]
pub struct Snapshots {
    /// The stored pieces of a leader's snapshot.
    receiving: Option<(SnapshotMeta, String)>,
    /// When the storing thread has finished its present work.
    thread_free_at: Micros,
}

impl World {
    pub fn start_writing_snapshot(&mut self, n: usize, snapshot: Snapshot) -> Checked {
        if self.disks[n].is_judged() {
            self.judge.snapshot(self.nodes[n].id, snapshot.meta)?;
        }
        let after = between(&mut self.random, self.profile.snapshot_time);
        self.push_work(after, n, Work::FinishSnapshot(snapshot));
        Ok(())
    }

    /// The thread has written the snapshot, or the disk had no room for it.
    pub fn finish_snapshot(&mut self, n: usize, snapshot: Snapshot) -> Checked {
        let is_full = chance(&mut self.random, self.profile.broken_snapshot);
        let result = if is_full { Err(disk_error("snapshot", true)) } else { Ok(snapshot) };
        self.nodes[n].queue(SnapshotResult::Written(result).into());
        self.attend(n)
    }

    pub fn verify_snapshot(&mut self, n: usize) {
        let is_corrupt = chance(&mut self.random, self.profile.broken_snapshot);
        self.nodes[n].queue(SnapshotResult::Verified(if is_corrupt { Err("simulated".into()) } else { Ok(()) }).into());
    }

    /// Queues a piece for the sender's thread. Some are lost: there is no connection, or its queue is full.
    pub fn queues_chunk(&mut self, n: usize, send: SendChunk) {
        if !chance(&mut self.random, self.profile.chunk_loss) {
            let after = between(&mut self.random, (0, self.profile.chunk_delay));
            self.push_work(after, n, Work::SendChunk(send));
        }
    }

    /// Queues a piece for the storing thread, which stores one after the other.
    pub fn queues_storing(&mut self, n: usize, chunk: StoreChunk) {
        let takes = between(&mut self.random, (0, self.profile.chunk_delay));
        let snapshots = &mut self.nodes[n].snapshots;
        snapshots.thread_free_at = snapshots.thread_free_at.max(self.now) + takes;
        let after = snapshots.thread_free_at - self.now;
        self.push_work(after, n, Work::StoreChunk(chunk));
    }

    /// A sender's thread reads a piece from the file, if it is still there, and sends it.
    pub fn sends_chunk(&mut self, n: usize, send: SendChunk) -> Checked {
        let SendChunk { to, term, meta, offset, bytes } = send;
        let file = self.disks[n].snapshot().filter(|snapshot| snapshot.meta == meta);
        let Some(text) = file.map(|file| file.text.clone()) else {
            return Ok(());
        };
        if offset > meta.bytes {
            return fail("chunks", format!("{} sends from byte {offset} of {meta:?}", self.nodes[n].id));
        }
        let mut end = text.len().min(offset as usize + bytes);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        let data = text[offset as usize..end].into();
        self.carry(n, to, &Message { term, body: Body::InstallSnapshot { meta, offset, data } }, None)
    }

    /// The thread stores a piece, and after the last one verifies the whole.
    pub fn stores_chunk(&mut self, n: usize, chunk: StoreChunk) -> Checked {
        let StoreChunk { meta, offset, data } = chunk;
        let node = &mut self.nodes[n];
        if offset == 0 {
            node.snapshots.receiving = Some((meta, String::new()));
        }
        let broken = |why: &str| Incoming::Input(Input::SnapshotBroken { meta, why: why.to_owned() });
        let item = match node.snapshots.receiving.take() {
            Some((of, mut text)) if of == meta && text.len() as u64 == offset => {
                text.push_str(&data);
                let through = text.len() as u64;
                if through < meta.bytes {
                    node.snapshots.receiving = Some((meta, text));
                    Incoming::Input(Input::ChunkStored { meta, through })
                } else if chance(&mut self.random, self.profile.broken_snapshot) {
                    broken("simulated")
                } else {
                    if self.disks[n].is_judged() {
                        self.judge.snapshot(node.id, meta)?;
                    }
                    match snapshot::read(&mut text.as_bytes()) {
                        Ok((found, store)) if found == meta => {
                            SnapshotResult::Received(meta, Ok(ReceivedSnapshot { meta, text, store })).into()
                        }
                        other => return fail("chunks", format!("{} has put together {other:?}", node.id)),
                    }
                }
            }
            _ => broken("a piece that does not follow"),
        };
        node.queue(item);
        self.attend(n)
    }
}

/// The shortest and the longest time to make a snapshot.
pub const SNAPSHOT_TIMES: [(Micros, Micros); 3] = [(0, 0), (MS, 5 * MS), (20 * MS, 300 * MS)];
