//! Tests how node processes handle I/O failures: a full disk, torn writes, corruption, a closed standard output, and a
//! data directory that is locked or belongs to another node. `src/disk` has the unit tests for each file format.
//!
//! A data directory holds numbered files: `wal.N` is a write-ahead log (WAL) file, and `snapshot.N` covers everything
//! before `wal.N`.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{MAIN_SEPARATOR, PathBuf};
use std::process::Stdio;
#[cfg(target_os = "linux")]
use std::{process::Command, time::Instant};

#[cfg(target_os = "linux")]
use crate::common::{TEST_TIMEOUT, retrying_client::RetryingClient, with_resource_limit};
use crate::common::{TestCluster, binary_path, clean_command, free_port};
use raft_lab::event::EventKind;

/// The election timeout is long enough to avoid unplanned elections.
const STABLE_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1500-2500"), ("HEARTBEAT_INTERVAL_MS", "150")];
/// Makes a node take a snapshot after about ten entries.
const FREQUENT_SNAPSHOTS: (&str, &str) = ("SNAPSHOT_LOG_BYTES", "1000");

fn wal_path(cluster: &TestCluster, node: usize) -> PathBuf {
    cluster.data_dir(node).join("wal.1")
}

fn read(path: &PathBuf) -> Vec<u8> {
    fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn write(path: &PathBuf, bytes: &[u8]) {
    fs::write(path, bytes).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}

/// Changes one byte. Unlike `write`, this does not truncate the file, which a running node would notice.
fn write_byte(path: &PathBuf, offset: usize, byte: u8) {
    let mut file = fs::File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::Start(offset as u64)).and_then(|_| file.write_all(&[byte])).unwrap();
}

/// Returns the offset of the first occurrence of `part`.
fn offset_of(bytes: &[u8], part: &str) -> usize {
    let found = bytes.windows(part.len()).position(|window| window == part.as_bytes());
    found.unwrap_or_else(|| panic!("no {part} in\n{}", String::from_utf8_lossy(bytes)))
}

/// Waits until the node exits, asserts exit code 1, and returns its last line on standard error.
pub fn wait_for_error_exit(cluster: &mut TestCluster, node: usize) -> String {
    let status = cluster.wait_for_exit(node);
    let Some(line) = cluster.stderr_lines(node).pop() else { cluster.fail("the node exited without an error message") };
    assert_eq!(status.code(), Some(1), "{line}");
    line
}

#[track_caller]
fn assert_contains_all(line: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| line.contains(part)), "expected {parts:?} in: {line}");
}

/// Returns a command that starts node 1 with a file size limit, given in blocks of 512 bytes. This imitates a full
/// disk: `SIGXFSZ` is ignored, so a write that crosses the limit writes some bytes and then fails.
#[cfg(target_os = "linux")] // the macOS shell uses a larger block size
fn command_with_file_size_limit(cluster: &TestCluster, blocks: u32) -> Command {
    with_resource_limit(&cluster.node_command(1), &format!("trap '' XFSZ; ulimit -f {blocks}"))
}

/// Starts three nodes, with node 1's file size limited to `blocks` blocks of 512 bytes. Appends strings of about
/// `string_bytes` bytes until node 1 has logged `error_count` errors. Returns the cluster and the number of appended
/// strings.
#[cfg(target_os = "linux")]
fn append_until_errors(
    settings: &[(&str, &str)],
    blocks: u32,
    string_bytes: usize,
    error_count: usize,
) -> (TestCluster, usize) {
    let mut cluster = TestCluster::new_stopped(3, &[&STABLE_TIMERS, settings].concat());
    let command = command_with_file_size_limit(&cluster, blocks);
    cluster.start_node_with(1, command);
    [2, 3].into_iter().for_each(|node| cluster.start_node(node));
    let leader = cluster.wait_for_leader();
    let nodes: Vec<_> = (1..=3).map(|node| cluster.address(node)).collect();

    // This many strings exceed the limit several times over.
    let max_strings = 1000;
    let mut string_count = 0;
    while string_count < max_strings && cluster.log_lines_with(1, " ERROR ").len() < error_count {
        let text = format!("{string_count} {}", "x".repeat(string_bytes));
        // Give each append its own deadline, because hundreds of appends can take long on a busy disk. Use a new client
        // each time, so that the added sessions make the snapshots larger.
        let appended = RetryingClient::new(nodes.clone(), leader - 1).append(&text, Instant::now() + TEST_TIMEOUT);
        appended.unwrap_or_else(|error| cluster.fail(&error));
        string_count += 1;
    }

    // A node retries a write to a full disk before it logs the error. The others may take all strings in that time.
    cluster.wait_for_log_lines(1, " ERROR ", error_count);
    (cluster, string_count)
}

