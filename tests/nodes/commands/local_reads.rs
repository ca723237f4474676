//! Tests local reads (`--stale` and `--node`), which a node serves from its own data without contacting a majority. The
//! node must either serve its data or report that it is not ready. After a restart, a node reads the id of its last
//! committed entry from its `committed` file.

use std::fs;
use std::process::Output;

use crate::common::web::WebServer;
use crate::common::{TempDir, TestCluster, client_harness, copy_dir};
use crate::storage::missing_entry::{commit_on_all_nodes, kill_all};
use raft_lab::event::EventKind;

fn run_client_on(cluster: &TestCluster, arguments: &[&str]) -> Output {
    client_harness::run_client(&[&cluster.peer_list()], arguments)
}

/// Starts a cluster, appends some strings, and sets the key "a". Returns the cluster and the output that `client log`
/// should print.
fn start_with_data(settings: &[(&str, &str)]) -> (TestCluster, String) {
    let cluster = TestCluster::start_with(3, settings);
    (1..=20).for_each(|number| _ = cluster.append(&format!("string {number}")));
    assert!(run_client_on(&cluster, &["put", "a", "cat"]).status.success());
    commit_on_all_nodes(&cluster, "last");
    cluster.wait_until_all_nodes_trusted();
    let log = cluster.wait_for_equal_logs().join("\n") + "\n";
    (cluster, log)
}

fn wait_for_not_ready_error(cluster: &TestCluster, node: usize, reason: &str) {
    let expected = format!("error no-leader not ready: {reason}");
    for request in ["log local", "get \"a\" local", "keys local"] {
        cluster
            .wait_until(&expected, || cluster.request(node, request).ok().filter(|reply| *reply == [expected.clone()]));
    }
}

fn check_lone_node_serves_data(settings: &[(&str, &str)]) {
    let (mut cluster, log) = start_with_data(settings);
    kill_all(&mut cluster);
    let old_event_count = cluster.events(2).len();
    cluster.start_node(2);
    let status_before = cluster.wait_until("the node reports its status", || cluster.status(2));
    let output = run_client_on(&cluster, &["log", "--stale"]);
    client_harness::assert_success(&output, &log);
    let applied_notice = format!("applied through {},", status_before.last.index);
    assert!(client_harness::utf8(&output.stderr).contains(&applied_notice), "{}", client_harness::utf8(&output.stderr));
    client_harness::assert_success(&run_client_on(&cluster, &["get", "a", "--node", "2"]), "\"cat\"\n");
    client_harness::assert_success(
        &run_client_on(&cluster, &["keys", "--stale"]),
        "\"a\" values=1\n\"log\" values=21\n",
    );
    assert_eq!(
        WebServer::start(&cluster, &[]).get(2, "/keys/a?consistency=local").expect_status(200).body,
        "[\"cat\"]\n"
    );

    let status_after = cluster.wait_until("the node reports its status", || cluster.status(2));
    assert_eq!(
        [status_after.commit, status_after.applied],
        [status_before.snapshot.index; 2],
        "a local read must not advance the commit index or the applied index"
    );
    assert_eq!(status_after.snapshot, status_before.snapshot);
    cluster.flush_log_lines();
    assert!(
        !cluster.events(2)[old_event_count..].iter().any(|event| matches!(event.kind, EventKind::Commit { .. })),
        "{}",
        cluster.recent_output()
    );
    cluster.start_node(1);
    let added_line = format!("{} \"added\"\n", cluster.append("added"));
    assert_eq!(cluster.wait_for_equal_logs().join("\n") + "\n", log + &added_line, "each string must appear once");
    cluster.assert_no_violations();
}

#[test]
fn lone_restarted_node_serves_its_log() {
    check_lone_node_serves_data(&[]);
}

#[test]
fn lone_restarted_node_serves_snapshot_and_later_entries() {
    check_lone_node_serves_data(&[("SNAPSHOT_LOG_BYTES", "1000")]);
}

