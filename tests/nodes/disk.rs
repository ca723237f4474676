//! Tests real nodes with disk failures: a full disk, torn writes, corruption, and a data directory that is locked or
//! belongs to another node. It also covers a closed standard output. `src/disk` has the unit tests for each file
//! format.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{MAIN_SEPARATOR, PathBuf};
use std::process::Stdio;
#[cfg(target_os = "linux")]
use std::{process::Command, time::Instant};

use crate::common::{LabCluster, binary_path, clean_command, free_port};
#[cfg(target_os = "linux")]
use crate::common::{TEST_TIMEOUT, retrying_client::RetryingClient, with_resource_limit};
use raft_lab::event::EventKind;

/// The election timeout is long enough to avoid unplanned elections.
const STABLE_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1500-2500"), ("HEARTBEAT_INTERVAL_MS", "150")];
/// Makes a node take a snapshot after about ten entries.
const SMALL_LOG: (&str, &str) = ("SNAPSHOT_LOG_BYTES", "1000");

fn wal_path(lab: &LabCluster, node: usize) -> PathBuf {
    lab.data_dir(node).join("wal.1")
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
fn find(bytes: &[u8], part: &str) -> usize {
    let found = bytes.windows(part.len()).position(|window| window == part.as_bytes());
    found.unwrap_or_else(|| panic!("no {part} in\n{}", String::from_utf8_lossy(bytes)))
}

/// Waits until the node exits, asserts exit code 1, and returns its last line on standard error.
pub fn wait_for_error_exit(lab: &mut LabCluster, node: usize) -> String {
    let status = lab.wait_for_exit(node);
    let Some(line) = lab.stderr_lines(node).pop() else { lab.fail("the node exited without an error message") };
    assert_eq!(status.code(), Some(1), "{line}");
    line
}

#[track_caller]
fn assert_contains_all(line: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| line.contains(part)), "expected {parts:?} in: {line}");
}

/// Returns the command for node 1 with a file size limit, in blocks of 512 bytes. The node ignores `SIGXFSZ`, so a
/// write beyond the limit is partly done and then fails, as on a full disk.
#[cfg(target_os = "linux")] // the macOS shell uses a larger block size
fn node_with_file_size_limit(lab: &LabCluster, blocks: u32) -> Command {
    with_resource_limit(&lab.node_command(1), &format!("trap '' XFSZ; ulimit -f {blocks}"))
}

/// Starts three nodes, and limits the files of node 1 to `blocks`. Appends strings of slightly more than `string_bytes`
/// until node 1 has logged `error_count` errors. Returns the cluster and the number of strings, all acknowledged.
#[cfg(target_os = "linux")]
fn append_until_errors(
    settings: &[(&str, &str)],
    blocks: u32,
    string_bytes: usize,
    error_count: usize,
) -> (LabCluster, usize) {
    let mut lab = LabCluster::new_stopped(3, &[&STABLE_TIMERS, settings].concat());
    let command = node_with_file_size_limit(&lab, blocks);
    lab.start_node_with(1, command);
    [2, 3].into_iter().for_each(|node| lab.start_node(node));
    let leader = lab.wait_for_leader();
    let nodes: Vec<_> = (1..=3).map(|node| lab.address(node)).collect();
    let mut strings = 0;
    while lab.log_lines_with(1, " ERROR ").len() < error_count {
        let text = format!("{strings} {}", "x".repeat(string_bytes));
        // Each append has its own deadline, because there are hundreds and a busy disk is slow. Each also opens a new
        // session, which makes the snapshots larger.
        let appended = RetryingClient::new(nodes.clone(), leader - 1).append(&text, Instant::now() + TEST_TIMEOUT);
        appended.unwrap_or_else(|error| lab.fail(&error));
        strings += 1;
        assert!(strings < 1000, "the disk of node 1 never fills up");
    }
    (lab, strings)
}

#[test]
#[cfg(target_os = "linux")] // ulimit -f
fn node_exits_on_full_disk_without_losing_data() {
    let (mut lab, strings) = append_until_errors(&[], 16, 700, 1);
    let error = wait_for_error_exit(&mut lab, 1);
    assert_contains_all(&error, &["/wal.1: cannot write batch", "at byte", "free some disk space"]);
    assert!(lab.connect(1).is_err());
    lab.append("the others go on");
    // Without the limit, the node truncates the partial write and gets the missing entries from the leader.
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs().len(), strings + 1);
    lab.assert_no_violations();
}

