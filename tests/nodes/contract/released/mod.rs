//! Checks that the current version opens the data of past releases, in every data format, without loss.
//!
//! Each directory in `tests/released` is named after the commit of a release, and holds several fixtures. A fixture
//! contains the data directories of three killed nodes, and three files with the expected results:
//!
//! - `log.txt`: the output of `client log`.
//! - `lists.txt`: each key with its values.
//! - `retry.txt`: requests that were already executed, each followed by its reply.
//!
//! From 0.17.0 on, a fixture also has `export.txt`, which that release's `client export` has printed. The fixture
//! `plain` has `runs/`, the log output that its nodes have kept. `tests/released/export-1.txt` is a further file in
//! version 1 of the export format.
//!
//! The first release (commit 98df1f8) has additional fixtures, which `src/disk/format_tests.rs` describes.

mod generator;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::thread;

use super::programs::{client_command, expect_exit, node_command, run_with_stdin, utf8};
use crate::common::client_harness::{assert_success, run_client};
use crate::common::{TempDir, TestCluster, copy_dir, free_port, quick_or_long, unescape_paths};

fn releases_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

fn subdirs(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect()
}

fn all_fixtures() -> Vec<PathBuf> {
    subdirs(&releases_dir()).iter().flat_map(|release_dir| subdirs(release_dir)).collect()
}

/// Returns all fixtures in a long run, and otherwise one for each data format.
fn selected_fixtures() -> Vec<PathBuf> {
    let fixtures = all_fixtures();
    assert!(fixtures.len() >= 6, "{fixtures:?}");

    let one_per_format = ["98df1f8/lost-disk", "9d9a8876/lost-disk"].map(|name| releases_dir().join(name));
    quick_or_long(one_per_format.to_vec(), fixtures)
}

/// Returns the fixtures that have the file or directory `name`.
fn fixtures_with(name: &str) -> Vec<PathBuf> {
    let mut fixtures = all_fixtures();
    fixtures.retain(|fixture| fixture.join(name).exists());
    assert!(!fixtures.is_empty(), "no fixture has {name}");
    fixtures
}

/// Starts three nodes on copies of the fixture's data directories.
fn start_from_fixture(fixture: &Path) -> TestCluster {
    let mut cluster = TestCluster::new_stopped(3, &[]);
    for node in 1..=3 {
        copy_dir(&fixture.join(format!("node_{node}")), &cluster.data_dir(node));
        cluster.start_node(node);
    }
    cluster.start_first_election();
    cluster
}

/// Returns one line for each key in the node's store, with the key and its values. Omits the key "log", whose values
/// `log.txt` already covers.
fn key_value_lines(cluster: &TestCluster, node: usize) -> Vec<String> {
    let send_request =
        |line: &str| cluster.request(node, line).unwrap_or_else(|error| cluster.fail(&format!("{line}: {error}")));
    let keys = send_request("keys local").into_iter().filter_map(|line| {
        let (key, _) = line.strip_prefix("key ")?.rsplit_once(" values=")?;
        (key != "\"log\"").then(|| key.to_owned())
    });
    let get_values = |key: &String| send_request(&format!("get {key} local")).into_iter();
    let format_line = |key: String| {
        let values: Vec<_> =
            get_values(&key).filter_map(|line| Some(line.strip_prefix("value ")?.to_owned())).collect();
        [vec![key], values].concat().join(" ")
    };
    keys.map(format_line).collect()
}

/// Sends a write to the leader until it is confirmed, and returns the reply. Only a write with a session is safe to
/// repeat.
fn commit(cluster: &TestCluster, request: &str) -> String {
    cluster.wait_until(&format!("{request} is confirmed"), || {
        let reply = cluster.request(cluster.leader()?, request).ok()?.pop()?;
        reply.starts_with("ok ").then_some(reply)
    })
}

