//! Hashing for the state-space search. Nodes, entries and disks are encoded as integers after the node ids are
//! permuted. The search can then detect states that differ only in the numbering of the nodes.
//!
//! The encodings pack small numbers into one `u64`, as in `term << 40 | index << 24`. A *disk id* is the random id of a
//! node's data directory. The cluster *registers* the disk id of each node in a log entry.

use crate::types::{ClusterId, Command, Entry, Identity, NodeId};

/// A 128-bit hasher. Like Wang Yi's wyhash, it multiplies two 64-bit values and XORs the halves of the product.
#[derive(Clone, Copy, Debug)]
pub struct StateHasher(u64, u64);

impl StateHasher {
    pub fn new() -> StateHasher {
        StateHasher(0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344)
    }

    pub fn add(&mut self, value: u64) {
        self.0 = multiply_and_fold(self.0 ^ value, 0xa076_1d64_78bd_642f).wrapping_add(value);
        self.1 = multiply_and_fold(self.1 ^ value.rotate_left(31), 0xe703_7ed1_a0b4_28db).wrapping_add(self.0);
    }

    pub fn finish(self) -> u128 {
        u128::from(self.0) << 64 | u128::from(self.1)
    }
}

fn multiply_and_fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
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
    /// Returns every permutation of the nodes that have these disks.
    pub fn all(disks: &[u64]) -> Vec<Permutation> {
        let size = disks.len() as u64;

        // Start with the empty list. In each round, extend every list by each id that it does not contain yet.
        let mut id_lists: Vec<Vec<u64>> = vec![Vec::new()];
        for _ in 0..size {
            let mut longer_lists = Vec::new();
            for list in &id_lists {
                for id in (1..=size).filter(|id| !list.contains(id)) {
                    longer_lists.push([list.as_slice(), &[id]].concat());
                }
            }
            id_lists = longer_lists;
        }

        id_lists.into_iter().map(|new_ids| Permutation { new_ids, disks: disks.to_vec() }).collect()
    }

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
        let Some(ClusterId(first_leader_disk)) = cluster else { return 0 };
        let first_leader_index = self.disks.iter().position(|&disk| disk == first_leader_disk);
        first_leader_index.map_or(0, |index| self.new_ids[index])
    }

    /// Encodes a cluster id together with the set of nodes that have a registered disk.
    pub fn encode_identity(&self, Identity { cluster, disks }: &Identity) -> u64 {
        self.encode_cluster(*cluster) << 32 | self.encode_node_set(disks.keys())
    }

    pub fn encode_entry(&self, Entry { id, command }: &Entry) -> u64 {
        id.term << 40 | id.index << 24 | self.encode_command(command)
    }

    /// Bits 16 to 18 distinguish the kinds of command.
    fn encode_command(&self, command: &Command) -> u64 {
        match command {
            Command::Append { text, .. } => self.encode_appended_text(text),
            // A no-op that registers the cluster id and the nodes' disks.
            Command::Names(registration) => {
                let cluster = self.encode_cluster(registration.cluster);
                let nodes = self.encode_node_set(registration.disks.keys());
                1 << 18 | cluster << 8 | nodes
            }
            Command::Noop => 0,
            other => unreachable!("the search never appends {other:?}"),
        }
    }

    fn encode_appended_text(&self, text: &str) -> u64 {
        // The search appends the text `SET n` at node n, so the n is a node id and is renumbered too.
        if let Some(number) = text.strip_prefix("SET ")
            && let Ok(id) = number.parse()
        {
            return 1 << 16 | self.encode_node(NodeId(id));
        }

        // Any other text is hashed into the lowest 18 bits, with bit 17 always set.
        let mut hash = 1 << 17;
        for byte in text.bytes() {
            hash = (hash * 31 + u64::from(byte)) & 0x3_ffff | 1 << 17;
        }
        hash
    }
}
