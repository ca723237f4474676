//! Tests that `src/disk` syncs everything that it must, and in the right order.
//!
//! A *workload* runs the real code (`node.rs`) on a model of a disk (`disk.rs`). At each sync, and after each call, the
//! test cuts the power, and collects every *image* of the files that this can leave. Each image must open (`crash.rs`).
//! It must have the term, vote, log and store of the last call that has returned, or those of the call in progress.
//!
//! Recovery writes too, so the power also fails during the restart after a power loss, and after a failed sync.
//!
//! In the model, a write is durable only after a sync of its file, and a new, renamed or deleted name only after a sync
//! of its directory. Until then, each may be lost on its own, and a write may be torn in half. The workloads are a
//! first start, appends, snapshots, the upgrade from format 1 and a restored backup.
//!
//! The model leaves out a disk that acknowledges a sync too early, damage to synced data, single pages of a file, the
//! NULs at the end of the log, writes to `committed`, a failed sync of a restored backup, and Windows.
//!
//! `committed` is the file in which a node saves the id of its last committed entry. *Format 1* is the layout of the
//! data directory in earlier releases.

mod crash;
mod disk;
mod node;

use std::collections::BTreeSet;
use std::path::Path;

use self::crash::{Crash, DATA_DIR, summary};
use self::disk::{Disk, Image};
use self::node::{Node, sample_entry};
use super::files_tests::identity;
use super::tests::{CLUSTER_SIZE, NODE, vote};
use super::{DiskError, LogEnd, Wal, committed, open};
use crate::types::{EntryId, Record};

#[test]
fn own_snapshots() {
    assert_survives_power_loss(&Crash::empty(), take_snapshots);
}

#[test]
fn snapshots_from_the_leader() {
    assert_survives_power_loss(&Crash::empty(), install_snapshots);
}

#[test]
fn upgrade_from_format_1() {
    for start in format_1_directories() {
        assert_survives_power_loss(&start, start_and_append);
    }
}

/// The file `committed` must be gone before the new log exists. Otherwise the node would wait for the entry in it.
#[test]
fn new_disk_after_a_lost_log() {
    let committed = committed::encode(LogEnd { last: EntryId::new(3, 1), sum: 0 });
    let files = Image::Directory([("committed".to_owned(), Image::File(committed.into()))].into());

    // Without a log, the node must recover the same states as from an empty disk.
    let start = Crash { image: Crash::with_files(&files).image, allowed: Crash::empty().allowed };
    assert_survives_power_loss(&start, start_and_append);
}

/// A backup can be taken at any step of a snapshot. Nothing is promised about its copy until the node has started.
#[test]
fn restored_backup_is_durable_after_startup() {
    let mut node = Node::after(&Crash::empty());
    take_snapshots(&mut node).unwrap();

    for backup in node.crashes.iter().chain(&format_1_directories()) {
        let disk = Disk::unsynced(&backup.image);
        let (opened, _) = disk.run(|| open(&disk.path().join(DATA_DIR), NODE, CLUSTER_SIZE).unwrap());

        // A power loss right after the startup must not lose the state that the node has read.
        for image in disk.now().cut_power() {
            let crash = Crash { image, allowed: [summary(&opened.persistent, &opened.store)].into() };
            crash.assert_recovers();
        }
    }
}

/// Checks every power loss during `workload`, during a restart that repairs files, and after a failed sync.
fn assert_survives_power_loss(start: &Crash, workload: Workload) {
    let mut node = Node::after(start);
    workload(&mut node).unwrap();

    // Check each crash. If its recovery repairs files, also collect the crashes that are possible during the restart.
    let mut second_crashes = BTreeSet::new();
    for crash in &node.crashes {
        let was_repaired = crash.assert_recovers();
        if was_repaired {
            let mut restarted = Node::after(crash);
            start_and_append(&mut restarted).unwrap();
            second_crashes.extend(restarted.crashes);
        }
    }

    // Fail each sync in turn. The node then restarts with its unsynced data still in the page cache, as after a kill.
    for number in 1..=node.disk.sync_count() {
        let mut failing = Node::after(start);
        failing.disk.fail_sync(number);
        assert!(workload(&mut failing).is_err(), "the error of sync {number} was ignored");
        start_and_append(&mut failing).unwrap();
        second_crashes.extend(failing.crashes);
    }

    // Check the crashes that the first loop has not covered.
    for crash in second_crashes.difference(&node.crashes) {
        crash.assert_recovers();
    }
}

type Workload = fn(&mut Node) -> Result<(), DiskError>;

fn start_and_append(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut node.start()?;
    node.append_next(wal)
}

/// Creates a disk, and replaces the end of its log.
fn write_log(node: &mut Node) -> Result<Wal, DiskError> {
    let mut wal = node.start()?;
    node.append(&mut wal, &[vote(1, 1), identity()])?;
    node.append(&mut wal, &[1, 2, 3, 4, 5].map(|index| sample_entry(index, 1)))?;
    node.append(&mut wal, &[vote(2, 2), Record::Truncate { from: 5 }, sample_entry(5, 2)])?;
    Ok(wal)
}

fn take_snapshots(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut write_log(node)?;
    node.take_snapshot(wal, 3)?;
    // This snapshot is never written, as on a full disk. The next one has an earlier base, as after a restart.
    node.rotate(wal, 6)?;
    node.take_snapshot(wal, 5)?;
    node.append_next(wal)
}

fn install_snapshots(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut write_log(node)?;
    node.rotate(wal, 2)?;
    // The log already contains the last entry of the first snapshot, and conflicts with the second.
    node.install(wal, &[], 3)?;
    node.install(wal, &[vote(3, 3), Record::Truncate { from: 5 }, sample_entry(5, 3), sample_entry(6, 3)], 6)?;
    node.append_next(wal)
}

/// Returns data directories of format 1: with a snapshot, with two log files, and with a file `format` that says 2.
fn format_1_directories() -> [Crash; 3] {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8");
    ["letters-snapshots", "sealed", "marked"]
        .map(|name| Crash::with_files(&Image::read(&release.join(name).join("node_1"))))
}
