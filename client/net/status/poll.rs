//! Requests the status of all nodes in parallel, with one thread per address.
//!
//! The [`Cluster`] is the user's list of addresses. It assigns a node id to each address, the *listed id*. The user may
//! have listed the addresses in any order, so the node at an address may report a different id.

use std::sync::Once;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::{PROBE_TIMEOUT, next_attempt_timeout};
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::{ClusterId, EntryId, MAX_CLUSTER_SIZE, NodeId};
use raft_lab::wire::client::{Answer, NodeStatus, Request};
use raft_lab::wire::fault::Fault;

use crate::net::connection::Connection;
use crate::net::thread::start_thread;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::print_stderr;

/// A poll waits this much longer than the timeout of its threads, so that their errors are received.
const THREAD_GRACE_PERIOD: Duration = Duration::from_millis(200);
/// An attempt that fails within this fraction of its timeout did not fail for lack of time.
const EARLY_FAILURE_FRACTION: f32 = 0.9;

/// The result of requesting a node's status.
pub struct PolledNode {
    pub node: NodeId,
    pub address: String,
    pub status: Result<NodeStatus, NoAnswer>,
    /// Empty until the caller requests them with `query_details`.
    pub details: NodeDetails,
    /// The open connection, for further requests. `None` if the node has not replied.
    pub connection: Option<Connection>,
    /// True if the node replied, or the attempt failed well before its timeout. In both cases, a retry with a longer
    /// timeout is pointless.
    finished_before_timeout: bool,
}

/// The parts of a node's state that its status does not include.
///
/// A field is `None` if it does not apply, or if the node has not reported it.
#[derive(Default)]
pub struct NodeDetails {
    /// The failures that the user has injected into the node, and that are still active.
    pub faults: Option<Vec<Fault>>,
    /// The duration of the current disk sync.
    pub sync_duration: Option<Duration>,
    /// The reason why the node rejects all reads and writes.
    pub busy_reason: Option<String>,
    /// The committed entry that the node has lost.
    pub missing_entry: Option<EntryId>,
    pub cluster_id: Option<ClusterId>,
}

/// The reply that a poll is waiting for. Once it has arrived, the poll does not wait for the other nodes.
#[derive(Clone, Copy)]
pub(super) enum WaitFor {
    AllNodes,
    AnyNode,
    Node(NodeId),
    /// Any node that reports the id that the list assigns to its address.
    AnyNodeWithListedId,
}

impl WaitFor {
    fn is_satisfied_by(self, reported_id: NodeId, listed_id: NodeId) -> bool {
        match self {
            WaitFor::AllNodes => false,
            WaitFor::AnyNode => true,
            WaitFor::Node(wanted_id) => reported_id == wanted_id,
            WaitFor::AnyNodeWithListedId => reported_id == listed_id,
        }
    }
}

/// What the thread for one address sends back.
struct ThreadResult {
    listed_id: NodeId,
    result: Result<(Connection, NodeStatus), NoAnswer>,
}

/// Polls all nodes in parallel. A node that does not reply in time appears in the result with an error.
pub fn poll_all(options: &Options) -> Vec<PolledNode> {
    poll_with_retries(options, None)
}

/// Finds the node with the given id. Polls all addresses, because the user's list need not be ordered by node id.
pub fn find_node(options: &Options, node: NodeId) -> Result<PolledNode, NoAnswer> {
    let polled_nodes = poll_with_retries(options, Some(node));
    let found = polled_nodes.into_iter().find(|polled| polled.node == node);
    found.ok_or("not found at any address of the cluster".into())
}

/// Polls all nodes, and retries with a longer timeout while any node times out. If there is a `wanted_node`, returns
/// as soon as that node has replied.
fn poll_with_retries(options: &Options, wanted_node: Option<NodeId>) -> Vec<PolledNode> {
    let wait_for = match wanted_node {
        Some(node) => WaitFor::Node(node),
        None => WaitFor::AllNodes,
    };

    let mut attempt_timeout = PROBE_TIMEOUT.min(options.timeout);
    let mut waited = Duration::ZERO;
    loop {
        let polled_nodes = poll_once(&options.cluster, attempt_timeout, wait_for);
        waited += attempt_timeout;

        let has_wanted_reply = statuses_of(&polled_nodes).any(|status| Some(status.node) == wanted_node);
        let have_all_finished = polled_nodes.iter().all(|polled| polled.finished_before_timeout);
        if has_wanted_reply || have_all_finished {
            return polled_nodes;
        }

        // A retry is useful only if there is time for a longer attempt than the last one.
        let max_wait = max_total_wait(options, &polled_nodes);
        let time_left = max_wait.saturating_sub(waited);
        if time_left <= attempt_timeout {
            return polled_nodes;
        }

        if options.audience == Audience::Terminal {
            print_wait_notice_once(max_wait);
        }
        attempt_timeout = next_attempt_timeout(attempt_timeout).min(time_left);
    }
}

/// Returns how long all attempts together may take.
fn max_total_wait(options: &Options, polled_nodes: &[PolledNode]) -> Duration {
    let has_any_reply = polled_nodes.iter().any(|polled| polled.status.is_ok());
    if has_any_reply {
        // The silent nodes are probably frozen, so a long wait would not help.
        options.timeout / 10
    } else {
        // The client's own network or DNS may be slow.
        options.timeout
    }
}

