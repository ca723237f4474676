//! Collects what the log output of all nodes reveals about each term, and checks it for consistency.
//!
//! One table serves the whole cluster, because of Log Matching (§5.3): a term's entries are contiguous, and start at
//! the same index and after the same entry in every log. A log's last entry ID therefore determines its contents, and a
//! term's committed entries form a range.
//!
//! A `Span` is the range of entries that a line shows, and its `sum` is the
//! checksum of the log up to its last entry.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::property::{Property, SharedEvent, Violation};
use crate::event::{EntryText, Event, EventKind, Span};
use crate::types::sum::{Content, chain};
use crate::types::{EntryId, Index, NodeId, Term};

/// The maximum number of terms that [`Terms::id_at`] walks back through. Almost any line can start a walk, so without a
/// limit the time would be quadratic. Only an entry that is followed by this many terms in one log is out of reach.
const MAX_TERMS_WALKED: usize = 100;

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
    /// For each term, the highest entry that any node reported as committed while it was in that term. Terms that do
    /// not raise the commit index are omitted, so the indexes strictly increase.
    max_commits: BTreeMap<Term, (EntryId, SharedEvent)>,
    /// The first line that shows each entry's text.
    texts: HashMap<EntryId, SharedEvent>,
    /// The checksum of the log up to each entry, and the first line that shows it.
    checksums: HashMap<EntryId, (u32, SharedEvent)>,
}

impl Terms {
    /// Records `leader` as the leader of the line's term, and checks that the term has no other leader.
    pub fn record_leader(&mut self, line: &SharedEvent, leader: NodeId) -> Option<Violation> {
        let (known_leader, earlier) = self.leaders.entry(line.term).or_insert_with(|| (leader, line.clone()));
        let reason = format!("{known_leader} and {leader} are both leaders of term {}", line.term);
        (*known_leader != leader).then(|| contradiction(earlier, Property::ElectionSafety, line, reason))
    }

    /// Returns the first line that shows `node` as the leader of `term`, if any.
    pub fn leader(&self, term: Term, node: NodeId) -> Option<&SharedEvent> {
        self.leaders.get(&term).filter(|(leader, _)| *leader == node).map(|(_, line)| line)
    }

    /// Records that `first` is the first entry of its term and directly follows `prev`. Checks that the term does
    /// not decrease, and that all logs agree.
    pub fn record_term_start(&mut self, line: &SharedEvent, first: EntryId, prev: EntryId) -> Option<Violation> {
        if first.term < prev.term {
            let why = format!("{first} comes after {prev}, but the terms in a log never decrease");
            return Some(Violation { property: Property::LogMatching, earlier: None, event: line.clone(), why });
        }
        let new_start = || TermStart { first: first.index, prev, line: line.clone() };
        let start = self.starts.entry(first.term).or_insert_with(new_start);
        if (start.first, start.prev) != (first.index, prev) {
            let known_first = EntryId::new(start.first, first.term);
            let reason = format!(
                "term {} starts with {first} after {prev} in one log, but with {known_first} after {} in another",
                first.term, start.prev
            );
            return Some(contradiction(&start.line, Property::LogMatching, line, reason));
        }
        self.check_leader_completeness(first.term).filter(|_| Arc::ptr_eq(&self.starts[&first.term].line, line))
    }

