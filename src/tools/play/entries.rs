//! Finds the Raft entries that hold the strings written by a story. Assertions such as `see COMMIT "SET 5"` need this
//! mapping.
//!
//! The entry ids come from the nodes' log output. The line `APPEND 2@1 "SET 5" from client` shows that this string is
//! in the entry with index 2 and term 1.
//!
//! A line about a range of entries shows only the first and the last id, as in `COMMIT 5@1..8@3`. To tell whether that
//! includes `6@1`, [`EntryTracker`] remembers where each term begins. If the leader of term 3 was elected with a log
//! that ended at `6@1`, then every log that contains `8@3` looks like this:
//!
//! ```text
//! index   5   6 | 7   8
//! term    1   1 | 3   3
//!             ^ the entry before term 3
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{EntryText, Event, EventKind, Source, Span};
use crate::types::{Command, EntryId, Index, NodeId, Term};

/// Tracks the entries that a story's writes have created.
#[derive(Debug, Default)]
pub struct EntryTracker {
    /// The story's writes, in request order.
    writes: Vec<RequestedWrite>,
    /// For each term, the entry that precedes its first entry.
    entry_before_term: BTreeMap<Term, EntryId>,
    /// The last entry of each node's log.
    last_entries: BTreeMap<NodeId, EntryId>,
}

/// A write that the story has sent to a node.
#[derive(Debug)]
struct RequestedWrite {
    node: NodeId,
    /// The strings that an assertion can use to refer to this write. For `put 1 "pets" "cat"`: `pets` and `cat`.
    strings: Vec<Arc<str>>,
    /// The whole write as a log line shows it: `put "pets" "cat"`. A long one is abbreviated.
    text: EntryText,
    /// The id of the entry, or `None` if no log line has shown it.
    id: Option<EntryId>,
}

/// The entries that contain a sought string. [`EntryTracker::query_for`] builds this query.
///
/// It identifies them in two ways. Texts are preferred, because buggy nodes can have different entries with the same
/// id. Ids are needed for a log line that does not show the whole text, such as a line about a range.
#[derive(Debug, Default)]
pub struct EntryQuery<'a> {
    /// The texts of the matching entries, except those that are abbreviated in the log output.
    texts: Vec<&'a EntryText>,
    /// The ids of the matching entries. There are several if the string was appended more than once.
    ids: BTreeSet<EntryId>,
}

impl EntryTracker {
    /// Records that the story has sent `command`, which contains `strings`, to `node`.
    pub fn record_write(&mut self, node: NodeId, command: &Command, strings: Vec<Arc<str>>) {
        self.writes.push(RequestedWrite { node, strings, text: EntryText::of(command), id: None });
    }

    /// Updates the known entries from a logged event.
    pub fn learn(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Append { span, source } => self.learn_append(event, span, source),
            // The node has started, or has installed a leader's snapshot.
            EventKind::Start { last, .. } | EventKind::Installed { last, .. } => {
                self.last_entries.insert(event.node, *last);
            }
            _ => {}
        }
    }

    fn learn_append(&mut self, event: &Event, span: &Span, source: &Source) {
        let previous_last = self.last_entries.insert(event.node, span.last);

        match source {
            // The line reports a new leader's no-op entry, the first entry of its term.
            Source::NewLeader => {
                self.entry_before_term.insert(event.term, previous_last.unwrap_or(EntryId::ZERO));
            }
            // The line shows only the texts of its first and last entry, so writes in between get no id. Long strings
            // can have the same abbreviated text, so assign each id only once, and the last id to the latest write.
            Source::Client => {
                let Span { first, last, first_text, last_text, .. } = span;
                self.assign_id(event.node, last_text, *last);
                if first != last {
                    self.assign_id(event.node, first_text, *first);
                }
            }
            // Entries that register the nodes' disks, and entries replicated from the leader, are not new writes.
            Source::RegisterDisks | Source::Leader(_) => {}
        }
    }

    /// Assigns `id` to the latest write to `node` that has this text and no id yet.
    fn assign_id(&mut self, node: NodeId, text: &EntryText, id: EntryId) {
        for write in self.writes.iter_mut().rev() {
            if write.node == node && write.id.is_none() && write.text == *text {
                write.id = Some(id);
                return;
            }
        }
    }

    /// Returns a query for the entries that contain `string`.
    pub(crate) fn query_for(&self, string: &str) -> EntryQuery<'_> {
        let mut query = EntryQuery::default();
        for write in &self.writes {
            let contains_string = write.strings.iter().any(|written| written.as_ref() == string);
            if !contains_string {
                continue;
            }

            let text = &write.text;
            if shows_whole_command(text) && !query.texts.contains(&text) {
                query.texts.push(text);
            }
            if let Some(id) = write.id {
                query.ids.insert(id);
            }
        }
        query
    }

    /// Returns whether `event` is about any of the entries in `query`.
    pub(crate) fn event_matches(&self, event: &Event, query: &EntryQuery) -> bool {
        match whole_text_of_single_entry(event) {
            Some(text) => query.texts.contains(&text),
            None => query.ids.iter().any(|id| self.is_about(event, *id)),
        }
    }

    /// Returns whether the range of entries that `event` reports includes the entry `id`.
    pub fn is_about(&self, event: &Event, id: EntryId) -> bool {
        let (first_index, last) = match &event.kind {
            EventKind::Append { span, .. } | EventKind::Commit { span } => (span.first.index, span.last),
            EventKind::Replicated { first, last, .. } | EventKind::Truncate { first, last, .. } => (first.index, *last),
            // A snapshot covers the log from its beginning.
            EventKind::Compacted { last, .. } | EventKind::Installed { last, .. } => (1, *last),
            _ => return false,
        };

        let covers_index = (first_index..=last.index).contains(&id.index);
        covers_index && self.term_at(id.index, last) == id.term
    }

    /// Returns the term of the entry at `index` in any log that contains the later entry `last`.
    fn term_at(&self, index: Index, last: EntryId) -> Term {
        // Walk back through the terms of that log, until one starts at or before `index`. In the example at the top of
        // this file, index 7 comes after the entry before term 3, so it is in term 3. Index 6 leads on to term 1.
        let mut term = last.term;
        while let Some(entry_before) = self.entry_before_term.get(&term) {
            let term_contains_index = entry_before.index < index;
            // A story can plant a bug in the nodes, so do not assume that the terms in a log increase.
            let is_out_of_order = entry_before.term >= term;
            if term_contains_index || is_out_of_order {
                break;
            }
            term = entry_before.term;
        }
        term
    }
}

/// If `event` appends or commits a single entry, and shows the client's whole command, returns that text.
fn whole_text_of_single_entry(event: &Event) -> Option<&EntryText> {
    let span = match &event.kind {
        EventKind::Append { span, .. } | EventKind::Commit { span } => span,
        _ => return None,
    };

    let Span { first, last, last_text, .. } = span;
    if first == last && shows_whole_command(last_text) { Some(last_text) } else { None }
}

/// Returns true for a command that is shown in full. The remaining cases are a no-op, and a long command that is
/// abbreviated.
fn shows_whole_command(text: &EntryText) -> bool {
    matches!(text, EntryText::Text(_) | EntryText::Formatted(_) | EntryText::Readmit { .. })
}
