//! Checks that a slow disk or a slow link only delays requests, and causes no failures or duplicate entries. The tests
//! send requests to node processes through the `client` program and the HTTP service.
#![cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD

use std::io::Write;
use std::process::{Output, Stdio};
use std::thread;
use std::time::Duration;

use crate::common::client_harness::{assert_gave_up, assert_success, client_command, run_client, utf8};
use crate::common::sample::multibyte_text;
use crate::common::web::WebServer;
use crate::common::{TempDir, TestCluster, clean_command, preload_library, proc_status_value, replace_program};

/// The election timeout is long enough to avoid elections even if a sync takes seconds.
const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "20000-25000"), ("HEARTBEAT_INTERVAL_MS", "1000")];

/// Three nodes whose disks the test can slow down.
pub struct SlowDiskCluster {
    pub nodes: TestCluster,
    dir: TempDir,
    pub leader: usize,
}

impl SlowDiskCluster {
    pub fn start() -> SlowDiskCluster {
        let dir = TempDir::new();
        let mut nodes = TestCluster::new_stopped(3, &TIMERS);
        for node in 1..=3 {
            // Ignore `$PROGRAMS`, which can select another `node` binary. That binary may be linked statically, and
            // `LD_PRELOAD` would then have no effect.
            let mut command = replace_program(env!("CARGO_BIN_EXE_node"), &[], &nodes.node_command(node));
            command.env("LD_PRELOAD", preload_library("storage/slow_disk")).env("SLOW_SYNC", dir.path().join("millis"));
            nodes.start_node_with(node, command);
        }
        nodes.start_first_election();
        let leader = nodes.wait_for_leader();
        nodes.append("quick");
        nodes.wait_for_equal_logs();
        SlowDiskCluster { nodes, dir, leader }
    }

    /// Makes every later disk sync on all nodes take `millis` milliseconds longer.
    pub fn set_sync_delay_ms(&self, millis: u64) {
        std::fs::write(self.dir.path().join("millis"), millis.to_string()).unwrap();
    }

    fn run_client_command(&self, arguments: &[&str]) -> Output {
        run_client(&[&self.nodes.peer_list()], arguments)
    }

    fn last_index(&self) -> u64 {
        self.nodes.status(self.leader).expect("the leader reports its status").last.index
    }

