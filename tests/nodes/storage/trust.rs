//! Tests how node processes handle peers that they cannot trust: a second process with the same node id, and nodes that
//! have lost their disks. A node that returns with a new disk id is not trusted until an operator runs the `readmit`
//! command.

use std::assert_matches;
use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use raft_lab::text::escape_free_text;

use crate::common::{SLOW_TIMERS, TempDir, TestCluster, client_harness, free_port};

/// The duplicate process has its own data directory, and so its own disk id. The leader therefore sees two disk ids for
/// one node id.
#[test]
fn leader_reports_two_processes_with_same_node_id() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.append("a");
    cluster.wait_until_all_nodes_trusted();
    let leader = cluster.wait_for_leader();
    let follower = leader % 3 + 1;
    let term_and_leader = || cluster.status(leader).map(|status| (status.term, status.leader));
    let before = term_and_leader();
    let dir = TempDir::new();
    let mut command = cluster.node_command(follower);
    command.env("DATA_DIR", dir.path()).env("LISTEN", format!("127.0.0.1:{}", free_port()));
    let mut duplicate = command.stdout(Stdio::null()).spawn().unwrap_or_else(|error| panic!("{error}"));
    let expected = format!("two processes claim to be node_{follower}");
    cluster.wait_for_log_lines(leader, &expected, 1);
    // Generate traffic, to check that the leader does not repeat the error for every message.
    (0..20).for_each(|number| _ = cluster.append(&format!("string {number}")));
    cluster.flush_log_lines();
    let error_lines = cluster.log_lines_with(leader, &expected);
    let _ = duplicate.kill().and_then(|()| duplicate.wait());
    assert_eq!(error_lines[0].matches(" at 127.0.0.1:").count(), 2, "expected both addresses in: {}", error_lines[0]);
    assert!(error_lines.len() <= 4, "the error was logged {} times\n{}", error_lines.len(), cluster.recent_output());
    assert_eq!(term_and_leader(), before, "{}", cluster.recent_output());
    cluster.wait_until_all_nodes_trusted();
}

/// The test acts as two processes of one follower. The one with the registered disk connects last, and then sends
/// nothing, as is normal between followers.
#[test]
fn follower_is_trusted_again_when_it_replaces_the_connection_of_a_duplicate() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    cluster.wait_until_all_nodes_trusted();
    let [observer, follower] = cluster.other_nodes(cluster.wait_for_leader())[..] else { panic!() };

    // The observer also forgets its distrust when it loses the follower, so let that happen first.
    let lost = format!("node_{follower} lost: ");
    cluster.flush_log_lines();
    let lost_count = cluster.log_lines_with(observer, &lost).len();
    cluster.kill(follower);
    cluster.wait_for_log_lines(observer, &lost, lost_count + 1);

    let start_line = cluster.log_lines_with(follower, " START ").remove(0);
    let (_, registered_disk) = start_line.split_once("new disk ").unwrap();
    let untrusted_count = || Some(cluster.status(observer)?.untrusted?.len());

    let mut duplicate = cluster.connect_or_fail(observer);
    duplicate.send(&format!("hello node_{follower} of 3 disk=0000000000000001")).unwrap();
    cluster.wait_until("the duplicate is not trusted", || {
        duplicate.send("pre-vote term=1 last=0@0").unwrap();
        untrusted_count().filter(|count| *count == 1)
    });

    let mut original = cluster.connect_or_fail(observer);
    original.send(&format!("hello node_{follower} of 3 disk={registered_disk}")).unwrap();
    cluster.wait_until("the follower is trusted", || untrusted_count().filter(|count| *count == 0));
}

#[test]
fn node_started_from_another_working_directory_names_its_data_directory() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    cluster.wait_until_all_nodes_trusted();
    let (follower, working_dir) = (cluster.wait_for_leader() % 3 + 1, TempDir::new());
    cluster.kill(follower);
    let mut command = cluster.node_command(follower);
    command.env("DATA_DIR", "données").current_dir(working_dir.path());
    cluster.start_node_with(follower, command);
    let path_end = Path::new(working_dir.path().file_name().unwrap()).join("données");
    cluster.wait_for_log_lines(
        follower,
        &format!("{}, so it neither votes", escape_free_text(path_end.to_str().unwrap())),
        1,
    );
    // The other follower may have refused the node first, and `status` needs the leader's verdict too.
    for node in cluster.other_nodes(follower) {
        cluster.wait_for_log_lines(node, &format!("node_{follower} connected with unknown disk"), 1);
    }
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);

    // The other nodes would trust a backup of the directory, although it lacks votes and entries.
    let help = format!(
        "help: to readmit node_{follower}, follow \"A lost disk\" in client/docs/data.md, and never start it with a backup"
    );
    assert!(client_harness::utf8(&status.stdout).contains(&help), "{status:?}");
    for node in 1..=3 {
        cluster.wait_for_log_lines(node, &help, 1);
    }
}

