//! Tests which directories a reset finds, and interrupts it at each step. `tests/nodes/commands/reset.rs` has real nodes.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::{EmptiedDir, ResetError, reset};
#[cfg(unix)]
use crate::disk::crash_tests::rotated_log;
use crate::disk::files_tests::names;
#[cfg(unix)]
use crate::disk::files_tests::{History, sample_log};
use crate::disk::tests::TempDir;

type Files = BTreeMap<String, Vec<u8>>;

/// Returns the files directly in `dir`, except for `lock`.
fn files(dir: &Path) -> Files {
    let names = names(dir).into_iter().filter(|name| name != "lock" && dir.join(name).is_file());
    names.map(|name| (name.clone(), fs::read(dir.join(name)).unwrap())).collect()
}

fn create(root: &TempDir, paths: &[&str]) {
    for path in paths {
        let (dir, file) = path.rsplit_once('/').unwrap();
        fs::create_dir_all(root.0.join(dir)).unwrap();
        if !file.is_empty() {
            fs::write(root.0.join(path), path).unwrap();
        }
    }
}

fn reset_in(root: &TempDir, names: &[&str]) -> Result<Vec<EmptiedDir>, ResetError> {
    reset(&Vec::from_iter(names.iter().map(|name| root.0.join(name))))
}

#[test]
fn only_the_files_of_nodes_move() {
    let root = TempDir::new();
    create(&root, &["d é/a/wal.1", "d é/a/notes.txt", "d é/a/reset.4/wal.1", "d é/node_2/format", "d é/node_3/"]);
    create(&root, &["d é/other/format", "d é/other/deeper/wal.1"]);

    let path = |name: &str| root.0.join("d é").join(name);
    let emptied = |dir, was_empty, aside: Option<&str>| EmptiedDir {
        dir: path(dir),
        was_empty,
        aside: aside.map(|aside| path(dir).join(aside)),
    };
    for was_empty in [false, true] {
        let aside = Some("reset.5");
        let expected =
            [emptied("a", was_empty, aside), emptied("node_2", was_empty, aside), emptied("node_3", true, None)];
        assert_eq!(reset_in(&root, &["d é", "d é/other/../a"]).unwrap(), expected);
    }

    assert_eq!(Vec::from_iter(files(&path("a")).into_keys()), ["notes.txt"]);
    assert_eq!(fs::read_to_string(path("a/reset.5/wal.1")).unwrap(), "d é/a/wal.1");
    assert_eq!(fs::read_to_string(path("a/reset.4/wal.1")).unwrap(), "d é/a/reset.4/wal.1");
    assert!(path("other/format").exists() && path("other/deeper/wal.1").exists());
    assert_eq!(fs::read_dir(path("node_3")).unwrap().count(), 0);
}

#[test]
fn stray_data_does_not_hide_the_nodes_beside_it() {
    let root = TempDir::new();
    create(&root, &["data/reset.1/wal.1", "data/node_1/wal.1"]);

    reset_in(&root, &["data"]).unwrap();
    assert!(root.0.join("data/node_1/reset.1/wal.1").exists());
}

#[test]
fn wrong_directory_or_running_node_changes_nothing() {
    let root = TempDir::new();
    create(&root, &["node_1/wal.1", "empty/", "runs/1/node_1/wal.1", "old/reset.1/wal.1", "program/lock"]);

    for name in ["empty", "runs", "old/reset.1", "program"] {
        let result = reset_in(&root, &["node_1", name]);
        assert_matches!(&result, Err(ResetError::NoNode(dir)) if dir.ends_with(name));
    }
    let result = reset_in(&root, &["node_1", "node_2"]);
    assert_matches!(&result, Err(ResetError::Unreadable { dir, .. }) if dir.ends_with("node_2"));

    let running = TempDir::new();
    let _node = running.open().unwrap();
    let result = reset(&[root.0.join("node_1"), running.0.clone()]);
    assert_matches!(&result, Err(ResetError::Running(dir)) if *dir == running.0);

    assert_eq!(fs::read_dir(root.0.join("node_1")).unwrap().count(), 1);
}

