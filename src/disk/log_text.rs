//! The write-ahead log as text: how a batch is written, and how any bytes are read back.
//!
//! One record a line, `CRC BATCH.POS/COUNT RECORD`:
//!
//! ```text
//! 5f1bd0c4 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! 0d2f4b11 2.1/2 vote term=1 for=node_1
//! 91ac03de 2.2/2 entry 1@1 no-op
//! ```
//!
//! CRC is the CRC-32 of the rest of the line, without the line's end. Batches count from 1 without a gap, also across
//! restarts. The first batch holds only the record that names the node. Batch k + 1 is written only after batch k is
//! synced, and this is how the reader judges a bad record. If a valid record of a later batch follows, the bad one had
//! been synced, and the disk has lost it. If not, it belongs to the last write, which was never finished, so no message
//! has depended on it.
//!
//! A batch is valid as a whole or not at all. So the remaining batches have no gap, a missing line is always detected,
//! and a truncation comes back together with the entries that replace the old ones.
//!
//! Every log file is such a text, with batches that count from 1. Each later file opens with two batches, which are
//! written together and synced once: the record that names the node, and a base with all the state that follows it
//! ([`Raft::opening`](crate::raft::Raft::opening)).
//!
//! ```text
//! 5f1bd0c4 1.1/1 node 1 of 3 disk=9f3a01c2d4e5f607
//! 63b1c902 2.1/3 base 100@3 sum=1f3c09aa
//! 8810fc4e 2.2/3 vote term=3 for=node_2
//! e0a1c7d2 2.3/3 entry 101@3 append "SET 5"
//! ```

use std::fmt;

use super::record::{Owner, WalLine, push_owner, push_record, read_line};
use crate::text::checksum::crc32;
use crate::text::{find, hex, number, push_hex, push_number};
use crate::types::sum::chain_entry;
use crate::types::{EntryId, MAX_NUMBER, Persistent, Record, SnapshotMeta};

/// The first file of a log. The numbers go up from there.
pub const FIRST_FILE: u64 = 1;
/// The batch of the record that names the node.
pub const FIRST_BATCH: u64 = 1;
/// The batch with the base and all the state after it, in every file but the first.
pub const OPENING_BATCH: u64 = 2;
/// The longest record that names a node, in bytes. A crash on a new disk leaves no longer file than that. So a longer
/// one that does not begin with such a record is damaged.
pub const MAX_OWNER_BYTES: usize = 128;

pub fn wal_name(number: u64) -> String {
    format!("wal.{number}")
}

/// The position of a record: number `pos` of the `count` records of its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordPlace {
    batch: u64,
    pos: u64,
    count: u64,
}

impl fmt::Display for RecordPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}/{}", self.batch, self.pos, self.count)
    }
}

/// Where a part of the log ends: its last entry, and the running checksum through it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    pub last: EntryId,
    pub sum: u32,
}

/// The content of one log file and of those before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scanned {
    /// The owner of the log; none if nothing was ever synced: the first file of a new disk.
    pub owner: Option<Owner>,
    pub persistent: Persistent,
    /// The last whole batch, 0 if there is none. The next batch has the next number.
    pub last_batch: u64,
    /// Where that batch begins, in bytes; 0 for the opening, which is written together with the header.
    pub last_batch_at: usize,
    /// How many bytes are valid; the rest must be cut off.
    pub valid_len: usize,
    /// The problem in the rest, if there is a rest.
    pub torn: Option<Corruption>,
    /// The base in the file's opening, and the length of the opening in bytes: `None` and 0 in the first file.
    pub base: Option<LogEnd>,
    pub opening: usize,
    /// The log before the file does not have that base: its snapshot was never put in place. The file is not valid, and
    /// nothing follows its opening.
    pub unfounded: bool,
}

/// A log that must not be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    pub file: u64,
    /// Starts at 1, as in an editor.
    pub line: usize,
    /// Starts at 0: where that line begins.
    pub offset: usize,
    pub what: String,
    /// Another version of the program wrote that line: nothing is lost.
    pub is_foreign: bool,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, byte {}: {}", self.line, self.offset, self.what)
    }
}

/// Adds the first batch, which names the node.
pub fn encode_header(owner: &Owner, out: &mut String) {
    push_line(out, RecordPlace { batch: FIRST_BATCH, pos: 1, count: 1 }, |out| push_owner(out, owner));
}

