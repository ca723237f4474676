//! The text format of the write-ahead log: encodes batches. `log_scan.rs` parses the files.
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

use super::log_line::{RecordPosition, check_line, push_line};
use super::record::{Owner, WalLine, parse_line, push_owner, push_record};
use crate::text::find;
use crate::types::sum::chain_entry;
use crate::types::{EntryId, MAX_NUMBER, Persistent, Record};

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
pub(super) const HEADER_POSITION: RecordPosition = RecordPosition { batch: FIRST_BATCH, pos: 1, count: 1 };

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
