//! The thread that serves one inbound connection. A connection that starts with `hello` is from a peer, and any other
//! is from a client.
//!
//! Peers are served here, clients in `client`, and HTTP clients in `lab_client`. On malformed input, the sender gets
//! one `error` line that states what was expected, and the connection is closed.

use std::io::Write;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use super::caller::{Caller, NO_SLOT};
use super::client::Client;
use super::lab_client;
use super::patient::Patient;
use crate::http;
use crate::node::answers::Answers;
use crate::node::inbox::Incoming;
use crate::node::limits::{ARRIVING_EVERY, WRITE_LOOK};
use crate::node::peers::link::{Connected, hello_line};
use crate::raft::ready::Input;
use crate::types::Hello;
use crate::wire::MAX_REQUEST_BYTES;
use crate::wire::client::ErrorCode;
use crate::wire::lines::{Line, LineError, LineReader};
use crate::wire::linger::linger;
use crate::wire::peer::{arriving_term, decode, decode_hello};
use crate::wire::slots::Slot;

/// Serves a connection until it closes. If `slot` is `None`, all client slots are taken and only a peer is accepted.
/// `client_counter` is dropped after a peer's handshake, because peers do not count against the client limit.
pub fn serve(caller: &Caller, slot: Option<Slot>, present: Arc<()>) {
    let (node, stream) = (&caller.node, &caller.stream);
    let kept_for_peers = slot.is_none();
    let prepared = stream.set_nodelay(true).and_then(|()| stream.set_write_timeout(Some(WRITE_LOOK)));
    if prepared.is_err() {
        return;
    }
    let unanswered = slot.as_ref().map(|slot| slot.unanswered.clone()).unwrap_or_default();
    let mut reader = LineReader::within(Patient::new(stream, slot), MAX_REQUEST_BYTES, &caller.crowd.lines);
    while let Ok(false) = reader.advance() {}
    if http::begins(reader.begun())
        && let Some(slot) = reader.stream().give_slot()
    {
        let begun = reader.begun().to_vec();
        drop(reader);
        return lab_client::serve(caller, begun, &slot);
    }
    node.gate.pass();
    if reader.has_line() && reader.begun().split(|byte| b" \r\n".contains(byte)).next() == Some(b"hello") {
        match greet(caller, &mut reader) {
            Ok(Some(hello)) => {
                drop(present);
                reader.stream().becomes_a_peer();
                reader.trust();
                peer(caller, &mut reader, hello);
            }
            // The peer has disconnected, or a fault has cut the link. Send no reply.
            Ok(None) => {}
            Err((code, text)) => turn_away(caller, code, &text),
        }
    } else if kept_for_peers {
        caller.refuse(NO_SLOT);
        linger(stream);
    } else if let Ok(answers) = Answers::new(stream.clone(), node.gate.clone(), unanswered) {
        Client::new(caller, answers).serve(&mut reader);
    }
}

/// Validates the peer's hello and replies with this node's. Returns `None` if the peer has disconnected or a fault has
/// cut the link.
fn greet(caller: &Caller, reader: &mut LineReader<Patient>) -> Result<Option<Hello>, (ErrorCode, String)> {
    let node = &caller.node;
    let hello = match reader.read() {
        Ok(Line::Complete(line)) => decode_hello(line).map_err(|error| error.to_string()),
        Ok(Line::End) => return Ok(None),
        Err(error) => Err(error.to_string()),
    };
    let hello = hello.map_err(|why| (ErrorCode::BadRequest, why))?;
    let (own, size) = (node.id, node.cluster.size());
    let stranger = |why| Err((ErrorCode::NotThisCluster, why));
    if hello.size != size {
        return stranger(format!(
            "this cluster has {size} nodes, not {}; help: use the same settings on all nodes",
            hello.size
        ));
    }
    if hello.node == own {
        return stranger(format!("this is {own} itself; help: give each node its own number and address"));
    }
    let Some(link) = node.links.get(&hello.node) else {
        return stranger(node.cluster.no_member(hello.node));
    };
    if link.faults().is_cut() {
        return Ok(None);
    }
    let mine = link.hello();
    if let Some(text) = hello.other_cluster(&mine) {
        return Err((ErrorCode::OtherIdentity, text));
    }
    if let Some(other) = link.another_process(&hello) {
        let text = format!(
            "two processes claim to be {}: one at {} with disk {}, one at {} with disk {}; help: stop one of them",
            hello.node, other.address, other.hello.disk.id, caller.from, hello.disk.id
        );
        return Err((ErrorCode::OtherIdentity, text));
    }
    let written = (&*caller.stream).write_all(hello_line(&mine).as_bytes());
    written.map_err(|error| (ErrorCode::BadRequest, error.to_string()))?;
    Ok(Some(hello))
}