/// Prints the notice only on the first call in this process.
fn print_wait_notice_once(max_wait: Duration) {
    static NOTICE: Once = Once::new();

    let seconds = max_wait.as_secs_f64();
    NOTICE.call_once(|| print_stderr(format_args!("client: no answer yet; waiting up to {seconds} s\n")));
}

/// Polls all nodes in parallel, without retries. The result has one element per address, in the order of `cluster`.
pub(super) fn poll_once(cluster: &Cluster, timeout: Duration, wait_for: WaitFor) -> Vec<PolledNode> {
    let (sender, receiver) = channel();
    let started_at = Instant::now();
    let mut polled_nodes = Vec::new();
    for (listed_id, address) in cluster.members() {
        let polled = start_polling(listed_id, address, timeout, sender.clone());
        polled_nodes.push(polled);
    }
    // Now only the threads have senders, so the channel closes when all of them have finished.
    drop(sender);

    let deadline = Instant::now() + timeout + THREAD_GRACE_PERIOD;
    loop {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let Ok(ThreadResult { listed_id, result }) = receiver.recv_timeout(time_left) else { break };

        let is_wanted = result.as_ref().is_ok_and(|(_, status)| wait_for.is_satisfied_by(status.node, listed_id));
        if let Some(polled) = polled_nodes.iter_mut().find(|polled| polled.node == listed_id) {
            let is_early = started_at.elapsed() < timeout.mul_f32(EARLY_FAILURE_FRACTION);
            polled.finished_before_timeout = result.is_ok() || is_early;
            polled.store_result(result);
        }
        if is_wanted {
            break;
        }
    }

    correct_node_ids(&mut polled_nodes);
    polled_nodes
}

/// Starts a thread that requests the status at `address`. The thread is detached, so a late reply does not delay the
/// caller. Returns a placeholder whose status is an error, to be replaced when the thread's result arrives.
fn start_polling(listed_id: NodeId, address: &str, timeout: Duration, sender: Sender<ThreadResult>) -> PolledNode {
    let address_for_thread = address.to_string();
    let spawned = start_thread("status", move || {
        let result = connect_with_status(&address_for_thread, timeout);
        // The send fails if the poll has already ended.
        let _ = sender.send(ThreadResult { listed_id, result });
    });

    let error = match spawned {
        Ok(_) => NoAnswer::from(NoAnswerKind::Silent),
        Err(failure) => NoAnswer::from(format!("not asked: {}", failure.message())),
    };
    PolledNode {
        node: listed_id,
        address: address.to_string(),
        status: Err(error),
        details: NodeDetails::default(),
        connection: None,
        finished_before_timeout: false,
    }
}

/// Connects to a node and requests its status. The node does not log this request.
pub fn connect_with_status(address: &str, timeout: Duration) -> Result<(Connection, NodeStatus), NoAnswer> {
    let deadline = Instant::now() + timeout;
    let mut connection = Connection::open(address, timeout)?;

    let time_left = deadline.saturating_duration_since(Instant::now());
    match connection.request(&Request::Status, time_left)? {
        Answer::Status(status) => Ok((connection, *status)),
        other => Err(NoAnswer::from(&other)),
    }
}

impl PolledNode {
    fn store_result(&mut self, result: Result<(Connection, NodeStatus), NoAnswer>) {
        match result {
            Ok((connection, status)) => {
                self.connection = Some(connection);
                self.status = Ok(status);
            }
            Err(error) => self.status = Err(error),
        }
    }

    fn reports_other_id(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.node != self.node)
    }
}

/// Replaces the listed ids with those that the nodes report, if the user has listed the addresses in another order.
///
/// The ids of the unreachable nodes are then unknown. Each unreachable node gets an unused id, and its error message
/// includes its address.
fn correct_node_ids(polled_nodes: &mut [PolledNode]) {
    let is_order_wrong = polled_nodes.iter().any(PolledNode::reports_other_id);
    if !is_order_wrong {
        return;
    }

    let reported_ids: Vec<NodeId> = statuses_of(polled_nodes.iter()).map(|status| status.node).collect();
    let mut unused_ids = (1..=MAX_CLUSTER_SIZE).map(NodeId).filter(|id| !reported_ids.contains(id));
    for polled in polled_nodes {
        match &mut polled.status {
            Ok(status) => polled.node = status.node,
            Err(error) => {
                *error = error.clone().prepend_address(&polled.address);
                if let Some(unused_id) = unused_ids.next() {
                    polled.node = unused_id;
                }
            }
        }
    }
}

/// Returns the status of each node that has replied.
pub fn statuses_of<'a>(nodes: impl IntoIterator<Item = &'a PolledNode>) -> impl Iterator<Item = &'a NodeStatus> {
    nodes.into_iter().filter_map(|polled| polled.status.as_ref().ok())
}

/// Returns the id and error kind of each node that has not replied.
pub fn node_failures(nodes: &[PolledNode]) -> impl Iterator<Item = (NodeId, NoAnswerKind)> {
    nodes.iter().filter_map(|polled| match &polled.status {
        Ok(_) => None,
        Err(error) => Some((polled.node, error.why)),
    })
}
