//! What the lines of all nodes say of each term. One table for a cluster is enough, since logs are alike (§5.3): the
//! entries of a term stand in a row, and begin in every log at the same index, after the same entry. So the last id of
//! a log says what is in it, and what is committed of a term is a range.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::property::{KnownLine, Property, Violation};
use crate::event::{EntryText, Event, Fact, Span};
use crate::types::sum::{Content, chain};
use crate::types::{EntryId, Index, NodeId, Term};

/// Where the entries of a term begin in every log, and after which entry.
#[derive(Debug)]
struct Beginning {
    first: Index,
    after: EntryId,
    line: KnownLine,
}

/// The first and the last entry of a term that a line shows as committed.
#[derive(Debug)]
struct CommittedOfTerm {
    first: (Index, KnownLine),
    last: (Index, KnownLine),
}

/// Each table is filled in any order: whichever of two lines comes second contradicts the first.
#[derive(Debug, Default)]
pub struct Terms {
    leaders: BTreeMap<Term, (NodeId, KnownLine)>,
    beginnings: BTreeMap<Term, Beginning>,
    committed: BTreeMap<Term, CommittedOfTerm>,
    /// The highest entry that a node at this term has shown as committed, if no node at an earlier term has shown as
    /// much.
    known_in: BTreeMap<Term, (EntryId, KnownLine)>,
    /// The first line that shows the text of an entry, or the checksum of the log through it.
    texts: HashMap<EntryId, KnownLine>,
    sums: HashMap<EntryId, (u32, KnownLine)>,
}

impl Terms {
    /// The line shows `leader` as the leader of its term.
    pub fn leads(&mut self, line: &KnownLine, leader: NodeId) -> Option<Violation> {
        let (known, earlier) = self.leaders.entry(line.term).or_insert_with(|| (leader, line.clone()));
        let why = format!("{known} leads t{}, and so does {leader}", line.term);
        (*known != leader).then(|| against(earlier, Property::ElectionSafety, line, why))
    }

    /// The first line that shows the node as the leader of the term, if it is.
    pub fn leader(&self, term: Term, node: NodeId) -> Option<&KnownLine> {
        self.leaders.get(&term).filter(|(leader, _)| *leader == node).map(|(_, line)| line)
    }

    /// In some log `first` is the first entry of its term, and comes right after the entry `after`.
    pub fn begins(&mut self, line: &KnownLine, first: EntryId, after: EntryId) -> Option<Violation> {
        let new = || Beginning { first: first.index, after, line: line.clone() };
        let known = self.beginnings.entry(first.term).or_insert_with(new);
        if (known.first, known.after) != (first.index, after) {
            let earlier = EntryId::new(known.first, first.term);
            let why = format!(
                "{first} comes after {after}, but the first entry of t{}, {earlier}, after {}",
                first.term, known.after
            );
            return Some(against(&known.line, Property::LogMatching, line, why));
        }
        self.lacks_committed(first.term).filter(|_| Arc::ptr_eq(&self.beginnings[&first.term].line, line))
    }

    /// The id at `index` in the log that ends with `end`, if the lines so far show it.
    pub fn id_at(&self, end: EntryId, index: Index) -> Option<EntryId> {
        let mut id = end;
        while index < id.index {
            match self.beginnings.get(&id.term) {
                Some(term) if index < term.first => id = term.after,
                Some(_) => id.index = index,
                None => return None,
            }
        }
        (id.index == index).then_some(id)
    }

    /// Is `id` in the log that ends with `end`? `None` if no line shows it.
    pub fn holds(&self, end: EntryId, id: EntryId) -> Option<bool> {
        if end.index < id.index { Some(false) } else { self.id_at(end, id.index).map(|held| held == id) }
    }

