//! Tracks the strings of uncommitted entries, so that a TRUNCATE row can show them. The log line only has entry IDs.

use std::collections::{BTreeMap, VecDeque};

use raft_lab::event::{EntryText, Event, Fact, Span};
use raft_lab::types::{EntryId, NodeId};

/// The most APPEND lines of a node that are remembered.
const MAX_SPANS: usize = 1000;

/// For each node, the entries that it has appended and not committed, oldest first.
#[derive(Default)]
pub struct UncommittedEntries(BTreeMap<NodeId, VecDeque<Span>>);

impl UncommittedEntries {
    pub fn observe(&mut self, event: &Event) {
        let spans = self.0.entry(event.node).or_default();
        match &event.fact {
            Fact::Append { span, .. } if spans.len() < MAX_SPANS => spans.push_back(span.clone()),
            Fact::Commit { span: Span { last, .. } } | Fact::Installed { last, .. } => {
                spans.retain(|span| span.last.index > last.index);
            }
            _ => {}
        }
    }

    /// The entries from `first` to `last` with their strings, if APPEND lines have shown both ends.
    pub fn span(&self, first: EntryId, last: EntryId) -> Option<Span> {
        Some(Span { first, last, opening: self.text(first)?, closing: self.text(last)?, sum: None })
    }

    /// An id is the same entry at all nodes, so the line of any node will do.
    fn text(&self, id: EntryId) -> Option<EntryText> {
        self.0.values().flatten().find_map(|span| match id {
            _ if id == span.first => Some(span.opening.clone()),
            _ if id == span.last => Some(span.closing.clone()),
            _ => None,
        })
    }
}
