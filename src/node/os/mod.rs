//! The raft loop's I/O in a real node: the operating system's threads, sockets and files.
//!
//! [`Os`] implements the traits of `raft_loop/io.rs`, where each method is documented. The simulation tests replace
//! this module, so decisions belong in `raft_loop`, and the methods here only forward.

mod run;
mod snapshots;
mod timers;

use std::sync::Arc;
use std::time::Duration;

use super::inbox::{Incoming, ReplyTo};
use super::peers::outbox::Payload;
use super::queue::Queue;
use super::raft_loop::io::{Disk, Io, LogSize, Network, Output, Replies, Snapshots, Time};
use super::replies::reply::Reply;
use super::replies::{ReplyWriter, write_all};
use super::shared::Shared;
use crate::disk::{CheckError, DiskError, LogPrefix, Published, ReceivedSnapshot, SnapshotFile, Wal, WrittenSnapshot};
use crate::event::Event;
use crate::raft::ready::{HeartbeatTimer, Input};
use crate::requests::queries::Metrics;
use crate::settings::node::Settings;
use crate::store::KvStore;
use crate::text::unpoisoned;
use crate::types::message::{Message, SendChunk, StoreChunk};
use crate::types::{DiskId, Hello, NodeId, Record, SnapshotMeta};
use crate::wire::client::NodeStatus;
use snapshots::Job;
use timers::TimerThreads;

/// After a burst, the loop's buffer for inbox items shrinks back to this capacity, to release the memory.
const KEPT_ITEM_CAPACITY: usize = 1024;

pub struct Os {
    node: Arc<Shared>,
    timers: TimerThreads,
    /// The write-ahead log (WAL): the files that store the term, the vote and the entries.
    wal: Wal,
    /// The current snapshot, for followers that need it.
    snapshot: Option<Arc<SnapshotFile>>,
    /// The jobs for the snapshot thread, which does slow work for the raft loop.
    jobs: Arc<Queue<Job>>,
    /// The connections with buffered replies.
    unflushed: Vec<Arc<ReplyWriter>>,
}

impl Os {
    /// Starts the timer threads and the snapshot thread.
    pub fn start(
        node: Arc<Shared>,
        settings: &Settings,
        wal: Wal,
        snapshot: Option<Arc<SnapshotFile>>,
    ) -> Result<Os, String> {
        let timers = TimerThreads::start(settings.heartbeat_interval, &node.inbox, &node.pause_gate)?;
        let jobs = snapshots::start(wal.snapshot_receiver(), node.inbox.clone())?;
        Ok(Os { node, timers, wal, snapshot, jobs, unflushed: Vec::new() })
    }

    /// Makes `file` the current snapshot. Closing the old file may be slow, so `free` leaves that to another thread.
    fn replace_snapshot(&mut self, file: Arc<SnapshotFile>) {
        let old_file = self.snapshot.replace(file);
        if let Some(old_file) = old_file {
            self.free(old_file);
        }
    }
}

impl Io for Os {
    fn receive(&mut self, items: &mut Vec<Incoming>, deadline: Option<Duration>) {
        items.shrink_to(KEPT_ITEM_CAPACITY);

        let wake_at = deadline.map(|time| self.node.clock.instant(time));
        self.node.inbox.take_all(items, wake_at);
    }

    fn metrics(&self) -> Metrics {
        let traffic: Vec<_> = self.node.links.values().map(|link| link.sent()).collect();
        Metrics {
            uptime: self.node.clock.uptime(),
            log_bytes: self.wal.log_bytes(),
            syncs: self.wal.syncs(),
            sent_messages: traffic.iter().map(|totals| totals.messages).sum(),
            sent_bytes: traffic.iter().map(|totals| totals.bytes).sum(),
            entries_appended: self.wal.entries_appended(),
            ..Metrics::default()
        }
    }
}

impl Time for Os {
    fn now(&self) -> Duration {
        self.node.clock.now()
    }

    fn set_election_wakeup(&mut self, at: Duration) {
        self.timers.set_election(self.node.clock.instant(at));
    }

    fn set_heartbeat(&mut self, timer: HeartbeatTimer) {
        self.timers.set_heartbeat(timer);
    }
}

impl Network for Os {
    /// For a reply, `request_disk` identifies the data directory of the process that sent the request.
    fn send(&mut self, to: NodeId, message: Message, request_disk: Option<DiskId>) {
        if let Some(link) = self.node.links.get(&to) {
            link.send(message, request_disk);
        }
    }

    /// Updates the hello.
    fn set_hello(&mut self, hello: Hello) {
        if let Some(id) = hello.cluster {
            self.node.cluster_id.get_or_init(|| id);
        }

        for link in self.node.links.values() {
            if link.hello() != hello {
                link.resend_hello(hello);
            }
        }
    }