/// The `committed` file is never synced, so a power failure can leave an older version. The test imitates this by
/// writing back the file's old content.
#[test]
fn read_after_power_failure_reports_omitted_entries() {
    let (mut cluster, log) = start_with_data(&[]);
    let committed_file = cluster.data_dir(2).join("committed");
    let old_content = fs::read_to_string(&committed_file).unwrap();
    ["one", "two"].iter().for_each(|text| commit_on_all_nodes(&cluster, text));
    kill_all(&mut cluster);
    fs::write(committed_file, &old_content).unwrap();
    cluster.start_node(2);
    let output = run_client_on(&cluster, &["log", "--node", "2"]);
    client_harness::assert_success(&output, &log);
    let omitted_count =
        cluster.status(2).unwrap().last.index - old_content.split('@').next().unwrap().parse::<u64>().unwrap();
    assert!(
        client_harness::utf8(&output.stderr).contains(&format!("not shown: {omitted_count} entries (through")),
        "{output:?}"
    );
}

#[test]
fn http_and_status_show_follower_lag() {
    let mut leader_commit = 1000;
    let node = client_harness::MockNode::new(move |line| match line {
        "status" => client_harness::reply_line(
            &client_harness::swap_nodes_1_and_2(client_harness::FOLLOWER_STATUS)
                .replace("commit=7", &format!("commit={leader_commit}")),
        ),
        "keys local" => {
            leader_commit += 1000;
            client_harness::reply_line("end-of-keys applied=5 heard=0.200")
        }
        _ => client_harness::Reply::Close,
    });
    let status = client_harness::run_client(&[&node.address], &["status", "--json"]);
    assert!(client_harness::utf8(&status.stdout).contains("\"lag\":995,"), "{status:?}");
    let web = WebServer::start_for_cluster(&node.address, 1, &[]);
    // Send two requests. The second reuses the web server's connection to the node, and must still report the new
    // commit index.
    for leader_commit in ["1000", "2000"] {
        let response = web.get(1, "/keys?consistency=local").expect_status(200);
        let headers = ["Raft-Leader-Commit-Index", "Raft-Last-Log-Index"].map(|name| response.header(name).unwrap());
        assert_eq!(headers, [leader_commit, "7"]);
    }
}

#[test]
fn local_read_needs_leader_if_committed_file_is_invalid() {
    let (mut cluster, log) = start_with_data(&[("SNAPSHOT_LOG_BYTES", "1000")]);
    // The first election may have needed several terms.
    let missing = format!("99@{}", cluster.status(1).unwrap().last.term);
    kill_all(&mut cluster);
    let (web, committed_file) = (WebServer::start(&cluster, &[]), cluster.data_dir(1).join("committed"));
    let commit_unknown_reason = "it does not know yet which entries are committed";
    // The last case (`None`) restarts the node without writing the file. It checks that the previous start did not
    // overwrite the file with the snapshot's last entry id, which would make the node ready.
    for (content, reason) in [
        (Some(&*format!("{missing} 00000000\n")), &*format!("it is missing committed entry {missing}")),
        (Some("junk"), commit_unknown_reason),
        (Some("99@999999999 00000000\n"), commit_unknown_reason),
        (Some("1@1 00000000\n"), commit_unknown_reason),
        (None, commit_unknown_reason),
    ] {
        cluster.kill(1);
        content.into_iter().for_each(|content| fs::write(&committed_file, content).unwrap());
        cluster.start_node(1);
        wait_for_not_ready_error(&cluster, 1, reason);
        let response = web.get(1, "/keys/a?consistency=local").expect_status(503);
        assert!(response.error().starts_with(&format!("node_1 is not ready: {reason}; ")), "{}", response.error());
    }
    let commands = [&["log", "--stale"][..], &["log", "--node", "1"]];
    for output in client_harness::run_until_timeout(&[&cluster.peer_list()], &commands) {
        client_harness::assert_gave_up(
            &output,
            &[
                &format!(": not ready: {commit_unknown_reason}\n"),
                "help: if node_2 and node_3 are stopped, start node_2 and node_3",
            ],
        );
        assert_eq!(client_harness::utf8(&output.stdout), "");
    }
    cluster.start_node(2);
    client_harness::assert_success(&run_client_on(&cluster, &["log", "--node", "1"]), &log);
    web.get(1, "/keys/a?consistency=local").expect_status(200);
}

