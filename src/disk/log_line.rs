//! One line of a log file: `CRC BATCH.POS/COUNT RECORD`, such as `91ac03de 2.2/2 entry 1@1 no-op`.
//!
//! CRC is the checksum of the rest of the line, the *payload*. The line holds record number POS of the COUNT records in
//! batch number BATCH. `record.rs` encodes the record itself, and `log_text.rs` describes the whole file.

use std::fmt;

use super::record::parse_line;
use crate::text::checksum::crc32;
use crate::text::{find, hex, number, push_hex, push_number};

/// The position of a record: number `pos` of the `count` records of its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordPosition {
    pub(super) batch: u64,
    pub(super) pos: u64,
    pub(super) count: u64,
}

impl fmt::Display for RecordPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}/{}", self.batch, self.pos, self.count)
    }
}

/// Appends one line to `out`. The checksum covers the rest of the line, so it is filled in last.
pub(super) fn push_line(out: &mut String, position: RecordPosition, push_body: impl FnOnce(&mut String)) {
    let start = out.len();
    // This runs for every entry on every node, so it avoids the overhead of `fmt`.
    for (prefix, number) in [("00000000 ", position.batch), (".", position.pos), ("/", position.count)] {
        out.push_str(prefix);
        push_number(out, number);
    }
    out.push(' ');
    push_body(out);
    let payload = &out.as_bytes()[start + "00000000 ".len()..];
    assert!(find(payload, b'\n').is_none(), "a record is one line");
    let mut checksum = String::with_capacity("00000000".len());
    push_hex(&mut checksum, u64::from(crc32(0, payload)), 8);
    out.replace_range(start..start + checksum.len(), &checksum);
    out.push('\n');
}

/// Verifies the checksum of a line (without its newline), and splits it into the position and the record's text.
pub(super) fn check_line(line: &[u8]) -> Result<(RecordPosition, &str), &'static str> {
    let Some((crc, payload)) = split_checksum(line) else { return Err("the line does not start with a checksum") };
    if crc32(0, payload) != crc {
        return Err("the checksum does not match");
    }
    // With a valid checksum, the following checks are only defensive.
    let Ok(text) = str::from_utf8(payload) else { return Err("the line is not UTF-8") };
    split_position(text).ok_or("the line has no batch number")
}

/// Splits `CRC rest` into the checksum and the rest.
fn split_checksum(line: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = line.split_at_checked(8)?;
    let checksum = hex(str::from_utf8(digits).ok()?, 8)?;
    Some((u32::try_from(checksum).ok()?, rest.strip_prefix(b" ")?))
}

/// Splits `BATCH.POS/COUNT rest` into the position and the rest.
fn split_position(text: &str) -> Option<(RecordPosition, &str)> {
    let (batch, text) = split_number(text, '.')?;
    let (pos, text) = split_number(text, '/')?;
    let (count, text) = split_number(text, ' ')?;
    Some((RecordPosition { batch, pos, count }, text))
}

/// Parses a number followed by `delimiter`, and returns it with the rest. Examines a bounded number of bytes.
fn split_number(text: &str, delimiter: char) -> Option<(u64, &str)> {
    let digits = text.bytes().take(17).take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(digits);
    Some((number(digits)?, rest.strip_prefix(delimiter)?))
}

/// Finds the first valid record of batch `min_batch` or later, and returns its offset and position.
///
/// The record may start in the middle of a line, because a corrupt newline joins two lines. It must end at a newline.
/// This rules out a lookalike inside a client's string, which would include the string's closing quote and so have
/// unbalanced quotes.
///
/// The search takes linear time: the parser stops at the end of each candidate record, and the checksum is computed
/// only if the line ends there too.
pub(super) fn find_later_record(region: &[u8], min_batch: u64) -> Option<(usize, RecordPosition)> {
    let mut start = 0;
    for segment in region.split_inclusive(|byte| *byte == b'\n') {
        if let Some(line) = segment.strip_suffix(b"\n") {
            // A record can only be in the line's longest suffix of valid UTF-8.
            let text = line.utf8_chunks().last().filter(|chunk| chunk.invalid().is_empty());
            let text = text.map_or("", |chunk| chunk.valid());
            if let Some((offset, position)) = find_in_line(text, min_batch) {
                return Some((start + line.len() - text.len() + offset, position));
            }
        }
        start += segment.len();
    }
    None
}

/// Finds a valid record of batch `min_batch` or later that ends at the end of `text`. Each space could be the one that
/// follows a record's 8-digit checksum.
fn find_in_line(text: &str, min_batch: u64) -> Option<(usize, RecordPosition)> {
    for space in text.bytes().enumerate().filter(|(_, byte)| *byte == b' ').map(|(offset, _)| offset) {
        let Some(offset) = space.checked_sub(8) else { continue };
        let Some((checksum, payload)) = split_checksum(&text.as_bytes()[offset..]) else { continue };
        let Some((position, record)) = split_position(&text[space + 1..]) else { continue };
        if position.batch >= min_batch && parse_line(record).is_ok() && crc32(0, payload) == checksum {
            return Some((offset, position));
        }
    }
    None
}
