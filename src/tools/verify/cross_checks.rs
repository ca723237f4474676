//! Compares the votes and copies that a node has counted with the log output of the peers that it has counted.
//!
//! The audit records the lines of all nodes here, and calls [`CrossChecks::finish`] after the last one. The peer's
//! output may have gaps, or end early, so the mere absence of a line proves nothing. These cases are violations:
//!
//! A candidate logs `VOTE received from node_2` in term 5 (§5.2), but node_2
//! - has voted for another node in term 5, or
//! - has skipped term 5, or has left it without a vote and without a gap in its lines, or
//! - had not voted yet when it learned that this candidate had won.
//!
//! A leader logs `REPLICATED 7@5 on node_2` (index 7, term 5) in term 5 (§5.3), but node_2
//! - has skipped term 5, or has left it without that entry.
//!
//! Votes and entries are persistent state, so the tables identify a node by its disk. A `PeerDisk` is what one node has
//! logged about the disk of another, and a `DiskKey` is the disk that this turns out to be.

use std::collections::{BTreeMap, BTreeSet};

use super::disks::{DiskKey, DisksByNode, PeerDisk};
use super::evidence::{Logged, SharedEvent, contradiction};
use super::property::{Property, Violation};
use super::terms::Terms;
use super::votes::{Vote, Votes};
use crate::types::{EntryId, NodeId, Term};

/// A vote that a candidate has counted.
#[derive(Debug)]
pub struct CountedVote {
    /// The candidate's line, which also gives the candidate's ID and the term.
    pub line: SharedEvent,
    pub candidate_disk: DiskKey,
    pub voter: NodeId,
    pub voter_disk: PeerDisk,
}

/// A follower, as the leader of one term knows it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Follower {
    pub term: Term,
    pub node: NodeId,
    pub disk: PeerDisk,
}

/// How a node has moved from one term to a later one.
#[derive(Debug)]
pub struct TermChange {
    /// The node's last line in the old term.
    pub last_line: SharedEvent,
    /// Whether no line of the old term is missing.
    pub has_all_term_lines: bool,
    /// The node's last entry at the end of the old term, if known.
    pub log_end: Option<EntryId>,
    pub new_term: Term,
}

/// What the nodes have counted, and the facts that can contradict it.
#[derive(Debug, Default)]
pub struct CrossChecks {
    counted_votes: Vec<CountedVote>,
    /// The last entry that a leader has counted as replicated on each follower, with the leader's line.
    counted_copies: BTreeMap<Follower, Logged<EntryId>>,

    /// How each node has left each of its terms. Keyed by the node's disk and the old term.
    term_changes: BTreeMap<(DiskKey, Term), TermChange>,
    /// The disk of each elected leader, and its term.
    winners: BTreeSet<(DiskKey, Term)>,
    /// The first line in which a node names a leader although it has not voted in that term yet. Keyed by the node's
    /// disk, the term and the leader.
    followers_without_vote: BTreeMap<(DiskKey, Term, NodeId), SharedEvent>,
}

impl CrossChecks {
    pub fn record_counted_vote(&mut self, vote: CountedVote) {
        self.counted_votes.push(vote);
    }

    /// Records a leader's `line` which says that `follower` has stored the entries through `last`.
    pub fn record_counted_copy(&mut self, line: &SharedEvent, follower: Follower, last: EntryId) {
        self.counted_copies.insert(follower, Logged::new(last, line));
    }

    pub fn record_term_change(&mut self, disk: DiskKey, term_change: TermChange) {
        let old_term = term_change.last_line.term;
        self.term_changes.insert((disk, old_term), term_change);
    }

    pub fn record_winner(&mut self, disk: DiskKey, term: Term) {
        self.winners.insert((disk, term));
    }

    /// Records that the node with `disk` names `leader` in `line`, and has certainly not voted in that term so far.
    pub fn record_follower_without_vote(&mut self, line: &SharedEvent, disk: DiskKey, leader: NodeId) {
        self.followers_without_vote.entry((disk, line.term, leader)).or_insert_with(|| line.clone());
    }

    /// Checks everything that was counted. Call it after the last line. Peers whose disk is unknown are skipped.
    pub fn finish(&self, terms: &Terms, votes: &Votes, disks: &DisksByNode) -> Vec<Violation> {
        let mut violations = Vec::new();

        for counted in &self.counted_votes {
            let Some(voter_disk) = counted.voter_disk.resolve(counted.voter, disks) else { continue };
            violations.extend(self.check_counted_vote(counted, voter_disk, votes));
        }

        for (follower, copy) in &self.counted_copies {
            let Some(follower_disk) = follower.disk.resolve(follower.node, disks) else { continue };
            violations.extend(self.check_counted_copy(copy, follower.node, follower_disk, terms));
        }

        violations
    }

