//! Selects the node that serves a client's requests. `route.rs` calls `select` until it returns a node.
//!
//! The client probes all endpoints concurrently. The results arrive one by one, so `select` often has to decide between
//! the best node so far and waiting for more results. After a while, the caller ends the waiting with `must_choose`.
//!
//! The [`Target`] of the requests says which node is wanted:
//!
//! - `Leader`: the leader of the newest term. If its address is unknown, a follower, whose redirect supplies it.
//! - `AnyNode`: any node whose log does not conflict with the leader's, for a local read. The client prefers a node
//!   that has caused no trouble. Among those, it prefers the one that is listed first, or with `prefers_freshest` the
//!   one that has applied the most entries.
//! - `Node` and `NodeAsLeader`: one particular node.
//!
//! `Leader` and `NodeAsLeader` never select a node that is known to belong to another cluster (`own_cluster.rs`).

use std::cmp::Reverse;
use std::time::Duration;

use super::endpoints::{Endpoint, Endpoints, Target};
use crate::types::{NodeId, Term};
use crate::wire::client::NodeStatus;

/// An endpoint whose latest probe has succeeded.
struct Responder<'a, C> {
    /// The position of the endpoint in `Endpoints::all`.
    index: usize,
    endpoint: &'a Endpoint<C>,
    status: &'a NodeStatus,
}

/// How badly an endpoint has served the current request. The lowest penalty wins, and a tie goes to the endpoint that
/// is listed first. The derived order compares the fields from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Penalty {
    /// When the node last replied "not ready". A node without such a reply ranks first. The others follow with the
    /// oldest reply first, so they are tried in turn.
    not_ready_at: Option<Duration>,
    /// Whether the client has left the node because it was slow or busy.
    was_slow: bool,
}

impl Penalty {
    fn of<C>(endpoint: &Endpoint<C>) -> Penalty {
        let not_ready_at = endpoint.not_ready.as_ref().map(|reply| reply.received_at);
        Penalty { not_ready_at, was_slow: endpoint.was_slow }
    }
}

impl<C> Endpoints<C> {
    /// Returns the index of the endpoint that should serve the requests, or `None` if there is none yet. The endpoint's
    /// latest probe has succeeded. If `must_choose` is set, does not wait for probes that might find a better one.
    pub(super) fn select(&self, target: Target, must_choose: bool) -> Option<usize> {
        let is_done_waiting = must_choose || self.all_probed();

        match target {
            Target::Leader => self.select_leader(is_done_waiting),

            Target::AnyNode if self.prefers_freshest => self.select_freshest(is_done_waiting),
            Target::AnyNode if must_choose => self.best_responder(|status| !status.has_conflicting_log()),
            Target::AnyNode => self.select_or_wait_for_best(),

            Target::Node(node) => self.best_responder(|status| status.node == node),
            Target::NodeAsLeader(node) => self.select_node_as_leader(node, is_done_waiting),
        }
    }

    /// Returns the endpoint of the newest term's leader, or of a follower that can supply the leader's address.
    fn select_leader(&self, is_done_waiting: bool) -> Option<usize> {
        // A deposed leader may still report that it is the leader. Wait for replies from a majority, because at least
        // one of them has reached the newest leader's term.
        if !self.has_majority_replied() && !is_done_waiting {
            return None;
        }

        let term = self.newest_term_with_leader()?;
        if let Some(leader) = self.leader_of(term) {
            return Some(leader);
        }

        if is_done_waiting { self.follower_for_redirect(term) } else { None }
    }

    /// Waits until `node` knows a leader. If that is another node, it redirects, and the request fails.
    fn select_node_as_leader(&self, node: NodeId, is_done_waiting: bool) -> Option<usize> {
        let is_suitable = |status: &NodeStatus| status.node == node && status.leader.is_some();
        let suitable = self.own_responders().filter(|responder| is_suitable(responder.status));
        let best = suitable.min_by_key(|responder| Penalty::of(responder.endpoint))?;

        // A leader would accept a write, but the other replies may show that it belongs to another cluster.
        if best.status.leads() && !self.has_majority_replied() && !is_done_waiting {
            return None;
        }
        Some(best.index)
    }

    /// Returns whether a majority of the listed addresses has replied, all from one cluster.
    fn has_majority_replied(&self) -> bool {
        let own_cluster = self.own_cluster();
        let members = self.responders().filter(|responder| own_cluster.is_confirmed_by(responder.endpoint));
        members.count() > self.listed_count / 2
    }

    fn newest_term_with_leader(&self) -> Option<Term> {
        let with_leader = self.own_responders().filter(|responder| responder.status.leader.is_some());
        with_leader.map(|responder| responder.status.term).max()
    }

