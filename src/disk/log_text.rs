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

/// The position of the header, which is the only record of its batch.
const HEADER_POSITION: RecordPosition = RecordPosition { batch: FIRST_BATCH, pos: 1, count: 1 };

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
    push_line(out, HEADER_POSITION, |out| push_owner(out, owner));
}

/// Appends `records` to `out` as batch number `batch`.
pub fn encode_batch(batch: u64, records: &[Record], out: &mut String) {
    assert!(FIRST_BATCH < batch && batch <= MAX_NUMBER, "batch {batch}");

    let count = records.len() as u64;
    for (record, pos) in records.iter().zip(1..) {
        let position = RecordPosition { batch, pos, count };
        push_line(out, position, |out| push_record(out, record));
    }
}

/// Strips the trailing NULs of a file that was extended in advance. This is safe because no record ends with a NUL.
/// NULs that are followed by text are kept, and make their line invalid.
pub(super) fn trim_trailing_nuls(mut bytes: &[u8]) -> &[u8] {
    // There can be megabytes of NULs, so first strip them in large blocks.
    while let Some(rest) = bytes.strip_suffix(&[0; 4096]) {
        bytes = rest;
    }
    while let Some(rest) = bytes.strip_suffix(&[0]) {
        bytes = rest;
    }
    bytes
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
    let mut scanner =
        Scanner { file, snapshot, previous_base, bytes, offset: 0, line_number: 1, partial_batch: None, scanned };

    while scanner.offset < bytes.len() {
        if let Err(error) = scanner.scan_line() {
            return scanner.classify_error(error);
        }
    }

    if let Some(partial) = &scanner.partial_batch {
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
    /// The number of records in the complete batch.
    count: u64,
    records: Vec<Record>,
}

/// The parser state for one log file.
struct Scanner<'a> {
    /// The `N` in `wal.N`.
    file: u64,
    /// The snapshot that replaces the earlier files, if any.
    snapshot: Option<SnapshotMeta>,
    /// The base of the previous file, from which the checksum computation can resume.
    previous_base: Option<LogEnd>,
    bytes: &'a [u8],

    /// The byte offset of the current line.
    offset: usize,
    line_number: usize,
    /// The records since the last complete batch, if any.
    partial_batch: Option<PartialBatch>,
    /// The result so far.
    scanned: Scanned,
}

