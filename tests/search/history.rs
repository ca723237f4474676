//! What has ever been true in a story, and what that breaks: the promises of Figure 3 that concern more than one node.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::cluster_state::{Node, Situation};
use super::hashing::{Mix, Names};
use crate::types::{Entry, EntryId, NodeId, Role, Term};
use crate::verify::property::Property;

#[derive(Clone, Debug, Default)]
pub struct History {
    /// Each leader, with the log that it was elected with.
    leaders: BTreeMap<(Term, NodeId), Arc<[EntryId]>>,
    /// Each committed entry, with the first term in which a node knew it.
    committed: Vec<(Entry, Term)>,
}

impl History {
    /// Which promises does the situation break?
    pub fn look(&mut self, Situation { nodes, .. }: &Situation) -> Vec<Property> {
        let mut broken = Vec::new();
        for (id, node) in nodes {
            let Some(raft) = &node.raft else { continue };
            let (term, log) = (raft.current_term(), raft.log());
            if raft.role() == Role::Leader && !self.leaders.contains_key(&(term, *id)) {
                if self.leaders.range((term, NodeId(0))..(term + 1, NodeId(0))).next().is_some() {
                    broken.push(Property::ElectionSafety);
                }
                // The first entry of its term is its own.
                let before = log.range(1, log.last().index).map(|entry| entry.id).filter(|id| id.term < term);
                self.leaders.insert((term, *id), before.collect());
            }
            for one in log.range(1, raft.commit_index()) {
                if let Some((_, since)) = self.committed.iter_mut().find(|(known, _)| known == one) {
                    *since = term.min(*since);
                    continue;
                }
                if self.committed.iter().any(|(known, _)| known.id.index == one.id.index) {
                    broken.push(Property::StateMachineSafety);
                }
                self.committed.push((one.clone(), term));
            }
        }
        let lacks = |((term, _), log): (&(Term, NodeId), &Arc<[EntryId]>)| {
            self.committed.iter().any(|(one, since)| since < term && !log.contains(&one.id))
        };
        if self.leaders.iter().any(lacks) {
            broken.push(Property::LeaderCompleteness);
        }
        let logs: Vec<&Vec<Entry>> = nodes.values().map(|node: &Arc<Node>| &node.disk.entries).collect();
        for (at, one) in logs.iter().enumerate() {
            for other in &logs[at + 1..] {
                let last = one.iter().zip(*other).rposition(|(mine, its)| mine.id == its.id);
                if last.is_some_and(|last| one[..=last] != other[..=last]) {
                    broken.push(Property::LogMatching);
                }
            }
        }
        broken
    }

    /// What can still matter, as a number. What an old leader commits after a new one was elected, it could have
    /// committed before, with the same moves: so the logs of leaders do not count.
    pub fn likeness(&self, nodes: &BTreeMap<NodeId, Arc<Node>>, names: &Names) -> u128 {
        let mut mix = Mix::new();
        // No new leader can come in a term that all nodes have left.
        let lowest = nodes.values().map(|node| node.disk.current_term).min().unwrap_or_default();
        let leaders = self.leaders.range((lowest, NodeId(0))..).map(|((term, id), _)| {
            let mut one = Mix::new();
            one.add(term << 8 | names.node(*id));
            one.end() as u64
        });
        mix.add(leaders.fold(0, u64::wrapping_add));
        let committed = self.committed.iter().map(|(one, since)| {
            let mut known = Mix::new();
            known.add(names.entry(one) ^ since << 56);
            known.end() as u64
        });
        mix.add(committed.fold(0, u64::wrapping_add));
        mix.end()
    }
}
