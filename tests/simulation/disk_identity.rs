//! Tells which cluster a simulated disk belongs to, and which other disks it trusts. Also creates disks with an unusual
//! identity.
//!
//! A node's *identity* consists of the cluster id, and the disk id that is *registered* for each node. A `Names` entry
//! in the log registers the first disks. Nodes trust only registered disks. A node that has lost its disk is
//! *readmitted* by a Readmit entry, which registers the replacement disk. `Disk::since` is the id of that entry.

use std::collections::BTreeMap;

use crate::text::random::Random;
use crate::types::{ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, Identity, Names, NodeId, Record};

use super::disk::SimDisk;

impl SimDisk {
    /// Returns the handshake that the node must send, based only on durable state.
    pub fn hello(&self) -> Hello {
        let disk = match self.registered_disk(self.node) {
            Some(registered) if registered.id == self.id => registered,
            _ => Disk { id: self.id, since: EntryId::ZERO },
        };
        Hello { node: self.node, size: self.cluster_size, cluster: self.durable.identity.cluster, disk }
    }

    pub fn has_cluster_id(&self) -> bool {
        self.durable.identity.cluster.is_some()
    }

    fn registered_disk(&self, node: NodeId) -> Option<Disk> {
        self.durable.identity.disks.get(&node).copied()
    }

    /// Returns true if this node trusts all `disks`, and no uncommitted Readmit entry could change that. This node and
    /// each disk must also agree on the entry that last readmitted the disk's node.
    pub fn trusts_all(&self, disks: &[SimDisk]) -> bool {
        let is_registered = |disk: &SimDisk| self.registered_disk(disk.node) == Some(disk.hello().disk);
        !self.has_uncommitted_readmit() && disks.iter().all(is_registered)
    }

    /// Like `trusts_all`, but compares only disk ids, because a readmitted node may not have applied its readmission
    /// yet. A node without a cluster id trusts any disk.
    pub fn trusts_disk_ids(&self, disks: &[SimDisk]) -> bool {
        if self.has_uncommitted_readmit() {
            return false;
        }
        if !self.has_cluster_id() {
            return true;
        }
        disks.iter().all(|disk| self.registered_disk(disk.node).is_some_and(|registered| registered.id == disk.id))
    }

    /// Returns true if the log has a Readmit entry whose commit this disk has not recorded yet.
    fn has_uncommitted_readmit(&self) -> bool {
        let mut entries = self.durable.entries.iter().chain(self.pending_entries());
        entries.any(|entry| match entry.command {
            Command::Readmit { node, .. } => entry.id > self.durable.identity.last_readmission(node),
            _ => false,
        })
    }

    /// Returns true if this node must distrust the sender of `hello`: the sender belongs to another cluster, or
    /// presents an unregistered disk without claiming a newer readmission.
    pub fn distrusts(&self, hello: &Hello) -> bool {
        if let Some(own_cluster) = self.durable.identity.cluster
            && let Some(sender_cluster) = hello.cluster
            && own_cluster != sender_cluster
        {
            return true;
        }

        let Some(registered) = self.registered_disk(hello.node) else { return false };
        let claims_newer_readmission = hello.disk.since > registered.since;
        registered.id != hello.disk.id && !claims_newer_readmission
    }
}

// Disks that already hold data at the start of a run.
impl SimDisk {
    /// Creates the disks of another cluster, with a long log and a high term.
    pub fn foreign_cluster_disks(size: u64, rng: &mut Random) -> Vec<SimDisk> {
        let disk_ids: BTreeMap<_, _> = (1..=size).map(|node| (NodeId(node), DiskId(rng.next_u64()))).collect();
        let records = foreign_log(&disk_ids, rng);

        let mut disks = Vec::new();
        for (node, id) in disk_ids {
            let mut disk = SimDisk::new(node, size, id).with_records(records.clone());
            disk.is_foreign = true;
            disks.push(disk);
        }
        disks
    }

    /// Fills new disks with data in version 1 of the data format: the log registers no cluster id or disks, and each
    /// node stores the disk ids of its peers.
    pub fn with_format_1_data(new_disks: Vec<SimDisk>) -> Vec<SimDisk> {
        let all_disks: BTreeMap<NodeId, Disk> =
            new_disks.iter().map(|disk| (disk.node, Disk { id: disk.id, since: EntryId::ZERO })).collect();

        let mut filled_disks = Vec::new();
        for disk in new_disks {
            let mut peer_disks = all_disks.clone();
            peer_disks.remove(&disk.node);
            let records = vec![
                Record::Vote { term: 1, voted_for: Some(NodeId(1)) },
                Record::Entry(Entry { id: EntryId::new(1, 1), command: Command::Noop }),
                Record::Identity(Identity { cluster: None, disks: peer_disks }),
            ];
            filled_disks.push(disk.with_records(records));
        }
        filled_disks
    }
}

/// Returns the log of another cluster: an entry that registers `disk_ids`, and a random number of no-ops.
fn foreign_log(disk_ids: &BTreeMap<NodeId, DiskId>, rng: &mut Random) -> Vec<Record> {
    let cluster = disk_ids.values().next().map(|first_disk| ClusterId(first_disk.0));
    let registration = Names { cluster, disks: disk_ids.clone() };
    let first_entry = Entry { id: EntryId::new(1, 1), command: Command::Names(registration.into()) };
    let mut identity = Identity::default();
    identity.apply(&first_entry);

    let term = 1 + rng.below(1000);
    let noop_count = rng.below(50);
    let mut records =
        vec![Record::Vote { term, voted_for: None }, Record::Entry(first_entry), Record::Identity(identity)];
    for index in 2..2 + noop_count {
        records.push(Record::Entry(Entry { id: EntryId::new(index, term), command: Command::Noop }));
    }
    records
}
