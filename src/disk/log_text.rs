//! The text format of the write-ahead log: encodes batches, and parses files that may be torn or corrupt.
//!
//! A *batch* is a group of records that is written and synced together. Each line holds one record, as
//! `CRC BATCH.POS/COUNT RECORD`. It is record number POS of the COUNT records in batch number BATCH:
//!
//! ```text
//! 5f1bd0c4 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! 0d2f4b11 2.1/2 vote term=1 for=node_1
//! 91ac03de 2.2/2 entry 1@1 no-op
//! ```
//!
//! CRC is the CRC-32 of the rest of the line, excluding the newline. Batches are numbered consecutively from 1, even
//! across restarts. The first batch is the *header*, a single record that identifies the file's *owner*: the node, and
//! its *disk* (the random id of its data directory).
//!
//! Batch k + 1 is written only after batch k is synced, which lets the reader classify an invalid record. If a valid
//! record of a later batch follows, the invalid one had been synced, so the file is corrupt. Otherwise it is part of a
//! *torn write*: the last batch was never synced, so the node has sent no message that depends on it.
//!
//! Batches are atomic: recovery uses all records of a batch or none. The recovered log therefore has no gaps, a missing
//! line is always detected, and a truncation is recovered together with the entries that replace the truncated ones.
//!
//! Batch numbers restart at 1 in every file. In each file after the first, the header is followed by the *opening
//! batch* ([`crate::raft::Raft::opening_records`]). Its first record is the *base*: the last entry that the
//! file's snapshot covers. The other records repeat all state after the base. The header and the opening batch share
//! one write and one sync.
//!
//! ```text
//! 5f1bd0c4 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! 63b1c902 2.1/3 base 100@3 sum=1f3c09aa
//! 8810fc4e 2.2/3 vote term=3 for=node_2
//! e0a1c7d2 2.3/3 entry 101@3 append "SET 5"
//! ```

use std::fmt;

use super::log_line::{RecordPosition, check_line, find_later_record, push_line};
use super::record::{Owner, WalLine, parse_line, push_owner, push_record};
use crate::text::find;
use crate::types::sum::chain_entry;
use crate::types::{EntryId, MAX_NUMBER, Persistent, Record, SnapshotMeta};

/// The number of the first log file.
pub const FIRST_FILE: u64 = 1;
/// The batch number of the header, which identifies the node.
pub const FIRST_BATCH: u64 = 1;
/// The number of the opening batch, which follows the header in every file but the first.
pub const OPENING_BATCH: u64 = 2;
/// An upper bound on the length of the header (the [`Owner`] record). A crash while initializing a new disk cannot
/// leave a longer file, so a longer file without a valid header is corrupt.
pub const MAX_OWNER_BYTES: usize = 128;

/// Returns the name of the log file with the given number.
pub fn wal_name(number: u64) -> String {
    format!("wal.{number}")
}

/// A prefix of the log, identified by its last entry and its checksum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// The last entry of the prefix.
    pub last: EntryId,
    /// The running checksum of all entries up to and including `last`.
    pub sum: u32,
}

/// The result of scanning a log file, including the state from earlier files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scanned {
    /// The owner in the header. `None` if no header was ever synced, as on a new disk.
    pub owner: Option<Owner>,
    pub persistent: Persistent,
    /// The number of the last complete batch, or 0 if there is none.
    pub last_batch: u64,
    /// The byte offset of that batch. For the opening batch this is 0, because it is written together with the header.
    pub last_batch_at: usize,
    /// The length of the valid prefix in bytes. The rest of the file must be truncated.
    pub valid_len: usize,
    /// The error at `valid_len`, if the file ends in a torn write.
    pub torn: Option<Corruption>,
    /// The base in the opening batch. `None` for the first file, or if a later `truncate` record removed that entry.
    pub base: Option<LogEnd>,
    /// The combined size of the header and the opening batch in bytes; 0 for the first file.
    pub opening: usize,
    /// Whether neither the snapshot nor the earlier files contain the base entry. This happens after a crash while
    /// installing the leader's snapshot. The file then ends with its opening batch, and must be discarded.
    pub unfounded: bool,
}

/// The location and description of invalid data in a log file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    /// The `N` in `wal.N`.
    pub file: u64,
    /// The line number, starting at 1.
    pub line: usize,
    /// The byte offset of the start of that line.
    pub offset: usize,
    /// A description of the error.
    pub what: String,
    /// Whether the line is intact but was written by another version of the program, so that no data is lost.
    pub is_foreign: bool,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, byte {}: {}", self.line, self.offset, self.what)
    }
}

/// Appends the header line to `out`.
pub fn encode_header(owner: &Owner, out: &mut String) {
    push_line(out, RecordPosition { batch: FIRST_BATCH, pos: 1, count: 1 }, |out| push_owner(out, owner));
}

/// Appends `records` to `out` as batch number `batch`.
pub fn encode_batch(batch: u64, records: &[Record], out: &mut String) {
    assert!(FIRST_BATCH < batch && batch <= MAX_NUMBER, "batch {batch}");
    let count = records.len() as u64;
    for (record, pos) in records.iter().zip(1..) {
        push_line(out, RecordPosition { batch, pos, count }, |out| push_record(out, record));
    }
}

