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
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};
use raft_lab::wire::client::{Answer, NodeStatus, Request};
use raft_lab::wire::fault::Fault;

use super::faults::query_active_faults;
use crate::net::config::Config;
use crate::net::connection::{Connection, start_request_thread};
use crate::net::error::Error;

/// A poll waits this much longer than the timeout of its threads, so that their errors are received.
const THREAD_GRACE_PERIOD: Duration = Duration::from_millis(200);
/// How long the search for one node waits for its listed address, before it also asks the other addresses.
const LISTED_ADDRESS_WAIT: Duration = Duration::from_millis(300);
/// How long [`poll_responsive`] waits after the first reply, in addition to twice the time that this reply has taken.
const SLOWER_NODES_WAIT: Duration = Duration::from_millis(300);
/// [`poll_briefly`] follows a timeout, so it must not add much to it.
const BRIEF_TIMEOUT: Duration = Duration::from_millis(700);
/// A failure before 90% of the timeout is a real error, such as a refused connection. A later one counts as a timeout.
const EARLY_FAILURE_FRACTION: f32 = 0.9;
/// Once any node has replied, retries must fit into a tenth of `--timeout`, counted from the first attempt.
const SHORT_WAIT_DIVISOR: u32 = 10;

/// The result of requesting a node's status.
pub struct PolledNode {
    /// The listed id, unless the replies show that the list is in another order. See [`correct_node_ids`].
    pub node: NodeId,
    pub address: String,
    pub status: Result<NodeStatus, NoAnswer>,
    /// The failures that the user has injected into the node, and that are still active. `None` unless the caller has
    /// requested them with `query_faults`, and the node has answered.
    pub faults: Option<Vec<Fault>>,
    /// The open connection, for further requests. `None` if the node has not replied.
    pub connection: Option<Connection>,
    /// False once the thread has reported a reply or an early failure. A retry with a longer timeout is then pointless.
    may_need_more_time: bool,
}

impl PolledNode {
    /// Fills in `self.faults`.
    pub fn query_faults(&mut self) {
        self.faults = self.connection.as_mut().and_then(query_active_faults);
    }

    /// Stores the result of the node's thread, which has arrived after `elapsed` of the poll's `timeout`.
    fn record(&mut self, result: Result<(Connection, NodeStatus), NoAnswer>, elapsed: Duration, timeout: Duration) {
        match result {
            Ok((connection, status)) => {
                self.connection = Some(connection);
                self.status = Ok(status);
                self.may_need_more_time = false;
            }
            Err(error) => {
                self.status = Err(error);
                self.may_need_more_time = elapsed >= timeout.mul_f32(EARLY_FAILURE_FRACTION);
            }
        }
    }
}

/// Says which reply, if any, ends a poll without waiting for the other nodes.
#[derive(Clone, Copy)]
pub enum StopEarly {
    Never,
    OnAnyReply,
    /// Like `OnAnyReply`, but gives the other nodes a moment to reply too.
    SoonAfterAnyReply,
    OnReplyFrom(NodeId),
    /// On a reply from any node that reports the listed id of its address.
    OnReplyWithListedId,
}

impl StopEarly {
    fn is_triggered_by(self, polled: &PolledNode) -> bool {
        let Ok(status) = &polled.status else { return false };
        match self {
            StopEarly::Never => false,
            StopEarly::OnAnyReply | StopEarly::SoonAfterAnyReply => true,
            StopEarly::OnReplyFrom(wanted_id) => status.node == wanted_id,
            StopEarly::OnReplyWithListedId => status.node == polled.node,
        }
    }
}

/// What the thread for one address sends back.
struct ThreadResult {
    listed_id: NodeId,
    result: Result<(Connection, NodeStatus), NoAnswer>,
}

/// Polls all nodes in parallel. A node that does not reply in time appears in the result with an error.
pub fn poll_all(config: &Config) -> Result<Vec<PolledNode>, Error> {
    let polled_nodes = poll_with_retries(config, StopEarly::Never);
    check_all_were_asked(&polled_nodes)?;
    Ok(polled_nodes)
}

