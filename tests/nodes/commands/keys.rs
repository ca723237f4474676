//! Tests `client put`, `get`, `keys`, `readmit` and `append`, against mock nodes and node processes. Each key holds a
//! list of strings. `readmit` makes the cluster trust a node again after the node has lost its disk.

use std::io::{Read, Write};
use std::process::Stdio;
use std::sync::Arc;
use std::thread;

use crate::common::client_harness::*;
use crate::common::web::WebServer;
use crate::common::{TestCluster, wait_until};

/// The last two fields of a read reply. `applied` is the node's applied index. `heard` is the number of seconds since
/// the node last had contact with a leader or a majority.
const FRESHNESS_FIELDS: &str = "applied=7 heard=0.012";

/// Returns a mock leader that replies to `status` and `session`, and passes all other requests to `handler`.
fn mock_leader_with(mut handler: impl FnMut(&str) -> Reply + Send + 'static) -> MockNode {
    MockNode::with_status(LEADER_STATUS, move |line| {
        if line == "session" { Reply::Text(SESSION_REPLY.to_string()) } else { handler(line) }
    })
}

fn requests_starting_with(node: &MockNode, prefix: &str) -> Vec<String> {
    node.requests().into_iter().filter(|line| line.starts_with(prefix)).collect()
}

#[test]
fn put_retries_with_same_session_and_sequence_number() {
    let mut request_count = 0;
    let node = mock_leader_with(move |_| {
        request_count += 1;
        match request_count {
            1 => Reply::Close,
            2 => reply_line("unknown 3@1 node_1 is no longer the leader"),
            _ => reply_line("ok 4@2"),
        }
    });
    assert_success(
        &run_client(&[&node.address], &["put", "a", "cat", "a \"dog\""]),
        "ok 4@2 put \"a\" \"cat\" \"a \\\"dog\\\"\"\n",
    );
    assert_eq!(requests_starting_with(&node, "put"), [r#"put 4-00000000000000aa 1 "a" "cat" "a \"dog\"""#; 3]);
    assert_success(&run_client(&[&node.address], &["put", "--", "--empty"]), "ok 4@2 put \"--empty\"\n");
}

#[test]
fn append_with_key_batches_arguments_but_not_stdin_lines() {
    let node = mock_leader_with(|_| reply_line("ok 5@1"));
    let expected = "ok 5@1 append-to \"a\" \"mouse\" \"rat\"\n";
    assert_success(&run_client(&[&node.address], &["append", "--key", "a", "mouse", "rat"]), expected);
    let mut append = client_command(&[&node.address], &["append", "--key=a", "-"]);
    let mut child = append.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"x\ny\n").unwrap();
    let output = child.wait_with_output().unwrap();
    assert_success(&output, "ok 5@1 append-to \"a\" \"x\"\nok 5@1 append-to \"a\" \"y\"\n");
    let writes = [r#"1 "a" "mouse" "rat""#, r#"1 "a" "x""#, r#"2 "a" "y""#];
    assert_eq!(
        requests_starting_with(&node, "append-to"),
        writes.map(|write| format!("append-to 4-00000000000000aa {write}"))
    );
}

#[test]
fn append_to_full_list_is_not_retried() {
    let node = mock_leader_with(|_| reply_line("error full \"a\" would have 65537 strings"));
    let output = run_client(&[&node.address], &["append", "--key", "a", "x"]);
    assert_failure(&output, 1, &["client: not done: append-to \"a\" \"x\": \"a\" would have 65537 strings\n"]);
    assert_eq!(requests_starting_with(&node, "append-to").len(), 1);
}

#[test]
fn failed_put_reports_whether_it_may_still_commit() {
    let mut request_count = 0;
    let node = mock_leader_with(move |_| {
        request_count += 1;
        if request_count == 1 { Reply::Close } else { reply_line("error session-expired it is forgotten") }
    });
    let output = run_client(&[&node.address], &["put", "a b", "x"]);
    assert_failure(
        &output,
        1,
        &["put \"a b\" \"x\" was not confirmed", "it may still be committed", "\nhelp: run `client get 'a b'`"],
    );

    // The client sends no write to a node without a leader, so none can be unanswered at the timeout.
    let leaderless = MockNode::new(|_| reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none")));
    let output = run_client(&[&leaderless.address], &["--timeout", "0.5", "put", "a", "x"]);
    assert_gave_up(&output, &["put \"a\" \"x\" was not written", "no node accepted it, so it is not in the log"]);
}

#[test]
fn get_reads_from_leader_and_prints_one_string_per_line() {
    let follower = MockNode::with_status(&swap_nodes_1_and_2(FOLLOWER_STATUS), |_| {
        reply_line("redirect node_2 node_2.invalid:1234")
    });
    let leader = MockNode::with_status(&swap_nodes_1_and_2(LEADER_STATUS), |line| match line {
        r#"get "a""# => reply_line(&format!(
            "value \"cat\"\nvalue \"a\\nb\"\nend-of-values next=3 total=2 changed=4@1 {FRESHNESS_FIELDS}"
        )),
        r#"get "empty""# => reply_line(&format!("end-of-values next=1 total=0 changed=4@1 {FRESHNESS_FIELDS}")),
        _ => reply_line(&format!("no-key \"b\" {FRESHNESS_FIELDS}")),
    });
    let addresses = [follower.address.as_str(), &leader.address];
    let output = run_client(&addresses, &["get", "a"]);
    assert_success(&output, "\"cat\"\n\"a\\nb\"\n");
    assert_eq!(utf8(&output.stderr), "");
    let output = run_client(&addresses, &["get", "empty"]);
    assert_success(&output, "");
    assert_eq!(utf8(&output.stderr), "-- \"empty\" has an empty list\n");
    assert_failure(&run_client(&addresses, &["get", "b"]), 1, &["no such key: \"b\"\nhelp: ", " keys` lists"]);
}

#[test]
fn get_suggests_stale_read_without_leader() {
    let leaderless = MockNode::new(|_| reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none")));
    let output = run_client(&[&leaderless.address], &["--timeout", "0.5", "get", "a"]);
    assert_gave_up(&output, &["no leader was found within 0.5 s", "--stale"]);
}

#[test]
fn get_restarts_when_list_changes_between_pages() {
    let mut request_count = 0;
    let node = MockNode::with_status(LEADER_STATUS, move |line| {
        request_count += 1;
        let page = |value: u8, next: u8, changed: &str| {
            reply_line(&format!(
                "value \"{value}\"\nend-of-values next={next} total=2 changed={changed} {FRESHNESS_FIELDS}"
            ))
        };
        // `changed` is the id of the entry that last modified the list. It differs in the second reply, so the client
        // must start again from the first page.
        match (line, request_count) {
            (r#"get "a""#, 1) => page(1, 2, "4@1"),
            (r#"get "a" from=2"#, 2) => page(22, 3, "5@1"),
            (r#"get "a""#, 3) => page(11, 2, "5@1"),
            (r#"get "a" from=2"#, 4) => page(22, 3, "5@1"),
            _ => Reply::Close,
        }
    });
    assert_success(&run_client(&[&node.address], &["get", "a"]), "\"11\"\n\"22\"\n");
}

#[test]
#[ignore = "long"]
fn error_for_list_that_keeps_changing_suggests_pausing_the_writer() {
    let node = MockNode::with_status(LEADER_STATUS, |line| {
        let next = if line.contains("from=2") { 3 } else { 2 };
        reply_line(&format!("value \"ü\"\nend-of-values next={next} total=2 changed={next}@1 {FRESHNESS_FIELDS}"))
    });
    let web = WebServer::start_for_cluster(&node.address, 1, &["--timeout", GIVE_UP_TIMEOUT]);

    // Both reads run at the same time, so that the test waits only once.
    thread::scope(|scope| {
        scope.spawn(|| {
            let output = run_client(&[&node.address], &["get", "a", "--timeout", GIVE_UP_TIMEOUT]);
            assert_failure(&output, 1, &["changes faster than it can be read\nhelp: pause the clients that write"]);
        });
        assert!(web.get(1, "/keys/a").expect_status(503).error().contains("help: pause the clients that write"));
    });
}

#[test]
fn get_log_stops_paging_at_initial_commit_index() {
    let node = MockNode::with_status(LEADER_STATUS, |line| {
        // The commit index grows from 3 to 9 between the pages. The client must not request a third page.
        match line {
            "log" => reply_line("2@1 \"1\"\nend next=3 commit=3"),
            "log from=3" => reply_line("3@1 \"2\"\n4@1 \"3\"\nend next=5 commit=9"),
            _ => Reply::Close,
        }
    });
    assert_success(&run_client(&[&node.address], &["get", "log"]), "\"1\"\n\"2\"\n\"3\"\n");
    assert_eq!(requests_starting_with(&node, "log"), ["log", "log from=3"]);
}

#[test]
fn keys_reads_all_pages() {
    let node = MockNode::with_status(LEADER_STATUS, |line| match line {
        "keys" => reply_line(&format!("key \"a\" values=2\nend-of-keys next \"b c\" {FRESHNESS_FIELDS}")),
        "keys from \"b c\"" => reply_line(&format!("key \"b c\" values=0\nend-of-keys {FRESHNESS_FIELDS}")),
        _ => Reply::Close,
    });
    assert_success(&run_client(&[&node.address], &["keys"]), "\"a\" values=2\n\"b c\" values=0\n");
}

#[test]
fn keys_reports_empty_store() {
    let empty_node = MockNode::with_status(LEADER_STATUS, |_| reply_line(&format!("end-of-keys {FRESHNESS_FIELDS}")));
    let output = run_client(&[&empty_node.address], &["keys"]);
    assert_success(&output, "");
    assert_eq!(utf8(&output.stderr), "-- there are no keys yet\n");
}

/// Answers like a node that serves key `a` from its local copy, in two pages, and redirects all other requests.
fn serve_local_copy(line: &str, status: &str, freshness: &str) -> Reply {
    match line {
        "status" => reply_line(status),
        r#"get "a" local"# => {
            reply_line(&format!("value \"old\"\nend-of-values next=2 total=2 changed=4@1 {freshness}"))
        }
        r#"get "a" from=2 local"# => {
            reply_line(&format!("value \"too\"\nend-of-values next=3 total=2 changed=4@1 {freshness}"))
        }
        _ => reply_line("redirect node_1 node_1.invalid:1234"),
    }
}

#[test]
fn stale_read_uses_single_node_and_reports_its_name() {
    let follower = Arc::new(MockNode::new(|line| serve_local_copy(line, FOLLOWER_STATUS, "applied=5 heard=never")));
    let first_node = follower.clone();
    let leader = MockNode::new(move |line| {
        // Without this wait, the client would select the leader whenever the follower's status is late.
        wait_until("the read has started", || requests_starting_with(&first_node, "get"), |reads| !reads.is_empty());
        serve_local_copy(line, LEADER_STATUS, "applied=7 heard=0.012")
    });
    let (unused, other_unused) = (unused_address(), unused_address());
    let addresses = [unused.as_str(), &follower.address, &leader.address];
    let output = run_client(&addresses, &["get", "a", "--stale"]);
    assert_success(&output, "\"old\"\n\"too\"\n");
    let expected_note = "-- node_2's local copy (follower of node_1, term 3): applied through 5, \
                         has not heard from a leader since it started\n\
                         -- it is at least 2 entries behind: index 7 is committed\n";
    assert_eq!(utf8(&output.stderr), expected_note);
    assert!(leader.requests().iter().all(|line| line == "status"), "all pages must come from the same node");
    let output = run_client(&addresses, &["get", "a", "--node=1"]);
    assert_success(&output, "\"old\"\n\"too\"\n");
    let expected_note = "-- node_1's local copy (leader, term 3): applied through 7, heard from a majority just now\n";
    assert_eq!(utf8(&output.stderr), expected_note);
    let output = run_client(&addresses, &["--timeout=0.5", "get", "a", "--node=3"]);
    assert_gave_up(&output, &["did not answer within 0.5 s"]);
    let output = run_client(&[addresses[0], &other_unused], &["--timeout", GIVE_UP_TIMEOUT, "keys", "--stale"]);
    assert_gave_up(
        &output,
        &[&format!("no node answered within {GIVE_UP_TIMEOUT} s"), "connection refused", "help: no node is reachable"],
    );
}

#[test]
fn stale_read_reports_node_restart_between_pages() {
    let node = MockNode::with_status(FOLLOWER_STATUS, |line| match line {
        "log local" => reply_line("2@1 \"a\"\nend next=3 commit=5"),
        // The commit index drops to 0 in the second page, which reveals a restart.
        _ => reply_line("end next=3 commit=0"),
    });
    let output = run_client(&[&node.address], &["log", "--stale"]);
    assert_eq!((output.status.code(), utf8(&output.stdout)), (Some(1), "2@1 \"a\"\n"));
    assert!(utf8(&output.stderr).contains("restarted during the read"), "{}", utf8(&output.stderr));
}

#[test]
fn readmit_goes_to_leader_and_is_safe_to_retry() {
    let follower = MockNode::with_status(&swap_nodes_1_and_2(FOLLOWER_STATUS), |_| {
        reply_line("redirect node_2 node_2.invalid:1234")
    });
    let mut request_count = 0;
    let leader = MockNode::new(move |line| {
        if line == "status" {
            return reply_line(&swap_nodes_1_and_2(LEADER_STATUS));
        }
        request_count += 1;
        reply_line(if request_count == 1 { "error busy too much waits" } else { "ok 12@4" })
    });
    let addresses = [follower.address.as_str(), &leader.address];
    assert_success(
        &run_client(&addresses, &["readmit", "node_1"]),
        "ok 12@4 node_1 is trusted again, with its new disk\n",
    );
    assert_eq!(requests_starting_with(&leader, "readmit"), ["readmit node_1", "readmit node_1"]);
    // The reply to the first attempt is lost, so the retry finds the node already trusted. That counts as success.
    let mut request_count = 0;
    let flaky_leader = MockNode::with_status(LEADER_STATUS, move |_| {
        request_count += 1;
        if request_count == 1 { Reply::Close } else { reply_line("error not-refused node_1 is trusted already") }
    });
    assert_success(
        &run_client(&[&flaky_leader.address], &["readmit", "1"]),
        "ok node_1 is trusted again, with its new disk (or was already trusted)\n",
    );
}

#[test]
fn readmit_distinguishes_trusted_from_disconnected_node() {
    let mock_with_status = |status: &'static str| {
        MockNode::new(move |line| {
            reply_line(if line == "status" { status } else { "error not-refused it is trusted already" })
        })
    };
    // In `LEADER_STATUS`, node_2 is connected to the leader and node_3 is not.
    let leader = mock_with_status(LEADER_STATUS);
    let addresses = [leader.address.as_str(), "127.0.0.1:1", "127.0.0.1:2"];
    assert_success(
        &run_client(&addresses, &["readmit", "2"]),
        "ok node_2 is trusted already: there is nothing to do\n",
    );
    let output = run_client(&addresses, &["--timeout", GIVE_UP_TIMEOUT, "readmit", "3"]);
    assert_eq!((output.status.code(), utf8(&output.stdout)), (Some(1), ""));
    let stderr_lines: Vec<&str> = utf8(&output.stderr).lines().collect();
    assert_eq!(stderr_lines.len(), 3, "{stderr_lines:?}");
    assert_eq!(stderr_lines[2], "help: start node_3, then try again");
    assert_eq!(stderr_lines[0], "-- waiting for node_3 to connect to the leader, node_1");
    assert!(
        stderr_lines[1].starts_with("client: cannot readmit node_3: it is not connected to the leader, node_1"),
        "{stderr_lines:?}"
    );
}

#[test]
fn lines_are_appended_once_in_order_despite_leader_crash() {
    let mut cluster = TestCluster::start(3);
    let leader = cluster.wait_for_leader();
    let peers = cluster.peer_list();
    let mut child = client_command(&[&peers], &["append", "--key", "a", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    (1..=150).for_each(|n| writeln!(input, "line {n}").unwrap());
    cluster.wait_until("the first lines are committed", || {
        cluster.log_lines_with(leader, "COMMIT").iter().find(|line| line.contains("line 1")).cloned()
    });
    cluster.kill(leader);
    (151..=300).for_each(|n| writeln!(input, "line {n}").unwrap());
    drop(input);
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(utf8(&output.stdout).lines().filter(|line| line.contains(" append-to \"a\" \"line ")).count(), 300);
    let expected: String = (1..=300).map(|n| format!("\"line {n}\"\n")).collect();
    assert_success(&run_client(&[&peers], &["get", "a"]), &expected);
}

/// Ctrl-C stops the client at once, so the log may contain strings that the client has not yet confirmed. `--resume`
/// must not append those strings again.
#[test]
fn interrupted_append_resumes_without_gaps_or_duplicates() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let peers = cluster.peer_list();
    // Encode the input as PowerShell would: UTF-16 with a byte order mark and CRLF.
    let input: String = (1..=500).map(|n| format!("line {n}\r\n")).collect();
    let input: Vec<u8> = format!("\u{feff}{input}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let spawn_with_input = |arguments: &[&str]| {
        let mut command = client_command(&[&peers], arguments);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // Write in a thread and ignore errors, because the client may be killed before it has read all input.
        let (mut stdin, input) = (child.stdin.take().unwrap(), input.clone());
        thread::spawn(move || stdin.write_all(&input));
        child
    };
    let mut interrupted = spawn_with_input(&["append", "-"]);
    let mut first_bytes = [0; 100];
    interrupted.stdout.take().unwrap().read_exact(&mut first_bytes).unwrap();
    interrupted.kill().unwrap();
    let stderr = interrupted.wait_with_output().unwrap().stderr;
    let session = utf8(&stderr).lines().next().and_then(|line| line.rsplit(' ').next()).unwrap().to_string();

    let resumed = spawn_with_input(&["append", "--resume", &session, "-"]).wait_with_output().unwrap();
    assert!(resumed.status.success() && utf8(&resumed.stdout).ends_with("\"line 500\"\n"), "{resumed:?}");
    let log = run_client(&[&peers], &["log"]);
    let strings: Vec<&str> =
        utf8(&log.stdout).lines().filter_map(|line| line.split_once(' ')).map(|(_, string)| string).collect();
    assert_eq!(strings, (1..=500).map(|n| format!("\"line {n}\"")).collect::<Vec<_>>());
    // A second resume must append nothing. The client skips 436 of the 500 lines, and resends the last 64. The nodes
    // recognise the resent lines as retries, and repeat their original replies.
    let resumed_again = spawn_with_input(&["append", "--resume", &session, "-"]).wait_with_output().unwrap();
    assert_eq!(utf8(&resumed_again.stderr), "client: skipping the first 436 lines, which are already appended\n");
    assert_eq!(
        utf8(&resumed_again.stdout),
        utf8(&log.stdout).lines().skip(436).map(|line| format!("ok {line}\n")).collect::<String>()
    );
    assert_eq!(run_client(&[&peers], &["log"]).stdout, log.stdout);
    (1..=3).for_each(|node| cluster.wait_for_log_lines(node, " is skipped: a retry, already applied as ", 64));
    let invalid_resume = run_client(&[&peers], &["append", "--resume", "17-x", "-"]);
    assert_failure(&invalid_resume, 2, &["--resume: expected the session that append - printed", "\"17-x\""]);
}
