//! What a crash does to a simulated disk (`disk.rs`), and what a node recovers from it at its next start.
//!
//! A crash may lose or corrupt the data that is not synced. Recovery runs the production code on the remaining files,
//! and checks the result against `SimDisk::durable`, the state that must survive.
//!
//! The log files are named `wal.1`, `wal.2` and so on. `Persistent` is the state that results from their records.

use crate::disk::{self as production, Recovered};
use crate::store::{KvStore, snapshot};
use crate::text::random::Random;
use crate::types::{EntryId, Persistent, SnapshotMeta};

use super::checker::{CheckResult, Failure, fail};
use super::disk::{LogFile, SimDisk};

/// The state with which a node starts.
pub struct RecoveredState {
    pub persistent: Persistent,
    pub snapshot: Option<SnapshotMeta>,
    /// The state machine from the snapshot, or an empty one.
    pub store: KvStore,
}

/// What the production code reads from the files.
struct DiskContents {
    /// The state machine from the newest snapshot, or an empty one.
    store: KvStore,
    /// The state in the log files, and the repairs that they need.
    recovered: Recovered,
}

impl SimDisk {
    /// Simulates a crash. Synced data survives. Of the unsynced data, any prefix may survive, possibly with corrupt
    /// bytes. An unsynced rename may or may not take effect.
    pub fn crash(&mut self, rng: &mut Random) {
        if let Some(snapshot) = &self.renamed_snapshot
            && rng.one_in(2)
        {
            self.snapshots.push(snapshot.clone());
            self.renamed_snapshot = None;
        }

        let Some(file) = self.log_files.last_mut() else { return };
        damage_unsynced_bytes(file, rng);

        // Sometimes append zeros, to imitate a preallocated log file. Draw from a copy of the RNG: another draw
        // from `rng` would change the runs of the seeds that the tests have recorded.
        let mut rng_copy = rng.clone();
        if rng_copy.one_in(2) {
            let zero_count = rng_copy.below(300) as usize;
            file.bytes.resize(file.bytes.len() + zero_count, 0);
        }

        // If nothing was stored in the file, the file itself may be lost.
        let is_blank = file.bytes.iter().all(|byte| *byte == 0);
        if is_blank && rng.one_in(2) {
            self.log_files.pop();
        }
    }
}

/// Keeps a random prefix of the file's unsynced bytes, and sometimes corrupts up to three bytes of that prefix.
fn damage_unsynced_bytes(file: &mut LogFile, rng: &mut Random) {
    let unsynced_len = (file.bytes.len() - file.synced_len) as u64;
    let kept_len = match rng.below(4) {
        0 => 0,
        1 => unsynced_len,
        _ => rng.below(unsynced_len + 1),
    };
    file.bytes.truncate(file.synced_len + kept_len as usize);

    if kept_len > 0 && rng.one_in(3) {
        let corruption_count = 1 + rng.below(3);
        for _ in 0..corruption_count {
            let offset = file.synced_len + rng.below(kept_len) as usize;
            if rng.one_in(2) {
                file.bytes[offset] = 0;
            } else {
                file.bytes[offset] ^= 1 << rng.below(8);
            }
        }
    }
}

impl SimDisk {
    /// Recovers the state at startup. Checks that a crash can explain the result.
    pub fn recover(&mut self) -> Result<RecoveredState, Failure> {
        let DiskContents { store, recovered } = self.read_files()?;
        let snapshot = self.newest_snapshot().map(|file| file.meta);
        self.repair_files(&recovered)?;

        let persistent = recovered.log.persistent;
        if !self.is_valid_crash_outcome(&persistent) {
            return fail("recovery", format!("{}: recovered {persistent:?}, expected {:?}", self.node, self.durable));
        }

        self.durable = persistent.clone();
        self.forget_pending_writes();
        self.is_new = false;
        Ok(RecoveredState { persistent, snapshot, store })
    }

    /// Reads all files with the production recovery code.
    fn read_files(&self) -> Result<DiskContents, Failure> {
        let store = self.read_snapshot()?;

        let snapshots: Vec<_> = self.snapshots.iter().map(|file| (file.number, file.meta)).collect();
        let log_files: Vec<_> = self.log_files.iter().map(|file| (file.number, &file.bytes[..])).collect();

        // `tests::recover` only feeds files from memory to the production code.
        match production::tests::recover(&snapshots, &log_files) {
            Ok(recovered) => Ok(DiskContents { store, recovered }),
            Err(error) => {
                // A crash damages only unsynced bytes, and recovery must cope with that.
                let details = format!(
                    "{}: wal.{} has only an interrupted write, but is reported as corrupt: {error}",
                    self.node, error.file
                );
                fail("recovery", details)
            }
        }
    }

    fn read_snapshot(&self) -> Result<KvStore, Failure> {
        let Some(file) = self.newest_snapshot() else { return Ok(KvStore::default()) };
        match snapshot::read(&mut file.text.as_bytes()) {
            Ok((meta, store)) if meta == file.meta => Ok(store),
            other => fail("recovery", format!("{}: {:?} reads back as {other:?}", self.node, file.meta)),
        }
    }

