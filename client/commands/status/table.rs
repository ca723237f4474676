//! Formats the table of `client status`, with one row per node. `7@1` is the log entry at index 7, from term 1.
//!
//! ```text
//! node    role      term  leader  last  commit  applied  lag  peers up
//! node_1  follower  1     node_2  7@1   7       7        0    1 of 2
//! node_2  leader    1     node_2  7@1   7       7        0    1 of 2
//! node_3  down      -     -       -     -       -        -    connection refused
//! ```

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::{EntryId, Index, NodeId};
use raft_lab::wire::client::NodeStatus;

use crate::net::status::{PolledNode, statuses_of};

const COLUMN_COUNT: usize = 10;
const TITLES: [&str; COLUMN_COUNT] =
    ["node", "role", "term", "leader", "last", "commit", "applied", "lag", "snapshot", "peers up"];

/// One cell for each of the [`TITLES`].
type Row = [String; COLUMN_COUNT];

pub fn format_table(nodes: &[PolledNode]) -> String {
    let max_commit = max_commit_index(nodes);
    let mut rows = vec![TITLES.map(str::to_string)];
    for polled in nodes {
        let row = match &polled.status {
            Ok(status) => status_row(polled.node, status, max_commit),
            Err(error) => error_row(polled.node, error),
        };
        rows.push(row);
    }

    let mut visible_columns: Vec<usize> = (0..COLUMN_COUNT).collect();
    if !statuses_of(nodes).any(has_snapshot) {
        visible_columns.retain(|&column| TITLES[column] != "snapshot");
    }
    align(&rows, &visible_columns)
}

fn status_row(node: NodeId, status: &NodeStatus, max_commit: Index) -> Row {
    let leader = match status.leader {
        Some(leader) => leader.to_string(),
        None => "none".to_string(),
    };
    let snapshot = if has_snapshot(status) { status.snapshot.to_string() } else { "-".to_string() };
    let peers_up = format!("{} of {}", connected_peer_count(status), status.peers.len());

    [
        node.to_string(),
        status.role.to_string(),
        status.term.to_string(),
        leader,
        status.last.to_string(),
        status.commit.to_string(),
        status.applied.to_string(),
        lag(status, max_commit).to_string(),
        snapshot,
        peers_up,
    ]
}

/// Returns the highest commit index that any node has reached itself or has received from a leader.
pub fn max_commit_index(nodes: &[PolledNode]) -> Index {
    statuses_of(nodes).map(|status| status.leader_commit).max().unwrap_or(0)
}

/// Returns how many committed entries the node has not applied yet. `max_commit` comes from [`max_commit_index`].
pub fn lag(status: &NodeStatus, max_commit: Index) -> u64 {
    max_commit.saturating_sub(status.applied)
}

pub fn connected_peer_count(status: &NodeStatus) -> usize {
    status.peers.iter().filter(|(_, is_connected)| *is_connected).count()
}

fn has_snapshot(status: &NodeStatus) -> bool {
    status.snapshot != EntryId::ZERO
}

/// Returns the row of a node that has not answered. Its state takes the place of the role, and the error message is in
/// the last column.
fn error_row(node: NodeId, error: &NoAnswer) -> Row {
    let state = match error.kind {
        // The node has reached its connection limit.
        NoAnswerKind::TooManyConnections => "busy",
        NoAnswerKind::Refused => "down",
        _ => "unreachable",
    };
    let name = node.to_string();
    let cells: [&str; COLUMN_COUNT] = [&name, state, "-", "-", "-", "-", "-", "-", "-", error];
    cells.map(str::to_string)
}

/// Formats the given columns of each row as a line. Each cell is padded to the width of its column.
fn align(rows: &[Row], columns: &[usize]) -> String {
    let mut output = String::new();
    for row in rows {
        let mut line = String::new();
        for &column in columns {
            let cell = &row[column];
            let width = column_width(rows, column);
            line += &format!("{cell:<width$}  ");
        }
        output += line.trim_end();
        output.push('\n');
    }
    output
}

fn column_width(rows: &[Row], column: usize) -> usize {
    rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)
}
