//! Finds the Raft entries that hold the strings written by a *story*, a script that drives a cluster. Assertions such
//! as `see COMMIT "SET 5"` need this mapping.
//!
//! The entry ids come from the nodes' log output. A [`Span`] is a range of entries in a log line. A line shows only the
//! first and the last entry of a range. The ids in between can be derived from the terms: all entries of a term come
//! from its leader, and they follow the last entry that the leader had when elected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{EntryText, Event, EventKind, Source, Span};
use crate::types::{Command, EntryId, Index, NodeId, Term};

/// Tracks the entries that a story's writes have created.
#[derive(Debug, Default)]
pub struct Entries {
    /// The story's writes, in request order.
    writes: Vec<RequestedWrite>,
    /// For each term, the entry that precedes its first entry.
    before_term: BTreeMap<Term, EntryId>,
    /// The last entry of each node's log.
    last_entries: BTreeMap<NodeId, EntryId>,
}

/// A write that the story has sent to a node.
#[derive(Debug)]
struct RequestedWrite {
    node: NodeId,
    strings: Vec<Arc<str>>,
    /// The entry as a log line shows it.
    text: EntryText,
    /// The id of the entry, or `None` if the node has not appended it.
    id: Option<EntryId>,
}

/// A query for the entries that contain a given string. [`Entries::query_for`] builds it.
#[derive(Debug, Default)]
pub struct Sought<'a> {
    /// The texts of the matching entries, except those that are abbreviated in the log output.
    texts: Vec<&'a EntryText>,
    /// The ids of the matching entries. There are several if the string was appended more than once.
    ids: BTreeSet<EntryId>,
}

impl Entries {
    /// Records that the story has sent `command`, which contains `strings`, to `node`.
    pub fn record_write(&mut self, node: NodeId, command: &Command, strings: Vec<Arc<str>>) {
        self.writes.push(RequestedWrite { node, strings, text: EntryText::of(command), id: None });
    }

    /// Updates the known entries from a logged event.
    pub fn learn(&mut self, event: &Event) {
        match &event.fact {
            EventKind::Append { span, source } => {
                let last = self.last_entries.insert(event.node, span.last).unwrap_or(EntryId::ZERO);
                match source {
                    // The line reports a new leader's no-op entry, the first entry of its term.
                    Source::OpensTerm => _ = self.before_term.insert(event.term, last),
                    Source::Client => {
                        // `opening` and `closing` are the texts of the first and the last entry.
                        self.assign_id(event.node, &span.opening, span.first);
                        self.assign_id(event.node, &span.closing, span.last);
                    }
                    // Disk registrations and entries replicated from the leader are not new writes.
                    Source::NamesDisks | Source::Leader(_) => {}
                }
            }
            EventKind::Start { last, .. } | EventKind::Installed { last, .. } => {
                _ = self.last_entries.insert(event.node, *last)
            }
            _ => {}
        }
    }

    /// Assigns `id` to the latest write to `node` that has this text and no id yet.
    fn assign_id(&mut self, node: NodeId, text: &EntryText, id: EntryId) {
        let is_match = |write: &&mut RequestedWrite| write.node == node && write.id.is_none() && write.text == *text;
        if let Some(write) = self.writes.iter_mut().rev().find(is_match) {
            write.id = Some(id);
        }
    }

    /// Returns a query for the entries that contain `string`.
    pub fn query_for(&self, string: &str) -> Sought<'_> {
        let mut query = Sought::default();
        for write in self.writes.iter().filter(|write| write.strings.iter().any(|other| **other == *string)) {
            // `Text` is an appended string, and `Words` is another command, such as a put.
            let is_unabridged = matches!(write.text, EntryText::Text(_) | EntryText::Words(_));
            if is_unabridged && !query.texts.contains(&&write.text) {
                query.texts.push(&write.text);
            }
            query.ids.extend(write.id);
        }
        query
    }

    /// Returns whether `event` covers one of the entries in `query`.
    pub fn event_matches(&self, event: &Event, query: &Sought) -> bool {
        if let EventKind::Append { span, .. } | EventKind::Commit { span } = &event.fact
            && let Span { first, last, closing: text @ (EntryText::Text(_) | EntryText::Words(_)), .. } = span
            && first == last
        {
            // Compare texts, not ids: buggy nodes can have different entries with the same id.
            return query.texts.contains(&text);
        }
        query.ids.iter().any(|id| self.is_about(event, *id))
    }

    /// Returns whether `event` covers the entry `id`.
    pub fn is_about(&self, event: &Event, id: EntryId) -> bool {
        let (first, last) = match &event.fact {
            EventKind::Append { span, .. } | EventKind::Commit { span } => (span.first.index, span.last),
            EventKind::Replicated { first, last, .. } | EventKind::Truncate { first, last, .. } => (first.index, *last),
            EventKind::Compacted { last, .. } | EventKind::Installed { last, .. } => (1, *last),
            _ => return false,
        };
        (first..=last.index).contains(&id.index) && self.id_at(id.index, last) == id
    }

    /// Returns the id of the entry at `index` in any log that contains `last`.
    fn id_at(&self, index: Index, last: EntryId) -> EntryId {
        let mut term = last.term;
        // A story can plant a bug in the nodes, so do not assume that the terms in a log increase.
        while let Some(before) =
            self.before_term.get(&term).filter(|before| before.index >= index && before.term < term)
        {
            term = before.term;
        }
        EntryId { index, term }
    }
}
