//! Polls the nodes for their status, and discovers which node is at which address.

use std::sync::Once;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::{PROBE_TIMEOUT, next_attempt_timeout};
use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::text::Word;
use raft_lab::types::{Distrust, EntryId, MAX_CLUSTER_SIZE, MAX_NUMBER, NodeId};
use raft_lab::wire::client::{Answer, ErrorCode, NodeStatus, Request};
use raft_lab::wire::fault::Fault;
use raft_lab::wire::timers;

use crate::net::connection::Connection;
use crate::net::thread::start_thread;
use crate::terminal::container;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::{Failure, report};

/// The default port of node 1 of `client cluster`.
pub const LOCAL_PORT: u16 = 26001;
/// How long a node with a guessed name may take to answer.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The lower bound of a node's default election timeout.
pub const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// A node that was asked for its status, and what it answered.
pub struct PolledNode {
    pub node: NodeId,
    pub address: String,
    pub status: Result<NodeStatus, NoAnswer>,
    /// For further requests, if it has answered.
    pub connection: Option<Connection>,
    /// It has answered, or the attempt has failed clearly before its limit.
    finished_in_time: bool,
}

/// The state of a node that is not part of its `status` answer. `None` may also mean that the node did not answer, or
/// that its version does not support the request.
#[derive(Default)]
pub struct NodeDetails {
    pub faults: Option<Vec<Fault>>,
    /// The duration of the current disk sync.
    pub syncing: Option<Duration>,
    /// The reason why the node rejects all reads and writes.
    pub busy: Option<String>,
    /// The committed entry that the node has lost.
    pub missing_entry: Option<EntryId>,
}

impl PolledNode {
    pub fn details(&mut self) -> NodeDetails {
        let faults = self.connection.as_mut().and_then(active_faults);
        NodeDetails { faults, syncing: self.syncing(), busy: self.busy_reason(), missing_entry: self.missing_entry() }
    }

    /// How long the node's current sync has taken. `None`: it does not answer, or its version is older than this
    /// request.
    pub fn syncing(&mut self) -> Option<Duration> {
        if let Answer::Disk { syncing } = self.request(&Request::Disk)? { Some(syncing) } else { None }
    }

    /// Returns the reason if the node answers all requests with "busy". A `session` request shows that: it changes
    /// nothing, is not logged, and does not wait for the disk.
    fn busy_reason(&mut self) -> Option<String> {
        let answer = self.request(&Request::Session)?;
        if let Answer::Error { code: ErrorCode::Busy, text } = answer { Some(text) } else { None }
    }

    /// Returns the id of the missing entry, which is the last word of the node's answer to a local read.
    fn missing_entry(&mut self) -> Option<EntryId> {
        self.status.as_ref().ok().filter(|status| status.has_missing_entry())?;
        let answer = self.request(&Request::Log { from: MAX_NUMBER, local: true })?;
        EntryId::read(answer.why_not_ready()?.rsplit(' ').next()?)
    }

    fn request(&mut self, request: &Request) -> Option<Answer> {
        // After an error the connection is dropped, because a late answer would be taken for the next one.
        let mut connection = self.connection.take()?;
        let answer = connection.request(request, connection.request_timeout).ok()?;
        self.connection = Some(connection);
        Some(answer)
    }
}

