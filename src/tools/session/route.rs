//! Decides which node a client contacts, how long it waits, and when it resends.
//!
//! Elapsed time alone never causes a resend: a slow leader may still be alive, and each duplicate request slows it
//! further. While a node is silent, the client keeps the connection and probes the cluster. It disconnects only if
//!
//! - the node rejects the request, or closes the connection;
//! - another node is the leader of a newer term;
//! - probes find the node healthy, but it still does not reply, so the connection must be broken;
//! - the request needs no leader, and the node is frozen or another node can serve it.
//!
//! MongoDB's drivers also monitor each server on a separate connection ("Server Discovery and Monitoring").
//!
//! Two rules prevent false timeouts on a healthy cluster:
//!
//! - Like TCP's retransmission timer (RFC 6298 §5.5), the time limit of each attempt is twice the duration of the
//!   previous attempt. With a fixed limit, a slow link or name server would make every attempt time out.
//! - The timeout counts only time spent waiting, not time in which the client is suspended or receiving a reply.
//!
//! An [`Exchange`] is the operation that produces the requests and handles each reply line ([`Answer`]). A *probe* is a
//! status request on a separate connection.

use std::time::Duration;

pub use super::endpoints::PROBE_TIMEOUT;
use super::endpoints::{Endpoint, Endpoints, Probe, Probed, Target};
use super::exchange::{Exchange, ReplyProgress};
use super::no_answer::{NoAnswer, NoAnswerKind};
use crate::settings::cluster::Cluster;
use crate::types::{Index, NodeId};
use crate::wire::client::{Answer, ErrorCode, NodeStatus, Request, SLOW_SYNC};

/// The interval between probes of an address while the client has no connection.
const SEARCH_INTERVAL: Duration = Duration::from_millis(150);
/// The interval between probes while a reply is pending. The first probe starts after this much silence.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long the client waits for slow probes once it has found a usable node.
const SELECTION_TIMEOUT: Duration = Duration::from_millis(300);
/// Replaces [`SELECTION_TIMEOUT`] when the client looks for the node that has applied the most entries. It is longer
/// because that node may reply last.
const FRESHEST_SELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The connection is considered broken once this many probes have found the node healthy, but no reply has arrived.
/// With a fast disk this takes 3 s.
const PROBES_UNTIL_BROKEN: u32 = 6;
/// The same limit for a linearizable read (7 s). It is higher because a leader looks idle while it waits for a round
/// trip to its followers.
const PROBES_UNTIL_BROKEN_READ: u32 = 14;
/// After a slow request, the probe limit rises to twice `Route::peak_probes`. This constant caps it, unless half the
/// timeout allows more probes. 22 probes take 11 s, longer than the 10 s that a node waits for the end of a request
/// line.
const PROBE_LIMIT_CAP: u32 = 22;
/// A gap this long between ticks means that the client was suspended: no step waits longer than [`CHECK_INTERVAL`].
const SUSPEND_THRESHOLD: Duration = Duration::from_millis(1500);

/// The action that the caller must perform next.
pub enum Step<'a, C> {
    /// Start this probe in the background, and pass its result to [`Route::on_probe_result`].
    Probe(Probe),
    /// Wait up to this long for a probe result.
    Wait(Duration),
    /// Send these requests, then wait up to `limit` for a reply line or a probe result. Pass a line to
    /// [`Route::received`], and a connection error to [`Route::disconnect`].
    Exchange {
        connection: &'a mut C,
        requests: Vec<Request>,
        limit: Duration,
    },
    GiveUp,
}

/// Finds a node that can serve the requests, and manages the connection to it. Dropping a connection `C` closes it.
pub struct Route<C> {
    /// The target of the requests: which nodes may serve them.
    pub whom: Target,
    /// Whether to keep searching until the timeout. If false, the client gives up once it has probed all addresses
    /// without finding the node. After a slow probe it may search longer (see `Endpoints::is_search_exhausted`).
    pub retries: bool,
    endpoints: Endpoints<C>,
    link: Option<Link<C>>,
    timeout: Duration,
    /// The time at which the current request started, or the last one succeeded.
    started_at: Duration,
    /// The time at which the client last received data from the node, or started to search for one.
    quiet_since: Duration,
    /// The time of the last [`Route::tick`].
    last_tick: Duration,
    /// The highest `healthy_probes` of any link since the client was last idle. It estimates how long the requests take
    /// to reach the node.
    peak_probes: u32,
}

/// The connection on which requests are sent.
struct Link<C> {
    connection: C,
    endpoint: usize,
    /// The node's status at connection time, or from the latest probe that found it to be the leader.
    status: NodeStatus,
    /// Whether the last request was a linearizable read.
    is_read: bool,
    /// The node's last log index when a probe last found it healthy.
    last_index: Index,
    /// The number of probes since the last reply that found the node healthy: in no long sync, and with no backlog.
    healthy_probes: u32,
    /// Whether part of a reply has arrived.
    is_receiving: bool,
}

