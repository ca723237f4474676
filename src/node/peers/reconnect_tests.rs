//! What the sender thread concludes from the end of a connection to a mock peer, and when it connects again.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use super::faults::LinkFaults;
use super::link::MIN_CONNECTION_AGE;
use super::outbox::OutboxItem;
use super::tests::{Connection, MockPeer, NO_REPLY_TIMEOUT, append_entries, chunk, vote, wait_for};
use crate::event::Reason;
use crate::node::inbox::Incoming;
use crate::node::limits::{BACK_OFF_RANGE, BAD_REQUEST_BACK_OFF};
use crate::raft::ready::Input;
use crate::types::message::Body;

fn send_error(connection: &mut Connection, code: &str) {
    connection.stream().write_all(format!("error {code} so it is\n").as_bytes()).unwrap();
}

/// Accepts the next connection, and ends the back-off before it.
fn accept_soon(peer: &MockPeer) -> Connection {
    peer.accept_with(|| peer.link.set_faults(LinkFaults::default()))
}

fn take_reports(peer: &MockPeer) -> Vec<Incoming> {
    let mut reports = Vec::new();
    peer.inbox.take_all(&mut reports, Some(Instant::now()));
    reports
}

fn reason_for_loss(peer: &MockPeer) -> Option<Reason> {
    take_reports(peer).into_iter().find_map(|report| match report {
        Incoming::Input(Input::PeerLost { why, .. }) => Some(why),
        _ => None,
    })
}

fn take_errors(peer: &MockPeer) -> Vec<String> {
    let error_text = |report| match report {
        Incoming::Error { text, .. } => Some(text),
        _ => None,
    };
    take_reports(peer).into_iter().filter_map(error_text).collect()
}

fn gets_checksum(peer: &MockPeer, connection: &mut Connection) -> bool {
    let mut message = append_entries(1, "é");
    let Body::AppendEntries { checksum, .. } = &mut message.body else { unreachable!() };
    *checksum = Some(7);

    peer.link.send(message.clone(), None);
    peer.receive(connection) == message
}

#[test]
fn checksums_are_still_sent_after_a_bad_request() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);

    for rejections in 0..3 {
        let mut connection = peer.answer(accept_soon(&peer));
        assert!(gets_checksum(&peer, &mut connection), "no checksum after {rejections} rejections");
        send_error(&mut connection, "bad-request");
    }
}

#[test]
fn bad_request_is_logged_in_the_words_of_the_peer() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let mut connection = peer.answer(peer.accept());

    connection.stream().write_all("error bad-request expected prev=, found prëv=\n".as_bytes()).unwrap();
    let error = wait_for("the error", || take_errors(&peer).pop());

    assert!(error.starts_with("node_2 rejected a line from this node: \"expected prev=, found prëv=\"; "), "{error}");
}

#[test]
fn only_the_latest_handshake_decides_whether_the_peer_rejects_this_node() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let mut connection = peer.accept();

    for (code, is_rejected) in [("other-identity", true), ("bad-request", false), ("other-identity", true)] {
        send_error(&mut connection, code);
        connection = accept_soon(&peer);
        assert_eq!(peer.link.rejects_this_node.load(Relaxed), is_rejected, "after {code}");
    }

    let _connection = peer.answer(connection);
    assert!(!peer.link.rejects_this_node.load(Relaxed));
}

#[test]
fn peer_that_rejects_every_line_gets_a_long_back_off_that_its_hello_does_not_end() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let mut failed_at = Instant::now();
    for _ in 0..12 {
        let mut connection = peer.answer(accept_soon(&peer));
        take_reports(&peer);
        failed_at = Instant::now();
        send_error(&mut connection, "bad-request");
    }
    wait_for("the end of the connection", || reason_for_loss(&peer));

    peer.connect_back();
    let (_, usual_max_delay) = BACK_OFF_RANGE;
    thread::sleep(usual_max_delay + Duration::from_millis(200));

    let has_connected = peer.listener.accept().is_ok();
    assert!(!has_connected || failed_at.elapsed() >= BAD_REQUEST_BACK_OFF / 2);
}

