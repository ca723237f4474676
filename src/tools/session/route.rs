//! Which node a client asks, how long it waits, and when it sends again.
//!
//! Time alone is no reason to send again: a slow leader is not a dead one, and each repeated request makes it slower.
//! While a node is silent, the client keeps the connection and probes the cluster. It leaves the node only if
//!
//! - the node refuses the request, or closes the connection;
//! - another node leads a newer term;
//! - the node goes on working and still does not answer, so the connection must be broken;
//! - the request needs no leader, and the node is frozen or another node can serve it.
//!
//! MongoDB's drivers also watch each server on a connection of its own ("Server Discovery and Monitoring").
//!
//! Two rules keep the limits from blaming a healthy cluster:
//!
//! - An attempt may take twice as long as the one before it did, as with TCP's retransmission timer (RFC 6298 §5.5). So
//!   a slow link or name server cannot make all attempts fail in the same way.
//! - The timeout counts only the time in which the client waits: not while it is suspended, and not while an answer
//!   is arriving.

use std::time::Duration;

pub use super::endpoints::PROBE_TIMEOUT;
use super::endpoints::{Endpoint, Endpoints, Probe, Probed, Whom};
use super::exchange::{Exchange, Heard};
use super::no_answer::{NoAnswer, Why};
use crate::settings::cluster::Cluster;
use crate::types::{Index, NodeId};
use crate::wire::client::{Answer, ErrorCode, NodeStatus, Request, SLOW_SYNC};

/// The time between two probes of an address while the client has no connection.
const SEARCH_INTERVAL: Duration = Duration::from_millis(150);
/// The same while it waits for an answer. The first probe comes after this much silence.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long the client waits for slow probes if it has found a node already.
const SELECTION_TIMEOUT: Duration = Duration::from_millis(300);
/// The same if it looks for the newest local copy, which may be the one that answers last.
const NEWS_SELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The connection counts as broken if this many probes find progress at the node, but no answer comes. With a fast disk
/// that takes 3 s.
const PROBES_UNTIL_BROKEN: u32 = 6;
/// The limit for a linearizable read: 7 s. It is higher, since a leader that waits for a round trip to its followers
/// looks idle.
const PROBES_UNTIL_BROKEN_READ: u32 = 14;
/// After slow requests both limits grow, up to half the timeout or to this: a node waits 10 s for the end of a line.
const PROBES_UNTIL_SENT: u32 = 22;
/// No step waits longer than [`CHECK_INTERVAL`]. If this much time has passed, the client was not running.
const SUSPENDED: Duration = Duration::from_millis(1500);

/// What the caller must do next.
pub enum Step<'a, C> {
    /// Start this probe, and do not wait for it. Its result goes to [`Route::probed`].
    Probe(Probe),
    /// Wait for the result of a probe, at most this long.
    Wait(Duration),
    /// Send these requests. Then wait for a line of an answer or the result of a probe, at most `limit`. The line goes
    /// to [`Route::received`], and an error of the connection to [`Route::disconnect`].
    Exchange {
        connection: &'a mut C,
        requests: Vec<Request>,
        limit: Duration,
    },
    GiveUp,
}

/// The way to the node that can serve the requests. `C` is a connection, and dropping it closes it.
pub struct Route<C> {
    pub whom: Whom,
    /// If false, the client gives up as soon as it has probed all addresses without finding the node.
    pub retries: bool,
    endpoints: Endpoints<C>,
    link: Option<Link<C>>,
    timeout: Duration,
    /// When the present request began, or the last one succeeded.
    began: Duration,
    /// When the client last heard the node, or began to look for one.
    quiet_since: Duration,
    /// The time of the last [`Route::tick`].
    ticked_at: Duration,
    /// The highest `progress` of a link since the client last had nothing in flight: how long it may take to send.
    slowest: u32,
}

/// The connection for the requests.
struct Link<C> {
    connection: C,
    endpoint: usize,
    /// The node's status when the connection began, or when it last said that it leads.
    status: NodeStatus,
    /// The last request was a linearizable read.
    reads: bool,
    /// The end of the node's log when a probe last found progress.
    last: Index,
    /// How many probes have found progress since the last answer.
    progress: u32,
    /// A part of an answer has arrived.
    is_receiving: bool,
}

