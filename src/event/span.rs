//! Formats and parses spans. A *span* is one entry or a range of consecutive entries, as a log line shows it.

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
    /// A no-op, or an entry that registers the nodes' disk ids. The ids are not shown.
    Noop,
    /// The complete string of an append.
    Text(Arc<str>),
    /// A string that is too long to show: its prefix, and its full length in bytes.
    Long { start: String, bytes: usize },
    /// Any other command, formatted in full by [`Command::display_text`], such as `put "a" "cat"`.
    Words(String),
    /// A write to the key/value store that is too long to show: its kind, key, number of values, and total size.
    LongWrite { kind: WriteKind, key: Arc<str>, values: usize, bytes: usize },
}

/// A range of entries, as a log line shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub first: EntryId,
    pub last: EntryId,
    /// The text of the first entry.
    pub opening: EntryText,
    /// The text of the last entry.
    pub closing: EntryText,
    /// The running checksum of the replicated log up to `last` (`types/sum.rs`). `None` if the span is a single
    /// entry that is shown in full.
    pub sum: Option<u32>,
}

impl EntryText {
    /// Returns the text to show for a command, abbreviated if it is long.
    pub fn of(command: &Command) -> EntryText {
        match command {
            // `Names` registers the nodes' disk ids.
            Command::Noop | Command::Names(_) => EntryText::Noop,
            Command::Append { text, .. } if text.len() <= MAX_SHOWN_BYTES => EntryText::Text(Arc::clone(text)),
            Command::Append { text, .. } => {
                EntryText::Long { start: text.chars().take(PREFIX_CHARS).collect(), bytes: text.len() }
            }
            Command::Write { write, .. } if write.bytes() > MAX_SHOWN_BYTES => EntryText::LongWrite {
                kind: write.kind,
                key: Arc::clone(&write.key),
                values: write.values.len(),
                bytes: write.bytes(),
            },
            command => EntryText::Words(command.display_text()),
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
        let (opening, closing) = (EntryText::of(&first.command), EntryText::of(&last.command));
        let is_exact = first.id == last.id && !matches!(opening, EntryText::Long { .. } | EntryText::LongWrite { .. });
        Span { first: first.id, last: last.id, opening, closing, sum: (!is_exact).then_some(checksum) }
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
        let last = if consume_literal(text, "..").is_some() { EntryId::parse_from(text)? } else { first };
        let is_ordered = first == last || (first.index < last.index && first.term <= last.term);
        is_ordered.then_some((first, last))
    }
}

impl fmt::Display for EntryText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EntryText::Noop => f.write_str("no-op"),
            EntryText::Text(text) => f.write_str(&quote(text)),
            EntryText::Long { start, bytes } => write!(f, "{}… {bytes} bytes", quote(start)),
            EntryText::Words(text) => f.write_str(text),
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
        let input = *text;
        if consume_literal(text, "no-op").is_some() {
            return Some(EntryText::Noop);
        }
        if consume_literal(text, "readmit ").is_some() {
            let _node = NodeId::parse_from(text)?;
            consume_literal(text, " disk=")?;
            DiskId::parse_from(text)?;
        } else if let Some(kind) = consume_one_of(text, &WriteKind::ALL, WriteKind::name) {
            consume_literal(text, " ")?;
            let key = consume_string(text)?;
            if consume_literal(text, "… ").is_some() {
                parse_template!(text (): values " strings " bytes " bytes");
                return Some(EntryText::LongWrite { kind, key: Arc::from(key), values, bytes });
            }
            while text.starts_with(" \"") {
                consume_literal(text, " ")?;
                consume_string(text)?;
            }
        } else {
            let start = consume_string(text)?;
            if consume_literal(text, "… ").is_none() {
                return Some(EntryText::Text(Arc::from(start)));
            }
            parse_template!(text (): bytes " bytes");
            return Some(EntryText::Long { start: start.into_owned(), bytes });
        }
        Some(EntryText::Words(input[..input.len() - text.len()].to_owned()))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.first, self.last).write_to(f)?;
        f.write_str(" ")?;
        if self.first != self.last {
            let count = self.last.index.saturating_sub(self.first.index).saturating_add(1);
            write!(f, "{count} entries {} … ", self.opening)?;
        }
        write!(f, "{}", self.closing)?;
        match self.sum {
            Some(checksum) => write!(f, " sum={checksum:08x}"),
            None => Ok(()),
        }
    }
}

impl TemplateField for Span {
    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }

    fn parse_from(text: &mut &str) -> Option<Span> {
        parse_template!(text (): (first last) " ");
        let mut opening = None;
        if first != last {
            let _count = u64::parse_from(text)?;
            parse_template!(text (): " entries " text_of_first " … ");
            opening = Some(text_of_first);
        }
        let closing = EntryText::parse_from(text)?;
        let sum = if consume_literal(text, " sum=").is_some() { Some(u32::parse_from(text)?) } else { None };
        Some(Span { first, last, opening: opening.unwrap_or_else(|| closing.clone()), closing, sum })
    }
}
