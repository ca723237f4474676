//! Tests of recovery from a new log file that is torn at any byte, and of corruption that no crash can cause.
//! `tests/power_loss` covers crashes between the steps of log compaction.
//!
//! - Rotating starts a new log file, and returns a job that writes a snapshot to a temporary file. The log file's
//!   opening batch has a base record, the vote, the identity and any later entries.
//! - Publishing gives the snapshot its final name, and deletes the older files.
//! - *Installing* replaces the log with a snapshot from the leader.
//!
//! A [`History`] is an in-memory model of the expected state.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::files_tests::{History, receive, sample_log, wait_for_files};
use super::log_text::Corruption;
use super::tests::{CLUSTER_SIZE, NODE, OWNER, TempDir, encode_log, entry, read_trimmed, recover, vote};
use super::{Owner, SnapshotReceiver, Wal, open};
use crate::types::{DiskId, Persistent, Record, SnapshotMeta};

/// The contents of a data directory by file name, except for `lock` and `format`.
type Files = BTreeMap<String, Vec<u8>>;

fn files(dir: &Path) -> Files {
    let mut files = Files::new();
    for entry in fs::read_dir(dir).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if !["lock", "format"].contains(&&*name) {
            let path = dir.join(&name);
            let bytes = if name.starts_with("wal.") { read_trimmed(&path) } else { fs::read(&path).unwrap() };
            files.insert(name, bytes);
        }
    }
    files
}

fn with_file(files: &Files, name: &str, bytes: &[u8]) -> Files {
    let mut files = files.clone();
    files.insert(name.to_owned(), bytes.to_vec());
    files
}

/// Returns possible contents of a new file after a crash during one write: every prefix of `bytes`, and copies with
/// holes of unwritten data.
fn torn_writes(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut variants: Vec<Vec<u8>> = (0..=bytes.len()).map(|len| bytes[..len].to_vec()).collect();
    for from in (0..bytes.len()).step_by(7) {
        for to in [from + 1, from + 20, bytes.len()] {
            let mut hole = bytes.to_vec();
            hole[from..to.min(bytes.len())].fill(0);
            variants.push(hole);
        }
    }
    variants
}

/// Opens a directory with these files, and asserts that it matches `history` and supports appending, rotating and
/// reopening. `base` is the last index of the expected snapshot, or 0. Returns the messages of the first startup.
fn assert_opens(files: &Files, history: &History, base: u64, crash_point: &str) -> Vec<String> {
    let dir = TempDir::new();
    for (name, bytes) in files {
        fs::write(dir.0.join(name), bytes).unwrap();
    }
    let opened = open(&dir.0, NODE, CLUSTER_SIZE).unwrap_or_else(|error| panic!("{crash_point}: {error}"));
    history.assert_recovered(&opened, base);
    assert!(!opened.new_disk, "{crash_point}");
    let (mut wal, mut history, notes) = (opened.wal, history.clone(), opened.notes);
    let next = history.0.last().index + 1;
    history.append(&mut wal, &[vote(9, 1), entry(next, 9, "after the crash")]);
    let bytes = wal.log_bytes();
    drop(wal);
    let remaining = self::files(&dir.0);
    for name in remaining.keys() {
        assert!(!name.ends_with(".tmp"), "{crash_point}: {name} is left");
    }
    for name in files.keys().filter(|name| !remaining.contains_key(*name)) {
        assert!(notes.iter().any(|note| note.contains(name)), "{crash_point}: {name} was removed silently: {notes:?}");
    }
    let reopened = open(&dir.0, NODE, CLUSTER_SIZE).unwrap_or_else(|error| panic!("{crash_point}, again: {error}"));
    history.assert_recovered(&reopened, base);
    assert_eq!((reopened.notes, reopened.wal.log_bytes()), (vec![], bytes), "{crash_point}");
    // Rotate, publish and reopen once more.
    let mut wal = reopened.wal;
    let pending = history.rotate(&mut wal, next).unwrap().write_temp_file().unwrap();
    wal.publish(pending).unwrap().unwrap();
    drop(wal);
    history.assert_recovered(&open(&dir.0, NODE, CLUSTER_SIZE).unwrap(), next);
    notes
}

