//! Nodes that start from copies of their data directories, with real processes.

use std::fs;
use std::process::Stdio;

use crate::common::{Lab, TempDir, copy_folder, free_port, played};
use crate::missing_entry::{append_everywhere, kill_all};

const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "600-1000"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// The directories of all nodes become those of the backup.
fn restore(lab: &mut Lab, backup: &TempDir) {
    for node in lab.running() {
        lab.kill(node);
    }
    for node in 1..=3 {
        fs::remove_dir_all(lab.data_dir(node)).expect("a directory");
        copy_folder(&backup.path().join(node.to_string()), &lab.data_dir(node));
    }
}

/// The copy of node_3 is the newest. The two others elect a leader before it starts. Then the steps of
/// client/docs/data.md, "Copies of a running cluster", bring everything back.
fn copies_of_a_running_cluster(snapshot_log_bytes: &str) {
    let mut lab = Lab::start_with(3, &[&TIMERS[..], &[("SNAPSHOT_LOG_BYTES", snapshot_log_bytes)]].concat());
    lab.wait_for_trust();
    let backup = TempDir::new();
    let copy = |node: usize| copy_folder(&lab.data_dir(node), &backup.path().join(node.to_string()));
    lab.append("old");
    lab.wait_for_equal_logs();
    (1..=2).for_each(copy);
    (1..9).for_each(|number| _ = lab.append(&format!("new {number}")));
    let newest = lab.append("new 9");
    let all = lab.wait_for_equal_logs();
    lab.wait_until("node_3 notes what is committed", || {
        let note = fs::read_to_string(lab.data_dir(3).join("committed")).ok()?;
        note.starts_with(&format!("{newest} ")).then_some(())
    });
    copy(3);

    restore(&mut lab, &backup);
    (1..=2).for_each(|node| lab.start_node(node));
    lab.append("since the restore");
    let leader = lab.wait_for_leader();
    lab.start_node(3);
    let complaint = format!("leader node_{leader} has a conflicting log");
    lab.wait_for_lines(3, &complaint, 1);
    let status = played::client(&[&lab.peers()], &["status"]);
    let shown = played::text(&status.stdout);
    assert!(shown.contains("\nnode_3 has a log that conflicts with the leader's, and accepts no entries; "), "{shown}");
    lab.kill(3 - leader);
    let output = played::client(&[&lab.peers()], &["--timeout", "2", "append", "on one node"]);
    assert_eq!(output.status.code(), Some(1), "{}\n{}", played::text(&output.stdout), lab.story());
    assert_eq!(lab.lines_with(3, "has a conflicting log").len(), 1, "{}", lab.story());
    assert_eq!(lab.status(3).map(|status| status.last), Some(newest), "it keeps its data");

    restore(&mut lab, &backup);
    [3, 1].into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_leader();
    lab.start_node(2);
    lab.append("since the restore");
    let kept = lab.wait_for_equal_logs();
    assert_eq!(kept[..all.len()], all, "{}", lab.story());
    assert_eq!(lab.lines_with(2, "has a conflicting log"), Vec::<String>::new());
}

#[test]
fn the_newest_copy_without_a_snapshot_is_kept() {
    copies_of_a_running_cluster("4194304");
}

#[test]
fn the_newest_copy_with_a_snapshot_is_kept() {
    copies_of_a_running_cluster("256");
}

/// Follows the same steps if the older of the two started copies has a file `committed` that is newer than every log.
#[test]
fn newest_copy_wins_after_the_older_one_gives_up_its_entry() {
    let (mut lab, backup) = (Lab::start_with(3, &TIMERS), TempDir::new());
    let copy = |node: usize| copy_folder(&lab.data_dir(node), &backup.path().join(node.to_string()));
    lab.wait_for_trust();
    append_everywhere(&lab, "old");
    (1..=2).for_each(copy);
    append_everywhere(&lab, "only in the newest copy");
    let all = lab.wait_for_equal_logs();
    copy(3);
    append_everywhere(&lab, "in no copy");
    kill_all(&mut lab);
    fs::copy(lab.data_dir(1).join("committed"), backup.path().join("1/committed")).unwrap();

    restore(&mut lab, &backup);
    [3, 1].into_iter().for_each(|node| lab.start_node(node));
    lab.wait_for_lines(1, " is committed", 1);
    assert_eq!(lab.leader(), None);
    let status = played::client(&[&lab.peers()], &["status"]);
    assert!(played::text(&status.stdout).contains("node_1 is missing a committed entry"), "{status:?}");

    lab.kill(1);
    fs::remove_file(lab.data_dir(1).join("committed")).unwrap();
    lab.start_node(1);
    lab.wait_for_leader();
    lab.start_node(2);
    lab.append("since the restore");
    assert_eq!(lab.wait_for_equal_logs()[..all.len()], all, "{}", lab.story());
}

/// The backup is copied over a directory with a newer snapshot. The node says what it removes, and its advice works.
#[test]
fn a_backup_over_newer_files_is_not_removed_silently() {
    let mut lab = Lab::start_with(1, &[("SNAPSHOT_LOG_BYTES", "1000")]);
    lab.append("good");
    let (good, backup) = (lab.wait_for_equal_logs(), TempDir::new());
    lab.kill(1);
    copy_folder(&lab.data_dir(1), backup.path());
    lab.start_node(1);
    lab.append(&"mistake ".repeat(200));
    lab.wait_for_lines(1, " SNAPSHOT ", 1);
    lab.kill(1);
    copy_folder(backup.path(), &lab.data_dir(1));
    lab.start_node(1);
    lab.wait_for_lines(1, ": removed wal.1, which snapshot.2 replaces. If the removed files came from a backup", 1);

    lab.kill(1);
    fs::remove_dir_all(lab.data_dir(1)).expect("a directory");
    copy_folder(backup.path(), &lab.data_dir(1));
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs(), good);
}

/// A second process runs with a copy of the directory. Nothing that it says differs, but the two replace each other's
/// connections.
#[test]
fn two_processes_with_copies_of_one_directory_are_named() {
    let lab = Lab::start_with(3, &TIMERS);
    lab.wait_for_trust();
    let leader = lab.wait_for_leader();
    let twin = leader % 3 + 1;
    let copy = TempDir::new();
    copy_folder(&lab.data_dir(twin), &copy.path().join("data"));
    let mut command = lab.command(twin);
    command.env("DATA_DIR", copy.path().join("data")).env("LISTEN", format!("127.0.0.1:{}", free_port()));
    let mut process = command.stdout(Stdio::null()).spawn().unwrap_or_else(|error| panic!("{error}"));
    let name = format!("two processes run as node_{twin} with copies of one data directory");
    lab.wait_for_lines(leader, &name, 1);
    let said = lab.lines_with(leader, &name);
    let _ = process.kill().and_then(|()| process.wait());
    assert_eq!(said[0].matches(" at 127.0.0.1:").count(), 2, "both addresses: {}", said[0]);
    lab.append("the rest goes on");
}
