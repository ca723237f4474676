//! A connection to a cluster, which finds the leader and follows leader changes. Start at [`ClusterConnection::run`].
//!
//! - An [`Exchange`] is one client operation, such as a read. It produces the requests and interprets the replies.
//! - A [`Route`] makes all decisions: which node to use, when to retry, and when to give up. It does no I/O. This
//!   module provides the sockets, the threads and the clock.
//! - A [`Probe`] opens a new connection to one address, and requests the node's status. Probes run in the background.
//!
//! In a typical first request, the route has all addresses probed. One node reports that it is the leader. The route
//! keeps the connection of that probe, and the exchange runs on it. Later requests reuse the connection.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::{Probe, ProbeReply, Target};
use raft_lab::session::exchange::Exchange;
use raft_lab::session::idempotent::IdempotentRequest;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::route::{Route, Step};
use raft_lab::wire::client::{Answer, NodeStatus, Request};

use super::config::Config;
use super::connection::{Connection, start_request_thread};
use super::error::Error;
use super::explain;
use super::status::connect_with_status;

/// The time after which the client reports why it is waiting, so that it does not appear to hang.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// The time for which the reason for a wait must stay the same before it is reported. This hides transient reasons,
/// such as "no answer yet from the leader" at the end of an election.
const WAIT_REASON_DEBOUNCE: Duration = Duration::from_millis(400);
/// The interval at which the client checks for probe results while it waits for a reply. It must poll, because a thread
/// cannot block on a socket and a channel at the same time.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const MAY_COMMIT_WARNING: &str = "the request may still be committed, even if you interrupt now";

/// A connection to the node that can serve the requests: the leader, or the node that the user has selected.
pub struct ClusterConnection {
    pub config: Config,
    pub route: Route<Connection>,
    /// The times passed to `route` are relative to this instant.
    created_at: Instant,

    /// Each probe thread gets a clone of this sender.
    probe_sender: Sender<FinishedProbe>,
    finished_probes: Receiver<FinishedProbe>,

    progress: ProgressMessages,

    /// If set, requests never time out.
    pub retries_forever: bool,
    /// If set, requests time out at this time at the latest. For a caller that has used up a part of the timeout.
    pub deadline: Option<Instant>,
}

/// What the user has been told about the current request, and what is about to be reported.
#[derive(Default)]
struct ProgressMessages {
    reported: BTreeSet<String>,
    /// The current reason why the request is waiting, such as `no leader found yet`.
    reason: String,
    reason_changed_at: Duration,
}

struct FinishedProbe {
    probe: Probe,
    /// On success, the node's status and the probe's connection, which is still open.
    result: Result<ProbeReply<Connection>, NoAnswer>,
}

impl ClusterConnection {
    /// `target` says which nodes may serve the requests. Does not connect yet.
    pub fn new(config: &Config, target: Target) -> ClusterConnection {
        let (probe_sender, finished_probes) = channel();
        ClusterConnection {
            config: config.clone(),
            route: Route::new(&config.cluster, target, config.timeout, Duration::ZERO),
            created_at: Instant::now(),
            probe_sender,
            finished_probes,
            progress: ProgressMessages::default(),
            retries_forever: false,
            deadline: None,
        }
    }

    /// Prepares for a new request, and drops the connection if the node has closed it since the last request. If a
    /// request were sent on a closed connection, the client could not tell whether the node had received it. Also drops
    /// a connection that may lead to another cluster.
    pub fn begin_request(&mut self) {
        if let Some(connection) = self.route.connection()
            && !connection.is_idle()
        {
            self.disconnect(NoAnswerKind::Closed.into());
        }

        self.tick();
        if self.route.is_cluster_unconfirmed() {
            self.disconnect(NoAnswerKind::OtherCluster.into());
        }

        self.restart_timeout();
    }

    /// Restarts the timeout, and forgets the probes and the progress messages of the previous request.
    pub fn restart_timeout(&mut self) {
        let now = self.tick();
        self.route.begin(now);

        // Replace the channel to discard late results of earlier probes. Each result can contain an open connection,
        // which would otherwise stay open while this client is idle in a pool.
        (self.probe_sender, self.finished_probes) = channel();

        self.progress = ProgressMessages::default();
    }

    /// Runs the exchange until it has an outcome. Fails on timeout, or if every node would reject the request.
    pub fn run<E: Exchange>(&mut self, exchange: &mut E) -> Result<E::Outcome, Error> {
        loop {
            while let Ok(finished) = self.finished_probes.try_recv() {
                self.on_probe_finished(finished);
            }
            self.report_waiting(exchange);

            let now = self.tick();
            let is_overdue = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            let step = if is_overdue { Step::GiveUp } else { self.route.next(now, exchange) };

            match step {
                Step::Exchange { connection, requests, limit: max_wait } => {
                    let received = connection.poll(&requests, max_wait.min(POLL_INTERVAL));
                    if let Some(outcome) = self.handle_received(received, exchange)? {
                        return Ok(outcome);
                    }
                }
                Step::Probe(probe) => self.start_probe(probe),
                Step::Wait(max_wait) => {
                    if let Ok(finished) = self.finished_probes.recv_timeout(max_wait) {
                        self.on_probe_finished(finished);
                    }
                }
                Step::GiveUp => {
                    // Restart the timeout instead, unless the list of addresses is wrong.
                    if self.retries_forever && !self.route.is_blocked_by_other_cluster() {
                        self.route.begin(now);
                        continue;
                    }

                    return Err(explain::give_up_error(&self.route, &self.config));
                }
            }
        }
    }

