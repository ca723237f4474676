//! Nodes, entries and disks as numbers, under any names.

use crate::types::{ClusterId, Command, Entry, Identity, NodeId};

/// Mixes numbers into one, as wyhash does (Wang Yi): multiplies to twice the length, and folds.
#[derive(Clone, Copy, Debug)]
pub struct Mix(u64, u64);

impl Mix {
    pub fn new() -> Mix {
        Mix(0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344)
    }

    pub fn add(&mut self, value: u64) {
        let fold = |a: u64, b: u64| {
            let both = u128::from(a) * u128::from(b);
            both as u64 ^ (both >> 64) as u64
        };
        self.0 = fold(self.0 ^ value, 0xa076_1d64_78bd_642f).wrapping_add(value);
        self.1 = fold(self.1 ^ value.rotate_left(31), 0xe703_7ed1_a0b4_28db).wrapping_add(self.0);
    }

    pub fn end(self) -> u128 {
        u128::from(self.0) << 64 | u128::from(self.1)
    }
}

/// Other names for the nodes. No rule looks at a name, so two situations that differ only in names are alike.
#[derive(Clone, Debug)]
pub struct Names {
    /// The new name of node_1, node_2 …
    pub of: Vec<u64>,
    /// The disk of each.
    pub disks: Vec<u64>,
}

impl Names {
    pub fn node(&self, id: NodeId) -> u64 {
        self.of[id.0 as usize - 1]
    }

    pub fn maybe(&self, id: Option<NodeId>) -> u64 {
        id.map_or(0, |id| self.node(id))
    }

    pub fn set<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>) -> u64 {
        nodes.fold(0, |all, id| all | 1 << self.node(*id))
    }

    /// A cluster has the name of a disk.
    pub fn cluster(&self, cluster: Option<ClusterId>) -> u64 {
        let node = cluster.and_then(|ClusterId(disk)| self.disks.iter().position(|one| *one == disk));
        node.map_or(0, |at| self.of[at])
    }

    pub fn identity(&self, Identity { cluster, disks }: &Identity) -> u64 {
        self.cluster(*cluster) << 32 | self.set(disks.keys())
    }

    /// The search appends `SET 2` at node_2.
    pub fn entry(&self, Entry { id, command }: &Entry) -> u64 {
        let what = match command {
            Command::Append { text, .. } => match text.strip_prefix("SET ").and_then(|node| node.parse().ok()) {
                Some(node) => 1 << 16 | self.node(NodeId(node)),
                None => text.bytes().fold(1 << 17, |all, byte| (all * 31 + u64::from(byte)) & 0x3_ffff | 1 << 17),
            },
            Command::Names(names) => 1 << 18 | self.cluster(names.cluster) << 8 | self.set(names.disks.keys()),
            Command::Noop => 0,
            other => unreachable!("{other:?} in a search"),
        };
        id.term << 40 | id.index << 24 | what
    }
}
