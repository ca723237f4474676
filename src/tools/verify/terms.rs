//! Collects what the log output of all nodes reveals about each term, and checks it for consistency.
//!
//! One table serves the whole cluster, because of Log Matching (§5.3): a term's entries are contiguous, and start at
//! the same index and after the same entry in every log. A log's last entry ID therefore determines its contents, and a
//! term's committed entries form a range.
//!
//! A `Fact` is the payload of a log line. A `Span` is the range of entries that a line shows: `opening` and `closing`
//! are the texts of its first and last entry, and `sum` is the checksum of the log up to its last entry.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::property::{Property, SharedEvent, Violation};
use crate::event::{EntryText, Event, Fact, Span};
use crate::types::sum::{Content, chain};
use crate::types::{EntryId, Index, NodeId, Term};

/// The index of a term's first entry and the entry before it, which are the same in every log.
#[derive(Debug)]
struct TermStart {
    first: Index,
    prev: EntryId,
    line: SharedEvent,
}

/// The first and last entries of a term that were logged as committed.
#[derive(Debug)]
struct CommittedRange {
    first: (Index, SharedEvent),
    last: (Index, SharedEvent),
}

/// Per-term tables. Lines may arrive in any order: a contradiction is reported on whichever line arrives second.
#[derive(Debug, Default)]
pub struct Terms {
    leaders: BTreeMap<Term, (NodeId, SharedEvent)>,
    starts: BTreeMap<Term, TermStart>,
    committed: BTreeMap<Term, CommittedRange>,
    /// For each term, the highest entry that any node reported as committed while it was in that term. A term is kept
    /// only if its entry has a higher index than those of all earlier terms.
    max_commits: BTreeMap<Term, (EntryId, SharedEvent)>,
    /// The first line that shows each entry's text.
    texts: HashMap<EntryId, SharedEvent>,
    /// The checksum of the log up to each entry, and the first line that shows it.
    checksums: HashMap<EntryId, (u32, SharedEvent)>,
}

impl Terms {
    /// Records `leader` as the leader of the line's term, and checks that the term has no other leader.
    pub fn record_leader(&mut self, line: &SharedEvent, leader: NodeId) -> Option<Violation> {
        let (known, earlier) = self.leaders.entry(line.term).or_insert_with(|| (leader, line.clone()));
        let why = format!("{known} leads t{}, and so does {leader}", line.term);
        (*known != leader).then(|| contradiction(earlier, Property::ElectionSafety, line, why))
    }

    /// Returns the first line that shows `node` as the leader of `term`, if any.
    pub fn leader(&self, term: Term, node: NodeId) -> Option<&SharedEvent> {
        self.leaders.get(&term).filter(|(leader, _)| *leader == node).map(|(_, line)| line)
    }

    /// Records that `first` is the first entry of its term and directly follows `prev`. Checks that all logs agree.
    pub fn record_start(&mut self, line: &SharedEvent, first: EntryId, prev: EntryId) -> Option<Violation> {
        let new = || TermStart { first: first.index, prev, line: line.clone() };
        let known = self.starts.entry(first.term).or_insert_with(new);
        if (known.first, known.prev) != (first.index, prev) {
            let earlier = EntryId::new(known.first, first.term);
            let why = format!(
                "{first} comes after {prev}, but the first entry of t{}, {earlier}, after {}",
                first.term, known.prev
            );
            return Some(contradiction(&known.line, Property::LogMatching, line, why));
        }
        self.check_leader_completeness(first.term).filter(|_| Arc::ptr_eq(&self.starts[&first.term].line, line))
    }

    /// Returns the ID of the entry at `index` in the log ending with `end`, if known.
    pub fn id_at(&self, end: EntryId, index: Index) -> Option<EntryId> {
        let mut id = end;
        while index < id.index {
            match self.starts.get(&id.term) {
                Some(term) if index < term.first => id = term.prev,
                Some(_) => id.index = index,
                None => return None,
            }
        }
        (id.index == index).then_some(id)
    }

    /// Returns whether the log ending with `end` contains `id`, or `None` if unknown.
    pub fn log_contains(&self, end: EntryId, id: EntryId) -> Option<bool> {
        if end.index < id.index { Some(false) } else { self.id_at(end, id.index).map(|found| found == id) }
    }

