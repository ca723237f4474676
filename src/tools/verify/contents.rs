//! Checks that entries with the same index and term have the same content on all nodes (§5.3).
//!
//! An APPEND or COMMIT line covers a span of entries, but shows the texts of only the first and the last one. The other
//! entries are compared through a checksum of the whole log through the last entry:
//!
//! ```text
//! APPEND     71@2..77@2 7 entries "a" … "g" sum=df57b7fe from client
//! COMMIT     78@2 "h"
//! ```
//!
//! `71@2` is the entry with index 71 and term 2. A line that shows a single entry in full has no checksum, so that is
//! computed from the checksum of the entries before it.

use std::collections::HashMap;

use super::evidence::{Logged, SharedEvent, contradiction};
use super::property::{Property, Violation};
use super::terms::Terms;
use crate::event::{EntryText, Event, EventKind, Span};
use crate::text::differs_from_legacy_quoting;
use crate::types::EntryId;
use crate::types::checksum::{Content, chain};

const EMPTY_LOG_CHECKSUM: u32 = 0;

/// The texts and checksums that the recorded lines have shown.
#[derive(Debug, Default)]
pub struct Contents {
    /// The first line that shows each entry's text.
    first_lines: HashMap<EntryId, SharedEvent>,
    /// The checksum of the log through each entry, with the first line that gives it.
    checksums: HashMap<EntryId, Logged<u32>>,
}

impl Contents {
    /// Records the texts and the checksum of `span`, and returns a violation if an earlier line has different ones.
    pub fn record_span(&mut self, line: &SharedEvent, span: &Span, terms: &Terms) -> Option<Violation> {
        for entry in [span.first, span.last] {
            let mismatch = self.record_text(line, entry);
            if mismatch.is_some() {
                return mismatch;
            }
        }

        let checksum = match span.checksum {
            Some(logged_checksum) => Some(logged_checksum),
            None => {
                let prev_checksum = self.checksum_before(span.first, terms)?;
                checksum_after(prev_checksum, span)
            }
        };
        self.record_checksum(line, span.last, checksum)
    }

    /// Records the checksum of the log through `entry`, if it is known. Returns a violation if an earlier line has a
    /// different one.
    pub fn record_checksum(&mut self, line: &SharedEvent, entry: EntryId, checksum: Option<u32>) -> Option<Violation> {
        let checksum = checksum?;
        let earlier = self.checksums.entry(entry).or_insert_with(|| Logged::new(checksum, line));
        if earlier.value == checksum {
            return None;
        }

        let reason = format!(
            "the checksum of the log through {entry} is {checksum:08x} on {}, but {:08x} on {}",
            line.node, earlier.value, earlier.line.node
        );
        Some(contradiction(Property::LogMatching, &earlier.line, line, reason))
    }

    /// Like `record_checksum`, for the text that `line` shows for `entry`.
    fn record_text(&mut self, line: &SharedEvent, entry: EntryId) -> Option<Violation> {
        let earlier_line = self.first_lines.entry(entry).or_insert_with(|| line.clone());
        let earlier_text = text_of(earlier_line, entry)?;
        let text = text_of(line, entry)?;
        if text == earlier_text {
            return None;
        }

        let reason = format!("entry {entry} is {text} on {}, but {earlier_text} on {}", line.node, earlier_line.node);
        Some(contradiction(Property::LogMatching, earlier_line, line, reason))
    }

    /// Returns the checksum of all entries that precede `entry`, if known.
    fn checksum_before(&self, entry: EntryId, terms: &Terms) -> Option<u32> {
        if entry.index == 1 {
            return Some(EMPTY_LOG_CHECKSUM);
        }

        let prev_entry = terms.id_in_log_ending_at(entry, entry.index - 1)?;
        let checksum = self.checksums.get(&prev_entry)?;
        Some(checksum.value)
    }
}

/// Returns the checksum of a log through `span`, given the checksum of the entries before it. Returns `None` if the
/// line shows neither the checksum nor all that is needed to compute it.
pub fn checksum_after(prev_checksum: u32, span: &Span) -> Option<u32> {
    let is_range = span.first != span.last;
    if span.checksum.is_some() || is_range {
        return span.checksum;
    }

    let readmit_text;
    let content = match &span.last_text {
        EntryText::Noop => Content::Noop,
        EntryText::Text(text) => Content::Text(text),
        // The checksum of a key/value write covers the text with its escapes. The first release did not escape some
        // characters, so with one of them the checksum depends on the release.
        EntryText::Formatted(command) if differs_from_legacy_quoting(command) => return None,
        EntryText::Formatted(command) => Content::Formatted(command),
        EntryText::Readmit { disk: Some(_), .. } => {
            readmit_text = span.last_text.to_string();
            Content::Formatted(&readmit_text)
        }
        // The line shows only a part of the text.
        EntryText::Long { .. } | EntryText::LongWrite { .. } | EntryText::Readmit { disk: None, .. } => return None,
    };
    Some(chain(prev_checksum, span.last, content))
}

/// Returns the text that an APPEND or COMMIT line shows for `entry`, which must be the first or last of its span.
fn text_of(line: &Event, entry: EntryId) -> Option<&EntryText> {
    let (EventKind::Append { span, .. } | EventKind::Commit { span }) = &line.kind else { return None };
    let Span { first_text, last_text, .. } = span;

    if entry == span.last { Some(last_text) } else { Some(first_text) }
}
