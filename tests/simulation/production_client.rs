//! Runs the production client logic against a simulated cluster.
//!
//! The production code in the `session` module chooses the node, the timeouts and the retries. Only the connections and
//! the clock are simulated. The client finds the leader with *probes*, which are status requests on new connections.
//! The tests and their checks are in `slow.rs` and `long_lived.rs`.
//!
//! The simulated timers are 100 times shorter than the production defaults, but the client's timeouts are hard-coded.
//! So the client's clock shows *production time*, which is the simulated time multiplied by 100.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::node::inbox::Incoming;
use crate::requests::questions;
use crate::requests::slow_disk::SYNC_PATIENCE;
use crate::session::change::Change;
use crate::session::changes::{Changes, Outcome};
use crate::session::endpoints::{Probe, Probed, Target};
use crate::session::exchange::Exchange;
use crate::session::no_answer::{NoAnswer, NoAnswerKind};
use crate::session::question::IdempotentRequest;
use crate::session::route::{Route, Step};
use crate::settings::cluster::Cluster;
use crate::types::{Command, Term};
use crate::wire::client::{Answer, NodeStatus, Request};

use super::bugs::Mutant;
use super::checker::{CheckResult, fail};
use super::long_lived::LongRunningCommand;
use super::profile::{MS, Micros, between, chance_per_mille, from_production_time, to_production_time};
use super::reads::{PendingRead, ReadResult};
use super::workload::PendingWrite;
use super::world::{ReplyTo, SimEvent, World};

/// The default of `client --timeout`.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// With the deliberate bug [`Mutant::ResendsAfterSilence`], the client reconnects and resends its writes after this
/// time without a reply.
const MUTANT_RESEND_TIMEOUT: Duration = Duration::from_secs(3);

/// Identifies a connection between a client and a node. `client` and `node` are indexes into the vectors of `World`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    id: u64,
    client: usize,
    pub node: usize,
    /// Identifies the node's process that accepted the connection. A node's incarnation increases with each crash.
    pub incarnation: u64,
    /// The one-way delay. It is constant, so messages stay in order.
    delay: Micros,
}

/// The client's end of a connection. Each request has a sequence number, and its reply has the same number. The client
/// reads the replies in sequence-number order.
pub struct Connection {
    pub socket: Socket,
    sent_count: u64,
    read_count: u64,
    /// The replies that have arrived early, by sequence number. A reply consists of one or more `Answer` lines.
    unread_replies: BTreeMap<u64, Vec<Answer>>,
    /// If true, the network silently drops all traffic on this connection.
    pub is_broken: bool,
}

/// A scheduled event for a production client or one of its connections.
pub enum ClientEvent {
    /// Wakes the client. The event is ignored if `wakeup_id` is no longer the client's current id.
    Wake {
        client: usize,
        wakeup_id: u64,
    },
    Request {
        socket: Socket,
        sequence_number: u64,
        request: Request,
    },
    Answer {
        socket: Socket,
        sequence_number: u64,
        answers: Vec<Answer>,
    },
    /// The node has closed the connection, or a probe has timed out.
    Failed {
        socket: Socket,
        kind: NoAnswerKind,
    },
}

/// One run of a `client` command. It sends a few reads and writes, and is then replaced by a new one.
pub struct ProductionClient {
    /// The production code that chooses a node and decides when to retry.
    pub route: Route<Connection>,
    /// True if the client's `--cluster` option lists all nodes.
    pub has_all_addresses: bool,
    /// The long-running command that this client runs, if any (`long_lived.rs`). If it is set, `changes`,
    /// `pending_writes` and `pending_read` are unused.
    pub long_command: Option<LongRunningCommand>,
    /// The production code's queue of unacknowledged writes.
    changes: Changes,
    /// The same writes as in `changes`, in the form that the checker needs.
    pending_writes: VecDeque<PendingWrite>,
    pending_read: Option<(IdempotentRequest, PendingRead)>,
    /// The probes in progress, by socket id. A probe may ask for the node's status and then for its disk state. The
    /// status is kept here until the second reply arrives.
    probes: BTreeMap<u64, (Probe, Option<NodeStatus>)>,
    wakeup_id: u64,
    pub suspended_until: Micros,
    last_reply_at: Micros,
    /// The connection on which the unacknowledged writes were sent to a leader, and that leader's term.
    pub pending_writes_destination: Option<(Socket, Term)>,
    /// The start of the current request, or the last time that the client was connected to the current leader,
    /// whichever is later.
    pub leaderless_since: Micros,
    /// True if a connection has broken during the current request.
    pub had_broken_connection: bool,
}

