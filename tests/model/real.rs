//! A cluster of real `Raft` nodes that makes the moves of the specification.
//!
//! Votes, vote requests and acknowledgements are the messages that the nodes have sent. An AppendEntries is built here
//! from the leader's real log, because the move chooses its length. All other messages are lost.
//!
//! This file also plays the part of the transport, so the transport's two rules are not compared with the real code.

use std::time::Duration;

use raft_lab::event::StartSettings;
use raft_lab::raft::ready::{Effect, Input};
use raft_lab::raft::rules::Paper;
use raft_lab::raft::{Config, Raft};
use raft_lab::types::message::{Body, Message};
use raft_lab::types::{Command, Disk, DiskId, EntryId, Hello, Index, NodeId, Persistent};

use crate::collections;
use crate::spec::{self, Delivery, Move, Rule, Rules};

/// node_3's disks have the IDs 300, 301, and so on.
pub const DISKS_PER_NODE: u64 = 100;

#[derive(Clone)]
pub struct RealCluster {
    pub nodes: Vec<RealNode>,
    lost_disk: Option<RealDisk>,
    delayed: Option<Envelope>,
}

#[derive(Clone)]
pub struct RealNode {
    pub raft: Raft,
    pub disk: RealDisk,
    newest_disk: DiskId,
    /// What the node has sent when its election timer last fired.
    vote_requests: Vec<Envelope>,
}

#[derive(Clone)]
pub struct RealDisk {
    id: DiskId,
    pub stored: Persistent,
    /// The highest commit index that a node has had with this disk.
    pub commit: Index,
}

#[derive(Clone)]
pub struct Envelope {
    pub from: Hello,
    pub to: NodeId,
    pub message: Message,
    pub request_disk: Option<DiskId>,
}

impl RealDisk {
    fn empty(id: DiskId) -> RealDisk {
        RealDisk { id, stored: Persistent::default(), commit: 0 }
    }

    fn owner(&self) -> NodeId {
        NodeId(self.id.0 / DISKS_PER_NODE)
    }

    fn start_raft(&self, size: u64) -> Raft {
        let config = Config {
            id: self.owner(),
            size,
            disk: self.id,
            new_disk: false,
            pre_vote: false,
            election_timeout: (Duration::from_secs(6), Duration::from_secs(10)),
            heartbeat_interval: Duration::from_secs(2),
            settings: StartSettings::Other(String::new()),
            rules: &Paper,
        };
        let (raft, _) = Raft::new(config, self.stored.clone(), None, Duration::ZERO);
        raft
    }
}

impl RealNode {
    fn restart(&mut self) {
        self.raft = self.disk.start_raft(self.raft.hello().size);
    }

    /// Handles the inputs, stores the records, and returns the messages that have waited for that.
    pub fn step(&mut self, mut inputs: Vec<Input>) -> Vec<Envelope> {
        let mut sent = Vec::new();
        while !inputs.is_empty() {
            let from = self.raft.hello();
            let ready = self.raft.step(Duration::ZERO, std::mem::take(&mut inputs));
            let (_, unsynced) = ready.split_at_sync();

            for record in unsynced.batch().iter().flat_map(|batch| &batch.records) {
                self.disk.stored.apply(record.clone()).expect("a consistent record");
            }
            for effect in unsynced.after_sync() {
                match effect {
                    Effect::Send(to, message) => {
                        let request_disk = if is_reply(&message) { self.raft.last_trusted_disk_of(to) } else { None };
                        sent.push(Envelope { from, to, message, request_disk });
                    }
                    Effect::Step(input) => inputs.push(input),
                    _ => {}
                }
            }
        }

        self.disk.commit = self.disk.commit.max(self.raft.commit_index());
        sent
    }

    fn vote_request(&self, to: NodeId) -> Envelope {
        self.vote_requests.iter().find(|request| request.to == to).expect("a vote request for each peer").clone()
    }

    fn append_entries(&self, to: NodeId, last: Index, commit: Index) -> Envelope {
        let log = self.raft.log();
        let entries = log.range(1, last).cloned().collect();
        let checksum = Some(log.checksum(0));
        let body = Body::AppendEntries { prev: EntryId::ZERO, commit, heartbeat: false, round: 0, entries, checksum };

        let message = Message { term: self.raft.current_term(), body };
        Envelope { from: self.raft.hello(), to, message, request_disk: None }
    }

    fn readmit(&mut self, node: NodeId, disk: DiskId) {
        // A leader refuses to readmit while it distrusts a majority. So it first forgets the earlier hellos.
        let size = self.raft.hello().size;
        let mut inputs: Vec<Input> = (1..=size).map(|peer| Input::InboundClosed { peer: NodeId(peer) }).collect();

        let hello = Hello { node, size, cluster: None, disk: Disk { id: disk, readmitted_by: EntryId::ZERO } };
        inputs.push(Input::Hello { hello });
        inputs.push(Input::Readmit { token: 0, node });
        self.step(inputs);
    }
}