    fn is_rejected(&self) -> bool {
        self.node.is_rejected()
    }
}

impl Replies for Os {
    type Client = ReplyTo;

    fn reply(&mut self, to: ReplyTo, reply: Reply) {
        match to {
            ReplyTo::Thread(sender) => {
                // An error only means that the connection's thread has stopped waiting.
                let _ = sender.send(reply);
            }
            ReplyTo::Writer { writer, request_number } => {
                let needs_flush = writer.push(request_number, reply);
                if needs_flush {
                    self.unflushed.push(writer);
                }
            }
        }
    }

    fn flush_replies(&mut self) -> usize {
        write_all(&self.unflushed);

        let connection_count = self.unflushed.len();
        self.unflushed.clear();
        connection_count
    }

    /// Records the start (`Some`) or the end (`None`) of a disk sync. During a slow sync, clients get this status.
    fn set_sync_status(&mut self, status: Option<NodeStatus>) {
        let mut sync = unpoisoned(self.node.current_sync.lock());
        if let Some(status) = status {
            sync.begin(self.now(), status);
        } else {
            sync.end(self.now());
        }
    }
}

impl Output for Os {
    fn print(&mut self, event: Event) {
        self.node.event_log.report(event);
    }

    fn pending_lines(&self) -> usize {
        self.node.event_log.pending_lines()
    }
}

impl Disk for Os {
    fn append(&mut self, records: &[Record]) -> Result<(), DiskError> {
        self.wal.append(records)
    }

    /// Continues the log in a new file, which starts with `first_records`.
    fn rotate(&mut self, first_records: &[Record]) -> Result<(), DiskError> {
        // `Wal::rotate` also takes a state machine (a `KvStore`), and returns a job that writes a snapshot of it. No
        // snapshot is wanted here, so pass an empty one and drop the job.
        self.wal.rotate(first_records, KvStore::new())?;
        Ok(())
    }

    fn save_commit(&mut self, end: LogPrefix) -> Result<(), DiskError> {
        self.wal.save_commit(end)
    }

    fn check_files(&mut self) -> Result<(), CheckError> {
        self.wal.check_files()
    }

    fn log_size(&self) -> LogSize {
        LogSize {
            log_bytes: self.wal.log_bytes(),
            grown_bytes: self.wal.grown_bytes(),
            active_bytes: self.wal.active_bytes(),
            entries_appended: self.wal.entries_appended(),
        }
    }
}

impl Snapshots for Os {
    type Written = WrittenSnapshot;
    type Received = ReceivedSnapshot;

    fn start_snapshot(&mut self, first_records: &[Record], store: KvStore) -> Result<(), DiskError> {
        let job = self.wal.rotate(first_records, store)?;
        self.jobs.force_push(Job::Write(job));
        Ok(())
    }

    /// Makes `snapshot` the current one, unless a newer one was installed while it was being written.
    fn publish(&mut self, snapshot: WrittenSnapshot) -> Result<Option<SnapshotMeta>, DiskError> {
        let meta = snapshot.meta();
        match self.wal.publish(snapshot)? {
            Published::Current(file) => {
                self.replace_snapshot(file);
                Ok(Some(meta))
            }
            Published::Outdated(snapshot) => {
                self.free(snapshot);
                Ok(None)
            }
        }
    }

    fn verify_snapshot(&mut self) {
        if let Some(file) = &self.snapshot {
            self.jobs.force_push(Job::Verify(file.clone()));
        }
    }

    fn send_chunk(&mut self, chunk: SendChunk) {
        let Some(link) = self.node.links.get(&chunk.to) else { return };
        let Some(file) = &self.snapshot else { return };
        link.enqueue(Payload::Chunk { file: file.clone(), chunk });
    }

    fn store_chunk(&mut self, chunk: StoreChunk) {
        let meta = chunk.meta;
        let is_queued = self.jobs.try_push(Job::Store(chunk));
        if !is_queued {
            let why = "too many chunks are waiting for the disk".to_string();
            let input = Input::SnapshotDiscarded { meta, why };
            self.node.inbox.force_push(Incoming::Input(input));
        }
    }

    fn state_of(snapshot: &ReceivedSnapshot) -> &KvStore {
        snapshot.store()
    }

    fn install(&mut self, records: &[Record], snapshot: ReceivedSnapshot) -> Result<KvStore, DiskError> {
        let (file, store) = self.wal.install(records, snapshot)?;
        self.replace_snapshot(file);
        Ok(store)
    }

    /// Lets the snapshot thread drop the value. If the job queue is full, drops it on this thread.
    fn free(&mut self, value: impl Send + 'static) {
        self.jobs.try_push(Job::Drop(Box::new(value)));
    }
}
