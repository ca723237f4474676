//! Formats and parses log lines. The parser is strict, and accepts only lines that the formatter can produce.
//!
//! ```text
//! time         node   term role     topic      text
//! 12:00:07.416 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1
//! ```
//!
//! The parts before the text are the *columns*. An [`Event`] has them as fields, except for the topic. Its field `kind`
//! is an [`EventKind`], which determines the topic and the text according to the `event_kinds!` table below.

use std::fmt::{self, Write};
use std::str::FromStr;

use super::quotes::{self, Section};
use super::start::{parse_start, write_start};
use super::template::{
    TemplateField, consume_literal, consume_one_of, consume_value, parse_element, template_fields, write_element,
};
use super::whitespace::push_collapsed;
use crate::event::{Event, EventKind, PeerState, Reason, Source};
use crate::text::{TextError, TimeOfDay, hex, quote_excerpt};
use crate::types::{DiskId, EntryId, NodeId, Role, Term};

/// The column widths, in characters. The columns stay aligned up to term 99.
const TERM_DIGITS: usize = 2;
const TERM_WIDTH: usize = "t".len() + TERM_DIGITS;
const ROLE_WIDTH: usize = 9;
const TOPIC_WIDTH: usize = 10;
/// The width to pass for a column whose values are not padded.
const NO_PADDING: usize = 0;

/// The columns of a log line that its text can refer to.
#[derive(Clone, Copy)]
struct Columns {
    node: NodeId,
    term: Term,
    role: Role,
}

/// Generates `topic`, `write_to` and `parse` for [`EventKind`] from a table. Each row has a topic, a variant, and the
/// template of its text. For example, this row stands for the line `… HEARTBEAT  received from leader node_1`:
///
/// ```text
/// "HEARTBEAT" HeartbeatReceived { from } = ["received from leader " from];
/// ```
///
/// `$( … )+` repeats for each row, or for each element of a template. With `write_element!` and `parse_element!` from
/// template.rs, the row above expands to:
///
/// ```text
/// // In `topic`:
/// EventKind::HeartbeatReceived { .. } => "HEARTBEAT",
///
/// // In `write_to`:
/// EventKind::HeartbeatReceived { from } => {
///     f.write_str("received from leader ")?;
///     from.write_to(f)?;
/// }
///
/// // In `parse`:
/// let parse_row = |rest: &mut &str| {
///     consume_literal(rest, "received from leader ")?;
///     let from = TemplateField::parse_from(rest)?;
///     if rest.is_empty() { Some(EventKind::HeartbeatReceived { from }) } else { None }
/// };
/// ```
///
/// START has no row, because it has optional parts: see start.rs.
macro_rules! event_kinds {
    ($($topic:literal $variant:ident $fields:tt = [$($element:tt)+];)+) => {
        impl EventKind {
            /// Returns the event type, as printed in the TOPIC column.
            pub fn topic(&self) -> &'static str {
                #[allow(unreachable_patterns, reason = "some variants have several rows")]
                match self {
                    EventKind::Start { .. } => "START",
                    $(EventKind::$variant { .. } => $topic,)+
                }
            }

            fn write_to(&self, columns: Columns, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    EventKind::Start { .. } => write_start(self, columns.node, f)?,
                    $(EventKind::$variant $fields => {
                        $(write_element!(f, columns, $element);)+
                    })+
                }
                Ok(())
            }

            /// Parses the text with the first row that matches. For tests, also returns the row number (0 for START).
            fn parse(topic: &str, text: &str, columns: Columns) -> Option<(usize, EventKind)> {
                let mut row = 0;
                if topic == "START" {
                    let kind = parse_start(text, columns.node)?;
                    return Some((row, kind));
                }

                // This block is repeated for each row. In the closure, a mismatch ends only the attempt with that row.
                $(
                    row += 1;
                    let parse_row = |rest: &mut &str| {
                        $(parse_element!(rest, columns, $element);)+
                        if rest.is_empty() { Some(EventKind::$variant $fields) } else { None }
                    };
                    let mut unread = text;
                    if topic == $topic && let Some(kind) = parse_row(&mut unread) {
                        return Some((row, kind));
                    }
                )+
                None
            }
        }

        /// The variant name of each row, in table order.
        #[cfg(test)]
        const ROW_NAMES: &[&str] = &[$(stringify!($variant)),+];
    };
}

