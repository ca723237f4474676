//! Tests that the client works with any node that follows client/docs/protocol.md. Mocks are the nodes.

use crate::common::client_harness::{MockNode, assert_failure, assert_success, reply_line, run_client, utf8};

/// A status without any of the optional fields.
const SHORTEST_STATUS: &str = "status node=node_1 role=leader term=1 leader=node_1 last=110@1 commit=110 applied=110 \
    leader-commit=110 snapshot=0@0 log-len=110 log-bytes=10953 snapshot-bytes=0 keys=2 peers=node_2:up,node_3:up \
    progress=node_2:111:110,node_3:111:110 heard=0.092 size=3 uptime=3.8 syncs=40 sent=164";

#[test]
fn status_needs_no_optional_field() {
    let node = MockNode::with_status(SHORTEST_STATUS, |_| reply_line("error unknown-command"));

    let table = "node    role    term  leader  last   commit  applied  lag  peers up\n\
                 node_1  leader  1     node_1  110@1  110     110      0    2 of 2\n";
    assert_success(&run_client(&[&node.address], &["status"]), table);

    let json = run_client(&[&node.address], &["status", "--json"]);
    for part in [r#""untrusted":null,"#, r#""queue_most":null,"#, r#""syncing_seconds":null"#] {
        assert!(utf8(&json.stdout).contains(part), "{part} is not in {}", utf8(&json.stdout));
    }
}

#[test]
fn unknown_fields_and_error_codes_are_tolerated() {
    let status = format!("{SHORTEST_STATUS} untrusted=node_3:asleep weight=5");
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
