//! Tests that the client's hints are safe to follow, and fit the addresses that the user has given.

use std::thread;

use crate::common::TestCluster;
use crate::common::client_harness::{
    FOLLOWER_STATUS, GIVE_UP_TIMEOUT, LEADER_STATUS, MockNode, assert_gave_up, reply_line, run_client,
    run_until_timeout, unused_address, utf8,
};
use crate::common::web::WebServer;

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

/// The nodes stay connected, so only their faults explain the timeout.
#[test]
fn timeout_has_the_reason_that_status_gives() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[("FAULTS", "on")]);
    cluster.append("eins");
    let leader = cluster.wait_for_leader();
    let term = cluster.status(leader).unwrap().term;
    let [a, b] = cluster.other_nodes(leader)[..] else { panic!("three nodes") };

    assert_eq!(cluster.inject_fault(leader, &format!("hold {a} {b}")).unwrap(), "ok fault");
    let reason =
        format!("Cannot commit: node_{leader} is the leader of term {term}, but it is cut off from node_{a}, node_{b}");

    let status = run_client(&[&cluster.peer_list()], &["status"]);
    assert!(utf8(&status.stdout).ends_with(&format!("\n{reason}.\n")), "{status:?}");

    let web = WebServer::start(&cluster, &["--timeout", GIVE_UP_TIMEOUT]);
    let (output, response) = thread::scope(|scope| {
        let response = scope.spawn(|| web.post(1, "/keys/a", r#"{"type": "PUT", "value": "ü"}"#));
        let output = run_client(&[&cluster.peer_list()], &["--timeout", GIVE_UP_TIMEOUT, "append", "grüße"]);
        (output, response.join().unwrap())
    });

    let explanation = format!(" s\n  {reason}.\nhelp: to remove all faults, run `");
    assert_gave_up(&output, &[&explanation, "\nnote: it may still be committed"]);
    let expected = format!(
        "not confirmed: put \"a\" \"ü\" (it may still be committed): the leader did not answer within \
         {GIVE_UP_TIMEOUT} s. {reason}; help: see GET /admin/cluster"
    );
    assert_eq!(response.expect_status(503).error(), expected);
}

/// A read from one node asks the others only at times, so their last replies may be forgotten.
#[test]
fn timeout_does_not_blame_a_node_that_answers() {
    let leader = MockNode::with_status(LEADER_STATUS, |_| reply_line("end-of-faults"));
    let follower =
        MockNode::with_status(FOLLOWER_STATUS, |_| reply_line("error no-leader not ready: it is catching up"));

    for output in run_until_timeout(&[&leader.address, &follower.address], &[&["log", "--node", "2"]]) {
        assert_gave_up(&output, &["node_2 was not ready", "\nhelp: for details, run `"]);
    }
}
