//! What a node has, from all the files of its directory. Pure: bytes in and data out.

use super::log_text::{self, Corruption, FIRST_FILE, OPENING_BATCH, Scanned};
use crate::types::SnapshotMeta;

/// The combined content of a node's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// What the last log file says, together with all before it.
    pub log: Scanned,
    /// The number of the snapshot with which the log begins; `None`: there is none.
    pub snapshot: Option<u64>,
    /// The number of that last file, which gets the next batch.
    pub active: u64,
    /// What a crash has left unfinished, in words that begin with the file's name.
    pub torn: Option<String>,
    /// The numbers of the log files to remove: those that the snapshot covers, and an unfinished one. They must be gone
    /// for good before anything is written.
    pub discard: Vec<u64>,
}

/// Reads the log files of a directory one by one, so that only one needs to be in memory.
///
/// The log is the snapshot with the highest number, if there is one, and all log files from that number on. Only the
/// last of them may end in an unfinished write. If its opening is unfinished, or belongs to a snapshot that was never
/// put in place, the whole file was never finished: it is dropped, and the file before it is the last.
pub(super) struct Recovery {
    snapshot: Option<(u64, SnapshotMeta)>,
    first: u64,
    last: u64,
    /// What the files so far say.
    pub(super) found: Recovered,
}

impl Recovery {
    /// Starts with the snapshot of the highest number, and the numbers of all log files.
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

    /// The files to be read, in this order.
    pub(super) fn files(&self) -> std::ops::RangeInclusive<u64> {
        self.first..=self.last
    }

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

/// An error about a file as a whole.
fn wrong(file: u64, what: String) -> Corruption {
    Corruption { file, line: 1, offset: 0, what, is_foreign: false }
}