/// Forwards a peer's messages to the raft loop. Replies are sent on the outbound connection, not on this one.
fn peer(caller: &Caller, reader: &mut LineReader<Patient>, mut hello: Hello) {
    let node = &caller.node;
    let Some(link) = node.links.get(&hello.node) else { return };
    match link.peer_connected(caller.number, &caller.stream) {
        Connected::Last => {}
        Connected::Outdated => return,
        Connected::Rival(stream) => refuse_rival(caller, &hello, stream),
    }
    let mut shown = Instant::now();
    let wrong = loop {
        // While a long message arrives over a slow link, tell the raft loop that the sender is alive.
        while let Ok(false) = reader.advance() {
            node.gate.pass();
            if shown.elapsed() >= ARRIVING_EVERY
                && !link.faults().cut_from
                && let Some(term) = arriving_term(reader.begun())
            {
                link.heard();
                node.inbox.push(Incoming::Input(Input::Arriving { from: hello, term }));
                shown = Instant::now();
            }
        }
        let line = match reader.read() {
            Ok(Line::Complete(line)) => line,
            // A killed peer may leave a partial message, which is not an error.
            Ok(Line::End) | Err(LineError::Io(_) | LineError::Cut) => break None,
            Err(error) => break Some(error.to_string()),
        };
        node.gate.pass();
        if link.faults().cut_from {
            continue;
        }
        link.heard();
        let input = if line.starts_with("hello ") {
            // The peer resends its hello when it learns its cluster ID or is readmitted. Forward it now, because a
            // follower may send nothing else for a long time.
            match decode_hello(line) {
                Ok(again) if (again.node, again.disk.id) == (hello.node, hello.disk.id) => {
                    hello = again;
                    Ok(Input::Hello { hello })
                }
                Ok(_) => break Some("the peer changed its identity on an open connection".to_string()),
                Err(error) => Err(error),
            }
        } else {
            decode(line).map(|message| Input::Message { from: hello, message })
        };
        match input {
            Ok(input) => node.inbox.push(Incoming::Input(input)),
            Err(error) => break Some(error.to_string()),
        }
    };
    if link.peer_gone(caller.number) {
        node.inbox.push(Incoming::Input(Input::HungUp { peer: hello.node }));
    }
    if let Some(wrong) = wrong {
        caller.note(format!("{} sent an invalid message: {wrong}; connection closed", hello.node));
        caller.write_error(ErrorCode::BadRequest, &wrong);
        linger(&caller.stream);
    }
}

/// Rejects one of two processes that run as the same node. Only the operator knows which one is legitimate, so the
/// error names both. It is logged and sent on `stream`.
fn refuse_rival(caller: &Caller, hello: &Hello, stream: Arc<TcpStream>) {
    let (node, disk) = (hello.node, hello.disk.id);
    let other = stream.peer_addr().map_or("an unknown address".to_owned(), |address| address.to_string());
    let text = format!(
        "two processes run as {node} with copies of one data directory (disk {disk}): one at {}, one at {other}; \
         help: stop one of them",
        caller.from
    );
    caller.node.inbox.push(Incoming::Error { about: format!("two processes run as {node}"), text: text.clone() });
    let rival = Caller { stream, ..caller.clone() };
    rival.write_error(ErrorCode::OtherIdentity, &text);
    let _ = rival.stream.shutdown(Shutdown::Both);
}

fn turn_away(caller: &Caller, code: ErrorCode, text: &str) {
    let shown = format!("hello from {} refused: {text}", caller.from);
    match code {
        // This error recurs on every connection attempt. The key lets the raft loop count the repeats.
        ErrorCode::OtherIdentity => {
            caller.node.inbox.push(Incoming::Error { about: caller.about(text), text: shown });
        }
        _ => caller.note(shown),
    }
    caller.write_error(code, text);
    linger(&caller.stream);
}
