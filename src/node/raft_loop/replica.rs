//! What the raft loop owns: the algorithm, its disk and its state machine.

use std::sync::Arc;
use std::time::Duration;

use super::extra_heartbeat;
use crate::disk::{LogEnd, Wal};
use crate::event::{Event, Fact};
use crate::node::limits::{EXTRA_HEARTBEAT_GAP, LOGGED_EXTRA_HEARTBEATS};
use crate::node::shared::Shared;
use crate::policy::Burst;
use crate::raft::Raft;
use crate::raft::ready::{Input, Ready};
use crate::requests::questions::{self, Metrics};
use crate::requests::slow_disk::SlowSyncWarning;
use crate::store::Store;
use crate::text::unpoisoned;
use crate::types::{Index, Role, Term};
use crate::wire::client::NodeStatus;

pub struct Replica {
    pub node: Arc<Shared>,
    pub raft: Raft,
    pub wal: Wal,
    pub store: Store,
    /// When the algorithm was last asked to step.
    stepped_at: Duration,
    /// When this node last heard a leader, or as leader a majority. The algorithm forgets it with the leader.
    heard_at: Option<Duration>,
    /// Term and role when everything was last on disk.
    on_disk: (Term, Role),
    meter: Meter,
    slow_sync: SlowSyncWarning,
    /// The disk has the note that everything through here is committed.
    noted: Index,
    /// Standard output is behind, so consecutive entries share a line.
    pub uses_ranges: bool,
    /// An earlier process of this node has applied and logged the entries through here.
    pub committed_at_start: Index,
    /// How quickly extra heartbeats follow each other.
    extra_heartbeats: Burst,
}

/// Measures the load for `status`, about once per second.
struct Meter {
    /// When the present measurement began.
    since: Duration,
    /// How many entries had been written then.
    entries: u64,
    /// The most items that have waited for a turn since then.
    queue: u64,
    /// The last measurement: entries per second, and the most items that waited.
    before: (u64, u64),
}

impl Meter {
    const SPAN: Duration = Duration::from_secs(1);

    /// A turn begins; `items` wait for it.
    fn turn(&mut self, now: Duration, entries: u64, items: usize) {
        if now.saturating_sub(self.since) >= Meter::SPAN {
            let before = (self.entries_per_second(now, entries), self.queue);
            *self = Meter { since: now, entries, queue: 0, before };
        }
        self.queue = self.queue.max(items as u64);
    }

    fn entries_per_second(&self, now: Duration, entries: u64) -> u64 {
        let millis = now.saturating_sub(self.since).as_millis().max(1) as u64;
        (entries - self.entries) * 1000 / millis
    }
}

impl Replica {
    pub fn new(node: Arc<Shared>, raft: Raft, wal: Wal, store: Store) -> Replica {
        let (stepped_at, on_disk) = (node.clock.now(), (raft.current_term(), raft.role()));
        let meter = Meter { since: stepped_at, entries: 0, queue: 0, before: (0, 0) };
        let noted = raft.commit_to_save().map_or(0, |last| last.index);
        let slow_sync = SlowSyncWarning::default();
        Replica {
            node,
            raft,
            wal,
            store,
            stepped_at,
            heard_at: None,
            on_disk,
            meter,
            slow_sync,
            noted,
            uses_ranges: false,
            committed_at_start: noted,
            extra_heartbeats: Burst::new(LOGGED_EXTRA_HEARTBEATS, EXTRA_HEARTBEAT_GAP),
        }
    }

    pub fn turn(&mut self, items: usize) {
        self.meter.turn(self.node.clock.now(), self.wal.entries(), items);
    }

    pub fn step(&mut self, inputs: Vec<Input>) -> Ready {
        self.stepped_at = self.node.clock.now();
        let extra = inputs.iter().find_map(|input| extra_heartbeat::line(&self.raft, input));
        let mut ready = self.raft.step(self.stepped_at, inputs);
        extra.into_iter().for_each(|fact| self.report_extra_heartbeat(fact, &mut ready));
        self.use_ranges_if_needed(&mut ready);
        if let Some(heard) = self.raft.heard() {
            self.heard_at = Some(self.stepped_at.saturating_sub(heard));
        }
        ready
    }

