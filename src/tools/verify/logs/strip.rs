//! Strips the prefixes and formatting that other programs add to a node's log lines, and finds where a line begins.
//!
//! START is the first line that a node prints. A *mark* is the checksum tag at the end of a line.

use std::borrow::Cow;

use crate::event::mark::Mark;
use crate::event::paint::without_colors;
use crate::event::{Event, EventKind};
use crate::text::Strings;
use crate::types::NodeId;
use crate::types::field::node_id;

/// Removes the newline, colours, and any prefix such as that of Compose or `client cluster`.
pub fn strip(line: &str) -> Cow<'_, str> {
    let line = line.trim_end_matches(['\n', '\r']);
    if let Some(text) = parse_docker_json(line) {
        return Cow::Owned(strip(&text).into_owned());
    }
    let line = match line.contains('\x1b') {
        true => Cow::Owned(without_colors(line)),
        false => Cow::Borrowed(line),
    };
    let start = prefix_len(&line);
    match line {
        Cow::Borrowed(line) => Cow::Borrowed(&line[start..]),
        Cow::Owned(line) => Cow::Owned(line[start..].to_owned()),
    }
}

/// Returns the offset at which the node's line begins, after any prefix added by Compose, docker, kubectl, journald,
/// `grep -n`, `ts` or quoting with `> `. Text inside a quoted string is never treated as the start of a line.
///
/// A log viewer's prefix may also consist of a time and a node's name, so a match that continues with a term is
/// preferred. A match without one is a truncated or damaged line.
fn prefix_len(line: &str) -> usize {
    let is_digit = |offset: usize| line.as_bytes().get(offset).is_some_and(u8::is_ascii_digit);
    let is_line_start = |offset: &usize| {
        line.as_bytes().get(offset + 2) == Some(&b':')
            && is_digit(*offset)
            && !offset.checked_sub(1).is_some_and(is_digit)
            && line.get(*offset..).is_some_and(|text| parse_line_head(text).is_some())
    };
    // `Strings::step` returns whether the scan is inside a quoted string.
    let mut quote_state = Strings::default();
    let is_unquoted = |offset: &usize| *offset == 0 || !quote_state.step(line.as_bytes()[offset - 1]);
    let has_term = |offset: &usize| {
        let term = line[*offset..].split_whitespace().nth(2).and_then(|word| word.strip_prefix('t'));
        term.is_some_and(|digits| digits.starts_with(|c: char| c.is_ascii_digit()))
    };
    let mut starts = (0..line.len()).filter(is_unquoted).filter(is_line_start).peekable();
    let first = starts.peek().copied();
    starts.find(has_term).or(first).unwrap_or(0)
}

/// Returns whether the line has Compose's prefix for the `lab` container, which repeats the lines of restarted nodes.
pub(super) fn is_relayed(line: &str) -> bool {
    let prefix = line.split_once('|').map(|(prefix, _)| prefix).filter(|prefix| !prefix.contains('"'));
    prefix.is_some_and(|prefix| without_colors(prefix).split([' ', '\t', '\u{feff}']).any(|word| word == "lab"))
}

/// Returns whether a second log line begins within `text`.
pub fn contains_second_line(text: &str) -> bool {
    text.find(' ').is_some_and(|end| prefix_len(&text[end..]) > 0)
}

/// Extracts the text from a line of docker's json-file driver: `{"log":"…\n","stream":…}`.
fn parse_docker_json(line: &str) -> Option<String> {
    let mut rest = line.trim_start().strip_prefix("{\"log\":\"")?.chars();
    let mut text = String::new();
    loop {
        match rest.next()? {
            '"' => break,
            '\\' => match rest.next()? {
                'n' | 'r' => {}
                't' => text.push('\t'),
                'u' => {
                    let digits: String = rest.by_ref().take(4).collect();
                    text.push(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32)?);
                }
                other => text.push(other),
            },
            other => text.push(other),
        }
    }
    Some(text)
}

/// Returns the offset of a START line that directly follows a truncated line in `text`. This happens if a node is
/// killed in the middle of a line and then restarted.
pub fn find_embedded_start(text: &str) -> Option<usize> {
    let type_offset = text.rfind(" START ")?;
    // The event type is the fifth column. Search backwards from it for the timestamp and node that begin the line.
    let offset =
        (1..type_offset).rev().take(60).find(|i| text.get(*i..).is_some_and(|text| parse_line_head(text).is_some()))?;
    if let Some((start, mark)) = Mark::split(&text[offset..]) {
        return mark.is_start(start).then_some(offset);
    }
    // Older releases wrote no marks, so the match could be text that another line quotes. Reject the match if the whole
    // text is a valid line, or if a quote character directly precedes it.
    let is_start = Event::read(&text[offset..]).is_some_and(|event| matches!(event.fact, EventKind::Start { .. }));
    (is_start && Event::read(text).is_none() && !text[..offset].ends_with('"')).then_some(offset)
}

/// Returns the node if `text` begins like a log line: `12:00:00.001 node_1 t…`. `12:00:00.001 node_1 |` is a prefix.
pub fn parse_line_head(text: &str) -> Option<NodeId> {
    let pattern = "00:00:00.000";
    let (time, rest) = text.split_at_checked(pattern.len())?;
    let matches_shape = |(byte, shape): (u8, u8)| if shape == b'0' { byte.is_ascii_digit() } else { byte == shape };
    if !time.bytes().zip(pattern.bytes()).all(matches_shape) || !rest.starts_with(char::is_whitespace) {
        return None;
    }
    let mut words = rest.split_whitespace();
    node_id(words.next()?).filter(|_| words.next() != Some("|"))
}
