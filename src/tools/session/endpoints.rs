//! What the client knows about each node address (an *endpoint*). `route.rs` updates this state, and `selection.rs`
//! uses it to select the node for a request.
//!
//! A *probe* opens a connection to an endpoint and requests the node's status. All endpoints are probed concurrently,
//! so a frozen node does not delay the others. Nodes do not log status requests, so probes do not clutter their output.
//!
//! This file does no I/O. The caller runs each [`Probe`], `C` is its type of connection, and a point in time is a
//! `Duration` on its clock.

use std::collections::BTreeSet;
use std::time::Duration;

use super::no_answer::{NoAnswer, NoAnswerKind};
use crate::settings::cluster::Cluster;
use crate::types::{MAX_CLUSTER_SIZE, NodeId, Term};
use crate::wire::client::NodeStatus;

/// The initial timeout for connecting to a node and receiving its `status`. A frozen node accepts the connection, but
/// never replies.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The upper bound for the timeout of later attempts. A frozen node gets a new probe every [`PROBE_TIMEOUT`], so this
/// bound also limits the number of probes in flight.
const MAX_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the timeout for the next attempt to reach a node, if the previous attempt took `latency`.
#[doc(hidden)]
pub fn next_attempt_timeout(latency: Duration) -> Duration {
    (2 * latency).clamp(PROBE_TIMEOUT, MAX_ATTEMPT_TIMEOUT)
}

/// The target of a request: which nodes may serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Leader,
    /// The first listed node that can serve a *local read*, a read from its own copy of the data, and whose log does
    /// not conflict with the leader's.
    Anybody,
    /// This node, whatever its role.
    One(NodeId),
    /// This node, which must be the leader. Used for writes.
    OneAsLeader(NodeId),
}

/// An instruction to connect to an address and request the node's status.
#[derive(Clone, Debug)]
pub struct Probe {
    pub address: String,
    /// Whether to also send a `disk` request, which asks how long the node's current disk sync has been running.
    pub asks_disk: bool,
    timeout: Duration,
    started_at: Duration,
    /// The position of the endpoint in [`Endpoints::all`].
    endpoint: usize,
    /// Probes are numbered from 1, in the order in which they start.
    id: u64,
}

impl Probe {
    /// Returns the probe's timeout.
    #[doc(hidden)]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }
}

/// The result of a successful probe, including its connection, which is still open.
pub struct Probed<C> {
    pub connection: C,
    pub status: NodeStatus,
    /// How long the node's current disk sync has been running. `None` if the probe did not ask, or the node's version
    /// does not support the `disk` request.
    pub syncing: Option<Duration>,
}

/// An address, and the results of contacting it.
pub struct Endpoint<C> {
    pub address: String,
    /// The node that has replied at this address. The user's list need not be ordered by node id.
    pub node: Option<NodeId>,
    /// The reason why this endpoint has not served the current request: an error, or that it is not the leader.
    pub problem: Option<NoAnswer>,
    /// The longest disk sync that the node has reported during the current request.
    pub longest_sync: Duration,
    /// Whether the client switched from this endpoint to another because this one was slow or busy.
    pub(super) was_slow: bool,
    /// The node's last "not ready" reply to the current request, a local read.
    pub(super) not_ready: Option<NotReady>,
    /// The term in which this node was the leader, if the client has since learned of a later leader. The node may
    /// still claim to be the leader of that term.
    pub(super) deposed_in: Option<Term>,

    result: ProbeResult<C>,
    /// The id of the newest probe, while it is in flight.
    probe_in_flight: Option<u64>,
    /// Results of probes up to this id (inclusive) are ignored.
    outdated_up_to: u64,
    /// The start time of the newest probe. `None` makes the next probe due immediately.
    probed_at: Option<Duration>,
    /// The duration of the last completed probe.
    latency: Duration,
    supports_disk_request: bool,
}

/// A node's reply that it cannot serve a local read now, although another node may.
pub(super) struct NotReady {
    pub(super) received_at: Duration,
    pub(super) reason: String,
}

/// The result of the latest probe.
enum ProbeResult<C> {
    /// No result has arrived yet, or it has been discarded.
    Unknown,
    Failed,
    Succeeded(Box<Probed<C>>),
}

impl<C> Endpoint<C> {
    fn new(address: &str) -> Endpoint<C> {
        Endpoint {
            address: address.to_string(),
            node: None,
            problem: None,
            longest_sync: Duration::ZERO,
            was_slow: false,
            not_ready: None,
            deposed_in: None,
            result: ProbeResult::Unknown,
            probe_in_flight: None,
            outdated_up_to: 0,
            probed_at: None,
            latency: Duration::ZERO,
            supports_disk_request: true,
        }
    }

    /// Returns the result of the latest probe, if that succeeded.
    pub(super) fn probed(&self) -> Option<&Probed<C>> {
        match &self.result {
            ProbeResult::Succeeded(probed) => Some(probed),
            ProbeResult::Unknown | ProbeResult::Failed => None,
        }
    }

