//! Tests the `client` binary against mock nodes: leader discovery, retries, sessions, paged reads, status and usage
//! errors. Each test scripts the nodes' replies, and checks the client's requests and output.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use crate::common::client_harness::*;
use crate::common::wait_until;

#[test]
fn client_reaches_leader_at_configured_address() {
    let leader = mock_leader();
    let follower = MockNode::with_status(&swap_nodes_1_and_2(FOLLOWER_STATUS), |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        // The client must not use the address in this redirect. It stands for a host name that resolves only inside the
        // cluster's own network.
        _ => reply_line("redirect node_2 node_2.invalid:1234"),
    });
    // List all three nodes. With fewer, the client asks the follower for a redirect if the leader's status is late.
    let addresses = [follower.address.as_str(), &leader.address, &unused_address()];
    let output = run_client(&addresses, &["append", "SET 5", "say \"x\""]);
    assert_success(&output, "ok 2@1 \"SET 5\"\nok 3@1 \"say \\\"x\\\"\"\n");
    let expected_requests = [r#"append 4-00000000000000aa 1 "SET 5""#, r#"append 4-00000000000000aa 2 "say \"x\"""#];
    assert_eq!(leader.append_requests(), expected_requests);
    assert!(follower.requests().iter().all(|line| line == "status"), "{:?}", follower.requests());
}

#[test]
fn append_waits_for_election_and_retries() {
    let (mut append_count, mut status_count) = (0, 0);
    let node = MockNode::new(move |line| {
        if line == "session" {
            return Reply::Text(SESSION_REPLY.to_string());
        }
        if line == "status" {
            // Report no leader in the first three replies. Until there is one, the client must send only `status`
            // requests, because a real node would log each refused write.
            status_count += 1;
            let leader_status = swap_nodes_1_and_2(LEADER_STATUS);
            return reply_line(&if status_count > 3 {
                leader_status
            } else {
                FOLLOWER_STATUS.replace("leader=node_1", "leader=none")
            });
        }
        append_count += 1;
        match append_count {
            1 => reply_line("error no-leader an election is on"),
            2 => reply_line("error busy too much at a time"),
            3 => reply_line("unknown 7@2 node_1 is no longer the leader"),
            _ => reply_line("ok 7@3"),
        }
    });
    assert_success(&run_client(&[&unused_address(), &node.address], &["append", "x"]), "ok 7@3 \"x\"\n");
    assert_eq!(node.append_requests(), ["append 4-00000000000000aa 1 \"x\""; 4]);
    assert!(node.requests()[..4].iter().all(|line| line == "status"), "{:?}", node.requests());
}

#[test]
fn append_fails_over_from_silent_node_with_same_sequence_number() {
    let silent_leader = Arc::new(MockNode::with_status(LEADER_STATUS, |line| {
        if line == "session" { Reply::Text(SESSION_REPLY.to_string()) } else { Reply::Hang }
    }));
    let first_node = silent_leader.clone();
    let leader = MockNode::new(move |line| {
        // Without this wait, the client would start with this node whenever the first node's status is late.
        wait_until("the first node has the append", || first_node.append_requests(), |appends| !appends.is_empty());
        reply_line(if line == "status" { LEADER_STATUS } else { "ok 2@1" })
    });
    assert_success(&run_client(&[&silent_leader.address, &leader.address], &["append", "x"]), "ok 2@1 \"x\"\n");
    assert_eq!(silent_leader.append_requests(), leader.append_requests());
}

#[test]
fn client_replaces_session_that_expired_before_first_write() {
    let mut session_count = 0;
    let node = MockNode::with_status(LEADER_STATUS, move |line| {
        if line == "session" {
            session_count += 1;
            return reply_line(&format!("session {session_count}-00000000000000aa"));
        }
        // Reject writes in the first session, whose id starts with `1-`.
        reply_line(if line.contains(" 1-") { "error session-expired it is forgotten" } else { "ok 9@2" })
    });
    assert_success(&run_client(&[&node.address], &["append", "x"]), "ok 9@2 \"x\"\n");
    assert_eq!(node.append_requests(), ["append 1-00000000000000aa 1 \"x\"", "append 2-00000000000000aa 1 \"x\""]);
}

