//! Tests which PEER lines a node prints when its peers start, stop, or cannot be reached.

use crate::common::client_harness::{run_client, unused_address, utf8};
use crate::common::{TempDir, TestCluster};

/// No election starts by itself. A starting node expects its peers within two heartbeat intervals.
const PATIENT: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "500000-600000"), ("HEARTBEAT_INTERVAL_MS", "200000")];

/// Waits for ten more heartbeats of `leader`. A sender tries to connect at least four times in that second.
fn let_time_pass(cluster: &TestCluster, leader: usize) {
    let count = cluster.log_lines_with(leader, " HEARTBEAT ").len();
    cluster.wait_for_log_lines(leader, " HEARTBEAT ", count + 10);
    cluster.flush_log_lines();
}

#[test]
fn peer_that_starts_a_little_later_is_not_offline() {
    let mut cluster = TestCluster::new_stopped(2, &PATIENT);
    cluster.start_node(1);
    std::thread::sleep(std::time::Duration::from_millis(500));
    cluster.start_node(2);

    cluster.wait_for_log_lines(1, "node_2 connected", 1);
    assert_eq!(cluster.log_lines_with(1, " PEER ").len(), 1, "{}", cluster.recent_output());
}

#[test]
fn peer_that_never_starts_is_offline_with_the_reason() {
    let mut cluster = TestCluster::new_stopped(2, &[]);
    cluster.start_node(1);
    cluster.wait_for_log_lines(1, &format!("node_2 offline: {}: connection refused", cluster.address(2)), 1);
}

#[test]
fn stop_gives_one_line_per_node_and_the_page_still_shows_it() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    let [running, stopped] = cluster.other_nodes(leader)[..] else { panic!() };
    let_time_pass(&cluster, leader);
    let old_counts = [leader, running].map(|node| cluster.log_lines_with(node, " PEER ").len());

    cluster.kill(stopped);
    let_time_pass(&cluster, leader);
    for (node, old_count) in [leader, running].into_iter().zip(old_counts) {
        cluster.wait_for_log_lines(node, &format!("node_{stopped} lost: "), 1);
        assert_eq!(cluster.log_lines_with(node, " PEER ").len(), old_count + 1, "{}", cluster.recent_output());
    }

    let dir = TempDir::new();
    let file = dir.path().join("run.log");
    std::fs::write(&file, Vec::from_iter((1..=3).flat_map(|node| cluster.marked_log_lines(node))).join("\n")).unwrap();
    let page = run_client(&[], &["columns", "--html", "-", file.to_str().unwrap()]);
    let reports = utf8(&page.stdout).split(r#""state":"lost""#).skip(1);
    assert!(reports.filter_map(|rest| rest.split_once(r#""down":"#)).any(|(_, down)| down.starts_with("true")));
}

#[test]
fn running_peer_that_closes_each_connection_is_offline() {
    let cluster = TestCluster::start(2);
    let leader = cluster.wait_for_leader();
    let follower = cluster.other_nodes(leader)[0];

    // The leader gets no more replies, so it closes both connections.
    cluster.inject_fault(leader, &format!("cut {follower}")).unwrap();
    cluster.wait_for_log_lines(follower, ": closed before its hello", 1);
}

/// The peer connects to this node, so it is not stopped.
#[test]
fn peer_that_returns_at_another_address_is_offline() {
    let mut cluster = TestCluster::start_with_fixed_leader(2, &[]);
    cluster.kill(2);
    cluster.wait_for_log_lines(1, "node_2 lost: ", 1);
    let old_count = cluster.log_lines_with(1, "node_2 offline: ").len();

    let mut command = cluster.node_command(2);
    command.env("LISTEN", unused_address());
    cluster.start_node_with(2, command);
    cluster.wait_for_log_lines(1, "node_2 offline: ", old_count + 1);
}

#[test]
fn leader_says_once_per_outage_that_it_cannot_commit() {
    let mut cluster = TestCluster::start_with_fixed_leader(4, &[]);
    let leader = cluster.wait_for_leader();
    let followers = cluster.other_nodes(leader);

    cluster.kill(followers[0]);
    let_time_pass(&cluster, leader);
    assert_eq!(cluster.log_lines_with(leader, "cannot commit"), [""; 0]);

    cluster.kill(followers[1]);
    cluster.wait_for_log_lines(leader, "PEER       no majority (2 of 4): cannot commit", 1);
    let_time_pass(&cluster, leader);
    assert_eq!(cluster.log_lines_with(leader, "cannot commit").len(), 1);

    cluster.start_node(followers[1]);
    cluster.append("grün");
    let_time_pass(&cluster, leader);
    cluster.kill(followers[1]);
    cluster.kill(followers[2]);
    cluster.wait_for_log_lines(leader, "cannot commit", 2);
    cluster.assert_no_violations();
}