fn read_lines(fixture: &Path, name: &str) -> Vec<String> {
    let text = fs::read_to_string(fixture.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    text.lines().map(str::to_owned).collect()
}

/// Asserts that all nodes have the fixture's data, and that their logs end with `added_lines`.
fn assert_has_fixture_data(cluster: &TestCluster, fixture: &Path, added_lines: &[String]) {
    let log = cluster.wait_for_equal_logs();
    assert!(log == [read_lines(fixture, "log.txt"), added_lines.to_vec()].concat(), "{}: {log:#?}", fixture.display());
    for node in 1..=3 {
        assert_eq!(
            key_value_lines(cluster, node),
            read_lines(fixture, "lists.txt"),
            "{}, node {node}",
            fixture.display()
        );
    }
}

fn check_fixture_opens_without_loss(fixture: &Path) {
    let mut cluster = start_from_fixture(fixture);
    let mut added_lines = Vec::new();
    for text in ["of today", "after a kill"] {
        added_lines.push(format!("{} \"{text}\"", cluster.append(text)));
        assert_has_fixture_data(&cluster, fixture, &added_lines);
        (1..=3).for_each(|node| cluster.kill(node));
        (1..=3).for_each(|node| cluster.start_node(node));
        cluster.start_first_election();
    }
    for request_and_reply in read_lines(fixture, "retry.txt").chunks(2) {
        let [request, original_reply] = request_and_reply else { panic!("retry.txt lacks a reply") };
        assert_eq!(&commit(&cluster, request), original_reply, "{}: {request}", fixture.display());
    }
    assert_has_fixture_data(&cluster, fixture, &added_lines);
    cluster.wait_until_all_nodes_trusted();
    cluster.assert_no_violations();
}

/// If `ADD_RELEASED=<commit>` is set, the test first creates the fixtures for that commit as a new release.
#[test]
fn data_of_every_release_opens_without_loss() {
    if let Ok(commit) = std::env::var("ADD_RELEASED") {
        generator::create_fixtures(&releases_dir().join(commit));
    }
    // Check only three fixtures at a time, to stay below the limit on open files. A cluster needs about 11 files, and
    // the default limit on macOS is 256 for all tests together.
    for batch in selected_fixtures().chunks(3) {
        thread::scope(|scope| {
            batch.iter().for_each(|fixture| drop(scope.spawn(|| check_fixture_opens_without_loss(fixture))))
        });
    }
}

/// Asserts that importing `file` into a new cluster gives the strings of `log_lines`, and `list_lines`.
fn assert_imports_to(file: &Path, log_lines: &[String], list_lines: &[String]) {
    let cluster = TestCluster::start(1);
    let output = run_client(&[&cluster.peer_list()], &["import", file.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");

    let texts = |lines: &[String]| Vec::from_iter(lines.iter().map(|line| line.split_once(' ').unwrap().1.to_owned()));
    assert_eq!(texts(&cluster.wait_for_equal_logs()), texts(log_lines));
    assert_eq!(key_value_lines(&cluster, 1), list_lines);
}

#[test]
fn data_of_every_release_can_be_exported() {
    let dir = TempDir::new();
    let file = dir.path().join("export.txt");

    for fixture in selected_fixtures() {
        println!("{}", fixture.display());
        let export = run_client(&[], &["export", fixture.to_str().unwrap()]);
        assert!(export.status.success() && utf8(&export.stderr).starts_with("exported "), "{export:?}");

        fs::write(&file, export.stdout).unwrap();
        assert_imports_to(&file, &read_lines(&fixture, "log.txt"), &read_lines(&fixture, "lists.txt"));
    }
}

#[test]
fn exported_file_of_every_release_can_be_imported() {
    for fixture in fixtures_with("export.txt") {
        println!("{}", fixture.display());
        let file = fixture.join("export.txt");
        assert_imports_to(&file, &read_lines(&fixture, "log.txt"), &read_lines(&fixture, "lists.txt"));
    }
}

#[test]
fn kept_run_of_every_release_is_read_whole_and_passes() {
    for fixture in fixtures_with("runs") {
        let runs_dir = fixture.join("runs");
        let mut stored_lines = Vec::new();
        for node in 1..=3 {
            stored_lines.extend(read_lines(&runs_dir, &format!("1/node_{node}.1.log")));
        }
        stored_lines.sort();

        let read_run = |arguments: &[&str]| {
            let mut command = client_command(arguments);
            command.env("RUNS_DIR", &runs_dir);
            expect_exit(0, command, "")
        };
        let saved = read_run(&["columns", "--raw"]);
        let mut saved_lines = Vec::from_iter(saved.lines());
        saved_lines.sort_unstable();
        assert_eq!(saved_lines, stored_lines, "{}", fixture.display());

        let report = read_run(&["verify"]);
        assert!(report.lines().last().unwrap().starts_with("run 1: PASS"), "{report}");
    }
}

#[test]
fn exported_file_of_version_1_can_be_imported() {
    let file = releases_dir().join("export-1.txt");
    let check = run_client(&[], &["import", "--check", file.to_str().unwrap()]);
    assert_success(&check, "the file is valid, and has 4 strings and 2 keys\n");

    let log_lines = [r#"2@1 "SET 5""#, r#"3@1 """#, r#"4@1 "é 猫 # \"x\" \\ \n\u{202e}""#, r#"5@1 "SET 5""#];
    let list_lines = [r#""a" "cat" """#, r#""späte b/c""#];
    assert_imports_to(&file, &log_lines.map(String::from), &list_lines.map(String::from));
}

/// Nodes 1 and 2 start from old data, and node 3 starts with an empty disk. To detect the loss, the leader must read
/// the disk id that the old version recorded for node 3.
#[test]
fn disk_lost_during_upgrade_is_detected() {
    let fixture = releases_dir().join("98df1f8/plain");
    let mut cluster = TestCluster::new_stopped(3, &[]);
    for node in 1..=2 {
        copy_dir(&fixture.join(format!("node_{node}")), &cluster.data_dir(node));
    }
    (1..=3).for_each(|node| cluster.start_node(node));
    let leader = cluster.wait_for_leader();
    assert_ne!(leader, 3);
    cluster.wait_for_log_lines(leader, "to readmit node_3", 1);
    cluster.readmit(3);
    assert_has_fixture_data(&cluster, &fixture, &[]);
}

#[test]
fn list_of_versions_has_each_release_and_ends_with_current_version() {
    let lines = include_str!("../../../released/versions.txt").lines().filter(|line| !line.starts_with('#'));
    // The columns are the version, the commit and the data format.
    let rows: Vec<Vec<&str>> = lines.map(|line| line.split(' ').collect()).collect();
    for release_dir in subdirs(&releases_dir()) {
        assert!(rows.iter().any(|row| release_dir.ends_with(row[1])), "versions.txt lacks {}", release_dir.display());
    }

    let [earlier_rows @ .., last_row] = &rows[..] else { panic!("versions.txt is empty") };
    assert_eq!([last_row[0], last_row[2]], [env!("CARGO_PKG_VERSION"), &raft_lab::program::DATA_FORMAT.to_string()]);
    assert!(earlier_rows.iter().all(|row| row[0] != last_row[0]), "an earlier release has the same version");
}

#[test]
fn node_upgrades_old_data_format_and_rejects_newer() {
    let dir = TempDir::new();
    // The first release (commit 98df1f8) wrote this write-ahead log, in data format 1.
    let old_wal = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/98df1f8/plain/node_1/wal.1");
    fs::copy(old_wal, dir.path().join("wal.1")).unwrap();
    let data_dir = dir.path().display().to_string();
    let peers = [1, 2, 3].map(|node| format!("{node}=127.0.0.1:{}", free_port())).join(",");
    let make_command = || node_command(&["1", "--peers", &peers, "--data-dir", &data_dir]);
    let mut command = make_command();
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let upgrade_message = format!(" DISK       {data_dir}: an earlier version wrote it; it has today's format now #");
    assert!(lines.any(|line| unescape_paths(&line).contains(&upgrade_message)), "{upgrade_message}");
    child.kill().and_then(|()| child.wait()).unwrap();

    let format_file = dir.path().join("format");
    assert_eq!(fs::read_to_string(&format_file).unwrap(), "2\n");
    // Imitate a directory from a future release. The node must refuse it and leave it unchanged.
    fs::write(&format_file, "3\n").unwrap();
    let wal_before = fs::read(dir.path().join("wal.1")).unwrap();
    let output = run_with_stdin(make_command(), "");
    let expected = "the directory has format 3, and this program knows the formats up to 2; ";
    assert!(output.status.code() == Some(1) && utf8(&output.stderr).contains(expected), "{output:?}");
    assert!(fs::read(dir.path().join("wal.1")).unwrap() == wal_before);
}