impl<C> Link<C> {
    /// Takes the node's own answer to a probe. True: the node should have answered the request by now.
    fn is_broken(&mut self, Probed { status, syncing, .. }: &Probed<C>, limit: u32) -> bool {
        // The request waits as long as one sync lasts, and as long as earlier entries are not committed.
        let same_sync = syncing.is_some_and(|syncing| syncing >= CHECK_INTERVAL);
        let same_entries = status.leads() && status.applied < self.last;
        if !same_sync && !same_entries {
            (self.last, self.progress) = (status.last.index, self.progress + 1);
        }
        let least = if self.reads { PROBES_UNTIL_BROKEN_READ } else { PROBES_UNTIL_BROKEN };
        self.progress >= least.max(limit)
    }
}

impl<C> Route<C> {
    pub fn new(cluster: &Cluster, whom: Whom, timeout: Duration, now: Duration) -> Route<C> {
        let endpoints = Endpoints::new(cluster);
        let (began, quiet_since, ticked_at) = (now, now, now);
        Route { whom, retries: true, endpoints, link: None, timeout, began, quiet_since, ticked_at, slowest: 0 }
    }

    /// Call this with each reading of the clock. If the client was suspended since the last one, that time does not
    /// count, and the results of its probes are too old.
    #[doc(hidden)]
    pub fn tick(&mut self, now: Duration) {
        let gap = now.saturating_sub(std::mem::replace(&mut self.ticked_at, now));
        if gap >= SUSPENDED {
            // Some time must be left to ask again.
            self.began = (self.began + gap).max((now + SUSPENDED).saturating_sub(self.timeout)).min(now);
            self.quiet_since = now;
            self.endpoints.forget_probes();
        }
    }

    /// Closes the connection. From now on a local read goes to the node that has applied most entries.
    #[doc(hidden)]
    pub fn look_for_news(&mut self) {
        (self.link, self.endpoints.wants_news) = (None, true);
    }

    /// A new request begins, or one has succeeded: the time-out begins again.
    pub fn begin(&mut self, now: Duration) {
        (self.began, self.quiet_since) = (now, now);
        self.endpoints.forget_probes();
        self.endpoints.forget_problems();
    }

    /// The time since [`Route::begin`].
    pub fn waited(&self, now: Duration) -> Duration {
        now.saturating_sub(self.began)
    }

