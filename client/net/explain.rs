//! Formats the messages that explain why a request is still pending or has failed.
//!
//! The information comes from the request's [`Route`]. A route selects the node for a request, and records the result
//! of contacting each *endpoint*. An endpoint is one address of the cluster.

use raft_lab::session::endpoints::{Endpoint, Target};
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::{NodeId, majority};

use crate::net::advice::{UnreachableNodes, majority_help, nodes_with_verb, specific_help, status_help};
use crate::net::connection::is_other_service;
use crate::terminal::options::{Audience, Options};

const NODE_NOT_FOUND: &str = "not found at any address of the cluster";

/// Describes the reason for the current wait, and lists the unreachable nodes.
pub fn wait_reason<C>(route: &Route<C>, cluster: &Cluster) -> String {
    let stopped = unreachable_nodes(route, cluster).into_iter().filter(|(.., kind)| kind.is_stopped());
    let stopped: Vec<_> =
        stopped.map(|(node, address, _)| node.map_or(address.into(), |node| node.to_string())).collect();
    let reports_leader = |endpoint: &Endpoint<C>| endpoint.status().is_some_and(|status| status.leader.is_some());
    let reason = match (route.whom, route.slow_disk()) {
        (_, Some(node)) => return format!("the disk of {node} is slow"),
        (Target::Anybody, _) if has_unready_node(route) => "no node is ready yet",
        (Target::One(_), _) if has_unready_node(route) => "the node is not ready yet",
        (Target::Anybody | Target::One(_), _) => "no answer yet",
        _ if is_leader_busy(route) => "the leader is busy",
        _ if is_unconfirmed_by_leader(route) => "not confirmed yet",
        _ if stopped.is_empty() && route.endpoints().all.iter().any(reports_leader) => "no answer yet from the leader",
        _ => "no leader found yet",
    };
    if let Some(other) = route.endpoints().all.iter().find(|one| one.problem.as_ref().is_some_and(is_other_service)) {
        return format!("{reason}; another service answers at {}", other.address);
    }
    nodes_with_verb(&stopped).map_or(reason.to_string(), |subject| format!("{reason}; {subject} unreachable"))
}

/// Returns the node id, address and error kind of each endpoint that has not replied.
///
/// The node id is inferred from the position in the user's address list. If a reply shows that the list is not ordered
/// by node id, all ids are `None`.
fn unreachable_nodes<'a, C>(route: &Route<C>, cluster: &'a Cluster) -> Vec<(Option<NodeId>, &'a str, NoAnswerKind)> {
    let members = || cluster.members().zip(&route.endpoints().all);
    let is_ordered_by_id =
        members().all(|((node, _), endpoint)| endpoint.node.is_none_or(|reported_id| reported_id == node));
    let is_connected = |endpoint: &Endpoint<C>| route.address() == Some(&endpoint.address) && !endpoint.has_failed();
    let unanswered = members().filter(|(_, endpoint)| endpoint.status().is_none() && !is_connected(endpoint));
    unanswered
        .map(|((node, address), endpoint)| {
            (is_ordered_by_id.then_some(node), address, endpoint_problem(route, endpoint).why)
        })
        .collect()
}

/// Formats the error for a request that the connected node has rejected. Used when retrying on another node cannot
/// help.
pub fn rejection_error<C>(route: &Route<C>, reason: &str) -> String {
    format!(
        "{} {reason}",
        endpoint_label(route.status().map(|status| status.node), route.address().unwrap_or_default())
    )
}

/// Formats the error for a request that has timed out. It lists the problem at each address, and suggests a fix.
///
/// Returns the outcome alone, such as `no leader was found`, and the whole message.
pub fn timeout_error<C>(route: &Route<C>, options: &Options) -> (String, String) {
    if let (Target::One(node), false) = (route.whom, route.retries) {
        return (format!("{node} did not answer"), single_node_error(route, node, options));
    }
    let (separator, help_separator) = match options.audience {
        Audience::Terminal => ("\n  ", "\n"),
        Audience::Http => ("; ", "; "),
    };
    // An HTTP client cannot pass command-line options.
    let (node_flag, timeout_hint) = match options.audience {
        Audience::Terminal => ("--node", "Increase --timeout"),
        Audience::Http => ("only=node", "Try again"),
    };
    let start_hint = |node| options.runner().start_hint(&[node]);
    let failures = unreachable_nodes(route, &options.cluster);
    let failures = || failures.iter().filter_map(|(node, _, kind)| Some(((*node)?, *kind)));
    let unreachable = UnreachableNodes::new(failures());
    let statuses: Vec<_> = route.endpoints().all.iter().filter_map(Endpoint::status).collect();
    let no_majority_help = || majority_help(options, &unreachable, &statuses);
    let size = options.cluster.size() as usize;
    let majority_or_status_help = || match majority(size) + unreachable.stopped.len() > size {
        true => no_majority_help(),
        false => status_help(options),
    };
    let unpause_hint =
        |node| UnreachableNodes::new(failures().filter(|(other, _)| *other == node)).unpause_hint(options.runner());
    let (outcome, help) = match route.whom {
        Target::Anybody if has_unready_node(route) => ("no node was ready".to_string(), majority_or_status_help()),
        Target::One(node) if has_unready_node(route) => (format!("{node} was not ready"), majority_or_status_help()),
        Target::Leader | Target::OneAsLeader(_) if is_leader_busy(route) => {
            ("the leader is busy, and did not accept the request".to_string(), majority_or_status_help())
        }
        Target::Leader if is_unconfirmed_by_leader(route) => {
            ("the leader did not answer".to_string(), no_majority_help())
        }
        Target::Leader => ("no leader was found".to_string(), no_majority_help()),
        Target::Anybody => {
            let hint =
                unpause_hint(NodeId(1)).unwrap_or_else(|| format!("If all are stopped, {}", start_hint(NodeId(1))));
            ("no node answered".to_string(), format!("help: one node is enough. {hint}"))
        }
        Target::One(node) => {
            let hint = unpause_hint(node).map(|hint| format!(". {hint}")).unwrap_or_default();
            (format!("{node} did not answer"), format!("help: if it is stopped, {}{hint}", start_hint(node)))
        }
        Target::OneAsLeader(node) => (
            format!("{node} did not complete the request"),
            format!(
                "help: with {node_flag}, that node must be the leader and reach a majority; no other node was tried"
            ),
        ),
    };
    let problems: Vec<_> =
        relevant_endpoints(route).into_iter().map(|endpoint| (endpoint, endpoint_problem(route, endpoint))).collect();
    let slow_disk_help = route
        .slow_disk()
        .map(|node| format!("help: the disk of {node} is slow. {timeout_hint}, or move its data to a faster disk"));
    let problem_help = problems.iter().find_map(|(_, problem)| specific_help(problem));
    let help = problem_help.or(slow_disk_help.as_deref()).unwrap_or(&help);
    let problem_list: String = match problems.is_empty() {
        true => format!("{separator}{NODE_NOT_FOUND}"),
        false => problems
            .iter()
            .map(|(endpoint, problem)| {
                format!("{separator}{}: {problem}", endpoint_label(endpoint.node, &endpoint.address))
            })
            .collect(),
    };
    let message = format!("{outcome} within {} s{problem_list}{help_separator}{help}", options.timeout.as_secs_f64());
    (outcome, message)
}

