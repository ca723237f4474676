//! What a client knows about the addresses of the nodes, and which of them can serve its requests.
//!
//! It probes all addresses at the same time, so a frozen node delays nobody. A probe opens a connection and asks for
//! the node's status, which leaves no line in the node's log.

use std::collections::BTreeSet;
use std::time::Duration;

use super::no_answer::{NoAnswer, Why};
use crate::settings::cluster::Cluster;
use crate::types::{MAX_CLUSTER_SIZE, NodeId, Term};
use crate::wire::client::{NodeStatus, SLOW_SYNC};

/// Which nodes may answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whom {
    Leader,
    /// The first node of the list that answers, whatever its role.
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
    id: u64,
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
    /// The longest slow sync that the node has reported during the present request.
    pub slow_sync: Option<Duration>,
    /// The node may still say that it leads this term, but the client has heard of a later leader.
    pub(super) deposed_in: Option<Term>,
    latest: Latest<C>,
    /// The id of the probe under way.
    probe: Option<u64>,
    /// When the last probe began.
    probed_at: Option<Duration>,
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
        let (address, latest) = (address.to_string(), Latest::Unknown);
        let (node, problem, slow_sync, probe, probed_at) = (None, None, None, None, None);
        Endpoint { address, node, problem, slow_sync, deposed_in: None, latest, probe, probed_at, knows_disk: true }
    }

    pub(super) fn probed(&self) -> Option<&Probed<C>> {
        if let Latest::Answered(probed) = &self.latest { Some(probed) } else { None }
    }

    fn status(&self) -> Option<&NodeStatus> {
        self.probed().map(|probed| &probed.status)
    }

    fn is_unknown(&self) -> bool {
        matches!(self.latest, Latest::Unknown)
    }

    /// Did its latest probe get no answer?
    pub fn has_failed(&self) -> bool {
        matches!(self.latest, Latest::Failed)
    }

    /// When its next probe is due; `None`: one is under way.
    pub(super) fn due(&self, interval: Duration) -> Option<Duration> {
        self.probe.is_none().then(|| self.probed_at.map_or(Duration::ZERO, |at| at + interval))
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
}

impl<C> Endpoints<C> {
    pub(super) fn new(cluster: &Cluster) -> Endpoints<C> {
        let all: Vec<_> = cluster.members().map(|(_, address)| Endpoint::new(address)).collect();
        Endpoints { listed: all.len(), all, redirected: BTreeSet::new(), size: cluster.size(), probes: 0 }
    }

    pub(super) fn probe(&mut self, at: usize, now: Duration, asks_disk: bool) -> Probe {
        self.probes += 1;
        let endpoint = &mut self.all[at];
        (endpoint.probe, endpoint.probed_at) = (Some(self.probes), Some(now));
        Probe { address: endpoint.address.clone(), asks_disk: asks_disk && endpoint.knows_disk, id: self.probes }
    }

    /// Notes the result of a probe, and returns the index of its endpoint. `None`: the probe is outdated.
    pub(super) fn record(&mut self, probe: &Probe, result: Result<Probed<C>, NoAnswer>) -> Option<usize> {
        let at = self.all.iter().position(|endpoint| endpoint.probe == Some(probe.id))?;
        let endpoint = &mut self.all[at];
        endpoint.probe = None;
        match result {
            Ok(probed) => {
                let NodeStatus { node, leader, role, term, size, .. } = probed.status;
                match leader {
                    Some(leader) if leader == node => {}
                    Some(leader) => endpoint.problem = Some(format!("says that {leader} is the leader").into()),
                    None => endpoint.problem = Some(format!("knows no leader, is {role} in term {term}").into()),
                }
                endpoint.knows_disk &= !probe.asks_disk || probed.syncing.is_some();
                endpoint.slow_sync = endpoint.slow_sync.max(probed.syncing.filter(|syncing| *syncing > SLOW_SYNC));
                (endpoint.node, endpoint.latest, self.size) = (Some(node), Latest::Answered(Box::new(probed)), size);
            }
            Err(why) => (endpoint.problem, endpoint.latest) = (Some(why), Latest::Failed),
        }
        Some(at)
    }

