//! Tests which connections the web server opens for a request, and what it reports if it cannot open one.

use raft_lab::session::endpoints::PROBE_TIMEOUT;

use super::*;
use crate::common::client_harness::{LEADER_STATUS, Reply, SESSION_REPLY};

fn mock_follower() -> MockNode {
    MockNode::with_status(FOLLOWER_STATUS, |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        _ => reply_line("redirect node_1 127.0.0.1:1"),
    })
}

#[test]
fn request_for_one_node_does_not_ask_the_others() {
    const ROUNDS: usize = 30;
    let frozen = MockNode::new(|_| Reply::Hang);
    let follower = mock_follower();
    let web = WebServer::start_for_cluster(&format!("{},{}", frozen.address, follower.address), 2, &[]);

    for _ in 0..ROUNDS {
        web.get(2, "/admin/status").expect_status(200);
        let error = web.post(2, "/keys/a?only=node", r#"{"type":"PUT","value":"ü"}"#).error();
        assert!(error.contains("is not the leader"), "{error}");
    }

    // If this machine stalls, the listed address seems slow, and the server does ask the others.
    let count = frozen.requests().iter().filter(|line| *line == "status").count();
    assert!(count < ROUNDS / 2, "the other node was asked {count} times");
}

#[test]
fn node_is_found_soon_if_its_listed_address_is_silent() {
    let frozen = MockNode::new(|_| Reply::Hang);
    let follower = mock_follower();
    let web = WebServer::start_for_cluster(&format!("{},{}", follower.address, frozen.address), 2, &[]);

    assert!(web.get(2, "/admin/status").expect_status(200).body.contains(r#""self":"node_2:"#));

    // The frozen node has 3 s to answer. A busy machine can delay any request, so one fast request is enough.
    let measure_request = || {
        let started_at = Instant::now();
        web.get(2, "/admin/status");
        started_at.elapsed()
    };
    wait_until("a request does not wait for the frozen node", measure_request, |time| *time < PROBE_TIMEOUT / 3);
}

#[test]
fn refused_write_keeps_its_connection() {
    const ROUNDS: usize = 30;
    let leader = MockNode::with_status(LEADER_STATUS, |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        _ if line.contains("zu groß") => reply_line("error full \"a\" would have 65537 strings"),
        _ => reply_line("ok 8@3"),
    });
    let frozen = MockNode::new(|_| Reply::Hang);
    let web = WebServer::start_for_cluster(&format!("{},{}", leader.address, frozen.address), 2, &[]);

    for _ in 0..ROUNDS {
        web.post(1, "/keys/a", r#"{"type":"APPEND","value":"zu groß"}"#).expect_status(507);
    }
    web.post(1, "/keys/a", r#"{"type":"PUT","value":[]}"#).expect_status(204);

    let count = frozen.requests().iter().filter(|line| *line == "status").count();
    assert!(count < ROUNDS / 2, "the frozen node was asked {count} times");
}

/// The node's address is numeric. Without a file descriptor, the error of a name lookup depends on the name service.
#[test]
#[cfg(target_os = "linux")] // ulimit -n
fn lack_of_file_descriptors_is_not_blamed_on_node() {
    let cluster = TestCluster::start(1);
    cluster.append("grüße");

    let port = find_free_port_range(1);
    let node_address = cluster.address(1).to_string();
    let mut shell = clean_command("sh");
    shell.args(["-c", r#"ulimit -n 16; exec "$0" "$@""#, &binary_path("client"), "--cluster", &node_address]);
    shell.args(["web", "--stop-with-stdin", "--http-base", &port.to_string()]);
    let child = shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let web = WebServer::from_process(child, port);

    let connect = || wait_until("the server listens", || TcpStream::connect(web.address(1)), Result::is_ok).unwrap();
    let page = connect();
    wait_until("the server watches the node", || get_body(&page, "/page/news"), |body| body.contains("webHeard"));

    // The server accepts the first connections, and the later ones use up its file descriptors.
    let connections: Vec<TcpStream> = (0..20).map(|_| connect()).collect();
    for (stream, path) in connections.iter().zip(["/admin/status", "/admin/cluster", "/keys/a?consistency=local"]) {
        let body = wait_until("the request fails", || get_body(stream, path), |body| body.contains(r#""error""#));
        assert!(body.contains("run out of resources: Too many open files"), "{path}: {body}");
        assert!(!body.contains("does not answer") && !body.contains(r#""up""#), "{path}: {body}");
    }
}

/// Sends a GET request, and keeps the connection open.
#[cfg(target_os = "linux")]
fn get_body(mut stream: &TcpStream, path: &str) -> String {
    use std::io::{BufRead, BufReader};

    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).unwrap();

    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
    std::io::read_to_string(reader.take(length.parse().unwrap())).unwrap()
}
