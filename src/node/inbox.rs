//! The raft loop's inbox: the items that other threads send to the loop, and the destinations of its replies.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use super::answers::ReplyWriter;
use super::answers::reply::Reply;
use super::queue::Queue;
use crate::disk::{DiskError, Made, Received};
use crate::raft::ready::Input;
use crate::types::SnapshotMeta;
use crate::wire::client::Request;

pub enum Incoming {
    /// An input for the Raft algorithm.
    Input(Input),
    /// A client request.
    Request { request: Request, reply: ReplyTo },
    /// An error on an inbound connection, to be logged as a CLIENT line. Errors with the same `dedup_key` are logged
    /// once, then at growing intervals with a count.
    ClientError { dedup_key: String, text: String },
    /// Like `ClientError`, but logged as an ERROR line.
    Error { dedup_key: String, text: String },
    /// A result from the snapshot thread.
    Snapshot(Box<SnapshotResult>),
    /// A sender failed to read a chunk of this snapshot.
    SnapshotUnreadable(SnapshotMeta),
    /// The election timer thread woke up.
    ElectionAlarm,
}

pub enum SnapshotResult {
    /// The outcome of writing a snapshot of the state machine.
    Made(Result<Made, DiskError>),
    /// The outcome of verifying the current snapshot file.
    Checked(Result<(), String>),
    /// The outcome of storing a chunk of a leader's snapshot.
    Stored(SnapshotMeta, Result<Received, DiskError>),
}

impl Incoming {
    /// Returns the approximate memory usage in bytes.
    pub fn weight(&self) -> usize {
        let payload = match self {
            Incoming::Input(Input::Message { message, .. }) => message.weight(),
            Incoming::Request { request: Request::Append { text, .. }, .. } => text.len(),
            Incoming::Request { request: Request::Write { write, .. }, .. } => write.weight(),
            Incoming::ClientError { text, .. } | Incoming::Error { text, .. } => text.len(),
            _ => 0,
        };
        size_of::<Incoming>() + payload
    }
}

pub type Inbox = Arc<Queue<Incoming>>;

pub enum ReplyTo {
    /// The connection's thread, which is blocked on this channel.
    Thread(Sender<Reply>),
    /// The connection's writer, which the raft loop drives itself. The number identifies the request.
    Loop(u64, Arc<ReplyWriter>),
}
