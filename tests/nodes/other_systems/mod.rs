//! Tests how `node` and `client` handle the sockets, exit codes, console and limits of Windows and macOS, and rare
//! results of system calls on any system.
//!
//! The tests run on Linux, where the library `other_systems/preload.rs` imitates the documented behaviour of those
//! systems. They do not check that the imitation is accurate.
#![cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD
#![cfg(debug_assertions)] // RAFT_LAB_WINDOWS_SOCKETS has no effect without debug assertions

use std::fs::{self, File};
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use crate::common::sample::multibyte_text;
use crate::common::terminal::Terminal;
use crate::common::{
    KillOnDrop, SLOW_TIMERS, TempDir, TestCluster, VERY_SLOW_TIMERS, clean_command, find_free_port_range,
    preload_library, replace_program, wait_until,
};

struct ImitatedSystem {
    /// The behaviours to imitate, separated by commas.
    behaviours: &'static str,
    dir: TempDir,
}

impl ImitatedSystem {
    fn new(behaviours: &'static str) -> ImitatedSystem {
        ImitatedSystem { behaviours, dir: TempDir::new() }
    }

    fn preload_into(&self, mut command: Command) -> Command {
        command.env("LD_PRELOAD", preload_library("other_systems")).env("IMITATE", self.behaviours);
        if self.behaviours.contains("windows") {
            command.env("RAFT_LAB_WINDOWS_SOCKETS", "1");
        }
        command
    }

    /// Returns a command that runs `client` on the imitated system.
    ///
    /// `client` and `node` always use the binaries that Cargo built for this test, even if `$PROGRAMS` selects
    /// others. Other binaries may ignore `RAFT_LAB_WINDOWS_SOCKETS`, or be linked statically and so ignore
    /// `LD_PRELOAD`.
    fn client(&self) -> Command {
        self.preload_into(clean_command(env!("CARGO_BIN_EXE_client")))
    }

    fn node(&self, cluster: &TestCluster, node: usize) -> Command {
        self.preload_into(replace_program(env!("CARGO_BIN_EXE_node"), &[], &cluster.node_command(node)))
    }

    fn start_cluster(&self) -> TestCluster {
        let mut cluster = TestCluster::new_stopped(3, &SLOW_TIMERS);
        (1..=3).for_each(|node| cluster.start_node_with(node, self.node(&cluster, node)));
        cluster.start_first_election();
        cluster
    }

    /// Runs a client command that must succeed, and returns its output.
    fn run_client(&self, cluster: &TestCluster, arguments: &[&str]) -> String {
        let output = self.client().env("CLUSTER", cluster.peer_list()).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}\n{}", cluster.recent_output());
        String::from_utf8(output.stdout).unwrap()
    }
}

/// The process of the command `client cluster`, which runs a one-node cluster here. Its standard output goes to a file
/// in the temporary directory.
struct ClusterProcess(KillOnDrop, TempDir);

impl ClusterProcess {
    fn start(mut client: Command) -> ClusterProcess {
        let (dir, port) = (TempDir::new(), find_free_port_range(2));
        client.args(["cluster", "1", &format!("--base-port={port}"), &format!("--http-base={}", port + 1)]);
        client.current_dir(dir.path());
        client.stdin(Stdio::piped()).stdout(File::create(dir.path().join("output")).unwrap());
        ClusterProcess(KillOnDrop(client.spawn().unwrap()), dir)
    }

    fn type_line(&mut self, line: &str) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Waits for an output line that contains `text`, and returns the line.
    #[track_caller]
    fn wait_for_line(&self, text: &str) -> String {
        let read_lines = || {
            let output = fs::read_to_string(self.1.path().join("output")).unwrap();
            Vec::from_iter(output.split_inclusive('\n').map(String::from))
        };
        let is_match = |line: &String| line.contains(text) && line.ends_with('\n');
        let lines = wait_until(&format!("a line with {text:?}"), read_lines, |lines| lines.iter().any(is_match));
        lines.into_iter().find(is_match).unwrap().trim_end().to_string()
    }
}

