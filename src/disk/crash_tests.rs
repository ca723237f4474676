//! Tests of recovery from a crash at every point of rotating, publishing and installing, and of corruption that no
//! crash can cause.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::files_tests::{History, begin, pieces, receive, until_names};
use super::log_text::Corruption;
use super::tests::{ME, OWNER, SIZE, TempDir, entry, log_of, recover, vote, written};
use super::{Owner, Receiver, Wal, open};
use crate::types::{DiskId, Persistent, Record, SnapshotMeta};

/// The contents of a data directory by file name, except for `lock` and `format`.
type Files = BTreeMap<String, Vec<u8>>;

fn files(dir: &Path) -> Files {
    let mut files = Files::new();
    for entry in fs::read_dir(dir).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if !["lock", "format"].contains(&&*name) {
            let path = dir.join(&name);
            let bytes = if name.starts_with("wal.") { written(&path) } else { fs::read(&path).unwrap() };
            files.insert(name, bytes);
        }
    }
    files
}

fn with(files: &Files, name: &str, bytes: &[u8]) -> Files {
    let mut files = files.clone();
    files.insert(name.to_owned(), bytes.to_vec());
    files
}

/// Returns every state that a crash can leave while the `garbage` files are being deleted in any order.
fn being_deleted(files: &Files, garbage: &[&str]) -> Vec<Files> {
    let subsets = 0..1_u32 << garbage.len();
    let left = |subset: u32| {
        let mut files = files.clone();
        for (at, name) in garbage.iter().enumerate().filter(|(at, _)| subset & (1 << at) != 0) {
            assert!(files.remove(*name).is_some(), "{at}: {name}");
        }
        files
    };
    subsets.map(left).collect()
}

/// Returns possible contents of a new file after a crash during one write: every prefix of `bytes`, and copies with
/// holes of unwritten data.
fn torn(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut left: Vec<Vec<u8>> = (0..=bytes.len()).map(|len| bytes[..len].to_vec()).collect();
    for from in (0..bytes.len()).step_by(7) {
        for to in [from + 1, from + 20, bytes.len()] {
            let mut hole = bytes.to_vec();
            hole[from..to.min(bytes.len())].fill(0);
            left.push(hole);
        }
    }
    left
}

/// Opens a directory with these files, and asserts that it matches `history` and supports appending, rotating and
/// reopening. Returns the log lines of the first startup.
fn boots(files: &Files, history: &History, base: u64, point: &str) -> Vec<String> {
    let dir = TempDir::new();
    for (name, bytes) in files {
        fs::write(dir.0.join(name), bytes).unwrap();
    }
    let opened = open(&dir.0, ME, SIZE).unwrap_or_else(|error| panic!("{point}: {error}"));
    history.expect(&opened, base);
    assert!(!opened.new_disk, "{point}");
    let (mut wal, mut history, notes) = (opened.wal, history.clone(), opened.notes);
    let next = history.0.last().index + 1;
    history.append(&mut wal, &[vote(9, 1), entry(next, 9, "after the crash")]);
    let bytes = wal.log_bytes();
    drop(wal);
    let left = self::files(&dir.0);
    for name in left.keys() {
        assert!(!name.ends_with(".tmp"), "{point}: {name} is left");
    }
    for name in files.keys().filter(|name| !left.contains_key(*name)) {
        assert!(notes.iter().any(|note| note.contains(name)), "{point}: {name} is removed without a line: {notes:?}");
    }
    let again = open(&dir.0, ME, SIZE).unwrap_or_else(|error| panic!("{point}, again: {error}"));
    history.expect(&again, base);
    assert_eq!((again.notes, again.wal.log_bytes()), (vec![], bytes), "{point}");
    // Rotate, publish and reopen once more.
    let mut wal = again.wal;
    let made = history.seal(&mut wal, next).unwrap().make().unwrap();
    wal.publish(made).unwrap().unwrap();
    drop(wal);
    history.expect(&open(&dir.0, ME, SIZE).unwrap(), next);
    notes
}

