//! Which disks are trusted, what they have voted, and what the lost ones held; and what a snapshot must be.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::Store;
use crate::store::snapshot;
use crate::types::sum::chain_entry;
use crate::types::{DiskId, Entry, Index, NodeId, Persistent, SnapshotMeta, Term};

use super::checker::{Checked, fail};
use super::disk::SimDisk;

#[derive(Default)]
pub struct Ledger {
    /// Every disk that was ever trusted, with the term of the entry that readmitted its node first: its votes count in
    /// later terms.
    admitted: BTreeMap<DiskId, Term>,
    /// The trusted disk of each node, by the committed log.
    trusted: BTreeMap<NodeId, DiskId>,
    /// The content of disks that were taken out: others had counted these copies. They were real. As long as the node
    /// is not readmitted, no node can win without the other copies. A readmission takes an entry on a majority without
    /// it, and with that entry all before it.
    gone: BTreeMap<DiskId, Persistent>,
    /// The votes that left a node, and its own vote for itself.
    votes: BTreeMap<(Term, NodeId, DiskId), NodeId>,
}

impl Ledger {
    /// The nodes' first disks.
    pub fn meets(&mut self, disks: &[SimDisk]) {
        for (disk, node) in disks.iter().zip((1..).map(NodeId)) {
            self.admitted.insert(disk.id, 0);
            self.trusted.insert(node, disk.id);
        }
    }

    pub fn taken_out(&mut self, disk: DiskId, content: Persistent) {
        self.gone.insert(disk, content);
    }

    /// The entry that readmits the node with this disk is committed.
    pub fn readmitted(&mut self, node: NodeId, disk: DiskId, term: Term) {
        self.admitted.entry(disk).or_insert(term);
        self.trusted.insert(node, disk);
    }

    /// The nodes whose present disk is not the trusted one.
    pub fn untrusted(&self, disks: &[SimDisk]) -> Vec<usize> {
        let trusted = |n: &usize| self.trusted.get(&NodeId(*n as u64 + 1)) == Some(&disks[*n].id);
        (0..disks.len()).filter(|n| !trusted(n)).collect()
    }

    /// Was the disk put in or taken out since the beginning?
    pub fn was_exchanged(&self, disk: DiskId) -> bool {
        self.admitted.get(&disk) != Some(&0) || self.gone.contains_key(&disk)
    }

    /// Does a vote with this disk count in the term?
    pub fn vote_counts(&self, disk: DiskId, term: Term) -> bool {
        self.admitted.get(&disk).is_some_and(|since| *since < term)
    }

    pub fn voted(&mut self, node: NodeId, disk: DiskId, term: Term, candidate: NodeId) -> Checked {
        let vote = *self.votes.entry((term, node, disk)).or_insert(candidate);
        if vote != candidate {
            return fail("one vote", format!("{node} votes for {vote} and for {candidate} in t{term}"));
        }
        Ok(())
    }

    /// How many others have really voted for the candidate.
    pub fn votes_for(&self, candidate: NodeId, term: Term) -> usize {
        let none = DiskId(0);
        let all = self.votes.range((term, NodeId(0), none)..(term + 1, NodeId(0), none));
        let true_votes = all.filter(|((_, voter, disk), vote)| {
            **vote == candidate && *voter != candidate && self.vote_counts(*disk, term)
        });
        true_votes.map(|((_, voter, _), _)| *voter).collect::<BTreeSet<_>>().len()
    }

    /// How many of the trusted disks have the entry, or had it when the disk was taken out?
    pub fn copies(&self, entry: &Entry, disks: &[SimDisk]) -> usize {
        let held = |log: &Persistent| log.entry(entry.id.index) == Some(entry);
        let counts = |(disk, node): &(&SimDisk, NodeId)| {
            let trusted = self.trusted.get(node);
            (trusted == Some(&disk.id) && held(&disk.durable))
                || trusted.and_then(|id| self.gone.get(id)).is_some_and(held)
        };
        disks.iter().zip((1..).map(NodeId)).filter(counts).count()
    }
}

/// What snapshots must be: the state after a prefix of the committed log, the same on all nodes.
#[derive(Default)]
pub struct Snapshots {
    known: BTreeMap<Index, SnapshotMeta>,
    /// The state after one prefix, and the running checksum through it.
    store: Store,
    sum: u32,
}

impl Snapshots {
    pub fn check(&mut self, node: NodeId, meta: SnapshotMeta, committed: &[Entry]) -> Checked {
        let index = meta.last.index;
        if committed.get(index as usize - 1).is_none_or(|entry| entry.id != meta.last) {
            return fail("snapshots", format!("{node} has one through {}, which is not committed", meta.last));
        }
        if !self.known.contains_key(&index) {
            if self.store.last_applied() > index {
                (self.store, self.sum) = (Store::new(), 0);
            }
            for entry in &committed[self.store.last_applied() as usize..index as usize] {
                self.store.apply(entry);
                self.sum = chain_entry(self.sum, entry);
            }
            match snapshot::write(&self.store, meta.last, self.sum, &mut std::io::sink()) {
                Ok(right) => self.known.insert(index, right),
                Err(error) => return fail("snapshots", format!("cannot be written: {error}")),
            };
        }
        let right = self.known[&index];
        if right != meta {
            return fail("snapshots", format!("{node} has {meta:?}, the committed log gives {right:?}"));
        }
        Ok(())
    }
}
