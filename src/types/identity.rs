//! The disk that each node is trusted with. It is replicated, as a configuration is (thesis §4.1).

use std::collections::BTreeMap;

use super::command::{Command, Entry};
use super::ids::{ClusterId, DiskId, EntryId, NodeId};
use crate::text::names;

/// The disk that a node is trusted with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    pub id: DiskId,
    /// The entry that readmitted the node with it, or zero. Its votes count only in later terms: in that term or
    /// before, the lost disk may have voted.
    pub since: EntryId,
}

/// What the committed log says about cluster and disks: a function of its entries, like the state machine.
///
/// A log that began in format 1 has no entry for that until a leader of today's version names the cluster. Until then
/// `disks` also has the disks that this node has met.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub cluster: Option<ClusterId>,
    pub disks: BTreeMap<NodeId, Disk>,
}

impl Identity {
    /// Applies a committed entry. Most entries change nothing, and none changes anything a second time.
    pub fn apply(&mut self, entry: &Entry) {
        match &entry.command {
            Command::Names(names) => {
                self.learn(names.cluster);
                for (node, id) in &names.disks {
                    self.disks.entry(*node).or_insert(Disk { id: *id, since: EntryId::ZERO });
                }
            }
            Command::Readmit { node, disk } if self.since(*node) < entry.id => {
                self.disks.insert(*node, Disk { id: *disk, since: entry.id });
            }
            Command::Noop | Command::Append { .. } | Command::Write { .. } | Command::Readmit { .. } => {}
        }
    }

    /// Combines this with another prefix of the same log: the longer one wins.
    pub fn merged(&self, other: &Identity) -> Identity {
        let mut merged = self.clone();
        merged.learn(other.cluster);
        for (node, disk) in &other.disks {
            if merged.disks.get(node).is_none_or(|known| known.since < disk.since) {
                merged.disks.insert(*node, *disk);
            }
        }
        merged
    }

    /// The entry that names the cluster also names its disks. So the disks that this node has only met are forgotten.
    fn learn(&mut self, cluster: Option<ClusterId>) {
        if self.cluster.is_none() && cluster.is_some() {
            self.cluster = cluster;
            self.disks.retain(|_, disk| disk.since > EntryId::ZERO);
        }
    }

    /// The entry that readmitted the node last, or zero.
    pub fn since(&self, node: NodeId) -> EntryId {
        self.disks.get(&node).map_or(EntryId::ZERO, |disk| disk.since)
    }
}

names! {
    /// Why a node is not trusted, with the word in `status`.
    Distrust:
    /// No committed entry names its disk yet. Its messages count, but the loss of this disk would not be noticed, so
    /// `status` lists it.
    NotNamed "not-named",
    /// It came with a disk that is not the named one.
    OtherDisk "other-disk",
    /// Its data directory belongs to another cluster. If a node says this of itself, its log contradicts that of the
    /// leader: their data are copies of different ages. (Released clients know only the words of this list.)
    OtherCluster "other-cluster",
    /// The entry that readmits it is not committed, or the node does not know it yet.
    BeingReadmitted "being-readmitted",
}

/// What a process says about itself, in the first line on each connection between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    pub node: NodeId,
    pub size: u64,
    /// The cluster, as far as the node knows it.
    pub cluster: Option<ClusterId>,
    /// The disk, with `since` as far as the node knows it.
    pub disk: Disk,
}

impl Hello {
    /// Why it belongs to another cluster, if it does.
    pub fn other_cluster(&self, own: &Hello) -> Option<String> {
        let (theirs, ours) = (self.cluster?, own.cluster?);
        (theirs != ours).then(|| {
            format!(
                "{} has data of cluster {theirs}, but {} belongs to cluster {ours}; help: start each node with its \
                 own data directory",
                self.node, own.node
            )
        })
    }
}