/// Like [`poll_all`], but does not wait for a node that is much slower than another, such as a frozen one.
pub fn poll_responsive(config: &Config) -> Result<Vec<PolledNode>, Error> {
    let polled_nodes = poll_with_retries(config, StopEarly::SoonAfterAnyReply);
    check_all_were_asked(&polled_nodes)?;
    Ok(polled_nodes)
}

/// Like [`poll_responsive`], but makes only one short attempt.
pub fn poll_briefly(config: &Config) -> Vec<PolledNode> {
    poll_once(&config.cluster, BRIEF_TIMEOUT.min(config.timeout), StopEarly::SoonAfterAnyReply)
}

/// Fails if this program could not ask a node. That node must not be taken to be down.
pub fn check_all_were_asked(polled_nodes: &[PolledNode]) -> Result<(), Error> {
    let mut errors = polled_nodes.iter().filter_map(|polled| polled.status.as_ref().err());
    match errors.find(|error| error.kind == NoAnswerKind::OutOfResources) {
        Some(error) => Err(Error::from(error.clone())),
        None => Ok(()),
    }
}

/// Finds the node with the given id. Asks its listed address first. If the node is not found there, asks the other
/// addresses, because the user's list need not be ordered by node id.
pub fn poll_node(config: &Config, node: NodeId) -> Result<PolledNode, NoAnswer> {
    let polled_nodes = poll_with_retries(config, StopEarly::OnReplyFrom(node));
    let found = polled_nodes.into_iter().find(|polled| polled.node == node);
    found.ok_or("not found at any address of the cluster".into())
}

/// Polls all nodes, and retries with twice the timeout while any node times out. With the default `--timeout` of 30 s:
///
/// - If all nodes time out, the attempts take 3 s, 6 s and 12 s. The remaining 9 s are too short for a longer attempt.
/// - If any node replies, the limit is only 3 s. The first attempt uses that up, so there is no retry.
pub(super) fn poll_with_retries(config: &Config, stop_early: StopEarly) -> Vec<PolledNode> {
    let mut attempt_timeout = PROBE_TIMEOUT.min(config.timeout);
    let mut waited = Duration::ZERO;
    loop {
        let polled_nodes = poll_once(&config.cluster, attempt_timeout, stop_early);

        let has_wanted_reply = polled_nodes.iter().any(|polled| stop_early.is_triggered_by(polled));
        let has_any_timeout = polled_nodes.iter().any(|polled| polled.may_need_more_time);
        if has_wanted_reply || !has_any_timeout {
            return polled_nodes;
        }

        waited += attempt_timeout;

        // A retry is useful only if there is time for a longer attempt than the last one.
        let max_wait = max_total_wait(config, &polled_nodes);
        let time_left = max_wait.saturating_sub(waited);
        if time_left <= attempt_timeout {
            return polled_nodes;
        }

        if let Some(on_wait) = config.on_wait {
            report_wait_once(on_wait, max_wait);
        }
        attempt_timeout = next_attempt_timeout(attempt_timeout).min(time_left);
    }
}

/// Returns how long all attempts together may take.
fn max_total_wait(config: &Config, polled_nodes: &[PolledNode]) -> Duration {
    let has_any_reply = polled_nodes.iter().any(|polled| polled.status.is_ok());
    if has_any_reply {
        // The silent nodes are probably frozen, so a long wait would not help.
        config.timeout / SHORT_WAIT_DIVISOR
    } else {
        // The client's own network or DNS may be slow.
        config.timeout
    }
}

/// Reports the wait only on the first call in this process.
fn report_wait_once(on_wait: fn(&str), max_wait: Duration) {
    static NOTICE: Once = Once::new();

    let seconds = max_wait.as_secs_f64();
    NOTICE.call_once(|| on_wait(&format!("no answer yet; waiting up to {seconds} s")));
}

