//! Sends malformed and unterminated lines to node processes. A node must reply with at most one `error` line, close the
//! connection, and keep running with its term and log unchanged. The unit tests in `src/wire` cover more kinds of
//! malformed input.

use std::io::{ErrorKind, Read};
use std::net::Shutdown;
use std::time::Duration;

use crate::common::{Connection, TEST_TIMEOUT, TestCluster, while_sending_slowly};

/// A valid peer handshake. The tests send it to pose as node 3.
const VALID_HELLO: &str = "hello node_3 of 3 disk=0000000000000003";

/// Invalid client requests. The `#` in the last one is a placeholder, which [`expand_last_line`] fills in.
const BAD_CLIENT_LINES: [&str; 7] = [
    "nonsense",
    "append \"x\" ",
    "append \"x\" \"y\"",
    "append-entries term=1 prev=0@0 commit=0 heartbeat=yes entries=0",
    "log from=99999999999999999999999999999999999999999",
    "append 0-9f3a 1 \"x\"",
    "append \"#\"",
];
/// Invalid messages from a peer that has completed its handshake. The `#` in the last one is a placeholder.
const BAD_PEER_LINES: [&str; 7] = [
    "",
    "append \"x\"",
    "hello node_2 of 3 disk=0000000000000003",
    "request-vote term=9007199254740992 last=0@0",
    "append-entries term=9 prev=2@10 commit=0 heartbeat=yes round=0 entries=0",
    "append-entries term=9 prev=0@0 commit=0 heartbeat=yes round=0 entries=1000000000 1@1 no-op",
    "append-entries term=9 prev=0@0 commit=0 heartbeat=yes round=0 entries=1 1@1 append \"#\"",
];
/// Invalid handshakes. The `#` in the last one is a placeholder.
const BAD_HELLOS: [&str; 6] = [
    "hello node_3 of 5 disk=0000000000000003",
    "hello node_2 of 2 disk=0000000000000003",
    "hello node_4 of 3 disk=0000000000000003",
    "hello node_1000000000 of 1000000000 disk=0000000000000003",
    "hello node_3 of 3 disk=3",
    "hello node_3 of 3 disk=#",
];

/// Returns `lines` as newline-terminated bytes. Expands the last line into several lines, by replacing its `#` with
/// control characters, invalid UTF-8 and oversized strings.
fn expand_last_line(lines: &[&str]) -> Vec<Vec<u8>> {
    let (prefix, suffix) = lines[lines.len() - 1].split_once('#').unwrap_or_default();
    let invalid_bytes: [&[u8]; 7] = [b"\0", b"\x1b[31m", b"\t", b"a\rb", b"\xff", b"\xed\xa0\x80", "\u{85}".as_bytes()];
    let oversized = [64 * 1024 + 1, 1024 * 1024, 3 * 1024 * 1024].map(|len| "x".repeat(len).into_bytes());
    let fillers = invalid_bytes.iter().map(|bytes| bytes.to_vec()).chain(oversized);
    let expanded_lines = fillers.map(|bytes| [prefix.as_bytes(), &bytes, suffix.as_bytes()].concat());
    let literal_lines = lines[..lines.len() - 1].iter().map(|line| line.as_bytes().to_vec());
    literal_lines.chain(expanded_lines).map(|line| [line, vec![b'\n']].concat()).collect()
}

/// Opens a connection and completes the peer handshake.
fn connect_as_peer(cluster: &TestCluster, node: usize) -> Connection {
    let mut connection = cluster.connect_or_fail(node);
    let sent = connection.send(VALID_HELLO);
    let reply = connection.read_line().unwrap_or_default();
    assert!(sent.is_ok() && reply.starts_with(&format!("hello node_{node} of 3 disk=")), "{reply:?}");
    connection
}

