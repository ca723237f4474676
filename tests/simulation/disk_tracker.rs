//! Tracks the trusted disks, the votes cast with each disk, and the contents of removed disks. The checker uses this
//! information to count votes and copies of entries. This module also checks snapshots against the committed log.
//!
//! A node's first disk is trusted from the start. A replacement disk is registered by a log entry that *readmits* the
//! node. The replacement is trusted once that entry is committed.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::Store;
use crate::store::snapshot;
use crate::types::sum::chain_entry;
use crate::types::{DiskId, Entry, Index, NodeId, Persistent, SnapshotMeta, Term};

use super::checker::{CheckResult, fail};
use super::disk::SimDisk;
use super::node::to_node_id;

/// The term in which a node's first disk counts as admitted. It is lower than the term of any election.
const FROM_THE_START: Term = 0;

#[derive(Default)]
pub struct DiskTracker {
    /// Every disk that was ever trusted, with the term of its first readmission, or [`FROM_THE_START`]. A vote cast
    /// with the disk counts only in a later term.
    admitted_in_term: BTreeMap<DiskId, Term>,
    /// The trusted disk of each node, according to the committed log.
    trusted_disks: BTreeMap<NodeId, DiskId>,
    /// The contents of removed disks. An entry on a removed disk still counts towards a majority, because the leader
    /// may have counted it before the removal.
    ///
    /// This is safe. The node cannot vote until it is readmitted, so every election winner needs the vote of another
    /// node that has the entry. The readmission is committed without the node, which puts all earlier entries on a
    /// majority of the other disks.
    removed_disks: BTreeMap<DiskId, Persistent>,
    /// The votes of each term: the candidate, by voter and voter's disk. Includes a candidate's vote for itself.
    votes: BTreeMap<Term, BTreeMap<(NodeId, DiskId), NodeId>>,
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
        self.admitted_in_term.get(&disk) != Some(&FROM_THE_START) || self.removed_disks.contains_key(&disk)
    }

    /// Returns true if a vote from this disk counts in `term`.
    pub fn is_vote_valid(&self, disk: DiskId, term: Term) -> bool {
        self.admitted_in_term.get(&disk).is_some_and(|admission_term| *admission_term < term)
    }

    /// Records a vote, and checks that the node has not voted for another candidate with this disk in this term.
    pub fn check_and_record_vote(&mut self, node: NodeId, disk: DiskId, term: Term, candidate: NodeId) -> CheckResult {
        let term_votes = self.votes.entry(term).or_default();
        let first_vote = *term_votes.entry((node, disk)).or_insert(candidate);
        if first_vote != candidate {
            return fail("one vote", format!("{node} votes for {first_vote} and for {candidate} in t{term}"));
        }
        Ok(())
    }

    /// Returns the number of valid votes that the candidate has from other nodes.
    pub fn peer_votes_for(&self, candidate: NodeId, term: Term) -> usize {
        let Some(term_votes) = self.votes.get(&term) else { return 0 };

        // A node that has voted with two disks counts once.
        let mut voters = BTreeSet::new();
        for (&(voter, disk), &voted_for) in term_votes {
            if voted_for == candidate && voter != candidate && self.is_vote_valid(disk, term) {
                voters.insert(voter);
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

/// Checks that each snapshot equals the state after a prefix of the committed log.
#[derive(Default)]
pub struct SnapshotChecker {
    /// The correct snapshot for each last index that was checked so far.
    expected: BTreeMap<Index, SnapshotMeta>,
    /// A cache of the state after the most recently replayed prefix of the log.
    store: Store,
    /// The log's checksum up to the last entry that `store` has applied.
    checksum: u32,
}

impl SnapshotChecker {
    pub fn check(&mut self, node: NodeId, meta: SnapshotMeta, committed_log: &[Entry]) -> CheckResult {
        let index = meta.last.index;
        let is_committed = committed_log.get(index as usize - 1).is_some_and(|entry| entry.id == meta.last);
        if !is_committed {
            return fail("snapshots", format!("{node} has a snapshot through {}, which is not committed", meta.last));
        }

        if !self.expected.contains_key(&index) {
            self.replay_up_to(index, committed_log);
            let expected = match snapshot::write(&self.store, meta.last, self.checksum, &mut std::io::sink()) {
                Ok(expected) => expected,
                Err(error) => return fail("snapshots", format!("cannot encode the expected snapshot: {error}")),
            };
            self.expected.insert(index, expected);
        }

        let expected = self.expected[&index];
        if expected != meta {
            return fail("snapshots", format!("{node} has {meta:?}, but the committed log gives {expected:?}"));
        }
        Ok(())
    }

    /// Brings `store` and `checksum` to their state at `index`. Starts over if they are already past it.
    fn replay_up_to(&mut self, index: Index, committed_log: &[Entry]) {
        if self.store.last_applied() > index {
            self.store = Store::new();
            self.checksum = 0;
        }

        for entry in &committed_log[self.store.last_applied() as usize..index as usize] {
            self.store.apply(entry);
            self.checksum = chain_entry(self.checksum, entry);
        }
    }
}
