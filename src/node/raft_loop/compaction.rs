//! The raft loop's part of log compaction (§7): it rotates the log file, and handles the results of the snapshot
//! thread. The loop itself only writes one small file, renames files, and syncs the directory.
//!
//! To *rotate* is to continue the write-ahead log in a new file. The types from `crate::disk` are stages of a snapshot:
//!
//! - This node's own: `Sealed` is the job that writes it, `Made` is the finished temporary file, and `Published` is the
//!   result of making that file the current snapshot.
//! - A leader's: `Receiver` writes its chunks, `Received` is the result for one chunk, and `Stored` is the complete
//!   file.
//!
//! A `Store` is the state machine, and a `Fact` is the content of a line that the node prints.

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
    /// The log is compacted only when it is larger than this.
    min_log_bytes: u64,
    /// True while the snapshot thread is writing a snapshot of this node's state.
    is_writing: bool,
    /// The snapshot whose file is being verified.
    verifying: Option<SnapshotMeta>,
    /// The current snapshot, for followers that need it.
    file: Option<Arc<SnapshotFile>>,
    /// The complete snapshots received in this iteration of the raft loop. There is more than one only if the leader
    /// changed while the snapshot thread was busy.
    received_snapshots: Vec<Stored>,
    /// The state from a snapshot that was just installed on disk. It is about to replace the state machine.
    installed_store: Option<Store>,
}

impl Compaction {
    /// Starts the snapshot thread. `file` is the node's current snapshot.
    pub fn start(
        chunk_writer: Receiver,
        inbox: Inbox,
        min_log_bytes: u64,
        file: Option<Arc<SnapshotFile>>,
    ) -> Result<Compaction, String> {
        let jobs = snapshots::start(chunk_writer, inbox)?;
        let received_snapshots = Vec::new();
        Ok(Compaction {
            jobs,
            min_log_bytes,
            is_writing: false,
            verifying: None,
            file,
            received_snapshots,
            installed_store: None,
        })
    }

    /// Drops a large value on the snapshot thread, or here if that thread's queue is full.
    pub fn free(&self, value: impl Send + 'static) {
        self.jobs.try_push(Job::Drop(Box::new(value)));
    }

    /// Handles a result of the snapshot thread. Returns the input for the algorithm, if there is one.
    pub fn on_result(&mut self, result: SnapshotResult, replica: &mut Replica) -> Result<Option<Input>, DiskError> {
        match result {
            SnapshotResult::Written(Ok(snapshot)) => self.publish(snapshot, replica),
            SnapshotResult::Written(Err(error)) => self.on_snapshot_error(error, replica).map(|()| None),
            SnapshotResult::Verified(result) => self.on_verified(result, replica).map(|()| None),
            SnapshotResult::Stored(meta, outcome) => Ok(Some(self.on_chunk_stored(meta, outcome?, replica))),
        }
    }

