//! Tests that `src/disk` syncs everything that it must, and in the right order. Killing a process cannot show that,
//! because the operating system keeps its unsynced writes. Only a power loss undoes them.
//!
//! A [`Workload`] runs the real code (`node.rs`) on a model of a disk (`disk.rs`). At each sync, and after each call,
//! the test cuts the power, and lists every *image* of the files that this can leave (`moment.rs`). A node must be able
//! to start from each image (`crash.rs`). It must recover the term, vote, log and state machine of the last call that
//! has returned, or those of the call in progress.
//!
//! Recovery writes too, so the power also fails during the restart after a power loss, and after a failed sync.
//!
//! The tests do not cover:
//! - a disk that acknowledges a sync too early, or damages synced data;
//! - the loss of single pages of a file, or of the NULs with which a node extends its log file in advance;
//! - writes to the file `committed`, in which a node saves the id of its last committed entry;
//! - a failed sync of a restored backup;
//! - Windows.

mod crash;
mod disk;
mod image;
mod moment;
mod node;

use std::collections::BTreeSet;
use std::path::Path;

use self::crash::{Crash, DATA_DIR, summary};
use self::disk::Disk;
use self::image::Image;
use self::node::{Node, sample_entry};
use super::files_tests::identity;
use super::tests::{CLUSTER_SIZE, NODE, OWNER, vote};
use super::{DiskError, LogPrefix, Wal, committed, log_text, open};
use crate::test_util::quick_or_long;
use crate::types::{EntryId, Record};

/// Starts a node, and performs a series of disk operations. Stops at the first error.
type Workload = fn(&mut Node) -> Result<(), DiskError>;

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

/// The log is lost, but the file `committed` has survived. The node must delete that file before it creates a new log.
/// Otherwise a power loss could leave both, and the node would wait for a committed entry that its log lacks.
/// [`Crash::check_recovery`] fails on such an image.
#[test]
fn new_disk_after_a_lost_log() {
    let any_checksum = 0;
    let committed = committed::encode(LogPrefix { last: EntryId::new(3, 1), checksum: any_checksum });
    let files = Image::Directory([("committed".to_owned(), Image::File(committed.into()))].into());

    // Without a log, the node must recover the same states as from an empty disk.
    let mut start = Crash::with_files(&files);
    start.allowed = Crash::empty().allowed;
    assert_survives_power_loss(&start, start_and_append);
}

/// The files of a backup that was just copied back are not synced yet. The node must sync them when it starts.
#[test]
fn restored_backup_is_durable_after_startup() {
    let mut node = Node::after_crash(&Crash::empty());
    take_snapshots(&mut node).unwrap();

    // A backup can be taken at any step of a snapshot, so the image of each crash also serves as a backup.
    for backup in node.crashes.iter().chain(&format_1_directories()) {
        let disk = Disk::unsynced(&backup.image);
        let (opened, _) = disk.run(|| open(&disk.path().join(DATA_DIR), NODE, CLUSTER_SIZE).unwrap());

        // A power loss right after the startup must not lose the state that the node has read.
        for image in disk.capture_moment().cut_power() {
            let crash = Crash { image, allowed: [summary(&opened.persistent, &opened.store)].into() };
            crash.check_recovery();
        }
    }
}

/// A corrupt last batch may be the only copy of an entry, so it must be in some file at every moment.
#[test]
fn corrupt_last_batch_is_saved_before_it_is_removed() {
    let corrupt_batch = "00000000 2.1/1 entry 1@1 append \"größer\"\n";
    let mut log = String::new();
    log_text::encode_header(&OWNER, &mut log);
    log += corrupt_batch;
    let files = Image::Directory([("wal.1".to_owned(), Image::File(log.into()))].into());
    let start = Crash::with_files(&files);

    let mut node = Node::after_crash(&start);
    start_and_append(&mut node).unwrap();
    for crash in &node.crashes {
        assert!(crash.image.has_text(corrupt_batch), "{crash:#?}");
    }

    assert_survives_power_loss(&start, start_and_append);
}

/// Checks every power loss during `workload`. Also checks those during a restart that repairs files, and after a failed
/// sync, but all of them only in a long run.
fn assert_survives_power_loss(start: &Crash, workload: Workload) {
    let mut node = Node::after_crash(start);
    workload(&mut node).unwrap();

    // Check each crash. If its recovery repairs files, also collect the crashes that are possible during the restart.
    let mut more_crashes = BTreeSet::new();
    for crash in &node.crashes {
        let was_repaired = crash.check_recovery();
        if was_repaired {
            let mut restarted = Node::after_crash(crash);
            start_and_append(&mut restarted).unwrap();
            more_crashes.extend(restarted.crashes);
        }
    }

    // Fail each sync in turn. The node then restarts with its unsynced data still in the page cache, as after a kill.
    for number in 1..=node.disk.sync_count() {
        let mut failing = Node::after_crash(start);
        failing.disk.fail_sync(number);
        assert!(workload(&mut failing).is_err(), "the error of sync {number} was ignored");
        start_and_append(&mut failing).unwrap();
        more_crashes.extend(failing.crashes);
    }

    // Check the crashes that the first loop has not covered.
    for crash in more_crashes.difference(&node.crashes).step_by(quick_or_long(11, 1)) {
        crash.check_recovery();
    }
}

fn start_and_append(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut node.start()?;
    node.append_next(wal)
}

/// Starts the node, appends the entries 1 to 5 in term 1, and overwrites entry 5 in term 2.
fn start_and_write_log(node: &mut Node) -> Result<Wal, DiskError> {
    let mut wal = node.start()?;
    // `vote` takes a term and a candidate. `identity` is a record with the ids of the cluster and its disks.
    node.append(&mut wal, &[vote(1, 1), identity()])?;
    node.append(&mut wal, &[1, 2, 3, 4, 5].map(|index| sample_entry(index, 1)))?;
    node.append(&mut wal, &[vote(2, 2), Record::Truncate { from: 5 }, sample_entry(5, 2)])?;
    Ok(wal)
}

fn take_snapshots(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut start_and_write_log(node)?;
    node.take_snapshot(wal, 3)?;

    // Begin a snapshot through entry 6, and abandon it, as on a full disk.
    node.rotate(wal, 6)?;

    // The next snapshot may end earlier, because a restarted node applies its entries again from its last snapshot.
    node.take_snapshot(wal, 5)?;
    node.append_next(wal)
}

fn install_snapshots(node: &mut Node) -> Result<(), DiskError> {
    let wal = &mut start_and_write_log(node)?;

    // The node has begun a snapshot of its own, through entry 2, when the leader's arrives.
    node.rotate(wal, 2)?;

    // The first snapshot ends with entry 3, which the log already has.
    node.install(wal, &[], 3)?;

    // The second ends with entry 6. It conflicts with the log, because the leader has overwritten entry 5 in term 3.
    let leader_records = [vote(3, 3), Record::Truncate { from: 5 }, sample_entry(5, 3), sample_entry(6, 3)];
    node.install(wal, &leader_records, 6)?;
    node.append_next(wal)
}

/// Returns data directories in *format 1*, which a node upgrades when it starts. An earlier release has written them.
fn format_1_directories() -> [Crash; 3] {
    // The directory is named after the Git commit of that release.
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8");
    let names = [
        // A snapshot and a log file.
        "letters-snapshots",
        // Two log files, and no snapshot yet.
        "sealed",
        // A newer release has created this one, so its file `format` says 2. The old release then wrote the data.
        "marked",
    ];
    names.map(|name| Crash::with_files(&Image::read(&release.join(name).join("node_1"))))
}