/// The session expires while the client waits for its second input line. The node rejects that line, so the client can
/// resend it in a new session without creating a duplicate.
#[test]
fn client_replaces_session_that_expired_between_input_lines() {
    let mut session_count = 0;
    // An append has the form `append SESSION SEQ TEXT`. The mock matches on SEQ, and rejects the second append of the
    // first session.
    let node = MockNode::with_status(LEADER_STATUS, move |line| match line.split(' ').nth(2) {
        None if line == "log from=2" => reply_line("2@1 \"one\"\nend next=3 commit=2"),
        None => {
            session_count += 1;
            reply_line(&format!("session {session_count}-00000000000000aa"))
        }
        Some("2") if line.contains(" 1-") => reply_line("error session-expired it is forgotten"),
        _ => reply_line("ok 2@1"),
    });
    let mut command = client_command(&[&node.address], &["append", "-"]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut input, stdout) = (process.stdin.take().unwrap(), process.stdout.take().unwrap());
    let mut lines = BufReader::new(stdout).lines().map_while(Result::ok);
    for text in ["one", "two"] {
        writeln!(input, "{text}").unwrap();
        assert_eq!(lines.next(), Some(format!("ok 2@1 \"{text}\"")));
    }
    drop(input);
    let output = process.wait_with_output().unwrap();
    assert!(utf8(&output.stderr).contains("+1\n"), "the `--resume` hint must count one committed line: {output:?}");
}

#[test]
fn client_replaces_expired_session_from_lagging_node() {
    let leader = MockNode::new(|line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        "status" => reply_line(&swap_nodes_1_and_2(LEADER_STATUS)),
        line if line.contains(" 0-") => reply_line("error session-expired it is not known"),
        _ => reply_line("ok 9@2"),
    });
    let redirect = format!("redirect node_2 {}", leader.address);
    let lagging_node = MockNode::with_status(&swap_nodes_1_and_2(FOLLOWER_STATUS), move |line| match line {
        "session" => reply_line("session 0-00000000000000aa"),
        _ => reply_line(&redirect),
    });
    // The client may retry in a new session without creating a duplicate, because the lagging node only redirected the
    // first attempt and the leader rejected it.
    assert_success(&run_client(&[&lagging_node.address], &["append", "x"]), "ok 9@2 \"x\"\n");
    assert_eq!(lagging_node.append_requests().len(), 1);
}

#[test]
fn client_reports_unknown_outcome_if_session_expires_after_send() {
    let mut append_count = 0;
    let node = MockNode::with_status(LEADER_STATUS, move |line| {
        if line == "session" {
            return Reply::Text(SESSION_REPLY.to_string());
        }
        append_count += 1;
        if append_count == 1 { Reply::Close } else { reply_line("error session-expired it is forgotten") }
    });
    let output = run_client(&[&node.address], &["append", "x"]);
    assert_failure(
        &output,
        1,
        &["\"x\" was not confirmed: ", "\nnote: it may still be committed", "\nhelp: run `client log`"],
    );
}

/// `client/net/explain/timeout_tests.rs` has the cases in which a node receives the append.
#[test]
fn timeout_error_states_that_unsent_appends_are_not_written() {
    let output = run_client(
        &[&unused_address(), &unused_address(), &unused_address()],
        &["--timeout", GIVE_UP_TIMEOUT, "append", "x", "y"],
    );
    let expected_parts = [
        "\"x\" and 1 more were not written: ",
        "note: no node accepted them",
        "connection refused",
        "help: no node is reachable",
    ];
    assert_gave_up(&output, &expected_parts);
}