/// `client cluster` must pass its environment on to the nodes, because a Windows process cannot open a socket without
/// `SystemRoot`. It must remove the variables that configure a node, such as `PRE_VOTE` and `NODE_ID`.
#[test]
fn cluster_command_passes_on_env_except_node_settings() {
    let mut client = clean_command(env!("CARGO_BIN_EXE_client"));
    client.env_clear().env("SystemRoot", r"C:\Windows").env("PRE_VOTE", "on").env("NODE_ID", "7");
    let cluster = ClusterProcess::start(client);
    cluster.wait_for_line("START      node_1 of 1");
    let line = cluster.wait_for_line("node_1 runs at");
    let environment = fs::read_to_string(format!("/proc/{}/environ", line.rsplit(' ').next().unwrap()));
    assert_eq!(environment.unwrap(), "SystemRoot=C:\\Windows\0");
}

#[test]
fn windows_cluster_command_keeps_running_after_last_node_stops() {
    let windows = ImitatedSystem::new("windows");
    let mut cluster = ClusterProcess::start(windows.client());
    cluster.wait_for_line("START");
    cluster.type_line("stop 1");
    cluster.wait_for_line("node_1 is stopped");
    cluster.type_line("start 1");
    cluster.wait_for_line("node_1 restarted");
}

#[test]
#[ignore = "long"]
fn windows_stopped_node_is_reported_as_connection_refused() {
    let windows = ImitatedSystem::new("windows,slow-refusal");
    let mut cluster = windows.start_cluster();
    cluster.kill(3);
    assert!(windows.run_client(&cluster, &["status"]).contains("connection refused"));

    // A node says why a peer is offline if that peer was not running when the node started.
    let old_count = cluster.log_lines_with(1, "node_3 offline").len();
    cluster.kill(1);
    cluster.start_node_with(1, windows.node(&cluster, 1));
    cluster.wait_for_log_lines(1, "node_3 offline", old_count + 1);
    let offline_line = &cluster.log_lines_with(1, "node_3 offline")[old_count];
    assert!(offline_line.contains("refused"), "{offline_line}");
}

/// Every write to a socket, a pipe or a file is partial, and ends inside a character if it can.
#[test]
fn partial_writes_lose_no_bytes() {
    let system = ImitatedSystem::new("partial-writes");
    let mut cluster = system.start_cluster();
    let texts = [3, 100, 15_000, 60_000].map(multibyte_text);
    texts.iter().for_each(|text| drop(system.run_client(&cluster, &["append", text])));
    let log = cluster.wait_for_equal_logs();
    assert!(log.iter().map(|line| line.split('"').nth(1)).eq(texts.iter().map(|text| Some(&**text))));
    assert!(system.run_client(&cluster, &["log"]).lines().eq(&log));
    for node in 1..=3 {
        cluster.wait_for_log_lines(node, &format!("\"{}\"", texts[1]), 2);
        assert_eq!(cluster.take_exit_status(node), None, "{}", cluster.recent_output());
    }
    cluster.assert_no_violations();
    (1..=3).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_first_election();
    assert!(cluster.wait_for_equal_logs() == log, "the files have lost bytes");
}

#[test]
fn timers_ignore_the_system_clock() {
    let (system, mut cluster) = (ImitatedSystem::new("stopped-clock"), TestCluster::new_stopped(3, &[]));
    (1..=3).for_each(|node| cluster.start_node_with(node, system.node(&cluster, node)));
    cluster.wait_for_log_lines(cluster.wait_for_leader(), " HEARTBEAT ", 3);
}

/// In Docker, the name of a node does not resolve until its container runs.
#[test]
fn nodes_connect_once_their_names_resolve() {
    let (system, mut cluster) = (ImitatedSystem::new("late-names"), TestCluster::new_stopped(3, &[]));
    for node in 1..=3 {
        let mut command = system.node(&cluster, node);
        command.env("PEERS", cluster.peer_list().replace("127.0.0.1", "node.invalid"));
        cluster.start_node_with(node, command);
    }
    cluster.wait_for_leader();
}

