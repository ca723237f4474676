//! Clients that do all that the protocol allows: sessions that pipeline and retry at any time, and requests without a
//! session; appends to the lab's log, lists of other keys, and reads. They stand for other people's programs, and
//! `real_clients` is the client that ships.
//!
//! Every string is unique. Each client keeps what a user would know: its requests, their answers, and the times. It
//! checks that the answers fit; `reads` says how.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, LOG_KEY, Session, Token, WriteKind};
use crate::wire::client::{Answer, ErrorCode, Request};

use super::checker::{CheckResult, Checker, fail};
use super::history::List;
use super::network::delay;
use super::profile::{Micros, Profile, chance, pick};
use super::reads::{PendingRead, ReadResult, Reads};

/// A request on its way to a node.
pub struct OutgoingRequest {
    pub after: Micros,
    pub node: usize,
    pub token: Token,
    pub request: Request,
}

/// A change without an answer yet.
pub struct Op {
    number: u64,
    pub command: Command,
    /// The highest index that any client knew when this was first asked: each change answered before it comes before it
    /// in the log (linearizability).
    min_index: Index,
    /// It must be sent, again or for the first time.
    needs_sending: bool,
}

impl Op {
    fn seq(&self) -> Option<u64> {
        match &self.command {
            Command::Append { session, .. } | Command::Write { session, .. } => session.map(|session| session.seq),
            _ => None,
        }
    }
}

#[derive(Default)]
struct Client {
    /// Sends one request at a time, without a session, and does not retry.
    is_sessionless: bool,
    session: Option<ClientId>,
    next_seq: u64,
    target: usize,
    ops: VecDeque<Op>,
    /// When it sent its oldest unanswered request.
    waiting_since: Micros,
    /// Requests of a client arrive in the order of sending, as on one connection.
    last_arrival_at: Micros,
}

enum RequestKind {
    /// The change with this number.
    Op(u64),
    Read(PendingRead),
    Readmit,
}

#[derive(Default)]
pub struct Workload {
    clients: Vec<Client>,
    node_count: usize,
    pipeline_depth: usize,
    /// The clients ask nothing new.
    pub stopped: bool,
    /// The send time of a read that must be answered before the run may end; 0 if it was refused.
    final_read_sent_at: Option<Micros>,
    tokens: BTreeMap<Token, (usize, RequestKind)>,
    next_token: Token,
    op_count: u64,
    /// The changes that were answered with "ok".
    acknowledged: BTreeMap<u64, EntryId>,
    /// After a restore from copies: the same changes with their entries, because the judge does not know that history.
    pub acked_after_restore: Option<Vec<(EntryId, Command)>>,
    pub reads: Reads,
    now: Micros,
}

impl Workload {
    pub fn new(profile: &Profile) -> Workload {
        // The last client has no session.
        let client = |n| Client { is_sessionless: n == profile.session_clients, next_seq: 1, ..Client::default() };
        Workload {
            clients: (0..=profile.session_clients).map(client).collect(),
            node_count: profile.size as usize,
            pipeline_depth: profile.pipeline_depth,
            next_token: 1,
            ..Workload::default()
        }
    }

    /// The clients of a cluster that was restored from copies. Their strings are new. None has a session: a node's copy
    /// may not know when it began.
    pub fn after_restore(&self, profile: &Profile) -> Workload {
        let (op_count, next_token) = (self.op_count, self.next_token);
        let mut clients =
            Workload { op_count, next_token, acked_after_restore: Some(Vec::new()), ..Workload::new(profile) };
        clients.clients.iter_mut().for_each(|client| client.is_sessionless = true);
        clients
    }

    pub fn count(&self) -> usize {
        self.clients.len()
    }

    /// Does no client wait for an answer?
    pub fn all_answered(&self) -> bool {
        self.final_read_sent_at.is_none() && self.clients.iter().all(|client| client.ops.is_empty())
    }

    /// One more append and one more read by the first client, although they have stopped.
    pub fn queue_final_requests(&mut self, rng: &mut Random) {
        let session = self.clients[0].session.get_or_insert(ClientId { born: 0, nonce: 0 });
        let session = Session { client: *session, seq: self.clients[0].next_seq };
        self.clients[0].next_seq += 1;
        self.invoke(0, Some(session), rng);
        self.final_read_sent_at = Some(0);
    }

    fn invoke(&mut self, client: usize, session: Option<Session>, rng: &mut Random) {
        let op = self.new_op(&client.to_string(), session, rng);
        if self.clients[client].ops.is_empty() {
            self.clients[client].waiting_since = self.now;
        }
        self.clients[client].ops.push_back(op);
    }

    /// The client with this name asks for a new change.
    pub fn new_op(&mut self, name: &str, session: Option<Session>, rng: &mut Random) -> Op {
        self.op_count += 1;
        let number = self.op_count;
        let command = self.random_command(format!("{name}-{number}"), session, rng);
        self.reads.begin_write(number, &command);
        Op { number, command, min_index: self.reads.min_index, needs_sending: true }
    }

