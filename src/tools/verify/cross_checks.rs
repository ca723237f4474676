//! Checks what one node logs about another one against that node's own lines: that it gave its vote (§5.2), or that it
//! has an entry (§5.3). If its lines do not show a vote, there was none; but only if no line is missing between the
//! beginning of the term and a later term.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::property::{KnownLine, Property, Violation};
use super::terms::{Terms, against};
use crate::types::{DiskId, EntryId, NodeId, Term};

/// The disk that a process writes to. Votes and entries are on the disk, so they outlive the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    Named(DiskId),
    /// The lines of the process do not name its disk, so the audit gives it a number.
    Unnamed(u64),
}

/// A vote, or the candidacy that asks for it.
#[derive(Debug)]
struct Vote {
    candidate: NodeId,
    /// The candidate's disk, as the voter's PEER line names it. `None`: no line does.
    met: Option<DiskId>,
    /// Where the log of the voter ended, if its lines show that.
    end: Option<EntryId>,
    line: KnownLine,
}

/// The step of a process from one term to a later one.
#[derive(Debug)]
pub struct Passage {
    /// No line is missing since the term began there.
    pub is_whole: bool,
    pub to: Term,
    /// Where its log ended when it left the term.
    pub end: Option<EntryId>,
    pub line: KnownLine,
}

/// Which disk of another node a line means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meant {
    /// The PEER line of the connection names it.
    Named(DiskId),
    /// Released versions did not name the disk. It is known only if the other node never had a second one.
    Only,
}

/// A vote or an entry of another node that a node counts.
#[derive(Debug)]
struct Counted {
    of: NodeId,
    disk: Meant,
    line: KnownLine,
}

/// The disk of each node that has had only one; `None`: it has had several.
pub type OnlyDisks = BTreeMap<NodeId, Option<Disk>>;

impl Counted {
    fn disk(&self, only: &OnlyDisks) -> Option<Disk> {
        match self.disk {
            Meant::Named(disk) => Some(Disk::Named(disk)),
            Meant::Only => only.get(&self.of).copied().flatten(),
        }
    }
}

#[derive(Debug, Default)]
pub struct CrossChecks {
    votes: BTreeMap<(Disk, Term), Vote>,
    candidates: BTreeMap<(NodeId, Term), (Disk, Vote)>,
    passages: BTreeMap<(Disk, Term), Passage>,
    counted: Vec<Counted>,
    /// The last entry that the leader of a term counts on a node with that disk.
    copies: BTreeMap<(Term, NodeId, Meant), (EntryId, Counted)>,
}

impl CrossChecks {
    /// The line shows a vote. `met` is the candidate's disk, as the voter's PEER line names it; `end` is where the log
    /// of the voter ends.
    pub fn votes(
        &mut self,
        line: &KnownLine,
        disk: Disk,
        candidate: NodeId,
        met: Option<DiskId>,
        end: Option<EntryId>,
    ) -> Option<Violation> {
        if candidate == line.node {
            let stands = Vote { candidate, met, end, line: line.clone() };
            // With another disk it is another candidate, and no line says which of them the voter meant.
            let known = self.candidates.entry((candidate, line.term)).or_insert((disk, stands));
            known.1.end = known.1.end.filter(|_| known.0 == disk);
        }
        let known =
            self.votes.entry((disk, line.term)).or_insert_with(|| Vote { candidate, met, end, line: line.clone() });
        if known.candidate != candidate {
            let why = format!("{} votes for {} and for {candidate} in t{}", line.node, known.candidate, line.term);
            return Some(against(&known.line, Property::OneVote, line, why));
        }
        let known = &self.votes[&(disk, line.term)];
        self.older_candidate(known, line.term).filter(|_| Arc::ptr_eq(&known.line, line))
    }

    /// A vote for a candidate whose log is less up-to-date than the voter's (§5.4.1).
    fn older_candidate(&self, vote: &Vote, term: Term) -> Option<Violation> {
        let (disk, candidate) = self.candidates.get(&(vote.candidate, term))?;
        // A node can stand for election twice in a term: it is killed before it prints a line about that, and comes
        // back with an empty disk. So the vote counts here only if the voter met this disk.
        if matches!(disk, Disk::Named(disk) if vote.met != Some(*disk)) {
            return None;
        }
        let (its, mine) = (candidate.end?, vote.end?);
        let why = format!(
            "the log of {} ends at {its}, but the log of its voter {} ends at {mine}",
            vote.candidate, vote.line.node
        );
        let is_older = (its.term, its.index) < (mine.term, mine.index);
        is_older.then(|| against(&candidate.line, Property::UpToDateVote, &vote.line, why))
    }

    pub fn counts_vote(&mut self, line: &KnownLine, of: NodeId, disk: Meant) {
        self.counted.push(Counted { of, disk, line: line.clone() });
    }

    pub fn counts_copy(&mut self, line: &KnownLine, of: NodeId, disk: Meant, last: EntryId) {
        self.copies.insert((line.term, of, disk), (last, Counted { of, disk, line: line.clone() }));
    }

    pub fn passes(&mut self, disk: Disk, passage: Passage) {
        self.passages.insert((disk, passage.line.term), passage);
    }

    /// How the disk left that term, or the one before if it never was in that term.
    fn passage(&self, disk: Disk, term: Term) -> Option<&Passage> {
        let (_, passage) = self.passages.range((disk, 0)..=(disk, term)).next_back()?;
        (passage.to > term).then_some(passage)
    }

    /// The contradictions that show once all lines are there.
    pub fn finish(&self, terms: &Terms, only: &OnlyDisks) -> Vec<Violation> {
        let late = self.votes.iter().filter_map(|((_, term), vote)| self.older_candidate(vote, *term));
        let votes = self.counted.iter().filter_map(|counted| self.false_vote(counted.disk(only)?, counted));
        let copies = self
            .copies
            .values()
            .filter_map(|(last, counted)| self.false_copy(terms, counted.disk(only)?, counted, *last));
        late.chain(votes).chain(copies).collect()
    }

    fn false_vote(&self, disk: Disk, Counted { of: from, line, .. }: &Counted) -> Option<Violation> {
        let term = line.term;
        if let Some(vote) = self.votes.get(&(disk, term)) {
            let why = format!("{from} voted for {} in t{term}, and {} counts its vote, too", vote.candidate, line.node);
            let other = vote.candidate != line.node;
            return other.then(|| against(&vote.line, Property::OneVote, line, why));
        }
        let passage = self.passage(disk, term).filter(|passage| passage.is_whole || passage.line.term < term)?;
        let why = format!("{} counts a vote of {from}, but {from} gave none in t{term}", line.node);
        Some(against(&passage.line, Property::ElectedByMajority, line, why))
    }

    fn false_copy(
        &self,
        terms: &Terms,
        disk: Disk,
        Counted { of: on, line, .. }: &Counted,
        last: EntryId,
    ) -> Option<Violation> {
        let passage = self.passage(disk, line.term)?;
        let why = match passage.end {
            _ if passage.line.term < line.term => format!("which never was in t{}", line.term),
            Some(end) if terms.holds(end, last) == Some(false) => format!("whose log ends at {end} in t{}", line.term),
            _ => return None,
        };
        let why = format!("{} counts {last} on {on}, {why}", line.node);
        Some(against(&passage.line, Property::CommitByMajority, line, why))
    }
}
