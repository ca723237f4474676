//! Rebuilds a node's persistent state from the contents of its log files. Performs no I/O: at startup, `open.rs` passes
//! each file to a [`Replay`], and then repairs the directory as the result says.
//!
//! The log files are `wal.1`, `wal.2` … A snapshot `snapshot.N` replaces all files before `wal.N`.
//!
//! A crash can damage only what the node wrote last. Recovery removes such damage, and fails at any other.

use std::ops::RangeInclusive;

use super::directory::snapshot_name;
use super::log_scan::{BaseSource, scan_file};
use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, ScannedFile, wal_name};
use super::record::Owner;
use crate::types::{Persistent, SnapshotMeta};

/// Describes a file that ends before the records that it must start with.
const FIRST_RECORDS_MISSING: &str = "the first records are missing";

/// The state recovered from all log files of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The replayed state, and the layout of the active file.
    pub log: ScannedFile,
    /// The number of the snapshot that precedes the log, if any.
    pub snapshot: Option<u64>,
    /// The number of the last valid log file, which new batches are appended to.
    pub active_file_number: u64,
    /// A message for the operator, if a crash has left the last file incomplete. It starts with the file's name.
    pub torn_write_note: Option<String>,
    /// The numbers of the log files that are incomplete or covered by the snapshot. They must be durably removed before
    /// anything is appended.
    pub files_to_remove: Vec<u64>,
}

/// How much of a log file is usable.
#[derive(Clone, Copy)]
enum Condition {
    Intact,
    /// The last batch is partly written, or `wal.1` has no header yet. The file is usable up to there.
    TornWrite,
    /// The creation of the file was interrupted, so none of it is usable. Holds what is missing.
    Incomplete(&'static str),
}

impl Condition {
    fn of(number: u64, scanned: &ScannedFile) -> Condition {
        if number > FIRST_FILE && scanned.last_batch < OPENING_BATCH {
            Condition::Incomplete(FIRST_RECORDS_MISSING)
        } else if scanned.lacks_base {
            // The file was written for a leader's snapshot, but the crash came before that snapshot was installed.
            Condition::Incomplete("its snapshot is missing")
        } else if scanned.torn_write.is_some() || scanned.owner.is_none() {
            Condition::TornWrite
        } else {
            Condition::Intact
        }
    }
}

/// Replays the log files from the newest snapshot on, one at a time, so that only one needs to be in memory.
pub(super) struct Replay {
    /// The newest snapshot, if any. Its number is `first`.
    snapshot_meta: Option<SnapshotMeta>,
    /// The number of the first file to replay.
    first: u64,
    /// The number of the last file to replay.
    last: u64,
    /// The term, the vote and the log, after the files read so far.
    pub(super) state: Persistent,
    /// The rest of the result so far, in which `log` describes the last accepted file. `finish` adds `state` to it.
    result: Recovered,
}

impl Replay {
    /// Starts a replay from the number and the metadata of the newest snapshot, and the numbers of all log files.
    /// Fails if a file is missing.
    pub(super) fn new(snapshot: Option<(u64, SnapshotMeta)>, mut numbers: Vec<u64>) -> Result<Replay, Corruption> {
        let (snapshot_number, snapshot_meta) = snapshot.unzip();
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
        let result = Recovered { snapshot: snapshot_number, files_to_remove: replaced, ..Recovered::default() };
        Ok(Replay { snapshot_meta, first, last, state: Persistent::default(), result })
    }

    /// Returns the numbers of the files to pass to [`Replay::read`], in order.
    pub(super) fn wal_numbers(&self) -> RangeInclusive<u64> {
        self.first..=self.last
    }

