//! Remembers the text of uncommitted log entries for `client watch`. When a node truncates its log, it prints only the
//! IDs of the removed entries. `watch` looks up their text here, so that it can show what was removed.
//!
//! A [`Span`] is the range of entries that one log line shows, like `2@1..4@1 3 entries "a" … "c"`. It has the IDs of
//! its `first` and `last` entry, and only the texts of these two, `first_text` and `last_text`.

use std::collections::{BTreeMap, VecDeque};

use raft_lab::event::{EntryText, Event, EventKind, Span};
use raft_lab::types::{EntryId, NodeId};

/// The maximum number of APPEND events that are tracked per node. It bounds the memory while a node cannot commit.
const MAX_SPANS_PER_NODE: usize = 1000;

#[derive(Default)]
pub struct UncommittedEntries {
    /// The entries that each node has appended but not committed, oldest first, with one span per APPEND event.
    spans_by_node: BTreeMap<NodeId, VecDeque<Span>>,
}

impl UncommittedEntries {
    pub fn observe(&mut self, event: &Event) {
        let spans = self.spans_by_node.entry(event.node).or_default();

        match &event.kind {
            EventKind::Append { span, .. } if spans.len() < MAX_SPANS_PER_NODE => spans.push_back(span.clone()),
            EventKind::Commit { span: committed } => spans.retain(|span| span.last.index > committed.last.index),
            // The node has installed a snapshot, which contains only committed entries.
            EventKind::Installed { last: snapshot_end, .. } => {
                spans.retain(|span| span.last.index > snapshot_end.index)
            }
            _ => {}
        }
    }

    /// Returns the range from `first` to `last`, including the text of both entries. Returns `None` if either text is
    /// unknown.
    pub fn span_with_text(&self, first: EntryId, last: EntryId) -> Option<Span> {
        let first_text = self.find_text(first)?;
        let last_text = self.find_text(last)?;
        Some(Span { first, last, first_text, last_text, checksum: None })
    }

    /// Searches the spans of all nodes, because an ID denotes the same entry on every node.
    fn find_text(&self, id: EntryId) -> Option<EntryText> {
        for span in self.spans_by_node.values().flatten() {
            if id == span.first {
                return Some(span.first_text.clone());
            }
            if id == span.last {
                return Some(span.last_text.clone());
            }
        }
        None
    }
}