/// POSIX defines `errno` after `getaddrinfo` only if the result is `EAI_SYSTEM`.
#[test]
fn failed_name_lookup_is_explained_by_its_result() {
    for (behaviour, reason) in [("stale-errno", "does not resolve"), ("lookup-without-files", "run out of resources")] {
        let mut client = ImitatedSystem::new(behaviour).client();
        let output = client.env("CLUSTER", "node.invalid:1234").arg("status").output().unwrap();

        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains(reason), "{behaviour}: {printed}");
    }
}

#[test]
fn ipv6_only_host_name_is_reported() {
    let (system, mut cluster) = (ImitatedSystem::new("ipv6-only"), TestCluster::new_stopped(1, &SLOW_TIMERS));
    let port = cluster.address(1).port();
    let output = system.client().env("CLUSTER", format!("node.invalid:{port}")).arg("status").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("reach a node that listens on 0.0.0.0"), "{output:?}");
    let mut node = system.node(&cluster, 1);
    node.env("PEERS", format!("1=node.invalid:{port}")).env("RAFT_LAB_IMAGE", "1").env_remove("LISTEN");
    cluster.start_node_with(1, node);
    cluster.wait_for_log_lines(1, &format!("listens on 0.0.0.0:{port}, which is IPv4; help: set --listen"), 1);
}

#[test]
fn host_name_that_means_loopback_is_refused_only_with_a_remote_peer() {
    let (system, mut cluster) = (ImitatedSystem::new("debian-hosts"), TestCluster::new_stopped(2, &SLOW_TIMERS));
    let [port, peer_port] = [1, 2].map(|node| cluster.address(node).port());
    let node_with_peer = |peer_host: &str| {
        let mut node = system.node(&cluster, 1);
        node.env("PEERS", format!("1=own.invalid:{port},2={peer_host}:{peer_port}")).env_remove("LISTEN");
        node
    };

    let mut process = node_with_peer("other.invalid").stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The node would exit at once if its standard input were closed.
    let _input = process.stdin.take();
    cluster.wait_until("the node exits", || process.try_wait().unwrap());
    let output = process.wait_with_output().unwrap();
    let help = format!("which node_2 cannot reach from another machine; help: set --listen (LISTEN) to 0.0.0.0:{port}");
    assert!(output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(&help), "{output:?}");

    let node = node_with_peer("own.invalid");
    cluster.start_node_with(1, node);
    cluster.wait_until("node 1 answers", || cluster.status(1));
    assert!(std::net::TcpStream::connect(("127.0.0.2", port)).is_err(), "it listens on other addresses too");
}