impl ProductionClient {
    pub fn has_pending_request(&self) -> bool {
        self.pending_read.is_some()
            || !self.pending_writes.is_empty()
            || self.long_command.as_ref().is_some_and(|long_command| long_command.is_waiting)
    }

    pub fn socket(&mut self) -> Option<Socket> {
        self.route.connection().map(|connection| connection.socket)
    }

    pub fn reset_request_timers(&mut self, now: Micros) {
        self.route.begin(to_production_time(now));
        (self.last_reply_at, self.leaderless_since) = (now, now);
        self.had_broken_connection = self.route.connection().is_some_and(|connection| connection.is_broken);
    }
}

/// The action that the simulation must perform for one step of [`Route`].
enum Action {
    Probe(Probe),
    /// Sends the given requests, if any, and then waits for at most the given duration.
    Wait(Vec<ClientEvent>, Duration),
    GiveUp,
}

fn next_action(route: &mut Route<Connection>, now: Micros, exchange: &mut impl Exchange) -> Action {
    match route.next(to_production_time(now), exchange) {
        Step::Probe(probe) => Action::Probe(probe),
        Step::Wait(limit) => Action::Wait(Vec::new(), limit),
        Step::Exchange { connection: Connection { is_broken: true, .. }, limit, .. } => Action::Wait(Vec::new(), limit),
        Step::Exchange { connection, requests, limit } => {
            let send = |request| {
                connection.sent_count += 1;
                ClientEvent::Request { socket: connection.socket, sequence_number: connection.sent_count, request }
            };
            Action::Wait(requests.into_iter().map(send).collect(), limit)
        }
        Step::GiveUp => Action::GiveUp,
    }
}

impl World {
    pub fn add_production_client(&mut self) {
        let client = self.new_production_client();
        self.schedule(
            MS,
            SimEvent::ProductionClient(ClientEvent::Wake { client: self.production_clients.len(), wakeup_id: 0 }),
        );
        self.production_clients.push(client);
    }

    /// Creates a client. Its list of node addresses starts at a random node, and sometimes omits nodes.
    fn new_production_client(&mut self) -> ProductionClient {
        let mut addresses: Vec<String> =
            self.profile.cluster().members().map(|(_, address)| address.to_string()).collect();
        let size = addresses.len() as u64;
        addresses.rotate_left(self.rng.below(size) as usize);
        if chance_per_mille(&mut self.rng, 200) {
            addresses.truncate(1 + self.rng.below(size) as usize);
        }
        let cluster = Cluster::parse(&addresses.join(",")).unwrap_or_else(|error| panic!("{error}"));
        ProductionClient {
            route: Route::new(&cluster, Target::Leader, TIMEOUT, to_production_time(self.now)),
            has_all_addresses: cluster.size() == size,
            long_command: None,
            changes: Changes::default(),
            pending_writes: VecDeque::new(),
            pending_read: None,
            probes: BTreeMap::new(),
            wakeup_id: 0,
            suspended_until: 0,
            last_reply_at: self.now,
            pending_writes_destination: None,
            leaderless_since: self.now,
            had_broken_connection: false,
        }
    }

    /// Replaces the client with a new one, as when a command exits and the user starts another.
    pub fn replace_production_client(&mut self, client_index: usize) {
        self.production_clients[client_index] = ProductionClient {
            wakeup_id: self.production_clients[client_index].wakeup_id,
            ..self.new_production_client()
        };
    }

    /// Sends a one-off request to `node`. No client has a connection with socket id 0, so the reply is discarded.
    pub fn inject_request(&mut self, node: usize, request: Request) {
        let socket = Socket { id: 0, client: 0, node, incarnation: self.nodes[node].incarnation, delay: 0 };
        self.schedule(0, SimEvent::ProductionClient(ClientEvent::Request { socket, sequence_number: 0, request }));
    }

