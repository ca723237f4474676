//! The client that ships. `session` decides whom it asks, how long it waits and what it sends again; only its
//! connections and its clock are virtual. `slow` and `long_lived` have its clusters and the checks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::node::inbox::Incoming;
use crate::requests::questions;
use crate::requests::slow_disk::SYNC_PATIENCE;
use crate::session::change::Change;
use crate::session::changes::{Changes, Outcome};
use crate::session::endpoints::{Probe, Probed, Whom};
use crate::session::exchange::Exchange;
use crate::session::no_answer::{NoAnswer, Why};
use crate::session::question::Question;
use crate::session::route::{Route, Step};
use crate::settings::cluster::Cluster;
use crate::types::{Command, Term};
use crate::wire::client::{Answer, NodeStatus, Request};

use super::bugs::Mutant;
use super::checker::{Checked, fail};
use super::long_lived::Program;
use super::profile::{MS, Micros, between, chance, in_lab, in_world};
use super::reads::{Answered, Reading};
use super::workload::Op;
use super::world::{Happening, To, World};

/// The default of `client --timeout`.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// With [`Mutant::ResendsAfterSilence`] the client leaves a node that is silent for this long.
const OLD_PATIENCE: Duration = Duration::from_secs(3);

/// Both ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    id: u64,
    caller: usize,
    pub node: usize,
    /// The process at the node's end.
    pub life: u64,
    /// How long each line takes. It is constant, so lines keep their order.
    delay: Micros,
}

/// The client's end. The node's answers have the numbers of their requests, and are read in that order.
pub struct Connection {
    pub socket: Socket,
    sent: u64,
    read: u64,
    unread: BTreeMap<u64, Vec<Answer>>,
    /// The network drops all its lines, and tells nobody.
    pub is_broken: bool,
}

/// What happens to a caller, or on its connections.
pub enum Call {
    /// A wait is over, unless a later one has replaced it.
    Wakes {
        caller: usize,
        wait: u64,
    },
    Request {
        socket: Socket,
        number: u64,
        request: Request,
    },
    Answer {
        socket: Socket,
        number: u64,
        lines: Vec<Answer>,
    },
    /// A connection is closed, or a probe has timed out.
    Failed {
        socket: Socket,
        why: Why,
    },
}

/// One `client` program after another: each writes and reads for a while.
pub struct Caller {
    pub route: Route<Connection>,
    /// Whether its `--cluster` names all nodes.
    pub lists_all: bool,
    /// It replaces the short commands, whose state the next three fields hold.
    pub program: Option<Program>,
    changes: Changes,
    /// The unanswered changes, as the judge knows them.
    ops: VecDeque<Op>,
    read: Option<(Question, Reading)>,
    /// The probes under way, by their connection, each with the status that has arrived.
    probes: BTreeMap<u64, (Probe, Option<NodeStatus>)>,
    wait: u64,
    pub suspended_until: Micros,
    heard_at: Micros,
    /// The connection and the term in which a leader has got the unanswered changes.
    pub sent_to: Option<(Socket, Term)>,
    /// When it last had a connection to the current leader, or began its request.
    pub at_leader: Micros,
    /// A connection has broken during the present request.
    pub was_broken: bool,
}

impl Caller {
    pub fn is_waiting(&self) -> bool {
        self.read.is_some() || !self.ops.is_empty() || self.program.as_ref().is_some_and(|program| program.is_waiting)
    }

    pub fn socket(&mut self) -> Option<Socket> {
        self.route.connection().map(|connection| connection.socket)
    }

    pub fn begin(&mut self, now: Micros) {
        self.route.begin(in_lab(now));
        (self.heard_at, self.at_leader) = (now, now);
        self.was_broken = self.route.connection().is_some_and(|connection| connection.is_broken);
    }
}

/// What a step of [`Route`] leaves for the world to do.
enum Action {
    Probe(Probe),
    /// Send these numbered requests, and wait.
    Wait(Vec<Call>, Duration),
    GiveUp,
}

fn next(route: &mut Route<Connection>, now: Micros, exchange: &mut impl Exchange) -> Action {
    match route.next(in_lab(now), exchange) {
        Step::Probe(probe) => Action::Probe(probe),
        Step::Wait(limit) => Action::Wait(Vec::new(), limit),
        Step::Exchange { connection: Connection { is_broken: true, .. }, limit, .. } => Action::Wait(Vec::new(), limit),
        Step::Exchange { connection, requests, limit } => {
            let send = |request| {
                connection.sent += 1;
                Call::Request { socket: connection.socket, number: connection.sent, request }
            };
            Action::Wait(requests.into_iter().map(send).collect(), limit)
        }
        Step::GiveUp => Action::GiveUp,
    }
}

