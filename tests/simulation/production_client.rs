//! Runs the production client logic against a simulated cluster.
//!
//! The production code in the `session` module chooses the node, the timeouts and the retries. Only the connections and
//! the clock are simulated. The client finds the leader with *probes*, which are status requests on new connections.
//! The tests and their checks are in `slow.rs` and `long_lived.rs`.
//!
//! Everything starts at [`World::on_client_event`]. A `Wake` event starts a request, and `advance_client` does what the
//! production code asks for. That schedules `Request` events for the nodes, whose replies return as `Reply` events.
//! A [`Mutant`] is a deliberate bug, which a test switches on to show that the checks catch it.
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
use crate::session::no_answer::{NoAnswer, NoAnswerKind};
use crate::session::question::IdempotentRequest;
use crate::session::route::{Route, Step};
use crate::settings::cluster::Cluster;
use crate::types::{Command, Term};
use crate::wire::client::{Answer, NodeStatus, Request};

use super::bugs::Mutant;
use super::checker::{CheckResult, fail};
use super::long_lived::LongRunningCommand;
use super::node::to_node_id;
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

impl Socket {
    pub fn is_to_process(&self, node: usize, incarnation: u64) -> bool {
        self.node == node && self.incarnation == incarnation
    }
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

impl Connection {
    fn new(socket: Socket) -> Connection {
        Connection { socket, sent_count: 0, read_count: 0, unread_replies: BTreeMap::new(), is_broken: false }
    }

    /// Gives each request the next sequence number, and returns the events that deliver them.
    fn number_requests(&mut self, requests: Vec<Request>) -> Vec<ClientEvent> {
        let mut events = Vec::new();
        for request in requests {
            self.sent_count += 1;
            events.push(ClientEvent::Request { socket: self.socket, sequence_number: self.sent_count, request });
        }
        events
    }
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
    Reply {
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

/// The connection on which writes were sent to a leader, and that leader's term.
pub struct WriteDestination {
    pub socket: Socket,
    pub term: Term,
}

/// A probe asks for the node's status. If `probe.asks_disk` is set, it then asks how long the current sync has taken.
struct PendingProbe {
    probe: Probe,
    /// The first reply, which is kept until the second one arrives.
    status: Option<NodeStatus>,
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
    /// The read in progress, in the forms that the production code and the checker need.
    pending_read: Option<(IdempotentRequest, PendingRead)>,
    /// The probes in progress, by socket id.
    probes: BTreeMap<u64, PendingProbe>,
    /// The id of the latest `Wake` event. Scheduling a new one cancels all earlier ones.
    wakeup_id: u64,
    /// The client's process is stopped until this time, as by Ctrl-Z.
    pub suspended_until: Micros,
    last_reply_at: Micros,
    /// Where the unacknowledged writes were sent.
    pub pending_writes_destination: Option<WriteDestination>,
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
        self.last_reply_at = now;
        self.leaderless_since = now;
        self.had_broken_connection = self.route.connection().is_some_and(|connection| connection.is_broken);
    }

    /// Returns the current connection if it uses `socket` and is not broken.
    fn working_connection(&mut self, socket: Socket) -> Option<&mut Connection> {
        self.route.connection().filter(|connection| connection.socket == socket && !connection.is_broken)
    }

    fn next_action(&mut self, now: Micros) -> Action {
        let now = to_production_time(now);
        let step = if let Some(long_command) = &mut self.long_command {
            self.route.next(now, long_command)
        } else if let Some((query, _)) = &mut self.pending_read {
            self.route.next(now, query)
        } else {
            self.route.next(now, &mut self.changes)
        };

        match step {
            Step::Probe(probe) => Action::Probe(probe),
            Step::Wait(limit) => Action::SendAndWait { requests: Vec::new(), limit },
            Step::Exchange { connection, limit, .. } if connection.is_broken => {
                Action::SendAndWait { requests: Vec::new(), limit }
            }
            Step::Exchange { connection, requests, limit } => {
                Action::SendAndWait { requests: connection.number_requests(requests), limit }
            }
            Step::GiveUp => Action::GiveUp,
        }
    }
}

/// The action that the simulation must perform for one step of [`Route`].
enum Action {
    Probe(Probe),
    /// Sends the requests, if there are any, and then waits for at most `limit`.
    SendAndWait {
        requests: Vec<ClientEvent>,
        limit: Duration,
    },
    GiveUp,
}

// Dispatching and scheduling events.
impl World {
    pub fn on_client_event(&mut self, event: ClientEvent) -> CheckResult {
        let receiving_client = match &event {
            ClientEvent::Request { .. } => None,
            ClientEvent::Wake { client, .. } => Some(*client),
            ClientEvent::Reply { socket, .. } | ClientEvent::Failed { socket, .. } => Some(socket.client),
        };
        if let Some(client_index) = receiving_client {
            let client = &mut self.production_clients[client_index];

            // A suspended client handles no events, so postpone this event until the suspension ends.
            if client.suspended_until > self.now {
                let remaining = client.suspended_until - self.now;
                self.schedule_client_event(remaining, event);
                return Ok(());
            }

            // `tick` lets `Route` notice that the client process was suspended, so that this time does not count
            // towards the timeout.
            if self.mutant != Some(Mutant::SuspendedTimeCounts) {
                client.route.tick(to_production_time(self.now));
            }
        }

        match event {
            ClientEvent::Wake { client, wakeup_id } => self.on_client_wakeup(client, wakeup_id),
            ClientEvent::Request { socket, sequence_number, request } => {
                self.on_client_request(socket, sequence_number, request)
            }
            ClientEvent::Reply { socket, sequence_number, answers } => {
                self.on_node_reply(socket, sequence_number, answers)
            }
            ClientEvent::Failed { socket, kind } => self.on_socket_failure(socket, kind),
        }
    }

