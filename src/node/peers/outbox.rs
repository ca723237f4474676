//! The items of a peer's *outbox*, the queue that its sender thread reads: messages to send, and news for that thread.

use std::net::TcpStream;
use std::sync::Arc;

use crate::disk::SnapshotFile;
use crate::types::message::{Kind, Message, SendChunk};
use crate::types::{DiskId, EntryId};
use crate::wire::fault::HoldAction;

pub enum OutboxItem {
    Send(Outgoing),
    /// The rest of a message that the raft loop has partly written itself.
    UnwrittenBytes(Vec<u8>),
    /// This node's hello has changed and must be sent again.
    HelloChanged,
    /// This connection has been closed, normally by the peer.
    Closed(Arc<TcpStream>),
    /// The peer has just connected to this node, so it is up, and may have restarted.
    HelloReceived,
    /// The link's injected faults have changed.
    FaultsChanged,
    /// A client's command for the messages that a `hold` fault keeps back, such as to deliver or drop them. It affects
    /// only the messages queued before it.
    HoldAction(HoldAction),
}

/// A message that waits to be sent.
pub struct Outgoing {
    pub payload: Payload,
    /// The latest entry that readmits this node, or zero. If another one follows before the message is sent,
    /// `send_loop` may have to drop the message.
    pub readmission: EntryId,
}

pub enum Payload {
    /// For a reply, `request_disk` identifies the data directory that the peer had when it sent the request.
    Message { message: Message, request_disk: Option<DiskId> },
    /// A snapshot chunk that the sender has yet to read from the file.
    Chunk { file: Arc<SnapshotFile>, chunk: SendChunk },
}

impl OutboxItem {
    /// Returns the approximate memory usage in bytes.
    pub fn memory_size(&self) -> usize {
        match self {
            OutboxItem::Send(outgoing) => outgoing.memory_size(),
            OutboxItem::UnwrittenBytes(bytes) => size_of::<Self>() + bytes.len(),
            _ => size_of::<Self>(),
        }
    }
}

impl Outgoing {
    /// Returns the approximate memory usage in bytes. A chunk counts as if it were already read.
    pub fn memory_size(&self) -> usize {
        let payload_bytes = match &self.payload {
            Payload::Message { message, .. } => message.memory_size(),
            Payload::Chunk { chunk, .. } => chunk.bytes,
        };
        size_of::<Self>() + payload_bytes
    }

    pub fn is_request(&self) -> bool {
        match &self.payload {
            Payload::Message { message, .. } => is_request(message),
            Payload::Chunk { .. } => true,
        }
    }
}

/// Returns whether a healthy peer replies to this message.
pub fn is_request(message: &Message) -> bool {
    matches!(message.body.kind(), Kind::FromLeader | Kind::FromCandidate { .. })
}