#[test]
#[cfg(target_os = "linux")] // ulimit -f
fn node_exits_on_full_disk_without_losing_data() {
    let (mut cluster, string_count) = append_until_errors(&[], 16, 700, 1);
    let error = wait_for_error_exit(&mut cluster, 1);
    assert_contains_all(&error, &["/wal.1: cannot write batch", "at byte", "free some disk space"]);
    assert!(cluster.connect(1).is_err());
    cluster.append("the others go on");
    // Restart node 1 without the limit. It must truncate the partial write and get the missing entries from the leader.
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs().len(), string_count + 1);
    cluster.assert_no_violations();
}

/// The test kills all nodes before it changes their files. A leader that kept running would assume that the followers
/// still have every entry that they had acknowledged.
#[test]
fn torn_tail_is_truncated_but_corruption_prevents_start() {
    let mut cluster = TestCluster::start_with(3, &STABLE_TIMERS);
    (1..=10).for_each(|number| _ = cluster.append(&format!("SET {number}")));
    cluster.wait_for_equal_logs();
    (1..=3).for_each(|node| cluster.kill(node));
    let (mut torn_wal, mut corrupt_wal) = (read(&wal_path(&cluster, 1)), read(&wal_path(&cluster, 2)));
    // Give node 1 a torn record: replace the zero padding at the end of its WAL with an incomplete line.
    let end = torn_wal.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    torn_wal.splice(end.., *b"deadbeef 99.1/2 entry 11@1 app");
    write(&wal_path(&cluster, 1), &torn_wal);
    // Give node 2 a corrupt record: flip one bit in the middle of its WAL.
    let offset = offset_of(&corrupt_wal, "\"SET 4\"");
    corrupt_wal[offset + 5] ^= 1;
    write(&wal_path(&cluster, 2), &corrupt_wal);
    let line_number = corrupt_wal[..offset].iter().filter(|byte| **byte == b'\n').count() + 1;

    // Node 2 must leave its file unchanged and report the same error at each start. The others continue without it.
    (1..=3).for_each(|node| cluster.start_node(node));
    for _ in 0..2 {
        assert_contains_all(
            &wait_for_error_exit(&mut cluster, 2),
            &[
                &format!("{MAIN_SEPARATOR}wal.1: "),
                &format!("line {line_number}"),
                "byte ",
                "has lost synced data and cannot start",
            ],
        );
        assert!(read(&wal_path(&cluster, 2)) == corrupt_wal);
        cluster.start_node(2);
    }
    wait_for_error_exit(&mut cluster, 2);
    assert_eq!(cluster.log_lines_with(2, " ERROR ").len(), 3, "{}", cluster.recent_output());
    cluster.append("without it");
    assert_eq!(cluster.wait_for_equal_logs().len(), 11);
    cluster.flush_log_lines();
    assert_eq!(
        cluster.count_events(1, |event| matches!(event.kind, EventKind::Disk { .. })),
        2,
        "{}",
        cluster.recent_output()
    );
    cluster.wait_for_log_lines(1, "removed.1: saved the 30 bytes that were removed from wal.1", 1);
    assert_eq!(read(&cluster.data_dir(1).join("removed.1")), b"deadbeef 99.1/2 entry 11@1 app");
    cluster.assert_no_violations();
}

