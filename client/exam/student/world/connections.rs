//! Defines the simulated connections between a student's virtual-time nodes, and the messages that they carry.

use std::collections::VecDeque;

use raft_lab::play::Direction;
use raft_lab::play::network::Pending;
use raft_lab::types::NodeId;

use crate::exam::student::history::Caller;
use crate::exam::student::http_message::HttpMessage;

/// The port on which the assignment requires each node to listen.
pub const REQUIRED_PORT: u16 = 1234;
/// The length of a *round*. When time advances for the whole cluster, all nodes run one round at a time. A message
/// arrives in the round after it was sent.
pub const ROUND_SECONDS: f64 = 0.01;

pub fn rounds_to_seconds(rounds: u64) -> f64 {
    rounds as f64 * ROUND_SECONDS
}

pub struct SimulatedConnection {
    pub from: Caller,
    pub to: NodeId,
    pub port: u16,
    /// The ID of the calling process. It is 0 if the caller is not a node, or has exited.
    pub caller_pid: u32,
    /// The ID of the called process. It is 0 before the connection is accepted, and after the process has exited.
    pub callee_pid: u32,
    /// Data sent by the caller.
    pub requests: ByteStream,
    /// Data sent by the callee.
    pub responses: ByteStream,
    /// The sequence numbers of the calls that were delivered but have no response yet.
    pub pending_calls: VecDeque<usize>,
}

impl SimulatedConnection {
    pub fn new(from: Caller, caller_pid: u32, to: NodeId, port: u16) -> SimulatedConnection {
        let (requests, responses, pending_calls) = (ByteStream::default(), ByteStream::default(), VecDeque::new());
        SimulatedConnection { from, to, port, caller_pid, callee_pid: 0, requests, responses, pending_calls }
    }

    pub fn stream(&mut self, from_callee: bool) -> &mut ByteStream {
        if from_callee { &mut self.responses } else { &mut self.requests }
    }
}

/// Buffers the bytes from one end of a connection until they form a complete message.
#[derive(Default)]
pub struct ByteStream {
    pub bytes: Vec<u8>,
    pub is_closed: bool,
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

/// A message in flight.
#[derive(Clone, Debug)]
pub struct InFlightMessage {
    pub id: u64,
    pub from: NodeId,
    pub to: NodeId,
    pub kind: MessageKind,
    /// The sequence number of the call's [`RecordedCall`](crate::exam::student::history::RecordedCall) in the history.
    pub call: usize,
    /// The round in which the message arrives, unless a command delivers or drops it earlier.
    pub arrival_round: u64,
    /// The ID of the connection, or 0 for a datagram.
    pub connection: u64,
    pub bytes: Vec<u8>,
}

impl ByteStream {
    /// Removes and returns the next complete message. If the buffered bytes are not HTTP, they count as one message.
    pub fn next_message(&mut self) -> Option<HttpMessage> {
        let head_len = self.bytes.windows(4).position(|part| part == b"\r\n\r\n").unwrap_or(self.bytes.len());
        let head = String::from_utf8_lossy(&self.bytes[..head_len]).to_ascii_lowercase();
        let has_length = ["\ncontent-length:", "\ntransfer-encoding:"].iter().any(|name| head.contains(name));
        let message = match head.lines().next()? {
            first_line if !first_line.contains("http/1") => {
                HttpMessage { bytes: self.bytes.clone(), body: self.bytes.clone(), keep_alive: true }
            }
            // A response without a length ends when the connection closes.
            first_line if first_line.starts_with("http/") && !has_length && !self.is_closed => return None,
            _ => HttpMessage::read(&mut &self.bytes[..]).ok()??,
        };
        self.bytes.drain(..message.bytes.len());
        Some(message)
    }
}

impl InFlightMessage {
    pub fn new(
        from: NodeId,
        to: NodeId,
        kind: MessageKind,
        call: usize,
        connection: u64,
        bytes: Vec<u8>,
    ) -> InFlightMessage {
        InFlightMessage { id: 0, from, to, kind, call, arrival_round: 0, connection, bytes }
    }
}

impl Pending for InFlightMessage {
    fn id(&self) -> u64 {
        self.id
    }

    fn link(&self) -> Direction {
        (self.from, self.to)
    }
}
