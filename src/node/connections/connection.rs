//! The thread that serves one inbound connection. A peer starts with a *hello*, the handshake line with its node ID and
//! the ID of its disk (its data directory). Any other connection is from a client.
//!
//! Peers are served here, once `handshake` has accepted their hello. Clients are served in `client`, and HTTP clients
//! in `lab_client`.
//!
//! On malformed input, the remote end gets one `error` line that states what was expected. Then the remaining input is
//! drained (`linger`), so that the line is not lost in a TCP reset, and the connection is closed.

use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use super::client::Client;
use super::deadline_reader::DeadlineReader;
use super::handshake;
use super::inbound::{Connection, NO_SLOT_MESSAGE};
use super::lab_client;
use crate::http;
use crate::node::inbox::Incoming;
use crate::node::limits::{PROGRESS_NOTICE_INTERVAL, WRITE_POLL_INTERVAL};
use crate::node::peers::link::{ConnectOutcome, Link};
use crate::node::replies::ReplyWriter;
use crate::node::shared::Shared;
use crate::node::sockets::is_transient;
use crate::raft::ready::Input;
use crate::text::TextError;
use crate::types::Hello;
use crate::wire::MAX_REQUEST_BYTES;
use crate::wire::client::{ErrorCode, UNFINISHED_LINE};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::linger::linger;
use crate::wire::peer::{arriving_term, decode, decode_hello};
use crate::wire::slots::Slot;
use crate::wire::socket;

/// Serves a connection until it closes.
///
/// `slot` is `None` if all client slots are taken. Only a peer is then accepted.
///
/// The listener also limits the number of connection threads, by counting the clones of `client_counter`. Peers are
/// exempt, so this clone is dropped after a peer's handshake.
pub fn serve(conn: &Connection, slot: Option<Slot>, client_counter: Arc<()>) {
    let (node, stream) = (&conn.node, &conn.stream);
    let peers_only = slot.is_none();
    socket::set_nodelay(stream);
    socket::set_write_timeout(stream, WRITE_POLL_INTERVAL);
    let unanswered = slot.as_ref().map(|slot| slot.unanswered.clone()).unwrap_or_default();
    let mut reader =
        LineReader::within(DeadlineReader::new(stream, slot), MAX_REQUEST_BYTES, &conn.budgets.line_memory);
    // Buffer the first line, which identifies the protocol.
    while let Ok(false) = reader.advance() {}
    if http::begins(reader.buffered())
        && let Some(slot) = reader.stream().take_slot()
    {
        let prefix = reader.buffered().to_vec();
        drop(reader);
        // The first line is an HTTP request line. On this port, that means XML-RPC from the assignment's Python client.
        return lab_client::serve(conn, prefix, &slot);
    }
    node.pause_gate.wait_if_paused();
    if reader.has_line() && reader.buffered().split(|byte| b" \r\n".contains(byte)).next() == Some(b"hello") {
        match handshake::accept(conn, &mut reader) {
            Ok(Some(hello)) => {
                drop(client_counter);
                reader.stream().switch_to_peer();
                // Peers may send longer lines than clients.
                reader.use_peer_limits();
                serve_peer(conn, &mut reader, hello);
            }
            // The peer has disconnected, or a fault has cut the link. Send no reply.
            Ok(None) => {}
            Err(refusal) => handshake::reject(conn, refusal),
        }
    } else if peers_only {
        conn.refuse(NO_SLOT_MESSAGE);
        linger(stream);
    } else {
        let writer = ReplyWriter::new(stream.clone(), node.pause_gate.clone(), unanswered);
        Client::new(conn, writer).serve(&mut reader);
    }
}