/// The faults in force at the node. `None`: it does not answer, or its version is older than this request.
pub fn active_faults(connection: &mut Connection) -> Option<Vec<Fault>> {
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

/// The lower bound of the node's election timeout, or the default if the node does not say it.
pub fn election_timeout(connection: Option<&mut Connection>) -> Duration {
    let query = |connection: &mut Connection| {
        connection.send_lines(&format!("{}\n", timers::REQUEST)).ok()?;
        timers::election_timeout(connection.receive_line(connection.request_timeout).ok()??)
    };
    connection.and_then(query).unwrap_or(DEFAULT_ELECTION_TIMEOUT)
}

/// Asks all nodes at the same time. The result also has the nodes that did not answer in time.
pub fn poll_all(options: &Options) -> Vec<PolledNode> {
    poll_with_retries(options, |_, _| false)
}

/// The user's list need not be in the order of the nodes, so all are asked who they are.
pub fn find(options: &Options, node: NodeId) -> Result<PolledNode, NoAnswer> {
    let polled = poll_with_retries(options, |_, status| status.node == node);
    polled.into_iter().find(|polled| polled.node == node).ok_or("not found at any address of the cluster".into())
}

/// Asks again with a higher limit while some node times out. A frozen node gets a tenth of the timeout. But if no node
/// answers, the cause may be the client's own link or name server, and this takes the whole timeout.
fn poll_with_retries(options: &Options, is_wanted: impl Fn(NodeId, &NodeStatus) -> bool) -> Vec<PolledNode> {
    static REPORTED: Once = Once::new();
    let (mut attempt_timeout, mut waited) = (PROBE_TIMEOUT.min(options.timeout), Duration::ZERO);
    loop {
        let polled = poll_until(&options.cluster, attempt_timeout, &is_wanted);
        waited += attempt_timeout;
        let max_wait = options.timeout / if statuses_of(&polled).next().is_some() { 10 } else { 1 };
        let is_found = statuses_of(&polled).any(|status| is_wanted(status.node, status));
        // Only a round that is longer than the last one can find more.
        if is_found || waited + attempt_timeout >= max_wait || polled.iter().all(|entry| entry.finished_in_time) {
            return polled;
        }
        if options.audience == Audience::Terminal {
            REPORTED.call_once(|| {
                report(format_args!("client: no answer yet (waiting up to {} s)\n", max_wait.as_secs_f64()))
            });
        }
        attempt_timeout = next_attempt_timeout(attempt_timeout).min(max_wait - waited);
    }
}

/// Polls all nodes in parallel until `is_wanted` returns true for one. Its arguments are the node's number in the
/// user's list and the node's status.
fn poll_until(
    cluster: &Cluster,
    timeout: Duration,
    is_wanted: impl Fn(NodeId, &NodeStatus) -> bool,
) -> Vec<PolledNode> {
    let (sender, receiver) = channel();
    let started_at = Instant::now();
    let mut polled = Vec::new();
    for (node, address) in cluster.members() {
        let (sender, address) = (sender.clone(), address.to_string());
        let target = address.clone();
        // Nobody waits for this thread if its answer comes too late.
        let spawned = start_thread("status", move || _ = sender.send((node, connect(&target, timeout))));
        let error =
            spawned.map_or_else(|error| format!("not asked: {}", error.message()).into(), |_| Why::Silent.into());
        polled.push(PolledNode { node, address, status: Err(error), connection: None, finished_in_time: false });
    }
    drop(sender);
    // A little longer than each thread has, so that the reasons can arrive.
    let deadline = Instant::now() + timeout + Duration::from_millis(200);
    while let Ok((node, result)) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        let is_done = result.as_ref().is_ok_and(|(_, status)| is_wanted(node, status));
        if let Some(entry) = polled.iter_mut().find(|entry: &&mut PolledNode| entry.node == node) {
            entry.finished_in_time = result.is_ok() || started_at.elapsed() < timeout.mul_f32(0.9);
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

/// The user's list need not be in the order of the nodes, so each answer says which node it is. If the order is another
/// one, a silent node gets one of the remaining names, and the error has its address.
fn assign_node_ids(polled: &mut [PolledNode]) {
    let answered: Vec<NodeId> = statuses_of(&*polled).map(|status| status.node).collect();
    let in_order = polled.iter().all(|entry| entry.status.as_ref().map_or(true, |status| status.node == entry.node));
    let mut unused_ids = (1..=MAX_CLUSTER_SIZE).map(NodeId).filter(|node| !answered.contains(node));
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

/// Connects to a node and asks for its status, which leaves no trace in its log.
pub fn connect(address: &str, timeout: Duration) -> Result<(Connection, NodeStatus), NoAnswer> {
    let deadline = Instant::now() + timeout;
    let mut connection = Connection::open(address, timeout)?;
    match connection.request(&Request::Status, deadline.saturating_duration_since(Instant::now()))? {
        Answer::Status(status) => Ok((connection, *status)),
        other => Err(NoAnswer::from(&other)),
    }
}

/// Returns each node that has not answered, with the kind of error.
pub fn failures(nodes: &[PolledNode]) -> impl Iterator<Item = (NodeId, Why)> {
    nodes.iter().filter_map(|node| Some((node.node, node.status.as_ref().err()?.why)))
}

/// The status of each node that has answered.
pub fn statuses_of<'a>(polled: impl IntoIterator<Item = &'a PolledNode>) -> impl Iterator<Item = &'a NodeStatus> {
    polled.into_iter().filter_map(|entry| entry.status.as_ref().ok())
}

/// The leader, if one of these nodes says that it leads. A deposed leader may say so too: the newest term counts.
pub fn leader<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    statuses.into_iter().filter(|status| status.leads()).max_by_key(|status| status.term)
}

/// Returns the node that knows best which disks are trusted. That is the leader, if there is one. A node notices a new
/// disk only while it is connected to it, so the next choice is the node that reports the most, then the newest log.
pub fn trust_authority<'a>(statuses: &[&'a NodeStatus]) -> Option<&'a NodeStatus> {
    let is_new_disk = |(_, reason): &&(NodeId, String)| reason == Distrust::OtherDisk.name();
    let rank = |status: &&NodeStatus| (status.untrusted.iter().flatten().filter(is_new_disk).count(), status.last);
    leader(statuses.iter().copied()).or_else(|| statuses.iter().copied().max_by_key(rank))
}

