//! The HTTP of `client web`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use super::lines::assert_event;
use super::{assert_form, assert_members};
use crate::common::web::{Response, Web};
use crate::common::{CALM, Lab};

const PUT: &str = r#"{"type":"PUT","value":["cat","dog"]}"#;

/// The fields of `/admin/status`.
const STATUS: &str = "version revision self state leader has_quorum partner_nodes_count readonly_nodes_count log_len \
    last_applied commit_idx raft_term next_node_idx_count match_idx_count leader_commit_idx uptime self_code_version \
    enabled_code_version";

/// A leader's fields about this partner.
fn of_partner(lab: &Lab, node: usize) -> String {
    let place = format!("node_{node}:{}", lab.address(node).port());
    ["partner_node_status", "next_node_idx", "match_idx"].map(|name| format!("{name}_server_{place}")).join(" ")
}

#[track_caller]
fn has_header(response: &Response, form: &str) {
    let name = form.split(' ').next().unwrap_or_default();
    let line = response.head.lines().find(|line| line.starts_with(name));
    assert_form(line.unwrap_or_else(|| panic!("no {name} in {}", response.head)), form);
}

/// A cluster, its web server, the leader, and a follower.
fn started() -> (Lab, Web, usize, usize) {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    let web = Web::start(&lab, &["--timeout", "5"]);
    (lab, web, leader, leader % 3 + 1)
}

#[test]
fn keys() {
    let (_lab, web, leader, follower) = started();
    has_header(&web.post(follower, "/keys/a", PUT).expect(204), "Raft-Entry: #@#");
    web.post(leader, "/keys/a?only=node", r#"{"type":"APPEND","value":["mouse"]}"#).expect(204);
    web.post(leader, "/keys/a", r#"{"type":"APPEND","value":"owl"}"#).expect(204);
    for (path, consistency) in
        [("", "local"), ("?consistency=local", "local"), ("?consistency=linearizable", "linearizable")]
    {
        let read = web.get(leader, &format!("/keys/a{path}")).expect(200);
        assert_eq!(read.body, "[\"cat\",\"dog\",\"mouse\",\"owl\"]\n");
        has_header(&read, &format!("Raft-Consistency: {consistency}"));
        for form in
            ["Raft-Node: node_#", "Raft-Applied-Index: #", "Raft-Heard-Leader-Seconds: #.#", "Raft-Changed: #@#"]
        {
            has_header(&read, form);
        }
        assert_eq!(web.get(leader, &format!("/keys{path}")).expect(200).body, "[\"a\"]\n");
    }
    let refused = web.post(follower, "/keys/a?only=node", PUT).expect(503);
    assert_members(&refused.body, "error may_still_happen");
}

#[test]
fn errors_have_their_status() {
    let (_lab, web, ..) = started();
    let json = ("Content-Type", "application/json");
    let long = "x".repeat(20_000);
    for (status, method, path, fields, body) in [
        (400, "POST", "/keys/a", &[json][..], "{}"),
        (403, "POST", "/keys/log", &[json], PUT),
        (403, "GET", "/keys", &[("Origin", "http://example.org")], ""),
        (404, "GET", "/keys/none", &[], ""),
        (404, "GET", "/none", &[], ""),
        (405, "DELETE", "/keys/a", &[], ""),
        (413, "POST", "/keys/a", &[json], &format!("{{\"type\":\"PUT\",\"value\":\"{}\"}}", "x".repeat(65_537))),
        (414, "GET", &format!("/keys/{long}"), &[], ""),
        (415, "POST", "/keys/a", &[("Content-Type", "text/plain")], PUT),
        (421, "GET", "/keys", &[("Host", "example.org")], ""),
        (431, "GET", "/keys", &[("X", &long)], ""),
        (501, "BREW", "/keys", &[], ""),
    ] {
        assert_members(&web.ask(1, method, path, fields, body).expect(status).body, "error");
    }
    let endless = "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\r\n";
    assert_form(&web.raw(1, endless.as_bytes()), "HTTP/1.1 411");
    let many = format!(r#"{{"type":"APPEND","value":[{}]}}"#, vec!["\"\""; 1024].join(","));
    for _ in 0..64 {
        web.post(1, "/keys/full", &many).expect(204);
    }
    assert_members(&web.post(1, "/keys/full", &many).expect(507).body, "error");
}

#[test]
fn the_state_of_the_nodes() {
    let (mut lab, web, leader, follower) = started();
    let names = format!("{STATUS} {}", of_partner(&lab, follower));
    let status = web.get(leader, "/admin/status").expect(200);
    has_header(&status, "Content-Type: application/json");
    assert_members(&status.body, &names);
    let explained = web.get(leader, "/admin/status/explain").expect(200).body;
    assert_members(&explained, &names);
    assert!(explained.contains("\"has_quorum\":{\"value\":true,\"why\":\""), "{explained}");
    lab.kill(follower);
    let cluster = web.get(leader, "/admin/cluster").expect(200).body;
    for (node, part) in [(leader, "\"up\":true,\"status\":{"), (follower, "\"up\":false,\"error\":\"")] {
        assert!(cluster.contains(&format!("{{\"node\":\"node_{node}\",{part}")), "{cluster}");
    }
    web.get(follower, "/admin/status").expect(503);
}

#[test]
fn orders_and_events() {
    let (lab, web, ..) = started();
    let mut page = TcpStream::connect(web.address(1)).unwrap_or_else(|error| panic!("{error}"));
    page.write_all(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap_or_else(|error| panic!("{error}"));
    let mut events = BufReader::new(page).lines().map_while(Result::ok).skip_while(|line| line != "event: hello");
    let hello = events.nth(1).unwrap_or_default();
    assert!(hello.starts_with("data: {"), "{hello}");
    assert_members(&hello, "run size replay resumed revive");
    let line = events.find(|line| line.contains(" node_")).unwrap_or_default();
    assert_event(line.trim_start_matches("data: "));
    assert!(!line.contains('#'), "no mark: {line}");

    assert!(web.get(1, "/").expect(200).body.contains("<html"));
    assert_members(&web.post(1, "/admin/append", r#"{"text":"SET 5"}"#).expect(200).body, "entry");
    for (path, order) in
        [("fault", r#"{"node":"node_2","fault":"delay 3 1ms"}"#), ("partition", r#"{"parts":"1,2 3"}"#), ("heal", "{}")]
    {
        let done = web.post(1, &format!("/admin/{path}"), order).expect(200);
        assert_members(&done.body, "nodes node done why");
    }
    // On a busy machine one of the candidates may win, and the answer is 503.
    let split = lab.wait_until("a split vote", || {
        Some(web.post(1, "/admin/split-vote", "{}")).filter(|split| split.status != 503)
    });
    assert_members(&split.expect(200).body, "output");
    // This server has not started the nodes.
    assert_members(&web.post(1, "/admin/start", r#"{"node":"node_2"}"#).expect(409).body, "error");
}
