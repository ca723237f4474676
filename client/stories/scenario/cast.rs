//! Manages the nodes of a scenario: either a temporary cluster of local processes, or a running cluster that the user
//! specifies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use raft_lab::settings::cluster::Cluster;
use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use crate::reach::feed::{FeedItem, watch};
use crate::reach::folder::TempFolder;
use crate::reach::process::{Process, arguments};
use crate::reach::status::{answers, ask_all, on_loopback};
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The most lines that may wait here. After that the nodes wait.
const QUEUE: usize = 20_000;
/// The ports of own nodes. A node that starts again must find its port free. So they are below the ports that the
/// system gives to outgoing connections, and each scenario has a block of them: it listens on the first one until it
/// ends.
const FIRST_PORT: u16 = 30_000;
const BLOCK: u16 = 10;
const BLOCKS: u64 = 270;

pub struct Cast {
    pub cluster: Cluster,
    /// `None`: the nodes belong to a cluster that the user has named.
    own: Option<OwnNodes>,
    heard: Receiver<FeedItem>,
    sender: SyncSender<FeedItem>,
}

/// The processes of this scenario.
struct OwnNodes {
    settings: Vec<String>,
    /// This field must stand before `data`: Rust drops fields in their order, and the processes must end before their
    /// data is deleted.
    processes: BTreeMap<NodeId, Process>,
    data: TempFolder,
    /// Reserves the ports.
    _block: TcpListener,
}

impl Cast {
    /// `size` own nodes with these settings; none of them runs yet.
    pub fn own(size: u64, settings: Vec<String>) -> Result<Cast, Failure> {
        let mut random = Random::from_os();
        let (block, cluster) = (0..2 * BLOCKS).find_map(|_| free_block(&mut random, size)).ok_or_else(|| {
            let last = FIRST_PORT + BLOCK * BLOCKS as u16;
            Failure::NotDone(format!("no {size} consecutive free ports on 127.0.0.1 from {FIRST_PORT} to {last}"))
        })?;
        let (sender, heard) = sync_channel(QUEUE);
        let own = OwnNodes { settings, processes: BTreeMap::new(), data: TempFolder::new()?, _block: block };
        Ok(Cast { cluster, own: Some(own), heard, sender })
    }

    /// The nodes of a running cluster. This waits until it is connected to each of them, to hear its lines.
    pub fn given(options: &Options) -> Result<Cast, Failure> {
        // The user's list need not be in the order of the nodes.
        let polled = ask_all(options);
        let places: Vec<String> = polled.iter().map(|one| format!("{}={}", one.node.0, one.address)).collect();
        let cluster = Cluster::parse(&places.join(",")).map_err(Failure::Usage)?;
        let (sender, heard) = sync_channel(QUEUE);
        // A thread that watches a dead node would go on after the scenario, until that node is back.
        let mut sought: BTreeSet<NodeId> = answers(&polled).map(|status| status.node).collect();
        watch(cluster.members().filter(|(node, _)| sought.contains(node)), false, &sender)?;
        while !sought.is_empty() {
            if let Ok(FeedItem::Found(node) | FeedItem::Lost(node, _)) = heard.recv() {
                sought.remove(&node);
            }
        }
        Ok(Cast { cluster, own: None, heard, sender })
    }

    pub fn is_own(&self) -> bool {
        self.own.is_some()
    }

    /// Threads of the scenario can add lines of their own.
    pub fn sender(&self) -> SyncSender<FeedItem> {
        self.sender.clone()
    }

    /// The next item, if there is one within this time.
    pub fn hear(&self, limit: Duration) -> Option<FeedItem> {
        // This side holds a sender too, so the channel never closes.
        self.heard.recv_timeout(limit).ok()
    }

    /// Starts an own node.
    pub fn start(&mut self, node: NodeId) -> Result<(), Failure> {
        let Some(own) = &mut self.own else { return Ok(()) };
        let arguments = arguments(&self.cluster, node, &own.data.path, &own.settings);
        own.processes.insert(node, Process::start(node, arguments, self.sender.clone())?);
        Ok(())
    }

    /// Kills an own node with `kill -9`.
    pub fn kill(&mut self, node: NodeId) {
        if let Some(process) = self.own.as_mut().and_then(|own| own.processes.get_mut(&node)) {
            process.kill();
        }
    }

    /// Whether an own process of this node runs, or its last lines may still come.
    pub fn has(&self, node: NodeId) -> bool {
        self.own.as_ref().is_some_and(|own| own.processes.contains_key(&node))
    }

    /// Removes an own process that has ended. Returns how it ended, if not by [`Cast::kill`].
    pub fn ended(&mut self, node: NodeId) -> Option<String> {
        let mut gone = self.own.as_mut()?.processes.remove(&node)?;
        let expected = !gone.is_running();
        let how = gone.reap();
        (!expected).then_some(how)
    }
}

/// Free ports: this program holds the first, and the nodes get those after it.
fn free_block(random: &mut Random, size: u64) -> Option<(TcpListener, Cluster)> {
    let first = FIRST_PORT + BLOCK * random.below(BLOCKS) as u16;
    let block = TcpListener::bind(("127.0.0.1", first)).ok()?;
    let cluster = on_loopback(first + 1, size).ok()?;
    let is_free = cluster.members().all(|(_, address)| TcpListener::bind(address).is_ok());
    is_free.then_some((block, cluster))
}