/// Returns the nodes whose votes and acknowledgements do not count, because they have lost their disks.
pub fn untrusted_nodes(statuses: &[&NodeStatus]) -> Vec<NodeId> {
    let Some(authority) = trust_authority(statuses) else { return Vec::new() };
    // A readmitted node counts once its entry is committed, even if it does not know that yet.
    let has_uncommitted = authority.commit < authority.last.index;
    let is_ignored = |reason: &str| {
        reason == Distrust::OtherDisk.name() || reason == Distrust::BeingReadmitted.name() && has_uncommitted
    };
    authority.untrusted.iter().flatten().filter(|(_, reason)| is_ignored(reason)).map(|(node, _)| *node).collect()
}

/// Finds the cluster if the user has not said where it is. The nodes of Compose have names that can be guessed
/// (`configured`, if `CLUSTER_SIZE` is set), and each node knows the cluster's size. In a container the names of
/// stopped nodes do not resolve, so a size is assumed if no node answers; with `wait_for_startup` only after the
/// timeout. Elsewhere such names mean that Compose does not run, but perhaps `client cluster` does.
pub fn discover_cluster(
    configured: Option<Cluster>,
    timeout: Duration,
    wait_for_startup: bool,
) -> Result<Cluster, Failure> {
    let is_container = container::in_container();
    let of_size = |size| Cluster::of_size(size).map_err(Failure::Usage);
    let guessed_cluster = match &configured {
        Some(configured) if is_container => return Ok(configured.clone()),
        Some(configured) => configured.clone(),
        None => of_size(MAX_CLUSTER_SIZE)?,
    };
    let deadline = Instant::now() + timeout;
    loop {
        let polled = poll_until(&guessed_cluster, DISCOVERY_TIMEOUT, |_, _| true);
        let is_unresolved = |entry: &PolledNode| matches!(&entry.status, Err(error) if error.why == Why::NoSuchName);
        if !is_container && polled.iter().all(is_unresolved) {
            return discover_local(LOCAL_PORT, DISCOVERY_TIMEOUT.max(timeout / 10));
        }
        let size = statuses_of(&polled).next().map(|status| status.size);
        if size.is_some() || !wait_for_startup || Instant::now() >= deadline {
            return configured.map_or_else(|| of_size(size.unwrap_or(DEFAULT_SIZE)), Ok);
        }
        thread::sleep(DISCOVERY_TIMEOUT / 4);
    }
}

/// The addresses of the nodes of `client cluster`.
pub fn loopback_cluster(first_port: u16, size: u64) -> Result<Cluster, Failure> {
    let addresses: Vec<_> =
        (u64::from(first_port)..).take(size as usize).map(|port| format!("127.0.0.1:{port}")).collect();
    Cluster::parse_in_order(&addresses.join(",")).map_err(Failure::Usage)
}

/// Does a client on this machine find this `client cluster` without `--cluster`?
pub fn is_discoverable(cluster: &Cluster) -> bool {
    !container::in_container()
        && loopback_cluster(LOCAL_PORT, cluster.size()).is_ok_and(|addresses| addresses == *cluster)
}

/// The `client cluster` on this machine whose node 1 has the port `first_port`. The next ports may belong to another
/// cluster, so a node counts only at its own port.
fn discover_local(first_port: u16, timeout: Duration) -> Result<Cluster, Failure> {
    let addresses = loopback_cluster(first_port, MAX_CLUSTER_SIZE)?;
    let polled = poll_until(&addresses, timeout, |expected, status| status.node == expected);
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
                        peers=node_2:up,node_3:down progress=node_2:8:6,node_3:8:0 heard=0.250 size=3 uptime=12.3 syncs=4 sent=9\n";

    /// Says at a free port that it is node 1 of three.
    ///
    /// Discovery also asks the ports next to it. macOS and Windows assign free ports in sequence, so those could belong
    /// to other tests. This port is therefore below the range that the system assigns.
    fn spawn_fake_node_1() -> u16 {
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
        // This node 1 listens where a cluster from the port before it would have its node 2. So it belongs to another
        // cluster.
        let error = discover_local(spawn_fake_node_1() - 1, DISCOVERY_TIMEOUT).unwrap_err();
        assert!(error.message().contains("`client cluster` in another terminal"), "{}", error.message());
    }
}
