//! Parses one file of the write-ahead log, and tells a crash from corruption. `recover.rs` calls [`scan_file`] at
//! startup for each of the files `wal.1`, `wal.2` … `log_text.rs` describes their format.
//!
//! Each line holds one record. A line's *position*, such as `7.2/3`, means "batch 7, record 2 of 3".
//!
//! The log up to the base of a file `wal.N` is in `snapshot.N` or, while that does not exist, in the earlier files. The
//! file's opening batch starts with a record that names the base.
//!
//! # Torn write or corruption?
//!
//! Batch 8 is written only after batch 7 is synced. Suppose that a line of batch 7 is damaged:
//!
//! - If a valid record of batch 8 or later follows, batch 7 had been synced. The file is corrupt, and the scan fails.
//! - Otherwise it counts as a torn write: a crash has interrupted batch 7 before its sync, so the node has sent no
//!   message that depends on it. The scan succeeds, with the state after batch 6. Corruption after the sync looks the
//!   same, so `removed.rs` saves the batch.

use super::log_line::{RecordPosition, check_line, find_later_record};
use super::log_text::{
    Corruption, FIRST_FILE, HEADER_BATCH, HEADER_POSITION, LogPrefix, MAX_HEADER_LINE_BYTES, OPENING_BATCH,
    ScannedFile, checksum_up_to,
};
use super::record::{Owner, WalLine, parse_line};
use crate::text::find_byte;
use crate::types::{Persistent, Record, SnapshotMeta};

/// Where to look for the log up to a file's base.
#[derive(Clone, Copy)]
pub(super) enum BaseSource {
    Snapshot(SnapshotMeta),
    /// The log that the earlier files have built. Its checksum up to `previous_base`, the base of the previous file, is
    /// already verified, and need not be computed again.
    EarlierFiles {
        previous_base: Option<LogPrefix>,
    },
}

