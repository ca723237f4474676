//! Snapshots from the loop's side (§7): when to seal the log, and how the results of the snapshot thread take effect.
//! The loop itself only writes one small file, renames, and syncs a directory.

use std::sync::Arc;

use super::replica::Replica;
use super::snapshots::{self, Job};
use crate::disk::{DiskError, Made, Published, Received, Receiver, Sealed, SnapshotFile, Stored, Wal};
use crate::event::Fact;
use crate::node::inbox::{Inbox, Incoming, SnapshotResult};
use crate::node::queue::Queue;
use crate::node::shared::Shared;
use crate::policy::{LogFiles, frees_enough};
use crate::raft::ready::Input;
use crate::store::Store;
use crate::types::message::{SendChunk, StoreChunk};
use crate::types::{Record, SnapshotMeta};

pub struct Compaction {
    /// The jobs for the snapshot thread.
    jobs: Arc<Queue<Job>>,
    /// Only a log with more bytes than this is compacted.
    min_log_bytes: u64,
    is_writing: bool,
    /// The snapshot whose file is being verified.
    verifying: Option<SnapshotMeta>,
    /// The snapshot that replaces the beginning of the log, for followers that need it.
    file: Option<Arc<SnapshotFile>>,
    /// Whole snapshots from leaders that the loop has heard of in this turn: usually one, but more if leaders changed
    /// while the thread was busy.
    received: Vec<Stored>,
    /// The content of a snapshot that is on disk and will replace the state machine.
    installed_store: Option<Store>,
}

impl Compaction {
    /// Starts the snapshot thread. `file` is the node's present snapshot.
    pub fn start(
        receiver: Receiver,
        inbox: Inbox,
        min_log_bytes: u64,
        file: Option<Arc<SnapshotFile>>,
    ) -> Result<Compaction, String> {
        let jobs = snapshots::start(receiver, inbox)?;
        let received = Vec::new();
        Ok(Compaction {
            jobs,
            min_log_bytes,
            is_writing: false,
            verifying: None,
            file,
            received,
            installed_store: None,
        })
    }

    /// Frees something large in the snapshot thread, or here if too much waits there.
    pub fn free(&self, value: impl Send + 'static) {
        self.jobs.try_push(Job::Drop(Box::new(value)));
    }

    /// Handles a result of the snapshot thread. Returns the input for the algorithm, if there is one.
    pub fn on_result(&mut self, result: SnapshotResult, replica: &mut Replica) -> Result<Option<Input>, DiskError> {
        match result {
            SnapshotResult::Made(Ok(made)) => self.publish(made, replica),
            SnapshotResult::Made(Err(why)) => self.on_snapshot_error(why, replica).map(|()| None),
            SnapshotResult::Checked(result) => self.on_verified(result, replica).map(|()| None),
            SnapshotResult::Stored(meta, received) => Ok(Some(self.on_chunk_stored(meta, received?, replica))),
        }
    }

    /// Seals a long log, and makes a snapshot if that frees enough. Call it only when all is on disk: the new log file
    /// begins with the state in memory.
    pub fn compact_if_due(&mut self, replica: &mut Replica) -> Result<(), DiskError> {
        let Replica { raft, wal, store, .. } = &*replica;
        let files = LogFiles { grown_bytes: wal.grown_bytes(), limit: self.min_log_bytes };
        // After a start it takes many steps to apply the log again. A new file would repeat what is not applied.
        let is_applying = store.last_applied() < raft.commit_index();
        if self.is_writing || is_applying || raft.snapshot_due(&files).is_none() {
            return Ok(());
        }
        let is_damaged = self.file.is_none() && raft.snapshot().is_some();
        let snapshot_bytes = self.file.as_ref().map_or(0, |file| file.meta().bytes);
        if is_damaged || frees_enough(snapshot_bytes + wal.log_bytes(), store.strings().bytes()) {
            return self.start_snapshot(replica);
        }
        if wal.active_bytes() > self.min_log_bytes {
            self.free(rotate_log(replica)?);
        }
        Ok(())
    }

    /// Seals the log, and lets the thread write a copy of the state machine as a snapshot.
    fn start_snapshot(&mut self, replica: &mut Replica) -> Result<(), DiskError> {
        self.jobs.force_push(Job::Write(rotate_log(replica)?));
        self.is_writing = true;
        Ok(())
    }

    /// The snapshot is made. It replaces what it was made of, unless a leader's newer one already did.
    fn publish(&mut self, made: Made, replica: &mut Replica) -> Result<Option<Input>, DiskError> {
        self.is_writing = false;
        match replica.write(replica.status(), |wal| wal.publish(made))? {
            Published::InPlace(file) => {
                let meta = file.meta();
                self.replace_file(Some(file));
                Ok(Some(Input::SnapshotMade { meta }))
            }
            Published::Outdated(made) => {
                self.free(made);
                Ok(None)
            }
        }
    }

