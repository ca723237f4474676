//! Checks that a slow disk or a slow link only delays requests, and causes no failures or duplicate entries. The tests
//! use real nodes, the real client and the HTTP service.
#![cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD

use std::io::Write;
use std::process::{Output, Stdio};
use std::thread;

use crate::common::client_harness::{assert_gave_up, assert_success, client_command, run_client, utf8};
use crate::common::web::WebServer;
use crate::common::{LabCluster, TempDir, build_preload_library, replace_program};

/// The election timeout is long enough to avoid elections even if a sync takes seconds.
const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "20000-25000"), ("HEARTBEAT_INTERVAL_MS", "1000")];

/// Three nodes whose disks the test can slow down.
pub struct SlowDiskCluster {
    pub lab: LabCluster,
    dir: TempDir,
    pub leader: usize,
}

impl SlowDiskCluster {
    pub fn start() -> SlowDiskCluster {
        let dir = TempDir::new();
        let library = dir.path().join("preload.so");
        build_preload_library("slow_disk", &library);
        let mut lab = LabCluster::new_stopped(3, &TIMERS);
        for node in 1..=3 {
            // Use the binary of this build, because the one in `$PROGRAMS` may be linked statically.
            let mut command = replace_program(env!("CARGO_BIN_EXE_node"), &[], &lab.node_command(node));
            command.env("LD_PRELOAD", &library).env("SLOW_SYNC", dir.path().join("millis"));
            lab.start_node_with(node, command);
        }
        lab.start_first_election();
        let leader = lab.wait_for_leader();
        lab.append("quick");
        lab.wait_for_equal_logs();
        SlowDiskCluster { lab, dir, leader }
    }

    /// Adds this delay to every later sync on all nodes.
    pub fn set_sync_delay_ms(&self, millis: u64) {
        std::fs::write(self.dir.path().join("millis"), millis.to_string()).unwrap();
    }

    fn client(&self, arguments: &[&str]) -> Output {
        run_client(&[&self.lab.peer_list()], arguments)
    }

    fn last_index(&self) -> u64 {
        self.lab.status(self.leader).expect("the leader reports its status").last.index
    }