    /// Forgets the results of all probes and closes their connections. Probes under way are outdated from now on.
    pub(super) fn forget_probes(&mut self) {
        self.all.iter_mut().for_each(|endpoint| (endpoint.latest, endpoint.probe) = (Latest::Unknown, None));
    }

    /// Forgets what went wrong.
    pub(super) fn forget_problems(&mut self) {
        for endpoint in &mut self.all {
            (endpoint.problem, endpoint.slow_sync, endpoint.deposed_in) = (None, None, None);
        }
    }

    /// Adds the address from a redirect.
    pub(super) fn add(&mut self, leader: NodeId, address: &str) {
        let is_new = self.all.iter().all(|endpoint| endpoint.address != address);
        if self.redirected.len() < MAX_CLUSTER_SIZE as usize && self.redirected.insert(leader) && is_new {
            self.all.push(Endpoint::new(address));
        }
    }

    /// Has each address had a probe that has ended?
    pub(super) fn are_probed(&self) -> bool {
        !self.all.iter().any(Endpoint::is_unknown)
    }

    /// The endpoint that can serve the requests, with its connection. If the client is `impatient`, it does not wait
    /// for probes that might find a better one.
    pub(super) fn take(&mut self, whom: Whom, impatient: bool) -> Option<(usize, Probed<C>)> {
        let with_status = |fits: &dyn Fn(&NodeStatus) -> bool| {
            self.all.iter().position(|endpoint| endpoint.status().is_some_and(fits))
        };
        let at = match whom {
            Whom::Leader => self.leader(impatient),
            Whom::Anybody if impatient => with_status(&|_| true),
            Whom::Anybody => self.all.iter().position(|endpoint| !endpoint.has_failed()),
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

    /// The leader of the newest term, or a follower that can give its address.
    fn leader(&self, impatient: bool) -> Option<usize> {
        let answers = || self.all.iter().enumerate().filter_map(|(at, endpoint)| Some((at, endpoint.status()?)));
        // A deposed leader may not know it yet. But each majority has a node that knows the newest term.
        let is_complete = impatient || self.are_probed();
        if !is_complete && answers().count() <= self.listed / 2 {
            return None;
        }
        let (informed, newest) = answers().filter(|(_, status)| status.leader.is_some()).max_by_key(|(_, s)| s.term)?;
        let leaders = answers().filter(|(_, status)| status.leads() && status.term == newest.term);
        let leaders = leaders.map(|(at, _)| at).filter(|at| self.all[*at].deposed_in != Some(newest.term));
        let leader = leaders.min_by_key(|at| self.all[*at].problem.is_some());
        leader.or((is_complete && self.may_lack(newest.leader?)).then_some(informed))
    }

    /// May this node's address be missing? Only then the client uses a redirect: the nodes' own names often mean
    /// nothing outside their network.
    fn may_lack(&self, node: NodeId) -> bool {
        let is_short = (self.listed as u64) < self.size || self.all.iter().all(|endpoint| endpoint.node.is_some());
        is_short && !self.redirected.contains(&node) && self.all.iter().all(|endpoint| endpoint.node != Some(node))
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

    /// The node with the slowest disk, if a slow disk explains the wait. It does not if a majority is down.
    pub fn slow_disk(&self) -> Option<NodeId> {
        let is_down = |endpoint: &&Endpoint<C>| {
            endpoint.has_failed() && endpoint.problem.as_ref().is_none_or(|problem| problem.why != Why::Crowded)
        };
        let up = self.size.saturating_sub(self.all.iter().filter(is_down).count() as u64);
        let slow = self.all.iter().filter(|endpoint| endpoint.slow_sync.is_some() && up > self.size / 2);
        slow.max_by_key(|endpoint| endpoint.slow_sync)?.node
    }
}
