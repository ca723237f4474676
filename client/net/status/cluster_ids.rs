//! Compares the cluster IDs of the nodes that have replied. One mistyped port can lead to a node of another cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Display;

use raft_lab::text::join_with_and;
use raft_lab::types::ClusterId;

use super::poll::PolledNode;
use crate::net::error::{Error, Help};

/// Fails if the nodes belong to several clusters. A node without an ID is no second cluster: it may just be new.
pub fn check_one_cluster(nodes: &[PolledNode]) -> Result<(), Error> {
    let Some(ids) = describe_cluster_ids(nodes, |polled| polled.address.clone()) else { return Ok(()) };

    let addresses = addresses_of_largest_cluster(nodes).join(",");
    let problem =
        format!("the nodes at these addresses are not one cluster, so none was changed: the cluster ID is {ids}");
    let help = format!(
        "help: list all nodes of one cluster, and no others. Of these addresses, one cluster has --cluster {addresses}"
    );
    Err(Error::new(problem).with_help(Help::Text(help)))
}

/// Lists which nodes have which cluster ID, or returns `None` if all known IDs agree. `label` names a node.
pub fn describe_cluster_ids(nodes: &[PolledNode], label: fn(&PolledNode) -> String) -> Option<String> {
    let mut known_ids = Vec::new();
    for polled in nodes {
        if let Some(id) = cluster_id(polled) {
            known_ids.push((label(polled), id));
        }
    }
    describe_disagreement(known_ids)
}

/// Lists which nodes have which value, as in `1 on node_1, 3 on node_2 and node_3`. Returns `None` if all agree.
pub fn describe_disagreement<N: Display, T: Ord + Display>(values: Vec<(N, T)>) -> Option<String> {
    let mut nodes_by_value: BTreeMap<T, Vec<N>> = BTreeMap::new();
    for (node, value) in values {
        nodes_by_value.entry(value).or_default().push(node);
    }
    if nodes_by_value.len() < 2 {
        return None;
    }

    let mut groups = Vec::new();
    for (value, nodes) in &nodes_by_value {
        groups.push(format!("{value} on {}", join_with_and(nodes)));
    }
    Some(groups.join(", "))
}

/// A tie goes to the cluster that is listed first.
fn addresses_of_largest_cluster(nodes: &[PolledNode]) -> Vec<&str> {
    let addresses_of = |id| -> Vec<&str> {
        let members = nodes.iter().filter(|polled| cluster_id(polled) == Some(id));
        members.map(|polled| polled.address.as_str()).collect()
    };

    let lists = nodes.iter().filter_map(cluster_id).map(addresses_of);
    lists.min_by_key(|addresses| Reverse(addresses.len())).unwrap_or_default()
}

fn cluster_id(polled: &PolledNode) -> Option<ClusterId> {
    polled.status.as_ref().ok()?.cluster
}
