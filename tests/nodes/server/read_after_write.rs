//! Tests a local read that directly follows a write through the same web server.

use super::*;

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
            ("/admin/append", format!(r#"{{"text":"{text}"}}"#), "/keys/log"),
        ] {
            let started_at = Instant::now();
            let written = web.post(leader, write_path, &body);
            assert!(matches!(written.status, 200 | 204), "{}", written.body);

            let read = web.get(follower, read_path);
            let is_fresh = read.body.contains(text);
            assert_eq!(read.header("Raft-Node"), Some(format!("node_{follower}")), "{}", read.body);
            assert!(is_fresh || started_at.elapsed() >= MAX_WAIT, "{read_path} did not wait: {}", read.body);
            assert!(!is_fresh || !fault.starts_with("cut"), "{read_path} must be stale: {}", read.body);
        }
    }
}
