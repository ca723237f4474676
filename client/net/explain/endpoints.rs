//! Finds out why each address of the cluster has not served a request. The messages for the user are built from this.

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use crate::net::connection::Connection;

/// An address in the user's list at which no node has replied.
pub struct UnansweredEndpoint<'a> {
    /// The node id that follows from the position in the list. `None` if a reply from another address shows that the
    /// list is not ordered by node id.
    pub node: Option<NodeId>,
    pub address: &'a str,
    pub error_kind: NoAnswerKind,
}

pub fn unanswered_endpoints<'a>(route: &Route<Connection>, cluster: &'a Cluster) -> Vec<UnansweredEndpoint<'a>> {
    let are_ids_known = is_ordered_by_node_id(route, cluster);

    let mut unanswered = Vec::new();
    // The route's endpoints start with the addresses of `cluster`, in the same order.
    for ((listed_id, address), endpoint) in cluster.members().zip(&route.endpoints().all) {
        let has_replied = endpoint.status().is_some() || is_connected(route, endpoint);
        if has_replied {
            continue;
        }

        let node = if are_ids_known { Some(listed_id) } else { None };
        let error_kind = endpoint_problem(route, endpoint).kind;
        unanswered.push(UnansweredEndpoint { node, address, error_kind });
    }
    unanswered
}

/// Returns true if each node that has reported its id is at the matching position in the user's list.
fn is_ordered_by_node_id(route: &Route<Connection>, cluster: &Cluster) -> bool {
    let mut listed = cluster.members().zip(&route.endpoints().all);
    listed.all(|((listed_id, _), endpoint)| endpoint.node.is_none_or(|reported_id| reported_id == listed_id))
}

/// Returns true if the request's connection goes to this endpoint, and the latest status request to it has not failed.
fn is_connected(route: &Route<Connection>, endpoint: &Endpoint<Connection>) -> bool {
    route.address() == Some(&endpoint.address) && !endpoint.has_failed()
}

/// Returns the reason why this endpoint has not served the request, such as `connection refused`.
pub fn endpoint_problem(route: &Route<Connection>, endpoint: &Endpoint<Connection>) -> NoAnswer {
    let problem = problem_without_disk_note(route, endpoint);
    match route.slow_disk() {
        Some(slow_node) => add_slow_disk_note(problem, route, endpoint, slow_node),
        None => problem,
    }
}

fn problem_without_disk_note(route: &Route<Connection>, endpoint: &Endpoint<Connection>) -> NoAnswer {
    // The node is running, but cannot serve a read from its own copy of the data.
    if let Some(reason) = endpoint.why_not_ready() {
        return format!("not ready: {reason}").into();
    }
    if is_skipped_for_conflicting_log(route, endpoint) {
        return "has a log that conflicts with the leader's; use --node to read it".into();
    }

    // The client is still waiting for this node. If the request needs a leader and this is one, it may lack a majority.
    let is_reply_pending = is_connected(route, endpoint) && !route.is_busy_leader(endpoint);
    if is_reply_pending {
        let kind = if route.waits_for_leader() { NoAnswerKind::Unconfirmed } else { NoAnswerKind::TimedOut };
        return kind.into();
    }

    // Otherwise, report what the last contact with the node has shown.
    if let Some(recorded_problem) = &endpoint.problem {
        recorded_problem.clone()
    } else if let Some(status) = endpoint.status() {
        format!("is a {} in term {}", status.role, status.term).into()
    } else {
        NoAnswerKind::TimedOut.into()
    }
}

/// Adapts the message of `problem` to a request that the disk of `slow_node` is delaying. An endpoint with a slow disk
/// gets the duration of its sync. A leader whose own disk is fine gets the name of `slow_node`.
fn add_slow_disk_note(
    problem: NoAnswer,
    route: &Route<Connection>,
    endpoint: &Endpoint<Connection>,
    slow_node: NodeId,
) -> NoAnswer {
    let is_unconfirmed = problem.kind == NoAnswerKind::Unconfirmed;
    let mut message = problem.message;
    if is_unconfirmed {
        // The usual message goes on to suggest a lost majority as the cause. Here the likely cause is the disk.
        message = "is the leader, but has not confirmed the request".to_string();
    }

    if route.has_slow_disk(endpoint) {
        let seconds = endpoint.longest_sync.as_secs_f64();
        message += &format!("; slow disk: a sync took at least {seconds:.1} s");
    } else if is_unconfirmed {
        message += &format!("; it may be waiting for the disk of {slow_node}");
    }

    NoAnswer { kind: problem.kind, message }
}

/// Returns true if any node may serve the request, but the route avoids this one, because its log conflicts with the
/// leader's.
fn is_skipped_for_conflicting_log(route: &Route<Connection>, endpoint: &Endpoint<Connection>) -> bool {
    let has_conflicting_log = endpoint.status().is_some_and(|status| status.has_conflicting_log());
    route.target == Target::AnyNode && has_conflicting_log
}

/// Returns the endpoints that could serve the request.
pub fn relevant_endpoints(route: &Route<Connection>) -> Vec<&Endpoint<Connection>> {
    match route.target {
        Target::Node(node) | Target::NodeAsLeader(node) => route.endpoints().possible_endpoints(node),
        Target::Leader | Target::AnyNode => route.endpoints().all.iter().collect(),
    }
}

/// Returns true if a running node could not serve a read from its own copy of the data, because it is not ready or has
/// a conflicting log.
pub fn has_unready_node(route: &Route<Connection>) -> bool {
    let endpoints = relevant_endpoints(route);
    endpoints
        .iter()
        .any(|endpoint| endpoint.why_not_ready().is_some() || is_skipped_for_conflicting_log(route, endpoint))
}

/// Returns true if a leader has rejected the request with the error "busy".
pub fn is_leader_busy(route: &Route<Connection>) -> bool {
    route.endpoints().all.iter().any(|endpoint| route.is_busy_leader(endpoint))
}

/// Returns true if the client has reached a leader, but the leader has not replied to the request.
pub fn is_unconfirmed_by_leader(route: &Route<Connection>) -> bool {
    if route.waits_for_leader() {
        return true;
    }

    // The client may have given up on such a leader, and closed the connection. The problem is still recorded.
    let endpoints = &route.endpoints().all;
    endpoints.iter().any(|endpoint| endpoint_problem(route, endpoint).kind == NoAnswerKind::Unconfirmed)
}

/// Returns a label such as `node_2 at 127.0.0.1:26002`, or only the address if the node id is unknown.
pub fn endpoint_label(node: Option<NodeId>, address: &str) -> String {
    match node {
        Some(node) => format!("{node} at {address}"),
        None => address.to_string(),
    }
}