impl World {
    pub fn add_caller(&mut self) {
        let caller = self.new_caller();
        self.push(MS, Happening::Call(Call::Wakes { caller: self.callers.len(), wait: 0 }));
        self.callers.push(caller);
    }

    /// Its list has the nodes in any order, and sometimes not all of them.
    fn new_caller(&mut self) -> Caller {
        let mut addresses: Vec<String> = self.profile.cluster().members().map(|(_, at)| at.to_string()).collect();
        let size = addresses.len() as u64;
        addresses.rotate_left(self.random.below(size) as usize);
        if chance(&mut self.random, 200) {
            addresses.truncate(1 + self.random.below(size) as usize);
        }
        let list = Cluster::parse(&addresses.join(",")).unwrap_or_else(|why| panic!("{why}"));
        Caller {
            route: Route::new(&list, Whom::Leader, TIMEOUT, in_lab(self.now)),
            lists_all: list.size() == size,
            program: None,
            changes: Changes::default(),
            ops: VecDeque::new(),
            read: None,
            probes: BTreeMap::new(),
            wait: 0,
            suspended_until: 0,
            heard_at: self.now,
            sent_to: None,
            at_leader: self.now,
            was_broken: false,
        }
    }

    /// The program ends, and the user will start another one.
    pub fn replace_caller(&mut self, at: usize) {
        self.callers[at] = Caller { wait: self.callers[at].wait, ..self.new_caller() };
    }

    /// Another client sends a request, and does not read the answer.
    pub fn stranger_asks(&mut self, node: usize, request: Request) {
        let socket = Socket { id: 0, caller: 0, node, life: self.nodes[node].life, delay: 0 };
        self.push(0, Happening::Call(Call::Request { socket, number: 0, request }));
    }

    pub fn call(&mut self, call: Call) -> Checked {
        let at = match &call {
            Call::Request { .. } => None,
            Call::Wakes { caller, .. } => Some(*caller),
            Call::Answer { socket, .. } | Call::Failed { socket, .. } => Some(socket.caller),
        };
        if let Some(caller) = at.map(|at| &mut self.callers[at]) {
            if let Some(left) = caller.suspended_until.checked_sub(self.now).filter(|left| *left > 0) {
                self.push(left, Happening::Call(call));
                return Ok(());
            }
            if self.mutant != Some(Mutant::SuspendedTimeCounts) {
                caller.route.tick(in_lab(self.now));
            }
        }
        match call {
            Call::Wakes { caller, wait } if self.callers[caller].wait != wait => Ok(()),
            Call::Wakes { caller, .. } => {
                if !self.callers[caller].is_waiting() && !self.clients.stopped {
                    self.begins_request(caller);
                }
                self.goes_on(caller)
            }
            Call::Request { socket, number, request } => self.reaches_node(socket, number, request),
            Call::Answer { socket, number, lines } => self.reaches_caller(socket, number, lines),
            Call::Failed { socket, why } => {
                let caller = &mut self.callers[socket.caller];
                if caller.probes.contains_key(&socket.id) {
                    return self.probe_ended(socket, Err(why.into()));
                }
                let is_closed = |connection: &mut Connection| connection.socket == socket && !connection.is_broken;
                if why != Why::Closed || !caller.route.connection().is_some_and(is_closed) {
                    return Ok(());
                }
                caller.route.disconnect(in_lab(self.now), why.into());
                self.goes_on(socket.caller)
            }
        }
    }

    /// A read, one change, or many as with `append -`.
    fn begins_request(&mut self, at: usize) {
        if self.callers[at].program.is_some() {
            return self.program_asks(at);
        }
        if chance(&mut self.random, 300) {
            self.replace_caller(at);
        }
        let caller = &mut self.callers[at];
        caller.begin(self.now);
        if chance(&mut self.random, 300) {
            let reading = self.clients.reads.begins(&mut self.random);
            caller.read = Some((Question::page(reading.request()), reading));
            return;
        }
        for _ in 0..if chance(&mut self.random, 300) { 8 } else { 1 } {
            let op = self.clients.new_op(&format!("caller {at}"), None, &mut self.random);
            caller.changes.push(match op.command.clone() {
                Command::Write { write, .. } => Change::Write(write),
                Command::Append { text, .. } => Change::Append(text),
                other => unreachable!("no client asks for {other:?}"),
            });
            caller.ops.push_back(op);
        }
    }

