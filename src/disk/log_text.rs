//! The text format of the write-ahead log, which consists of the files `wal.1`, `wal.2` …
//!
//! `wal.rs` writes the files with [`encode_header`] and [`encode_batch`]. At startup, `log_scan.rs` parses each file,
//! and returns a [`ScannedFile`].
//!
//! # Batches
//!
//! A *batch* is a group of records that is written and synced together. Each line holds one record, as
//! `CRC BATCH.POS/COUNT RECORD`. It is record number POS of the COUNT records in batch number BATCH, and CRC is the
//! CRC-32 of the rest of the line, excluding the newline:
//!
//! ```text
//! 719a368d 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! d606cd26 2.1/2 vote term=1 for=node_1
//! fa7ef808 2.2/2 entry 1@1 no-op
//! ```
//!
//! Each file numbers its batches 1, 2, 3 … without gaps. Batch 1 is the *header*, a single record that names the file's
//! [`Owner`]: the node, and the random id of its data directory (`disk=`). Entry ids are written as `index@term`.
//!
//! A crash can leave the last batch incomplete, which is called a *torn write*. Recovery uses all records of a batch or
//! none. So the recovered log has no gaps, and a truncation is recovered together with the entries that replace the
//! truncated ones.
//!
//! # Files after the first
//!
//! Log compaction starts a new file `wal.N`, and then writes a snapshot, `snapshot.N`, to replace the earlier files.
//! The last entry that this snapshot covers is the new file's base. Batch 2 of the file is its *opening batch*
//! ([`crate::raft::Raft::opening_records`]). It names the base, and repeats the state that the snapshot lacks, such as
//! the term, the vote and the entries after the base. The header and the opening batch share one write and one sync.
//!
//! ```text
//! 719a368d 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! 7d7ca813 2.1/3 base 100@3 sum=1f3c09aa
//! d0468adc 2.2/3 vote term=3 for=node_2
//! 4abc2717 2.3/3 entry 101@3 append "SET 5"
//! ```
//!
//! `sum` is the log's running checksum (`raft/log.rs`) at the base.

use std::fmt;

use super::log_line::{RecordPosition, check_line, push_line};
use super::record::{Owner, WalLine, parse_line, push_owner, push_record};
use crate::text::find_byte;
use crate::types::checksum::chain_entry;
use crate::types::{EntryId, MAX_NUMBER, Persistent, Record};

/// The number of the first log file.
pub const FIRST_FILE: u64 = 1;
/// The batch number of the header, which identifies the node.
pub const HEADER_BATCH: u64 = 1;
/// The number of the opening batch, which follows the header in every file but the first.
pub const OPENING_BATCH: u64 = 2;
/// An upper bound on the length of the header line, which names the [`Owner`].
pub const MAX_HEADER_LINE_BYTES: usize = 128;

/// The position of the header, which is the only record of its batch.
pub(super) const HEADER_POSITION: RecordPosition = RecordPosition { batch: HEADER_BATCH, pos: 1, count: 1 };

/// Returns the name of the log file with the given number.
pub fn wal_name(number: u64) -> String {
    format!("wal.{number}")
}

/// A prefix of the log, identified by its last entry and its checksum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPrefix {
    /// The last entry of the prefix.
    pub last: EntryId,
    /// The running checksum of all entries up to and including `last`.
    pub checksum: u32,
}

/// The result of parsing a log file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScannedFile {
    /// The owner in the header. `None` if the file has no complete header, as in a new data directory.
    pub owner: Option<Owner>,
    /// The term, the vote and the log, after the records of the earlier files and of this one.
    pub persistent: Persistent,
    /// The number of the last complete batch, or 0 if there is none.
    pub last_batch: u64,
    /// The byte offset of the write that contained that batch. Startup repeats this write, in case it was not synced.
    pub last_write_offset: usize,
    /// The number of bytes in complete batches. The rest of the file must be truncated.
    pub valid_len: usize,
    /// If the file ends in a torn write, what is wrong with it.
    pub torn_write: Option<Corruption>,
    /// The file's base. `None` for `wal.1`, which has none. Also `None` if a leader has since overwritten that entry,
    /// which is possible only if other nodes were restored from old backups.
    pub base: Option<LogPrefix>,
    /// The size in bytes of the header and the opening batch together; 0 for `wal.1`.
    pub opening_len: usize,
    /// True if the file must be discarded, because the log up to its base is missing. To install a leader's snapshot,
    /// a node first writes `wal.N`, and then renames the snapshot to `snapshot.N`. A crash in between causes this.
    pub lacks_base: bool,
}

/// The location and description of invalid data in a log file: either a torn write, or damage to synced data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    /// The `N` in `wal.N`.
    pub file: u64,
    /// The line number, starting at 1.
    pub line: usize,
    /// The byte offset of the start of that line.
    pub offset: usize,
    /// A description of the error.
    pub problem: String,
    /// Whether the line is intact but was written by another version of the program, so that no data is lost.
    pub is_from_other_version: bool,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, byte {}: {}", self.line, self.offset, self.problem)
    }
}

/// Appends the header line to `out`.
pub fn encode_header(owner: &Owner, out: &mut String) {
    push_line(out, HEADER_POSITION, |out| push_owner(out, owner));
}

/// Appends `records` to `out` as batch number `batch`.
pub fn encode_batch(batch: u64, records: &[Record], out: &mut String) {
    assert!(HEADER_BATCH < batch && batch <= MAX_NUMBER, "batch {batch}");

    let count = records.len() as u64;
    for (record, pos) in records.iter().zip(1..) {
        let position = RecordPosition { batch, pos, count };
        push_line(out, position, |out| push_record(out, record));
    }
}

/// Strips the NUL bytes at the end of a file. They are unused space, because the node extends a file ahead of its
/// writes. No record ends with a NUL, so no data is lost.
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

/// Returns the running checksum of `log` up to the entry `id`, which must be `log.base` or a later entry of `log`.
///
/// `checkpoint` only saves time. If the caller knows the checksum up to entry 100 and asks for entry 120, just the
/// entries 101 to 120 are read.
pub(super) fn checksum_up_to(log: &Persistent, checkpoint: Option<LogPrefix>, id: EntryId) -> u32 {
    // `log.entries` holds the entries after this prefix.
    let compacted = LogPrefix { last: log.base, checksum: log.base_checksum };

    let usable_indexes = compacted.last.index..=id.index;
    let known = match checkpoint {
        Some(checkpoint) if usable_indexes.contains(&checkpoint.last.index) => checkpoint,
        _ => compacted,
    };

    // Extend the known checksum by each later entry, up to and including `id`.
    let start = (known.last.index - compacted.last.index) as usize;
    let end = (id.index - compacted.last.index) as usize;
    log.entries[start..end].iter().fold(known.checksum, chain_entry)
}

/// Returns whether `log` has the entry `end.last`, and the same checksum up to it.
pub(super) fn has_entry_and_checksum(log: &Persistent, end: LogPrefix) -> bool {
    log.has(end.last) && checksum_up_to(log, None, end.last) == end.checksum
}

/// Returns the owner in the header of a log file, or `None` if the header is invalid.
pub(super) fn owner(bytes: &[u8]) -> Option<Owner> {
    let newline = find_byte(bytes, b'\n')?;
    let (_position, text) = check_line(&bytes[..newline]).ok()?;

    match parse_line(text) {
        Ok(WalLine::Owner(owner)) => Some(owner),
        _ => None,
    }
}
