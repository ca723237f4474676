//! The cluster model of the state-space search: the nodes and the messages in flight between them. It has no clock,
//! disk delays or message encoding, so that the search can visit millions of states.
//! A [`Move`], such as the delivery of a message, leads to the next state. `cluster_hash.rs` has the hash functions.
//!
//! The model must behave like [`VirtualCluster`], the full simulator behind `client play`. The test
//! `search_model_matches_virtual_cluster` compares the two.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, Reason};
use crate::play::Direction;
use crate::play::bugs::Bug;
use crate::play::state::{VirtualCluster, VirtualNode};
use crate::policy::Limits;
use crate::raft::ready::{Effect, Input, Ready};
use crate::raft::{Config, Raft};
use crate::types::message::Message;
use crate::types::{Command, Hello, NodeId, Persistent, Role, Token};
use crate::wire::peer;

/// One transition of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    /// Fires the node's timer: the heartbeat timer of a leader, or the election timer of any other node.
    Timer(NodeId),
    /// Delivers the message at this index of `in_flight`. The message stays in flight, so it can be delivered again.
    Deliver(usize),
    /// Crashes the node. If `undetected` is true, leaders are not notified, and still treat the node as connected.
    Crash {
        id: NodeId,
        undetected: bool,
    },
    Restart(NodeId),
    /// A client asks node n to append the text `SET n`.
    Append(NodeId),
    Read(NodeId),
}

#[derive(Clone, Debug)]
pub struct Node {
    pub config: Config,
    /// `None` while the node is down.
    pub raft: Option<Raft>,
    /// The term, the vote and the log, which survive a crash.
    pub disk: Persistent,
    /// The node's hash under each permutation of the node ids, computed on first use.
    pub cached_hashes: OnceCell<Vec<u128>>,
}

/// A message in flight.
#[derive(Debug)]
pub struct Envelope {
    /// The sender and the receiver.
    pub link: Direction,
    /// The first line on the sender's connection. It has the ids of the sender's cluster and data directory.
    pub hello: Hello,
    pub message: Message,
    /// The message's hash under each permutation of the node ids, computed on first use.
    pub cached_hashes: OnceCell<Vec<u64>>,
}

/// The search clones this for every move. The clones share each node until a move changes it.
#[derive(Clone, Debug)]
pub struct ClusterState {
    pub nodes: BTreeMap<NodeId, Arc<Node>>,
    pub in_flight: Vec<Arc<Envelope>>,
    /// The flow control limits for replication.
    pub limits: Limits,
    /// The deliberate bug that is injected into the nodes, if any.
    pub bug: Option<Bug>,
    /// The events that the nodes have logged since this list was last cleared.
    pub events: Vec<Event>,
}

/// The time of every step, since the model has no clock.
const NOW: Duration = Duration::ZERO;

/// A token tells to which client request a reply belongs. The model ignores replies, so all requests use the same one.
const TOKEN: Token = 0;

impl ClusterState {
    pub fn from_cluster(cluster: &VirtualCluster) -> ClusterState {
        let copy_node = |node: &VirtualNode| Node {
            config: node.config.clone(),
            raft: node.raft.clone(),
            // Only the writes that are synced would survive a crash.
            disk: node.synced.clone(),
            cached_hashes: OnceCell::new(),
        };
        // The simulator keeps each message as a line of text.
        let envelopes = cluster.in_flight.iter().map(|encoded| Envelope {
            link: encoded.link,
            hello: encoded.hello,
            message: peer::decode(&encoded.line).expect("nodes send valid messages"),
            cached_hashes: OnceCell::new(),
        });

        ClusterState {
            nodes: cluster.nodes.iter().map(|(id, node)| (*id, copy_node(node).into())).collect(),
            in_flight: envelopes.map(Arc::new).collect(),
            limits: cluster.limits,
            bug: cluster.bug,
            events: Vec::new(),
        }
    }

    pub fn apply(&mut self, next_move: Move) {
        match next_move {
            Move::Timer(id) => {
                let input = if self.is_leader(id) { Input::HeartbeatDue } else { Input::ElectionTimeout };
                self.step(id, input);
            }
            Move::Deliver(index) => {
                let envelope = &self.in_flight[index];
                let (_, receiver) = envelope.link;
                let input = Input::Message { from: envelope.hello, message: envelope.message.clone() };
                self.step(receiver, input);
            }
            Move::Append(id) => {
                let command = Command::Append { session: None, text: format!("SET {}", id.0).into() };
                self.step(id, Input::Propose { token: TOKEN, command });
            }
            Move::Read(id) => self.step(id, Input::Read { token: TOKEN }),
            Move::Crash { id, undetected } => self.crash(id, undetected),
            Move::Restart(id) => self.restart(id),
        }
    }

    fn crash(&mut self, id: NodeId, undetected: bool) {
        let forgets_vote = self.bug == Some(Bug::ForgetsVote);
        let node = self.node_mut(id);
        node.raft = None;
        // At its next start, the node will find an existing data directory.
        node.config.new_disk = false;
        if forgets_vote {
            node.disk.voted_for = None;
        }

        // The crash closes the connections from the running nodes, and the messages on them are lost. As in
        // `VirtualCluster`, a message from a node that is already down stays in flight, and can arrive after the
        // restart.
        let running_nodes = self.running_nodes();
        self.in_flight.retain(|envelope| {
            let (sender, receiver) = envelope.link;
            let is_lost = receiver == id && running_nodes.contains(&sender);
            !is_lost
        });

        for peer in running_nodes {
            let misses_crash = undetected && self.is_leader(peer);
            if !misses_crash {
                self.step(peer, Input::PeerLost { peer: id, why: Reason::Closed });
            }
        }
    }