#[test]
fn files_of_an_interrupted_reset_are_never_overwritten() {
    let root = TempDir::new();
    create(&root, &["n/wal.1", "n/reset.tmp/wal.1"]);

    let result = reset_in(&root, &["n"]);
    assert_matches!(&result, Err(ResetError::Disk(error)) if error.problem.contains("exists"));
    assert_eq!(fs::read_to_string(root.0.join("n/reset.tmp/wal.1")).unwrap(), "n/reset.tmp/wal.1");
}

/// A stopped node, with what it has stored.
#[cfg(unix)]
struct StoppedNode {
    dir: TempDir,
    history: History,
    base: u64,
    files: Files,
}

/// What a node does if it starts.
#[cfg(unix)]
#[derive(Debug, PartialEq)]
enum Start {
    Whole,
    Empty,
    Fails(String),
}

#[cfg(unix)]
impl StoppedNode {
    /// Returns nodes with one log file, with two, and with a snapshot.
    fn samples() -> Vec<StoppedNode> {
        let mut nodes = Vec::new();
        for has_snapshot in [None, Some(false), Some(true)] {
            let dir = TempDir::new();
            let (history, base) = match has_snapshot {
                None => (sample_log(&dir).1, 0),
                Some(has_snapshot) => {
                    let (_, history, base) = rotated_log(&dir, has_snapshot);
                    (history, base)
                }
            };
            nodes.push(StoppedNode { files: files(&dir.0), dir, history, base });
        }
        nodes
    }

    /// Starts a node with a copy of the directory. An older release does not know `reset.tmp`.
    fn start_copy(&self, is_older_release: bool) -> Start {
        let copy = TempDir::new();
        fs::create_dir_all(&copy.0).unwrap();
        for (name, bytes) in files(&self.dir.0) {
            fs::write(copy.0.join(name), bytes).unwrap();
        }
        if self.dir.0.join("reset.tmp").exists() && !is_older_release {
            fs::create_dir(copy.0.join("reset.tmp")).unwrap();
        }

        match copy.open() {
            Ok(opened) if opened.new_disk => Start::Empty,
            Ok(opened) => {
                self.history.assert_recovered(&opened, self.base);
                Start::Whole
            }
            Err(error) => Start::Fails(error.help),
        }
    }
}

/// A sync follows each step, so a failed sync stops the reset where a crash could.
#[test]
#[cfg(unix)]
fn interrupted_reset_lets_no_node_start_with_a_part_of_its_files() {
    use std::cell::Cell;
    use std::io;
    use std::path::PathBuf;

    use crate::disk::sync::with_mock;
    use crate::test_util::quick_or_long;

    for failing_sync in (0..).step_by(quick_or_long(4, 1)) {
        let nodes = StoppedNode::samples();
        let dirs: Vec<PathBuf> = nodes.iter().map(|node| node.dir.0.clone()).collect();

        let sync_count = Cell::new(0);
        let sync = move |_: &fs::File| {
            let is_failing = sync_count.replace(sync_count.get() + 1) == failing_sync;
            if is_failing { Err(io::Error::other("crash")) } else { Ok(()) }
        };
        if with_mock(sync, || reset(&dirs)).is_ok() {
            assert!(failing_sync > 20, "only {failing_sync} syncs");
            return;
        }

        let starts = Vec::from_iter(nodes.iter().map(|node| node.start_copy(false)));
        assert!(!starts.contains(&Start::Whole) || !starts.contains(&Start::Empty), "{failing_sync}: {starts:?}");
        for (node, start) in nodes.iter().zip(starts) {
            match start {
                Start::Whole => assert!(files(&node.dir.0) == node.files),
                Start::Empty => assert!(files(&node.dir.0).is_empty()),
                Start::Fails(help) => assert!(help.contains("client reset"), "{help}"),
            }
            node.start_copy(true);
        }

        for (node, emptied) in nodes.iter().zip(reset(&dirs).unwrap()) {
            assert!(files(&emptied.aside.unwrap()) == node.files, "sync {failing_sync}");
            let opened = node.dir.open().unwrap();
            assert!(opened.new_disk && opened.notes.is_empty(), "{:?}", opened.notes);
        }
    }
}