/// Asserts that in-memory recovery from these files matches `history`. This is fast enough to run for every byte.
/// Returns the numbers of the discarded log files.
fn recovers(files: &Files, history: &History, base: u64, point: &str) -> Vec<u64> {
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
    let found = recover(&snapshots, &logs).unwrap_or_else(|corruption| panic!("{point}: {corruption}"));
    history.expect_parts(&found.log.persistent, &history.store(base), base);
    // Trailing NULs must not change the result, because files are extended in advance.
    let ahead: Vec<_> = logs.iter().map(|(number, bytes)| (*number, [bytes, &[0; 50][..]].concat())).collect();
    let ahead: Vec<_> = ahead.iter().map(|(number, bytes)| (*number, &bytes[..])).collect();
    assert_eq!(recover(&snapshots, &ahead).as_ref(), Ok(&found), "{point}");
    found.discard
}

/// Writes a log, rotates it at entry 3, optionally publishes the snapshot, and appends two entries. Also returns the
/// last index of the published snapshot, or 0.
fn sealed_twice(dir: &TempDir, published: bool) -> (Wal, History, u64) {
    let (mut wal, mut history) = begin(dir);
    let made = history.seal(&mut wal, 3).unwrap().make().unwrap();
    if published {
        wal.publish(made).unwrap().unwrap();
        until_names(&dir.0, &["snapshot.2", "wal.2"]);
    } else {
        drop(made);
    }
    history.append(&mut wal, &[entry(8, 3, "eight"), entry(9, 3, "nine")]);
    (wal, history, if published { 3 } else { 0 })
}

#[test]
fn a_crash_at_any_point_of_sealing_and_publishing_leaves_a_node_that_starts() {
    for published in [false, true] {
        let dir = TempDir::new();
        let (mut wal, history, base) = sealed_twice(&dir, published);
        let before = files(&dir.0);
        let made = history.seal(&mut wal, 8).unwrap().make().unwrap();
        let after = files(&dir.0);
        let (opening, snapshot) = (&after["wal.3"], &after["snapshot.3.tmp"]);

        // A crash while the new file is written.
        for (at, left) in torn(opening).iter().enumerate() {
            let point = format!("seal, {at}: {} of {} bytes", left.len(), opening.len());
            let left_files = with(&before, "wal.3", left);
            let discard = recovers(&left_files, &history, base, &point);
            assert_eq!(discard == [3], left != opening, "{point}");
            if at % 97 == 0 || left == opening {
                let notes = boots(&left_files, &history, base, &point);
                let shown = notes.iter().any(|note| note.contains("wal.3: removed an incomplete file"));
                assert_eq!((shown, notes.len()), (left != opening, discard.len()), "{point}: {notes:?}");
            }
        }
        // A crash while the snapshot is written.
        let sealed = with(&before, "wal.3", opening);
        for len in [0, 1, snapshot.len() / 2, snapshot.len()] {
            boots(&with(&sealed, "snapshot.3.tmp", &snapshot[..len]), &history, base, "make");
        }
        // A crash after the rename, while the old files are deleted.
        wal.publish(made).unwrap().unwrap();
        let garbage: &[&str] = if published { &["wal.2", "snapshot.2"] } else { &["wal.1", "wal.2"] };
        for left in being_deleted(&with(&sealed, "snapshot.3", snapshot), garbage) {
            let point = format!("publish: {:?}", left.keys());
            recovers(&left, &history, 8, &point);
            boots(&left, &history, 8, &point);
        }
    }
}

#[test]
fn a_snapshot_that_a_crash_prevented_is_still_due() {
    let dir = TempDir::new();
    let (wal, history, _) = sealed_twice(&dir, true);
    let grown = wal.grown_bytes();
    drop(wal);
    let mut wal = dir.open().unwrap().wal;
    assert_eq!(wal.grown_bytes(), grown, "all sealed files have their snapshot");
    drop(history.seal(&mut wal, 8).unwrap());
    assert_eq!(wal.grown_bytes(), 0);
    drop(wal);
    assert!(dir.open().unwrap().wal.grown_bytes() > grown);
}

