//! The raft loop's I/O in a real node: the operating system's threads, sockets and files.
//!
//! The simulation replaces this module, so decisions belong in `raft_loop`, and the methods here only forward.

mod run;
mod snapshots;
mod timers;

use std::sync::Arc;
use std::time::Duration;

use super::inbox::{Incoming, ReplyTo};
use super::queue::Queue;
use super::raft_loop::io::{Disk, Io, LogSize, Network, Output, Replies, Snapshots, Time};
use super::replies::reply::Reply;
use super::replies::{ReplyWriter, write_all};
use super::shared::Shared;
use crate::disk::{CheckError, DiskError, LogEnd, Published, ReceivedSnapshot, SnapshotFile, Wal, WrittenSnapshot};
use crate::event::Event;
use crate::raft::ready::{HeartbeatTimer, Input};
use crate::requests::questions::Metrics;
use crate::settings::Settings;
use crate::store::Store;
use crate::text::unpoisoned;
use crate::types::message::{Message, SendChunk, StoreChunk};
use crate::types::{DiskId, Hello, NodeId, Record, SnapshotMeta};
use crate::wire::client::NodeStatus;
use snapshots::Job;
use timers::TimerThreads;

pub struct Os {
    node: Arc<Shared>,
    timers: TimerThreads,
    wal: Wal,
    /// The current snapshot, for followers that need it.
    snapshot: Option<Arc<SnapshotFile>>,
    /// The jobs for the snapshot thread.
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
        let jobs = snapshots::start(wal.receiver(), node.inbox.clone())?;
        Ok(Os { node, timers, wal, snapshot, jobs, unflushed: Vec::new() })
    }

    fn replace_snapshot(&mut self, file: Arc<SnapshotFile>) {
        if let Some(old_file) = self.snapshot.replace(file) {
            self.free(old_file);
        }
    }
}

impl Io for Os {
    fn receive(&mut self, items: &mut Vec<Incoming>, deadline: Option<Duration>) {
        // Release the memory of an earlier burst.
        items.shrink_to(1024);
        self.node.inbox.take_all(items, deadline.map(|deadline| self.node.clock.instant(deadline)));
    }

    fn metrics(&self) -> Metrics {
        let traffic: Vec<_> = self.node.links.values().map(|link| link.sent()).collect();
        Metrics {
            uptime: self.node.clock.uptime(),
            log_bytes: self.wal.log_bytes(),
            syncs: self.wal.syncs(),
            sent: traffic.iter().map(|totals| totals.messages).sum(),
            sent_bytes: traffic.iter().map(|totals| totals.bytes).sum(),
            entries: self.wal.entries(),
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
    fn send(&mut self, to: NodeId, message: Message, disk: Option<DiskId>) {
        if let Some(link) = self.node.links.get(&to) {
            link.send(message, disk);
        }
    }

    fn set_hello(&mut self, hello: Hello) {
        if let Some(id) = hello.cluster {
            self.node.cluster_id.get_or_init(|| id);
        }
        for link in self.node.links.values().filter(|link| link.hello() != hello) {
            link.resend_hello(hello);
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
            // An error only means that the connection's thread has stopped waiting.
            ReplyTo::Thread(sender) => drop(sender.send(reply)),
            ReplyTo::Writer(request_number, writer) => {
                if writer.push(request_number, reply) {
                    self.unflushed.push(writer);
                }
            }
        }
    }

    fn flush_replies(&mut self) -> usize {
        write_all(&self.unflushed);
        self.unflushed.drain(..).len()
    }

    fn set_sync_status(&mut self, status: Option<NodeStatus>) {
        let mut sync = unpoisoned(self.node.current_sync.lock());
        match status {
            Some(status) => sync.begin(self.now(), status),
            None => _ = sync.end(self.now()),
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

    fn rotate(&mut self, opening: &[Record]) -> Result<(), DiskError> {
        // The result is a job that would write a snapshot.
        self.wal.rotate(opening, Store::new()).map(drop)
    }

    fn save_commit(&mut self, end: LogEnd) -> Result<(), DiskError> {
        self.wal.try_save_commit(end)
    }

    fn check_files(&mut self) -> Result<(), CheckError> {
        self.wal.check_files()
    }

    fn log_size(&self) -> LogSize {
        let (log_bytes, entries) = (self.wal.log_bytes(), self.wal.entries());
        LogSize { log_bytes, grown_bytes: self.wal.grown_bytes(), active_bytes: self.wal.active_bytes(), entries }
    }
}

impl Snapshots for Os {
    type Written = WrittenSnapshot;
    type Received = ReceivedSnapshot;

    fn start_snapshot(&mut self, opening: &[Record], store: Store) -> Result<(), DiskError> {
        self.wal.rotate(opening, store).map(|job| self.jobs.force_push(Job::Write(job)))
    }

    fn publish(&mut self, snapshot: WrittenSnapshot) -> Result<Option<SnapshotMeta>, DiskError> {
        let meta = snapshot.meta();
        match self.wal.publish(snapshot)? {
            Published::InPlace(file) => {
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
        if let (Some(link), Some(file)) = (self.node.links.get(&chunk.to), &self.snapshot) {
            link.send_chunk(file.clone(), chunk);
        }
    }

    fn store_chunk(&mut self, chunk: StoreChunk) {
        let meta = chunk.meta;
        if !self.jobs.try_push(Job::Store(chunk)) {
            let why = "too many chunks are waiting for the disk".to_string();
            self.node.inbox.force_push(Incoming::Input(Input::SnapshotBroken { meta, why }));
        }
    }

    fn state_of(snapshot: &ReceivedSnapshot) -> &Store {
        snapshot.store()
    }

    fn install(&mut self, records: &[Record], snapshot: ReceivedSnapshot) -> Result<Store, DiskError> {
        let (file, store) = self.wal.install(records, snapshot)?;
        self.replace_snapshot(file);
        Ok(store)
    }

    /// Drops the value on this thread if the job queue is full.
    fn free(&mut self, value: impl Send + 'static) {
        self.jobs.try_push(Job::Drop(Box::new(value)));
    }
}
