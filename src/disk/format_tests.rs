//! Tests of the upgrade from format 1, including every state that an interrupted upgrade can leave.

use std::fs;
use std::path::{Path, PathBuf};

use super::super::tests::TempDir;
use super::super::{Opened, open};
use super::*;

type Contents = Vec<(String, Vec<u8>)>;

fn released(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8").join(folder)
}

fn contents(dir: &Path) -> Contents {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap());
    let mut files: Contents =
        files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect();
    files.sort();
    files
}

fn made_of(files: &Contents) -> TempDir {
    let dir = TempDir::new();
    files.iter().for_each(|(name, bytes)| fs::write(dir.0.join(name), bytes).unwrap());
    dir
}

fn opened(dir: &TempDir, node: u64) -> Opened {
    open(&dir.0, NodeId(node), 3).unwrap_or_else(|error| panic!("node {node}: {error}"))
}

/// Data directories written by version 98df1f8. The special cases are:
///
/// - `tried`: version 4624594 upgraded the directory, and then rejected it.
/// - `sealed`: no snapshot covers the end of `wal.1` yet.
/// - `marked`: version 4624594 created the directory.
/// - `other-snapshots`: each node's snapshot ends at a different entry.
const FOLDERS: [&str; 9] =
    ["plain", "snapshots", "lost-disk", "letters", "letters-snapshots", "tried", "sealed", "marked", "other-snapshots"];

#[test]
fn a_kill_at_any_moment_of_the_upgrade_loses_nothing() {
    for (folder, node) in FOLDERS.iter().flat_map(|folder| [(folder, 1), (folder, 2)]) {
        let old = contents(&released(folder).join(format!("node_{node}")));
        let dir = made_of(&old);
        let first = opened(&dir, node);
        let is_old = *folder != "tried";
        let is_noted = first.notes.iter().any(|note| note.contains("an earlier version"));
        assert_eq!(is_noted, is_old, "{folder}: {:?}", first.notes);
        let disks = &first.persistent.identity.disks;
        assert!(disks.len() >= 2 && !first.new_disk, "{disks:?}");
        assert_eq!(disks.values().any(|disk| disk.since > EntryId::ZERO), *folder == "lost-disk");

        let new = contents(&dir.0);
        let upgraded: Vec<usize> = (0..old.len()).filter(|at| !new.contains(&old[*at])).collect();
        let due = old.iter().filter(|(name, _)| is_old && name != NAME).count();
        assert_eq!(upgraded.len(), due, "{folder}: each file has changed");
        for done in 0..1_u32 << upgraded.len() {
            let mut files = old.clone();
            for at in upgraded.iter().filter(|at| done & (1 << **at) != 0) {
                files[*at] = new.iter().find(|(name, _)| *name == old[*at].0).unwrap().clone();
            }
            files.push(("wal.1.tmp".to_owned(), b"5940e689 1.1/1 node 1".to_vec()));
            let left = made_of(&files);
            let again = opened(&left, node);
            assert_eq!((&again.persistent, &again.store), (&first.persistent, &first.store), "{folder}, state {done}");
            assert_eq!(contents(&left.0), new, "{folder}, state {done}");
            drop(again);
            assert_eq!(opened(&left, node).notes, Vec::<String>::new(), "it is of today's format now");
        }
    }
}

/// Asserts that opening fails and changes nothing, so that the old version can still use the directory.
fn is_refused_and_stays(files: &Contents, node: u64, expected: &str) {
    let dir = made_of(files);
    let error = open(&dir.0, NodeId(node), 3).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
    assert_eq!(contents(&dir.0).into_iter().filter(|(name, _)| name != "lock").collect::<Contents>(), *files);
}

#[test]
fn an_old_directory_that_is_refused_stays_as_it_is() {
    is_refused_and_stays(&contents(&released("lost-disk").join("node_1")), 2, "belongs to node_1 of 3");
    let old = contents(&released("snapshots").join("node_1"));
    for at in [20, 200, old[0].1.len() - 3] {
        let mut files = old.clone();
        files[0].1[at] ^= 1;
        is_refused_and_stays(&files, 1, "snapshot.4: invalid snapshot");
    }
    // The snapshot is a valid one of format 1, but the header of the log file is corrupt.
    let mut files = old;
    files[1].1[3] ^= 1;
    is_refused_and_stays(&files, 1, "wal.4: line 1, byte 0: ");
}

#[test]
fn a_directory_says_its_format_and_a_newer_one_is_refused() {
    let dir = TempDir::new();
    drop(opened(&dir, 1));
    let mark = dir.0.join(NAME);
    assert_eq!(fs::read_to_string(&mark).unwrap(), "2\n");
    for (text, expected) in [
        ("3\n", "the directory has format 3, and this program knows the formats up to 2; help: a newer version"),
        ("x\n", "/format: expected a format number, found \"x\"; help: if no newer version"),
        ("2\r\n", ""),
    ] {
        fs::write(&mark, text).unwrap();
        let error = open(&dir.0, NodeId(1), 3).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.lines().count() == usize::from(!expected.is_empty()), "{error}");
    }
}
