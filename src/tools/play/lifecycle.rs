//! Starts, connects, crashes and restarts simulated nodes.
//!
//! A *story* is a script that a user writes. It runs the cluster in `story_mode`: connections open and close by
//! themselves, and faults are logged. Most tests leave this mode off. A *hello* is the handshake on a connection. It
//! includes the id of the sender's disk, so that peers notice when a node has lost its data.

use std::time::Duration;

use super::bugs::Bug;
use super::members::Direction;
use super::state::{Snapshot, TraceItem, VirtualCluster, VirtualNode};
use crate::event::{Event, EventKind, PeerState, Reason, StartSettings};
use crate::policy::Window;
use crate::raft::ready::{Input, Unsynced};
use crate::raft::rules::Paper;
use crate::raft::{Config, Raft};
use crate::store::Store;
use crate::text::random::Random;
use crate::types::{Disk, DiskId, EntryId, Hello, NodeId};
use crate::wire::fault::Fault;

/// The time of day at which a story starts: 07:28:12.417.
pub const START_TIME: Duration = Duration::from_millis(26_892_417);
/// The virtual time that one step of a node takes.
const STEP_DURATION: Duration = Duration::from_micros(700);

impl VirtualCluster {
    /// Creates the cluster for a story, with all nodes started and connected.
    pub fn for_story(size: u64, pre_vote: bool, bug: Option<Bug>, disk_seed: u64) -> Result<VirtualCluster, String> {
        // Send one entry per message, as in the paper's figures.
        let window = Window { entries: 1, ..Window::default() };
        let mut cluster = VirtualCluster {
            story_mode: true,
            now: START_TIME,
            step_duration: STEP_DURATION,
            bug,
            disk_seed,
            window,
            ..VirtualCluster::default()
        };
        cluster.start_all(size, pre_vote)?;
        cluster.members().links().into_iter().try_for_each(|link| cluster.connect(link))?;
        Ok(cluster)
    }

    pub fn start_all(&mut self, size: u64, pre_vote: bool) -> Result<(), String> {
        for id in (1..=size).map(NodeId) {
            let election_timeout = (Duration::from_secs(6), Duration::from_secs(10));
            let heartbeat_interval = Duration::from_secs(2);
            let (disk, settings) = if self.story_mode {
                let settings = StartSettings::Known { election_timeout, heartbeat_interval, pre_vote, faults: true };
                (Random::from_seed(self.disk_seed << 8 | id.0).next_u64(), settings)
            } else {
                (id.0, format!("pre-vote {}", if pre_vote { "on" } else { "off" }).into())
            };
            let config = Config {
                id,
                size,
                disk: DiskId(disk),
                new_disk: true,
                pre_vote,
                election_timeout,
                heartbeat_interval,
                settings,
                rules: self.bug.map_or(&Paper, Bug::rules),
            };
            self.nodes.insert(id, VirtualNode::new(config));
            self.start(id)?;
        }
        self.ids().into_iter().try_for_each(|id| self.exchange_hellos(id))
    }

    fn start(&mut self, id: NodeId) -> Result<(), String> {
        self.now += self.step_duration;
        let (now, window) = (self.now, self.window);
        let node = self.node(id);
        if node.raft.is_some() {
            return Err(format!("{id} is already running"));
        }
        node.store = node.snapshot.as_ref().map_or_else(|| Ok(Store::new()), Snapshot::read)?;
        let meta = node.snapshot.as_ref().map(|snapshot| snapshot.meta);
        let (mut raft, ready) = Raft::new(node.config.clone(), node.synced.clone(), meta, now);
        raft.set_window(window);
        node.raft = Some(raft);
        node.config.new_disk = false;
        self.handle_ready(id, ready)
    }

    /// Restarts a node from its disk, and connects it to all reachable peers.
    pub fn restart(&mut self, id: NodeId) -> Result<(), String> {
        // A restart counts as a move in the user's score.
        self.trace.push(TraceItem::Move);
        self.start(id)?;
        // A real node forgets its faults, but a story's links stay cut. Log them again, so that the output shows it.
        let cut_links = self.members().links().into_iter().filter(|link| link.0 == id && self.cuts.contains(link));
        self.cut(&cut_links.collect::<Vec<_>>());
        self.exchange_hellos(id)?;
        self.live_links(id).into_iter().try_for_each(|link| self.connect(link))
    }

