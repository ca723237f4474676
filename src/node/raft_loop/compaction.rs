//! The raft loop's part of log compaction (§7): it rotates the log file, and handles the results of the snapshot
//! thread. The loop itself only writes one small file, renames files, and syncs the directory.
//!
//! To *rotate* is to continue the write-ahead log in a new file.
//!
//! A `Store` is the state machine.

use std::time::Duration;

use super::io::Io;
use super::replica::Replica;
use crate::disk::DiskError;
use crate::event::EventKind;
use crate::node::inbox::SnapshotResult;
use crate::policy::{LogFiles, frees_enough};
use crate::raft::ready::Input;
use crate::store::Store;
use crate::types::message::SendChunk;
use crate::types::{Record, SnapshotMeta};

/// The delay before the second attempt to replace a corrupt snapshot. It doubles, because each attempt adds a log file.
const FIRST_REPAIR_DELAY: Duration = Duration::from_millis(100);

pub struct Compaction<I: Io> {
    /// The log is compacted only when it is larger than this.
    min_log_bytes: u64,
    /// True while the snapshot thread is writing a snapshot of this node's state.
    is_writing: bool,
    /// The snapshot whose file is being verified.
    verifying: Option<SnapshotMeta>,
    /// The snapshot on disk, unless its file is corrupt.
    current: Option<SnapshotMeta>,
    /// While the file is corrupt: the time of the next attempt to replace it, and the delay after that attempt.
    repair_at: Duration,
    repair_delay: Duration,
    /// A leader's complete snapshot, which the next step may install.
    received: Option<I::Received>,
    /// The state from a snapshot that was just installed on disk. It is about to replace the state machine.
    installed_store: Option<Store>,
}

impl<I: Io> Compaction<I> {
    pub fn new(min_log_bytes: u64, current: Option<SnapshotMeta>) -> Self {
        Compaction {
            min_log_bytes,
            is_writing: false,
            verifying: None,
            current,
            repair_at: Duration::ZERO,
            repair_delay: FIRST_REPAIR_DELAY,
            received: None,
            installed_store: None,
        }
    }

    /// Handles a result of the snapshot thread. Returns the input for the algorithm, if there is one.
    pub fn on_result(
        &mut self,
        result: SnapshotResult<I::Written, I::Received>,
        replica: &mut Replica<I>,
    ) -> Result<Option<Input>, DiskError> {
        match result {
            SnapshotResult::Written(Ok(snapshot)) => self.publish(snapshot, replica),
            SnapshotResult::Written(Err(error)) => self.on_snapshot_error(error, replica).map(|()| None),
            SnapshotResult::Verified(result) => {
                self.on_verified(result, replica);
                Ok(None)
            }
            SnapshotResult::Received(meta, snapshot) => Ok(Some(self.on_received(meta, snapshot?, replica))),
        }
    }

    /// Starts a snapshot when the log is long. If a snapshot would free too little space, at most rotates the log.
    /// Everything must be synced before this call, because the new log file starts with the state in memory.
    pub fn compact_if_due(&mut self, replica: &mut Replica<I>) -> Result<(), DiskError> {
        let (Replica { raft, store, .. }, size) = (&*replica, replica.io.log_size());
        let files = LogFiles { grown_bytes: size.grown_bytes, limit: self.min_log_bytes };
        // After a restart, applying the log takes many steps. Wait until that is done, because rotating copies all
        // unapplied entries to the new file.
        let is_applying = store.last_applied() < raft.commit_index();
        // A corrupt snapshot is replaced even if that frees no space. The log may not grow until a follower has it.
        let is_damaged = self.current.is_none() && raft.snapshot().is_some();
        let is_repair_due = is_damaged && replica.io.now() >= self.repair_at;
        if self.is_writing || is_applying || !(is_repair_due || raft.snapshot_due(&files).is_some()) {
            return Ok(());
        }
        let snapshot_bytes = self.current.map_or(0, |meta| meta.bytes);
        let needs_snapshot = is_damaged || frees_enough(snapshot_bytes + size.log_bytes, store.strings().bytes());
        let needs_new_file = needs_snapshot || size.active_bytes > self.min_log_bytes;
        if !needs_new_file || !replica.may_change_files()? {
            return Ok(());
        }
        if is_repair_due {
            self.repair_at = replica.io.now() + self.repair_delay;
            self.repair_delay *= 2;
        }
        if needs_snapshot { self.start_snapshot(replica) } else { rotate_log(replica, I::rotate) }
    }

