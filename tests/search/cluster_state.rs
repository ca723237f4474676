//! The cluster model of the state-space search: the nodes and the messages in flight between them. It has no clock,
//! disk delays or message encoding, so that the search can visit millions of states.
//!
//! The model must behave like [`VirtualCluster`], the full simulator behind `client play`. The test
//! `search_model_matches_virtual_cluster` compares the two.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::hashing::{Permutation, StateHasher};
use crate::event::{Event, PeerState, Reason};
use crate::play::Direction;
use crate::play::bugs::Bug;
use crate::play::state::VirtualCluster;
use crate::policy::Window;
use crate::raft::ready::{Effect, Input, Ready};
use crate::raft::{Config, Raft};
use crate::types::message::{Body, Conflict, Kind, Message};
use crate::types::{ClusterId, Command, EntryId, Hello, NodeId, Persistent, Role};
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
    Append(NodeId),
    Read(NodeId),
}

#[derive(Clone, Debug)]
pub struct Node {
    pub config: Config,
    /// `None` while the node is down.
    pub raft: Option<Raft>,
    pub disk: Persistent,
    /// The node's hash under each permutation of the node ids, computed on first use.
    cached_hashes: OnceCell<Vec<u128>>,
}

#[derive(Debug)]
pub struct Envelope {
    /// The sender and the receiver.
    pub link: Direction,
    /// The sender's handshake, which identifies its cluster and disk.
    pub hello: Hello,
    pub message: Message,
    cached_hashes: OnceCell<Vec<u64>>,
}

#[derive(Clone, Debug)]
pub struct ClusterState {
    pub nodes: BTreeMap<NodeId, Arc<Node>>,
    pub in_flight: Vec<Arc<Envelope>>,
    /// The flow control limits for replication.
    pub window: Window,
    /// The deliberate bug that is injected into the nodes, if any.
    pub bug: Option<Bug>,
    /// The events that the nodes have logged since this list was last cleared.
    pub events: Vec<Event>,
}

impl ClusterState {
    pub fn from_cluster(cluster: &VirtualCluster) -> ClusterState {
        let copy_node = |node: &crate::play::state::VirtualNode| Node {
            config: node.config.clone(),
            raft: node.raft.clone(),
            disk: node.synced.clone(),
            cached_hashes: OnceCell::new(),
        };
        let envelopes = cluster.in_flight.iter().map(|envelope| Envelope {
            link: envelope.link,
            hello: envelope.hello,
            message: peer::decode(&envelope.line).expect("nodes send valid messages"),
            cached_hashes: OnceCell::new(),
        });
        ClusterState {
            nodes: cluster.nodes.iter().map(|(id, node)| (*id, copy_node(node).into())).collect(),
            in_flight: envelopes.map(Arc::new).collect(),
            window: cluster.window,
            bug: cluster.bug,
            events: Vec::new(),
        }
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let node = Arc::make_mut(self.nodes.get_mut(&id).expect("a node of this cluster"));
        node.cached_hashes = OnceCell::new();
        node
    }