    /// Replays the contents of the next log file.
    pub(super) fn read(&mut self, number: u64, bytes: &[u8]) -> Result<(), Corruption> {
        // The node pads a file with NULs, to reserve room for later writes.
        let bytes = log_text::trim_trailing_nuls(bytes);

        // The scan checks the file's base against the snapshot, or against the entries of the earlier files.
        let base_source = match self.snapshot_meta {
            Some(meta) if number == self.first => BaseSource::Snapshot(meta),
            _ => BaseSource::EarlierFiles { previous_base: self.result.log.base },
        };
        // It applies only complete batches, and none from a file that turns out to be incomplete.
        let scanned = scan_file(number, bytes, &mut self.state, base_source)?;

        let condition = Condition::of(number, &scanned);
        if let Some(later_file) = self.file_written_later(number, condition) {
            return Err(not_a_torn_write(number, scanned.torn_write, &later_file));
        }
        self.check_same_owner(number, scanned.owner)?;

        match condition {
            Condition::Intact | Condition::TornWrite => self.accept_file(number, scanned, bytes.len()),
            Condition::Incomplete(missing) => self.discard_file(number, scanned.torn_write, missing),
        }
        Ok(())
    }

    /// Returns the name of a file that was written after the damaged part was synced. If there is one, the damage is
    /// not from a crash.
    fn file_written_later(&self, number: u64, condition: Condition) -> Option<String> {
        if matches!(condition, Condition::Intact) {
            return None;
        }

        // A log file is synced before the next one is created.
        if number < self.last {
            return Some(wal_name(number + 1));
        }

        // A snapshot gets its final name only after the opening batch of its log file is synced.
        if matches!(condition, Condition::Incomplete(_)) && self.result.snapshot == Some(number) {
            return Some(snapshot_name(number));
        }
        None
    }

    /// Fails if the file `number` has another owner (a node and its data directory) than the previous file.
    fn check_same_owner(&self, number: u64, owner: Option<Owner>) -> Result<(), Corruption> {
        if let (Some(actual), Some(expected)) = (owner, self.result.log.owner)
            && actual != expected
        {
            let problem = format!("the file belongs to {actual}, but the previous file belongs to {expected}");
            return Err(file_error(number, problem));
        }
        Ok(())
    }

    /// Marks an incomplete file for removal. The previous file remains the active one. `torn` is the invalid line,
    /// if there is one.
    fn discard_file(&mut self, number: u64, torn: Option<Corruption>, missing: &str) {
        let cause = match torn {
            Some(error) => error.to_string(),
            None => missing.to_owned(),
        };
        self.result.torn_write_note = Some(format!("wal.{number}: removed an incomplete file ({cause})"));
        self.result.files_to_remove.push(number);
    }

    /// Makes a file the active one. It may end in a torn write.
    fn accept_file(&mut self, number: u64, scanned: ScannedFile, file_len: usize) {
        if let Some(error) = &scanned.torn_write {
            let batch = scanned.last_batch + 1;
            let removed_len = file_len - scanned.valid_len;
            self.result.torn_write_note = Some(format!(
                "wal.{number}: batch {batch} is incomplete ({error}): removed the last {removed_len} bytes"
            ));
        }

        self.result.log = ScannedFile { torn_write: None, ..scanned };
        self.result.active_file_number = number;
    }

    pub(super) fn finish(mut self) -> Recovered {
        self.result.log.persistent = self.state;
        self.result
    }
}

/// Fails unless the sorted file `numbers` count up from `first` without a gap.
fn check_consecutive(numbers: &[u64], first: u64) -> Result<(), Corruption> {
    for (&number, expected) in numbers.iter().zip(first..) {
        if number == expected {
            continue;
        }

        // If the log starts at `wal.3` without a snapshot, either `wal.1` and `wal.2` were lost, or `snapshot.3` was.
        let problem = if expected == FIRST_FILE {
            format!("the file is missing, and so is snapshot.{number}, but wal.{number} exists")
        } else {
            format!("the file is missing, but wal.{number} exists")
        };
        return Err(file_error(expected, problem));
    }
    Ok(())
}

/// Returns the error for damage that a crash cannot explain, because `later_file` was created after the damaged part
/// had been synced. `damage` is the invalid line, if there is one.
fn not_a_torn_write(file: u64, damage: Option<Corruption>, later_file: &str) -> Corruption {
    let cause = damage.unwrap_or_else(|| file_error(file, FIRST_RECORDS_MISSING.to_owned()));
    let problem = format!("{}; this is not an interrupted write, because {later_file} exists", cause.problem);
    Corruption { problem, ..cause }
}

/// Returns an error that concerns a whole file, not a particular line.
fn file_error(file: u64, problem: String) -> Corruption {
    Corruption { file, line: 1, offset: 0, problem, is_from_other_version: false }
}
