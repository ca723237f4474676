//! Finds the entries that have a story's strings, from the lines that its nodes print.
//!
//! A line can cover many entries and names only the first and the last. Which entries lie between them follows from the
//! terms: all entries of a term come from its leader, and stand after the last one that it had when it was elected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{EntryText, Event, Fact, Source, Span};
use crate::types::{Command, EntryId, Index, NodeId, Term};

#[derive(Debug, Default)]
pub struct Entries {
    asked: Vec<Asked>,
    /// The entry before the first one of each term.
    before: BTreeMap<Term, EntryId>,
    /// The last entry of each node's log.
    last: BTreeMap<NodeId, EntryId>,
}

/// What the story has asked a node to write.
#[derive(Debug)]
struct Asked {
    node: NodeId,
    strings: Vec<Arc<str>>,
    /// How a log line shows the entry.
    text: EntryText,
    /// The id of its entry. `None`: the node has not appended it.
    place: Option<EntryId>,
}

/// A string that a claim looks for.
#[derive(Debug, Default)]
pub struct Sought<'a> {
    /// How log lines show the entries that have the string, if they show them in full.
    texts: Vec<&'a EntryText>,
    /// The entries that have it: more than one if the string was appended more than once.
    places: BTreeSet<EntryId>,
}

impl Entries {
    /// The story asks a node to write this command, which has these strings.
    pub fn ask(&mut self, node: NodeId, command: &Command, strings: Vec<Arc<str>>) {
        self.asked.push(Asked { node, strings, text: EntryText::of(command), place: None });
    }

    pub fn learn(&mut self, event: &Event) {
        match &event.fact {
            Fact::Append { span, source } => {
                let last = self.last.insert(event.node, span.last).unwrap_or(EntryId::ZERO);
                match source {
                    Source::OpensTerm => _ = self.before.insert(event.term, last),
                    Source::Client => {
                        self.place(event.node, &span.opening, span.first);
                        self.place(event.node, &span.closing, span.last);
                    }
                    Source::NamesDisks | Source::Leader(_) => {}
                }
            }
            Fact::Start { last, .. } | Fact::Installed { last, .. } => _ = self.last.insert(event.node, *last),
            _ => {}
        }
    }

    fn place(&mut self, node: NodeId, text: &EntryText, id: EntryId) {
        let is_it = |asked: &&mut Asked| asked.node == node && asked.place.is_none() && asked.text == *text;
        if let Some(asked) = self.asked.iter_mut().rev().find(is_it) {
            asked.place = Some(id);
        }
    }

    pub fn seek(&self, string: &str) -> Sought<'_> {
        let mut sought = Sought::default();
        for asked in self.asked.iter().filter(|asked| asked.strings.iter().any(|one| **one == *string)) {
            let is_whole = matches!(asked.text, EntryText::Text(_) | EntryText::Words(_));
            if is_whole && !sought.texts.contains(&&asked.text) {
                sought.texts.push(&asked.text);
            }
            sought.places.extend(asked.place);
        }
        sought
    }

    /// Does this line say something about an entry with the string?
    pub fn has(&self, event: &Event, sought: &Sought) -> bool {
        if let Fact::Append { span, .. } | Fact::Commit { span } = &event.fact
            && let Span { first, last, closing: text @ (EntryText::Text(_) | EntryText::Words(_)), .. } = span
            && first == last
        {
            // The text decides, not the id: nodes with a bug can have different entries with the same id.
            return sought.texts.contains(&text);
        }
        sought.places.iter().any(|id| self.is_about(event, *id))
    }

    /// Does this line say something about the entry?
    pub fn is_about(&self, event: &Event, id: EntryId) -> bool {
        let (first, last) = match &event.fact {
            Fact::Append { span, .. } | Fact::Commit { span } => (span.first.index, span.last),
            Fact::Replicated { first, last, .. } | Fact::Truncate { first, last, .. } => (first.index, *last),
            Fact::Compacted { last, .. } | Fact::Installed { last, .. } => (1, *last),
            _ => return false,
        };
        (first..=last.index).contains(&id.index) && self.at(id.index, last) == id
    }

    /// The entry at this index in each log that has `last`.
    fn at(&self, index: Index, last: EntryId) -> EntryId {
        let mut term = last.term;
        while let Some(before) = self.before.get(&term).filter(|before| before.index >= index) {
            term = before.term;
        }
        EntryId { index, term }
    }
}
