//! Tests nodes that have lost a committed entry from their log. In most tests, the lost entry contains the string
//! "precious".
//!
//! A node saves the id of its last committed entry in a file named `committed`. If its log lacks that entry at startup,
//! the node waits to receive the entry from a leader. It starts no election while it waits.

use std::assert_matches;
use std::fs;

use crate::common::{TestCluster, client_harness};
use raft_lab::event::EventKind;
use raft_lab::types::EntryId;
use raft_lab::verify::property::Property;

const WITH_PRE_VOTE: [(&str, &str); 1] = [("PRE_VOTE", "on")];

/// A way to damage the log file of a stopped node.
#[derive(Clone, Copy)]
enum Damage {
    FlippedBit,
    RemovedLine,
}

fn read_committed_file(cluster: &TestCluster, node: usize) -> String {
    fs::read_to_string(cluster.data_dir(node).join("committed")).unwrap_or_default()
}

/// Appends a string, and waits until every running node has saved its commit.
pub fn commit_on_all_nodes(cluster: &TestCluster, text: &str) {
    cluster.append(text);
    wait_until_commit_is_saved(cluster);
}

/// Waits until the running nodes have equal logs, and each has saved the id of its last entry in its `committed` file.
fn wait_until_commit_is_saved(cluster: &TestCluster) {
    cluster.wait_for_equal_logs();
    let has_saved_last_id =
        |node| Some(read_committed_file(cluster, node).starts_with(&format!("{} ", cluster.status(node)?.last)));
    cluster.wait_until("every `committed` file contains the last entry id", || {
        cluster.running_nodes().into_iter().all(|node| has_saved_last_id(node) == Some(true)).then_some(())
    });
}

pub fn kill_all(cluster: &mut TestCluster) {
    (1..=cluster.size()).for_each(|node| cluster.kill(node));
}

/// Returns the entry id in the node's `committed` file.
fn saved_commit_id(cluster: &TestCluster, node: usize) -> EntryId {
    let line = read_committed_file(cluster, node);
    let (index, term) =
        line.split(' ').next().and_then(|id| id.split_once('@')).expect("the file starts with an entry id");
    EntryId::new(index.parse().unwrap(), term.parse().unwrap())
}

/// Damages the line of the node's log file that contains "precious". Also removes any later lines, so that the damage
/// is always at the end of the file. (An extra election on a busy machine can add later lines.)
fn damage_precious_entry(cluster: &TestCluster, node: usize, kind: Damage) {
    let path = cluster.data_dir(node).join("wal.1");
    let mut log = fs::read_to_string(&path).unwrap();
    let offset = log.find("precious").expect("the log contains the string");
    match kind {
        Damage::FlippedBit => {
            log.truncate(offset + log[offset..].find('\n').unwrap() + 1);
            log.replace_range(offset..=offset, "q");
        }
        Damage::RemovedLine => log.truncate(log[..offset].rfind('\n').unwrap() + 1),
    }
    fs::write(path, log).unwrap();
}

fn contains_precious(log: &[String]) -> bool {
    log.iter().any(|line| line.ends_with("\"precious\""))
}

fn reports_missing_entry(cluster: &TestCluster, node: usize) -> bool {
    cluster.wait_until("the node reports its status", || cluster.status(node)).has_missing_entry()
}

#[test]
fn status_suggests_starting_stopped_node_with_lost_entry() {
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "precious");
    kill_all(&mut cluster);
    for node in [1, 2] {
        damage_precious_entry(&cluster, node, Damage::RemovedLine);
        cluster.start_node(node);
    }
    let expected = "Cannot commit: no node can get a majority, \
                    because node_1 and node_2 are missing a committed entry. \
                    Unless you have just restored a backup, start node_3";
    let status_output = || client_harness::run_client(&[&cluster.peer_list()], &["status"]).stdout;
    cluster.wait_until(expected, || client_harness::utf8(&status_output()).contains(expected).then_some(()));
}

