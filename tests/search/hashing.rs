//! The state-space search must recognize states that differ only in the numbering of the nodes. So before it hashes a
//! value, it renumbers the node ids in it with a [`Permutation`], and encodes the result as a `u64`.
//!
//! Several small numbers share one `u64`, as in `(term << 40) | (index << 24)`. The shift amounts are arbitrary, but
//! the numbers must not overlap.

use crate::types::{ClusterId, Command, Entry, Identity, NodeId};

/// A fast hasher with a 128-bit result. The search keeps only the hashes of millions of states, so a collision would
/// make it skip a state. The mixing step is that of Wang Yi's wyhash, and the constants are just irregular bit
/// patterns.
#[derive(Clone, Copy, Debug)]
pub struct StateHasher {
    high: u64,
    low: u64,
}

impl StateHasher {
    pub fn new() -> StateHasher {
        StateHasher { high: 0x243f_6a88_85a3_08d3, low: 0x1319_8a2e_0370_7344 }
    }

    /// Mixes the value into both halves of the hash. The rotation and the additions only scramble the bits further,
    /// in a different way for each half.
    pub fn add(&mut self, value: u64) {
        self.high = mix(self.high ^ value, 0xa076_1d64_78bd_642f).wrapping_add(value);
        self.low = mix(self.low ^ value.rotate_left(31), 0xe703_7ed1_a0b4_28db).wrapping_add(self.high);
    }

    pub fn finish(self) -> u128 {
        (u128::from(self.high) << 64) | u128::from(self.low)
    }
}

/// Multiplies the values, and XORs the two halves of the product.
fn mix(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

/// Puts `tag` in the top four bits of the value. A caller that hashes an enum gives each variant its own tag, so that
/// variants with equal contents have different hashes.
pub fn tagged(tag: u64, value: u64) -> u64 {
    (tag << 60) | value
}

/// A renumbering of the nodes. No rule of Raft depends on the value of a node id, so renumbered states are equivalent.
#[derive(Clone, Debug)]
pub struct Permutation {
    /// The new ids of node_1, node_2 and so on.
    pub new_ids: Vec<u64>,
    /// The ids of the nodes' disks, in the same order.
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
                    let mut longer_list = list.clone();
                    longer_list.push(id);
                    longer_lists.push(longer_list);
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
        nodes.fold(0, |bits, id| bits | (1 << self.encode_node(*id)))
    }

    /// A leader whose log has no *cluster id* yet proposes its own disk id, so a cluster id stands for a node. Returns
    /// the new id of that node. Returns 0 if there is no cluster id, or no node has that disk.
    pub fn encode_cluster(&self, cluster: Option<ClusterId>) -> u64 {
        let Some(ClusterId(first_leader_disk)) = cluster else { return 0 };
        let first_leader_index = self.disks.iter().position(|&disk| disk == first_leader_disk);
        first_leader_index.map_or(0, |index| self.new_ids[index])
    }

    /// Encodes a cluster id together with the set of nodes whose disk ids are known.
    pub fn encode_identity(&self, identity: &Identity) -> u64 {
        let Identity { cluster, disks } = identity;
        (self.encode_cluster(*cluster) << 32) | self.encode_node_set(disks.keys())
    }
}

// The kinds of command. Each has its own bit, and a no-op has none.
const SET_BIT: u64 = 1 << 16;
const OTHER_TEXT_BIT: u64 = 1 << 17;
const REGISTRATION_BIT: u64 = 1 << 18;

impl Permutation {
    /// ```text
    /// bits:  40 and up  24 to 39  16 to 18         0 to 16
    ///        term       index     kind of command  its contents, which stay below the bit of its kind
    /// ```
    pub fn encode_entry(&self, entry: &Entry) -> u64 {
        let Entry { id, command } = entry;
        (id.term << 40) | (id.index << 24) | self.encode_command(command)
    }

    fn encode_command(&self, command: &Command) -> u64 {
        match command {
            Command::Noop => 0,
            Command::Append { text, .. } => self.encode_appended_text(text),
            // A leader registers the cluster id and the nodes' disk ids with this command.
            Command::RegisterDisks(registration) => {
                let cluster = self.encode_cluster(registration.cluster);
                let nodes = self.encode_node_set(registration.disks.keys());
                REGISTRATION_BIT | (cluster << 8) | nodes
            }
            other => unreachable!("the search never appends {other:?}"),
        }
    }

    fn encode_appended_text(&self, text: &str) -> u64 {
        // The search appends the text `SET n` at node n, so the n is a node id and is renumbered too.
        if let Some(number) = text.strip_prefix("SET ")
            && let Ok(id) = number.parse()
        {
            return SET_BIT | self.encode_node(NodeId(id));
        }

        // Any other text comes from the commands that set up the search.
        const HASH_LIMIT: u64 = OTHER_TEXT_BIT;
        let mut hash = 0;
        for byte in text.bytes() {
            hash = (hash * 31 + u64::from(byte)) % HASH_LIMIT;
        }
        OTHER_TEXT_BIT | hash
    }
}