/// Strips the trailing NULs of a file that was extended in advance. This is safe because no record ends with a NUL.
/// NULs that are followed by text are kept, and make their line invalid.
pub(super) fn trim_trailing_nuls(mut bytes: &[u8]) -> &[u8] {
    while let Some(rest) = bytes.strip_suffix(&[0; 4096]) {
        bytes = rest;
    }
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    &bytes[..end]
}

/// Parses `bytes`, the contents of `wal.<file>`, in linear time. The bytes may be arbitrary data.
///
/// The records are applied to `prior_state`, the state from the earlier files. If `snapshot` replaces those files, that
/// state is empty. `previous_base` is the base of the previous file.
pub(super) fn scan_file(
    file: u64,
    bytes: &[u8],
    snapshot: Option<SnapshotMeta>,
    prior_state: Persistent,
    previous_base: Option<LogEnd>,
) -> Result<Scanned, Corruption> {
    let scanned = Scanned { persistent: prior_state, ..Scanned::default() };
    let mut scanner = Scanner { file, snapshot, previous_base, bytes, offset: 0, line: 1, batch: None, scanned };
    while scanner.offset < bytes.len() {
        if let Err(error) = scanner.scan_line() {
            return scanner.classify_error(error);
        }
    }
    if let Some(partial) = &scanner.batch {
        let reason = format!("the log ends after record {} of {}", partial.records.len(), partial.count);
        return scanner.classify_error(LineError::Damaged(reason));
    }
    Ok(scanner.scanned)
}

/// The reason why a line is invalid.
enum LineError {
    /// The line is incomplete or fails its checksum, possibly because of a torn write.
    Damaged(String),
    /// The checksum is valid, but the record cannot appear at this position.
    Misplaced(String),
    /// The checksum is valid, but the record is unknown, so another version of the program wrote it.
    UnknownRecord(String),
}

/// A batch of which only some records have been read.
struct PartialBatch {
    count: u64,
    records: Vec<Record>,
}

/// The parser state for one log file.
struct Scanner<'a> {
    file: u64,
    /// The snapshot that replaces the earlier files, if any.
    snapshot: Option<SnapshotMeta>,
    /// The base of the previous file, from which the checksum computation can resume.
    previous_base: Option<LogEnd>,
    bytes: &'a [u8],
    /// The byte offset and the number of the current line.
    offset: usize,
    line: usize,
    batch: Option<PartialBatch>,
    scanned: Scanned,
}