/// Commits "precious" while the `lagging` nodes are down. Then kills all nodes, and damages that entry on the `damaged`
/// node.
///
/// The damaged and lagging nodes restart first. They form a majority, but none of them has the entry, so they must not
/// elect a leader until the other nodes have restarted.
fn check_committed_entry_survives(cluster: &mut TestCluster, damaged: usize, lagging: &[usize], kind: Damage) {
    commit_on_all_nodes(cluster, "first");
    cluster.wait_until_all_nodes_trusted();
    lagging.iter().for_each(|node| cluster.kill(*node));
    commit_on_all_nodes(cluster, "precious");
    kill_all(cluster);
    let entry = saved_commit_id(cluster, damaged);
    damage_precious_entry(cluster, damaged, kind);

    let count_pre_votes = |cluster: &TestCluster| {
        let lines = cluster.log_lines_with(lagging[0], &format!(" to node_{damaged}"));
        lines.iter().filter(|line| line.contains("pre-vote")).count()
    };
    let (old_leaders, old_event_count, old_pre_vote_count) =
        (cluster.leaders_by_term(), cluster.events(damaged).len(), count_pre_votes(cluster));
    [&[damaged], lagging].concat().into_iter().for_each(|node| cluster.start_node(node));
    cluster.wait_for_log_lines(damaged, &format!(", but {entry} is committed"), 3);
    cluster.wait_until("the damaged node requests a pre-vote", || {
        (count_pre_votes(cluster) > old_pre_vote_count).then_some(())
    });
    cluster.flush_log_lines();
    assert_eq!(cluster.leaders_by_term(), old_leaders, "{}", cluster.recent_output());
    let mut errors = Vec::new();
    for event in cluster.events(damaged).split_off(old_event_count) {
        match event.kind {
            EventKind::State { .. } => cluster.fail(&format!("the damaged node changed its role: {event}")),
            EventKind::Error { text } => errors.push(text),
            _ => {}
        }
    }
    let [error] = &errors[..] else { cluster.fail("expected one ERROR line") };
    let mut expected_parts =
        vec![format!("committed entry {entry} is missing"), "help: follow \"Rebuild the cluster\"".to_owned()];
    expected_parts.extend(cluster.other_nodes(damaged).iter().map(|node| format!("node_{node}")));
    assert!(expected_parts.iter().all(|part| error.contains(part)), "{error}");
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);
    let stdout = client_harness::utf8(&status.stdout);
    assert!(stdout.contains(&format!("\nnode_{damaged} is missing a committed entry")), "{stdout}");
    assert!(!stdout.contains("missing-entry"), "{stdout}");
    let missing = cluster.wait_until("the node reports its status", || cluster.status(damaged)).missing;
    assert_eq!(missing.map(|id| id.to_string()), Some(entry.to_string()));

    let stopped: Vec<usize> = (1..=cluster.size()).filter(|node| !cluster.is_running(*node)).collect();
    stopped.into_iter().for_each(|node| cluster.start_node(node));
    cluster.append("after");
    assert!(contains_precious(&cluster.wait_for_equal_logs()), "{}", cluster.recent_output());
    cluster.wait_for_log_lines(damaged, &format!("recovered committed entry {entry}"), 1);
    cluster.wait_until_all_nodes_trusted();
    let violated: Vec<Property> = cluster.violations().iter().map(|violation| violation.property).collect();
    assert!(violated.contains(&Property::Durability), "the checker must report the data loss: {violated:?}");
    assert!(!violated.contains(&Property::LeaderCompleteness), "{}", cluster.recent_output());
}

#[test]
fn committed_entry_survives_flipped_bit() {
    check_committed_entry_survives(&mut TestCluster::start(3), 1, &[2], Damage::FlippedBit);
}

#[test]
fn committed_entry_survives_truncated_log_with_pre_vote() {
    check_committed_entry_survives(&mut TestCluster::start_with(3, &WITH_PRE_VOTE), 3, &[1], Damage::RemovedLine);
}

#[test]
#[ignore = "long"]
fn committed_entry_survives_in_five_node_cluster() {
    check_committed_entry_survives(&mut TestCluster::start(5), 2, &[4, 5], Damage::FlippedBit);
}

/// A node that has lost its disk rejoins the cluster through the `readmit` command. From then on, it skips the
/// lost-disk check for candidates that confirm its new disk. It must still deny its vote to a candidate that lacks the
/// missing entry.
#[test]
fn readmitted_node_waits_for_missing_entry() {
    let mut cluster = TestCluster::start(3);
    cluster.wait_until_all_nodes_trusted();
    cluster.kill(3);
    fs::remove_dir_all(cluster.data_dir(3)).unwrap();
    cluster.start_node(3);
    cluster.readmit(3);
    check_committed_entry_survives(&mut cluster, 3, &[2], Damage::FlippedBit);
}

#[test]
fn single_node_reports_lost_entry_and_continues() {
    let mut cluster = TestCluster::start(1);
    ["first", "precious"].into_iter().for_each(|text| commit_on_all_nodes(&cluster, text));
    cluster.kill(1);
    let entry = saved_commit_id(&cluster, 1);
    damage_precious_entry(&cluster, 1, Damage::FlippedBit);
    cluster.start_node(1);
    commit_on_all_nodes(&cluster, "after");
    assert_eq!(cluster.wait_for_equal_logs().len(), 2);
    cluster.flush_log_lines();
    let errors = cluster.log_lines_with(1, " ERROR ");
    assert_matches!(&errors[..], [line] if line.contains(&format!("entry {entry} is lost")));
}

