//! Tests real nodes that start from copies of their data directories, such as backups. Besides the log, a data
//! directory contains the file `committed`, which holds the id of the node's last committed entry.

use std::fs;
use std::process::Stdio;

use crate::common::{LabCluster, TempDir, client_harness, copy_dir, free_port};
use crate::missing_entry::{commit_on_all_nodes, kill_all};

const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "600-1000"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// Kills all nodes, and replaces their data directories with the copies in `backup`.
fn restore(lab: &mut LabCluster, backup: &TempDir) {
    for node in lab.running_nodes() {
        lab.kill(node);
    }
    for node in 1..=3 {
        fs::remove_dir_all(lab.data_dir(node)).expect("the data directory exists");
        copy_dir(&backup.path().join(node.to_string()), &lab.data_dir(node));
    }
}

/// Restores a backup in which node_3 has the newest copy. If the other two nodes elect a leader before node_3 starts,
/// node_3 reports a conflict. Starting node_3 first recovers all entries, as "Copies of a running cluster" in
/// `client/docs/data.md` describes.
fn check_restore_of_running_cluster(snapshot_log_bytes: &str) {
    let mut lab = LabCluster::start_with(3, &[&TIMERS[..], &[("SNAPSHOT_LOG_BYTES", snapshot_log_bytes)]].concat());
    lab.wait_until_all_trusted();
    let backup = TempDir::new();
    let back_up = |node: usize| copy_dir(&lab.data_dir(node), &backup.path().join(node.to_string()));
    lab.append("old");
    lab.wait_for_equal_logs();
    (1..=2).for_each(back_up);
    (1..9).for_each(|number| _ = lab.append(&format!("new {number}")));
    let last_entry = lab.append("new 9");
    let full_log = lab.wait_for_equal_logs();
    lab.wait_until("node_3 has saved its last committed entry", || {
        let content = fs::read_to_string(lab.data_dir(3).join("committed")).ok()?;
        content.starts_with(&format!("{last_entry} ")).then_some(())
    });
    back_up(3);

    restore(&mut lab, &backup);
    (1..=2).for_each(|node| lab.start_node(node));
    lab.append("since the restore");
    let leader = lab.wait_for_leader();
    lab.start_node(3);
    let conflict_error = format!("leader node_{leader} has a conflicting log");
    lab.wait_for_log_lines(3, &conflict_error, 1);
    let status = client_harness::run_client(&[&lab.peer_list()], &["status"]);
    let stdout = client_harness::utf8(&status.stdout);
    assert!(
        stdout.contains("\nnode_3 has a log that conflicts with the leader's, and accepts no entries; "),
        "{stdout}"
    );
    // The leader is node 1 or 2. Kill the other of the two, so that a commit would need node_3.
    lab.kill(3 - leader);
    let output = client_harness::run_client(&[&lab.peer_list()], &["--timeout", "2", "append", "on one node"]);
    assert_eq!(output.status.code(), Some(1), "{}\n{}", client_harness::utf8(&output.stdout), lab.recent_output());
    assert_eq!(lab.log_lines_with(3, "has a conflicting log").len(), 1, "{}", lab.recent_output());
    assert_eq!(lab.status(3).map(|status| status.last), Some(last_entry), "node_3 must keep its log");

    restore(&mut lab, &backup);
    [3, 1].into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_leader();
    lab.start_node(2);
    lab.append("since the restore");
    let restored_log = lab.wait_for_equal_logs();
    assert_eq!(restored_log[..full_log.len()], full_log, "{}", lab.recent_output());
    assert_eq!(lab.log_lines_with(2, "has a conflicting log"), Vec::<String>::new());
}

#[test]
fn newest_copy_is_restored_without_snapshot() {
    check_restore_of_running_cluster("4194304");
}

#[test]
fn newest_copy_is_restored_with_snapshot() {
    check_restore_of_running_cluster("256");
}

