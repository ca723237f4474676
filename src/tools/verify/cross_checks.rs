//! Checks each node's claims about a peer against the peer's own log output. A claim is a line that says that the peer
//! voted for the node (§5.2), or that the peer stored an entry (§5.3).
//!
//! The peer's output may have gaps, or end early. A missing vote is therefore a violation only if the peer's lines of
//! that term are complete up to one that shows the end of the election: a line of a later term, or one that names the
//! winner. A missing entry is a violation only once the peer has reached a later term.
//!
//! A disk is a node's data directory, which has a random ID. A node logs its own disk ID in its START line, and a
//! peer's disk ID in a PEER line when they connect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::property::{Property, SharedEvent, Violation};
use super::terms::{Terms, contradiction};
use crate::types::{DiskId, EntryId, NodeId, Term};

/// Identifies the disk of a process. Votes and entries are persistent, so they are tracked per disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskKey {
    /// The disk ID from the process's START line.
    Named(DiskId),
    /// A number assigned by the checker, for a process whose lines contain no disk ID.
    Unnamed(u64),
}

/// A vote. A candidate's own vote also serves as the record of its candidacy.
#[derive(Debug)]
struct Vote {
    candidate: NodeId,
    /// The candidate's disk according to the voter's PEER line, if known.
    candidate_disk: Option<DiskId>,
    /// The voter's last entry, if known.
    log_end: Option<EntryId>,
    line: SharedEvent,
}

/// A process's transition to a later term.
#[derive(Debug)]
pub struct TermChange {
    /// Whether no line of the old term is missing.
    pub has_all_term_lines: bool,
    pub new_term: Term,
    /// The last entry at the end of the old term.
    pub log_end: Option<EntryId>,
    /// The last line of the old term.
    pub line: SharedEvent,
}

/// The peer's disk that a claim refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerDisk {
    /// The disk ID from the connection's PEER line.
    Named(DiskId),
    /// Older releases logged no disk ID. The disk can be inferred only if the peer never had a second one.
    Unspecified,
}

/// A node's claim that a peer has voted for it or stored an entry.
#[derive(Debug)]
struct Claim {
    peer: NodeId,
    disk: PeerDisk,
    line: SharedEvent,
}

/// Maps each node to its only disk, or to `None` if it has had several.
pub type OnlyDiskByNode = BTreeMap<NodeId, Option<DiskKey>>;

impl Claim {
    fn disk(&self, only_disks: &OnlyDiskByNode) -> Option<DiskKey> {
        match self.disk {
            PeerDisk::Named(disk) => Some(DiskKey::Named(disk)),
            PeerDisk::Unspecified => only_disks.get(&self.peer).copied().flatten(),
        }
    }
}

/// The votes, term changes and claims of all nodes.
#[derive(Debug, Default)]
pub struct CrossChecks {
    votes: BTreeMap<(DiskKey, Term), Vote>,
    /// Each candidate's disk, and its vote for itself.
    candidates: BTreeMap<(NodeId, Term), (DiskKey, Vote)>,
    /// Keyed by the disk and the old term.
    term_changes: BTreeMap<(DiskKey, Term), TermChange>,
    /// The disk of each elected leader, and its term.
    winners: BTreeSet<(DiskKey, Term)>,
    /// The first line in which a node names a leader although it has not voted in that term yet. Keyed by the node's
    /// disk, the term and the leader.
    followers_without_vote: BTreeMap<(DiskKey, Term, NodeId), SharedEvent>,
    /// Each claim has the disk of the candidate that made it.
    vote_claims: Vec<(DiskKey, Claim)>,
    /// The last entry that a leader counts as replicated on a peer. Keyed by the leader's term, the peer and its disk.
    replica_claims: BTreeMap<(Term, NodeId, PeerDisk), (EntryId, Claim)>,
}

impl CrossChecks {
    /// Records a vote, and checks that it is the voter's only one in this term and that the candidate is up-to-date.
    pub fn record_vote(
        &mut self,
        line: &SharedEvent,
        disk: DiskKey,
        candidate: NodeId,
        candidate_disk: Option<DiskId>,
        log_end: Option<EntryId>,
    ) -> Option<Violation> {
        if candidate == line.node {
            let candidacy = Vote { candidate, candidate_disk, log_end, line: line.clone() };
            // If the node was a candidate with two different disks in this term, no line shows which of the two logs a
            // voter compared. Clear `log_end`, which disables the up-to-date check.
            let recorded = self.candidates.entry((candidate, line.term)).or_insert((disk, candidacy));
            recorded.1.log_end = recorded.1.log_end.filter(|_| recorded.0 == disk);
        }
        let vote = self.votes.entry((disk, line.term)).or_insert_with(|| Vote {
            candidate,
            candidate_disk,
            log_end,
            line: line.clone(),
        });
        if vote.candidate != candidate {
            let reason =
                format!("{} voted for both {} and {candidate} in term {}", line.node, vote.candidate, line.term);
            return Some(contradiction(&vote.line, Property::OneVote, line, reason));
        }
        let vote = &self.votes[&(disk, line.term)];
        self.check_up_to_date(vote, line.term).filter(|_| Arc::ptr_eq(&vote.line, line))
    }

