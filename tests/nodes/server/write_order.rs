//! Tests the order of HTTP writes that are pending at the same time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::common::client_harness::{Reply, SESSION_REPLY};

/// Longer than the time after which a pending write delays the next one.
const STALL: Duration = Duration::from_secs(1);

fn put(value: &str) -> String {
    format!(r#"{{"type":"PUT","value":"{value}"}}"#)
}

/// Starts a server for a mock leader that rejects each value containing `slow` as "busy", until the flag is set.
fn start(timeout: &str) -> (MockNode, WebServer, Arc<AtomicBool>) {
    let is_released = Arc::new(AtomicBool::new(false));
    let flag = is_released.clone();
    let node = MockNode::with_status(LEADER_STATUS, move |line| match line {
        "session" => reply_line(SESSION_REPLY.trim_end()),
        _ if line.contains("slow") && !is_released.load(Ordering::SeqCst) => reply_line("error busy not now"),
        _ => reply_line("ok 8@3"),
    });
    let web = WebServer::start_for_cluster(&node.address, 1, &["--timeout", timeout]);
    (node, web, flag)
}

fn send_write(web: &WebServer, node: usize, path: &str, value: &str) -> TcpStream {
    let body = put(value);
    let headers = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    let mut stream = TcpStream::connect(web.address(node)).unwrap();
    stream.write_all(format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    stream
}

/// Sends a write, and closes the connection as Ctrl-C would. Returns once the write has been pending for [`STALL`].
fn abandon_write(node: &MockNode, web: &WebServer, path: &str, value: &str) {
    drop(send_write(web, 1, path, value));
    wait_until("the write is forwarded", || node.requests(), |lines| lines.iter().any(|line| line.contains(value)));
    thread::sleep(STALL);
}

#[test]
fn forwarded_write_follows_abandoned_write_to_its_key() {
    let (node, web, is_released) = start("600");
    abandon_write(&node, &web, "/keys/a", "slow typo");
    thread::scope(|scope| {
        let correction = scope.spawn(|| web.post(1, "/keys/a", &put("grüße")).status);
        // A write with `only=node` neither delays another write nor waits for one.
        abandon_write(&node, &web, "/keys/b?only=node", "slow direct");
        for path in ["/keys/b", "/keys/a?only=node"] {
            web.post(1, path, &put("other")).expect_status(204);
        }
        assert!(!correction.is_finished(), "the correction overtook the abandoned write");
        is_released.store(true, Ordering::SeqCst);
        assert_eq!(correction.join().unwrap(), 204);
    });
    let last_write = node.requests().into_iter().rfind(|line| line.contains("\"a\"")).unwrap();
    assert!(last_write.contains("grüße"), "{last_write}");
}

#[test]
fn wait_for_earlier_write_counts_towards_timeout() {
    let (node, web, _) = start("5");
    abandon_write(&node, &web, "/keys/a", "slow typo");
    let duration_of_write = |path| {
        let started_at = Instant::now();
        let error = web.post(1, path, &put("slow correction")).expect_status(503).error();
        assert!(error.contains("within 5 s"), "{error}");
        started_at.elapsed()
    };
    let ratio = thread::scope(|scope| {
        let without_wait = scope.spawn(|| duration_of_write("/keys/b"));
        duration_of_write("/keys/a").div_duration_f64(without_wait.join().unwrap())
    });
    // A new timeout after the wait would give a ratio of 1.8.
    assert!(ratio < 1.5, "{ratio}");
}

/// The mock is the leader at the end of a slow link: it receives each write, and no answer arrives in time.
#[test]
#[ignore = "long"]
fn timeout_after_a_wait_is_blamed_on_the_earlier_write() {
    let node = MockNode::with_status(LEADER_STATUS, |line| match line {
        "session" => reply_line(SESSION_REPLY.trim_end()),
        _ => Reply::Text(String::new()),
    });
    let web = WebServer::start_for_cluster(&node.address, 1, &["--timeout", "5"]);

    // On a busy machine, the second write can arrive so late that its wait is short. Then try again.
    let error_after_wait = || {
        abandon_write(&node, &web, "/keys/a", "first");
        web.post(1, "/keys/a", &put("später")).expect_status(503).error()
    };
    let error = wait_until("the error names the wait as the cause", error_after_wait, |error| {
        error.contains("because it waited ")
    });
    assert!(error.contains(" s for an earlier write to this key; help: "), "{error}");
    assert!(!error.contains("leader") && !error.contains("majority"), "{error}");
}

#[test]
fn timeout_after_a_wait_also_names_a_missing_leader() {
    let node = MockNode::new(|_| reply_line(&FOLLOWER_STATUS.replace("leader=node_1", "leader=none")));
    let web = WebServer::start_for_cluster(&node.address, 1, &["--timeout", "3"]);
    let write = || web.post(1, "/keys/a", &put("grüße")).expect_status(503).error();

    // On a busy machine, the two writes may not overlap as intended. Then try again.
    let error_of_second_write = || {
        thread::scope(|scope| {
            scope.spawn(write);
            thread::sleep(STALL);
            write()
        })
    };
    let error = wait_until("the error names the wait", error_of_second_write, |error| {
        error.contains(" s for an earlier write to this key, and then failed: ")
    });
    assert!(error.contains("no leader was found"), "{error}");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs prlimit"]
fn writes_that_wait_for_majority_leave_connections_for_other_requests() {
    use raft_lab::http::MAX_CONNECTIONS;

    crate::common::require_open_files(3 * MAX_CONNECTIONS);
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    cluster.append("grüße");
    for follower in cluster.other_nodes(leader) {
        cluster.kill(follower);
    }

    // Writes to one key wait for each other, those with `only=node` only for the leader.
    for path in ["/keys/a", "/keys/a?only=node"] {
        let web = WebServer::start(&cluster, &["--timeout", "600"]);
        let _waiting: Vec<TcpStream> = (0..MAX_CONNECTIONS).map(|_| send_write(&web, leader, path, "ä")).collect();

        // On a busy machine, the surplus writes can hold their connections for a moment, also after the first answer.
        for (node, path) in [(1, "/"), (leader, "/admin/status"), (leader, "/keys?consistency=local")] {
            wait_until(&format!("{path} is served"), || web.get(node, path).status, |status| *status == 200);
        }

        let write = || web.post(leader, path, &put("ö")).expect_status(503);
        let response = wait_until("the write gets a connection", write, |response| {
            response.error().starts_with("not written: 64 other writes are waiting")
        });
        assert!(response.body.contains(r#""may_still_happen":false"#), "{}", response.body);
    }
}