    /// Adds the line to a step that has logged nothing, unless reads come at a high rate.
    fn report_extra_heartbeat(&mut self, fact: Fact, ready: &mut Ready) {
        let (at, term, role) = (self.stepped_at, self.raft.current_term(), self.raft.role());
        // A follower ignores the message of a node that it does not trust.
        if !ready.events().is_empty() || role == Role::Follower && self.raft.heard() != Some(Duration::ZERO) {
            return;
        }
        self.extra_heartbeats.add(at);
        if self.extra_heartbeats.end(at).is_none() {
            ready.events().push(Event { at, node: self.node.id, term, role, fact });
        }
    }

    /// While standard output is behind, consecutive entries share a line. A line says when that begins and ends.
    fn use_ranges_if_needed(&mut self, ready: &mut Ready) {
        let needs_ranges = self.node.log.needs_ranges(self.uses_ranges, ready.events().len());
        if std::mem::replace(&mut self.uses_ranges, needs_ranges) != needs_ranges {
            let text = match needs_ranges {
                true => "standard output is read too slowly: consecutive entries share a line until it has caught up",
                false => "standard output has caught up: each entry has its own line again",
            };
            self.report_before_step(Fact::Disk { text: text.to_string() });
        }
        if needs_ranges {
            self.raft.merge_into_ranges(ready);
        }
    }

    /// Runs `write`, which waits for the disk. If that takes long, clients get `status` as the node's status.
    pub fn write<T>(&mut self, status: NodeStatus, write: impl FnOnce(&mut Wal) -> T) -> T {
        unpoisoned(self.node.sync.lock()).begin(self.node.clock.now(), status);
        let written = write(&mut self.wal);
        let now = self.node.clock.now();
        self.slow_sync.sync_ended(now, unpoisoned(self.node.sync.lock()).end(now));
        written
    }

    /// Logs that a sync was slow. Call it between two steps: the lines of a step may have an older term.
    pub fn warn_of_slow_sync(&mut self) {
        if let Some(text) = self.slow_sync.take(self.node.clock.now()) {
            self.report(Fact::Disk { text });
        }
    }

    /// All records of the last step are on disk.
    pub fn synced(&mut self) {
        self.on_disk = (self.raft.current_term(), self.raft.role());
    }

    /// Notes on the disk what is committed, for the next start.
    pub fn note_committed(&mut self) {
        if let Some(last) = self.raft.commit_to_save().filter(|last| last.index > self.noted) {
            self.wal.note_committed(LogEnd { last, sum: self.raft.log().sum(last.index) });
            self.noted = last.index;
        }
    }

    pub fn report(&self, fact: Fact) {
        self.log(fact, self.node.clock.now(), (self.raft.current_term(), self.raft.role()));
    }

    /// Logs with the term and role that are on disk. After a failed write the algorithm is ahead of the disk, and a
    /// line may say only what the next start will find.
    pub fn report_on_disk(&self, fact: Fact) {
        self.log(fact, self.node.clock.now(), self.on_disk);
    }

    /// Logs a line that precedes those of the last step. Call it before that step is synced.
    pub fn report_before_step(&self, fact: Fact) {
        self.log(fact, self.stepped_at, self.on_disk);
    }

    fn log(&self, fact: Fact, at: Duration, (term, role): (Term, Role)) {
        self.node.log.report(Event { at, node: self.node.id, term, role, fact });
    }

    /// How long ago this node last heard a leader, or as leader a majority.
    pub fn heard(&self) -> Option<Duration> {
        // `Raft::heard` counts only up to the last step, so the time since then is added. A node alone is its own
        // majority at any time.
        let now = self.node.clock.now();
        let since = if self.node.cluster.size() > 1 { now.saturating_sub(self.stepped_at) } else { Duration::ZERO };
        let before = self.heard_at.map(|heard_at| now.saturating_sub(heard_at));
        self.raft.heard().map(|heard| heard + since).or(before)
    }

    pub fn status(&self) -> NodeStatus {
        let sent: Vec<_> = self.node.links.values().map(|link| link.sent()).collect();
        let metrics = Metrics {
            heard: self.heard(),
            uptime: self.node.clock.uptime(),
            log_bytes: self.wal.log_bytes(),
            syncs: self.wal.syncs(),
            sent: sent.iter().map(|sent| sent.messages).sum(),
            sent_bytes: sent.iter().map(|sent| sent.bytes).sum(),
            entries: self.wal.entries(),
            entries_per_second: self.meter.before.0,
            queue: self.meter.before.1,
        };
        questions::status(&self.raft, &self.store, &metrics)
    }
}
