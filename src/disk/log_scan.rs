//! Parses one file of the write-ahead log, which may be torn or corrupt. `log_text.rs` describes the format.

use super::log_line::{RecordPosition, check_line, find_later_record};
use super::log_text::{
    Corruption, FIRST_BATCH, FIRST_FILE, HEADER_POSITION, LogEnd, MAX_OWNER_BYTES, OPENING_BATCH, Scanned,
    checksum_up_to,
};
use super::record::{Owner, WalLine, parse_line};
use crate::text::find;
use crate::types::{Persistent, Record, SnapshotMeta};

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