/// A node that is killed between `rotate` and `publish` may not know after its restart that the base of its last file
/// is committed. If it then rotates the log, for example to replace a corrupt snapshot, the new file has an earlier
/// base.
#[test]
fn a_log_may_be_sealed_at_an_earlier_entry_than_before_a_restart() {
    for (rotten, through) in [(false, 5), (true, 3)] {
        let dir = TempDir::new();
        let (mut wal, history, _) = sealed_twice(&dir, true);
        drop(history.seal(&mut wal, 8).unwrap());
        drop(wal);
        let opened = dir.open().unwrap();
        history.expect(&opened, 3);
        let (mut wal, before) = (opened.wal, files(&dir.0));
        if rotten {
            fs::write(dir.0.join("snapshot.2"), "rotten").unwrap();
        }
        let made = history.seal(&mut wal, through).unwrap().make().unwrap();
        assert_eq!(made.meta(), history.snapshot(through).0);

        let after = files(&dir.0);
        for left in torn(&after["wal.4"]) {
            recovers(&with(&before, "wal.4", &left), &history, 3, "seal");
        }
        boots(&with(&after, "snapshot.2", &before["snapshot.2"]), &history, 3, "made");
        wal.publish(made).unwrap().unwrap();
        let published = with(&with(&before, "wal.4", &after["wal.4"]), "snapshot.4", &after["snapshot.4.tmp"]);
        for left in being_deleted(&with(&published, "snapshot.2", b"rotten"), &["snapshot.2", "wal.2", "wal.3"]) {
            boots(&left, &history, through, "published");
        }
    }
}

#[test]
fn a_crash_at_any_point_of_installing_leaves_a_node_that_starts() {
    for published in [false, true] {
        let dir = TempDir::new();
        let (mut wal, old, base) = sealed_twice(&dir, published);
        let before = files(&dir.0);
        // The leader's log is longer, and differs from index 9 on.
        let mut new = old.clone();
        new.note(&[vote(5, 2), Record::Truncate { from: 9 }, entry(9, 5, "IX"), entry(10, 5, "X")]);
        let (meta, text) = new.snapshot(10);
        let stored = receive(&mut Receiver::new(&dir.0), (meta, text.clone()));
        assert_eq!(stored.store().identity(), new.store(10).identity());
        let (file, store) = wal.install(&new.opening(10), stored).unwrap();
        assert_eq!((file.meta(), store), (meta, new.store(10)));
        let opening = written(&wal.active.path);
        assert_eq!(wal.log_bytes(), opening.len() as u64);

        // A crash while the snapshot is received.
        for piece in pieces(meta, &text, 100) {
            boots(&with(&before, "received.1.tmp", &text.as_bytes()[..piece.offset as usize]), &old, base, "receive");
        }
        // A crash while the new file is written, or before the snapshot is renamed.
        let received = with(&before, "received.1.tmp", text.as_bytes());
        for (at, left) in torn(&opening).iter().enumerate() {
            let point = format!("install, {at}: {} of {} bytes", left.len(), opening.len());
            let left_files = with(&received, "wal.3", left);
            assert_eq!(recovers(&left_files, &old, base, &point), [3], "{point}");
            if at % 97 == 0 || *left == opening {
                boots(&left_files, &old, base, &point);
            }
        }
        // A crash after the rename, while the old files are deleted.
        let installed = with(&with(&before, "wal.3", &opening), "snapshot.3", text.as_bytes());
        let garbage: &[&str] = if published { &["wal.2", "snapshot.2"] } else { &["wal.1", "wal.2"] };
        for left in being_deleted(&installed, garbage) {
            let point = format!("installed: {:?}", left.keys());
            recovers(&left, &new, 10, &point);
            boots(&left, &new, 10, &point);
        }
    }
}