#[test]
fn deleting_committed_file_abandons_missing_entry() {
    let mut cluster = TestCluster::start(3);
    cluster.wait_until_all_nodes_trusted();
    cluster.kill(2);
    commit_on_all_nodes(&cluster, "precious");
    kill_all(&mut cluster);
    damage_precious_entry(&cluster, 1, Damage::RemovedLine);
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    assert!(reports_missing_entry(&cluster, 1));
    let output = client_harness::run_client(
        &[&cluster.peer_list()],
        &["--timeout", client_harness::GIVE_UP_TIMEOUT, "append", "x"],
    );
    client_harness::assert_gave_up(&output, &["because node_1 is missing a committed entry", "start node_3"]);
    cluster.kill(1);
    fs::remove_file(cluster.data_dir(1).join("committed")).unwrap();
    cluster.start_node(1);
    cluster.append("after");
    assert!(!contains_precious(&cluster.wait_for_equal_logs()));
}

/// Replaces the log file of node_1 with an older version, so that several committed entries are missing. The test then
/// poses as a leader, and sends and commits only the first missing entry. After another restart, node_1 must still wait
/// for the last one.
#[test]
fn node_keeps_waiting_after_restart_during_catch_up() {
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "first");
    cluster.wait_until_all_nodes_trusted();
    kill_all(&mut cluster);
    let wal_path = cluster.data_dir(1).join("wal.1");
    let (old_wal, old_last_id) = (fs::read(&wal_path).unwrap(), saved_commit_id(&cluster, 1));
    (1..=3).for_each(|node| cluster.start_node(node));
    commit_on_all_nodes(&cluster, "second");
    cluster.kill(2);
    commit_on_all_nodes(&cluster, "precious");
    kill_all(&mut cluster);
    let (committed_file, entry) = (read_committed_file(&cluster, 1), saved_commit_id(&cluster, 1));
    fs::write(&wal_path, old_wal).unwrap();

    cluster.start_node(1);
    cluster.wait_for_log_lines(1, &format!("-> t{}: entry {entry} is committed", entry.term), 1);
    // To pose as node_3, copy its disk id, its cluster id and the next entry from its log file. The file stores them in
    // the same format as the wire protocol.
    let log = fs::read_to_string(cluster.data_dir(3).join("wal.1")).unwrap();
    let field = |name| log.split_whitespace().find(|word| word.starts_with(name)).expect("the log contains the field");
    let next_line = log.lines().rev().find_map(|line| line.split_once(&format!(" entry {}@", old_last_id.index + 1)));
    let (index, term_and_command) = (old_last_id.index + 1, next_line.expect("node_3 has the next entry").1);
    let mut leader = cluster.connect_or_fail(1);
    leader.send(&format!("hello node_3 of 3 {} {}", field("disk="), field("cluster="))).unwrap();
    leader
        .send(&format!(
            "append-entries term={} prev={old_last_id} commit={index} heartbeat=no round=0 entries=1 {index}@{term_and_command}",
            entry.term
        ))
        .unwrap();
    cluster.wait_until("node_1 commits the entry", || cluster.status(1).filter(|status| status.commit == index));
    assert_eq!(read_committed_file(&cluster, 1), committed_file);

    cluster.kill(1);
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    cluster.wait_for_log_lines(1, &format!("committed entry {entry} is missing"), 2);
    cluster.wait_for_log_lines(1, &format!(", but {entry} is committed"), 2);
    cluster.start_node(3);
    cluster.append("after");
    assert!(contains_precious(&cluster.wait_for_equal_logs()), "{}", cluster.recent_output());
}