    /// Returns the ID of the entry at `index` in the log ending with `end`, if known.
    pub fn id_at(&self, end: EntryId, index: Index) -> Option<EntryId> {
        let mut id = end;
        for _ in 0..MAX_TERMS_WALKED {
            if id.index <= index {
                break;
            }
            let start = self.starts.get(&id.term)?;
            id = if index < start.first { start.prev } else { EntryId::new(index, id.term) };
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
            self.max_commits.range(..=line.term).next_back().is_none_or(|(_, (highest, _))| highest.index < id.index);
        if is_higher {
            self.max_commits.insert(line.term, (id, line.clone()));
            // Remove the later terms whose highest committed index does not exceed this one.
            while let Some((term, (highest, _))) = self.max_commits.range(line.term + 1..).next()
                && highest.index <= id.index
            {
                let term = *term;
                self.max_commits.remove(&term);
            }
        }
        let bound = || (id.index, line.clone());
        let range = self.committed.entry(id.term).or_insert_with(|| CommittedRange { first: bound(), last: bound() });
        if id.index < range.first.0 {
            range.first = bound();
        }
        if id.index > range.last.0 {
            range.last = bound();
        }
        // Terms never decrease along a log, so committed entries of earlier terms must precede this one, and those of
        // later terms must follow it.
        let prev_bound = self.committed.range(..id.term).next_back().map(|(term, range)| (*term, &range.last));
        let next_bound = self.committed.range(id.term + 1..).next().map(|(term, range)| (*term, &range.first));
        let prev_bound = prev_bound.filter(|(_, (index, _))| *index >= id.index);
        let (term, (index, earlier)) = prev_bound.or(next_bound.filter(|(_, (index, _))| *index <= id.index))?;
        let other_id = EntryId::new(*index, term);
        let reason = format!("{} committed {id}, but {} committed {other_id}", line.node, earlier.node);
        Some(contradiction(earlier, Property::StateMachineSafety, line, reason))
    }

    /// Checks that the leader of `term` had all entries committed in earlier terms (§5.4). At its election, its log
    /// ended just before the term's first entry.
    fn check_leader_completeness(&self, term: Term) -> Option<Violation> {
        let start = self.starts.get(&term)?;
        let (_, (id, commit_line)) = self.max_commits.range(..term).next_back()?;
        let reason =
            format!("the leader of term {term} lacks the committed entry {id}: its log ended at {}", start.prev);
        let is_missing = self.log_contains(start.prev, *id) == Some(false);
        is_missing.then(|| contradiction(commit_line, Property::LeaderCompleteness, &start.line, reason))
    }

    /// Records the texts and checksum of `span`, and checks that they match earlier lines about the same entries. A
    /// text mismatch is reported as a violation of `property`.
    pub fn record_span(&mut self, line: &SharedEvent, span: &Span, property: Property) -> Option<Violation> {
        for id in [span.first, span.last] {
            let earlier = self.texts.entry(id).or_insert_with(|| line.clone());
            let (text, earlier_text) = (entry_text(line, id), entry_text(earlier, id));
            if text != earlier_text {
                let display = |text: Option<&EntryText>| text.map(EntryText::to_string).unwrap_or_default();
                let (text, earlier_text) = (display(text), display(earlier_text));
                let reason = format!("entry {id} is {text} on {}, but {earlier_text} on {}", line.node, earlier.node);
                return Some(contradiction(earlier, property, line, reason));
            }
        }
        let checksum = span.sum.or_else(|| self.compute_checksum(span));
        checksum.and_then(|checksum| self.record_checksum(line, span.last, checksum))
    }

    /// Computes the checksum of the log up to the span's last entry. Returns `None` unless the line shows that entry in
    /// full and the preceding checksum is known.
    fn compute_checksum(&self, Span { first, last, closing: last_text, .. }: &Span) -> Option<u32> {
        let prev_checksum = match first.index {
            1 => 0,
            _ => self.checksums.get(&self.id_at(*first, first.index - 1)?)?.0,
        };
        match last_text {
            EntryText::Noop => Some(chain(prev_checksum, *last, Content::Noop)),
            EntryText::Text(text) => Some(chain(prev_checksum, *last, Content::Text(text))),
            // `Words` is any other command, such as a key/value write. Its checksum covers the escaped text. If that
            // has a Unicode escape, the checksum depends on the writer's version: the first release escaped fewer
            // characters.
            EntryText::Words(command) if command.contains("\\u{") => None,
            EntryText::Words(command) => Some(chain(prev_checksum, *last, Content::Words(command))),
            EntryText::Long { .. } | EntryText::LongWrite { .. } => None,
        }
    }

    /// Records the checksum of the log up to entry `id`, and checks that it matches earlier lines.
    pub fn record_checksum(&mut self, line: &SharedEvent, id: EntryId, checksum: u32) -> Option<Violation> {
        let (expected, earlier) = self.checksums.entry(id).or_insert_with(|| (checksum, line.clone()));
        let reason = format!(
            "the checksum of the log through {id} is {checksum:08x} on {}, but {expected:08x} on {}",
            line.node, earlier.node
        );
        (*expected != checksum).then(|| contradiction(earlier, Property::LogMatching, line, reason))
    }

    /// Rechecks Leader Completeness after the last line, since a commit may be observed after a later election.
    pub fn finish(&self) -> impl Iterator<Item = Violation> {
        self.starts.keys().filter_map(|term| self.check_leader_completeness(*term))
    }
}

/// Returns the text that `line` shows for `id`, which must be the first or last entry of the line's span.
fn entry_text(line: &Event, id: EntryId) -> Option<&EntryText> {
    // `opening` and `closing` are the texts of the span's first and last entry.
    match &line.fact {
        EventKind::Append { span, .. } | EventKind::Commit { span } if span.last == id => Some(&span.closing),
        EventKind::Append { span, .. } | EventKind::Commit { span } => Some(&span.opening),
        _ => None,
    }
}

/// Creates a violation in which `line` contradicts `earlier`.
pub fn contradiction(earlier: &SharedEvent, property: Property, line: &SharedEvent, reason: String) -> Violation {
    Violation { property, earlier: Some(earlier.clone()), event: line.clone(), why: reason }
}
