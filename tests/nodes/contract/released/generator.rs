//! Creates the fixtures of a new release.
//!
//! A node stores keys and sessions in two formats: in its snapshot, and in the log entries after it. A fixture with a
//! snapshot has both, so that a later version must read both.

use std::fs;
use std::path::Path;

use super::{commit, key_value_lines, read_lines, releases_dir};
use crate::common::client_harness::run_client;
use crate::common::{TempDir, TestCluster, copy_dir};

/// The writes before the snapshot, as pairs of a command and its arguments.
const EARLY_WRITES: [(&str, &str); 4] = [
    ("put", r#""a" "cat" "dog""#),
    ("put", r#""a b/c" "x" "" "\u{202e}""#),
    ("put", r#""empty""#),
    ("append-to", r#""a" "mouse""#),
];
/// The writes after the snapshot.
const LATE_WRITES: [(&str, &str); 4] = [
    ("put", r#""späte 猫" "y" "" "\u{202e}""#),
    ("put", r#""also empty""#),
    ("append", r#""the last string""#),
    ("append-to", r#""a" "owl""#),
];

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Plain,
    Snapshots,
    /// Like `Snapshots`, but node 3 loses its disk, and is readmitted.
    LostDisk,
}

pub fn create_fixtures(release_dir: &Path) {
    assert!(!release_dir.exists(), "{} exists, and released data must not change", release_dir.display());
    create_fixture(&release_dir.join("plain"), Kind::Plain);
    create_fixture(&release_dir.join("snapshots"), Kind::Snapshots);
    create_fixture(&release_dir.join("lost-disk"), Kind::LostDisk);
}

/// Writes sample data to a new cluster, and saves it as a fixture.
fn create_fixture(fixture: &Path, kind: Kind) {
    // The other kinds restart their nodes with other settings, so only this one keeps its run.
    let runs_dir = fixture.join("runs");
    let keeps_run = [("RUNS_DIR", runs_dir.to_str().unwrap())];
    let mut cluster = TestCluster::start_with(3, if kind == Kind::Plain { &keeps_run } else { &[] });
    cluster.wait_until_all_nodes_trusted();

    let early_retry = write_in_new_session(&cluster, &EARLY_WRITES);
    let session = cluster.open_session();
    for number in 1..=80 {
        commit(&cluster, &format!("append {session} {number} \"string {number}, é 猫\""));
    }

    if kind != Kind::Plain {
        take_snapshots(&mut cluster);
    }
    if kind == Kind::LostDisk {
        cluster.kill(3);
        fs::remove_dir_all(cluster.data_dir(3)).unwrap();
        cluster.start_node(3);
        cluster.readmit(3);
    }

    commit(&cluster, &format!("append {session} 81 \"in an older session\""));
    let late_retry = write_in_new_session(&cluster, &LATE_WRITES);

    save(cluster, fixture);
    fs::write(fixture.join("retry.txt"), early_retry + &late_retry).unwrap();

    let export = run_client(&[], &["export", fixture.to_str().unwrap()]);
    assert!(export.status.success(), "{export:?}");
    fs::write(fixture.join("export.txt"), export.stdout).unwrap();
}

/// Returns the last request and its reply, as two lines of `retry.txt`.
fn write_in_new_session(cluster: &TestCluster, writes: &[(&str, &str)]) -> String {
    let session = cluster.open_session();
    let mut last_lines = String::new();
    for (number, (command, arguments)) in (1..).zip(writes) {
        let request = format!("{command} {session} {number} {arguments}");
        let reply = commit(cluster, &request);
        last_lines = format!("{request}\n{reply}\n");
    }
    last_lines
}

/// Restarts the nodes with a low limit on the log's size, until each has a snapshot of the early writes. Then restarts
/// them with the default limit, so that all later writes stay in the log.
fn take_snapshots(cluster: &mut TestCluster) {
    cluster.wait_for_equal_logs();
    for node in 1..=3 {
        let mut command = cluster.node_command(node);
        command.env("SNAPSHOT_LOG_BYTES", "2000");
        cluster.kill(node);
        cluster.start_node_with(node, command);
    }

    for node in 1..=3 {
        cluster
            .wait_until("the node has a snapshot", || cluster.status(node).filter(|status| status.snapshot.index > 0));
    }

    for node in 1..=3 {
        cluster.kill(node);
        cluster.start_node(node);
    }
}

/// Kills the nodes, and saves their data with the log and the keys that it must contain.
fn save(mut cluster: TestCluster, fixture: &Path) {
    let log = cluster.wait_for_equal_logs();
    let lists = key_value_lines(&cluster, 1);

    for node in 1..=3 {
        let dir = fixture.join(format!("node_{node}"));
        cluster.kill(node);
        copy_dir(&cluster.data_dir(node), &dir);
        fs::remove_file(dir.join("lock")).unwrap();
        shorten_padding(&dir);
    }

    fs::write(fixture.join("log.txt"), log.join("\n") + "\n").unwrap();
    fs::write(fixture.join("lists.txt"), lists.join("\n") + "\n").unwrap();
}

/// Shortens the zero padding at the end of each log file, to keep the fixture small. The padding can be up to 4 MiB.
fn shorten_padding(dir: &Path) {
    for path in fs::read_dir(dir).unwrap().map(|file| file.unwrap().path()) {
        let mut bytes = fs::read(&path).unwrap();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 100);
        fs::write(&path, bytes).unwrap();
    }
}

/// Returns the text of the files in `dir` whose names start with `prefix`.
fn read_files(dir: &Path, prefix: &str) -> String {
    let files = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let matching = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    matching.map(|file| fs::read_to_string(file.path()).unwrap()).collect()
}

fn assert_has_keys_and_sessions_in_both_formats(fixture: &Path) {
    // A request has the form `COMMAND SESSION …`.
    let retries = read_lines(fixture, "retry.txt");
    let [early_session, late_session] = [&retries[0], &retries[2]].map(|request| request.split(' ').nth(1).unwrap());

    for node in 1..=3 {
        let dir = fixture.join(format!("node_{node}"));
        let snapshot = read_files(&dir, "snapshot.");
        let log = read_files(&dir, "wal.");
        for early in ["a b/c", early_session] {
            assert!(snapshot.contains(early), "{}: {early} is not in the snapshot", dir.display());
        }
        for late in ["späte 猫", late_session] {
            assert!(log.contains(late) && !snapshot.contains(late), "{}: {late} is not only in the log", dir.display());
        }
    }
}

#[test]
#[ignore = "long"]
fn new_fixture_has_keys_and_sessions_in_its_snapshot_and_after_it() {
    let dir = TempDir::new();
    create_fixture(dir.path(), Kind::LostDisk);
    assert_has_keys_and_sessions_in_both_formats(dir.path());
}

#[test]
fn released_fixtures_have_keys_and_sessions_in_a_snapshot_and_after_it() {
    for release in ["c5d832f", "d0f983f", "b321fd9", "3e4bf44", "d9f0a30", "04cb7d31", "9d9a8876"] {
        for fixture in ["snapshots", "lost-disk"] {
            assert_has_keys_and_sessions_in_both_formats(&releases_dir().join(release).join(fixture));
        }
    }
}