/// Restarts a cluster from an inconsistent backup, as `cp -r` would make of running nodes. Each node in `nodes_ahead`
/// gets a `committed` file that is newer than all logs, so the file refers to an entry that no node has.
fn check_recovery_from_inconsistent_backup(size: usize, settings: &[(&str, &str)], nodes_ahead: &[usize]) {
    let mut cluster = TestCluster::start_with(size, settings);
    commit_on_all_nodes(&cluster, "first");
    cluster.wait_until_all_nodes_trusted();
    let backup_last_id = saved_commit_id(&cluster, 1);
    let read_file = |cluster: &TestCluster, node, name| {
        (cluster.data_dir(node).join(name), fs::read(cluster.data_dir(node).join(name)).unwrap())
    };
    let mut backup_files: Vec<_> =
        (1..=size).flat_map(|node| ["committed", "wal.1"].map(|name| read_file(&cluster, node, name))).collect();
    (1..9).for_each(|number| _ = cluster.append(&format!("later {number}")));
    commit_on_all_nodes(&cluster, "later 9");
    kill_all(&mut cluster);
    backup_files.extend(nodes_ahead.iter().map(|node| read_file(&cluster, *node, "committed")));
    backup_files.into_iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());

    let missing_ids: Vec<EntryId> = nodes_ahead.iter().map(|node| saved_commit_id(&cluster, *node)).collect();
    (1..=size).for_each(|node| cluster.start_node(node));
    // A node stops waiting once the cluster commits an entry with a later term than the missing entry, or reaches the
    // missing entry's index. If an election happened after the logs were copied, the new leader's term may not be
    // later. In that case, append enough entries to reach the index.
    if missing_ids[0].term > backup_last_id.term {
        (0..missing_ids[0].index).for_each(|_| _ = cluster.append("more"));
    }
    commit_on_all_nodes(&cluster, "after");
    for (node, entry) in nodes_ahead.iter().zip(missing_ids) {
        cluster.wait_for_log_lines(*node, &format!("committed entry {entry} is lost"), 1);
    }
    cluster.wait_until_all_nodes_trusted();
}

#[test]
fn cluster_recovers_if_one_committed_file_is_ahead_of_logs() {
    check_recovery_from_inconsistent_backup(3, &[], &[2]);
}

#[test]
fn cluster_recovers_if_all_committed_files_are_ahead_of_logs() {
    check_recovery_from_inconsistent_backup(3, &[], &[1, 2, 3]);
}

#[test]
#[ignore = "long"]
fn five_nodes_recover_if_all_committed_files_are_ahead_of_logs() {
    check_recovery_from_inconsistent_backup(5, &WITH_PRE_VOTE, &[1, 2, 3, 4, 5]);
}

/// Gives every `committed` file the right entry id but a wrong checksum, so every node considers the entry missing. The
/// nodes must stop waiting, although no peer's log ends before that entry id.
#[test]
fn cluster_recovers_if_all_committed_checksums_mismatch() {
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "precious");
    kill_all(&mut cluster);
    for node in 1..=3 {
        fs::write(cluster.data_dir(node).join("committed"), format!("{} 00000000\n", saved_commit_id(&cluster, node)))
            .unwrap();
        cluster.start_node(node);
        cluster.wait_for_log_lines(node, " is missing from this node's log", 1);
    }
    commit_on_all_nodes(&cluster, "after");
    assert!(contains_precious(&cluster.wait_for_equal_logs()));
}

#[test]
fn node_with_new_disk_discards_committed_file() {
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "precious");
    cluster.wait_until_all_nodes_trusted();
    cluster.kill(3);
    let entry = saved_commit_id(&cluster, 3);
    fs::write(cluster.data_dir(3).join("wal.1"), "").unwrap();
    for start_count in 2..=3 {
        cluster.kill(3);
        cluster.start_node(3);
        cluster.wait_for_log_lines(3, " START ", start_count);
        assert!(!reports_missing_entry(&cluster, 3), "{}", cluster.recent_output());
        cluster.wait_for_log_lines(3, &format!("committed: discarded: it names entry {entry}"), 1);
    }
    cluster.readmit(3);
    assert!(contains_precious(&cluster.wait_for_equal_logs()));
    cluster.flush_log_lines();
    assert_eq!(cluster.log_lines_with(3, "committed: discarded").len(), 1, "{}", cluster.recent_output());
}

#[test]
fn node_ignores_corrupt_committed_file() {
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "precious");
    cluster.wait_until_all_nodes_trusted();
    kill_all(&mut cluster);
    fs::write(cluster.data_dir(1).join("committed"), format!("9{}", &read_committed_file(&cluster, 1)[1..])).unwrap();
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    commit_on_all_nodes(&cluster, "after");
    cluster.wait_for_log_lines(1, "committed: ignored: wrong checksum", 1);
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(1, " ERROR ").is_empty(), "{}", cluster.recent_output());
}

#[test]
fn unwritable_committed_file_is_reported_once_and_retried() {
    let mut cluster = TestCluster::new_stopped(1, &[]);
    let path = cluster.data_dir(1).join("committed");
    fs::create_dir_all(&path).unwrap();
    cluster.start_node(1);
    let [.., last_id] = ["one", "two", "three"].map(|text| cluster.append(text));
    fs::remove_dir(&path).unwrap();
    cluster.wait_until("the file is written", || {
        read_committed_file(&cluster, 1).starts_with(&format!("{last_id} ")).then_some(())
    });
    cluster.flush_log_lines();
    let errors = cluster.log_lines_with(1, " ERROR ");
    assert_matches!(&errors[..], [line] if line.contains("committed: cannot open the file"));
    cluster.assert_no_violations();
}
