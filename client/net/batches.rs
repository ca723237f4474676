//! Groups the live log output of a cluster into batches, for `client watch` and the web page. They sort each batch, so
//! a cause must not be in a later batch than its effect.
//!
//! The peers of a restarted node often reach it before this client does. Its lines then arrive late, in its *backlog*:
//! the recent lines that a node sends at the start of a connection. So a batch waits for a disconnected node once a
//! peer has logged a connection to it. A node that is down delays nothing, like an idle source in Apache Flink.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use raft_lab::event::{EventKind, PeerState};
use raft_lab::types::NodeId;

use crate::net::feed::{FeedItem, WatchedLine, receive_batch};

/// The maximum time that a batch waits for backlogs. This client may be unable to reach a running node.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Batches<L> {
    receiver: Receiver<FeedItem<L>>,
    /// Has no entry for a node until the first attempt to connect has ended.
    is_connected: BTreeMap<NodeId, bool>,
    backlog_timeout: Duration,
}

impl<L: AsRef<str>> Batches<L> {
    pub fn new(receiver: Receiver<FeedItem<L>>) -> Batches<L> {
        Batches { receiver, is_connected: BTreeMap::new(), backlog_timeout: BACKLOG_TIMEOUT }
    }

    /// Blocks until there is a batch. Returns `None` if all senders were dropped.
    pub fn receive(&mut self) -> Option<Vec<FeedItem<L>>> {
        self.receive_first(0)
    }

    /// Like [`Batches::receive`], but also waits until `node_count` nodes have sent their backlog or are unreachable.
    pub fn receive_first(&mut self, node_count: u64) -> Option<Vec<FeedItem<L>>> {
        let mut items = receive_batch(&self.receiver, Duration::MAX)?;
        let deadline = Instant::now() + self.backlog_timeout;
        // `links` has the pair (node, peer) for each connection that was opened in this batch and is still open.
        let (mut batch, mut links) = (Vec::new(), BTreeSet::new());
        while !items.is_empty() {
            for item in &items {
                match item {
                    FeedItem::Connected(node) => _ = self.is_connected.insert(*node, true),
                    FeedItem::Disconnected(node, ..) => _ = self.is_connected.insert(*node, false),
                    FeedItem::Line(node, line) => match parse_peer_line(line.as_ref()) {
                        Some((peer, PeerState::Connected)) => _ = links.insert((*node, peer)),
                        Some((peer, _)) => _ = links.remove(&(*node, peer)),
                        None => {}
                    },
                    FeedItem::Backlog(_) | FeedItem::Exited(..) => {}
                }
            }
            batch.append(&mut items);
            let expects_backlog = (self.is_connected.len() as u64) < node_count
                || links.iter().any(|(_, peer)| self.is_connected.get(peer) == Some(&false));
            if expects_backlog && let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
                items = receive_batch(&self.receiver, remaining).unwrap_or_default();
            }
        }
        Some(batch)
    }
}

fn parse_peer_line(text: &str) -> Option<(NodeId, PeerState)> {
    // Under load, parsing every line would take too long.
    let line = text.contains(" PEER ").then(|| WatchedLine::parse(text))?;
    if let EventKind::Peer { peer, state, .. } = line.event()?.fact { Some((peer, state)) } else { None }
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
    fn without_node_2() -> (Sender<FeedItem<String>>, Batches<String>) {
        let (sender, receiver) = channel();
        let mut batches = Batches::new(receiver);
        sender.send(FeedItem::Disconnected(NodeId(2), "refused".into(), SystemTime::now())).unwrap();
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
