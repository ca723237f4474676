//! Starts, connects, crashes and restarts simulated nodes.
//!
//! A story runs the cluster in `story_mode`: connections open and close by themselves, and faults are logged. Most
//! tests leave this mode off.
//!
//! A node that has lost its data comes back with a new disk id in its hello, so its peers notice the loss. They trust
//! it again once a log entry has readmitted it.

use std::time::Duration;

use super::bugs::Bug;
use super::members::Direction;
use super::state::{TraceItem, VirtualCluster, VirtualNode};
use crate::event::{Event, EventKind, Reason, StartSettings};
use crate::policy::Limits;
use crate::raft::ready::{Batch, Input};
use crate::raft::rules::{Paper, Rules};
use crate::raft::{Config, Raft};
use crate::store::KvStore;
use crate::text::random::Random;
use crate::types::{Disk, DiskId, EntryId, Hello, NodeId};
use crate::wire::fault::Fault;

/// The time of day at which a story starts: 07:28:12.417.
pub const START_TIME: Duration = Duration::from_millis(26_892_417);
/// The virtual time that one step of a node takes.
const STEP_DURATION: Duration = Duration::from_micros(700);
/// The minimum and the maximum election timeout.
const ELECTION_TIMEOUT: (Duration, Duration) = (Duration::from_secs(6), Duration::from_secs(10));
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

impl VirtualCluster {
    /// Creates the cluster for a story, with all nodes started and connected.
    pub fn for_story(size: u64, pre_vote: bool, bug: Option<Bug>, disk_seed: u64) -> Result<VirtualCluster, String> {
        // Send one entry per message, as in the paper's figures.
        let limits = Limits { max_entries_per_message: 1, ..Limits::default() };
        let mut cluster = VirtualCluster {
            story_mode: true,
            now: START_TIME,
            step_duration: STEP_DURATION,
            bug,
            disk_seed,
            limits,
            ..VirtualCluster::default()
        };

        cluster.start_all(size, pre_vote)?;
        for link in cluster.members().links() {
            cluster.connect(link)?;
        }
        Ok(cluster)
    }

    /// Creates `size` nodes with empty disks, starts them, and exchanges their hellos.
    pub fn start_all(&mut self, size: u64, pre_vote: bool) -> Result<(), String> {
        for id in (1..=size).map(NodeId) {
            let config = self.new_config(id, size, pre_vote);
            self.nodes.insert(id, VirtualNode::new(config));
            self.start(id)?;
        }

        for id in self.ids() {
            self.exchange_hellos(id)?;
        }
        Ok(())
    }

    fn new_config(&self, id: NodeId, size: u64, pre_vote: bool) -> Config {
        let rules: &dyn Rules = match self.bug {
            Some(bug) => bug.rules(),
            // The correct rules of the Raft paper.
            None => &Paper,
        };
        Config {
            id,
            size,
            disk: self.new_disk_id(id),
            new_disk: true,
            pre_vote,
            election_timeout: ELECTION_TIMEOUT,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            settings: self.printed_settings(pre_vote),
            rules,
        }
    }

    /// In a story, a disk has a random id, as on a real node. Otherwise its id is the node's number.
    fn new_disk_id(&self, NodeId(node_number): NodeId) -> DiskId {
        if !self.story_mode {
            return DiskId(node_number);
        }

        // The lowest byte makes the seed differ between the nodes.
        let seed = (self.disk_seed << 8) | node_number;
        DiskId(Random::from_seed(seed).next_u64())
    }

    /// Returns the settings that a node prints when it starts. Outside of a story, they show only `pre_vote`.
    fn printed_settings(&self, pre_vote: bool) -> StartSettings {
        if !self.story_mode {
            let text = if pre_vote { "pre-vote on" } else { "pre-vote off" };
            return StartSettings::Other(text.to_string());
        }

        StartSettings::Known {
            election_timeout: ELECTION_TIMEOUT,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            pre_vote,
            faults: true,
        }
    }

    /// Starts a node from the content of its disk.
    fn start(&mut self, id: NodeId) -> Result<(), String> {
        self.now += self.step_duration;
        let now = self.now;
        let limits = self.limits;

        let node = self.node(id);
        if node.raft.is_some() {
            return Err(format!("{id} is already running"));
        }

        node.store = match &node.snapshot {
            Some(snapshot) => snapshot.read()?,
            None => KvStore::new(),
        };

        let snapshot_meta = node.snapshot.as_ref().map(|snapshot| snapshot.meta);
        let (mut raft, ready) = Raft::new(node.config.clone(), node.synced.clone(), snapshot_meta, now);
        raft.set_limits(limits);
        node.raft = Some(raft);
        node.config.new_disk = false;

        self.handle_ready(id, ready)
    }

    /// Restarts a node from its disk, and connects it to all reachable peers.
    pub fn restart(&mut self, id: NodeId) -> Result<(), String> {
        // A restart counts in the user's score, and so does a crash.
        self.trace.push(TraceItem::Move);
        self.start(id)?;

        // A real node forgets its cut links when it restarts. Here they stay cut, so the node must log them again.
        let mut cut_links = self.members().links();
        cut_links.retain(|&(from, to)| from == id && self.cuts.contains(&(from, to)));
        self.cut(&cut_links);

        self.exchange_hellos(id)?;
        for link in self.live_links(id) {
            self.connect(link)?;
        }
        Ok(())
    }

