//! Opens a connection to a peer and performs the handshake, or describes why a connection failed.
//!
//! In the handshake, both nodes send a hello (`types/identity.rs`). This node sends first, and the line that comes back
//! is the *answer*.
//!
//! The peer's sender thread calls this module. `node/connections/handshake.rs` is the other side.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use super::link::{Outbound, hello_line};
use crate::event::{Address, Reason};
use crate::node::limits::{CONNECT_TIMEOUT, HELLO_TIMEOUT, LOOP_WRITE_TIMEOUT, LOOPBACK_CONNECT_TIMEOUT};
use crate::node::sockets::{is_transient, write_with_retry};
use crate::text::{quote, quote_excerpt, truncate_chars};
use crate::types::{Hello, NodeId};
use crate::wire::client::{Answer, ErrorCode};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::peer::decode_hello;
use crate::wire::socket;

/// A failed attempt to connect to a peer.
#[derive(Debug)]
pub struct ConnectError {
    /// The reason to show in the log line that reports the peer as offline.
    pub reason: Reason,
    /// `None` if nothing has answered, as when the peer is stopped or paused.
    pub unexpected_answer: Option<UnexpectedAnswer>,
    /// Whether no process was found at the peer's address.
    pub peer_seems_stopped: bool,
}

/// An answer to this node's hello that is not the hello of the expected peer.
#[derive(Debug)]
pub struct UnexpectedAnswer {
    pub kind: UnexpectedAnswerKind,
    /// The description, with advice. It is logged as an ERROR line.
    pub text: String,
}

/// The sender logs each kind of wrong answer once between two successful handshakes. It cannot compare the texts, which
/// may contain a changing port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnexpectedAnswerKind {
    /// An `error` line from the peer.
    Rejection(ErrorCode),
    InvalidHello,
    UnfinishedLine,
    OtherNode {
        node: NodeId,
        size: u64,
    },
    OtherCluster,
}

impl ConnectError {
    pub fn unanswered(reason: impl Into<Reason>) -> ConnectError {
        ConnectError { reason: reason.into(), unexpected_answer: None, peer_seems_stopped: false }
    }

    pub fn unreachable(reason: impl Into<Reason>) -> ConnectError {
        ConnectError { reason: reason.into(), unexpected_answer: None, peer_seems_stopped: true }
    }

    /// Creates the error for a failure to connect to `address`, or to send the hello.
    fn from_io(error: &io::Error, address: SocketAddr) -> ConnectError {
        if error.kind() == ErrorKind::ConnectionRefused {
            let at = Address(address.to_string());
            return ConnectError::unreachable(Reason::ConnectionRefused { at });
        }

        let reason = format!("{address}: {}", describe_error(error));
        ConnectError::unreachable(reason)
    }

    /// Creates the error for a wrong answer. The ERROR line has `reason`, followed by `advice`.
    fn answered(kind: UnexpectedAnswerKind, reason: String, advice: &str) -> ConnectError {
        let text = format!("{reason}{advice}");
        let answer = UnexpectedAnswer { kind, text };
        ConnectError { reason: reason.into(), unexpected_answer: Some(answer), peer_seems_stopped: false }
    }

    /// Returns the error code if the peer has answered with an `error` line.
    pub fn rejection_code(&self) -> Option<ErrorCode> {
        let answer = self.unexpected_answer.as_ref()?;
        match answer.kind {
            UnexpectedAnswerKind::Rejection(code) => Some(code),
            _ => None,
        }
    }
}

