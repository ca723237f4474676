//! Collects the log lines of all nodes in batches, and appends them to the [`Tape`]. The tape is the buffer from which
//! the web page reads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::UNIX_EPOCH;

use super::note;
use super::tape::Tape;
use crate::net::batches::Batches;
use crate::net::feed::{FeedItem, watch_nodes};
use crate::net::thread::start_thread;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The maximum number of lines queued for sorting. Further lines stay in the socket buffers.
const QUEUE_CAPACITY: usize = 10_000;

/// Starts the threads that watch the nodes and fill the tape. They run until the program exits.
pub fn start(options: &Options, tape: &Arc<Tape>) -> Result<(), Failure> {
    let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
    watch_nodes(options.cluster.members(), true, &sender)?;
    let (tape, node_count, mut batches) = (tape.clone(), options.cluster.size(), Batches::new(receiver));
    let fill_tape = move || {
        append_batch(&batches.receive_first(node_count).unwrap_or_default(), &tape);
        while let Some(batch) = batches.receive() {
            append_batch(&batch, &tape);
        }
    };
    start_thread("gather", fill_tape).map(drop)
}

/// Appends the batch's log lines to the tape, followed by one line for each node that connected or disconnected.
fn append_batch(batch: &[FeedItem<String>], tape: &Tape) {
    let mut lines = Vec::new();
    let mut connection_changes = BTreeMap::new();
    for item in batch {
        match item {
            FeedItem::Line(_, line) => lines.push(line.as_str()),
            FeedItem::Connected(node) => {
                // If the node was restarted within this batch, its stop must precede its START line.
                if let Some(Some((reason, at))) = connection_changes.insert(*node, None) {
                    tape.push([note::node_disconnected(at, *node, reason)]);
                }
            }
            FeedItem::Disconnected(node, reason, at) => {
                connection_changes.insert(*node, Some((reason, at.duration_since(UNIX_EPOCH).unwrap_or_default())));
            }
            FeedItem::Backlog(_) | FeedItem::Exited(..) => {}
        }
    }
    tape.push_live(lines);
    let mut connection_changes = Vec::from_iter(connection_changes);
    connection_changes.sort_by_key(|(_, disconnect)| disconnect.map(|(_, at)| at));
    for (node, disconnect) in connection_changes {
        tape.push_note(|at| match disconnect {
            Some((reason, _)) => note::node_disconnected(at, node, reason),
            None => note::node_connected(at, node),
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use raft_lab::types::NodeId;

    use super::*;

    #[test]
    fn stop_precedes_start_of_node_that_restarts_within_one_batch() {
        let (tape, node, stopped_at) = (Tape::new(), NodeId(2), UNIX_EPOCH + Duration::from_secs(1));
        let stop = FeedItem::Disconnected(node, "closed".into(), stopped_at);
        append_batch(&[stop, FeedItem::Line(node, "START".into()), FeedItem::Connected(node)], &tape);
        let lines = tape.page_lines_from(0).0;
        assert_eq!([lines[0].text(), lines[1].text()], ["00:00:01.000 web node_2 is lost: closed", "START"]);
        assert!(lines.len() == 3 && lines[2].text().ends_with("node_2 is heard"));
    }
}
