//! Explains why a request is still pending or has failed. `timeout.rs` builds the error for a timeout, and
//! `two_clusters.rs` that for the address of another cluster. `endpoints.rs` finds out what is wrong at each address.
//!
//! The request's [`Route`] has recorded the result of contacting each endpoint.

mod endpoints;
mod timeout;
#[cfg(test)]
mod timeout_tests;
mod two_clusters;

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;

use super::config::Config;
use super::connection::Connection;
use super::error::Error;
use super::node_list::nodes_with_verb;
use endpoints::{endpoint_label, has_unready_node, is_leader_busy, is_unconfirmed_by_leader, unanswered_endpoints};
use two_clusters::NOT_ONE_CLUSTER;

/// Returns the error for a request that the route has given up.
pub fn give_up_error(route: &Route<Connection>, config: &Config) -> Error {
    if route.is_blocked_by_other_cluster() {
        return two_clusters::error(route);
    }
    if let Target::Node(node) = route.target
        && !route.keeps_searching
    {
        return timeout::single_attempt_error(route, node, &config.cluster);
    }

    let polled_nodes = timeout::poll_if_useful(route, config);
    timeout::error(route, config, &polled_nodes)
}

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
    for endpoint in &route.endpoints().all {
        if endpoint.problem.as_ref().is_some_and(|problem| problem.kind == NoAnswerKind::OtherService) {
            return Some(&endpoint.address);
        }
    }
    None
}

/// Returns the error for a request that the connected node has rejected. Used when retrying on another node cannot
/// help. For example: `node_2 at 127.0.0.1:26002 is not the leader (node_1 is); no other node was tried`.
pub fn rejection_error(route: &Route<Connection>, reason: &str) -> Error {
    let connected_node = route.status().map(|status| status.node);
    let connected_address = route.address().unwrap_or_default();
    let label = endpoint_label(connected_node, connected_address);
    Error::new(format!("{label} {reason}"))
}
