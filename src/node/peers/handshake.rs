//! Opens a connection to a peer and performs the handshake, or describes why a connection failed.
//!
//! In the handshake, both nodes send a *hello*: a line with their node ID, cluster ID and disk ID. The disk ID
//! identifies a node's data directory.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use super::link::{Outbound, hello_line};
use crate::event::{Address, Reason};
use crate::node::limits::{CONNECT_TIMEOUT, HELLO_TIMEOUT, LOOP_WRITE_TIMEOUT, LOOPBACK_CONNECT_TIMEOUT};
use crate::node::sockets::{is_transient, write_with_retry};
use crate::text::{cut, quote, shorten};
use crate::types::{Hello, NodeId};
use crate::wire::client::{Answer, ErrorCode};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::peer::decode_hello;
use crate::wire::socket;

/// A failed attempt to connect to a peer.
#[derive(Debug)]
pub struct ConnectError {
    /// The reason for the PEER line that reports the peer as offline.
    pub reason: Reason,
    /// `None` if nothing has answered, as when the peer is stopped or paused.
    pub answer: Option<WrongAnswer>,
}

/// An answer to this node's hello that is not the hello of the expected peer.
#[derive(Debug)]
pub struct WrongAnswer {
    pub kind: AnswerKind,
    /// The description for an ERROR line, with advice.
    pub text: String,
}

/// Identifies the repeats of an answer. Their texts can differ, for example in the port of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerKind {
    Rejection(ErrorCode),
    InvalidHello,
    UnfinishedLine,
    OtherNode { node: NodeId, size: u64 },
    OtherCluster,
}

impl ConnectError {
    pub fn unanswered(reason: impl Into<Reason>) -> ConnectError {
        ConnectError { reason: reason.into(), answer: None }
    }

    /// Creates the error for a wrong answer. The ERROR line has `reason`, followed by `advice`.
    fn answered(kind: AnswerKind, reason: String, advice: &str) -> ConnectError {
        let text = format!("{reason}{advice}");
        ConnectError { reason: reason.into(), answer: Some(WrongAnswer { kind, text }) }
    }
}

/// Connects to `address`, and checks that `peer` answers there.
pub fn connect(address: SocketAddr, peer: NodeId, own_hello: &Hello) -> Result<Outbound, ConnectError> {
    let timeout = if address.ip().is_loopback() { LOOPBACK_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
    let io_error = |error: io::Error| match error.kind() {
        ErrorKind::ConnectionRefused => ConnectError::unanswered(Reason::Refused { at: Address(address.to_string()) }),
        _ => ConnectError::unanswered(format!("{address}: {}", describe_error(&error))),
    };

    let stream = TcpStream::connect_timeout(&address, timeout).map_err(io_error)?;
    socket::set_nodelay(&stream);
    socket::set_write_timeout(&stream, LOOP_WRITE_TIMEOUT);
    socket::set_read_timeout(&stream, Some(HELLO_TIMEOUT));

    let line = hello_line(own_hello);
    write_with_retry(&stream, line.as_bytes(), |stalled_for| stalled_for < HELLO_TIMEOUT).map_err(io_error)?;
    let answer = read_answer(&stream, address)?;
    let hello = parse_answer(&answer, address)?;

    if hello.node != peer || hello.size != own_hello.size {
        let kind = AnswerKind::OtherNode { node: hello.node, size: hello.size };
        let reason = format!("{address}: answered as {} of {}", hello.node, hello.size);
        let advice = "; help: start all nodes with the same --peers, and each with the --id of its address";
        return Err(ConnectError::answered(kind, reason, advice));
    }
    if let Some(error) = hello.cluster_mismatch(own_hello) {
        return Err(ConnectError::answered(AnswerKind::OtherCluster, format!("{address}: {error}"), ""));
    }

    socket::set_read_timeout(&stream, None);
    Ok(Outbound { stream: Arc::new(stream), hello, address, since: Instant::now() })
}

/// Reads the line that answers this node's hello.
fn read_answer(stream: &TcpStream, address: SocketAddr) -> Result<String, ConnectError> {
    let closed = || ConnectError::unanswered(format!("{address}: closed before its hello"));

    let mut reader = LineReader::new(stream);
    match reader.read() {
        Ok(Line::Complete(line)) => Ok(line.to_owned()),
        Err(LineError::Io(error)) if is_transient(&error) => {
            let reason = format!("{address}: no hello within {} s", HELLO_TIMEOUT.as_secs());
            if reader.buffered().is_empty() {
                return Err(ConnectError::unanswered(reason));
            }
            let advice = format!(", only the start of a line: {UNFINISHED_LINE_CAUSES}");
            Err(ConnectError::answered(AnswerKind::UnfinishedLine, reason, &advice))
        }
        // A killed peer may leave a partial line (`Cut`), which is no answer.
        Ok(Line::End) | Err(LineError::Io(_) | LineError::Cut) => Err(closed()),
        Err(error) => {
            let reason = format!("{address}: answered with an invalid line");
            Err(ConnectError::answered(AnswerKind::InvalidHello, reason, &invalid_hello_advice(&error)))
        }
    }
}

fn parse_answer(line: &str, address: SocketAddr) -> Result<Hello, ConnectError> {
    decode_hello(line).map_err(|error| {
        let reason = format!("{address}: answered {}", describe_answer(line));
        match error_code(line) {
            // The peer's own text has the advice.
            Some(code) => ConnectError::answered(AnswerKind::Rejection(code), reason, ""),
            None => ConnectError::answered(AnswerKind::InvalidHello, reason, &invalid_hello_advice(&error)),
        }
    })
}

fn invalid_hello_advice(error: &dyn std::error::Error) -> String {
    format!(
        " ({error}); help: check the address in --peers. If you wrote this peer, see \"Connections between nodes\" in \
         client/docs/protocol.md"
    )
}

/// Returns the code of an `error` line, or `None` for any other line.
pub fn error_code(line: &str) -> Option<ErrorCode> {
    match Answer::decode(line) {
        Ok(Answer::Error { code, .. }) => Some(code),
        _ => None,
    }
}

/// Quotes an unexpected line from a peer. For an error, quotes its message instead, including the advice at its end.
pub fn describe_answer(line: &str) -> String {
    const MAX_MESSAGE_CHARS: usize = 300;
    match Answer::decode(line) {
        Ok(Answer::Error { text, .. }) => quote(&cut(&text, MAX_MESSAGE_CHARS)),
        _ => shorten(line),
    }
}

/// Maps an I/O error to the reason for a lost connection.
pub fn disconnect_reason(error: &io::Error) -> Reason {
    match error.kind() {
        ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted => Reason::Reset,
        ErrorKind::BrokenPipe => Reason::Closed,
        _ => describe_error(error).into(),
    }
}

/// Formats an error for the log output, without the OS error number.
fn describe_error(error: &io::Error) -> String {
    let text = error.to_string();
    match text.split_once(" (os error") {
        Some((message, _)) => message.to_lowercase(),
        None => text,
    }
}