    fn restart(&mut self, id: NodeId) {
        // A peer that still treats the crashed node as connected has missed the crash.
        let unaware_peers = self.peers_connected_to(id);

        let limits = self.limits;
        let node = self.node_mut(id);
        let snapshot = None;
        let (mut raft, ready) = Raft::new(node.config.clone(), node.disk.clone(), snapshot, NOW);
        raft.set_limits(limits);
        node.raft = Some(raft);
        if let Some(input) = self.handle_ready(id, ready) {
            self.step(id, input);
        }

        self.reconnect(id, &unaware_peers);
    }

    /// Connects a restarted node to its peers: first exchanges all handshakes, and only then reports the links as
    /// connected. The `unaware_peers` have missed the crash, so they exchange no handshake, and are not notified.
    fn reconnect(&mut self, id: NodeId, unaware_peers: &[NodeId]) {
        let mut peers = self.running_nodes();
        peers.retain(|&peer| peer != id);

        for &peer in &peers {
            if !unaware_peers.contains(&peer) {
                self.deliver_handshake(peer, id);
                self.deliver_handshake(id, peer);
            }
        }

        // The address is only printed.
        let connected_to = |peer| Input::PeerConnected { peer, address: String::new() };
        for &peer in &peers {
            self.step(id, connected_to(peer));
            if !unaware_peers.contains(&peer) {
                self.step(peer, connected_to(id));
            }
        }
    }

    fn deliver_handshake(&mut self, from: NodeId, to: NodeId) {
        let hello = self.raft(from).expect("the peer is running").hello();
        self.step(to, Input::Hello { hello });
    }

    /// Passes the input to the node's Raft algorithm, and then each follow-up input that the algorithm asks for.
    fn step(&mut self, id: NodeId, input: Input) {
        let mut next_input = Some(input);
        while let Some(input) = next_input {
            let Some(raft) = &mut self.node_mut(id).raft else { return };
            let ready = raft.step(NOW, vec![input]);
            next_input = self.handle_ready(id, ready);
        }
    }

    /// Carries out `ready`, the output of one step of the algorithm. Returns the input for a follow-up step, if one is
    /// needed. The order is that of a real node, but the disk write takes no time.
    fn handle_ready(&mut self, id: NodeId, ready: Ready) -> Option<Input> {
        // 1. Send the messages that need not wait for the disk: a leader's AppendEntries.
        let (early_messages, unsynced) = ready.split_at_sync();
        for (to, message) in early_messages {
            self.send(id, to, message);
        }

        // 2. Write the changes to the persistent state.
        if let Some(batch) = unsynced.batch() {
            for record in &batch.records {
                self.node_mut(id).disk.apply(record.clone()).expect("the record is valid for the stored state");
            }
        }

        // 3. Do what had to wait for the write.
        let mut next_input = None;
        for effect in unsynced.after_sync() {
            match effect {
                Effect::Send(to, message) => self.send(id, to, message),
                Effect::Log(event) => self.events.push(event),
                Effect::Step(input) => next_input = Some(input),
                // The model has no clock, snapshots or state machine, and does not reply to clients.
                _ => {}
            }
        }
        next_input
    }

    /// Puts the message in flight, unless its sender or its receiver is down.
    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        let Some(sender) = self.raft(from) else { return };
        if self.raft(to).is_none() {
            return;
        }

        // A node announces the id of its cluster only after storing it. In the middle of a step, it may know an id that
        // is not stored yet, so take the id from its disk.
        let hello = Hello { cluster: self.nodes[&from].disk.identity.cluster, ..sender.hello() };
        let envelope = Envelope { link: (from, to), hello, message, cached_hashes: OnceCell::new() };
        self.in_flight.push(envelope.into());
    }

    /// Copies the node if another state shares it, and clears its cached hashes.
    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let node = Arc::make_mut(self.nodes.get_mut(&id).expect("a node of this cluster"));
        node.cached_hashes = OnceCell::new();
        node
    }

    pub fn raft(&self, id: NodeId) -> Option<&Raft> {
        self.nodes[&id].raft.as_ref()
    }

    pub fn is_leader(&self, id: NodeId) -> bool {
        self.raft(id).is_some_and(|raft| raft.role() == Role::Leader)
    }

    /// Returns the running peers that treat node `id` as connected. If node `id` is down, these are the peers that have
    /// not detected its crash.
    pub fn peers_connected_to(&self, id: NodeId) -> Vec<NodeId> {
        let treats_as_connected =
            |peer: &NodeId| *peer != id && self.raft(*peer).is_some_and(|raft| raft.is_connected(id));
        self.running_nodes().into_iter().filter(treats_as_connected).collect()
    }

    pub fn running_nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.raft.is_some()).map(|(id, _)| *id).collect()
    }
}