/// The test kills all nodes, because a running leader would still have the followers' earlier acknowledgements.
#[test]
fn torn_tail_is_truncated_but_corruption_prevents_start() {
    let mut lab = LabCluster::start_with(3, &STABLE_TIMERS);
    (1..=10).for_each(|number| _ = lab.append(&format!("SET {number}")));
    lab.wait_for_equal_logs();
    (1..=3).for_each(|node| lab.kill(node));
    let (mut torn, mut damaged) = (read(&wal_path(&lab, 1)), read(&wal_path(&lab, 2)));
    // The file is padded with zeros. Put a torn record at the end of its content.
    let end = torn.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    torn.splice(end.., *b"deadbeef 99.1/2 entry 11@1 app");
    write(&wal_path(&lab, 1), &torn);
    let offset = find(&damaged, "\"SET 4\"");
    damaged[offset + 5] ^= 1;
    write(&wal_path(&lab, 2), &damaged);
    let line = damaged[..offset].iter().filter(|byte| **byte == b'\n').count() + 1;

    // Node 2 must leave its file unchanged and report the same error at each start. The others continue without it.
    (1..=3).for_each(|node| lab.start_node(node));
    for _ in 0..2 {
        assert_contains_all(
            &wait_for_error_exit(&mut lab, 2),
            &[
                &format!("{MAIN_SEPARATOR}wal.1: "),
                &format!("line {line}"),
                "byte ",
                "has lost synced data and cannot start",
            ],
        );
        assert!(read(&wal_path(&lab, 2)) == damaged);
        lab.start_node(2);
    }
    wait_for_error_exit(&mut lab, 2);
    assert_eq!(lab.log_lines_with(2, " ERROR ").len(), 3, "{}", lab.recent_output());
    lab.append("without it");
    assert_eq!(lab.wait_for_equal_logs().len(), 11);
    assert_eq!(lab.count_events(1, |event| matches!(event.fact, EventKind::Disk { .. })), 1, "{}", lab.recent_output());
    lab.assert_no_violations();
}

/// Covers mistakes in starting a node by hand. No failed start may change any data.
#[test]
fn node_refuses_to_start_with_wrong_directory_or_busy_port() {
    let mut lab = LabCluster::start_with(3, &STABLE_TIMERS);
    lab.append("SET 5");
    let before = lab.wait_for_equal_logs();
    let (free_address, busy_address) = (format!("127.0.0.1:{}", free_port()), lab.address(2).to_string());
    // There are no nodes 8 and 9, so their directory paths are unused.
    #[cfg(target_os = "linux")] // /dev/null fails to sync
    let dev_null_dir = {
        let dir = lab.data_dir(8);
        fs::create_dir(&dir).unwrap();
        std::os::unix::fs::symlink("/dev/null", dir.join("wal.1")).unwrap();
        dir
    };
    let (three_peers, five_peers) = (lab.peer_list(), format!("{},4=127.0.0.1:9,5=127.0.0.1:10", lab.peer_list()));
    let (node_1_dir, new_dir) = (lab.data_dir(1), lab.data_dir(9));
    for (id, peers, listen, dir, parts) in [
        ("1", &three_peers, &free_address, &node_1_dir, &["node_1: ", "in use by another node", "--data-dir"][..]),
        ("1", &three_peers, &busy_address, &new_dir, &["cannot listen on", &busy_address, "--listen"]),
        (
            "2",
            &three_peers,
            &free_address,
            &node_1_dir,
            &["belongs to node_1 of 3", "this is node_2 of 3", "--id 1", "--data-dir"],
        ),
        ("1", &five_peers, &free_address, &node_1_dir, &["node_1 of 3", "node_1 of 5", "--cluster-size 3"]),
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
        assert_contains_all(&error, parts);
        // Only the first case needs node 1 to be running.
        lab.kill(1);
    }
    assert!(!new_dir.exists(), "a node that failed to start has created its data directory");
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs(), before);
    lab.assert_no_violations();
}

#[test]
fn node_exits_if_stdout_is_closed() {
    let lab = LabCluster::new_stopped(1, &[]);
    let mut child = lab.node_command(1).spawn().unwrap_or_else(|error| panic!("cannot run the node: {error}"));
    let _stdin = child.stdin.take();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap_or_else(|error| panic!("{error}"));
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), error.lines().count()), (Some(1), 1), "{error}");
    assert_contains_all(&error, &["standard output", "cannot write the log output"]);
}

/// Finds the node's highest-numbered file whose name starts with `prefix`. Returns its number and path.
fn newest_file(lab: &LabCluster, node: usize, prefix: &str) -> Option<(u64, PathBuf)> {
    let files = fs::read_dir(lab.data_dir(node)).ok()?;
    let numbered = files.filter_map(|file| {
        let path = file.ok()?.path();
        Some((path.file_name()?.to_str()?.strip_prefix(prefix)?.parse().ok()?, path))
    });
    numbered.max()
}

#[test]
fn leader_rewrites_corrupt_snapshot_from_memory() {
    check_bit_rot_is_repaired(200);
}

#[test]
#[ignore = "long"]
fn leader_rewrites_corrupt_snapshot_of_several_chunks() {
    // A snapshot is sent in chunks of 256 KiB.
    check_bit_rot_is_repaired(60_000);
}