    /// Crashes a node. If a write is not synced yet, only its first `surviving_records` reach the disk. A write that
    /// installs a snapshot survives completely or not at all.
    pub fn crash(&mut self, id: NodeId, surviving_records: usize) -> Result<(), String> {
        if self.raft(id).is_none() {
            return Err(format!("{id} is already down"));
        }

        self.trace.push(TraceItem::Move);
        self.log_fault(id, &Fault::Crash { back_after: None });
        // List the links now, because a node that is down has no live links.
        let links_before_crash = self.live_links(id);
        let forgets_vote = self.bug == Some(Bug::ForgetsVote);

        let node = self.node(id);
        let interrupted_sync = node.pending_sync.take();
        if let Some(unsynced) = &interrupted_sync
            && let Some(batch) = unsynced.batch()
        {
            node.write_partially(batch, surviving_records)?;
        }
        if forgets_vote {
            node.synced.voted_for = None;
        }
        node.erase_memory();

        // Each peer notices that its connection to the node is closed.
        for (from, to) in links_before_crash {
            if to == id {
                self.disconnect((from, to))?;
            }
        }
        Ok(())
    }

    /// Returns the uncut links from and to `id` whose two nodes are running. Empty unless the cluster is in
    /// `story_mode`.
    fn live_links(&self, id: NodeId) -> Vec<Direction> {
        if !self.story_mode {
            return Vec::new();
        }

        let mut live_links = Vec::new();
        for (from, to) in self.members().links() {
            let involves_node = from == id || to == id;
            let are_both_running = self.raft(from).is_some() && self.raft(to).is_some();
            if involves_node && are_both_running && !self.cuts.contains(&(from, to)) {
                live_links.push((from, to));
            }
        }
        live_links
    }

    /// Exchanges hellos between `id` and each reachable peer.
    fn exchange_hellos(&mut self, id: NodeId) -> Result<(), String> {
        for peer in self.ids() {
            let is_cut = self.cuts.contains(&(id, peer)) || self.cuts.contains(&(peer, id));
            let is_down = self.raft(peer).is_none();
            if peer == id || is_cut || is_down {
                continue;
            }

            for (sender, receiver) in [(peer, id), (id, peer)] {
                let hello = self.hello(sender);
                self.handle_inputs(receiver, vec![Input::Hello { hello }])?;
            }
        }
        Ok(())
    }

    /// Builds the node's hello from the state on its disk.
    pub fn hello(&mut self, id: NodeId) -> Hello {
        let VirtualNode { config, synced, .. } = self.node(id);

        // If the log has a record of this very disk, send that: its `readmitted_by` is the entry that has readmitted
        // the node, if the disk has replaced a lost one. Otherwise the hello has only the disk's id.
        let disk = match synced.identity.disks.get(&id) {
            Some(recorded) if recorded.id == config.disk => *recorded,
            _ => Disk { id: config.disk, readmitted_by: EntryId::ZERO },
        };
        Hello { node: id, size: config.size, cluster: synced.identity.cluster, disk }
    }

    /// Tells the sender of `link` that its connection to the receiver is open.
    pub fn connect(&mut self, link: Direction) -> Result<(), String> {
        let (from, to) = link;
        let input = Input::PeerConnected { peer: to, address: format!("{to}:1234") };
        self.handle_inputs(from, vec![input])
    }

    /// Drops the messages in flight on `link`, and tells its sender that the connection is closed.
    pub fn disconnect(&mut self, link: Direction) -> Result<(), String> {
        self.in_flight.retain(|envelope| envelope.link != link);

        let (from, to) = link;
        let input = Input::PeerLost { peer: to, why: Reason::Closed };
        self.handle_inputs(from, vec![input])
    }

    /// Makes a running node print a log line for an injected fault. Does nothing unless the cluster is in `story_mode`.
    pub fn log_fault(&mut self, id: NodeId, fault: &Fault) {
        if !self.story_mode {
            return;
        }
        let Some(raft) = self.raft(id) else { return };

        let kind = EventKind::Fault { text: fault.log_text(&fault.meaning()) };
        let event = Event { at: self.now, node: id, term: raft.current_term(), role: raft.role(), kind };
        self.log(event);
    }
}

// The effects of a crash.
impl VirtualNode {
    /// Writes the first `record_count` records of `batch`. A batch that installs a snapshot is written completely or
    /// not at all.
    fn write_partially(&mut self, batch: &Batch, record_count: usize) -> Result<(), String> {
        let is_incomplete = record_count < batch.records.len();
        if is_incomplete && batch.snapshot.is_some() {
            return Ok(());
        }

        let records = batch.records.iter().take(record_count).cloned().collect();
        self.write(records, batch.snapshot)
    }

    /// Replaces this node with a stopped one that has the same disk, and continues its sequence of election timeouts.
    fn erase_memory(&mut self) {
        let mut stopped = VirtualNode::new(self.config.clone());
        stopped.synced = std::mem::take(&mut self.synced);
        stopped.snapshot = self.snapshot.take();
        stopped.timeout_count = self.timeout_count;
        *self = stopped;
    }
}