/// The existing log already contains the new file's base, so recovery succeeds with or without the snapshot.
#[test]
fn a_crash_while_a_snapshot_is_installed_of_what_the_log_holds_already_loses_nothing() {
    let dir = TempDir::new();
    let (mut wal, history) = begin(&dir);
    let before = files(&dir.0);
    let (meta, text) = history.snapshot(6);
    let stored = receive(&mut Receiver::new(&dir.0), (meta, text.clone()));
    wal.install(&history.opening(6), stored).unwrap();
    let opening = written(&wal.active.path);
    for left in torn(&opening) {
        let kept = left == opening;
        let left = with(&before, "wal.2", &left);
        assert_eq!(recovers(&left, &history, 0, "install").is_empty(), kept);
    }
    boots(&with(&with(&before, "wal.2", &opening), "received.1.tmp", text.as_bytes()), &history, 0, "install");
    boots(&with(&with(&before, "wal.2", &opening), "snapshot.2", text.as_bytes()), &history, 6, "installed");
}

#[test]
fn what_no_crash_leaves_is_refused() {
    let mut history = History::default();
    let batch = vec![vote(1, 1), entry(1, 1, "one"), entry(2, 1, "two")];
    history.note(&batch);
    let first = log_of(&OWNER, std::slice::from_ref(&batch)).0;
    let opening = history.opening(2);
    let second = log_of(&OWNER, std::slice::from_ref(&opening)).0;
    let (meta, _) = history.snapshot(2);
    let refused = |snapshots: &[(u64, SnapshotMeta)], logs: &[(u64, &[u8])], at: u64, why: &str| {
        let Corruption { file, what, .. } = recover(snapshots, logs).map(|_| why).unwrap_err();
        assert!(file == at && what.contains(why), "wal.{file}: {what}, not wal.{at}: {why}");
    };
    // Valid directories.
    recover(&[], &[(1, &first)]).unwrap();
    recover(&[], &[(1, &first), (2, &second)]).unwrap();
    recover(&[(2, meta)], &[(2, &second)]).unwrap();
    assert_eq!(recover(&[(2, meta)], &[(2, &second), (1, b"rubbish")]).unwrap().discard, [1]);
    assert_eq!(recover(&[], &[]).unwrap().active, 1);

    // Missing files.
    refused(&[], &[(2, &second)], 1, "the file is missing, and so is snapshot.2, but wal.2 exists");
    refused(&[(2, meta)], &[(1, &first)], 2, "the file is missing, but snapshot.2 exists");
    refused(&[(2, meta)], &[], 2, "the file is missing, but snapshot.2 exists");
    refused(&[], &[(1, &first), (3, &second)], 2, "the file is missing, but wal.3 exists");
    // A torn write in a file that is not the last, or whose snapshot exists.
    refused(&[], &[(1, &first[..first.len() - 1]), (2, &second)], 1, "because wal.2 exists");
    refused(&[], &[(1, b""), (2, &second)], 1, "the first records are missing");
    let torn = &second[..second.len() - 1];
    refused(&[], &[(1, &first), (2, torn), (3, &second)], 2, "because wal.3 exists");
    refused(&[(2, meta)], &[(2, torn)], 2, "because snapshot.2 exists");
    refused(&[(2, meta)], &[(2, b"")], 2, "the first records are missing");
    // A file of another node or of another disk.
    let other = log_of(&Owner { disk: DiskId(1), ..OWNER }, std::slice::from_ref(&opening)).0;
    refused(&[], &[(1, &first), (2, &other)], 2, "the file belongs to node_1 of 3 with disk 0000000000000001");
    // Base records that are misplaced, or contradict the preceding log.
    let wrong = |change: &dyn Fn(&mut Vec<Record>)| {
        let mut opening = opening.clone();
        change(&mut opening);
        log_of(&OWNER, &[opening]).0
    };
    let id = meta.last;
    let summed = wrong(&|records| records[0] = Record::Base { id, sum: meta.sum ^ 1 });
    refused(&[], &[(1, &first), (2, &summed)], 2, "has checksum");
    refused(&[(2, meta)], &[(2, &summed)], 2, "the snapshot has checksum");
    let earlier = SnapshotMeta { last: history.0.entry(1).unwrap().id, ..meta };
    refused(&[(2, earlier)], &[(2, &second)], 2, "but the snapshot ends at 1@1");
    refused(&[], &[(1, &first), (2, &wrong(&|records| drop(records.remove(0))))], 2, "must start with a base record");
    let twice = wrong(&|records| records.push(records[0].clone()));
    refused(&[], &[(1, &first), (2, &twice)], 2, "only allowed at the start of a file");
    refused(&[], &[(1, &second)], 1, "only allowed at the start of a file");
    // An interrupted install is discarded, unless more was written after it.
    let far = Record::Base { id: crate::types::EntryId::new(9, 1), sum: 1 };
    let unfounded = log_of(&OWNER, &[vec![far.clone(), vote(1, 1)]]).0;
    assert_eq!(recover(&[], &[(1, &first), (2, &unfounded)]).unwrap().discard, [2]);
    let more = log_of(&OWNER, &[vec![far, vote(1, 1)], vec![entry(10, 1, "ten")]]).0;
    refused(&[], &[(1, &first), (2, &more)], 2, "the snapshot of its base record is missing");
    refused(&[], &[(1, &first), (2, &unfounded), (3, &second)], 2, "because wal.3 exists");
}

