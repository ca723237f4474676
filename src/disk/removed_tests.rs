//! Tests that startup saves what it removes from the log. `tests/power_loss` checks the order of the syncs.

use std::fs::{self, File};

use super::MAX_TOTAL_BYTES;
use crate::disk::crash_tests::rotated_log;
use crate::disk::files_tests::{names, wait_for_files};
use crate::disk::tests::{TempDir, entry, read_trimmed, vote};

/// Appends a batch of two entries, and flips a bit in its first checksum. Returns the damaged batch.
fn append_corrupt_batch(dir: &TempDir, text: &str) -> Vec<u8> {
    let path = dir.0.join("wal.1");
    let mut wal = dir.open().unwrap().wal;
    wal.append(&[vote(1, 1)]).unwrap();
    let batch_start = read_trimmed(&path).len();
    wal.append(&[entry(1, 1, text), entry(2, 1, "zwei")]).unwrap();
    drop(wal);

    let mut contents = fs::read(&path).unwrap();
    contents[batch_start] ^= 1;
    fs::write(&path, contents).unwrap();
    read_trimmed(&path).split_off(batch_start)
}

fn saved_names(dir: &TempDir) -> Vec<String> {
    names(&dir.0).into_iter().filter(|name| name.starts_with("removed.")).collect()
}

/// Opens `dir`, which must remove the batch. Returns the message that follows the one about the removal.
#[track_caller]
fn open_and_remove_batch(dir: &TempDir) -> String {
    let opened = dir.open().unwrap();
    assert_eq!(opened.persistent.entries, []);

    let [removal, message] = &opened.notes[..] else { panic!("{:?}", opened.notes) };
    assert!(removal.contains("removed the last"), "{removal}");
    message.clone()
}

#[test]
fn each_corrupt_batch_gets_a_new_file() {
    let dir = TempDir::new();
    let mut batches = Vec::new();
    for (name, text) in [("removed.1", "größer"), ("removed.2", "猫")] {
        let batch = append_corrupt_batch(&dir, text);
        let path = dir.0.join(name);

        let expected = format!("{}: saved the {} bytes that were removed from wal.1", path.display(), batch.len());
        assert_eq!(open_and_remove_batch(&dir), expected);
        batches.push((path, batch));
    }

    assert_eq!(dir.open().unwrap().notes, [""; 0]);
    for (path, batch) in batches {
        assert_eq!(fs::read(path).unwrap(), batch);
    }
}

#[test]
fn saved_file_outlives_a_snapshot() {
    let dir = TempDir::new();
    let (mut wal, history, _) = rotated_log(&dir, false);
    fs::write(dir.0.join("removed.1"), "größer").unwrap();

    let snapshot = history.rotate(&mut wal, 5).unwrap().write_temp_file().unwrap();
    wal.publish(snapshot).unwrap().unwrap();
    wait_for_files(&dir.0, &["removed.1", "snapshot.3", "wal.3"]);
    drop(wal);
    dir.open().unwrap();

    assert_eq!(fs::read_to_string(dir.0.join("removed.1")).unwrap(), "größer");
}

#[test]
fn log_file_with_a_corrupt_opening_batch_is_saved_whole() {
    let dir = TempDir::new();
    let (mut wal, history, _) = rotated_log(&dir, false);
    drop(history.rotate(&mut wal, 5).unwrap());
    drop(wal);
    let path = dir.0.join("wal.3");
    let mut contents = read_trimmed(&path);
    contents[0] ^= 1;
    fs::write(&path, &contents).unwrap();

    dir.open().unwrap();

    assert!(!path.exists());
    assert_eq!(fs::read(dir.0.join("removed.1")).unwrap(), contents);
}

#[test]
fn batch_beyond_the_limit_is_removed_without_saving() {
    for excess in [0, 1] {
        let dir = TempDir::new();
        let len = append_corrupt_batch(&dir, "größer").len() as u64;
        let earlier_file = File::create(dir.0.join("removed.7")).unwrap();
        earlier_file.set_len(MAX_TOTAL_BYTES - len + excess).unwrap();

        let message = open_and_remove_batch(&dir);

        if excess == 0 {
            assert_eq!(saved_names(&dir), ["removed.1", "removed.7"], "{message}");
        } else {
            let reason = "because the files removed.* would exceed 16 MiB together";
            assert!(message.ends_with(&format!("wal.1: did not save the {len} removed bytes, {reason}")), "{message}");
            assert_eq!(saved_names(&dir), ["removed.7"]);
        }
    }
}

/// Runs `operation`, while each sync fails as long as the unfinished copy exists.
#[cfg(unix)] // inodes
fn with_failing_save<T>(dir: &TempDir, kind: std::io::ErrorKind, operation: impl FnOnce() -> T) -> T {
    let temp_path = dir.0.join("removed.1.tmp");
    let mock = move |_: &File| if temp_path.exists() { Err(kind.into()) } else { Ok(()) };
    crate::disk::sync::with_mock(mock, operation)
}

#[test]
#[cfg(unix)] // inodes
fn batch_is_removed_without_saving_on_a_full_disk() {
    let dir = TempDir::new();
    append_corrupt_batch(&dir, "größer");

    let message = with_failing_save(&dir, std::io::ErrorKind::StorageFull, || open_and_remove_batch(&dir));

    assert!(message.ends_with(" removed bytes, because the disk is full"), "{message}");
    assert_eq!(saved_names(&dir), [""; 0]);
}

#[test]
#[cfg(unix)] // inodes
fn any_other_error_leaves_the_batch_in_the_log() {
    let dir = TempDir::new();
    let batch = append_corrupt_batch(&dir, "größer");

    let error = with_failing_save(&dir, std::io::ErrorKind::Other, || dir.open()).unwrap_err();
    assert_eq!(error.path, dir.0.join("removed.1.tmp"), "{error}");
    assert!(read_trimmed(&dir.0.join("wal.1")).ends_with(&batch));

    dir.open().unwrap();
    assert_eq!(saved_names(&dir), ["removed.1"]);
    assert_eq!(fs::read(dir.0.join("removed.1")).unwrap(), batch);
}
