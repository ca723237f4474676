//! Checks that a slow disk or a slow link only delays requests, and causes no failures or duplicate entries. The tests
//! use real nodes, the real client and the HTTP service.
#![cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD

use std::io::Write;
use std::process::{Output, Stdio};
use std::thread;

use crate::common::played::{client, command, done, gave_up, text};
use crate::common::web::Web;
use crate::common::{Lab, TempDir, preload, started_by};

/// The election timeout is long enough to avoid elections even if a sync takes seconds.
const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "20000-25000"), ("HEARTBEAT_INTERVAL_MS", "1000")];

/// Three nodes whose disks the test can slow down.
pub struct SlowLab {
    pub lab: Lab,
    dir: TempDir,
    pub leader: usize,
}

impl SlowLab {
    pub fn start() -> SlowLab {
        let dir = TempDir::new();
        let library = dir.path().join("preload.so");
        preload("slow_disk", &library);
        let mut lab = Lab::prepare(3, &TIMERS);
        for node in 1..=3 {
            // Use the binary of this build, because the one in `$PROGRAMS` may be linked statically.
            let mut command = started_by(env!("CARGO_BIN_EXE_node"), &[], &lab.command(node));
            command.env("LD_PRELOAD", &library).env("SLOW_SYNC", dir.path().join("millis"));
            lab.start_as(node, command);
        }
        lab.elect();
        let leader = lab.wait_for_leader();
        lab.append("quick");
        lab.wait_for_equal_logs();
        SlowLab { lab, dir, leader }
    }

    /// Adds this delay to every later sync on all nodes.
    pub fn set_sync(&self, millis: u64) {
        std::fs::write(self.dir.path().join("millis"), millis.to_string()).unwrap();
    }

    fn client(&self, arguments: &[&str]) -> Output {
        client(&[&self.lab.peers()], arguments)
    }

    fn last_index(&self) -> u64 {
        self.lab.status(self.leader).expect("the leader reports its status").last.index
    }

    /// Makes five writes and three reads concurrently, through the command line and HTTP. Each request must succeed,
    /// and each write must add exactly one entry.
    fn assert_serves_concurrent_requests(&self) {
        let (before, web) = (self.last_index(), Web::start(&self.lab, &["--timeout", "30"]));
        let assert_output_contains = |output: Output, part: &str| {
            assert!(output.status.success() && text(&output.stdout).contains(part), "{output:?}");
        };
        let append_lines = || {
            let mut command = command(&[&self.lab.peers()], &["append", "-"]);
            let mut process =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            process.stdin.take().unwrap().write_all(b"one\ntwo\n").unwrap();
            process.wait_with_output().unwrap()
        };
        thread::scope(|scope| {
            scope.spawn(|| assert_output_contains(self.client(&["append", "slow"]), "\"slow\""));
            scope.spawn(|| assert_output_contains(self.client(&["put", "a", "cat"]), "\"cat\""));
            scope.spawn(|| assert_output_contains(append_lines(), "\"two\""));
            scope.spawn(|| web.post(1, "/keys/b", r#"{"type": "PUT", "value": "dog"}"#).expect(204));
            self.lab.wait_until("a write has started", || {
                let is_syncing = self.lab.ask(self.leader, "disk").ok()? != ["disk syncing=0.0"];
                (is_syncing || self.last_index() > before).then_some(())
            });
            scope.spawn(|| assert_output_contains(self.client(&["log"]), "\"quick\""));
            scope.spawn(|| web.get(self.leader, "/keys/log").expect(200));
            scope.spawn(|| web.get(1, "/keys/log?consistency=linearizable").expect(200));
            let status = self.client(&["status"]);
            assert!(status.status.success() && !text(&status.stdout).contains("down"), "{status:?}");
        });
        assert_eq!(self.last_index(), before + 5, "{}", self.lab.story());
    }
}

#[test]
#[ignore = "long"]
fn slow_syncs_cause_no_duplicate_entries() {
    let cluster = SlowLab::start();
    cluster.set_sync(3300);
    cluster.assert_serves_concurrent_requests();
    cluster.set_sync(0);
    cluster.lab.wait_for_equal_logs();
    for node in 1..=3 {
        cluster.lab.wait_for_lines(node, "DISK       slow disk: write and sync took ", 1);
        assert_eq!(cluster.lab.lines_with(node, " DISK ").len(), 1, "expected at most one warning per minute");
    }
}

#[test]
#[ignore = "long"]
fn slow_peer_links_cause_no_duplicate_entries() {
    let cluster = SlowLab::start();
    for follower in cluster.lab.others(cluster.leader) {
        assert_eq!(cluster.lab.fault(cluster.leader, &format!("delay {follower} 3200ms")).unwrap(), "ok fault");
    }
    cluster.assert_serves_concurrent_requests();
}

#[test]
fn long_sync_is_reported_as_slow_disk_not_as_down() {
    let cluster = SlowLab::start();
    cluster.set_sync(100_000);
    let output = cluster.client(&["--timeout", "4", "append", "x"]);
    let stderr = text(&output.stderr);
    let leader_line = format!(
        "node_{0} at {1}: is the leader, but has not confirmed the request; slow disk: ",
        cluster.leader,
        cluster.lab.address(cluster.leader)
    );
    let parts = ["(it may still be committed)", &leader_line, "help: the disk of node_"];
    gave_up(&output, &parts);
    assert!(!stderr.contains("majority"), "{stderr}");

    let status = cluster.client(&["status", "--json"]);
    let count = |part| text(&status.stdout).matches(part).count();
    assert_eq!((count("\"up\":true"), count("\"faults\":[]")), (3, 3), "{status:?}");
    assert_eq!(text(&cluster.client(&["status"]).stdout).matches(": slow disk: a sync started ").count(), 3);
    let json = text(&status.stdout);
    assert_eq!((count("\"syncing_seconds\":"), count("\"syncing_seconds\":0.")), (3, 0), "{json}");
    assert!(json.split("\"faults\"").take(3).all(|node| node.rsplit(',').nth(1).unwrap().contains("syncing_seconds")));
    let http_status = Web::start(&cluster.lab, &[]).status(cluster.leader).to_string();
    assert!(
        http_status.contains("\"has_quorum\":false") && !http_status.contains("\"syncing_seconds\":0."),
        "{http_status}"
    );
    assert!(cluster.lab.ask(cluster.leader, "session").unwrap()[0].starts_with("session "));
}

/// The socket buffers fill up before the client has sent its window of 64 requests.
#[test]
#[ignore = "long"]
fn paused_leader_receives_each_string_once() {
    let lab = Lab::start_with(1, &[]);
    let mut command = command(&[&lab.peers()], &["append", "-"]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = process.stdin.take().unwrap();
    writeln!(input, "first").unwrap();
    lab.wait_until("the first string is committed", || (lab.log(1)?.len() == 1).then_some(()));
    let before = lab.status(1).unwrap().last.index;
    lab.pause(1);
    // A control character is escaped to several bytes on the wire.
    (0..64).for_each(|_| writeln!(input, "{}", "\u{1}".repeat(60_000)).unwrap());
    drop(input);
    thread::sleep(std::time::Duration::from_secs(8));
    lab.resume_all(&[1]);
    done(&process.wait_with_output().unwrap(), "");
    assert_eq!(lab.status(1).unwrap().last.index, before + 64);
}
