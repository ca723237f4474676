//! The votes that the nodes have cast, according to their own log output.
//!
//! Two rules are checked here: a node casts one vote per term (§5.2), and votes only for a candidate whose log is at
//! least as up-to-date as its own (§5.4.1). A vote is persistent state, so it belongs to the voter's disk, and not to
//! one run of the node.

use std::collections::BTreeMap;

use super::disks::DiskKey;
use super::evidence::{SharedEvent, contradiction};
use super::property::{Property, Violation};
use crate::types::{DiskId, EntryId, NodeId, Term};

/// A vote, as the voter has logged it.
#[derive(Debug)]
pub struct Vote {
    /// The voter's line, which also gives the voter's ID and the term.
    pub line: SharedEvent,
    pub candidate: NodeId,
    /// The disk that the candidate had when it last connected to the voter, if known.
    pub candidate_disk: Option<DiskId>,
    /// The voter's last entry, if known.
    pub voter_log_end: Option<EntryId>,
}

impl Vote {
    /// Returns a vote of which only the line and the candidate are known.
    pub fn new(line: &SharedEvent, candidate: NodeId) -> Vote {
        Vote { line: line.clone(), candidate, candidate_disk: None, voter_log_end: None }
    }
}

/// A candidate at the moment at which it has voted for itself.
#[derive(Debug)]
struct Candidacy {
    line: SharedEvent,
    disk: DiskKey,
    /// The candidate's last entry, if known.
    log_end: Option<EntryId>,
}

/// The votes of all nodes.
#[derive(Debug, Default)]
pub struct Votes {
    /// The first vote of each voter's disk in each term.
    votes: BTreeMap<(DiskKey, Term), Vote>,
    /// The first candidacy of each node in each term.
    candidacies: BTreeMap<(NodeId, Term), Candidacy>,
}

impl Votes {
    /// Returns the first vote that the node with `voter_disk` has logged in `term`.
    pub fn get(&self, voter_disk: DiskKey, term: Term) -> Option<&Vote> {
        self.votes.get(&(voter_disk, term))
    }

    /// Records a vote, and returns a violation if it breaks one of the two rules.
    pub fn record(&mut self, voter_disk: DiskKey, vote: Vote) -> Option<Violation> {
        let voter = vote.line.node;
        let term = vote.line.term;
        if vote.candidate == voter {
            self.record_candidacy(voter_disk, &vote);
        }

        if let Some(earlier) = self.get(voter_disk, term) {
            return check_same_candidate(earlier, &vote);
        }

        let violation = self.check_up_to_date(&vote);
        self.votes.insert((voter_disk, term), vote);
        violation
    }

    /// Checks all votes again after the last line, since a candidacy may be observed later than a vote for it.
    pub fn finish(&self) -> Vec<Violation> {
        self.votes.values().filter_map(|vote| self.check_up_to_date(vote)).collect()
    }

    fn record_candidacy(&mut self, disk: DiskKey, own_vote: &Vote) {
        let key = (own_vote.candidate, own_vote.line.term);
        let new_candidacy = Candidacy { line: own_vote.line.clone(), disk, log_end: own_vote.voter_log_end };
        let candidacy = self.candidacies.entry(key).or_insert(new_candidacy);

        // If the node was a candidate with two different disks in this term, no line shows which of the two logs a
        // voter compared. Clear `log_end`, which disables the up-to-date check.
        if candidacy.disk != disk {
            candidacy.log_end = None;
        }
    }

    /// Checks that the candidate's log is at least as up-to-date as the voter's, if both logs are known (§5.4.1).
    fn check_up_to_date(&self, vote: &Vote) -> Option<Violation> {
        let candidacy = self.candidacies.get(&(vote.candidate, vote.line.term))?;

        // The vote may be for another candidacy than the recorded one: a candidate can be killed before it logs its
        // candidacy, restart with an empty disk, and become a candidate in the same term again. So skip the check
        // unless the voter was connected to the recorded disk. An unnamed disk has no ID to compare.
        if let DiskKey::Named(disk) = candidacy.disk
            && vote.candidate_disk != Some(disk)
        {
            return None;
        }

        let candidate_end = candidacy.log_end?;
        let voter_end = vote.voter_log_end?;
        // Entry IDs are compared by term and then by index.
        if candidate_end >= voter_end {
            return None;
        }

        let reason = format!(
            "{} voted for {}, whose log ended at {candidate_end}, although its own log ended at {voter_end}",
            vote.line.node, vote.candidate
        );
        Some(contradiction(Property::UpToDateVote, &candidacy.line, &vote.line, reason))
    }
}

/// Checks that two votes of one voter in one term are for the same candidate (§5.2).
fn check_same_candidate(earlier: &Vote, later: &Vote) -> Option<Violation> {
    if earlier.candidate == later.candidate {
        return None;
    }

    let voter = later.line.node;
    let term = later.line.term;
    let reason = format!("{voter} voted for both {} and {} in term {term}", earlier.candidate, later.candidate);
    Some(contradiction(Property::OneVote, &earlier.line, &later.line, reason))
}
