//! Rebuilds a node's persistent state from the contents of its log files. Performs no I/O: at startup, `open.rs` passes
//! each file to a [`Replay`], and then repairs the directory as the result says.
//!
//! The log files are `wal.1`, `wal.2` … The last one is the *active* file, which the node appends to. A snapshot
//! `snapshot.N` replaces all files before `wal.N`.
//!
//! A *batch* is a group of records that is written and synced together. A *torn write* is a batch that a crash left
//! incomplete.

use std::ops::RangeInclusive;

use super::directory::snapshot_name;
use super::log_scan::{BaseSource, scan_file};
use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, Scanned, wal_name};
use super::record::Owner;
use crate::types::SnapshotMeta;

/// Describes a file that ends before the records that it must start with.
const FIRST_RECORDS_MISSING: &str = "the first records are missing";

/// The state recovered from all log files of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The result of scanning the files: the replayed state, and the layout of the active file.
    pub log: Scanned,
    /// The number of the snapshot that precedes the log, if any.
    pub snapshot: Option<u64>,
    /// The number of the last valid log file, which new batches are appended to.
    pub active: u64,
    /// A message for the operator about the torn write, if there was one. Starts with the file name.
    pub torn: Option<String>,
    /// The numbers of the log files that are incomplete or covered by the snapshot. They must be durably removed before
    /// anything is appended.
    pub discard: Vec<u64>,
}

/// Replays the log files of a directory one at a time, so that only one needs to be in memory.
///
/// The log consists of the newest snapshot, if any, and all log files from its number on. Only the last file may end in
/// a torn write. If a crash has interrupted the creation of that file, it is discarded, and the previous one becomes
/// the active file. The exception is `wal.1`, which is never discarded as incomplete.
pub(super) struct Replay {
    /// The newest snapshot, if any. Its number is `first`.
    snapshot_meta: Option<SnapshotMeta>,
    /// The number of the first file to replay.
    first: u64,
    /// The number of the last file to replay.
    last: u64,
    /// The state recovered from the files read so far.
    pub(super) result: Recovered,
}

impl Replay {
    /// Starts a replay from the number and the metadata of the newest snapshot, and the numbers of all log files.
    /// Fails if a file is missing.
    pub(super) fn new(snapshot: Option<(u64, SnapshotMeta)>, mut numbers: Vec<u64>) -> Result<Replay, Corruption> {
        let snapshot_number = snapshot.map(|(number, _)| number);
        let snapshot_meta = snapshot.map(|(_, meta)| meta);
        let first = snapshot_number.unwrap_or(FIRST_FILE);

        // The snapshot replaces the files before `first`. The others must all be there.
        numbers.sort_unstable();
        let (replaced, needed): (Vec<u64>, Vec<u64>) = numbers.into_iter().partition(|number| *number < first);
        check_consecutive(&needed, first)?;
        if needed.is_empty() && snapshot.is_some() {
            return Err(file_error(first, format!("the file is missing, but snapshot.{first} exists")));
        }

        // A new directory has no log file yet.
        let last = needed.last().copied().unwrap_or(FIRST_FILE);
        let result = Recovered { snapshot: snapshot_number, discard: replaced, ..Recovered::default() };
        Ok(Replay { snapshot_meta, first, last, result })
    }

    /// Returns the numbers of the files to pass to [`Replay::read`], in order.
    pub(super) fn wal_numbers(&self) -> RangeInclusive<u64> {
        self.first..=self.last
    }

