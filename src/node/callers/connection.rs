//! A connection thread: one for each caller, who is a peer if the first line is a `hello`, and a client otherwise.
//!
//! This file reads the messages of peers; `client` serves clients, and `lab_client` those that speak HTTP. A caller
//! that sends nonsense gets one `error` line that says what was expected, and the connection is closed.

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

/// Serves one connection to its end. No `slot`: those for clients are taken, and only a peer is welcome. `present` is
/// dropped when the caller turns out to be a peer, who does not take a client's slot.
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
            // A fault cuts the peer off, so it gets no answer.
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

/// Checks a hello and answers it with this node's own. `None`: a fault cuts the peer off, or it has closed the
/// connection.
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

/// A peer's connection: its messages go to the loop, nothing comes back.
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
        // A long message is arriving over a slow link. The loop must know that its sender is alive.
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
            // A peer that is killed leaves half a message behind. That is no error.
            Ok(Line::End) | Err(LineError::Io(_) | LineError::Cut) => break None,
            Err(error) => break Some(error.to_string()),
        };
        node.gate.pass();
        if link.faults().cut_from {
            continue;
        }
        link.heard();
        let input = if line.starts_with("hello ") {
            // The peer says hello again because it has learned its cluster, or that it was readmitted. This node must
            // know that, and a follower may send it nothing else for long.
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

/// Two processes run as the same node. Which one is wrong only a person knows, so both are named, here and to the one
/// that is turned away now.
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
        // The peer causes this error with each attempt to connect. `about` lets the loop count the repeats.
        ErrorCode::OtherIdentity => {
            caller.node.inbox.push(Incoming::Error { about: caller.about(text), text: shown });
        }
        _ => caller.note(shown),
    }
    caller.write_error(code, text);
    linger(&caller.stream);
}