    pub fn on_client_event(&mut self, event: ClientEvent) -> CheckResult {
        let client_index = match &event {
            ClientEvent::Request { .. } => None,
            ClientEvent::Wake { client, .. } => Some(*client),
            ClientEvent::Answer { socket, .. } | ClientEvent::Failed { socket, .. } => Some(socket.client),
        };
        if let Some(client) = client_index.map(|client_index| &mut self.production_clients[client_index]) {
            // A suspended client handles no events, so postpone this event until the suspension ends.
            if let Some(remaining) = client.suspended_until.checked_sub(self.now).filter(|remaining| *remaining > 0) {
                self.schedule(remaining, SimEvent::ProductionClient(event));
                return Ok(());
            }
            // `tick` lets `Route` notice that the client process was suspended, so that this time does not count
            // towards the timeout.
            if self.mutant != Some(Mutant::SuspendedTimeCounts) {
                client.route.tick(to_production_time(self.now));
            }
        }
        match event {
            ClientEvent::Wake { client, wakeup_id } if self.production_clients[client].wakeup_id != wakeup_id => Ok(()),
            ClientEvent::Wake { client, .. } => {
                if !self.production_clients[client].has_pending_request() && !self.workload.stopped {
                    self.start_client_request(client);
                }
                self.advance_client(client)
            }
            ClientEvent::Request { socket, sequence_number, request } => {
                self.on_client_request(socket, sequence_number, request)
            }
            ClientEvent::Answer { socket, sequence_number, answers } => {
                self.on_node_reply(socket, sequence_number, answers)
            }
            ClientEvent::Failed { socket, kind } => {
                let client = &mut self.production_clients[socket.client];
                if client.probes.contains_key(&socket.id) {
                    return self.finish_probe(socket, Err(kind.into()));
                }
                let is_current_connection =
                    |connection: &mut Connection| connection.socket == socket && !connection.is_broken;
                if kind != NoAnswerKind::Closed || !client.route.connection().is_some_and(is_current_connection) {
                    return Ok(());
                }
                client.route.disconnect(to_production_time(self.now), kind.into());
                self.advance_client(socket.client)
            }
        }
    }

    /// Starts a read, a single write, or a batch of writes as with `client append -`.
    fn start_client_request(&mut self, client_index: usize) {
        if self.production_clients[client_index].long_command.is_some() {
            return self.start_long_command_request(client_index);
        }
        if chance_per_mille(&mut self.rng, 300) {
            self.replace_production_client(client_index);
        }
        let client = &mut self.production_clients[client_index];
        client.reset_request_timers(self.now);
        if chance_per_mille(&mut self.rng, 300) {
            let read = self.workload.reads.begin_read(&mut self.rng);
            client.pending_read = Some((IdempotentRequest::page(read.request()), read));
            return;
        }
        for _ in 0..if chance_per_mille(&mut self.rng, 300) { 8 } else { 1 } {
            // Start each written string with "caller N", so that it differs from the strings that `workload.rs` writes.
            let pending_write = self.workload.new_write(&format!("caller {client_index}"), None, &mut self.rng);
            client.changes.push(match pending_write.command.clone() {
                Command::Write { write, .. } => Change::Write(write),
                Command::Append { text, .. } => Change::Append(text),
                other => unreachable!("unexpected client command {other:?}"),
            });
            client.pending_writes.push_back(pending_write);
        }
    }

    pub fn schedule_client_wakeup(&mut self, client_index: usize, after: Micros) {
        self.production_clients[client_index].wakeup_id += 1;
        self.schedule(
            after,
            SimEvent::ProductionClient(ClientEvent::Wake {
                client: client_index,
                wakeup_id: self.production_clients[client_index].wakeup_id,
            }),
        );
    }

    /// Performs the actions of the client's [`Route`] until the request is complete, or must wait for a reply or timer.
    fn advance_client(&mut self, client_index: usize) -> CheckResult {
        while self.production_clients[client_index].has_pending_request() {
            if self.production_clients[client_index].long_command.is_none() {
                self.check_client_latency(client_index)?;
            }
            let (client, now) = (&mut self.production_clients[client_index], self.now);
            if self.mutant == Some(Mutant::ResendsAfterSilence)
                && to_production_time(now - client.last_reply_at) >= MUTANT_RESEND_TIMEOUT
            {
                client.route.disconnect(to_production_time(now), NoAnswerKind::Silent.into());
                client.last_reply_at = now;
            }
            let action = match (&mut client.long_command, &mut client.pending_read) {
                (Some(long_command), _) => next_action(&mut client.route, now, long_command),
                (_, Some((query, _))) => next_action(&mut client.route, now, query),
                _ => next_action(&mut client.route, now, &mut client.changes),
            };
            match action {
                Action::Probe(_) if self.mutant == Some(Mutant::NoProbesWhileWaiting) && client.socket().is_some() => {}
                Action::Probe(probe) => self.send_probe(client_index, probe),
                Action::Wait(requests, limit) => {
                    self.send_requests(client_index, requests)?;
                    self.schedule_client_wakeup(client_index, from_production_time(limit));
                    break;
                }
                Action::GiveUp if client.long_command.is_some() => self.on_long_command_timeout(client_index)?,
                Action::GiveUp => {
                    self.note(format!("production client {client_index} gives up"));
                    self.replace_production_client(client_index);
                    self.schedule_client_wakeup(client_index, MS);
                }
            }
        }
        Ok(())
    }

