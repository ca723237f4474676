//! Decides which node a client contacts, how long it waits, and when it resends.
//!
//! This file does no I/O. The caller runs a loop: it calls [`Route::next`], performs the returned [`Step`], and reports
//! the result. A point in time, such as `now`, is a `Duration` on the caller's clock.
//!
//! - An [`Exchange`] is the operation that produces the requests, and handles each line of a reply ([`Answer`]).
//! - Without a link (`link.rs`), the client *searches* for a node, by probing the endpoints (`probe.rs`).
//!
//! For example, this is a write whose connection breaks silently:
//!
//! ```text
//! 0 s     Search: probe all endpoints. The connection of the leader's probe becomes the link. Send the write.
//! 0.5 s   No reply yet. Keep the link, and probe all endpoints twice per second.
//! 3 s     Six probes have found the leader healthy, so the link must be broken. Close it, search, and resend.
//! ```
//!
//! Elapsed time alone never causes a resend: a slow leader may still be alive, and each duplicate request slows it
//! further. Instead, the client keeps the link and probes the cluster, as MongoDB's drivers do ("Server Discovery and
//! Monitoring"). It closes the link only if
//!
//! - the node rejects the request, or closes the connection;
//! - another node is the leader of a newer term;
//! - probes find the node healthy, but it still does not reply, as in the example;
//! - the request does not depend on this node as the leader, and the node is frozen or another node can serve it.
//!
//! Two rules keep a healthy cluster from causing timeouts:
//!
//! - Like TCP's retransmission timer (RFC 6298 §5.5), the time limit of an attempt grows to twice the duration of the
//!   previous one. With a fixed limit, a slow network or name server would make every attempt time out.
//! - The overall timeout counts only waiting, not the time in which the client is suspended or receiving a reply.

use std::time::Duration;

pub use super::endpoints::PROBE_TIMEOUT;
use super::endpoints::{Endpoint, Endpoints, NotReady, Probe, ProbeReply, Target};
use super::exchange::{Exchange, ReplyProgress};
use super::link::{CHECK_INTERVAL, Link};
use super::no_answer::{NoAnswer, NoAnswerKind};
use super::own_cluster::OwnCluster;
use crate::settings::cluster::Cluster;
use crate::types::NodeId;
use crate::wire::client::{Answer, ErrorCode, NodeStatus, Request, SLOW_SYNC};

/// The interval between probes of an endpoint while the client has no link. With a link, it is `CHECK_INTERVAL`.
const SEARCH_INTERVAL: Duration = Duration::from_millis(150);
/// How long a search waits for slow probes before it settles for the best node found so far.
const SELECTION_TIMEOUT: Duration = Duration::from_millis(300);
/// Replaces [`SELECTION_TIMEOUT`] when the client looks for the node that has applied the most entries. It is longer
/// because that node may reply last.
const FRESHEST_SELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum interval between searches that only confirm the cluster, if they have to wait for a silent address.
const SLOW_CONFIRMATION_INTERVAL: Duration = Duration::from_secs(3);
/// If this much time passes between two calls of [`Route::tick`], the client must have been suspended, because no step
/// waits longer than [`CHECK_INTERVAL`].
const SUSPEND_THRESHOLD: Duration = Duration::from_millis(1500);

/// The action that the caller must perform next.
pub enum Step<'a, C> {
    /// Start this probe in the background, and pass its result to [`Route::on_probe_result`].
    Probe(Probe),
    /// Wait up to this long for a probe result.
    Wait(Duration),
    /// Send these requests, then wait up to `limit` for a reply line or a probe result. Pass a line to
    /// [`Route::on_reply`], and a connection error to [`Route::disconnect`].
    Exchange { connection: &'a mut C, requests: Vec<Request>, limit: Duration },
    /// Stop: the timeout has passed, the search has failed and [`Route::keeps_searching`] is false, or
    /// [`Route::is_blocked_by_other_cluster`].
    GiveUp,
}

/// Finds a node that can serve the requests, and manages the connection to it. Dropping a connection `C` closes it.
pub struct Route<C> {
    /// Which nodes may serve the requests: the leader, any node, or one particular node.
    pub target: Target,
    /// Whether to keep searching until the timeout. If false, the client gives up once it has probed all addresses
    /// without finding the node. After a slow probe it may search longer (see `Endpoints::is_search_exhausted`).
    pub keeps_searching: bool,

