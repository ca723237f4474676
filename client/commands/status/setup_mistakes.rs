//! Finds mistakes in the setup of a cluster, by comparing the answers of its nodes. `client status` prints them.
//!
//! There are two kinds of mistakes: the nodes do not belong to one cluster, or they cannot connect to each other.
//!
//! A [`PolledNode`] has the status of a node, or the reason why it has not answered. Its `details` are further answers,
//! which the caller must have requested.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::PROBE_TIMEOUT;
use raft_lab::text::join_with_and;
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::Fault;

use crate::net::status::{PolledNode, connect_with_status, describe_cluster_ids, describe_disagreement, statuses_of};

const CONNECTION_MANUAL: &str = "See \"If nodes do not connect\" in client/docs/cluster.md";

/// A node that has run for a shorter time may still be setting up its connections.
const STARTUP_TIME: Duration = Duration::from_secs(5);
/// The time that a node gets to replace a lost connection.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// Describes the mistake if the nodes that have answered are not the members of one cluster.
pub fn describe_cluster_mismatch(nodes: &[PolledNode]) -> Option<String> {
    describe_separate_clusters(nodes)
        .or_else(|| describe_size_mismatch(nodes))
        .or_else(|| describe_duplicate_node(nodes))
        .or_else(|| describe_cluster_id_mismatch(nodes))
}

/// Nodes of different clusters reject each other. So if the cluster IDs differ although each node is connected to all
/// its peers, the nodes are not peers, and only the list of addresses is wrong.
fn describe_separate_clusters(nodes: &[PolledNode]) -> Option<String> {
    let mut peers = statuses_of(nodes).flat_map(|status| &status.peers);
    if peers.any(|(_, is_connected)| !is_connected) {
        return None;
    }

    let ids = describe_cluster_ids(nodes, |polled| polled.address.clone())?;
    Some(format!(
        "These nodes are not one cluster: the cluster ID is {ids}; help: correct CLUSTER or --cluster, so that it \
         lists the nodes of only one cluster"
    ))
}

fn describe_size_mismatch(nodes: &[PolledNode]) -> Option<String> {
    let size_of_each_node = statuses_of(nodes).map(|status| (status.node, status.size)).collect();
    let sizes = describe_disagreement(size_of_each_node)?;
    Some(format!(
        "These nodes are not one cluster: the cluster size is {sizes}; help: delete no data, and start all nodes with \
         the size of those that have your strings. {CONNECTION_MANUAL}"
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
    let address_list = join_with_and(addresses);
    Some(format!(
        "{node} answers at {address_list}: either two nodes have the same --id, or --cluster (CLUSTER) lists one node \
         twice; help: correct the --id or the list. {CONNECTION_MANUAL}"
    ))
}

/// All data directories of one cluster have the same cluster ID.
fn describe_cluster_id_mismatch(nodes: &[PolledNode]) -> Option<String> {
    let ids = describe_cluster_ids(nodes, |polled| polled.node.to_string())?;
    Some(format!(
        "These nodes are not one cluster: the cluster ID is {ids}. Either side may hold the only copy of its strings, \
         so delete no data directory; help: correct the addresses in CLUSTER or --cluster or, if they are right, \
         follow \"Rebuild the cluster\" in client/docs/data.md"
    ))
}

/// For each running node that other nodes cannot connect to (the *target*), those other nodes (the *sources*). For
/// example, `{node_3: [node_1, node_2]}` means that node_1 and node_2 cannot connect to node_3.
type MissingConnections = BTreeMap<NodeId, Vec<NodeId>>;

/// Finds the connections that are missing between running nodes.
///
/// A connection is also missing for a moment while a node replaces it. So if one is missing, this function waits, and
/// asks the node again.
pub fn poll_missing_connections(nodes: &[PolledNode]) -> MissingConnections {
    let settled_nodes = find_settled_nodes(nodes);
    let mut affected_nodes = Vec::new();
    for node in &settled_nodes {
        if settled_nodes.iter().any(|other| node.lacks_connection_to(other)) {
            affected_nodes.push(node);
        }
    }
    if affected_nodes.is_empty() {
        return MissingConnections::new();
    }

    thread::sleep(RECONNECT_TIME);
    recheck_connections(&affected_nodes, &settled_nodes)
}

/// Returns one line per target.
pub fn describe_missing_connections(missing_connections: &MissingConnections) -> String {
    let mut lines = String::new();
    for (target, sources) in missing_connections {
        let source_list = join_with_and(sources);
        lines += &format!(
            "{source_list} cannot connect to {target}, although {target} is running; help: check the firewall and \
             the address of {target}. {CONNECTION_MANUAL}\n"
        );
    }
    lines
}

/// A node that has answered, and has run for at least [`STARTUP_TIME`].
struct SettledNode<'a> {
    address: &'a str,
    status: &'a NodeStatus,
    faults: &'a [Fault],
}

fn find_settled_nodes(nodes: &[PolledNode]) -> Vec<SettledNode<'_>> {
    let mut settled_nodes = Vec::new();
    for polled in nodes {
        if let Ok(status) = &polled.status
            && status.uptime >= STARTUP_TIME
        {
            let faults = polled.faults.as_deref().unwrap_or_default();
            settled_nodes.push(SettledNode { address: &polled.address, status, faults });
        }
    }
    settled_nodes
}

impl SettledNode<'_> {
    /// Returns whether this node is not connected to `other`, and no fault from `client fault` explains that.
    fn lacks_connection_to(&self, other: &SettledNode) -> bool {
        let is_intended = self.has_fault_on_link_to(other) || other.has_fault_on_link_to(self);
        reports_no_connection(self.status, other.status.node) && !is_intended
    }

    fn has_fault_on_link_to(&self, other: &SettledNode) -> bool {
        self.faults.iter().any(|fault| fault.peers().contains(&other.status.node))
    }
}

/// Returns whether `status` lists `peer` as not connected.
fn reports_no_connection(status: &NodeStatus, peer: NodeId) -> bool {
    status.peers.contains(&(peer, false))
}

/// Asks each of the `sources` for its status again, to see whether it still cannot connect to some of the `targets`.
fn recheck_connections(sources: &[&SettledNode], targets: &[SettledNode]) -> MissingConnections {
    let mut sources_by_target = MissingConnections::new();
    for source in sources {
        let Ok((_, new_status)) = connect_with_status(source.address, PROBE_TIMEOUT) else { continue };

        for target in targets {
            let was_missing = source.lacks_connection_to(target);
            let is_still_missing = reports_no_connection(&new_status, target.status.node);
            if was_missing && is_still_missing {
                sources_by_target.entry(target.status.node).or_default().push(source.status.node);
            }
        }
    }
    sources_by_target
}
