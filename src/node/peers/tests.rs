//! Runs a sender thread against a mock peer on a real socket.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::faults::LinkFaults;
use super::link::{Link, MIN_CONNECTION_AGE, hello_line};
use super::outbox::{OutboxItem, Outgoing, Payload};
use super::sender::Sender;
use crate::disk::tests::dummy_snapshot_file;
use crate::node::gate::PauseGate;
use crate::node::inbox::{Inbox, Incoming};
use crate::node::limits::{BACK_OFF_RANGE, OUTBOX_MESSAGES};
use crate::node::queue::Queue;
use crate::types::message::{Body, Message, SendChunk};
use crate::types::{ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, NodeId, SnapshotMeta};
use crate::wire::lines::{Line, LineReader};
use crate::wire::peer::decode;
use crate::wire::socket;

/// The time limit for any wait.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A reply timeout that never expires during a test.
pub const NO_REPLY_TIMEOUT: Duration = Duration::from_hours(1);

pub type Connection = LineReader<TcpStream>;

/// Returns the hello of `node`, whose disk ID is the same number.
pub fn hello(node: u64) -> Hello {
    Hello { node: NodeId(node), size: 3, disk: Disk { id: DiskId(node), readmitted_by: EntryId::ZERO }, cluster: None }
}

#[track_caller]
pub fn wait_for<T>(description: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Some(result) => return result,
            None => assert!(Instant::now() < deadline, "timed out waiting for {description}"),
        }
        thread::sleep(Duration::from_millis(2));
    }
}

/// Imitates node_2. `link` is node_1's link to it.
pub struct MockPeer {
    pub listener: TcpListener,
    pub link: Arc<Link>,
    pub inbox: Inbox,
}

impl MockPeer {
    /// Listens, and starts node_1's sender thread.
    pub fn start(reply_timeout: Duration) -> MockPeer {
        let peer = MockPeer::listen();
        peer.start_sender(reply_timeout);
        peer
    }

    fn listen() -> MockPeer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let link = Arc::new(Link::new(NodeId(2), &listener.local_addr().unwrap().to_string(), hello(1)));
        let inbox = Arc::new(Queue::new(usize::MAX, usize::MAX, Incoming::memory_size));
        MockPeer { listener, link, inbox }
    }

    fn start_sender(&self, reply_timeout: Duration) {
        Sender::new(self.link.clone(), reply_timeout, Duration::ZERO, self.inbox.clone(), PauseGate::default())
            .start()
            .unwrap();
    }

    /// Accepts the next connection, and reads its hello.
    #[track_caller]
    pub fn accept(&self) -> Connection {
        self.accept_with(|| {})
    }

    /// Like `accept`, and calls `hurry` while it waits.
    #[track_caller]
    pub fn accept_with(&self, hurry: impl Fn()) -> Connection {
        let (stream, _) = wait_for("a connection", || self.listener.accept().inspect_err(|_| hurry()).ok());
        stream.set_nonblocking(false).unwrap();
        socket::set_read_timeout(&stream, Some(TIMEOUT));
        let mut connection = LineReader::new(stream);
        connection.read().unwrap();
        connection
    }

    /// Completes the handshake. Then waits until the sender is idle, so that `Link::send` writes directly.
    pub fn answer(&self, mut connection: Connection) -> Connection {
        connection.stream().write_all(hello_line(&hello(2)).as_bytes()).unwrap();
        self.wait_until_idle();
        connection
    }

    /// Tells the sender that the peer has opened a connection to node_1.
    pub fn connect_back(&self) {
        self.link.outbox.force_push(OutboxItem::HelloReceived);
    }

    pub fn wait_until_idle(&self) {
        wait_for("an idle sender", || self.link.outbox.is_idle().then_some(()));
    }

    pub fn receive(&self, connection: &mut Connection) -> Message {
        // The sender disconnects a peer that is both slow and silent.
        self.link.record_received();
        let Ok(Line::Complete(line)) = connection.read() else { panic!("a message is missing, or is not UTF-8") };
        decode(line).unwrap()
    }
}

