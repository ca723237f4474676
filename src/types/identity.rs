//! The cluster id and the disk id of each node, which together detect a node with lost or foreign data.
//!
//! A *disk* is a data directory, identified by a random *disk id*. A log entry ([`Command::RegisterDisks`]) registers
//! each node's disk, as `trust/mod.rs` explains. A node's *identity* is its record of the cluster id and of the
//! registered disks. Nodes announce their disks in a *hello*, the first line on each connection between them.

use std::collections::BTreeMap;

use super::command::{Command, Entry};
use super::ids::{ClusterId, DiskId, EntryId, NodeId};
use crate::text::str_enum;

/// A node's registered disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    pub id: DiskId,
    /// The entry that readmitted the node with this disk, or [`EntryId::ZERO`] if the node was never readmitted. The
    /// node has forgotten its earlier votes, so its vote counts only in terms after the term of this entry.
    pub readmitted_by: EntryId,
}

impl Disk {
    pub(crate) fn was_readmitted(&self) -> bool {
        self.readmitted_by > EntryId::ZERO
    }
}

/// The cluster id and the registered disks. Like the state machine, they are derived from the committed entries. (For
/// an exception in old data directories, see `drop_disks_of_format_1`.)
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub cluster: Option<ClusterId>,
    pub disks: BTreeMap<NodeId, Disk>,
}

impl Identity {
    /// Applies a committed entry. Most entries have no effect, and applying one twice is harmless.
    pub fn apply(&mut self, entry: &Entry) {
        match &entry.command {
            Command::RegisterDisks(registration) => {
                self.set_cluster_if_unknown(registration.cluster);
                // A node that already has a disk keeps it. Only a readmission replaces one.
                for (node, id) in &registration.disks {
                    self.disks.entry(*node).or_insert(Disk { id: *id, readmitted_by: EntryId::ZERO });
                }
            }
            Command::Readmit { node, disk } => {
                if entry.id > self.last_readmission(*node) {
                    self.disks.insert(*node, Disk { id: *disk, readmitted_by: entry.id });
                }
            }
            Command::Noop | Command::Append { .. } | Command::Write { .. } => {}
        }
    }

    /// Merges this identity with one from an earlier or later point of the same log, such as that of a leader's
    /// snapshot. For each node, the disk with the later readmission wins.
    pub fn merged(&self, other: &Identity) -> Identity {
        let mut merged = self.clone();
        merged.set_cluster_if_unknown(other.cluster);

        for (node, disk) in &other.disks {
            let is_newer = match merged.disks.get(node) {
                Some(known) => disk.readmitted_by > known.readmitted_by,
                None => true,
            };
            if is_newer {
                merged.disks.insert(*node, *disk);
            }
        }
        merged
    }

    fn set_cluster_if_unknown(&mut self, cluster: Option<ClusterId>) {
        if self.cluster.is_none() && cluster.is_some() {
            self.cluster = cluster;
            self.drop_disks_of_format_1();
        }
    }

    /// Returns the entry that last readmitted the node, or [`EntryId::ZERO`], which is lower than any entry's id.
    pub fn last_readmission(&self, node: NodeId) -> EntryId {
        self.disks.get(&node).map_or(EntryId::ZERO, |disk| disk.readmitted_by)
    }

    /// Version 1 of the on-disk format had no cluster id and no registration entries. Each node just stored the disks
    /// that it had seen in hellos. After an upgrade, `disks` holds these *provisional* disks until the first
    /// registration is committed, which brings the cluster id.
    fn drop_disks_of_format_1(&mut self) {
        // A readmitted disk is not provisional, because it comes from an entry.
        self.disks.retain(|_, disk| disk.was_readmitted());
    }
}

// Expands to `pub enum Distrust { Unregistered, OtherDisk, … }`. Its `name()` and `Display` give the strings.
str_enum! {
    /// The reason why the answer to a `status` request lists a node as not trusted.
    Distrust:
    /// No committed entry has registered the node's disk yet. Its messages are accepted, but `status` lists the node
    /// because the loss of this disk would go undetected.
    Unregistered "not-named",
    /// The node's disk differs from the registered one.
    OtherDisk "other-disk",
    /// The node's data directory belongs to another cluster.
    OtherCluster "other-cluster",
    /// The entry that readmits the node is not committed yet, or the node does not know that it is.
    BeingReadmitted "being-readmitted",
    /// The node's committed entries contradict the leader's, as after a restore from backups of different ages. A node
    /// reports this only about itself.
    ConflictingLog "conflicting-log",
    /// A disk fault has destroyed a committed entry, and the node waits for it. A node reports this only about itself.
    MissingEntry "missing-entry",
}

/// The handshake: the first line on each connection between nodes, in which the sender identifies itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    pub node: NodeId,
    /// The number of nodes in the sender's cluster.
    pub size: u64,
    /// The cluster id, if the sender knows it.
    pub cluster: Option<ClusterId>,
    /// The sender's disk id, and its latest readmission as far as the sender knows.
    pub disk: Disk,
}

impl Hello {
    /// Returns an error message if the sender of this hello belongs to a different cluster than `local`, the receiver.
    pub fn cluster_mismatch(&self, local: &Hello) -> Option<String> {
        self.mismatch_with(local, "delete no data, and follow \"Rebuild the cluster\" in client/docs/data.md")
    }

    /// Like [`Hello::cluster_mismatch`], with another `help`.
    pub(crate) fn mismatch_with(&self, local: &Hello, help: &str) -> Option<String> {
        let (Some(theirs), Some(ours)) = (self.cluster, local.cluster) else {
            // An unknown id is not a mismatch.
            return None;
        };
        if theirs == ours {
            return None;
        }

        Some(format!(
            "{} has data of cluster {theirs}, but {} belongs to cluster {ours}; help: {help}",
            self.node, local.node
        ))
    }
}
