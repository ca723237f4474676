//! Formats the error for a request that has timed out: the outcome, the problem at each address, and a `help:` line.
//!
//! ```text
//! no leader was found within 30 s
//!   node_1 at node_1:1234: is candidate in term 4, and knows no leader
//!   node_2:1234: name does not resolve (stopped or disconnected)
//!   node_3:1234: name does not resolve (stopped or disconnected)
//! help: no majority is reachable. If node_2 and node_3 are stopped, run `docker container start node_2 node_3`
//! ```
//!
//! The information comes from the request's [`Route`], which records the result of contacting each *endpoint*: one
//! address of the cluster. Its field `whom` says which nodes may serve the request. `C` is the type of a connection.

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::session::route::Route;
use raft_lab::types::{NodeId, majority};
use raft_lab::wire::client::NodeStatus;

use super::endpoints::{
    endpoint_label, endpoint_problem, has_unready_node, is_leader_busy, is_unconfirmed_by_leader, relevant_endpoints,
    unanswered_endpoints,
};
use crate::net::advice::{UnreachableNodes, majority_help, specific_help, status_help};
use crate::terminal::options::{Audience, Options};

const NODE_NOT_FOUND: &str = "not found at any address of the cluster";

pub struct TimeoutError {
    /// The outcome alone, such as `no leader was found`.
    pub outcome: String,
    /// The whole message for the user.
    pub message: String,
}

/// What happened to the request, and the `help:` line that usually applies to that outcome.
struct Diagnosis {
    outcome: String,
    usual_help: String,
}

pub fn timeout_error<C>(route: &Route<C>, options: &Options) -> TimeoutError {
    if let Target::One(node) = route.whom
        && !route.retries
    {
        return single_attempt_error(route, node, options);
    }

    let Diagnosis { outcome, usual_help } = diagnose(route, options);
    let problems = describe_problems(route);
    let help = help_for_known_cause(route, options).unwrap_or(usual_help);

    let seconds = options.timeout.as_secs_f64();
    let summary = format!("{outcome} within {seconds} s");
    let message = match options.audience {
        Audience::Terminal => format!("{summary}\n  {}\n{help}", problems.join("\n  ")),
        Audience::Http => format!("{summary}; {}; {help}", problems.join("; ")),
    };
    TimeoutError { outcome, message }
}

fn diagnose<C>(route: &Route<C>, options: &Options) -> Diagnosis {
    match route.whom {
        Target::Anybody if has_unready_node(route) => Diagnosis {
            outcome: "no node was ready".to_string(),
            usual_help: help_for_rejected_request(route, options),
        },
        Target::One(node) if has_unready_node(route) => Diagnosis {
            outcome: format!("{node} was not ready"),
            usual_help: help_for_rejected_request(route, options),
        },
        Target::Leader | Target::OneAsLeader(_) if is_leader_busy(route) => Diagnosis {
            outcome: "the leader is busy, and did not accept the request".to_string(),
            usual_help: help_for_rejected_request(route, options),
        },
        Target::Leader if is_unconfirmed_by_leader(route) => Diagnosis {
            outcome: "the leader did not answer".to_string(),
            usual_help: help_for_lost_majority(route, options),
        },
        Target::Leader => {
            Diagnosis { outcome: "no leader was found".to_string(), usual_help: help_for_lost_majority(route, options) }
        }
        Target::Anybody => {
            Diagnosis { outcome: "no node answered".to_string(), usual_help: help_for_silent_cluster(route, options) }
        }
        Target::One(node) => Diagnosis {
            outcome: format!("{node} did not answer"),
            usual_help: help_for_silent_node(route, node, options),
        },
        Target::OneAsLeader(node) => Diagnosis {
            outcome: format!("{node} did not complete the request"),
            usual_help: help_for_selected_leader(options),
        },
    }
}

/// Returns the help for a request that a running node has rejected, because it was busy or not ready.
fn help_for_rejected_request<C>(route: &Route<C>, options: &Options) -> String {
    let unreachable = UnreachableNodes::new(failed_nodes(route, options));
    let cluster_size = options.cluster.size() as usize;
    let running_count = cluster_size - unreachable.stopped.len();

    if running_count < majority(cluster_size) { help_for_lost_majority(route, options) } else { status_help(options) }
}

fn help_for_lost_majority<C>(route: &Route<C>, options: &Options) -> String {
    let unreachable = UnreachableNodes::new(failed_nodes(route, options));
    let statuses: Vec<&NodeStatus> = route.endpoints().all.iter().filter_map(Endpoint::status).collect();
    majority_help(options, &unreachable, &statuses)
}

/// Returns the help for a request that any node may serve. Node 1 is only the example in the suggested command.
fn help_for_silent_cluster<C>(route: &Route<C>, options: &Options) -> String {
    let example_node = NodeId(1);
    if let Some(how_to_unpause) = unpause_hint(route, example_node, options) {
        return format!("help: one node is enough. {how_to_unpause}");
    }

    let how_to_start = options.runner().start_hint(&[example_node]);
    format!("help: one node is enough. If all are stopped, {how_to_start}")
}

fn help_for_silent_node<C>(route: &Route<C>, node: NodeId, options: &Options) -> String {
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

/// Returns instructions for unpausing `node`, or `None` unless the request to it has timed out.
fn unpause_hint<C>(route: &Route<C>, node: NodeId, options: &Options) -> Option<String> {
    let mut failures = failed_nodes(route, options);
    failures.retain(|(failed_node, _)| *failed_node == node);
    UnreachableNodes::new(failures).unpause_hint(options.runner())
}

/// Returns the id and the error of each node that has not replied. Leaves out an address whose node id is unknown.
fn failed_nodes<C>(route: &Route<C>, options: &Options) -> Vec<(NodeId, NoAnswerKind)> {
    let mut failures = Vec::new();
    for endpoint in unanswered_endpoints(route, &options.cluster) {
        if let Some(node) = endpoint.node {
            failures.push((node, endpoint.error_kind));
        }
    }
    failures
}

/// Describes the problem at each endpoint that could serve the request. The result is never empty.
fn describe_problems<C>(route: &Route<C>) -> Vec<String> {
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
fn help_for_known_cause<C>(route: &Route<C>, options: &Options) -> Option<String> {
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
    Some(format!("help: the disk of {slow_node} is slow. {how_to_wait_longer}, or move its data to a faster disk"))
}

/// Returns the error for a request that only `node` may serve, and that is not retried. Its message is only the node's
/// problem. The message includes the address if that is not where the user's list has the node.
fn single_attempt_error<C>(route: &Route<C>, node: NodeId, options: &Options) -> TimeoutError {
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
    TimeoutError { outcome, message: problem.words }
}