    /// Replays the contents of the next log file.
    pub(super) fn read(&mut self, number: u64, bytes: &[u8]) -> Result<(), Corruption> {
        // The node pads a file with NULs, to reserve room for later writes.
        let bytes = log_text::trim_trailing_nuls(bytes);

        // Every file but `wal.1` continues the log after some entry, its *base*.
        let base_source = match self.snapshot_meta {
            Some(meta) if number == self.first => BaseSource::Snapshot(meta),
            _ => BaseSource::EarlierFiles { previous_base: self.result.log.base },
        };
        let prior_state = std::mem::take(&mut self.result.log.persistent);
        let scanned = scan_file(number, bytes, prior_state, base_source)?;

        // A crash may have come before the installation of the leader's snapshot that the file continues.
        let is_snapshot_missing = scanned.unfounded;
        // After its header, every file but `wal.1` has an *opening batch*, with the state that the snapshot lacks.
        let is_opening_batch_missing = number > FIRST_FILE && scanned.last_batch < OPENING_BATCH;
        let is_incomplete = is_opening_batch_missing || is_snapshot_missing;

        // A file is synced before the next one is created, so a crash can damage only the last file.
        let is_header_missing = scanned.last_batch == 0;
        let is_damaged = is_incomplete || is_header_missing || scanned.torn.is_some();
        if is_damaged && number < self.last {
            return Err(not_a_torn_write(number, scanned.torn, &wal_name(number + 1)));
        }

        // `wal.1` is never incomplete, so if the first file is, it has a snapshot. But a snapshot gets its final name
        // only after the opening batch is synced, so a crash cannot explain this either.
        if is_incomplete && number == self.first {
            return Err(not_a_torn_write(number, scanned.torn, &snapshot_name(number)));
        }

        self.check_same_owner(number, scanned.owner)?;

        if is_incomplete {
            self.discard_file(number, scanned);
        } else {
            self.accept_file(number, scanned, bytes.len());
        }
        Ok(())
    }

    /// Fails if the file `number` has another owner (a node and its data directory) than the previous file.
    fn check_same_owner(&self, number: u64, owner: Option<Owner>) -> Result<(), Corruption> {
        let Some(expected) = self.result.log.owner else { return Ok(()) };
        let Some(actual) = owner else { return Ok(()) };

        if actual != expected {
            let what = format!("the file belongs to {actual}, but the previous file belongs to {expected}");
            return Err(file_error(number, what));
        }
        Ok(())
    }

    /// Marks an incomplete file for removal. The previous file remains the active one.
    fn discard_file(&mut self, number: u64, scanned: Scanned) {
        let is_snapshot_missing = scanned.unfounded;
        let cause = if let Some(error) = scanned.torn {
            error.to_string()
        } else if is_snapshot_missing {
            "its snapshot is missing".to_owned()
        } else {
            FIRST_RECORDS_MISSING.to_owned()
        };
        self.result.torn = Some(format!("wal.{number}: removed an incomplete file ({cause})"));
        self.result.discard.push(number);

        // The scan has applied no record of this file, so this is still the state from the earlier files.
        self.result.log.persistent = scanned.persistent;
    }

    /// Makes a file the active one. It may end in a torn write.
    fn accept_file(&mut self, number: u64, mut scanned: Scanned, file_len: usize) {
        let torn_write = scanned.torn.take();
        self.result.torn = torn_write.map(|error| {
            let batch = scanned.last_batch + 1;
            let removed_len = file_len - scanned.valid_len;
            format!("wal.{number}: batch {batch} is incomplete ({error}): removed the last {removed_len} bytes")
        });

        self.result.log = scanned;
        self.result.active = number;
    }
}

/// Fails unless the sorted file `numbers` count up from `first` without a gap.
fn check_consecutive(numbers: &[u64], first: u64) -> Result<(), Corruption> {
    for (&number, expected) in numbers.iter().zip(first..) {
        if number == expected {
            continue;
        }

        // If the log starts at `wal.3` without a snapshot, either `wal.1` and `wal.2` were lost, or `snapshot.3` was.
        let what = if expected == FIRST_FILE {
            format!("the file is missing, and so is snapshot.{number}, but wal.{number} exists")
        } else {
            format!("the file is missing, but wal.{number} exists")
        };
        return Err(file_error(expected, what));
    }
    Ok(())
}

/// Returns the error for damage that a crash cannot explain, because `later_file` was created after the damaged part
/// had been synced. `damage` is the invalid line, if there is one.
fn not_a_torn_write(file: u64, damage: Option<Corruption>, later_file: &str) -> Corruption {
    let cause = damage.unwrap_or_else(|| file_error(file, FIRST_RECORDS_MISSING.to_owned()));
    let what = format!("{}; this is not an interrupted write, because {later_file} exists", cause.what);
    Corruption { what, ..cause }
}

/// Returns an error that concerns a whole file, not a particular line.
fn file_error(file: u64, what: String) -> Corruption {
    Corruption { file, line: 1, offset: 0, what, is_foreign: false }
}
