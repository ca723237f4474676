//! Tests the client with a list of addresses that is shorter or longer than the cluster, or leads to another one.

use std::process::Output;

use crate::common::TestCluster;
use crate::common::client_harness::{
    FOLLOWER_STATUS, MockNode, reply_line, run_client, run_until_timeout, unused_address, utf8,
};
use crate::common::web::WebServer;

#[track_caller]
fn assert_list_is_blamed(output: &Output, exit_code: i32, problem: &str) {
    assert_eq!(output.status.code(), Some(exit_code), "{output:?}");
    assert!(utf8(&output.stderr).contains(problem), "{output:?}");

    let text = [utf8(&output.stdout), utf8(&output.stderr)].concat();
    assert!(!text.contains("majority") && !text.contains("rejoin"), "{text}");
}

#[test]
fn commands_report_a_list_that_does_not_fit_the_cluster() {
    let cluster = TestCluster::start_with_fixed_leader(5, &[("FAULTS", "on")]);
    cluster.append("grüße");
    cluster.wait_for_equal_logs();
    let mut addresses = Vec::from_iter((1..=5).map(|node| cluster.address(node).to_string()));
    addresses.push(unused_address());
    let run =
        |count: usize, command: &str| run_client(&[&addresses[..count].join(",")], &Vec::from_iter(command.split(' ')));

    for count in [1, 5] {
        assert!(!utf8(&run(count, "status").stderr).contains("CLUSTER"), "{count} addresses");
    }
    for count in [1, 3] {
        let output = run(count, "split-vote");
        assert_list_is_blamed(&output, 1, &format!("CLUSTER lists {count} of 5 nodes"));
        assert_eq!(utf8(&output.stdout), "", "the command must not start an election");
    }

    for (command, exit_code) in [
        ("status", 0),
        ("status --json", 0),
        ("partition 3,4 1,2,5", 2),
        ("partition 1,2,3", 2),
        ("fault 5 crash", 2),
        ("log --node node_5", 2),
        ("scenario --live figure8", 2),
        ("partition 1", 1),
        ("heal", 1),
    ] {
        assert_list_is_blamed(&run(3, command), exit_code, "CLUSTER lists 3 of 5 nodes");
    }
    for command in ["partition 1", "heal"] {
        assert_list_is_blamed(&run(6, command), 1, "CLUSTER lists 6 addresses, but the cluster size is 5");
    }

    let web = WebServer::start_for_cluster(&addresses[..3].join(","), 3, &[]);
    for (path, body) in [("/admin/partition", r#"{"parts":"1"}"#), ("/admin/heal", "{}")] {
        let error = web.post(1, path, body).expect_status(503).error();
        assert!(error.starts_with("not every node was reached, because CLUSTER lists 3 of 5 nodes"), "{error}");
    }
}

#[test]
fn timeout_with_a_short_list_says_so() {
    let status = FOLLOWER_STATUS.replace("leader=node_1", "leader=none").replace("size=3", "size=5");
    let node = MockNode::with_status(&status, |_| reply_line("error no-leader"));

    let addresses = [&*unused_address(), &node.address, &unused_address()];
    for output in run_until_timeout(&addresses, &[&["append", "ü"]]) {
        let finding = " CLUSTER lists 3 of 5 nodes";
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(utf8(&output.stderr).contains(finding), "{output:?}");
        assert!(!utf8(&output.stderr).contains("heal"), "it would not reach node_4 and node_5: {output:?}");
        assert!(utf8(&output.stderr).contains("help: if node_1 and node_3 are stopped"), "{output:?}");
    }
}

#[test]
fn write_never_reaches_the_cluster_of_one_wrong_address() {
    let [mut own, other] = [3, 1].map(|size| TestCluster::start_with_fixed_leader(size, &[("FAULTS", "on")]));
    for cluster in [&own, &other] {
        cluster.append("first");
        cluster.wait_for_equal_logs();
    }
    // The wrong address takes the place of node_1, the leader.
    let addresses = [other.address(1), own.address(2), own.address(3)].map(|address| address.to_string());
    let run = |arguments: &[&str]| run_client(&[&addresses.join(",")], arguments);
    let assert_refused = |arguments: &[&str], last_words: &str| {
        let output = run(arguments);
        let stderr = utf8(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(stderr.contains("these addresses are not one cluster") && stderr.contains(last_words), "{stderr}");
    };

    let output = run(&["append", "grüße"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(own.wait_for_equal_logs().len(), 2);
    assert_refused(&["append", "--node", "1", "x"], "not written");
    assert_refused(&["scenario", "--live", "typical-run"], "none was changed");

    own.kill(3);
    assert_refused(&["append", "x"], "not written");
    assert_refused(&["put", "a", "x"], &format!("{}: connection refused", addresses[2]));
    assert_refused(&["log", "--follow"], &format!("{}: has cluster ID ", addresses[0]));

    assert_eq!(own.wait_for_equal_logs().len(), 2);
    assert_eq!(other.wait_for_equal_logs().len(), 1);
}

#[test]
fn faults_reach_no_node_if_the_list_has_two_clusters() {
    let [own, other] = [3, 1].map(|size| TestCluster::start_with_fixed_leader(size, &[("FAULTS", "on")]));
    for cluster in [&own, &other] {
        cluster.append("first");
        cluster.wait_for_equal_logs();
    }
    let mixed_list = [other.address(1), own.address(2), own.address(3)].map(|address| address.to_string()).join(",");
    let own_list = format!("{},{}", own.address(2), own.address(3));
    let active_faults = |cluster: &TestCluster, node| cluster.request(node, "faults").unwrap().len() - 1;
    assert_eq!(own.inject_fault(3, "delay 2 1ms").unwrap(), "ok fault");

    for arguments in
        [&["fault", "1", "timer", "off"][..], &["fault", "2", "timer", "off"], &["partition", "2"], &["heal"]]
    {
        let output = run_client(&[&mixed_list], arguments);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(utf8(&output.stderr).ends_with(&format!(" --cluster {own_list}\n")), "{output:?}");
    }
    let web = WebServer::start_for_cluster(&mixed_list, 3, &[]);
    assert!(web.post(1, "/admin/heal", "{}").expect_status(503).error().contains("not one cluster"));
    assert_eq!([active_faults(&other, 1), active_faults(&own, 2), active_faults(&own, 3)], [0, 0, 1]);

    let node_2_twice = format!("{},{},localhost:{}", own.address(1), own.address(2), own.address(2).port());
    let output = run_client(&[&node_2_twice], &["heal"]);
    assert!(output.status.code() == Some(1) && utf8(&output.stderr).contains("failed on node_3"), "{output:?}");

    // The suggested list lacks node_1, so the exit code is not 0.
    let output = run_client(&[&own_list], &["heal"]);
    assert_eq!(utf8(&output.stdout), "node_2: healed\nnode_3: healed\n", "{output:?}");
    assert_eq!(active_faults(&own, 3), 0);
}

#[test]
fn web_server_leaves_another_cluster_once_its_own_has_started() {
    let mut own = TestCluster::new_stopped(3, &[]);
    let other = TestCluster::start(1);
    other.append("first");
    let addresses = [own.address(1), own.address(2), other.address(1)].map(|address| address.to_string());
    let web = WebServer::start_for_cluster(&addresses.join(","), 3, &[]);
    // Only the other cluster replies, so the server cannot know better.
    web.post(1, "/keys/a", r#"{"type":"PUT","value":"früh"}"#).expect_status(204);
    web.get(1, "/keys/a").expect_status(200);

    own.start_node(1);
    own.start_node(2);
    own.append("own");
    own.wait_for_equal_logs();

    web.post(1, "/keys/log", r#"{"type":"APPEND","value":"spät"}"#).expect_status(204);
    assert_eq!(web.get(1, "/keys/log").expect_status(200).body, "[\"own\",\"spät\"]\n");
}
