//! Formats and parses log lines: `TIME NODE TERM ROLE TOPIC text`. The parser is strict, and accepts only lines that
//! the formatter can produce.
//!
//! The *topic* is the event type, such as VOTE. A line's [`EventKind`] determines its topic and its text. The `facts!`
//! table defines both, in the template syntax that template.rs describes. See [`EventKind`] for the meaning of the
//! fields, such as `why` (the reason) and `sum` (a checksum). A *disk* is a node's data directory.

use std::fmt::{self, Write};
use std::str::FromStr;

use super::template::{
    TemplateField, consume_literal, consume_one_of, consume_value, parse_template, template_fields, write_template,
};
use crate::event::{Event, EventKind, PeerState, Reason, Source};
use crate::text::{Strings, TextError, TimeOfDay, hex, shorten};
use crate::types::{DiskId, EntryId, MAX_CLUSTER_SIZE, NodeId, Role, Term};

/// The column widths, in characters. The columns stay aligned up to term 99.
const TERM_WIDTH: usize = 1 + TERM_DIGITS;
const TERM_DIGITS: usize = 2;
const ROLE_WIDTH: usize = 9;
const TOPIC_WIDTH: usize = 10;

/// The columns of a log line that its text can refer to.
#[derive(Clone, Copy)]
struct Columns {
    node: NodeId,
    term: Term,
    role: Role,
}

/// Generates the formatter and the parser from a table. Each row has a topic, a variant of [`EventKind`], and the
/// template of its text. START has no row, because it has optional parts.
macro_rules! facts {
    ($($topic:literal $fact:ident $fields:tt = [$($element:tt)+];)+) => {
        impl EventKind {
            /// Returns the event type, as printed in the TOPIC column.
            pub fn topic(&self) -> &'static str {
                #[allow(unreachable_patterns, reason = "some facts have several texts")]
                match self {
                    EventKind::Start { .. } => "START",
                    $(EventKind::$fact { .. } => $topic,)+
                }
            }

            fn write_to(&self, columns: Columns, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    EventKind::Start { .. } => self.write_start(columns, f)?,
                    $(EventKind::$fact $fields => {
                        write_template!(f columns: $($element)+);
                    })+
                }
                Ok(())
            }

            /// Parses a fact, using the first row that matches. Also returns the row number, where START is row 0.
            fn parse(topic: &str, text: &str, columns: Columns) -> Option<(usize, EventKind)> {
                if topic == "START" {
                    return Some((0, EventKind::parse_start(columns, &mut &*text)?));
                }
                let row = 0;
                $(
                    let row = row + 1;
                    let parse_row = |text: &mut &str| {
                        parse_template!(text columns: $($element)+);
                        text.is_empty().then_some(EventKind::$fact $fields)
                    };
                    if topic == $topic && let Some(fact) = parse_row(&mut &*text) {
                        return Some((row, fact));
                    }
                )+
                None
            }
        }

        /// The variant name of each row, in table order.
        #[cfg(test)]
        const ROW_NAMES: &[&str] = &[$(stringify!($fact)),+];
    };
}

facts! {
    "STATE" State { from, why } = [from " -> " [role] ": " why];
    "TERM" Term { from, why } = ["t" from " -> t" [term] ": " why];
    "VOTE" VotedForItself { votes, size } = ["voted for " [node] " (itself): " (votes size)];
    "VOTE" Granted { pre: true, to, term } = ["pre-vote granted to " to " for t" term];
    "VOTE" Granted { pre: false, to, term } = ["granted to " to {term}];
    "VOTE" Denied { pre, to, why } = [pre "denied to " to ": " why];
    "VOTE" Received { pre, from, votes, size } = [pre "received from " from ": " (votes size)];
    "VOTE" Refused { pre, by, votes, size } = [pre "refused by " by ": " (votes size) " so far"];
    "VOTE" AskedAgain { why } = ["pre-vote asked again: " why];
    "HEARTBEAT" HeartbeatSent { to } = ["sent to " to];
    "HEARTBEAT" HeartbeatReceived { from } = ["received from leader " from];
    "APPEND" Append { span, source: Source::Leader(leader) } = [span " from leader " leader];
    "APPEND" Append { span, source: Source::Client } = [span " from client"];
    "APPEND" Append { span, source: Source::OpensTerm } = [span ": opens term " [term]];
    "APPEND" Append { span, source: Source::NamesDisks } = [span ": names disks"];
    "REPLICATED" Replicated { first, last, on, copies, size } = [(first last) " on " on ": " (copies size)];
    "COMMIT" Commit { span } = [span];
    "TRUNCATE" Truncate { first, last, why } = [(first last) ": " why];
    "PEER" Peer { peer, state, why, disk } = [peer " " state ": " (why disk)];
    "PEER" Readmitted { peer, by, disk } = [peer " readmitted by " (by disk)];
    "SNAPSHOT" Compacted { last, sum, bytes, entries } =
        ["made through " last " sum=" sum ": " bytes " bytes, " entries " entries leave the log"];
    "SNAPSHOT" Installed { last, sum, bytes, from } =
        ["installed through " last " sum=" sum " from leader " from ": " bytes " bytes"];
    "SNAPSHOT" Snapshot { text } = [text];
    "CLIENT" Client { text } = [text];
    "FAULT" Fault { text } = [text];
    "DISK" Disk { text } = [text];
    "ERROR" Error { text } = [text];
}