    /// Returns an endpoint of the leader of `term`. If several addresses reach it, prefers one without a problem.
    fn leader_of(&self, term: Term) -> Option<usize> {
        let leaders =
            self.own_responders().filter(|responder| responder.is_current_in(term) && responder.status.leads());
        let best = leaders.min_by_key(|leader| leader.endpoint.problem.is_some())?;
        Some(best.index)
    }

    /// Returns a follower in `term` that is worth asking for the leader's address. Prefers one that was not slow.
    fn follower_for_redirect(&self, term: Term) -> Option<usize> {
        let in_term = self.own_responders().filter(|responder| responder.is_current_in(term));
        let followers = in_term.filter(|responder| self.needs_redirect(responder.status));
        let best = followers.min_by_key(|follower| follower.endpoint.was_slow)?;
        Some(best.index)
    }

    /// Returns whether to send the request to this follower, to get a redirect to its leader.
    ///
    /// The client does so only if its own address for the leader may be missing or wrong. Redirects are a last resort:
    /// the follower logs each one, and the address in it is often unusable outside the nodes' network.
    fn needs_redirect(&self, follower: &NodeStatus) -> bool {
        let Some(leader) = follower.leader else { return false };

        let has_leader_replied = self.all.iter().any(|endpoint| endpoint.node == Some(leader));
        let was_already_redirected = self.redirect_targets.contains(&leader);
        if has_leader_replied || was_already_redirected {
            return false;
        }

        // The user has listed fewer addresses than the cluster has nodes.
        let may_be_missing = (self.listed_count as u64) < self.cluster_size;

        // The client did not find the leader at any address, but the follower is connected to it.
        let follower_reaches_leader = follower.peers.iter().any(|&(peer, is_connected)| peer == leader && is_connected);
        let may_be_wrong = self.all_probed() && follower_reaches_leader;

        may_be_missing || may_be_wrong
    }

    /// Selects a node for a local read. Among those with the lowest penalty, prefers the one that has applied the most
    /// entries, and then one that knows a leader.
    fn select_freshest(&self, is_done_waiting: bool) -> Option<usize> {
        if !is_done_waiting {
            return None;
        }

        let usable = self.responders().filter(|responder| !responder.status.has_conflicting_log());
        let best = usable.min_by_key(|responder| {
            let most_applied_first = Reverse(responder.status.applied);
            let knows_no_leader = responder.status.leader.is_none();
            (Penalty::of(responder.endpoint), most_applied_first, knows_no_leader)
        })?;
        Some(best.index)
    }

    /// Selects a node for a local read. Endpoints whose probe has not ended compete too, so that the order of the list
    /// decides, and not the speed of the replies. If such an endpoint wins, returns `None` to wait for its probe.
    fn select_or_wait_for_best(&self) -> Option<usize> {
        let candidates = self.all.iter().enumerate().filter(|(_, endpoint)| may_serve_local_read(endpoint));
        let (index, best) = candidates.min_by_key(|(_, endpoint)| Penalty::of(endpoint))?;

        if best.status().is_some() { Some(index) } else { None }
    }

    /// Returns the endpoint with the lowest penalty among those that have replied with a suitable status.
    fn best_responder(&self, is_suitable: impl Fn(&NodeStatus) -> bool) -> Option<usize> {
        let suitable = self.responders().filter(|responder| is_suitable(responder.status));
        let best = suitable.min_by_key(|responder| Penalty::of(responder.endpoint))?;
        Some(best.index)
    }

    /// Returns the responders that may get a request which needs the leader.
    fn own_responders(&self) -> impl Iterator<Item = Responder<'_, C>> {
        let own_cluster = self.own_cluster();
        self.responders().filter(move |responder| own_cluster.admits(responder.endpoint))
    }

    /// Returns how long the quickest successful probe took, or zero if there is none.
    pub(super) fn shortest_latency(&self) -> Duration {
        let latencies = self.responders().map(|responder| responder.endpoint.probe_schedule.latency);
        latencies.min().unwrap_or_default()
    }

    fn responders(&self) -> impl Iterator<Item = Responder<'_, C>> {
        self.all.iter().enumerate().filter_map(|(index, endpoint)| {
            let status = endpoint.status()?;
            Some(Responder { index, endpoint, status })
        })
    }
}

impl<C> Responder<'_, C> {
    /// Returns whether the node is in `term`, and is not known to have been deposed as the leader of that term.
    fn is_current_in(&self, term: Term) -> bool {
        self.status.term == term && self.endpoint.deposed_in != Some(term)
    }
}

/// Returns false if the endpoint's probe has failed, or the node reports that its log conflicts with the leader's.
fn may_serve_local_read<C>(endpoint: &Endpoint<C>) -> bool {
    match endpoint.status() {
        Some(status) => !status.has_conflicting_log(),
        None => !endpoint.has_failed(),
    }
}
