//! Describes moves and states in words.

use std::fmt::{self, Display, Formatter};

use crate::collections::NodeId;
use crate::spec::{Body, Cluster, Command, Delivery, DiskId, Entry, EntryId, Move, Node, Role, Rules};

/// Returns the numbered moves from the start of a cluster, each followed by the nodes that it has changed.
pub fn describe_moves(cluster_size: u8, rules: &Rules, moves: &[Move]) -> String {
    let mut cluster = Cluster::new(cluster_size);
    let mut text =
        format!("node_1 leads t1, and all {cluster_size} nodes have committed 1@1, which registers disk A\n");

    for (number, &step) in (1..).zip(moves) {
        text += &format!("{number:2}. {}\n", describe_move(&cluster, step));

        let before = cluster;
        cluster.apply(step, rules);
        for node in cluster.nodes.iter().filter(|node| **node != before.nodes[node.id]) {
            text += &format!("        {node}\n");
        }
    }
    text
}

fn describe_move(cluster: &Cluster, step: Move) -> String {
    match step {
        Move::Timeout { node } => format!("{node} restarts, and its election timer fires"),
        Move::RequestVote { from, to, delivery } => format!("{from} asks {to} for its vote{}", outcome(delivery)),
        Move::AppendEntries { from, to, last, commit, delivery } => {
            format!("{from} sends {to} its log through index {last}, with commit index {commit}{}", outcome(delivery))
        }
        Move::DeliverDelayed { delivery } => {
            let message = cluster.delayed.expect("a delayed message");
            let kind = match message.body {
                Body::RequestVote { .. } => "vote request",
                Body::Vote => "vote",
                Body::AppendEntries { .. } => "AppendEntries",
                Body::Ack { .. } => "acknowledgement",
            };
            format!("the delayed {kind} from {} reaches {}{}", message.from.node, message.to, outcome(delivery))
        }
        Move::Write { leader } => format!("a client writes to {leader}"),
        Move::Readmit { leader, node, disk } => format!("an operator asks {leader} to readmit {node} with {disk}"),
        Move::LoseDisk { node } => format!("{node} loses its disk"),
        Move::ReturnDisk => {
            let (node, disk) = cluster.lost_disk.expect("a lost disk");
            format!("{node} gets {} back", disk.id)
        }
    }
}

fn outcome(delivery: Delivery) -> &'static str {
    match delivery {
        Delivery::BothArrive => "",
        Delivery::ReplyLost => ", and the reply is lost",
        Delivery::ReplyDelayed => ", and the reply is delayed",
        Delivery::RequestDelayed => ", but the request is delayed",
    }
}

impl Display for Node {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "{} with {}: t{} ", self.id, self.disk.id, self.disk.term)?;
        match (self.role, self.disk.voted_for) {
            (Role::Leader { .. }, _) => write!(f, "leader")?,
            (Role::Candidate { votes }, _) => {
                let count = votes.iter().filter(|granted| **granted).count();
                write!(f, "candidate, {count} of {} votes", votes.size())?;
            }
            (Role::Follower, Some(candidate)) => write!(f, "follower, voted for {candidate}")?,
            (Role::Follower, None) => write!(f, "follower")?,
        }

        let entries: Vec<String> = self.disk.log.iter().map(Entry::to_string).collect();
        write!(f, ", log [{}], committed through {}", entries.join(", "), self.disk.commit)
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let EntryId { term, index } = self.id;
        match self.command {
            Command::Noop => write!(f, "{index}@{term}"),
            Command::Write => write!(f, "{index}@{term} write"),
            Command::Readmit { node, disk } => write!(f, "{index}@{term} readmit {node} with {disk}"),
        }
    }
}

impl Display for NodeId {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "node_{}", self.0)
    }
}

impl Display for DiskId {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "disk {}", char::from(b'A' + self.0))
    }
}
