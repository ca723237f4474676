//! Tests the HTTP API of `client web`: routes, status codes, headers and JSON members.
//! Headers are compared with patterns, in which `#` matches a number.

use super::{assert_json_members, assert_pattern};
use crate::common::web::{Response, WebServer};
use crate::common::{SLOW_TIMERS, TestCluster};

const PUT_BODY: &str = r#"{"type":"PUT","value":["cat","dog"]}"#;

/// The JSON members of `/admin/status`.
const STATUS_MEMBER_NAMES: &str = "version revision self state leader has_quorum partner_nodes_count readonly_nodes_count \
    log_len last_applied commit_idx raft_term next_node_idx_count match_idx_count leader_commit_idx uptime \
    self_code_version enabled_code_version";

/// Returns the names of the JSON members that describe the peer `node` in the leader's status, separated by spaces.
fn peer_member_names(cluster: &TestCluster, node: usize) -> String {
    let address = format!("node_{node}:{}", cluster.address(node).port());
    ["partner_node_status", "next_node_idx", "match_idx"].map(|name| format!("{name}_server_{address}")).join(" ")
}

#[track_caller]
fn assert_header(response: &Response, pattern: &str) {
    let name = pattern.split(' ').next().unwrap_or_default();
    let line = response.head.lines().find(|line| line.starts_with(name));
    assert_pattern(line.unwrap_or_else(|| panic!("no {name} in {}", response.head)), pattern);
}

/// Returns a cluster, its web server, the id of the leader, and the id of a follower.
fn start_cluster_and_server() -> (TestCluster, WebServer, usize, usize) {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &["--timeout", "5"]);
    (cluster, web, leader, leader % 3 + 1)
}

#[test]
fn key_routes_write_and_read_lists() {
    let (_cluster, web, leader, follower) = start_cluster_and_server();
    assert_header(&web.post(follower, "/keys/a", PUT_BODY).expect_status(204), "Raft-Entry: #@#");
    web.post(leader, "/keys/a?only=node", r#"{"type":"APPEND","value":["mouse"]}"#).expect_status(204);
    web.post(leader, "/keys/a", r#"{"type":"APPEND","value":"owl"}"#).expect_status(204);
    for query in ["", "?consistency=local", "?consistency=linearizable"] {
        let response = web.get(leader, &format!("/keys/a{query}")).expect_status(200);
        assert_eq!(response.body, "[\"cat\",\"dog\",\"mouse\",\"owl\"]\n");
        for pattern in ["Raft-Node: node_#", "Raft-Applied-Index: #", "Raft-Heard-Leader-Seconds: #.#"] {
            assert_header(&response, pattern);
        }
        assert_eq!(web.get(leader, &format!("/keys{query}")).expect_status(200).body, "[\"a\"]\n");
    }
    let local_read = web.get(follower, "/keys?consistency=local").expect_status(200);
    for pattern in ["Raft-Leader-Commit-Index: #", "Raft-Last-Log-Index: #"] {
        assert_header(&local_read, pattern);
    }
    let refused = web.post(follower, "/keys/a?only=node", PUT_BODY).expect_status(503);
    assert_json_members(&refused.body, "error may_still_happen");
}

#[test]
fn errors_keep_their_status_codes() {
    let cluster = TestCluster::start_with_fixed_leader(1, &[]);
    let web = WebServer::start(&cluster, &["--timeout", "5"]);
    let json_header = ("Content-Type", "application/json");
    let long_text = "x".repeat(20_000);
    for (status, method, path, headers, body) in [
        (400, "POST", "/keys/a", &[json_header][..], "{}"),
        (403, "POST", "/keys/log", &[json_header], PUT_BODY),
        (403, "GET", "/keys", &[("Origin", "http://example.org")], ""),
        (404, "GET", "/keys/none", &[], ""),
        (404, "GET", "/none", &[], ""),
        (405, "DELETE", "/keys/a", &[], ""),
        (413, "POST", "/keys/a", &[json_header], &format!("{{\"type\":\"PUT\",\"value\":\"{}\"}}", "x".repeat(65_537))),
        (414, "GET", &format!("/keys/{long_text}"), &[], ""),
        (415, "POST", "/keys/a", &[("Content-Type", "text/plain")], PUT_BODY),
        (421, "GET", "/keys", &[("Host", "example.org")], ""),
        (431, "GET", "/keys", &[("X", &long_text)], ""),
        (501, "BREW", "/keys", &[], ""),
    ] {
        assert_json_members(&web.request(1, method, path, headers, body).expect_status(status).body, "error");
    }
    let without_length = "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\r\n";
    assert_pattern(&web.send_raw(1, without_length.as_bytes()), "HTTP/1.1 411");
    // Fill a list to its limit of 64 × 1024 strings, so that the next append fails.
    let append_1024_strings = format!(r#"{{"type":"APPEND","value":[{}]}}"#, vec!["\"\""; 1024].join(","));
    for _ in 0..64 {
        web.post(1, "/keys/full", &append_1024_strings).expect_status(204);
    }
    assert_json_members(&web.post(1, "/keys/full", &append_1024_strings).expect_status(507).body, "error");
}

#[test]
fn admin_routes_report_node_status() {
    let (mut cluster, web, leader, follower) = start_cluster_and_server();
    let names = format!("{STATUS_MEMBER_NAMES} {}", peer_member_names(&cluster, follower));
    let status = web.get(leader, "/admin/status").expect_status(200);
    assert_header(&status, "Content-Type: application/json");
    assert_json_members(&status.body, &names);
    let explained_status = web.get(leader, "/admin/status/explain").expect_status(200).body;
    assert_json_members(&explained_status, &names);
    assert!(explained_status.contains("\"has_quorum\":{\"value\":true,\"why\":\""), "{explained_status}");
    cluster.kill(follower);
    let cluster_status = web.get(leader, "/admin/cluster").expect_status(200).body;
    for (node, part) in [(leader, "\"up\":true,\"status\":{"), (follower, "\"up\":false,\"error\":\"")] {
        assert!(cluster_status.contains(&format!("{{\"node\":\"node_{node}\",{part}")), "{cluster_status}");
    }
    web.get(follower, "/admin/status").expect_status(503);
}

#[test]
fn buttons_of_the_page_report_their_outcome() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &["--timeout", "5"]);

    assert!(web.get(1, "/").expect_status(200).body.contains("<html"));
    assert_pattern(&web.append_from_page("grüße"), "ok #@#");
    for (path, body) in
        [("fault", r#"{"node":"node_2","fault":"delay 3 1ms"}"#), ("partition", r#"{"parts":"1,2 3"}"#), ("heal", "{}")]
    {
        let response = web.post(1, &format!("/admin/{path}"), body).expect_status(200);
        assert_json_members(&response.body, "nodes node done why");
    }
    // Force a split vote. On a busy machine, a candidate may win anyway. The server then returns 503, so retry.
    let response = cluster.wait_until("a split vote", || {
        Some(web.post(1, "/admin/split-vote", "{}")).filter(|response| response.status != 503)
    });
    let body = response.expect_status(200).body;
    assert_json_members(&body, "summary");
    assert!(body.contains(" won term "), "{body}");
    // The server cannot start a node, because it does not own the node processes.
    assert_json_members(&web.post(1, "/admin/start", r#"{"node":"node_2"}"#).expect_status(409).body, "error");
}

#[test]
fn web_server_accepts_ip_as_host() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let web = WebServer::start(&cluster, &[]);
    web.request(1, "GET", "/keys", &[("Host", "192.168.7.7:8080")], "").expect_status(200);
}