/// Only node_1 is running, and it replies "not ready". Each reply makes the client search for another node again, long
/// before Windows refuses a connection to a stopped node (after 2 s). The final error must still name the stopped
/// nodes.
#[test]
fn windows_client_names_stopped_nodes_while_another_is_not_ready() {
    let windows = ImitatedSystem::new("windows,slow-refusal");
    let mut cluster = TestCluster::new_stopped(3, &SLOW_TIMERS);
    cluster.start_node(1);
    let output =
        windows.client().env("CLUSTER", cluster.peer_list()).args(["--timeout=4", "log", "--stale"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("help: if node_2 and node_3 are stopped"), "{output:?}");
}

/// The scenario crashes all three nodes, which restart after 1 s. On Windows, the client may need another 2 s to
/// reconnect and stop their election timers. The test uses `VERY_SLOW_TIMERS`, so that no election starts before then.
#[test]
#[ignore = "long"]
fn windows_live_scenario_detects_crashed_nodes() {
    // Elect no leader, because the scenario would wait for it to step down.
    let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.wait_until_connected();

    let timers = ["--election-timeout-ms", VERY_SLOW_TIMERS[0].1, "--heartbeat-interval-ms", VERY_SLOW_TIMERS[1].1];
    ImitatedSystem::new("windows,slow-refusal")
        .run_client(&cluster, &[&["scenario", "--live", "crash-and-recovery"], &timers[..]].concat());
}

#[test]
fn windows_paused_peer_is_reported_as_lost() {
    let windows = ImitatedSystem::new("windows");
    let cluster = windows.start_cluster();
    let leader = cluster.wait_for_leader();
    let paused_node = cluster.other_nodes(leader)[0];
    cluster.pause(paused_node);
    cluster.wait_for_log_lines(leader, &format!("node_{paused_node} lost: no answer"), 1);
    cluster.resume_all(&[paused_node]);
    cluster.append("after the pause");
    cluster.wait_for_equal_logs();
}

/// Windows makes a socket unusable once a blocking call on it has timed out. The imitation aborts any process that uses
/// the socket again.
#[test]
fn windows_socket_is_never_used_after_timeout() {
    let windows = ImitatedSystem::new("windows");
    let cluster = windows.start_cluster();
    // Make the client wait to read: delay replication, so that the reply takes longer than the client's poll interval.
    let leader = cluster.wait_for_leader();
    for node in cluster.other_nodes(leader) {
        cluster.inject_fault(leader, &format!("delay {node} 200ms")).unwrap();
    }
    windows.run_client(&cluster, &["append", "slow"]);
    windows.run_client(&cluster, &["heal"]);

    // Make the node wait to write: request more data than the socket buffer holds, and start reading late.
    let long_string = "x".repeat(60_000);
    cluster.append(&long_string);
    let mut connection = cluster.connect_or_fail(cluster.wait_for_leader());
    connection.send(&"log\n".repeat(200)).unwrap();
    thread::sleep(Duration::from_millis(1500));
    let mut replies = 0;
    while replies < 200 {
        let line = connection.read_line().unwrap();
        assert!(!line.is_empty(), "closed after {replies} replies\n{}", cluster.recent_output());
        replies += usize::from(line.contains(&long_string));
    }
}

#[test]
fn windows_verify_command_rejects_directory_argument() {
    let windows = ImitatedSystem::new("windows,no-open-directory");
    let output = windows.client().arg("verify").arg(windows.dir.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("is a directory; pass the files in it"), "{output:?}");
}

#[test]
fn macos_failed_socket_option_does_not_lose_reply() {
    let macos = ImitatedSystem::new("macos");
    let cluster = macos.start_cluster();
    assert!(macos.run_client(&cluster, &["append", "hello"]).ends_with("\"hello\"\n"));
}

/// The classic Windows console shows escape codes as text, and sets neither `TERM` nor `WT_SESSION`. The client must
/// therefore print escape codes only if one of these two variables is set.
#[test]
#[ignore = "needs python3"]
fn escape_codes_require_term_or_wt_session() {
    for (variable, expects_escape_codes) in
        [("TERM=xterm", true), ("WT_SESSION=1", true), ("TERM=dumb", false), ("", false)]
    {
        // `variable` may be empty, and `export` without an argument would print the environment. The dummy `A=1`
        // prevents that.
        let (setup, port) = (
            format!("stty cols 80 rows 24; unset TERM WT_SESSION NO_COLOR; export A=1 {variable}"),
            find_free_port_range(2),
        );
        let ports = [format!("--base-port={port}"), format!("--http-base={}", port + 1)];
        let mut cluster = Terminal::start_with_setup(&setup, &["cluster", "1", &ports[0], &ports[1]]);
        wait_until("the START line", || cluster.raw_output(), |output| output.contains("START"));
        cluster.type_keys("quit\n");
        assert_eq!(
            cluster.raw_output().contains('\x1b'),
            expects_escape_codes,
            "{variable}: {:?}",
            cluster.raw_output()
        );
    }
}
