//! Clients that do all that the protocol allows: sessions that pipeline and retry at any time, and requests without a
//! session; appends to the lab's log, lists of other keys, and reads. They stand for other people's programs, and
//! `callers` is the client that ships.
//!
//! Every string is unique. Each client keeps what a user would know: its requests, their answers, and the times. It
//! checks that the answers fit; `reads` says how.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, LOG_KEY, Session, Token, WriteKind};
use crate::wire::client::{Answer, ErrorCode, Request};

use super::checker::{Checked, Judge, fail};
use super::history::List;
use super::network::delay;
use super::profile::{Micros, Profile, chance, pick};
use super::reads::{Answered, Reading, Reads};

/// A request on its way to a node.
pub struct Sent {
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
    floor: Index,
    /// It must be sent, again or for the first time.
    due: bool,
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
    plain: bool,
    session: Option<ClientId>,
    next_seq: u64,
    target: usize,
    ops: VecDeque<Op>,
    /// When it sent its oldest unanswered request.
    waits_since: Micros,
    /// Requests of a client arrive in the order of sending, as on one connection.
    pipe_free_at: Micros,
}

enum Asked {
    /// The change with this number.
    Op(u64),
    Read(Reading),
    Readmit,
}

#[derive(Default)]
pub struct Clients {
    clients: Vec<Client>,
    nodes: usize,
    window: usize,
    /// The clients ask nothing new.
    pub stopped: bool,
    /// The send time of a read that must be answered before the run may end; 0 if it was refused.
    last_read: Option<Micros>,
    tokens: BTreeMap<Token, (usize, Asked)>,
    next_token: Token,
    numbers: u64,
    /// The changes that were answered with "ok".
    acknowledged: BTreeMap<u64, EntryId>,
    /// After a restore from copies: the same changes with their entries, because the judge does not know that history.
    pub restored: Option<Vec<(EntryId, Command)>>,
    pub reads: Reads,
    now: Micros,
}

impl Clients {
    pub fn new(profile: &Profile) -> Clients {
        // The last client has no session.
        let client = |n| Client { plain: n == profile.clients, next_seq: 1, ..Client::default() };
        Clients {
            clients: (0..=profile.clients).map(client).collect(),
            nodes: profile.size as usize,
            window: profile.pipeline,
            next_token: 1,
            ..Clients::default()
        }
    }

    /// The clients of a cluster that was restored from copies. Their strings are new. None has a session: a node's copy
    /// may not know when it began.
    pub fn after_restore(&self, profile: &Profile) -> Clients {
        let (numbers, next_token) = (self.numbers, self.next_token);
        let mut clients = Clients { numbers, next_token, restored: Some(Vec::new()), ..Clients::new(profile) };
        clients.clients.iter_mut().for_each(|client| client.plain = true);
        clients
    }

    pub fn count(&self) -> usize {
        self.clients.len()
    }

    /// Does no client wait for an answer?
    pub fn are_answered(&self) -> bool {
        self.last_read.is_none() && self.clients.iter().all(|client| client.ops.is_empty())
    }

    /// One more append and one more read by the first client, although they have stopped.
    pub fn last_requests(&mut self, random: &mut Random) {
        let session = self.clients[0].session.get_or_insert(ClientId { born: 0, nonce: 0 });
        let session = Session { client: *session, seq: self.clients[0].next_seq };
        self.clients[0].next_seq += 1;
        self.invoke(0, Some(session), random);
        self.last_read = Some(0);
    }

    fn invoke(&mut self, client: usize, session: Option<Session>, random: &mut Random) {
        let op = self.new_op(&client.to_string(), session, random);
        if self.clients[client].ops.is_empty() {
            self.clients[client].waits_since = self.now;
        }
        self.clients[client].ops.push_back(op);
    }

    /// The client with this name asks for a new change.
    pub fn new_op(&mut self, name: &str, session: Option<Session>, random: &mut Random) -> Op {
        self.numbers += 1;
        let number = self.numbers;
        let command = self.command(format!("{name}-{number}"), session, random);
        self.reads.calls(number, &command);
        Op { number, command, floor: self.reads.floor, due: true }
    }

