//! Remembers the text of uncommitted log entries for `client watch`. When a node truncates its log, it prints only the
//! IDs of the removed entries. `watch` looks up their text here, so that it can show what was removed.

use std::collections::{BTreeMap, VecDeque};

use raft_lab::event::{EntryText, Event, EventKind, Span};
use raft_lab::types::{EntryId, NodeId};

/// The maximum number of APPEND events that are tracked per node.
const MAX_SPANS_PER_NODE: usize = 1000;

/// For each node, the entries that it has appended but not committed, oldest first. Each [`Span`] is the range of
/// entries from one APPEND event.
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

    /// Returns the range from `first` to `last`, including the text of both entries. Returns `None` if either text is
    /// unknown.
    pub fn span_with_text(&self, first: EntryId, last: EntryId) -> Option<Span> {
        Some(Span { first, last, opening: self.find_text(first)?, closing: self.find_text(last)?, sum: None })
    }

    /// Returns the text of the entry. A [`Span`] stores only the text of its first entry (`opening`) and its last entry
    /// (`closing`). The spans of all nodes are searched, because an ID denotes the same entry on every node.
    fn find_text(&self, id: EntryId) -> Option<EntryText> {
        self.0.values().flatten().find_map(|span| match id {
            _ if id == span.first => Some(span.opening.clone()),
            _ if id == span.last => Some(span.closing.clone()),
            _ => None,
        })
    }
}
