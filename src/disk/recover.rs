//! Rebuilds a node's persistent state from the contents of its log files. Performs no I/O.

use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, Scanned};
use crate::types::SnapshotMeta;

/// The state recovered from all log files of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The state after replaying all files, with the details of the last one.
    pub log: Scanned,
    /// The number of the snapshot that precedes the log, if any.
    pub snapshot: Option<u64>,
    /// The number of the last valid log file, which new batches are appended to.
    pub active: u64,
    /// A description of the write that a crash interrupted, if any. Starts with the file name.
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
    snapshot: Option<(u64, SnapshotMeta)>,
    first: u64,
    last: u64,
    /// The state recovered from the files read so far.
    pub(super) found: Recovered,
}

impl Recovery {
    /// Starts a recovery from the newest snapshot and the numbers of all log files. Fails if a file is missing.
    pub(super) fn new(snapshot: Option<(u64, SnapshotMeta)>, mut numbers: Vec<u64>) -> Result<Recovery, Corruption> {
        numbers.sort_unstable();
        let first = snapshot.map_or(FIRST_FILE, |(number, _)| number);
        let (discard, numbers): (Vec<u64>, Vec<u64>) = numbers.into_iter().partition(|number| *number < first);
        for (number, due) in numbers.iter().zip(first..) {
            if *number != due {
                let and = if due == FIRST_FILE { format!(", and so is snapshot.{number}") } else { String::new() };
                return Err(wrong(due, format!("the file is missing{and}, but wal.{number} exists")));
            }
        }
        let last = match (numbers.last(), snapshot) {
            (Some(last), _) => *last,
            (None, None) => FIRST_FILE,
            (None, Some(_)) => {
                return Err(wrong(first, format!("the file is missing, but snapshot.{first} exists")));
            }
        };
        let found = Recovered { snapshot: snapshot.map(|(number, _)| number), discard, ..Recovered::default() };
        Ok(Recovery { snapshot, first, last, found })
    }

    /// Returns the numbers of the files to pass to [`Recovery::read`], in order.
    pub(super) fn files(&self) -> std::ops::RangeInclusive<u64> {
        self.first..=self.last
    }

    /// Replays the contents of the next log file.
    pub(super) fn read(&mut self, number: u64, bytes: &[u8]) -> Result<(), Corruption> {
        let bytes = log_text::without_nuls_at_end(bytes);
        let snapshot = self.snapshot.filter(|(snapshot, _)| *snapshot == number).map(|(_, meta)| meta);
        let before = std::mem::take(&mut self.found.log.persistent);
        let mut log = log_text::scan_file(number, bytes, snapshot, before, self.found.log.base)?;
        let Scanned { owner, last_batch, valid_len, unfounded, .. } = log;
        let torn = log.torn.take();
        let unfinished = unfounded || (number > FIRST_FILE && last_batch < OPENING_BATCH);
        if number < self.last && (unfinished || torn.is_some() || last_batch == 0) {
            let why = torn.unwrap_or_else(|| wrong(number, "the first records are missing".to_owned()));
            let what = format!("{}; this is not an interrupted write, because wal.{} exists", why.what, number + 1);
            return Err(Corruption { what, ..why });
        }
        if unfinished && number == self.first {
            let why = torn.unwrap_or_else(|| wrong(number, "the first records are missing".to_owned()));
            let what = format!("{}; this is not an interrupted write, because snapshot.{number} exists", why.what);
            return Err(Corruption { what, ..why });
        }
        if let (Some(ours), Some(found)) = (self.found.log.owner, owner)
            && ours != found
        {
            let what = format!("the file belongs to {found}, but the previous file belongs to {ours}");
            return Err(wrong(number, what));
        }
        if unfinished {
            let why = match torn {
                Some(torn) => torn.to_string(),
                None if unfounded => "its snapshot is missing".to_owned(),
                None => "the first records are missing".to_owned(),
            };
            self.found.torn = Some(format!("wal.{number}: removed an incomplete file ({why})"));
            self.found.discard.push(number);
            self.found.log.persistent = log.persistent;
            return Ok(());
        }
        (self.found.log, self.found.active) = (log, number);
        self.found.torn = torn.map(|torn| {
            let (batch, cut) = (last_batch + 1, bytes.len() - valid_len);
            format!("wal.{number}: batch {batch} is incomplete ({torn}): removed the last {cut} bytes")
        });
        Ok(())
    }
}

/// Returns an error that concerns a whole file, not a particular line.
fn wrong(file: u64, what: String) -> Corruption {
    Corruption { file, line: 1, offset: 0, what, is_foreign: false }
}
