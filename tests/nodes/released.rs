//! Checks that this version opens the data of every released version without loss. `tests/released` has a directory for
//! each release, with several fixtures in it.
//!
//! A fixture contains the data directories of three killed nodes, and their expected content: `log.txt` is the output
//! of `client log`, `lists.txt` has each key with its values, and `retry.txt` has a request and its reply. Release
//! 98df1f8 has additional fixtures, which `format_tests.rs` describes.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use crate::common::{LabCluster, copy_dir};

fn releases_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

fn subdirs(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect()
}

/// Starts three nodes on copies of the fixture's data directories.
fn start_from_fixture(fixture: &Path) -> LabCluster {
    let mut lab = LabCluster::new_stopped(3, &[]);
    for node in 1..=3 {
        copy_dir(&fixture.join(format!("node_{node}")), &lab.data_dir(node));
        lab.start_node(node);
    }
    lab.start_first_election();
    lab
}

/// Returns one line for each key in the node's store, with the key and its values. Omits the key "log".
fn key_value_lines(lab: &LabCluster, node: usize) -> Vec<String> {
    let request = |line: &str| lab.request(node, line).unwrap_or_else(|error| lab.fail(&format!("{line}: {error}")));
    let keys = request("keys local").into_iter().filter_map(|line| {
        let (key, _) = line.strip_prefix("key ")?.rsplit_once(" values=")?;
        (key != "\"log\"").then(|| key.to_owned())
    });
    let values = |key: &String| request(&format!("get {key} local")).into_iter();
    let line = |key: String| {
        let values: Vec<_> = values(&key).filter_map(|line| Some(line.strip_prefix("value ")?.to_owned())).collect();
        [vec![key], values].concat().join(" ")
    };
    keys.map(line).collect()
}