/// Corrupts the leader's log file, which is harmless because a snapshot replaces it. Then corrupts the snapshot that a
/// lagging follower needs. The leader must rewrite it from memory, and log one ERROR line, not one per heartbeat.
fn check_bit_rot_is_repaired(string_bytes: usize) {
    let mut lab = LabCluster::start_with(3, &[SMALL_LOG, STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    let leader = lab.wait_for_leader();
    let [lagging, stopped] = lab.other_nodes(leader)[..] else { panic!() };
    lab.append("SET 0");
    lab.wait_for_equal_logs();
    lab.kill(lagging);
    let log = wal_path(&lab, leader);
    write_byte(&log, find(&read(&log), "SET 0"), b'X');
    // Append until a large snapshot has just been taken. The next one is not due until the log is twice as large.
    let (mut strings, text) = (1, "é\"".repeat(string_bytes / 3));
    let path = lab.wait_until("a large snapshot is complete", || {
        lab.append(&format!("{strings} {text}"));
        strings += 1;
        let status = lab.status(leader)?;
        let (number, path) = newest_file(&lab, leader, "snapshot.")?;
        let is_complete = newest_file(&lab, leader, "wal.")?.0 == number;
        (is_complete && status.log_len < 5 && status.snapshot_bytes > 10 * string_bytes as u64).then_some(path)
    });
    lab.kill(stopped);
    let mut snapshot = read(&path);
    let offset = snapshot.len() / 2;
    snapshot[offset] ^= 1;
    write(&path, &snapshot);
    lab.start_node(lagging);
    // Only the leader and the lagging follower are running, so this commits only if the snapshot transfer succeeds.
    lab.append("committed by the leader and the one that was behind");
    lab.wait_for_log_lines(leader, " ERROR ", 1);
    let errors = lab.log_lines_with(leader, " ERROR ");
    assert_eq!(errors.len(), 1, "{}", lab.recent_output());
    assert_contains_all(&errors[0], &["snapshot on this node's disk is damaged", "writing a new one from memory"]);
    assert_eq!(lab.wait_for_equal_logs().len(), strings + 1);
    assert!(lab.log_lines_with(lagging, " ERROR ").len() <= 2, "{}", lab.recent_output());
    lab.assert_no_violations();
}

#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // ulimit -f
fn failed_snapshot_is_retried_only_after_log_grows() {
    // Files are limited to 20 KiB. The log files and the first snapshot fit. The second snapshot is three times as
    // large as the first, and does not fit.
    let (mut lab, strings) = append_until_errors(&[("SNAPSHOT_LOG_BYTES", "8000")], 40, 100, 2);
    let number = |prefix| newest_file(&lab, 1, prefix).map(|(number, _)| number);
    assert_eq!(number("wal."), Some(4), "expected one good and two failed snapshots: {}", lab.recent_output());
    assert_eq!(number("snapshot."), Some(2));
    assert!(read(&lab.data_dir(1).join("wal.3")).len() > 16_000, "{}", lab.recent_output());
    assert!(!lab.data_dir(1).join("snapshot.4.tmp").exists());
    for error in lab.log_lines_with(1, " ERROR ") {
        assert_contains_all(
            &error,
            &["/snapshot.", ".tmp: cannot write the snapshot", "free some disk space", "The node keeps running"],
        );
    }
    lab.kill(1);
    lab.append("the others go on");
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs().len(), strings + 1);
    lab.wait_until("a snapshot exceeds the former file size limit", || {
        lab.append(&"more".repeat(1000));
        newest_file(&lab, 1, "snapshot.").filter(|(_, path)| read(path).len() > 20 * 1024)
    });
    lab.assert_no_violations();
}

#[test]
#[cfg(target_os = "linux")] // ulimit -f
fn follower_discards_received_snapshot_while_disk_is_full() {
    let mut lab = LabCluster::start_with(3, &[SMALL_LOG, STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    lab.append("before");
    lab.wait_for_equal_logs();
    lab.kill(1);
    for number in 1..=40 {
        lab.append(&format!("{number} {}", "x".repeat(200)));
    }
    let command = node_with_file_size_limit(&lab, 8);
    lab.start_node_with(1, command);
    // The node keeps running, and logs one error for all three attempts.
    lab.wait_for_log_lines(1, "SNAPSHOT   receiving", 3);
    let errors = lab.log_lines_with(1, " ERROR ");
    assert_eq!(errors.len(), 1, "{}", lab.recent_output());
    assert_contains_all(&errors[0], &["/received.", ".tmp: cannot write the snapshot at byte", "free some disk space"]);
    lab.kill(1);
    lab.start_node(1);
    lab.wait_for_equal_logs();
    lab.assert_no_violations();
}
