//! Tests the line-based protocol between clients and nodes. Replies are compared with patterns, in which `#` matches a
//! number and `*` matches the rest of a word. For example, `#@#` matches an entry id, which has the format
//! `index@term`.

use std::fs;
use std::net::Shutdown;

use raft_lab::wire::lines::LineError;

use super::{assert_pattern, matches_pattern};
use crate::common::{Connection, SLOW_TIMERS, SLOW_TIMERS_WITH_PRE_VOTE, TestCluster};

/// Sends a request, and asserts that the reply lines match `patterns` in order. Returns the lines.
#[track_caller]
pub fn assert_replies(connection: &mut Connection, request: &str, patterns: &[&str]) -> Vec<String> {
    connection.send(request).unwrap_or_else(|error| panic!("{request}: {error}"));
    let read_and_check = |pattern: &&str| {
        let line = connection.read_line().unwrap_or_else(|error| panic!("{request}: {error}"));
        assert!(matches_pattern(&line, pattern), "{request}\nexpected {pattern}\ngot      {line}");
        line
    };
    patterns.iter().map(read_and_check).collect()
}

/// Sends a request on a new connection, and asserts that the first reply line matches `pattern`. Returns the line.
#[track_caller]
pub fn assert_reply(cluster: &TestCluster, node: usize, request: &str, pattern: &str) -> String {
    assert_replies(&mut cluster.connect_or_fail(node), request, &[pattern]).remove(0)
}

/// Sends `bytes`, shuts down the write half of the connection, and returns all reply lines.
fn send_and_close(cluster: &TestCluster, node: usize, bytes: &[u8]) -> Vec<String> {
    let mut connection = cluster.connect_or_fail(node);
    let sent = connection.send_bytes(bytes).and_then(|()| connection.stream().shutdown(Shutdown::Write));
    assert!(sent.is_ok(), "{sent:?}");
    let next_line = || connection.read_line().ok().filter(|next_line| !next_line.is_empty());
    std::iter::from_fn(next_line).collect()
}

const STATUS_PATTERN: &str = "status node=node_# role=* term=# leader=node_# last=#@# commit=# applied=# \
    leader-commit=# snapshot=#@# log-len=# log-bytes=# snapshot-bytes=# keys=# peers=node_#:up,node_#:up progress=* \
    heard=#.# size=3 uptime=#.# syncs=# sent=# untrusted=* entries=# entries-per-second=# sent-bytes=# queue=# \
    syncing=#.# election-timeout-ms=#-# busy=no cluster=* pre-vote=*";

const LOG_TOPICS: &str =
    "START STATE TERM VOTE HEARTBEAT APPEND REPLICATED COMMIT TRUNCATE PEER SNAPSHOT FAULT CLIENT DISK ERROR";

/// Asserts that `line` has the fixed-width columns of a log line: time, node, term, role, topic and message. An example
/// is `12:00:00.002 node_1 t1  LEADER    HEARTBEAT  sent to node_2`.
#[track_caller]
pub fn assert_log_line(line: &str) {
    assert_pattern(&line[..20], "#:#:#.# node_#");
    let (role, topic) = (line[24..34].trim_end(), line[34..45].trim_end());
    assert!(["FOLLOWER", "PRE-CAND", "CANDIDATE", "LEADER"].contains(&role), "{line}");
    assert!(LOG_TOPICS.split(' ').any(|known| known == topic) && line[20..].starts_with('t'), "{line}");
}

