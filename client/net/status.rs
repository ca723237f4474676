//! Polls the nodes for their status, and discovers which node is at which address.
//!
//! A node that has lost its disk is *untrusted*. Its votes do not count until the user *readmits* it with `client
//! readmit`, which commits a log entry that registers the new disk.

use std::sync::Once;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::event::notice::NotReady;
use raft_lab::session::endpoints::{PROBE_TIMEOUT, next_attempt_timeout};
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::types::{ClusterId, Distrust, EntryId, MAX_CLUSTER_SIZE, MAX_NUMBER, NodeId};
use raft_lab::wire::client::{Answer, ErrorCode, NodeStatus, Request};
use raft_lab::wire::fault::Fault;
use raft_lab::wire::{cluster_id, timers};

use crate::net::connection::Connection;
use crate::net::thread::start_thread;
use crate::terminal::container;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::{Failure, print_stderr};
use crate::terminal::runner::FIRST_LOCAL_PORT;

/// The timeout for a reply from a guessed address during discovery.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The lower bound of a node's default election timeout.
pub const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// The result of requesting a node's status.
pub struct PolledNode {
    pub node: NodeId,
    pub address: String,
    pub status: Result<NodeStatus, NoAnswer>,
    /// The open connection, for further requests. `None` if the node has not replied.
    pub connection: Option<Connection>,
    /// True if the node replied, or the attempt failed well before its timeout. In both cases, a retry with a longer
    /// timeout is pointless.
    finished_before_timeout: bool,
}

/// The parts of a node's state that its `status` reply does not include. A field is `None` if it does not apply, if the
/// node did not reply, or if the node is too old to support the request.
#[derive(Default)]
pub struct NodeDetails {
    pub faults: Option<Vec<Fault>>,
    /// The duration of the current disk sync.
    pub sync_duration: Option<Duration>,
    /// The reason why the node rejects all reads and writes.
    pub busy_reason: Option<String>,
    /// The committed entry that the node has lost.
    pub missing_entry: Option<EntryId>,
    pub cluster_id: Option<ClusterId>,
}

impl PolledNode {
    pub fn query_details(&mut self) -> NodeDetails {
        let faults = self.connection.as_mut().and_then(query_active_faults);
        NodeDetails {
            faults,
            sync_duration: self.query_sync_duration(),
            busy_reason: self.query_busy_reason(),
            missing_entry: self.query_missing_entry(),
            // This comes last, because an older node closes the connection after a request that it does not know.
            cluster_id: self.query_cluster_id(),
        }
    }

    /// Returns how long the node's current disk sync has been running. Returns `None` if the node does not reply, or if
    /// its version does not support the request.
    pub fn query_sync_duration(&mut self) -> Option<Duration> {
        if let Answer::Disk { syncing } = self.request(&Request::Disk)? { Some(syncing) } else { None }
    }

    /// Returns the reason if the node is rejecting requests as "busy". A `session` request serves as the probe, because
    /// it has no side effects, is not logged, and does not wait for the disk.
    fn query_busy_reason(&mut self) -> Option<String> {
        let answer = self.request(&Request::Session)?;
        if let Answer::Error { code: ErrorCode::Busy, text } = answer { Some(text) } else { None }
    }

    /// Returns the id of the committed entry that the node has lost, if any. The status does not contain the id, so
    /// this method attempts a read. The node rejects the read with an error message that names the entry.
    fn query_missing_entry(&mut self) -> Option<EntryId> {
        self.status.as_ref().ok().filter(|status| status.has_missing_entry())?;
        let answer = self.request(&Request::Log { from: MAX_NUMBER, local: true })?;
        let NotReady::MissingEntry { id } = NotReady::parse(answer.why_not_ready()?)?;
        Some(id)
    }

    /// Returns the ID of the node's cluster. Does not ask a node that is connected to all peers: nodes of different
    /// clusters reject each other's connections, and an older node would log the request as invalid.
    fn query_cluster_id(&mut self) -> Option<ClusterId> {
        let status = self.status.as_ref().ok()?;
        if status.peers.iter().all(|(_, is_connected)| *is_connected) {
            return None;
        }

        let mut connection = self.connection.take()?;
        let id = cluster_id::parse_response(request_line(&mut connection, cluster_id::REQUEST)?);
        self.connection = Some(connection);
        id
    }

    fn request(&mut self, request: &Request) -> Option<Answer> {
        // Put the connection back only on success. After an error, a late reply could be mistaken for the reply to the
        // next request.
        let mut connection = self.connection.take()?;
        let answer = connection.request(request, connection.request_timeout).ok()?;
        self.connection = Some(connection);
        Some(answer)
    }
}