/// Connects to `address`, and checks that `peer` answers there.
pub fn connect(address: SocketAddr, peer: NodeId, own_hello: &Hello) -> Result<Outbound, ConnectError> {
    let stream = connect_and_send_hello(address, own_hello).map_err(|error| ConnectError::from_io(&error, address))?;
    let answer = read_answer(&stream, address)?;
    let hello = parse_answer(&answer, address)?;

    if hello.node != peer || hello.size != own_hello.size {
        let kind = UnexpectedAnswerKind::OtherNode { node: hello.node, size: hello.size };
        let reason = format!("{address}: answered as {} of {}", hello.node, hello.size);
        let advice = "; help: start all nodes with the same --peers, and each with the --id of its address";
        return Err(ConnectError::answered(kind, reason, advice));
    }
    if let Some(mismatch) = hello.cluster_mismatch(own_hello) {
        let reason = format!("{address}: {mismatch}");
        return Err(ConnectError::answered(UnexpectedAnswerKind::OtherCluster, reason, ""));
    }

    // The timeout was only for the handshake. From now on, the peer is normally silent on this connection.
    socket::set_read_timeout(&stream, None);
    Ok(Outbound { stream: Arc::new(stream), hello, address, opened_at: Instant::now() })
}

fn connect_and_send_hello(address: SocketAddr, own_hello: &Hello) -> io::Result<TcpStream> {
    let timeout = if address.ip().is_loopback() { LOOPBACK_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
    let stream = TcpStream::connect_timeout(&address, timeout)?;

    socket::set_nodelay(&stream);
    socket::set_write_timeout(&stream, LOOP_WRITE_TIMEOUT);
    socket::set_read_timeout(&stream, Some(HELLO_TIMEOUT));

    let line = hello_line(own_hello);
    write_with_retry(&stream, line.as_bytes(), |stalled_for| stalled_for < HELLO_TIMEOUT)?;
    Ok(stream)
}

/// Reads the line that answers this node's hello.
fn read_answer(stream: &TcpStream, address: SocketAddr) -> Result<String, ConnectError> {
    let mut reader = LineReader::new(stream);
    match reader.read() {
        Ok(Line::Complete(line)) => Ok(line.to_owned()),

        // The read has timed out.
        Err(LineError::Io(error)) if is_transient(&error) => {
            let reason = format!("{address}: no hello within {} s", HELLO_TIMEOUT.as_secs());
            if reader.buffered().is_empty() {
                return Err(ConnectError::unanswered(reason));
            }

            let advice = format!(", only the start of a line: {UNFINISHED_LINE_CAUSES}");
            Err(ConnectError::answered(UnexpectedAnswerKind::UnfinishedLine, reason, &advice))
        }

        // The connection has ended. `Truncated` means that it ended within a line, as when the peer is killed.
        Ok(Line::Eof) | Err(LineError::Io(_) | LineError::Truncated) => {
            let reason = format!("{address}: closed before its hello");
            Err(ConnectError::unanswered(reason))
        }

        Err(error) => {
            let reason = format!("{address}: answered with an invalid line");
            let advice = invalid_hello_advice(&error);
            Err(ConnectError::answered(UnexpectedAnswerKind::InvalidHello, reason, &advice))
        }
    }
}

fn parse_answer(line: &str, address: SocketAddr) -> Result<Hello, ConnectError> {
    let decode_error = match decode_hello(line) {
        Ok(hello) => return Ok(hello),
        Err(error) => error,
    };

    let reason = format!("{address}: answered {}", describe_answer(line));
    if let Some(code) = error_code(line) {
        // Add no advice, because the peer's error message in `reason` has its own.
        return Err(ConnectError::answered(UnexpectedAnswerKind::Rejection(code), reason, ""));
    }

    let advice = invalid_hello_advice(&decode_error);
    Err(ConnectError::answered(UnexpectedAnswerKind::InvalidHello, reason, &advice))
}

fn invalid_hello_advice(error: &dyn std::error::Error) -> String {
    format!(
        " ({error}); help: check the address in --peers. If you wrote this peer, see \"Connections between nodes\" in \
         client/docs/protocol.md"
    )
}

/// Returns the code of an `error` line, or `None` for any other line. A node sends its peers the same `error` lines as
/// its clients, so this uses [`Answer`], a line of the client protocol.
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
        Ok(Answer::Error { text, .. }) => quote(&truncate_chars(&text, MAX_MESSAGE_CHARS)),
        _ => quote_excerpt(line),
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