pub fn encode_batch(batch: u64, records: &[Record], out: &mut String) {
    assert!(FIRST_BATCH < batch && batch <= MAX_NUMBER, "batch {batch}");
    let count = records.len() as u64;
    for (record, pos) in records.iter().zip(1..) {
        push_line(out, RecordPlace { batch, pos, count }, |out| push_record(out, record));
    }
}

/// Adds a line. The checksum covers what follows it, so it is filled in last.
pub(super) fn push_line(out: &mut String, place: RecordPlace, push_body: impl FnOnce(&mut String)) {
    let start = out.len();
    // Every entry passes here on every node, so this needs no formatter.
    for (before, number) in [("00000000 ", place.batch), (".", place.pos), ("/", place.count)] {
        out.push_str(before);
        push_number(out, number);
    }
    out.push(' ');
    push_body(out);
    let summed = &out.as_bytes()[start + "00000000 ".len()..];
    assert!(find(summed, b'\n').is_none(), "a record is one line");
    let mut sum = String::with_capacity("00000000".len());
    push_hex(&mut sum, u64::from(crc32(0, summed)), 8);
    out.replace_range(start..start + sum.len(), &sum);
    out.push('\n');
}

/// The length of a file may be set ahead: the log ends where only NULs follow. No record ends with a NUL. NULs with
/// text after them are judged like any other bad line.
pub(super) fn without_nuls_at_end(mut bytes: &[u8]) -> &[u8] {
    while let Some(before) = bytes.strip_suffix(&[0; 4096]) {
        bytes = before;
    }
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    &bytes[..end]
}

/// Reads one log file, whatever its bytes are. The time is linear in their number. `before` is the content of the files
/// before it; if a `snapshot` replaces them, `before` is empty. `known` is the base of the last file before it.
pub(super) fn scan_file(
    file: u64,
    bytes: &[u8],
    snapshot: Option<SnapshotMeta>,
    before: Persistent,
    known: Option<LogEnd>,
) -> Result<Scanned, Corruption> {
    let done = Scanned { persistent: before, ..Scanned::default() };
    let mut scan = Scan { file, snapshot, known, bytes, offset: 0, line: 1, batch: None, done };
    while scan.offset < bytes.len() {
        if let Err(fault) = scan.step() {
            return scan.judge(fault);
        }
    }
    if let Some(open) = &scan.batch {
        let what = format!("the log ends after record {} of {}", open.records.len(), open.count);
        return scan.judge(LineFault::Bad(what));
    }
    Ok(scan.done)
}

/// What is wrong with a line.
enum LineFault {
    /// It may be the rest of an unfinished write.
    Bad(String),
    /// Its checksum is correct, so it was written like this, but in another place.
    Impossible(String),
    /// The same, but by another version of the program.
    Foreign(String),
}

/// A batch whose records have not all been read.
struct OpenBatch {
    count: u64,
    records: Vec<Record>,
}

struct Scan<'a> {
    file: u64,
    /// The snapshot that replaces the files before it.
    snapshot: Option<SnapshotMeta>,
    /// The base of the file before it.
    known: Option<LogEnd>,
    bytes: &'a [u8],
    /// Where the present line begins, and its number.
    offset: usize,
    line: usize,
    batch: Option<OpenBatch>,
    done: Scanned,
}

