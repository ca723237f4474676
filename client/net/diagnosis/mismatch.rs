//! Finds out from the nodes' answers whether they were set up as one cluster.

use std::collections::BTreeMap;

use raft_lab::text::join_with_and;
use raft_lab::types::NodeId;

use crate::net::status::{PolledNode, describe_cluster_ids, describe_disagreement, statuses_of};

pub const CONNECTION_MANUAL: &str = "See \"If nodes do not connect\" in client/docs/cluster.md";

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