#[test]
fn requests_keep_their_reply_formats() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    let follower = leader % 3 + 1;
    let connection = &mut cluster.connect_or_fail(leader);

    assert_replies(connection, "append \"x\"", &["ok #@#"]);
    let session = assert_replies(connection, "session", &["session #-*"])[0]["session ".len()..].to_string();
    let append_reply = assert_replies(connection, &format!("append {session} 1 \"y\""), &["ok #@#"]);
    assert_eq!(
        assert_replies(connection, &format!("append {session} 1 \"y\""), &["ok #@#"])[0],
        append_reply[0],
        "a retry must return the same entry"
    );
    assert_replies(connection, "put \"k\" \"a\" \"b\"", &["ok #@#"]);
    assert_replies(connection, "append-to \"k\" \"c\"", &["ok #@#"]);
    assert_replies(connection, &format!("put {session} 2 \"l\""), &["ok #@#"]);
    assert_replies(connection, &format!("append-to {session} 3 \"l\" \"d\" \"e\""), &["ok #@#"]);

    let entry_id = &append_reply[0]["ok ".len()..];
    let entry_index = entry_id.split('@').next().unwrap_or_default();
    let (x_entry, y_entry) = ("#@# \"x\"", format!("{entry_id} \"y\""));
    for request in ["log", "log from=1", "log local", "log from=1 local"] {
        assert_replies(connection, request, &[x_entry, &y_entry, "end next=# commit=#"]);
    }
    assert_replies(connection, &format!("log from={entry_index}"), &[&y_entry, "end next=# commit=#"]);
    const END_OF_VALUES: &str = "end-of-values next=4 total=3 changed=#@# applied=# heard=#.#";
    for request in ["get \"k\"", "get \"k\" local"] {
        assert_replies(connection, request, &["value \"a\"", "value \"b\"", "value \"c\"", END_OF_VALUES]);
    }
    assert_replies(connection, "get \"k\" from=3 local", &["value \"c\"", END_OF_VALUES]);
    assert_replies(connection, "get \"none\"", &["no-key \"none\" applied=# heard=#.#"]);
    let keys = ["key \"k\" values=3", "key \"l\" values=2", "key \"log\" values=2", "end-of-keys applied=# heard=#.#"];
    assert_replies(connection, "keys", &keys);
    assert_replies(connection, "keys from \"l\" local", &keys[1..]);

    assert_replies(connection, "status", &[STATUS_PATTERN]);
    assert_replies(connection, "fault heal", &["ok fault"]);
    assert_replies(connection, "faults", &["end-of-faults"]);
    assert_replies(connection, "disk", &["disk syncing=#.#"]);
    assert_replies(connection, "timers", &["timers election-timeout-ms=#-#"]);
    assert_replies(connection, "cluster", &["cluster id=*"]);
    assert_replies(connection, "help", &["help"]);
    // The node must ignore empty lines and accept CRLF, so only `session` gets a reply.
    assert_replies(connection, "\n\nsession\r", &["session #-*"]);

    assert_replies(
        &mut cluster.connect_or_fail(follower),
        "append \"x\"",
        &[&format!("redirect node_{leader} 127.0.0.1:#")],
    );
    assert_replies(&mut cluster.connect_or_fail(follower), "get \"k\" from=3 local", &["value \"c\"", END_OF_VALUES]);

    let watch_past_reply = assert_reply(&cluster, leader, "watch past", "ok watching node_# past=#");
    assert_pattern(&watch_past_reply, &format!("ok watching node_{leader}"));
    let watcher = &mut cluster.connect_or_fail(leader);
    assert_replies(watcher, "watch", &[&format!("ok watching node_{leader}")]);
    let line = watcher.read_line().unwrap_or_default();
    assert_log_line(&line);
    assert!(!line.contains('#'), "`watch` must omit the `#…` checksum suffix by default: {line}");
    cluster.flush_log_lines();
    cluster.log_lines(leader).iter().for_each(|line| assert_log_line(line));
}

/// A long list of keys is split into pages. The last line of a page names the first key of the next page.
#[test]
fn largest_requests_are_accepted_and_keys_are_paged() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let connection = &mut cluster.connect_or_fail(1);
    // Append a string of the maximum length, 64 KiB. Each byte is escaped, so the request takes 384 KiB.
    assert_replies(connection, &format!("append \"{}\"", "\\u{1}".repeat(65_536)), &["ok #@#"]);
    // Use the longest allowed key, and the largest allowed number of values.
    assert_replies(connection, &format!("put \"{}\"{}", "k".repeat(256), " \"\"".repeat(1024)), &["ok #@#"]);
    // Create more keys than fit on one page.
    for number in 0..1100 {
        connection.send(&format!("put \"{number:04}\"")).unwrap_or_else(|error| panic!("{error}"));
    }
    for _ in 0..1100 {
        assert_pattern(&connection.read_line().unwrap_or_default(), "ok #@#");
    }
    connection.send("keys").unwrap_or_else(|error| panic!("{error}"));
    let last_line = loop {
        let line = connection.read_line().unwrap_or_default();
        if !matches_pattern(&line, "key * values=#") {
            break line;
        }
    };
    assert_pattern(&last_line, "end-of-keys next * applied=# heard=#.#");
}

#[test]
fn request_without_its_newline_is_rejected() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    assert_eq!(send_and_close(&cluster, 1, b"append \"x\"\r\nput \"k\" \"a\"\n").len(), 2);

    // Such a line may be truncated. `put "k"` would empty a list, and `log from=1` may be a part of `log from=12`.
    let writes = ["append \"y\"", "put \"k\"", "append-to \"k\" \"b\"", "readmit node_1", "fault crash"];
    for request in writes.into_iter().chain(["log from=1", "get \"k\"", "status", "watch", "help", "hel"]) {
        let reply = send_and_close(&cluster, 1, request.as_bytes());
        assert_eq!(reply, [format!("error bad-request {}", LineError::Truncated)], "{request}");
    }

    let replies = send_and_close(&cluster, 1, b"log\nget \"k\"\n");
    assert!(replies.len() == 4 && replies[2] == "value \"a\"", "the rejected writes must have no effect: {replies:?}");
}