    /// A change with this string; no other change has it.
    fn command(&mut self, text: String, session: Option<Session>, random: &mut Random) -> Command {
        let more: Arc<str> = format!("{text} too").into();
        let text: Arc<str> = text.into();
        let (kind, key, values): (_, Arc<str>, List) = match random.below(20) {
            0..10 => return Command::Append { session, text },
            10 => (WriteKind::Append, LOG_KEY.into(), vec![text, more]),
            11 => (WriteKind::Put, self.reads.key(random), Vec::new()),
            12..15 => (WriteKind::Put, self.reads.key(random), vec![text]),
            15 => (WriteKind::Append, self.reads.key(random), vec![text, more]),
            _ => (WriteKind::Append, self.reads.key(random), vec![text]),
        };
        Command::Write { session, write: Arc::new(KeyWrite { kind, key, values, plain: false }) }
    }

    /// A client's turn: it gives up waiting, asks something new, and sends what is due. `applied` is the birth that a
    /// node would give a new session.
    pub fn wakes(
        &mut self,
        at: usize,
        now: Micros,
        applied: Index,
        profile: &Profile,
        random: &mut Random,
    ) -> Vec<Sent> {
        self.now = now;
        let nodes = self.nodes as u64;
        let client = &mut self.clients[at];
        // A refused request is sent again anyway, and the refusal may have named the leader.
        let waits = client.ops.front().is_some_and(|op| !op.due);
        if waits && now > client.waits_since + profile.patience {
            client.waits_since = now;
            client.target = random.below(nodes) as usize;
            if client.plain {
                client.ops.clear();
            }
            client.ops.iter_mut().for_each(|op| op.due = true);
        }
        if !self.stopped {
            self.asks(at, applied, random);
        }
        let mut requests = self.sends(at, now, profile, random);
        let last_due = at == 0 && self.last_read.is_some_and(|sent| now > sent + profile.patience);
        if last_due && self.last_read.replace(now) > Some(0) {
            self.clients[at].target = random.below(nodes) as usize;
        }
        if last_due || (!self.stopped && chance(random, profile.reads)) {
            requests.extend(self.reads_something(at, profile, random));
        }
        requests
    }

    fn asks(&mut self, at: usize, applied: Index, random: &mut Random) {
        let client = &mut self.clients[at];
        if client.plain {
            if client.ops.is_empty() {
                self.invoke(at, None, random);
            }
            return;
        }
        if client.session.is_none() || (client.ops.is_empty() && chance(random, 20)) {
            client.session = Some(ClientId { born: applied, nonce: random.next_u64() });
            client.next_seq = 1;
        }
        for _ in 0..=random.below(self.window as u64) {
            let client = &mut self.clients[at];
            // The store keeps only a session's last answers, so the client must not run far ahead.
            let oldest = client.ops.front().and_then(Op::seq).unwrap_or(client.next_seq);
            if let Some(id) = client.session
                && client.next_seq < oldest + self.window as u64
            {
                let session = Session { client: id, seq: client.next_seq };
                client.next_seq += 1;
                self.invoke(at, Some(session), random);
            }
        }
    }

