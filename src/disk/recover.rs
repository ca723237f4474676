//! Rebuilds a node's persistent state from the contents of its log files. Performs no I/O: at startup, `open.rs` passes
//! each file to a [`Recovery`], and then repairs the directory as the result says.
//!
//! The log files are `wal.1`, `wal.2` … The last one is the *active* file, which the node appends to. A snapshot
//! `snapshot.N` replaces all files before `wal.N`.
//!
//! A *batch* is a group of records that is written and synced together. A *torn write* is a batch that a crash left
//! incomplete. Batch 1 of a file is its header, which names its *owner*: the node and its data directory. In every
//! file but `wal.1`, batch 2 is the *opening batch*. It names the *base*, the last entry that `snapshot.N` covers, and
//! repeats the state that the snapshot lacks, such as the term, the vote and the later entries.

use std::ops::RangeInclusive;

use super::directory::snapshot_name;
use super::log_scan::{BaseSource, scan_file};
use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, Scanned, wal_name};
use super::record::Owner;
use crate::types::SnapshotMeta;

/// Describes a file that ends before its header or its opening batch.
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
/// a torn write. If that file's opening batch is incomplete, or refers to a snapshot that was never installed, the file
/// is discarded and the previous one becomes the active file.
pub(super) struct Recovery {
    /// The newest snapshot, if any. Its number is `first`.
    snapshot_meta: Option<SnapshotMeta>,
    /// The number of the first file to replay.
    first: u64,
    /// The number of the last file to replay.
    last: u64,
    /// The state recovered from the files read so far.
    pub(super) recovered: Recovered,
}

impl Recovery {
    /// Starts a recovery from the number and the metadata of the newest snapshot, and the numbers of all log files.
    /// Fails if a file is missing.
    pub(super) fn new(snapshot: Option<(u64, SnapshotMeta)>, mut numbers: Vec<u64>) -> Result<Recovery, Corruption> {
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
        let recovered = Recovered { snapshot: snapshot_number, discard: replaced, ..Recovered::default() };
        Ok(Recovery { snapshot_meta, first, last, recovered })
    }

    /// Returns the numbers of the files to pass to [`Recovery::read`], in order.
    pub(super) fn files(&self) -> RangeInclusive<u64> {
        self.first..=self.last
    }

    /// Replays the contents of the next log file.
    pub(super) fn read(&mut self, number: u64, bytes: &[u8]) -> Result<(), Corruption> {
        let bytes = log_text::trim_trailing_nuls(bytes);
        let base_source = match self.snapshot_meta {
            Some(meta) if number == self.first => BaseSource::Snapshot(meta),
            _ => BaseSource::EarlierFiles { previous_base: self.recovered.log.base },
        };
        let prior_state = std::mem::take(&mut self.recovered.log.persistent);
        let scanned = scan_file(number, bytes, prior_state, base_source)?;

        // A crash can leave a new file incomplete in two ways: its opening batch is not fully written, or the leader's
        // snapshot that the file continues was not installed yet.
        let is_snapshot_missing = scanned.unfounded;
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

    /// Fails if the file `number` has another owner than the previous file.
    fn check_same_owner(&self, number: u64, owner: Option<Owner>) -> Result<(), Corruption> {
        let Some(expected) = self.recovered.log.owner else { return Ok(()) };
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
        self.recovered.torn = Some(format!("wal.{number}: removed an incomplete file ({cause})"));
        self.recovered.discard.push(number);

        // The scan has applied no record of this file, so this is still the state from the earlier files.
        self.recovered.log.persistent = scanned.persistent;
    }

    /// Makes a file the active one. It may end in a torn write.
    fn accept_file(&mut self, number: u64, mut scanned: Scanned, file_len: usize) {
        let torn_write = scanned.torn.take();
        self.recovered.torn = torn_write.map(|error| {
            let batch = scanned.last_batch + 1;
            let removed_len = file_len - scanned.valid_len;
            format!("wal.{number}: batch {batch} is incomplete ({error}): removed the last {removed_len} bytes")
        });

        self.recovered.log = scanned;
        self.recovered.active = number;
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
