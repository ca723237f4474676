//! Parses and formats the nodes that a user names, such as `node_2`, or the groups `1,2 3` of a partition.

use std::collections::BTreeSet;
use std::fmt::Display;

use raft_lab::settings::cluster::Cluster;
use raft_lab::settings::node::parse_in_range;
use raft_lab::text::join_with_and;
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};

pub struct InvalidNodes {
    pub message: String,
    /// Whether the input would be valid in a larger cluster. The mistake may then be in the list of addresses.
    pub needs_more_nodes: bool,
}

/// Parses a node name: `2` or `node_2`. `context` is the prefix of the error message.
pub fn parse_node(cluster: &Cluster, context: &str, word: &str) -> Result<NodeId, InvalidNodes> {
    let number = word.trim_prefix("node_");

    match parse_in_range(number, 1..=cluster.size(), "a number") {
        Ok(number) => Ok(NodeId(number)),
        Err(reason) => Err(InvalidNodes {
            message: format!("{context}: {reason}"),
            needs_more_nodes: parse_in_range(number, 1..=MAX_CLUSTER_SIZE, "a number").is_ok(),
        }),
    }
}

/// Parses each word as a comma-separated group of nodes, such as `1,2`. Fails if any node appears twice.
pub fn parse_groups(cluster: &Cluster, context: &str, words: &[String]) -> Result<Vec<Vec<NodeId>>, InvalidNodes> {
    let mut groups = Vec::new();
    for word in words {
        let mut group = Vec::new();
        for name in word.split(',') {
            group.push(parse_node(cluster, context, name)?);
        }
        groups.push(group);
    }

    let mut seen = BTreeSet::new();
    for node in groups.iter().flatten() {
        let is_new = seen.insert(*node);
        if !is_new {
            return Err(InvalidNodes { message: format!("{context}: {node} is given twice"), needs_more_nodes: false });
        }
    }

    Ok(groups)
}

/// Parses the groups of a partition. All nodes that are not listed form one additional group. So in a cluster of three
/// nodes, `partition 1` means `partition 1 2,3`.
pub fn parse_partition(cluster: &Cluster, words: &[String]) -> Result<Vec<Vec<NodeId>>, InvalidNodes> {
    let mut groups = parse_groups(cluster, "partition", words)?;

    let mut unlisted = Vec::new();
    for (node, _) in cluster.members() {
        let is_listed = groups.iter().any(|group| group.contains(&node));
        if !is_listed {
            unlisted.push(node);
        }
    }
    if !unlisted.is_empty() {
        groups.push(unlisted);
    }

    if groups.len() < 2 {
        let message = "partition expects at least two groups, like 1,2 3,4,5; all other nodes form one more group";
        return Err(InvalidNodes { message: message.to_string(), needs_more_nodes: !words.is_empty() });
    }
    Ok(groups)
}

/// Formats a list such as `node_1, node_2`.
pub fn join_nodes(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    names.join(", ")
}

/// Formats the start of a sentence: `node_2 is`, or `node_2 and node_3 are`. Returns `None` for an empty list.
pub fn nodes_with_verb(nodes: &[impl Display]) -> Option<String> {
    let verb = match nodes.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    Some(format!("{} {verb}", join_with_and(nodes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a partition of a five-node cluster, and returns its groups joined with `|`.
    fn format_partition(words: &[&str]) -> Result<String, String> {
        let words: Vec<String> = words.iter().map(ToString::to_string).collect();
        let groups = parse_partition(&Cluster::of_size(5).unwrap(), &words).map_err(|error| error.message)?;
        Ok(groups.iter().map(|group| join_nodes(group)).collect::<Vec<_>>().join(" | "))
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
}