impl Drop for MockPeer {
    /// A sender thread never ends. Cuts its link, so that it does not connect to a later test on the same port.
    fn drop(&mut self) {
        self.link.set_faults(LinkFaults { outbound_cut: true, inbound_cut: true, ..LinkFaults::default() });
    }
}

pub fn append_entries(term: u64, text: &str) -> Message {
    let entries = vec![Entry { id: EntryId::new(1, 1), command: Command::Append { session: None, text: text.into() } }];
    let body =
        Body::AppendEntries { prev: EntryId::ZERO, commit: 0, heartbeat: false, round: 0, entries, checksum: None };
    Message { term, body }
}

pub fn outgoing_text(length: usize) -> Outgoing {
    let payload = Payload::Message { message: append_entries(1, &"x".repeat(length)), request_disk: None };
    Outgoing { payload, readmission: EntryId::ZERO }
}

pub fn chunk() -> Payload {
    let meta = SnapshotMeta { last: EntryId::new(1, 1), checksum: 0, bytes: 0, crc: 0 };
    let chunk = SendChunk { to: NodeId(2), term: 1, meta, offset: 0, bytes: 0 };
    Payload::Chunk { file: Arc::new(dummy_snapshot_file(meta)), chunk }
}

pub fn vote(term: u64) -> Message {
    Message { term, body: Body::RequestVoteReply { granted: true } }
}

/// The socket fills up during a direct write, usually in the middle of a character.
#[test]
fn stalled_peer_blocks_no_send_and_receives_whole_messages() {
    for text in ["語".repeat(5000), "🙂".repeat(3000), "я語🙂".repeat(1500)] {
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        let mut connection = peer.answer(peer.accept());
        let (link, sent_text, (count_tx, count_rx)) = (peer.link.clone(), text.clone(), mpsc::channel());
        // This thread stands in for the raft loop. The terms number the messages.
        thread::spawn(move || {
            let mut count = 0;
            while link.outbox.is_idle() {
                count += 1;
                link.record_received();
                link.send(append_entries(count, &sent_text), None);
            }
            link.send(append_entries(count + 1, &sent_text), None);
            count_tx.send(count + 1)
        });
        for term in 1..=count_rx.recv_timeout(TIMEOUT).expect("`send` neither blocks nor panics") {
            assert!(peer.receive(&mut connection) == append_entries(term, &text), "message {term} is wrong");
        }
    }
}

/// The process with disk 9 has requested a vote, but node_2 now has disk 2.
#[test]
fn vote_is_not_sent_to_a_process_with_a_new_disk() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    // Votes are queued during the handshake, and written directly after it.
    let connection = peer.accept();
    peer.link.send(vote(1), Some(DiskId(9)));
    peer.link.send(vote(2), Some(DiskId(2)));
    let mut connection = peer.answer(connection);
    peer.link.send(vote(3), Some(DiskId(9)));
    peer.link.send(vote(4), Some(DiskId(2)));
    assert_eq!([peer.receive(&mut connection), peer.receive(&mut connection)], [vote(2), vote(4)]);
}

/// Returns node_1's hello after it has learned the cluster's ID, and that the entry `readmitted_by` has readmitted it.
fn changed_hello(readmitted_by: EntryId) -> Hello {
    Hello { cluster: Some(ClusterId(7)), disk: Disk { id: DiskId(1), readmitted_by }, ..hello(1) }
}

/// Sends a vote of term 1, then `new_hello`, and then a vote of term 2.
fn change_hello_between_votes(link: &Link, new_hello: Hello) {
    link.send(vote(1), None);
    link.resend_hello(new_hello);
    link.send(vote(2), None);
}

/// Reads what `change_hello_between_votes` has sent, and returns a short name for each line.
fn read_through_second_vote(connection: &mut Connection, new_hello: Hello) -> Vec<String> {
    let mut names = Vec::new();
    while names.last().is_none_or(|name| name != "vote 2") {
        let Ok(Line::Complete(line)) = connection.read() else { panic!("a line is missing after {names:?}") };
        if line == hello_line(&new_hello).trim_end() {
            names.push("hello".to_owned());
        } else {
            names.push(format!("vote {}", decode(line).unwrap().term));
        }
    }
    names
}

