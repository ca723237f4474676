//! Checks a node's claims about a peer against the peer's own lines: that the peer voted for it (§5.2), or stored an
//! entry (§5.3).
//!
//! An unlogged vote counts as never cast only if the peer's lines are complete from the start of that term until a
//! later term.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::property::{KnownLine, Property, Violation};
use super::terms::{Terms, against};
use crate::types::{DiskId, EntryId, NodeId, Term};

/// Identifies the disk of a process. Votes and entries are persistent, so they are tracked per disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    Named(DiskId),
    /// A number assigned by the audit, for a process whose lines contain no disk ID.
    Unnamed(u64),
}

/// A vote. A candidate's vote for itself also represents its candidacy.
#[derive(Debug)]
struct Vote {
    candidate: NodeId,
    /// The candidate's disk according to the voter's PEER line, if known.
    met: Option<DiskId>,
    /// The voter's last entry, if known.
    end: Option<EntryId>,
    line: KnownLine,
}

/// A process's transition to a later term.
#[derive(Debug)]
pub struct Passage {
    /// Whether no line of the old term is missing.
    pub is_whole: bool,
    pub to: Term,
    /// The last entry at the end of the old term.
    pub end: Option<EntryId>,
    /// The last line of the old term.
    pub line: KnownLine,
}

/// The peer's disk that a claim refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meant {
    /// The disk ID from the connection's PEER line.
    Named(DiskId),
    /// Older releases logged no disk ID. The disk can be inferred only if the peer never had a second one.
    Only,
}

/// A node's claim that a peer has voted for it or stored an entry.
#[derive(Debug)]
struct Counted {
    of: NodeId,
    disk: Meant,
    line: KnownLine,
}

/// Maps each node to its only disk, or to `None` if it has had several.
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
    /// The last entry that each term's leader counts as replicated on each peer and disk.
    copies: BTreeMap<(Term, NodeId, Meant), (EntryId, Counted)>,
}

impl CrossChecks {
    /// Records a vote, and checks that it is the voter's only one in this term and that the candidate is up-to-date.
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
            // Candidacies from two disks are ambiguous: no line shows which one a voter meant.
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

    /// Checks that the candidate's log is at least as up-to-date as the voter's (§5.4.1).
    fn older_candidate(&self, vote: &Vote, term: Term) -> Option<Violation> {
        let (disk, candidate) = self.candidates.get(&(vote.candidate, term))?;
        // A node can be a candidate twice in one term, if it is killed before logging its candidacy and restarts with
        // an empty disk. Only check the vote if the voter was connected to this disk.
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

    /// Returns the term change in which `disk` left or skipped `term`.
    fn passage(&self, disk: Disk, term: Term) -> Option<&Passage> {
        let (_, passage) = self.passages.range((disk, 0)..=(disk, term)).next_back()?;
        (passage.to > term).then_some(passage)
    }

    /// Returns the violations that can only be detected once all lines have been observed.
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
