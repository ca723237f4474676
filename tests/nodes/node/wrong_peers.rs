//! Tests what a node logs about a peer that is set up wrongly, or that breaks the protocol. A mock is the peer.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use raft_lab::wire::client::Answer;

use crate::common::{TEST_TIMEOUT, TestCluster, poll, wait_until};

/// Node 1 of two, and the port of node 2, on which the test answers.
struct NodeWithMockPeer {
    cluster: TestCluster,
    listener: TcpListener,
}

impl NodeWithMockPeer {
    /// Starts node 1, and opens the port of node 2 once node 1 has reported that node as offline.
    fn start() -> NodeWithMockPeer {
        let mut cluster = TestCluster::new_stopped(2, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
        cluster.start_node(1);
        cluster.wait_for_log_lines(1, "node_2 offline: ", 1);

        let listener = TcpListener::bind(cluster.address(2)).unwrap();
        listener.set_nonblocking(true).unwrap();
        NodeWithMockPeer { cluster, listener }
    }

    /// Accepts the next connection of node 1, and answers its hello. `PORT` in the answer becomes its port.
    fn answer(&self, answer: &str) -> TcpStream {
        // A hello in the other direction ends the node's wait between two attempts.
        self.cluster.request(1, HELLO).unwrap();
        let (mut stream, address) = wait_until("node_1 connects", || self.listener.accept(), Result::is_ok).unwrap();
        stream.set_nonblocking(false).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();

        BufReader::new(&stream).read_line(&mut String::new()).unwrap();
        stream.write_all(answer.replace("PORT", &address.port().to_string()).as_bytes()).unwrap();
        stream
    }

    /// Answers a hello, and waits until node 1 has closed the connection.
    fn answer_until_closed(&self, answer: &str) {
        let _ = io::copy(&mut self.answer(answer), &mut io::sink());
    }

    /// Repeats `answer` until node 1 logs an error that contains `expected`. A busy machine can delay an answer until
    /// the node has given up on it.
    fn answer_until_logged(&self, answer: &str, expected: &str) {
        self.cluster.wait_until(expected, || {
            self.answer_until_closed(answer);
            self.errors().iter().any(|error| error.contains(expected)).then_some(())
        });
    }

    fn errors(&self) -> Vec<String> {
        self.cluster.flush_log_lines();
        self.cluster.log_lines_with(1, " ERROR ")
    }
}

const HELLO: &str = "hello node_2 of 2 disk=00000000000000a2\n";

#[test]
fn each_kind_of_wrong_answer_is_logged_once() {
    let peer = NodeWithMockPeer::start();
    // A peer that closes the connection has not answered, even if it was killed within its hello.
    for answer in ["", "hello node_2 of"] {
        drop(peer.answer(answer));
    }

    let answers = [
        ("hello node_2 of 3 disk=00000000000000a2\n", "answered as node_2 of 3; help: start all nodes with the same"),
        ("hello node_1 of 2 disk=00000000000000a2\n", "answered as node_1 of 2; help: "),
        ("hello node_2 of 2 disk=grüße\n", "(hello: disk= expected 16 "),
        ("error other-identity one at 127.0.0.1:PORT\n", "answered \"one at 127.0.0.1:"),
        ("error not-this-cluster another size\n", "answered \"another size\""),
    ];
    for (answer, expected) in answers {
        peer.answer_until_logged(answer, expected);
    }
    for (answer, _) in answers {
        peer.answer_until_closed(answer);
    }
    peer.answer_until_logged(HELLO.trim_end(), "the final newline is missing, or the link has stalled");

    let errors = peer.errors();
    assert_eq!(errors.len(), answers.len() + 1, "{errors:#?}");
    assert!(errors.iter().all(|error| error.contains("cannot connect to node_2: 127.0.0.1:")), "{errors:#?}");
    assert_eq!(peer.cluster.log_lines_with(1, " PEER ").len(), 1, "{}", peer.cluster.recent_output());
    peer.cluster.assert_no_violations();
}

#[test]
fn reply_on_the_connection_of_the_request_is_explained() {
    let peer = NodeWithMockPeer::start();
    let expected = "node_2 sent \"pre-vote-reply term=0 granted=yes\" on the wrong connection; help: a node sends";
    peer.cluster.wait_until(expected, || {
        let mut stream = peer.answer(HELLO);
        // Reply only after the node has read the hello.
        let is_connected = || peer.cluster.status(1).is_some_and(|status| status.peers[0].1);
        poll(Duration::from_secs(2), is_connected, |is_connected| *is_connected);
        let _ = stream.write_all(b"pre-vote-reply term=0 granted=yes\n");
        let _ = io::copy(&mut stream, &mut io::sink());
        peer.errors().iter().any(|error| error.contains(expected)).then_some(())
    });
}

#[test]
#[ignore = "long"]
fn timeout_within_a_line_names_both_causes() {
    const CAUSES: &str = "the final newline is missing, or the link has stalled";
    let mut cluster = TestCluster::new_stopped(3, &[]);
    cluster.start_node(1);
    cluster.wait_until("node_1 runs", || cluster.status(1));
    let send = |text: String| {
        let mut connection = cluster.connect_or_fail(1);
        connection.send_bytes(text.as_bytes()).unwrap();
        connection
    };
    let unfinished_reply =
        |node| format!("hello node_{node} of 3 disk=00000000000000a{node}\npre-vote-reply term=0 granted=yes");

    let mut client = send("append \"grüße\"".to_string());
    let mut silent_peer = send(unfinished_reply(2));
    let mut killed_peer = send(unfinished_reply(3));
    killed_peer.read_line().unwrap();
    drop(killed_peer);

    let error = client.read_line().unwrap();
    assert!(error.contains(CAUSES) && Answer::decode(&error).unwrap().is_incomplete_request(), "{error}");

    silent_peer.read_line().unwrap();
    let error = silent_peer.read_line().unwrap();
    assert!(error.starts_with("error incomplete-message ") && error.contains(CAUSES), "{error}");

    cluster.wait_for_log_lines(1, &format!("node_2 sent an incomplete message: {CAUSES}"), 1);
    assert_eq!(cluster.log_lines_with(1, "node_3 sent"), [""; 0]);
}

const THIRD_HELLO: &str = "hello node_3 of 3 disk=6f31009f53707938";

/// Serves one connection as a node_3 that cannot parse AppendEntries. Returns true if it has rejected one.
fn reject_append_entries(mut stream: TcpStream) -> bool {
    let Ok(reader) = stream.try_clone().map(BufReader::new) else { return false };
    if writeln!(stream, "{THIRD_HELLO}").is_err() {
        return false;
    }

    let mut lines = reader.lines().map_while(Result::ok);
    lines.any(|line| line.starts_with("append-entries ")) && writeln!(stream, "error bad-request zu groß").is_ok()
}

#[test]
fn peer_that_rejects_every_line_is_quoted_and_causes_few_reconnects() {
    let cluster = TestCluster::start_two_of_three();
    let listener = TcpListener::bind(cluster.address(3)).unwrap();
    let rejections = Arc::new(AtomicUsize::new(0));
    let counter = rejections.clone();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let counter = counter.clone();
            thread::spawn(move || counter.fetch_add(usize::from(reject_append_entries(stream)), Relaxed));
        }
    });

    let leader = cluster.wait_for_leader();
    cluster.wait_until("several connections are rejected", || (rejections.load(Relaxed) >= 3).then_some(()));
    cluster.wait_for_log_lines(leader, "node_3 rejected a line from this node: \"zu groß\"", 1);

    let entry = cluster.next_entry_id(leader);
    assert_eq!(cluster.request(leader, "append \"x\"").unwrap(), [format!("ok {entry}")]);

    // A hello usually makes a node connect at once. Two nodes that reject each other would then never pause.
    let earlier_rejections = rejections.load(Relaxed);
    for _ in 0..100 {
        let reply = cluster.request(leader, THIRD_HELLO).unwrap_or_default();
        assert!(reply.first().is_some_and(|hello| hello.starts_with("hello node_")), "{reply:?}");
        thread::sleep(Duration::from_millis(10));
    }
    let attempts = rejections.load(Relaxed) - earlier_rejections;
    assert!(attempts < 50, "100 hellos caused {attempts} connection attempts");
}
