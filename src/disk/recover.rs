//! Rebuilds a node's persistent state from the contents of its log files. Performs no I/O.
//!
//! A *batch* is a group of records that is written and synced together. A *torn write* is a batch that a crash left
//! incomplete. Every file but the first has an *opening batch* after its header. It holds the *base* (the last entry in
//! the file's snapshot), the term and vote, the registered disks, and all entries after the base.

use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, Scanned};
use crate::types::SnapshotMeta;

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
    /// The file number and the metadata of the newest snapshot.
    snapshot: Option<(u64, SnapshotMeta)>,
    /// The numbers of the first and the last file to replay.
    first: u64,
    last: u64,
    /// The state recovered from the files read so far.
    pub(super) recovered: Recovered,
}

impl Recovery {
    /// Starts a recovery from the newest snapshot and the numbers of all log files. Fails if a file is missing.
    pub(super) fn new(snapshot: Option<(u64, SnapshotMeta)>, mut numbers: Vec<u64>) -> Result<Recovery, Corruption> {
        numbers.sort_unstable();
        let first = snapshot.map_or(FIRST_FILE, |(number, _)| number);
        let (discard, numbers): (Vec<u64>, Vec<u64>) = numbers.into_iter().partition(|number| *number < first);
        for (number, next) in numbers.iter().zip(first..) {
            if *number != next {
                let also_missing =
                    if next == FIRST_FILE { format!(", and so is snapshot.{number}") } else { String::new() };
                return Err(file_error(next, format!("the file is missing{also_missing}, but wal.{number} exists")));
            }
        }
        let last = match (numbers.last(), snapshot) {
            (Some(last), _) => *last,
            (None, None) => FIRST_FILE,
            (None, Some(_)) => {
                return Err(file_error(first, format!("the file is missing, but snapshot.{first} exists")));
            }
        };
        let recovered = Recovered { snapshot: snapshot.map(|(number, _)| number), discard, ..Recovered::default() };
        Ok(Recovery { snapshot, first, last, recovered })
    }

    /// Returns the numbers of the files to pass to [`Recovery::read`], in order.
    pub(super) fn files(&self) -> std::ops::RangeInclusive<u64> {
        self.first..=self.last
    }

    /// Replays the contents of the next log file.
    pub(super) fn read(&mut self, number: u64, bytes: &[u8]) -> Result<(), Corruption> {
        let bytes = log_text::trim_trailing_nuls(bytes);
        let snapshot = self.snapshot.filter(|(snapshot, _)| *snapshot == number).map(|(_, meta)| meta);
        let prior_state = std::mem::take(&mut self.recovered.log.persistent);
        let mut log = log_text::scan_file(number, bytes, snapshot, prior_state, self.recovered.log.base)?;
        let Scanned { owner, last_batch, valid_len, unfounded: is_base_missing, .. } = log;
        let tail_error = log.torn.take();
        let is_incomplete = is_base_missing || (number > FIRST_FILE && last_batch < OPENING_BATCH);
        if number < self.last && (is_incomplete || tail_error.is_some() || last_batch == 0) {
            let cause = tail_error.unwrap_or_else(|| file_error(number, "the first records are missing".to_owned()));
            let what = format!("{}; this is not an interrupted write, because wal.{} exists", cause.what, number + 1);
            return Err(Corruption { what, ..cause });
        }
        if is_incomplete && number == self.first {
            let cause = tail_error.unwrap_or_else(|| file_error(number, "the first records are missing".to_owned()));
            let what = format!("{}; this is not an interrupted write, because snapshot.{number} exists", cause.what);
            return Err(Corruption { what, ..cause });
        }
        if let (Some(expected), Some(actual)) = (self.recovered.log.owner, owner)
            && expected != actual
        {
            let what = format!("the file belongs to {actual}, but the previous file belongs to {expected}");
            return Err(file_error(number, what));
        }
        if is_incomplete {
            let cause = match tail_error {
                Some(error) => error.to_string(),
                None if is_base_missing => "its snapshot is missing".to_owned(),
                None => "the first records are missing".to_owned(),
            };
            self.recovered.torn = Some(format!("wal.{number}: removed an incomplete file ({cause})"));
            self.recovered.discard.push(number);
            self.recovered.log.persistent = log.persistent;
            return Ok(());
        }
        (self.recovered.log, self.recovered.active) = (log, number);
        self.recovered.torn = tail_error.map(|error| {
            let (batch, removed_len) = (last_batch + 1, bytes.len() - valid_len);
            format!("wal.{number}: batch {batch} is incomplete ({error}): removed the last {removed_len} bytes")
        });
        Ok(())
    }
}

/// Returns an error that concerns a whole file, not a particular line.
fn file_error(file: u64, what: String) -> Corruption {
    // `is_foreign` would mean that the line is intact, but was written by another version of the program.
    Corruption { file, line: 1, offset: 0, what, is_foreign: false }
}
