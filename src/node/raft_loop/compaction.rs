//! The raft loop's part of log compaction (§7). The loop does only the quick parts, and a *snapshot thread* writes and
//! verifies the snapshot files. Their results come back to `on_result`. There are three sequences:
//!
//! - **Own snapshot.** `compact_if_due` rotates the log. The thread writes a snapshot, with which `publish` then
//!   replaces the older log files.
//! - **Leader's snapshot.** `on_received` offers it to the algorithm. If that accepts it, the loop calls `install` for
//!   the disk, and then `replace_store` for the state machine (the `KvStore`).
//! - **Repair.** `verify` has the thread check the snapshot file. If the file is corrupt, `compact_if_due` writes a new
//!   one from memory.

use std::time::Duration;

use super::io::Io;
use super::replica::Replica;
use crate::disk::DiskError;
use crate::event::EventKind;
use crate::node::inbox::SnapshotResult;
use crate::policy::{LogFiles, frees_enough};
use crate::raft::ready::Input;
use crate::store::KvStore;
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
    /// The snapshot on disk. It is `None` if there is no snapshot yet, and also while the snapshot's file is corrupt.
    current: Option<SnapshotMeta>,
    /// When to try again to replace a corrupt file.
    repair: RepairSchedule,
    /// A leader's complete snapshot, from `on_received` until `install` or `free_unused_snapshot`.
    received: Option<I::Received>,
    /// The state machine in that snapshot, from `install` until `replace_store`.
    installed_store: Option<KvStore>,
}

/// Spaces out the attempts to replace a corrupt snapshot.
struct RepairSchedule {
    next_attempt_at: Duration,
    /// The time from the next attempt to the one after it.
    delay: Duration,
}

impl RepairSchedule {
    /// Returns a schedule whose first attempt is due at once.
    fn starting_now() -> Self {
        RepairSchedule { next_attempt_at: Duration::ZERO, delay: FIRST_REPAIR_DELAY }
    }

    fn record_attempt(&mut self, now: Duration) {
        self.next_attempt_at = now + self.delay;
        self.delay *= 2;
    }
}

impl<I: Io> Compaction<I> {
    pub fn new(min_log_bytes: u64, current: Option<SnapshotMeta>) -> Self {
        Compaction {
            min_log_bytes,
            is_writing: false,
            verifying: None,
            current,
            repair: RepairSchedule::starting_now(),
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
            SnapshotResult::Written(Err(error)) => {
                self.on_snapshot_error(error, replica)?;
                Ok(None)
            }
            SnapshotResult::Verified(result) => {
                self.on_verified(result, replica);
                Ok(None)
            }
            SnapshotResult::Received(meta, Ok(snapshot)) => {
                let input = self.on_received(meta, snapshot, replica);
                Ok(Some(input))
            }
            SnapshotResult::Received(_, Err(error)) => Err(error),
        }
    }

    /// Starts a snapshot if the log is long, or if the current snapshot is corrupt. Call it only when everything is
    /// synced, because the new log file starts with a copy of the term, the vote and the entries in memory.
    pub fn compact_if_due(&mut self, replica: &mut Replica<I>) -> Result<(), DiskError> {
        // After a restart, applying the log takes many steps. Wait until that is done, because rotating copies all
        // unapplied entries to the new file.
        let is_applying = replica.state_machine.last_applied() < replica.raft.commit_index();
        if self.is_writing || is_applying {
            return Ok(());
        }

        // The file is corrupt if the algorithm has a snapshot, but `on_verified` has cleared `current`.
        let is_corrupt = self.current.is_none() && replica.raft.snapshot().is_some();
        let is_repair_due = is_corrupt && replica.io.now() >= self.repair.next_attempt_at;

        let size = replica.io.log_size();
        let growth = LogFiles { grown_bytes: size.grown_bytes, limit: self.min_log_bytes };
        let is_log_long = replica.raft.snapshot_due(&growth).is_some();
        if !is_repair_due && !is_log_long {
            return Ok(());
        }

        // A snapshot keeps every string that clients have appended, so it may be hardly smaller than the files that it
        // replaces. It is then skipped, and the log is only rotated if its newest file is large. But a corrupt snapshot
        // is always replaced: the cluster may be unable to commit until a follower has received an intact one.
        let snapshot_bytes = self.current.map_or(0, |meta| meta.bytes);
        let stored_bytes = snapshot_bytes + size.log_bytes;
        let needs_snapshot = is_corrupt || frees_enough(stored_bytes, replica.state_machine.strings().bytes());
        let is_newest_file_large = size.active_bytes > self.min_log_bytes;
        if !needs_snapshot && !is_newest_file_large {
            return Ok(());
        }

        // Check that the data directory is still this node's. This comes last, because it reads the disk and may print
        // an error.
        if !replica.may_change_files()? {
            return Ok(());
        }

        if is_repair_due {
            self.repair.record_attempt(replica.io.now());
        }
        if needs_snapshot { self.start_snapshot(replica) } else { rotate_log(replica) }
    }