    /// Rotates the log, and has the snapshot thread write a copy of the state machine.
    fn start_snapshot(&mut self, replica: &mut Replica<I>) -> Result<(), DiskError> {
        // The copy is cheap, because it shares its strings with the original.
        let store = replica.store.clone();
        rotate_log(replica, |io, opening| io.start_snapshot(opening, store))?;
        self.is_writing = true;
        Ok(())
    }

    /// Replaces the old log files with the new snapshot, unless a newer one from a leader was installed meanwhile.
    fn publish(&mut self, snapshot: I::Written, replica: &mut Replica<I>) -> Result<Option<Input>, DiskError> {
        self.is_writing = false;
        let published = replica.write(replica.status(), |io| io.publish(snapshot))?;
        self.current = published.or(self.current);
        Ok(published.map(|meta| Input::SnapshotMade { meta }))
    }

    /// Handles a failure to write a snapshot. A full disk is only reported, and the old log files are kept. Any other
    /// error is fatal.
    fn on_snapshot_error(&mut self, error: DiskError, replica: &mut Replica<I>) -> Result<(), DiskError> {
        self.is_writing = false;
        let DiskError { path, what: description, no_room: true, .. } = error else { return Err(error) };
        let help = "help: free some disk space. The node keeps running, and retries later";
        replica.report(EventKind::Error { text: format!("{}: {description}; {help}", path.display()) });
        Ok(())
    }

    /// Starts verifying the current snapshot file, after a follower rejected it or a chunk could not be read.
    pub fn verify(&mut self, meta: SnapshotMeta, io: &mut I) {
        if self.current == Some(meta) && !self.is_writing && self.verifying.is_none() {
            io.verify_snapshot();
            self.verifying = Some(meta);
        }
    }

    /// Handles the result of `verify`. If the current snapshot is corrupt, `compact_if_due` will write a new one.
    fn on_verified(&mut self, result: Result<(), String>, replica: &mut Replica<I>) {
        if let Some((meta, reason)) = self.verifying.take().zip(result.err())
            && self.current == Some(meta)
        {
            // Stop sending it at once. If the disk is too full for a new snapshot, followers would otherwise receive
            // and reject the corrupt one again and again.
            (self.current, self.repair_at, self.repair_delay) = (None, Duration::ZERO, FIRST_REPAIR_DELAY);
            let text = format!(
                "the snapshot on this node's disk is damaged: {reason}; writing a new one from memory. Do not trust \
                 this disk"
            );
            replica.report(EventKind::Error { text });
        }
    }

    /// Sends a chunk to a follower. Drops the chunk if its snapshot has been replaced, because the algorithm then
    /// restarts the transfer with the new snapshot.
    pub fn send_chunk(&self, chunk: SendChunk, io: &mut I) {
        if self.current == Some(chunk.meta) {
            io.send_chunk(chunk);
        }
    }

    /// Keeps a leader's snapshot for `install`, and checks that it contains everything that this node has committed.
    fn on_received(&mut self, meta: SnapshotMeta, snapshot: I::Received, replica: &Replica<I>) -> Input {
        let (Replica { store, raft, .. }, state) = (replica, I::state_of(self.received.insert(snapshot)));
        let extends_state = state.descends_from(store, raft.committed_after(store.last_applied()));
        Input::SnapshotStored { meta, identity: state.identity().clone(), goes_on: extends_state }
    }

    /// Replaces everything on disk with a leader's snapshot and a new log file.
    pub fn install(&mut self, meta: SnapshotMeta, records: &[Record], io: &mut I) -> Result<(), DiskError> {
        let Some(snapshot) = self.received.take() else {
            panic!("the snapshot through {} is installed, but was never stored", meta.last)
        };
        self.installed_store = Some(io.install(records, snapshot)?);
        self.current = Some(meta);
        Ok(())
    }

    /// Replaces the state machine with the snapshot that `install` has written.
    pub fn replace_store(&mut self, meta: SnapshotMeta, replica: &mut Replica<I>) {
        let Some(new_store) = self.installed_store.take().filter(|store| store.last_applied() == meta.last.index)
        else {
            panic!("the snapshot through {} is installed, but was never written", meta.last)
        };
        replica.io.free(std::mem::replace(&mut replica.store, new_store));
    }

    /// Frees a received snapshot that the algorithm did not install.
    pub fn free_unused_snapshot(&mut self, io: &mut I) {
        if let Some(snapshot) = self.received.take() {
            io.free(snapshot);
        }
    }
}

/// Calls `rotate` with the first records of a new log file: the term, the vote, and the entries that are not applied.
fn rotate_log<I: Io, T>(replica: &mut Replica<I>, rotate: impl FnOnce(&mut I, &[Record]) -> T) -> T {
    let opening = replica.raft.opening_records(replica.store.last_applied());
    replica.write(replica.status(), |io| rotate(io, &opening))
}
