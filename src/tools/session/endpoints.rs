//! What the client knows about each node address (an *endpoint*). It has two sources:
//!
//! - A probe (`probe.rs`) opens a connection of the caller's type `C`. All endpoints are probed concurrently, so a
//!   frozen node does not delay the others. Nodes do not log status requests, so probes do not clutter their output.
//! - The *current request* is the read or write that the client is trying to get served, perhaps in several attempts.
//!
//! `route.rs` updates this state as follows:
//!
//! 1. A new request starts: `forget_problems` and `forget_probes`.
//! 2. The client searches for a node: `start_probe` and `record_probe_result`, until `selection.rs` selects one.
//! 3. It sends the request on the connection of that node's probe: `take_probe_reply`, and `forget_probes` for the
//!    others. If the reply is late, it probes again.
//! 4. If the node does not serve the request, the client notes why in the [`Endpoint`], and returns to step 2.

use std::collections::BTreeSet;
use std::time::Duration;

use super::no_answer::{NoAnswer, NoAnswerKind};
use super::probe::ProbeSchedule;
pub use super::probe::next_attempt_timeout;
pub use super::probe::{PROBE_TIMEOUT, Probe, ProbeReply};
use crate::settings::cluster::Cluster;
use crate::types::{ClusterId, MAX_CLUSTER_SIZE, NodeId, Term};
use crate::wire::client::NodeStatus;

/// The target of a request: which nodes may serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Leader,
    /// Any node whose log does not conflict with the leader's. Used for a local read. By default, the client prefers
    /// the node that is listed first.
    AnyNode,
    /// This node, whatever its role.
    Node(NodeId),
    /// This node, which must be the leader. Used for writes.
    NodeAsLeader(NodeId),
}

impl Target {
    pub(super) fn needs_leader(self) -> bool {
        matches!(self, Target::Leader | Target::NodeAsLeader(_))
    }
}

/// An address, and the results of contacting it.
pub struct Endpoint<C> {
    pub address: String,
    /// The node that has replied at this address. The user's list need not be ordered by node id.
    pub node: Option<NodeId>,
    /// The cluster id in the last reply from this address. It is kept while the node is stopped, unless that cluster
    /// has been replaced.
    pub cluster: Option<ClusterId>,
    /// The last id that any reply from this address had. A node of a new cluster replies without an id at first.
    last_known_cluster: Option<ClusterId>,

    // What is known from probes.
    latest_probe: ProbeResult<C>,
    pub(super) probe_schedule: ProbeSchedule,

    // What has gone wrong during the current request. `forget_problems` clears these fields.
    /// The reason why this endpoint has not served the request: an error, or that it is not the leader.
    pub problem: Option<NoAnswer>,
    /// Whether `problem` is the answer "busy" to a request that needed this node as the leader.
    pub(super) is_busy_leader: bool,
    /// The longest disk sync that the node has reported during the request.
    pub longest_sync: Duration,
    /// Whether the client has left this node because it was slow or busy. The next search prefers other nodes, if the
    /// request allows a choice.
    pub(super) was_slow: bool,
    /// The node's last "not ready" reply to a local read. The next search prefers other nodes.
    pub(super) not_ready: Option<NotReady>,
    /// The term in which this node was the leader, if the client has since learned of a later leader. The next search
    /// ignores the node if it still claims to lead that term.
    pub(super) deposed_in: Option<Term>,
}

/// A node's reply that it cannot serve a local read now, although another node may.
pub(super) struct NotReady {
    pub(super) received_at: Duration,
    pub(super) reason: String,
}

enum ProbeResult<C> {
    /// No result has arrived yet, or it has been discarded.
    Unknown,
    Failed,
    Succeeded(Box<ProbeReply<C>>),
}

impl<C> Endpoint<C> {
    fn new(address: &str) -> Endpoint<C> {
        Endpoint {
            address: address.to_string(),
            node: None,
            cluster: None,
            last_known_cluster: None,
            latest_probe: ProbeResult::Unknown,
            probe_schedule: ProbeSchedule::default(),
            problem: None,
            is_busy_leader: false,
            longest_sync: Duration::ZERO,
            was_slow: false,
            not_ready: None,
            deposed_in: None,
        }
    }