/// Returns whether the specification has this message as a reply.
fn is_reply(message: &Message) -> bool {
    matches!(message.body, Body::RequestVoteReply { granted: true } | Body::Matched { .. })
}

impl RealCluster {
    /// Starts the nodes with empty disks, and brings them into the specification's first state.
    pub fn new(size: u8) -> RealCluster {
        let mut cluster = RealCluster { nodes: Vec::new(), lost_disk: None, delayed: None };
        for number in 1..=size {
            let disk = RealDisk::empty(DiskId(u64::from(number) * DISKS_PER_NODE));
            let raft = disk.start_raft(size.into());
            cluster.nodes.push(RealNode { raft, newest_disk: disk.id, disk, vote_requests: Vec::new() });
        }

        let mut inputs = cluster.hellos();
        inputs.push(Input::ElectionTimeout);
        for request in cluster.nodes[0].step(inputs) {
            cluster.send(request, Delivery::BothArrive, Rules::ALL);
        }

        for commit in [0, 1] {
            for follower in 2..=size {
                let request = cluster.nodes[0].append_entries(NodeId(follower.into()), 1, commit);
                cluster.send(request, Delivery::BothArrive, Rules::ALL);
            }
        }
        cluster
    }

    /// Returns the inputs that a node gets when it connects to all others. It ignores its own hello.
    pub fn hellos(&self) -> Vec<Input> {
        self.nodes.iter().map(|node| Input::Hello { hello: node.raft.hello() }).collect()
    }

    fn node(&mut self, NodeId(number): NodeId) -> &mut RealNode {
        &mut self.nodes[number as usize - 1]
    }

    /// Like [`spec::Cluster::apply`]. Of `rules`, only those of the transport matter.
    pub fn apply(&mut self, step: Move, rules: &Rules) -> Option<Envelope> {
        match step {
            Move::RequestVote { from, to, delivery } => {
                let request = self.node(real_id(from)).vote_request(real_id(to));
                return self.send(request, delivery, rules);
            }
            Move::AppendEntries { from, to, last, commit, delivery } => {
                let request = self.node(real_id(from)).append_entries(real_id(to), last.into(), commit.into());
                return self.send(request, delivery, rules);
            }
            Move::DeliverDelayed { delivery } => {
                let message = self.delayed.clone().expect("a delayed message");
                return self.send(message, delivery, rules);
            }

            Move::Timeout { node } => {
                let node = self.node(real_id(node));
                node.restart();
                node.vote_requests = node.step(vec![Input::ElectionTimeout]);
            }
            Move::Write { leader } => {
                let command = Command::Append { session: None, text: "grün".into() };
                self.node(real_id(leader)).step(vec![Input::Propose { token: 0, command }]);
            }
            Move::Readmit { leader, node, disk: spec::DiskId(number) } => {
                let disk = DiskId(real_id(node).0 * DISKS_PER_NODE + u64::from(number));
                self.node(real_id(leader)).readmit(real_id(node), disk);
            }

            Move::LoseDisk { node } => {
                let node = self.node(real_id(node));
                node.newest_disk.0 += 1;
                let disk = RealDisk::empty(node.newest_disk);
                self.replace_disk(disk);
            }
            Move::ReturnDisk => {
                let disk = self.lost_disk.take().expect("a lost disk");
                self.replace_disk(disk);
            }
        }
        None
    }

    fn replace_disk(&mut self, disk: RealDisk) {
        let node = self.node(disk.owner());
        let lost_disk = std::mem::replace(&mut node.disk, disk);
        node.restart();
        self.lost_disk = Some(lost_disk);
    }

    fn send(&mut self, envelope: Envelope, delivery: Delivery, rules: &Rules) -> Option<Envelope> {
        if delivery == Delivery::RequestDelayed {
            self.delayed = Some(envelope);
            return None;
        }

        let reply = self.deliver(envelope, rules)?;
        if delivery == Delivery::BothArrive {
            self.deliver(reply.clone(), rules);
        } else if delivery == Delivery::ReplyDelayed {
            self.delayed = Some(reply.clone());
        }
        Some(reply)
    }

    fn deliver(&mut self, envelope: Envelope, rules: &Rules) -> Option<Envelope> {
        let Envelope { mut from, to, message, request_disk } = envelope;

        let is_for_other_disk = request_disk.is_some_and(|disk| disk != self.node(to).disk.id);
        if rules.has(Rule::ReplyOnlyToSameDisk) && is_for_other_disk {
            return None;
        }

        let newest_hello = self.node(from.node).raft.hello();
        if !rules.has(Rule::NoMessageAfterNewerHello) && newest_hello.disk.id == from.disk.id {
            from = newest_hello;
        }

        let sent = self.node(to).step(vec![Input::Message { from, message }]);
        sent.into_iter().find(|envelope| is_reply(&envelope.message))
    }
}

pub fn real_id(collections::NodeId(number): collections::NodeId) -> NodeId {
    NodeId(number.into())
}