    /// A change with this string; no other change has it.
    fn random_command(&mut self, text: String, session: Option<Session>, rng: &mut Random) -> Command {
        let second_text: Arc<str> = format!("{text} too").into();
        let text: Arc<str> = text.into();
        let (kind, key, values): (_, Arc<str>, List) = match rng.below(20) {
            0..10 => return Command::Append { session, text },
            10 => (WriteKind::Append, LOG_KEY.into(), vec![text, second_text]),
            11 => (WriteKind::Put, self.reads.next_key(rng), Vec::new()),
            12..15 => (WriteKind::Put, self.reads.next_key(rng), vec![text]),
            15 => (WriteKind::Append, self.reads.next_key(rng), vec![text, second_text]),
            _ => (WriteKind::Append, self.reads.next_key(rng), vec![text]),
        };
        Command::Write { session, write: Arc::new(KeyWrite { kind, key, values, plain: false }) }
    }

    /// A client's turn: it gives up waiting, asks something new, and sends what is due. `applied` is the birth that a
    /// node would give a new session.
    pub fn wake(
        &mut self,
        client_index: usize,
        now: Micros,
        applied: Index,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        self.now = now;
        let node_count = self.node_count as u64;
        let client = &mut self.clients[client_index];
        // A refused request is sent again anyway, and the refusal may have named the leader.
        let is_waiting = client.ops.front().is_some_and(|op| !op.needs_sending);
        if is_waiting && now > client.waiting_since + profile.client_timeout {
            client.waiting_since = now;
            client.target = rng.below(node_count) as usize;
            if client.is_sessionless {
                client.ops.clear();
            }
            client.ops.iter_mut().for_each(|op| op.needs_sending = true);
        }
        if !self.stopped {
            self.invoke_new_ops(client_index, applied, rng);
        }
        let mut requests = self.send_pending_ops(client_index, now, profile, rng);
        let is_final_read_due =
            client_index == 0 && self.final_read_sent_at.is_some_and(|sent| now > sent + profile.client_timeout);
        if is_final_read_due && self.final_read_sent_at.replace(now) > Some(0) {
            self.clients[client_index].target = rng.below(node_count) as usize;
        }
        if is_final_read_due || (!self.stopped && chance(rng, profile.read_rate)) {
            requests.extend(self.start_read(client_index, profile, rng));
        }
        requests
    }

    fn invoke_new_ops(&mut self, client_index: usize, applied: Index, rng: &mut Random) {
        let client = &mut self.clients[client_index];
        if client.is_sessionless {
            if client.ops.is_empty() {
                self.invoke(client_index, None, rng);
            }
            return;
        }
        if client.session.is_none() || (client.ops.is_empty() && chance(rng, 20)) {
            client.session = Some(ClientId { born: applied, nonce: rng.next_u64() });
            client.next_seq = 1;
        }
        for _ in 0..=rng.below(self.pipeline_depth as u64) {
            let client = &mut self.clients[client_index];
            // The store keeps only a session's last answers, so the client must not run far ahead.
            let oldest = client.ops.front().and_then(Op::seq).unwrap_or(client.next_seq);
            if let Some(id) = client.session
                && client.next_seq < oldest + self.pipeline_depth as u64
            {
                let session = Session { client: id, seq: client.next_seq };
                client.next_seq += 1;
                self.invoke(client_index, Some(session), rng);
            }
        }
    }

    fn send_pending_ops(
        &mut self,
        client_index: usize,
        now: Micros,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        let client = &mut self.clients[client_index];
        let mut requests = Vec::new();
        for op in client.ops.iter_mut().filter(|op| op.needs_sending) {
            op.needs_sending = false;
            let token = self.next_token;
            self.next_token += 1;
            self.tokens.insert(token, (client_index, RequestKind::Op(op.number)));
            client.last_arrival_at = client.last_arrival_at.max(now + delay(profile, rng));
            if !chance(rng, profile.loss_rate) {
                let (after, node) = (client.last_arrival_at - now, client.target);
                requests.extend(Request::for_command(op.command.clone()).map(|request| OutgoingRequest {
                    after,
                    node,
                    token,
                    request,
                }));
            }
        }
        requests
    }

    /// A read: if it is lost or refused the client does not retry it. Now and then it goes to a node other than the
    /// known leader; that node may have led once.
    fn start_read(&mut self, client_index: usize, profile: &Profile, rng: &mut Random) -> Option<OutgoingRequest> {
        let read = self.reads.begin_read(rng);
        let request = read.request();
        let token = self.next_token;
        self.next_token += 1;
        self.tokens.insert(token, (client_index, RequestKind::Read(read)));
        let any_node = rng.below(self.node_count as u64) as usize;
        let node = pick(rng, &[self.clients[client_index].target, any_node]);
        let sent = OutgoingRequest { after: delay(profile, rng), node, token, request };
        (!chance(rng, profile.loss_rate)).then_some(sent)
    }

    /// An operator's request; the operator sends it.
    pub fn new_readmit_token(&mut self) -> Token {
        let token = self.next_token;
        self.next_token += 1;
        self.tokens.insert(token, (0, RequestKind::Readmit));
        token
    }