    endpoints: Endpoints<C>,
    /// The ids in the user's list, in the order of the endpoints. They may be wrong.
    listed_ids: Vec<NodeId>,
    /// `None` while the client searches for a node.
    link: Option<Link<C>>,
    /// How slow the recent attempts were: the most probes that found the node healthy while one reply was pending.
    /// After a slow attempt, the client waits longer before it considers the link broken.
    peak_healthy_probes: u32,

    /// The overall timeout, after which the client gives up.
    timeout: Duration,
    /// The time from which `timeout` counts: that of [`Route::begin`], moved forward by any time that does not count.
    started_at: Duration,
    /// The time at which the client last received data, connected, or started to search for a node.
    quiet_since: Duration,
    /// The time of the last [`Route::tick`].
    last_tick: Duration,
}

// Starting a request, and deciding on the next step.
impl<C> Route<C> {
    pub fn new(cluster: &Cluster, target: Target, timeout: Duration, now: Duration) -> Route<C> {
        Route {
            target,
            keeps_searching: true,
            endpoints: Endpoints::new(cluster),
            listed_ids: cluster.members().map(|(node, _)| node).collect(),
            link: None,
            peak_healthy_probes: 0,
            timeout,
            started_at: now,
            quiet_since: now,
            last_tick: now,
        }
    }

    /// Restarts the timeout. Call it when a new request starts, or one has succeeded.
    pub fn begin(&mut self, now: Duration) {
        self.started_at = now;
        self.quiet_since = now;
        self.endpoints.forget_probes();
        self.endpoints.forget_problems();
    }

    /// Returns the next action for the caller to perform.
    pub fn next(&mut self, now: Duration, exchange: &mut impl Exchange) -> Step<'_, C> {
        let deadline = self.started_at + self.timeout;
        if now >= deadline {
            return Step::GiveUp;
        }

        if self.link.is_none() {
            self.try_connect(now, exchange);
        }
        if self.link.is_none() && self.should_stop_searching(now) {
            return Step::GiveUp;
        }

