//! Merges the log lines of all nodes into one order and appends them to the [`Tape`], on a single thread.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use raft_lab::event::order;

use super::note;
use super::tape::Tape;
use crate::reach::feed::{FeedItem, WatchedLine, gather, watch};
use crate::reach::thread::start_thread;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The most lines that wait to be sorted. More lines wait in the sockets.
const QUEUE: usize = 10_000;
/// At the start each node sends the older lines that it still has. They are sorted together once all nodes have sent
/// theirs, or after this time.
const OPENING: Duration = Duration::from_secs(2);

/// Starts the threads. They go on for ever.
pub fn start(options: &Options, tape: &Arc<Tape>) -> Result<(), Failure> {
    let (sender, news) = sync_channel(QUEUE);
    watch(options.cluster.members(), true, &sender)?;
    let (tape, nodes) = (tape.clone(), options.cluster.size() as usize);
    start_thread("gather", move || merge(&news, nodes, &tape)).map(drop)
}

fn merge(news: &Receiver<FeedItem>, nodes: usize, tape: &Tape) {
    let mut batch = Vec::new();
    let (mut reported, opened) = (0, Instant::now());
    while reported < nodes {
        match news.recv_timeout(OPENING.saturating_sub(opened.elapsed())) {
            Ok(one) => {
                reported += usize::from(!matches!(one, FeedItem::Line(..)));
                batch.push(one);
            }
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
    write(batch, tape);
    while let Some(batch) = gather(news, Duration::MAX) {
        write(batch, tape);
    }
}

/// Appends the lines of a batch to the tape, in order, and then a line for each node that was found or lost.
fn write(batch: Vec<FeedItem>, tape: &Tape) {
    let mut lines = Vec::new();
    let mut notes = Vec::new();
    for one in batch {
        match one {
            FeedItem::Line(_, line) => lines.push(line),
            FeedItem::Found(node) => notes.push((node, None)),
            FeedItem::Lost(node, why) => notes.push((node, Some(why))),
            FeedItem::Earlier(_) | FeedItem::Ended(..) => {}
        }
    }
    order::sort(&mut lines, WatchedLine::event);
    tape.push_live(lines.into_iter().map(Arc::new).collect());
    for (node, lost) in notes {
        tape.note(|at| lost.map_or_else(|| note::heard(at, node), |why| note::lost(at, node, &why)));
    }
}
