//! Tells the user why a request waits, or has failed.

use raft_lab::session::endpoints::{Endpoint, Whom};
use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::session::route::Route;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use crate::terminal::options::{Audience, Options};

const NOWHERE: &str = "it is at none of the addresses in --cluster";

/// What the client waits for, and which nodes are stopped.
pub fn waiting<C>(route: &Route<C>, cluster: &Cluster) -> String {
    let stopped = stopped(route, cluster);
    let names_leader = |endpoint: &Endpoint<C>| endpoint.status().is_some_and(|status| status.leader.is_some());
    let what = match (route.whom, route.slow_disk()) {
        (_, Some(node)) => return format!("the disk of {node} is slow"),
        (Whom::Anybody | Whom::One(_), _) => "no answer yet",
        _ if is_unconfirmed(route) => "not confirmed yet",
        _ if stopped.is_empty() && route.endpoints().all.iter().any(names_leader) => "no answer yet from the leader",
        _ => "no leader yet",
    };
    match &stopped[..] {
        [] => what.to_string(),
        [node] => format!("{what}; {node} is stopped"),
        [others @ .., last] => format!("{what}; {} and {last} are stopped", others.join(", ")),
    }
}

/// The nodes at whose addresses nothing runs. If the user's list is not in the order of the nodes, their addresses.
fn stopped<C>(route: &Route<C>, cluster: &Cluster) -> Vec<String> {
    let listed = || cluster.members().zip(&route.endpoints().all);
    let in_order = listed().all(|((node, _), endpoint)| endpoint.node.is_none_or(|found| found == node));
    let is_stopped = |endpoint: &Endpoint<C>| {
        let is_up = endpoint.status().is_some() || route.address() == Some(&endpoint.address);
        !is_up && endpoint.problem.as_ref().is_some_and(|problem| matches!(problem.why, Why::NoSuchName | Why::Refused))
    };
    let stopped = listed().filter(|(_, endpoint)| is_stopped(endpoint));
    stopped.map(|((node, address), _)| if in_order { node.to_string() } else { address.to_string() }).collect()
}

/// The error if the connected node has refused a request, and every other node would do the same.
pub fn refused<C>(route: &Route<C>, why: &str) -> String {
    format!("{} {why}", name(route.status().map(|status| status.node), route.address().unwrap_or_default()))
}

/// The error after the time-out: what has happened at each address, and the cure.
pub fn gave_up<C>(route: &Route<C>, options: &Options) -> String {
    if let (Whom::One(node), false) = (route.whom, route.retries) {
        return why_down(route, node, options);
    }
    let (line, end) = match options.audience {
        Audience::Terminal => ("\n  ", "\n"),
        Audience::Http => ("; ", ". "),
    };
    let start = |node| options.runner().start(&[node]);
    let (outcome, cure) = match route.whom {
        Whom::Leader if is_unconfirmed(route) => ("the leader gave no answer".to_string(), options.cure()),
        Whom::Leader => ("no leader was found".to_string(), options.cure()),
        Whom::Anybody => {
            ("no node gave an answer".to_string(), format!("Cure: start one, as with {}", start(NodeId(1))))
        }
        Whom::One(node) => (format!("{node} gave no answer"), format!("Cure: {}", start(node))),
        Whom::OneAsLeader(node) => (
            format!("{node} could not do it"),
            "No other node was asked. Cure: it must run, lead, and reach a majority".to_string(),
        ),
    };
    let problems: Vec<_> = relevant(route).into_iter().map(|endpoint| (endpoint, problem(route, endpoint))).collect();
    let slow = route.slow_disk().map(|node| {
        format!("Cure: the disk of {node} is slow: allow more time with --timeout, or move its data to a faster disk")
    });
    let crowded = problems.iter().find_map(|(_, problem)| problem.why.cure());
    let cure = crowded.or(slow.as_deref()).unwrap_or(&cure);
    let tried: String = match problems.is_empty() {
        true => format!("{line}{NOWHERE}"),
        false => problems.iter().map(|(at, why)| format!("{line}{}: {why}", name(at.node, &at.address))).collect(),
    };
    format!("{outcome} within {} s{tried}{end}{cure}", options.timeout.as_secs_f64())
}

/// Why the only node that may answer did not.
fn why_down<C>(route: &Route<C>, node: NodeId, options: &Options) -> String {
    match route.endpoints().of(node).first() {
        Some(endpoint) if options.cluster.address(node) == Some(&endpoint.address) => problem(route, endpoint).words,
        Some(endpoint) => problem(route, endpoint).at(&endpoint.address).words,
        None => NOWHERE.to_string(),
    }
}

/// `node_2 at 127.0.0.1:26002`, or the address alone while it is not known which node is there.
fn name(node: Option<NodeId>, address: &str) -> String {
    node.map_or_else(|| address.to_string(), |node| format!("{node} at {address}"))
}

fn relevant<C>(route: &Route<C>) -> Vec<&Endpoint<C>> {
    match route.whom {
        Whom::One(node) | Whom::OneAsLeader(node) => route.endpoints().of(node),
        Whom::Leader | Whom::Anybody => route.endpoints().all.iter().collect(),
    }
}

/// Why this endpoint has not served the request.
fn problem<C>(route: &Route<C>, endpoint: &Endpoint<C>) -> NoAnswer {
    let is_connected = route.address() == Some(&endpoint.address) && !endpoint.has_failed();
    let problem = match &endpoint.problem {
        _ if is_connected && route.waits_for_leader() => Why::Unconfirmed.into(),
        Some(problem) if !is_connected => problem.clone(),
        None if let Some(status) = endpoint.status().filter(|_| !is_connected) => {
            format!("is {} in term {}", status.role, status.term).into()
        }
        _ => NoAnswer::from(Why::Silent),
    };
    let Some(slow_disk) = route.slow_disk() else { return problem };
    let words = if problem.why == Why::Unconfirmed { "leads, but has not confirmed it" } else { &problem.words };
    let words = match endpoint.longest_sync.as_secs_f64() {
        sync if route.is_slow(endpoint) => format!("{words}; slow disk: a sync took at least {sync:.1} s"),
        _ if problem.why == Why::Unconfirmed => format!("{words}; it may wait for the disk of {slow_disk}"),
        _ => words.to_string(),
    };
    NoAnswer { words, ..problem }
}

/// Has a leader left the request without an answer?
fn is_unconfirmed<C>(route: &Route<C>) -> bool {
    let is_unconfirmed = |endpoint: &Endpoint<C>| problem(route, endpoint).why == Why::Unconfirmed;
    route.waits_for_leader() || route.endpoints().all.iter().any(is_unconfirmed)
}