/// Polls the nodes in parallel, without retries. Returns one element per polled address, in the order of `cluster`.
pub fn poll_once(cluster: &Cluster, timeout: Duration, stop_early: StopEarly) -> Vec<PolledNode> {
    let (sender, receiver) = channel();
    let started_at = Instant::now();

    // The thread for a frozen node keeps its socket open until the timeout, so start no more threads than needed.
    let mut polled_first = None;
    if let StopEarly::OnReplyFrom(wanted_id) = stop_early
        && let Some(address) = cluster.address(wanted_id)
    {
        let mut polled = start_polling(wanted_id, address, timeout, &sender);
        // Leave at least half of the time for the other addresses.
        let first_wait = LISTED_ADDRESS_WAIT.min(timeout / 2);
        if let Ok(ThreadResult { result, .. }) = receiver.recv_timeout(first_wait) {
            polled.record(result, started_at.elapsed(), timeout);
        }
        if stop_early.is_triggered_by(&polled) {
            return vec![polled];
        }
        polled_first = Some(polled);
    }

    let thread_timeout = timeout.saturating_sub(started_at.elapsed());
    let mut polled_nodes = Vec::new();
    for (listed_id, address) in cluster.members() {
        let polled = match polled_first.take_if(|polled| polled.node == listed_id) {
            Some(polled) => polled,
            None => start_polling(listed_id, address, thread_timeout, &sender),
        };
        polled_nodes.push(polled);
    }
    // Now only the threads have senders, so the channel closes when all of them have finished.
    drop(sender);

    let mut deadline = Instant::now() + thread_timeout + THREAD_GRACE_PERIOD;
    loop {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let Ok(ThreadResult { listed_id, result }) = receiver.recv_timeout(time_left) else { break };
        let Some(polled) = polled_nodes.iter_mut().find(|polled| polled.node == listed_id) else { continue };

        polled.record(result, started_at.elapsed(), timeout);
        if !stop_early.is_triggered_by(polled) {
            continue;
        }

        let StopEarly::SoonAfterAnyReply = stop_early else { break };
        deadline = deadline.min(Instant::now() + SLOWER_NODES_WAIT + 2 * started_at.elapsed());
    }

    correct_node_ids(&mut polled_nodes);
    polled_nodes
}

/// Starts a thread that requests the status at `address`. The thread is detached, so a late reply does not delay the
/// caller. Returns a placeholder whose status is an error, to be replaced when the thread's result arrives.
fn start_polling(listed_id: NodeId, address: &str, timeout: Duration, sender: &Sender<ThreadResult>) -> PolledNode {
    let address_for_thread = address.to_string();
    let sender_for_thread = sender.clone();
    let spawned = start_request_thread("status", move || {
        let result = connect_with_status(&address_for_thread, timeout);
        // The send fails if the poll has already ended.
        let _ = sender_for_thread.send(ThreadResult { listed_id, result });
    });
    if let Err(error) = spawned {
        let _ = sender.send(ThreadResult { listed_id, result: Err(error) });
    }

    PolledNode {
        node: listed_id,
        address: address.to_string(),
        status: Err(NoAnswerKind::TimedOut.into()),
        faults: None,
        connection: None,
        may_need_more_time: true,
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

/// Replaces the listed ids with those that the nodes report, if the user has listed the addresses in another order.
///
/// The ids of the unreachable nodes are then unknown. As a guess, they get the lowest ids that no node has reported.
/// The guess may be wrong, so their error messages also name the address.
fn correct_node_ids(polled_nodes: &mut [PolledNode]) {
    let reports_other_id = |polled: &PolledNode| polled.status.as_ref().is_ok_and(|status| status.node != polled.node);
    let is_order_wrong = polled_nodes.iter().any(reports_other_id);
    if !is_order_wrong {
        return;
    }

    let reported_ids: Vec<NodeId> = statuses_of(polled_nodes.iter()).map(|status| status.node).collect();
    let mut unreported_ids = (1..=MAX_CLUSTER_SIZE).map(NodeId).filter(|id| !reported_ids.contains(id));
    for polled in polled_nodes {
        match &mut polled.status {
            Ok(status) => polled.node = status.node,
            Err(error) => {
                *error = error.clone().prepend_address(&polled.address);
                if let Some(guessed_id) = unreported_ids.next() {
                    polled.node = guessed_id;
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
        Err(error) => Some((polled.node, error.kind)),
    })
}