    /// Returns the status from the latest probe, if that succeeded.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.probed().map(|probed| &probed.status)
    }

    /// Returns the reason from the node's last "not ready" reply to the current request. A failed probe clears it.
    #[doc(hidden)]
    pub fn why_not_ready(&self) -> Option<&str> {
        self.not_ready.as_ref().map(|reply| reply.reason.as_str())
    }

    fn has_probe_result(&self) -> bool {
        !matches!(self.result, ProbeResult::Unknown)
    }

    /// Returns whether the latest probe has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self.result, ProbeResult::Failed)
    }

    /// Returns whether the node has failed the latest probe for any reason other than its connection limit.
    fn is_down(&self) -> bool {
        let is_at_connection_limit = self.problem.as_ref().is_some_and(|problem| problem.why == NoAnswerKind::Crowded);
        self.has_failed() && !is_at_connection_limit
    }

    fn was_probe_quick(&self) -> bool {
        self.latency < PROBE_TIMEOUT
    }

    /// Returns when the next probe is due, if probes normally start every `interval`.
    pub(super) fn next_probe_at(&self, interval: Duration) -> Duration {
        let Some(probed_at) = self.probed_at else { return Duration::ZERO };

        if self.probe_in_flight.is_some() {
            // A probe that takes this long may have lost its connection, so start another one. The old one may also
            // just be slow, so it keeps running.
            probed_at + PROBE_TIMEOUT
        } else {
            probed_at + interval
        }
    }

    fn next_probe_timeout(&self) -> Duration {
        if self.probe_in_flight.is_some() {
            // The previous probe has already taken `PROBE_TIMEOUT`: see `next_probe_at`.
            next_attempt_timeout(self.latency.max(PROBE_TIMEOUT))
        } else {
            next_attempt_timeout(self.latency)
        }
    }

    /// Records that `probe` has ended, which makes all older probes of this endpoint outdated.
    fn record_probe_end(&mut self, now: Duration, probe: &Probe) {
        if self.probe_in_flight == Some(probe.id) {
            self.probe_in_flight = None;
        }
        self.outdated_up_to = probe.id;
        self.latency = now.saturating_sub(probe.started_at);
    }

    fn record_success(&mut self, probe: &Probe, probed: Probed<C>) {
        let NodeStatus { node, leader, role, term, .. } = probed.status;
        self.node = Some(node);

        if !probed.status.leads() {
            let problem = match leader {
                Some(leader) => format!("says that {leader} is the leader"),
                None => format!("is {role} in term {term}, and knows no leader"),
            };
            self.problem = Some(NoAnswer::from(problem));
        }

        if let Some(sync_time) = probed.syncing {
            self.longest_sync = self.longest_sync.max(sync_time);
        } else if probe.asks_disk {
            self.supports_disk_request = false;
        }

        self.result = ProbeResult::Succeeded(Box::new(probed));
    }

    fn record_failure(&mut self, error: NoAnswer) {
        self.problem = Some(error);
        self.not_ready = None;
        self.result = ProbeResult::Failed;
    }

    /// Keeps the error of an outdated probe for the user, if nothing else is known about the endpoint. Windows takes
    /// 2 s to refuse a connection, so there every probe may be outdated by the time it fails.
    fn record_outdated_failure(&mut self, error: NoAnswer) {
        if self.problem.is_none() && !self.has_probe_result() {
            self.problem = Some(error);
        }
    }
}

/// The addresses from the user's list, in order, followed by those learned from redirects.
pub struct Endpoints<C> {
    pub all: Vec<Endpoint<C>>,
    /// The number of endpoints that come from the user's list.
    pub(super) listed_count: usize,
    /// The nodes whose address was learned from a redirect.
    pub(super) redirect_targets: BTreeSet<NodeId>,
    /// The number of nodes in the cluster, as last reported by a node. The user's list may be shorter.
    pub(super) cluster_size: u64,
    last_probe_id: u64,
    /// If set, [`Target::Anybody`] selects the node that has applied the most entries.
    pub(super) prefers_freshest: bool,
}

// Updating the state.
impl<C> Endpoints<C> {
    pub(super) fn new(cluster: &Cluster) -> Endpoints<C> {
        let all: Vec<_> = cluster.members().map(|(_, address)| Endpoint::new(address)).collect();
        Endpoints {
            listed_count: all.len(),
            all,
            redirect_targets: BTreeSet::new(),
            cluster_size: cluster.size(),
            last_probe_id: 0,
            prefers_freshest: false,
        }
    }

    /// Creates the next probe for the endpoint at `index`, and records it as in flight.
    pub(super) fn start_probe(&mut self, index: usize, now: Duration, asks_disk: bool) -> Probe {
        self.last_probe_id += 1;

        let endpoint = &mut self.all[index];
        let probe = Probe {
            address: endpoint.address.clone(),
            asks_disk: asks_disk && endpoint.supports_disk_request,
            timeout: endpoint.next_probe_timeout(),
            started_at: now,
            endpoint: index,
            id: self.last_probe_id,
        };

        endpoint.probe_in_flight = Some(probe.id);
        endpoint.probed_at = Some(now);
        probe
    }