    /// The line shows that the entry is committed.
    pub fn commits(&mut self, line: &KnownLine, id: EntryId) -> Option<Violation> {
        let higher = self.known_in.range(..=line.term).next_back().is_none_or(|(_, (known, _))| known.index < id.index);
        if higher {
            self.known_in.insert(line.term, (id, line.clone()));
            // Drops the rows for later terms whose entry is not higher: they say nothing more.
            while let Some((term, (known, _))) = self.known_in.range(line.term + 1..).next()
                && known.index <= id.index
            {
                let term = *term;
                self.known_in.remove(&term);
            }
        }
        let here = || (id.index, line.clone());
        let known = self.committed.entry(id.term).or_insert_with(|| CommittedOfTerm { first: here(), last: here() });
        if id.index < known.first.0 {
            known.first = here();
        }
        if id.index > known.last.0 {
            known.last = here();
        }
        // Terms never fall along a log: committed entries of earlier terms come before this one, those of later terms
        // after it.
        let before = self.committed.range(..id.term).next_back().map(|(term, known)| (*term, &known.last));
        let after = self.committed.range(id.term + 1..).next().map(|(term, known)| (*term, &known.first));
        let before = before.filter(|(_, (index, _))| *index >= id.index);
        let (term, (index, earlier)) = before.or(after.filter(|(_, (index, _))| *index <= id.index))?;
        let other = EntryId::new(*index, term);
        let why = format!("{id} is committed by {}, and {other} by {}", line.node, earlier.node);
        Some(against(earlier, Property::StateMachineSafety, line, why))
    }

    /// A contradiction if the leader won this term with a log that lacks an entry committed in an earlier term (§5.4).
    /// That log ended right before the first entry of the term.
    fn lacks_committed(&self, term: Term) -> Option<Violation> {
        let won = self.beginnings.get(&term)?;
        let (_, (id, committed)) = self.known_in.range(..term).next_back()?;
        let why =
            format!("{id} is committed, but not in the log of the leader of t{term}, which ended at {}", won.after);
        let lacks = self.holds(won.after, *id) == Some(false);
        lacks.then(|| against(committed, Property::LeaderCompleteness, &won.line, why))
    }

    /// Each line that shows an entry shows the same text and the same checksum.
    pub fn shows(&mut self, line: &KnownLine, span: &Span, property: Property) -> Option<Violation> {
        for id in [span.first, span.last] {
            let known = self.texts.entry(id).or_insert_with(|| line.clone());
            let (text, before) = (text(line, id), text(known, id));
            if text != before {
                let shown = |text: Option<&EntryText>| text.map(EntryText::to_string).unwrap_or_default();
                let (text, before) = (shown(text), shown(before));
                let why = format!("{} shows {id} as {text}, and {} as {before}", line.node, known.node);
                return Some(against(known, property, line, why));
            }
        }
        let sum = span.sum.or_else(|| self.sum_with(span));
        sum.and_then(|sum| self.sums_to(line, span.last, sum))
    }

    /// The checksum of the log through an entry that the line shows in full, if the checksum before that entry is
    /// known.
    fn sum_with(&self, Span { first, last, closing, .. }: &Span) -> Option<u32> {
        let before = match first.index {
            1 => 0,
            _ => self.sums.get(&self.id_at(*first, first.index - 1)?)?.0,
        };
        match closing {
            EntryText::Noop => Some(chain(before, *last, Content::Noop)),
            EntryText::Text(text) => Some(chain(before, *last, Content::Text(text))),
            // The first released version may have computed the checksum over other characters.
            EntryText::Words(words) if words.contains("\\u{") => None,
            EntryText::Words(words) => Some(chain(before, *last, Content::Words(words))),
            EntryText::Long { .. } | EntryText::LongWrite { .. } => None,
        }
    }

    pub fn sums_to(&mut self, line: &KnownLine, id: EntryId, sum: u32) -> Option<Violation> {
        let (known, earlier) = self.sums.entry(id).or_insert_with(|| (sum, line.clone()));
        let why = format!(
            "{} has the checksum {sum:08x} of the log through {id}, and {} {known:08x}",
            line.node, earlier.node
        );
        (*known != sum).then(|| against(earlier, Property::LogMatching, line, why))
    }

    /// The contradictions that show once all lines are there: the line of a commit may come after that of a later
    /// election.
    pub fn finish(&self) -> impl Iterator<Item = Violation> {
        self.beginnings.keys().filter_map(|term| self.lacks_committed(*term))
    }
}

fn text(line: &Event, id: EntryId) -> Option<&EntryText> {
    match &line.fact {
        Fact::Append { span, .. } | Fact::Commit { span } if span.last == id => Some(&span.closing),
        Fact::Append { span, .. } | Fact::Commit { span } => Some(&span.opening),
        _ => None,
    }
}

pub fn against(earlier: &KnownLine, property: Property, line: &KnownLine, why: String) -> Violation {
    Violation { property, earlier: Some(earlier.clone()), event: line.clone(), why }
}