/// Parses `bytes`, the contents of `wal.<file>`, and applies its records to `state`, the state from the files scanned
/// before. The result's `persistent` stays empty. The bytes may be arbitrary data. Takes linear time.
pub(super) fn scan_file(
    file: u64,
    bytes: &[u8],
    state: &mut Persistent,
    base_source: BaseSource,
) -> Result<ScannedFile, Corruption> {
    let scanned = ScannedFile::default();
    let mut scanner =
        Scanner { file, base_source, bytes, state, offset: 0, line_number: 1, partial_batch: None, scanned };

    while scanner.offset < bytes.len() {
        if let Err(error) = scanner.scan_line() {
            return scanner.accept_if_torn_write(error);
        }
    }

    if let Some(partial) = &scanner.partial_batch {
        let reason = format!("the log ends after record {} of {}", partial.records.len(), partial.count);
        return scanner.accept_if_torn_write(LineError::Damaged(reason));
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
    base_source: BaseSource,
    bytes: &'a [u8],
    state: &'a mut Persistent,

    /// The byte offset of the current line.
    offset: usize,
    line_number: usize,
    /// The records since the last complete batch, if any.
    partial_batch: Option<PartialBatch>,
    /// The result so far.
    scanned: ScannedFile,
}

impl Scanner<'_> {
    /// Parses the current line and advances to the next one.
    fn scan_line(&mut self) -> Result<(), LineError> {
        let rest = &self.bytes[self.offset..];
        let Some(line_len) = find_byte(rest, b'\n') else {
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
        let pos = match &self.partial_batch {
            Some(partial) => partial.records.len() as u64 + 1,
            None => 1,
        };
        // The first record of a batch announces the count, and the others must repeat it.
        let is_count_valid = match &self.partial_batch {
            Some(partial) => position.count == partial.count,
            None => position.count > 0,
        };
        if position.batch == batch && position.pos == pos && is_count_valid {
            return Ok(());
        }

        // A torn write can damage or drop the last lines, but cannot move intact ones. The file was therefore edited.
        Err(LineError::Misplaced(format!(
            "expected record {pos} of batch {batch}, found {position}: a line is missing, duplicated or moved"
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
        if position.batch == HEADER_BATCH {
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
            Record::Base { id, checksum } => self.scanned.base = Some(LogPrefix { last: id, checksum }),
            Record::Truncate { from } => {
                // The base is committed, so Raft never truncates it, unless an operator restores the other nodes from
                // old backups. They may then elect a leader that lacks the entry. If the snapshot was never written,
                // the entry is still in this node's log, and that leader overwrites it. Its checksum is then outdated.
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
        if self.is_opening_batch(batch)
            && let Some(base) = self.scanned.base
        {
            let has_base = self.source_has_base(base)?;
            if !has_base {
                return self.mark_for_discarding(end);
            }
        }

        for record in records {
            self.state.apply(record)?;
        }
        Ok(())
    }

    /// Returns whether `base_source` contains the entry `base`. Fails if the two contradict each other.
    fn source_has_base(&self, base: LogPrefix) -> Result<bool, String> {
        match self.base_source {
            BaseSource::Snapshot(meta) => {
                if meta.last != base.last {
                    return Err(format!("the file starts after {}, but the snapshot ends at {}", base.last, meta.last));
                }
                check_base_checksum(base, "the snapshot", meta.checksum)?;
            }
            BaseSource::EarlierFiles { previous_base } => {
                if !self.state.has(base.last) {
                    return Ok(false);
                }
                let checksum = checksum_up_to(self.state, previous_base, base.last);
                check_base_checksum(base, "the previous log file", checksum)?;
            }
        }
        Ok(true)
    }

    /// Handles a file that starts after an entry which the node does not have.
    ///
    /// To install a leader's snapshot, the node first writes `wal.N`, and then renames the snapshot to `snapshot.N`. A
    /// crash in between leaves such a file, and recovery discards it.
    fn mark_for_discarding(&mut self, opening_batch_end: usize) -> Result<(), String> {
        // The node appends more batches only after the rename. If there are any, the snapshot existed and was lost.
        let has_later_batches = opening_batch_end < self.bytes.len();
        if has_later_batches {
            return Err("the file has entries, but the snapshot of its base record is missing".to_owned());
        }

        // `lacks_base` means that the log up to the file's base is missing.
        self.scanned.lacks_base = true;
        Ok(())
    }

    /// Marks the file as valid up to byte `end`, where `batch` ends.
    fn finish_batch(&mut self, batch: u64, end: usize) {
        if self.is_opening_batch(batch) {
            // `opening_len` is the size in bytes of the file's first write, which has the header and the opening batch.
            self.scanned.opening_len = end;
            // `last_write_offset` is the byte offset of the write that contained the batch.
            self.scanned.last_write_offset = 0;
        } else {
            self.scanned.last_write_offset = self.scanned.valid_len;
        }

        self.scanned.last_batch = batch;
        self.scanned.valid_len = end;
    }

    /// The first file has no opening batch, so its batch number 2 is an ordinary one.
    fn is_opening_batch(&self, batch: u64) -> bool {
        self.file > FIRST_FILE && batch == OPENING_BATCH
    }

    /// Ends the scan at an invalid line. Succeeds if the line is part of a torn write, and fails otherwise.
    fn accept_if_torn_write(self, error: LineError) -> Result<ScannedFile, Corruption> {
        let problem = match error {
            LineError::Damaged(problem) => problem,
            LineError::Misplaced(problem) => return Err(self.problem_here(problem)),
            LineError::UnknownRecord(problem) => {
                return Err(Corruption { is_from_other_version: true, ..self.problem_here(problem) });
            }
        };

        // The damaged line belongs to one write. A write contains one batch, except that a header shares its write
        // with the opening batch, if the file has one.
        let damaged_batch = self.scanned.last_batch + 1;
        let shares_write = damaged_batch == HEADER_BATCH && self.file > FIRST_FILE;
        let last_batch_of_write = if shares_write { OPENING_BATCH } else { damaged_batch };

        // A record from a later write proves that the damaged line had been synced.
        let rest = &self.bytes[self.offset..];
        if let Some((offset_in_rest, position)) = find_later_record(rest, last_batch_of_write + 1) {
            let offset = self.offset + offset_in_rest;
            return Err(self.problem_here(format!(
                "{problem}; this is not an interrupted write, because record {position} of a later batch follows at \
                 byte {offset}"
            )));
        }

        // The first write to `wal.1` contains only the header, so tearing it cannot leave a long file.
        if last_batch_of_write == HEADER_BATCH && self.bytes.len() > MAX_HEADER_LINE_BYTES {
            let problem = format!("{problem}; the file is too long for an interrupted write of its first record");
            return Err(self.problem_here(problem));
        }

        let torn_write = self.problem_here(problem);
        Ok(ScannedFile { torn_write: Some(torn_write), ..self.scanned })
    }

    /// Describes a problem at the current line.
    fn problem_here(&self, problem: String) -> Corruption {
        Corruption {
            file: self.file,
            line: self.line_number,
            offset: self.offset,
            problem,
            is_from_other_version: false,
        }
    }
}

/// Fails unless the checksum of the log up to `base` is the same in this file and in `source`.
fn check_base_checksum(base: LogPrefix, source: &str, source_checksum: u32) -> Result<(), String> {
    let LogPrefix { last, checksum } = base;
    if source_checksum != checksum {
        return Err(format!(
            "{source} has checksum {source_checksum:08x} through {last}, but this file has {checksum:08x}"
        ));
    }
    Ok(())
}