        // Start a probe if one is due. Otherwise wait, but not past the time of the next probe.
        let mut wake_at = deadline.min(now + CHECK_INTERVAL);
        let next_to_probe = (0..self.endpoints.all.len()).min_by_key(|&index| self.probe_due_at(index));
        if let Some(endpoint_index) = next_to_probe {
            let due_at = self.probe_due_at(endpoint_index);
            if due_at <= now {
                let probe = self.endpoints.start_probe(endpoint_index, now);
                return Step::Probe(probe);
            }
            wake_at = wake_at.min(due_at);
        }
        self.waiting_step(now, wake_at, exchange)
    }

    /// If the probe results so far suffice to select a node, turns the connection of its probe into the link.
    fn try_connect(&mut self, now: Duration, exchange: &mut impl Exchange) {
        let must_choose = now >= self.selection_deadline();
        let Some(endpoint_index) = self.endpoints.select(self.target, must_choose) else { return };
        let keep_until = if self.endpoints.all_probed() { now } else { now + SLOW_CONFIRMATION_INTERVAL };

        let Some(probe_reply) = self.endpoints.take_probe_reply(endpoint_index) else { return };
        self.endpoints.forget_probes();

        self.link = Some(Link::new(endpoint_index, probe_reply, keep_until));
        self.quiet_since = now;
        exchange.on_reconnect();
    }

    /// Returns the time at which the current search stops waiting for slow probes. The wait is at most half of the
    /// timeout, to leave time for the request itself.
    fn selection_deadline(&self) -> Duration {
        let wait = if self.endpoints.prefers_freshest {
            FRESHEST_SELECTION_TIMEOUT
        } else if self.target.needs_leader() {
            // On a slow network, the first reply must not decide alone. It may come from another cluster.
            SELECTION_TIMEOUT + 2 * self.endpoints.shortest_latency()
        } else {
            SELECTION_TIMEOUT
        };
        self.quiet_since + wait.min(self.timeout / 2)
    }

    /// Returns whether to give up the search for a node before the timeout.
    fn should_stop_searching(&self, now: Duration) -> bool {
        if self.is_blocked_by_other_cluster() {
            return self.endpoints.all_probed() && !self.endpoints.may_ids_change();
        }
        if self.keeps_searching {
            return false;
        }

        // A frozen node must not hold up the client for the whole timeout. If another node replies quickly, the frozen
        // one gets a tenth of the timeout, or its first probe if that takes longer.
        let may_skip_slow_nodes = self.waited(now) >= self.timeout / 10;
        self.endpoints.is_search_exhausted(may_skip_slow_nodes)
    }

    fn probe_due_at(&self, endpoint_index: usize) -> Duration {
        let schedule = &self.endpoints.all[endpoint_index].probe_schedule;
        if self.link.is_none() {
            return schedule.next_due_at(SEARCH_INTERVAL).max(self.earliest_search_probe(endpoint_index));
        }

        // No probes are needed while the connected node keeps sending data.
        let not_before = self.quiet_since + CHECK_INTERVAL;
        schedule.next_due_at(CHECK_INTERVAL).max(not_before)
    }

    /// A request for one node first probes only its listed address. The other probes are often not needed, and that of
    /// a frozen node would keep its socket open long after the request.
    fn earliest_search_probe(&self, endpoint_index: usize) -> Duration {
        if let Target::Node(node) | Target::NodeAsLeader(node) = self.target
            && let Some(listed_index) = self.listed_ids.iter().position(|listed_id| *listed_id == node)
            && listed_index != endpoint_index
            && !self.endpoints.all[listed_index].has_probe_result()
        {
            return self.started_at + SELECTION_TIMEOUT.min(self.timeout / 2);
        }
        Duration::ZERO
    }

    /// Returns a step that waits until `wake_at` at the latest. With a link, the step first sends any new requests.
    fn waiting_step(&mut self, now: Duration, mut wake_at: Duration, exchange: &mut impl Exchange) -> Step<'_, C> {
        let selection_deadline = self.selection_deadline();
        let Some(link) = &mut self.link else {
            if now < selection_deadline {
                wake_at = wake_at.min(selection_deadline);
            }
            return Step::Wait(wake_at - now);
        };

        let requests = exchange.take_requests();
        if let Some(last_request) = requests.last() {
            link.is_linearizable_read = last_request.is_linearizable_read();
        }
        Step::Exchange { connection: &mut link.connection, requests, limit: wake_at - now }
    }

    /// Detects whether the client was suspended, for example with Ctrl-Z. Call it after each clock reading. Suspended
    /// time does not count towards the timeout, and earlier probe results are discarded as stale.
    pub fn tick(&mut self, now: Duration) {
        let gap = now.saturating_sub(self.last_tick);
        self.last_tick = now;
        if gap < SUSPEND_THRESHOLD {
            return;
        }

        // Postpone the deadline by the gap, and leave at least `SUSPEND_THRESHOLD` for another attempt. The deadline is
        // `started_at + timeout`, so this moves `started_at`, but never into the future.
        let earliest_deadline = now + SUSPEND_THRESHOLD;
        let earliest_start = earliest_deadline.saturating_sub(self.timeout);
        let postponed_start = (self.started_at + gap).max(earliest_start);
        self.started_at = postponed_start.min(now);

        self.quiet_since = now;
        self.endpoints.forget_probes();
    }

    /// Closes the link. From now on, [`Target::AnyNode`] selects the node that has applied the most entries.
    pub fn prefer_freshest(&mut self) {
        self.link = None;
        self.endpoints.prefers_freshest = true;
    }
}

// Handling the result of a probe.
impl<C> Route<C> {
    /// Records the result of a probe, and closes the link if the result shows that waiting for its reply is pointless.
    pub fn on_probe_result(&mut self, now: Duration, probe: &Probe, result: Result<ProbeReply<C>, NoAnswer>) {
        let Some(probed_index) = self.endpoints.record_probe_result(now, probe, result) else { return };
        if self.target.needs_leader() {
            self.avoid_other_clusters(now);
        }
        let Some(link) = &self.link else { return };

        let has_recent_data = now < self.quiet_since + CHECK_INTERVAL;
        if has_recent_data {
            return;
        }

        let probed_endpoint = &self.endpoints.all[probed_index];
        if let Some(status) = probed_endpoint.status()
            && let Some(leader) = self.newer_leader(link, status)
        {
            // There has been an election, so move to the new leader.
            let reason = format!("did not answer, and {leader} is now the leader of term {}", status.term);
            self.endpoints.all[link.endpoint_index].deposed_in = Some(link.status.term);
            self.leave_node(now, reason.into());
        } else if probed_index == link.endpoint_index {
            self.on_probe_of_connected_node(now);
        } else if self.is_better_than_link(link, probed_endpoint) {
            // The connected node is silent, and the probed one can take over.
            self.endpoints.all[link.endpoint_index].was_slow = true;
            self.leave_node(now, NoAnswerKind::TimedOut.into());
        }
    }