template_fields! {
    PeerState: "{}" |text| consume_one_of(text, &PeerState::ALL, PeerState::name);
}

/// The pre-vote flag: `pre-vote ` if set, otherwise empty.
impl TemplateField for bool {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self { "pre-vote " } else { "" })
    }

    fn parse_from(text: &mut &str) -> Option<bool> {
        Some(consume_literal(text, "pre-vote ").is_some())
    }
}

impl TemplateField for Reason {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_string().write_to(f)
    }

    fn parse_from(text: &mut &str) -> Option<Reason> {
        String::parse_from(text).map(Reason::from)
    }
}

/// `node_2, node_3`, or `nobody`
impl TemplateField for Vec<NodeId> {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.iter().map(NodeId::to_string).collect();
        if names.is_empty() { f.write_str("nobody") } else { f.write_str(&names.join(", ")) }
    }

    fn parse_from(text: &mut &str) -> Option<Vec<NodeId>> {
        if consume_literal(text, "nobody").is_some() {
            return Some(Vec::new());
        }
        let mut nodes = vec![NodeId::parse_from(text)?];
        while consume_literal(text, ", ").is_some() {
            nodes.push(NodeId::parse_from(text)?);
        }
        Some(nodes)
    }
}

/// The log entry that readmits a node after it lost its data, and the node's new disk:
/// `12@4 with disk 9f3a01c2d4e5f607: its votes count from t5 on`
impl TemplateField for (EntryId, DiskId) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (entry, disk) = self;
        write!(f, "{entry} with disk {disk}: its votes count from t{} on", entry.term + 1)
    }

    fn parse_from(text: &mut &str) -> Option<(EntryId, DiskId)> {
        parse_template!(text (): entry " with disk " disk ": its votes count from t" term " on");
        // The parsed term is not checked here, because `Event::from_str` formats the event again and compares the
        // lines.
        let _: Term = term;
        Some((entry, disk))
    }
}

/// The rest of the line, which may end with `, disk 9f3a01c2d4e5f607`.
impl TemplateField for (Reason, Option<DiskId>) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write_to(f)?;
        self.1.map_or(Ok(()), |disk| write!(f, ", disk {disk}"))
    }

    fn parse_from(text: &mut &str) -> Option<(Reason, Option<DiskId>)> {
        let disk = text.rsplit_once(", disk ").and_then(|(reason, disk)| Some((reason, DiskId(hex(disk, 16)?))));
        let (mut reason, disk) = disk.map_or((*text, None), |(reason, disk)| (reason, Some(disk)));
        *text = "";
        Some((Reason::parse_from(&mut reason)?, disk))
    }
}

impl EventKind {
    /// Formats the text of START: the settings, then the contents of the data directory. Absent parts are omitted.
    fn write_start(&self, columns: Columns, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EventKind::Start { size, settings, new_disk, snapshot, last, sum, disk } = self else { return Ok(()) };
        write_template!(f columns: [node] " of " size ", ");
        settings.to_string().write_to(f)?;
        match disk {
            Some(disk) if *new_disk => write!(f, ", new disk {disk}")?,
            _ => f.write_str(if *new_disk { ", new disk" } else { "" })?,
        }
        if snapshot.index > 0 {
            write!(f, ", snapshot through {snapshot}")?;
        }
        match last.index {
            0 if *new_disk => {}
            0 => f.write_str(", empty log")?,
            _ => write!(f, ", log through {last} sum={sum:08x}")?,
        }
        disk.filter(|_| !new_disk).map_or(Ok(()), |disk| write!(f, ", disk {disk}"))
    }

    fn parse_start(columns: Columns, text: &mut &str) -> Option<EventKind> {
        parse_template!(text columns: [node] " of " size ", ");
        let (mut new_disk, mut disk) = (false, None);
        let (mut snapshot, mut last) = (EntryId::ZERO, EntryId::ZERO);
        let mut sum = 0;
        // Parse the optional parts from the end, until only the settings remain.
        while let Some((before, mut part)) = text.rsplit_once(", ") {
            let part = &mut part;
            if consume_literal(part, "new disk").is_some() {
                new_disk = true;
                disk = if consume_literal(part, " ").is_some() { DiskId::parse_from(part) } else { disk };
            } else if consume_literal(part, "disk ").is_some() {
                disk = DiskId::parse_from(part);
            } else if consume_literal(part, "snapshot through ").is_some() {
                snapshot = EntryId::parse_from(part)?;
            } else if consume_literal(part, "log through ").is_some() {
                parse_template!(part (): id " sum=" checksum);
                (last, sum) = (id, checksum);
            } else if *part != "empty log" {
                break;
            }
            *text = before;
        }
        let settings = String::parse_from(text)?.into();
        let is_valid = (1..=MAX_CLUSTER_SIZE).contains(&size) && snapshot <= last;
        is_valid.then_some(EventKind::Start { size, settings, new_disk, snapshot, last, sum, disk })
    }

