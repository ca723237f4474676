//! Tests the HTTP service that `client web` runs. The tests send invalid requests, and the example requests from the
//! university assignment that this project implements. The unit tests for HTTP parsing are in `src/http`.

mod connections;
mod experiment;
mod linearizable_reads;
mod log_reads;
mod read_after_write;
mod write_order;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::client_harness::{
    FOLLOWER_STATUS, GIVE_UP_TIMEOUT, LEADER_STATUS, MockNode, reply_line, unused_address,
};
use crate::common::prerequisites::require_program;
use crate::common::web::json::Json;
use crate::common::web::{WebServer, json_member, web_command};
use crate::common::{
    SLOW_TIMERS_WITH_PRE_VOTE, TEST_TIMEOUT, TestCluster, binary_path, clean_command, find_free_port_range, wait_until,
    while_sending_slowly,
};

/// Returns a command that prints the response and its status code. `-q` makes curl ignore the user's `.curlrc`.
fn curl_command() -> Command {
    let mut command = clean_command("curl");
    command.args(["-q", "-s", "--max-time", "30", "-w", "%{http_code}"]);
    command
}

#[test]
#[ignore = "needs curl"]
fn example_requests_from_assignment_succeed_with_curl() {
    require_program("curl");
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let web = WebServer::start(&cluster, &["--timeout", "20"]);
    let curl = |arguments: &[&str]| {
        let output = curl_command().args(arguments).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let content_type = "Content-Type: application/json";
    for node in 1..=3 {
        let path = format!("/keys/a{node}");
        let put_body = "{\"type\": \"PUT\",\n\"value\": [\"cat\", \"dog\"]\n}\n";
        assert_eq!(curl(&["-H", content_type, "-d", put_body, &web.url(node, &path)]), "204");
        let append_body = "{\"type\": \"APPEND\",\n\"value\": [\"mouse\"]\n}\n";
        assert_eq!(curl(&["-H", content_type, "-d", append_body, &web.url(node, &path)]), "204");
        let response = curl(&[&web.url(node % 3 + 1, &path)]);
        assert_eq!(response, "[\"cat\",\"dog\",\"mouse\"]\n200");
        // Retry the local read, because this node may apply the write only after the response was sent.
        cluster.wait_until("the node has applied the write", || {
            (web.get(node, &format!("{path}?consistency=local")).body == "[\"cat\",\"dog\",\"mouse\"]\n").then_some(())
        });
        let status = curl(&[&web.url(node, "/admin/status")]);
        let (fields, syncing_seconds) = status.split_once("\"syncing_seconds\":").expect(&status);
        assert!(fields.trim_end().ends_with("\"enabled_code_version\":0,"), "{status}");
        assert!(
            syncing_seconds.strip_suffix("}\n200").is_some_and(|seconds| seconds.parse::<f64>().is_ok()),
            "{status}"
        );
    }
    // Send a large body in chunks, and then with `Expect: 100-continue`.
    let long_body = format!("{{\"type\": \"PUT\", \"value\": [\"{}\"]}}", "x".repeat(60_000));
    for extra_headers in [&["-H", "Transfer-Encoding: chunked"][..], &["-H", "Expect: 100-continue"]] {
        let url = web.url(1, "/keys/long");
        let arguments = [&["-H", content_type, "--data-binary", "@-", &url], extra_headers].concat();
        let mut child = curl_command().args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(long_body.as_bytes()).unwrap();
        assert_eq!(child.wait_with_output().unwrap().stdout, b"204");
    }
    let head = curl(&["--head", &web.url(2, "/keys/a1")]);
    assert!(head.contains("200 OK") && head.contains("Content-Length: 22") && !head.contains("mouse"), "{head}");
}

/// One client stops in the middle of its headers. Another keeps sending its headers, one byte at a time. Both must get
/// status 408, because the timeout applies to the whole request head and not to each read.
#[test]
#[ignore = "long"]
fn slow_request_head_times_out_with_408() {
    let cluster = TestCluster::new_stopped(1, &[]);
    let web = WebServer::start(&cluster, &[]);
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(web.send_raw(1, b"GET /keys HTTP/1.1\r\nHost: ").get(9..12), Some("408")));
        let mut slow_client = TcpStream::connect(web.address(1)).unwrap();
        slow_client.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let mut status_line = [0; 12];
        slow_client.write_all(b"GET /keys HTTP/1.1\r\nX: ").unwrap();
        let result = while_sending_slowly(&slow_client, Duration::from_millis(100), || {
            (&slow_client).read_exact(&mut status_line)
        });
        result.expect("the server must time out although bytes keep arriving");
        assert_eq!(&status_line[9..], b"408");
    });
}