impl<C> Link<C> {
    /// Records a probe of the connected node, and returns true if the node should have replied to the request by now.
    fn check_broken(&mut self, Probed { status, syncing, .. }: &Probed<C>, limit: u32) -> bool {
        // A delay is expected while a long disk sync is running, or while the leader has not yet applied the entries
        // that an earlier probe saw. Such a probe does not count.
        let is_syncing = syncing.is_some_and(|syncing| syncing >= CHECK_INTERVAL);
        let has_backlog = status.leads() && status.applied < self.last_index;
        if !is_syncing && !has_backlog {
            (self.last_index, self.healthy_probes) = (status.last.index, self.healthy_probes + 1);
        }
        let min_probes = if self.is_read { PROBES_UNTIL_BROKEN_READ } else { PROBES_UNTIL_BROKEN };
        self.healthy_probes >= min_probes.max(limit)
    }
}

impl<C> Route<C> {
    pub fn new(cluster: &Cluster, whom: Target, timeout: Duration, now: Duration) -> Route<C> {
        let endpoints = Endpoints::new(cluster);
        let (started_at, quiet_since, last_tick) = (now, now, now);
        Route {
            whom,
            retries: true,
            endpoints,
            link: None,
            timeout,
            started_at,
            quiet_since,
            last_tick,
            peak_probes: 0,
        }
    }

    /// Detects whether the client was suspended. Call it after each clock reading. Suspended time does not count
    /// towards the timeout, and earlier probe results are discarded as stale.
    #[doc(hidden)]
    pub fn tick(&mut self, now: Duration) {
        let gap = now.saturating_sub(std::mem::replace(&mut self.last_tick, now));
        if gap >= SUSPEND_THRESHOLD {
            // Postpone the deadline by the gap, or by more if needed to leave time for another attempt.
            self.started_at =
                (self.started_at + gap).max((now + SUSPEND_THRESHOLD).saturating_sub(self.timeout)).min(now);
            self.quiet_since = now;
            self.endpoints.forget_probes();
        }
    }

    /// Closes the connection, and routes future local reads to the node that has applied the most entries.
    #[doc(hidden)]
    pub fn prefer_freshest(&mut self) {
        (self.link, self.endpoints.prefers_freshest) = (None, true);
    }

    /// Restarts the timeout. Call it when a new request starts, or one has succeeded.
    pub fn begin(&mut self, now: Duration) {
        (self.started_at, self.quiet_since) = (now, now);
        self.endpoints.forget_probes();
        self.endpoints.forget_problems();
    }

    /// Returns the time since [`Route::begin`].
    pub fn waited(&self, now: Duration) -> Duration {
        now.saturating_sub(self.started_at)
    }

