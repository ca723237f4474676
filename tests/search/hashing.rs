//! Hashing for the state-space search. Nodes, entries and disks are encoded as integers after the node ids are
//! permuted. The search can then detect states that differ only in the numbering of the nodes.

use crate::types::{ClusterId, Command, Entry, Identity, NodeId};

/// A 128-bit hasher. Like Wang Yi's wyhash, it multiplies two 64-bit values and XORs the halves of the product.
#[derive(Clone, Copy, Debug)]
pub struct StateHasher(u64, u64);

impl StateHasher {
    pub fn new() -> StateHasher {
        StateHasher(0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344)
    }

    pub fn add(&mut self, value: u64) {
        let multiply_and_fold = |a: u64, b: u64| {
            let product = u128::from(a) * u128::from(b);
            product as u64 ^ (product >> 64) as u64
        };
        self.0 = multiply_and_fold(self.0 ^ value, 0xa076_1d64_78bd_642f).wrapping_add(value);
        self.1 = multiply_and_fold(self.1 ^ value.rotate_left(31), 0xe703_7ed1_a0b4_28db).wrapping_add(self.0);
    }

    pub fn finish(self) -> u128 {
        u128::from(self.0) << 64 | u128::from(self.1)
    }
}

/// A renumbering of the nodes. No rule of Raft depends on the value of a node id, so renumbered states are equivalent.
#[derive(Clone, Debug)]
pub struct Permutation {
    /// The new ids of node_1, node_2 and so on.
    pub new_ids: Vec<u64>,
    /// The disk ids of the nodes, in the same order.
    pub disks: Vec<u64>,
}

impl Permutation {
    pub fn encode_node(&self, id: NodeId) -> u64 {
        self.new_ids[id.0 as usize - 1]
    }

    pub fn encode_optional_node(&self, id: Option<NodeId>) -> u64 {
        id.map_or(0, |id| self.encode_node(id))
    }

    /// Encodes the nodes as a bit set.
    pub fn encode_node_set<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> u64 {
        nodes.fold(0, |bits, id| bits | 1 << self.encode_node(*id))
    }

    /// Encodes a cluster id as the new id of the cluster's first leader, or as 0 if there is no such node. This works
    /// because the cluster id equals the disk id of the first leader.
    pub fn encode_cluster(&self, cluster: Option<ClusterId>) -> u64 {
        let founder_index = cluster.and_then(|ClusterId(disk)| self.disks.iter().position(|other| *other == disk));
        founder_index.map_or(0, |index| self.new_ids[index])
    }

    /// Encodes a cluster id together with the set of nodes that have a registered disk.
    pub fn encode_identity(&self, Identity { cluster, disks }: &Identity) -> u64 {
        self.encode_cluster(*cluster) << 32 | self.encode_node_set(disks.keys())
    }

    /// Encodes an entry. Bits 16 to 18 distinguish the kinds of command. The search appends the text `SET n` at node n,
    /// so the n is a node id and is renumbered too.
    pub fn encode_entry(&self, Entry { id, command }: &Entry) -> u64 {
        let command_hash = match command {
            Command::Append { text, .. } => match text.strip_prefix("SET ").and_then(|node| node.parse().ok()) {
                Some(node) => 1 << 16 | self.encode_node(NodeId(node)),
                None => text.bytes().fold(1 << 17, |hash, byte| (hash * 31 + u64::from(byte)) & 0x3_ffff | 1 << 17),
            },
            // A no-op that registers the cluster id and the nodes' disks.
            Command::Names(registration) => {
                1 << 18
                    | self.encode_cluster(registration.cluster) << 8
                    | self.encode_node_set(registration.disks.keys())
            }
            Command::Noop => 0,
            other => unreachable!("the search never appends {other:?}"),
        };
        id.term << 40 | id.index << 24 | command_hash
    }
}