    fn raft(&self, id: NodeId) -> Option<&Raft> {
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

    fn step(&mut self, id: NodeId, input: Input) {
        let mut next_input = Some(input);
        while let Some(input) = next_input.take() {
            let Some(raft) = &mut self.node_mut(id).raft else { return };
            let ready = raft.step(Duration::ZERO, vec![input]);
            next_input = self.handle_ready(id, ready);
        }
    }

    /// Sends the messages and stores the records of one step. Returns the input for a follow-up step, if one is needed.
    fn handle_ready(&mut self, id: NodeId, ready: Ready) -> Option<Input> {
        let (early_messages, unsynced) = ready.split_at_sync();
        early_messages.into_iter().for_each(|(to, message)| self.send(id, to, message));
        for record in unsynced.batch().iter().flat_map(|batch| &batch.records) {
            self.node_mut(id).disk.apply(record.clone()).expect("the record is valid for the stored state");
        }
        let mut next_input = None;
        for effect in unsynced.after_sync() {
            match effect {
                Effect::Send(to, message) => self.send(id, to, message),
                Effect::Log(event) => self.events.push(event),
                Effect::Step(input) => next_input = Some(input),
                _ => {}
            }
        }
        next_input
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        if let Some(raft) = self.raft(from).filter(|_| self.raft(to).is_some()) {
            // Take the cluster id from the sender's disk, because a node announces the id only after storing it.
            let hello = Hello { cluster: self.nodes[&from].disk.identity.cluster, ..raft.hello() };
            self.in_flight.push(Envelope { link: (from, to), hello, message, cached_hashes: OnceCell::new() }.into());
        }
    }

    pub fn apply(&mut self, next_move: Move) {
        match next_move {
            Move::Timer(id) => {
                self.step(id, if self.is_leader(id) { Input::HeartbeatDue } else { Input::ElectionTimeout });
            }
            Move::Deliver(index) => {
                let Envelope { link, hello, message, .. } = &*self.in_flight[index].clone();
                self.step(link.1, Input::Message { from: *hello, message: message.clone() });
            }
            Move::Append(id) => {
                let command = Command::Append { session: None, text: format!("SET {}", id.0).into() };
                self.step(id, Input::Propose { token: 0, command });
            }
            Move::Read(id) => self.step(id, Input::Read { token: 0 }),
            Move::Crash { id, undetected } => {
                let forgets_vote = self.bug == Some(Bug::ForgetsVote);
                let node = self.node_mut(id);
                node.raft = None;
                node.config.new_disk = false;
                if forgets_vote {
                    node.disk.voted_for = None;
                }
                // Drop the messages from running nodes to the crashed node. Keep a message whose sender is also down,
                // because it can still arrive after the restart.
                let running_nodes = self.running_nodes();
                self.in_flight.retain(|envelope| envelope.link.1 != id || !running_nodes.contains(&envelope.link.0));
                let detects_crash = |peer: &NodeId| !(undetected && self.is_leader(*peer));
                for peer in self.running_nodes().into_iter().filter(detects_crash).collect::<Vec<_>>() {
                    self.step(peer, Input::Peer { peer: id, state: PeerState::Lost, why: Reason::Closed });
                }
            }
            Move::Restart(id) => {
                let unaware_peers = self.peers_connected_to(id);
                let (window, node) = (self.window, self.node_mut(id));
                let (mut raft, ready) = Raft::new(node.config.clone(), node.disk.clone(), None, Duration::ZERO);
                raft.set_window(window);
                node.raft = Some(raft);
                if let Some(input) = self.handle_ready(id, ready) {
                    self.step(id, input);
                }
                // Reconnect the node to its peers: exchange handshakes, then report each link as connected. A peer that
                // has missed the crash exchanges no handshake, and is not notified.
                let peers: Vec<NodeId> = self.running_nodes().into_iter().filter(|peer| *peer != id).collect();
                let is_notified = |link: &Direction| !unaware_peers.contains(&link.0);
                let links = peers.iter().flat_map(|peer| [(id, *peer), (*peer, id)]);
                for (node_id, peer_id) in links.clone().filter(|(node_id, peer_id)| {
                    is_notified(&(*node_id, *peer_id)) && is_notified(&(*peer_id, *node_id))
                }) {
                    let hello = self.raft(peer_id).expect("the peer is running").hello();
                    self.step(node_id, Input::Hello { hello });
                }
                for (node_id, peer_id) in links.filter(is_notified) {
                    let reason = Reason::Closed;
                    self.step(node_id, Input::Peer { peer: peer_id, state: PeerState::Connected, why: reason });
                }
            }
        }
    }

    /// Drops duplicate messages, because a single copy can be delivered repeatedly.
    ///
    /// With `ignore_log_output`, also drops obsolete replies. They cannot change a node's state, but may still make it
    /// print a log line.
    pub fn prune_messages(&mut self, permutations: &[Permutation], ignore_log_output: bool) {
        let mut seen_hashes = BTreeSet::new();
        let envelopes = std::mem::take(&mut self.in_flight);
        let mut is_needed = |envelope: &Arc<Envelope>| {
            seen_hashes.insert(self.message_hashes(envelope, permutations, ignore_log_output)[0])
                && !(ignore_log_output && self.is_obsolete(envelope))
        };
        let needed_envelopes = envelopes.into_iter().filter(|envelope| is_needed(envelope)).collect();
        self.in_flight = needed_envelopes;
    }

    /// Returns true if the message's round is later than the round of the follower's last acknowledgement. The *round*
    /// is a counter of the leader. Each AppendEntries carries it, and each reply echoes it.
    fn has_new_round(&self, Envelope { link, message, .. }: &Envelope) -> bool {
        let (leader, peer, round) = match message.body {
            Body::AppendEntries { round, .. } => (link.0, link.1, round),
            Body::Rejected { round, .. } => (link.1, link.0, round),
            _ => return false,
        };
        // Ignore rounds unless a bug is injected. The leader compares rounds only if a follower rejects an entry that
        // it has acknowledged, and a correct follower never does that.
        self.bug.is_some() && self.raft(leader).is_some_and(|raft| raft.is_new_round(message.term, peer, round))
    }

    /// Returns the message's hash under each permutation.
    pub fn message_hashes(
        &self,
        envelope: &Envelope,
        permutations: &[Permutation],
        ignore_log_output: bool,
    ) -> Vec<u64> {
        // Hash the cluster id only if a bug is injected. Otherwise all nodes have the same cluster id.
        let cluster = envelope.hello.cluster.filter(|_| self.bug.is_some());
        let compute_hashes = || {
            permutations
                .iter()
                .map(|permutation| envelope.state_hash(cluster, permutation, ignore_log_output))
                .collect()
        };
        envelope
            .cached_hashes
            .get_or_init(compute_hashes)
            .iter()
            .map(|hash| hash ^ u64::from(self.has_new_round(envelope)))
            .collect()
    }

    /// Returns the hashes of the nodes and of the messages, without permuting the node ids.
    pub fn unpermuted_hashes(&self) -> (Vec<u128>, Vec<u64>) {
        let disks = self.nodes.values().map(|node| node.config.disk.0).collect();
        let permutations = [Permutation { new_ids: (1..=self.nodes.len() as u64).collect(), disks }];
        let mut messages: Vec<u64> =
            self.in_flight.iter().map(|envelope| self.message_hashes(envelope, &permutations, false)[0]).collect();
        messages.sort_unstable();
        (self.nodes.values().map(|node| node.hashes(&permutations)[0]).collect(), messages)
    }

    /// Returns true for a reply that can never have an effect, because its term has ended or the receiver no longer
    /// waits for it. An obsolete reply stays obsolete: terms never decrease, and a node is a candidate or a leader at
    /// most once per term.
    ///
    /// Returns false if an injected bug makes the receiver accept the reply in a later term.
    fn is_obsolete(&self, Envelope { link, message, .. }: &Envelope) -> bool {
        let node = &self.nodes[&link.1];
        let Some(raft) = &node.raft else { return false };
        let (role, term) = (raft.role(), raft.current_term());
        let expires_with_term = message.body.kind() == Kind::Answer && node.config.rules.is_stale(message, term + 1);
        expires_with_term
            && message.term <= term
            && match message.body {
                _ if message.term < term => true,
                Body::RequestVoteReply { granted } => !granted || role != Role::Candidate,
                Body::Matched { .. } | Body::Rejected { .. } => role != Role::Leader,
                Body::TermIsOver => true,
                _ => false,
            }
    }
}

impl Node {
    /// Returns the node's hash under each permutation.
    pub fn hashes(&self, permutations: &[Permutation]) -> &[u128] {
        self.cached_hashes.get_or_init(|| permutations.iter().map(|permutation| self.state_hash(permutation)).collect())
    }

