//! Finds out from the nodes' answers what the user can undo if a cluster does not serve requests.

use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;

use crate::net::error::Outage;
use crate::net::status::{PolledNode, statuses_of, untrusted_nodes};

/// `failures` has the nodes that have not replied. The faults of `polled_nodes` must have been queried.
pub fn find_outage(
    cluster: &Cluster,
    failures: impl IntoIterator<Item = (NodeId, NoAnswerKind)>,
    polled_nodes: &[PolledNode],
) -> Outage {
    let statuses: Vec<&NodeStatus> = statuses_of(polled_nodes).collect();

    let mut stopped = Vec::new();
    let mut timed_out = Vec::new();
    for (node, kind) in failures {
        // A node may have answered only the poll, and the list of addresses can be longer than the cluster.
        let is_absent = statuses.iter().all(|status| status.node != node && node.0 <= status.size);
        if is_absent && kind.is_stopped() {
            stopped.push(node);
        } else if is_absent && kind == NoAnswerKind::TimedOut {
            timed_out.push(node);
        }
    }

    Outage {
        cluster: cluster.clone(),
        stopped,
        timed_out,
        has_faults: polled_nodes.iter().any(|node| node.faults.as_ref().is_some_and(|faults| !faults.is_empty())),
        has_untrusted_node: !untrusted_nodes(&statuses).is_empty(),
        has_log_problem: statuses.iter().any(|status| status.has_missing_entry() || status.has_conflicting_log()),
    }
}
