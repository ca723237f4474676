//! Manages the nodes for a scripted test (a *scenario*). There are two kinds of cluster. A *temporary* cluster consists
//! of child processes that are started for one scenario. An *existing* cluster was started by the user.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use raft_lab::settings::cluster::Cluster;
use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::net::feed::{FeedItem, watch_nodes};
use crate::net::process::{Process, node_arguments};
use crate::net::status::{loopback_cluster, poll_all, statuses_of};
use crate::net::temp_dir::TempDir;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The maximum number of queued log lines. When the queue is full, the threads that read the nodes' output block.
const QUEUE_CAPACITY: usize = 20_000;
/// The first port for temporary clusters. The range lies below the ephemeral ports, so that the operating system does
/// not give a stopped node's port to another program before the node restarts.
const FIRST_PORT: u16 = 30_000;
/// The port range is divided into blocks. A scenario reserves a block by listening on the block's first port.
const PORTS_PER_BLOCK: u16 = 10;
const PORT_BLOCK_COUNT: u64 = 270;

pub struct ScenarioNodes {
    pub cluster: Cluster,
    /// `None` for an existing cluster.
    temporary: Option<TemporaryCluster>,
    receiver: Receiver<FeedItem>,
    sender: SyncSender<FeedItem>,
}

/// A cluster of child processes that exists only for one scenario.
struct TemporaryCluster {
    node_flags: Vec<String>,
    /// Must be declared before `data_dir`: fields are dropped in declaration order, and the processes must exit before
    /// their data is deleted.
    processes: BTreeMap<NodeId, Process>,
    data_dir: TempDir,
    /// Reserves the block of ports until it is dropped.
    _port_reservation: TcpListener,
}

impl ScenarioNodes {
    /// Creates a temporary cluster of `size` nodes, each with the command-line flags `node_flags`. Does not start the
    /// nodes.
    pub fn temporary(size: u64, node_flags: Vec<String>) -> Result<ScenarioNodes, Failure> {
        let mut rng = Random::from_os();
        let (reservation, cluster) =
            (0..2 * PORT_BLOCK_COUNT).find_map(|_| reserve_port_block(&mut rng, size)).ok_or_else(|| {
                let last_port = FIRST_PORT + PORTS_PER_BLOCK * PORT_BLOCK_COUNT as u16;
                Failure::Failed(format!(
                    "no {size} consecutive free ports on 127.0.0.1 from {FIRST_PORT} to {last_port}"
                ))
            })?;
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        let temporary = TemporaryCluster {
            node_flags,
            processes: BTreeMap::new(),
            data_dir: TempDir::new()?,
            _port_reservation: reservation,
        };
        Ok(ScenarioNodes { cluster, temporary: Some(temporary), receiver, sender })
    }

    /// Attaches to an existing cluster, and waits until the log output of each reachable node is being streamed.
    pub fn attach(options: &Options) -> Result<ScenarioNodes, Failure> {
        // The user may list the addresses in any order, so ask each node for its id.
        let polled = poll_all(options);
        let addresses: Vec<String> =
            polled.iter().map(|member| format!("{}={}", member.node.0, member.address)).collect();
        let cluster = Cluster::parse(&addresses.join(",")).map_err(Failure::Usage)?;
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        // Watch only the reachable nodes. A thread that watches a stopped node keeps trying to connect, so it would
        // keep running after the scenario has ended.
        let mut awaiting_connection: BTreeSet<NodeId> = statuses_of(&polled).map(|status| status.node).collect();
        watch_nodes(cluster.members().filter(|(node, _)| awaiting_connection.contains(node)), false, &sender)?;
        while !awaiting_connection.is_empty() {
            if let Ok(FeedItem::Connected(node) | FeedItem::Disconnected(node, ..)) = receiver.recv() {
                awaiting_connection.remove(&node);
            }
        }
        Ok(ScenarioNodes { cluster, temporary: None, receiver, sender })
    }

    pub fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    /// Returns a sender with which other threads can queue log lines for [`ScenarioNodes::receive`].
    pub fn sender(&self) -> SyncSender<FeedItem> {
        self.sender.clone()
    }

    /// Returns the next log line or connection event of any node, or `None` on timeout.
    pub fn receive(&self, timeout: Duration) -> Option<FeedItem> {
        // Any error is a timeout. The channel cannot be disconnected, because `self` holds a sender.
        self.receiver.recv_timeout(timeout).ok()
    }

    /// Starts a node of a temporary cluster. Does nothing for an existing cluster.
    pub fn start(&mut self, node: NodeId) -> Result<(), Failure> {
        let Some(temporary) = &mut self.temporary else { return Ok(()) };
        let arguments = node_arguments(&self.cluster, node, &temporary.data_dir.path, &temporary.node_flags);
        temporary.processes.insert(node, Process::start(node, arguments, self.sender.clone())?);
        Ok(())
    }

    /// Kills a node of a temporary cluster, like `kill -9`. Does nothing for an existing cluster.
    pub fn kill(&mut self, node: NodeId) {
        if let Some(process) = self.temporary.as_mut().and_then(|temporary| temporary.processes.get_mut(&node)) {
            process.kill();
        }
    }

    /// Returns true if the node has a child process that has not been reaped. Until then, more of its log lines may
    /// arrive.
    pub fn has_process(&self, node: NodeId) -> bool {
        self.temporary.as_ref().is_some_and(|temporary| temporary.processes.contains_key(&node))
    }

    /// Reaps the node's exited child process. Returns a description of the exit status, unless the process was stopped
    /// by [`ScenarioNodes::kill`].
    pub fn reap_exited(&mut self, node: NodeId) -> Option<String> {
        let mut process = self.temporary.as_mut()?.processes.remove(&node)?;
        // `is_running` returns the recorded state. It is still true if the process has exited by itself.
        let was_killed = !process.is_running();
        let exit_reason = process.reap();
        (!was_killed).then_some(exit_reason)
    }
}

/// Tries to reserve a random block of ports. Returns the listener on its first port, and a cluster that uses the
/// following ports.
fn reserve_port_block(rng: &mut Random, size: u64) -> Option<(TcpListener, Cluster)> {
    let first_port = FIRST_PORT + PORTS_PER_BLOCK * rng.below(PORT_BLOCK_COUNT) as u16;
    let reservation = TcpListener::bind(("127.0.0.1", first_port)).ok()?;
    let cluster = loopback_cluster(first_port + 1, size).ok()?;
    let is_free = cluster.members().all(|(_, address)| TcpListener::bind(address).is_ok());
    is_free.then_some((reservation, cluster))
}
