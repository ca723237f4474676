//! Runs the production client logic against a simulated cluster, so that `slow.rs` and `long_lived/mod.rs` can test how
//! it copes with delays and faults.
//!
//! The production type [`Route`] chooses the node, the timeouts and the retries, but does no I/O. This file performs
//! the steps that it asks for, on simulated connections. A request goes like this:
//!
//! 1. A `Wake` event starts the request (`short_commands.rs` or `long_lived/command.rs`).
//! 2. `Route` finds the leader with probes (`probes.rs`).
//! 3. `advance_client` schedules a `Request` event for that node (`node_side.rs`).
//! 4. A `Reply` event returns the reply. A reply consists of one or more lines, and each line is an [`Answer`].
//!
//! The simulated timers are 100 times shorter than the production defaults, but the client's timeouts are hard-coded.
//! So the client's clock shows production time (`profile.rs`).

mod node_side;
mod probes;
mod short_commands;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::session::changes::Changes;
use crate::session::endpoints::{Probe, Target};
use crate::session::idempotent::IdempotentRequest;
use crate::session::no_answer::NoAnswerKind;
use crate::session::route::{Route, Step};
use crate::settings::cluster::Cluster;
use crate::types::Term;
use crate::wire::client::{Answer, Request};

use super::bugs::Mutant;
use super::checker::CheckResult;
use super::long_lived::LongRunningCommand;
use super::node::to_node_id;
use super::profile::{MS, Micros, chance_per_mille, from_production_time, to_production_time};
use super::reads::PendingRead;
use super::workload::PendingWrite;
use super::world::{ReplyTo, SimEvent, World};

/// The default of `client --timeout`.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The sequence number of a request whose reply needs no ordering, such as a probe. Real numbers start at 1.
const UNNUMBERED: u64 = 0;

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
    /// The replies that have arrived early, by sequence number.
    unread_replies: BTreeMap<u64, Vec<Answer>>,
    /// If true, the network silently drops all traffic on this connection.
    pub is_broken: bool,
}

impl Connection {
    fn new(socket: Socket) -> Connection {
        Connection { socket, sent_count: 0, read_count: 0, unread_replies: BTreeMap::new(), is_broken: false }
    }

    /// Gives each request the next sequence number.
    fn number_requests(&mut self, requests: Vec<Request>) -> Vec<SentRequest> {
        let mut numbered = Vec::new();
        for request in requests {
            self.sent_count += 1;
            numbered.push(SentRequest { socket: self.socket, sequence_number: self.sent_count, request });
        }
        numbered
    }
}

/// A request on its way to a node.
pub struct SentRequest {
    socket: Socket,
    sequence_number: u64,
    request: Request,
}

/// A scheduled event for a production client or one of its connections.
pub enum ClientEvent {
    /// Wakes the client. The event is ignored if `wakeup_id` is no longer the client's current id.
    Wake {
        client: usize,
        wakeup_id: u64,
    },
    Request(SentRequest),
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

impl ClientEvent {
    /// Returns the index of the client that handles this event, or `None` if a node handles it.
    fn receiving_client(&self) -> Option<usize> {
        match self {
            ClientEvent::Request(_) => None,
            ClientEvent::Wake { client, .. } => Some(*client),
            ClientEvent::Reply { socket, .. } | ClientEvent::Failed { socket, .. } => Some(socket.client),
        }
    }
}

/// The connection on which writes were sent to a leader, and that leader's term.
pub struct WriteDestination {
    pub socket: Socket,
    pub term: Term,
}

/// One run of the `client` program.
pub struct ProductionClient {
    pub route: Route<Connection>,
    /// The probes in progress, by socket id.
    probes: BTreeMap<u64, Probe>,
    /// The id of the latest `Wake` event. Scheduling a new one cancels all earlier ones.
    wakeup_id: u64,
    /// The client's process is stopped until this time, as by Ctrl-Z.
    pub suspended_until: Micros,
    last_reply_at: Micros,

    /// Set if the client runs a long-running command. Otherwise it runs a short one, with the next three fields.
    pub long_command: Option<LongRunningCommand>,
    /// The production code's queue of unacknowledged changes.
    changes: Changes,
    /// The same writes as in `changes`, in the form that the checker needs.
    pending_writes: VecDeque<PendingWrite>,
    /// The read in progress, in the forms that the production code and the checker need.
    pending_read: Option<(IdempotentRequest, PendingRead)>,

    // The remaining fields are for the checks in `slow.rs`.
    /// True if the client's `--cluster` option lists all nodes.
    pub has_all_addresses: bool,
    /// Where the unacknowledged writes were sent.
    pub pending_writes_destination: Option<WriteDestination>,
    /// The last time that the client was connected to the leader or to a node in its term, or began to wait.
    pub last_had_leader_at: Micros,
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

    /// Restarts the timeout. Forgets a broken connection, unless the client still uses it.
    pub fn begin_waiting(&mut self, now: Micros) {
        self.route.begin(to_production_time(now));
        self.last_reply_at = now;
        self.last_had_leader_at = now;
        self.had_broken_connection = self.route.connection().is_some_and(|connection| connection.is_broken);
    }

    /// Returns the current connection if it uses `socket` and is not broken.
    fn working_connection(&mut self, socket: Socket) -> Option<&mut Connection> {
        self.route.connection().filter(|connection| connection.socket == socket && !connection.is_broken)
    }

