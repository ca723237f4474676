//! Polls the nodes for their status, and draws conclusions from the replies.
//!
//! `poll.rs` requests the status of all nodes. `faults.rs` asks a node for its active faults.
//! `size_mismatch.rs` checks the number of addresses. `pre_vote.rs` and `cluster_ids.rs` compare the nodes. This file
//! finds the leader and the untrusted nodes among the statuses. Each status lists the nodes that its sender distrusts,
//! each with a reason, such as the name of a [`Distrust`].

mod cluster_ids;
mod faults;
mod poll;
mod pre_vote;
mod size_mismatch;

use std::time::Duration;

use raft_lab::types::{Distrust, NodeId};
use raft_lab::wire::client::NodeStatus;

pub use cluster_ids::{check_one_cluster, describe_cluster_ids, describe_disagreement};
pub use faults::query_active_faults;
pub use poll::{
    PolledNode, StopEarly, check_all_were_asked, connect_with_status, node_failures, poll_all, poll_briefly, poll_node,
    poll_once, poll_responsive, statuses_of,
};
pub use pre_vote::common_pre_vote;
pub use size_mismatch::SizeMismatch;

/// The lower bound of the default election timeout. It is assumed for a node that does not report its own.
const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// Returns the status of the leader, if any. If several nodes report being leader, picks the one with the highest term,
/// because the others have been deposed.
pub fn find_leader_status<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    statuses.into_iter().filter(|status| status.leads()).max_by_key(|status| status.term)
}

/// If a leader has not heard from a majority for more than its election timeout, returns for how long.
pub fn time_without_quorum(leader_status: &NodeStatus) -> Option<Duration> {
    let election_timeout = leader_status.election_timeout.map_or(DEFAULT_ELECTION_TIMEOUT, |(min, _)| min);
    leader_status.heard.filter(|since_majority| *since_majority > election_timeout)
}

/// Returns whether the node that has sent `status` has a connection to `peer`.
pub fn is_connected_to(status: &NodeStatus, peer: NodeId) -> bool {
    status.peers.iter().any(|&(node, is_connected)| node == peer && is_connected)
}

/// Returns the nodes whose votes and acknowledgements do not count, because they have lost their disks.
pub fn untrusted_nodes(statuses: &[&NodeStatus]) -> Vec<NodeId> {
    let Some(source) = best_source_of_untrusted_list(statuses) else { return Vec::new() };
    let Some(untrusted_list) = &source.untrusted else { return Vec::new() };
    let has_uncommitted_entries = source.commit < source.last.index;

    let mut nodes = Vec::new();
    for (node, reason) in untrusted_list {
        let has_replaced_disk = reason == Distrust::OtherDisk.name();
        // A node's votes count again once its readmission entry is committed. But the node is listed as
        // `BeingReadmitted` until it learns of the commit. If all entries are committed, that entry is too.
        let awaits_readmission = reason == Distrust::BeingReadmitted.name() && has_uncommitted_entries;
        if has_replaced_disk || awaits_readmission {
            nodes.push(*node);
        }
    }
    nodes
}

/// Returns the status that has the most reliable list of untrusted nodes. The leader's status is preferred.
///
/// Without a leader, picks the status that reports the most replaced disks. The other lists may be incomplete, because
/// a node detects a peer's new disk only while it is connected to that peer. Ties go to the most up-to-date log.
pub fn best_source_of_untrusted_list<'a>(statuses: &[&'a NodeStatus]) -> Option<&'a NodeStatus> {
    if let Some(leader_status) = find_leader_status(statuses.iter().copied()) {
        return Some(leader_status);
    }

    statuses.iter().copied().max_by_key(|status| (count_replaced_disks(status), status.last))
}

fn count_replaced_disks(status: &NodeStatus) -> usize {
    let Some(untrusted_list) = &status.untrusted else { return 0 };
    untrusted_list.iter().filter(|(_, reason)| reason == Distrust::OtherDisk.name()).count()
}
