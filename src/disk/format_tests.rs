//! Tests of the upgrade from format 1, including every state that an interrupted upgrade can leave.
//!
//! `Opened::notes` holds the messages that startup prints for the operator.

use std::fs;
use std::path::{MAIN_SEPARATOR_STR, Path, PathBuf};

use super::super::tests::TempDir;
use super::super::{Opened, open};
use super::*;
use crate::test_util::visible_entries;

/// The name and the bytes of each file in a directory, sorted by name.
type Contents = Vec<(String, Vec<u8>)>;

fn fixture_path(fixture: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8").join(fixture)
}

/// Leaves out the lock file, which Windows refuses to read while it is locked.
fn contents(dir: &Path) -> Contents {
    let files = visible_entries(dir).filter(|file| file.file_name() != "lock");
    let mut files: Contents =
        files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect();
    files.sort();
    files
}

fn dir_with(files: &Contents) -> TempDir {
    let dir = TempDir::new();
    files.iter().for_each(|(name, bytes)| fs::write(dir.0.join(name), bytes).unwrap());
    dir
}

fn open_node(dir: &TempDir, node: u64) -> Opened {
    open(&dir.0, NodeId(node), 3).unwrap_or_else(|error| panic!("node {node}: {error}"))
}

/// Data directories written by the format 1 release (Git commit 98df1f8). The special cases are:
///
/// - `tried`: already in format 2. A format 2 release upgraded the files, and then refused to start.
/// - `sealed`: the log was rotated, but no snapshot covers the end of `wal.1` yet.
/// - `marked`: format 1 data beside a `format` file that says 2. A format 2 release created the directory, and then the
///   format 1 release wrote to it.
/// - `other-snapshots`: each node's snapshot ends at a different entry.
const FIXTURES: [&str; 9] =
    ["plain", "snapshots", "lost-disk", "letters", "letters-snapshots", "tried", "sealed", "marked", "other-snapshots"];

#[test]
fn interrupted_upgrade_loses_nothing() {
    for (fixture, node) in FIXTURES.iter().flat_map(|fixture| [(fixture, 1), (fixture, 2)]) {
        let old = contents(&fixture_path(fixture).join(format!("node_{node}")));
        let dir = dir_with(&old);
        let opened = open_node(&dir, node);
        let is_old = *fixture != "tried";
        let is_reported = opened.notes.iter().any(|note| note.contains("an earlier version"));
        assert_eq!(is_reported, is_old, "{fixture}: {:?}", opened.notes);
        let disks = &opened.persistent.identity.disks;
        assert!(disks.len() >= 2 && !opened.new_disk, "{disks:?}");
        assert_eq!(disks.values().any(|disk| disk.readmitted_by > EntryId::ZERO), *fixture == "lost-disk");

        let new = contents(&dir.0);
        let changed_files: Vec<usize> = (0..old.len()).filter(|i| !new.contains(&old[*i])).collect();
        let expected_count = old.iter().filter(|(name, _)| is_old && name != FILE_NAME).count();
        assert_eq!(changed_files.len(), expected_count, "{fixture}: each file has changed");
        // Each bit of `subset` selects a file that was already converted when the upgrade was interrupted.
        for subset in 0..1_u32 << changed_files.len() {
            let mut files = old.clone();
            for i in changed_files.iter().filter(|i| subset & (1 << **i) != 0) {
                files[*i] = new.iter().find(|(name, _)| *name == old[*i].0).unwrap().clone();
            }
            files.push(("wal.1.tmp".to_owned(), b"5940e689 1.1/1 node 1".to_vec()));
            let interrupted = dir_with(&files);
            let reopened = open_node(&interrupted, node);
            assert_eq!(
                (&reopened.persistent, &reopened.store),
                (&opened.persistent, &opened.store),
                "{fixture}, state {subset}"
            );
            assert_eq!(contents(&interrupted.0), new, "{fixture}, state {subset}");
            drop(reopened);
            assert_eq!(open_node(&interrupted, node).notes, Vec::<String>::new(), "no second upgrade");
        }
    }
}

/// Asserts that opening fails and changes nothing, so that the old version can still use the directory.
fn assert_rejected_unchanged(files: &Contents, node: u64, expected: &str) {
    let dir = dir_with(files);
    let error = open(&dir.0, NodeId(node), 3).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
    assert_eq!(contents(&dir.0), *files);
}

#[test]
fn rejected_old_directory_is_unchanged() {
    assert_rejected_unchanged(&contents(&fixture_path("lost-disk").join("node_1")), 2, "belongs to node_1 of 3");
    let old = contents(&fixture_path("snapshots").join("node_1"));
    for offset in [20, 200, old[0].1.len() - 3] {
        let mut files = old.clone();
        files[0].1[offset] ^= 1;
        assert_rejected_unchanged(&files, 1, "snapshot.4: invalid snapshot");
    }
    // The format 1 snapshot is valid, but the header of the log file is corrupt.
    let mut files = old;
    files[1].1[3] ^= 1;
    assert_rejected_unchanged(&files, 1, "wal.4: line 1, byte 0: ");
}

#[test]
fn format_is_recorded_and_a_newer_one_is_rejected() {
    let dir = TempDir::new();
    drop(open_node(&dir, 1));
    let format_file = dir.0.join(FILE_NAME);
    assert_eq!(fs::read_to_string(&format_file).unwrap(), "2\n");
    for (text, expected) in [
        ("3\n", "the directory has format 3, and this program knows the formats up to 2; help: a newer version"),
        ("x\n", "/format: expected a format number, found \"x\"; help: if no newer version"),
        ("2\r\n", ""),
    ] {
        fs::write(&format_file, text).unwrap();
        let error = open(&dir.0, NodeId(1), 3).err().map(|error| error.to_string()).unwrap_or_default();
        let expected = expected.replace('/', MAIN_SEPARATOR_STR);
        assert!(error.contains(&expected) && error.lines().count() == usize::from(!expected.is_empty()), "{error}");
    }
}

#[test]
fn damaged_format_file_gets_advice_that_works() {
    let dir = TempDir::new();
    let (disk, path) = (open_node(&dir, 1).disk, dir.0.join(FILE_NAME));
    for bit in 0..16 {
        fs::write(&path, (u16::from_le_bytes(*b"2\n") ^ 1 << bit).to_le_bytes()).unwrap();
        if let Err(error) = open(&dir.0, NodeId(1), 3) {
            assert!(error.help.contains("remove"), "bit {bit}: {error}");
            fs::remove_file(&path).unwrap();
        }
        assert_eq!(open_node(&dir, 1).disk, disk);
    }
}