    /// Starts a snapshot when the log is long. If a snapshot would free too little space, at most rotates the log.
    /// Everything must be synced before this call, because the new log file starts with the state in memory.
    pub fn compact_if_due(&mut self, replica: &mut Replica) -> Result<(), DiskError> {
        let Replica { raft, wal, store, .. } = &*replica;
        let files = LogFiles { grown_bytes: wal.grown_bytes(), limit: self.min_log_bytes };
        // After a restart, applying the log takes many steps. Wait until that is done, because rotating copies all
        // unapplied entries to the new file.
        let is_applying = store.last_applied() < raft.commit_index();
        if self.is_writing || is_applying || raft.snapshot_due(&files).is_none() {
            return Ok(());
        }
        // `on_verified` has dropped a corrupt snapshot file, so a new one is needed even if it frees no space.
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

    /// Rotates the log, and has the snapshot thread write a copy of the state machine.
    fn start_snapshot(&mut self, replica: &mut Replica) -> Result<(), DiskError> {
        self.jobs.force_push(Job::Write(rotate_log(replica)?));
        self.is_writing = true;
        Ok(())
    }

    /// Replaces the old log files with the new snapshot, unless a newer one from a leader was installed meanwhile.
    fn publish(&mut self, snapshot: Made, replica: &mut Replica) -> Result<Option<Input>, DiskError> {
        self.is_writing = false;
        match replica.write(replica.status(), |wal| wal.publish(snapshot))? {
            Published::InPlace(file) => {
                let meta = file.meta();
                self.replace_file(Some(file));
                Ok(Some(Input::SnapshotMade { meta }))
            }
            Published::Outdated(snapshot) => {
                self.free(snapshot);
                Ok(None)
            }
        }
    }

    /// Handles a failure to write a snapshot. A full disk is only reported, and the old log files are kept. Any other
    /// error is fatal.
    fn on_snapshot_error(&mut self, error: DiskError, replica: &mut Replica) -> Result<(), DiskError> {
        self.is_writing = false;
        let DiskError { path, what: description, no_room: true, .. } = error else { return Err(error) };
        let help =
            "help: free some disk space. The node keeps running, and retries when the log has grown by the same amount";
        replica.report(Fact::Error { text: format!("{}: {description}; {help}", path.display()) });
        Ok(())
    }

    /// Starts verifying the current snapshot file, after a follower rejected it or a chunk could not be read.
    pub fn verify(&mut self, meta: SnapshotMeta) {
        if let Some(file) = self.file(meta).filter(|_| !self.is_writing && self.verifying.is_none()) {
            self.jobs.force_push(Job::Verify(file.clone()));
            self.verifying = Some(meta);
        }
    }

    /// Handles the result of `verify`. Writes a new snapshot if the verified one is corrupt, and is still the current
    /// one.
    fn on_verified(&mut self, result: Result<(), String>, replica: &mut Replica) -> Result<(), DiskError> {
        match self.verifying.take().zip(result.err()) {
            Some((meta, reason)) if self.file(meta).is_some() => {
                // Stop sending it at once. If the disk is too full for a new snapshot, followers would otherwise
                // receive and reject the corrupt one again and again.
                self.replace_file(None);
                let text = format!(
                    "the snapshot on this node's disk is damaged: {reason}; writing a new one from memory. Do not \
                     trust this disk"
                );
                replica.report(Fact::Error { text });
                if self.is_writing { Ok(()) } else { self.start_snapshot(replica) }
            }
            _ => Ok(()),
        }
    }

    /// Sends a chunk to a follower. Drops the chunk if its snapshot has been replaced, because the algorithm then
    /// restarts the transfer with the new snapshot.
    pub fn send_chunk(&self, chunk: SendChunk, node: &Shared) {
        if let (Some(link), Some(file)) = (node.links.get(&chunk.to), self.file(chunk.meta)) {
            link.send_chunk(file.clone(), chunk);
        }
    }

    /// Queues a chunk from the leader for the snapshot thread, or tells the algorithm that the queue is full.
    pub fn store_chunk(&self, chunk: StoreChunk, inbox: &Inbox) {
        let (meta, reason) = (chunk.meta, "too many chunks are waiting for the disk".to_string());
        if !self.jobs.try_push(Job::Store(chunk)) {
            inbox.force_push(Incoming::Input(Input::SnapshotBroken { meta, why: reason }));
        }
    }

    /// Converts the result of storing a chunk to an input. After the last chunk, also checks that the snapshot contains
    /// everything that this node has committed.
    fn on_chunk_stored(&mut self, meta: SnapshotMeta, outcome: Received, replica: &Replica) -> Input {
        match outcome {
            Received::Through(stored_bytes) => Input::ChunkStored { meta, through: stored_bytes },
            Received::Broken(reason) => Input::SnapshotBroken { meta, why: reason },
            Received::Whole(snapshot) => {
                let (store, raft) = (&replica.store, &replica.raft);
                let extends_state = snapshot.store().descends_from(store, raft.committed_after(store.last_applied()));
                let identity = snapshot.identity().clone();
                self.received_snapshots.push(*snapshot);
                Input::SnapshotStored { meta, identity, goes_on: extends_state }
            }
        }
    }

    /// Replaces everything on disk with a leader's snapshot and a new log file.
    pub fn install(&mut self, meta: SnapshotMeta, records: &[Record], wal: &mut Wal) -> Result<(), DiskError> {
        let Some(position) = self.received_snapshots.iter().position(|snapshot| snapshot.meta() == meta) else {
            panic!("the snapshot through {} is installed, but was never stored", meta.last)
        };
        let (file, store) = wal.install(records, self.received_snapshots.swap_remove(position))?;
        self.installed_store = Some(store);
        self.replace_file(Some(file));
        Ok(())
    }

    /// Replaces the state machine with the snapshot that `install` has written.
    pub fn replace_store(&mut self, meta: SnapshotMeta, store: &mut Store) {
        let Some(new_store) = self.installed_store.take().filter(|store| store.last_applied() == meta.last.index)
        else {
            panic!("the snapshot through {} is installed, but was never written", meta.last)
        };
        self.free(std::mem::replace(store, new_store));
    }

    /// Frees the received snapshots that the algorithm did not install.
    pub fn free_unused_snapshots(&mut self) {
        let snapshots = std::mem::take(&mut self.received_snapshots);
        if !snapshots.is_empty() {
            self.free(snapshots);
        }
    }

    /// Returns the file of this snapshot, if it is the current one.
    fn file(&self, meta: SnapshotMeta) -> Option<&Arc<SnapshotFile>> {
        self.file.as_ref().filter(|file| file.meta() == meta)
    }

    fn replace_file(&mut self, file: Option<Arc<SnapshotFile>>) {
        if let Some(old_file) = std::mem::replace(&mut self.file, file) {
            self.free(old_file);
        }
    }
}

/// Continues the log in a new file. Returns the job that writes the snapshot, with a copy of the state machine. That
/// copy is cheap, because it shares its strings with the original.
fn rotate_log(replica: &mut Replica) -> Result<Sealed, DiskError> {
    let (first_records, store) = (replica.raft.opening_records(replica.store.last_applied()), replica.store.clone());
    replica.write(replica.status(), |wal| wal.rotate(&first_records, store))
}
