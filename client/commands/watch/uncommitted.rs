//! Tracks the strings of uncommitted entries, so that a TRUNCATE row can show them. The log line only has entry IDs.

use std::collections::{BTreeMap, VecDeque};

use raft_lab::event::{EntryText, Event, EventKind, Span};
use raft_lab::types::{EntryId, NodeId};

/// The maximum number of APPEND events that are tracked per node.
const MAX_SPANS_PER_NODE: usize = 1000;

/// For each node, the entries that it has appended and not committed, oldest first.
#[derive(Default)]
pub struct UncommittedEntries(BTreeMap<NodeId, VecDeque<Span>>);

impl UncommittedEntries {
    pub fn observe(&mut self, event: &Event) {
        let spans = self.0.entry(event.node).or_default();
        match &event.fact {
            EventKind::Append { span, .. } if spans.len() < MAX_SPANS_PER_NODE => spans.push_back(span.clone()),
            EventKind::Commit { span: Span { last, .. } } | EventKind::Installed { last, .. } => {
                spans.retain(|span| span.last.index > last.index);
            }
            _ => {}
        }
    }

    /// Returns the range from `first` to `last` with the strings of these two entries, if APPEND lines have shown both.
    pub fn span(&self, first: EntryId, last: EntryId) -> Option<Span> {
        Some(Span { first, last, opening: self.find_text(first)?, closing: self.find_text(last)?, sum: None })
    }

    /// An entry ID identifies the same entry on every node, so this searches the entries of all nodes.
    fn find_text(&self, id: EntryId) -> Option<EntryText> {
        self.0.values().flatten().find_map(|span| match id {
            _ if id == span.first => Some(span.opening.clone()),
            _ if id == span.last => Some(span.closing.clone()),
            _ => None,
        })
    }
}