/// The votes wait for a connection, whose handshake already has the new hello.
#[test]
fn vote_does_not_follow_a_handshake_with_a_newer_readmission() {
    for (new_hello, expected) in [
        (changed_hello(EntryId::new(5, 1)), &["hello", "vote 2"][..]),
        (changed_hello(EntryId::ZERO), &["vote 1", "hello", "vote 2"]),
    ] {
        let peer = MockPeer::listen();
        change_hello_between_votes(&peer.link, new_hello);

        peer.start_sender(NO_REPLY_TIMEOUT);
        let mut connection = peer.answer(peer.accept());

        assert_eq!(read_through_second_vote(&mut connection, new_hello), expected);
    }
}

#[test]
fn vote_is_dropped_only_if_a_newer_readmission_overtakes_it() {
    let hold = LinkFaults { on_hold: true, ..LinkFaults::default() };
    let delay = LinkFaults { delay: NO_REPLY_TIMEOUT, ..LinkFaults::default() };
    // With any fault, the messages go through the outbox. This one does not delay them.
    let no_delay = LinkFaults { inbound_cut: true, ..LinkFaults::default() };
    let readmitted = changed_hello(EntryId::new(5, 1));

    for (faults, new_hello, expected) in [
        (hold, readmitted, &["hello", "vote 2"][..]),
        (delay, readmitted, &["hello", "vote 2"]),
        (no_delay, readmitted, &["vote 1", "hello", "vote 2"]),
        (hold, changed_hello(EntryId::ZERO), &["hello", "vote 1", "vote 2"]),
    ] {
        let peer = MockPeer::start(NO_REPLY_TIMEOUT);
        let mut connection = peer.answer(peer.accept());

        peer.link.set_faults(faults);
        change_hello_between_votes(&peer.link, new_hello);
        peer.wait_until_idle();
        peer.link.set_faults(LinkFaults::default());

        assert_eq!(read_through_second_vote(&mut connection, new_hello), expected);
    }
}

#[test]
fn reconnects_if_a_request_gets_no_reply() {
    let peer = MockPeer::start(Duration::from_millis(100));
    let _silent_connection = peer.answer(peer.accept());
    peer.link.send(append_entries(1, "é"), None);
    peer.accept();
}

/// A follower sends only replies, so no reply timeout tells it that its connection is dead.
#[test]
fn reconnects_if_the_peer_has_reconnected() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let _dead_connection = peer.answer(peer.accept());
    // The connection must be older than the limit, also according to a coarse clock.
    thread::sleep(MIN_CONNECTION_AGE + Duration::from_millis(100));
    peer.connect_back();
    peer.accept();
}

#[test]
fn reconnect_delay_grows_to_its_maximum_and_no_further() {
    let (peer, (_, max_delay)) = (MockPeer::start(NO_REPLY_TIMEOUT), BACK_OFF_RANGE);
    // Fail many handshakes. Each `HelloReceived` skips the delay that follows.
    for _ in 0..20 {
        let _closed_on_drop = peer.accept();
        peer.connect_back();
    }
    // A busy machine makes single delays longer, so one within the range is enough.
    let (mut connection, mut delays) = (peer.accept(), Vec::new());
    while delays.iter().all(|delay| *delay > max_delay) {
        assert!(delays.len() < 15, "all delays are too long: {delays:?}");
        let failed_at = Instant::now();
        drop(connection);
        connection = peer.accept();
        delays.push(failed_at.elapsed());
    }
    assert!(delays.iter().all(|delay| *delay >= max_delay / 2), "a delay is too short: {delays:?}");
}

#[test]
fn message_that_a_full_outbox_drops_is_not_counted() {
    let link = Link::new(NodeId(2), "", hello(1));
    for _ in 0..=OUTBOX_MESSAGES {
        link.send(vote(1), None);
    }
    assert_eq!(link.sent().messages, OUTBOX_MESSAGES as u64);
}
