//! Records the leaders and committed entries along one path of the state-space search, and checks the safety properties
//! that involve more than one node (Figure 3 of the Raft paper).
//!
//! The history decides which later states are violations. So it is part of the hash by which the search recognizes a
//! state that it has already visited.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::cluster_state::{ClusterState, Node};
use super::hashing::{Permutation, StateHasher};
use crate::raft::Raft;
use crate::types::{Entry, NodeId, Role, Term};
use crate::verify::property::Property;

#[derive(Clone, Debug, Default)]
pub struct History {
    /// Every leader so far, with its log at the time of its election.
    leaders: BTreeMap<(Term, NodeId), Arc<[Entry]>>,
    committed_entries: Vec<CommittedEntry>,
}

#[derive(Clone, Debug)]
struct CommittedEntry {
    entry: Entry,
    /// The lowest term in which any node treated the entry as committed.
    commit_term: Term,
}

impl History {
    /// Adds the state to the history, and returns the violated properties.
    pub fn observe(&mut self, cluster: &ClusterState) -> Vec<Property> {
        let mut violations = Vec::new();
        for (&id, node) in &cluster.nodes {
            let Some(raft) = &node.raft else { continue };
            if raft.role() == Role::Leader {
                self.record_leader(id, raft, &mut violations);
            }
            self.record_committed_entries(raft, &mut violations);
        }

        self.check_leader_completeness(&mut violations);
        check_log_matching(cluster, &mut violations);
        violations
    }

    /// Records the leader if it is new, and checks Election Safety: at most one leader is elected in a term.
    fn record_leader(&mut self, id: NodeId, raft: &Raft, violations: &mut Vec<Property>) {
        let term = raft.current_term();
        if self.leaders.contains_key(&(term, id)) {
            return;
        }

        let term_has_other_leader = self.leaders.keys().any(|&(leader_term, _)| leader_term == term);
        if term_has_other_leader {
            violations.push(Property::ElectionSafety);
        }

        // Reconstruct the log at the time of the election by leaving out the entries of the leader's own term.
        let log = raft.log();
        let all_entries = log.range(1, log.last().index);
        let log_at_election = all_entries.filter(|entry| entry.id.term < term).cloned();
        self.leaders.insert((term, id), log_at_election.collect());
    }

    /// Records the node's committed entries, and checks State Machine Safety: no two different entries are committed at
    /// the same index.
    fn record_committed_entries(&mut self, raft: &Raft, violations: &mut Vec<Property>) {
        let term = raft.current_term();
        for entry in raft.log().range(1, raft.commit_index()) {
            if let Some(known) = self.committed_entries.iter_mut().find(|known| known.entry == *entry) {
                known.commit_term = known.commit_term.min(term);
                continue;
            }

            if self.committed_entries.iter().any(|known| known.entry.id.index == entry.id.index) {
                violations.push(Property::StateMachineSafety);
            }
            self.committed_entries.push(CommittedEntry { entry: entry.clone(), commit_term: term });
        }
    }

    /// An entry that is committed in some term must be in the logs of the leaders of all later terms.
    fn check_leader_completeness(&self, violations: &mut Vec<Property>) {
        for (&(leader_term, _), leader_log) in &self.leaders {
            for CommittedEntry { entry, commit_term } in &self.committed_entries {
                if *commit_term < leader_term && !leader_log.contains(entry) {
                    violations.push(Property::LeaderCompleteness);
                    return;
                }
            }
        }
    }

    /// Hashes the parts of the history that can still cause a violation, after renumbering the nodes with
    /// `permutation`.
    ///
    /// The leaders' logs are not hashed, although they can cause a later violation in one case. Suppose that B is
    /// elected in term 2 without some entry, and that A, the leader of term 1, commits the entry afterwards. The search
    /// may skip this path. But it also tries the path on which A commits first, and there it finds the violation when B
    /// is elected.
    pub fn state_hash(&self, nodes: &BTreeMap<NodeId, Arc<Node>>, permutation: &Permutation) -> u128 {
        // Skip the leaders of terms that all nodes have left, because no second leader can be elected there.
        let min_term = nodes.values().map(|node| node.disk.current_term).min().unwrap_or_default();
        let recent_leaders = self.leaders.keys().filter(|(term, _)| *term >= min_term);

        // Encode each leader and each entry as one number. The shifts keep the term apart from the rest.
        let leaders = recent_leaders.map(|&(term, id)| (term << 8) | permutation.encode_node(id));
        let entries = self.committed_entries.iter().map(|committed| {
            let entry = permutation.encode_entry(&committed.entry);
            (committed.commit_term << 56) ^ entry
        });

        let mut hasher = StateHasher::new();
        hasher.add(unordered_hash(leaders));
        hasher.add(unordered_hash(entries));
        hasher.finish()
    }
}

/// If two logs have an entry with the same index and term, they must be identical up to that entry.
fn check_log_matching(cluster: &ClusterState, violations: &mut Vec<Property>) {
    let logs: Vec<&Vec<Entry>> = cluster.nodes.values().map(|node| &node.disk.entries).collect();
    for (node_index, &log) in logs.iter().enumerate() {
        for &other_log in &logs[node_index + 1..] {
            let common_len = log.len().min(other_log.len());
            let last_match = (0..common_len).rfind(|&position| log[position].id == other_log[position].id);
            let Some(last_match) = last_match else { continue };
            if log[..=last_match] != other_log[..=last_match] {
                violations.push(Property::LogMatching);
            }
        }
    }
}

/// Sums the hashes of the values, so that their order does not matter.
fn unordered_hash(values: impl Iterator<Item = u64>) -> u64 {
    let mut checksum: u64 = 0;
    for value in values {
        let mut hasher = StateHasher::new();
        hasher.add(value);
        checksum = checksum.wrapping_add(hasher.finish() as u64);
    }
    checksum
}