fn read_lines(fixture: &Path, name: &str) -> Vec<String> {
    let text = fs::read_to_string(fixture.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    text.lines().map(str::to_owned).collect()
}

/// Asserts that all nodes have the fixture's data, and that the log ends with the `added` strings.
fn assert_has_fixture_data(lab: &LabCluster, fixture: &Path, added: &[String]) {
    let log = lab.wait_for_equal_logs();
    assert!(log == [read_lines(fixture, "log.txt"), added.to_vec()].concat(), "{}: {log:#?}", fixture.display());
    for node in 1..=3 {
        assert_eq!(key_value_lines(lab, node), read_lines(fixture, "lists.txt"), "{}, node {node}", fixture.display());
    }
}

fn check_fixture_opens(fixture: &Path) {
    let mut lab = start_from_fixture(fixture);
    let mut added = Vec::new();
    for text in ["of today", "after a kill"] {
        added.push(format!("{} \"{text}\"", lab.append(text)));
        assert_has_fixture_data(&lab, fixture, &added);
        (1..=3).for_each(|node| lab.kill(node));
        (1..=3).for_each(|node| lab.start_node(node));
        lab.start_first_election();
    }
    let retry = read_lines(fixture, "retry.txt");
    let leader = lab.wait_for_leader();
    lab.wait_until("a retried request gets its original reply", || {
        (lab.request(leader, &retry[0]).ok()? == retry[1..]).then_some(())
    });
    assert_has_fixture_data(&lab, fixture, &added);
    lab.wait_until_all_trusted();
    lab.assert_no_violations();
}

/// Writes sample data to a new cluster, kills all nodes, and saves their data as a fixture. With `lose_disk`, one node
/// first loses its disk, and rejoins the cluster with the `readmit` command.
fn create_fixture(fixture: &Path, settings: &[(&str, &str)], lose_disk: bool) {
    let mut lab = LabCluster::start_with(3, settings);
    let session = lab.request(lab.wait_for_leader(), "session").unwrap().remove(0).split_off("session ".len());
    let write = |lab: &LabCluster, request: &str| {
        lab.wait_until(request, || {
            let reply = lab.request(lab.leader()?, request).ok()?.pop()?;
            reply.starts_with("ok ").then_some(reply)
        })
    };
    let mut retry = String::new();
    for number in 1..=80 {
        let request = format!("append {session} {number} \"string {number}, é 猫\"");
        retry = format!("{request}\n{}\n", write(&lab, &request));
    }
    for request in
        [r#"put "a" "cat" "dog""#, r#"append-to "a" "mouse""#, r#"put "a b/c" "x" "" "\u{202e}""#, r#"put "empty""#]
    {
        write(&lab, request);
    }
    if lose_disk {
        lab.kill(3);
        fs::remove_dir_all(lab.data_dir(3)).unwrap();
        lab.start_node(3);
        write(&lab, "readmit node_3");
        write(&lab, "append \"after the readmission\"");
    }
    let log = lab.wait_for_equal_logs();
    let files = [
        ("log.txt", log.join("\n") + "\n"),
        ("lists.txt", key_value_lines(&lab, 1).join("\n") + "\n"),
        ("retry.txt", retry),
    ];
    for node in 1..=3 {
        lab.kill(node);
        copy_dir(&lab.data_dir(node), &fixture.join(format!("node_{node}")));
        fs::remove_file(fixture.join(format!("node_{node}/lock"))).unwrap();
        shorten_padding(&fixture.join(format!("node_{node}")));
    }
    files.iter().for_each(|(name, text)| fs::write(fixture.join(name), text).unwrap());
}

/// Removes most of the zero padding at the end of the log files, which can be up to 4 MiB.
fn shorten_padding(dir: &Path) {
    for path in fs::read_dir(dir).unwrap().map(|file| file.unwrap().path()) {
        let mut bytes = fs::read(&path).unwrap();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 100);
        fs::write(&path, bytes).unwrap();
    }
}

/// With `ADD_RELEASED=<commit>`, this first creates the fixtures of a new release.
#[test]
fn data_of_every_release_opens_without_loss() {
    if let Ok(version) = std::env::var("ADD_RELEASED") {
        let release_dir = releases_dir().join(version);
        create_fixture(&release_dir.join("plain"), &[], false);
        create_fixture(&release_dir.join("snapshots"), &[("SNAPSHOT_LOG_BYTES", "2000")], false);
        create_fixture(&release_dir.join("lost-disk"), &[("SNAPSHOT_LOG_BYTES", "2000")], true);
    }
    let fixtures: Vec<PathBuf> = subdirs(&releases_dir()).iter().flat_map(|version| subdirs(version)).collect();
    assert!(fixtures.len() >= 6, "{fixtures:?}");
    // Limit the parallelism. A cluster needs about 11 open files, and macOS by default allows 256 for all tests
    // together.
    for batch in fixtures.chunks(6) {
        thread::scope(|scope| batch.iter().for_each(|fixture| drop(scope.spawn(|| check_fixture_opens(fixture)))));
    }
}

/// A node must still recognise the disk ids that an earlier version recorded for its peers.
#[test]
fn disk_lost_during_upgrade_is_detected() {
    let fixture = releases_dir().join("98df1f8/plain");
    let mut lab = LabCluster::new_stopped(3, &[]);
    for node in 1..=2 {
        copy_dir(&fixture.join(format!("node_{node}")), &lab.data_dir(node));
    }
    (1..=3).for_each(|node| lab.start_node(node));
    let leader = lab.wait_for_leader();
    assert_ne!(leader, 3);
    lab.wait_for_log_lines(leader, "client readmit node_3", 1);
    lab.readmit(3);
    assert_has_fixture_data(&lab, &fixture, &[]);
}

/// The table in tests/README.md has a row for each stored release, and its last row is this version.
#[test]
fn release_table_ends_with_current_version() {
    let rows = include_str!("../README.md").lines().skip_while(|line| !line.starts_with("| version |")).skip(2);
    // The columns are the version, the commit and the data format.
    let rows: Vec<Vec<&str>> =
        rows.map_while(|row| Some(row.strip_prefix("| ")?.strip_suffix(" |")?.split(" | ").collect())).collect();
    for release_dir in subdirs(&releases_dir()) {
        assert!(
            rows.iter().any(|row| release_dir.ends_with(row[1])),
            "tests/README.md lacks {}",
            release_dir.display()
        );
    }
    let [earlier @ .., last] = &rows[..] else { panic!("tests/README.md has no table of releases") };
    assert_eq!([last[0], last[2]], [env!("CARGO_PKG_VERSION"), &raft_lab::program::DATA_FORMAT.to_string()]);
    assert!(earlier.iter().all(|row| row[0] != last[0]), "an earlier release has the same version");
    let data_manual = include_str!("../../client/docs/data.md");
    assert!(data_manual.contains(&format!("\n| {} | ", last[2])), "client/docs/data.md lacks format {}", last[2]);
}