/// Covers mistakes that a user can make when starting a node by hand. A failed start must not change any data.
#[test]
fn node_refuses_to_start_with_wrong_directory_or_busy_port() {
    let mut cluster = TestCluster::start_with(3, &STABLE_TIMERS);
    cluster.append("SET 5");
    let log_before = cluster.wait_for_equal_logs();
    let (free_address, busy_address) = (format!("127.0.0.1:{}", free_port()), cluster.address(2).to_string());
    // Use the paths of the non-existent nodes 8 and 9 as spare directories.
    #[cfg(target_os = "linux")] // /dev/null fails to sync
    let dev_null_dir = {
        let dir = cluster.data_dir(8);
        fs::create_dir(&dir).unwrap();
        std::os::unix::fs::symlink("/dev/null", dir.join("wal.1")).unwrap();
        dir
    };
    let (three_peers, five_peers) =
        (cluster.peer_list(), format!("{},4=127.0.0.1:9,5=127.0.0.1:10", cluster.peer_list()));
    let (node_1_dir, new_dir) = (cluster.data_dir(1), cluster.data_dir(9));
    for (id, peers, listen, dir, expected_parts) in [
        ("1", &three_peers, &free_address, &node_1_dir, &["node_1: ", "in use by another node", "--data-dir"][..]),
        ("1", &three_peers, &busy_address, &new_dir, &["cannot listen on", &busy_address, "--listen or --peers"]),
        (
            "2",
            &three_peers,
            &free_address,
            &node_1_dir,
            &["belongs to node_1 of 3", "this is node_2 of 3", "--id 1", "--data-dir", "another, empty one"],
        ),
        (
            "1",
            &five_peers,
            &free_address,
            &node_1_dir,
            &["node_1 of 3", "node_1 of 5", "--cluster-size 3", "For a new cluster, give all nodes other"],
        ),
        #[cfg(target_os = "linux")]
        (
            "1",
            &three_peers,
            &free_address,
            &dev_null_dir,
            &["/wal.1: cannot sync", "a regular file that supports fsync"],
        ),
    ] {
        let mut command = clean_command(binary_path("node"));
        command.args([id, "--peers", peers, "--listen", listen, "--data-dir"]).arg(dir);
        let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{error}"));
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), error.lines().count()), (Some(1), 1), "{error}");
        assert_contains_all(&error, expected_parts);
        // The first case needs node 1 to be running, so that its directory is locked. The others need it stopped.
        cluster.kill(1);
    }
    assert!(!new_dir.exists(), "a node that failed to start has created its data directory");
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs(), log_before);
    cluster.assert_no_violations();
}

#[test]
fn node_exits_if_stdout_is_closed() {
    let cluster = TestCluster::new_stopped(1, &[]);
    let mut child = cluster.node_command(1).spawn().unwrap_or_else(|error| panic!("cannot run the node: {error}"));
    let _stdin = child.stdin.take();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap_or_else(|error| panic!("{error}"));
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), error.lines().count()), (Some(1), 1), "{error}");
    assert_contains_all(&error, &["standard output", "cannot write the log output"]);
}

/// Finds the node's highest-numbered file whose name starts with `prefix`. Returns its number and path.
fn newest_file(cluster: &TestCluster, node: usize, prefix: &str) -> Option<(u64, PathBuf)> {
    let files = fs::read_dir(cluster.data_dir(node)).ok()?;
    let numbered = files.filter_map(|file| {
        let path = file.ok()?.path();
        Some((path.file_name()?.to_str()?.strip_prefix(prefix)?.parse().ok()?, path))
    });
    numbered.max()
}

#[test]
fn leader_rewrites_corrupt_snapshot_from_memory() {
    check_corrupt_snapshot_is_rewritten(200);
}

#[test]
#[ignore = "long"]
fn leader_rewrites_corrupt_snapshot_of_several_chunks() {
    // Use strings of 60 kB, so that the snapshot is larger than one 256 KiB chunk.
    check_corrupt_snapshot_is_rewritten(60_000);
}

