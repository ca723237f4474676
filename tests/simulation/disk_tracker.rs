//! Counts votes and copies of entries for the checker, in a cluster whose nodes may lose their disks.
//!
//! A node that loses its disk forgets its votes and entries. So the checker counts disks instead of nodes, and only the
//! trusted ones. A node's first disk is trusted from the start. A replacement becomes trusted when the cluster commits
//! a log entry that readmits the node with that disk.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{DiskId, Entry, NodeId, Persistent, Term};

use super::checker::{CheckResult, fail};
use super::disk::SimDisk;
use super::node::to_node_id;

/// The term in which a node's first disk counts as admitted. It is lower than the term of any election.
const FROM_THE_START: Term = 0;

#[derive(Default)]
pub struct DiskTracker {
    /// Every disk that was ever trusted, with the term of its first readmission, or [`FROM_THE_START`].
    admitted_in_term: BTreeMap<DiskId, Term>,
    /// The trusted disk of each node, according to the committed log.
    trusted_disks: BTreeMap<NodeId, DiskId>,
    /// The contents of removed disks. An entry on a removed disk still counts towards a majority, because the leader
    /// may have counted it before the removal.
    ///
    /// This is safe. Suppose that A and B have an entry, C does not, and B loses its disk. B cannot vote until it is
    /// readmitted, so a new leader needs the votes of both A and C. A votes only for a log that is as up-to-date as its
    /// own. The readmission is committed without B, which puts all earlier entries on both A and C.
    removed_disks: BTreeMap<DiskId, Persistent>,
    /// The votes of each term: the candidate of each voter. Includes a candidate's vote for itself.
    votes: BTreeMap<Term, BTreeMap<Voter, NodeId>>,
}

/// A node with a new disk is a new voter, because it does not remember its earlier votes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Voter {
    node: NodeId,
    disk: DiskId,
}

impl DiskTracker {
    pub fn register_initial_disks(&mut self, disks: &[SimDisk]) {
        for (node_index, disk) in disks.iter().enumerate() {
            self.admitted_in_term.insert(disk.id, FROM_THE_START);
            self.trusted_disks.insert(to_node_id(node_index), disk.id);
        }
    }

    pub fn record_removal(&mut self, disk: DiskId, content: Persistent) {
        self.removed_disks.insert(disk, content);
    }

    /// Records a committed readmission of `node` with `disk`. `term` is the term of the readmitting entry.
    pub fn record_readmission(&mut self, node: NodeId, disk: DiskId, term: Term) {
        self.admitted_in_term.entry(disk).or_insert(term);
        self.trusted_disks.insert(node, disk);
    }

    /// Returns the indexes of the nodes whose current disk is not trusted.
    pub fn untrusted_nodes(&self, disks: &[SimDisk]) -> Vec<usize> {
        let is_trusted = |i: usize| self.trusted_disks.get(&to_node_id(i)) == Some(&disks[i].id);
        (0..disks.len()).filter(|&i| !is_trusted(i)).collect()
    }

    /// Returns true if the disk was inserted or removed after the start of the run.
    pub fn was_inserted_or_removed(&self, disk: DiskId) -> bool {
        let is_initial_disk = self.admitted_in_term.get(&disk) == Some(&FROM_THE_START);
        !is_initial_disk || self.removed_disks.contains_key(&disk)
    }

    /// Returns true if a vote from this disk counts in `term`. A node that was readmitted in term 5 may vote only from
    /// term 6 on, because it may already have voted in term 5 with the disk that it lost.
    pub fn is_vote_valid(&self, disk: DiskId, term: Term) -> bool {
        self.admitted_in_term.get(&disk).is_some_and(|admission_term| *admission_term < term)
    }

    /// Records a vote, and checks that the node has not voted for another candidate with this disk in this term.
    pub fn check_and_record_vote(&mut self, node: NodeId, disk: DiskId, term: Term, candidate: NodeId) -> CheckResult {
        let term_votes = self.votes.entry(term).or_default();
        let first_vote = *term_votes.entry(Voter { node, disk }).or_insert(candidate);
        if first_vote != candidate {
            return fail("one vote per term", format!("{node} votes for {first_vote} and for {candidate} in t{term}"));
        }
        Ok(())
    }

    /// Returns the number of valid votes that the candidate has from other nodes.
    pub fn peer_votes_for(&self, candidate: NodeId, term: Term) -> usize {
        let Some(term_votes) = self.votes.get(&term) else { return 0 };

        // A node that has voted with two disks counts once.
        let mut voters = BTreeSet::new();
        for (voter, &voted_for) in term_votes {
            if voted_for == candidate && voter.node != candidate && self.is_vote_valid(voter.disk, term) {
                voters.insert(voter.node);
            }
        }
        voters.len()
    }

    /// Returns the number of trusted disks that have the entry, or had it when they were removed.
    pub fn count_copies(&self, entry: &Entry, disks: &[SimDisk]) -> usize {
        let has_entry = |log: &Persistent| log.entry(entry.id.index) == Some(entry);

        let mut count = 0;
        for (node_index, current_disk) in disks.iter().enumerate() {
            let Some(trusted_id) = self.trusted_disks.get(&to_node_id(node_index)) else { continue };
            let is_on_current_disk = current_disk.id == *trusted_id && has_entry(&current_disk.durable);
            let is_on_removed_disk = self.removed_disks.get(trusted_id).is_some_and(has_entry);
            if is_on_current_disk || is_on_removed_disk {
                count += 1;
            }
        }
        count
    }
}
