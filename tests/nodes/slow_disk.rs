//! A slow disk or a slow link makes requests slow, and nothing else: real nodes, the real client, the HTTP service.
#![cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD

use std::io::Write;
use std::process::{Output, Stdio};
use std::thread;

use crate::common::played::{client, command, done, gave_up, text};
use crate::common::web::Web;
use crate::common::{Lab, TempDir, preload, started_by};

/// No election, although a sync takes seconds.
const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "20000-25000"), ("HEARTBEAT_INTERVAL_MS", "1000")];

/// Three nodes whose disks the test can slow down.
pub struct SlowLab {
    pub lab: Lab,
    folder: TempDir,
    pub leader: usize,
}

impl SlowLab {
    pub fn start() -> SlowLab {
        let folder = TempDir::new();
        let library = folder.path().join("preload.so");
        preload("slow_disk", &library);
        let mut lab = Lab::prepare(3, &TIMERS);
        for node in 1..=3 {
            // The node of this build: that of `PROGRAMS` may be linked statically.
            let mut command = started_by(env!("CARGO_BIN_EXE_node"), &[], &lab.command(node));
            command.env("LD_PRELOAD", &library).env("SLOW_SYNC", folder.path().join("millis"));
            lab.start_as(node, command);
        }
        lab.elect();
        let leader = lab.wait_for_leader();
        lab.append("quick");
        lab.wait_for_equal_logs();
        SlowLab { lab, folder, leader }
    }

    pub fn set_sync(&self, millis: u64) {
        std::fs::write(self.folder.path().join("millis"), millis.to_string()).unwrap();
    }

    fn client(&self, arguments: &[&str]) -> Output {
        client(&[&self.lab.peers()], arguments)
    }

    fn entries(&self) -> u64 {
        self.lab.status(self.leader).expect("the leader answers").last.index
    }

    /// Makes five changes and three reads at the same time, in all ways. Each succeeds, and each change is one entry.
    fn serves_all_kinds_of_requests(&self) {
        let (before, web) = (self.entries(), Web::start(&self.lab, &["--timeout", "30"]));
        let succeeds = |output: Output, part: &str| {
            assert!(output.status.success() && text(&output.stdout).contains(part), "{output:?}");
        };
        let append_lines = || {
            let mut command = command(&[&self.lab.peers()], &["append", "-"]);
            let mut running =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            running.stdin.take().unwrap().write_all(b"one\ntwo\n").unwrap();
            running.wait_with_output().unwrap()
        };
        thread::scope(|scope| {
            scope.spawn(|| succeeds(self.client(&["append", "slow"]), "\"slow\""));
            scope.spawn(|| succeeds(self.client(&["put", "a", "cat"]), "\"cat\""));
            scope.spawn(|| succeeds(append_lines(), "\"two\""));
            scope.spawn(|| web.post(1, "/keys/b", r#"{"type": "PUT", "value": "dog"}"#).expect(204));
            self.lab.wait_until("a write is under way", || {
                let syncs = self.lab.ask(self.leader, "disk").ok()? != ["disk syncing=0.0"];
                (syncs || self.entries() > before).then_some(())
            });
            scope.spawn(|| succeeds(self.client(&["log"]), "\"quick\""));
            scope.spawn(|| web.get(self.leader, "/keys/log").expect(200));
            scope.spawn(|| web.get(1, "/keys/log?consistency=linearizable").expect(200));
            let status = self.client(&["status"]);
            assert!(status.status.success() && !text(&status.stdout).contains("down"), "{status:?}");
        });
        assert_eq!(self.entries(), before + 5, "{}", self.lab.story());
    }
}

#[test]
#[ignore = "long"]
fn with_syncs_of_more_than_three_seconds_each_change_is_one_entry() {
    let slow = SlowLab::start();
    slow.set_sync(3300);
    slow.serves_all_kinds_of_requests();
    slow.set_sync(0);
    slow.lab.wait_for_equal_logs();
    for node in 1..=3 {
        slow.lab.wait_for_lines(node, "DISK       slow disk: write and sync took ", 1);
        assert_eq!(slow.lab.lines_with(node, " DISK ").len(), 1, "one line per minute");
    }
}

#[test]
#[ignore = "long"]
fn with_a_link_of_more_than_three_seconds_each_change_is_one_entry() {
    let slow = SlowLab::start();
    for follower in slow.lab.others(slow.leader) {
        assert_eq!(slow.lab.fault(slow.leader, &format!("delay {follower} 3200ms")).unwrap(), "ok fault");
    }
    slow.serves_all_kinds_of_requests();
}

#[test]
fn a_node_in_a_long_sync_is_not_called_down_and_the_client_names_its_disk() {
    let slow = SlowLab::start();
    slow.set_sync(100_000);
    let output = slow.client(&["--timeout", "4", "append", "x"]);
    let errors = text(&output.stderr);
    let leader = format!(
        "node_{0} at {1}: is the leader, but has not confirmed the request; slow disk: ",
        slow.leader,
        slow.lab.address(slow.leader)
    );
    let parts = ["(it may still be committed)", &leader, "help: the disk of node_"];
    gave_up(&output, &parts);
    assert!(!errors.contains("majority"), "{errors}");

    let status = slow.client(&["status", "--json"]);
    let count = |part| text(&status.stdout).matches(part).count();
    assert_eq!((count("\"up\":true"), count("\"faults\":[]")), (3, 3), "{status:?}");
    assert_eq!(text(&slow.client(&["status"]).stdout).matches(": slow disk: a sync started ").count(), 3);
    let json = text(&status.stdout);
    assert_eq!((count("\"syncing_seconds\":"), count("\"syncing_seconds\":0.")), (3, 0), "{json}");
    assert!(json.split("\"faults\"").take(3).all(|node| node.rsplit(',').nth(1).unwrap().contains("syncing_seconds")));
    let stuck = Web::start(&slow.lab, &[]).status(slow.leader).to_string();
    assert!(stuck.contains("\"has_quorum\":false") && !stuck.contains("\"syncing_seconds\":0."), "{stuck}");
    assert!(slow.lab.ask(slow.leader, "session").unwrap()[0].starts_with("session "));
}

/// The socket's buffers are full before the client has written its window.
#[test]
#[ignore = "long"]
fn a_leader_that_reads_nothing_for_a_while_gets_each_string_once() {
    let lab = Lab::start_with(1, &[]);
    let mut command = command(&[&lab.peers()], &["append", "-"]);
    let mut running = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = running.stdin.take().unwrap();
    writeln!(input, "first").unwrap();
    lab.wait_until("the first string is there", || (lab.log(1)?.len() == 1).then_some(()));
    let before = lab.status(1).unwrap().last.index;
    lab.pause(1);
    // A control character takes several bytes on the wire.
    (0..64).for_each(|_| writeln!(input, "{}", "\u{1}".repeat(60_000)).unwrap());
    drop(input);
    thread::sleep(std::time::Duration::from_secs(8));
    lab.resume_all(&[1]);
    done(&running.wait_with_output().unwrap(), "");
    assert_eq!(lab.status(1).unwrap().last.index, before + 64);
}