/// Asserts that in-memory recovery from these files matches `history`. This is fast enough to run for every byte.
/// Returns the numbers of the discarded log files.
fn assert_recovers(files: &Files, history: &History, base: u64, crash_point: &str) -> Vec<u64> {
    let mut snapshots = Vec::new();
    let mut logs = Vec::new();
    for (name, bytes) in files {
        if let Some(number) = name.strip_prefix("wal.") {
            logs.push((number.parse().unwrap(), &bytes[..]));
        } else if let Some(Ok(number)) = name.strip_prefix("snapshot.").map(str::parse) {
            let (meta, _) = crate::store::snapshot::read(&mut &bytes[..]).unwrap();
            snapshots.push((number, meta));
        }
    }
    let recovered = recover(&snapshots, &logs).unwrap_or_else(|corruption| panic!("{crash_point}: {corruption}"));
    history.assert_state(&recovered.log.persistent, &history.store(base), base);
    // A running node extends its log file with NULs ahead of the writes. They must not change the result.
    let padded: Vec<_> = logs.iter().map(|(number, bytes)| (*number, [bytes, &[0; 50][..]].concat())).collect();
    let padded: Vec<_> = padded.iter().map(|(number, bytes)| (*number, &bytes[..])).collect();
    assert_eq!(recover(&snapshots, &padded).as_ref(), Ok(&recovered), "{crash_point}");
    recovered.files_to_remove
}

/// Writes a log, rotates it at entry 3, optionally publishes the snapshot, and appends two entries. Also returns the
/// last index of the published snapshot, or 0.
pub(super) fn rotated_log(dir: &TempDir, published: bool) -> (Wal, History, u64) {
    let (mut wal, mut history) = sample_log(dir);
    let pending = history.rotate(&mut wal, 3).unwrap().write_temp_file().unwrap();
    if published {
        wal.publish(pending).unwrap().unwrap();
        wait_for_files(&dir.0, &["snapshot.2", "wal.2"]);
    } else {
        drop(pending);
    }
    history.append(&mut wal, &[entry(8, 3, "eight"), entry(9, 3, "nine")]);
    (wal, history, if published { 3 } else { 0 })
}

#[test]
fn recovers_from_any_torn_write_during_rotate() {
    for published in [false, true] {
        let dir = TempDir::new();
        let (mut wal, history, base) = rotated_log(&dir, published);
        let before = files(&dir.0);
        history.rotate(&mut wal, 8).unwrap();
        let new_wal = &read_trimmed(&wal.active.path);
        for (i, variant) in torn_writes(new_wal).iter().enumerate() {
            let crash_point = format!("rotate, {i}: {} of {} bytes", variant.len(), new_wal.len());
            let crashed_files = with_file(&before, "wal.3", variant);
            let discard = assert_recovers(&crashed_files, &history, base, &crash_point);
            assert_eq!(discard == [3], variant != new_wal, "{crash_point}");
            if i % 97 == 0 || variant == new_wal {
                let notes = assert_opens(&crashed_files, &history, base, &crash_point);
                let is_reported = notes.iter().any(|note| note.contains("wal.3: removed an incomplete file"));
                assert_eq!(is_reported, variant != new_wal, "{crash_point}: {notes:?}");
                let is_saved = is_reported && variant.iter().any(|byte| *byte != 0);
                assert_eq!(notes.len(), discard.len() + usize::from(is_saved), "{crash_point}: {notes:?}");
            }
        }
    }
}

#[test]
fn interrupted_snapshot_is_still_due_after_restart() {
    let dir = TempDir::new();
    let (wal, history, _) = rotated_log(&dir, true);
    // The number of bytes appended since the last rotation.
    let growth = wal.grown_bytes();
    drop(wal);
    let mut wal = dir.open().unwrap().wal;
    assert_eq!(wal.grown_bytes(), growth, "all sealed files have their snapshot");
    drop(history.rotate(&mut wal, 8).unwrap());
    assert_eq!(wal.grown_bytes(), 0);
    drop(wal);
    assert!(dir.open().unwrap().wal.grown_bytes() > growth);
}