    pub fn next(&mut self, now: Duration, exchange: &mut impl Exchange) -> Step<'_, C> {
        let deadline = self.began + self.timeout;
        let selection = if self.endpoints.wants_news { NEWS_SELECTION_TIMEOUT } else { SELECTION_TIMEOUT };
        let selection_ends = self.quiet_since + selection.min(self.timeout / 2);
        if now >= deadline {
            return Step::GiveUp;
        }
        if self.link.is_none() {
            if let Some((endpoint, Probed { connection, status, .. })) =
                self.endpoints.take(self.whom, now >= selection_ends)
            {
                let (last, reads, is_receiving) = (status.last.index, false, false);
                self.link = Some(Link { connection, endpoint, last, status, reads, progress: 0, is_receiving });
                self.quiet_since = now;
                exchange.reconnected();
            } else if !self.retries && self.endpoints.are_settled(self.waited(now) >= self.timeout / 10) {
                return Step::GiveUp;
            }
        }
        let wake = match self.next_probe() {
            Some((due, at)) if due <= now => {
                let asks_disk = self.waited(now) >= CHECK_INTERVAL;
                return Step::Probe(self.endpoints.probe(at, now, asks_disk));
            }
            next => next.map_or(deadline, |(due, _)| due.min(deadline)).min(now + CHECK_INTERVAL),
        };
        match &mut self.link {
            Some(link) => {
                let requests = exchange.unsent();
                link.reads = requests.last().map_or(link.reads, Request::is_read);
                Step::Exchange { connection: &mut link.connection, requests, limit: wake - now }
            }
            None if now < selection_ends => Step::Wait(wake.min(selection_ends) - now),
            None => Step::Wait(wake - now),
        }
    }

    /// When the next probe is due, and the index of its endpoint.
    fn next_probe(&self) -> Option<(Duration, usize)> {
        let (interval, earliest) = match self.link {
            Some(_) => (CHECK_INTERVAL, self.quiet_since + CHECK_INTERVAL),
            None => (SEARCH_INTERVAL, Duration::ZERO),
        };
        let all = self.endpoints.all.iter().enumerate();
        all.map(|(at, endpoint)| (endpoint.due(interval).max(earliest), at)).min()
    }

    /// A probe has ended.
    pub fn probed(&mut self, now: Duration, probe: &Probe, result: Result<Probed<C>, NoAnswer>) {
        // A node that has just sent something is no reason to leave.
        let is_quiet = now >= self.quiet_since + CHECK_INTERVAL;
        let Some(at) = self.endpoints.record(now, probe, result).filter(|_| is_quiet) else { return };
        // The results of the probes stay: one of them may have the connection to the next node.
        if let Some((why, link)) = self.reason_to_leave(at).and_then(|why| Some((why, self.link.take()?))) {
            self.endpoints.all[link.endpoint].problem = Some(why);
            (self.quiet_since, self.slowest) = (now, self.slowest.max(link.progress));
        }
    }

    /// Is the latest probe of this endpoint a reason to leave the connected node?
    fn reason_to_leave(&mut self, at: usize) -> Option<NoAnswer> {
        let waits_for_leader = self.waits_for_leader();
        let (link, endpoint) = (self.link.as_mut()?, &self.endpoints.all[at]);
        let Some(probed) = endpoint.probed() else {
            // A frozen leader may go on, and no other node can help before an election.
            return endpoint.problem.clone().filter(|_| at == link.endpoint && !waits_for_leader);
        };
        let NodeStatus { leader, term, .. } = probed.status;
        if let Some(leader) = leader.filter(|leader| *leader != link.status.node)
            && self.whom == Whom::Leader
            && term > link.status.term
        {
            self.endpoints.all[link.endpoint].deposed_in = Some(link.status.term);
            return Some(format!("did not answer, and {leader} is now the leader of term {term}").into());
        }
        if at == link.endpoint {
            if probed.status.leads() {
                // It may have been elected again since the connection began.
                link.status = probed.status.clone();
            }
            let most = PROBES_UNTIL_SENT.max(self.timeout.div_duration_f32(2 * CHECK_INTERVAL) as u32);
            return link
                .is_broken(probed, (2 * self.slowest).min(most))
                .then(|| if waits_for_leader { Why::Unconfirmed } else { Why::Silent }.into());
        }
        let can_serve = match self.whom {
            Whom::Anybody => !probed.status.has_conflicting_log(),
            Whom::Leader => !waits_for_leader && leader.is_some() && term >= link.status.term,
            Whom::One(_) | Whom::OneAsLeader(_) => false,
        };
        if can_serve && !endpoint.was_slow && probed.syncing.is_none_or(|syncing| syncing.is_zero()) {
            self.endpoints.all[link.endpoint].was_slow = true;
            return Some(Why::Silent.into());
        }
        None
    }

    /// Some bytes of an answer have arrived.
    #[doc(hidden)]
    pub fn receiving(&mut self, now: Duration) {
        if let Some(link) = &mut self.link {
            self.slowest = self.slowest.max(std::mem::take(&mut link.progress));
            if std::mem::replace(&mut link.is_receiving, true) {
                self.began += now.saturating_sub(self.quiet_since);
            }
        }
        self.quiet_since = now;
    }

    /// A line of an answer has arrived. Returns the outcome, if there is one now. An error: the node has refused the
    /// request, and every other node would do the same.
    pub fn received<E: Exchange>(
        &mut self,
        now: Duration,
        answer: Answer,
        exchange: &mut E,
    ) -> Result<Option<E::Outcome>, String> {
        self.receiving(now);
        if let (Some(link), Some(why)) = (&self.link, answer.why_not_ready()) {
            self.endpoints.all[link.endpoint].not_ready = Some((now, why.to_owned()));
        }
        let why = match exchange.heard(answer) {
            Heard::Done(outcome) => {
                self.link.iter_mut().for_each(|link| link.is_receiving = false);
                self.slowest = if exchange.may_be_committed() { self.slowest } else { 0 };
                return Ok(Some(outcome));
            }
            Heard::More => return Ok(None),
            Heard::Retry(why) => why.into(),
            Heard::Unexpected(answer) => self.reason_to_retry(&answer)?,
        };
        self.disconnect(now, why);
        Ok(None)
    }

    fn reason_to_retry(&mut self, answer: &Answer) -> Result<NoAnswer, String> {
        use ErrorCode::{Busy, NoLeader, TooManyConnections, Unconfirmed};
        match answer {
            Answer::Redirect { leader, .. } if self.whom != Whom::Leader => {
                Err(format!("is not the leader ({leader} is); no other node was tried"))
            }
            Answer::Redirect { leader, address } => {
                // The client asks a follower only to learn this address. After a former leader it searches the user's
                // list first.
                if self.status().is_some_and(|status| !status.leads()) {
                    self.endpoints.add(*leader, address);
                }
                Ok(format!("says that {leader} is the leader").into())
            }
            Answer::Error { code: Busy | NoLeader | TooManyConnections | Unconfirmed, .. } | Answer::Unknown { .. } => {
                Ok(answer.into())
            }
            _ if answer.is_incomplete_request() => Ok(answer.into()),
            Answer::Error { .. } => Err(format!("answered: {answer}")),
            Answer::Status(status) => Ok(format!("is {} in term {}", status.role, status.term).into()),
            _ => Ok(format!("sent an unexpected answer: {answer}").into()),
        }
    }

    /// Closes the connection. The next step looks for a node again.
    pub fn disconnect(&mut self, now: Duration, why: NoAnswer) {
        if let Some(link) = self.link.take() {
            self.endpoints.all[link.endpoint].problem = Some(why);
            self.endpoints.forget_probes();
            self.quiet_since = now;
        }
    }

    pub fn connection(&mut self) -> Option<&mut C> {
        self.link.as_mut().map(|link| &mut link.connection)
    }

    /// The address of the connected node.
    pub fn address(&self) -> Option<&str> {
        self.link.as_ref().map(|link| &*self.endpoints.all[link.endpoint].address)
    }

    /// Its status, which may be as old as the connection.
    pub fn status(&self) -> Option<&NodeStatus> {
        self.link.as_ref().map(|link| &link.status)
    }

    /// Is the client connected to a leader, with a request that no other node could serve?
    pub fn waits_for_leader(&self) -> bool {
        self.status().is_some_and(NodeStatus::leads) && matches!(self.whom, Whom::Leader | Whom::OneAsLeader(_))
    }

    /// Is there a connection, and has the node been silent for less than two probe intervals?
    pub fn is_answering(&self, now: Duration) -> bool {
        self.link.is_some() && now < self.quiet_since + 2 * CHECK_INTERVAL
    }

    /// The node whose slow disk explains why the request waits, if there is one.
    pub fn slow_disk(&self) -> Option<NodeId> {
        let linked = self.link.as_ref().map(|link| link.endpoint);
        let matters = |at: &usize| match self.whom {
            Whom::Leader => self.endpoints.majority_is_up(),
            Whom::OneAsLeader(_) => self.endpoints.majority_is_up() && linked.is_some(),
            Whom::Anybody | Whom::One(_) => linked == Some(*at),
        };
        let slow = self.endpoints.all.iter().enumerate().filter(|(at, endpoint)| matters(at) && self.is_slow(endpoint));
        // The request always waits for the disk of the connected node, but not for that of each follower.
        slow.max_by_key(|(at, endpoint)| (linked == Some(*at), endpoint.longest_sync))?.1.node
    }

    /// Is the disk at this endpoint slow? With a short time-out, less than [`SLOW_SYNC`] is too slow already.
    pub fn is_slow(&self, endpoint: &Endpoint<C>) -> bool {
        endpoint.longest_sync > SLOW_SYNC.min(self.timeout / 4)
    }

    pub fn endpoints(&self) -> &Endpoints<C> {
        &self.endpoints
    }
}