// Besides strings and fields, a template can have these elements:
//
// - `[role]` repeats a column of the line.
// - `{term}` prints nothing. The parser takes this field from the column of the same name.
// - `(votes size)` formats two fields together, here as `2 of 3`.
event_kinds! {
    "STATE" State { from, why } = [from " -> " [role] ": " why];
    "TERM" Term { from, why } = ["t" from " -> t" [term] ": " why];

    "VOTE" VotedForItself { votes, size } = ["voted for " [node] " (itself): " (votes size)];
    "VOTE" VoteGranted { pre_vote: true, to, term } = ["pre-vote granted to " to " for t" term];
    "VOTE" VoteGranted { pre_vote: false, to, term } = ["granted to " to {term}];
    "VOTE" VoteDenied { pre_vote, to, why } = [pre_vote "denied to " to ": " why];
    "VOTE" VoteReceived { pre_vote, from, votes, size } = [pre_vote "received from " from ": " (votes size)];
    "VOTE" DenialReceived { pre_vote, by, votes, size } = [pre_vote "refused by " by ": " (votes size) " so far"];
    "VOTE" PreVoteRetried { why } = ["pre-vote asked again: " why];

    "HEARTBEAT" HeartbeatSent { to } = ["sent to " to];
    "HEARTBEAT" HeartbeatReceived { from } = ["received from leader " from];

    "APPEND" Append { span, source: Source::Leader(leader) } = [span " from leader " leader];
    "APPEND" Append { span, source: Source::Client } = [span " from client"];
    "APPEND" Append { span, source: Source::NewLeader } = [span ": opens term " [term]];
    "APPEND" Append { span, source: Source::RegisterDisks } = [span ": names disks"];
    "REPLICATED" Replicated { first, last, on, copies, size } = [(first last) " on " on ": " (copies size)];
    "COMMIT" Commit { span } = [span];
    "TRUNCATE" Truncate { first, last, why } = [(first last) ": " why];

    "PEER" Peer { peer, state, why, disk } = [peer " " state (why disk)];
    "PEER" Readmitted { peer, by, disk } = [peer " readmitted by " (by disk)];
    "PEER" NoMajority { connected, size } = ["no majority (" (connected size) "): cannot commit"];

    "SNAPSHOT" Compacted { last, checksum, bytes, entries } =
        ["made through " last checksum ": " bytes " bytes, " entries " entries leave the log"];
    "SNAPSHOT" Installed { last, checksum, bytes, from } =
        ["installed through " last checksum " from leader " from ": " bytes " bytes"];
    "SNAPSHOT" Snapshot { text } = [text];

    "CLIENT" Client { text } = [text];
    "FAULT" Fault { text } = [text];
    "DISK" Disk { text } = [text];
    "ERROR" Error { text } = [text];
}

// The trait `TemplateField` formats and parses a field according to its type. This macro call expands to
// `impl TemplateField for PeerState`, in which `write_to` uses the format string, and `parse_from` calls the closure.
template_fields! {
    PeerState: "{}", |text| consume_one_of(text, &PeerState::ALL, PeerState::name);
}

/// The pre-vote flag: `pre-vote ` if set, otherwise empty.
impl TemplateField for bool {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self { "pre-vote " } else { "" })
    }

    fn parse_from(text: &mut &str) -> Option<bool> {
        let is_pre_vote = consume_literal(text, "pre-vote ").is_some();
        Some(is_pre_vote)
    }
}

/// The rest of the line, escaped like any free text.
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
        if self.is_empty() {
            return f.write_str("nobody");
        }

        let names: Vec<String> = self.iter().map(NodeId::to_string).collect();
        f.write_str(&names.join(", "))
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
impl TemplateField for (EntryId, Option<DiskId>) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (entry, disk) = self;
        entry.write_to(f)?;
        if let Some(disk) = disk {
            write!(f, " with disk {disk}")?;
        }
        write!(f, ": its votes count from t{} on", entry.term + 1)
    }

    fn parse_from(text: &mut &str) -> Option<(EntryId, Option<DiskId>)> {
        let entry = EntryId::parse_from(text)?;
        let has_disk = consume_literal(text, " with disk ").is_some();
        let disk = if has_disk { Some(DiskId::parse_from(text)?) } else { None };

        consume_literal(text, ": its votes count from t")?;
        // The term is not checked here, because `Event::from_str` formats the event again and compares the lines.
        let _term = Term::parse_from(text)?;
        consume_literal(text, " on")?;
        Some((entry, disk))
    }
}