/// The cluster trusts only one registered disk per node. node_1 first runs on a new disk, which is untrusted until the
/// `readmit` command registers it. node_1 then returns to its old disk, which is no longer trusted.
#[test]
fn stale_read_skips_untrusted_node() {
    let (mut cluster, log) = start_with_data(&[]);
    let assert_node_1_is_skipped = |cluster: &TestCluster, peers_up: usize, log: &str| {
        // Wait until node_1 has connected to its peers. Each new connection clears that peer's earlier rejection of
        // node_1's disk, so node_1 could briefly serve reads again.
        let connected_peers = || Some(cluster.status(1)?.peers.iter().filter(|(_, up)| *up).count());
        cluster.wait_until("node_1 is connected to all running peers", || {
            connected_peers().filter(|count| *count == peers_up)
        });
        wait_for_not_ready_error(cluster, 1, "the cluster does not trust its disk");
        client_harness::assert_success(&run_client_on(cluster, &["log", "--stale"]), log);
    };
    let (data_dir, old_dir) = (cluster.data_dir(1), cluster.data_dir(1).with_extension("old"));
    cluster.kill(1);
    fs::rename(&data_dir, &old_dir).unwrap();
    cluster.start_node(1);
    assert_node_1_is_skipped(&cluster, 2, &log);
    cluster.readmit(1);
    commit_on_all_nodes(&cluster, "newer");
    let log = cluster.wait_for_equal_logs().join("\n") + "\n";
    client_harness::assert_success(&run_client_on(&cluster, &["log", "--node", "1"]), &log);

    cluster.kill(1);
    fs::remove_dir_all(&data_dir).and_then(|()| fs::rename(&old_dir, &data_dir)).unwrap();
    cluster.kill(3);
    cluster.start_node(1);
    assert_node_1_is_skipped(&cluster, 1, &log);
}

#[test]
fn stale_read_skips_node_of_another_cluster() {
    let (mut cluster, log) = start_with_data(&[]);
    let mut other_cluster = TestCluster::start(3);
    commit_on_all_nodes(&other_cluster, "foreign");
    kill_all(&mut other_cluster);
    cluster.kill(1);
    fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    copy_dir(&other_cluster.data_dir(1), &cluster.data_dir(1));
    cluster.start_node(1);
    wait_for_not_ready_error(&cluster, 1, "a majority of the nodes rejects it");
    client_harness::assert_success(&run_client_on(&cluster, &["log", "--stale"]), &log);
    (2..=3).for_each(|node| cluster.kill(node));
    cluster.wait_until("node_1 serves its own data once it is alone", || {
        cluster.committed_strings(1).filter(|log| log.len() == 1)
    });
}

/// Nodes 2 and 3 are restored from older copies and commit a new entry. node_1 keeps its data, so its log conflicts
/// with theirs.
#[test]
fn reading_conflicting_log_requires_node_flag() {
    let (mut cluster, old_log) = start_with_data(&[]);
    let backup = TempDir::new();
    (2..=3).for_each(|node| copy_dir(&cluster.data_dir(node), &backup.path().join(node.to_string())));
    commit_on_all_nodes(&cluster, "only on node_1");
    let new_log = cluster.wait_for_equal_logs().join("\n") + "\n";
    kill_all(&mut cluster);
    for node in 2..=3 {
        copy_dir(&backup.path().join(node.to_string()), &cluster.data_dir(node));
        cluster.start_node(node);
    }
    let added_line = format!("{} \"since the restore\"\n", cluster.append("since the restore"));
    cluster.wait_for_equal_logs();
    cluster.start_node(1);
    cluster.wait_for_log_lines(1, "has a conflicting log", 1);
    client_harness::assert_success(&run_client_on(&cluster, &["log", "--node", "1"]), &new_log);
    client_harness::assert_success(&run_client_on(&cluster, &["log", "--stale"]), &(old_log + &added_line));
    (2..=3).for_each(|node| cluster.kill(node));
    client_harness::assert_gave_up(
        &run_client_on(&cluster, &["--timeout", client_harness::GIVE_UP_TIMEOUT, "log", "--stale"]),
        &["conflicts with the leader's; use --node"],
    );
}

/// The client sends all requests at once. The delay keeps each `put` uncommitted until the next `get` has arrived.
#[test]
fn pipelined_read_sees_the_earlier_writes_of_its_connection() {
    let cluster = TestCluster::start_two_of_three();
    let leader = cluster.wait_for_leader();
    assert_eq!(cluster.inject_fault(leader, &format!("delay {} 100ms", 3 - leader)).unwrap(), "ok fault");
    let replies = cluster.request(leader, "put \"a\" \"猫\"\nget \"a\" local\nput \"a\" \"犬\"\nget \"a\"").unwrap();
    let values: Vec<_> = replies.iter().filter_map(|line| line.strip_prefix("value ")).collect();
    assert_eq!(values, ["\"猫\"", "\"犬\""], "{replies:?}");
}
