//! The numbers that `client status` computes from the nodes' answers, for both its table and its JSON output.

use raft_lab::types::Index;
use raft_lab::wire::client::NodeStatus;

use crate::net::status::{PolledNode, statuses_of};

/// Returns the highest commit index that any node has reached itself or has received from a leader.
pub fn max_commit_index(nodes: &[PolledNode]) -> Index {
    statuses_of(nodes).map(|status| status.leader_commit).max().unwrap_or(0)
}

/// Returns how many committed entries the node has not applied yet. `max_commit` comes from [`max_commit_index`].
pub fn lag(status: &NodeStatus, max_commit: Index) -> u64 {
    max_commit.saturating_sub(status.applied)
}

pub fn connected_peer_count(status: &NodeStatus) -> usize {
    status.peers.iter().filter(|(_, is_connected)| *is_connected).count()
}
