//! Snapshots of a simulated node. The loop seals the log and puts snapshots in place; a separate thread makes them and
//! stores a leader's pieces; a sender's thread reads the pieces.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::policy::LogFiles;
use crate::raft::ready::Input;
use crate::store::Store;
use crate::store::snapshot;
use crate::types::message::{Body, Message, SendChunk, StoreChunk};
use crate::types::{NodeId, SnapshotMeta};

use super::disk::Snapshot;
use super::judge::{Checked, fail};
use super::profile::{MS, Micros, between, chance};
use super::world::{Work, World};

/// A node's snapshots in memory; a crash loses them.
#[derive(Default)]
pub struct Snapshots {
    /// The snapshot under construction, and whether it is ready.
    job: Option<(Snapshot, bool)>,
    /// The stored pieces of a leader's snapshot.
    receiving: Option<(SnapshotMeta, String)>,
    /// A leader's snapshot, whole and verified.
    stored: Option<(SnapshotMeta, Rc<str>, Store)>,
    /// Those that steps have installed, until their batch is on disk.
    installing: VecDeque<(SnapshotMeta, Store)>,
    /// When the storing thread has finished its present work.
    thread_free_at: Micros,
}

impl Snapshots {
    /// The step installs the snapshot that was stored last. Returns its text, for the disk.
    pub fn takes_over(&mut self, node: NodeId, meta: SnapshotMeta) -> Result<Rc<str>, super::judge::Failure> {
        match self.stored.take() {
            Some((stored, text, store)) if stored == meta => {
                self.installing.push_back((meta, store));
                Ok(text)
            }
            other => fail("installs", format!("{node} installs {meta:?}, stored is {:?}", other.map(|other| other.0))),
        }
    }

    /// The state machine of the snapshot that is now on disk.
    pub fn installed(&mut self, meta: SnapshotMeta) -> Option<Store> {
        let (installed, store) = self.installing.pop_front()?;
        (installed == meta).then_some(store)
    }
}

impl World {
    /// Between two turns, with everything on disk: puts a ready snapshot in place, or begins one.
    pub fn keeps_house(&mut self, n: usize) -> Checked {
        let node = &mut self.nodes[n];
        let Some(raft) = node.raft.as_ref().filter(|_| node.is_idle(self.now)) else { return Ok(()) };
        if let Some((made, _)) = node.snapshots.job.take_if(|(_, ready)| *ready) {
            return self.publishes(n, made);
        }
        let disk = &self.disks[n];
        let files = LogFiles { grown_bytes: disk.grown_bytes(), limit: self.profile.snapshot_bytes };
        let due = match self.profile.seals_at_any_time {
            true => raft.compactable_index().filter(|_| !raft.is_sending_snapshot()),
            false => raft.snapshot_due(&files),
        };
        let Some(through) = due.filter(|_| node.snapshots.job.is_none()) else { return Ok(()) };
        let (id, sum, opening) = (raft.log().id(through), raft.log().checksum(through), raft.opening_records(through));
        let Some(id) = id else { return Ok(()) };
        let before = disk.durable.clone();
        self.disks[n].begin_file(opening);
        if self.stopped_here(n) || self.disk_fails(n, "sync a new file") {
            return Ok(());
        }
        self.disks[n].sync()?;
        if self.disks[n].durable != before {
            let why =
                format!("{} opens a file with {:?}, its log is {before:?}", self.nodes[n].id, self.disks[n].durable);
            return fail("openings", why);
        }
        if self.stopped_here(n) {
            return Ok(());
        }
        let made = self.disks[n].make(id, sum)?;
        if self.disks[n].is_judged() {
            self.judge.snapshot(self.nodes[n].id, made.meta)?;
        }
        self.nodes[n].snapshots.job = Some((made, false));
        let after = between(&mut self.random, self.profile.snapshot_time);
        self.push_work(after, n, Work::TakeSnapshot);
        Ok(())
    }

    /// The thread has made the snapshot, or the disk had no room for it.
    pub fn snapshot_made(&mut self, n: usize) -> Checked {
        if chance(&mut self.random, self.profile.broken_snapshot) {
            self.nodes[n].snapshots.job = None;
        }
        self.nodes[n].snapshots.job.iter_mut().for_each(|(_, ready)| *ready = true);
        self.attend(n)
    }

    fn publishes(&mut self, n: usize, made: Snapshot) -> Checked {
        let meta = made.meta;
        if !self.disks[n].rename_made(made) || self.stopped_here(n) {
            return Ok(());
        }
        self.disks[n].sync_directory(&mut self.random)?;
        if self.stopped_here(n) {
            return Ok(());
        }
        self.note(format!("{} has made a snapshot through {}", self.nodes[n].id, meta.last));
        self.nodes[n].inbox.push(Input::SnapshotMade { meta });
        self.attend(n)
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
        let broken = |why: &str| Input::SnapshotBroken { meta, why: why.to_owned() };
        let input = match node.snapshots.receiving.take() {
            Some((of, mut text)) if of == meta && text.len() as u64 == offset => {
                text.push_str(&data);
                let through = text.len() as u64;
                if through < meta.bytes {
                    node.snapshots.receiving = Some((meta, text));
                    Input::ChunkStored { meta, through }
                } else if chance(&mut self.random, self.profile.broken_snapshot) {
                    broken("simulated")
                } else {
                    if self.disks[n].is_judged() {
                        self.judge.snapshot(node.id, meta)?;
                    }
                    match snapshot::read(&mut text.as_bytes()) {
                        Ok((found, store)) if found == meta => {
                            let Some(raft) = &node.raft else { return Ok(()) };
                            let goes_on = store.descends_from(&node.store, raft.committed_after(node.applied));
                            let identity = store.identity().clone();
                            node.snapshots.stored = Some((meta, text.into(), store));
                            Input::SnapshotStored { meta, identity, goes_on }
                        }
                        other => return fail("chunks", format!("{} has put together {other:?}", node.id)),
                    }
                }
            }
            _ => broken("a piece that does not follow"),
        };
        node.inbox.push(input);
        self.attend(n)
    }
}

/// The shortest and the longest time to make a snapshot.
pub const SNAPSHOT_TIMES: [(Micros, Micros); 3] = [(0, 0), (MS, 5 * MS), (20 * MS, 300 * MS)];
