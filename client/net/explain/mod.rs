//! Formats the messages that explain why a request is still pending or has failed. `cluster_connection.rs` calls these
//! functions. `timeout.rs` formats the error for a timeout, and `two_clusters.rs` that for the address of another
//! cluster. `endpoints.rs` finds out what is wrong at each address.
//!
//! The request's [`Route`] has recorded the result of contacting each address of the cluster (an *endpoint*).
//! `route.target` says which nodes may serve the request.

mod endpoints;
mod timeout;
mod two_clusters;

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;

use crate::net::advice::nodes_with_verb;
use crate::net::connection::{Connection, is_other_service};
use endpoints::{endpoint_label, has_unready_node, is_leader_busy, is_unconfirmed_by_leader, unanswered_endpoints};
pub use timeout::timeout_error;
use two_clusters::NOT_ONE_CLUSTER;

/// Describes why the request is waiting. For example: `no leader found yet; node_2 and node_3 are unreachable`.
pub fn wait_reason(route: &Route<Connection>, cluster: &Cluster) -> String {
    if route.is_blocked_by_other_cluster() {
        return NOT_ONE_CLUSTER.to_string();
    }
    if let Some(node) = route.slow_disk() {
        return format!("the disk of {node} is slow");
    }

    let stopped_nodes = names_of_stopped_nodes(route, cluster);
    let reason = match route.target {
        Target::AnyNode if has_unready_node(route) => "no node is ready yet",
        Target::Node(_) if has_unready_node(route) => "the node is not ready yet",
        Target::AnyNode | Target::Node(_) => "no answer yet",
        Target::Leader | Target::NodeAsLeader(_) => reason_to_wait_for_leader(route, &stopped_nodes),
    };

    if let Some(address) = address_of_other_service(route) {
        format!("{reason}; another service answers at {address}")
    } else if let Some(nodes_are) = nodes_with_verb(&stopped_nodes) {
        format!("{reason}; {nodes_are} unreachable")
    } else {
        reason.to_string()
    }
}

/// Returns the name of each node that seems to be stopped, or its address if the name is unknown.
fn names_of_stopped_nodes(route: &Route<Connection>, cluster: &Cluster) -> Vec<String> {
    let mut names = Vec::new();
    for endpoint in unanswered_endpoints(route, cluster) {
        if !endpoint.error_kind.is_stopped() {
            continue;
        }

        match endpoint.node {
            Some(node) => names.push(node.to_string()),
            None => names.push(endpoint.address.to_string()),
        }
    }
    names
}

fn reason_to_wait_for_leader(route: &Route<Connection>, stopped_nodes: &[String]) -> &'static str {
    if is_leader_busy(route) {
        "the leader is busy"
    } else if is_unconfirmed_by_leader(route) {
        "not confirmed yet"
    } else if stopped_nodes.is_empty() && any_node_knows_leader(route) {
        "no answer yet from the leader"
    } else {
        "no leader found yet"
    }
}

fn any_node_knows_leader(route: &Route<Connection>) -> bool {
    let mut statuses = route.endpoints().all.iter().filter_map(Endpoint::status);
    statuses.any(|status| status.leader.is_some())
}

/// Returns the first address at which the reply did not come from a node, but from a web server for example.
fn address_of_other_service(route: &Route<Connection>) -> Option<&str> {
    let mut endpoints = route.endpoints().all.iter();
    let endpoint = endpoints.find(|endpoint| endpoint.problem.as_ref().is_some_and(is_other_service))?;
    Some(&endpoint.address)
}

/// Formats the error for a request that the connected node has rejected. Used when retrying on another node cannot
/// help. For example: `node_2 at 127.0.0.1:26002 is not the leader (node_1 is); no other node was tried`.
pub fn rejection_error(route: &Route<Connection>, reason: &str) -> String {
    let connected_node = route.status().map(|status| status.node);
    let connected_address = route.address().unwrap_or_default();
    let label = endpoint_label(connected_node, connected_address);
    format!("{label} {reason}")
}