    /// Returns the next outcome if its reply has already arrived. Does not wait.
    pub fn try_receive<E: Exchange>(&mut self, exchange: &mut E) -> Result<Option<E::Outcome>, Error> {
        let Some(connection) = self.route.connection() else { return Ok(None) };

        let received = if connection.has_line() { connection.receive(POLL_INTERVAL).map(Some) } else { Ok(None) };
        self.handle_received(received, exchange)
    }

    /// Waits until a node reports that it is the leader, and returns its status.
    pub fn leader_status(&mut self) -> Result<NodeStatus, Error> {
        let is_status_of_leader = |answer: &Answer| matches!(answer, Answer::Status(status) if status.leads());
        let mut request = IdempotentRequest::new(Request::Status, is_status_of_leader);

        let last_line = self.run(&mut request)?.end;
        match last_line {
            Answer::Status(status) => Ok(*status),
            other => Err(Error::new(format!("expected a status, got {other}"))),
        }
    }

    /// Returns true if the client is connected, and the node has sent data recently.
    pub fn is_answering(&self) -> bool {
        self.route.is_answering(self.created_at.elapsed())
    }

    /// Handles the result of reading from the connection: a reply line, no complete line yet (`None`), or an error.
    /// Returns the outcome of the exchange if the line completes it.
    fn handle_received<E: Exchange>(
        &mut self,
        received: Result<Option<Answer>, NoAnswer>,
        exchange: &mut E,
    ) -> Result<Option<E::Outcome>, Error> {
        let now = self.tick();
        match received {
            Ok(Some(answer)) => {
                let result = self.route.on_reply(now, answer, exchange);
                result.map_err(|rejection| explain::rejection_error(&self.route, &rejection))
            }
            Ok(None) => {
                // Even a part of a line shows that the node is still answering.
                let has_new_bytes = self.route.connection().is_some_and(Connection::partial_line_grew);
                if has_new_bytes {
                    self.route.on_data(now);
                }
                Ok(None)
            }
            Err(error) => {
                // The route will search for a node again.
                self.disconnect(error);
                Ok(None)
            }
        }
    }

    fn disconnect(&mut self, error: NoAnswer) {
        let now = self.tick();
        self.route.disconnect(now, error);
    }

    /// Returns the current time, and reports it to `route`. A long gap between two ticks tells the route that the
    /// program was suspended, for example with Ctrl-Z. That time does not count towards the timeout.
    fn tick(&mut self) -> Duration {
        let now = self.created_at.elapsed();
        self.route.tick(now);
        now
    }
}

// Probes.
impl ClusterConnection {
    /// Runs the probe in a detached thread, or in the current thread if spawning fails.
    fn start_probe(&mut self, probe: Probe) {
        let sender = self.probe_sender.clone();
        let probe_for_thread = probe.clone();
        let spawned = start_request_thread("probe", move || {
            let result = run_probe(&probe_for_thread);
            // The send fails if the result is no longer wanted.
            let _ = sender.send(FinishedProbe { probe: probe_for_thread, result });
        });

        if spawned.is_err() {
            let result = run_probe(&probe);
            self.on_probe_finished(FinishedProbe { probe, result });
        }
    }

    fn on_probe_finished(&mut self, finished: FinishedProbe) {
        let now = self.tick();
        self.route.on_probe_result(now, &finished.probe, finished.result);
    }
}

fn run_probe(probe: &Probe) -> Result<ProbeReply<Connection>, NoAnswer> {
    let (connection, status) = connect_with_status(&probe.address, probe.timeout())?;
    Ok(ProbeReply { connection, status })
}

// Progress messages.
impl ClusterConnection {
    /// Reports the reason for a long wait, and warns if the request may still be committed after an interruption. Each
    /// message is reported at most once per request.
    fn report_waiting(&mut self, exchange: &impl Exchange) {
        let now = self.tick();
        if !self.is_wait_worth_reporting(now) {
            return;
        }

        let reason = explain::wait_reason(&self.route, &self.config.cluster);
        if reason != self.progress.reason {
            self.progress.reason = reason.clone();
            self.progress.reason_changed_at = now;
        }
        let is_reason_stable = now >= self.progress.reason_changed_at + WAIT_REASON_DEBOUNCE;
        if !is_reason_stable {
            return;
        }

        let is_first_message = self.progress.reported.is_empty();
        let suffix = if is_first_message { self.timeout_note() } else { String::new() };
        self.report_once(reason, &suffix);
        if exchange.may_be_committed() {
            self.report_once(MAY_COMMIT_WARNING.to_string(), "");
        }
    }

    fn is_wait_worth_reporting(&self, now: Duration) -> bool {
        let waited = self.route.waited(now);
        // Start tracking the reason one debounce period early, so that it can be reported at `REPORT_DELAY`.
        let is_long_wait = waited >= REPORT_DELAY - WAIT_REASON_DEBOUNCE;
        let has_time_left = waited < self.config.timeout;

        self.config.on_wait.is_some() && is_long_wait && has_time_left && !self.is_answering()
    }

    fn timeout_note(&self) -> String {
        if self.retries_forever {
            "; waiting until Ctrl-C".to_string()
        } else {
            format!("; waiting up to {} s", self.config.timeout.as_secs_f64())
        }
    }

    /// Reports `message` and `suffix`, unless `message` has already been reported for the current request.
    fn report_once(&mut self, message: String, suffix: &str) {
        if let Some(on_wait) = self.config.on_wait
            && !self.progress.reported.contains(&message)
        {
            on_wait(&format!("{message}{suffix}"));
            self.progress.reported.insert(message);
        }
    }
}
