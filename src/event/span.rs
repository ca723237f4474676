//! Formats and parses spans. A *span* is one entry or a range of consecutive entries, as a log line shows it:
//!
//! ```text
//! 2@1 "SET 5"                                               the entry with index 2 and term 1
//! 102@3..165@3 64 entries "first" … "last" sum=1f3c09aa     a range, and the log's checksum up to its end
//! ```

use std::fmt;
use std::sync::Arc;

use super::template::{TemplateField, consume_literal, consume_one_of, consume_string, parse_template};
use crate::text::quote;
use crate::types::{Command, DiskId, Entry, EntryId, Index, NodeId, WriteKind};

/// The longest string that a log line shows in full, in bytes.
pub const MAX_SHOWN_BYTES: usize = 256;
/// The number of leading characters shown of a longer string.
const PREFIX_CHARS: usize = 64;

/// The text of an entry, as a log line shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryText {
    /// A no-op, or an entry that registers the ids of the nodes' data directories (disks). The ids are not shown.
    Noop,
    /// The complete string that a client has appended.
    Text(Arc<str>),
    /// A string that is too long to show: its prefix, and its full length in bytes.
    Long { start: String, bytes: usize },
    /// A write to the key/value store, formatted in full by [`Command::display_text`], such as `put "a" "cat"`.
    Formatted(String),
    /// The command that lets a node vote again after it lost its data: `readmit node_3 disk=9f3a01c2d4e5f607`.
    Readmit { node: NodeId, disk: Option<DiskId> },
    /// A write to the key/value store that is too long to show: its kind, key, number of values, and total size.
    LongWrite { kind: WriteKind, key: Arc<str>, values: usize, bytes: usize },
}

/// A range of entries, as a log line shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub first: EntryId,
    pub last: EntryId,
    /// The text of the first entry.
    pub first_text: EntryText,
    /// The text of the last entry.
    pub last_text: EntryText,
    /// The running checksum of the replicated log up to `last` (`types/checksum.rs`). `None` if the span is a single
    /// entry that is shown in full, and in a [brief](super::Event::brief) event.
    pub checksum: Option<u32>,
}

impl EntryText {
    /// Returns the text to show for a command, abbreviated if it is long.
    pub fn of(command: &Command) -> EntryText {
        match command {
            Command::Noop | Command::RegisterDisks(_) => EntryText::Noop,

            Command::Append { text, .. } if text.len() <= MAX_SHOWN_BYTES => EntryText::Text(Arc::clone(text)),
            Command::Append { text, .. } => {
                let start = text.chars().take(PREFIX_CHARS).collect();
                EntryText::Long { start, bytes: text.len() }
            }

            Command::Write { write, .. } if write.bytes() > MAX_SHOWN_BYTES => EntryText::LongWrite {
                kind: write.kind,
                key: Arc::clone(&write.key),
                values: write.values.len(),
                bytes: write.bytes(),
            },
            Command::Write { .. } => EntryText::Formatted(command.display_text()),

            Command::Readmit { node, disk } => EntryText::Readmit { node: *node, disk: Some(*disk) },
        }
    }
}

impl Span {
    /// Returns the number of entries.
    pub fn count(&self) -> Index {
        self.last.index - self.first.index + 1
    }

    /// Creates the span from `first` to `last`. `checksum` is the running checksum of the replicated log up to `last`.
    /// It is dropped if the span is a single entry that is shown in full.
    pub fn of(first: &Entry, last: &Entry, checksum: u32) -> Span {
        let first_text = EntryText::of(&first.command);
        let last_text = EntryText::of(&last.command);

        let is_range = first.id != last.id;
        let is_abbreviated = matches!(first_text, EntryText::Long { .. } | EntryText::LongWrite { .. });
        let checksum = if is_range || is_abbreviated { Some(checksum) } else { None };
        Span { first: first.id, last: last.id, first_text, last_text, checksum }
    }
}

/// An inclusive range of entries: `2@1`, or `102@3..165@3`.
impl TemplateField for (EntryId, EntryId) {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = self;
        if first == last { first.write_to(f) } else { write!(f, "{first}..{last}") }
    }

    fn parse_from(text: &mut &str) -> Option<(EntryId, EntryId)> {
        let first = EntryId::parse_from(text)?;
        let is_range = consume_literal(text, "..").is_some();
        let last = if is_range { EntryId::parse_from(text)? } else { first };

        let is_ascending = first.index < last.index && first.term <= last.term;
        if first == last || is_ascending { Some((first, last)) } else { None }
    }
}

