//! Strips the prefixes and formatting that other programs add to a node's log lines, and finds where a line begins.
//!
//! In this example, `node_1  | ` is the prefix of Docker Compose. The line itself begins with a time, a node and a
//! term. It ends with its mark, `#6cygh`. The first line that a node prints has the type START.
//!
//! ```text
//! node_1  | 07:51:51.105 node_1 t1  FOLLOWER  VOTE       granted to node_3 #6cygh
//! ```

use std::borrow::Cow;

use crate::event::mark::Mark;
use crate::event::paint::without_colors;
use crate::event::{Event, EventKind};
use crate::text::{QuoteScanner, first_match};
use crate::types::NodeId;
use crate::types::field::parse_node_id;

/// The shape of the time at the beginning of a line. Each `0` stands for any digit.
const TIME_PATTERN: &str = "00:00:00.000";
/// The number of digits before the first colon of a time.
const HOUR_DIGITS: usize = 2;
/// The character that begins a colour code.
const ESCAPE: char = '\x1b';
/// The character that may precede the first line of a file.
const BYTE_ORDER_MARK: char = '\u{feff}';
/// How many bytes before the word START its line may begin. The time, node, term and role must fit in them.
const MAX_BYTES_BEFORE_START: usize = 60;

/// Removes the newline, colours, and any prefix such as that of Compose or `client cluster`.
pub fn strip(line: &str) -> Cow<'_, str> {
    let line = line.trim_end_matches(['\n', '\r']);
    if line.contains(ESCAPE) {
        let plain = without_colors(line);
        let start = prefix_len(&plain);
        return Cow::Owned(plain[start..].to_owned());
    }

    let start = prefix_len(line);
    Cow::Borrowed(&line[start..])
}

/// Returns the offset at which the node's line begins, after any prefix added by Compose, docker, kubectl, journald,
/// `grep -n`, `ts` or quoting with `> `. Text inside a quoted string is never treated as the start of a line.
///
/// A log viewer's prefix may also consist of a time and a node's name. So the line begins, in order of preference:
///
/// 1. at the first time and node that are followed by a term: `07:51:51.105 node_1 t1`;
/// 2. at the first time and node, if the line is truncated or damaged;
/// 3. at offset 0.
fn prefix_len(line: &str) -> usize {
    let bytes = line.as_bytes();
    let mut first_without_term = None;

    // Visit each colon outside of quoted strings. It may follow the hour of a time.
    let mut at = 0;
    while let Some(distance) = first_match(&bytes[at..], |byte| (byte == b'"') | (byte == b':')) {
        at += distance;
        if bytes[at] == b'"' {
            let Some(string_len) = QuoteScanner::default().string_len(&bytes[at..]) else { break };
            at += string_len;
            continue;
        }

        if let Some(offset) = at.checked_sub(HOUR_DIGITS)
            && has_time_and_node_at(line, offset)
        {
            if is_third_word_a_term(&line[offset..]) {
                return offset;
            }
            if first_without_term.is_none() {
                first_without_term = Some(offset);
            }
        }
        at += 1;
    }
    first_without_term.unwrap_or(0)
}

fn has_time_and_node_at(line: &str, offset: usize) -> bool {
    let bytes = line.as_bytes();
    let is_inside_number = offset > 0 && bytes[offset - 1].is_ascii_digit();
    bytes[offset].is_ascii_digit() && !is_inside_number && parse_line_head(&line[offset..]).is_some()
}

/// A term looks like `t12`.
fn is_third_word_a_term(text: &str) -> bool {
    let Some(word) = text.split_whitespace().nth(2) else { return false };
    let Some(digits) = word.strip_prefix('t') else { return false };
    digits.starts_with(|c: char| c.is_ascii_digit())
}

/// Returns the node if `text` begins like a log line, with a time and a node: `12:00:00.001 node_1`.
pub fn parse_line_head(text: &str) -> Option<NodeId> {
    let (time, after_time) = text.split_at_checked(TIME_PATTERN.len())?;
    if !fits_time_pattern(time) || !after_time.starts_with(char::is_whitespace) {
        return None;
    }

    let mut words = after_time.split_whitespace();
    let node = parse_node_id(words.next()?)?;

    // `12:00:00.001 node_1 |` is a prefix with a timestamp, and not the node's own line.
    let next_word = words.next();
    if next_word == Some("|") { None } else { Some(node) }
}

fn fits_time_pattern(time: &str) -> bool {
    time.bytes().zip(TIME_PATTERN.bytes()).all(|(byte, expected)| match expected {
        b'0' => byte.is_ascii_digit(),
        _ => byte == expected,
    })
}

/// Returns whether the line has the prefix of the `lab` container, which repeats the lines of restarted nodes. Docker
/// Compose prints `lab |`, and podman-compose prints `[lab] |`.
pub fn is_from_lab_container(line: &str) -> bool {
    let Some((prefix, _)) = line.split_once('|') else { return false };
    if prefix.contains('"') {
        // The `|` may be a part of a quoted string.
        return false;
    }

    without_colors(prefix).split([' ', '\t', BYTE_ORDER_MARK]).any(|word| word == "lab" || word == "[lab]")
}

/// Returns whether a second log line begins within `text`.
pub fn contains_second_line(text: &str) -> bool {
    // Skip the time of the first line. What remains of that line then looks like a prefix of the second.
    let Some(first_space) = text.find(' ') else { return false };
    prefix_len(&text[first_space..]) > 0
}

/// Returns the offset of a START line that directly follows a truncated line in `text`. This happens if a node is
/// killed in the middle of a line and then restarted.
pub fn find_embedded_start(text: &str) -> Option<usize> {
    let type_offset = text.rfind(" START ")?;

    // Search backwards for the time and node that begin the START line. At offset 0, nothing would precede it.
    let mut offsets = (1..type_offset).rev().take(MAX_BYTES_BEFORE_START);
    let offset = offsets.find(|&offset| text.is_char_boundary(offset) && parse_line_head(&text[offset..]).is_some())?;

    let is_start_line = match Mark::split(&text[offset..]) {
        Some((start_text, mark)) => mark.is_start(start_text),
        None => is_unmarked_start_at(text, offset),
    };
    if is_start_line { Some(offset) } else { None }
}

/// Returns whether a START line without a mark begins at `offset`.
fn is_unmarked_start_at(text: &str, offset: usize) -> bool {
    let (before, candidate) = text.split_at(offset);
    let Some(Event { kind: EventKind::Start { .. }, .. }) = Event::read(candidate) else { return false };

    // The candidate could also be text that another line quotes.
    let is_one_valid_line = Event::read(text).is_some();
    let follows_quote = before.ends_with('"');
    !is_one_valid_line && !follows_quote
}
