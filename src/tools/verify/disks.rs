//! How the audit tells the disks of a node apart.
//!
//! A disk holds the node's vote and log, so a node that starts with a new disk has forgotten both. A node logs its own
//! disk ID in its START line, and a peer's disk ID in a PEER line when they connect. Older releases logged neither.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{DiskId, NodeId};

/// Identifies a disk in the audit's tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskKey {
    /// The disk ID from a START line.
    Named(DiskId),
    /// A number that the audit assigns, because the START line is missing or has no disk ID.
    Unnamed(u64),
}

/// What a node's lines say about the disk of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerDisk {
    /// The disk ID from a PEER line.
    Named(DiskId),
    /// The node runs a release that logs no disk IDs.
    Unspecified,
}

/// The disks with which each node has started.
pub type DisksByNode = BTreeMap<NodeId, BTreeSet<DiskKey>>;

impl PeerDisk {
    /// Returns the key of this disk of `peer`. An unspecified disk is known only if the peer has had exactly one.
    pub fn resolve(self, peer: NodeId, disks_by_node: &DisksByNode) -> Option<DiskKey> {
        if let PeerDisk::Named(id) = self {
            return Some(DiskKey::Named(id));
        }

        let disks = disks_by_node.get(&peer)?;
        if disks.len() == 1 { disks.first().copied() } else { None }
    }
}
