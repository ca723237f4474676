//! Tracks the state of each node address, and selects the node that can serve a client's requests.
//!
//! All addresses are probed concurrently, so a frozen node does not delay the others. A probe opens a connection and
//! requests the node's status. Nodes do not log status requests, so probes do not clutter their output.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use super::no_answer::{NoAnswer, NoAnswerKind};
use crate::settings::cluster::Cluster;
use crate::types::{MAX_CLUSTER_SIZE, NodeId, Term};
use crate::wire::client::NodeStatus;

/// The initial timeout for connecting to a node and receiving its `status`. A frozen node accepts the connection, but
/// never replies.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the timeout for the next attempt to reach a node, given the duration of the previous attempt. A frozen node
/// gets a new probe every [`PROBE_TIMEOUT`], so the upper bound also limits the number of probes in flight.
#[doc(hidden)]
pub fn next_attempt_timeout(latency: Duration) -> Duration {
    (2 * latency).clamp(PROBE_TIMEOUT, Duration::from_secs(60))
}

/// The target of a request: which nodes may serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Leader,
    /// The first listed node that can serve a local read, and whose log does not conflict with the leader's.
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
    endpoint: usize,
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
    /// The time and reason of the node's last "not ready" reply to the current request, a local read.
    pub(super) not_ready: Option<(Duration, String)>,
    /// The term in which this node was the leader, if the client has since learned of a later leader. The node may
    /// still claim to be the leader of that term.
    pub(super) deposed_in: Option<Term>,
    result: ProbeResult<C>,
    /// The id of the newest probe, while it is in flight.
    probe: Option<u64>,
    /// Results of probes up to this id (inclusive) are ignored.
    outdated_up_to: u64,
    /// The start time of the last probe.
    probed_at: Option<Duration>,
    /// The duration of the last completed probe.
    latency: Duration,
    supports_disk_request: bool,
}

/// The result of the latest probe.
enum ProbeResult<C> {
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
            probe: None,
            outdated_up_to: 0,
            probed_at: None,
            latency: Duration::ZERO,
            supports_disk_request: true,
        }
    }

    pub(super) fn probed(&self) -> Option<&Probed<C>> {
        if let ProbeResult::Succeeded(probed) = &self.result { Some(probed) } else { None }
    }

    /// Returns the status from the latest probe, if that succeeded.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.probed().map(|probed| &probed.status)
    }

    /// Returns the reason from the node's last "not ready" reply to the current request. A failed probe clears it.
    #[doc(hidden)]
    pub fn why_not_ready(&self) -> Option<&str> {
        self.not_ready.as_ref().map(|(_, reason)| reason.as_str())
    }

    fn is_unknown(&self) -> bool {
        matches!(self.result, ProbeResult::Unknown)
    }

    /// Returns whether the latest probe has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self.result, ProbeResult::Failed)
    }

    /// Returns when the next probe is due. A probe that is still in flight after [`PROBE_TIMEOUT`] may have lost its
    /// connection, so another one starts. It may also just be slow, so it keeps running.
    pub(super) fn next_probe_at(&self, interval: Duration) -> Duration {
        self.probed_at.map_or(Duration::ZERO, |at| at + if self.probe.is_some() { PROBE_TIMEOUT } else { interval })
    }
}

/// The addresses from the user's list, in order, followed by those learned from redirects.
pub struct Endpoints<C> {
    pub all: Vec<Endpoint<C>>,
    /// The number of endpoints that come from the user's list.
    listed_count: usize,
    /// The nodes whose address was learned from a redirect.
    redirects: BTreeSet<NodeId>,
    /// The cluster size that the nodes report.
    size: u64,
    last_probe_id: u64,
    /// If set, [`Target::Anybody`] selects the node that has applied the most entries.
    pub(super) prefers_freshest: bool,
}

impl<C> Endpoints<C> {
    pub(super) fn new(cluster: &Cluster) -> Endpoints<C> {
        let all: Vec<_> = cluster.members().map(|(_, address)| Endpoint::new(address)).collect();
        let (listed_count, size) = (all.len(), cluster.size());
        Endpoints { all, listed_count, redirects: BTreeSet::new(), size, last_probe_id: 0, prefers_freshest: false }
    }

    /// Creates the next probe for the endpoint at `index`, and records it as in flight.
    pub(super) fn probe(&mut self, index: usize, now: Duration, asks_disk: bool) -> Probe {
        self.last_probe_id += 1;
        let endpoint = &mut self.all[index];
        let timeout =
            next_attempt_timeout(endpoint.probe.map_or(endpoint.latency, |_| endpoint.latency.max(PROBE_TIMEOUT)));
        (endpoint.probe, endpoint.probed_at) = (Some(self.last_probe_id), Some(now));
        let (address, asks_disk) = (endpoint.address.clone(), asks_disk && endpoint.supports_disk_request);
        Probe { address, asks_disk, timeout, started_at: now, endpoint: index, id: self.last_probe_id }
    }

