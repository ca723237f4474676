//! Parses node lists and network partitions from the command line, and injects faults into nodes.
//!
//! A *fault* is a failure that a node simulates on request. For example, `client partition 1,2 3` splits the cluster
//! into two *groups* of nodes, by telling each node to drop all messages to and from the other group.

use std::collections::BTreeSet;

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};
use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::fault::{CutDirection, Fault};

use crate::net::connection::{Connection, resource_error};
use crate::net::status::{PolledNode, SizeMismatch, check_one_cluster, poll_node, poll_responsive, statuses_of};
use crate::os::thread::start_thread;
use crate::terminal::options::{Arguments, Audience, Options, parse_integer};
use crate::terminal::output::Failure;

/// Parses a node name: `2` or `node_2`. `command` is the prefix of the error message. For a node that the list
/// of addresses lacks, it first asks the cluster whether that list is too short, and warns if so.
pub fn parse_node(options: &Options, command: &str, word: &str) -> Result<NodeId, Failure> {
    let number = word.strip_prefix("node_").unwrap_or(word);

    let unlisted_numbers = options.cluster.size() + 1..=MAX_CLUSTER_SIZE;
    let is_unlisted = number.parse().is_ok_and(|number| unlisted_numbers.contains(&number));
    if is_unlisted {
        warn_if_list_does_not_fit(options);
    }

    parse_integer(command, number, 1, options.cluster.size()).map(NodeId)
}

/// Returns the node selected by `--node N`, if that flag is given.
pub fn selected_node(options: &Options, arguments: &Arguments) -> Result<Option<NodeId>, Failure> {
    let Some(word) = arguments.value("--node") else { return Ok(None) };
    parse_node(options, "--node", word).map(Some)
}

/// Asks the cluster for its size. An argument may be right for the cluster, and wrong only for the list of addresses.
fn warn_if_list_does_not_fit(options: &Options) {
    if options.audience == Audience::Terminal
        && let Some(mismatch) = SizeMismatch::poll(options)
    {
        mismatch.warn(options);
    }
}

/// Formats a list such as `node_1, node_2`.
pub fn join_nodes(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    names.join(", ")
}

/// Parses each word as a comma-separated group of nodes, such as `1,2`. Fails if any node appears twice.
pub fn parse_groups(options: &Options, command: &str, words: &[String]) -> Result<Vec<Vec<NodeId>>, Failure> {
    let mut groups = Vec::new();
    for word in words {
        let mut group = Vec::new();
        for name in word.split(',') {
            group.push(parse_node(options, command, name)?);
        }
        groups.push(group);
    }

    let mut seen = BTreeSet::new();
    for node in groups.iter().flatten() {
        let is_new = seen.insert(*node);
        if !is_new {
            return Err(Failure::Usage(format!("{command}: {node} is given twice")));
        }
    }

    Ok(groups)
}

/// Parses the groups of a partition. All nodes that are not listed form one additional group. So in a cluster of three
/// nodes, `partition 1` means `partition 1 2,3`.
pub fn parse_partition(options: &Options, words: &[String]) -> Result<Vec<Vec<NodeId>>, Failure> {
    let mut groups = parse_groups(options, "partition", words)?;

    let mut unlisted = Vec::new();
    for (node, _) in options.cluster.members() {
        let is_listed = groups.iter().any(|group| group.contains(&node));
        if !is_listed {
            unlisted.push(node);
        }
    }
    if !unlisted.is_empty() {
        groups.push(unlisted);
    }

    if groups.len() < 2 {
        if !words.is_empty() {
            warn_if_list_does_not_fit(options);
        }
        let message = "partition expects at least two groups, like 1,2 3,4,5; all other nodes form one more group";
        return Err(Failure::Usage(message.to_string()));
    }
    Ok(groups)
}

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
pub fn send_faults(options: &Options, faults_by_node: &[(NodeId, Vec<Fault>)]) -> Result<FaultResults, Failure> {
    let polled_nodes = poll_responsive(options)?;
    send_if_one_cluster(options, &polled_nodes, faults_by_node)
}

/// Removes all link and timer faults from all nodes. Fails like [`send_faults`].
pub fn heal_all_nodes(options: &Options) -> Result<FaultResults, Failure> {
    // Use the ids that the nodes report, because the list may have only some nodes, such as 1 and 3.
    let polled_nodes = poll_responsive(options)?;
    let mut nodes: BTreeSet<NodeId> = polled_nodes.iter().map(|polled| polled.node).collect();
    if nodes.len() < polled_nodes.len() {
        // One node is listed twice, so another is missing. That must be reported as a failure.
        nodes.extend(options.cluster.members().map(|(node, _)| node));
    }

    let faults_by_node: Vec<_> = nodes.into_iter().map(|node| (node, vec![Fault::Heal])).collect();
    send_if_one_cluster(options, &polled_nodes, &faults_by_node)
}

