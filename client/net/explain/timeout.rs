//! Builds the error for a request that has timed out. If the cluster cannot commit, the error has the same reason as
//! `client status`. Otherwise it lists what the request has found at each address.

use raft_lab::session::endpoints::Target;
use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use super::endpoints::{
    endpoint_label, endpoint_problem, has_unready_node, is_leader_busy, is_unconfirmed_by_leader, relevant_endpoints,
    unanswered_endpoints,
};
use crate::net::config::Config;
use crate::net::connection::Connection;
use crate::net::diagnosis::{diagnose, find_outage};
use crate::net::error::{Details, Error, Help};
use crate::net::status::{PolledNode, SizeMismatch, poll_briefly, statuses_of};

const NODE_NOT_FOUND: &str = "not found at any address of the cluster";

/// Asks the nodes what `client status` asks them. If none has answered the request, that would only add to the wait.
pub fn poll_if_useful(route: &Route<Connection>, config: &Config) -> Vec<PolledNode> {
    if route.endpoints().all.iter().all(|endpoint| is_silent(endpoint_problem(route, endpoint).kind)) {
        return Vec::new();
    }

    let mut polled_nodes = poll_briefly(config);
    // The route's endpoints start with the same addresses, in the same order.
    for (node, endpoint) in polled_nodes.iter_mut().zip(&route.endpoints().all) {
        node.query_faults();

        // Docker can take longer than the poll to say that the name of a stopped container does not resolve.
        let problem = endpoint_problem(route, endpoint);
        if node.status.is_err() && problem.kind.is_stopped() {
            node.status = Err(problem);
        }
    }
    polled_nodes
}

fn is_silent(kind: NoAnswerKind) -> bool {
    kind.is_stopped() || kind == NoAnswerKind::TimedOut
}

pub fn error(route: &Route<Connection>, config: &Config, polled_nodes: &[PolledNode]) -> Error {
    let mut error = Error::new(describe_outcome(route));
    error.timeout = Some(config.timeout);

    let mut findings = describe_problems(route);
    if let Some(help) = help_for_known_cause(route) {
        error.details = Details::Findings(findings);
        return error.with_help(help);
    }

    let diagnosis = if depends_on_majority(route, polled_nodes) { diagnose(polled_nodes, None) } else { None };
    let mismatch = SizeMismatch::find(&config.cluster, statuses_of(polled_nodes));
    error.details = match (diagnosis, mismatch) {
        (Some(diagnosis), Some(mismatch)) => Details::Diagnosis(format!("{diagnosis} {mismatch}")),
        (Some(diagnosis), None) => Details::Diagnosis(diagnosis),
        (None, _) => {
            findings.extend(mismatch.as_ref().map(SizeMismatch::to_string));
            Details::Findings(findings)
        }
    };

    let failures = failures_that_matter(route, &config.cluster);
    error.with_help(Help::EndOutage(find_outage(&config.cluster, failures, polled_nodes)))
}

/// Returns false for a local read, and for a write to a selected node that is down.
fn depends_on_majority(route: &Route<Connection>, polled_nodes: &[PolledNode]) -> bool {
    match route.target {
        Target::Leader => true,
        Target::NodeAsLeader(node) => statuses_of(polled_nodes).any(|status| status.node == node),
        Target::AnyNode | Target::Node(_) => false,
    }
}

fn describe_outcome(route: &Route<Connection>) -> String {
    let mut endpoints = relevant_endpoints(route).into_iter();
    if endpoints.any(|endpoint| endpoint_problem(route, endpoint).kind == NoAnswerKind::OutOfResources) {
        return "the request was not completed".to_string();
    }

    match route.target {
        Target::AnyNode if has_unready_node(route) => "no node was ready".to_string(),
        Target::AnyNode => "no node answered".to_string(),

        Target::Node(node) if has_unready_node(route) => format!("{node} was not ready"),
        Target::Node(node) => format!("{node} did not answer"),

        Target::Leader | Target::NodeAsLeader(_) if is_leader_busy(route) => {
            "the leader is busy, and did not accept the request".to_string()
        }
        Target::Leader if is_unconfirmed_by_leader(route) => "the leader did not answer".to_string(),
        Target::Leader => "no leader was found".to_string(),
        Target::NodeAsLeader(node) => format!("{node} did not complete the request"),
    }
}

/// Describes the problem at each endpoint that could serve the request. The result is never empty.
fn describe_problems(route: &Route<Connection>) -> Vec<String> {
    let endpoints = relevant_endpoints(route);
    if endpoints.is_empty() {
        return vec![NODE_NOT_FOUND.to_string()];
    }

    let mut descriptions = Vec::new();
    for endpoint in endpoints {
        let label = endpoint_label(endpoint.node, &endpoint.address);
        let problem = endpoint_problem(route, endpoint);
        descriptions.push(format!("{label}: {problem}"));
    }

    if let Target::NodeAsLeader(_) = route.target {
        descriptions.push("no other node was tried".to_string());
    }
    descriptions
}

/// Returns the help for a cause that starting a node or removing a fault would not fix, such as a wrong port.
fn help_for_known_cause(route: &Route<Connection>) -> Option<Help> {
    for endpoint in relevant_endpoints(route) {
        if let Some(text) = endpoint_problem(route, endpoint).kind.help() {
            return Some(Help::Text(text.to_string()));
        }
    }
    route.slow_disk().map(Help::SlowDisk)
}

/// Returns each node that has not replied, or only the selected node if it is one of them. The result is empty if the
/// user's list is not ordered by node id, because the ids are then unknown.
///
/// The request has waited longer than the poll, so it knows better whether a node is stopped or only slow.
fn failures_that_matter(route: &Route<Connection>, cluster: &Cluster) -> Vec<(NodeId, NoAnswerKind)> {
    let mut failures = Vec::new();
    for endpoint in unanswered_endpoints(route, cluster) {
        let Some(node) = endpoint.node else { continue };
        let is_selected = route.target == Target::Node(node) || route.target == Target::NodeAsLeader(node);
        if is_selected && is_silent(endpoint.error_kind) {
            return vec![(node, endpoint.error_kind)];
        }
        failures.push((node, endpoint.error_kind));
    }
    failures
}

/// Returns the error for a request that only `node` may serve, and that is not retried. It is only the node's problem,
/// such as `connection refused`. If the user's list has another address for the node, it starts with the address that
/// was tried.
pub fn single_attempt_error(route: &Route<Connection>, node: NodeId, cluster: &Cluster) -> Error {
    let endpoints = route.endpoints().possible_endpoints(node);
    let Some(endpoint) = endpoints.first() else { return Error::new(NODE_NOT_FOUND) };

    let mut problem = endpoint_problem(route, endpoint);
    let is_at_listed_address = cluster.address(node) == Some(&endpoint.address);
    if !is_at_listed_address {
        problem = problem.prepend_address(&endpoint.address);
    }
    Error::from(problem)
}