/// A node is killed between `rotate` and `publish`. After the restart, its commit index can be lower than the base of
/// its last file. If it then rotates the log, for example to replace a corrupt snapshot, the new file gets an earlier
/// base.
#[test]
fn rotation_after_restart_may_use_an_earlier_base() {
    for (corrupt_snapshot, base) in [(false, 5), (true, 3)] {
        let dir = TempDir::new();
        let (mut wal, history, _) = rotated_log(&dir, true);
        drop(history.rotate(&mut wal, 8).unwrap());
        drop(wal);
        let opened = dir.open().unwrap();
        history.assert_recovered(&opened, 3);
        let (mut wal, before) = (opened.wal, files(&dir.0));
        if corrupt_snapshot {
            fs::write(dir.0.join("snapshot.2"), "rotten").unwrap();
        }
        let pending = history.rotate(&mut wal, base).unwrap().write_temp_file().unwrap();
        assert_eq!(pending.meta(), history.snapshot(base).0);

        let after = files(&dir.0);
        for state in torn_writes(&after["wal.4"]) {
            assert_recovers(&with_file(&before, "wal.4", &state), &history, 3, "rotate");
        }
        // A crash after the rename, before the old files are deleted.
        assert_opens(&with_file(&after, "snapshot.4", &after["snapshot.4.tmp"]), &history, base, "published");
    }
}

#[test]
fn recovers_from_any_torn_write_during_install() {
    for published in [false, true] {
        let dir = TempDir::new();
        let (mut wal, old, base) = rotated_log(&dir, published);
        let before = files(&dir.0);
        // The leader's log is longer, and differs from index 9 on.
        let mut new = old.clone();
        new.apply(&[vote(5, 2), Record::Truncate { from: 9 }, entry(9, 5, "IX"), entry(10, 5, "X")]);
        let (meta, text) = new.snapshot(10);
        let incoming = receive(&mut SnapshotReceiver::new(&dir.0), (meta, text.clone()));
        assert_eq!(incoming.store().identity(), new.store(10).identity());
        let (file, store) = wal.install(&new.opening_records(10), incoming).unwrap();
        assert_eq!((file.meta(), store), (meta, new.store(10)));
        let new_wal = read_trimmed(&wal.active.path);
        assert_eq!(wal.log_bytes(), new_wal.len() as u64);

        let received = with_file(&before, "received.1.tmp", text.as_bytes());
        for (i, state) in torn_writes(&new_wal).iter().enumerate() {
            let crash_point = format!("install, {i}: {} of {} bytes", state.len(), new_wal.len());
            let crashed_files = with_file(&received, "wal.3", state);
            assert_eq!(assert_recovers(&crashed_files, &old, base, &crash_point), [3], "{crash_point}");
            if i % 97 == 0 || *state == new_wal {
                let notes = assert_opens(&crashed_files, &old, base, &crash_point);
                let blames_snapshot = notes.iter().any(|note| note.ends_with("(its snapshot is missing)"));
                assert_eq!(blames_snapshot, *state == new_wal, "{crash_point}: {notes:?}");
            }
        }
    }
}

/// The existing log already contains the snapshot's last entry, so recovery succeeds with or without the snapshot.
#[test]
fn crash_while_installing_a_redundant_snapshot_loses_nothing() {
    let dir = TempDir::new();
    let (mut wal, history) = sample_log(&dir);
    let before = files(&dir.0);
    let incoming = receive(&mut SnapshotReceiver::new(&dir.0), history.snapshot(6));
    wal.install(&history.opening_records(6), incoming).unwrap();
    let new_wal = read_trimmed(&wal.active.path);
    for state in torn_writes(&new_wal) {
        let is_complete = state == new_wal;
        let state = with_file(&before, "wal.2", &state);
        assert_eq!(assert_recovers(&state, &history, 0, "install").is_empty(), is_complete);
    }
}

