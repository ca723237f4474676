//! The raft loop's interface to the outside, one trait per subject.
//!
//! `node/os` implements it with threads, sockets and files, and `tests/simulation/io.rs` in virtual time. The loop does
//! no other I/O, so the simulation tests the same loop that a node runs.

use std::time::Duration;

use crate::disk::{CheckError, DiskError, LogEnd};
use crate::event::Event;
use crate::node::inbox::Incoming;
use crate::node::replies::reply::Reply;
use crate::raft::ready::HeartbeatTimer;
use crate::requests::questions::Metrics;
use crate::store::Store;
use crate::types::message::{Message, SendChunk, StoreChunk};
use crate::types::{DiskId, Hello, NodeId, Record, SnapshotMeta};
use crate::wire::client::NodeStatus;

/// An item in the inbox.
pub type Item<I> = Incoming<<I as Replies>::Client, <I as Snapshots>::Written, <I as Snapshots>::Received>;

pub trait Io: Time + Network + Replies + Output + Disk + Snapshots {
    /// Moves the contents of the inbox to `items`. If it is empty, blocks until an item arrives or `deadline` passes.
    fn receive(&mut self, items: &mut Vec<Item<Self>>, deadline: Option<Duration>);
    /// Returns the uptime, and the counters of the disk and the network.
    fn metrics(&self) -> Metrics;
}

pub trait Time {
    /// Returns the time of a monotonic clock.
    fn now(&self) -> Duration;
    /// Schedules one [`Incoming::ElectionTimerWakeup`], and cancels the previous one.
    fn set_election_wakeup(&mut self, at: Duration);
    /// Starts or stops the heartbeat ticks, which arrive in the inbox.
    fn set_heartbeat(&mut self, timer: HeartbeatTimer);
}

/// The connections to the peers. Any message may be lost.
pub trait Network {
    /// Sends a message. A response is dropped if the peer no longer has `disk`, the id of its data directory.
    fn send(&mut self, to: NodeId, message: Message, disk: Option<DiskId>);
    /// Sends this node's hello (its handshake line) again if it has changed.
    fn set_hello(&mut self, hello: Hello);
    /// Returns whether a majority rejects this node's connections.
    fn is_rejected(&self) -> bool;
}

/// The connections of the clients.
pub trait Replies {
    /// The destination of a reply.
    type Client;

    /// Sends a reply, or buffers it.
    fn reply(&mut self, to: Self::Client, reply: Reply);
    /// Sends the buffered replies. Returns the number of their connections.
    fn flush_replies(&mut self) -> usize;
    /// Sets the status that clients get while the loop is blocked on the disk. `None` means that it is not blocked.
    fn set_sync_status(&mut self, status: Option<NodeStatus>);
}

/// Standard output.
pub trait Output {
    /// Queues a line.
    fn print(&mut self, event: Event);
    /// Returns the number of queued lines.
    fn pending_lines(&self) -> usize;
}

/// The write-ahead log. Here and in [`Snapshots`], a method that changes the log blocks until the change is durable.
pub trait Disk {
    fn append(&mut self, records: &[Record]) -> Result<(), DiskError>;
    /// Continues the log in a new file, which starts with `opening`.
    fn rotate(&mut self, opening: &[Record]) -> Result<(), DiskError>;
    /// Overwrites the file `committed`, without a sync. An error is not fatal.
    fn save_commit(&mut self, end: LogEnd) -> Result<(), DiskError>;
    /// Checks that the data directory and the log file were not deleted, replaced or overwritten.
    fn check_files(&mut self) -> Result<(), CheckError>;
    fn log_size(&self) -> LogSize;
}

/// The size of the write-ahead log. The methods of [`Wal`](crate::disk::Wal) with the same names define the fields.
pub struct LogSize {
    pub log_bytes: u64,
    pub grown_bytes: u64,
    pub active_bytes: u64,
    pub entries: u64,
}

/// The snapshot files (§7). The results of background jobs arrive in the inbox.
pub trait Snapshots {
    /// A snapshot of this node's state that is not in use yet.
    type Written;
    /// A leader's complete snapshot that is not in use yet.
    type Received: Send + 'static;

    /// Rotates the log, and then writes a snapshot of `store` in the background.
    fn start_snapshot(&mut self, opening: &[Record], store: Store) -> Result<(), DiskError>;
    /// Makes this the current snapshot. Returns `None` if a newer one was installed meanwhile.
    fn publish(&mut self, snapshot: Self::Written) -> Result<Option<SnapshotMeta>, DiskError>;
    /// Checks the current snapshot for corruption in the background.
    fn verify_snapshot(&mut self);
    /// Sends a chunk of the current snapshot to a follower.
    fn send_chunk(&mut self, chunk: SendChunk);
    /// Stores a chunk of a leader's snapshot in the background.
    fn store_chunk(&mut self, chunk: StoreChunk);
    /// Returns the state machine in a leader's snapshot.
    fn state_of(snapshot: &Self::Received) -> &Store;
    /// Replaces all files with a leader's snapshot and a log of `records`. Returns the snapshot's state machine.
    fn install(&mut self, records: &[Record], snapshot: Self::Received) -> Result<Store, DiskError>;
    /// Drops a large value in the background.
    fn free(&mut self, value: impl Send + 'static);
}