impl Scanner<'_> {
    /// Parses the current line and advances to the next one.
    fn scan_line(&mut self) -> Result<(), LineError> {
        let rest = &self.bytes[self.offset..];
        let Some(length) = find(rest, b'\n') else {
            return Err(LineError::Damaged("missing newline".to_owned()));
        };
        let (position, text) = check_line(&rest[..length]).map_err(|reason| LineError::Damaged(reason.to_owned()))?;
        self.check_position(position)?;
        let line = parse_line(text)
            .map_err(|reason| LineError::UnknownRecord(format!("unknown record with a valid checksum: {reason}")))?;
        let end = self.offset + length + 1;
        self.add_record(position, line, end)?;
        self.offset = end;
        self.line += 1;
        Ok(())
    }

    fn check_position(&self, position: RecordPosition) -> Result<(), LineError> {
        let batch = self.scanned.last_batch + 1;
        let (pos, count) = match &self.batch {
            Some(partial) => (partial.records.len() as u64 + 1, partial.count),
            None => (1, position.count.max(1)),
        };
        if position == (RecordPosition { batch, pos, count }) {
            return Ok(());
        }
        // A torn write can damage or drop the last lines, but cannot move intact ones. The file was therefore edited.
        let reason =
            format!("expected record {pos} of batch {batch}, found {position}: a line is missing, duplicated or moved");
        Err(LineError::Misplaced(reason))
    }

    /// Adds a record, which ends at byte `end`, to the current batch. Applies the batch once it is complete.
    fn add_record(&mut self, position: RecordPosition, line: WalLine, end: usize) -> Result<(), LineError> {
        let conflict =
            |reason: String| LineError::Misplaced(format!("record conflicts with earlier records: {reason}"));
        let record = match line {
            WalLine::Owner(owner) => {
                if position != (RecordPosition { batch: FIRST_BATCH, pos: 1, count: 1 }) {
                    return Err(conflict("only the first record may name the node".to_owned()));
                }
                self.scanned.owner = Some(owner);
                self.finish_batch(position.batch, end);
                return Ok(());
            }
            WalLine::Record(record) => record,
        };
        if position.batch == FIRST_BATCH {
            return Err(conflict("the first record must name the node".to_owned()));
        }
        let expects_base = self.file > FIRST_FILE && (position.batch, position.pos) == (OPENING_BATCH, 1);
        match &record {
            Record::Base { id, sum } if expects_base => self.scanned.base = Some(LogEnd { last: *id, sum: *sum }),
            Record::Base { .. } => {
                return Err(conflict("a base record is only allowed at the start of a file".to_owned()));
            }
            _ if expects_base => {
                return Err(conflict("every file after the first must start with a base record".to_owned()));
            }
            // Forget the base if its entry is truncated. That entry was committed, so this happens only if nodes were
            // restored from old backups.
            Record::Truncate { from } => _ = self.scanned.base.take_if(|base| *from <= base.last.index),
            _ => {}
        }
        let partial = self.batch.get_or_insert_with(|| PartialBatch { count: position.count, records: Vec::new() });
        partial.records.push(record);
        if position.pos < position.count {
            return Ok(());
        }
        let records = self.batch.take().map(|partial| partial.records).unwrap_or_default();
        if let Some(base) = self.scanned.base
            && position.batch == OPENING_BATCH
        {
            self.scanned.unfounded = !self.has_base(base).map_err(conflict)?;
        }
        if !self.scanned.unfounded {
            records.into_iter().try_for_each(|record| self.scanned.persistent.apply(record)).map_err(conflict)?;
        } else if end < self.bytes.len() {
            return Err(conflict("the file has entries, but the snapshot of its base record is missing".to_owned()));
        }
        self.finish_batch(position.batch, end);
        Ok(())
    }

    /// Returns whether the snapshot or the earlier files contain this file's base. Fails if they contradict it.
    fn has_base(&self, LogEnd { last: id, sum }: LogEnd) -> Result<bool, String> {
        let prior = &self.scanned.persistent;
        let (source, actual) = match self.snapshot {
            Some(meta) if meta.last == id => ("the snapshot", meta.sum),
            Some(meta) => return Err(format!("the file starts after {id}, but the snapshot ends at {}", meta.last)),
            None if prior.has(id) => ("the previous log file", checksum_up_to(prior, self.previous_base, id)),
            None => return Ok(false),
        };
        if actual != sum {
            return Err(format!("{source} has checksum {actual:08x} through {id}, but this file has {sum:08x}"));
        }
        Ok(true)
    }

    /// Marks the file as valid up to byte `end`, where `batch` ends.
    fn finish_batch(&mut self, batch: u64, end: usize) {
        self.scanned.last_batch = batch;
        self.scanned.last_batch_at = self.scanned.valid_len;
        if self.file > FIRST_FILE && batch == OPENING_BATCH {
            (self.scanned.last_batch_at, self.scanned.opening) = (0, end);
        }
        self.scanned.valid_len = end;
    }

    /// Classifies an invalid line. Returns `Ok` for a torn write, and `Err` for corruption.
    fn classify_error(self, error: LineError) -> Result<Scanned, Corruption> {
        let is_foreign = matches!(error, LineError::UnknownRecord(_));
        let corrupt = |what| Corruption { file: self.file, line: self.line, offset: self.offset, what, is_foreign };
        let what = match error {
            LineError::Misplaced(what) | LineError::UnknownRecord(what) => return Err(corrupt(what)),
            LineError::Damaged(what) => what,
        };
        // In every file but the first, the header and the opening batch share one write.
        let first_write = if self.file > FIRST_FILE { OPENING_BATCH } else { FIRST_BATCH };
        let torn_batch = (self.scanned.last_batch + 1).max(first_write);
        if let Some((offset, position)) = find_later_record(&self.bytes[self.offset..], torn_batch + 1) {
            let offset = self.offset + offset;
            return Err(corrupt(format!(
                "{what}; this is not an interrupted write, because record {position} of a later batch follows at byte \
                 {offset}"
            )));
        }
        if torn_batch == FIRST_BATCH && self.bytes.len() > MAX_OWNER_BYTES {
            return Err(corrupt(format!("{what}; the file is too long for an interrupted write of its first record")));
        }
        Ok(Scanned { torn: Some(corrupt(what)), ..self.scanned })
    }
}

/// Returns the running checksum of `log` up to `id`, which must be one of its entries or its base. Resumes from
/// `checkpoint` if that lies between the base and `id`.
pub(super) fn checksum_up_to(log: &Persistent, checkpoint: Option<LogEnd>, id: EntryId) -> u32 {
    let base = LogEnd { last: log.base, sum: log.base_sum };
    let from = checkpoint.filter(|end| (log.base.index..=id.index).contains(&end.last.index)).unwrap_or(base);
    let [start, end] = [from.last, id].map(|id| (id.index - log.base.index) as usize);
    log.entries[start..end].iter().fold(from.sum, chain_entry)
}

/// Verifies the checksum of a line (without its newline), and returns the record's text.
pub(super) fn record_text(line: &[u8]) -> Result<&str, &'static str> {
    check_line(line).map(|(_, text)| text)
}

/// Returns the owner in the header of a log file, or `None` if the header is invalid.
pub(super) fn owner(bytes: &[u8]) -> Option<Owner> {
    let line = &bytes[..find(bytes, b'\n')?];
    match parse_line(record_text(line).ok()?) {
        Ok(WalLine::Owner(owner)) => Some(owner),
        _ => None,
    }
}
