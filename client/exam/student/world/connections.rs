//! Defines the simulated connections between a student's virtual-time nodes, and the messages that they carry.
//!
//! The *caller* opens a TCP connection to the *callee*. The bytes from each side are buffered until they form a
//! complete message. The message is then in flight until it is delivered or dropped.

use std::collections::VecDeque;

use raft_lab::play::Direction;
use raft_lab::play::network::Pending;
use raft_lab::types::NodeId;

use crate::exam::student::history::Caller;
use crate::exam::student::http_message::HttpMessage;

/// The port on which the assignment requires each node to listen.
pub const REQUIRED_PORT: u16 = 1234;
/// The connection ID of a datagram. The IDs of connections start at 1.
pub const NO_CONNECTION: u64 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    Tcp(u16),
    Udp(u16),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Side {
    Caller,
    Callee,
}

/// Returns the number by which the caller's process refers to its end of the connection. It is even, and the number of
/// the callee's end is odd.
pub fn caller_endpoint_number(connection_id: u64) -> u64 {
    2 * connection_id
}

/// Returns the number by which the callee's process refers to its end of the connection.
pub fn callee_endpoint_number(connection_id: u64) -> u64 {
    2 * connection_id + 1
}

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Endpoint {
    pub connection_id: u64,
    pub side: Side,
}

impl Endpoint {
    /// The inverse of [`caller_endpoint_number`] and [`callee_endpoint_number`].
    pub fn from_number(number: u64) -> Endpoint {
        let side = if number.is_multiple_of(2) { Side::Caller } else { Side::Callee };
        Endpoint { connection_id: number / 2, side }
    }
}

pub struct SimulatedConnection {
    pub from: Caller,
    pub to: NodeId,
    pub port: u16,
    /// The ID of the calling process. `None` if the caller is not a node, or has exited.
    pub caller_pid: Option<u32>,
    /// The ID of the called process. `None` before the connection is accepted, and after the process has exited.
    pub callee_pid: Option<u32>,
    /// Data sent by the caller.
    pub requests: ByteStream,
    /// Data sent by the callee.
    pub responses: ByteStream,
    /// The sequence numbers of the calls that were delivered but have no response yet.
    pub pending_calls: VecDeque<usize>,
}

impl SimulatedConnection {
    pub fn new(from: Caller, caller_pid: Option<u32>, to: NodeId, port: u16) -> SimulatedConnection {
        SimulatedConnection {
            from,
            to,
            port,
            caller_pid,
            callee_pid: None,
            requests: ByteStream::default(),
            responses: ByteStream::default(),
            pending_calls: VecDeque::new(),
        }
    }

    pub fn has_caller_closed(&self) -> bool {
        self.requests.is_closed
    }

    pub fn has_callee_closed(&self) -> bool {
        self.responses.is_closed
    }

    /// Returns the caller, if it is a node and still has its end open.
    pub fn waiting_caller(&self) -> Option<NodeId> {
        match self.from {
            Caller::Node(caller) if !self.has_caller_closed() => Some(caller),
            _ => None,
        }
    }

    pub fn stream_from(&mut self, sender: Side) -> &mut ByteStream {
        match sender {
            Side::Caller => &mut self.requests,
            Side::Callee => &mut self.responses,
        }
    }
}

/// Buffers the bytes from one end of a connection until they form a complete message.
#[derive(Default)]
pub struct ByteStream {
    pub bytes: Vec<u8>,
    pub is_closed: bool,
}

impl ByteStream {
    /// Removes and returns the next complete message. If the buffered bytes are not HTTP, they count as one message.
    pub fn next_message(&mut self) -> Option<HttpMessage> {
        let head_len = self.bytes.windows(4).position(|part| part == b"\r\n\r\n").unwrap_or(self.bytes.len());
        let head = String::from_utf8_lossy(&self.bytes[..head_len]).to_ascii_lowercase();
        // An empty buffer has no first line.
        let first_line = head.lines().next()?;

        // A request starts like `POST /RPC2 HTTP/1.0`, and a response like `HTTP/1.0 200 OK`.
        let is_http = first_line.contains("http/1");
        let is_response = first_line.starts_with("http/");
        if !is_http {
            let message = HttpMessage { bytes: self.bytes.clone(), body: self.bytes.clone(), keep_alive: true };
            self.bytes.clear();
            return Some(message);
        }

        // A response without a length ends when the connection closes.
        let has_length = head.contains("\ncontent-length:") || head.contains("\ntransfer-encoding:");
        if is_response && !has_length && !self.is_closed {
            return None;
        }

        // Reading fails if a part of the message is still missing. The bytes then stay in the buffer.
        let Ok(Some(message)) = HttpMessage::read(&mut self.bytes.as_slice()) else { return None };
        self.bytes.drain(..message.bytes.len());
        Some(message)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum MessageKind {
    /// A request from the caller.
    Call,
    /// A response from the callee. `keep_alive` is true if the connection stays open for further calls.
    Response { keep_alive: bool },
    /// Data that the callee sends without a request, such as a greeting. It gets no response.
    Unsolicited,
    /// A UDP datagram. It gets no response.
    Datagram(DatagramPorts),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DatagramPorts {
    pub from: u16,
    pub to: u16,
}

#[derive(Clone, Debug)]
pub struct InFlightMessage {
    pub id: u64,
    pub from: NodeId,
    pub to: NodeId,
    pub kind: MessageKind,
    /// The sequence number of the call's [`RecordedCall`](crate::exam::student::history::RecordedCall) in the history.
    pub call_number: usize,
    /// When the message arrives, in 10 ms rounds since the start, unless a command delivers or drops it earlier.
    pub arrival_round: u64,
    /// The ID of the connection, or [`NO_CONNECTION`] for a datagram.
    pub connection_id: u64,
    pub bytes: Vec<u8>,
}

impl InFlightMessage {
    /// `id` and `arrival_round` are set later, when the message is sent.
    pub fn new(
        from: NodeId,
        to: NodeId,
        kind: MessageKind,
        call_number: usize,
        connection_id: u64,
        bytes: Vec<u8>,
    ) -> InFlightMessage {
        InFlightMessage { id: 0, from, to, kind, call_number, arrival_round: 0, connection_id, bytes }
    }
}

/// Lets commands such as `deliver 1->2` select these messages in the same way as those of the Rust nodes.
impl Pending for InFlightMessage {
    fn id(&self) -> u64 {
        self.id
    }

    fn link(&self) -> Direction {
        (self.from, self.to)
    }
}