/// The rest of a PEER line: `: ` and a reason, and the peer's disk, as in `, disk 9f3a01c2d4e5f607`. Both are optional.
impl TemplateField for (Reason, Option<DiskId>) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (reason, disk) = self;
        if *reason != Reason::NONE {
            f.write_str(": ")?;
            reason.write_to(f)?;
        }
        if let Some(disk) = disk {
            write!(f, ", disk {disk}")?;
        }
        Ok(())
    }

    fn parse_from(text: &mut &str) -> Option<(Reason, Option<DiskId>)> {
        let mut reason_text = std::mem::take(text).trim_prefix(": ");
        let mut disk = None;
        if let Some((before, digits)) = reason_text.rsplit_once(", disk ")
            && let Some(id) = hex(digits, 16)
        {
            reason_text = before;
            disk = Some(DiskId(id));
        }

        let reason = Reason::parse_from(&mut reason_text)?;
        Some((reason, disk))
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
        let Event { at, node, term, role, kind } = self;
        let time = TimeOfDay(*at);
        let role = role.column();
        let topic = kind.topic();

        // `from_fn` creates a value that runs the closure when it is displayed. This avoids allocating a string.
        fmt::from_fn(move |f| {
            write!(f, "{time} {node} t{term:<TERM_DIGITS$} {role:<ROLE_WIDTH$} {topic:<TOPIC_WIDTH$} ")
        })
    }

    /// Formats the text after the TOPIC column.
    pub fn text(&self) -> impl fmt::Display {
        let columns = Columns { node: self.node, term: self.term, role: self.role };
        fmt::from_fn(move |f| self.kind.write_to(columns, f))
    }

    /// Returns a compact form of the line, without time and node: `L t1 COMMIT 2@1 "SET 5"`.
    pub fn short_text(&self) -> String {
        format!("{} t{} {} {}", self.role.letter(), self.term, self.kind.topic(), self.text())
    }
}

impl FromStr for Event {
    type Err = TextError;

    /// Parses a line that has no colour codes. Never panics.
    fn from_str(line: &str) -> Result<Event, TextError> {
        let error = || TextError(format!("no line of a node: {}", quote_excerpt(line)));
        let event = parse_event(line).ok_or_else(error)?;

        // Reject any spelling other than the formatter's, by formatting the event again and comparing.
        let mut formatted = String::with_capacity(line.len());
        write!(formatted, "{event}").map_err(|_| error())?;
        if formatted != line {
            return Err(error());
        }
        Ok(event)
    }
}

impl Event {
    /// A lenient `from_str`, for a line whose spacing a web page or a mail program may have changed. Outside of quoted
    /// strings, any run of whitespace counts as one space.
    pub fn read(line: &str) -> Option<Event> {
        // Do not try `from_str` first. With one extra space, it may take a line's fields for free text, and lose them.
        let collapsed = collapse_whitespace(line);
        let mut columns = Vec::with_capacity(6);
        columns.extend(collapsed.splitn(6, ' '));
        let [time, node, term, role, topic, text] = columns[..] else { return None };

        // A string that grows leaves gaps in the heap, which add up over millions of lines.
        let mut padded = String::with_capacity(collapsed.len() + TERM_WIDTH + ROLE_WIDTH + TOPIC_WIDTH);
        write!(padded, "{time} {node} {term:<TERM_WIDTH$} {role:<ROLE_WIDTH$} {topic:<TOPIC_WIDTH$} {text}").ok()?;
        padded.parse().ok()
    }
}

/// Collapses each run of whitespace to one space, except in quoted strings. Drops whitespace at the end.
fn collapse_whitespace(line: &str) -> String {
    let mut collapsed = String::with_capacity(line.len());
    for Section { unquoted, string } in quotes::sections(line) {
        let ends_line = string.is_empty();
        let unquoted = if ends_line { unquoted.trim_end() } else { unquoted };

        push_collapsed(&mut collapsed, unquoted);
        collapsed.push_str(string);
    }
    collapsed
}

fn parse_event(mut line: &str) -> Option<Event> {
    let time_text = consume_column(&mut line, NO_PADDING)?;
    let TimeOfDay(at) = TimeOfDay::read(time_text)?;

    let mut node_text = consume_column(&mut line, NO_PADDING)?;
    let node = NodeId::parse_from(&mut node_text)?;

    let mut term_text = consume_column(&mut line, TERM_WIDTH)?;
    consume_literal(&mut term_text, "t")?;
    let term = Term::parse_from(&mut term_text)?;

    let role_text = consume_column(&mut line, ROLE_WIDTH)?;
    let role = Role::ALL.into_iter().find(|role| role.column() == role_text)?;

    let topic = consume_column(&mut line, TOPIC_WIDTH)?;
    let (_row, kind) = EventKind::parse(topic, line, Columns { node, term, role })?;
    if is_truncated(&kind) {
        return None;
    }
    Some(Event { at, node, term, role, kind })
}

/// Consumes one column, including its padding and the separating space, and returns its value.
fn consume_column<'a>(line: &mut &'a str, width: usize) -> Option<&'a str> {
    let (value, rest) = line.split_once(' ')?;
    *line = rest;

    let padding = width.saturating_sub(value.len());
    for _ in 0..padding {
        consume_literal(line, " ")?;
    }
    Some(value)
}

/// Returns whether a part of the line must be missing, although it matches a row of the table.
fn is_truncated(kind: &EventKind) -> bool {
    match kind {
        // A complete `made …` or `installed …` line parses as its own variant, and not as free text.
        EventKind::Snapshot { text } => text.starts_with("made ") || text.starts_with("installed "),
        EventKind::Peer { state, why, .. } => *state != PeerState::Connected && *why == Reason::NONE,
        _ => false,
    }
}

#[cfg(test)]
#[path = "line_tests.rs"]
pub mod tests;
