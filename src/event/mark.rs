//! The *mark* at the end of a log line, such as `#14qztk`. It shows that the line is intact, which process printed it,
//! and its position in that process's output. A node adds marks with a [`Marker`], and `verify` checks them.
//!
//! `14` is the line number since startup. The letters are a base-24 number, the sum of two checksums:
//!
//! ```text
//! letters = checksum(number, line) + checksum(1, START line)
//! ```
//!
//! The letters of the first line (START) encode only its own checksum. To verify a line, subtract its checksum from its
//! letters. For an intact line, this leaves the checksum of the START line, which serves as the id of the process
//! ([`RunId`]). For example, if START has the checksum 500 and line 14 has 70, then line 14 is marked with 570. If that
//! line is edited later, its checksum changes, and the subtraction no longer leaves 500.
//!
//! Whitespace is normalized outside of quoted strings, because web pages and email may collapse it.

use std::fmt;
use std::ops::Range;

use super::quotes;
use super::whitespace::push_collapsed;
use crate::text::checksum::crc32;
use crate::text::{QuoteScanner, first_match, number, push_number};

/// The letters of a mark. Digits are excluded, because `#142abc` could then be line 14 or line 142. `l` and `o` are
/// excluded, because they look like 1 and 0.
const ALPHABET: &[u8; 24] = b"abcdefghijkmnpqrstuvwxyz";
/// With four letters, about one in 330,000 modified lines has a valid mark by chance.
const LETTER_COUNT: usize = 4;
const BASE: u32 = ALPHABET.len() as u32;
/// The number of values that the letters can encode. All checksums and their sums are taken modulo this number.
const MODULUS: u32 = BASE.pow(LETTER_COUNT as u32);

/// The id of one run of a node process, from startup to exit. It is the checksum of that run's START line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The line number within the output of its process. START is line 1.
    pub number: u64,
    /// The number that the four letters encode.
    letters: u32,
}

/// Generates the marks for the lines of one process, in order.
#[derive(Debug, Default)]
pub struct Marker {
    /// The id of this run. It is set when the first line is marked.
    run_id: RunId,
    line_count: u64,
}

impl Marker {
    /// Returns the mark for the next line.
    pub fn next(&mut self, line: &str) -> Mark {
        self.line_count += 1;
        let line_checksum = checksum(self.line_count, line);

        let is_start = self.line_count == 1;
        if is_start {
            self.run_id = RunId(line_checksum);
            return Mark { number: 1, letters: line_checksum };
        }

        let letters = (line_checksum + self.run_id.0) % MODULUS;
        Mark { number: self.line_count, letters }
    }
}

impl Mark {
    /// Splits a line into its text and its mark. Returns `None` if it does not end with a mark.
    pub fn split(line: &str) -> Option<(&str, Mark)> {
        let (text, mark) = line.trim_end().rsplit_once('#')?;
        let digit_count = mark.len().checked_sub(LETTER_COUNT)?;
        let (digits, letters) = mark.split_at_checked(digit_count)?;

        let letters = decode_letters(letters)?;
        let line_number = number(digits)?;
        if line_number == 0 {
            return None;
        }
        Some((text.trim_end(), Mark { number: line_number, letters }))
    }

    /// Returns the offset just after the first mark in `text`, ignoring `#` in quoted strings. Used to split lines that
    /// have lost the newlines between them.
    pub fn end(text: &[u8]) -> Option<usize> {
        let quote_scanner = quotes::scanner_for(text);
        let mut at = 0;
        loop {
            at += first_match(&text[at..], |byte| (byte == b'"') | (byte == b'#'))?;

            if text[at] == b'"' {
                at += quote_scanner.string_len(&text[at..])?;
            } else if let Some(len) = leading_mark_len(&text[at..]) {
                return Some(at + len);
            } else {
                at += 1;
            }
        }
    }

    /// Returns the line without its mark.
    pub fn strip(line: &str) -> &str {
        match Mark::split(line) {
            Some((text, _)) => text,
            None => line,
        }
    }

    /// Returns the id of the run that printed the line. The result is meaningful only if the line is intact.
    pub fn run_id(self, line: &str) -> RunId {
        let line_checksum = checksum(self.number, line);
        // Adding `MODULUS` keeps the difference from going below zero.
        let start_checksum = (self.letters + MODULUS - line_checksum) % MODULUS;

        // The letters of a START line encode only its own checksum, so nothing remains after the subtraction.
        let is_start = self.number == 1 && start_checksum == 0;
        if is_start { RunId(line_checksum) } else { RunId(start_checksum) }
    }

    /// Returns whether this is the intact first line of a process.
    pub fn is_start(self, line: &str) -> bool {
        self.number == 1 && self.letters == checksum(1, line)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = encode_letters(self.letters);
        let letters = str::from_utf8(&letters).unwrap_or_default();
        write!(f, "#{}{letters}", self.number)
    }
}