    /// Rotates the log, and has the snapshot thread write a copy of the state machine.
    fn start_snapshot(&mut self, replica: &mut Replica<I>) -> Result<(), DiskError> {
        // The copy is cheap, because it shares its strings with the original.
        let store = replica.state_machine.clone();
        // The new log file starts with the term, the vote, and the entries that the snapshot will not cover.
        let first_records = replica.raft.opening_records(store.last_applied());
        replica.block_on_disk(replica.status(), |io| io.start_snapshot(&first_records, store))?;

        self.is_writing = true;
        Ok(())
    }

    /// Replaces the old log files with the new snapshot, unless a newer one from a leader was installed meanwhile.
    fn publish(&mut self, snapshot: I::Written, replica: &mut Replica<I>) -> Result<Option<Input>, DiskError> {
        self.is_writing = false;

        let published = replica.block_on_disk(replica.status(), |io| io.publish(snapshot))?;
        let Some(meta) = published else { return Ok(None) };

        self.current = Some(meta);
        Ok(Some(Input::SnapshotMade { meta }))
    }

    /// Handles a failure to write a snapshot. A full disk is only reported, and the old log files are kept. Any other
    /// error is fatal.
    fn on_snapshot_error(&mut self, error: DiskError, replica: &mut Replica<I>) -> Result<(), DiskError> {
        self.is_writing = false;
        if !error.is_disk_full {
            return Err(error);
        }

        let help = "help: free some disk space. The node keeps running, and retries later";
        let text = format!("{}: {}; {help}", error.path.display(), error.problem);
        replica.report(EventKind::Error { text });
        Ok(())
    }

    /// Starts verifying the current snapshot file, after a follower rejected it or a chunk could not be read.
    pub fn verify(&mut self, meta: SnapshotMeta, io: &mut I) {
        let is_busy = self.is_writing || self.verifying.is_some();
        if self.current == Some(meta) && !is_busy {
            io.verify_snapshot();
            self.verifying = Some(meta);
        }
    }

    /// Handles the result of `verify`. If the current snapshot is corrupt, `compact_if_due` will write a new one.
    fn on_verified(&mut self, result: Result<(), String>, replica: &mut Replica<I>) {
        let Some(meta) = self.verifying.take() else { return };
        let Err(reason) = result else { return };
        if self.current != Some(meta) {
            // The corrupt file has already been replaced.
            return;
        }

        // Stop sending it at once. If the disk is too full for a new snapshot, followers would otherwise receive and
        // reject the corrupt one again and again.
        self.current = None;
        self.repair = RepairSchedule::starting_now();

        let text = format!(
            "the snapshot on this node's disk is damaged: {reason}; writing a new one from memory. Do not trust this \
             disk"
        );
        replica.report(EventKind::Error { text });
    }

    /// Sends a chunk to a follower. Drops the chunk if its snapshot has been replaced, because the algorithm then
    /// restarts the transfer with the new snapshot.
    pub fn send_chunk(&self, chunk: SendChunk, io: &mut I) {
        if self.current == Some(chunk.meta) {
            io.send_chunk(chunk);
        }
    }

    /// Keeps a leader's snapshot for `install`, and returns the input that offers it to the algorithm. The input says
    /// whether the snapshot contains everything that this node has committed. That can be false if this node has
    /// meanwhile committed more than the snapshot covers, or if the logs have diverged, as after a restore from backups
    /// of different ages.
    fn on_received(&mut self, meta: SnapshotMeta, snapshot: I::Received, replica: &Replica<I>) -> Input {
        let state = I::state_of(&snapshot);
        let unapplied_entries = replica.raft.committed_after(replica.state_machine.last_applied());
        let covers_committed = state.covers_committed(&replica.state_machine, unapplied_entries);
        // The cluster id, and the ids of the nodes' data directories.
        let identity = state.identity().clone();

        self.received = Some(snapshot);
        Input::SnapshotStored { meta, identity, covers_committed }
    }

    /// Replaces everything on disk with a leader's snapshot and a new log file.
    pub fn install(&mut self, meta: SnapshotMeta, records: &[Record], io: &mut I) -> Result<(), DiskError> {
        let Some(snapshot) = self.received.take() else {
            panic!("the snapshot through {} is installed, but was never stored", meta.last)
        };

        let store = io.install(records, snapshot)?;
        self.installed_store = Some(store);
        self.current = Some(meta);
        Ok(())
    }

    /// Replaces the state machine with the snapshot that `install` has written.
    pub fn replace_store(&mut self, meta: SnapshotMeta, replica: &mut Replica<I>) {
        let new_store = match self.installed_store.take() {
            Some(store) if store.last_applied() == meta.last.index => store,
            _ => panic!("the snapshot through {} is installed, but was never written", meta.last),
        };

        let old_store = std::mem::replace(&mut replica.state_machine, new_store);
        replica.io.free(old_store);
    }

    /// Frees a received snapshot that the algorithm did not install.
    pub fn free_unused_snapshot(&mut self, io: &mut I) {
        if let Some(snapshot) = self.received.take() {
            io.free(snapshot);
        }
    }
}

/// Starts a new log file. Its first records are the term, the vote, and the entries that are not applied.
fn rotate_log(replica: &mut Replica<impl Io>) -> Result<(), DiskError> {
    let first_records = replica.raft.opening_records(replica.state_machine.last_applied());
    replica.block_on_disk(replica.status(), |io| io.rotate(&first_records))
}