    fn schedule_client_event(&mut self, after: Micros, event: ClientEvent) {
        self.schedule(after, SimEvent::ProductionClient(event));
    }

    pub fn schedule_client_wakeup(&mut self, client_index: usize, after: Micros) {
        let client = &mut self.production_clients[client_index];
        client.wakeup_id += 1;
        let event = ClientEvent::Wake { client: client_index, wakeup_id: client.wakeup_id };
        self.schedule_client_event(after, event);
    }
}

// Creating clients.
impl World {
    pub fn add_production_client(&mut self) {
        let client_index = self.production_clients.len();
        let client = self.new_production_client();
        self.production_clients.push(client);
        self.schedule_client_event(MS, ClientEvent::Wake { client: client_index, wakeup_id: 0 });
    }

    /// Replaces the client with a new one, as when a command exits and the user starts another.
    pub fn replace_production_client(&mut self, client_index: usize) {
        let mut client = self.new_production_client();
        client.wakeup_id = self.production_clients[client_index].wakeup_id;
        self.production_clients[client_index] = client;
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
}

// The client sends requests.
impl World {
    fn on_client_wakeup(&mut self, client_index: usize, wakeup_id: u64) -> CheckResult {
        let client = &self.production_clients[client_index];
        if client.wakeup_id != wakeup_id {
            return Ok(());
        }

        if !client.has_pending_request() && !self.workload.stopped {
            self.start_client_request(client_index);
        }
        self.advance_client(client_index)
    }

