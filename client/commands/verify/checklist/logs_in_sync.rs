//! The checklist's item "logs in sync": whether all nodes end with the same commit index.

use std::collections::BTreeMap;

use raft_lab::text::join_with_and;
use raft_lab::types::{Index, NodeId};
use raft_lab::verify::logs::{LogLine, Logs};

use super::evidence::{Observation, commit_index, not_seen};

pub fn find_logs_in_sync(logs: &Logs) -> Observation {
    let last_commits = last_commit_by_node(&logs.lines);
    let max_commit = last_commits.values().copied().max().unwrap_or(0);
    if max_commit == 0 {
        return not_seen("no line shows a commit");
    }

    let mut lagging = Vec::new();
    for (node, &index) in &last_commits {
        if index < max_commit {
            lagging.push(format!("{node} has commitIndex {index}"));
        }
    }
    if !lagging.is_empty() {
        return not_seen(&format!("entry {max_commit} is committed, but {}", join_with_and(&lagging)));
    }

    let silent_count = logs.silent_nodes().len();
    let node_count = silent_count + last_commits.len();
    if silent_count > 0 {
        return not_seen(&format!("there is no log output from {silent_count} of {node_count} nodes"));
    }

    Observation::Seen(format!("all {node_count} nodes have committed through entry {max_commit}"))
}

/// The result has an entry for each node that has logged any line. It is 0 if the node has logged no commit index.
fn last_commit_by_node(lines: &[LogLine]) -> BTreeMap<NodeId, Index> {
    let mut last_commits = BTreeMap::new();
    for line in lines {
        let last_commit = last_commits.entry(line.event.node).or_insert(0);
        if let Some(index) = commit_index(line) {
            *last_commit = index;
        }
    }
    last_commits
}
