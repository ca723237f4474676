//! A cluster connection that finds the leader and follows leader changes. [`Route`] makes all decisions; this module
//! provides the sockets, threads and clock.
//!
//! A *probe* connects to one address and requests the node's status. An [`Exchange`] is one client operation: it
//! produces the requests and interprets the replies.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::{Probe, Probed, Target};
use raft_lab::session::exchange::Exchange;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::question::IdempotentRequest;
use raft_lab::session::route::{Route, Step};
use raft_lab::wire::client::{Answer, NodeStatus, Request};

use crate::net::connection::Connection;
use crate::net::explain;
use crate::net::status::connect_with_status;
use crate::net::thread::start_thread;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::{Failure, print_stderr};

/// The time after which the client prints why it is waiting, so that it does not appear to hang.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// The time for which the reason for a wait must stay the same before it is printed. This hides transient reasons, such
/// as "no answer yet from the leader" at the end of an election.
const WAIT_REASON_DEBOUNCE: Duration = Duration::from_millis(400);
/// The interval at which the client checks for probe results while it waits for a reply. It must poll, because a thread
/// cannot block on a socket and a channel at the same time.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const MAY_COMMIT_WARNING: &str = "the request may still be committed, even if you interrupt now";

type ProbeResult = (Probe, Result<Probed<Connection>, NoAnswer>);

/// A connection to the node that can serve the requests: the leader, or the node that the user has selected.
pub struct ClusterConnection {
    pub options: Options,
    pub route: Route<Connection>,
    /// The times passed to `route` are relative to this instant.
    created_at: Instant,
    /// The probe threads send their results through this channel.
    probe_channel: (Sender<ProbeResult>, Receiver<ProbeResult>),
    /// The progress messages that have been printed for the current request.
    printed_messages: BTreeSet<String>,
    /// The current reason why the request is waiting.
    wait_reason: String,
    wait_reason_changed_at: Duration,
    /// If set, no progress messages are printed.
    pub is_quiet: bool,
    /// If set, requests never time out.
    pub retries_forever: bool,
    /// If set, requests time out at this time at the latest. For a caller that has used up a part of the timeout.
    pub deadline: Option<Instant>,
    /// The outcome of the last request that timed out, such as `no leader was found`.
    pub timeout_outcome: Option<String>,
}

impl ClusterConnection {
    pub fn new(options: &Options, target: Target) -> ClusterConnection {
        let route = Route::new(&options.cluster, target, options.timeout, Duration::ZERO);
        let (options, created_at, is_quiet) = (options.clone(), Instant::now(), options.audience != Audience::Terminal);
        ClusterConnection {
            options,
            route,
            created_at,
            probe_channel: channel(),
            printed_messages: BTreeSet::new(),
            wait_reason: String::new(),
            wait_reason_changed_at: Duration::ZERO,
            is_quiet,
            retries_forever: false,
            deadline: None,
            timeout_outcome: None,
        }
    }

    /// Returns the current time, and reports it to `route`, which uses it to detect that the program was suspended.
    fn now(&mut self) -> Duration {
        let now = self.created_at.elapsed();
        self.route.tick(now);
        now
    }

    /// Returns true if the client is connected, and the node has sent data recently.
    pub fn is_answering(&self) -> bool {
        self.route.is_answering(self.created_at.elapsed())
    }

    fn disconnect(&mut self, error: NoAnswer) {
        let now = self.now();
        self.route.disconnect(now, error);
    }

    fn on_probe_result(&mut self, (probe, result): ProbeResult) {
        let now = self.now();
        self.route.on_probe_result(now, &probe, result);
    }

    /// Prepares for a new request, and drops the connection if the node has closed it since the last request. If a
    /// request were sent on a closed connection, the client could not tell whether the node had received it.
    pub fn begin_request(&mut self) {
        if self.route.connection().is_some_and(|connection| !connection.is_idle()) {
            self.disconnect(NoAnswerKind::Closed.into());
        }
        self.restart_timeout();
    }

    pub fn restart_timeout(&mut self) {
        let now = self.now();
        self.route.begin(now);
        // Replace the channel to discard late results of earlier probes. Each result can contain an open connection,
        // which would otherwise stay open while this client is idle in a pool.
        self.probe_channel = channel();
        self.printed_messages.clear();
        self.wait_reason.clear();
    }