    /// Returns `false` for a truncated SNAPSHOT line. A complete `made …` or `installed …` line parses as its own
    /// variant. If such a line was parsed as free text instead, part of it must be missing.
    fn is_complete(&self) -> bool {
        !matches!(self, EventKind::Snapshot { text } if text.starts_with("made ") || text.starts_with("installed "))
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.columns(), self.text())
    }
}

impl Event {
    /// Formats the columns that precede the text.
    pub(super) fn columns(&self) -> impl fmt::Display {
        let Event { at, node, term, role, fact } = self;
        let (time, role, topic) = (TimeOfDay(*at), role.column(), fact.topic());
        fmt::from_fn(move |f| {
            write!(f, "{time} {node} t{term:<TERM_DIGITS$} {role:<ROLE_WIDTH$} {topic:<TOPIC_WIDTH$} ")
        })
    }

    /// Formats the text after the TOPIC column.
    pub fn text(&self) -> impl fmt::Display {
        let Event { node, term, role, fact, .. } = self;
        fmt::from_fn(move |f| fact.write_to(Columns { node: *node, term: *term, role: *role }, f))
    }

    /// Returns a compact form of the line, without time and node: `L t1 COMMIT 2@1 "SET 5"`.
    pub fn short_text(&self) -> String {
        format!("{} t{} {} {}", self.role.letter(), self.term, self.fact.topic(), self.text())
    }
}

impl FromStr for Event {
    type Err = TextError;

    /// Parses a line that has no colour codes. Never panics.
    fn from_str(line: &str) -> Result<Event, TextError> {
        let error = || TextError(format!("no line of a node: {}", shorten(line)));
        let event = parse_event(line).ok_or_else(error)?;
        // Reject all non-canonical spellings by formatting the event again and comparing.
        let mut formatted = String::with_capacity(line.len());
        if write!(formatted, "{event}").is_ok() && formatted == line { Ok(event) } else { Err(error()) }
    }
}

impl Event {
    /// A lenient `from_str`: also accepts a line whose padding was collapsed, for example by a web page or an email
    /// client.
    pub fn read(line: &str) -> Option<Event> {
        line.parse().ok().or_else(|| {
            let line = collapse_whitespace(line);
            let columns: Vec<&str> = line.splitn(6, ' ').collect();
            let [time, node, term, role, topic, text] = columns[..] else { return None };
            format!("{time} {node} {term:<TERM_WIDTH$} {role:<ROLE_WIDTH$} {topic:<TOPIC_WIDTH$} {text}").parse().ok()
        })
    }
}

/// Collapses each run of whitespace to one space, except in quoted strings.
fn collapse_whitespace(line: &str) -> String {
    let (mut text, mut pending_space) = (String::with_capacity(line.len()), false);
    let (mut scanner, mut in_string) = (Strings::default(), false);
    for c in line.chars() {
        if c.is_whitespace() && !in_string {
            pending_space = true;
            continue;
        }
        text.push_str(if std::mem::take(&mut pending_space) { " " } else { "" });
        text.push(c);
        in_string = scanner.step(c);
    }
    text
}

fn parse_event(mut line: &str) -> Option<Event> {
    let time = TimeOfDay::read(consume_column(&mut line, 0)?)?;
    let node = NodeId::parse_from(&mut consume_column(&mut line, 0)?)?;
    let term = u64::parse_from(&mut consume_column(&mut line, TERM_WIDTH)?.strip_prefix('t')?)?;
    let role = consume_column(&mut line, ROLE_WIDTH)?;
    let role = Role::ALL.into_iter().find(|candidate| candidate.column() == role)?;
    let topic = consume_column(&mut line, TOPIC_WIDTH)?;
    let (_, fact) =
        EventKind::parse(topic, line, Columns { node, term, role }).filter(|(_, fact)| fact.is_complete())?;
    Some(Event { at: time.0, node, term, role, fact })
}

/// Consumes one column, including its padding and the separating space, and returns its value.
fn consume_column<'a>(line: &mut &'a str, width: usize) -> Option<&'a str> {
    let (word, rest) = line.split_once(' ')?;
    *line = rest;
    (word.len()..width).try_for_each(|_| consume_literal(line, " "))?;
    Some(word)
}

#[cfg(test)]
#[path = "line_tests.rs"]
pub mod tests;
