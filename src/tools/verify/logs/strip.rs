//! Strips what other programs have put around a node's line.

use std::borrow::Cow;

use crate::event::mark::Mark;
use crate::event::paint::without_colors;
use crate::event::{Event, Fact};
use crate::text::Strings;
use crate::types::NodeId;
use crate::types::field::node_id;

/// The line as the node printed it: without its end, colours, and the prefix of Compose or `client cluster`.
pub fn strip(line: &str) -> Cow<'_, str> {
    let line = line.trim_end_matches(['\n', '\r']);
    if let Some(text) = unpacked(line) {
        return Cow::Owned(strip(&text).into_owned());
    }
    let line = match line.contains('\x1b') {
        true => Cow::Owned(without_colors(line)),
        false => Cow::Borrowed(line),
    };
    let at = prefix(&line);
    match line {
        Cow::Borrowed(line) => Cow::Borrowed(&line[at..]),
        Cow::Owned(line) => Cow::Owned(line[at..].to_owned()),
    }
}

/// Where the node's own line begins, whatever stands before it: the prefixes of Compose, docker, kubectl, journald,
/// `grep -n`, `ts`, a quote's `> `. A line that is quoted in a string does not count.
fn prefix(line: &str) -> usize {
    let digit = |at: usize| line.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let begins = |at: &usize| {
        line.as_bytes().get(at + 2) == Some(&b':')
            && digit(*at)
            && !at.checked_sub(1).is_some_and(digit)
            && line.get(*at..).is_some_and(|text| begins_like(text).is_some())
    };
    let mut strings = Strings::default();
    let outside = |at: &usize| *at == 0 || !strings.step(line.as_bytes()[at - 1]);
    (0..line.len()).filter(outside).find(begins).unwrap_or(0)
}

/// Does another node's line begin in this one?
pub fn holds_another(text: &str) -> bool {
    text.find(' ').is_some_and(|end| prefix(&text[end..]) > 0)
}

/// The text within a line of docker's json-file driver: `{"log":"…\n","stream":…}`.
fn unpacked(line: &str) -> Option<String> {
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

/// Where a START line begins within the text, glued to half a line before it.
pub fn glued_start(text: &str) -> Option<usize> {
    let topic = text.rfind(" START ")?;
    // The START line begins with its time, four columns before the topic. So this looks for the nearest time and node
    // before the topic.
    let at = (1..topic).rev().take(60).find(|at| text.get(*at..).is_some_and(|text| begins_like(text).is_some()))?;
    if let Some((start, mark)) = Mark::split(&text[at..]) {
        return mark.is_start(start).then_some(at);
    }
    // Released versions wrote no marks. There a START line within a whole line, or right after a quotation mark, is
    // only quoted.
    let is_start = Event::read(&text[at..]).is_some_and(|event| matches!(event.fact, Fact::Start { .. }));
    (is_start && Event::read(text).is_none() && !text[..at].ends_with('"')).then_some(at)
}

/// The node, if the text begins like one of its lines: `12:00:00.001 node_1 t…`.
pub fn begins_like(text: &str) -> Option<NodeId> {
    let pattern = "00:00:00.000";
    let (time, rest) = text.split_at_checked(pattern.len())?;
    let alike = |(byte, shape): (u8, u8)| if shape == b'0' { byte.is_ascii_digit() } else { byte == shape };
    if !time.bytes().zip(pattern.bytes()).all(alike) || !rest.starts_with(char::is_whitespace) {
        return None;
    }
    node_id(rest.split_whitespace().next()?)
}