    /// Makes five writes and three reads concurrently, through the command line and HTTP. Each request must succeed,
    /// and each write must add exactly one entry.
    fn assert_serves_concurrent_requests(&self) {
        let (index_before, web) = (self.last_index(), WebServer::start(&self.nodes, &["--timeout", "30"]));
        let assert_output_contains = |output: Output, part: &str| {
            assert!(output.status.success() && utf8(&output.stdout).contains(part), "{output:?}");
        };
        let append_from_stdin = || {
            let mut command = client_command(&[&self.nodes.peer_list()], &["append", "-"]);
            let mut process =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            process.stdin.take().unwrap().write_all(format!("{}\ntwo\n", multibyte_text(15_000)).as_bytes()).unwrap();
            process.wait_with_output().unwrap()
        };
        thread::scope(|scope| {
            scope.spawn(|| assert_output_contains(self.run_client_command(&["append", "遅い"]), "\"遅い\""));
            scope.spawn(|| assert_output_contains(self.run_client_command(&["put", "a", "кот"]), "\"кот\""));
            scope.spawn(|| assert_output_contains(append_from_stdin(), "\"two\""));
            scope.spawn(|| web.post(1, "/keys/b", r#"{"type": "PUT", "value": "dog"}"#).expect_status(204));
            self.nodes.wait_until("a write has started", || {
                let is_syncing = self.nodes.request(self.leader, "disk").ok()? != ["disk syncing=0.0"];
                (is_syncing || self.last_index() > index_before).then_some(())
            });
            scope.spawn(|| assert_output_contains(self.run_client_command(&["log"]), "\"quick\""));
            scope.spawn(|| web.get(self.leader, "/keys/log?consistency=local").expect_status(200));
            scope.spawn(|| web.get(1, "/keys/log").expect_status(200));
            let status = self.run_client_command(&["status"]);
            assert!(status.status.success() && !utf8(&status.stdout).contains("down"), "{status:?}");
        });
        assert_eq!(self.last_index(), index_before + 5, "{}", self.nodes.recent_output());
    }
}

#[test]
#[ignore = "long"]
fn slow_syncs_cause_no_duplicate_entries() {
    let cluster = SlowDiskCluster::start();
    cluster.set_sync_delay_ms(3300);
    cluster.assert_serves_concurrent_requests();
    cluster.set_sync_delay_ms(0);
    cluster.nodes.wait_for_equal_logs();
    for node in 1..=3 {
        cluster.nodes.wait_for_log_lines(node, "DISK       slow disk: write and sync took ", 1);
        cluster.nodes.flush_log_lines();
        assert_eq!(cluster.nodes.log_lines_with(node, " DISK ").len(), 1, "expected at most one warning per minute");
    }
}

#[test]
#[ignore = "long"]
fn slow_peer_links_cause_no_duplicate_entries() {
    let cluster = SlowDiskCluster::start();
    for follower in cluster.nodes.other_nodes(cluster.leader) {
        assert_eq!(
            cluster.nodes.inject_fault(cluster.leader, &format!("delay {follower} 3200ms")).unwrap(),
            "ok fault"
        );
    }
    cluster.assert_serves_concurrent_requests();
}

#[test]
fn long_sync_is_reported_as_slow_disk_not_as_node_failure() {
    let cluster = SlowDiskCluster::start();
    cluster.set_sync_delay_ms(100_000);
    let output = cluster.run_client_command(&["--timeout", "4", "append", "x"]);
    let stderr = utf8(&output.stderr);
    let leader_line = format!(
        "node_{0} at {1}: is the leader, but has not confirmed the request; slow disk: ",
        cluster.leader,
        cluster.nodes.address(cluster.leader)
    );
    let expected_parts = ["note: it may still be committed", &leader_line, "help: the disk of node_"];
    assert_gave_up(&output, &expected_parts);
    assert!(!stderr.contains("majority"), "{stderr}");

    let status = cluster.run_client_command(&["status", "--json"]);
    let count_in_json = |part| utf8(&status.stdout).matches(part).count();
    assert_eq!((count_in_json("\"up\":true"), count_in_json("\"faults\":[]")), (3, 3), "{status:?}");
    assert_eq!(
        utf8(&cluster.run_client_command(&["status"]).stdout).matches(": slow disk: a sync started ").count(),
        3
    );
    let json = utf8(&status.stdout);
    assert_eq!((count_in_json("\"syncing_seconds\":"), count_in_json("\"syncing_seconds\":0.")), (3, 0), "{json}");
    assert!(json.split("\"faults\"").take(3).all(|node| node.rsplit(',').nth(1).unwrap().contains("syncing_seconds")));
    let http_status = WebServer::start(&cluster.nodes, &[]).node_status(cluster.leader).to_string();
    assert!(
        http_status.contains("\"has_quorum\":false") && !http_status.contains("\"syncing_seconds\":0."),
        "{http_status}"
    );
    assert!(cluster.nodes.request(cluster.leader, "session").unwrap()[0].starts_with("session "));
}

/// While the raft loop waits for the disk, requests pile up in its inbox. Once that holds 16 MiB, the node must stop
/// reading them.
#[test]
#[ignore = "long"]
fn requests_during_a_long_sync_use_bounded_memory() {
    let cluster = SlowDiskCluster::start();
    let (nodes, leader) = (&cluster.nodes, cluster.leader);
    cluster.set_sync_delay_ms(100_000);
    let mut client = nodes.connect_or_fail(leader);
    client.send("append \"語\"").unwrap();
    nodes.wait_until("a sync has started", || {
        (nodes.request(leader, "disk").ok()? != ["disk syncing=0.0"]).then_some(())
    });
    let initial_kib = proc_status_value(nodes, leader, "VmRSS");
    // Send up to 60 MB, until a write times out.
    let request = format!("append \"{}\"", "x".repeat(60_000));
    client.stream().set_write_timeout(Some(Duration::from_millis(500))).unwrap();
    let sent = (0..1000).take_while(|_| client.send(&request).is_ok()).count();
    let grown_kib = proc_status_value(nodes, leader, "VmRSS").saturating_sub(initial_kib);
    assert!(grown_kib < 32 * 1024, "memory grew by {grown_kib} KiB for {sent} requests");
}

/// The client keeps up to 64 requests in flight. The test pauses the leader and makes the requests large, so that the
/// socket buffers fill up and the client blocks while sending. No string may be appended twice as a result.
#[test]
#[ignore = "long"]
fn paused_leader_receives_each_string_once() {
    let cluster = TestCluster::start_with(1, &[]);
    let mut command = client_command(&[&cluster.peer_list()], &["append", "-"]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    writeln!(input, "first").unwrap();
    cluster.wait_until("the first string is committed", || (cluster.committed_strings(1)?.len() == 1).then_some(()));
    let index_before = cluster.status(1).unwrap().last.index;
    cluster.pause(1);
    // Use control characters to enlarge the requests: each one is escaped to several bytes on the wire.
    (0..64).for_each(|_| writeln!(input, "{}", "\u{1}".repeat(60_000)).unwrap());
    drop(input);
    thread::sleep(Duration::from_secs(8));
    cluster.resume_all(&[1]);
    assert_success(&process.wait_with_output().unwrap(), "");
    assert_eq!(cluster.status(1).unwrap().last.index, index_before + 64);
}

/// During a long sync, a node logs nothing but still reports its status, like an idle node.
#[test]
fn scenario_waits_for_a_long_sync_before_it_checks_a_claim() {
    let dir = TempDir::new();
    let delay_file = dir.path().join("millis");
    std::fs::write(&delay_file, "600").unwrap();
    std::fs::write(dir.path().join("story.txt"), "lab 3\ntimer 1\ndeliver\nnever 1: LEADER\n").unwrap();

    let mut command = clean_command(env!("CARGO_BIN_EXE_client"));
    command.env("LD_PRELOAD", preload_library("storage/slow_disk")).env("SLOW_SYNC", delay_file);
    let output = command.args(["scenario", "story.txt", "--quiet"]).current_dir(dir.path()).output().unwrap();
    assert!(utf8(&output.stdout).contains("\"never 1: LEADER\": found a matching line"), "{output:?}");
}