fn send_if_one_cluster(
    options: &Options,
    polled_nodes: &[PolledNode],
    faults_by_node: &[(NodeId, Vec<Fault>)],
) -> Result<FaultResults, Failure> {
    check_one_cluster(polled_nodes)?;
    if statuses_of(polled_nodes).next().is_some() {
        return Ok(send_in_parallel(options, faults_by_node));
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

fn send_in_parallel(options: &Options, faults_by_node: &[(NodeId, Vec<Fault>)]) -> FaultResults {
    let mut threads = Vec::new();
    for (node, faults) in faults_by_node.iter().cloned() {
        let options = options.clone();
        let spawn_result = start_thread("fault", move || send_to_node(&options, node, faults));
        threads.push((node, spawn_result));
    }

    let mut results = Vec::new();
    for (node, spawn_result) in threads {
        let result = match spawn_result {
            Ok(thread) => thread.join().unwrap_or_else(|_| Err(NoAnswer::from("bug: the request thread panicked"))),
            Err(failure) => Err(resource_error(failure.message())),
        };
        results.push((node, result));
    }
    results
}

/// Sends the faults one at a time, and waits for the node to confirm each.
fn send_to_node(options: &Options, node: NodeId, faults: Vec<Fault>) -> Result<(), NoAnswer> {
    let mut connection = connect_to_node(options, node)?;

    for fault in faults {
        connection.send([&Request::Fault(fault)])?;
        receive_confirmation(options, &mut connection)?;
    }
    Ok(())
}

/// Receives the reply to a fault.
pub fn receive_confirmation(options: &Options, connection: &mut Connection) -> Result<(), NoAnswer> {
    // Use the full request timeout, because the node replies only after its current disk sync has finished.
    match connection.receive(options.timeout)? {
        Answer::FaultInjected => Ok(()),
        Answer::Error { text, .. } => Err(NoAnswer::fault_rejected(&text)),
        _ => Err(NoAnswer::from("unexpected answer")),
    }
}

pub fn connect_to_node(options: &Options, node: NodeId) -> Result<Connection, NoAnswer> {
    let polled = poll_node(options, node)?;
    match polled.status {
        Ok(_) => polled.connection.ok_or_else(|| NoAnswer::from(NoAnswerKind::Closed)),
        Err(error) => Err(error),
    }
}

/// After faults for all nodes, finds out whether the list of addresses is shorter or longer than the cluster.
pub fn check_address_count(options: &Options, results: &FaultResults) -> Option<SizeMismatch> {
    // If no node has answered, asking again would only double the wait.
    let has_any_answer = results.iter().any(|(_, result)| match result {
        Ok(()) => true,
        Err(error) => error.kind == NoAnswerKind::FaultRejected,
    });
    if !has_any_answer {
        return None;
    }

    SizeMismatch::poll(options)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use raft_lab::settings::cluster::Cluster;

    use super::*;

    fn options(size: u64) -> Options {
        let cluster = Cluster::of_size(size).unwrap_or_else(|error| panic!("{error}"));
        Options { cluster, timeout: Duration::from_secs(1), audience: Audience::Http }
    }

    /// Parses a partition of a five-node cluster, and returns its groups joined with `|`.
    fn format_partition(words: &[&str]) -> Result<String, String> {
        let words: Vec<String> = words.iter().map(ToString::to_string).collect();
        match parse_partition(&options(5), &words) {
            Ok(groups) => Ok(groups.iter().map(|group| join_nodes(group)).collect::<Vec<_>>().join(" | ")),
            Err(Failure::Usage(error)) => Err(error),
            Err(other) => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn partition_puts_each_node_in_one_group() {
        assert_eq!(format_partition(&["1,2", "3,4,5"]).as_deref(), Ok("node_1, node_2 | node_3, node_4, node_5"));
        assert_eq!(format_partition(&["node_2"]).as_deref(), Ok("node_2 | node_1, node_3, node_4, node_5"));
        assert_eq!(format_partition(&["1", "2"]).as_deref(), Ok("node_1 | node_2 | node_3, node_4, node_5"));
    }

    #[test]
    fn invalid_partition_is_rejected() {
        for (words, expected) in [
            (&["1,2", "2"][..], "node_2 is given twice"),
            (&["1,1"], "node_1 is given twice"),
            (&["6"], "a number from 1 to 5, got \"6\""),
            (&["1,"], "a number from 1 to 5, got \"\""),
            (&[], "at least two groups"),
            (&["1,2,3,4,5"], "at least two groups"),
        ] {
            assert!(
                format_partition(words).is_err_and(|error| error.contains(expected)),
                "{words:?}: {:?}",
                format_partition(words)
            );
        }
    }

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
