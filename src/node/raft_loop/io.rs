//! The raft loop's interface to the outside. There is one trait per subject, and [`Io`], at the end, combines them.
//!
//! `node/os` implements it with threads, sockets and files, and `tests/simulation/io.rs` in virtual time. The loop does
//! no other I/O, so the simulation tests the same loop that a node runs.

use std::time::Duration;

use crate::disk::{CheckError, DiskError, LogPrefix};
use crate::event::Event;
use crate::node::inbox::Incoming;
use crate::node::replies::reply::Reply;
use crate::raft::ready::HeartbeatTimer;
use crate::requests::queries::Metrics;
use crate::store::KvStore;
use crate::types::message::{Message, SendChunk, StoreChunk};
use crate::types::{DiskId, Hello, NodeId, Record, SnapshotMeta};
use crate::wire::client::NodeStatus;

/// The clock and the two timers.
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
    /// Sends a request or a reply to a peer.
    ///
    /// `requester_disk` matters only for a reply. It is the id of the data directory that the peer had when it asked.
    /// If the peer has since restarted with another directory, the reply is dropped: a vote for the old process must
    /// not elect the new one. With `None`, the id is unknown, and is not checked.
    fn send(&mut self, to: NodeId, message: Message, requester_disk: Option<DiskId>);
    /// Sets this node's hello. If it differs from the previous one, the peers are told. If it names a newer
    /// readmission, no earlier message may follow it.
    fn set_hello(&mut self, hello: Hello);
    /// Returns whether a majority of the nodes rejects this node's connections, because its data belongs to another
    /// cluster, or because another process has its node id.
    fn is_rejected(&self) -> bool;
}

/// The connections of the clients.
pub trait Replies {
    /// The destination of a reply.
    type Client;

    /// Sends a reply, or buffers it.
    fn reply(&mut self, to: Self::Client, reply: Reply);
    /// Sends the buffered replies, and returns how many connections they went to. From this number the loop estimates
    /// how many clients are active (`group_commit.rs`).
    fn flush_replies(&mut self) -> usize;
    /// Sets the answer to `status` requests for the duration of a disk sync, during which the loop cannot answer them
    /// itself. The loop passes `Some` before each sync, and `None` after it.
    fn set_sync_status(&mut self, status: Option<NodeStatus>);
}

/// Standard output.
pub trait Output {
    /// Queues a line.
    fn print(&mut self, event: Event);
    /// Returns the number of queued lines.
    fn pending_lines(&self) -> usize;
}

/// The write-ahead log, which stores the term, the vote and the entries as records in one or more files.
pub trait Disk {
    /// Appends records to the newest log file, and blocks until they are synced.
    fn append(&mut self, records: &[Record]) -> Result<(), DiskError>;
    /// Continues the log in a new file, and blocks until that file is synced. `first_records` repeat the term, the vote
    /// and the unapplied entries, so that a snapshot can replace the older files.
    fn rotate(&mut self, first_records: &[Record]) -> Result<(), DiskError>;
    /// Extension (`raft/extensions/saved_commit.rs`): notes the last committed entry and the log's checksum up to it in
    /// a separate small file, with which a restarted node checks its log. Raft does not need this file, so it is not
    /// synced, and an error is not fatal.
    fn save_commit(&mut self, last_committed: LogPrefix) -> Result<(), DiskError>;
    /// Checks that the data directory and the log file were not deleted, replaced or overwritten.
    fn check_files(&mut self) -> Result<(), CheckError>;
    fn log_size(&self) -> LogSize;
}

/// The size of the write-ahead log.
pub struct LogSize {
    /// The total size of the log files that no snapshot has replaced yet.
    pub log_bytes: u64,
    /// The bytes appended to the newest file, not counting its first records.
    pub active_bytes: u64,
    /// The growth that counts towards the next snapshot. It equals `active_bytes`, except between a restart and the
    /// next new file: then it also includes the older log files, whose snapshot is still missing.
    pub grown_bytes: u64,
    /// The number of entries appended since startup.
    pub entries_appended: u64,
}

/// The snapshot files (§7). A `KvStore` is the state machine.
///
/// A new snapshot is first written in the background, and arrives in the inbox when it is complete. The loop then
/// makes it the *current* snapshot, with `publish` or `install`. Both block until the change is synced.
pub trait Snapshots {
    /// A complete snapshot of this node's own state, which waits for `publish`.
    type Written;
    /// A complete snapshot from a leader, which waits for `install`.
    type Received: Send + 'static;

    /// Does the same as [`Disk::rotate`], and then writes a snapshot of `store` in the background.
    fn start_snapshot(&mut self, first_records: &[Record], store: KvStore) -> Result<(), DiskError>;
    /// Makes `snapshot` the current snapshot. Returns `None` if a newer one was installed meanwhile.
    fn publish(&mut self, snapshot: Self::Written) -> Result<Option<SnapshotMeta>, DiskError>;
    /// Checks the current snapshot for corruption in the background.
    fn verify_snapshot(&mut self);
    /// Sends a chunk of the current snapshot to a follower.
    fn send_chunk(&mut self, chunk: SendChunk);
    /// Stores a chunk of a leader's snapshot in the background.
    fn store_chunk(&mut self, chunk: StoreChunk);
    /// Returns the state machine in a leader's snapshot.
    fn state_of(snapshot: &Self::Received) -> &KvStore;
    /// Replaces all files with a leader's snapshot and a log of `records`. Returns the snapshot's state machine.
    fn install(&mut self, records: &[Record], snapshot: Self::Received) -> Result<KvStore, DiskError>;
    /// Drops a large value in the background, because freeing its memory would hold up the loop.
    fn free(&mut self, value: impl Send + 'static);
}

/// An item in the inbox of `I`, an implementation of [`Io`]. `<I as Replies>::Client` means the type that `I` has
/// chosen for `Client` in the trait `Replies`.
pub type Item<I> = Incoming<<I as Replies>::Client, <I as Snapshots>::Written, <I as Snapshots>::Received>;

/// All the I/O of the raft loop.
pub trait Io: Time + Network + Replies + Output + Disk + Snapshots {
    /// Moves the contents of the inbox to `items`. If the inbox is empty, blocks until an item arrives or
    /// `deadline` passes.
    fn receive(&mut self, items: &mut Vec<Item<Self>>, deadline: Option<Duration>);
    /// Returns the uptime, and the counters of the disk and the network.
    fn metrics(&self) -> Metrics;
}
