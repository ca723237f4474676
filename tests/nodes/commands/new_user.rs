//! Tests how the client handles the problems that a new user meets: typos, an unwritable standard output, unresponsive
//! nodes, and long waits for a leader.

use std::assert_matches;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::client_harness::*;
use crate::common::{SLOW_TIMERS, TempDir, TestCluster, free_port};
use raft_lab::text::quote;

/// Runs the client against `node`, with `input` as its standard input.
fn run_with_stdin(node: &MockNode, arguments: &[&str], input: &[u8]) -> Output {
    let mut command = client_command(&[&node.address], arguments);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// Returns a mock leader that accepts every write and every fault.
fn always_succeeding_leader() -> MockNode {
    MockNode::new(|line| match line.split(' ').next() {
        Some("status") => reply_line(&LEADER_STATUS.replace("size=3", "size=1")),
        Some("session") => Reply::Text(SESSION_REPLY.to_string()),
        Some("append" | "put" | "append-to" | "readmit") => reply_line("ok 7@3"),
        Some("fault") => reply_line("ok fault"),
        _ => Reply::Close,
    })
}

/// Returns output streams on which every write fails.
pub fn unwritable_streams() -> Vec<Stdio> {
    vec![
        #[cfg(target_os = "linux")]
        File::options().write(true).open("/dev/full").unwrap().into(),
        // Use an unconnected socket. A read-only file would give EBADF, which std ignores on standard output.
        #[cfg(unix)]
        std::os::fd::OwnedFd::from(std::os::unix::net::UnixDatagram::unbound().unwrap()).into(),
        #[cfg(windows)]
        File::open(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")).unwrap().into(),
    ]
}

/// Each command succeeds on the node, but cannot print its result. The client must then report the result on stderr, so
/// that the user does not assume that the operation failed.
#[test]
fn outcome_goes_to_stderr_when_stdout_fails() {
    let node = always_succeeding_leader();
    for (arguments, outcome) in [
        (&["append", "x"][..], "ok 7@3 \"x\""),
        (&["append", "--key", "a", "x", "y"], "ok 7@3 append-to \"a\" \"x\" \"y\""),
        (&["append", "x", "y"], "committed, but not printed: 2, through 7@3"),
        (&["append", "-"], "ok 7@3 \"line\""),
        (&["demo", "--pause=0"], "Waiting for a leader"),
        (&["put", "a", "x"], "ok 7@3 put \"a\" \"x\""),
        (&["readmit", "1"], "ok 7@3 node_1 is trusted again"),
        (&["fault", "1", "timeout"], "node_1: timeout"),
        (&["heal"], "node_1: healed"),
    ] {
        let dir = TempDir::new();
        let path = dir.path().join("input");
        std::fs::write(&path, "line\n").unwrap();
        for stdout in unwritable_streams() {
            let mut command = client_command(&[&node.address], arguments);
            command.stdin(File::open(&path).unwrap());
            let output = command.stdout(stdout).stderr(Stdio::piped()).output().unwrap();
            let stderr = utf8(&output.stderr);
            assert_eq!(output.status.code(), Some(1), "{arguments:?}: {stderr}");
            assert!(
                stderr.contains("cannot write to standard output") && stderr.contains(outcome),
                "{arguments:?}: {stderr}"
            );
        }
    }
}

/// When stdout closes, some lines are already in flight. The client must wait for their replies, and include them in
/// the count.
#[test]
fn append_reports_committed_count_when_stdout_is_closed() {
    let dir = TempDir::new();
    let path = dir.path().join("input");
    for (line_count, code, suffix) in [(1, 0, ""), (1000, 1, "; the remaining lines were not sent")] {
        let node = mock_leader();
        std::fs::write(&path, "line\n".repeat(line_count)).unwrap();
        let mut command = client_command(&[&node.address], &["append", "-"]);
        let output = command.stdin(File::open(&path).unwrap()).stdout(closed_pipe()).output().unwrap();
        let sent = node.append_requests().len();
        let expected = format!("committed, but not printed: {sent}, through {}@1{suffix}\n", sent + 1);
        assert!(utf8(&output.stderr).ends_with(&expected), "{expected}{output:?}");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn dash_means_stdin_except_after_double_dash() {
    let node = mock_leader();
    assert_success(&run_client(&[&node.address], &["append", "--", "-"]), "ok 2@1 \"-\"\n");
    for arguments in [["append", "-", "x"], ["append", "x", "-"]] {
        assert_failure(&run_client(&[&node.address], &arguments), 2, &["- cannot be combined", "put -- before it"]);
    }
    let empty_input_output = run_with_stdin(&node, &["append", "-"], b"");
    assert_success(&empty_input_output, "");
    assert!(utf8(&empty_input_output.stderr).contains("nothing was appended"));
    // The client must strip a byte order mark only at the start of the input, where Windows programs write it.
    let with_bom = run_with_stdin(&node, &["append", "-"], "\u{feff}first\n\u{feff}second\n".as_bytes());
    assert_success(&with_bom, "ok 3@1 \"first\"\nok 4@1 \"\\u{feff}second\"\n");
}

/// A frozen node accepts connections but never replies, like a process after SIGSTOP.
#[test]
fn client_skips_frozen_first_node() {
    let (frozen, live_leader) = (MockNode::new(|_| Reply::Hang), mock_leader());
    let output = run_client(&[&frozen.address, &live_leader.address], &["--timeout", "2.5", "append", "x"]);
    assert_success(&output, "ok 2@1 \"x\"\n");
    let leader_with_data = MockNode::with_status(LEADER_STATUS, |line| match line {
        "log" => reply_line("2@1 \"x\"\nend next=3 commit=2"),
        "keys" => reply_line("key \"a\" values=1\nend-of-keys applied=2 heard=0.012"),
        "get \"a\"" => reply_line("value \"y\"\nend-of-values next=2 total=1 changed=2@1 applied=2 heard=0.012"),
        _ => reply_line("ok 4@1"),
    });
    let addresses = [frozen.address.as_str(), &leader_with_data.address];
    for (arguments, expected) in [
        (&["log"][..], "2@1 \"x\"\n"),
        (&["keys"], "\"a\" values=1\n"),
        (&["get", "a"], "\"y\"\n"),
        (&["readmit", "1"], "ok 4@1 node_1 is trusted again, with its new disk\n"),
    ] {
        assert_success(&run_client(&addresses, &[&["--timeout", "2.5"], arguments].concat()), expected);
    }
}

#[test]
fn watch_omits_heartbeats_with_flag() {
    let node = MockNode::for_watch(|_| {
        reply_line(
            "ok watching node_1\n12:00:00.001 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3\n\
             12:00:00.002 node_1 t1  LEADER    COMMIT     2@1 \"x\"",
        )
    });
    for (flag, first_event_type) in [(&[][..], "HEARTBEAT"), (&["--no-heartbeats"], "COMMIT")] {
        let mut command = client_command(&[&node.address], &[&["watch"], flag].concat());
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(line.contains(first_event_type), "{flag:?}: {line}");
    }
}

#[test]
#[ignore = "long"]
fn client_reports_long_wait_and_uncertain_outcome() {
    let leaderless = MockNode::new(|line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        "status" => reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none")),
        _ => reply_line("error no-leader an election is on"),
    });
    let output = run_client(&[&leaderless.address], &["--timeout", "4", "append", "x"]);
    let stderr = utf8(&output.stderr);
    assert!(stderr.starts_with("client: no leader found yet; waiting up to 4 s\n"), "{stderr}");
    assert_eq!(stderr.matches(" yet").count(), 1, "expected exactly one progress message: {stderr}");
    let mut request_count = 0;
    // This node is the leader until it receives the append, and then closes the connection without a reply.
    let deposed_leader = MockNode::new(move |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        "status" if request_count == 0 => reply_line(LEADER_STATUS),
        "status" => reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none")),
        _ => {
            request_count += 1;
            if request_count == 1 { Reply::Close } else { reply_line("error no-leader an election is on") }
        }
    });
    let output = run_client(&[&deposed_leader.address], &["--timeout", "4", "append", "x"]);
    let stderr = utf8(&output.stderr);
    assert!(
        stderr.starts_with("client: no leader found yet") && stderr.contains("\nclient: the request may still be"),
        "{stderr}"
    );
    // The client does not report a short wait.
    let output = run_client(&[&leaderless.address], &["--timeout", "1", "append", "x"]);
    assert!(!utf8(&output.stderr).contains(" yet"), "{output:?}");
}

#[test]
fn commands_report_no_error_before_first_election() {
    let mut cluster = TestCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
    (1..=3).for_each(|node| cluster.start_node(node));
    let (peers, spawn_client) = (cluster.peer_list(), |arguments| {
        client_command(&[&cluster.peer_list()], arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    });
    (1..=3).for_each(|node| cluster.wait_for_log_lines(node, " connected: ", 2));
    let status = run_client(&[&peers], &["status"]);
    // Skip the table, which has a header and three rows.
    let notes: Vec<&str> = utf8(&status.stdout).lines().skip(4).collect();
    assert_matches!(notes[..], [line] if line.starts_with("The first election has not happened yet"));

    let (demo, mut append) = (spawn_client(&["demo", "--pause=0"]), spawn_client(&["append", "x"]));
    let mut stderr_lines = BufReader::new(append.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(stderr_lines.next().unwrap(), "client: no leader found yet; waiting up to 30 s");
    cluster.start_first_election();
    assert!(append.wait().unwrap().success());
    let demo = demo.wait_with_output().unwrap();
    let (stdout, leader) = (utf8(&demo.stdout), cluster.wait_for_leader());
    assert_eq!(utf8(&demo.stderr), "");
    assert!(
        stdout.contains(&format!("The leader is node_{leader}.\n")) && stdout.contains(" append hello`"),
        "{stdout}"
    );
    assert!(stdout.contains(&format!("To see an election, stop node_{leader}")), "{stdout}");

    cluster.flush_log_lines();
    assert_eq!(cluster.log_lines_with(leader, "extra heartbeat"), [""; 0], "the demo has read the log");
}

/// After a long election, the client learns of the new leader from the follower, before the leader itself has replied.
/// The leader's reply follows promptly, so the client must not print "no answer yet".
#[test]
fn responsive_new_leader_causes_no_wait_warning() {
    let append_prints_no_warning = || {
        let (elected_at, is_elected) = (Instant::now() + Duration::from_millis(1500), Arc::new(AtomicBool::new(false)));
        let follower_sees_leader = is_elected.clone();
        let follower = MockNode::new(move |_| {
            follower_sees_leader.store(Instant::now() > elected_at, Relaxed);
            reply_line(&FOLLOWER_STATUS.replace(
                "leader=node_1",
                if follower_sees_leader.load(Relaxed) { "leader=node_1" } else { "leader=none" },
            ))
        });
        let leader = MockNode::new(move |line| match line {
            "session" => Reply::Text(SESSION_REPLY.to_string()),
            "status" => {
                // Let the follower's reply arrive first.
                std::thread::sleep(Duration::from_millis(30));
                let candidate =
                    LEADER_STATUS.replace("role=leader", "role=candidate").replace("leader=node_1", "leader=none");
                reply_line(if is_elected.load(Relaxed) { LEADER_STATUS } else { &candidate })
            }
            _ => reply_line("ok 2@1"),
        });
        let output = run_client(&[&leader.address, &follower.address], &["append", "x"]);
        assert!(output.status.success(), "{output:?}");
        !utf8(&output.stderr).contains("no answer yet")
    };
    // Allow three attempts, because on a busy machine the leader's reply may be late enough to justify the warning.
    assert!((0..3).any(|_| append_prints_no_warning()));
}

#[test]
fn waiting_client_lists_unreachable_nodes() {
    let follower = MockNode::new(|_| {
        reply_line(&LEADER_STATUS.replace("role=leader", "role=follower").replace("leader=node_1", "leader=none"))
    });
    let unreachable = [unused_address(), unused_address()];
    let append_stderr =
        |addresses: &[&str]| utf8(&run_client(addresses, &["--timeout", "3", "append", "x"]).stderr).to_string();

    // Both clients run at the same time, so that the test waits only once.
    let (in_order_stderr, swapped_stderr) = thread::scope(|scope| {
        let swapped = scope.spawn(|| append_stderr(&[&unreachable[0], &follower.address]));
        let in_order = append_stderr(&[&follower.address, &unreachable[0], &unreachable[1]]);
        (in_order, swapped.join().unwrap())
    });

    assert!(
        in_order_stderr.contains("client: no leader found yet; node_2 and node_3 are unreachable"),
        "{in_order_stderr}"
    );
    // If node_1 is second in the list, positions do not match node ids. The client must print the address instead.
    assert!(
        swapped_stderr.contains(&format!("client: no leader found yet; {} is unreachable", unreachable[0])),
        "{swapped_stderr}"
    );
}

#[test]
fn node_name_comes_from_status_not_address_order() {
    let (node_2, unreachable) =
        (MockNode::new(|_| reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none"))), unused_address());
    let addresses = [node_2.address.as_str(), &unreachable];
    let output = run_client(&addresses, &["--timeout", GIVE_UP_TIMEOUT, "append", "x"]);
    assert_gave_up(
        &output,
        &[&format!("node_2 at {}", node_2.address), &format!("  {unreachable}: connection refused")],
    );
    assert!(!utf8(&output.stderr).contains("node_1"), "{output:?}");
    let status = run_client(&addresses, &["status"]);
    let table = utf8(&status.stdout);
    assert!(table.contains("\nnode_2  follower"), "{table}");
    assert!(
        table.contains("\nnode_1  down") && table.contains(&format!("{unreachable}: connection refused")),
        "{table}"
    );
}

#[test]
fn write_with_node_flag_goes_only_to_that_node() {
    let follower = MockNode::new(|line| match line {
        "status" => reply_line(FOLLOWER_STATUS),
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        _ => reply_line("redirect node_1 node_1.invalid:1234"),
    });
    let leader = mock_leader();
    let addresses = [leader.address.as_str(), &follower.address];
    for write in [&["append", "x"][..], &["put", "a", "x"], &["append", "--key", "a", "x"]] {
        let output = run_client(&addresses, &[write, &["--node", "2"]].concat());
        assert_failure(&output, 1, &["no node accepted it", "is not the leader (node_1 is); no other node was tried"]);
    }
    assert!(leader.requests().iter().all(|line| line == "status"), "{:?}", leader.requests());
    assert_success(&run_client(&addresses, &["append", "x", "--node=1"]), "ok 2@1 \"x\"\n");
    assert_success(&run_client(&addresses, &["--node", "1", "append", "y"]), "ok 3@1 \"y\"\n");
    assert_failure(&run_client(&addresses, &["--stale", "append", "y"]), 2, &["unknown option \"--stale\" for append"]);
    assert_failure(
        &run_client(&addresses, &["append", "x", "--node", "0"]),
        2,
        &["--node: expected a number from 1 to 2"],
    );
}

#[test]
fn mistyped_command_gets_suggestion() {
    let node = mock_leader();
    let addresses = [node.address.as_str()];
    for (typo, suggestion) in [
        ("stauts", "status"),
        ("apend", "append"),
        ("colums", "columns"),
        ("veryfy", "verify"),
        ("set", "put"),
        ("write", "put"),
        ("read", "get"),
        ("push", "append"),
        ("cut", "fault"),
    ] {
        assert_failure(
            &run_client(&addresses, &[typo]),
            2,
            &[&format!("unknown command {typo:?}; did you mean {suggestion}?")],
        );
    }
    assert_failure(&run_client(&[], &["cluster", "--http-port", "12341"]), 2, &["did you mean --http-base?"]);
}

#[test]
fn scenario_command_rejects_unknown_names_and_lists_numbers() {
    let node = mock_leader();
    let addresses = [node.address.as_str()];
    assert_failure(&run_client(&addresses, &["scenario", "split-vot"]), 2, &["did you mean split-vote?"]);
    assert_failure(&run_client(&addresses, &["scenario", "0"]), 2, &["unknown story \"0\""]);
    let list = run_client(&addresses, &["scenario"]);
    assert!(utf8(&list.stdout).contains("\n   3  "), "the scenarios must be numbered: {}", utf8(&list.stdout));
}

/// Sets `RAFT_LAB_IMAGE` to imitate the project's Docker container. The host cannot reach a port inside that container,
/// so the client must print the URL of the Compose service `web` (port 12341) instead of its own.
#[test]
fn play_in_docker_image_prints_url_of_web_service() {
    let mut command = client_command(&[], &["play", "figure8", "--http-base", &free_port().to_string()]);
    let mut child = command.env("RAFT_LAB_IMAGE", "1").stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(line, "for a browser: http://localhost:12341/#figure8\n");
}

#[cfg(unix)]
#[test]
fn invalid_cluster_env_var_is_reported() {
    use std::os::unix::ffi::OsStrExt;
    let mut command = client_command(&[], &["status"]);
    let output = command.env("CLUSTER", std::ffi::OsStr::from_bytes(b"\xff:1")).output().unwrap();
    assert_failure(&output, 2, &["CLUSTER: expected UTF-8"]);
    let output = run_client(&["http://localhost:8080"], &["status"]);
    assert_failure(&output, 2, &["CLUSTER: expected host:port without http://", "localhost:8080"]);
}

/// Imitates a user of `nc` who sends blank lines, asks for help, and makes a syntax error.
#[test]
fn node_handles_hand_typed_requests() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let reply = cluster.request(1, "\n  \nhelp\nappend \"x\"").unwrap();
    assert!(reply[0].starts_with("help one request per line: append \"text\""), "{reply:?}");
    assert!(reply[1].starts_with("ok "), "{reply:?}");
    cluster.flush_log_lines();
    assert!(
        cluster.log_lines_with(1, "CLIENT").is_empty(),
        "a blank line must not be logged as an error: {}",
        cluster.recent_output()
    );
    let reply = cluster.request(1, "append \"x\" \"y\"").unwrap();
    let expected_error = format!("found {}", quote(" \"y\""));
    assert!(reply[0].contains(&expected_error), "the text must be escaped exactly once: {reply:?}");
    cluster.wait_for_log_lines(1, &expected_error, 1);
}

#[test]
#[ignore = "needs python3"]
#[cfg(unix)] // pseudo-terminals
fn columns_command_fills_terminal_width() {
    use crate::common::terminal::Terminal;

    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    let mut file = File::create(&log).unwrap();
    for node in 1..=3 {
        writeln!(file, "12:00:00.00{node} node_{node} t1  FOLLOWER  COMMIT     2@1 \"x\"").unwrap();
    }
    // The timestamp column is 13 characters wide, and the three node columns share the remaining width equally.
    for (terminal_width, expected) in [(61, 16), (199, 62)] {
        let terminal =
            Terminal::start_with_setup(&format!("stty cols {terminal_width}"), &["columns", log.to_str().unwrap()]);
        let width = terminal.wait_until("the header row", |rows| {
            let header = rows.iter().find(|row| row.starts_with("time (UTC)"))?;
            Some(header.find("node_2")? - header.find("node_1")?)
        });
        assert_eq!(width, expected, "{:#?}", terminal.rows());
    }
}
