//! The thread that serves one inbound connection. A peer starts with a hello. Any other connection is from a client.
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
use crate::node::limits::{PROGRESS_NOTICE_INTERVAL, SINGLE_WRITE_TIMEOUT};
use crate::node::peers::link::{ConnectOutcome, Link};
use crate::node::sockets::is_transient;
use crate::raft::ready::Input;
use crate::text::TextError;
use crate::types::Hello;
use crate::wire::MAX_REQUEST_BYTES;
use crate::wire::client::{ErrorCode, UNFINISHED_LINE};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::linger::linger;
use crate::wire::peer::{decode, decode_hello, partial_message_term};
use crate::wire::slots::Slot;
use crate::wire::socket;

/// Serves a connection until it closes.
///
/// A `slot` is one of a limited number of places for clients. It is `None` if all are taken, and only a peer is then
/// accepted.
///
/// `client_counter` holds no data. The listener counts its clones to limit the number of connection threads. Peers are
/// exempt, so this clone is dropped after a peer's handshake.
pub fn serve(conn: &Connection, slot: Option<Slot>, client_counter: Arc<()>) {
    socket::set_nodelay(&conn.stream);
    socket::set_write_timeout(&conn.stream, SINGLE_WRITE_TIMEOUT);

    let deadline_reader = DeadlineReader::new(&conn.stream, slot);
    let mut reader = LineReader::with_budget(deadline_reader, MAX_REQUEST_BYTES, &conn.budgets.line_memory);

    // The first line identifies the protocol.
    buffer_first_line(&mut reader);

    // On this port, HTTP means XML-RPC from the assignment's Python client. Without a slot, it is refused below.
    if http::starts_with_request_line(reader.buffered()) {
        let slot = reader.stream().take_slot();
        if let Some(slot) = slot {
            let prefix = reader.buffered().to_vec();
            drop(reader);
            lab_client::serve(conn, prefix, &slot);
            return;
        }
    }

    conn.node.pause_gate.wait_if_paused();
    let is_peer = reader.has_line() && first_word(reader.buffered()) == b"hello";
    if is_peer {
        match handshake::accept(conn, &mut reader) {
            Ok(Some(hello)) => {
                drop(client_counter);
                serve_peer(conn, &mut reader, hello);
            }
            // The peer has disconnected, or a fault has cut the link. Send no reply.
            Ok(None) => {}
            Err(refusal) => handshake::reject(conn, refusal),
        }
    } else if let Some(slot) = reader.stream().slot() {
        Client::new(conn, slot).serve(&mut reader);
    } else {
        conn.refuse(NO_SLOT_MESSAGE);
        linger(&conn.stream);
    }
}

/// Reads until the first line is complete, or cannot be completed. The line stays in the reader's buffer.
///
/// An error only ends the wait. Whoever reads the line tries again, and handles the error if it persists.
fn buffer_first_line(reader: &mut LineReader<DeadlineReader>) {
    while let Ok(is_done) = reader.advance() {
        if is_done {
            break;
        }
    }
}

fn first_word(input: &[u8]) -> &[u8] {
    let mut words = input.split(|byte| matches!(byte, b' ' | b'\r' | b'\n'));
    words.next().unwrap_or_default()
}

/// The reason why this node closes a peer's connection.
enum PeerError {
    /// A line is not a valid message. Holds the rule that it breaks.
    Invalid(String),
    /// A line was not completed in time.
    TimedOut,
}

impl From<TextError> for PeerError {
    fn from(error: TextError) -> PeerError {
        PeerError::Invalid(error.to_string())
    }
}

/// Forwards a peer's messages to the raft loop. Replies go out on the connection that this node opened, not here.
fn serve_peer(conn: &Connection, reader: &mut LineReader<DeadlineReader>, mut hello: Hello) {
    // A peer needs no slot. It may send longer lines than a client, and take more time for them.
    reader.stream().switch_to_peer();
    reader.use_peer_limits();

    let node = &conn.node;
    // The link holds the state for this peer, including its injected faults and its current connection.
    let Some(link) = node.links.get(&hello.node) else { return };
    match link.peer_connected(conn.id, &conn.stream) {
        ConnectOutcome::Current => {}
        // The peer already has a newer connection.
        ConnectOutcome::Outdated => return,
        // This connection has replaced that of a second process with the same ID. Reject that one, and serve this one.
        ConnectOutcome::Duplicate(replaced) => reject_duplicate(conn, &hello, replaced),
    }

    link.forwarder.on_connected(&node.inbox, conn.id, hello);
    let result = forward_messages(conn, link, reader, &mut hello);

    let was_current = link.peer_disconnected(conn.id);
    if was_current {
        link.forwarder.forward(&node.inbox, conn.id, hello, Input::InboundClosed { peer: hello.node });
    }

    match result {
        Ok(()) => {}
        Err(PeerError::Invalid(error)) => {
            let text = format!("{} sent an invalid message: {error}; connection closed", hello.node);
            node.inbox.push(Incoming::ClientError { dedup_key: text.clone(), text });

            conn.write_error(ErrorCode::BadRequest, &error);
            linger(&conn.stream);
        }
        // The peer has abandoned this connection for a newer one, so the rest of the line was not to be expected.
        Err(PeerError::TimedOut) if !was_current => {}
        Err(PeerError::TimedOut) => {
            let error = format!("{UNFINISHED_LINE_CAUSES}: timed out {UNFINISHED_LINE}");
            let text = format!("{} sent an incomplete message: {error}; connection closed", hello.node);
            node.inbox.push(Incoming::ClientError { dedup_key: text.clone(), text });

            // The cause may be the network, so do not send `BadRequest`, which makes the peer back off for long.
            conn.write_error(ErrorCode::IncompleteMessage, &error);
            linger(&conn.stream);
        }
    }
}