    pub fn wake_caller(&mut self, at: usize, after: Micros) {
        self.callers[at].wait += 1;
        self.push(after, Happening::Call(Call::Wakes { caller: at, wait: self.callers[at].wait }));
    }

    /// The caller does what its route says, until it must wait.
    fn goes_on(&mut self, at: usize) -> Checked {
        while self.callers[at].is_waiting() {
            if self.callers[at].program.is_none() {
                self.caller_keeps_up(at)?;
            }
            let (caller, now) = (&mut self.callers[at], self.now);
            if self.mutant == Some(Mutant::ResendsAfterSilence) && in_lab(now - caller.heard_at) >= OLD_PATIENCE {
                caller.route.disconnect(in_lab(now), Why::Silent.into());
                caller.heard_at = now;
            }
            let action = match (&mut caller.program, &mut caller.read) {
                (Some(program), _) => next(&mut caller.route, now, program),
                (_, Some((question, _))) => next(&mut caller.route, now, question),
                _ => next(&mut caller.route, now, &mut caller.changes),
            };
            match action {
                Action::Probe(_) if self.mutant == Some(Mutant::NoProbesWhileWaiting) && caller.socket().is_some() => {}
                Action::Probe(probe) => self.probes(at, probe),
                Action::Wait(requests, limit) => {
                    self.sends_requests(at, requests)?;
                    self.wake_caller(at, in_world(limit));
                    break;
                }
                Action::GiveUp if caller.program.is_some() => self.program_gives_up(at)?,
                Action::GiveUp => {
                    self.note(format!("caller {at} gives up"));
                    self.replace_caller(at);
                    self.wake_caller(at, MS);
                }
            }
        }
        Ok(())
    }

    fn sends_requests(&mut self, at: usize, requests: Vec<Call>) -> Checked {
        for call in requests {
            let Call::Request { socket, request, .. } = &call else { continue };
            if self.chronicle.aloud {
                self.note(format!("caller {at} asks node_{}: {request:?}", socket.node + 1));
            }
            if request.is_change() && self.callers[at].program.is_none() {
                self.sends_only_once(at, *socket)?;
            }
            self.push(socket.delay, Happening::Call(call));
        }
        Ok(())
    }

    fn probes(&mut self, at: usize, probe: Probe) {
        let cluster = self.profile.cluster();
        let node = cluster.members().position(|(_, address)| address == probe.address).expect("a member's address");
        let delay = between(&mut self.random, self.profile.caller_delay);
        self.sockets += 1;
        let socket = Socket { id: self.sockets, caller: at, node, life: self.nodes[node].life, delay };
        self.push(delay, Happening::Call(Call::Request { socket, number: 0, request: Request::Status }));
        self.push(in_world(probe.timeout()), Happening::Call(Call::Failed { socket, why: Why::Silent }));
        self.callers[at].probes.insert(socket.id, (probe, None));
    }

    fn probe_ended(&mut self, socket: Socket, result: Result<(NodeStatus, Option<Duration>), NoAnswer>) -> Checked {
        let caller = &mut self.callers[socket.caller];
        let Some((probe, _)) = caller.probes.remove(&socket.id) else { return Ok(()) };
        let connection = Connection { socket, sent: 0, read: 0, unread: BTreeMap::new(), is_broken: false };
        let probed = result.map(|(status, syncing)| Probed { connection, status, syncing });
        caller.route.on_probe_result(in_lab(self.now), &probe, probed);
        self.goes_on(socket.caller)
    }

    /// A request arrives, and the node's connection thread reads it.
    fn reaches_node(&mut self, socket: Socket, number: u64, request: Request) -> Checked {
        let (node, now) = (&mut self.nodes[socket.node], in_lab(self.now));
        if !node.is_up() || node.life != socket.life {
            self.push(socket.delay, Happening::Call(Call::Failed { socket, why: Why::Closed }));
            return Ok(());
        }
        let to = To::Caller(socket, number);
        let is_for_loop = match request {
            Request::Disk => false,
            Request::Status | Request::Session => node.paused_until <= self.now && node.is_idle(self.now),
            _ => true,
        };
        if is_for_loop {
            // TCP loses nothing.
            node.queue(Incoming::Request { request, reply: to });
            return self.attend(socket.node);
        }
        let answer = match (&request, node.sync.status(now)) {
            _ if node.paused_until > self.now => None,
            (Request::Disk, _) => Some(Answer::Disk { syncing: node.sync.elapsed(now) }),
            (Request::Session, status) => {
                status.map(|status| questions::session(status.applied, self.random.next_u64()))
            }
            (_, status) => status.map(|status| Answer::Status(Box::new(status))),
        };
        match answer {
            Some(answer) => self.answer(to, vec![answer]),
            None => {
                let after = node.paused_until.saturating_sub(self.now).max(in_world(SYNC_PATIENCE));
                self.push(after, Happening::Call(Call::Request { socket, number, request }));
            }
        }
        Ok(())
    }