    fn send_requests(&mut self, client_index: usize, requests: Vec<ClientEvent>) -> CheckResult {
        for event in requests {
            let ClientEvent::Request { socket, request, .. } = &event else { continue };
            if self.trace.verbose {
                self.note(format!("production client {client_index} sends to node_{}: {request:?}", socket.node + 1));
            }
            if request.is_change() && self.production_clients[client_index].long_command.is_none() {
                self.check_sent_once(client_index, *socket)?;
            }
            self.schedule(socket.delay, SimEvent::ProductionClient(event));
        }
        Ok(())
    }

    fn send_probe(&mut self, client_index: usize, probe: Probe) {
        let cluster = self.profile.cluster();
        let node = cluster
            .members()
            .position(|(_, address)| address == probe.address)
            .expect("a probe must go to a node of the cluster");
        let delay = between(&mut self.rng, self.profile.production_client_delay);
        self.socket_count += 1;
        let socket = Socket {
            id: self.socket_count,
            client: client_index,
            node,
            incarnation: self.nodes[node].incarnation,
            delay,
        };
        self.schedule(
            delay,
            SimEvent::ProductionClient(ClientEvent::Request { socket, sequence_number: 0, request: Request::Status }),
        );
        self.schedule(
            from_production_time(probe.timeout()),
            SimEvent::ProductionClient(ClientEvent::Failed { socket, kind: NoAnswerKind::Silent }),
        );
        self.production_clients[client_index].probes.insert(socket.id, (probe, None));
    }

    fn finish_probe(
        &mut self,
        socket: Socket,
        result: Result<(NodeStatus, Option<Duration>), NoAnswer>,
    ) -> CheckResult {
        let client = &mut self.production_clients[socket.client];
        let Some((probe, _)) = client.probes.remove(&socket.id) else { return Ok(()) };
        let connection =
            Connection { socket, sent_count: 0, read_count: 0, unread_replies: BTreeMap::new(), is_broken: false };
        let probed = result.map(|(status, syncing)| Probed { connection, status, syncing });
        client.route.on_probe_result(to_production_time(self.now), &probe, probed);
        self.advance_client(socket.client)
    }

    /// Imitates the node's connection thread. Most requests go to the raft loop. The thread itself answers
    /// `Request::Disk`, which asks how long the current sync has taken. It also answers status and session requests
    /// while the loop is blocked in a long sync.
    fn on_client_request(&mut self, socket: Socket, sequence_number: u64, request: Request) -> CheckResult {
        let (node, now) = (&mut self.nodes[socket.node], to_production_time(self.now));
        if !node.is_up() || node.incarnation != socket.incarnation {
            self.schedule(
                socket.delay,
                SimEvent::ProductionClient(ClientEvent::Failed { socket, kind: NoAnswerKind::Closed }),
            );
            return Ok(());
        }
        let reply_to = ReplyTo::ProductionClient(socket, sequence_number);
        let goes_to_raft_loop = match request {
            Request::Disk => false,
            Request::Status | Request::Session => node.paused_until <= self.now && node.is_idle(self.now),
            _ => true,
        };
        if goes_to_raft_loop {
            // Use `queue` rather than `deliver`, which drops items if the inbox is full. TCP does not drop requests.
            node.queue(Incoming::Request { request, reply: reply_to });
            return self.poll_node(socket.node);
        }
        let answer = match (&request, node.sync.status(now)) {
            _ if node.paused_until > self.now => None,
            (Request::Disk, _) => Some(Answer::Disk { syncing: node.sync.elapsed(now) }),
            (Request::Session, status) => status.map(|status| questions::session(status.applied, self.rng.next_u64())),
            (_, status) => status.map(|status| Answer::Status(Box::new(status))),
        };
        match answer {
            Some(answer) => self.send_reply(reply_to, vec![answer]),
            None => {
                // The node is paused, or its loop has not been blocked long enough for the connection thread to answer
                // instead. Deliver the request again later.
                let retry_delay = node.paused_until.saturating_sub(self.now).max(from_production_time(SYNC_PATIENCE));
                self.schedule(
                    retry_delay,
                    SimEvent::ProductionClient(ClientEvent::Request { socket, sequence_number, request }),
                );
            }
        }
        Ok(())
    }