    /// Asks `route` for the next step. `route` takes the requests to send from the operation in progress: a long
    /// command, a read, or the queue of writes. All three implement the trait `Exchange`.
    fn next_action(&mut self, now: Micros) -> Action {
        let now = to_production_time(now);
        let step = if let Some(long_command) = &mut self.long_command {
            self.route.next(now, long_command)
        } else if let Some((read, _)) = &mut self.pending_read {
            self.route.next(now, read)
        } else {
            self.route.next(now, &mut self.changes)
        };

        match step {
            Step::Probe(probe) => Action::Probe(probe),
            Step::Wait(limit) => Action::SendAndWait { requests: Vec::new(), limit },
            // A broken connection drops the requests.
            Step::Exchange { connection, limit, .. } if connection.is_broken => {
                Action::SendAndWait { requests: Vec::new(), limit }
            }
            Step::Exchange { connection, requests, limit } => {
                Action::SendAndWait { requests: connection.number_requests(requests), limit }
            }
            Step::GiveUp => Action::GiveUp,
        }
    }

    /// Implements [`Mutant::ResendsAfterSilence`]: after 3 s without a reply, the client reconnects and resends.
    fn disconnect_if_silent(&mut self, now: Micros) {
        if to_production_time(now - self.last_reply_at) >= Duration::from_secs(3) {
            self.route.disconnect(to_production_time(now), NoAnswerKind::TimedOut.into());
            self.last_reply_at = now;
        }
    }
}

/// The action that the simulation must perform for one step of [`Route`].
enum Action {
    Probe(Probe),
    /// Sends the requests, if there are any, and then waits for at most `limit`.
    SendAndWait {
        requests: Vec<SentRequest>,
        limit: Duration,
    },
    GiveUp,
}

// Dispatching and scheduling events.
impl World {
    pub fn on_client_event(&mut self, event: ClientEvent) -> CheckResult {
        if let Some(client_index) = event.receiving_client() {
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
            ClientEvent::Request(sent) => self.on_client_request(sent),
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
        // Continue the numbering, so that the old client's cancelled `Wake` events stay cancelled.
        client.wakeup_id = self.production_clients[client_index].wakeup_id;
        self.production_clients[client_index] = client;
    }

    /// Creates a client. Its list of node addresses starts at a random node, and sometimes omits nodes.
    fn new_production_client(&mut self) -> ProductionClient {
        let mut addresses: Vec<String> =
            self.profile.cluster().members().map(|(_, address)| address.to_string()).collect();
        let size = addresses.len() as u64;
        addresses.rotate_left(self.rng.below(size) as usize);
        let omits_nodes = chance_per_mille(&mut self.rng, 200);
        if omits_nodes {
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
            last_had_leader_at: self.now,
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
            if client.long_command.is_some() {
                self.start_long_command_request(client_index);
            } else {
                self.start_short_command_request(client_index);
            }
        }
        self.advance_client(client_index)
    }

    /// Performs the actions of the client's [`Route`] until the request is complete, or must wait for a reply or timer.
    fn advance_client(&mut self, client_index: usize) -> CheckResult {
        while self.production_clients[client_index].has_pending_request() {
            if self.production_clients[client_index].long_command.is_none() {
                self.check_client_latency(client_index)?;
            }

            let client = &mut self.production_clients[client_index];
            if self.mutant == Some(Mutant::ResendsAfterSilence) {
                client.disconnect_if_silent(self.now);
            }

            match client.next_action(self.now) {
                // This bug drops the probe. `Route` believes that it was sent, and so moves on to its next step.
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

    fn send_requests(&mut self, client_index: usize, requests: Vec<SentRequest>) -> CheckResult {
        for sent in requests {
            let SentRequest { socket, request, .. } = &sent;
            if self.trace.verbose {
                self.add_to_trace(format!(
                    "production client {client_index} sends to {}: {request:?}",
                    to_node_id(socket.node)
                ));
            }
            if request.is_change() && self.production_clients[client_index].long_command.is_none() {
                self.check_sent_once(client_index, *socket)?;
            }
            self.schedule_client_event(socket.delay, ClientEvent::Request(sent));
        }
        Ok(())
    }

    /// Sends a one-off request to `node`, whose reply is discarded.
    pub fn inject_request(&mut self, node: usize, request: Request) {
        let sent = SentRequest { socket: self.unused_socket(node), sequence_number: UNNUMBERED, request };
        self.schedule_client_event(0, ClientEvent::Request(sent));
    }

    pub fn discarded_reply(&self, node: usize) -> ReplyTo {
        ReplyTo::ProductionClient { socket: self.unused_socket(node), sequence_number: UNNUMBERED }
    }

    /// No client has a connection with socket id 0.
    fn unused_socket(&self, node: usize) -> Socket {
        Socket { id: 0, client: 0, node, incarnation: self.nodes[node].incarnation, delay: 0 }
    }
}

// The client receives replies and errors.
impl World {
    fn on_node_reply(&mut self, socket: Socket, sequence_number: u64, answers: Vec<Answer>) -> CheckResult {
        let client_index = socket.client;
        let client = &mut self.production_clients[client_index];
        if client.probes.contains_key(&socket.id) {
            return self.on_probe_reply(socket, answers);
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

        // Ignore the timeout of a probe that has already finished, and the closing of a connection that is broken or
        // no longer in use.
        let is_probe_timeout = kind != NoAnswerKind::Closed;
        if is_probe_timeout || client.working_connection(socket).is_none() {
            return Ok(());
        }

        client.route.disconnect(to_production_time(self.now), kind.into());
        self.advance_client(socket.client)
    }

    /// Handles one line of a reply.
    fn on_answer(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        if self.trace.verbose {
            self.add_to_trace(format!("production client {client_index} receives {answer}"));
        }
        if self.production_clients[client_index].long_command.is_some() {
            self.on_long_command_answer(client_index, answer)
        } else {
            self.on_short_command_answer(client_index, answer)
        }
    }
}