    /// Returns the next action for the caller to perform.
    pub fn next(&mut self, now: Duration, exchange: &mut impl Exchange) -> Step<'_, C> {
        let deadline = self.started_at + self.timeout;
        let wait = if self.endpoints.prefers_freshest { FRESHEST_SELECTION_TIMEOUT } else { SELECTION_TIMEOUT };
        let selection_deadline = self.quiet_since + wait.min(self.timeout / 2);
        if now >= deadline {
            return Step::GiveUp;
        }
        if self.link.is_none() {
            if let Some((endpoint, Probed { connection, status, .. })) =
                self.endpoints.select(self.whom, now >= selection_deadline)
            {
                let (last_index, is_read, is_receiving) = (status.last.index, false, false);
                self.link =
                    Some(Link { connection, endpoint, last_index, status, is_read, healthy_probes: 0, is_receiving });
                self.quiet_since = now;
                exchange.reconnected();
            } else if !self.retries && self.endpoints.is_search_exhausted(self.waited(now) >= self.timeout / 10) {
                return Step::GiveUp;
            }
        }
        let wake_at = match self.next_probe() {
            Some((due, index)) if due <= now => {
                let asks_sync_time = self.waited(now) >= CHECK_INTERVAL;
                return Step::Probe(self.endpoints.probe(index, now, asks_sync_time));
            }
            next => next.map_or(deadline, |(due, _)| due.min(deadline)).min(now + CHECK_INTERVAL),
        };
        match &mut self.link {
            Some(link) => {
                let requests = exchange.unsent();
                link.is_read = requests.last().map_or(link.is_read, Request::is_linearizable_read);
                Step::Exchange { connection: &mut link.connection, requests, limit: wake_at - now }
            }
            None if now < selection_deadline => Step::Wait(wake_at.min(selection_deadline) - now),
            None => Step::Wait(wake_at - now),
        }
    }

    /// Returns the time at which the next probe is due, and the index of its endpoint.
    fn next_probe(&self) -> Option<(Duration, usize)> {
        let (interval, earliest) = match self.link {
            Some(_) => (CHECK_INTERVAL, self.quiet_since + CHECK_INTERVAL),
            None => (SEARCH_INTERVAL, Duration::ZERO),
        };
        let endpoints = self.endpoints.all.iter().enumerate();
        endpoints.map(|(index, endpoint)| (endpoint.next_probe_at(interval).max(earliest), index)).min()
    }

    /// Handles the result of a probe (`Probed` on success), and disconnects if the connected node will not reply.
    pub fn on_probe_result(&mut self, now: Duration, probe: &Probe, result: Result<Probed<C>, NoAnswer>) {
        // Record the result, but do not act on it if the connected node has just sent data.
        let is_quiet = now >= self.quiet_since + CHECK_INTERVAL;
        let Some(index) = self.endpoints.record(now, probe, result).filter(|_| is_quiet) else { return };
        // Unlike `disconnect`, keep the probe results: one of them may hold the connection to the next node.
        if let Some((reason, link)) = self.reason_to_leave(index).and_then(|reason| Some((reason, self.link.take()?))) {
            self.endpoints.all[link.endpoint].problem = Some(reason);
            (self.quiet_since, self.peak_probes) = (now, self.peak_probes.max(link.healthy_probes));
        }
    }

    /// Returns the error to disconnect with, if the latest probe of the endpoint at `index` gives a reason.
    fn reason_to_leave(&mut self, index: usize) -> Option<NoAnswer> {
        let waits_for_leader = self.waits_for_leader();
        let (link, endpoint) = (self.link.as_mut()?, &self.endpoints.all[index]);
        let Some(probed) = endpoint.probed() else {
            // The probe failed. Disconnect if it was for the connected node, unless the request needs that node as the
            // leader: a frozen leader may resume, and no other node can help until there is an election.
            return endpoint.problem.clone().filter(|_| index == link.endpoint && !waits_for_leader);
        };
        let NodeStatus { leader, term, .. } = probed.status;
        if let Some(leader) = leader.filter(|leader| *leader != link.status.node)
            && self.whom == Target::Leader
            && term > link.status.term
        {
            self.endpoints.all[link.endpoint].deposed_in = Some(link.status.term);
            return Some(format!("did not answer, and {leader} is now the leader of term {term}").into());
        }
        if index == link.endpoint {
            if probed.status.leads() {
                // The node may have been re-elected since the connection was opened.
                link.status = probed.status.clone();
            }
            let limit = PROBE_LIMIT_CAP.max(self.timeout.div_duration_f32(2 * CHECK_INTERVAL) as u32);
            return link
                .check_broken(probed, (2 * self.peak_probes).min(limit))
                .then(|| if waits_for_leader { NoAnswerKind::Unconfirmed } else { NoAnswerKind::Silent }.into());
        }
        let can_serve = match self.whom {
            Target::Anybody => !probed.status.has_conflicting_log(),
            Target::Leader => !waits_for_leader && leader.is_some() && term >= link.status.term,
            Target::One(_) | Target::OneAsLeader(_) => false,
        };
        if can_serve && !endpoint.was_slow && probed.syncing.is_none_or(|syncing| syncing.is_zero()) {
            self.endpoints.all[link.endpoint].was_slow = true;
            return Some(NoAnswerKind::Silent.into());
        }
        None
    }

    /// Records that some bytes of a reply have arrived.
    #[doc(hidden)]
    pub fn on_data(&mut self, now: Duration) {
        if let Some(link) = &mut self.link {
            self.peak_probes = self.peak_probes.max(std::mem::take(&mut link.healthy_probes));
            if std::mem::replace(&mut link.is_receiving, true) {
                self.started_at += now.saturating_sub(self.quiet_since);
            }
        }
        self.quiet_since = now;
    }

    /// Handles a reply line, and returns the outcome if the reply is complete. Fails if the node has rejected the
    /// request and every other node would do the same.
    pub fn received<E: Exchange>(
        &mut self,
        now: Duration,
        answer: Answer,
        exchange: &mut E,
    ) -> Result<Option<E::Outcome>, String> {
        self.on_data(now);
        if let (Some(link), Some(reason)) = (&self.link, answer.why_not_ready()) {
            let endpoint = &mut self.endpoints.all[link.endpoint];
            match self.whom {
                Target::Anybody | Target::One(_) => endpoint.not_ready = Some((now, reason.to_owned())),
                // If this is a busy follower, ask another one for the leader's address.
                Target::Leader | Target::OneAsLeader(_) => endpoint.was_slow = true,
            }
        }
        let reason = match exchange.heard(answer) {
            ReplyProgress::Done(outcome) => {
                self.link.iter_mut().for_each(|link| link.is_receiving = false);
                self.peak_probes = if exchange.may_be_committed() { self.peak_probes } else { 0 };
                return Ok(Some(outcome));
            }
            ReplyProgress::More => return Ok(None),
            ReplyProgress::Retry(reason) => reason.into(),
            ReplyProgress::Unexpected(answer) => self.reason_to_retry(&answer)?,
        };
        self.disconnect(now, reason);
        Ok(None)
    }

    fn reason_to_retry(&mut self, answer: &Answer) -> Result<NoAnswer, String> {
        use ErrorCode::{Busy, NoLeader, TooManyConnections, Unconfirmed};
        match answer {
            Answer::Redirect { leader, .. } if self.whom != Target::Leader => {
                Err(format!("is not the leader ({leader} is); no other node was tried"))
            }
            Answer::Redirect { leader, address } => {
                // The client contacts a follower only to learn this address, so add it. If the node was the leader when
                // the client connected, ignore the address, and search the user's list first.
                if self.status().is_some_and(|status| !status.leads()) {
                    self.endpoints.add(*leader, address);
                }
                Ok(format!("says that {leader} is the leader").into())
            }
            Answer::Error { code: Busy, text } if !self.waits_for_leader() => Ok(format!("is busy: {text}").into()),
            Answer::Error { code: Busy | NoLeader | TooManyConnections | Unconfirmed, .. } | Answer::Unknown { .. } => {
                Ok(answer.into())
            }
            _ if answer.is_incomplete_request() => Ok(answer.into()),
            Answer::Error { .. } => Err(format!("answered: {answer}")),
            Answer::Status(status) => Ok(format!("is {} in term {}", status.role, status.term).into()),
            _ => Ok(format!("sent an unexpected answer: {answer}").into()),
        }
    }

    /// Closes the connection. The next step searches for a node again.
    pub fn disconnect(&mut self, now: Duration, reason: NoAnswer) {
        if let Some(link) = self.link.take() {
            self.endpoints.all[link.endpoint].problem = Some(reason);
            self.endpoints.forget_probes();
            self.quiet_since = now;
        }
    }

    pub fn connection(&mut self) -> Option<&mut C> {
        self.link.as_mut().map(|link| &mut link.connection)
    }

    /// Returns the address of the connected node.
    pub fn address(&self) -> Option<&str> {
        self.link.as_ref().map(|link| &*self.endpoints.all[link.endpoint].address)
    }

    /// Returns the status of the connected node, which may be as old as the connection.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.link.as_ref().map(|link| &link.status)
    }

    /// Returns whether the client is connected to a leader, with a request that no other node could serve.
    pub fn waits_for_leader(&self) -> bool {
        self.status().is_some_and(NodeStatus::leads) && matches!(self.whom, Target::Leader | Target::OneAsLeader(_))
    }

    /// Returns whether the client is connected, and the node has been silent for less than two probe intervals.
    pub fn is_answering(&self, now: Duration) -> bool {
        self.link.is_some() && now < self.quiet_since + 2 * CHECK_INTERVAL
    }

    /// Returns whether the endpoint is a leader that has answered "busy", and has not left a later attempt waiting.
    #[doc(hidden)]
    pub fn is_busy_leader(&self, endpoint: &Endpoint<C>) -> bool {
        let is_waiting = self.address() == Some(&endpoint.address) && !self.is_answering(self.last_tick);
        let answer = endpoint.problem.as_ref().and_then(|problem| Answer::decode(problem).ok());
        !is_waiting && matches!(answer, Some(Answer::Error { code: ErrorCode::Busy, .. }))
    }

    /// Returns the node whose slow disk is delaying the request, if any.
    pub fn slow_disk(&self) -> Option<NodeId> {
        let connected = self.link.as_ref().map(|link| link.endpoint);
        let is_relevant = |index: &usize| match self.whom {
            Target::Leader => self.endpoints.majority_is_up(),
            Target::OneAsLeader(_) => self.endpoints.majority_is_up() && connected.is_some(),
            Target::Anybody | Target::One(_) => connected == Some(*index),
        };
        let slow_nodes =
            self.endpoints.all.iter().enumerate().filter(|(i, endpoint)| is_relevant(i) && self.is_slow(endpoint));
        // Prefer the connected node: the request always waits for its disk, but not for every follower's.
        slow_nodes.max_by_key(|(index, endpoint)| (connected == Some(*index), endpoint.longest_sync))?.1.node
    }

    /// Returns whether the endpoint's disk is slow. A short timeout lowers the threshold below [`SLOW_SYNC`].
    pub fn is_slow(&self, endpoint: &Endpoint<C>) -> bool {
        endpoint.longest_sync > SLOW_SYNC.min(self.timeout / 4)
    }

    pub fn endpoints(&self) -> &Endpoints<C> {
        &self.endpoints
    }
}
