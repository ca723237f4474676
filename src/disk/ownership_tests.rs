//! Tests of a data directory that changes while it is open.

use std::assert_matches;
use std::fs;
use std::path::Path;

use super::directory::DataDir;
use super::files_tests::{chunks, names, receive, sample_log, wait_for_files};
use super::tests::{TempDir, entry};
use super::{CheckError, Wal};

#[track_caller]
fn assert_lost(wal: &mut Wal, how: &str) {
    let result = wal.check_files();
    assert_matches!(&result, Err(CheckError::Lost(error)) if error.problem.contains(how));
}

#[test]
fn own_writes_pass_the_check() {
    let dir = TempDir::new();
    let (mut wal, mut history) = sample_log(&dir);
    // A large batch grows the file, and a small one extends it in advance.
    for (index, bytes) in (8..).zip([1, 65_536, 65_536, 1, 1, 65_536]) {
        history.append(&mut wal, &[entry(index, 3, &"x".repeat(bytes))]);
        wal.check_files().unwrap();
        drop(wal);
        wal = dir.open().unwrap().wal;
        wal.check_files().unwrap();
        if index == 8 {
            history.rotate(&mut wal, index).unwrap();
            wal.check_files().unwrap();
        }
    }
}

#[test]
fn moved_or_replaced_file_fails_the_check() {
    for name in ["lock", "wal.1"] {
        let dir = TempDir::new();
        let (mut wal, path, moved) = (sample_log(&dir).0, dir.0.join(name), dir.0.join("moved"));
        fs::rename(&path, &moved).unwrap();
        assert_lost(&mut wal, "deleted or moved");
        fs::copy(&moved, &path).unwrap();
        assert_lost(&mut wal, "replaced");
    }
}

/// A replaced lock may be the first file of a backup that is being copied over the directory.
#[test]
fn restart_is_advised_only_for_a_deleted_lock() {
    let advises_restart =
        |wal: &mut Wal| wal.check_files().unwrap_err().into_disk_error().help.contains("start the node again");
    let dir = TempDir::new();
    let mut wal = sample_log(&dir).0;
    fs::remove_file(dir.0.join("lock")).unwrap();
    assert!(advises_restart(&mut wal));
    fs::write(dir.0.join("lock"), "").unwrap();
    assert!(!advises_restart(&mut wal));
    fs::remove_dir_all(&dir.0).unwrap();
    assert!(!advises_restart(&mut wal));
}

#[test]
fn older_copy_fails_the_check_even_after_another_append() {
    for is_checked_before_restore in [false, true] {
        let dir = TempDir::new();
        let (mut wal, path) = (sample_log(&dir).0, dir.0.join("wal.1"));
        wal.check_files().unwrap();
        let backup = fs::read(&path).unwrap();
        wal.append(&[entry(8, 3, "lost")]).unwrap();
        if is_checked_before_restore {
            wal.check_files().unwrap();
        }
        assert_eq!(fs::metadata(&path).unwrap().len(), backup.len() as u64);
        fs::write(&path, backup).unwrap();
        assert_lost(&mut wal, "overwritten");
        wal.append(&[entry(9, 3, "later")]).unwrap();
        assert_lost(&mut wal, "overwritten");
    }
}

#[test]
fn other_disk_or_length_fails_the_check() {
    let (dir, other) = (TempDir::new(), TempDir::new());
    let (mut wal, path) = (sample_log(&dir).0, dir.0.join("wal.1"));
    sample_log(&other);
    let longer = [fs::read(&path).unwrap(), vec![0]].concat();
    for bytes in [fs::read(other.0.join("wal.1")).unwrap(), longer] {
        fs::write(&path, bytes).unwrap();
        assert_lost(&mut wal, "overwritten");
    }
}

#[test]
fn log_file_of_an_older_or_newer_backup_fails_the_check() {
    let dir = TempDir::new();
    let (mut wal, history) = sample_log(&dir);
    let written = history.rotate(&mut wal, 5).unwrap().write_temp_file().unwrap();
    wal.publish(written).unwrap();
    wait_for_files(&dir.0, &["wal.2", "snapshot.2"]);
    for name in ["wal.1", "wal.3"] {
        wal.check_files().unwrap();
        fs::write(dir.0.join(name), "").unwrap();
        assert_lost(&mut wal, "added");
        fs::remove_file(dir.0.join(name)).unwrap();
    }
}

/// Replaces the directory by one with the same file names, and asserts that `step` leaves these unchanged.
#[track_caller]
fn assert_successor_untouched(dir: &Path, step: impl FnOnce()) {
    let before = names(dir);
    fs::remove_dir_all(dir).unwrap();
    let _successor = DataDir::lock(dir).unwrap();
    before.iter().for_each(|name| fs::write(dir.join(name), "").unwrap());
    step();
    assert_eq!(names(dir), before);
}

#[test]
fn no_snapshot_step_changes_a_replaced_directory() {
    for step in ["rotate", "write", "publish", "receive", "install", "drop"] {
        let dir = TempDir::new();
        let (mut wal, history) = sample_log(&dir);
        let written = history.rotate(&mut wal, 4).unwrap().write_temp_file().unwrap();
        let job = history.rotate(&mut wal, 5).unwrap();
        let (mut receiver, (meta, text)) = (wal.snapshot_receiver(), history.snapshot(7));
        let received = receive(&mut receiver, (meta, text.clone()));
        assert_successor_untouched(&dir.0, || {
            let error = match step {
                "rotate" => history.rotate(&mut wal, 6).unwrap_err(),
                "write" => job.write_temp_file().unwrap_err(),
                "publish" => wal.publish(written).unwrap_err(),
                "receive" => receiver.store_chunk(&chunks(meta, &text, 50)[0]).unwrap_err(),
                "install" => wal.install(&history.opening_records(7), received).unwrap_err(),
                _ => return drop((written, received)),
            };
            assert!(error.problem.contains("replaced"), "{step}: {error}");
        });
    }
}

#[test]
fn removal_of_old_files_leaves_a_replaced_directory_unchanged() {
    let dir = TempDir::new();
    let (data_dir, _lock) = DataDir::lock(&dir.0).unwrap();
    fs::write(dir.0.join("wal.1"), "").unwrap();
    assert_successor_untouched(&dir.0, || data_dir.remove_files_below(2));
}

#[test]
fn inconclusive_check_aborts_a_transfer_and_delays_a_write() {
    let dir = TempDir::new();
    let (mut wal, history) = sample_log(&dir);
    let job = history.rotate(&mut wal, 5).unwrap();
    let (mut receiver, (meta, text)) = (wal.snapshot_receiver(), history.snapshot(7));
    let (lock, moved) = (dir.0.join("lock"), dir.0.join("moved"));
    fs::rename(&lock, &moved).unwrap();
    std::os::unix::fs::symlink(&lock, &lock).unwrap();
    let result = receiver.store_chunk(&chunks(meta, &text, 50)[0]);
    assert_matches!(&result, Ok(super::ChunkOutcome::Discarded(reason)) if reason.contains("cannot check"));
    let writer = std::thread::spawn(|| job.write_temp_file());
    std::thread::sleep(std::time::Duration::from_millis(50));
    assert!(!dir.0.join("snapshot.2.tmp").exists());
    fs::rename(&moved, &lock).unwrap();
    writer.join().unwrap().unwrap();
    receive(&mut receiver, (meta, text));
}
