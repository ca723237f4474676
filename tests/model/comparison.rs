//! Makes each move both in the specification and on real `Raft` nodes, and fails if the results differ.

use raft_lab::types as real;

use crate::collections::{List, NodeId, PerNode};
use crate::real::{DISKS_PER_NODE, Envelope, RealCluster, RealNode, real_id};
use crate::spec::{
    Body, Cluster, Command, Disk, DiskId, Entry, EntryId, Hello, Message, Move, Node, Registration, Role, Rules,
};
use crate::words::describe_moves;

pub struct Comparison<'a> {
    pub model: Cluster,
    real: RealCluster,
    rules: &'a Rules,
    /// What a failure calls this run, such as "seed 7".
    name: String,
    moves: Vec<Move>,
}

impl Comparison<'_> {
    pub fn new(name: String, size: u8, rules: &Rules) -> Comparison<'_> {
        let real = RealCluster::new(size);
        let comparison = Comparison { model: Cluster::new(size), real, rules, name, moves: Vec::new() };
        comparison.compare_nodes();
        comparison
    }

    pub fn apply(&mut self, step: Move) {
        self.moves.push(step);
        let expected_reply = self.model.apply(step, self.rules);
        let real_reply = self.real.apply(step, self.rules).map(|envelope| reply(&envelope));

        if real_reply != expected_reply {
            self.fail(&format!("the real reply is {real_reply:?}, but the specification's is {expected_reply:?}"));
        }
        self.compare_nodes();
        self.compare_warnings();
    }

    fn compare_nodes(&self) {
        for (expected, real) in self.model.nodes.iter().zip(&self.real.nodes) {
            let actual = node(real, expected.role);
            if actual != *expected {
                self.fail(&format!("the real node is\n{actual:?}\nbut the specification's is\n{expected:?}"));
            }

            for peer in self.model.nodes.ids() {
                // A real node stores no registration until the first entry is committed.
                let is_stored = expected.disk.commit > 0;
                let registered = registration(real, peer);
                if registered != is_stored.then_some(expected.registration(peer)) {
                    self.fail(&format!("the real {} has registered {registered:?} for {peer}", expected.id));
                }
            }
        }
    }

    /// Fails if the specification expects a warning that the real `client status` would not show. The specification
    /// would then rule out a loss that the manual allows.
    fn compare_warnings(&self) {
        let mut listed = Vec::new();
        for real in &self.real.nodes {
            let mut connected = real.clone();
            connected.step(self.real.hellos());
            listed.extend(connected.raft.untrusted().iter().map(|(peer, _)| node_id(*peer)));
        }

        for node in self.model.nodes.ids() {
            if self.model.has_warning_about(node) && !listed.contains(&node) {
                self.fail(&format!("no real node lists {node} as untrusted"));
            }
        }
    }

    pub fn fail(&self, problem: &str) -> ! {
        let moves = describe_moves(self.model.nodes.size(), self.rules, &self.moves);
        panic!("{}: after these moves of the specification,\n\n{moves}\n{problem}\n", self.name);
    }
}

// The rest of this file translates from the real types to those of the specification.

/// `Raft` does not show which votes a candidate has, so they are taken from `expected_role`. A wrong count shows when
/// only one of the two candidates becomes the leader.
fn node(real: &RealNode, expected_role: Role) -> Node {
    let raft = &real.raft;
    let role = match (raft.role(), expected_role) {
        (real::Role::Follower, _) => Role::Follower,
        (real::Role::Leader, _) => {
            let mut match_index = PerNode::new(raft.hello().size as u8, |_| 0);
            for (follower, _, index) in raft.progress() {
                match_index[node_id(follower)] = index as u8;
            }
            Role::Leader { match_index }
        }
        (_, Role::Candidate { votes }) => Role::Candidate { votes },
        (_, _) => Role::Candidate { votes: PerNode::new(0, |_| false) },
    };

    let stored = &real.disk.stored;
    let entries: Vec<Entry> = stored.entries.iter().map(entry).collect();
    let Hello { node: id, disk, .. } = hello(raft.hello());
    let disk = Disk {
        id: disk,
        term: stored.current_term as u8,
        voted_for: stored.voted_for.map(node_id),
        log: List::from(&entries),
        commit: real.disk.commit as u8,
    };
    Node { id, disk, role }
}

fn registration(real: &RealNode, peer: NodeId) -> Option<Registration> {
    let disk = real.disk.stored.identity.disks.get(&real_id(peer))?;
    Some(Registration { disk: disk_id(disk.id), since: entry_id(disk.readmitted_by) })
}

fn reply(envelope: &Envelope) -> Message {
    let body = match envelope.message.body {
        real::message::Body::Matched { index, .. } => Body::Ack { index: index as u8 },
        _ => Body::Vote,
    };
    Message {
        from: hello(envelope.from),
        to: node_id(envelope.to),
        term: envelope.message.term as u8,
        body,
        request_disk: envelope.request_disk.map(disk_id),
    }
}

fn entry(entry: &real::Entry) -> Entry {
    let command = match entry.command {
        // The entry that registers the first disks is the first leader's no-op.
        real::Command::RegisterDisks(_) | real::Command::Noop => Command::Noop,
        real::Command::Append { .. } | real::Command::Write { .. } => Command::Write,
        real::Command::Readmit { node, disk } => Command::Readmit { node: node_id(node), disk: disk_id(disk) },
    };
    Entry { id: entry_id(entry.id), command }
}

fn hello(hello: real::Hello) -> Hello {
    Hello { node: node_id(hello.node), disk: disk_id(hello.disk.id), since: entry_id(hello.disk.readmitted_by) }
}

fn entry_id(id: real::EntryId) -> EntryId {
    EntryId { term: id.term as u8, index: id.index as u8 }
}

fn disk_id(real::DiskId(number): real::DiskId) -> DiskId {
    DiskId((number % DISKS_PER_NODE) as u8)
}

fn node_id(real::NodeId(number): real::NodeId) -> NodeId {
    NodeId(number as u8)
}