/// First corrupts the leader's WAL, which must be harmless because a snapshot soon replaces it. Then corrupts the
/// snapshot that a lagging follower needs. The leader must rewrite the snapshot from memory, and log the error only
/// once.
fn check_corrupt_snapshot_is_rewritten(string_bytes: usize) {
    let mut cluster = TestCluster::start_with(3, &[FREQUENT_SNAPSHOTS, STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    let leader = cluster.wait_for_leader();
    let [lagging, other_follower] = cluster.other_nodes(leader)[..] else { panic!() };
    cluster.append("SET 0");
    cluster.wait_for_equal_logs();
    cluster.kill(lagging);
    let leader_wal = wal_path(&cluster, leader);
    write_byte(&leader_wal, offset_of(&read(&leader_wal), "SET 0"), b'X');
    // Append until a large snapshot has just been taken. The corrupted snapshot will then stay current, because the
    // next one is not due until the log has grown by twice the snapshot's size.
    let (mut string_count, text) = (1, "é\"".repeat(string_bytes / 3));
    let path = cluster.wait_until("a large snapshot is complete", || {
        cluster.append(&format!("{string_count} {text}"));
        string_count += 1;
        let status = cluster.status(leader)?;
        let (number, path) = newest_file(&cluster, leader, "snapshot.")?;
        let is_snapshot_complete = newest_file(&cluster, leader, "wal.")?.0 == number;
        (is_snapshot_complete && status.log_len < 5 && status.snapshot_bytes > 10 * string_bytes as u64).then_some(path)
    });
    cluster.kill(other_follower);
    let mut snapshot = read(&path);
    let offset = snapshot.len() / 2;
    snapshot[offset] ^= 1;
    write(&path, &snapshot);
    cluster.start_node(lagging);
    // Only the leader and the lagging follower are running, so this commits only if the snapshot transfer succeeds.
    cluster.append("committed by the leader and the one that was behind");
    cluster.wait_for_log_lines(leader, " ERROR ", 1);
    cluster.flush_log_lines();
    let errors = cluster.log_lines_with(leader, " ERROR ");
    assert_eq!(errors.len(), 1, "{}", cluster.recent_output());
    assert_contains_all(&errors[0], &["snapshot on this node's disk is damaged", "writing a new one from memory"]);
    assert_eq!(cluster.wait_for_equal_logs().len(), string_count + 1);
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(lagging, " ERROR ").len() <= 2, "{}", cluster.recent_output());
    cluster.assert_no_violations();
}

#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // ulimit -f
fn failed_snapshot_is_retried_only_after_log_grows() {
    // Limit files to 20 KiB (40 blocks). The WAL files and the first snapshot fit. The second snapshot is three times
    // as large as the first, and does not fit.
    let (mut cluster, string_count) = append_until_errors(&[("SNAPSHOT_LOG_BYTES", "8000")], 40, 100, 2);
    let newest_number = |prefix| newest_file(&cluster, 1, prefix).map(|(number, _)| number);
    // Each snapshot attempt starts a new WAL file, so one success and two failures lead to `wal.4`.
    assert_eq!(newest_number("wal."), Some(4), "expected three snapshot attempts: {}", cluster.recent_output());
    assert_eq!(newest_number("snapshot."), Some(2));
    // `wal.3` was written between the two failed attempts. Its size shows that the node waited for the log to grow.
    assert!(read(&cluster.data_dir(1).join("wal.3")).len() > 16_000, "{}", cluster.recent_output());
    assert!(!cluster.data_dir(1).join("snapshot.4.tmp").exists());
    for error in cluster.log_lines_with(1, " ERROR ") {
        assert_contains_all(
            &error,
            &["/snapshot.", ".tmp: cannot write the snapshot", "free some disk space", "The node keeps running"],
        );
    }
    cluster.kill(1);
    cluster.append("the others go on");
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs().len(), string_count + 1);
    cluster.wait_until("a snapshot exceeds the former file size limit", || {
        cluster.append(&"more".repeat(1000));
        newest_file(&cluster, 1, "snapshot.").filter(|(_, path)| read(path).len() > 20 * 1024)
    });
    cluster.assert_no_violations();
}

#[test]
#[cfg(target_os = "linux")] // ulimit -f
fn follower_discards_received_snapshot_while_disk_is_full() {
    let mut cluster = TestCluster::start_with(3, &[FREQUENT_SNAPSHOTS, STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    cluster.append("before");
    cluster.wait_for_equal_logs();
    cluster.kill(1);
    for number in 1..=40 {
        cluster.append(&format!("{number} {}", "x".repeat(200)));
    }
    let command = command_with_file_size_limit(&cluster, 8);
    cluster.start_node_with(1, command);
    // Wait for three attempts to transfer the snapshot. The node must keep running, and log the error only once.
    cluster.wait_for_log_lines(1, "SNAPSHOT   receiving", 3);
    let errors = cluster.log_lines_with(1, " ERROR ");
    assert_eq!(errors.len(), 1, "{}", cluster.recent_output());
    assert_contains_all(&errors[0], &["/received.", ".tmp: cannot write the snapshot at byte", "free some disk space"]);
    cluster.kill(1);
    cluster.start_node(1);
    cluster.wait_for_equal_logs();
    cluster.assert_no_violations();
}