/// The server gets the node addresses in reverse order. Its first port must still serve node 1, its second node 2, and
/// so on.
#[test]
fn each_port_serves_its_node_and_validates_requests() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let addresses = [3, 2, 1].map(|node| cluster.address(node).to_string()).join(",");
    let web = WebServer::start_for_cluster(&addresses, 3, &["--host", "Lab.example,other"]);
    for node in 1..=3 {
        let headers = [("Host", "lab.example:9")];
        let response = web.request(node, "GET", "/keys/log?consistency=local", &headers, "").expect_status(200);
        assert_eq!(
            (&*response.body, response.header("Raft-Node")),
            ("[]\n", Some(format!("node_{node}"))),
            "{}",
            response.head
        );
    }
    let put_many_values = |count: usize| format!(r#"{{"type":"PUT","value":[{}]}}"#, vec!["\"\""; count].join(","));
    let put_long_value = |bytes: usize| format!(r#"{{"type":"PUT","value":"{}"}}"#, "x".repeat(bytes));
    for (body, status, expected_error) in [
        ("", 400, "expected a JSON value"),
        ("[]", 400, "it is an array"),
        ("{“type”: 1}", 400, "line 1, column 2"),
        (r#"{"type":"PUT"}"#, 400, "\"value\" is missing"),
        (r#"{"value":[]}"#, 400, "\"type\" is missing"),
        (r#"{"type":"put","value":[]}"#, 400, "\"type\" is \"put\""),
        (r#"{"type":1,"value":[]}"#, 400, "\"type\" is a number"),
        (r#"{"type":"PUT","value":{}}"#, 400, "\"value\" is an object"),
        (r#"{"type":"PUT","value":["a",1]}"#, 400, "\"value\" holds a number"),
        (r#"{"type":"PUT","value":[],"x":1}"#, 400, "\"x\" is unknown"),
        (r#"{"type":"PUT","type":"APPEND","value":[]}"#, 400, "unique names"),
        (r#"{"type":"APPEND","value":[]}"#, 400, "at least one"),
        (&put_many_values(1025), 413, "1024 strings"),
        (&put_long_value(65_536), 413, "65536 bytes"),
    ] {
        let response = web.post(1, "/keys/a", body).expect_status(status);
        assert!(response.error().contains(expected_error), "{body}: {}", response.body);
    }
    let put_body = r#"{"type":"PUT","value":["x"]}"#;
    // The server must reject these content types, because another website could send them without a CORS preflight,
    // from a form or a script.
    for content_type in ["text/plain", "multipart/form-data; boundary=application/json", "text/plain; application/json"]
    {
        web.request(1, "POST", "/keys/a", &[("Content-Type", content_type)], put_body).expect_status(415);
    }
    for query in ["x=1", "consistency=strong", "consistency=local&consistency=local", "only=node"] {
        web.get(2, &format!("/keys/a?{query}")).expect_status(400);
    }
    for query in ["only=nodes", "only=node&x", "consistency=local"] {
        web.post(1, &format!("/keys/a?{query}"), put_body).expect_status(400);
    }
    let raw_response = web.send_raw(2, "GET /keys/é HTTP/1.1\r\nHost: localhost\r\n\r\n".as_bytes());
    assert!(raw_response.starts_with("HTTP/1.1 400 ") && raw_response.contains("percent-encode it"), "{raw_response}");
    for (method, path, allowed_methods) in [
        ("PUT", "/keys/a", "GET, HEAD, POST"),
        ("OPTIONS", "/keys/a", "GET, HEAD, POST"),
        ("POST", "/keys", "GET, HEAD"),
        ("POST", "/admin/status", "GET, HEAD"),
    ] {
        let response = web.request(1, method, path, &[("Content-Type", "application/json")], "{}").expect_status(405);
        assert_eq!(response.body.contains("replaces the list, and"), method == "PUT", "{}", response.body);
        assert_eq!(response.header("Allow").as_deref(), Some(allowed_methods));
    }
    // The advice must not lead to a write to the key `a/`, or to one that only the leader's port accepts.
    for (path, expected) in [
        ("/keys/a/", "; expected /, /keys, /keys/KEY, "),
        ("/keys/a/b", "; write a / in a key as %2F"),
        ("/keys/a?consistency=local", "expected nothing, or only=node"),
    ] {
        let error = web.post(1, path, &put_many_values(1)).error();
        assert!(error.contains(expected), "{error}");
    }
    web.get(1, "/keys/a").expect_status(404);
    web.post(1, "/keys/a", &put_many_values(1024)).expect_status(204);
    web.post(1, "/keys/a", &put_long_value(65_535)).expect_status(204);

    for (path, key) in [("a%2Fb", "a/b"), ("%20", " "), ("%C3%A9%22", "é\\\""), ("a+b", "a+b"), ("..", "..")] {
        let path = format!("/keys/{path}");
        web.post(1, &path, r#"{"type":"APPEND","value":"1"}"#).expect_status(204);
        web.post(2, &path, r#"{"type":"APPEND","value":["2","3"]}"#).expect_status(204);
        assert_eq!(web.get(3, &path).expect_status(200).body, "[\"1\",\"2\",\"3\"]\n");
        let keys = web.get(3, "/keys").expect_status(200);
        assert!(keys.body.contains(&format!("\"{key}\"")), "{key} is not in {}", keys.body);
    }
}

/// Three clients, one on each HTTP port, keep writing while the test kills the leader. Every value must be stored
/// exactly once and in order.
#[test]
fn http_writes_survive_leader_crash_exactly_once() {
    const WRITES: usize = 40;
    let mut cluster = TestCluster::start(3);
    let leader = cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &["--timeout", "25"]);
    thread::scope(|scope| {
        let clients: Vec<_> = (1..=3)
            .map(|node| {
                let web = &web;
                scope.spawn(move || {
                    for number in 0..WRITES {
                        let body = format!(r#"{{"type":"APPEND","value":"{number}"}}"#);
                        web.post(node, &format!("/keys/{node}"), &body).expect_status(204);
                    }
                })
            })
            .collect();
        cluster.wait_until("each port has served a write", || {
            (1..=3).all(|key| any_node_has_value(&cluster, key)).then_some(())
        });
        cluster.kill(leader);
        cluster.wait_for_leader();
        cluster.start_node(leader);
        clients.into_iter().for_each(|client| client.join().unwrap());
    });
    let expected: Vec<String> = (0..WRITES).map(|number| format!("\"{number}\"")).collect();
    for key in 1..=3 {
        let list = web.get(key, &format!("/keys/{key}")).expect_status(200);
        assert_eq!(list.body, format!("[{}]\n", expected.join(",")));
    }
}

fn any_node_has_value(cluster: &TestCluster, key: usize) -> bool {
    cluster.running_nodes().iter().any(|node| {
        cluster.request(*node, &format!("get \"{key}\" local")).is_ok_and(|lines| lines[0].starts_with("value"))
    })
}

#[test]
fn error_503_states_whether_write_may_still_commit() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS_WITH_PRE_VOTE);
    let leader = cluster.wait_for_leader();
    let web = WebServer::start(&cluster, &["--timeout", GIVE_UP_TIMEOUT]);
    let followers = cluster.other_nodes(leader);
    let assert_refused = |node: usize, path: &str, reason: &str, may_still_commit: bool| {
        let response = web.post(node, path, r#"{"type":"APPEND","value":"dog"}"#).expect_status(503);
        assert_eq!(
            json_member(&response.json(), "may_still_happen"),
            Some(Json::Bool(may_still_commit)),
            "{}",
            response.body
        );
        assert_eq!(response.header("Retry-After").is_some(), !may_still_commit, "{}", response.head);
        assert!(response.error().contains(reason), "{}", response.body);
        assert_eq!(response.error().lines().count(), 1, "{}", response.body);
        assert!(!response.error().contains(" --"), "the error mentions a command-line flag: {}", response.body);
    };
    assert_refused(followers[0], "/keys/a?only=node", &format!("is not the leader (node_{leader} is)"), false);
    // The leader must not step down before the write arrives.
    assert_eq!(cluster.inject_fault(leader, "timer off").unwrap(), "ok fault");
    for node in &followers {
        #[cfg(unix)]
        cluster.pause(*node);
        // Windows cannot pause a process with a signal. Instead, stop each follower's election timer, and hold back its
        // messages to the leader.
        #[cfg(windows)]
        for fault in ["timer off".to_string(), format!("hold {leader}")] {
            assert_eq!(cluster.inject_fault(*node, &fault).unwrap(), "ok fault");
        }
    }
    // The leader accepts the write, but cannot reach a majority.
    assert_refused(followers[0], "/keys/a", "may still be committed", true);
    followers.iter().for_each(|node| cluster.kill(*node));
    assert_eq!(cluster.inject_fault(leader, "timer on").unwrap(), "ok fault");
    cluster.wait_until("the leader steps down", || (cluster.status(leader)?.leader.is_none()).then_some(()));
    assert_refused(leader, "/keys/a", "no leader was found", false);
    let read_response = web.get(leader, "/keys?consistency=local").expect_status(200);
    let seconds = read_response.header("Raft-Heard-Leader-Seconds").and_then(|seconds| seconds.parse::<f64>().ok());
    assert!(
        seconds.is_some_and(|seconds| seconds > 0.0),
        "expected the time since the node stepped down: {}",
        read_response.head
    );
    let response = web.get(followers[1], "/keys/a?consistency=local").expect_status(503);
    assert_eq!(json_member(&response.json(), "node"), Some(Json::string(format!("node_{}", followers[1]))));
    assert_eq!(response.header("Retry-After").as_deref(), Some("1"));
    assert!(response.error().contains("does not answer: connection refused"), "{}", response.body);
}

/// By default, the server uses the ports 8080 to 8082. If any of them is taken, it tries the ranges that start at 8090,
/// 8100 and so on.
#[test]
fn web_server_uses_next_free_ports_if_default_is_taken() {
    let cluster = TestCluster::new_stopped(3, &[]);
    // Occupy one of the default ports. Ignore an error, which means that another program already occupies the port.
    let _occupied_port = TcpListener::bind(("127.0.0.1", 8081));
    let mut child = clean_command(binary_path("client"))
        .env("CLUSTER", cluster.peer_list())
        .args(["web", "--stop-with-stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = [0; "node_1 at http://127.0.0.1:8090\n".len() * 3];
    child.stdout.as_mut().unwrap().read_exact(&mut stdout).unwrap();
    drop(child.stdin.take());
    child.wait().unwrap();
    let stdout = String::from_utf8_lossy(&stdout).into_owned();
    let port = |line_index: usize| {
        let line = stdout.lines().nth(line_index).and_then(|line| line.rsplit_once(':'));
        line.and_then(|(_, port)| port.parse::<u16>().ok()).unwrap_or_else(|| panic!("{stdout}"))
    };
    assert!(
        port(0) >= 8090 && port(0).is_multiple_of(10) && port(1) == port(0) + 1 && port(2) == port(0) + 2,
        "{stdout}"
    );
}

#[test]
fn web_server_validates_ports_and_flags_before_printing_urls() {
    let cluster = TestCluster::new_stopped(3, &[]);
    let base_port = find_free_port_range(3);
    let _occupied_port = TcpListener::bind(("127.0.0.1", base_port + 2)).unwrap();
    for (arguments, exit_code, expected_error) in [
        (&[][..], 1, "--http-base"),
        (&["--bind", "localhost"], 2, "--bind: expected an address"),
        (&["--host", "a b"], 2, "--host: expected names"),
        (&["--host", "a:80"], 2, "--host: expected names"),
        (&["word"], 2, "web takes none"),
    ] {
        let output = web_command(&cluster, base_port, arguments).stdin(Stdio::null()).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), output.stdout.len()), (Some(exit_code), 0), "{stderr}");
        assert!(stderr.contains(expected_error), "{expected_error:?} is not in {stderr}");
    }
}

#[test]
fn web_server_needs_only_one_port_for_replay() {
    let cluster = TestCluster::new_stopped(3, &[]);
    let base_port = find_free_port_range(3);
    let _occupied_port = TcpListener::bind(("127.0.0.1", base_port + 2)).unwrap();
    let log = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/logs/lab.log");
    let output = web_command(&cluster, base_port, &["--replay", log]).stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn web_server_rejects_base_port_that_is_too_high() {
    let cluster = TestCluster::new_stopped(3, &[]);
    let output = web_command(&cluster, 65_534, &[]).stdin(Stdio::null()).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "base port 65534 must be rejected: node 3 would get port 65536");
}

#[test]
fn web_server_exits_when_stdin_closes() {
    let cluster = TestCluster::new_stopped(3, &[]);
    let mut child = web_command(&cluster, find_free_port_range(3), &[])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first_bytes = [0; 9];
    child.stdout.as_mut().unwrap().read_exact(&mut first_bytes).unwrap();
    drop(child.stdin.take());
    wait_until("`client web` exits", || child.try_wait().unwrap(), Option::is_some);
}

#[test]
fn body_may_start_with_byte_order_mark() {
    let cluster = TestCluster::start(1);
    let web = WebServer::start(&cluster, &[]);
    let body = "\u{feff}{\"type\": \"APPEND\", \"value\": \"Jürgen 🦀\"}\r\n";
    let utf16 = |to_bytes: fn(u16) -> [u8; 2]| body.encode_utf16().flat_map(to_bytes).collect::<Vec<u8>>();
    let truncated = utf16(u16::to_le_bytes).split_last().unwrap().1.to_vec();
    for (body, status) in
        [(body.into(), 204), (utf16(u16::to_le_bytes), 204), (utf16(u16::to_be_bytes), 204), (truncated, 400)]
    {
        let head = format!(
            "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\
             Connection: close\r\n\r\n",
            body.len()
        );
        let response = web.send_raw(1, &[head.as_bytes(), &body].concat());
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
    }
    assert_eq!(web.get(1, "/keys/a").expect_status(200).body.matches("\"Jürgen 🦀\"").count(), 3);
}

/// The followers stay connected, but hold back their replies. Without check-quorum, the leader does not step down.
#[test]
fn leader_without_replies_from_majority_reports_no_quorum() {
    let cluster = TestCluster::start_with(3, &[("ELECTION_TIMEOUT_MS", "1200-2000")]);
    let (leader, web) = (cluster.wait_for_leader(), WebServer::start(&cluster, &[]));
    assert_eq!(cluster.request(leader, "timers").unwrap(), ["timers election-timeout-ms=1200-2000"]);
    for follower in cluster.other_nodes(leader) {
        for fault in ["timer off".to_string(), format!("hold {leader}")] {
            assert_eq!(cluster.inject_fault(follower, &fault).unwrap(), "ok fault");
        }
    }
    let seconds: f64 = cluster.wait_until("the leader reports connections but no quorum", || {
        let explanation = web.get(leader, "/admin/status/explain").expect_status(200).body;
        explanation.split_once("but it has not heard from a majority for ")?.1.split(' ').next()?.parse().ok()
    });
    assert!(seconds >= 1.2, "{seconds}");
}

/// The server keeps its connections in a pool. Even the leader's local copy may be stale, if it has been deposed.
#[test]
fn linearizable_read_does_not_reuse_connection_of_local_read() {
    let [leader, follower] = [LEADER_STATUS, FOLLOWER_STATUS].map(|status| {
        MockNode::with_status(status, |request| {
            let value = if request.ends_with(" local") { "old" } else { "new" };
            reply_line(&format!("value \"{value}\"\nend-of-values next=2 total=1 changed=4@1 applied=7 heard=0.012"))
        })
    });
    let web = WebServer::start_for_cluster(&[&*leader.address, &follower.address, &unused_address()].join(","), 3, &[]);
    for node in [2, 1] {
        for (consistency, body) in [("local", "[\"old\"]\n"), ("linearizable", "[\"new\"]\n")] {
            let response = web.get(node, &format!("/keys/a?consistency={consistency}")).expect_status(200);
            assert_eq!(response.body, body, "{consistency} read at node_{node}");
        }
    }
}

/// The log has 160 strings of 64 KiB. A response with only the first 8 MiB would look complete.
#[test]
fn list_over_size_limit_is_rejected_instead_of_cut_off() {
    let value = "x".repeat(65_536);
    let leader = MockNode::with_status(LEADER_STATUS, move |request| {
        let from = request.split(' ').find_map(|word| word.strip_prefix("from=")).unwrap_or("1");
        let next = from.parse::<u64>().unwrap() + 1;
        reply_line(&format!("value \"{value}\"\nend-of-values next={next} total=160 changed=4@1 applied=7 heard=0.012"))
    });
    let web =
        WebServer::start_for_cluster(&[leader.address.clone(), unused_address(), unused_address()].join(","), 3, &[]);
    let response = web.get(1, "/keys/log");
    assert!(response.head.starts_with("HTTP/1.1 501 "), "{}", response.head);
    assert!(response.error().contains("larger than 8388608 bytes"), "{}", response.body);
}