impl Scan<'_> {
    fn step(&mut self) -> Result<(), LineFault> {
        let rest = &self.bytes[self.offset..];
        let Some(length) = find(rest, b'\n') else {
            return Err(LineFault::Bad("missing newline".to_owned()));
        };
        let (place, text) = check_line(&rest[..length]).map_err(|what| LineFault::Bad(what.to_owned()))?;
        self.check_place(place)?;
        let line = read_line(text)
            .map_err(|why| LineFault::Foreign(format!("unknown record with a valid checksum: {why}")))?;
        let end = self.offset + length + 1;
        self.take(place, line, end)?;
        self.offset = end;
        self.line += 1;
        Ok(())
    }

    fn check_place(&self, place: RecordPlace) -> Result<(), LineFault> {
        let batch = self.done.last_batch + 1;
        let (pos, count) = match &self.batch {
            Some(open) => (open.records.len() as u64 + 1, open.count),
            None => (1, place.count.max(1)),
        };
        if place == (RecordPlace { batch, pos, count }) {
            return Ok(());
        }
        // An unfinished write leaves a damaged line or none. Only a person moves whole lines.
        let what =
            format!("expected record {pos} of batch {batch}, found {place}: a line is missing, duplicated or moved");
        Err(LineFault::Impossible(what))
    }

    /// Takes a record that ends at `end` and is in its place. If it is the last one, takes the whole batch.
    fn take(&mut self, place: RecordPlace, line: WalLine, end: usize) -> Result<(), LineFault> {
        let impossible = |why: String| LineFault::Impossible(format!("record conflicts with earlier records: {why}"));
        let record = match line {
            WalLine::Owner(owner) => {
                if place != (RecordPlace { batch: FIRST_BATCH, pos: 1, count: 1 }) {
                    return Err(impossible("only the first record may name the node".to_owned()));
                }
                self.done.owner = Some(owner);
                self.finish(place.batch, end);
                return Ok(());
            }
            WalLine::Record(record) => record,
        };
        if place.batch == FIRST_BATCH {
            return Err(impossible("the first record must name the node".to_owned()));
        }
        let opens = self.file > FIRST_FILE && (place.batch, place.pos) == (OPENING_BATCH, 1);
        match &record {
            Record::Base { id, sum } if opens => self.done.base = Some(LogEnd { last: *id, sum: *sum }),
            Record::Base { .. } => {
                return Err(impossible("a base record is only allowed at the start of a file".to_owned()));
            }
            _ if opens => {
                return Err(impossible("every file after the first must start with a base record".to_owned()));
            }
            // The base is no longer in the log. (It was committed, so this needs nodes that were started from old
            // copies.)
            Record::Truncate { from } => _ = self.done.base.take_if(|base| *from <= base.last.index),
            _ => {}
        }
        let open = self.batch.get_or_insert_with(|| OpenBatch { count: place.count, records: Vec::new() });
        open.records.push(record);
        if place.pos < place.count {
            return Ok(());
        }
        let records = self.batch.take().map(|open| open.records).unwrap_or_default();
        if let Some(base) = self.done.base
            && place.batch == OPENING_BATCH
        {
            self.done.unfounded = !self.is_founded(base).map_err(impossible)?;
        }
        if !self.done.unfounded {
            records.into_iter().try_for_each(|record| self.done.persistent.apply(record)).map_err(impossible)?;
        } else if end < self.bytes.len() {
            return Err(impossible("the file has entries, but the snapshot of its base record is missing".to_owned()));
        }
        self.finish(place.batch, end);
        Ok(())
    }

    /// Does the log before this file have its base?
    fn is_founded(&self, LogEnd { last: id, sum }: LogEnd) -> Result<bool, String> {
        let before = &self.done.persistent;
        let (name, found) = match self.snapshot {
            Some(meta) if meta.last == id => ("the snapshot", meta.sum),
            Some(meta) => return Err(format!("the file starts after {id}, but the snapshot ends at {}", meta.last)),
            None if before.has(id) => ("the previous log file", sum_through(before, self.known, id)),
            None => return Ok(false),
        };
        if found != sum {
            return Err(format!("{name} has checksum {found:08x} through {id}, but this file has {sum:08x}"));
        }
        Ok(true)
    }

    /// The batch is whole.
    fn finish(&mut self, batch: u64, end: usize) {
        self.done.last_batch = batch;
        self.done.last_batch_at = self.done.valid_len;
        if self.file > FIRST_FILE && batch == OPENING_BATCH {
            (self.done.last_batch_at, self.done.opening) = (0, end);
        }
        self.done.valid_len = end;
    }

    /// The present line is wrong: is it an unfinished write or corruption?
    fn judge(self, fault: LineFault) -> Result<Scanned, Corruption> {
        let is_foreign = matches!(fault, LineFault::Foreign(_));
        let here = |what| Corruption { file: self.file, line: self.line, offset: self.offset, what, is_foreign };
        let what = match fault {
            LineFault::Impossible(what) | LineFault::Foreign(what) => return Err(here(what)),
            LineFault::Bad(what) => what,
        };
        // The first two batches of a later file are one write.
        let first_write = if self.file > FIRST_FILE { OPENING_BATCH } else { FIRST_BATCH };
        let unfinished = (self.done.last_batch + 1).max(first_write);
        if let Some((at, place)) = find_later(&self.bytes[self.offset..], unfinished + 1) {
            let at = self.offset + at;
            return Err(here(format!(
                "{what}; this is not an interrupted write, because record {place} of a later batch follows at byte \
                 {at}"
            )));
        }
        if unfinished == FIRST_BATCH && self.bytes.len() > MAX_OWNER_BYTES {
            return Err(here(format!("{what}; the file is too long for an interrupted write of its first record")));
        }
        Ok(Scanned { torn: Some(here(what)), ..self.done })
    }
}