    /// The lines of an answer arrive.
    pub fn on_reply(&mut self, token: Token, lines: Vec<Answer>, checker: &Checker) -> CheckResult {
        let Some((client_index, kind)) = self.tokens.remove(&token) else {
            return fail("one answer", format!("request {token} is answered twice: {lines:?}"));
        };
        match (kind, &lines[..]) {
            (RequestKind::Op(number), [refusal]) if is_refusal(refusal) => {
                self.on_refusal(client_index, number, refusal);
                Ok(())
            }
            (RequestKind::Op(number), [answer]) => self.on_result(client_index, number, answer, checker),
            (RequestKind::Read(_), [refusal]) if is_refusal(refusal) => {
                let client = &mut self.clients[client_index];
                self.final_read_sent_at = self.final_read_sent_at.map(|_| 0);
                match refusal {
                    // The unanswered changes decide where the next requests go.
                    _ if !client.ops.is_empty() => {}
                    Answer::Redirect { leader, .. } => client.target = leader.0 as usize - 1,
                    _ => client.target = (client.target + 1) % self.node_count,
                }
                Ok(())
            }
            (RequestKind::Read(_), _) if self.acked_after_restore.is_some() => Ok(()),
            (RequestKind::Read(read), _) => {
                self.final_read_sent_at = None;
                self.reads.complete_read(read, ReadResult::parse(&lines)?, checker)
            }
            (RequestKind::Readmit, [answer]) if is_refusal(answer) || matches!(answer, Answer::Appended(_)) => Ok(()),
            _ => fail("one answer", format!("request {token} is answered {lines:?}")),
        }
    }

    fn on_result(&mut self, client_index: usize, number: u64, answer: &Answer, checker: &Checker) -> CheckResult {
        match answer {
            Answer::Appended(id) => self.acknowledge(client_index, number, *id, checker),
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } => {
                self.retry(client_index, None);
                Ok(())
            }
            // A copy of a request that was answered long ago.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } if self.acknowledged.contains_key(&number) => {
                Ok(())
            }
            other => fail("session answers", format!("change {number} is answered {other}")),
        }
    }

    fn on_refusal(&mut self, client_index: usize, number: u64, refusal: &Answer) {
        let node_count = self.node_count;
        let client = &mut self.clients[client_index];
        if client.is_sessionless
            && matches!(refusal, Answer::Unknown { .. } | Answer::Error { code: ErrorCode::Unconfirmed, .. })
        {
            // It may still be committed, so the client must not ask it again.
            client.ops.retain(|op| op.number != number);
            return;
        }
        let target = match refusal {
            Answer::Redirect { leader, .. } => leader.0 as usize - 1,
            // Once for all that were refused together.
            _ if client.ops.front().is_some_and(|op| op.number == number) => (client.target + 1) % node_count,
            _ => client.target,
        };
        if client.ops.iter().any(|op| op.number == number) {
            self.retry(client_index, Some(target));
        }
    }

    /// Sends all unanswered changes again, in order: the store takes each number once. A plain client has one request
    /// at a time, and this is its refusal.
    fn retry(&mut self, client_index: usize, target: Option<usize>) {
        let client = &mut self.clients[client_index];
        client.target = target.unwrap_or(client.target);
        client.ops.iter_mut().for_each(|op| op.needs_sending = true);
    }

    fn acknowledge(&mut self, client_index: usize, number: u64, id: EntryId, checker: &Checker) -> CheckResult {
        let first = *self.acknowledged.entry(number).or_insert(id);
        if first != id {
            return fail("acknowledged", format!("change {number} is answered ok {first}, and then {id}"));
        }
        self.reads.complete_write(number, id);
        let client = &mut self.clients[client_index];
        // If it is not there, it was given up, or this is a copy of an answer.
        let Some(position) = client.ops.iter().position(|op| op.number == number) else { return Ok(()) };
        let Some(op) = client.ops.remove(position) else { return Ok(()) };
        if position == 0 {
            client.waiting_since = self.now;
        }
        self.complete_write(op, id, checker)
    }

    /// The client has heard that this entry made the change.
    pub fn complete_write(&mut self, op: Op, id: EntryId, checker: &Checker) -> CheckResult {
        self.reads.complete_write(op.number, id);
        if let Some(acked) = &mut self.acked_after_restore {
            acked.push((id, op.command));
            return Ok(());
        }
        checker.check_acknowledged(id, &op.command)?;
        if id.index <= op.min_index {
            let details =
                format!("{} was asked after {} was known, and stands at {id}", op.command.display_text(), op.min_index);
            return fail("linearizable", details);
        }
        Ok(())
    }
}

/// Does the answer come from the algorithm, not from the store?
pub fn is_refusal(answer: &Answer) -> bool {
    use ErrorCode::{Busy, CannotReadmit, NoLeader, NotRefused, Unconfirmed};
    match answer {
        Answer::Error { code, .. } => matches!(code, Busy | CannotReadmit | NoLeader | NotRefused | Unconfirmed),
        _ => matches!(answer, Answer::Redirect { .. } | Answer::Unknown { .. }),
    }
}