    /// Records the result of a probe. Returns the index of its endpoint, or `None` if the probe is outdated.
    pub(super) fn record(&mut self, now: Duration, probe: &Probe, reply: Result<Probed<C>, NoAnswer>) -> Option<usize> {
        let endpoint = self.all.get_mut(probe.endpoint)?;
        if probe.id <= endpoint.outdated_up_to {
            // Windows takes 2 s to refuse a connection, so every probe may be outdated. Keep the error for the user.
            endpoint.problem = endpoint.problem.take().or(reply.err().filter(|_| endpoint.is_unknown()));
            return None;
        }
        endpoint.probe.take_if(|newest| *newest == probe.id);
        (endpoint.outdated_up_to, endpoint.latency) = (probe.id, now.saturating_sub(probe.started_at));
        match reply {
            Ok(probed) => {
                let NodeStatus { node, leader, role, term, size, .. } = probed.status;
                match leader {
                    Some(leader) if leader == node => {}
                    Some(leader) => endpoint.problem = Some(format!("says that {leader} is the leader").into()),
                    None => endpoint.problem = Some(format!("is {role} in term {term}, and knows no leader").into()),
                }
                endpoint.supports_disk_request &= !probe.asks_disk || probed.syncing.is_some();
                endpoint.longest_sync = endpoint.longest_sync.max(probed.syncing.unwrap_or_default());
                (endpoint.node, endpoint.result, self.size) =
                    (Some(node), ProbeResult::Succeeded(Box::new(probed)), size);
            }
            Err(error) => {
                (endpoint.problem, endpoint.not_ready, endpoint.result) = (Some(error), None, ProbeResult::Failed)
            }
        }
        Some(probe.endpoint)
    }

    /// Discards all probe results, closes their connections, and marks the probes in flight as outdated.
    pub(super) fn forget_probes(&mut self) {
        for endpoint in &mut self.all {
            (endpoint.result, endpoint.probe, endpoint.outdated_up_to) =
                (ProbeResult::Unknown, None, self.last_probe_id);
        }
    }

    /// Clears the errors and slowness recorded for the current request.
    pub(super) fn forget_problems(&mut self) {
        for endpoint in &mut self.all {
            (endpoint.problem, endpoint.deposed_in, endpoint.not_ready) = (None, None, None);
            (endpoint.longest_sync, endpoint.was_slow) = (Duration::ZERO, false);
        }
    }

    /// Adds the address from a redirect.
    pub(super) fn add(&mut self, leader: NodeId, address: &str) {
        let is_new = self.all.iter().all(|endpoint| endpoint.address != address);
        if self.redirects.len() < MAX_CLUSTER_SIZE as usize && self.redirects.insert(leader) && is_new {
            // Restart the search immediately.
            self.all.iter_mut().for_each(|endpoint| endpoint.probed_at = None);
            self.all.push(Endpoint::new(address));
        }
    }

    /// Returns whether every address has a probe result.
    pub(super) fn all_probed(&self) -> bool {
        !self.all.iter().any(Endpoint::is_unknown)
    }

    /// Returns whether the search for a node can stop. It can once all probes have completed, if none was slow.
    ///
    /// A slow probe is inconclusive, because the cause may be the client's own link or name server. The search then
    /// continues until some node has replied quickly and the caller has waited long enough (`is_late`).
    pub(super) fn is_search_exhausted(&self, is_late: bool) -> bool {
        let is_quick = |endpoint: &Endpoint<C>| endpoint.latency < PROBE_TIMEOUT;
        let has_quick_answer = self.statuses().any(|(index, _)| is_quick(&self.all[index]));
        self.all_probed() && (self.all.iter().all(is_quick) || is_late && has_quick_answer)
    }