#[test]
fn corruption_that_no_crash_can_cause_is_rejected() {
    let mut history = History::default();
    let batch = vec![vote(1, 1), entry(1, 1, "one"), entry(2, 1, "two")];
    history.apply(&batch);
    let wal1 = encode_log(&OWNER, std::slice::from_ref(&batch)).0;
    let opening = history.opening_records(2);
    let wal2 = encode_log(&OWNER, std::slice::from_ref(&opening)).0;
    let (meta, _) = history.snapshot(2);
    let assert_rejected =
        |snapshots: &[(u64, SnapshotMeta)], logs: &[(u64, &[u8])], file_number: u64, expected: &str| {
            let Corruption { file, problem, .. } = recover(snapshots, logs).map(|_| expected).unwrap_err();
            assert!(
                file == file_number && problem.contains(expected),
                "wal.{file}: {problem}, not wal.{file_number}: {expected}"
            );
        };
    // Valid directories.
    recover(&[], &[(1, &wal1)]).unwrap();
    recover(&[], &[(1, &wal1), (2, &wal2)]).unwrap();
    recover(&[(2, meta)], &[(2, &wal2)]).unwrap();
    assert_eq!(recover(&[(2, meta)], &[(2, &wal2), (1, b"rubbish")]).unwrap().files_to_remove, [1]);
    assert_eq!(recover(&[], &[]).unwrap().active_file_number, 1);

    // Missing files.
    assert_rejected(&[], &[(2, &wal2)], 1, "the file is missing, and so is snapshot.2, but wal.2 exists");
    assert_rejected(&[(2, meta)], &[(1, &wal1)], 2, "the file is missing, but snapshot.2 exists");
    assert_rejected(&[(2, meta)], &[], 2, "the file is missing, but snapshot.2 exists");
    assert_rejected(&[], &[(1, &wal1), (3, &wal2)], 2, "the file is missing, but wal.3 exists");
    // A torn write in a file that is not the last, or whose snapshot exists.
    assert_rejected(&[], &[(1, &wal1[..wal1.len() - 1]), (2, &wal2)], 1, "because wal.2 exists");
    assert_rejected(&[], &[(1, b""), (2, &wal2)], 1, "the first records are missing");
    let torn_wal = &wal2[..wal2.len() - 1];
    assert_rejected(&[], &[(1, &wal1), (2, torn_wal), (3, &wal2)], 2, "because wal.3 exists");
    assert_rejected(&[(2, meta)], &[(2, torn_wal)], 2, "because snapshot.2 exists");
    assert_rejected(&[(2, meta)], &[(2, b"")], 2, "the first records are missing");
    // A file of another node or of another disk.
    let other = encode_log(&Owner { disk: DiskId(1), ..OWNER }, std::slice::from_ref(&opening)).0;
    assert_rejected(&[], &[(1, &wal1), (2, &other)], 2, "the file belongs to node_1 of 3 with disk 0000000000000001");
    // Base records that are misplaced, or contradict the preceding log.
    let edited_log = |change: &dyn Fn(&mut Vec<Record>)| {
        let mut opening = opening.clone();
        change(&mut opening);
        encode_log(&OWNER, &[opening]).0
    };
    let id = meta.last;
    let bad_checksum = edited_log(&|records| records[0] = Record::Base { id, checksum: meta.checksum ^ 1 });
    assert_rejected(&[], &[(1, &wal1), (2, &bad_checksum)], 2, "has checksum");
    assert_rejected(&[(2, meta)], &[(2, &bad_checksum)], 2, "the snapshot has checksum");
    let earlier = SnapshotMeta { last: history.0.entry(1).unwrap().id, ..meta };
    assert_rejected(&[(2, earlier)], &[(2, &wal2)], 2, "but the snapshot ends at 1@1");
    assert_rejected(
        &[],
        &[(1, &wal1), (2, &edited_log(&|records| drop(records.remove(0))))],
        2,
        "must start with a base record",
    );
    let two_bases = edited_log(&|records| records.push(records[0].clone()));
    assert_rejected(&[], &[(1, &wal1), (2, &two_bases)], 2, "only allowed at the start of a file");
    assert_rejected(&[], &[(1, &wal2)], 1, "only allowed at the start of a file");
    // An interrupted install leaves a log file without its snapshot. It is discarded, unless more was written after it.
    let unknown_base = Record::Base { id: crate::types::EntryId::new(9, 1), checksum: 1 };
    let missing_base = encode_log(&OWNER, &[vec![unknown_base.clone(), vote(1, 1)]]).0;
    assert_eq!(recover(&[], &[(1, &wal1), (2, &missing_base)]).unwrap().files_to_remove, [2]);
    let continued = encode_log(&OWNER, &[vec![unknown_base, vote(1, 1)], vec![entry(10, 1, "ten")]]).0;
    assert_rejected(&[], &[(1, &wal1), (2, &continued)], 2, "the snapshot of its base record is missing");
    assert_rejected(&[], &[(1, &wal1), (2, &missing_base), (3, &wal2)], 2, "because wal.3 exists");
}

