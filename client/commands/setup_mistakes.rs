//! Finds mistakes in the setup of a cluster, by comparing the answers of its nodes. `client status` prints them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::PROBE_TIMEOUT;
use raft_lab::text::join_with_and;
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;

use crate::net::status::{NodeDetails, PolledNode, connect_with_status, statuses_of};

/// A node that has run for a shorter time may still be setting up its connections.
const STARTUP_TIME: Duration = Duration::from_secs(5);
/// The time that a node gets to replace a lost connection.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// Describes the mistake if the nodes that have answered are not the members of one cluster.
pub fn describe_conflict(nodes: &[PolledNode], details: &[NodeDetails]) -> Option<String> {
    describe_size_conflict(nodes)
        .or_else(|| describe_duplicate_node(nodes))
        .or_else(|| describe_cluster_id_conflict(nodes, details))
}

fn describe_size_conflict(nodes: &[PolledNode]) -> Option<String> {
    let sizes = list_if_different(statuses_of(nodes).map(|status| (status.node, status.size)))?;
    Some(format!(
        "These nodes are not one cluster: the cluster size is {sizes}; help: start all nodes with the same --peers or \
         --cluster-size (CLUSTER_SIZE). A node needs an empty data directory to change its size"
    ))
}

fn describe_duplicate_node(nodes: &[PolledNode]) -> Option<String> {
    let mut addresses_by_node: BTreeMap<NodeId, Vec<&str>> = BTreeMap::new();
    for polled in nodes {
        if let Ok(status) = &polled.status {
            addresses_by_node.entry(status.node).or_default().push(&polled.address);
        }
    }

    let (node, addresses) = addresses_by_node.iter().find(|(_, addresses)| addresses.len() > 1)?;
    Some(format!(
        "{node} answers at {}: either two nodes have the same --id, or --cluster (CLUSTER) lists one node twice; help: \
         correct the --id or the list. A node that gets a new --id needs its own data directory or, if it has none \
         yet, another, empty one",
        join_with_and(addresses)
    ))
}

fn describe_cluster_id_conflict(nodes: &[PolledNode], details: &[NodeDetails]) -> Option<String> {
    let known_ids = nodes.iter().zip(details).filter_map(|(polled, details)| Some((polled.node, details.cluster_id?)));
    let ids = list_if_different(known_ids)?;
    Some(format!(
        "These nodes are not one cluster: the cluster ID is {ids}. Either side may hold the only copy of its strings, \
         so delete no data directory; help: if a node runs in the wrong directory, restart it in the right one. \
         Otherwise see \"Data of two clusters\" in client/docs/data.md"
    ))
}

/// Lists which nodes have which value, as in `1 on node_1, 3 on node_2 and node_3`. Returns `None` if all agree.
fn list_if_different<T: Ord + Display>(values: impl Iterator<Item = (NodeId, T)>) -> Option<String> {
    let mut nodes_by_value: BTreeMap<T, Vec<NodeId>> = BTreeMap::new();
    for (node, value) in values {
        nodes_by_value.entry(value).or_default().push(node);
    }
    if nodes_by_value.len() < 2 {
        return None;
    }

    let groups = nodes_by_value.iter().map(|(value, nodes)| format!("{value} on {}", join_with_and(nodes)));
    Some(Vec::from_iter(groups).join(", "))
}

/// Returns a line for each running node that other nodes cannot connect to.
///
/// A connection is also missing for a moment while a node replaces it. So if one is missing, this function waits, and
/// asks the node again.
pub fn describe_missing_connections(nodes: &[PolledNode], details: &[NodeDetails]) -> String {
    let settled_nodes = settled_nodes(nodes, details);
    let lacks_connection = |from: &&SettledNode| settled_nodes.iter().any(|to| from.lacks_connection_to(to));
    let affected_nodes = Vec::from_iter(settled_nodes.iter().filter(lacks_connection));
    if affected_nodes.is_empty() {
        return String::new();
    }
    thread::sleep(RECONNECT_TIME);

    let mut sources_by_target: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
    for from in affected_nodes {
        let Ok((_, new_status)) = connect_with_status(from.address, PROBE_TIMEOUT) else { continue };
        for to in &settled_nodes {
            if from.lacks_connection_to(to) && new_status.peers.contains(&(to.status.node, false)) {
                sources_by_target.entry(to.status.node).or_default().push(from.status.node);
            }
        }
    }

    let mut lines = String::new();
    for (target, sources) in sources_by_target {
        lines += &format!(
            "{} cannot connect to {target}, although {target} is running; help: check the firewall, --id and --listen \
             of {target}, and its address in --peers on all nodes\n",
            join_with_and(&sources)
        );
    }
    lines
}

/// A node that has answered, and has run for at least [`STARTUP_TIME`].
struct SettledNode<'a> {
    address: &'a str,
    status: &'a NodeStatus,
    details: &'a NodeDetails,
}

fn settled_nodes<'a>(nodes: &'a [PolledNode], details: &'a [NodeDetails]) -> Vec<SettledNode<'a>> {
    let mut settled_nodes = Vec::new();
    for (polled, details) in nodes.iter().zip(details) {
        if let Ok(status) = &polled.status
            && status.uptime >= STARTUP_TIME
        {
            settled_nodes.push(SettledNode { address: &polled.address, status, details });
        }
    }
    settled_nodes
}

impl SettledNode<'_> {
    /// Returns whether this node is not connected to `other`, and no injected fault explains that.
    fn lacks_connection_to(&self, other: &SettledNode) -> bool {
        let is_disconnected = self.status.peers.contains(&(other.status.node, false));
        is_disconnected && !self.has_fault_on_link_to(other) && !other.has_fault_on_link_to(self)
    }

    fn has_fault_on_link_to(&self, other: &SettledNode) -> bool {
        self.details.faults.iter().flatten().any(|fault| fault.peers().contains(&other.status.node))
    }
}