#[test]
fn different_cluster_sizes_are_named_in_the_log_output_and_by_status() {
    let mut cluster = TestCluster::new_stopped(3, &SLOW_TIMERS);
    let mut command = cluster.node_command(1);
    command.env("PEERS", format!("1={}", cluster.address(1)));
    cluster.start_node_with(1, command);
    [2, 3].into_iter().for_each(|node| cluster.start_node(node));
    let help = "help: start all nodes with the same --peers or --cluster-size (CLUSTER_SIZE)";
    cluster.wait_for_log_lines(2, &format!("the cluster size is 1 on node_1, but 3 on node_2; {help}"), 1);
    cluster.wait_for_log_lines(3, " COMMIT ", 1);
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);
    let notes = Vec::from_iter(client_harness::utf8(&status.stdout).lines().skip(4));
    let expected = "the cluster size is 1 on node_1, 3 on node_2 and node_3; help: delete no data";
    assert_matches!(notes[..], [note] if note.contains(expected), "{status:?}");
}

/// `readmit` needs a majority of trusted nodes, so it fails if two of three disks are lost. The survivor may then have
/// the only copy of the strings, so the error messages must not advise a deletion.
#[test]
fn recovery_from_two_lost_disks_needs_one_old_disk() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.append("a");
    cluster.wait_until_all_nodes_trusted();
    let survivor = cluster.wait_for_leader();
    let wiped = cluster.other_nodes(survivor);
    for node in &wiped {
        cluster.kill(*node);
        fs::rename(cluster.data_dir(*node), cluster.data_dir(*node).with_extension("kept"))
            .unwrap_or_else(|e| panic!("{e}"));
    }
    wiped.iter().for_each(|node| cluster.start_node(*node));
    let hint = "help: delete no data, and follow \"Rebuild the cluster\"";
    cluster.wait_until("the survivor logs help for both nodes", || {
        let errors = cluster.log_lines_with(survivor, " ERROR ");
        let has_hint = |event_text: String| errors.iter().any(|line| line.contains(hint) && line.contains(&event_text));
        wiped.iter().all(|node| has_hint(format!("node_{node} connected"))).then_some(())
    });
    let status = client_harness::run_client(&[&cluster.peer_list()], &["status"]);
    let stdout = client_harness::utf8(&status.stdout);
    for node in &wiped {
        let expected_note =
            format!("\nnode_{node} has a new disk (no majority has kept its data) and is not trusted; ");
        assert!(stdout.contains(&expected_note), "{stdout}");
    }
    assert_eq!(stdout.matches(hint).count(), 2, "{stdout}");
    let reply = cluster.request(survivor, &format!("readmit node_{}", wiped[0])).unwrap_or_default();
    assert!(reply.iter().any(|line| line.starts_with("error cannot-readmit ")), "{reply:?}");
    // Restore the old disk of one node, and readmit the other node.
    cluster.kill(wiped[0]);
    let data_dir = cluster.data_dir(wiped[0]);
    let restored = fs::remove_dir_all(&data_dir).and_then(|()| fs::rename(data_dir.with_extension("kept"), &data_dir));
    restored.unwrap_or_else(|error| panic!("{error}"));
    cluster.start_node(wiped[0]);
    cluster.readmit(wiped[1]);
    cluster.append("b");
    assert_eq!(cluster.wait_for_equal_logs().len(), 2);
    cluster.wait_until_all_nodes_trusted();
    cluster.assert_no_violations();
}

fn try_append(cluster: &TestCluster) -> Output {
    client_harness::run_client(&[&cluster.peer_list()], &["--timeout", client_harness::GIVE_UP_TIMEOUT, "append", "x"])
}

#[test]
#[cfg(unix)] // signals
fn failed_append_lists_paused_nodes() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_until_all_nodes_trusted();

    [2, 3].into_iter().for_each(|node| cluster.pause(node));
    client_harness::assert_gave_up(&try_append(&cluster), &["help: if node_2 and node_3 are paused, "]);
}

#[test]
fn failed_append_lists_untrusted_and_stopped_nodes() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_until_all_nodes_trusted();

    [2, 3].into_iter().for_each(|node| cluster.kill(node));
    // node_2 returns with an empty disk, and node_3 stays down.
    fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.start_node(2);
    cluster.wait_for_log_lines(1, "node_2 connected with unknown disk", 1);
    client_harness::assert_gave_up(
        &try_append(&cluster),
        &["because node_2 is not trusted.\nhelp: for details, run ", "If node_3 is stopped, start node_3"],
    );
}