#[test]
fn a_flipped_bit_in_a_later_file_is_refused_or_undone_but_never_believed() {
    let mut history = History::default();
    let batch = vec![vote(1, 1), entry(1, 1, "one"), entry(2, 1, "two")];
    history.note(&batch);
    let first = log_of(&OWNER, &[batch]).0;
    let opening = log_of(&OWNER, &[history.opening(1)]).0;
    let before = history.0.clone();
    history.note(&[entry(3, 1, "three")]);
    let second = log_of(&OWNER, &[History(before.clone()).opening(1), vec![entry(3, 1, "three")]]).0;
    let (meta, _) = history.snapshot(1);
    let compacted = |mut log: Persistent| {
        log.compact(meta.last, meta.sum);
        log
    };
    for at in 0..second.len() {
        let mut damaged = second.clone();
        damaged[at] ^= 1 << (at % 8);
        // In the last batch, corruption is indistinguishable from a torn write.
        match recover(&[], &[(1, &first), (2, &damaged)]) {
            Ok(found) => assert!(at >= opening.len() && found.log.persistent == before, "byte {at}"),
            Err(corruption) => assert!(at < opening.len() && corruption.file == 2, "byte {at}: {corruption}"),
        }
        match recover(&[(2, meta)], &[(2, &damaged)]) {
            Ok(found) => assert!(at >= opening.len() && found.log.persistent == compacted(before.clone()), "byte {at}"),
            Err(corruption) => assert!(at < opening.len() && corruption.file == 2, "byte {at}: {corruption}"),
        }
    }
    // A corrupt opening batch at the end of the file counts as a torn write, unless its snapshot exists.
    for at in 0..opening.len() {
        let mut damaged = opening.clone();
        damaged[at] ^= 1 << (at % 8);
        let found = recover(&[], &[(1, &first), (2, &damaged)]).unwrap();
        assert_eq!((found.discard, found.log.persistent), (vec![2], before.clone()), "byte {at}");
        assert_eq!(recover(&[(2, meta)], &[(2, &damaged)]).unwrap_err().file, 2, "byte {at}");
    }
}

#[test]
fn a_damaged_snapshot_is_refused_and_everything_left_as_it_is() {
    let dir = TempDir::new();
    let (wal, _, _) = sealed_twice(&dir, true);
    drop(wal);
    let path = dir.0.join("snapshot.2");
    let good = written(&path);
    for at in 0..=good.len() {
        let mut damaged = good.clone();
        match damaged.get_mut(at) {
            Some(byte) => *byte ^= 1 << (at % 7),
            None => drop(damaged.pop()),
        }
        fs::write(&path, &damaged).unwrap();
        let error = dir.open().unwrap_err().to_string();
        assert!(error.contains("snapshot.2: ") && error.contains("line "), "byte {at}: {error}");
        assert!(error.contains("move the directory away"), "byte {at}: {error}");
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }
    fs::write(&path, &good).unwrap();
    fs::write(dir.0.join("snapshot.1.tmp"), "x").unwrap();
    fs::write(dir.0.join("mine.tmp"), "x").unwrap();
    dir.open().unwrap();
    let names: Vec<String> = files(&dir.0).into_keys().collect();
    assert_eq!(names, ["committed", "mine.tmp", "snapshot.2", "wal.2"]);
}
