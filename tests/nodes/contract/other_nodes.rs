//! Tests compatibility between clients and nodes of different releases. Mocks imitate the old nodes, with replies that
//! were recorded from the first release. `tests/releases.md` lists the releases.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use super::matches_pattern;
use crate::common::TestCluster;
use crate::common::client_harness::{
    MockNode, assert_failure, assert_success, client_command, reply_line, run_client, utf8,
};

const FIRST_RELEASE_STATUS: &str = "status node=node_1 role=leader term=1 leader=node_1 last=110@1 commit=110 applied=110 \
    leader-commit=110 snapshot=0@0 log-len=110 log-bytes=10953 snapshot-bytes=0 keys=2 peers=node_2:up,node_3:up \
    progress=node_2:111:110,node_3:111:110 heard=0.092 size=3 uptime=3.8 syncs=40 sent=164";

const WATCH_REPLY: &str = "ok watching node_1\n12:00:00.002 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3";

#[test]
fn client_works_with_nodes_of_first_release() {
    let node = MockNode::with_status(FIRST_RELEASE_STATUS, |line| {
        reply_line(match line.split(' ').next().unwrap_or_default() {
            "session" => "session 5-5aa8f6fbf64e6f40",
            "append" | "put" | "append-to" => "ok 6@1",
            "log" => "2@1 \"SET 5\"\n3@1 \"b\"\nend next=6 commit=5",
            "get" => "value \"cat\"\nvalue \"dog\"\nend-of-values next=3 total=2 changed=5@1 applied=5 heard=0.000",
            "keys" => "key \"a\" values=2\nkey \"log\" values=2\nend-of-keys applied=5 heard=0.000",
            _ => "error unknown-command",
        })
    });
    let run = |arguments: &[&str]| run_client(&[&node.address], arguments);
    assert_success(&run(&["append", "x"]), "ok 6@1 \"x\"\n");
    assert_success(&run(&["put", "a", "x"]), "ok 6@1 put \"a\" \"x\"\n");
    assert_success(&run(&["append", "--key", "a", "x"]), "ok 6@1 append-to \"a\" \"x\"\n");
    assert_success(&run(&["log"]), "2@1 \"SET 5\"\n3@1 \"b\"\n");
    assert_success(&run(&["get", "a"]), "\"cat\"\n\"dog\"\n");
    assert_success(&run(&["keys"]), "\"a\" values=2\n\"log\" values=2\n");
    let table = "node    role    term  leader  last   commit  applied  lag  peers up\n\
                 node_1  leader  1     node_1  110@1  110     110      0    2 of 2\n";
    assert_success(&run(&["status"]), table);
    assert!(!node.requests().contains(&"cluster".to_string()), "an old node would log this request as invalid");
    let json = run(&["status", "--json"]);
    for part in [
        r#""peers":2,"untrusted":null,"heard_seconds":0.092,"uptime_seconds":3.8,"entries_written":null,"syncs":40,"#,
        r#""messages_sent":164,"bytes_sent":null,"entries_per_second":null,"queue_most":null,"next_index":{"#,
    ] {
        assert!(utf8(&json.stdout).contains(part), "{part} is not in {}", utf8(&json.stdout));
    }
}

/// The first release supports only `watch`. The second release adds `watch past`. Neither supports `watch marks`, so
/// the client must fall back to an older request.
#[test]
fn watch_works_with_nodes_of_first_two_releases() {
    for supported_request in ["watch", "watch past"] {
        let node = MockNode::for_watch(move |line| match line.strip_prefix(supported_request).unwrap_or_default() {
            "" => reply_line(WATCH_REPLY),
            rest => reply_line(&format!("error bad-request watch: expected the end of the line, found {rest:?}")),
        });
        let mut watch = client_command(&[&node.address], &["watch"]).stdout(Stdio::piped()).spawn().unwrap();
        let first_line = BufReader::new(watch.stdout.take().unwrap()).lines().next();
        watch.kill().unwrap();
        watch.wait().unwrap();
        assert_eq!(first_line.unwrap().unwrap(), WATCH_REPLY.split_once('\n').unwrap().1);
    }
}

/// The mock node imitates a future release by sending invented fields and error codes.
#[test]
fn client_works_with_nodes_of_future_release() {
    let status = format!("{FIRST_RELEASE_STATUS} untrusted=node_3:asleep weight=5");
    let node = MockNode::with_status(&status, |line| {
        reply_line(if line == "log" {
            "2@1 \"a\" by=x\nend next=3 commit=2 of=9"
        } else {
            "error too-hot it needs a rest"
        })
    });
    assert_success(&run_client(&[&node.address], &["log"]), "2@1 \"a\"\n");
    assert_failure(&run_client(&[&node.address], &["append", "x"]), 1, &["error too-hot it needs a rest"]);
    let table = run_client(&[&node.address], &["status"]);
    let expected = "\nnode_3 is marked asleep and is not trusted; help: use a client of the same version as the node\n";
    assert!(utf8(&table.stdout).ends_with(expected), "{}", utf8(&table.stdout));
    assert!(
        utf8(&run_client(&[&node.address], &["status", "--json"]).stdout)
            .contains(r#""untrusted":{"node_3":"asleep"}"#)
    );
}

/// The client of the second release rejects any reply with an extra field. The existing replies must therefore not gain
/// fields, and new information needs a new kind of request.
#[test]
fn replies_have_no_fields_unknown_to_released_client() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    for (request, patterns) in [
        ("append \"x\"", &["ok #@#"][..]),
        ("session", &["session #-*"]),
        ("put \"k\" \"a\"", &["ok #@#"]),
        ("log", &["#@# \"x\"", "end next=# commit=#"]),
        ("get \"k\"", &["value \"a\"", "end-of-values next=# total=# changed=#@# applied=# heard=*"]),
        ("get \"l\"", &["no-key \"l\" applied=# heard=*"]),
        ("keys from \"l\"", &["key \"log\" values=#", "end-of-keys applied=# heard=*"]),
        ("fault heal", &["ok fault"]),
        ("status", &[super::line_protocol::STATUS_PATTERN]),
    ] {
        let reply = cluster.request(leader, request).unwrap_or_default();
        let count_words = |line: &str| line.split(' ').count();
        let is_exact_match = |(line, pattern): (&String, &&str)| {
            matches_pattern(line, pattern) && count_words(line) == count_words(pattern)
        };
        assert!(
            reply.len() == patterns.len() && reply.iter().zip(patterns).all(is_exact_match),
            "{request}: {reply:?}"
        );
    }
}