    /// No snapshot was made. The sealed log stays on the disk as it is.
    fn on_snapshot_error(&mut self, error: DiskError, replica: &mut Replica) -> Result<(), DiskError> {
        self.is_writing = false;
        let DiskError { path, what, no_room: true, .. } = error else { return Err(error) };
        let help =
            "help: free some disk space. The node keeps running, and retries when the log has grown by the same amount";
        replica.report(Fact::Error { text: format!("{}: {what}; {help}", path.display()) });
        Ok(())
    }

    /// A follower did not take this snapshot, or a piece of it cannot be read. If it is the present one, verify its
    /// file.
    pub fn verify(&mut self, meta: SnapshotMeta) {
        if let Some(file) = self.file(meta).filter(|_| !self.is_writing && self.verifying.is_none()) {
            self.jobs.force_push(Job::Verify(file.clone()));
            self.verifying = Some(meta);
        }
    }

    /// The file is verified, or this is wrong with it. A newer one may have replaced it since.
    fn on_verified(&mut self, result: Result<(), String>, replica: &mut Replica) -> Result<(), DiskError> {
        match self.verifying.take().zip(result.err()) {
            Some((meta, why)) if self.file(meta).is_some() => {
                // No follower gets it any more, so none complains of it while there is no room for the new one.
                self.replace_file(None);
                let text = format!(
                    "the snapshot on this node's disk is damaged: {why}; writing a new one from memory. Do not \
                     trust this disk"
                );
                replica.report(Fact::Error { text });
                if self.is_writing { Ok(()) } else { self.start_snapshot(replica) }
            }
            _ => Ok(()),
        }
    }

    /// Sends a chunk to a follower, unless its snapshot has been replaced. The leader then restarts with the new one.
    pub fn send_chunk(&self, chunk: SendChunk, node: &Shared) {
        if let (Some(link), Some(file)) = (node.links.get(&chunk.to), self.file(chunk.meta)) {
            link.send_chunk(file.clone(), chunk);
        }
    }

    /// Queues a chunk from the leader for the snapshot thread, or tells the algorithm that the queue is full.
    pub fn store_chunk(&self, chunk: StoreChunk, inbox: &Inbox) {
        let (meta, why) = (chunk.meta, "too many chunks are waiting for the disk".to_string());
        if !self.jobs.try_push(Job::Store(chunk)) {
            inbox.force_push(Incoming::Input(Input::SnapshotBroken { meta, why }));
        }
    }

    /// A piece of a leader's snapshot is stored, or it was the last piece and the snapshot is wrong.
    fn on_chunk_stored(&mut self, meta: SnapshotMeta, received: Received, replica: &Replica) -> Input {
        match received {
            Received::Through(through) => Input::ChunkStored { meta, through },
            Received::Broken(why) => Input::SnapshotBroken { meta, why },
            Received::Whole(stored) => {
                let (store, raft) = (&replica.store, &replica.raft);
                let extends_state = stored.store().descends_from(store, raft.committed_after(store.last_applied()));
                let identity = stored.identity().clone();
                self.received.push(*stored);
                Input::SnapshotStored { meta, identity, goes_on: extends_state }
            }
        }
    }

    /// Writes a leader's snapshot and a new log file in place of all that is on disk.
    pub fn install(&mut self, meta: SnapshotMeta, records: &[Record], wal: &mut Wal) -> Result<(), DiskError> {
        let Some(position) = self.received.iter().position(|stored| stored.meta() == meta) else {
            panic!("the snapshot through {} is installed, but was never stored", meta.last)
        };
        let (file, store) = wal.install(records, self.received.swap_remove(position))?;
        self.installed_store = Some(store);
        self.replace_file(Some(file));
        Ok(())
    }

    /// The snapshot is on disk: its content replaces the state machine.
    pub fn replace_store(&mut self, meta: SnapshotMeta, store: &mut Store) {
        let Some(new) = self.installed_store.take().filter(|new| new.last_applied() == meta.last.index) else {
            panic!("the snapshot through {} is installed, but was never written", meta.last)
        };
        self.free(std::mem::replace(store, new));
    }

    /// Frees the stored snapshots that the algorithm did not want.
    pub fn free_unused_snapshots(&mut self) {
        let stored = std::mem::take(&mut self.received);
        if !stored.is_empty() {
            self.free(stored);
        }
    }

    /// The snapshot's file, if it is the present one.
    fn file(&self, meta: SnapshotMeta) -> Option<&Arc<SnapshotFile>> {
        self.file.as_ref().filter(|file| file.meta() == meta)
    }

    fn replace_file(&mut self, file: Option<Arc<SnapshotFile>>) {
        if let Some(old) = std::mem::replace(&mut self.file, file) {
            self.free(old);
        }
    }
}

/// The log goes on in a new file. Returns the state so far, ready to become a snapshot: a copy, which shares all texts.
fn rotate_log(replica: &mut Replica) -> Result<Sealed, DiskError> {
    let (opening, store) = (replica.raft.opening(replica.store.last_applied()), replica.store.clone());
    replica.write(replica.status(), |wal| wal.rotate(&opening, store))
}