    /// Deletes the files that are incomplete or obsolete, and truncates the last log file after its valid part.
    fn repair_files(&mut self, recovered: &Recovered) -> CheckResult {
        let snapshot_number = recovered.snapshot.unwrap_or(0);
        self.log_files.retain(|file| !recovered.files_to_remove.contains(&file.number));
        self.snapshots.retain(|file| file.number >= snapshot_number);

        // Recovery has chosen the file `active_file_number` for further writes, and this disk always writes to its last
        // file.
        let file = match self.log_files.last_mut() {
            Some(file) if file.number == recovered.active_file_number => file,
            _ => {
                return fail(
                    "recovery",
                    format!("{}: wal.{} is not the last file", self.node, recovered.active_file_number),
                );
            }
        };
        if recovered.log.valid_len < file.synced_len {
            return fail("recovery", format!("{}: recovery truncated synced data", self.node));
        }

        file.bytes.truncate(recovered.log.valid_len);
        file.synced_len = recovered.log.valid_len;
        self.next_batch_number = recovered.log.last_batch + 1;
        Ok(())
    }

    /// Returns true if `state` is one of the four states that a crash may leave: the unsynced records are all lost or
    /// have all survived, and in either case a new snapshot may have replaced the start of the log.
    fn is_valid_crash_outcome(&self, state: &Persistent) -> bool {
        if self.matches_with_or_without_snapshot(self.durable.clone(), state) {
            return true;
        }

        let mut with_unsynced_records = self.durable.clone();
        for record in &self.unsynced_records {
            let apply_result = with_unsynced_records.apply(record.clone());
            if apply_result.is_err() {
                return false;
            }
        }
        self.matches_with_or_without_snapshot(with_unsynced_records, state)
    }

    /// Returns true if `actual` equals `expected`, either as it is or without the entries of the newest snapshot.
    fn matches_with_or_without_snapshot(&self, mut expected: Persistent, actual: &Persistent) -> bool {
        if expected == *actual {
            return true;
        }

        let starts_at_snapshot = self.newest_snapshot().is_some_and(|snapshot| snapshot.meta.last == actual.base);
        if starts_at_snapshot && expected.has(actual.base) {
            expected.compact(actual.base, actual.base_checksum);
        }
        expected == *actual
    }
}

/// A copy of a disk whose last batch is damaged.
pub struct DamagedCopy {
    pub disk: SimDisk,
    /// The last committed entry of the original disk. The copy has lost it.
    pub last_lost: EntryId,
}

// Damage to synced data, which no crash can cause. The tests in `damage.rs` use it.
impl SimDisk {
    /// Returns a copy of this disk that has lost its last batch, and with it a committed entry. The node can notice the
    /// loss, because it has also saved the id of that entry in the file `committed`.
    ///
    /// Returns `None` if the disk is not in a state in which the damage has just this effect.
    pub fn with_damaged_last_batch(&self, rng: &mut Random) -> Result<Option<DamagedCopy>, Failure> {
        if !self.is_synced_and_fully_committed() {
            return Ok(None);
        }

        // Never damage the batch at offset 0, because it includes the file's header, which the node needs to start.
        let batch_start = self.read_files()?.recovered.log.last_write_offset;
        if batch_start == 0 {
            return Ok(None);
        }

        let mut damaged = self.clone();
        let Some(file) = damaged.log_files.last_mut() else { return Ok(None) };
        damage_last_batch(file, batch_start, rng);
        damaged.durable = damaged.read_files()?.recovered.log.persistent;

        // Recovery has now shown what was in the batch. Use the copy only if it has lost an entry, but no term or vote.
        let has_kept_term = damaged.durable.current_term == self.durable.current_term;
        let has_kept_vote = damaged.durable.voted_for == self.durable.voted_for;
        if has_kept_term && has_kept_vote && damaged.missing_committed_entry().is_some() {
            Ok(Some(DamagedCopy { disk: damaged, last_lost: self.durable.last() }))
        } else {
            Ok(None)
        }
    }

    /// Returns true if all writes are synced, and the `committed` file is intact and names the log's last entry.
    fn is_synced_and_fully_committed(&self) -> bool {
        let is_synced = self.pending_records().next().is_none() && self.renamed_snapshot.is_none();
        let names_last_entry = self.saved_commit.is_some_and(|commit| commit.last == self.durable.last());
        is_synced && self.damaged_committed_file.is_none() && names_last_entry
    }
}

/// Flips a bit in the batch that begins at `batch_start`, or cuts the file off within that batch.
fn damage_last_batch(file: &mut LogFile, batch_start: usize, rng: &mut Random) {
    let batch_len = file.synced_len - batch_start;
    let offset = batch_start + rng.below(batch_len as u64) as usize;
    if rng.one_in(2) {
        file.bytes[offset] ^= 1 << rng.below(8);
    } else {
        file.bytes.truncate(offset);
    }

    // Recovery will drop the batch. Mark it as unsynced, or `repair_files` would report that as a bug.
    file.synced_len = batch_start;
}
