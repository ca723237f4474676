//! Tests node processes that start from copies of their data directories, such as backups. Besides the log, a data
//! directory contains a `committed` file, which holds the id of the node's last committed entry.

use std::fs;
use std::process::Stdio;

use super::missing_entry::{commit_on_all_nodes, kill_all};
use crate::common::{TempDir, TestCluster, client_harness, copy_dir, free_port};

const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "600-1000"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// Kills all nodes, and replaces their data directories with the copies in `backup`.
fn kill_all_and_restore(cluster: &mut TestCluster, backup: &TempDir) {
    for node in cluster.running_nodes() {
        cluster.kill(node);
    }
    for node in 1..=3 {
        fs::remove_dir_all(cluster.data_dir(node)).expect("the data directory exists");
        copy_dir(&backup.path().join(node.to_string()), &cluster.data_dir(node));
    }
}

/// Backs up a running cluster so that node_3's copy is the newest, and restores the backup twice:
///
/// 1. Nodes 1 and 2 elect a leader before node_3 starts. node_3 must report that its log conflicts.
/// 2. node_3 starts first. All entries must be recovered.
fn check_restore_from_live_backup(snapshot_log_bytes: &str) {
    let mut cluster =
        TestCluster::start_with(3, &[&TIMERS[..], &[("SNAPSHOT_LOG_BYTES", snapshot_log_bytes)]].concat());
    cluster.wait_until_all_nodes_trusted();
    let backup = TempDir::new();
    let back_up = |node: usize| copy_dir(&cluster.data_dir(node), &backup.path().join(node.to_string()));
    cluster.append("old");
    cluster.wait_for_equal_logs();
    (1..=2).for_each(back_up);
    (1..9).for_each(|number| _ = cluster.append(&format!("new {number}")));
    let last_entry = cluster.append("new 9");
    let full_log = cluster.wait_for_equal_logs();
    cluster.wait_until("node_3 has saved its last committed entry", || {
        let content = fs::read_to_string(cluster.data_dir(3).join("committed")).ok()?;
        content.starts_with(&format!("{last_entry} ")).then_some(())
    });
    back_up(3);

    kill_all_and_restore(&mut cluster, &backup);
    (1..=2).for_each(|node| cluster.start_node(node));
    cluster.append("since the restore");
    let leader = cluster.wait_for_leader();
    cluster.start_node(3);
    let conflict_error = format!("leader node_{leader} has a conflicting log");
    cluster.wait_for_log_lines(3, &conflict_error, 1);
    cluster.wait_for_log_lines(3, "accepts no entries; help: delete no data, and follow \"Rebuild the cluster\"", 1);
    let json = client_harness::run_client(&[&cluster.peer_list()], &["status", "--json"]);
    assert!(client_harness::utf8(&json.stdout).contains(r#""node_3":"conflicting-log""#), "{json:?}");
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);
    let stdout = client_harness::utf8(&status.stdout);
    assert!(
        stdout.contains(
            "\nnode_3 has a log that conflicts with the leader's, and accepts no entries; help: delete no data, and \
             follow \"Rebuild the cluster\""
        ),
        "{stdout}"
    );
    // Kill the other follower (node 1 or 2), so that a commit needs node_3. The append must then fail.
    cluster.kill(3 - leader);
    let output = client_harness::run_client(
        &[&cluster.peer_list()],
        &["--timeout", client_harness::GIVE_UP_TIMEOUT, "append", "on one node"],
    );
    assert_eq!(output.status.code(), Some(1), "{}\n{}", client_harness::utf8(&output.stdout), cluster.recent_output());
    cluster.flush_log_lines();
    assert_eq!(cluster.log_lines_with(3, "has a conflicting log").len(), 1, "{}", cluster.recent_output());
    assert_eq!(cluster.status(3).map(|status| status.last), Some(last_entry), "node_3 must keep its log");

    kill_all_and_restore(&mut cluster, &backup);
    [3, 1].into_iter().for_each(|node| cluster.start_node(node));
    cluster.wait_for_leader();
    cluster.start_node(2);
    cluster.append("since the restore");
    let restored_log = cluster.wait_for_equal_logs();
    assert_eq!(restored_log[..full_log.len()], full_log, "{}", cluster.recent_output());
    cluster.flush_log_lines();
    assert_eq!(cluster.log_lines_with(2, "has a conflicting log"), Vec::<String>::new());
}

#[test]
#[ignore = "long"]
fn restore_from_newest_copy_works_without_snapshot() {
    check_restore_from_live_backup("4194304");
}

#[test]
fn restore_from_newest_copy_works_with_snapshot() {
    check_restore_from_live_backup("256");
}

/// node_1's `committed` file is copied later than all logs, so it refers to an entry that is missing from the backup.
/// After the restore, node_1 and node_3 cannot elect a leader until the file is deleted.
#[test]
fn restore_works_after_deleting_mismatched_committed_file() {
    let (mut cluster, backup) = (TestCluster::start_with(3, &TIMERS), TempDir::new());
    let back_up = |node: usize| copy_dir(&cluster.data_dir(node), &backup.path().join(node.to_string()));
    cluster.wait_until_all_nodes_trusted();
    commit_on_all_nodes(&cluster, "old");
    (1..=2).for_each(back_up);
    commit_on_all_nodes(&cluster, "only in the newest copy");
    let full_log = cluster.wait_for_equal_logs();
    back_up(3);
    commit_on_all_nodes(&cluster, "in no copy");
    kill_all(&mut cluster);
    fs::copy(cluster.data_dir(1).join("committed"), backup.path().join("1/committed")).unwrap();

    kill_all_and_restore(&mut cluster, &backup);
    [3, 1].into_iter().for_each(|node| cluster.start_node(node));
    cluster.wait_for_log_lines(1, " is committed", 1);
    assert_eq!(cluster.leader(), None);
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);
    assert!(client_harness::utf8(&status.stdout).contains("node_1 is missing a committed entry"), "{status:?}");

    cluster.kill(1);
    fs::remove_file(cluster.data_dir(1).join("committed")).unwrap();
    cluster.start_node(1);
    cluster.wait_for_leader();
    cluster.start_node(2);
    cluster.append("since the restore");
    assert_eq!(cluster.wait_for_equal_logs()[..full_log.len()], full_log, "{}", cluster.recent_output());
}

