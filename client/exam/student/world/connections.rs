//! Defines the simulated connections between held nodes, and the messages they carry.

use std::collections::VecDeque;

use raft_lab::play::Direction;
use raft_lab::play::network::Pending;
use raft_lab::types::NodeId;

use crate::exam::student::history::Caller;
use crate::exam::student::http_message::HttpMessage;

/// The lab's port.
pub const LAB_PORT: u16 = 1234;
/// While a story lets time pass for all nodes, they run in rounds of this length, in seconds. What a node sends arrives
/// in the next round.
pub const ROUND_SECONDS: f64 = 0.01;

pub fn rounds_to_seconds(rounds: u64) -> f64 {
    rounds as f64 * ROUND_SECONDS
}

pub struct HeldConnection {
    pub from: Caller,
    pub to: NodeId,
    pub port: u16,
    /// The process IDs at both ends. 0: none.
    pub caller_pid: u32,
    pub callee_pid: u32,
    /// What the caller has sent.
    pub requests: ByteStream,
    /// What the called node has sent.
    pub responses: ByteStream,
    /// The numbers of the delivered calls that have no answer yet.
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

/// The bytes from one end that are not yet a whole message.
#[derive(Default)]
pub struct ByteStream {
    pub bytes: Vec<u8>,
    pub is_closed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum MessageKind {
    /// One node calls another one.
    Call,
    /// `keep_alive`: the connection stays open for more calls.
    Response { keep_alive: bool },
    /// The called node sends something for which the caller has not asked, like a greeting. It has no answer.
    Unsolicited,
    /// It has no answer.
    Datagram(DatagramPorts),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DatagramPorts {
    pub from: u16,
    pub to: u16,
}

/// A message under way.
#[derive(Clone, Debug)]
pub struct HeldMessage {
    pub id: u64,
    pub from: NodeId,
    pub to: NodeId,
    pub kind: MessageKind,
    /// The number of its [`Exchange`](crate::exam::student::history::Exchange).
    pub call: usize,
    /// The round in which it arrives, if the story lets time pass for all nodes.
    pub arrival_round: u64,
    pub connection: u64,
    pub bytes: Vec<u8>,
}

impl ByteStream {
    /// The next whole message. If the bytes are no HTTP, they count as one message.
    pub fn next_message(&mut self) -> Option<HttpMessage> {
        let head = self.bytes.windows(4).position(|part| part == b"\r\n\r\n").unwrap_or(self.bytes.len());
        let head = String::from_utf8_lossy(&self.bytes[..head]).to_ascii_lowercase();
        let has_length = ["\ncontent-length:", "\ntransfer-encoding:"].iter().any(|name| head.contains(name));
        let message = match head.lines().next()? {
            first if !first.contains("http/1") => {
                HttpMessage { bytes: self.bytes.clone(), body: self.bytes.clone(), keep_alive: true }
            }
            // An answer without a length ends with its connection.
            first if first.starts_with("http/") && !has_length && !self.is_closed => return None,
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
