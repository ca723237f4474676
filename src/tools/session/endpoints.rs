//! What a client knows about the addresses of the nodes, and which of them can serve its requests.
//!
//! It probes all addresses at the same time, so a frozen node delays nobody. A probe opens a connection and asks for
//! the node's status, which leaves no line in the node's log.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use super::no_answer::{NoAnswer, Why};
use crate::settings::cluster::Cluster;
use crate::types::{MAX_CLUSTER_SIZE, NodeId, Term};
use crate::wire::client::NodeStatus;

/// How long a node may take to accept a connection and answer `status`, at first. A frozen node accepts, and never
/// answers.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long an attempt to reach a node may take, if the one before it took `last`. The upper bound limits the number
/// of probes that wait for a frozen node.
#[doc(hidden)]
pub fn next_limit(last: Duration) -> Duration {
    (2 * last).clamp(PROBE_TIMEOUT, Duration::from_secs(60))
}

/// Which nodes may answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whom {
    Leader,
    /// The first node of the list that can answer a local read, unless its log conflicts with the leader's.
    Anybody,
    /// This node, whatever its role.
    One(NodeId),
    /// This node, for a change: it must lead.
    OneAsLeader(NodeId),
}

/// An order to connect to an address and ask for the node's status.
#[derive(Clone, Debug)]
pub struct Probe {
    pub address: String,
    /// Also send the request `disk`.
    pub asks_disk: bool,
    limit: Duration,
    began: Duration,
    endpoint: usize,
    id: u64,
}

impl Probe {
    /// How long it may take.
    #[doc(hidden)]
    pub fn limit(&self) -> Duration {
        self.limit
    }
}

/// The result of a probe that got an answer. `C` is its connection, which is still open.
pub struct Probed<C> {
    pub connection: C,
    pub status: NodeStatus,
    /// The answer to `disk`. `None`: it was not asked, or the node's version is older than this request.
    pub syncing: Option<Duration>,
}

/// An address, and what the client has found there.
pub struct Endpoint<C> {
    pub address: String,
    /// Which node has answered here: the user's list need not be in the order of the nodes.
    pub node: Option<NodeId>,
    /// Why it has not served the present request.
    pub problem: Option<NoAnswer>,
    /// The longest sync that the node has reported during the present request.
    pub longest_sync: Duration,
    /// The client has left it for another node that can serve the same request.
    pub(super) was_slow: bool,
    /// When the node last said that it is not ready for the present request, and why.
    pub(super) not_ready: Option<(Duration, String)>,
    /// The node may still say that it leads this term, but the client has heard of a later leader.
    pub(super) deposed_in: Option<Term>,
    latest: Latest<C>,
    /// The id of the newest probe, while it is under way.
    probe: Option<u64>,
    /// The results of probes up to this id no longer count.
    outdated: u64,
    /// When the last probe began.
    probed_at: Option<Duration>,
    /// How long the last probe with a result took.
    took: Duration,
    knows_disk: bool,
}

/// The result of the latest probe.
enum Latest<C> {
    Unknown,
    Failed,
    Answered(Box<Probed<C>>),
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
            latest: Latest::Unknown,
            probe: None,
            outdated: 0,
            probed_at: None,
            took: Duration::ZERO,
            knows_disk: true,
        }
    }

    pub(super) fn probed(&self) -> Option<&Probed<C>> {
        if let Latest::Answered(probed) = &self.latest { Some(probed) } else { None }
    }

    /// The result of its latest probe.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.probed().map(|probed| &probed.status)
    }

    /// Why the node was not ready for the present request, if it has said so and still runs.
    #[doc(hidden)]
    pub fn why_not_ready(&self) -> Option<&str> {
        self.not_ready.as_ref().map(|(_, why)| why.as_str())
    }

    fn is_unknown(&self) -> bool {
        matches!(self.latest, Latest::Unknown)
    }

    /// Did its latest probe get no answer?
    pub fn has_failed(&self) -> bool {
        matches!(self.latest, Latest::Failed)
    }

    /// When its next probe is due. A slow probe goes on beside the next one: its connection may be lost, or only slow.
    pub(super) fn due(&self, interval: Duration) -> Duration {
        self.probed_at.map_or(Duration::ZERO, |at| at + if self.probe.is_some() { PROBE_TIMEOUT } else { interval })
    }
}

/// The addresses of the user's list in their order, then those from redirects.
pub struct Endpoints<C> {
    pub all: Vec<Endpoint<C>>,
    /// How many are from the user's list.
    listed: usize,
    /// The nodes whose address a redirect has given.
    redirected: BTreeSet<NodeId>,
    /// The size of the cluster, as the nodes say it.
    size: u64,
    probes: u64,
    /// [`Whom::Anybody`] means the node that has applied most entries.
    pub(super) wants_news: bool,
}

