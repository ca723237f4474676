//! Records the variables of the simulated nodes that their log lines do not always show, for the web page.

use super::state::{VirtualCluster, VirtualNode};
use crate::types::{Index, NodeId};

/// The variables of all nodes, after a line of the story has changed one of them.
#[derive(Debug)]
pub struct Variables {
    /// The number of that line, as in [`RunLine::step`](super::RunLine::step).
    pub step: usize,
    /// In the order of the nodes' ids.
    pub nodes: Vec<NodeVariables>,
}

#[derive(Debug, PartialEq)]
pub struct NodeVariables {
    pub voted_for: Option<NodeId>,
    /// Empty unless the node is a leader.
    pub followers: Vec<FollowerIndexes>,
}

/// A leader's nextIndex and matchIndex for one follower.
#[derive(Debug, PartialEq)]
pub struct FollowerIndexes {
    pub id: NodeId,
    pub next_index: Index,
    pub match_index: Index,
}

/// Adds the variables after story line `step` to `history`, unless they are unchanged.
pub(super) fn record(history: &mut Vec<Variables>, step: usize, cluster: &VirtualCluster) {
    let nodes: Vec<NodeVariables> = cluster.nodes.values().map(variables_of).collect();

    let is_unchanged = history.last().is_some_and(|previous| previous.nodes == nodes);
    if !is_unchanged {
        history.push(Variables { step, nodes });
    }
}

fn variables_of(node: &VirtualNode) -> NodeVariables {
    let mut followers = Vec::new();
    if let Some(raft) = &node.raft {
        for (id, next_index, match_index) in raft.progress() {
            followers.push(FollowerIndexes { id, next_index, match_index });
        }
    }

    NodeVariables { voted_for: node.synced.voted_for, followers }
}