    /// An answer leaves a node, in the text of the protocol.
    pub fn answers_caller(&mut self, socket: Socket, number: u64, lines: Vec<Answer>) {
        let read = |line: &Answer| Answer::decode(&line.to_string()).unwrap_or_else(|why| panic!("{line}: {why}"));
        self.push(
            socket.delay,
            Happening::Call(Call::Answer { socket, number, lines: lines.iter().map(read).collect() }),
        );
    }

    /// A process has ended, and its connections with it.
    pub fn closes_connections(&mut self, node: usize) {
        let sockets: Vec<Socket> = self.callers.iter_mut().filter_map(Caller::socket).collect();
        for socket in sockets.into_iter().filter(|socket| socket.node == node) {
            self.push(socket.delay, Happening::Call(Call::Failed { socket, why: Why::Closed }));
        }
    }

    fn reaches_caller(&mut self, socket: Socket, number: u64, mut lines: Vec<Answer>) -> Checked {
        let at = socket.caller;
        if let Some((probe, status)) = self.callers[at].probes.get_mut(&socket.id) {
            return match (lines.pop(), status.take()) {
                (Some(Answer::Status(answered)), _) if probe.asks_disk => {
                    *status = Some(*answered);
                    self.push(socket.delay, Happening::Call(Call::Request { socket, number, request: Request::Disk }));
                    Ok(())
                }
                (Some(Answer::Status(status)), _) => self.probe_ended(socket, Ok((*status, None))),
                (Some(Answer::Disk { syncing }), Some(status)) => self.probe_ended(socket, Ok((status, Some(syncing)))),
                (other, _) => fail("one answer", format!("a probe is answered {other:?}")),
            };
        }
        let is_open = |connection: &&mut Connection| connection.socket == socket && !connection.is_broken;
        let Some(connection) = self.callers[at].route.connection().filter(is_open) else { return Ok(()) };
        connection.unread.insert(number, lines);
        while let Some(connection) = self.callers[at].route.connection()
            && let Some(lines) = connection.unread.remove(&(connection.read + 1))
        {
            connection.read += 1;
            lines.into_iter().try_for_each(|line| self.caller_hears(at, line))?;
        }
        self.goes_on(at)
    }

    fn caller_hears(&mut self, at: usize, line: Answer) -> Checked {
        if self.chronicle.aloud {
            self.note(format!("caller {at} hears {line}"));
        }
        if self.callers[at].program.is_some() {
            return self.program_hears(at, line);
        }
        let (caller, now) = (&mut self.callers[at], in_lab(self.now));
        // After an answer the client knows what has become of its changes.
        caller.sent_to.take_if(|_| !matches!(line, Answer::Appended(_)) || caller.ops.len() == 1);
        caller.heard_at = self.now;
        let refused = |why| fail("session answers", format!("caller {at} is refused: {why}"));
        if let Some((question, reading)) = &mut caller.read {
            let Some(page) = caller.route.received(now, line, question).or_else(refused)? else { return Ok(()) };
            let answered = Answered::of(&[page.items, vec![page.end]].concat())?;
            self.clients.reads.returns(reading.clone(), answered, &self.judge)?;
            caller.read = None;
        } else {
            let outcome = caller.route.received(now, line, &mut caller.changes);
            match outcome.or_else(|why| fail("session answers", format!("caller {at} is refused: {why}")))? {
                None | Some(Outcome::SessionOpened(_)) => return Ok(()),
                Some(Outcome::Committed(done)) => match (done.id, caller.ops.pop_front()) {
                    (Some(id), Some(op)) => self.clients.was_done(op, id, &self.judge)?,
                    _ => return fail("session answers", format!("the entry of {:?} is forgotten", done.change)),
                },
                Some(Outcome::Full(_, why) | Outcome::SessionExpired(_, why)) => return fail("session answers", why),
            }
        }
        caller.begin(self.now);
        if !caller.is_waiting() {
            let think = between(&mut self.random, (0, 20 * MS));
            self.wake_caller(at, think);
        }
        Ok(())
    }
}