impl<C> Endpoints<C> {
    pub(super) fn new(cluster: &Cluster) -> Endpoints<C> {
        let all: Vec<_> = cluster.members().map(|(_, address)| Endpoint::new(address)).collect();
        let (listed, size) = (all.len(), cluster.size());
        Endpoints { all, listed, redirected: BTreeSet::new(), size, probes: 0, wants_news: false }
    }

    pub(super) fn probe(&mut self, at: usize, now: Duration, asks_disk: bool) -> Probe {
        self.probes += 1;
        let endpoint = &mut self.all[at];
        let limit = next_limit(endpoint.probe.map_or(endpoint.took, |_| endpoint.took.max(PROBE_TIMEOUT)));
        (endpoint.probe, endpoint.probed_at) = (Some(self.probes), Some(now));
        let (address, asks_disk) = (endpoint.address.clone(), asks_disk && endpoint.knows_disk);
        Probe { address, asks_disk, limit, began: now, endpoint: at, id: self.probes }
    }

    /// Notes the result of a probe, and returns the index of its endpoint. `None`: the probe is outdated.
    pub(super) fn record(&mut self, now: Duration, probe: &Probe, got: Result<Probed<C>, NoAnswer>) -> Option<usize> {
        let endpoint = self.all.get_mut(probe.endpoint).filter(|endpoint| probe.id > endpoint.outdated)?;
        endpoint.probe.take_if(|newest| *newest == probe.id);
        (endpoint.outdated, endpoint.took) = (probe.id, now.saturating_sub(probe.began));
        match got {
            Ok(probed) => {
                let NodeStatus { node, leader, role, term, size, .. } = probed.status;
                match leader {
                    Some(leader) if leader == node => {}
                    Some(leader) => endpoint.problem = Some(format!("says that {leader} is the leader").into()),
                    None => endpoint.problem = Some(format!("is {role} in term {term}, and knows no leader").into()),
                }
                endpoint.knows_disk &= !probe.asks_disk || probed.syncing.is_some();
                endpoint.longest_sync = endpoint.longest_sync.max(probed.syncing.unwrap_or_default());
                (endpoint.node, endpoint.latest, self.size) = (Some(node), Latest::Answered(Box::new(probed)), size);
            }
            Err(why) => (endpoint.problem, endpoint.not_ready, endpoint.latest) = (Some(why), None, Latest::Failed),
        }
        Some(probe.endpoint)
    }

    /// Forgets the results of all probes and closes their connections. Probes under way are outdated from now on.
    pub(super) fn forget_probes(&mut self) {
        for endpoint in &mut self.all {
            (endpoint.latest, endpoint.probe, endpoint.outdated) = (Latest::Unknown, None, self.probes);
        }
    }

    /// Forgets what went wrong.
    pub(super) fn forget_problems(&mut self) {
        for endpoint in &mut self.all {
            (endpoint.problem, endpoint.deposed_in, endpoint.not_ready) = (None, None, None);
            (endpoint.longest_sync, endpoint.was_slow) = (Duration::ZERO, false);
        }
    }

    /// Adds the address from a redirect.
    pub(super) fn add(&mut self, leader: NodeId, address: &str) {
        let is_new = self.all.iter().all(|endpoint| endpoint.address != address);
        if self.redirected.len() < MAX_CLUSTER_SIZE as usize && self.redirected.insert(leader) && is_new {
            // The search begins again at once.
            self.all.iter_mut().for_each(|endpoint| endpoint.probed_at = None);
            self.all.push(Endpoint::new(address));
        }
    }

    /// Has each address had a probe that has ended?
    pub(super) fn are_probed(&self) -> bool {
        !self.all.iter().any(Endpoint::is_unknown)
    }

    /// Is another round of probes useless? Not if some were slow and no node has answered quickly: then the cause may
    /// be the client's own link or name server. With `is_late` a single slow node is no reason to wait.
    pub(super) fn are_settled(&self, is_late: bool) -> bool {
        let is_quick = |endpoint: &Endpoint<C>| endpoint.took < PROBE_TIMEOUT;
        let has_quick_answer = self.answers().any(|(at, _)| is_quick(&self.all[at]));
        self.are_probed() && (self.all.iter().all(is_quick) || is_late && has_quick_answer)
    }