    /// Returns the result of the latest probe, if that succeeded.
    pub(super) fn probe_reply(&self) -> Option<&ProbeReply<C>> {
        match &self.latest_probe {
            ProbeResult::Succeeded(probe_reply) => Some(probe_reply),
            ProbeResult::Unknown | ProbeResult::Failed => None,
        }
    }

    /// Returns the status from the latest probe, if that succeeded.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.probe_reply().map(|probe_reply| &probe_reply.status)
    }

    /// Returns the reason from the node's last "not ready" reply to the current request. A failed probe clears it.
    pub fn why_not_ready(&self) -> Option<&str> {
        self.not_ready.as_ref().map(|reply| reply.reason.as_str())
    }

    pub(super) fn has_probe_result(&self) -> bool {
        !matches!(self.latest_probe, ProbeResult::Unknown)
    }

    /// Returns whether the latest probe has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self.latest_probe, ProbeResult::Failed)
    }

    /// Returns whether the node has failed the latest probe. A node that has merely reached its connection limit
    /// (`TooManyConnections`) is not down.
    fn is_down(&self) -> bool {
        let is_at_connection_limit =
            self.problem.as_ref().is_some_and(|problem| problem.kind == NoAnswerKind::TooManyConnections);
        self.has_failed() && !is_at_connection_limit
    }

    pub(super) fn set_problem(&mut self, problem: NoAnswer) {
        self.problem = Some(problem);
        self.is_busy_leader = false;
    }

    fn record_success(&mut self, probe_reply: ProbeReply<C>) {
        let NodeStatus { node, cluster, leader, role, term, .. } = probe_reply.status;
        self.node = Some(node);
        self.cluster = cluster;
        self.last_known_cluster = cluster.or(self.last_known_cluster);

        // The node has answered the probe, but it cannot serve a request that needs the leader. If that request times
        // out, the user sees this text.
        if !probe_reply.status.leads() {
            let problem = match leader {
                Some(leader) => format!("says that {leader} is the leader"),
                None => format!("is a {role} in term {term}, with no known leader"),
            };
            self.set_problem(problem.into());
        }

        self.longest_sync = self.longest_sync.max(probe_reply.sync_time());
        self.latest_probe = ProbeResult::Succeeded(Box::new(probe_reply));
    }

    pub(super) fn record_failure(&mut self, error: NoAnswer) {
        self.set_problem(error);
        self.not_ready = None;
        self.latest_probe = ProbeResult::Failed;
    }

    /// Keeps the error of an outdated probe for the user, if nothing else is known about the endpoint.
    ///
    /// Each new attempt at another node outdates the probes in flight, perhaps several times per second. Windows takes
    /// 2 s to refuse a connection, so there the user might otherwise never learn that this node is stopped.
    fn record_outdated_failure(&mut self, error: NoAnswer) {
        if self.problem.is_none() && !self.has_probe_result() {
            self.set_problem(error);
        }
    }
}

/// The addresses from the user's list, in order, followed by those learned from redirects.
pub struct Endpoints<C> {
    pub all: Vec<Endpoint<C>>,
    /// The number of endpoints that come from the user's list.
    pub(super) listed_count: usize,
    /// The nodes that a follower's redirect has named as the leader.
    pub(super) redirect_targets: BTreeSet<NodeId>,
    /// The number of nodes in the cluster, as last reported by a node. The user's list may be shorter.
    pub(super) cluster_size: u64,
    last_probe_id: u64,
    /// If set, [`Target::AnyNode`] selects the node that has applied the most entries.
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
    pub(super) fn start_probe(&mut self, index: usize, now: Duration) -> Probe {
        self.last_probe_id += 1;

        let endpoint = &mut self.all[index];
        let probe = Probe {
            address: endpoint.address.clone(),
            timeout: endpoint.probe_schedule.next_timeout(),
            started_at: now,
            endpoint: index,
            id: self.last_probe_id,
        };

        endpoint.probe_schedule.in_flight = Some(probe.id);
        endpoint.probe_schedule.last_started_at = Some(now);
        probe
    }