#[test]
fn flipped_bit_in_a_later_file_is_detected() {
    let mut history = History::default();
    let batch = vec![vote(1, 1), entry(1, 1, "one"), entry(2, 1, "two")];
    history.apply(&batch);
    let wal1 = encode_log(&OWNER, &[batch]).0;
    let opening = encode_log(&OWNER, &[history.opening_records(1)]).0;
    let before = history.0.clone();
    history.apply(&[entry(3, 1, "three")]);
    let wal2 = encode_log(&OWNER, &[History(before.clone()).opening_records(1), vec![entry(3, 1, "three")]]).0;
    let (meta, _) = history.snapshot(1);
    let compacted = |mut log: Persistent| {
        log.compact(meta.last, meta.checksum);
        log
    };
    for i in 0..wal2.len() {
        let mut damaged = wal2.clone();
        damaged[i] ^= 1 << (i % 8);
        // In the last batch, corruption is indistinguishable from a torn write.
        match recover(&[], &[(1, &wal1), (2, &damaged)]) {
            Ok(recovered) => assert!(i >= opening.len() && recovered.log.persistent == before, "byte {i}"),
            Err(corruption) => assert!(i < opening.len() && corruption.file == 2, "byte {i}: {corruption}"),
        }
        match recover(&[(2, meta)], &[(2, &damaged)]) {
            Ok(recovered) => {
                assert!(i >= opening.len() && recovered.log.persistent == compacted(before.clone()), "byte {i}")
            }
            Err(corruption) => assert!(i < opening.len() && corruption.file == 2, "byte {i}: {corruption}"),
        }
    }
    // If nothing follows a corrupt opening batch, it counts as a torn write. If the file's snapshot exists, however,
    // the batch must have been synced, so recovery fails.
    for i in 0..opening.len() {
        let mut damaged = opening.clone();
        damaged[i] ^= 1 << (i % 8);
        let recovered = recover(&[], &[(1, &wal1), (2, &damaged)]).unwrap();
        assert_eq!((recovered.files_to_remove, recovered.log.persistent), (vec![2], before.clone()), "byte {i}");
        assert_eq!(recover(&[(2, meta)], &[(2, &damaged)]).unwrap_err().file, 2, "byte {i}");
    }
}

#[test]
fn corrupt_snapshot_is_rejected_and_not_modified() {
    let dir = TempDir::new();
    let (wal, _, _) = rotated_log(&dir, true);
    drop(wal);
    let path = dir.0.join("snapshot.2");
    let original = read_trimmed(&path);
    for offset in 0..=original.len() {
        let mut damaged = original.clone();
        match damaged.get_mut(offset) {
            Some(byte) => *byte ^= 1 << (offset % 7),
            None => drop(damaged.pop()),
        }
        fs::write(&path, &damaged).unwrap();
        let error = dir.open().unwrap_err().to_string();
        assert!(error.contains("snapshot.2: ") && error.contains("line "), "byte {offset}: {error}");
        assert!(error.contains("follow \"A lost disk\""), "byte {offset}: {error}");
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }
    fs::write(&path, &original).unwrap();
    fs::write(dir.0.join("snapshot.1.tmp"), "x").unwrap();
    fs::write(dir.0.join("mine.tmp"), "x").unwrap();
    dir.open().unwrap();
    let names: Vec<String> = files(&dir.0).into_keys().collect();
    assert_eq!(names, ["committed", "mine.tmp", "snapshot.2", "wal.2"]);
}