    /// The endpoint that can serve the requests, with its connection. With `must_choose` it does not wait
    /// for probes that might find a better one.
    pub(super) fn take(&mut self, whom: Whom, must_choose: bool) -> Option<(usize, Probed<C>)> {
        // Nodes that are not ready come last, and are asked in turn.
        let rank = |at: &usize| (self.all[*at].not_ready.as_ref().map(|(when, _)| *when), self.all[*at].was_slow);
        let first = |fits: &dyn Fn(&Endpoint<C>) -> bool| {
            (0..self.all.len()).filter(|at| fits(&self.all[*at])).min_by_key(rank)
        };
        let with_status = |fits: &dyn Fn(&NodeStatus) -> bool| first(&|endpoint| endpoint.status().is_some_and(fits));
        let at = match whom {
            Whom::Leader => self.leader(must_choose),
            Whom::Anybody if self.wants_news => self
                .answers()
                .filter(|(_, status)| !status.has_conflicting_log() && (must_choose || self.are_probed()))
                .min_by_key(|(at, status)| (rank(at), Reverse(status.applied), status.leader.is_none()))
                .map(|(at, _)| at),
            Whom::Anybody if must_choose => with_status(&|status| !status.has_conflicting_log()),
            Whom::Anybody => first(&|endpoint| {
                !endpoint.has_failed() && !endpoint.status().is_some_and(NodeStatus::has_conflicting_log)
            }),
            Whom::One(node) => with_status(&|status| status.node == node),
            // If another node leads, the answer is a redirect, and that is final.
            Whom::OneAsLeader(node) => with_status(&|status| status.node == node && status.leader.is_some()),
        }?;
        let Latest::Answered(probed) = std::mem::replace(&mut self.all[at].latest, Latest::Unknown) else {
            return None;
        };
        self.forget_probes();
        Some((at, *probed))
    }

    fn answers(&self) -> impl Iterator<Item = (usize, &NodeStatus)> {
        self.all.iter().enumerate().filter_map(|(at, endpoint)| Some((at, endpoint.status()?)))
    }

    /// The leader of the newest term, or a follower that can give its address.
    fn leader(&self, must_choose: bool) -> Option<usize> {
        let can_choose = must_choose || self.are_probed();
        // A deposed leader may not know it yet. So wait for a majority: one of them knows the newest term.
        if !can_choose && self.answers().count() <= self.listed / 2 {
            return None;
        }
        let informed = || self.answers().filter(|(_, status)| status.leader.is_some());
        let term = informed().map(|(_, status)| status.term).max()?;
        let informed =
            || informed().filter(|(at, status)| status.term == term && self.all[*at].deposed_in != Some(term));
        let leader =
            informed().filter(|(_, status)| status.leads()).min_by_key(|(at, _)| self.all[*at].problem.is_some());
        let followers = informed().filter(|(_, status)| can_choose && self.lacks_leader_of(status));
        leader.or(followers.min_by_key(|(at, _)| self.all[*at].was_slow)).map(|(at, _)| at)
    }

    /// May the address of this follower's leader be missing or wrong? Only then the client asks for a redirect, which
    /// is a line in the follower's log. The address in it often means nothing outside the nodes' network.
    fn lacks_leader_of(&self, follower: &NodeStatus) -> bool {
        let Some(leader) = follower.leader else { return false };
        let is_known = self.redirected.contains(&leader) || self.all.iter().any(|at| at.node == Some(leader));
        let list_is_short = (self.listed as u64) < self.size;
        let runs_elsewhere = self.are_probed() && follower.peers.contains(&(leader, true));
        !is_known && (list_is_short || runs_elsewhere)
    }

    /// The endpoints at which this node is, or may be.
    pub fn of(&self, node: NodeId) -> Vec<&Endpoint<C>> {
        let known = self.all.iter().find(|endpoint| endpoint.node == Some(node));
        let listed = self.all[..self.listed].get(node.0 as usize - 1).filter(|endpoint| endpoint.node.is_none());
        match known.or(listed) {
            Some(endpoint) => vec![endpoint],
            None => self.all.iter().filter(|endpoint| endpoint.node.is_none()).collect(),
        }
    }

    /// False if the latest probes show that half of the nodes or more do not run.
    pub(super) fn majority_is_up(&self) -> bool {
        let is_crowded = |endpoint: &Endpoint<C>| endpoint.problem.as_ref().is_some_and(|no| no.why == Why::Crowded);
        let down = self.all[..self.listed].iter().filter(|endpoint| endpoint.has_failed() && !is_crowded(endpoint));
        self.size.saturating_sub(down.count() as u64) > self.size / 2
    }
}