/// Forwards a peer's messages to the raft loop. Replies are sent on the outbound connection, not on this one.
fn serve_peer(conn: &Connection, reader: &mut LineReader<DeadlineReader>, hello: Hello) {
    let node = &conn.node;
    let Some(link) = node.links.get(&hello.node) else { return };
    match link.peer_connected(conn.id, &conn.stream) {
        ConnectOutcome::Current => {}
        ConnectOutcome::Outdated => return,
        ConnectOutcome::Duplicate(stream) => reject_duplicate(conn, &hello, stream),
    }

    let result = forward_messages(node, link, reader, hello);
    let was_current = link.peer_disconnected(conn.id);
    if was_current {
        node.inbox.push(Incoming::Input(Input::HungUp { peer: hello.node }));
    }

    match result {
        Ok(()) => return,
        Err(PeerError::Invalid(error)) => {
            let text = format!("{} sent an invalid message: {error}; connection closed", hello.node);
            node.inbox.push(Incoming::ClientError { dedup_key: text.clone(), text });
            conn.write_error(ErrorCode::BadRequest, &error);
        }
        // The peer has abandoned this connection for a newer one, so the rest of the line was not to be expected.
        Err(PeerError::TimedOut) if !was_current => return,
        Err(PeerError::TimedOut) => {
            let error = format!("{UNFINISHED_LINE_CAUSES}: timed out {UNFINISHED_LINE}");
            let text = format!("{} sent an incomplete message: {error}; connection closed", hello.node);
            node.inbox.push(Incoming::ClientError { dedup_key: text.clone(), text });
            // On a stalled link, `BadRequest` would make a correct peer conclude that this node runs an older version.
            conn.write_error(ErrorCode::Other, &format!("incomplete-message {error}"));
        }
    }
    linger(&conn.stream);
}

/// The reason why this node closes a peer's connection.
enum PeerError {
    /// A line is not a valid message. Holds the rule that it breaks.
    Invalid(String),
    /// A line was not completed in time.
    TimedOut,
}

/// Puts the peer's messages into the inbox. Returns `Ok` when the connection has been closed.
fn forward_messages(
    node: &Shared,
    link: &Link,
    reader: &mut LineReader<DeadlineReader>,
    mut hello: Hello,
) -> Result<(), PeerError> {
    let mut last_reported = Instant::now();
    loop {
        // A long message may arrive slowly. Meanwhile, `Input::Arriving` tells the raft loop that the peer is alive.
        while let Ok(false) = reader.advance() {
            node.pause_gate.wait_if_paused();
            if last_reported.elapsed() >= PROGRESS_NOTICE_INTERVAL
                && !link.faults().inbound_cut
                && let Some(term) = arriving_term(reader.buffered())
            {
                link.record_received();
                node.inbox.push(Incoming::Input(Input::Arriving { from: hello, term }));
                last_reported = Instant::now();
            }
        }

        let is_within_line = !reader.buffered().is_empty();
        let line = match reader.read() {
            Ok(Line::Complete(line)) => line,
            Err(LineError::Io(error)) if is_within_line && is_transient(&error) => return Err(PeerError::TimedOut),
            // A killed peer may leave a partial line (`Cut`), which is not an error.
            Ok(Line::End) | Err(LineError::Io(_) | LineError::Cut) => return Ok(()),
            Err(error) => return Err(PeerError::Invalid(error.to_string())),
        };
        node.pause_gate.wait_if_paused();
        if link.faults().inbound_cut {
            continue;
        }
        link.record_received();

        let invalid = |error: TextError| PeerError::Invalid(error.to_string());
        let input = if line.starts_with("hello ") {
            // The peer resends its hello when it learns its cluster ID, or is readmitted after losing its disk. Forward
            // the new hello at once, because a follower may send nothing else for a long time.
            let new_hello = decode_hello(line).map_err(invalid)?;
            if new_hello.node != hello.node || new_hello.disk.id != hello.disk.id {
                return Err(PeerError::Invalid("the peer changed its identity on an open connection".to_string()));
            }
            hello = new_hello;
            Input::Hello { hello }
        } else {
            Input::Message { from: hello, message: decode(line).map_err(invalid)? }
        };
        node.inbox.push(Incoming::Input(input));
    }
}

/// Rejects one of two processes that run as the same node, by sending an error on `stream` and closing it. The error is
/// also logged. It gives the addresses of both processes, because only the operator knows which one is legitimate.
fn reject_duplicate(conn: &Connection, hello: &Hello, stream: Arc<TcpStream>) {
    let (node, disk) = (hello.node, hello.disk.id);
    let other = stream.peer_addr().map_or("an unknown address".to_owned(), |address| address.to_string());
    let text = format!(
        "two processes run as {node} with copies of one data directory (disk {disk}): one at {}, one at {other}; \
         help: stop one of them",
        conn.address
    );
    conn.node.inbox.push(Incoming::Error { dedup_key: format!("two processes run as {node}"), text: text.clone() });
    let duplicate = Connection { stream, ..conn.clone() };
    duplicate.write_error(ErrorCode::OtherIdentity, &text);
    let _ = duplicate.stream.shutdown(Shutdown::Both);
}