    /// Checks that the candidate's log is at least as up-to-date as the voter's (§5.4.1).
    fn check_up_to_date(&self, vote: &Vote, term: Term) -> Option<Violation> {
        let (disk, candidacy) = self.candidates.get(&(vote.candidate, term))?;
        // A node can be a candidate twice in one term, if it is killed before logging its candidacy and restarts with
        // an empty disk. The vote may then be for the other candidacy, so check it only if the voter was connected to
        // the disk of the recorded candidacy.
        if matches!(disk, DiskKey::Named(disk) if vote.candidate_disk != Some(*disk)) {
            return None;
        }
        let (candidate_end, voter_end) = (candidacy.log_end?, vote.log_end?);
        let reason = format!(
            "{} voted for {}, whose log ended at {candidate_end}, although its own log ended at {voter_end}",
            vote.line.node, vote.candidate
        );
        let is_older = (candidate_end.term, candidate_end.index) < (voter_end.term, voter_end.index);
        is_older.then(|| contradiction(&candidacy.line, Property::UpToDateVote, &vote.line, reason))
    }

    pub fn record_received_vote(&mut self, line: &SharedEvent, candidate_disk: DiskKey, peer: NodeId, disk: PeerDisk) {
        self.vote_claims.push((candidate_disk, Claim { peer, disk, line: line.clone() }));
    }

    pub fn record_winner(&mut self, disk: DiskKey, term: Term) {
        self.winners.insert((disk, term));
    }

    /// Records that `line` names `leader`. All earlier lines of its term on `disk` must have been observed.
    pub fn record_follower(&mut self, line: &SharedEvent, disk: DiskKey, leader: NodeId) {
        if !self.votes.contains_key(&(disk, line.term)) {
            self.followers_without_vote.entry((disk, line.term, leader)).or_insert_with(|| line.clone());
        }
    }

    pub fn record_received_ack(&mut self, line: &SharedEvent, peer: NodeId, disk: PeerDisk, last: EntryId) {
        self.replica_claims.insert((line.term, peer, disk), (last, Claim { peer, disk, line: line.clone() }));
    }

    pub fn record_term_change(&mut self, disk: DiskKey, term_change: TermChange) {
        self.term_changes.insert((disk, term_change.line.term), term_change);
    }

    /// Returns the change that took the node with `disk` past `term`, which it may have skipped.
    fn term_change(&self, disk: DiskKey, term: Term) -> Option<&TermChange> {
        let (_, term_change) = self.term_changes.range((disk, 0)..=(disk, term)).next_back()?;
        (term_change.new_term > term).then_some(term_change)
    }

    /// Returns the violations that can only be detected once all lines have been observed.
    pub fn finish(&self, terms: &Terms, only_disks: &OnlyDiskByNode) -> Vec<Violation> {
        let stale_log_violations = self.votes.iter().filter_map(|((_, term), vote)| self.check_up_to_date(vote, *term));
        let vote_violations = self.vote_claims.iter().filter_map(|(candidate_disk, claim)| {
            let disk = claim.disk(only_disks)?;
            self.check_vote_claim(disk, claim).or_else(|| self.check_vote_precedes_win(*candidate_disk, disk, claim))
        });
        let replica_violations = self
            .replica_claims
            .values()
            .filter_map(|(last, claim)| self.check_replica_claim(terms, claim.disk(only_disks)?, claim, *last));
        stale_log_violations.chain(vote_violations).chain(replica_violations).collect()
    }

    /// Checks that the voter's own lines do not rule out the claimed vote.
    fn check_vote_claim(&self, disk: DiskKey, Claim { peer: voter, line, .. }: &Claim) -> Option<Violation> {
        let term = line.term;
        if let Some(vote) = self.votes.get(&(disk, term)) {
            let reason =
                format!("{voter} voted for {} in term {term}, but {} also got its vote", vote.candidate, line.node);
            let is_for_other = vote.candidate != line.node;
            return is_for_other.then(|| contradiction(&vote.line, Property::OneVote, line, reason));
        }
        let change =
            self.term_change(disk, term).filter(|change| change.has_all_term_lines || change.line.term < term)?;
        let reason = format!("{} counted a vote from {voter}, which granted none in term {term}", line.node);
        Some(contradiction(&change.line, Property::ElectedByMajority, line, reason))
    }

    /// Checks that a vote which a winner has counted was granted before the voter knew that winner. A delayed request
    /// can still get a vote afterwards, but the winner cannot have counted that one.
    fn check_vote_precedes_win(&self, candidate_disk: DiskKey, disk: DiskKey, claim: &Claim) -> Option<Violation> {
        let (candidate, term) = (claim.line.node, claim.line.term);
        let evidence = self.followers_without_vote.get(&(disk, term, candidate))?;
        let reason = format!(
            "{candidate} counted a vote from {}, which granted none before {candidate} won term {term}",
            claim.peer
        );
        // A leader that has lost its disk can be a candidate in the same term again, and can then count a late vote.
        let has_won = self.winners.contains(&(candidate_disk, term));
        has_won.then(|| contradiction(evidence, Property::ElectedByMajority, &claim.line, reason))
    }

    /// Checks that the follower's own lines do not rule out that it stored `last` in the leader's term.
    fn check_replica_claim(
        &self,
        terms: &Terms,
        disk: DiskKey,
        Claim { peer: follower, line, .. }: &Claim,
        last: EntryId,
    ) -> Option<Violation> {
        let change = self.term_change(disk, line.term)?;
        let detail = match change.log_end {
            _ if change.line.term < line.term => format!("which never reached term {}", line.term),
            Some(log_end) if terms.log_contains(log_end, last) == Some(false) => {
                format!("whose log ended at {log_end} in term {}", line.term)
            }
            _ => return None,
        };
        let reason = format!("{} counted a copy of {last} on {follower}, {detail}", line.node);
        Some(contradiction(&change.line, Property::CommitByMajority, line, reason))
    }
}