impl Scanner<'_> {
    /// Parses the current line and advances to the next one.
    fn scan_line(&mut self) -> Result<(), LineError> {
        let rest = &self.bytes[self.offset..];
        let Some(line_len) = find(rest, b'\n') else {
            return Err(LineError::Damaged("missing newline".to_owned()));
        };
        let line = &rest[..line_len];
        let line_end = self.offset + line_len + 1;

        let (position, text) = check_line(line).map_err(|reason| LineError::Damaged(reason.to_owned()))?;
        self.check_position(position)?;
        let parsed = parse_line(text)
            .map_err(|reason| LineError::UnknownRecord(format!("unknown record with a valid checksum: {reason}")))?;

        let added = match parsed {
            WalLine::Owner(owner) => self.add_header(position, owner, line_end),
            WalLine::Record(record) => self.add_record(position, record, line_end),
        };
        if let Err(reason) = added {
            return Err(LineError::Misplaced(format!("record conflicts with earlier records: {reason}")));
        }

        self.offset = line_end;
        self.line_number += 1;
        Ok(())
    }

    /// Fails unless `position` directly follows the position of the previous line.
    fn check_position(&self, position: RecordPosition) -> Result<(), LineError> {
        let batch = self.scanned.last_batch + 1;
        let expected = match &self.partial_batch {
            Some(partial) => RecordPosition { batch, pos: partial.records.len() as u64 + 1, count: partial.count },
            // The first record of a batch may announce any count except 0.
            None => RecordPosition { batch, pos: 1, count: position.count.max(1) },
        };
        if position == expected {
            return Ok(());
        }

        // A torn write can damage or drop the last lines, but cannot move intact ones. The file was therefore edited.
        Err(LineError::Misplaced(format!(
            "expected record {} of batch {batch}, found {position}: a line is missing, duplicated or moved",
            expected.pos
        )))
    }

    /// Accepts the header, which ends at byte `end`.
    fn add_header(&mut self, position: RecordPosition, owner: Owner, end: usize) -> Result<(), String> {
        if position != HEADER_POSITION {
            return Err("only the first record may name the node".to_owned());
        }

        self.scanned.owner = Some(owner);
        self.finish_batch(position.batch, end);
        Ok(())
    }

    /// Adds a record, which ends at byte `end`, to the current batch. Applies the batch once it is complete.
    fn add_record(&mut self, position: RecordPosition, record: Record, end: usize) -> Result<(), String> {
        if position.batch == FIRST_BATCH {
            return Err("the first record must name the node".to_owned());
        }
        self.track_base(position, &record)?;

        let mut records = match self.partial_batch.take() {
            Some(partial) => partial.records,
            None => Vec::new(),
        };
        records.push(record);
        if position.pos < position.count {
            self.partial_batch = Some(PartialBatch { count: position.count, records });
            return Ok(());
        }

        self.apply_batch(position.batch, records, end)?;
        self.finish_batch(position.batch, end);
        Ok(())
    }

    /// Keeps `scanned.base` up to date. Fails unless the base record is exactly at the start of the opening batch.
    fn track_base(&mut self, position: RecordPosition, record: &Record) -> Result<(), String> {
        let is_base = matches!(record, Record::Base { .. });
        let expects_base = self.is_opening_batch(position.batch) && position.pos == 1;
        if is_base && !expects_base {
            return Err("a base record is only allowed at the start of a file".to_owned());
        }
        if expects_base && !is_base {
            return Err("every file after the first must start with a base record".to_owned());
        }

        match *record {
            Record::Base { id, sum } => self.scanned.base = Some(LogEnd { last: id, sum }),
            Record::Truncate { from } => {
                // The base entry was committed, so it is truncated only if nodes were restored from old backups.
                let removes_base = self.scanned.base.is_some_and(|base| from <= base.last.index);
                if removes_base {
                    self.scanned.base = None;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Applies the records of a complete batch, which ends at byte `end`, to the state.
    fn apply_batch(&mut self, batch: u64, records: Vec<Record>, end: usize) -> Result<(), String> {
        if batch == OPENING_BATCH
            && let Some(base) = self.scanned.base
        {
            let has_base = self.has_base(base)?;
            self.scanned.unfounded = !has_base;
        }

        // A missing base means a crash while a snapshot was being installed. Nothing can have been appended since.
        if self.scanned.unfounded {
            if end < self.bytes.len() {
                return Err("the file has entries, but the snapshot of its base record is missing".to_owned());
            }
            return Ok(());
        }

        for record in records {
            self.scanned.persistent.apply(record)?;
        }
        Ok(())
    }

    /// Returns whether the snapshot or the earlier files contain this file's base. Fails if they contradict it.
    fn has_base(&self, base: LogEnd) -> Result<bool, String> {
        if let Some(meta) = self.snapshot {
            if meta.last != base.last {
                return Err(format!("the file starts after {}, but the snapshot ends at {}", base.last, meta.last));
            }
            check_base_sum(base, "the snapshot", meta.sum)?;
            return Ok(true);
        }

        let earlier_log = &self.scanned.persistent;
        if !earlier_log.has(base.last) {
            return Ok(false);
        }
        let sum = checksum_up_to(earlier_log, self.previous_base, base.last);
        check_base_sum(base, "the previous log file", sum)?;
        Ok(true)
    }

    /// Marks the file as valid up to byte `end`, where `batch` ends.
    fn finish_batch(&mut self, batch: u64, end: usize) {
        if self.is_opening_batch(batch) {
            // Its write began with the header.
            self.scanned.last_batch_at = 0;
            self.scanned.opening = end;
        } else {
            self.scanned.last_batch_at = self.scanned.valid_len;
        }

        self.scanned.last_batch = batch;
        self.scanned.valid_len = end;
    }

    /// The first file has no opening batch, so its batch number 2 is an ordinary one.
    fn is_opening_batch(&self, batch: u64) -> bool {
        self.file > FIRST_FILE && batch == OPENING_BATCH
    }

    /// Classifies an invalid line. Returns `Ok` for a torn write, and `Err` for corruption.
    fn classify_error(self, error: LineError) -> Result<Scanned, Corruption> {
        let what = match error {
            LineError::Damaged(what) => what,
            LineError::Misplaced(what) => return Err(self.corruption(what)),
            LineError::UnknownRecord(what) => return Err(Corruption { is_foreign: true, ..self.corruption(what) }),
        };

        // Find the last batch that an interrupted write could have contained. In every file but the first, the header
        // and the opening batch share one write.
        let last_batch_of_first_write = if self.file > FIRST_FILE { OPENING_BATCH } else { FIRST_BATCH };
        let current_batch = self.scanned.last_batch + 1;
        let torn_batch = current_batch.max(last_batch_of_first_write);

        // A later batch proves that this one had been synced.
        let rest = &self.bytes[self.offset..];
        if let Some((offset_in_rest, position)) = find_later_record(rest, torn_batch + 1) {
            let offset = self.offset + offset_in_rest;
            return Err(self.corruption(format!(
                "{what}; this is not an interrupted write, because record {position} of a later batch follows at byte \
                 {offset}"
            )));
        }

        if torn_batch == FIRST_BATCH && self.bytes.len() > MAX_OWNER_BYTES {
            let what = format!("{what}; the file is too long for an interrupted write of its first record");
            return Err(self.corruption(what));
        }

        let torn_write = self.corruption(what);
        Ok(Scanned { torn: Some(torn_write), ..self.scanned })
    }

    /// Returns an error at the current line.
    fn corruption(&self, what: String) -> Corruption {
        Corruption { file: self.file, line: self.line_number, offset: self.offset, what, is_foreign: false }
    }
}

/// Fails unless `base` agrees with `source_sum`, the checksum that `source` has for the same entries.
fn check_base_sum(base: LogEnd, source: &str, source_sum: u32) -> Result<(), String> {
    let LogEnd { last, sum } = base;
    if source_sum != sum {
        return Err(format!("{source} has checksum {source_sum:08x} through {last}, but this file has {sum:08x}"));
    }
    Ok(())
}

/// Returns the running checksum of `log` up to `id`, which must be one of its entries or its base. Resumes from
/// `checkpoint` if that lies between the base and `id`.
pub(super) fn checksum_up_to(log: &Persistent, checkpoint: Option<LogEnd>, id: EntryId) -> u32 {
    let usable_indexes = log.base.index..=id.index;
    let known = match checkpoint {
        Some(checkpoint) if usable_indexes.contains(&checkpoint.last.index) => checkpoint,
        _ => LogEnd { last: log.base, sum: log.base_sum },
    };

    // Add the entries after `known`, up to and including `id`. `log.entries` starts after the base.
    let start = (known.last.index - log.base.index) as usize;
    let end = (id.index - log.base.index) as usize;
    log.entries[start..end].iter().fold(known.sum, chain_entry)
}

/// Returns the owner in the header of a log file, or `None` if the header is invalid.
pub(super) fn owner(bytes: &[u8]) -> Option<Owner> {
    let newline = find(bytes, b'\n')?;
    let (_position, text) = check_line(&bytes[..newline]).ok()?;

    match parse_line(text) {
        Ok(WalLine::Owner(owner)) => Some(owner),
        _ => None,
    }
}