/// Formats the error for a request that only `node` may serve, and that is not retried.
fn single_node_error<C>(route: &Route<C>, node: NodeId, options: &Options) -> String {
    match route.endpoints().possible_endpoints(node).first() {
        Some(endpoint) if options.cluster.address(node) == Some(&endpoint.address) => {
            endpoint_problem(route, endpoint).words
        }
        Some(endpoint) => endpoint_problem(route, endpoint).prepend_address(&endpoint.address).words,
        None => NODE_NOT_FOUND.to_string(),
    }
}

/// Returns a label such as `node_2 at 127.0.0.1:26002`, or only the address if the node id is unknown.
fn endpoint_label(node: Option<NodeId>, address: &str) -> String {
    node.map_or_else(|| address.to_string(), |node| format!("{node} at {address}"))
}

/// Returns the endpoints that could serve the request.
fn relevant_endpoints<C>(route: &Route<C>) -> Vec<&Endpoint<C>> {
    match route.whom {
        Target::One(node) | Target::OneAsLeader(node) => route.endpoints().possible_endpoints(node),
        Target::Leader | Target::Anybody => route.endpoints().all.iter().collect(),
    }
}

/// Returns the reason why this endpoint has not served the request.
fn endpoint_problem<C>(route: &Route<C>, endpoint: &Endpoint<C>) -> NoAnswer {
    let is_connected =
        route.address() == Some(&endpoint.address) && !endpoint.has_failed() && !route.is_busy_leader(endpoint);
    let problem = match &endpoint.problem {
        _ if let Some(reason) = endpoint.why_not_ready() => format!("not ready: {reason}").into(),
        _ if route.whom == Target::Anybody && has_conflicting_log(endpoint) => {
            "has a log that conflicts with the leader's; use --node to read it".into()
        }
        _ if is_connected && route.waits_for_leader() => NoAnswerKind::Unconfirmed.into(),
        Some(problem) if !is_connected => problem.clone(),
        None if let Some(status) = endpoint.status().filter(|_| !is_connected) => {
            format!("is {} in term {}", status.role, status.term).into()
        }
        _ => NoAnswer::from(NoAnswerKind::Silent),
    };
    // If a slow disk is delaying the request, mention it. It then replaces a lost majority as the suggested cause.
    let Some(slow_node) = route.slow_disk() else { return problem };
    let message = if problem.why == NoAnswerKind::Unconfirmed {
        "is the leader, but has not confirmed the request"
    } else {
        &problem.words
    };
    let message = match endpoint.longest_sync.as_secs_f64() {
        seconds if route.is_slow(endpoint) => format!("{message}; slow disk: a sync took at least {seconds:.1} s"),
        _ if problem.why == NoAnswerKind::Unconfirmed => {
            format!("{message}; it may be waiting for the disk of {slow_node}")
        }
        _ => message.to_string(),
    };
    NoAnswer { words: message, ..problem }
}

/// Returns true if a running node could not serve a local read, because it is not ready or has a conflicting log.
fn has_unready_node<C>(route: &Route<C>) -> bool {
    let is_skipped = |endpoint| route.whom == Target::Anybody && has_conflicting_log(endpoint);
    relevant_endpoints(route).into_iter().any(|endpoint| endpoint.why_not_ready().is_some() || is_skipped(endpoint))
}

fn is_leader_busy<C>(route: &Route<C>) -> bool {
    route.endpoints().all.iter().any(|endpoint| route.is_busy_leader(endpoint))
}

fn has_conflicting_log<C>(endpoint: &Endpoint<C>) -> bool {
    endpoint.status().is_some_and(|status| status.has_conflicting_log())
}

/// Returns true if the client has reached a leader, but the leader has not replied to the request.
fn is_unconfirmed_by_leader<C>(route: &Route<C>) -> bool {
    let is_unconfirmed = |endpoint: &Endpoint<C>| endpoint_problem(route, endpoint).why == NoAnswerKind::Unconfirmed;
    route.waits_for_leader() || route.endpoints().all.iter().any(is_unconfirmed)
}
