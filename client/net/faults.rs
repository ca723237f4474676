//! Injects faults into nodes. For a partition, it tells each node to drop all messages to and from the other groups.

use std::collections::BTreeSet;

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::fault::{CutDirection, Fault};

use super::config::Config;
use super::connection::{Connection, start_request_thread};
use super::error::Error;
use super::status::{PolledNode, SizeMismatch, check_one_cluster, poll_node, poll_responsive, statuses_of};

/// Returns the faults to send to each node to create the partition. `Heal` first removes the node's earlier faults, and
/// `Cut` then disconnects it from all other groups.
pub fn partition_faults(groups: &[Vec<NodeId>]) -> Vec<(NodeId, Vec<Fault>)> {
    let mut faults_by_node = Vec::new();
    for group in groups {
        let other_groups = groups.iter().filter(|other_group| *other_group != group);
        let mut outsiders: Vec<NodeId> = other_groups.flatten().copied().collect();
        outsiders.sort();

        let faults = [Fault::Heal, Fault::Cut { way: CutDirection::Both, peers: outsiders }];
        for node in group {
            faults_by_node.push((*node, faults.to_vec()));
        }
    }

    faults_by_node.sort_by_key(|(node, _)| *node);
    faults_by_node
}

/// The result of injecting faults, for each node.
pub type FaultResults = Vec<(NodeId, Result<(), NoAnswer>)>;

/// Sends faults to several nodes in parallel. Each node receives its faults in the given order. If the addresses lead
/// to several clusters, fails and sends nothing.
pub fn send_faults(config: &Config, faults_by_node: &[(NodeId, Vec<Fault>)]) -> Result<FaultResults, Error> {
    let polled_nodes = poll_responsive(config)?;
    send_if_one_cluster(config, &polled_nodes, faults_by_node)
}

/// Removes all link and timer faults from all nodes. Fails like [`send_faults`].
pub fn heal_all_nodes(config: &Config) -> Result<FaultResults, Error> {
    // Use the ids that the nodes report, because the list may have only some nodes, such as 1 and 3.
    let polled_nodes = poll_responsive(config)?;
    let mut nodes: BTreeSet<NodeId> = polled_nodes.iter().map(|polled| polled.node).collect();
    if nodes.len() < polled_nodes.len() {
        // One node is listed twice, so another is missing. That must be reported as a failure.
        nodes.extend(config.cluster.members().map(|(node, _)| node));
    }

    let faults_by_node: Vec<_> = nodes.into_iter().map(|node| (node, vec![Fault::Heal])).collect();
    send_if_one_cluster(config, &polled_nodes, &faults_by_node)
}

fn send_if_one_cluster(
    config: &Config,
    polled_nodes: &[PolledNode],
    faults_by_node: &[(NodeId, Vec<Fault>)],
) -> Result<FaultResults, Error> {
    check_one_cluster(polled_nodes)?;
    if statuses_of(polled_nodes).next().is_some() {
        return Ok(send_in_parallel(config, faults_by_node));
    }

    // No node has answered, so asking again would only double the wait.
    let mut results = Vec::new();
    for polled in polled_nodes {
        let is_target = faults_by_node.iter().any(|(node, _)| *node == polled.node);
        if is_target && let Err(error) = &polled.status {
            results.push((polled.node, Err(error.clone())));
        }
    }
    Ok(results)
}

fn send_in_parallel(config: &Config, faults_by_node: &[(NodeId, Vec<Fault>)]) -> FaultResults {
    let mut threads = Vec::new();
    for (node, faults) in faults_by_node.iter().cloned() {
        let config = config.clone();
        let spawn_result = start_request_thread("fault", move || send_to_node(&config, node, faults));
        threads.push((node, spawn_result));
    }

    let mut results = Vec::new();
    for (node, spawn_result) in threads {
        let result = match spawn_result {
            Ok(thread) => thread.join().unwrap_or_else(|_| Err(NoAnswer::from("bug: the request thread panicked"))),
            Err(error) => Err(error),
        };
        results.push((node, result));
    }
    results
}

/// Sends the faults one at a time, and waits for the node to confirm each.
fn send_to_node(config: &Config, node: NodeId, faults: Vec<Fault>) -> Result<(), NoAnswer> {
    let mut connection = connect_to_node(config, node)?;

    for fault in faults {
        connection.send([&Request::Fault(fault)])?;
        receive_confirmation(config, &mut connection)?;
    }
    Ok(())
}

/// Receives the reply to a fault.
pub fn receive_confirmation(config: &Config, connection: &mut Connection) -> Result<(), NoAnswer> {
    // Use the full request timeout, because the node replies only after its current disk sync has finished.
    match connection.receive(config.timeout)? {
        Answer::FaultInjected => Ok(()),
        Answer::Error { text, .. } => Err(NoAnswer::fault_rejected(&text)),
        _ => Err(NoAnswer::from("unexpected answer")),
    }
}

pub fn connect_to_node(config: &Config, node: NodeId) -> Result<Connection, NoAnswer> {
    let polled = poll_node(config, node)?;
    match polled.status {
        Ok(_) => polled.connection.ok_or_else(|| NoAnswer::from(NoAnswerKind::Closed)),
        Err(error) => Err(error),
    }
}

/// After faults for all nodes, finds out whether the list of addresses is shorter or longer than the cluster.
pub fn check_address_count(config: &Config, results: &FaultResults) -> Option<SizeMismatch> {
    // If no node has answered, asking again would only double the wait.
    let has_any_answer = results.iter().any(|(_, result)| match result {
        Ok(()) => true,
        Err(error) => error.kind == NoAnswerKind::FaultRejected,
    });
    if !has_any_answer {
        return None;
    }

    SizeMismatch::poll(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_cuts_each_group_off_from_all_others() {
        let groups: Vec<Vec<NodeId>> =
            [&[4, 1][..], &[5, 2], &[3]].map(|ids| ids.iter().copied().map(NodeId).collect()).into();
        let to_strings = |faults: &[Fault]| faults.iter().map(ToString::to_string).collect::<Vec<_>>();
        let faults_by_node: Vec<_> =
            partition_faults(&groups).into_iter().map(|(node, faults)| (node.0, to_strings(&faults))).collect();
        assert_eq!(faults_by_node[0], (1, vec!["heal".to_string(), "cut 2 3 5".to_string()]));
        assert_eq!((faults_by_node[2].0, &*faults_by_node[2].1[1], faults_by_node.len()), (3, "cut 1 2 4 5", 5));
    }
}