    /// Records the result of a probe, and returns the index of its endpoint. Returns `None` if the probe is *outdated*:
    /// a newer probe of the endpoint has already ended, or `forget_probes` was called after it started.
    pub(super) fn record_probe_result(
        &mut self,
        now: Duration,
        probe: &Probe,
        result: Result<ProbeReply<C>, NoAnswer>,
    ) -> Option<usize> {
        let endpoint = self.all.get_mut(probe.endpoint)?;

        let is_outdated = probe.id <= endpoint.probe_schedule.outdated_up_to;
        if is_outdated {
            if let Err(error) = result {
                endpoint.record_outdated_failure(error);
            }
            return None;
        }

        endpoint.probe_schedule.record_end(now, probe);
        match result {
            Ok(probe_reply) => {
                self.cluster_size = probe_reply.status.size;
                let old_cluster = endpoint.last_known_cluster;
                endpoint.record_success(probe_reply);
                if old_cluster != endpoint.last_known_cluster {
                    self.forget_replaced_cluster(old_cluster);
                }
            }
            Err(error) => endpoint.record_failure(error),
        }
        Some(probe.endpoint)
    }

    /// If the id at an address changes, a new cluster has replaced the old one there. The old id of a node that has not
    /// replied since then must not count as a second cluster.
    fn forget_replaced_cluster(&mut self, old_cluster: Option<ClusterId>) {
        for endpoint in &mut self.all {
            if endpoint.cluster == old_cluster && endpoint.status().is_none() {
                endpoint.cluster = None;
            }
        }
    }

    /// Removes the probe result of the endpoint at `index`. If the probe succeeded, returns it with its connection.
    pub(super) fn take_probe_reply(&mut self, index: usize) -> Option<ProbeReply<C>> {
        let result = std::mem::replace(&mut self.all[index].latest_probe, ProbeResult::Unknown);
        match result {
            ProbeResult::Succeeded(probe_reply) => Some(*probe_reply),
            ProbeResult::Unknown | ProbeResult::Failed => None,
        }
    }

    /// Discards all probe results, closes their connections, and marks the probes in flight as outdated.
    pub(super) fn forget_probes(&mut self) {
        for endpoint in &mut self.all {
            endpoint.latest_probe = ProbeResult::Unknown;
            endpoint.probe_schedule.in_flight = None;
            endpoint.probe_schedule.outdated_up_to = self.last_probe_id;
        }
    }

    /// Forgets what has gone wrong during the current request.
    pub(super) fn forget_problems(&mut self) {
        for endpoint in &mut self.all {
            endpoint.problem = None;
            endpoint.is_busy_leader = false;
            endpoint.deposed_in = None;
            endpoint.not_ready = None;
            endpoint.longest_sync = Duration::ZERO;
            endpoint.was_slow = false;
        }
    }

    /// Adds the address from a redirect, unless it is already known. Only the first redirect to each leader counts.
    pub(super) fn add_redirect(&mut self, leader: NodeId, address: &str) {
        // No cluster has more nodes than this. The limit keeps wrong redirects from growing the list without end.
        if self.redirect_targets.len() >= MAX_CLUSTER_SIZE as usize {
            return;
        }

        let is_first_redirect = self.redirect_targets.insert(leader);
        let is_known_address = self.all.iter().any(|endpoint| endpoint.address == address);
        if !is_first_redirect || is_known_address {
            return;
        }

        // Probe the old addresses at once too: the next search waits for replies from a majority.
        for endpoint in &mut self.all {
            endpoint.probe_schedule.last_started_at = None;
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

    /// Returns whether a search that has found no suitable node can stop, because more probes would probably not help.
    ///
    /// `may_skip_slow_nodes` says that the search has already spent enough time on the nodes whose probes are slow.
    pub(super) fn is_search_exhausted(&self, may_skip_slow_nodes: bool) -> bool {
        if !self.all_probed() {
            return false;
        }

        let was_quick = |endpoint: &Endpoint<C>| endpoint.probe_schedule.was_quick();
        if self.all.iter().all(was_quick) {
            return true;
        }

        // A slow probe is inconclusive, because the cause may be the client's own network link or name server. A quick
        // reply from another node shows that these work.
        let has_quick_reply = self.all.iter().any(|endpoint| endpoint.status().is_some() && was_quick(endpoint));
        has_quick_reply && may_skip_slow_nodes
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
    pub(super) fn listed(&self) -> &[Endpoint<C>] {
        &self.all[..self.listed_count]
    }
}