/// Returns the injected faults that are active on the node. Returns `None` if the node does not reply, or if its
/// version does not support the request.
pub fn query_active_faults(connection: &mut Connection) -> Option<Vec<Fault>> {
    connection.send([&Request::Faults]).ok()?;
    let mut faults = Vec::new();
    loop {
        match connection.receive(connection.request_timeout).ok()? {
            Answer::InForce(fault) => faults.push(fault),
            Answer::EndOfFaults => return Some(faults),
            _ => return None,
        }
    }
}

/// Returns the lower bound of the node's election timeout, or the default if the node does not report it.
pub fn query_election_timeout(connection: Option<&mut Connection>) -> Duration {
    let response = connection.and_then(|connection| request_line(connection, timers::REQUEST));
    response.and_then(timers::election_timeout).unwrap_or(DEFAULT_ELECTION_TIMEOUT)
}

/// Sends a request that is not a [`Request`], and returns the line of its reply.
fn request_line<'a>(connection: &'a mut Connection, request: &str) -> Option<&'a str> {
    connection.send_lines(&format!("{request}\n")).ok()?;
    connection.receive_line(connection.request_timeout).ok()?
}

/// Polls all nodes in parallel. A node that does not reply in time appears in the result with an error.
pub fn poll_all(options: &Options) -> Vec<PolledNode> {
    poll_with_retries(options, |_, _| false)
}

/// Finds the node with the given id. Polls all addresses, because the user's list need not be ordered by node id.
pub fn find_node(options: &Options, node: NodeId) -> Result<PolledNode, NoAnswer> {
    let polled = poll_with_retries(options, |_, status| status.node == node);
    polled.into_iter().find(|polled| polled.node == node).ok_or("not found at any address of the cluster".into())
}

/// Polls all nodes, and retries with a longer timeout while any node times out. Returns early if `is_wanted` accepts a
/// reply.
///
/// If at least one node replies, the total wait is only a tenth of `options.timeout`, because the silent nodes are
/// probably frozen. If no node replies, the client's own network or DNS may be slow, so the full timeout applies.
fn poll_with_retries(options: &Options, is_wanted: impl Fn(NodeId, &NodeStatus) -> bool) -> Vec<PolledNode> {
    static PRINT_WAIT_NOTICE: Once = Once::new();
    let (mut attempt_timeout, mut waited) = (PROBE_TIMEOUT.min(options.timeout), Duration::ZERO);
    loop {
        let polled = poll_once(&options.cluster, attempt_timeout, &is_wanted);
        waited += attempt_timeout;
        let max_wait = options.timeout / if statuses_of(&polled).next().is_some() { 10 } else { 1 };
        let is_found = statuses_of(&polled).any(|status| is_wanted(status.node, status));
        // A retry is useful only if there is time for a longer attempt than the last one.
        if is_found || waited + attempt_timeout >= max_wait || polled.iter().all(|entry| entry.finished_before_timeout)
        {
            return polled;
        }
        if options.audience == Audience::Terminal {
            PRINT_WAIT_NOTICE.call_once(|| {
                print_stderr(format_args!("client: no answer yet; waiting up to {} s\n", max_wait.as_secs_f64()))
            });
        }
        attempt_timeout = next_attempt_timeout(attempt_timeout).min(max_wait - waited);
    }
}

/// Polls all nodes in parallel, without retries. Returns early if `is_wanted` accepts a reply. `is_wanted` receives the
/// node id that `cluster` assigns to the address, and the status from that address.
fn poll_once(cluster: &Cluster, timeout: Duration, is_wanted: impl Fn(NodeId, &NodeStatus) -> bool) -> Vec<PolledNode> {
    let (sender, receiver) = channel();
    let started_at = Instant::now();
    let mut polled = Vec::new();
    for (node, address) in cluster.members() {
        let (sender, address) = (sender.clone(), address.to_string());
        let thread_address = address.clone();
        // The thread is detached, so a late reply does not delay the caller.
        let spawned =
            start_thread("status", move || _ = sender.send((node, connect_with_status(&thread_address, timeout))));
        // Start with a placeholder error. The loop below replaces it when the thread's result arrives.
        let error = spawned
            .map_or_else(|error| format!("not asked: {}", error.message()).into(), |_| NoAnswerKind::Silent.into());
        polled.push(PolledNode { node, address, status: Err(error), connection: None, finished_before_timeout: false });
    }
    drop(sender);
    // Wait slightly longer than the threads' timeout, so that their errors are received.
    let deadline = Instant::now() + timeout + Duration::from_millis(200);
    while let Ok((node, result)) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        let is_done = result.as_ref().is_ok_and(|(_, status)| is_wanted(node, status));
        if let Some(entry) = polled.iter_mut().find(|entry: &&mut PolledNode| entry.node == node) {
            entry.finished_before_timeout = result.is_ok() || started_at.elapsed() < timeout.mul_f32(0.9);
            entry.status = result.map(|(connection, status)| {
                entry.connection = Some(connection);
                status
            });
        }
        if is_done {
            break;
        }
    }
    assign_node_ids(&mut polled);
    polled
}

