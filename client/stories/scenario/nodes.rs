//! Starts or connects to the nodes for a scenario, and merges their log output into one queue.
//!
//! There are two kinds of cluster. A *temporary* cluster consists of child processes that are started for one scenario.
//! An *existing* cluster was started by the user, and keeps running afterwards. Its log output is streamed over the
//! network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use raft_lab::settings::cluster::Cluster;
use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::local_node::{Process, node_arguments};
use crate::log_output::feed::{BacklogMode, FeedItem, watch_nodes};
use crate::net::Config;
use crate::net::status::{PolledNode, SizeMismatch, check_one_cluster, poll_all, statuses_of};
use crate::os::temp_dir::TempDir;
use crate::terminal::advice::warn_of_size_mismatch;
use crate::terminal::options::loopback_cluster;
use crate::terminal::output::Failure;

/// The maximum number of queued log lines. When the queue is full, the threads that read the nodes' output block.
const QUEUE_CAPACITY: usize = 20_000;
/// The first port for temporary clusters. The range lies below the ephemeral ports, so that the operating system does
/// not give a stopped node's port to another program before the node restarts.
const FIRST_PORT: u16 = 30_000;
/// The port range is divided into blocks. A scenario reserves a block by listening on the block's first port.
const PORTS_PER_BLOCK: u16 = 10;
const PORT_BLOCK_COUNT: u64 = 270;
/// The number of randomly chosen blocks that a scenario tries to reserve before it gives up.
const MAX_RESERVATION_ATTEMPTS: u64 = 2 * PORT_BLOCK_COUNT;

/// The nodes of one scenario.
pub struct ScenarioNodes {
    /// The ids and addresses of the nodes.
    pub cluster: Cluster,
    /// `None` for an existing cluster.
    temporary: Option<TemporaryCluster>,
    /// The queue of log lines. It also reports when a connection opens or closes, and when a child process exits.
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
        let (reservation, cluster) = reserve_port_block(size)?;
        let temporary = TemporaryCluster {
            node_flags,
            processes: BTreeMap::new(),
            data_dir: TempDir::new()?,
            _port_reservation: reservation,
        };

        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        Ok(ScenarioNodes { cluster, temporary: Some(temporary), receiver, sender })
    }

    /// Attaches to an existing cluster, and waits until the log output of each reachable node is being streamed.
    pub fn attach(config: &Config) -> Result<ScenarioNodes, Failure> {
        let polled = poll_all(config)?;
        if let Some(mismatch) = SizeMismatch::find(&config.cluster, statuses_of(&polled)) {
            warn_of_size_mismatch(mismatch);
        }

        // A story writes to the nodes directly, so each of them must be in the cluster.
        check_one_cluster(&polled)?;

        // The user may list the addresses in any order, so use the ids that the nodes report.
        let cluster = cluster_of(&polled)?;

        // Watch only the reachable nodes. A thread that watches a stopped node keeps trying to connect, so it would
        // keep running after the scenario has ended.
        let reachable: BTreeSet<NodeId> = statuses_of(&polled).map(|status| status.node).collect();
        let reachable_members = cluster.members().filter(|(node, _)| reachable.contains(node));
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        // A node first sends the lines from before the scenario (its backlog). As one item, they are easy to ignore.
        watch_nodes(reachable_members, BacklogMode::OneItem, &sender)?;

        wait_for_connection_attempts(reachable, &receiver);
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
        let process = Process::start(node, arguments, self.sender.clone())?;
        temporary.processes.insert(node, process);
        Ok(())
    }

    /// Kills a node of a temporary cluster, like `kill -9`. Does nothing for an existing cluster.
    pub fn kill(&mut self, node: NodeId) {
        let Some(temporary) = &mut self.temporary else { return };
        if let Some(process) = temporary.processes.get_mut(&node) {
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
        let temporary = self.temporary.as_mut()?;
        let mut process = temporary.processes.remove(&node)?;

        // `is_running` does not ask the operating system. It stays true until `kill` or `reap` is called.
        let exited_by_itself = process.is_running();
        let exit_reason = process.reap();
        if exited_by_itself { Some(exit_reason) } else { None }
    }
}

/// Reserves a random block of ports for `size` nodes. Returns the listener on the block's first port, and the addresses
/// for the nodes, which use the following ports.
fn reserve_port_block(size: u64) -> Result<(TcpListener, Cluster), Failure> {
    let mut rng = Random::from_os();
    for _ in 0..MAX_RESERVATION_ATTEMPTS {
        let block_index = rng.below(PORT_BLOCK_COUNT) as u16;
        if let Some(block) = try_reserve_block(FIRST_PORT + PORTS_PER_BLOCK * block_index, size) {
            return Ok(block);
        }
    }

    let last_port = FIRST_PORT + PORTS_PER_BLOCK * PORT_BLOCK_COUNT as u16;
    Err(Failure::Failed(format!("no {size} consecutive free ports on 127.0.0.1 from {FIRST_PORT} to {last_port}")))
}

/// Reserves the block that starts at `first_port`. Returns `None` if one of the needed ports is in use.
fn try_reserve_block(first_port: u16, size: u64) -> Option<(TcpListener, Cluster)> {
    let reservation = TcpListener::bind(("127.0.0.1", first_port)).ok()?;
    let cluster = loopback_cluster(first_port + 1, size).ok()?;

    let are_node_ports_free = cluster.members().all(|(_, address)| TcpListener::bind(address).is_ok());
    if are_node_ports_free { Some((reservation, cluster)) } else { None }
}

/// Builds the member list from the ids and addresses of the polled nodes.
fn cluster_of(polled: &[PolledNode]) -> Result<Cluster, Failure> {
    // Each member has the form `2=127.0.0.1:26002`.
    let members: Vec<String> = polled.iter().map(|member| format!("{}={}", member.node.0, member.address)).collect();
    Cluster::parse(&members.join(",")).map_err(Failure::Usage)
}

/// Waits until the connection to each of the `pending_nodes` has been opened or has failed. Discards the log lines that
/// arrive in the meantime.
fn wait_for_connection_attempts(mut pending_nodes: BTreeSet<NodeId>, receiver: &Receiver<FeedItem>) {
    while !pending_nodes.is_empty() {
        if let Ok(FeedItem::Connected(node) | FeedItem::Disconnected { node, .. }) = receiver.recv() {
            pending_nodes.remove(&node);
        }
    }
}