#[test]
fn long_connection_resets_the_back_off_after_rejected_lines() {
    // The longest back-off lasts at least half of its limit. A busy machine can take that long too. Then try again.
    wait_for("a short back-off", || {
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        for _ in 0..12 {
            send_error(&mut peer.answer(accept_soon(&peer)), "bad-request");
        }

        let mut connection = peer.answer(accept_soon(&peer));
        thread::sleep(MIN_CONNECTION_AGE + Duration::from_millis(100));
        let failed_at = Instant::now();
        send_error(&mut connection, "bad-request");

        peer.accept();
        (failed_at.elapsed() < BAD_REQUEST_BACK_OFF / 2).then_some(())
    });
}

#[test]
fn connections_that_close_quickly_lengthen_the_back_off() {
    let (_, max_delay) = BACK_OFF_RANGE;

    // On a busy machine, a connection may last long enough to reset the back-off. Then try again.
    let delay = wait_for("six short connections in a row", || {
        let started_at = Instant::now();
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        let mut closed_at = started_at;
        for _ in 0..6 {
            let _closed_on_drop = peer.answer(accept_soon(&peer));
            closed_at = Instant::now();
        }

        peer.accept();
        let delay = closed_at.elapsed();
        let is_conclusive = delay >= max_delay / 2 || started_at.elapsed() < MIN_CONNECTION_AGE;
        is_conclusive.then_some(delay)
    });

    assert!(delay >= max_delay / 2, "{delay:?}");
}

#[test]
fn new_connection_is_kept_if_the_peer_connects_back() {
    // On a busy machine, the connection may be old before the sender learns of the peer's. Then try again.
    let (peer, mut connection) = wait_for("a quick attempt", || {
        let started_at = Instant::now();
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        let connection = peer.answer(peer.accept());
        peer.connect_back();
        wait_for("the sender", || {
            (peer.link.outbox.is_idle() || started_at.elapsed() > MIN_CONNECTION_AGE).then_some(())
        });
        (started_at.elapsed() < MIN_CONNECTION_AGE).then_some((peer, connection))
    });

    peer.link.send(vote(1), None);
    assert_eq!(peer.receive(&mut connection), vote(1));
}

#[test]
fn entries_that_have_waited_for_a_connection_are_dropped() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let connection = peer.accept();
    peer.link.send(append_entries(1, "é"), None);
    peer.link.enqueue(chunk());
    peer.link.send(vote(2), None);

    let mut connection = peer.answer(connection);

    assert_eq!(peer.receive(&mut connection), vote(2));
    assert!(!take_reports(&peer).iter().any(|report| matches!(report, Incoming::SnapshotUnreadable(_))));
}

#[test]
fn late_news_about_an_earlier_connection_does_not_close_the_current_one() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let connection = peer.answer(peer.accept());
    let earlier = peer.link.outbound().unwrap().stream;
    drop(connection);
    let mut connection = peer.answer(peer.accept());

    peer.link.outbox.force_push(OutboxItem::Closed(earlier));
    peer.link.send(vote(1), None);

    assert_eq!(peer.receive(&mut connection), vote(1));
}

#[test]
fn stalled_write_ends_when_the_peer_connects_again_or_closes() {
    let other_listener = TcpListener::bind("127.0.0.1:0").unwrap();

    for has_restarted in [true, false] {
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        let mut connection = peer.answer(peer.accept());
        // This is more than the socket's buffers hold.
        peer.link.outbox.force_push(OutboxItem::UnwrittenBytes(vec![0; 32 << 20]));
        connection.stream().peek(&mut [0]).unwrap();

        let reason = if has_restarted {
            // The sender looks only for a connection that is newer than the stall, so keep making new ones.
            let inbound = Arc::new(TcpStream::connect(other_listener.local_addr().unwrap()).unwrap());
            wait_for("the end of the write", || {
                peer.link.peer_connected(1, &inbound);
                reason_for_loss(&peer)
            })
        } else {
            drop(connection);
            wait_for("the end of the write", || reason_for_loss(&peer))
        };

        assert_eq!(reason == Reason::ConnectedAgain, has_restarted, "{reason}");
    }
}
