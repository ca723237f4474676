//! The mark at the end of a log line, such as `#14qztk`. It shows that the line is intact, which process printed it,
//! and its position in that process's output.
//!
//! `14` is the line number since startup. The letters are a base-24 number, the sum of two checksums:
//!
//! ```text
//! letters = checksum(number, line) + checksum(1, START line)
//! ```
//!
//! The letters of the first line (START) encode only its own checksum. To verify a line, subtract its checksum from its
//! letters. For an intact line, this leaves the checksum of the START line, which serves as the id of the process
//! ([`RunId`]).
//!
//! Whitespace is normalized outside of quoted strings, because web pages and email may collapse it.

use std::fmt;

use crate::text::checksum::crc32;
use crate::text::{Strings, number, push_number};

/// The letters of a mark. Digits are excluded, because `#142abc` could then be line 14 or line 142. `l` and `o` are
/// excluded, because they look like 1 and 0.
const ALPHABET: &[u8; 24] = b"abcdefghijkmnpqrstuvwxyz";
/// With four letters, about one in 330,000 modified lines has a valid mark by chance.
const LETTER_COUNT: u32 = 4;
const MODULUS: u32 = (ALPHABET.len() as u32).pow(LETTER_COUNT);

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
    /// The id of this run. It is zero until the first line is marked.
    run_id: RunId,
    line_count: u64,
}

impl Marker {
    /// Returns the mark for the next line.
    pub fn next(&mut self, line: &str) -> Mark {
        self.line_count += 1;
        let line_checksum = checksum(self.line_count, line);
        let letters = (line_checksum + self.run_id.0) % MODULUS;
        if self.line_count == 1 {
            self.run_id = RunId(line_checksum);
        }
        Mark { number: self.line_count, letters }
    }
}

impl Mark {
    /// Splits a line into its text and its mark. Returns `None` if it does not end with a mark.
    pub fn split(line: &str) -> Option<(&str, Mark)> {
        let line = line.trim_end();
        let (text, mark) = line.rsplit_once('#')?;
        let (digits, letters) = mark.split_at_checked(mark.len().checked_sub(LETTER_COUNT as usize)?)?;
        let digit = |byte: u8| ALPHABET.iter().position(|letter| *letter == byte).map(|digit| digit as u32);
        let letters =
            letters.bytes().rev().try_fold(0, |value, byte| Some(value * ALPHABET.len() as u32 + digit(byte)?))?;
        let number = number(digits).filter(|number| *number > 0)?;
        Some((text.trim_end(), Mark { number, letters }))
    }

    /// Returns the offset just after the first mark in `text`, ignoring `#` in quoted strings. Used to split lines that
    /// have lost the newlines between them.
    pub fn end(text: &[u8]) -> Option<usize> {
        let mut quote_scanner = Strings::default();
        let mark_end = |at: usize| {
            let digits = text[at + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
            let end = at + 1 + digits + LETTER_COUNT as usize;
            let mark = str::from_utf8(text.get(at..end)?).ok()?;
            Mark::split(mark).map(|_| end)
        };
        (0..text.len()).filter(|at| !quote_scanner.step(text[*at]) && text[*at] == b'#').find_map(mark_end)
    }

    /// Returns the line without its mark.
    pub fn strip(line: &str) -> &str {
        Mark::split(line).map_or(line, |(text, _)| text)
    }

    /// Returns the id of the run that printed the line. The result is meaningful only if the line is intact.
    pub fn run_id(self, line: &str) -> RunId {
        let line_checksum = checksum(self.number, line);
        match (self.letters + MODULUS - line_checksum) % MODULUS {
            0 if self.number == 1 => RunId(line_checksum),
            start_checksum => RunId(start_checksum),
        }
    }

    /// Returns whether this is the intact first line of a process.
    pub fn is_start(self, line: &str) -> bool {
        self.number == 1 && self.letters == checksum(1, line)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let base = ALPHABET.len() as u32;
        let letters = [1, base, base.pow(2), base.pow(3)].map(|unit| ALPHABET[(self.letters / unit % base) as usize]);
        write!(f, "#{}{}", self.number, str::from_utf8(&letters).unwrap_or_default())
    }
}

/// Returns the checksum of a line and its number. Whitespace is normalized outside of quoted strings.
fn checksum(number: u64, line: &str) -> u32 {
    // Checksumming one buffer is faster than checksumming each word.
    let mut text = String::with_capacity(line.len() + 21);
    push_number(&mut text, number);
    text.push(' ');
    let (mut text, mut rest) = (text.into_bytes(), line);
    while !rest.is_empty() {
        let (unquoted, string, after) = split_at_string(rest);
        push_collapsed(&mut text, unquoted.trim());
        text.extend(string.as_bytes());
        rest = after;
    }
    crc32(0, &text) % MODULUS
}

/// Appends `text`, collapsing consecutive whitespace to one space. The loop is branchless, as it runs for every line.
fn push_collapsed(out: &mut Vec<u8>, text: &str) {
    let start = out.len();
    match text.bytes().fold(true, |is_printable, byte| is_printable & (b' '..=b'~').contains(&byte)) {
        true => out.extend(text.as_bytes()),
        false => out.extend(text.replace(char::is_whitespace, " ").as_bytes()),
    }
    let (bytes, mut len, mut previous) = (&mut out[..], start, 0);
    for at in start..bytes.len() {
        let byte = bytes[at];
        bytes[len] = byte;
        len += usize::from((byte != b' ') | (previous != b' '));
        previous = byte;
    }
    out.truncate(len);
}

/// Splits `text` around its first quoted string, and returns (before, string, after).
fn split_at_string(text: &str) -> (&str, &str, &str) {
    let Some(start) = text.find('"') else { return (text, "", "") };
    let mut quote_scanner = Strings::default();
    match text.bytes().skip(start).position(|byte| !quote_scanner.step(byte)) {
        Some(len) => (&text[..start], &text[start..=start + len], &text[start + len + 1..]),
        None => (text, "", ""),
    }
}

// The name in earlier releases.
#[doc(hidden)]
pub use RunId as Life;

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