    /// Selects the endpoint that can serve the requests, and takes its connection. If `must_choose` is set, does not
    /// wait for probes that might find a better one.
    pub(super) fn select(&mut self, target: Target, must_choose: bool) -> Option<(usize, Probed<C>)> {
        // Nodes that replied "not ready" rank last. The oldest such reply comes first, so they are tried in turn.
        let rank = |i: &usize| (self.all[*i].not_ready.as_ref().map(|(when, _)| *when), self.all[*i].was_slow);
        let best = |pred: &dyn Fn(&Endpoint<C>) -> bool| {
            (0..self.all.len()).filter(|index| pred(&self.all[*index])).min_by_key(rank)
        };
        let with_status = |pred: &dyn Fn(&NodeStatus) -> bool| best(&|endpoint| endpoint.status().is_some_and(pred));
        let index = match target {
            Target::Leader => self.leader(must_choose),
            Target::Anybody if self.prefers_freshest => self
                .statuses()
                .filter(|(_, status)| !status.has_conflicting_log() && (must_choose || self.all_probed()))
                .min_by_key(|(index, status)| (rank(index), Reverse(status.applied), status.leader.is_none()))
                .map(|(index, _)| index),
            Target::Anybody if must_choose => with_status(&|status| !status.has_conflicting_log()),
            Target::Anybody => best(&|endpoint| {
                !endpoint.has_failed() && !endpoint.status().is_some_and(NodeStatus::has_conflicting_log)
            }),
            Target::One(node) => with_status(&|status| status.node == node),
            // If another node is the leader, this node replies with a redirect, and the request fails.
            Target::OneAsLeader(node) => with_status(&|status| status.node == node && status.leader.is_some()),
        }?;
        let ProbeResult::Succeeded(probed) = std::mem::replace(&mut self.all[index].result, ProbeResult::Unknown)
        else {
            return None;
        };
        self.forget_probes();
        Some((index, *probed))
    }

    fn statuses(&self) -> impl Iterator<Item = (usize, &NodeStatus)> {
        self.all.iter().enumerate().filter_map(|(index, endpoint)| Some((index, endpoint.status()?)))
    }

    /// Returns the endpoint of the newest term's leader, or of a follower that can supply the leader's address.
    fn leader(&self, must_choose: bool) -> Option<usize> {
        let can_choose = must_choose || self.all_probed();
        // A deposed leader may still report that it is the leader. Wait for replies from a majority, because at least
        // one of them has reached the newest leader's term.
        if !can_choose && self.statuses().count() <= self.listed_count / 2 {
            return None;
        }
        let with_leader = || self.statuses().filter(|(_, status)| status.leader.is_some());
        let term = with_leader().map(|(_, status)| status.term).max()?;
        let with_leader =
            || with_leader().filter(|(i, status)| status.term == term && self.all[*i].deposed_in != Some(term));
        let leader =
            with_leader().filter(|(_, status)| status.leads()).min_by_key(|(i, _)| self.all[*i].problem.is_some());
        let followers = with_leader().filter(|(_, status)| can_choose && self.needs_redirect(status));
        leader.or(followers.min_by_key(|(i, _)| self.all[*i].was_slow)).map(|(i, _)| i)
    }

    /// Returns whether the client's address for this follower's leader may be missing or wrong. Only then does the
    /// client send the request to the follower, to get a redirect. It avoids redirects otherwise: the follower logs
    /// each one, and the address in it is often unusable outside the nodes' network.
    fn needs_redirect(&self, follower: &NodeStatus) -> bool {
        let Some(leader) = follower.leader else { return false };
        let is_known =
            self.redirects.contains(&leader) || self.all.iter().any(|endpoint| endpoint.node == Some(leader));
        let list_is_short = (self.listed_count as u64) < self.size;
        // The client did not find the leader at any address, but the follower is connected to it.
        let is_elsewhere = self.all_probed() && follower.peers.contains(&(leader, true));
        !is_known && (list_is_short || is_elsewhere)
    }

    /// Returns the endpoint at which `node` has replied, or else the one at its position in the user's list. If that is
    /// missing or belongs to another node, returns all endpoints at which no node has replied yet.
    pub fn possible_endpoints(&self, node: NodeId) -> Vec<&Endpoint<C>> {
        let by_id = self.all.iter().find(|endpoint| endpoint.node == Some(node));
        let by_order =
            self.all[..self.listed_count].get(node.0 as usize - 1).filter(|endpoint| endpoint.node.is_none());
        match by_id.or(by_order) {
            Some(endpoint) => vec![endpoint],
            None => self.all.iter().filter(|endpoint| endpoint.node.is_none()).collect(),
        }
    }

    /// Returns false if the latest probes show that at least half of the nodes are down.
    pub(super) fn majority_is_up(&self) -> bool {
        // A node at its connection limit (`Crowded`) fails the probe, but is up.
        let is_full =
            |endpoint: &Endpoint<C>| endpoint.problem.as_ref().is_some_and(|err| err.why == NoAnswerKind::Crowded);
        let down = self.all[..self.listed_count].iter().filter(|endpoint| endpoint.has_failed() && !is_full(endpoint));
        self.size.saturating_sub(down.count() as u64) > self.size / 2
    }
}

// The name in earlier releases.
#[doc(hidden)]
pub use Target as Whom;
