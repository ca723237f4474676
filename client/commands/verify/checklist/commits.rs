//! Searches the nodes' log output for two items of the checklist of `client verify`: "typical run" and "logs in sync".
//! Both are about committed entries. `lines` are the merged log lines of all nodes.

use std::collections::BTreeMap;

use raft_lab::event::{EventKind, Source};
use raft_lab::text::join_with_and;
use raft_lab::types::{Index, NodeId};
use raft_lab::verify::logs::{LogLine, Logs};

use super::evidence::{Observation, commit_index, committed_entries, is_election_win, not_seen};

/// Looks for an election, followed by the append and commit of a client's entry.
pub fn find_typical_run(lines: &[LogLine]) -> Observation {
    let Some(election) = lines.iter().position(is_election_win) else {
        return not_seen("no line shows a leader's election");
    };
    let Some(commit) = find_commit_of_client_entry(lines, election) else {
        return not_seen("a leader was elected, but no line commits a client's entry");
    };

    let leader = lines[election].event.node;
    let description = format!("{leader} was elected, and a client's entry was committed");
    Observation::Seen { description, positions: vec![election, commit] }
}

/// Returns the position of the first line, from `start` on, that proves the commit of a client's entry.
///
/// The commit index alone proves nothing, because a later leader may have overwritten the entry. The line must name the
/// entry itself, or a later one of the same term (Log Matching, §5.3).
fn find_commit_of_client_entry(lines: &[LogLine], start: usize) -> Option<usize> {
    let mut first_client_index_by_term = BTreeMap::new();

    for (position, line) in lines.iter().enumerate().skip(start) {
        if let EventKind::Append { span, source: Source::Client } = &line.event.kind {
            first_client_index_by_term.entry(span.first.term).or_insert(span.first.index);
        }

        for committed in committed_entries(line) {
            if let Some(&client_index) = first_client_index_by_term.get(&committed.term)
                && client_index <= committed.index
            {
                return Some(position);
            }
        }
    }
    None
}

/// The last commit index that a node has logged.
struct LastCommit {
    index: Index,
    /// The position of the line that shows `index`. `None` if the node has logged no commit index; `index` is then 0.
    position: Option<usize>,
}

/// Checks whether all nodes end with the same commit index.
pub fn find_logs_in_sync(logs: &Logs) -> Observation {
    let last_commits = last_commit_by_node(&logs.lines);
    let max_commit = last_commits.values().map(|commit| commit.index).max().unwrap_or(0);
    if max_commit == 0 {
        return not_seen("no line shows a commit");
    }

    let mut lagging = Vec::new();
    for (node, commit) in &last_commits {
        if commit.index < max_commit {
            lagging.push(format!("{node} has commitIndex {}", commit.index));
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

    let description = format!("all {node_count} nodes have committed through entry {max_commit}");
    let positions = last_commits.values().filter_map(|commit| commit.position).collect();
    Observation::Seen { description, positions }
}

/// The result has an entry for each node that has logged any line.
fn last_commit_by_node(lines: &[LogLine]) -> BTreeMap<NodeId, LastCommit> {
    let mut last_commits = BTreeMap::new();
    for (position, line) in lines.iter().enumerate() {
        let last_commit = last_commits.entry(line.event.node).or_insert(LastCommit { index: 0, position: None });
        if let Some(index) = commit_index(line) {
            *last_commit = LastCommit { index, position: Some(position) };
        }
    }
    last_commits
}