    /// Crashes a node. If a write is not synced yet, only its first `surviving_records` reach the disk. A write that
    /// installs a snapshot survives completely or not at all.
    pub fn crash(&mut self, id: NodeId, surviving_records: usize) -> Result<(), String> {
        if self.raft(id).is_none() {
            return Err(format!("{id} is already down"));
        }
        self.trace.push(TraceItem::Move);
        self.log_fault(id, &Fault::Crash { back_after: None });
        let live_links = self.live_links(id);
        let forgets_vote = self.bug == Some(Bug::ForgetsVote);
        let node = self.node(id);
        if let Some(batch) = node.pending_sync.take().as_ref().and_then(Unsynced::batch)
            && (surviving_records >= batch.records.len() || batch.installs.is_none())
        {
            node.write(batch.records.iter().take(surviving_records).cloned().collect(), batch.installs)?;
        }
        if forgets_vote {
            node.synced.voted_for = None;
        }
        let (synced, snapshot) = (std::mem::take(&mut node.synced), node.snapshot.take());
        let timeout_count = node.timeout_count;
        *node = VirtualNode { synced, snapshot, timeout_count, ..VirtualNode::new(node.config.clone()) };
        live_links.into_iter().filter(|link| link.1 == id).try_for_each(|link| self.disconnect(link))
    }

    /// Returns the uncut links, as `(from, to)`, between `id` and other running nodes. Empty unless the cluster is in
    /// `story_mode`.
    fn live_links(&self, id: NodeId) -> Vec<Direction> {
        let is_running = |node| self.raft(node).is_some();
        let is_usable = |link: &Direction| is_running(link.0) && is_running(link.1) && !self.cuts.contains(link);
        let links = self.members().links().into_iter().filter(|link| link.0 == id || link.1 == id);
        links.filter(|link| self.story_mode && is_usable(link)).collect()
    }

    /// Exchanges hellos, which carry the disk ids, between `id` and each reachable peer.
    fn exchange_hellos(&mut self, id: NodeId) -> Result<(), String> {
        for peer in self.ids() {
            let is_cut = self.cuts.contains(&(id, peer)) || self.cuts.contains(&(peer, id));
            if peer == id || is_cut || self.raft(peer).is_none() {
                continue;
            }
            for (receiver, sender) in [(id, peer), (peer, id)] {
                let hello = self.hello(sender);
                self.handle_inputs(receiver, vec![Input::Hello { hello }])?;
            }
        }
        Ok(())
    }

    /// Builds the node's hello from the state on its disk.
    pub fn hello(&mut self, id: NodeId) -> Hello {
        let VirtualNode { config, synced, .. } = self.node(id);
        // If the log records this disk, use that record: `since` is set if the disk has replaced a lost one.
        let recorded = synced.identity.disks.get(&id).filter(|recorded| recorded.id == config.disk);
        let disk = recorded.copied().unwrap_or(Disk { id: config.disk, since: EntryId::ZERO });
        Hello { node: id, size: config.size, cluster: synced.identity.cluster, disk }
    }

    pub fn connect(&mut self, link: Direction) -> Result<(), String> {
        let input = Input::Peer { peer: link.1, state: PeerState::Connected, why: format!("{}:1234", link.1).into() };
        self.handle_inputs(link.0, vec![input])
    }

    /// Closes a connection, and drops the messages in flight on it.
    pub fn disconnect(&mut self, link: Direction) -> Result<(), String> {
        self.in_flight.retain(|envelope| envelope.link != link);
        let input = Input::Peer { peer: link.1, state: PeerState::Lost, why: Reason::Closed };
        self.handle_inputs(link.0, vec![input])
    }

    /// Makes the node print a log line for an injected fault. Does nothing unless the cluster is in `story_mode`.
    pub fn log_fault(&mut self, id: NodeId, fault: &Fault) {
        if let Some(raft) = self.raft(id).filter(|_| self.story_mode) {
            let fact = EventKind::Fault { text: fault.log_text(&fault.meaning()) };
            let event = Event { at: self.now, node: id, term: raft.current_term(), role: raft.role(), fact };
            self.log(event);
        }
    }
}