    /// Discards the replies from other clusters, and closes the link unless it leads to the right one.
    fn avoid_other_clusters(&mut self, now: Duration) {
        self.endpoints.discard_foreign_replies();

        let Some(link) = &self.link else { return };
        let connected_endpoint = &self.endpoints.all[link.endpoint_index];
        if !self.endpoints.own_cluster().admits(connected_endpoint) {
            self.leave_node(now, NoAnswerKind::OtherCluster.into());
        }
    }

    /// If the requests must follow the leader, and `status` shows that another node leads a newer term than the
    /// connected node, returns that leader.
    fn newer_leader(&self, link: &Link<C>, status: &NodeStatus) -> Option<NodeId> {
        if self.target != Target::Leader {
            return None;
        }

        let leader = status.leader?;
        let is_newer = leader != link.status.node && status.term > link.status.term;
        if is_newer { Some(leader) } else { None }
    }

    /// Closes the link if the node has failed its probe, or if it has been healthy for too long without replying.
    fn on_probe_of_connected_node(&mut self, now: Duration) {
        let waits_for_leader = self.waits_for_leader();
        let Some(link) = &mut self.link else { return };
        let endpoint = &self.endpoints.all[link.endpoint_index];

        let Some(probe_reply) = endpoint.probe_reply() else {
            // The probe has failed. Stay anyway if the request needs this node as the leader: a frozen leader may
            // resume, and no other node can help until there is an election.
            if !waits_for_leader && let Some(probe_error) = endpoint.problem.clone() {
                self.leave_node(now, probe_error);
            }
            return;
        };

        link.record_probe(probe_reply);
        if link.is_broken(self.peak_healthy_probes, self.timeout) {
            let reason = if waits_for_leader { NoAnswerKind::Unconfirmed } else { NoAnswerKind::TimedOut };
            self.leave_node(now, reason.into());
        }
    }

    /// Returns whether the latest probe of `candidate` suggests that it would reply sooner than the connected node.
    fn is_better_than_link(&self, link: &Link<C>, candidate: &Endpoint<C>) -> bool {
        let Some(probe_reply) = candidate.probe_reply() else { return false };
        let status = &probe_reply.status;

        let can_serve = match self.target {
            Target::AnyNode => !status.has_conflicting_log(),
            Target::Leader if self.waits_for_leader() => false,
            // The client is asking a follower for the leader's address, which the candidate may also know.
            Target::Leader => status.leader.is_some() && status.term >= link.status.term,
            Target::Node(_) | Target::NodeAsLeader(_) => false,
        };
        let is_syncing = !probe_reply.sync_time().is_zero();
        can_serve && !candidate.was_slow && !is_syncing
    }

    /// Closes the link because of a probe result. Unlike [`Route::disconnect`], keeps the probe results: one of them
    /// may hold the connection to the next node.
    fn leave_node(&mut self, now: Duration, reason: NoAnswer) {
        let Some(link) = self.link.take() else { return };

        self.endpoints.all[link.endpoint_index].set_problem(reason);
        self.quiet_since = now;
        self.peak_healthy_probes = self.peak_healthy_probes.max(link.healthy_probes);
    }
}

// Handling what arrives on the link.
impl<C> Route<C> {
    /// Handles a reply line, and returns the outcome if the reply is complete. Fails if the node has rejected the
    /// request and every other node would do the same.
    pub fn on_reply<E: Exchange>(
        &mut self,
        now: Duration,
        answer: Answer,
        exchange: &mut E,
    ) -> Result<Option<E::Outcome>, String> {
        self.on_data(now);
        if let Some(reason) = answer.why_not_ready() {
            self.record_not_ready(now, reason);
        }

        match exchange.on_reply(answer) {
            ReplyProgress::Done(outcome) => {
                self.on_reply_complete(exchange);
                return Ok(Some(outcome));
            }
            ReplyProgress::More => {}
            ReplyProgress::Retry(reason) => self.disconnect(now, reason.into()),
            ReplyProgress::Unexpected(answer) => self.retry_or_fail(now, &answer)?,
        }
        Ok(None)
    }

