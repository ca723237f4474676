//! Tests that a read without a query is linearizable, and what it answers if there is no majority.

use super::*;

const LOCAL_READ_HINT: &str = "Without a majority, ?consistency=local reads this node's copy, which may be stale";

#[test]
fn plain_read_on_port_of_cut_off_node_sees_acknowledged_writes() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[("FAULTS", "on")]);
    let web = WebServer::start(&cluster, &[]);
    let leader = cluster.wait_for_leader();
    let follower = cluster.other_nodes(leader)[0];

    let read_local_copy = || web.get(follower, "/keys/a?consistency=local").body;
    web.post(follower, "/keys/a", r#"{"type":"PUT","value":"old"}"#).expect_status(204);
    wait_until("the follower has the old list", read_local_copy, |body| body == "[\"old\"]\n");

    assert_eq!(cluster.inject_fault(leader, &format!("cut {follower}")).unwrap(), "ok fault");
    for path in ["/keys/a", "/keys/b", "/keys/log"] {
        web.post(follower, path, r#"{"type":"APPEND","value":"new"}"#).expect_status(204);
    }

    for (path, expected) in [
        ("/keys/a", r#"["old","new"]"#),
        ("/keys/a?", r#"["old","new"]"#),
        ("/keys/log", r#"["new"]"#),
        ("/keys", r#"["a","b","log"]"#),
    ] {
        let response = web.get(follower, path).expect_status(200);
        assert_eq!(response.body.trim_end(), expected, "{path}");
        assert_eq!(response.header("Raft-Node"), Some(format!("node_{leader}")), "{path}");
    }
    web.request(follower, "HEAD", "/keys/b", &[], "").expect_status(200);
    assert_eq!(read_local_copy(), "[\"old\"]\n");
}

/// The leader's timer is off, so it does not step down. It must still not answer from its own copy.
#[test]
fn plain_read_without_majority_times_out_and_names_local_read() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[("FAULTS", "on")]);
    let leader = cluster.wait_for_leader();
    cluster.append("grüße");

    assert_eq!(cluster.inject_fault(leader, "timer off").unwrap(), "ok fault");
    for follower in cluster.other_nodes(leader) {
        cluster.kill(follower);
    }

    let web = WebServer::start(&cluster, &["--timeout", "0.3"]);
    for path in ["/keys/log", "/keys"] {
        let started_at = Instant::now();
        let response = web.get(leader, path).expect_status(503);
        assert!(started_at.elapsed() >= Duration::from_millis(300), "{path} did not wait for a majority");

        let error = response.error();
        assert!(error.contains(" within 0.3 s. ") && error.ends_with(LOCAL_READ_HINT), "{error}");
        assert_eq!(response.header("Retry-After").as_deref(), Some("1"));
    }

    let patient_web = WebServer::start(&cluster, &[]);
    assert_eq!(patient_web.get(leader, "/keys/log?consistency=local").expect_status(200).body, "[\"grüße\"]\n");
}

#[test]
#[cfg(target_os = "linux")] // prlimit
#[ignore = "needs prlimit"]
fn reads_that_wait_for_majority_leave_connections_for_other_requests() {
    use raft_lab::http::MAX_CONNECTIONS;

    crate::common::require_open_files(MAX_CONNECTIONS);
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    cluster.append("grüße");
    for follower in cluster.other_nodes(leader) {
        cluster.kill(follower);
    }
    let web = WebServer::start(&cluster, &["--timeout", "600"]);

    let send_read = || {
        let mut stream = TcpStream::connect(web.address(1)).unwrap();
        stream.write_all(b"GET /keys/a HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        stream
    };
    let _waiting_reads: Vec<TcpStream> = (0..MAX_CONNECTIONS).map(|_| send_read()).collect();

    // A busy machine can delay the rejection of the surplus reads.
    wait_until("the page is served", || web.get(1, "/").status, |status| *status == 200);
    web.get(leader, "/admin/status").expect_status(200);
    web.get(leader, "/keys?consistency=local").expect_status(200);

    let error = web.get(1, "/keys/a").expect_status(503).error();
    assert!(error.starts_with("64 other reads are waiting") && error.ends_with(LOCAL_READ_HINT), "{error}");
}
