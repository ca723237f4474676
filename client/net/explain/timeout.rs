//! Formats the error for a request that has timed out: the outcome, the problem at each address, and a `help:` line.
//!
//! ```text
//! no leader was found within 30 s
//!   node_1 at node_1:1234: is a candidate in term 4, with no known leader
//!   node_2:1234: name does not resolve (stopped or disconnected)
//!   node_3:1234: name does not resolve (stopped or disconnected)
//! help: no majority is reachable. If node_2 and node_3 are stopped, run `docker container start node_2 node_3`
//! ```
//!
//! The request's [`Route`] has recorded the result of contacting each address of the cluster (an *endpoint*).

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::session::route::Route;
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;

use super::endpoints::{
    endpoint_label, endpoint_problem, has_unready_node, is_leader_busy, is_unconfirmed_by_leader, relevant_endpoints,
    unanswered_endpoints,
};
use super::two_clusters::{self, NOT_ONE_CLUSTER};
use crate::net::advice::{UnreachableNodes, majority_help, specific_help, status_help};
use crate::net::connection::{Connection, is_resource_error};
use crate::terminal::options::{Audience, Options};

const NODE_NOT_FOUND: &str = "not found at any address of the cluster";

pub struct TimeoutError {
    /// The outcome alone, such as `no leader was found`.
    pub outcome: String,
    /// The whole message for the user.
    pub message: String,
}

pub fn timeout_error(route: &Route<Connection>, options: &Options) -> TimeoutError {
    if route.is_blocked_by_other_cluster() {
        let findings = two_clusters::describe_endpoints(route);
        let message = join_error(NOT_ONE_CLUSTER, &findings, two_clusters::HELP, options.audience);
        return TimeoutError { outcome: NOT_ONE_CLUSTER.to_string(), message };
    }

    if let Target::Node(node) = route.target
        && !route.keeps_searching
    {
        return single_attempt_error(route, node, options);
    }

    let outcome = describe_outcome(route);
    let problems = describe_problems(route);
    let help = help_for_known_cause(route, options).unwrap_or_else(|| usual_help(route, options));

    let seconds = options.timeout.as_secs_f64();
    let summary = format!("{outcome} within {seconds} s");
    let message = join_error(&summary, &problems, &help, options.audience);
    TimeoutError { outcome, message }
}

/// Joins the parts of an error that has a finding for each address. An HTTP client gets a single line.
fn join_error(summary: &str, findings: &[String], help: &str, audience: Audience) -> String {
    match audience {
        Audience::Terminal => format!("{summary}\n  {}\n{help}", findings.join("\n  ")),
        Audience::Http => format!("{summary}; {}; {help}", findings.join("; ")),
    }
}