    /// Records that some bytes of a reply have arrived.
    pub fn on_data(&mut self, now: Duration) {
        if let Some(link) = &mut self.link {
            self.peak_healthy_probes = self.peak_healthy_probes.max(link.healthy_probes);
            link.healthy_probes = 0;

            if link.is_receiving {
                // The time between two parts of a reply does not count towards the timeout.
                self.started_at += now.saturating_sub(self.quiet_since);
            }
            link.is_receiving = true;
        }
        self.quiet_since = now;
    }

    /// Records that the connected node is busy or not ready, so that the next search prefers other nodes.
    fn record_not_ready(&mut self, now: Duration, reason: &str) {
        let Some(link) = &self.link else { return };
        let endpoint = &mut self.endpoints.all[link.endpoint_index];

        match self.target {
            Target::AnyNode | Target::Node(_) => {
                endpoint.not_ready = Some(NotReady { received_at: now, reason: reason.to_owned() });
            }
            // If this is a busy follower, ask another one for the leader's address.
            Target::Leader | Target::NodeAsLeader(_) => endpoint.was_slow = true,
        }
    }

    fn on_reply_complete(&mut self, exchange: &impl Exchange) {
        if let Some(link) = &mut self.link {
            link.is_receiving = false;
        }

        // Further writes that are already on their way may be just as slow, so keep the peak until they are answered.
        if !exchange.may_be_committed() {
            self.peak_healthy_probes = 0;
        }
    }

    /// Handles an answer that the exchange did not expect. If a retry can help, disconnects, which causes the retry.
    /// Otherwise returns an error.
    fn retry_or_fail(&mut self, now: Duration, answer: &Answer) -> Result<(), String> {
        let is_busy_leader = self.waits_for_leader() && matches!(answer, Answer::Error { code: ErrorCode::Busy, .. });

        let reason: NoAnswer = match answer {
            Answer::Redirect { leader, address } => {
                if self.target != Target::Leader {
                    return Err(format!("is not the leader ({leader} is); no other node was tried"));
                }

                // The client contacts a follower only to learn the leader's address. If it took this node for the
                // leader, it ignores the address, and searches the user's list first.
                let has_asked_follower = self.status().is_some_and(|status| !status.leads());
                if has_asked_follower {
                    self.endpoints.add_redirect(*leader, address);
                }
                format!("says that {leader} is the leader").into()
            }

            Answer::Error { code: ErrorCode::Busy, .. } if is_busy_leader => answer.into(),
            Answer::Error { code: ErrorCode::Busy, text } => format!("is busy: {text}").into(),
            _ if is_temporary_failure(answer) => answer.into(),
            Answer::Error { .. } => return Err(format!("answered: {answer}")),

            Answer::Status(status) => format!("is a {} in term {}", status.role, status.term).into(),
            _ => format!("sent an unexpected answer: {answer}").into(),
        };

        if let Some(link) = &self.link {
            let endpoint_index = link.endpoint_index;
            self.disconnect(now, reason);
            // This qualifies the problem that `disconnect` has just recorded.
            self.endpoints.all[endpoint_index].is_busy_leader = is_busy_leader;
        }
        Ok(())
    }

    /// Closes the link. The next step searches for a node again.
    pub fn disconnect(&mut self, now: Duration, reason: NoAnswer) {
        let Some(link) = self.link.take() else { return };

        self.endpoints.all[link.endpoint_index].set_problem(reason);
        self.endpoints.forget_probes();
        self.quiet_since = now;
    }
}

/// Returns whether `answer` reports a failure, other than "busy", that may not occur again if the request is resent.
fn is_temporary_failure(answer: &Answer) -> bool {
    use ErrorCode::{NoLeader, TooManyConnections, Unconfirmed};
    match answer {
        Answer::Error { code: NoLeader | TooManyConnections | Unconfirmed, .. } => true,
        // The node does not know whether the write will be committed.
        Answer::Unknown { .. } => true,
        _ => answer.is_incomplete_request(),
    }
}

// Reading the state, mostly to explain a delay or a timeout to the user.
impl<C> Route<C> {
    pub fn connection(&mut self) -> Option<&mut C> {
        self.link.as_mut().map(|link| &mut link.connection)
    }

    pub fn endpoints(&self) -> &Endpoints<C> {
        &self.endpoints
    }