/// Corrects the node ids in `polled` to those that the nodes report, because the user may have listed the addresses in
/// any order.
///
/// If the order is wrong, the ids of unreachable nodes are unknown. Each unreachable node then gets an unused id, and
/// its error message includes its address.
fn assign_node_ids(polled: &mut [PolledNode]) {
    let replied_ids: Vec<NodeId> = statuses_of(&*polled).map(|status| status.node).collect();
    let in_order = polled.iter().all(|entry| entry.status.as_ref().map_or(true, |status| status.node == entry.node));
    let mut unused_ids = (1..=MAX_CLUSTER_SIZE).map(NodeId).filter(|node| !replied_ids.contains(node));
    for PolledNode { node, address, status, .. } in polled {
        match status {
            Ok(status) => *node = status.node,
            Err(_) if in_order => {}
            Err(error) => {
                *error = error.clone().prepend_address(address);
                *node = unused_ids.next().unwrap_or(*node);
            }
        }
    }
}

/// Connects to a node and requests its status. The node does not log this request.
pub fn connect_with_status(address: &str, timeout: Duration) -> Result<(Connection, NodeStatus), NoAnswer> {
    let deadline = Instant::now() + timeout;
    let mut connection = Connection::open(address, timeout)?;
    match connection.request(&Request::Status, deadline.saturating_duration_since(Instant::now()))? {
        Answer::Status(status) => Ok((connection, *status)),
        other => Err(NoAnswer::from(&other)),
    }
}

/// Returns the id and error kind of each node that has not replied.
pub fn node_failures(nodes: &[PolledNode]) -> impl Iterator<Item = (NodeId, NoAnswerKind)> {
    nodes.iter().filter_map(|node| Some((node.node, node.status.as_ref().err()?.why)))
}

/// Returns the status of each node that has replied.
pub fn statuses_of<'a>(polled: impl IntoIterator<Item = &'a PolledNode>) -> impl Iterator<Item = &'a NodeStatus> {
    polled.into_iter().filter_map(|entry| entry.status.as_ref().ok())
}

/// Returns the status of the leader, if any. If several nodes report being leader, picks the one with the highest term,
/// because the others have been deposed.
pub fn find_leader_status<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    statuses.into_iter().filter(|status| status.leads()).max_by_key(|status| status.term)
}

/// Returns the status that has the most reliable list of untrusted nodes. The leader's status is preferred.
///
/// Without a leader, picks the status that reports the most replaced disks. The other lists may be incomplete, because
/// a node detects a peer's new disk only while it is connected to that peer. Ties go to the most up-to-date log.
pub fn best_source_of_untrusted_list<'a>(statuses: &[&'a NodeStatus]) -> Option<&'a NodeStatus> {
    let is_new_disk = |(_, reason): &&(NodeId, String)| reason == Distrust::OtherDisk.name();
    let rank = |status: &&NodeStatus| (status.untrusted.iter().flatten().filter(is_new_disk).count(), status.last);
    find_leader_status(statuses.iter().copied()).or_else(|| statuses.iter().copied().max_by_key(rank))
}

/// Returns the nodes whose votes and acknowledgements do not count, because they have lost their disks.
pub fn untrusted_nodes(statuses: &[&NodeStatus]) -> Vec<NodeId> {
    let Some(source) = best_source_of_untrusted_list(statuses) else { return Vec::new() };
    // A node's votes count again once its readmission entry is committed, but its state stays `BeingReadmitted` until
    // it learns of the commit. So ignore its votes only while the log has uncommitted entries.
    let has_uncommitted = source.commit < source.last.index;
    let is_ignored = |reason: &str| {
        reason == Distrust::OtherDisk.name() || reason == Distrust::BeingReadmitted.name() && has_uncommitted
    };
    source.untrusted.iter().flatten().filter(|(_, reason)| is_ignored(reason)).map(|(node, _)| *node).collect()
}

