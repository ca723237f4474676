//! A cluster connection that finds the leader and follows leader changes. [`Route`] makes all decisions; this module
//! provides the sockets, threads and clock.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::{Probe, Probed, Whom};
use raft_lab::session::exchange::Exchange;
use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::session::question::Question;
use raft_lab::session::route::{Route, Step};
use raft_lab::wire::client::{Answer, NodeStatus, Request};

use crate::net::connection::Connection;
use crate::net::explain;
use crate::net::status::connect;
use crate::net::thread::start_thread;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::{Failure, report};

/// After this time the client says that it waits. Otherwise the program would seem to hang.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// The client names a reason for waiting only after it has held for this long. At the end of an election, for example,
/// the new leader has "not answered yet" for a moment.
const DEBOUNCE: Duration = Duration::from_millis(400);
/// A thread cannot wait for a socket and a channel at once. While it waits for an answer, it looks for the results of
/// probes this often.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const MAY_COMMIT_WARNING: &str = "the request may still be committed, even if you interrupt now";

type ProbeResult = (Probe, Result<Probed<Connection>, NoAnswer>);

/// A connection to the node that can serve the requests: the leader, or the node that the user named.
pub struct ClusterConnection {
    pub options: Options,
    pub route: Route<Connection>,
    /// Time zero of the route.
    created_at: Instant,
    /// The threads of the probes send their results through this channel.
    probe_channel: (Sender<ProbeResult>, Receiver<ProbeResult>),
    /// What the client has said while it waits for the present request.
    printed_messages: BTreeSet<String>,
    /// What it waits for, and since when.
    wait_reason: (String, Duration),
    /// It does not say what it waits for.
    pub is_quiet: bool,
    /// It never gives up.
    pub retries_forever: bool,
}

impl ClusterConnection {
    pub fn new(options: &Options, target: Whom) -> ClusterConnection {
        let route = Route::new(&options.cluster, target, options.timeout, Duration::ZERO);
        let (options, created_at, is_quiet) = (options.clone(), Instant::now(), options.audience != Audience::Terminal);
        let (printed_messages, wait_reason) = Default::default();
        ClusterConnection {
            options,
            route,
            created_at,
            probe_channel: channel(),
            printed_messages,
            wait_reason,
            is_quiet,
            retries_forever: false,
        }
    }

    fn now(&mut self) -> Duration {
        let now = self.created_at.elapsed();
        self.route.tick(now);
        now
    }

    /// Has the connected node answered a moment ago?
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

    /// A new request begins. If the node has closed the connection since the last one, this drops it: after a request
    /// on a dead connection nobody knows whether the node has taken it.
    pub fn begin_request(&mut self) {
        if self.route.connection().is_some_and(|connection| !connection.is_idle()) {
            self.disconnect(Why::Closed.into());
        }
        self.restart_timeout();
    }

    pub fn restart_timeout(&mut self) {
        let now = self.now();
        self.route.begin(now);
        // This closes the connections of late probes. An idle client in a pool would keep them.
        self.probe_channel = channel();
        self.printed_messages.clear();
        self.wait_reason.0.clear();
    }

    /// Runs the exchange until it has an outcome. An error: the time is up, or every node would refuse it.
    pub fn run<E: Exchange>(&mut self, exchange: &mut E) -> Result<E::Outcome, Failure> {
        loop {
            while let Ok(result) = self.probe_channel.1.try_recv() {
                self.on_probe_result(result);
            }
            self.report_waiting(exchange);
            let now = self.now();
            let received = match self.route.next(now, exchange) {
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
                Step::GiveUp => return Err(Failure::Failed(explain::timeout_error(&self.route, &self.options))),
            };
            if let Some(outcome) = self.handle_received(received, exchange)? {
                return Ok(outcome);
            }
        }
    }

    /// The next outcome, if its answer has arrived already.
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

    /// Starts a probe in a thread of its own. Nobody waits for that thread if its result comes too late.
    fn start_probe(&mut self, probe: Probe) {
        let (sender, thread_probe) = (self.probe_channel.0.clone(), probe.clone());
        if start_thread("probe", move || _ = sender.send((thread_probe.clone(), run_probe(&thread_probe)))).is_err() {
            let result = run_probe(&probe);
            self.on_probe_result((probe, result));
        }
    }

    /// Says what the client waits for, and what it means to end the program now. Each message comes once.
    fn report_waiting(&mut self, exchange: &impl Exchange) {
        let now = self.now();
        let waited = self.route.waited(now);
        if self.is_quiet || !(REPORT_DELAY - DEBOUNCE..self.options.timeout).contains(&waited) || self.is_answering() {
            return;
        }
        let reason = explain::wait_reason(&self.route, &self.options.cluster);
        if reason != self.wait_reason.0 {
            self.wait_reason = (reason.clone(), now);
        }
        if now < self.wait_reason.1 + DEBOUNCE {
            return;
        }
        let timeout_note = self.printed_messages.is_empty().then(|| match self.retries_forever {
            true => " (waiting until Ctrl-C)".to_string(),
            false => format!(" (timeout {} s)", self.options.timeout.as_secs_f64()),
        });
        if self.printed_messages.insert(reason.clone()) {
            report(format_args!("client: {reason}{}\n", timeout_note.unwrap_or_default()));
        }
        if exchange.may_be_committed() && self.printed_messages.insert(MAY_COMMIT_WARNING.to_string()) {
            report(format_args!("client: {MAY_COMMIT_WARNING}\n"));
        }
    }

    /// Waits until a node says that it leads.
    pub fn leader_status(&mut self) -> Result<NodeStatus, Failure> {
        let is_leader = |answer: &Answer| matches!(answer, Answer::Status(status) if status.leads());
        match self.run(&mut Question::new(Request::Status, is_leader))?.end {
            Answer::Status(status) => Ok(*status),
            other => Err(Failure::Failed(format!("expected a status, got {other}"))),
        }
    }
}

fn run_probe(probe: &Probe) -> Result<Probed<Connection>, NoAnswer> {
    let open = || {
        connect(&probe.address, probe.timeout()).map(|(connection, status)| Probed {
            connection,
            status,
            syncing: None,
        })
    };
    let mut probed = open()?;
    if !probe.asks_disk {
        return Ok(probed);
    }
    match probed.connection.request(&Request::Disk, probe.timeout()) {
        Ok(Answer::Disk { syncing }) => Ok(Probed { syncing: Some(syncing), ..probed }),
        Err(error) if error.why == Why::Silent => Err(error),
        // An older node does not know the request, and closes the connection.
        _ => open(),
    }
}
