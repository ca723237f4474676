//! Manages the nodes of a scenario: either a temporary cluster of local processes, or a running cluster that the user
//! specifies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use raft_lab::settings::cluster::Cluster;
use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::net::feed::{FeedItem, watch};
use crate::net::process::{Process, arguments};
use crate::net::status::{loopback_cluster, poll_all, statuses_of};
use crate::net::temp_dir::TempDir;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The most lines that may wait here. After that the nodes wait.
const QUEUE_CAPACITY: usize = 20_000;
/// The ports of own nodes. A node that starts again must find its port free. So they are below the ports that the
/// system gives to outgoing connections, and each scenario has a block of them: it listens on the first one until it
/// ends.
const FIRST_PORT: u16 = 30_000;
const PORTS_PER_BLOCK: u16 = 10;
const PORT_BLOCKS: u64 = 270;

pub struct ScenarioNodes {
    pub cluster: Cluster,
    /// `None`: the nodes belong to a cluster that the user has named.
    temporary: Option<TemporaryCluster>,
    receiver: Receiver<FeedItem>,
    sender: SyncSender<FeedItem>,
}

/// The processes of this scenario.
struct TemporaryCluster {
    settings: Vec<String>,
    /// Must be declared before `data_dir`: fields are dropped in declaration order, and the processes must exit before
    /// their data is deleted.
    processes: BTreeMap<NodeId, Process>,
    data_dir: TempDir,
    /// Reserves the ports.
    _port_reservation: TcpListener,
}

impl ScenarioNodes {
    /// `size` own nodes with these settings; none of them runs yet.
    pub fn temporary(size: u64, settings: Vec<String>) -> Result<ScenarioNodes, Failure> {
        let mut rng = Random::from_os();
        let (reservation, cluster) =
            (0..2 * PORT_BLOCKS).find_map(|_| reserve_port_block(&mut rng, size)).ok_or_else(|| {
                let last_port = FIRST_PORT + PORTS_PER_BLOCK * PORT_BLOCKS as u16;
                Failure::Failed(format!(
                    "no {size} consecutive free ports on 127.0.0.1 from {FIRST_PORT} to {last_port}"
                ))
            })?;
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        let temporary = TemporaryCluster {
            settings,
            processes: BTreeMap::new(),
            data_dir: TempDir::new()?,
            _port_reservation: reservation,
        };
        Ok(ScenarioNodes { cluster, temporary: Some(temporary), receiver, sender })
    }

    /// The nodes of a running cluster. This waits until it is connected to each of them, to hear its lines.
    pub fn attach(options: &Options) -> Result<ScenarioNodes, Failure> {
        // The user's list need not be in the order of the nodes.
        let polled = poll_all(options);
        let addresses: Vec<String> =
            polled.iter().map(|member| format!("{}={}", member.node.0, member.address)).collect();
        let cluster = Cluster::parse(&addresses.join(",")).map_err(Failure::Usage)?;
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        // A thread that watches a dead node would go on after the scenario, until that node is back.
        let mut pending: BTreeSet<NodeId> = statuses_of(&polled).map(|status| status.node).collect();
        watch(cluster.members().filter(|(node, _)| pending.contains(node)), false, &sender)?;
        while !pending.is_empty() {
            if let Ok(FeedItem::Connected(node) | FeedItem::Disconnected(node, _)) = receiver.recv() {
                pending.remove(&node);
            }
        }
        Ok(ScenarioNodes { cluster, temporary: None, receiver, sender })
    }

    pub fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    /// Threads of the scenario can add lines of their own.
    pub fn sender(&self) -> SyncSender<FeedItem> {
        self.sender.clone()
    }

    /// The next item, if there is one within this time.
    pub fn receive(&self, timeout: Duration) -> Option<FeedItem> {
        // This side holds a sender too, so the channel never closes.
        self.receiver.recv_timeout(timeout).ok()
    }

    /// Starts an own node.
    pub fn start(&mut self, node: NodeId) -> Result<(), Failure> {
        let Some(temporary) = &mut self.temporary else { return Ok(()) };
        let arguments = arguments(&self.cluster, node, &temporary.data_dir.path, &temporary.settings);
        temporary.processes.insert(node, Process::start(node, arguments, self.sender.clone())?);
        Ok(())
    }

    /// Kills an own node with `kill -9`.
    pub fn kill(&mut self, node: NodeId) {
        if let Some(process) = self.temporary.as_mut().and_then(|temporary| temporary.processes.get_mut(&node)) {
            process.kill();
        }
    }

    /// Whether an own process of this node runs, or its last lines may still come.
    pub fn has_process(&self, node: NodeId) -> bool {
        self.temporary.as_ref().is_some_and(|temporary| temporary.processes.contains_key(&node))
    }

    /// Removes an own process that has ended. Returns how it ended, if not by [`ScenarioNodes::kill`].
    pub fn reap_exited(&mut self, node: NodeId) -> Option<String> {
        let mut process = self.temporary.as_mut()?.processes.remove(&node)?;
        let was_killed = !process.is_running();
        let exit_reason = process.reap();
        (!was_killed).then_some(exit_reason)
    }
}

/// Free ports: this program holds the first, and the nodes get those after it.
fn reserve_port_block(rng: &mut Random, size: u64) -> Option<(TcpListener, Cluster)> {
    let first_port = FIRST_PORT + PORTS_PER_BLOCK * rng.below(PORT_BLOCKS) as u16;
    let reservation = TcpListener::bind(("127.0.0.1", first_port)).ok()?;
    let cluster = loopback_cluster(first_port + 1, size).ok()?;
    let is_free = cluster.members().all(|(_, address)| TcpListener::bind(address).is_ok());
    is_free.then_some((reservation, cluster))
}
