//! What a crash does to a simulated disk (`disk.rs`), and what a node recovers from it at its next start.
//!
//! A crash may lose or corrupt the data that is not synced. Recovery runs the production code on the remaining files,
//! and checks the result against `SimDisk::durable`, the state that must survive.
//!
//! The log files are named `wal.1`, `wal.2` and so on. A *batch* is the records of one write. The *base* of the log is
//! the last entry that the snapshot covers. A file named `committed` holds the id of the last committed entry.

use crate::disk;
use crate::store::{Store, snapshot};
use crate::text::random::Random;
use crate::types::{EntryId, Persistent, SnapshotMeta};

use super::checker::{CheckResult, Failure, fail};
use super::disk::{LogFile, SimDisk};

/// The state with which a node starts.
pub struct RecoveredState {
    pub persistent: Persistent,
    pub snapshot: Option<SnapshotMeta>,
    /// The state machine from the snapshot, or an empty one.
    pub store: Store,
}

/// The combined content of all files.
struct DiskContents {
    /// The state machine from the newest snapshot, or an empty one.
    store: Store,
    recovered: disk::Recovered,
}

// Crashes.
impl SimDisk {
    /// Simulates a crash. Synced data survives. Of the unsynced data, any prefix may survive, possibly with corrupt
    /// bytes. An unsynced rename may or may not take effect.
    pub fn crash(&mut self, rng: &mut Random) {
        let does_rename_survive = self.renamed_snapshot.is_some() && rng.one_in(2);
        if does_rename_survive && let Some(snapshot) = self.renamed_snapshot.take() {
            self.snapshots.push(snapshot);
        }

        let Some(file) = self.log_files.last_mut() else { return };
        damage_unsynced_bytes(file, rng);

        // Sometimes append zeros, to imitate a preallocated log file. Draw from a copy of the RNG, so that later random
        // numbers are unaffected and the seeds in `mutants.txt` stay valid.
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

// Recovery.
impl SimDisk {
    /// Recovers the state at startup. Checks that the result is the durable state, optionally followed by the unsynced
    /// writes.
    pub fn recover(&mut self) -> Result<RecoveredState, Failure> {
        let DiskContents { store, recovered } = self.read_files()?;
        let snapshot = self.newest_snapshot().map(|file| file.meta);
        self.repair_files(&recovered)?;

        let persistent = recovered.log.persistent;
        if persistent != self.durable && !self.is_valid_crash_outcome(&persistent) {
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
        match disk::tests::recover(&snapshots, &log_files) {
            Ok(recovered) => Ok(DiskContents { store, recovered }),
            Err(error) => {
                let details = format!(
                    "{}: wal.{} has only an interrupted write, but is reported as corrupt: {error}",
                    self.node, error.file
                );
                fail("recovery", details)
            }
        }
    }

    fn read_snapshot(&self) -> Result<Store, Failure> {
        let Some(file) = self.newest_snapshot() else { return Ok(Store::default()) };
        match snapshot::read(&mut file.text.as_bytes()) {
            Ok((meta, store)) if meta == file.meta => Ok(store),
            other => fail("recovery", format!("{}: {:?} reads back as {other:?}", self.node, file.meta)),
        }
    }

    /// Deletes the files that are incomplete or obsolete, and truncates the last log file after its valid part.
    fn repair_files(&mut self, recovered: &disk::Recovered) -> CheckResult {
        let snapshot_number = recovered.snapshot.unwrap_or(0);
        self.log_files.retain(|file| !recovered.discard.contains(&file.number));
        self.snapshots.retain(|file| file.number >= snapshot_number);

        let Some(file) = self.log_files.last_mut().filter(|file| file.number == recovered.active) else {
            return fail("recovery", format!("{}: wal.{} is not the last file", self.node, recovered.active));
        };
        if recovered.log.valid_len < file.synced_len {
            return fail("recovery", format!("{}: recovery truncated synced data", self.node));
        }

        file.bytes.truncate(recovered.log.valid_len);
        file.synced_len = recovered.log.valid_len;
        self.next_batch_number = recovered.log.last_batch + 1;
        Ok(())
    }

    /// Returns true if the unsynced records and the snapshot's rename have each taken effect completely or not at all.
    fn is_valid_crash_outcome(&self, recovered: &Persistent) -> bool {
        // The unsynced records are lost.
        if self.equals_after_compaction(self.durable.clone(), recovered) {
            return true;
        }

        // The unsynced records have all survived.
        let mut state = self.durable.clone();
        for record in &self.unsynced_records {
            let apply_result = state.apply(record.clone());
            if apply_result.is_err() {
                return false;
            }
        }
        state == *recovered || self.equals_after_compaction(state, recovered)
    }

    /// Compares `state` with `recovered`. If the recovered log starts at the newest snapshot, first removes the entries
    /// that this snapshot covers from `state`.
    fn equals_after_compaction(&self, mut state: Persistent, recovered: &Persistent) -> bool {
        let starts_at_snapshot = self.newest_snapshot().is_some_and(|snapshot| snapshot.meta.last == recovered.base);
        if starts_at_snapshot && state.has(recovered.base) {
            state.compact(recovered.base, recovered.base_sum);
        }
        state == *recovered
    }
}

/// A copy of a disk whose last batch is damaged.
pub struct DamagedCopy {
    pub disk: SimDisk,
    /// The last committed entry of the original disk. The copy has lost it.
    pub last_lost: EntryId,
}

// Damage to synced data, for the tests in `damage.rs`.
impl SimDisk {
    /// Copies this disk, and damages the copy's last batch by a bit flip or a truncation.
    ///
    /// Returns `None` unless all of these conditions hold:
    /// - All writes are synced.
    /// - The `committed` file is intact, and names the log's last entry.
    /// - The last batch contains that entry, and changes neither the term nor the vote.
    pub fn with_damaged_last_batch(&self, rng: &mut Random) -> Result<Option<DamagedCopy>, Failure> {
        let Some(saved_commit) = self.saved_commit else { return Ok(None) };
        let last_committed = saved_commit.last;
        let is_synced = self.pending_records().next().is_none() && self.renamed_snapshot.is_none();
        if !is_synced || self.damaged_committed_file.is_some() || last_committed != self.durable.last() {
            return Ok(None);
        }

        // Never damage the batch at offset 0, because it includes the file's header, which the node needs to start.
        let batch_start = self.read_files()?.recovered.log.last_batch_at;
        if batch_start == 0 {
            return Ok(None);
        }

        let mut damaged = self.clone();
        let Some(file) = damaged.log_files.last_mut() else { return Ok(None) };
        let batch_len = file.synced_len - batch_start;
        let offset = batch_start + rng.below(batch_len as u64) as usize;
        if rng.one_in(2) {
            file.bytes[offset] ^= 1 << rng.below(8);
        } else {
            file.bytes.truncate(offset);
        }
        file.synced_len = batch_start;
        damaged.durable = damaged.read_files()?.recovered.log.persistent;

        let has_kept_term = damaged.durable.current_term == self.durable.current_term;
        let has_kept_vote = damaged.durable.voted_for == self.durable.voted_for;
        if has_kept_term && has_kept_vote && damaged.missing_committed_entry().is_some() {
            Ok(Some(DamagedCopy { disk: damaged, last_lost: last_committed }))
        } else {
            Ok(None)
        }
    }
}
