//! Tests a local read that directly follows a write through the same web server.

use super::*;
use crate::common::client_harness::SESSION_REPLY;

/// How long after its acknowledgement a write may delay a read.
const MAX_WAIT: Duration = Duration::from_millis(200);

#[test]
fn local_read_is_stale_only_after_waiting_for_recent_write() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[("FAULTS", "on")]);
    let web = WebServer::start(&cluster, &[]);
    let leader = cluster.wait_for_leader();
    let follower = cluster.other_nodes(leader)[0];

    for (fault, text) in [(format!("delay {follower} 50ms"), "verspätet"), (format!("cut {follower}"), "getrennt")] {
        assert_eq!(cluster.inject_fault(leader, &fault).unwrap(), "ok fault");

        for (write_path, body, read_path) in [
            ("/keys/a", format!(r#"{{"type":"PUT","value":"{text}"}}"#), "/keys/a"),
            (&format!("/keys/{}", text.replace('ä', "%C3%A4")), r#"{"type":"PUT","value":[]}"#.to_string(), "/keys"),
            ("/keys/log", format!(r#"{{"type":"APPEND","value":"{text}"}}"#), "/keys/log"),
        ] {
            let started_at = Instant::now();
            web.post(leader, write_path, &body).expect_status(204);

            let read = web.get(follower, &format!("{read_path}?consistency=local"));
            let is_fresh = read.body.contains(text);
            assert_eq!(read.header("Raft-Node"), Some(format!("node_{follower}")), "{}", read.body);
            assert!(is_fresh || started_at.elapsed() >= MAX_WAIT, "{read_path} did not wait: {}", read.body);
            assert!(!is_fresh || !fault.starts_with("cut"), "{read_path} must be stale: {}", read.body);
        }
    }
}

/// While a read waits, the server asks for the node's status about 15 times.
#[test]
fn local_read_does_not_wait_for_node_without_leader() {
    const ROUNDS: usize = 10;
    let leader = MockNode::with_status(LEADER_STATUS, |line| match line {
        "session" => reply_line(SESSION_REPLY.trim_end()),
        _ => reply_line("ok 8@3"),
    });
    let status = FOLLOWER_STATUS.replace("leader=node_1", "leader=none").replace("applied=5", "applied=1");
    let cut_off = MockNode::with_status(&status, |_| reply_line("no-key \"a\" applied=1 heard=9.000"));
    let web = WebServer::start_for_cluster(&format!("{},{}", leader.address, cut_off.address), 2, &[]);

    for _ in 0..ROUNDS {
        web.post(1, "/keys/a", r#"{"type":"PUT","value":"ü"}"#).expect_status(204);
        web.get(2, "/keys/a?consistency=local").expect_status(404);
    }

    let count = cut_off.requests().iter().filter(|line| *line == "status").count();
    assert!(count < 5 * ROUNDS, "the node was asked {count} times");
}
