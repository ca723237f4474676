//! Records the leaders and committed entries along one path of the state-space search, and checks the safety properties
//! that involve more than one node (Figure 3 of the Raft paper).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::cluster_state::{ClusterState, Node};
use super::hashing::{Permutation, StateHasher};
use crate::types::{Entry, EntryId, NodeId, Role, Term};
use crate::verify::property::Property;

#[derive(Clone, Debug, Default)]
pub struct History {
    /// Every leader so far, with its log at the time of its election.
    leaders: BTreeMap<(Term, NodeId), Arc<[EntryId]>>,
    /// Every committed entry, with the lowest term in which any node treated it as committed.
    committed_entries: Vec<(Entry, Term)>,
}

impl History {
    /// Adds the state to the history, and returns the violated properties.
    pub fn observe(&mut self, ClusterState { nodes, .. }: &ClusterState) -> Vec<Property> {
        let mut violations = Vec::new();
        for (id, node) in nodes {
            let Some(raft) = &node.raft else { continue };
            let (term, log) = (raft.current_term(), raft.log());
            if raft.role() == Role::Leader && !self.leaders.contains_key(&(term, *id)) {
                if self.leaders.range((term, NodeId(0))..(term + 1, NodeId(0))).next().is_some() {
                    violations.push(Property::ElectionSafety);
                }
                // Reconstruct the log at the time of the election by leaving out the entries of the leader's own term.
                let earlier_entries = log.range(1, log.last().index).map(|entry| entry.id).filter(|id| id.term < term);
                self.leaders.insert((term, *id), earlier_entries.collect());
            }
            for entry in log.range(1, raft.commit_index()) {
                if let Some((_, commit_term)) = self.committed_entries.iter_mut().find(|(other, _)| other == entry) {
                    *commit_term = term.min(*commit_term);
                    continue;
                }
                if self.committed_entries.iter().any(|(other, _)| other.id.index == entry.id.index) {
                    violations.push(Property::StateMachineSafety);
                }
                self.committed_entries.push((entry.clone(), term));
            }
        }
        let lacks_committed_entry = |((term, _), log): (&(Term, NodeId), &Arc<[EntryId]>)| {
            self.committed_entries.iter().any(|(entry, commit_term)| commit_term < term && !log.contains(&entry.id))
        };
        if self.leaders.iter().any(lacks_committed_entry) {
            violations.push(Property::LeaderCompleteness);
        }
        let logs: Vec<&Vec<Entry>> = nodes.values().map(|node: &Arc<Node>| &node.disk.entries).collect();
        for (index, log) in logs.iter().enumerate() {
            for other_log in &logs[index + 1..] {
                let last_match = log.iter().zip(*other_log).rposition(|(left, right)| left.id == right.id);
                if last_match.is_some_and(|last_match| log[..=last_match] != other_log[..=last_match]) {
                    violations.push(Property::LogMatching);
                }
            }
        }
        violations
    }

    /// Hashes the parts of the history that can still cause a violation.
    ///
    /// The leaders' logs are not hashed. A log that is recorded here causes a later violation only if a leader of an
    /// older term commits an entry after the election. The search also tries the commit before the election, and finds
    /// the violation in that order.
    pub fn state_hash(&self, nodes: &BTreeMap<NodeId, Arc<Node>>, permutation: &Permutation) -> u128 {
        let mut hasher = StateHasher::new();
        // Skip the leaders of terms that all nodes have left, because no second leader can be elected there.
        let min_term = nodes.values().map(|node| node.disk.current_term).min().unwrap_or_default();
        let leader_hashes = self.leaders.range((min_term, NodeId(0))..).map(|((term, id), _)| {
            let mut leader_hasher = StateHasher::new();
            leader_hasher.add(term << 8 | permutation.encode_node(*id));
            leader_hasher.finish() as u64
        });
        // Sum the hashes, so that their order does not matter.
        hasher.add(leader_hashes.fold(0, u64::wrapping_add));
        let entry_hashes = self.committed_entries.iter().map(|(entry, commit_term)| {
            let mut entry_hasher = StateHasher::new();
            entry_hasher.add(permutation.encode_entry(entry) ^ commit_term << 56);
            entry_hasher.finish() as u64
        });
        hasher.add(entry_hashes.fold(0, u64::wrapping_add));
        hasher.finish()
    }
}