/// Sends `input`, waits for the node to close the connection, and returns the reply lines. Asserts that the node's term
/// and log are unchanged. If `half_close` is true, shuts down the write half of the connection after sending.
fn send_bad_input(
    cluster: &TestCluster,
    node: usize,
    mut connection: Connection,
    input: &[u8],
    half_close: bool,
) -> Vec<String> {
    let term_and_log_position = || {
        cluster.wait_until("the node reports its status", || {
            cluster.status(node).map(|status| (status.term, status.last, status.commit))
        })
    };
    let (state_before, preview) =
        (term_and_log_position(), String::from_utf8_lossy(&input[..input.len().min(120)]).escape_debug().to_string());
    // The write may fail, because the node can reject a long line before it has arrived in full.
    let _ = connection.send_bytes(input);
    if half_close {
        let _ = connection.stream().shutdown(Shutdown::Write);
    }
    let mut bytes = Vec::new();
    // Only a read timeout means that the connection is still open. Any other error, such as a reset, means that the
    // node has closed it.
    if let Err(error) = connection.reader.read_to_end(&mut bytes)
        && matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
    {
        cluster.fail(&format!("the node did not close the connection after {preview}"));
    }
    assert_eq!(term_and_log_position(), state_before, "{preview}\n{}", cluster.recent_output());
    let reply: Vec<String> = String::from_utf8_lossy(&bytes).lines().map(str::to_string).collect();
    let has_only_short_errors = reply.iter().all(|line| line.starts_with("error ") && line.len() < 400);
    assert!(reply.len() < 2 && has_only_short_errors, "unexpected reply to {preview}: {reply:?}");
    reply
}

#[test]
fn leader_and_follower_reject_bad_lines() {
    let cluster = TestCluster::start_two_of_three();
    for node in [1, 2] {
        let hello_with_own_id = format!("hello node_{node} of 3 disk=0000000000000003\n");
        assert_eq!(
            send_bad_input(&cluster, node, cluster.connect_or_fail(node), hello_with_own_id.as_bytes(), false).len(),
            1,
            "{hello_with_own_id}"
        );
        for (lines, is_peer) in [(&BAD_CLIENT_LINES[..], false), (&BAD_PEER_LINES, true), (&BAD_HELLOS, false)] {
            for input in expand_last_line(lines) {
                let connection = if is_peer { connect_as_peer(&cluster, node) } else { cluster.connect_or_fail(node) };
                let reply = send_bad_input(&cluster, node, connection, &input, false);
                // Allow a missing reply for a very long line. The node closes the connection while the line is still
                // arriving, and the resulting reset may discard the reply.
                assert!(reply.len() == 1 || input.len() > 512 * 1024, "{}", String::from_utf8_lossy(&input));
            }
        }
        // Send peer messages without a newline. The node must ignore them, because they may be truncated: for example,
        // 99 could be the start of 991.
        for input in ["", "request-vote term=99 last=99@98", "request-vote term=99 last=99@9", "append-entries term=99"]
        {
            assert_eq!(
                send_bad_input(&cluster, node, connect_as_peer(&cluster, node), input.as_bytes(), true),
                [""; 0]
            );
        }
        send_bad_input(&cluster, node, cluster.connect_or_fail(node), VALID_HELLO.as_bytes(), true);
    }
    cluster.flush_log_lines();
    assert_eq!(cluster.leaders_by_term().len(), 1, "{}", cluster.recent_output());
    cluster.append("still here");
    assert_eq!(cluster.wait_for_equal_logs().len(), 2);
    cluster.assert_no_violations();
}

/// The test keeps sending bytes slowly, but never sends a newline. It covers client requests and handshakes. Peer
/// messages have a longer timeout of one minute, which `node::connections::deadline_reader` tests.
#[test]
#[ignore = "long"]
fn node_closes_connection_if_line_never_ends() {
    let cluster = TestCluster::start_two_of_three();
    std::thread::scope(|scope| {
        for prefix in ["append \"", "hello node_"] {
            let mut connection = cluster.connect_or_fail(1);
            scope.spawn(move || {
                connection.stream().set_read_timeout(Some(2 * TEST_TIMEOUT)).unwrap();
                connection.send_bytes(prefix.as_bytes()).unwrap();
                let mut reply = Vec::new();
                let writer = connection.stream().try_clone().unwrap();
                let result = while_sending_slowly(&writer, Duration::from_millis(200), || {
                    connection.reader.read_to_end(&mut reply)
                });
                let is_open =
                    result.is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
                assert!(!is_open, "the connection is still open after {prefix}…");
                assert!(reply.is_empty() || reply.starts_with(b"error "), "{}", String::from_utf8_lossy(&reply));
            });
        }
    });
    assert_eq!(cluster.wait_for_equal_logs().len(), 1);
    cluster.assert_no_violations();
}