/// Starts the newest copy together with an older one, whose file `committed` refers to an entry that no log contains.
/// No leader is elected until that file is deleted.
#[test]
fn newest_copy_wins_after_stale_committed_file_is_deleted() {
    let (mut lab, backup) = (LabCluster::start_with(3, &TIMERS), TempDir::new());
    let back_up = |node: usize| copy_dir(&lab.data_dir(node), &backup.path().join(node.to_string()));
    lab.wait_until_all_trusted();
    commit_on_all_nodes(&lab, "old");
    (1..=2).for_each(back_up);
    commit_on_all_nodes(&lab, "only in the newest copy");
    let full_log = lab.wait_for_equal_logs();
    back_up(3);
    commit_on_all_nodes(&lab, "in no copy");
    kill_all(&mut lab);
    fs::copy(lab.data_dir(1).join("committed"), backup.path().join("1/committed")).unwrap();

    restore(&mut lab, &backup);
    [3, 1].into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_log_lines(1, " is committed", 1);
    assert_eq!(lab.leader(), None);
    let status = client_harness::run_client(&[&lab.peer_list()], &["status"]);
    assert!(client_harness::utf8(&status.stdout).contains("node_1 is missing a committed entry"), "{status:?}");

    lab.kill(1);
    fs::remove_file(lab.data_dir(1).join("committed")).unwrap();
    lab.start_node(1);
    lab.wait_for_leader();
    lab.start_node(2);
    lab.append("since the restore");
    assert_eq!(lab.wait_for_equal_logs()[..full_log.len()], full_log, "{}", lab.recent_output());
}

/// The backup is copied over a directory that has a newer snapshot. The node must log which files it removes. Restoring
/// into an empty directory, as its message advises, must work.
#[test]
fn node_reports_removing_files_of_older_backup() {
    let mut lab = LabCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", "1000")]);
    lab.append("good");
    let (backed_up_log, backup) = (lab.wait_for_equal_logs(), TempDir::new());
    lab.kill(1);
    copy_dir(&lab.data_dir(1), backup.path());
    lab.start_node(1);
    lab.append(&"mistake ".repeat(200));
    lab.wait_for_log_lines(1, " SNAPSHOT ", 1);
    lab.kill(1);
    copy_dir(backup.path(), &lab.data_dir(1));
    lab.start_node(1);
    lab.wait_for_log_lines(1, ": removed wal.1, which snapshot.2 replaces. If the removed files came from a backup", 1);

    lab.kill(1);
    fs::remove_dir_all(lab.data_dir(1)).expect("the data directory exists");
    copy_dir(backup.path(), &lab.data_dir(1));
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs(), backed_up_log);
}

/// A second process runs on a copy of a follower's directory. Both send the same handshake, so the leader can detect
/// them only because they keep replacing each other's connection.
#[test]
fn leader_reports_two_processes_with_copied_directory() {
    let lab = LabCluster::start_with(3, &TIMERS);
    lab.wait_until_all_trusted();
    let leader = lab.wait_for_leader();
    let follower = leader % 3 + 1;
    let copy = TempDir::new();
    copy_dir(&lab.data_dir(follower), &copy.path().join("data"));
    let mut command = lab.node_command(follower);
    command.env("DATA_DIR", copy.path().join("data")).env("LISTEN", format!("127.0.0.1:{}", free_port()));
    let mut process = command.stdout(Stdio::null()).spawn().unwrap_or_else(|error| panic!("{error}"));
    let expected = format!("two processes run as node_{follower} with copies of one data directory");
    lab.wait_for_log_lines(leader, &expected, 1);
    let lines = lab.log_lines_with(leader, &expected);
    let _ = process.kill().and_then(|()| process.wait());
    assert_eq!(lines[0].matches(" at 127.0.0.1:").count(), 2, "expected both addresses in: {}", lines[0]);
    lab.append("the rest goes on");
}
