//! Collects the log lines of all nodes in batches, and appends them to the [`Tape`]. The tape is the buffer from which
//! the web page reads.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use super::note;
use super::tape::Tape;
use crate::net::feed::{FeedItem, receive_batch, watch_nodes};
use crate::net::thread::start_thread;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The maximum number of lines queued for sorting. Further lines stay in the socket buffers.
const QUEUE_CAPACITY: usize = 10_000;
/// The maximum wait for the nodes' backlogs. A backlog consists of the earlier lines that a node sends when the client
/// connects.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the threads that watch the nodes and fill the tape. They run until the program exits.
pub fn start(options: &Options, tape: &Arc<Tape>) -> Result<(), Failure> {
    let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
    watch_nodes(options.cluster.members(), true, &sender)?;
    let (tape, node_count) = (tape.clone(), options.cluster.size() as usize);
    start_thread("gather", move || fill_tape(&receiver, node_count, &tape)).map(drop)
}

/// Moves items from `receiver` to the tape. The first batch contains the backlogs of all nodes, so that they are sorted
/// together.
fn fill_tape(receiver: &Receiver<FeedItem<String>>, node_count: usize, tape: &Tape) {
    let mut batch = Vec::new();
    // Count the `Connected` and `Disconnected` items. Each node's watcher thread sends one of them after the node's
    // backlog.
    let (mut complete_backlogs, started_at) = (0, Instant::now());
    while complete_backlogs < node_count {
        match receiver.recv_timeout(BACKLOG_TIMEOUT.saturating_sub(started_at.elapsed())) {
            Ok(item) => {
                complete_backlogs += usize::from(!matches!(item, FeedItem::Line(..)));
                batch.push(item);
            }
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
    append_batch(batch, tape);
    while let Some(batch) = receive_batch(receiver, Duration::MAX) {
        append_batch(batch, tape);
    }
}

/// Appends the batch's log lines to the tape, followed by one line for each node that connected or disconnected.
fn append_batch(batch: Vec<FeedItem<String>>, tape: &Tape) {
    let mut lines = Vec::new();
    let mut connection_changes = Vec::new();
    for item in batch {
        match item {
            FeedItem::Line(_, line) => lines.push(line),
            FeedItem::Connected(node) => connection_changes.push((node, None)),
            FeedItem::Disconnected(node, reason) => connection_changes.push((node, Some(reason))),
            FeedItem::Backlog(_) | FeedItem::Exited(..) => {}
        }
    }
    tape.push_live(lines.iter().map(String::as_str).collect());
    for (node, disconnect_reason) in connection_changes {
        tape.push_note(|at| {
            disconnect_reason
                .map_or_else(|| note::node_connected(at, node), |reason| note::node_disconnected(at, node, &reason))
        });
    }
}