    /// Checks that the voter's own lines do not rule out the counted vote.
    fn check_counted_vote(&self, counted: &CountedVote, voter_disk: DiskKey, votes: &Votes) -> Option<Violation> {
        let violation = match votes.get(voter_disk, counted.line.term) {
            Some(cast) => check_cast_for_candidate(counted, cast),
            None => self.check_vote_may_be_unlogged(counted, voter_disk),
        };
        if violation.is_some() {
            return violation;
        }

        self.check_vote_precedes_win(counted, voter_disk)
    }

    /// The voter has logged no vote in this term. Checks that the vote can be among lines that are missing.
    fn check_vote_may_be_unlogged(&self, counted: &CountedVote, voter_disk: DiskKey) -> Option<Violation> {
        let term = counted.line.term;
        let change = self.term_change_past(voter_disk, term)?;

        let has_skipped_term = change.last_line.term < term;
        if has_skipped_term || change.has_all_term_lines {
            let candidate = counted.line.node;
            let voter = counted.voter;
            let reason = format!("{candidate} counted a vote from {voter}, which granted none in term {term}");
            return Some(contradiction(Property::ElectedByMajority, &change.last_line, &counted.line, reason));
        }
        None
    }

    /// Checks that a vote which a winner has counted was granted before the voter knew that winner. A delayed request
    /// can still get a vote afterwards, but the winner cannot have counted that one.
    fn check_vote_precedes_win(&self, counted: &CountedVote, voter_disk: DiskKey) -> Option<Violation> {
        let candidate = counted.line.node;
        let term = counted.line.term;
        let voter_line = self.followers_without_vote.get(&(voter_disk, term, candidate))?;

        // A leader that has lost its disk can be a candidate in the same term again, and can then count a late vote.
        let has_won_with_this_disk = self.winners.contains(&(counted.candidate_disk, term));
        if !has_won_with_this_disk {
            return None;
        }

        let voter = counted.voter;
        let reason =
            format!("{candidate} counted a vote from {voter}, which granted none before {candidate} won term {term}");
        Some(contradiction(Property::ElectedByMajority, voter_line, &counted.line, reason))
    }

    /// Checks that the follower's own lines do not rule out that it stored the entry in the leader's term.
    fn check_counted_copy(
        &self,
        copy: &Logged<EntryId>,
        follower: NodeId,
        follower_disk: DiskKey,
        terms: &Terms,
    ) -> Option<Violation> {
        let entry = copy.value;
        let leader = copy.line.node;
        let term = copy.line.term;
        let change = self.term_change_past(follower_disk, term)?;

        let has_skipped_term = change.last_line.term < term;
        let detail = if has_skipped_term {
            format!("which never reached term {term}")
        } else if terms.with_two_leaders.contains(&term) {
            // The other leader may have had the copy deleted.
            return None;
        } else {
            let log_end = change.log_end?;
            let has_entry = terms.log_contains(log_end, entry)?;
            if has_entry {
                return None;
            }
            format!("whose log ended at {log_end} in term {term}")
        };

        let reason = format!("{leader} counted a copy of {entry} on {follower}, {detail}");
        Some(contradiction(Property::CommitByMajority, &change.last_line, &copy.line, reason))
    }

    /// Returns the change with which the node with `disk` has left or skipped `term`. For term 5, that can be a change
    /// from 5 to 6, or from 3 to 7. Returns `None` if its lines show neither, and so prove nothing about that term.
    fn term_change_past(&self, disk: DiskKey, term: Term) -> Option<&TermChange> {
        let mut changes_until_term = self.term_changes.range((disk, 0)..=(disk, term));
        let (_, latest) = changes_until_term.next_back()?;
        if latest.new_term > term { Some(latest) } else { None }
    }
}

/// Checks that the vote which the voter has `cast` is for the candidate that has counted it.
fn check_cast_for_candidate(counted: &CountedVote, cast: &Vote) -> Option<Violation> {
    let candidate = counted.line.node;
    if cast.candidate == candidate {
        return None;
    }

    let voter = counted.voter;
    let term = counted.line.term;
    let reason = format!("{voter} voted for {} in term {term}, but {candidate} also counted its vote", cast.candidate);
    Some(contradiction(Property::OneVote, &cast.line, &counted.line, reason))
}
