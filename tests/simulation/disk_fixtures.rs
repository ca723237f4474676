//! Creates simulated disks that already hold data at the start of a run: those of another cluster, and those of an old
//! release.
//!
//! Both differ from ordinary disks in their identity. A node uses the identity to notice a peer that has lost its data,
//! or has the data of another cluster.

use std::collections::BTreeMap;

use crate::text::random::Random;
use crate::types::{ClusterId, Command, Disk, DiskId, DiskRegistration, Entry, EntryId, Identity, NodeId, Record};

use super::disk::SimDisk;

/// The id of the first entry of each log that is created here.
const FIRST_ENTRY: EntryId = EntryId { term: 1, index: 1 };

impl SimDisk {
    /// Creates the disks of another cluster, with up to 50 entries and a term of up to 1000.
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

    /// Fills new disks with data in version 1 of the data format, to test a cluster that has just been upgraded. In
    /// that format there was no cluster id, and no entry registered the disks. Each node just stored the disk ids of
    /// its peers.
    pub fn fill_with_format_1_data(new_disks: Vec<SimDisk>) -> Vec<SimDisk> {
        // `readmitted_by` is the entry that registered a replacement disk. These disks are the originals.
        let all_disks: BTreeMap<NodeId, Disk> =
            new_disks.iter().map(|disk| (disk.node, Disk { id: disk.id, readmitted_by: EntryId::ZERO })).collect();

        let mut filled_disks = Vec::new();
        for disk in new_disks {
            let mut peer_disks = all_disks.clone();
            peer_disks.remove(&disk.node);
            let records = vec![
                Record::Vote { term: 1, voted_for: Some(NodeId(1)) },
                Record::Entry(Entry { id: FIRST_ENTRY, command: Command::Noop }),
                Record::Identity(Identity { cluster: None, disks: peer_disks }),
            ];
            filled_disks.push(disk.with_records(records));
        }
        filled_disks
    }
}

/// Returns the log of another cluster: a `RegisterDisks` entry, which registers `disk_ids`, and a random number of
/// no-ops.
fn foreign_log(disk_ids: &BTreeMap<NodeId, DiskId>, rng: &mut Random) -> Vec<Record> {
    // Any random number will do as the cluster id, so reuse the first disk id.
    let cluster = disk_ids.values().next().map(|first_disk| ClusterId(first_disk.0));
    let registration = DiskRegistration { cluster, disks: disk_ids.clone() };
    let first_entry = Entry { id: FIRST_ENTRY, command: Command::RegisterDisks(registration.into()) };

    // A node that commits this entry also saves the resulting identity, in a record of its own.
    let mut identity = Identity::default();
    identity.apply(&first_entry);

    let term = 1 + rng.below(1000);
    let noop_count = rng.below(50);
    let mut records =
        vec![Record::Vote { term, voted_for: None }, Record::Entry(first_entry), Record::Identity(identity)];
    for index in 2..2 + noop_count {
        records.push(Record::Entry(Entry { id: EntryId { term, index }, command: Command::Noop }));
    }
    records
}