/// Copies an old backup over a data directory that has a newer snapshot. The node removes the backup's files as
/// obsolete, and must log their names. The log message refers to the manual, which restores into an empty directory,
/// so the test checks that this works.
#[test]
fn node_reports_removing_files_of_older_backup() {
    let mut cluster = TestCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", "1000")]);
    cluster.append("good");
    let (backed_up_log, backup) = (cluster.wait_for_equal_logs(), TempDir::new());
    cluster.kill(1);
    copy_dir(&cluster.data_dir(1), backup.path());
    cluster.start_node(1);
    cluster.append(&"mistake ".repeat(200));
    cluster.wait_for_log_lines(1, " SNAPSHOT ", 1);
    cluster.kill(1);
    copy_dir(backup.path(), &cluster.data_dir(1));
    cluster.start_node(1);
    cluster.wait_for_log_lines(
        1,
        ": removed wal.1, which snapshot.2 replaces. That is harmless, unless the removed files came from a backup",
        1,
    );

    cluster.kill(1);
    fs::remove_dir_all(cluster.data_dir(1)).expect("the data directory exists");
    copy_dir(backup.path(), &cluster.data_dir(1));
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs(), backed_up_log);
}

/// Starts a second process on a copy of a follower's directory. The two processes send identical handshakes. The leader
/// must still detect the duplicate, because each process keeps replacing the other's connection.
#[test]
fn leader_reports_two_processes_with_copied_directory() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    cluster.wait_until_all_nodes_trusted();
    let leader = cluster.wait_for_leader();
    let follower = leader % 3 + 1;
    let copy = TempDir::new();
    copy_dir(&cluster.data_dir(follower), &copy.path().join("data"));
    let mut command = cluster.node_command(follower);
    command.env("DATA_DIR", copy.path().join("data")).env("LISTEN", format!("127.0.0.1:{}", free_port()));
    let mut process = command.stdout(Stdio::null()).spawn().unwrap_or_else(|error| panic!("{error}"));
    let expected = format!("two processes run as node_{follower} with copies of one data directory");
    cluster.wait_for_log_lines(leader, &expected, 1);
    let lines = cluster.log_lines_with(leader, &expected);
    let _ = process.kill().and_then(|()| process.wait());
    assert_eq!(lines[0].matches(" at 127.0.0.1:").count(), 2, "expected both addresses in: {}", lines[0]);
    assert!(lines[0].contains("help: stop the one with the older data"), "{}", lines[0]);
    cluster.append("the rest goes on");
}
