//! Keeps the search small. It skips moves that can lead to nothing new, and gives equivalent states one fingerprint.

use std::hash::{Hash, Hasher};

use crate::bounds::Bounds;
use crate::collections::{List, NodeId, PerNode};
use crate::spec::{Body, Cluster, Command, Disk, Entry, Message, Move, Node, Role, Rule, Rules};

/// Returns whether another move has the same consequences.
///
/// A follower's commit index matters only at the entries that register a disk. So of the commit indexes between two
/// such entries, a leader need send only the lowest.
pub fn is_redundant(cluster: &Cluster, step: Move) -> bool {
    let Move::AppendEntries { from, commit, .. } = step else { return false };
    let Some(entry) = cluster.nodes[from].disk.log[..commit as usize].last() else { return true };
    let registers_disk = entry.id.index == 1 || matches!(entry.command, Command::Readmit { .. });
    !registers_disk
}

/// Returns a hash of the state, without what cannot affect any later move, and without the nodes' numbers.
pub fn fingerprint(cluster: &Cluster, bounds: &Bounds, rules: &Rules) -> u64 {
    let mut cluster = *cluster;
    forget_useless_state(&mut cluster, bounds, rules);
    sort_nodes(&mut cluster);

    let mut hasher = FastHasher::default();
    cluster.hash(&mut hasher);
    hasher.finish()
}

fn forget_useless_state(cluster: &mut Cluster, bounds: &Bounds, rules: &Rules) {
    if !bounds.disks_return {
        cluster.lost_disk = None;
    }
    if cluster.delayed.is_some_and(|message| is_useless_reply(cluster, &message, rules)) {
        cluster.delayed = None;
    }
    cluster.elections.sort_unstable();

    // An acknowledgement can commit nothing if it ends at a committed entry, or at one from an earlier term.
    for node in cluster.nodes.as_mut_slice() {
        let Role::Leader { match_index } = &mut node.role else { continue };
        for index in match_index.as_mut_slice() {
            if *index <= node.disk.commit || node.disk.log[*index as usize - 1].id.term < node.disk.term {
                *index = 0;
            }
        }
    }
}

/// Returns whether the node no longer has the role and the term in which it has sent the request. It cannot get them
/// again with the same disk.
fn is_useless_reply(cluster: &Cluster, message: &Message, rules: &Rules) -> bool {
    if !rules.has(Rule::ReplyOnlyToSameDisk) {
        return false;
    }

    let receiver = &cluster.nodes[message.to];
    let has_same_role = match message.body {
        Body::Vote => matches!(receiver.role, Role::Candidate { .. }),
        Body::Ack { .. } => receiver.is_leader(),
        Body::RequestVote { .. } | Body::AppendEntries { .. } => return false,
    };
    !has_same_role || receiver.disk.term != message.term || message.request_disk != Some(receiver.disk.id)
}

/// Renumbers the nodes in the order of their states. No rule depends on a node's number, so any renumbering gives an
/// equivalent state. If two nodes tie, the search may visit both numberings, which only takes longer.
fn sort_nodes(cluster: &mut Cluster) {
    let keys = PerNode::new(cluster.nodes.size(), |node| sort_key(cluster, &cluster.nodes[node]));
    let new_ids = PerNode::new(keys.size(), |node| {
        let earlier = keys.ids().filter(|other| (keys[*other], other.0) < (keys[node], node.0));
        NodeId(earlier.count() as u8 + 1)
    });
    Renumbering { new_ids }.cluster(cluster);
}

/// Describes a node without any node's number.
fn sort_key(cluster: &Cluster, node: &Node) -> u128 {
    // What the others know about this node.
    let mut votes_counted = 0;
    let mut acknowledged = 0;
    let mut votes_received = 0;
    for other in cluster.nodes.iter() {
        match other.role {
            Role::Follower => {}
            Role::Candidate { votes } => votes_counted += u8::from(votes[node.id]),
            Role::Leader { match_index } => acknowledged += match_index[node.id],
        }
        votes_received += u8::from(other.disk.voted_for == Some(node.id));
    }

    let candidate = node.disk.voted_for.map(|candidate| &cluster.nodes[candidate]);
    let fields = [
        cluster.new_disks[node.id],
        node.disk.id.0,
        node.disk.term,
        node.disk.commit,
        node.last_entry().term,
        node.last_entry().index,
        u8::from(node.is_leader()),
        u8::from(node.disk.voted_for == Some(node.id)),
        candidate.map_or(0, |candidate| 1 + u8::from(candidate.is_leader())),
        candidate.map_or(0, |candidate| candidate.disk.id.0),
        candidate.map_or(0, |candidate| candidate.last_entry().index),
        votes_counted,
        acknowledged,
        votes_received,
        u8::from(cluster.delayed.is_some_and(|message| message.from.node == node.id)),
        u8::from(cluster.delayed.is_some_and(|message| message.to == node.id)),
    ];
    u128::from_be_bytes(fields)
}

/// Each method replaces the node numbers in its argument.
struct Renumbering {
    new_ids: PerNode<NodeId>,
}

impl Renumbering {
    fn cluster(&self, cluster: &mut Cluster) {
        // Naming all fields makes a new one a compile error here.
        let Cluster { nodes, new_disks, lost_disk, delayed, elections: _, committed } = cluster;

        self.reorder(nodes);
        self.reorder(new_disks);
        for node in nodes.as_mut_slice() {
            self.node(node);
        }
        if let Some((node, disk)) = lost_disk {
            self.id(node);
            self.disk(disk);
        }
        if let Some(message) = delayed {
            self.message(message);
        }
        for committed in committed.iter_mut() {
            self.entry(&mut committed.entry);
        }
    }

    fn node(&self, node: &mut Node) {
        self.id(&mut node.id);
        self.disk(&mut node.disk);
        match &mut node.role {
            Role::Follower => {}
            Role::Candidate { votes } => self.reorder(votes),
            Role::Leader { match_index } => self.reorder(match_index),
        }
    }

    fn disk(&self, disk: &mut Disk) {
        if let Some(candidate) = &mut disk.voted_for {
            self.id(candidate);
        }
        self.entries(&mut disk.log);
    }

    fn message(&self, message: &mut Message) {
        self.id(&mut message.from.node);
        self.id(&mut message.to);
        if let Body::AppendEntries { entries, .. } = &mut message.body {
            self.entries(entries);
        }
    }

    fn entries(&self, entries: &mut List<Entry>) {
        for entry in entries.iter_mut() {
            self.entry(entry);
        }
    }

    fn entry(&self, entry: &mut Entry) {
        if let Command::Readmit { node, .. } = &mut entry.command {
            self.id(node);
        }
    }

    fn id(&self, node: &mut NodeId) {
        *node = self.new_ids[*node];
    }

    fn reorder<T: Copy>(&self, values: &mut PerNode<T>) {
        let old_values = *values;
        for node in old_values.ids() {
            values[self.new_ids[node]] = old_values[node];
        }
    }
}

/// std's hasher is slow for many small numbers. This one mixes each number as Wang Yi's wyhash does: it multiplies, and
/// XORs the two halves of the product. The constants are just irregular bit patterns.
#[derive(Default)]
struct FastHasher(u64);

impl Hasher for FastHasher {
    fn write_u64(&mut self, value: u64) {
        let product = u128::from(self.0 ^ value ^ 0x243f_6a88_85a3_08d3) * 0xa076_1d64_78bd_642f;
        self.0 = (product as u64) ^ ((product >> 64) as u64);
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(value.into());
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.write_u8(byte);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
