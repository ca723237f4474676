//! One line of a log file: `CRC BATCH.POS/COUNT RECORD`, such as `fa7ef808 2.2/2 entry 1@1 no-op`.
//!
//! CRC is the checksum of the rest of the line, the *payload*. The line holds record number POS of the COUNT records in
//! batch number BATCH.
//!
//! `log_text.rs` writes lines with [`push_line`], and `log_scan.rs` reads them with [`check_line`]. `record.rs` encodes
//! the record itself.

use std::fmt;

use super::record::parse_line;
use crate::text::checksum::crc32;
use crate::text::{find_byte, hex, number, push_hex, push_number};

/// The number of hexadecimal digits in a line's checksum.
const CHECKSUM_DIGITS: usize = 8;

/// A valid number has at most 16 digits, so 17 are enough to recognize one that is too long.
const MAX_EXAMINED_DIGITS: usize = 17;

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

/// Appends one line to `out`. `push_record` appends the text of the record.
pub(super) fn push_line(out: &mut String, position: RecordPosition, push_record: impl FnOnce(&mut String)) {
    // The checksum covers the rest of the line, so start with a placeholder.
    let line_start = out.len();
    out.push_str("00000000 ");
    let payload_start = out.len();

    // This runs for every entry on every node, so it avoids the overhead of `fmt`.
    push_number(out, position.batch);
    out.push('.');
    push_number(out, position.pos);
    out.push('/');
    push_number(out, position.count);
    out.push(' ');
    push_record(out);

    let payload = &out.as_bytes()[payload_start..];
    assert!(find_byte(payload, b'\n').is_none(), "a record is one line");

    let crc = crc32(0, payload);
    let mut crc_text = String::with_capacity(CHECKSUM_DIGITS);
    push_hex(&mut crc_text, u64::from(crc), CHECKSUM_DIGITS as u32);
    out.replace_range(line_start..line_start + CHECKSUM_DIGITS, &crc_text);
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

/// Splits `CRC payload` into the checksum and the payload.
fn split_checksum(line: &[u8]) -> Option<(u32, &[u8])> {
    let (digits, rest) = line.split_at_checked(CHECKSUM_DIGITS)?;
    let digits = str::from_utf8(digits).ok()?;
    let crc = u32::try_from(hex(digits, CHECKSUM_DIGITS)?).ok()?;

    let payload = rest.strip_prefix(b" ")?;
    Some((crc, payload))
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
    let digit_count = text.bytes().take(MAX_EXAMINED_DIGITS).take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(digit_count);

    let value = number(digits)?;
    let rest = rest.strip_prefix(delimiter)?;
    Some((value, rest))
}

/// Finds the first valid record of batch `min_batch` or later in `region`, and returns its offset and position.
///
/// `log_scan.rs` calls this on the rest of a file after a damaged line. A crash can damage only the last batch, so a
/// record of a later batch proves that the file is corrupt.
///
/// The record may start in the middle of a line, because a corrupt newline joins two lines. But it must end at a
/// newline. That rules out a client's string that imitates a record, as in `… append "fa7ef808 2.2/2 entry 1@1 no-op"`:
/// the imitation would have to include the closing quote, which makes it invalid.
pub(super) fn find_later_record(region: &[u8], min_batch: u64) -> Option<(usize, RecordPosition)> {
    let mut line_start = 0;
    for line_with_newline in region.split_inclusive(|byte| *byte == b'\n') {
        let Some(line) = line_with_newline.strip_suffix(b"\n") else { break };

        // A record is valid UTF-8, so it can only be in this part of the line.
        let text = longest_utf8_suffix(line);
        let text_start = line_start + line.len() - text.len();
        if let Some((offset, position)) = find_in_line(text, min_batch) {
            return Some((text_start + offset, position));
        }

        line_start += line_with_newline.len();
    }
    None
}

/// Returns the text after the last byte that is not valid UTF-8.
fn longest_utf8_suffix(bytes: &[u8]) -> &str {
    // Each chunk consists of valid text, followed by invalid bytes.
    match bytes.utf8_chunks().last() {
        Some(chunk) if chunk.invalid().is_empty() => chunk.valid(),
        _ => "",
    }
}

/// Finds a valid record of batch `min_batch` or later that ends at the end of `text`. Returns its offset and position.
fn find_in_line(text: &str, min_batch: u64) -> Option<(usize, RecordPosition)> {
    // Each space could be the one that follows a checksum.
    for (space, _) in text.match_indices(' ') {
        let Some(start) = space.checked_sub(CHECKSUM_DIGITS) else { continue };
        let Some((crc, payload)) = split_checksum(&text.as_bytes()[start..]) else { continue };
        let Some((position, record)) = split_position(&text[space + 1..]) else { continue };
        if position.batch < min_batch {
            continue;
        }

        // A long line can hold many candidates. The parser stops where a candidate's record ends, but the checksum
        // reads the whole rest of the line. So parse first, which keeps the search linear in time.
        if parse_line(record).is_ok() && crc32(0, payload) == crc {
            return Some((start, position));
        }
    }
    None
}