    /// Records the result of a probe. Returns the index of its endpoint, or `None` if the probe is outdated.
    pub(super) fn record_probe_result(
        &mut self,
        now: Duration,
        probe: &Probe,
        result: Result<Probed<C>, NoAnswer>,
    ) -> Option<usize> {
        let endpoint = self.all.get_mut(probe.endpoint)?;

        let is_outdated = probe.id <= endpoint.outdated_up_to;
        if is_outdated {
            if let Err(error) = result {
                endpoint.record_outdated_failure(error);
            }
            return None;
        }

        endpoint.record_probe_end(now, probe);
        match result {
            Ok(probed) => {
                self.cluster_size = probed.status.size;
                endpoint.record_success(probe, probed);
            }
            Err(error) => endpoint.record_failure(error),
        }
        Some(probe.endpoint)
    }

    /// Removes the probe result of the endpoint at `index`. If the probe succeeded, returns it with its connection.
    pub(super) fn take_probed(&mut self, index: usize) -> Option<Probed<C>> {
        let result = std::mem::replace(&mut self.all[index].result, ProbeResult::Unknown);
        match result {
            ProbeResult::Succeeded(probed) => Some(*probed),
            ProbeResult::Unknown | ProbeResult::Failed => None,
        }
    }

    /// Discards all probe results, closes their connections, and marks the probes in flight as outdated.
    pub(super) fn forget_probes(&mut self) {
        for endpoint in &mut self.all {
            endpoint.result = ProbeResult::Unknown;
            endpoint.probe_in_flight = None;
            endpoint.outdated_up_to = self.last_probe_id;
        }
    }

    /// Clears the errors and slowness recorded for the current request.
    pub(super) fn forget_problems(&mut self) {
        for endpoint in &mut self.all {
            endpoint.problem = None;
            endpoint.deposed_in = None;
            endpoint.not_ready = None;
            endpoint.longest_sync = Duration::ZERO;
            endpoint.was_slow = false;
        }
    }

    /// Adds the address from a redirect, unless it is already known. Only the first redirect to each leader counts.
    pub(super) fn add_redirect(&mut self, leader: NodeId, address: &str) {
        if self.redirect_targets.len() >= MAX_CLUSTER_SIZE as usize {
            return;
        }

        let is_first_redirect = self.redirect_targets.insert(leader);
        let is_known_address = self.all.iter().any(|endpoint| endpoint.address == address);
        if !is_first_redirect || is_known_address {
            return;
        }

        // Probe all addresses again immediately.
        for endpoint in &mut self.all {
            endpoint.probed_at = None;
        }
        self.all.push(Endpoint::new(address));
    }
}

// Reading the state.
impl<C> Endpoints<C> {
    /// Returns whether every address has a probe result.
    pub(super) fn all_probed(&self) -> bool {
        self.all.iter().all(Endpoint::has_probe_result)
    }

    /// Returns whether a search that has not found a suitable node can stop.
    pub(super) fn is_search_exhausted(&self, has_waited_long_enough: bool) -> bool {
        if !self.all_probed() {
            return false;
        }
        if self.all.iter().all(Endpoint::was_probe_quick) {
            return true;
        }

        // A slow probe is inconclusive, because the cause may be the client's own network link or name server. A quick
        // reply from another node shows that these work.
        let has_quick_reply = self.all.iter().any(|endpoint| endpoint.status().is_some() && endpoint.was_probe_quick());
        has_quick_reply && has_waited_long_enough
    }

    /// Returns the endpoints at which `node` may be.
    pub fn possible_endpoints(&self, node: NodeId) -> Vec<&Endpoint<C>> {
        // The node has replied at one of them.
        if let Some(endpoint) = self.all.iter().find(|endpoint| endpoint.node == Some(node)) {
            return vec![endpoint];
        }

        // Assume that the user's list is ordered by node id, from 1, unless another node has replied at that position.
        let position = node.0 as usize - 1;
        if let Some(endpoint) = self.listed().get(position)
            && endpoint.node.is_none()
        {
            return vec![endpoint];
        }

        // The node may be at any endpoint at which no node has replied yet.
        self.all.iter().filter(|endpoint| endpoint.node.is_none()).collect()
    }

    /// Returns false if the latest probes show that at least half of the nodes are down.
    pub(super) fn majority_is_up(&self) -> bool {
        let down_count = self.listed().iter().filter(|endpoint| endpoint.is_down()).count();
        let up_count = self.cluster_size.saturating_sub(down_count as u64);
        up_count > self.cluster_size / 2
    }

    /// Returns the endpoints from the user's list.
    fn listed(&self) -> &[Endpoint<C>] {
        &self.all[..self.listed_count]
    }
}

// The name of `Target` in earlier releases.
#[doc(hidden)]
pub use Target as Whom;