    /// Sends a reply. Encodes and decodes it first, to exercise the production codec.
    pub fn reply_to_production_client(&mut self, socket: Socket, sequence_number: u64, answers: Vec<Answer>) {
        let round_trip =
            |answer: &Answer| Answer::decode(&answer.to_string()).unwrap_or_else(|error| panic!("{answer}: {error}"));
        self.schedule(
            socket.delay,
            SimEvent::ProductionClient(ClientEvent::Answer {
                socket,
                sequence_number,
                answers: answers.iter().map(round_trip).collect(),
            }),
        );
    }

    /// Closes the production clients' connections to a node whose process has ended.
    pub fn close_client_connections(&mut self, node: usize) {
        let sockets: Vec<Socket> = self.production_clients.iter_mut().filter_map(ProductionClient::socket).collect();
        for socket in sockets.into_iter().filter(|socket| socket.node == node) {
            self.schedule(
                socket.delay,
                SimEvent::ProductionClient(ClientEvent::Failed { socket, kind: NoAnswerKind::Closed }),
            );
        }
    }

    fn on_node_reply(&mut self, socket: Socket, sequence_number: u64, mut answers: Vec<Answer>) -> CheckResult {
        let client_index = socket.client;
        if let Some((probe, status)) = self.production_clients[client_index].probes.get_mut(&socket.id) {
            return match (answers.pop(), status.take()) {
                (Some(Answer::Status(received)), _) if probe.asks_disk => {
                    *status = Some(*received);
                    self.schedule(
                        socket.delay,
                        SimEvent::ProductionClient(ClientEvent::Request {
                            socket,
                            sequence_number,
                            request: Request::Disk,
                        }),
                    );
                    Ok(())
                }
                (Some(Answer::Status(status)), _) => self.finish_probe(socket, Ok((*status, None))),
                (Some(Answer::Disk { syncing }), Some(status)) => {
                    self.finish_probe(socket, Ok((status, Some(syncing))))
                }
                (other, _) => fail("one answer", format!("unexpected reply to a probe: {other:?}")),
            };
        }
        let is_current_connection = |connection: &&mut Connection| connection.socket == socket && !connection.is_broken;
        let Some(connection) = self.production_clients[client_index].route.connection().filter(is_current_connection)
        else {
            return Ok(());
        };
        connection.unread_replies.insert(sequence_number, answers);
        while let Some(connection) = self.production_clients[client_index].route.connection()
            && let Some(answers) = connection.unread_replies.remove(&(connection.read_count + 1))
        {
            connection.read_count += 1;
            answers.into_iter().try_for_each(|answer| self.on_answer(client_index, answer))?;
        }
        self.advance_client(client_index)
    }

    fn on_answer(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        if self.trace.verbose {
            self.note(format!("production client {client_index} receives {answer}"));
        }
        if self.production_clients[client_index].long_command.is_some() {
            return self.on_long_command_answer(client_index, answer);
        }
        let (client, now) = (&mut self.production_clients[client_index], to_production_time(self.now));
        // Clear `pending_writes_destination` if the leader has no write outstanding any more. That is the case after
        // the last acknowledgement, and after any reply that is not an acknowledgement.
        client
            .pending_writes_destination
            .take_if(|_| !matches!(answer, Answer::Appended(_)) || client.pending_writes.len() == 1);
        client.last_reply_at = self.now;
        let fail_refused = |error| fail("session answers", format!("client {client_index} is refused: {error}"));
        if let Some((query, read)) = &mut client.pending_read {
            let Some(page) = client.route.received(now, answer, query).or_else(fail_refused)? else { return Ok(()) };
            let result = ReadResult::parse(&[page.items, vec![page.end]].concat())?;
            self.workload.reads.complete_read(read.clone(), result, &self.checker)?;
            client.pending_read = None;
        } else {
            let outcome = client.route.received(now, answer, &mut client.changes);
            match outcome
                .or_else(|error| fail("session answers", format!("client {client_index} is refused: {error}")))?
            {
                None | Some(Outcome::SessionOpened(_)) => return Ok(()),
                Some(Outcome::Committed(committed)) => match (committed.id, client.pending_writes.pop_front()) {
                    (Some(id), Some(pending_write)) => {
                        self.workload.complete_write(pending_write, id, &self.checker)?
                    }
                    _ => {
                        return fail(
                            "session answers",
                            format!("no entry id or pending write for {:?}", committed.change),
                        );
                    }
                },
                Some(Outcome::Full(_, error) | Outcome::SessionExpired(_, error)) => {
                    return fail("session answers", error);
                }
            }
        }
        client.reset_request_timers(self.now);
        if !client.has_pending_request() {
            let think_time = between(&mut self.rng, (0, 20 * MS));
            self.schedule_client_wakeup(client_index, think_time);
        }
        Ok(())
    }
}