impl fmt::Display for EntryText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EntryText::Noop => f.write_str("no-op"),
            EntryText::Text(text) => f.write_str(&quote(text)),
            EntryText::Long { start, bytes } => write!(f, "{}… {bytes} bytes", quote(start)),
            EntryText::Formatted(text) => f.write_str(text),
            EntryText::Readmit { node, disk: Some(disk) } => write!(f, "readmit {node} disk={disk}"),
            EntryText::Readmit { node, disk: None } => write!(f, "readmit {node}"),
            EntryText::LongWrite { kind, key, values, bytes } => {
                write!(f, "{kind} {}… {values} strings {bytes} bytes", quote(key))
            }
        }
    }
}

impl TemplateField for EntryText {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }

    fn parse_from(text: &mut &str) -> Option<EntryText> {
        if consume_literal(text, "no-op").is_some() {
            Some(EntryText::Noop)
        } else if text.starts_with("readmit ") {
            parse_readmit(text)
        } else if text.starts_with('"') {
            parse_append(text)
        } else {
            parse_write(text)
        }
    }
}

/// Parses `readmit node_3`, optionally followed by ` disk=9f3a01c2d4e5f607`.
fn parse_readmit(text: &mut &str) -> Option<EntryText> {
    parse_template!(text, ["readmit " node]);

    let has_disk = consume_literal(text, " disk=").is_some();
    let disk = if has_disk { Some(DiskId::parse_from(text)?) } else { None };
    Some(EntryText::Readmit { node, disk })
}

/// Parses `"SET 5"`, or the abbreviated form `"how it starts"… 65536 bytes`.
fn parse_append(text: &mut &str) -> Option<EntryText> {
    let string = consume_string(text)?;

    let is_abbreviated = consume_literal(text, "… ").is_some();
    if is_abbreviated {
        // Expands to `let bytes = TemplateField::parse_from(text)?; consume_literal(text, " bytes")?;`.
        parse_template!(text, [bytes " bytes"]);
        return Some(EntryText::Long { start: string.into_owned(), bytes });
    }
    Some(EntryText::Text(Arc::from(string)))
}

/// Parses `put "a" "cat" "dog"`, or the abbreviated form `put "a"… 3 strings 65536 bytes`.
fn parse_write(text: &mut &str) -> Option<EntryText> {
    let input = *text;
    let kind = consume_one_of(text, &WriteKind::ALL, WriteKind::name)?;
    consume_literal(text, " ")?;
    let key = consume_string(text)?;

    let is_abbreviated = consume_literal(text, "… ").is_some();
    if is_abbreviated {
        parse_template!(text, [values " strings " bytes " bytes"]);
        return Some(EntryText::LongWrite { kind, key: Arc::from(key), values, bytes });
    }

    // Each value is a space and a quoted string.
    while text.starts_with(" \"") {
        consume_literal(text, " ")?;
        consume_string(text)?;
    }

    let consumed_len = input.len() - text.len();
    Some(EntryText::Formatted(input[..consumed_len].to_owned()))
}

/// `2@1 "SET 5"`, or `102@3..165@3 64 entries "first" … "last" sum=1f3c09aa`
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id_range = (self.first, self.last);
        id_range.write_to(f)?;
        f.write_str(" ")?;

        if self.first != self.last {
            // Formatting must not panic, so this avoids `Span::count`, which overflows if `last` comes before `first`.
            let count = self.last.index.saturating_sub(self.first.index).saturating_add(1);
            write!(f, "{count} entries {} … ", self.first_text)?;
        }
        write!(f, "{}", self.last_text)?;
        self.checksum.write_to(f)
    }
}

impl TemplateField for Span {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }

    fn parse_from(text: &mut &str) -> Option<Span> {
        let (first, last): (EntryId, EntryId) = TemplateField::parse_from(text)?;
        consume_literal(text, " ")?;

        let first_text;
        let last_text;
        if first == last {
            last_text = EntryText::parse_from(text)?;
            first_text = last_text.clone();
        } else {
            // The count is skipped, because it follows from `first` and `last`.
            let _count = u64::parse_from(text)?;
            consume_literal(text, " entries ")?;
            first_text = EntryText::parse_from(text)?;
            consume_literal(text, " … ")?;
            last_text = EntryText::parse_from(text)?;
        }

        let checksum = TemplateField::parse_from(text)?;
        Some(Span { first, last, first_text, last_text, checksum })
    }
}
