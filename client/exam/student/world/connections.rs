//! Defines the simulated connections between *held* nodes, and the messages they carry. Held nodes are a student's
//! nodes that run in virtual time, controlled by a *story* (a script of commands).

use std::collections::VecDeque;

use raft_lab::play::Direction;
use raft_lab::play::network::Pending;
use raft_lab::types::NodeId;

use crate::exam::student::history::Caller;
use crate::exam::student::http_message::HttpMessage;

/// The port on which the lab requires each node to listen.
pub const LAB_PORT: u16 = 1234;
/// When a story advances time for all nodes, they run in rounds of this length. A message arrives in the round after it
/// was sent.
pub const ROUND_SECONDS: f64 = 0.01;

pub fn rounds_to_seconds(rounds: u64) -> f64 {
    rounds as f64 * ROUND_SECONDS
}

pub struct HeldConnection {
    pub from: Caller,
    pub to: NodeId,
    pub port: u16,
    /// The process IDs at the two ends. 0 means that the end has no process.
    pub caller_pid: u32,
    pub callee_pid: u32,
    /// Data sent by the caller.
    pub requests: ByteStream,
    /// Data sent by the callee.
    pub responses: ByteStream,
    /// The sequence numbers of the calls that were delivered but have no response yet.
    pub pending_calls: VecDeque<usize>,
}

impl HeldConnection {
    pub fn new(from: Caller, caller_pid: u32, to: NodeId, port: u16) -> HeldConnection {
        let (requests, responses, pending_calls) = (ByteStream::default(), ByteStream::default(), VecDeque::new());
        HeldConnection { from, to, port, caller_pid, callee_pid: 0, requests, responses, pending_calls }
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
pub struct HeldMessage {
    pub id: u64,
    pub from: NodeId,
    pub to: NodeId,
    pub kind: MessageKind,
    /// The sequence number of the call's [`Exchange`](crate::exam::student::history::Exchange) in the history.
    pub call: usize,
    /// The round in which the message arrives if the story advances time for all nodes.
    pub arrival_round: u64,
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

impl HeldMessage {
    pub fn new(
        from: NodeId,
        to: NodeId,
        kind: MessageKind,
        call: usize,
        connection: u64,
        bytes: Vec<u8>,
    ) -> HeldMessage {
        HeldMessage { id: 0, from, to, kind, call, arrival_round: 0, connection, bytes }
    }
}

impl Pending for HeldMessage {
    fn id(&self) -> u64 {
        self.id
    }

    fn link(&self) -> Direction {
        (self.from, self.to)
    }
}
