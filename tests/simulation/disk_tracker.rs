//! Which disks are trusted, what they have voted, and what the lost ones held; and what a snapshot must be.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::Store;
use crate::store::snapshot;
use crate::types::sum::chain_entry;
use crate::types::{DiskId, Entry, Index, NodeId, Persistent, SnapshotMeta, Term};

use super::checker::{CheckResult, fail};
use super::disk::SimDisk;

#[derive(Default)]
pub struct DiskTracker {
    /// Every disk that was ever trusted, with the term of the entry that readmitted its node first: its votes count in
    /// later terms.
    admitted_in_term: BTreeMap<DiskId, Term>,
    /// The trusted disk of each node, by the committed log.
    trusted: BTreeMap<NodeId, DiskId>,
    /// The content of disks that were taken out: others had counted these copies. They were real. As long as the node
    /// is not readmitted, no node can win without the other copies. A readmission takes an entry on a majority without
    /// it, and with that entry all before it.
    removed: BTreeMap<DiskId, Persistent>,
    /// The votes that left a node, and its own vote for itself.
    votes: BTreeMap<(Term, NodeId, DiskId), NodeId>,
}

impl DiskTracker {
    /// The nodes' first disks.
    pub fn register_initial_disks(&mut self, disks: &[SimDisk]) {
        for (disk, node) in disks.iter().zip((1..).map(NodeId)) {
            self.admitted_in_term.insert(disk.id, 0);
            self.trusted.insert(node, disk.id);
        }
    }

    pub fn record_removal(&mut self, disk: DiskId, content: Persistent) {
        self.removed.insert(disk, content);
    }

    /// The entry that readmits the node with this disk is committed.
    pub fn record_readmission(&mut self, node: NodeId, disk: DiskId, term: Term) {
        self.admitted_in_term.entry(disk).or_insert(term);
        self.trusted.insert(node, disk);
    }

    /// The nodes whose present disk is not the trusted one.
    pub fn untrusted_nodes(&self, disks: &[SimDisk]) -> Vec<usize> {
        let is_trusted = |n: &usize| self.trusted.get(&NodeId(*n as u64 + 1)) == Some(&disks[*n].id);
        (0..disks.len()).filter(|n| !is_trusted(n)).collect()
    }

    /// Was the disk put in or taken out since the beginning?
    pub fn was_swapped(&self, disk: DiskId) -> bool {
        self.admitted_in_term.get(&disk) != Some(&0) || self.removed.contains_key(&disk)
    }

    /// Does a vote with this disk count in the term?
    pub fn vote_counts(&self, disk: DiskId, term: Term) -> bool {
        self.admitted_in_term.get(&disk).is_some_and(|since| *since < term)
    }

    pub fn record_vote(&mut self, node: NodeId, disk: DiskId, term: Term, candidate: NodeId) -> CheckResult {
        let vote = *self.votes.entry((term, node, disk)).or_insert(candidate);
        if vote != candidate {
            return fail("one vote", format!("{node} votes for {vote} and for {candidate} in t{term}"));
        }
        Ok(())
    }

    /// How many others have really voted for the candidate.
    pub fn votes_for(&self, candidate: NodeId, term: Term) -> usize {
        let min_disk = DiskId(0);
        let term_votes = self.votes.range((term, NodeId(0), min_disk)..(term + 1, NodeId(0), min_disk));
        let valid_votes = term_votes.filter(|((_, voter, disk), vote)| {
            **vote == candidate && *voter != candidate && self.vote_counts(*disk, term)
        });
        valid_votes.map(|((_, voter, _), _)| *voter).collect::<BTreeSet<_>>().len()
    }

    /// How many of the trusted disks have the entry, or had it when the disk was taken out?
    pub fn count_copies(&self, entry: &Entry, disks: &[SimDisk]) -> usize {
        let has_entry = |log: &Persistent| log.entry(entry.id.index) == Some(entry);
        let has_copy = |(disk, node): &(&SimDisk, NodeId)| {
            let trusted = self.trusted.get(node);
            (trusted == Some(&disk.id) && has_entry(&disk.durable))
                || trusted.and_then(|id| self.removed.get(id)).is_some_and(has_entry)
        };
        disks.iter().zip((1..).map(NodeId)).filter(has_copy).count()
    }
}

/// What snapshots must be: the state after a prefix of the committed log, the same on all nodes.
#[derive(Default)]
pub struct SnapshotChecker {
    expected: BTreeMap<Index, SnapshotMeta>,
    /// The state after one prefix, and the running checksum through it.
    store: Store,
    sum: u32,
}

impl SnapshotChecker {
    pub fn check(&mut self, node: NodeId, meta: SnapshotMeta, committed: &[Entry]) -> CheckResult {
        let index = meta.last.index;
        if committed.get(index as usize - 1).is_none_or(|entry| entry.id != meta.last) {
            return fail("snapshots", format!("{node} has one through {}, which is not committed", meta.last));
        }
        if !self.expected.contains_key(&index) {
            if self.store.last_applied() > index {
                (self.store, self.sum) = (Store::new(), 0);
            }
            for entry in &committed[self.store.last_applied() as usize..index as usize] {
                self.store.apply(entry);
                self.sum = chain_entry(self.sum, entry);
            }
            match snapshot::write(&self.store, meta.last, self.sum, &mut std::io::sink()) {
                Ok(expected) => self.expected.insert(index, expected),
                Err(error) => return fail("snapshots", format!("cannot be written: {error}")),
            };
        }
        let expected = self.expected[&index];
        if expected != meta {
            return fail("snapshots", format!("{node} has {meta:?}, the committed log gives {expected:?}"));
        }
        Ok(())
    }
}
