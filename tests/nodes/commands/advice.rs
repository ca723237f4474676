//! Tests that the client's hints are safe to follow, and fit the addresses that the user has given.

use crate::common::client_harness::{
    FOLLOWER_STATUS, LEADER_STATUS, MockNode, reply_line, run_client, run_until_timeout, unused_address, utf8,
};

#[test]
fn suggested_command_addresses_the_same_cluster() {
    let node = MockNode::with_status(LEADER_STATUS, |_| reply_line("ok fault"));
    let command = ["fault", "1", "timer", "off"];

    // The first argument of `run_client` is the environment variable CLUSTER.
    for variable in [String::new(), unused_address()] {
        let output = run_client(&[&variable], &[&["--cluster", &node.address], &command[..]].concat());
        assert!(utf8(&output.stdout).contains(&format!(" --cluster {} heal`", node.address)), "{output:?}");
    }

    let output = run_client(&[&node.address], &command);
    assert!(utf8(&output.stdout).contains("heal`") && !utf8(&output.stdout).contains("--cluster"), "{output:?}");
}

#[test]
fn other_service_is_not_reported_as_missing_majority() {
    let services =
        ["HTTP/1.1 400 Bad Request\r", "\0\x01binary"].map(|reply| MockNode::new(move |_| reply_line(reply)));
    let addresses = [&*services[0].address, &services[1].address];
    let commands = [&["status"][..], &["append", "x"], &["log", "--stale"], &["heal"], &["split-vote"]];
    for output in run_until_timeout(&addresses, &commands) {
        let text = [utf8(&output.stdout), utf8(&output.stderr)].concat();
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("another service answers: \"HTTP/1.1 400"), "{text}");
        assert!(text.contains("help: check the addresses") && !text.contains("majority"), "{text}");
    }

    let status = FOLLOWER_STATUS.replace("leader=node_1", "leader=none");
    let node = MockNode::with_status(&status, |_| reply_line("end-of-faults"));
    let output = run_client(&[addresses[0], &node.address, addresses[1]], &["status"]);
    let text = utf8(&output.stdout);
    assert!(text.matches("another service answers").count() == 2 && !text.contains("majority"), "{text}");
}

#[test]
fn node_with_unreadable_status_is_not_called_another_service() {
    let node = MockNode::new(|_| reply_line("status node=node_1 role=witness"));
    let output = run_client(&[&node.address], &["status"]);
    assert!(utf8(&output.stdout).contains("cannot parse the node's status: "), "{output:?}");
}

#[test]
fn status_advises_no_deletion_for_the_disk_of_another_cluster() {
    let status = LEADER_STATUS.replace("untrusted=none", "untrusted=node_2:other-cluster");
    let node = MockNode::with_status(&status, |_| reply_line("end-of-faults"));

    let output = run_client(&[&node.address], &["status"]);
    let warning = "node_2 has the disk of another cluster and is not trusted; help: delete no data, and follow";
    assert!(utf8(&output.stdout).contains(warning), "{output:?}");
}