    /// Returns the address of the connected node.
    pub fn address(&self) -> Option<&str> {
        let link = self.link.as_ref()?;
        Some(&self.endpoints.all[link.endpoint_index].address)
    }

    /// Returns the status of the connected node, which may be as old as the connection.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.link.as_ref().map(|link| &link.status)
    }

    /// Returns how much of the timeout has been used since [`Route::begin`].
    pub fn waited(&self, now: Duration) -> Duration {
        now.saturating_sub(self.started_at)
    }

    /// Returns whether the client is connected to a leader, with a request that no other node could serve.
    pub fn waits_for_leader(&self) -> bool {
        self.target.needs_leader() && self.status().is_some_and(NodeStatus::leads)
    }

    /// Returns whether the addresses lead to several clusters, and no node may get the request: no cluster has a
    /// majority of the addresses, or the selected node is not in that cluster.
    pub fn is_blocked_by_other_cluster(&self) -> bool {
        if !self.target.needs_leader() {
            return false;
        }

        let own_cluster = self.endpoints.own_cluster();
        if own_cluster == OwnCluster::Unknown {
            return true;
        }

        let Target::NodeAsLeader(node) = self.target else { return false };
        let candidates = self.endpoints.possible_endpoints(node);
        !candidates.is_empty() && candidates.iter().all(|endpoint| own_cluster.is_foreign(endpoint))
    }

    /// Returns whether the client has chosen the connected node's cluster without replies from a majority of the
    /// addresses. It should then search again before the next request, because more nodes may reply by then.
    ///
    /// A search that has waited for a silent address counts as a confirmation for a few seconds. Otherwise each request
    /// would wait for that address again.
    pub fn is_cluster_unconfirmed(&self) -> bool {
        let Some(link) = &self.link else { return false };
        if self.last_tick < link.keep_until {
            return false;
        }

        let cluster = self.endpoints.all[link.endpoint_index].cluster;
        self.target.needs_leader() && cluster.is_some_and(|id| !self.endpoints.has_listed_majority(id))
    }

    /// Returns whether the client is connected, and the node has been silent for less than two probe intervals.
    pub fn is_answering(&self, now: Duration) -> bool {
        self.link.is_some() && now < self.quiet_since + 2 * CHECK_INTERVAL
    }

    /// Returns whether the endpoint is a leader that has answered "busy", and has not gone silent on a later attempt.
    pub fn is_busy_leader(&self, endpoint: &Endpoint<C>) -> bool {
        let is_connected = self.address() == Some(&endpoint.address);
        let has_gone_silent = is_connected && !self.is_answering(self.last_tick);
        endpoint.is_busy_leader && !has_gone_silent
    }

    /// Returns the node whose slow disk is delaying the request, if any.
    pub fn slow_disk(&self) -> Option<NodeId> {
        let endpoints = &self.endpoints.all;
        let is_suspect = |index: usize| self.may_wait_for_disk_of(index) && self.has_slow_disk(&endpoints[index]);

        // Prefer the connected node: the request always waits for its disk, but not for every follower's.
        if let Some(link) = &self.link
            && is_suspect(link.endpoint_index)
        {
            return endpoints[link.endpoint_index].node;
        }

        let suspects = (0..endpoints.len()).filter(|&index| is_suspect(index));
        let slowest = suspects.max_by_key(|&index| endpoints[index].longest_sync)?;
        endpoints[slowest].node
    }

    /// Returns whether the disk of this endpoint's node can be the reason why the request is waiting.
    fn may_wait_for_disk_of(&self, endpoint_index: usize) -> bool {
        match self.target {
            // A leader depends on its followers' disks too. But without a majority, no disk is to blame.
            Target::Leader => self.endpoints.majority_is_up(),
            Target::NodeAsLeader(_) => self.endpoints.majority_is_up() && self.link.is_some(),
            Target::AnyNode | Target::Node(_) => {
                self.link.as_ref().is_some_and(|link| link.endpoint_index == endpoint_index)
            }
        }
    }

    /// Returns whether the endpoint's disk is slow: a sync has taken longer than [`SLOW_SYNC`], or has used up more
    /// than a quarter of the timeout.
    pub fn has_slow_disk(&self, endpoint: &Endpoint<C>) -> bool {
        let threshold = SLOW_SYNC.min(self.timeout / 4);
        endpoint.longest_sync > threshold
    }
}