    /// Records that entry `id` is committed, and checks it against the committed entries of other terms.
    pub fn record_commit(&mut self, line: &SharedEvent, id: EntryId) -> Option<Violation> {
        let is_higher =
            self.max_commits.range(..=line.term).next_back().is_none_or(|(_, (known, _))| known.index < id.index);
        if is_higher {
            self.max_commits.insert(line.term, (id, line.clone()));
            // Remove the later terms whose highest committed index does not exceed this one.
            while let Some((term, (known, _))) = self.max_commits.range(line.term + 1..).next()
                && known.index <= id.index
            {
                let term = *term;
                self.max_commits.remove(&term);
            }
        }
        let bound = || (id.index, line.clone());
        let known = self.committed.entry(id.term).or_insert_with(|| CommittedRange { first: bound(), last: bound() });
        if id.index < known.first.0 {
            known.first = bound();
        }
        if id.index > known.last.0 {
            known.last = bound();
        }
        // Terms never decrease along a log, so committed entries of earlier terms must precede this one, and those of
        // later terms must follow it.
        let before = self.committed.range(..id.term).next_back().map(|(term, known)| (*term, &known.last));
        let after = self.committed.range(id.term + 1..).next().map(|(term, known)| (*term, &known.first));
        let before = before.filter(|(_, (index, _))| *index >= id.index);
        let (term, (index, earlier)) = before.or(after.filter(|(_, (index, _))| *index <= id.index))?;
        let other = EntryId::new(*index, term);
        let why = format!("{id} is committed by {}, and {other} by {}", line.node, earlier.node);
        Some(contradiction(earlier, Property::StateMachineSafety, line, why))
    }

    /// Checks that the leader of `term` had all entries committed in earlier terms (§5.4). At its election, its log
    /// ended just before the term's first entry.
    fn check_leader_completeness(&self, term: Term) -> Option<Violation> {
        let start = self.starts.get(&term)?;
        let (_, (id, committed)) = self.max_commits.range(..term).next_back()?;
        let why =
            format!("{id} is committed, but not in the log of the leader of t{term}, which ended at {}", start.prev);
        let is_missing = self.log_contains(start.prev, *id) == Some(false);
        is_missing.then(|| contradiction(committed, Property::LeaderCompleteness, &start.line, why))
    }

    /// Records the texts and checksum of `span`, and checks that they match earlier lines about the same entries. A
    /// text mismatch is reported as a violation of `property`.
    pub fn record_span(&mut self, line: &SharedEvent, span: &Span, property: Property) -> Option<Violation> {
        for id in [span.first, span.last] {
            let known = self.texts.entry(id).or_insert_with(|| line.clone());
            let (text, before) = (text(line, id), text(known, id));
            if text != before {
                let shown = |text: Option<&EntryText>| text.map(EntryText::to_string).unwrap_or_default();
                let (text, before) = (shown(text), shown(before));
                let why = format!("{} shows {id} as {text}, and {} as {before}", line.node, known.node);
                return Some(contradiction(known, property, line, why));
            }
        }
        let sum = span.sum.or_else(|| self.compute_checksum(span));
        sum.and_then(|sum| self.record_checksum(line, span.last, sum))
    }

    /// Computes the checksum of the log up to the span's last entry. Returns `None` unless the line shows that entry in
    /// full and the preceding checksum is known.
    fn compute_checksum(&self, Span { first, last, closing, .. }: &Span) -> Option<u32> {
        let before = match first.index {
            1 => 0,
            _ => self.checksums.get(&self.id_at(*first, first.index - 1)?)?.0,
        };
        match closing {
            EntryText::Noop => Some(chain(before, *last, Content::Noop)),
            EntryText::Text(text) => Some(chain(before, *last, Content::Text(text))),
            // `Words` is the text of any other command, such as a key/value write. If it contains a Unicode escape, the
            // checksum is unknown: the first release may have computed it over different characters.
            EntryText::Words(words) if words.contains("\\u{") => None,
            EntryText::Words(words) => Some(chain(before, *last, Content::Words(words))),
            EntryText::Long { .. } | EntryText::LongWrite { .. } => None,
        }
    }

    /// Records the checksum of the log up to entry `id`, and checks that it matches earlier lines.
    pub fn record_checksum(&mut self, line: &SharedEvent, id: EntryId, sum: u32) -> Option<Violation> {
        let (known, earlier) = self.checksums.entry(id).or_insert_with(|| (sum, line.clone()));
        let why = format!(
            "{} has the checksum {sum:08x} of the log through {id}, and {} {known:08x}",
            line.node, earlier.node
        );
        (*known != sum).then(|| contradiction(earlier, Property::LogMatching, line, why))
    }

    /// Rechecks Leader Completeness after the last line, since a commit may be observed after a later election.
    pub fn finish(&self) -> impl Iterator<Item = Violation> {
        self.starts.keys().filter_map(|term| self.check_leader_completeness(*term))
    }
}

/// Returns the text that `line` shows for `id`, which must be the first or last entry of the line's span.
fn text(line: &Event, id: EntryId) -> Option<&EntryText> {
    match &line.fact {
        Fact::Append { span, .. } | Fact::Commit { span } if span.last == id => Some(&span.closing),
        Fact::Append { span, .. } | Fact::Commit { span } => Some(&span.opening),
        _ => None,
    }
}

/// Creates a violation in which `line` contradicts `earlier`.
pub fn contradiction(earlier: &SharedEvent, property: Property, line: &SharedEvent, why: String) -> Violation {
    Violation { property, earlier: Some(earlier.clone()), event: line.clone(), why }
}