    /// Starts a read, a single write, or a batch of writes as with `client append -`.
    fn start_client_request(&mut self, client_index: usize) {
        if self.production_clients[client_index].long_command.is_some() {
            self.start_long_command_request(client_index);
            return;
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

        let write_count = if chance_per_mille(&mut self.rng, 300) { 8 } else { 1 };
        for _ in 0..write_count {
            // Start each written string with "caller N", so that it differs from the strings that `workload.rs` writes.
            let pending_write = self.workload.new_write(&format!("caller {client_index}"), None, &mut self.rng);
            let change = match pending_write.command.clone() {
                Command::Write { write, .. } => Change::Write(write),
                Command::Append { text, .. } => Change::Append(text),
                other => unreachable!("unexpected client command {other:?}"),
            };
            client.changes.push(change);
            client.pending_writes.push_back(pending_write);
        }
    }

    /// Performs the actions of the client's [`Route`] until the request is complete, or must wait for a reply or timer.
    fn advance_client(&mut self, client_index: usize) -> CheckResult {
        while self.production_clients[client_index].has_pending_request() {
            if self.production_clients[client_index].long_command.is_none() {
                self.check_client_latency(client_index)?;
            }

            let client = &mut self.production_clients[client_index];
            if self.mutant == Some(Mutant::ResendsAfterSilence)
                && to_production_time(self.now - client.last_reply_at) >= MUTANT_RESEND_TIMEOUT
            {
                client.route.disconnect(to_production_time(self.now), NoAnswerKind::Silent.into());
                client.last_reply_at = self.now;
            }

            match client.next_action(self.now) {
                Action::Probe(_) if self.mutant == Some(Mutant::NoProbesWhileWaiting) && client.socket().is_some() => {}
                Action::Probe(probe) => self.send_probe(client_index, probe),
                Action::SendAndWait { requests, limit } => {
                    self.send_requests(client_index, requests)?;
                    self.schedule_client_wakeup(client_index, from_production_time(limit));
                    break;
                }
                Action::GiveUp if client.long_command.is_some() => self.on_long_command_timeout(client_index)?,
                Action::GiveUp => {
                    self.add_to_trace(format!("production client {client_index} gives up"));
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
                self.add_to_trace(format!(
                    "production client {client_index} sends to {}: {request:?}",
                    to_node_id(socket.node)
                ));
            }
            if request.is_change() && self.production_clients[client_index].long_command.is_none() {
                self.check_sent_once(client_index, *socket)?;
            }
            self.schedule_client_event(socket.delay, event);
        }
        Ok(())
    }

    /// Opens a new connection, and asks for the node's status.
    fn send_probe(&mut self, client_index: usize, probe: Probe) {
        let cluster = self.profile.cluster();
        let node = cluster
            .members()
            .position(|(_, address)| address == probe.address)
            .expect("a probe must go to a node of the cluster");

        let incarnation = self.nodes[node].incarnation;
        let delay = between(&mut self.rng, self.profile.production_client_delay);
        self.socket_count += 1;
        let socket = Socket { id: self.socket_count, client: client_index, node, incarnation, delay };
        self.schedule_client_event(
            delay,
            ClientEvent::Request { socket, sequence_number: 0, request: Request::Status },
        );

        // `on_socket_failure` ignores this timeout if the probe has finished by then.
        let timeout = from_production_time(probe.timeout());
        self.schedule_client_event(timeout, ClientEvent::Failed { socket, kind: NoAnswerKind::Silent });
        self.production_clients[client_index].probes.insert(socket.id, PendingProbe { probe, status: None });
    }

    /// Sends a one-off request to `node`. No client has a connection with socket id 0, so the reply is discarded.
    pub fn inject_request(&mut self, node: usize, request: Request) {
        let socket = Socket { id: 0, client: 0, node, incarnation: self.nodes[node].incarnation, delay: 0 };
        self.schedule_client_event(0, ClientEvent::Request { socket, sequence_number: 0, request });
    }
}

// The node's end of a connection.
impl World {
    /// Imitates the node's connection thread. Most requests go to the raft loop, which is the node's main loop. The
    /// thread itself answers `Request::Disk`, which asks how long the current sync has taken. It also answers status
    /// and session requests while the loop is blocked in a long sync.
    fn on_client_request(&mut self, socket: Socket, sequence_number: u64, request: Request) -> CheckResult {
        let node = &mut self.nodes[socket.node];
        if !node.is_up() || node.incarnation != socket.incarnation {
            self.schedule_client_event(socket.delay, ClientEvent::Failed { socket, kind: NoAnswerKind::Closed });
            return Ok(());
        }

        let reply_to = ReplyTo::ProductionClient { socket, sequence_number };
        let goes_to_raft_loop = match request {
            Request::Disk => false,
            Request::Status | Request::Session => node.paused_until <= self.now && node.is_idle(self.now),
            _ => true,
        };
        if goes_to_raft_loop {
            // Do not use `deliver`, which drops items if the inbox is full. TCP does not drop requests.
            node.push_to_inbox(Incoming::Request { request, reply: reply_to });
            return self.poll_node(socket.node);
        }

        if let Some(answer) = self.answer_without_raft_loop(socket.node, &request) {
            self.send_reply(reply_to, vec![answer]);
        } else {
            let remaining_pause = self.nodes[socket.node].paused_until.saturating_sub(self.now);
            let retry_delay = remaining_pause.max(from_production_time(SYNC_PATIENCE));
            self.schedule_client_event(retry_delay, ClientEvent::Request { socket, sequence_number, request });
        }
        Ok(())
    }

    /// Answers a disk, session or status request. Returns `None` if the node is paused, or if its loop has not been
    /// blocked long enough for the connection thread to answer instead.
    fn answer_without_raft_loop(&mut self, node_index: usize, request: &Request) -> Option<Answer> {
        let node = &self.nodes[node_index];
        if node.paused_until > self.now {
            return None;
        }

        let now = to_production_time(self.now);
        match request {
            Request::Disk => Some(Answer::Disk { syncing: node.sync.elapsed(now) }),
            Request::Session => {
                let status = node.sync.status(now)?;
                Some(questions::session(status.applied, self.rng.next_u64()))
            }
            _ => {
                let status = node.sync.status(now)?;
                Some(Answer::Status(Box::new(status)))
            }
        }
    }

    /// Sends a reply. Encodes and decodes it first, to exercise the production codec.
    pub fn reply_to_production_client(&mut self, socket: Socket, sequence_number: u64, answers: Vec<Answer>) {
        let encode_and_decode =
            |answer: &Answer| Answer::decode(&answer.to_string()).unwrap_or_else(|error| panic!("{answer}: {error}"));
        let answers = answers.iter().map(encode_and_decode).collect();
        self.schedule_client_event(socket.delay, ClientEvent::Reply { socket, sequence_number, answers });
    }

    /// Closes the production clients' connections to a node whose process has ended.
    pub fn close_client_connections(&mut self, node: usize) {
        let sockets: Vec<Socket> = self.production_clients.iter_mut().filter_map(ProductionClient::socket).collect();
        for socket in sockets.into_iter().filter(|socket| socket.node == node) {
            self.schedule_client_event(socket.delay, ClientEvent::Failed { socket, kind: NoAnswerKind::Closed });
        }
    }
}

// The client receives replies and errors.
impl World {
    fn on_node_reply(&mut self, socket: Socket, sequence_number: u64, answers: Vec<Answer>) -> CheckResult {
        let client_index = socket.client;
        let client = &mut self.production_clients[client_index];
        if client.probes.contains_key(&socket.id) {
            return self.on_probe_reply(socket, sequence_number, answers);
        }

        let Some(connection) = client.working_connection(socket) else { return Ok(()) };
        connection.unread_replies.insert(sequence_number, answers);

        // Read the replies in order. An answer can close the connection, so look the connection up again each time.
        while let Some(connection) = self.production_clients[client_index].route.connection() {
            let Some(answers) = connection.unread_replies.remove(&(connection.read_count + 1)) else { break };
            connection.read_count += 1;
            for answer in answers {
                self.on_answer(client_index, answer)?;
            }
        }
        self.advance_client(client_index)
    }

    fn on_socket_failure(&mut self, socket: Socket, kind: NoAnswerKind) -> CheckResult {
        let client = &mut self.production_clients[socket.client];
        if client.probes.contains_key(&socket.id) {
            return self.finish_probe(socket, Err(kind.into()));
        }
        if kind != NoAnswerKind::Closed || client.working_connection(socket).is_none() {
            return Ok(());
        }

        client.route.disconnect(to_production_time(self.now), kind.into());
        self.advance_client(socket.client)
    }

    fn on_probe_reply(&mut self, socket: Socket, sequence_number: u64, mut answers: Vec<Answer>) -> CheckResult {
        let Some(pending) = self.production_clients[socket.client].probes.get_mut(&socket.id) else { return Ok(()) };
        let answer = answers.pop();
        let earlier_status = pending.status.take();

        let connection = Connection::new(socket);
        match (answer, earlier_status) {
            (Some(Answer::Status(status)), _) if pending.probe.asks_disk => {
                pending.status = Some(*status);
                let disk_request = ClientEvent::Request { socket, sequence_number, request: Request::Disk };
                self.schedule_client_event(socket.delay, disk_request);
                Ok(())
            }
            (Some(Answer::Status(status)), _) => {
                self.finish_probe(socket, Ok(Probed { connection, status: *status, syncing: None }))
            }
            (Some(Answer::Disk { syncing }), Some(status)) => {
                self.finish_probe(socket, Ok(Probed { connection, status, syncing: Some(syncing) }))
            }
            (other, _) => fail("one answer", format!("unexpected reply to a probe: {other:?}")),
        }
    }

    fn finish_probe(&mut self, socket: Socket, result: Result<Probed<Connection>, NoAnswer>) -> CheckResult {
        let client = &mut self.production_clients[socket.client];
        let Some(pending) = client.probes.remove(&socket.id) else { return Ok(()) };
        client.route.on_probe_result(to_production_time(self.now), &pending.probe, result);
        self.advance_client(socket.client)
    }

    /// Handles one line of a reply.
    fn on_answer(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        if self.trace.verbose {
            self.add_to_trace(format!("production client {client_index} receives {answer}"));
        }
        let client = &mut self.production_clients[client_index];
        if client.long_command.is_some() {
            return self.on_long_command_answer(client_index, answer);
        }

        // The leader has no write outstanding any more after the last acknowledgement, and after any reply that is not
        // an acknowledgement.
        let is_acknowledgement = matches!(answer, Answer::Appended(_));
        if !is_acknowledgement || client.pending_writes.len() == 1 {
            client.pending_writes_destination = None;
        }
        client.last_reply_at = self.now;

        if client.pending_read.is_some() {
            self.on_answer_to_read(client_index, answer)
        } else {
            self.on_answer_to_write(client_index, answer)
        }
    }

    fn on_answer_to_read(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        let Some((query, read)) = &mut client.pending_read else { return Ok(()) };
        let page = match client.route.received(to_production_time(self.now), answer, query) {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(()),
            Err(error) => return fail_as_refused(client_index, &error),
        };

        let mut reply_lines = page.items;
        reply_lines.push(page.end);
        let result = ReadResult::parse(&reply_lines)?;
        self.workload.reads.complete_read(read.clone(), result, &self.checker)?;

        client.pending_read = None;
        self.continue_after_reply(client_index);
        Ok(())
    }

    fn on_answer_to_write(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        let committed = match client.route.received(to_production_time(self.now), answer, &mut client.changes) {
            Ok(Some(Outcome::Committed(committed))) => committed,
            Ok(None | Some(Outcome::SessionOpened(_))) => return Ok(()),
            Ok(Some(Outcome::Full(_, error) | Outcome::SessionExpired(_, error))) => {
                return fail("session answers", error);
            }
            Err(error) => return fail_as_refused(client_index, &error),
        };

        let oldest_write = client.pending_writes.pop_front();
        let (Some(id), Some(pending_write)) = (committed.id, oldest_write) else {
            return fail("session answers", format!("no entry id or pending write for {:?}", committed.change));
        };
        self.workload.check_and_record_acked_write(pending_write, id, &self.checker)?;

        self.continue_after_reply(client_index);
        Ok(())
    }

    /// Restarts the timeout. If nothing is pending any more, schedules the next request after a random pause.
    fn continue_after_reply(&mut self, client_index: usize) {
        let client = &mut self.production_clients[client_index];
        client.reset_request_timers(self.now);
        if !client.has_pending_request() {
            let think_time = between(&mut self.rng, (0, 20 * MS));
            self.schedule_client_wakeup(client_index, think_time);
        }
    }
}

fn fail_as_refused(client_index: usize, error: &str) -> CheckResult {
    fail("session answers", format!("client {client_index} is refused: {error}"))
}