#[test]
fn errors_of_sessions_and_lists_keep_their_codes() {
    let cluster = TestCluster::start_with_fixed_leader(1, &[]);
    let connection = &mut cluster.connect_or_fail(1);
    let session = assert_replies(connection, "session", &["session #-*"])[0]["session ".len()..].to_string();
    assert_replies(connection, &format!("append {session} 5 \"x\""), &["error session-gap expected 1"]);
    assert_replies(connection, "append 999999-0000000000000001 1 \"x\"", &["error session-expired"]);
    // A session remembers only its recent writes. After 300 writes, a retry of the first one must fail.
    for number in 1..=300 {
        assert_replies(connection, &format!("put {session} {number} \"k\""), &["ok #@#"]);
    }
    assert_replies(connection, &format!("put {session} 1 \"k\""), &["error session-forgotten"]);
    // Fill a list to its limit of 64 × 1024 strings, so that the next append fails.
    let append_1024_strings = format!("append-to \"k\"{}", " \"\"".repeat(1024));
    for _ in 0..64 {
        assert_replies(connection, &append_1024_strings, &["ok #@#"]);
    }
    assert_replies(connection, "append-to \"k\" \"\"", &["error full"]);
}

#[test]
fn errors_keep_their_codes() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS_WITH_PRE_VOTE);
    let leader = cluster.wait_for_leader();
    let follower = leader % 3 + 1;
    let connection = &mut cluster.connect_or_fail(leader);
    // `readmit` applies only to a node that has lost its disk, and a node cannot cut the link to itself.
    assert_replies(connection, &format!("readmit node_{follower}"), &["error not-refused"]);
    assert_replies(connection, &format!("fault cut {leader}"), &["error not-this-cluster"]);

    assert_reply(&cluster, leader, "such", "error unknown-command");
    assert_reply(&cluster, leader, "append x", "error bad-request");
    assert_reply(
        &cluster,
        leader,
        &format!("hello node_{follower} of 5 disk=0000000000000001"),
        "error not-this-cluster",
    );
    let other_cluster_hello = format!("hello node_{follower} of 3 disk=0000000000000001 cluster=0000000000000001");
    assert_reply(&cluster, leader, &other_cluster_hello, "error other-identity");

    // Isolate the leader. It accepts the first append but cannot commit it, so the outcome is unknown. It then steps
    // down, so the second append finds no leader.
    let others: String = (1..=3).filter(|node| *node != leader).map(|node| format!(" {node}")).collect();
    assert_replies(connection, &format!("fault cut{others}"), &["ok fault"]);
    assert_replies(connection, "append \"x\"", &["unknown #@#"]);
    assert_replies(connection, "append \"x\"", &["error no-leader"]);

    let mut faults_off_cluster = TestCluster::new_stopped(1, &[("FAULTS", "off")]);
    faults_off_cluster.start_node(1);
    faults_off_cluster.wait_until("the node listens", || faults_off_cluster.connect(1).ok());
    assert_reply(&faults_off_cluster, 1, "fault crash", "error faults-off");
}

/// Waits until every node is up and trusted. Only then can the cluster tolerate the loss of a disk.
fn wait_until_all_trusted(cluster: &TestCluster) {
    cluster.wait_until("every node is up and trusted", || {
        let is_ready = |node| {
            let status = cluster.request(node, "status").unwrap_or_default().concat();
            status.contains(" untrusted=none") && !status.contains(":down")
        };
        (1..=3).all(is_ready).then_some(())
    });
}

fn restart_with_empty_disks(cluster: &mut TestCluster, nodes: &[usize]) {
    nodes.iter().for_each(|node| cluster.kill(*node));
    for node in nodes {
        fs::remove_dir_all(cluster.data_dir(*node)).unwrap_or_else(|error| panic!("{error}"));
        cluster.start_node(*node);
    }
}

/// The cluster stops trusting a node that has lost its disk. The `readmit` request restores the trust.
#[test]
fn readmit_succeeds_unless_majority_lost_disks() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let (follower_a, follower_b) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    wait_until_all_trusted(&cluster);
    restart_with_empty_disks(&mut cluster, &[follower_a]);
    cluster.wait_until("the node is readmitted", || {
        let reply = cluster.request(leader, &format!("readmit node_{follower_a}")).ok()?;
        matches_pattern(reply.first()?, "ok #@#").then_some(())
    });
    wait_until_all_trusted(&cluster);
    restart_with_empty_disks(&mut cluster, &[follower_a, follower_b]);
    // Until it has seen both new disks, the leader would accept the request, and never commit it.
    cluster.wait_until("the leader trusts neither follower", || {
        cluster.status(leader)?.untrusted.filter(|untrusted| untrusted.len() == 2)
    });
    cluster.wait_until("the readmission is refused", || {
        let reply = cluster.request(leader, &format!("readmit node_{follower_a}")).ok()?;
        matches_pattern(reply.first()?, "error cannot-readmit").then_some(())
    });
}