/// Puts the peer's messages into the raft loop's inbox. Keeps `hello` up to date. Returns `Ok` when the connection has
/// been closed, or is outdated.
fn forward_messages(
    conn: &Connection,
    link: &Link,
    reader: &mut LineReader<DeadlineReader>,
    hello: &mut Hello,
) -> Result<(), PeerError> {
    let node = &conn.node;
    let mut last_notice_at = Instant::now();
    loop {
        // Read until the line is complete. A leader's long message may arrive slowly. Meanwhile,
        // `Input::PartialMessage` tells the raft loop that the leader is alive, so that it starts no election.
        //
        // An error only ends this loop. `reader.read()` below tries again, and its result decides what happens.
        while let Ok(is_done) = reader.advance() {
            if is_done {
                break;
            }
            node.pause_gate.wait_if_paused();

            let is_notice_due = last_notice_at.elapsed() >= PROGRESS_NOTICE_INTERVAL;
            if !is_notice_due || link.faults().inbound_cut {
                continue;
            }
            // This finds a term only if the line so far is the start of an AppendEntries or InstallSnapshot.
            if let Some(term) = partial_message_term(reader.buffered()) {
                link.record_received();
                link.forwarder.forward(&node.inbox, conn.id, *hello, Input::PartialMessage { from: *hello, term });
                last_notice_at = Instant::now();
            }
        }

        let is_within_line = !reader.buffered().is_empty();
        let line = match reader.read() {
            Ok(Line::Complete(line)) => line,
            Err(LineError::Io(error)) if is_within_line && is_transient(&error) => return Err(PeerError::TimedOut),
            // A killed peer may leave a partial line (`Truncated`), which is not an error.
            Ok(Line::Eof) | Err(LineError::Io(_) | LineError::Truncated) => return Ok(()),
            Err(error) => return Err(PeerError::Invalid(error.to_string())),
        };

        node.pause_gate.wait_if_paused();
        let is_hello = line.starts_with("hello ");
        if link.faults().inbound_cut && !is_hello {
            // An injected fault drops the message. A hello passes, because nothing would repeat it.
            continue;
        }
        link.record_received();

        let input = if is_hello {
            // The peer resends its hello when it learns its cluster ID, or may rejoin after losing its data. Forward
            // the new hello at once, because a follower may send nothing else for a long time.
            *hello = decode_resent_hello(line, hello)?;
            Input::Hello { hello: *hello }
        } else {
            let message = decode(line)?;
            Input::Message { from: *hello, message }
        };

        let is_forwarded = link.forwarder.forward(&node.inbox, conn.id, *hello, input);
        if !is_forwarded {
            return Ok(());
        }
    }
}

/// Decodes a further hello on an open connection. It must come from the same node and disk as the `previous` one.
fn decode_resent_hello(line: &str, previous: &Hello) -> Result<Hello, PeerError> {
    let hello = decode_hello(line)?;
    if hello.node != previous.node || hello.disk.id != previous.disk.id {
        return Err(PeerError::Invalid("the peer changed its identity on an open connection".to_string()));
    }
    Ok(hello)
}

/// Rejects one of two processes that run as the same node, by sending an error on the `replaced` connection and
/// closing it. The error is also logged. It gives both addresses, because only the operator knows which is legitimate.
fn reject_duplicate(conn: &Connection, hello: &Hello, replaced: Arc<TcpStream>) {
    let peer = hello.node;
    let disk = hello.disk.id;
    let other_address = match replaced.peer_addr() {
        Ok(address) => address.to_string(),
        Err(_) => "an unknown address".to_owned(),
    };
    let text = format!(
        "two processes run as {peer} with copies of one data directory (disk {disk}): one at {}, one at \
         {other_address}; help: stop the one with the older data, which lacks votes and entries",
        conn.address
    );

    let dedup_key = format!("two processes run as {peer}");
    conn.node.inbox.push(Incoming::Error { dedup_key, text: text.clone() });

    // `write_error` needs a `Connection`, but uses only its stream.
    let duplicate = Connection { stream: replaced, ..conn.clone() };
    duplicate.write_error(ErrorCode::OtherIdentity, &text);
    let _ = duplicate.stream.shutdown(Shutdown::Both);
}
