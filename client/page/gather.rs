//! Collects the log lines of all running nodes in batches, and appends them to the [`Tape`], the buffer from which the
//! web page reads.
//!
//! One thread per node receives that node's lines, and sends them over a channel as [`FeedItem`]s. It also reports when
//! it connects to the node or loses the connection. Such a change goes on the tape as a note, such as
//! `12:00:01.000 web node_2 is lost: closed`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, UNIX_EPOCH};

use raft_lab::session::no_answer::NoAnswer;
use raft_lab::types::NodeId;

use super::note;
use super::tape::Tape;
use crate::log_output::batches::BatchReceiver;
use crate::log_output::feed::{BacklogMode, FeedItem, watch_nodes};
use crate::os::thread::start_thread;
use crate::terminal::output::Failure;
use raft_lab::settings::cluster::Cluster;

/// The maximum number of items in the channel. Further lines stay in the socket buffers.
const QUEUE_CAPACITY: usize = 10_000;

/// A change of the web server's connection to a node.
enum ConnectionChange<'a> {
    Connected,
    Disconnected { error: &'a NoAnswer, lost_at: Duration },
}

/// Starts the threads that watch the nodes and fill the tape. They run until the program exits.
pub fn start(cluster: &Cluster, tape: &Arc<Tape>) -> Result<(), Failure> {
    let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
    // A node's *backlog* is the recent lines that it sends at the start of a connection. Treat them like new lines.
    watch_nodes(cluster.members(), BacklogMode::Lines, &sender)?;

    let batches = BatchReceiver::new(receiver);
    let node_count = cluster.size();
    let tape = Arc::clone(tape);
    start_thread("gather", move || fill_tape(batches, node_count, &tape))?;
    Ok(())
}

fn fill_tape(mut batches: BatchReceiver<String>, node_count: u64, tape: &Tape) {
    // The tape sorts the lines of each batch by time, but never across batches. So the first batch waits for the
    // backlogs of all nodes.
    let first_batch = batches.receive_first(node_count).unwrap_or_default();
    append_batch(&first_batch, tape);

    while let Some(batch) = batches.receive() {
        append_batch(&batch, tape);
    }
}

/// Appends the batch to the tape, in this order:
///
/// 1. the note "is lost" for each node that has disconnected and reconnected within this batch;
/// 2. all log lines, and a note for any lines that were lost at a reconnect;
/// 3. one note for each node whose connection has changed, with the latest change.
///
/// Step 1 is for a node that has restarted. The page must see it stop before it sees the START line of the new process.
/// On the tape, the note also precedes any lines of the old process in this batch. The page moves those lines above the
/// note, because they are older than its timestamp, `lost_at`.
fn append_batch(batch: &[FeedItem<String>], tape: &Tape) {
    let mut lines = Vec::new();
    let mut missed_counts = Vec::new();
    let mut latest_changes = BTreeMap::new();

    for item in batch {
        match item {
            FeedItem::Line(_, line) => lines.push(line.as_str()),
            FeedItem::Missed { node, count } => missed_counts.push((*node, *count)),
            FeedItem::Connected(node) => {
                let previous_change = latest_changes.insert(*node, ConnectionChange::Connected);
                if let Some(ConnectionChange::Disconnected { error, lost_at }) = previous_change {
                    tape.push([note::node_disconnected(lost_at, *node, error)]);
                }
            }
            FeedItem::Disconnected { node, error, lost_at: system_time } => {
                let lost_at = system_time.duration_since(UNIX_EPOCH).unwrap_or_default();
                latest_changes.insert(*node, ConnectionChange::Disconnected { error, lost_at });
            }
            // `watch_nodes` sends neither: backlogs arrive as lines, and only child processes report their exit.
            FeedItem::Backlog(_) | FeedItem::Exited { .. } => {}
        }
    }

    // Unlike `push`, this takes the nodes' raw text. It parses and sorts the lines, and skips some under load.
    tape.push_live(lines);
    for (node, count) in missed_counts {
        tape.push_note(|now| note::lines_missed(now, node, count));
    }
    append_connection_notes(latest_changes, tape);
}

/// Appends one note per node: first the new connections, and then the lost ones in the order in which they were lost.
/// The notes follow all lines of the batch, so `push_note` stamps them with the current time instead of `lost_at`.
fn append_connection_notes(changes_by_node: BTreeMap<NodeId, ConnectionChange>, tape: &Tape) {
    let mut lost_connections = Vec::new();
    for (node, change) in changes_by_node {
        match change {
            ConnectionChange::Connected => tape.push_note(|now| note::node_connected(now, node)),
            ConnectionChange::Disconnected { error, lost_at } => lost_connections.push((node, error, lost_at)),
        }
    }

    lost_connections.sort_by_key(|&(_, _, lost_at)| lost_at);
    for (node, error, _) in lost_connections {
        tape.push_note(|now| note::node_disconnected(now, node, error));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_precedes_start_of_node_that_restarts_within_one_batch() {
        let (tape, node, stopped_at) = (Tape::new(), NodeId(2), UNIX_EPOCH + Duration::from_secs(1));
        let stop = FeedItem::Disconnected { node, error: "closed".into(), lost_at: stopped_at };
        append_batch(&[stop, FeedItem::Line(node, "START".into()), FeedItem::Connected(node)], &tape);
        let lines = tape.lines_from(0).lines;
        assert_eq!([lines[0].text(), lines[1].text()], ["00:00:01.000 web node_2 is lost: closed", "START"]);
        assert!(lines.len() == 3 && lines[2].text().ends_with("node_2 is heard"));
    }
}
