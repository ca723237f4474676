//! Defines the simulated connections between held nodes, and the messages they carry.

use std::collections::VecDeque;

use raft_lab::play::Direction;
use raft_lab::play::network::Pending;
use raft_lab::types::NodeId;

use crate::exam::student::history::Who;
use crate::exam::student::message::HttpMessage;

/// The lab's port.
pub const PORT: u16 = 1234;
/// While a story lets time pass for all nodes, they run in rounds of this length, in seconds. What a node sends arrives
/// in the next round.
pub const ROUND: f64 = 0.01;

pub fn seconds(rounds: u64) -> f64 {
    rounds as f64 * ROUND
}

pub struct HeldConnection {
    pub from: Who,
    pub to: NodeId,
    pub port: u16,
    /// The process IDs at both ends. 0: none.
    pub caller: u32,
    pub called: u32,
    /// What the caller has sent.
    pub asked: ByteStream,
    /// What the called node has sent.
    pub answered: ByteStream,
    /// The numbers of the delivered calls that have no answer yet.
    pub open: VecDeque<usize>,
}

impl HeldConnection {
    pub fn new(from: Who, caller: u32, to: NodeId, port: u16) -> HeldConnection {
        let (asked, answered, open) = (ByteStream::default(), ByteStream::default(), VecDeque::new());
        HeldConnection { from, to, port, caller, called: 0, asked, answered, open }
    }

    pub fn stream(&mut self, answers: bool) -> &mut ByteStream {
        if answers { &mut self.answered } else { &mut self.asked }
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
    /// `goes_on`: the connection stays open for more calls.
    Answer { goes_on: bool },
    /// The called node sends something for which the caller has not asked, like a greeting. It has no answer.
    Unasked,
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
    pub arrives: u64,
    pub connection: u64,
    pub bytes: Vec<u8>,
}

impl ByteStream {
    /// The next whole message. If the bytes are no HTTP, they count as one message.
    pub fn next(&mut self) -> Option<HttpMessage> {
        let head = self.bytes.windows(4).position(|part| part == b"\r\n\r\n").unwrap_or(self.bytes.len());
        let head = String::from_utf8_lossy(&self.bytes[..head]).to_ascii_lowercase();
        let has_length = ["\ncontent-length:", "\ntransfer-encoding:"].iter().any(|name| head.contains(name));
        let message = match head.lines().next()? {
            first if !first.contains("http/1") => {
                HttpMessage { bytes: self.bytes.clone(), body: self.bytes.clone(), goes_on: true }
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
        HeldMessage { id: 0, from, to, kind, call, arrives: 0, connection, bytes }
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