    fn sends(&mut self, at: usize, now: Micros, profile: &Profile, random: &mut Random) -> Vec<Sent> {
        let client = &mut self.clients[at];
        let mut requests = Vec::new();
        for op in client.ops.iter_mut().filter(|op| op.due) {
            op.due = false;
            let token = self.next_token;
            self.next_token += 1;
            self.tokens.insert(token, (at, Asked::Op(op.number)));
            client.pipe_free_at = client.pipe_free_at.max(now + delay(profile, random));
            if !chance(random, profile.loss) {
                let (after, node) = (client.pipe_free_at - now, client.target);
                requests.extend(Request::for_command(op.command.clone()).map(|request| Sent {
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
    fn reads_something(&mut self, at: usize, profile: &Profile, random: &mut Random) -> Option<Sent> {
        let reading = self.reads.begins(random);
        let request = reading.request();
        let token = self.next_token;
        self.next_token += 1;
        self.tokens.insert(token, (at, Asked::Read(reading)));
        let anybody = random.below(self.nodes as u64) as usize;
        let node = pick(random, &[self.clients[at].target, anybody]);
        let sent = Sent { after: delay(profile, random), node, token, request };
        (!chance(random, profile.loss)).then_some(sent)
    }

    /// An operator's request; the operator sends it.
    pub fn readmits(&mut self) -> Token {
        let token = self.next_token;
        self.next_token += 1;
        self.tokens.insert(token, (0, Asked::Readmit));
        token
    }

    /// The lines of an answer arrive.
    pub fn heard(&mut self, token: Token, lines: Vec<Answer>, judge: &Judge) -> Checked {
        let Some((at, asked)) = self.tokens.remove(&token) else {
            return fail("one answer", format!("request {token} is answered twice: {lines:?}"));
        };
        match (asked, &lines[..]) {
            (Asked::Op(number), [refusal]) if is_refusal(refusal) => {
                self.refused(at, number, refusal);
                Ok(())
            }
            (Asked::Op(number), [answer]) => self.applied(at, number, answer, judge),
            (Asked::Read(_), [refusal]) if is_refusal(refusal) => {
                let client = &mut self.clients[at];
                self.last_read = self.last_read.map(|_| 0);
                match refusal {
                    // The unanswered changes decide where the next requests go.
                    _ if !client.ops.is_empty() => {}
                    Answer::Redirect { leader, .. } => client.target = leader.0 as usize - 1,
                    _ => client.target = (client.target + 1) % self.nodes,
                }
                Ok(())
            }
            (Asked::Read(_), _) if self.restored.is_some() => Ok(()),
            (Asked::Read(reading), _) => {
                self.last_read = None;
                self.reads.returns(reading, Answered::of(&lines)?, judge)
            }
            (Asked::Readmit, [answer]) if is_refusal(answer) || matches!(answer, Answer::Appended(_)) => Ok(()),
            _ => fail("one answer", format!("request {token} is answered {lines:?}")),
        }
    }

    fn applied(&mut self, at: usize, number: u64, answer: &Answer, judge: &Judge) -> Checked {
        match answer {
            Answer::Appended(id) => self.acknowledge(at, number, *id, judge),
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } => {
                self.retry(at, None);
                Ok(())
            }
            // A copy of a request that was answered long ago.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } if self.acknowledged.contains_key(&number) => {
                Ok(())
            }
            other => fail("session answers", format!("change {number} is answered {other}")),
        }
    }

    fn refused(&mut self, at: usize, number: u64, refusal: &Answer) {
        let nodes = self.nodes;
        let client = &mut self.clients[at];
        if client.plain
            && matches!(refusal, Answer::Unknown { .. } | Answer::Error { code: ErrorCode::Unconfirmed, .. })
        {
            // It may still be committed, so the client must not ask it again.
            client.ops.retain(|op| op.number != number);
            return;
        }
        let target = match refusal {
            Answer::Redirect { leader, .. } => leader.0 as usize - 1,
            // Once for all that were refused together.
            _ if client.ops.front().is_some_and(|op| op.number == number) => (client.target + 1) % nodes,
            _ => client.target,
        };
        if client.ops.iter().any(|op| op.number == number) {
            self.retry(at, Some(target));
        }
    }

    /// Sends all unanswered changes again, in order: the store takes each number once. A plain client has one request
    /// at a time, and this is its refusal.
    fn retry(&mut self, at: usize, target: Option<usize>) {
        let client = &mut self.clients[at];
        client.target = target.unwrap_or(client.target);
        client.ops.iter_mut().for_each(|op| op.due = true);
    }

    fn acknowledge(&mut self, at: usize, number: u64, id: EntryId, judge: &Judge) -> Checked {
        let first = *self.acknowledged.entry(number).or_insert(id);
        if first != id {
            return fail("acknowledged", format!("change {number} is answered ok {first}, and then {id}"));
        }
        self.reads.acknowledged(number, id);
        let client = &mut self.clients[at];
        // If it is not there, it was given up, or this is a copy of an answer.
        let Some(place) = client.ops.iter().position(|op| op.number == number) else { return Ok(()) };
        let Some(op) = client.ops.remove(place) else { return Ok(()) };
        if place == 0 {
            client.waits_since = self.now;
        }
        self.was_done(op, id, judge)
    }

    /// The client has heard that this entry made the change.
    pub fn was_done(&mut self, op: Op, id: EntryId, judge: &Judge) -> Checked {
        self.reads.acknowledged(op.number, id);
        if let Some(done) = &mut self.restored {
            done.push((id, op.command));
            return Ok(());
        }
        judge.was_done(id, &op.command)?;
        if id.index <= op.floor {
            let why =
                format!("{} was asked after {} was known, and stands at {id}", op.command.display_text(), op.floor);
            return fail("linearizable", why);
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