fn describe_outcome(route: &Route<Connection>) -> String {
    let mut endpoints = relevant_endpoints(route).into_iter();
    if endpoints.any(|endpoint| is_resource_error(&endpoint_problem(route, endpoint))) {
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
    descriptions
}

/// Returns the `help:` line for a cause that the usual help would not fix, such as a wrong port or a slow disk. Returns
/// `None` if there is no such cause.
fn help_for_known_cause(route: &Route<Connection>, options: &Options) -> Option<String> {
    for endpoint in relevant_endpoints(route) {
        let problem = endpoint_problem(route, endpoint);
        if let Some(help) = specific_help(&problem) {
            return Some(help.to_string());
        }
    }

    let slow_node = route.slow_disk()?;
    let how_to_wait_longer = match options.audience {
        Audience::Terminal => "Increase --timeout",
        Audience::Http => "Try again",
    };
    Some(format!(
        "help: the disk of {slow_node} is slow. {how_to_wait_longer}, or stop the node and then move its data to a \
         faster disk"
    ))
}

fn usual_help(route: &Route<Connection>, options: &Options) -> String {
    let unreachable = UnreachableNodes::new(failed_nodes(route, options));
    let statuses: Vec<&NodeStatus> = route.endpoints().all.iter().filter_map(Endpoint::status).collect();

    // A running node could not serve the request: it was busy or not ready, or its log conflicts with the leader's.
    let was_node_unable = match route.target {
        Target::AnyNode | Target::Node(_) => has_unready_node(route),
        Target::Leader | Target::NodeAsLeader(_) => is_leader_busy(route),
    };
    if was_node_unable {
        if unreachable.has_running_majority(options.cluster.size() as usize) {
            return status_help(options);
        }
        return majority_help(options, &unreachable, &statuses);
    }

    match route.target {
        Target::Leader => majority_help(options, &unreachable, &statuses),
        Target::AnyNode => help_for_unresponsive_cluster(route, options),
        Target::Node(node) => help_for_unresponsive_node(route, node, options),
        Target::NodeAsLeader(_) => help_for_selected_leader(options),
    }
}

/// Returns the help for a request that any node may serve. One node is enough, so the hint says only how to unpause or
/// start node 1.
fn help_for_unresponsive_cluster(route: &Route<Connection>, options: &Options) -> String {
    let first_node = NodeId(1);
    if let Some(how_to_unpause) = unpause_hint(route, first_node, options) {
        return format!("help: one node is enough. {how_to_unpause}");
    }

    let how_to_start = options.runner().start_hint(&[first_node]);
    format!("help: one node is enough. If all are stopped, {how_to_start}")
}

fn help_for_unresponsive_node(route: &Route<Connection>, node: NodeId, options: &Options) -> String {
    let how_to_start = options.runner().start_hint(&[node]);
    match unpause_hint(route, node, options) {
        Some(how_to_unpause) => format!("help: if it is stopped, {how_to_start}. {how_to_unpause}"),
        None => format!("help: if it is stopped, {how_to_start}"),
    }
}

fn help_for_selected_leader(options: &Options) -> String {
    // An HTTP client cannot pass command-line options.
    let node_option = match options.audience {
        Audience::Terminal => "--node",
        Audience::Http => "only=node",
    };
    format!("help: with {node_option}, that node must be the leader and reach a majority; no other node was tried")
}

/// Returns instructions for unpausing `node`, if the request to it has timed out.
fn unpause_hint(route: &Route<Connection>, node: NodeId, options: &Options) -> Option<String> {
    let mut failures = failed_nodes(route, options);
    failures.retain(|(failed_node, _)| *failed_node == node);
    UnreachableNodes::new(failures).unpause_hint(options.runner())
}

/// Returns the id and the error of each node that has not replied. The result is empty if the user's list is not
/// ordered by node id, because the ids are then unknown.
fn failed_nodes(route: &Route<Connection>, options: &Options) -> Vec<(NodeId, NoAnswerKind)> {
    let mut failures = Vec::new();
    for endpoint in unanswered_endpoints(route, &options.cluster) {
        if let Some(node) = endpoint.node {
            failures.push((node, endpoint.error_kind));
        }
    }
    failures
}

/// Returns the error for a request that only `node` may serve, and that is not retried. Its message is only the node's
/// problem, such as `connection refused`. If the user's list has another address for the node, the message starts with
/// the address that was tried.
fn single_attempt_error(route: &Route<Connection>, node: NodeId, options: &Options) -> TimeoutError {
    let outcome = format!("{node} did not answer");
    let endpoints = route.endpoints().possible_endpoints(node);
    let Some(endpoint) = endpoints.first() else {
        return TimeoutError { outcome, message: NODE_NOT_FOUND.to_string() };
    };

    let mut problem = endpoint_problem(route, endpoint);
    let is_at_listed_address = options.cluster.address(node) == Some(&endpoint.address);
    if !is_at_listed_address {
        problem = problem.prepend_address(&endpoint.address);
    }
    TimeoutError { outcome, message: problem.message }
}