/// The running checksum of a log through one of its entries, or its base. If that of an earlier entry is known, it goes
/// on from there.
pub(super) fn sum_through(log: &Persistent, known: Option<LogEnd>, id: EntryId) -> u32 {
    let base = LogEnd { last: log.base, sum: log.base_sum };
    let from = known.filter(|known| (log.base.index..=id.index).contains(&known.last.index)).unwrap_or(base);
    let [from_at, through] = [from.last, id].map(|id| (id.index - log.base.index) as usize);
    log.entries[from_at..through].iter().fold(from.sum, chain_entry)
}

/// The record in a line, without its end, if the checksum is right.
pub(super) fn record_text(line: &[u8]) -> Result<&str, &'static str> {
    check_line(line).map(|(_, text)| text)
}

/// The owner that a log file names in its first record.
pub(super) fn owner(bytes: &[u8]) -> Option<Owner> {
    let line = &bytes[..find(bytes, b'\n')?];
    match read_line(record_text(line).ok()?) {
        Ok(WalLine::Owner(owner)) => Some(owner),
        _ => None,
    }
}

/// Splits a line, without its end, and checks its sum. The error says what is wrong.
pub(super) fn check_line(line: &[u8]) -> Result<(RecordPlace, &str), &'static str> {
    let Some((sum, summed)) = split_sum(line) else { return Err("the line does not start with a checksum") };
    if crc32(0, summed) != sum {
        return Err("the checksum does not match");
    }
    // The sum is correct, so the rest was written like this. It is checked all the same.
    let Ok(text) = str::from_utf8(summed) else { return Err("the line is not UTF-8") };
    split_place(text).ok_or("the line has no batch number")
}

/// `CRC rest`
fn split_sum(line: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = line.split_at_checked(8)?;
    let sum = hex(str::from_utf8(digits).ok()?, 8)?;
    Some((u32::try_from(sum).ok()?, rest.strip_prefix(b" ")?))
}

/// `BATCH.POS/COUNT rest`
fn split_place(text: &str) -> Option<(RecordPlace, &str)> {
    let (batch, text) = split_number(text, '.')?;
    let (pos, text) = split_number(text, '/')?;
    let (count, text) = split_number(text, ' ')?;
    Some((RecordPlace { batch, pos, count }, text))
}

/// A number and the character after it. Looks at a few bytes only, however long the text is.
fn split_number(text: &str, end: char) -> Option<(u64, &str)> {
    let digits = text.bytes().take(17).take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(digits);
    Some((number(digits)?, rest.strip_prefix(end)?))
}

/// Looks for a valid record of batch `least` or later, and for its beginning.
///
/// It may begin anywhere, because a damaged line end joins two lines. It must end at the end of a line. So no text of
/// an entry can look like one, whatever a client wrote in it. From inside a text to the end of its line the number of
/// unescaped quotation marks is odd, and in a record it is even. This is also why it takes linear time: it reads a
/// record only to the end of its texts, and computes the sum only if that is the end of the line.
fn find_later(region: &[u8], least: u64) -> Option<(usize, RecordPlace)> {
    let mut start = 0;
    for segment in region.split_inclusive(|byte| *byte == b'\n') {
        if let Some(line) = segment.strip_suffix(b"\n") {
            // A record lies within the valid UTF-8 at the end of the line.
            let text = line.utf8_chunks().last().filter(|chunk| chunk.invalid().is_empty());
            let text = text.map_or("", |chunk| chunk.valid());
            if let Some((at, place)) = find_in_line(text, least) {
                return Some((start + line.len() - text.len() + at, place));
            }
        }
        start += segment.len();
    }
    None
}

fn find_in_line(text: &str, least: u64) -> Option<(usize, RecordPlace)> {
    for space in text.bytes().enumerate().filter(|(_, byte)| *byte == b' ').map(|(at, _)| at) {
        let Some(at) = space.checked_sub(8) else { continue };
        let Some((sum, summed)) = split_sum(&text.as_bytes()[at..]) else { continue };
        let Some((place, record)) = split_place(&text[space + 1..]) else { continue };
        if place.batch >= least && read_line(record).is_ok() && crc32(0, summed) == sum {
            return Some((at, place));
        }
    }
    None
}