    fn state_hash(&self, permutation: &Permutation) -> u128 {
        let mut hasher = StateHasher::new();
        hasher.add(permutation.encode_node(self.config.id));
        match &self.raft {
            Some(raft) => raft.hash_state(permutation, &mut hasher),
            None => {
                let Persistent { current_term, voted_for, base: _, base_sum: _, entries, identity } = &self.disk;
                // The tag 4 means "down". `hash_state` uses the tags 1 to 3 for the roles of a running node.
                hasher.add(4 << 60 | current_term << 8 | voted_for.map_or(0, |node| permutation.encode_node(node)));
                entries.iter().for_each(|entry| hasher.add(permutation.encode_entry(entry)));
                hasher.add(permutation.encode_identity(identity));
            }
        }
        hasher.finish()
    }
}

impl Envelope {
    /// Hashes the message. A tag in the top four bits (`<< 60`) identifies the message type.
    fn state_hash(&self, cluster: Option<ClusterId>, permutation: &Permutation, ignore_log_output: bool) -> u64 {
        let Envelope { link, hello: _, message, cached_hashes: _ } = self;
        let mut hasher = StateHasher::new();
        hasher.add(
            message.term << 16
                | permutation.encode_cluster(cluster) << 8
                | permutation.encode_node(link.0) << 4
                | permutation.encode_node(link.1),
        );
        let mut add_entry_id = |kind: u64, id: EntryId| hasher.add(kind << 60 | id.term << 30 | id.index);
        match &message.body {
            Body::RequestVote { last, voter: _ } => add_entry_id(1, *last),
            Body::RequestVoteReply { granted } => hasher.add(2 << 60 | u64::from(*granted)),
            Body::AppendEntries { prev, commit, heartbeat, round: _, entries, sum: _ } => {
                add_entry_id(3, *prev);
                // The `heartbeat` flag affects only log output.
                hasher.add(u64::from(*heartbeat && !ignore_log_output) << 63 | commit);
                entries.iter().for_each(|entry| hasher.add(permutation.encode_entry(entry)));
            }
            Body::Matched { index, round: _ } => hasher.add(4 << 60 | index),
            Body::Rejected { prev, conflict, round: _ } => {
                add_entry_id(5, *prev);
                hasher.add(conflict.index());
                hasher.add(if let Conflict::Term(first_of_term) = conflict { first_of_term.term } else { 0 });
            }
            Body::TermIsOver => hasher.add(6 << 60),
            // Sent only if a bug splits the nodes into two clusters. `disk` is not hashed, because it is always the
            // receiver's disk.
            Body::Refused { disk: _ } => hasher.add(7 << 60),
            body => unreachable!("{body:?} is never sent during a search"),
        }
        // Clear the lowest bit, in which `message_hashes` stores the result of `has_new_round`.
        hasher.finish() as u64 & !1
    }
}
