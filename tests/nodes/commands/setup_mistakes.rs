//! Tests what `client status` says about a cluster that is set up wrongly.

use std::net::SocketAddr;

use crate::common::client_harness::{
    FOLLOWER_STATUS, LEADER_STATUS, MockNode, reply_line, run_client, unused_address, utf8,
};
use crate::common::{SLOW_TIMERS, TestCluster, free_port, wait_until};

/// Runs `client status`, and returns the lines below the table, except the one about the leader's load.
fn notes(addresses: &[impl ToString]) -> Vec<String> {
    let list = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(",");
    let output = run_client(&[&list], &["status"]);
    let notes = utf8(&output.stdout).lines().skip(1 + addresses.len());
    notes.filter(|note| !note.contains(" entries/s, ")).map(str::to_string).collect()
}

/// Waits until there is exactly one note, and it contains all `parts`.
#[track_caller]
fn wait_for_only_note(addresses: &[SocketAddr], parts: &[&str]) {
    let is_expected = |note: &String| parts.iter().all(|part| note.contains(part));
    wait_until(&format!("{parts:?}"), || notes(addresses), |notes| matches!(&notes[..], [note] if is_expected(note)));
}

fn addresses(cluster: &TestCluster) -> [SocketAddr; 3] {
    [1, 2, 3].map(|node| cluster.address(node))
}

#[test]
fn stopped_node_of_a_new_cluster_only_needs_a_start() {
    let mut cluster = TestCluster::start_two_of_three();
    wait_for_only_note(&addresses(&cluster), &["node_3 has not joined the cluster yet; help: if it is stopped, start"]);

    cluster.start_node(3);
    wait_until("the note is gone", || notes(&addresses(&cluster)), Vec::is_empty);
}

#[test]
#[ignore = "long"]
fn node_that_nobody_can_connect_to_is_named() {
    let mut cluster = TestCluster::start_two_of_three();
    let wrong_address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let mut command = cluster.node_command(3);
    command.env("LISTEN", wrong_address.to_string());
    cluster.start_node_with(3, command);

    let expected = "node_1 and node_2 cannot connect to node_3, although node_3 is running; help: check the firewall";
    let notes = wait_until(
        expected,
        || notes(&[cluster.address(1), cluster.address(2), wrong_address]),
        |notes| notes.iter().any(|note| note.starts_with(expected)),
    );
    assert_eq!(notes.iter().filter(|note| note.contains("cannot connect")).count(), 1, "{notes:?}");
}

/// Starts a mock node with these faults. It answers with each of `statuses` in turn, and then repeats the last one.
fn mock_node(statuses: &[&str], faults: &'static str) -> MockNode {
    let mut statuses = Vec::from_iter(statuses.iter().map(ToString::to_string));
    MockNode::new(move |line| match line {
        "status" if statuses.len() > 1 => reply_line(&statuses.remove(0)),
        "status" => reply_line(&statuses[0]),
        "faults" => reply_line(&format!("{faults}end-of-faults")),
        _ => reply_line("error unknown-command"),
    })
}

#[test]
fn missing_connection_is_no_mistake_after_a_start_or_with_a_fault() {
    let is_reported = |node_1: MockNode, node_2: MockNode| {
        let notes = notes(&[&node_1.address, &node_2.address, &unused_address()]);
        assert!(!notes.iter().any(|note| note.contains("connect to node_3")), "node_3 is stopped: {notes:?}");
        notes.iter().any(|note| note.starts_with("node_1 cannot connect to node_2"))
    };
    let leader = &LEADER_STATUS.replace("node_2:up", "node_2:down");
    let new_leader = &leader.replace("uptime=12.3", "uptime=0.2");
    let follower = &FOLLOWER_STATUS.replace("uptime=2.0", "uptime=12.3");
    let new_follower = FOLLOWER_STATUS;

    assert!(is_reported(mock_node(&[leader], ""), mock_node(&[follower], "")));
    assert!(is_reported(mock_node(&[leader], "fault cut 3\n"), mock_node(&[follower], "")), "a fault on another link");

    assert!(!is_reported(mock_node(&[new_leader], ""), mock_node(&[follower], "")), "node_1 has just started");
    assert!(!is_reported(mock_node(&[leader], ""), mock_node(&[new_follower], "")), "node_2 has just started");
    assert!(!is_reported(mock_node(&[leader], "fault cut 2\n"), mock_node(&[follower], "")), "a fault on node_1");
    assert!(!is_reported(mock_node(&[leader], ""), mock_node(&[follower], "fault cut 1\n")), "a fault on node_2");
    assert!(!is_reported(mock_node(&[leader, LEADER_STATUS], ""), mock_node(&[follower], "")), "node_1 reconnects");
}

#[test]
fn node_with_data_of_another_cluster_is_named() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.append("précieux");
    cluster.wait_for_equal_logs();
    let old_id = cluster.request(1, "cluster").unwrap().concat();
    for node in 1..=3 {
        cluster.kill(node);
    }

    // Nodes 2 and 3 form a new cluster.
    for node in [2, 3] {
        std::fs::remove_dir_all(cluster.data_dir(node)).unwrap();
    }
    cluster.start_node(2);
    assert_eq!(cluster.wait_until("node_2 runs", || cluster.request(2, "cluster").ok()), ["cluster id=none"]);
    cluster.start_node(3);
    cluster.append("new");
    cluster.wait_for_equal_logs();

    cluster.start_node(1);
    let old_side = format!("{} on node_1", old_id.strip_prefix("cluster id=").unwrap());
    let parts = ["not one cluster: the cluster ID is ", &old_side, " on node_2 and node_3", "only copy of its strings"];
    wait_for_only_note(&addresses(&cluster), &parts);
    cluster.wait_for_log_lines(2, "cannot connect to node_1: ", 1);
}

#[test]
fn forgotten_id_is_named() {
    let mut cluster = TestCluster::start_two_of_three();
    let mut command = cluster.node_command(2);
    command.env("LISTEN", cluster.address(3).to_string()).env("DATA_DIR", cluster.data_dir(3));
    cluster.start_node_with(3, command);

    let places = format!("node_2 answers at {} and {}: ", cluster.address(2), cluster.address(3));
    wait_for_only_note(
        &addresses(&cluster),
        &[&places, "the same --id", "lists one node twice", "If nodes do not connect"],
    );
}

#[test]
fn address_of_another_healthy_cluster_is_named() {
    let [own, other] = [3, 2].map(TestCluster::start);
    let other_side = format!(" on {}", other.address(2));
    let parts = ["not one cluster: the cluster ID is ", &other_side, "; help: correct CLUSTER"];
    wait_for_only_note(&[own.address(1), other.address(2), own.address(3)], &parts);
}

/// Each further request would cost a round trip, and could meet the node in another state.
#[test]
fn cluster_id_busy_state_and_sync_time_come_from_the_status() {
    let slow_leader = LEADER_STATUS.replace("syncing=0.0", "syncing=2.5");
    let node_1 = mock_node(&[&format!("{slow_leader} cluster=00000000000000a1")], "");
    let node_2 = mock_node(&[&format!("{FOLLOWER_STATUS} busy=yes cluster=00000000000000a2")], "");

    let notes = notes(&[&node_1.address, &node_2.address]).concat();

    for expected in [
        "node_1: slow disk: a sync started 2.5 s ago",
        "node_2: busy: the node's standard output is read too slowly",
        "the cluster ID is 00000000000000a1 on node_1, 00000000000000a2 on node_2",
    ] {
        assert!(notes.contains(expected), "{notes}");
    }
    assert_eq!(node_1.requests(), ["status", "faults"]);
}