/// Discovers the cluster when the user has not specified its addresses.
///
/// `configured` is the cluster that the `CLUSTER_SIZE` variable implies, if it is set. Discovery polls the Docker
/// Compose host names of `configured`, or else of the largest possible cluster. Any reply contains the cluster size.
/// With `wait_for_startup`, discovery retries until a node replies or `timeout` expires. If no node replies, the result
/// is `configured`, or else a cluster of the default size.
///
/// Outside a container, if no host name resolves, Compose is not in use. Discovery then looks for nodes started by
/// `client cluster` instead. This fallback does not apply in a container, where the names of stopped nodes also fail to
/// resolve.
pub fn discover_cluster(
    configured: Option<Cluster>,
    timeout: Duration,
    wait_for_startup: bool,
) -> Result<Cluster, Failure> {
    let is_container = container::in_project_container();
    let cluster_of_size = |size| Cluster::of_size(size).map_err(Failure::Usage);
    let guessed_cluster = match &configured {
        Some(configured) if is_container => return Ok(configured.clone()),
        Some(configured) => configured.clone(),
        None => cluster_of_size(MAX_CLUSTER_SIZE)?,
    };
    let deadline = Instant::now() + timeout;
    loop {
        let polled = poll_once(&guessed_cluster, DISCOVERY_TIMEOUT, |_, _| true);
        let is_unresolved =
            |entry: &PolledNode| matches!(&entry.status, Err(error) if error.why == NoAnswerKind::NoSuchName);
        if !is_container && polled.iter().all(is_unresolved) {
            return discover_local(FIRST_LOCAL_PORT, DISCOVERY_TIMEOUT.max(timeout / 10));
        }
        let size = statuses_of(&polled).next().map(|status| status.size);
        if size.is_some() || !wait_for_startup || Instant::now() >= deadline {
            return configured.map_or_else(|| cluster_of_size(size.unwrap_or(DEFAULT_SIZE)), Ok);
        }
        thread::sleep(DISCOVERY_TIMEOUT / 4);
    }
}

/// Returns the addresses that `client cluster` uses: `size` consecutive ports on 127.0.0.1.
pub fn loopback_cluster(first_port: u16, size: u64) -> Result<Cluster, Failure> {
    let addresses: Vec<_> =
        (u64::from(first_port)..).take(size as usize).map(|port| format!("127.0.0.1:{port}")).collect();
    Cluster::parse_in_order(&addresses.join(",")).map_err(Failure::Usage)
}

/// Discovers a cluster started by `client cluster`, whose node 1 listens on `first_port`. The ports above `first_port`
/// may belong to another cluster, so a reply counts only if node N is on the Nth port.
fn discover_local(first_port: u16, timeout: Duration) -> Result<Cluster, Failure> {
    let addresses = loopback_cluster(first_port, MAX_CLUSTER_SIZE)?;
    let polled = poll_once(&addresses, timeout, |expected_id, status| status.node == expected_id);
    let is_at_own_port = |entry: &&PolledNode| addresses.address(entry.node) == Some(&entry.address);
    match statuses_of(polled.iter().filter(is_at_own_port)).next() {
        Some(status) => loopback_cluster(first_port, status.size),
        None => Err(Failure::Failed(format!(
            "no cluster found, so nothing was sent
  node_1: name does not resolve
  127.0.0.1:{first_port}: no `client cluster` is running
help: with Docker, run `docker compose up`, then `docker exec lab client …`
help: without Docker, run `client cluster` in another terminal. If it uses other
      ports, set CLUSTER to the value that it prints"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    const STATUS_REPLY: &str = "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 \
                        leader-commit=7 snapshot=0@0 log-len=7 log-bytes=420 snapshot-bytes=0 keys=1 \
                        peers=node_2:up,node_3:down progress=node_2:8:6,node_3:8:0 heard=0.250 \
                        size=3 uptime=12.3 syncs=4 sent=9\n";

    /// Spawns a server that replies as node 1 of a three-node cluster, and returns its port.
    ///
    /// The port is chosen below the ephemeral range, because discovery also probes the neighbouring ports. macOS and
    /// Windows assign ephemeral ports in sequence, so the neighbours of an ephemeral port could belong to other tests.
    fn spawn_fake_node_1() -> u16 {
        // Ports are 20 apart, and the first depends on the process id, to avoid clashes between concurrent test runs.
        let mut ports = (10_000 + (std::process::id() % 50) as u16 * 20..12_000).step_by(20);
        let listener = ports.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                BufReader::new(&stream).read_line(&mut String::new()).unwrap();
                (&stream).write_all(STATUS_REPLY.as_bytes()).unwrap();
            }
        });
        port
    }

    #[test]
    fn local_discovery_requires_node_at_its_own_port() {
        let cluster = discover_local(spawn_fake_node_1(), DISCOVERY_TIMEOUT)
            .unwrap_or_else(|error| panic!("{}", error.message()));
        assert_eq!(cluster.size(), 3);
        // Start discovery one port lower, so that it expects node 2 on the fake node's port. It finds node 1 there, and
        // must ignore the reply.
        let error = discover_local(spawn_fake_node_1() - 1, DISCOVERY_TIMEOUT).unwrap_err();
        assert!(error.message().contains("`client cluster` in another terminal"), "{}", error.message());
    }
}