#[test]
fn stdin_lines_are_sent_in_one_session() {
    let leader = mock_leader();
    let mut process = client_command(&[&leader.address], &["append", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines: String = (1..=300).map(|n| format!("line {n}\n")).collect();
    process.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
    let output = process.wait_with_output().unwrap();
    let expected_stdout: String = (1..=300).map(|n| format!("ok {}@1 \"line {n}\"\n", n + 1)).collect();
    assert_success(&output, &expected_stdout);
    let expected_requests: Vec<_> = (1..=300).map(|n| format!("append 4-00000000000000aa {n} \"line {n}\"")).collect();
    assert_eq!(leader.append_requests(), expected_requests);
}

#[test]
fn in_flight_appends_are_resent_in_order_after_disconnect() {
    let (mut session_count, mut next_seq) = (0, 1);
    let mut request_count = 0;
    let node = MockNode::with_status(LEADER_STATUS, move |line| {
        if line == "session" {
            session_count += 1;
            return reply_line(&format!("session {session_count}-00000000000000aa"));
        }
        request_count += 1;
        if request_count == 10 {
            return Reply::Close;
        }
        let seq: u64 = line.split(' ').nth(2).unwrap().parse().unwrap();
        // Imitate a real node: accept the next sequence number, and answer a repeated one with its original result.
        assert!(seq <= next_seq, "skipped a sequence number: {line}");
        next_seq = next_seq.max(seq + 1);
        reply_line(&format!("ok {}@1", seq + 1))
    });
    let texts: Vec<String> = (1..=20).map(|n| format!("t{n}")).collect();
    let arguments: Vec<&str> = ["append"].into_iter().chain(texts.iter().map(String::as_str)).collect();
    let expected_stdout: String = (1..=20).map(|n| format!("ok {}@1 \"t{n}\"\n", n + 1)).collect();
    assert_success(&run_client(&[&node.address], &arguments), &expected_stdout);
}

#[test]
fn invalid_stdin_line_is_reported_after_earlier_appends() {
    let leader = mock_leader();
    let mut process = client_command(&[&leader.address], &["append", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    process.stdin.take().unwrap().write_all(b"good\n\xff\nnever\n").unwrap();
    let output = process.wait_with_output().unwrap();
    let [_resume_hint, error] = utf8(&output.stderr).lines().collect::<Vec<_>>()[..] else { panic!("{output:?}") };
    assert!(error.contains("standard input, line 2: expected UTF-8"), "{error}");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(utf8(&output.stdout), "ok 2@1 \"good\"\n");
}

#[test]
fn invalid_stdin_line_fails_even_if_stdout_is_closed() {
    let leader = MockNode::with_status(LEADER_STATUS, |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        _ => {
            thread::sleep(Duration::from_millis(300));
            reply_line("ok 2@1")
        }
    });
    let mut command = client_command(&[&leader.address], &["append", "-"]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(process.stdout.take());
    process.stdin.take().unwrap().write_all(b"good\n\xff\n").unwrap();
    // Accept either error. Which one occurs depends on whether the client reads the invalid line before it tries to
    // print the first reply.
    let output = process.wait_with_output().unwrap();
    let stderr = utf8(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("line 2: expected UTF-8") || stderr.contains("standard output was closed"), "{stderr}");
}

#[test]
fn paged_log_read_resumes_after_disconnect() {
    let follower = MockNode::with_status(&swap_nodes_1_and_2(FOLLOWER_STATUS), |_| {
        reply_line("redirect node_2 node_2.invalid:1234")
    });
    let mut request_count = 0;
    let leader = MockNode::with_status(&swap_nodes_1_and_2(LEADER_STATUS), move |line| {
        request_count += 1;
        match (line, request_count) {
            ("log", _) => reply_line("2@1 \"a\"\n3@1 \"b\\n\"\nend next=4 commit=5"),
            // Close the connection instead of sending the second page.
            ("log from=4", 2) => Reply::Close,
            // After reconnecting, the client requests the last printed entry again. It must not print it twice.
            ("log from=3", _) => reply_line("3@1 \"b\\n\"\n5@3 \"c\"\nend next=6 commit=5"),
            _ => reply_line("error bad-request unexpected"),
        }
    });
    let output = run_client(&[&follower.address, &leader.address], &["log"]);
    assert_success(&output, "2@1 \"a\"\n3@1 \"b\\n\"\n5@3 \"c\"\n");
}

#[test]
fn get_discards_page_that_was_cut_off() {
    let mut replies = vec![
        reply_line("value \"ä\"\nvalue \"b\"\nend-of-values next=3 total=2 changed=4@1 applied=7 heard=0.012"),
        Reply::TextAndClose("value \"ä\"\n".to_string()),
    ];
    let node = MockNode::with_status(LEADER_STATUS, move |_| replies.pop().unwrap_or(Reply::Close));
    assert_success(&run_client(&[&node.address], &["get", "k"]), "\"ä\"\n\"b\"\n");
}

#[test]
fn log_command_with_node_flag_reads_local_copy() {
    let node = MockNode::new(|line| match line {
        "status" => reply_line(FOLLOWER_STATUS),
        "log from=3 local" => reply_line("3@1 \"b\"\nend next=4 commit=3"),
        _ => reply_line("error bad-request unexpected"),
    });
    let output = run_client(&[&unused_address(), &node.address], &["log", "--node", "2", "--from", "3"]);
    assert_success(&output, "3@1 \"b\"\n");
    let expected_stderr = "-- node_2's local copy (follower of node_1, term 3): \
         applied through 3, heard from its leader 0.3 s ago\n\
         -- it is at least 4 entries behind: index 7 is committed\n";
    assert_eq!(utf8(&output.stderr), expected_stderr);
    let dead_node_output =
        run_client(&[&unused_address(), &node.address], &["--timeout", GIVE_UP_TIMEOUT, "log", "--node", "1"]);
    assert_gave_up(&dead_node_output, &[&format!("did not answer within {GIVE_UP_TIMEOUT} s"), "connection refused"]);
}

#[test]
fn log_command_succeeds_if_stdout_is_closed() {
    let page: String = (2..900).map(|n| format!("{n}@1 \"{}\"\n", "x".repeat(500))).collect();
    let node = MockNode::with_status(LEADER_STATUS, move |_| reply_line(&format!("{page}end next=900 commit=899")));
    let mut process =
        client_command(&[&node.address], &["log"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut first_line = String::new();
    BufReader::new(process.stdout.take().unwrap()).read_line(&mut first_line).unwrap();
    assert!(first_line.starts_with("2@1 "));
    let output = process.wait_with_output().unwrap();
    assert_eq!((output.status.code(), utf8(&output.stderr)), (Some(0), ""));
}

#[test]
fn status_shows_row_for_dead_node() {
    let (node_1, node_2) =
        (MockNode::new(|_| reply_line(LEADER_STATUS)), MockNode::new(|_| reply_line(FOLLOWER_STATUS)));
    let addresses = [node_1.address.as_str(), &node_2.address, &unused_address()];
    let throughput = "node_1: 20 entries/s, 10.0 entries per sync, 75 bytes sent per entry, longest queue 6\n";
    let table = "node    role      term  leader  last  commit  applied  lag  snapshot  peers up\n\
                 node_1  leader    3     node_1  7@3   7       7        0    -         1 of 2\n\
                 node_2  follower  3     node_1  7@3   6       5        2    3@1       1 of 2\n\
                 node_3  down      -     -       -     -       -        -    -         connection refused\n";
    let output = run_client(&addresses, &["status"]);
    assert_success(&output, &format!("{table}{throughput}"));
    // The snapshot column is omitted if no node has a snapshot.
    assert_success(
        &run_client(&[&node_1.address], &["status"]),
        &format!(
            "node    role    term  leader  last  commit  applied  lag  peers up\n\
             node_1  leader  3     node_1  7@3   7       7        0    1 of 2\n{throughput}"
        ),
    );
}

#[test]
fn status_json_includes_live_and_dead_nodes() {
    let (node_1, node_2) =
        (MockNode::new(|_| reply_line(LEADER_STATUS)), MockNode::new(|_| reply_line(FOLLOWER_STATUS)));
    let output = run_client(&[&node_1.address, &node_2.address, &unused_address()], &["status", "--json"]);
    let json = utf8(&output.stdout);
    for part in [
        r#"{"node":"node_1","up":true,"role":"leader","term":3,"leader":"node_1","last_index":7,"#,
        r#""commit_index":6,"last_applied":5,"leader_commit_index":7,"lag":2,"#,
        r#""snapshot_index":3,"snapshot_term":1,"log_len":4,"log_bytes":240,"snapshot_bytes":150,"keys":1,"#,
        r#""heard_seconds":0.250,"uptime_seconds":12.3,"entries_written":40,"syncs":4,"messages_sent":9,"bytes_sent":3000,"#,
        r#""entries_per_second":20,"queue_most":6,"next_index":{"node_2":8,"node_3":8},"match_index":{"node_2":6,"node_3":0},"#,
        r#""node_3":0},"syncing_seconds":0.0},"#,
        r#"{"node":"node_3","up":false,"role":null,"#,
        r#""error":"connection refused"}]"#,
    ] {
        assert!(json.contains(part), "{part} is not in {json}");
    }
}

#[test]
fn status_fails_but_prints_rows_if_all_nodes_are_down() {
    let addresses = [unused_address(), unused_address()];
    let output = run_client(&[&addresses[0], &addresses[1]], &["status"]);
    assert_failure(&output, 1, &["no node answered", "\nhelp: no node is reachable"]);
    assert_eq!(utf8(&output.stdout).matches("down").count(), 2);
}

/// The node is running, so the error's `help:` line must not suggest starting it.
#[test]
fn node_at_connection_limit_is_not_reported_as_down() {
    let saturated_node = MockNode::new(|_| reply_line("error too-many-connections all places are taken"));
    let commands = [&["log", "--node", "1"][..], &["get", "a", "--stale"], &["append", "x", "--node", "1"]];
    for output in run_until_timeout(&[&saturated_node.address], &commands) {
        assert_gave_up(&output, &["help: too many clients are connected"]);
        assert!(!utf8(&output.stderr).contains("start"), "{output:?}");
    }
    let status = run_client(&[&saturated_node.address], &["status"]);
    assert_failure(&status, 1, &["\nhelp: too many clients are connected"]);
    assert!(utf8(&status.stdout).contains("\nnode_1  busy"), "{status:?}");
}

#[test]
fn watch_prints_log_lines_and_reports_lost_node() {
    let line = "12:00:00.002 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1";
    let node = MockNode::for_watch(move |_| reply_line(&format!("ok watching node_2\n{line}")));
    // `watch` never exits by itself, so check only the first line of each output stream.
    let mut process = client_command(&[&unused_address(), &node.address], &["watch"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = String::new();
    BufReader::new(process.stdout.take().unwrap()).read_line(&mut stdout).unwrap();
    let mut stderr = String::new();
    BufReader::new(process.stderr.take().unwrap()).read_line(&mut stderr).unwrap();
    process.kill().unwrap();
    process.wait().unwrap();
    assert_eq!(stdout, format!("{line}\n"));
    assert!(stderr.starts_with("-- lost contact with node_1: connection refused (127.0.0.1:"), "{stderr}");
}

#[test]
fn usage_error_prints_one_line_and_exits_with_2() {
    #[cfg(unix)] // a command line on Windows has at most 32,767 characters
    let long_string = "x".repeat(65_537);
    for (arguments, expected_parts) in [
        (&["append"][..], &["append expects TEXT"][..]),
        #[cfg(unix)]
        (&["append", &long_string], &["append: the text has 65537 bytes, at most 65536"]),
        (&["log", "--node", "4"], &["--node: expected a number from 1 to 1, got \"4\""]),
        (&["append", "--key", "", "x"], &["append-to: a key must have 1 to 256 bytes, got 0"]),
        (&["put"], &["put expects KEY VALUE…"]),
        (&["put", "log", "x"], &["put: the key \"log\" is append-only"]),
        #[cfg(unix)]
        (&["put", "a", &long_string], &["put: key and strings have 65538 bytes together, at most 65536"]),
        (&["get"], &["get expects one KEY, got 0 arguments"]),
        (&["get", "a", "b"], &["get expects one KEY, got 2 arguments"]),
        (&["get", ""], &["KEY must have 1 to 256 bytes, got 0"]),
        (&["keys", "a"], &["keys takes none"]),
        (&["readmit", "2"], &["readmit: expected a number from 1 to 1, got \"2\""]),
        (&["readmit"], &["readmit expects one node, like 3 or node_3, got 0 arguments"]),
        (&["log", "everything"], &["unexpected argument \"everything\"; log takes none"]),
        (&["shout"], &["unknown command \"shout\"", "client help all"]),
        (&["--cluster", "a", "status"], &["--cluster: expected host:port, got \"a\""]),
        (&["cluster", "10"], &["cluster: expected a number from 1 to 9, got \"10\""]),
        (&["cluster", "--bind", "x"], &["--bind: expected an address", "\"x\""]),
        (&["cluster", "--pre-vote", "maybe"], &["--pre-vote", "maybe", "on", "off"]),
        (&["cluster", "--election-timeout-ms", "5-1"], &["--election-timeout-ms", "5-1"]),
        (&["demo", "--pause", "x"], &["--pause: expected seconds", "\"x\""]),
    ] {
        assert_failure(&run_client(&["127.0.0.1:1"], arguments), 2, expected_parts);
    }
}

#[test]
fn offline_command_ignores_invalid_cluster_variable() {
    let log_path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/logs/lab.log");
    assert_eq!(run_client(&["foo"], &["verify", log_path]).status.code(), Some(0));
    assert_failure(
        &run_client(&["foo"], &["--cluster", "foo", "verify", log_path]),
        2,
        &["--cluster: expected host:port"],
    );
}

#[test]
fn short_help_fits_terminal_and_points_to_all_commands() {
    let help_output = |args: &[&str]| {
        let output = run_client(&["127.0.0.1:1"], args);
        assert_eq!(output.status.code(), Some(0), "{args:?}");
        utf8(&output.stdout).to_string()
    };
    let listed_commands = |help_text: &str| -> Vec<String> {
        let rows = help_text.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        rows.filter(|name| name.starts_with(char::is_lowercase)).map(str::to_string).collect()
    };
    let short_help = help_output(&["--help"]);
    assert_eq!(
        listed_commands(&short_help),
        ["append", "log", "status", "watch", "cluster", "fault", "partition", "heal"]
    );
    // The help must fit on a 24-row terminal, together with the command line and the next prompt.
    assert!(short_help.lines().count() <= 22 && short_help.contains("`client help all`"), "{short_help}");
    assert!(short_help.contains("client/docs/raft.md"), "{short_help}");
    let all_commands = listed_commands(&help_output(&["help", "all"]));
    assert_eq!(all_commands.len(), 26, "{all_commands:?}");
    for name in &all_commands {
        assert!(help_output(&["help", name]).contains(&format!("Usage: client {name}")), "{name}");
        assert_eq!(help_output(&["help", name]), help_output(&[name, "--help"]));
    }
}

#[test]
fn usage_error_points_to_help_of_its_command() {
    let error_output = |args: &[&str]| utf8(&run_client(&["127.0.0.1:1"], args).stderr).to_string();
    assert!(error_output(&["shout"]).ends_with("(see client help all)\n"));
    assert!(error_output(&["get"]).ends_with("(see client get --help)\n"));
}

/// The frozen node accepts a connection but never replies. The healthy node must receive its `heal` in the meantime.
/// The frozen node's handler waits for that request, and forwards it to the test.
#[test]
fn frozen_node_does_not_delay_healing_of_other_nodes() {
    let ((request_sender, request_receiver), (observed_sender, observed_receiver)) = (channel(), channel());
    let healthy_node = MockNode::with_status(LEADER_STATUS, move |line| {
        let _ = request_sender.send(line.to_string());
        reply_line("ok fault")
    });
    let frozen_node = MockNode::new(move |_| {
        let _ = observed_sender.send(request_receiver.recv_timeout(Duration::from_secs(2)));
        Reply::Close
    });
    run_client(&[&healthy_node.address, &frozen_node.address], &["heal"]);
    assert_eq!(observed_receiver.recv(), Ok(Ok("fault heal".to_string())));
}

/// The request is then so late that the client looks for a slow disk, which must need no request but `status`.
#[test]
fn node_that_answers_only_the_basic_requests_is_selected_after_an_election() {
    let mut status_count = 0;
    let node = MockNode::new(move |line| match line.split(' ').next() {
        Some("status") => {
            status_count += 1;
            let candidate = FOLLOWER_STATUS.replace("leader=node_1", "leader=none");
            reply_line(if status_count < 8 { &candidate } else { LEADER_STATUS })
        }
        Some("session") => Reply::Text(SESSION_REPLY.to_string()),
        Some("append") => reply_line("ok 8@3"),
        _ => Reply::TextAndClose("error unknown-command\n".to_string()),
    });

    let output = run_client(&[&node.address], &["append", "grüße"]);
    assert_eq!(utf8(&output.stdout), "ok 8@3 \"grüße\"\n", "{output:?}");
}
