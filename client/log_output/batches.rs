//! Groups the live log output of a cluster into batches, for `client watch` and the web page. Both sort the lines of
//! each batch, but cannot move a line to another batch. So a cause must not be in a later batch than its effect.
//!
//! That could happen when a node restarts, because its peers often reach it before this client does:
//!
//! 1. node_2 stops, and this client loses its connection to it.
//! 2. node_2 starts again, and logs that. This client is not connected yet, so it does not receive the line.
//! 3. node_1 logs that it is connected to node_2. This client receives that line immediately.
//! 4. This client reconnects to node_2, and receives its backlog, which includes the line of step 2.
//!
//! So after step 3, the batch waits for the backlog. A node that stays down delays nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use raft_lab::event::{EventKind, PeerState};
use raft_lab::types::NodeId;

use crate::log_output::feed::{FeedItem, WatchedLine, receive_batch};

/// The maximum time that a batch waits for backlogs. This client may be unable to reach a running node.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads batches of [`FeedItem`]s from a channel. An item is a log line of type `L`, or a notice that this client has
/// connected to a node or has lost it.
pub struct BatchReceiver<L> {
    receiver: Receiver<FeedItem<L>>,
    /// Whether this client is connected to each node. Has no entry for a node until the first attempt has ended.
    is_connected: BTreeMap<NodeId, bool>,
    backlog_timeout: Duration,
}

/// A connection between two nodes: `node` has logged that it is connected to `peer`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PeerLink {
    node: NodeId,
    peer: NodeId,
}

impl<L: AsRef<str>> BatchReceiver<L> {
    pub fn new(receiver: Receiver<FeedItem<L>>) -> BatchReceiver<L> {
        BatchReceiver { receiver, is_connected: BTreeMap::new(), backlog_timeout: BACKLOG_TIMEOUT }
    }

    /// Like [`BatchReceiver::receive_first`], but does not wait for the first connection to any node.
    pub fn receive(&mut self) -> Option<Vec<FeedItem<L>>> {
        self.receive_first(0)
    }

    /// Blocks until there is a batch. The batch also waits until `node_count` nodes have sent their backlog or have
    /// proved unreachable. Returns `None` if all senders were dropped.
    pub fn receive_first(&mut self, node_count: u64) -> Option<Vec<FeedItem<L>>> {
        let mut new_items = receive_batch(&self.receiver, Duration::MAX)?;
        let deadline = Instant::now() + self.backlog_timeout;

        let mut batch = Vec::new();
        // The connections between nodes that were opened in this batch, and are still open.
        let mut new_links = BTreeSet::new();
        while !new_items.is_empty() {
            for item in &new_items {
                self.track_connections(item, &mut new_links);
            }
            batch.append(&mut new_items);

            if !self.expects_backlog(node_count, &new_links) {
                break;
            }
            let Some(time_left) = deadline.checked_duration_since(Instant::now()) else { break };
            new_items = receive_batch(&self.receiver, time_left).unwrap_or_default();
        }

        Some(batch)
    }

    /// Updates `self.is_connected` or `new_links`, if the item says that a connection was opened or lost.
    fn track_connections(&mut self, item: &FeedItem<L>, new_links: &mut BTreeSet<PeerLink>) {
        match item {
            FeedItem::Connected(node) => {
                self.is_connected.insert(*node, true);
            }
            FeedItem::Disconnected { node, .. } => {
                self.is_connected.insert(*node, false);
            }
            FeedItem::Line(node, line) => {
                let Some((peer, state)) = parse_peer_line(line.as_ref()) else { return };
                let link = PeerLink { node: *node, peer };
                if state == PeerState::Connected {
                    new_links.insert(link);
                } else {
                    new_links.remove(&link);
                }
            }
            FeedItem::Backlog(_) | FeedItem::Missed { .. } | FeedItem::Exited { .. } => {}
        }
    }

    /// Returns true if the batch should wait, because a node is about to send its backlog.
    fn expects_backlog(&self, node_count: u64, new_links: &BTreeSet<PeerLink>) -> bool {
        let is_still_connecting = (self.is_connected.len() as u64) < node_count;
        if is_still_connecting {
            return true;
        }

        // Step 3 in the example above: a node has reached a peer to which this client has no connection.
        new_links.iter().any(|link| self.is_connected.get(&link.peer) == Some(&false))
    }
}

/// Returns the peer, and the state of the connection to it, from a log line such as:
///
/// ```text
/// 12:00:00.000 node_1 t1  LEADER    PEER       node_2 lost: closed by it #14qztk
/// ```
///
/// Returns `None` for any other kind of line.
fn parse_peer_line(text: &str) -> Option<(NodeId, PeerState)> {
    // Under load, parsing every line would take too long.
    if !text.contains(" PEER ") {
        return None;
    }

    let line = WatchedLine::parse(text);
    let event = line.event()?;
    match event.kind {
        EventKind::Peer { peer, state, .. } => Some((peer, state)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};
    use std::thread;
    use std::time::SystemTime;

    use super::*;

    const CONNECTED: &str = "PEER       node_2 connected: 127.0.0.1:2, disk a52bdc423b8620a5";
    /// A backlog timeout that a stalled machine does not reach.
    const LONG_TIMEOUT: Duration = Duration::from_secs(20);

    fn leader_line(text: &str) -> FeedItem<String> {
        FeedItem::Line(NodeId(1), format!("12:00:00.000 node_1 t1  LEADER    {text} #14qztk"))
    }

    /// Returns the batches of a client that has lost node_2.
    fn without_node_2() -> (Sender<FeedItem<String>>, BatchReceiver<String>) {
        let (sender, receiver) = channel();
        let mut batches = BatchReceiver::new(receiver);
        let item = FeedItem::Disconnected { node: NodeId(2), error: "refused".into(), lost_at: SystemTime::now() };
        sender.send(item).unwrap();
        assert_eq!(batches.receive().unwrap().len(), 1);
        (sender, batches)
    }

    #[test]
    fn batch_waits_for_backlog_of_node_that_a_peer_has_reached() {
        let (sender, mut batches) = without_node_2();
        batches.backlog_timeout = LONG_TIMEOUT;
        sender.send(leader_line(CONNECTED)).unwrap();
        thread::spawn(move || {
            thread::sleep(BACKLOG_TIMEOUT / 4);
            sender.send(FeedItem::Connected(NodeId(2)))
        });
        assert!(matches!(batches.receive().unwrap()[..], [FeedItem::Line(..), FeedItem::Connected(_)]));
    }

    #[test]
    fn only_a_connection_to_an_unreachable_node_delays_a_batch() {
        let (sender, mut batches) = without_node_2();
        let mut is_delayed = |timeout: Duration, lines: &[&str]| {
            batches.backlog_timeout = timeout;
            lines.iter().for_each(|line| sender.send(leader_line(line)).unwrap());
            let started_at = Instant::now();
            assert_eq!(batches.receive().unwrap().len(), lines.len());
            started_at.elapsed() >= timeout
        };
        assert!(is_delayed(BACKLOG_TIMEOUT, &[CONNECTED]));
        assert!(!is_delayed(LONG_TIMEOUT, &["HEARTBEAT  sent to node_2"]), "the client waits only once");
        assert!(!is_delayed(LONG_TIMEOUT, &[CONNECTED, "PEER       node_2 lost: closed by it"]));
        assert!(!is_delayed(LONG_TIMEOUT, &[&CONNECTED.replace("node_2", "node_3")]));
        assert!(!is_delayed(LONG_TIMEOUT, &[&format!("COMMIT     2@1 \"ü {CONNECTED}\"")]));
    }
}