    /// Makes five writes and three reads concurrently, through the command line and HTTP. Each request must succeed,
    /// and each write must add exactly one entry.
    fn assert_serves_concurrent_requests(&self) {
        let (before, web) = (self.last_index(), WebServer::start(&self.lab, &["--timeout", "30"]));
        let assert_output_contains = |output: Output, part: &str| {
            assert!(output.status.success() && utf8(&output.stdout).contains(part), "{output:?}");
        };
        let append_lines = || {
            let mut command = client_command(&[&self.lab.peer_list()], &["append", "-"]);
            let mut process =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            process.stdin.take().unwrap().write_all(b"one\ntwo\n").unwrap();
            process.wait_with_output().unwrap()
        };
        thread::scope(|scope| {
            scope.spawn(|| assert_output_contains(self.client(&["append", "slow"]), "\"slow\""));
            scope.spawn(|| assert_output_contains(self.client(&["put", "a", "cat"]), "\"cat\""));
            scope.spawn(|| assert_output_contains(append_lines(), "\"two\""));
            scope.spawn(|| web.post(1, "/keys/b", r#"{"type": "PUT", "value": "dog"}"#).expect_status(204));
            self.lab.wait_until("a write has started", || {
                let is_syncing = self.lab.request(self.leader, "disk").ok()? != ["disk syncing=0.0"];
                (is_syncing || self.last_index() > before).then_some(())
            });
            scope.spawn(|| assert_output_contains(self.client(&["log"]), "\"quick\""));
            scope.spawn(|| web.get(self.leader, "/keys/log").expect_status(200));
            scope.spawn(|| web.get(1, "/keys/log?consistency=linearizable").expect_status(200));
            let status = self.client(&["status"]);
            assert!(status.status.success() && !utf8(&status.stdout).contains("down"), "{status:?}");
        });
        assert_eq!(self.last_index(), before + 5, "{}", self.lab.recent_output());
    }
}

#[test]
#[ignore = "long"]
fn slow_syncs_cause_no_duplicate_entries() {
    let cluster = SlowDiskCluster::start();
    cluster.set_sync_delay_ms(3300);
    cluster.assert_serves_concurrent_requests();
    cluster.set_sync_delay_ms(0);
    cluster.lab.wait_for_equal_logs();
    for node in 1..=3 {
        cluster.lab.wait_for_log_lines(node, "DISK       slow disk: write and sync took ", 1);
        assert_eq!(cluster.lab.log_lines_with(node, " DISK ").len(), 1, "expected at most one warning per minute");
    }
}

#[test]
#[ignore = "long"]
fn slow_peer_links_cause_no_duplicate_entries() {
    let cluster = SlowDiskCluster::start();
    for follower in cluster.lab.other_nodes(cluster.leader) {
        assert_eq!(cluster.lab.inject_fault(cluster.leader, &format!("delay {follower} 3200ms")).unwrap(), "ok fault");
    }
    cluster.assert_serves_concurrent_requests();
}

#[test]
fn long_sync_is_reported_as_slow_disk_not_as_down() {
    let cluster = SlowDiskCluster::start();
    cluster.set_sync_delay_ms(100_000);
    let output = cluster.client(&["--timeout", "4", "append", "x"]);
    let stderr = utf8(&output.stderr);
    let leader_line = format!(
        "node_{0} at {1}: is the leader, but has not confirmed the request; slow disk: ",
        cluster.leader,
        cluster.lab.address(cluster.leader)
    );
    let parts = ["(it may still be committed)", &leader_line, "help: the disk of node_"];
    assert_gave_up(&output, &parts);
    assert!(!stderr.contains("majority"), "{stderr}");

    let status = cluster.client(&["status", "--json"]);
    let count = |part| utf8(&status.stdout).matches(part).count();
    assert_eq!((count("\"up\":true"), count("\"faults\":[]")), (3, 3), "{status:?}");
    assert_eq!(utf8(&cluster.client(&["status"]).stdout).matches(": slow disk: a sync started ").count(), 3);
    let json = utf8(&status.stdout);
    assert_eq!((count("\"syncing_seconds\":"), count("\"syncing_seconds\":0.")), (3, 0), "{json}");
    assert!(json.split("\"faults\"").take(3).all(|node| node.rsplit(',').nth(1).unwrap().contains("syncing_seconds")));
    let http_status = WebServer::start(&cluster.lab, &[]).node_status(cluster.leader).to_string();
    assert!(
        http_status.contains("\"has_quorum\":false") && !http_status.contains("\"syncing_seconds\":0."),
        "{http_status}"
    );
    assert!(cluster.lab.request(cluster.leader, "session").unwrap()[0].starts_with("session "));
}

/// The socket buffers fill up before the client has sent its window of 64 requests.
#[test]
#[ignore = "long"]
fn paused_leader_receives_each_string_once() {
    let lab = LabCluster::start_with(1, &[]);
    let mut command = client_command(&[&lab.peer_list()], &["append", "-"]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    writeln!(input, "first").unwrap();
    lab.wait_until("the first string is committed", || (lab.committed_strings(1)?.len() == 1).then_some(()));
    let before = lab.status(1).unwrap().last.index;
    lab.pause(1);
    // A control character is escaped to several bytes on the wire.
    (0..64).for_each(|_| writeln!(input, "{}", "\u{1}".repeat(60_000)).unwrap());
    drop(input);
    thread::sleep(std::time::Duration::from_secs(8));
    lab.resume_all(&[1]);
    assert_success(&process.wait_with_output().unwrap(), "");
    assert_eq!(lab.status(1).unwrap().last.index, before + 64);
}