    /// Runs the exchange until it has an outcome. Fails on timeout, or if every node would reject the request.
    pub fn run<E: Exchange>(&mut self, exchange: &mut E) -> Result<E::Outcome, Failure> {
        loop {
            while let Ok(result) = self.probe_channel.1.try_recv() {
                self.on_probe_result(result);
            }
            self.report_waiting(exchange);
            let now = self.now();
            let is_overdue = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            let step = if is_overdue { Step::GiveUp } else { self.route.next(now, exchange) };
            let received = match step {
                Step::Exchange { connection, requests, limit } => connection.poll(&requests, limit.min(POLL_INTERVAL)),
                Step::Probe(probe) => {
                    self.start_probe(probe);
                    continue;
                }
                Step::Wait(limit) => {
                    self.probe_channel
                        .1
                        .recv_timeout(limit)
                        .into_iter()
                        .for_each(|result| self.on_probe_result(result));
                    continue;
                }
                Step::GiveUp if self.retries_forever => {
                    self.route.begin(now);
                    continue;
                }
                Step::GiveUp => {
                    let (outcome, message) = explain::timeout_error(&self.route, &self.options);
                    self.timeout_outcome = Some(outcome);
                    return Err(Failure::Failed(message));
                }
            };
            if let Some(outcome) = self.handle_received(received, exchange)? {
                return Ok(outcome);
            }
        }
    }

    /// Returns the next outcome if its reply has already arrived. Does not wait.
    pub fn try_receive<E: Exchange>(&mut self, exchange: &mut E) -> Result<Option<E::Outcome>, Failure> {
        let Some(connection) = self.route.connection() else { return Ok(None) };
        let received = if connection.has_line() { connection.receive(POLL_INTERVAL).map(Some) } else { Ok(None) };
        self.handle_received(received, exchange)
    }

    fn handle_received<E: Exchange>(
        &mut self,
        received: Result<Option<Answer>, NoAnswer>,
        exchange: &mut E,
    ) -> Result<Option<E::Outcome>, Failure> {
        let now = self.now();
        match received {
            Ok(Some(answer)) => {
                let outcome = self.route.received(now, answer, exchange);
                return outcome.map_err(|reason| Failure::Failed(explain::rejection_error(&self.route, &reason)));
            }
            Ok(None) if self.route.connection().is_some_and(Connection::partial_line_grew) => self.route.on_data(now),
            Ok(None) => {}
            Err(error) => self.disconnect(error),
        }
        Ok(None)
    }

    /// Runs the probe in a detached thread, or in the current thread if spawning fails.
    fn start_probe(&mut self, probe: Probe) {
        let (sender, probe_copy) = (self.probe_channel.0.clone(), probe.clone());
        if start_thread("probe", move || _ = sender.send((probe_copy.clone(), run_probe(&probe_copy)))).is_err() {
            let result = run_probe(&probe);
            self.on_probe_result((probe, result));
        }
    }

    /// Prints the reason for the wait, and warns if the request may still be committed after an interruption. Each
    /// message is printed at most once per request.
    fn report_waiting(&mut self, exchange: &impl Exchange) {
        let now = self.now();
        let waited = self.route.waited(now);
        // Start tracking the reason one debounce period early, so that it can be printed at `REPORT_DELAY`.
        if self.is_quiet
            || !(REPORT_DELAY - WAIT_REASON_DEBOUNCE..self.options.timeout).contains(&waited)
            || self.is_answering()
        {
            return;
        }
        let reason = explain::wait_reason(&self.route, &self.options.cluster);
        if reason != self.wait_reason {
            (self.wait_reason, self.wait_reason_changed_at) = (reason.clone(), now);
        }
        if now < self.wait_reason_changed_at + WAIT_REASON_DEBOUNCE {
            return;
        }
        let timeout_note = self.printed_messages.is_empty().then(|| match self.retries_forever {
            true => "; waiting until Ctrl-C".to_string(),
            false => format!("; waiting up to {} s", self.options.timeout.as_secs_f64()),
        });
        if self.printed_messages.insert(reason.clone()) {
            print_stderr(format_args!("client: {reason}{}\n", timeout_note.unwrap_or_default()));
        }
        if exchange.may_be_committed() && self.printed_messages.insert(MAY_COMMIT_WARNING.to_string()) {
            print_stderr(format_args!("client: {MAY_COMMIT_WARNING}\n"));
        }
    }

    /// Waits until a node reports that it is the leader, and returns its status.
    pub fn leader_status(&mut self) -> Result<NodeStatus, Failure> {
        let is_leader = |answer: &Answer| matches!(answer, Answer::Status(status) if status.leads());
        match self.run(&mut IdempotentRequest::new(Request::Status, is_leader))?.end {
            Answer::Status(status) => Ok(*status),
            other => Err(Failure::Failed(format!("expected a status, got {other}"))),
        }
    }
}

fn run_probe(probe: &Probe) -> Result<Probed<Connection>, NoAnswer> {
    let connect = || {
        connect_with_status(&probe.address, probe.timeout()).map(|(connection, status)| Probed {
            connection,
            status,
            syncing: None,
        })
    };
    let mut probed = connect()?;
    if !probe.asks_disk {
        return Ok(probed);
    }
    match probed.connection.request(&Request::Disk, probe.timeout()) {
        Ok(Answer::Disk { syncing }) => Ok(Probed { syncing: Some(syncing), ..probed }),
        Err(error) if error.why == NoAnswerKind::Silent => Err(error),
        // An older node does not support the `disk` request and closes the connection, so reconnect.
        _ => connect(),
    }
}