/// Encodes a number in base 24, with the least significant letter first.
fn encode_letters(mut value: u32) -> [u8; LETTER_COUNT] {
    let mut letters = [0; LETTER_COUNT];
    for letter in &mut letters {
        *letter = ALPHABET[(value % BASE) as usize];
        value /= BASE;
    }
    letters
}

/// The inverse of [`encode_letters`]. Returns `None` if a letter is not in the alphabet.
fn decode_letters(letters: &str) -> Option<u32> {
    let mut value = 0;
    for byte in letters.bytes().rev() {
        let digit = ALPHABET.iter().position(|letter| *letter == byte)?;
        value = value * BASE + digit as u32;
    }
    Some(value)
}

/// Given text that starts with `#`, returns the length of the mark that starts there, or `None` if it is not a mark.
fn leading_mark_len(text: &[u8]) -> Option<usize> {
    let digit_count = text[1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let len = "#".len() + digit_count + LETTER_COUNT;

    let candidate = str::from_utf8(text.get(..len)?).ok()?;
    let is_mark = Mark::split(candidate).is_some();
    if is_mark { Some(len) } else { None }
}

/// Returns the checksum of a line and its number. Whitespace is normalized outside of quoted strings.
fn checksum(number: u64, line: &str) -> u32 {
    // Build the normalized text in one buffer, which is faster than checksumming each word. The text starts with the
    // number and a space, which take at most 21 bytes.
    let mut normalized = String::with_capacity(21 + line.len());
    push_number(&mut normalized, number);
    normalized.push(' ');

    // Copy quoted strings unchanged, and collapse the whitespace in the text around them.
    let mut rest = line;
    while let Some(Range { start, end }) = find_quoted_string(rest) {
        push_collapsed(&mut normalized, rest[..start].trim());
        normalized.push_str(&rest[start..end]);
        rest = &rest[end..];
    }
    push_collapsed(&mut normalized, rest.trim());

    crc32(0, normalized.as_bytes()) % MODULUS
}

/// Returns the position of the first quoted string, including its quotes. Returns `None` if there is no string, or if
/// it is not closed.
fn find_quoted_string(text: &str) -> Option<Range<usize>> {
    let start = text.find('"')?;

    // The marks in saved output were computed with this scanner, also for free text.
    let len = QuoteScanner::default().string_len(&text.as_bytes()[start..])?;
    Some(start..start + len)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "04:33:21.848 node_1 t1  FOLLOWER  START      node_1 of 3, x, new disk";
    const COMMIT: &str = "04:33:24.001 node_1 t1  FOLLOWER  COMMIT     2@1 \"SET  5\"";

    fn with_marks(lines: &[&str]) -> Vec<String> {
        let mut marker = Marker::default();
        lines.iter().map(|line| format!("{line} {}", marker.next(line))).collect()
    }

    #[test]
    fn marks_identify_their_run() {
        let (first, second) =
            (with_marks(&[START, COMMIT, COMMIT]), with_marks(&[&START.replace("848", "849"), COMMIT, COMMIT]));
        let run_id = |line: &str| Mark::split(line).map(|(text, mark)| (mark.number, mark.run_id(text))).unwrap();
        let run_ids: Vec<_> = first.iter().chain(&second).map(|line| run_id(line)).collect();
        assert_eq!(run_ids.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [1, 2, 3, 1, 2, 3]);
        let id = |at: usize| run_ids[at].1;
        assert!(id(0) == id(1) && id(1) == id(2) && id(3) == id(4) && id(4) == id(5), "{run_ids:?}");
        assert_ne!(id(0), id(3));
        for line in &first {
            let (text, mark) = Mark::split(line).unwrap();
            assert_eq!((mark.is_start(text), format!("{text} {mark}")), (text == START, line.clone()));
        }
    }

    #[test]
    fn whitespace_matters_only_in_strings() {
        let line = &with_marks(&[START, COMMIT])[1];
        let run_id = |line: &str| Mark::split(line).map(|(text, mark)| mark.run_id(text));
        assert_eq!(run_id(&line.replace("  FOLLOWER  ", "\u{a0}FOLLOWER ")), run_id(line));
        for changed in [line.replace("SET  5", "SET 5"), line.replace("2@1", "2@2"), line.replace("#2", "#3")] {
            assert_ne!(run_id(&changed), run_id(line), "{changed}");
        }
        for other in
            ["", "#", "#1abc", "# 14abcd", "#0abcd", "#01abcd", "#1abcl", "#1abc5", "#99999999999999999999abcd", "é#é"]
        {
            assert_eq!(Mark::split(other), None, "{other}");
        }
    }
}
