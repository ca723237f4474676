//! Synthetic clients that use everything the protocol allows: sessions with pipelining and arbitrary retries, requests
//! without a session, appends to the log, writes to other keys, and reads.
//!
//! They model third-party programs; `real_client.rs` runs the production client. Every written string is unique. The
//! clients record only what a user could observe: requests, replies and their times. `reads.rs` explains how these are
//! checked.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, LOG_KEY, Session, Token, WriteKind};
use crate::wire::client::{Answer, ErrorCode, Request};

use super::checker::{CheckResult, Checker, fail};
use super::history::List;
use super::network::delay;
use super::profile::{Micros, Profile, chance_per_mille, pick};
use super::reads::{PendingRead, ReadResult, Reads};

/// A request that arrives at `node` after the delay `network_delay`.
pub struct OutgoingRequest {
    pub network_delay: Micros,
    pub node: usize,
    pub token: Token,
    pub request: Request,
}

/// A write that has no reply yet.
pub struct Op {
    number: u64,
    pub command: Command,
    /// The highest index that any client had observed when this write was invoked. For linearizability, the write must
    /// get a higher index.
    highest_observed_index: Index,
    /// True if the write must be sent or resent.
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
    /// If true, the client sends one write at a time, without a session, and does not retry after a timeout.
    is_sessionless: bool,
    session: Option<ClientId>,
    next_seq: u64,
    /// The node that this client assumes to be the leader.
    target_node: usize,
    pending_writes: VecDeque<Op>,
    /// The start of the timeout for the oldest outstanding write.
    waiting_since: Micros,
    /// The arrival time of the latest write. A client's writes arrive in order, as on one connection.
    last_arrival_at: Micros,
}

enum RequestKind {
    /// The write with this number.
    Write(u64),
    Read(PendingRead),
    Readmit,
}

#[derive(Default)]
pub struct Workload {
    clients: Vec<Client>,
    node_count: usize,
    pipeline_depth: usize,
    /// If true, the clients start no new operations.
    pub stopped: bool,
    /// The send time of the final read, which must succeed before the run ends. `Some(0)` if it must be (re)sent.
    final_read_sent_at: Option<Micros>,
    /// The client and the kind of each outstanding request.
    outstanding_requests: BTreeMap<Token, (usize, RequestKind)>,
    next_token: Token,
    write_count: u64,
    /// The entry of each acknowledged write, by write number.
    acknowledged: BTreeMap<u64, EntryId>,
    /// The writes that were acknowledged since a restore from backups. The checker cannot check these itself.
    pub acked_after_restore: Option<Vec<(EntryId, Command)>>,
    pub reads: Reads,
    now: Micros,
}

impl Workload {
    pub fn new(profile: &Profile) -> Workload {
        // The last client has no session.
        let new_client =
            |index| Client { is_sessionless: index == profile.session_clients, next_seq: 1, ..Client::default() };
        Workload {
            clients: (0..=profile.session_clients).map(new_client).collect(),
            node_count: profile.size as usize,
            pipeline_depth: profile.pipeline_depth,
            next_token: 1,
            ..Workload::default()
        }
    }

    /// Returns the workload for a cluster that was restored from backups. Its strings differ from all earlier ones. It
    /// uses no sessions, because a session id refers to a log index that a backup may not contain.
    pub fn after_restore(&self, profile: &Profile) -> Workload {
        let (write_count, next_token) = (self.write_count, self.next_token);
        let mut workload =
            Workload { write_count, next_token, acked_after_restore: Some(Vec::new()), ..Workload::new(profile) };
        workload.clients.iter_mut().for_each(|client| client.is_sessionless = true);
        workload
    }

    pub fn client_count(&self) -> usize {
        self.clients.len()
    }

    /// Returns true if no write and no final read is outstanding.
    pub fn all_answered(&self) -> bool {
        self.final_read_sent_at.is_none() && self.clients.iter().all(|client| client.pending_writes.is_empty())
    }

    /// Makes the first client send one more write and one more read, even if the workload has stopped.
    pub fn queue_final_requests(&mut self, rng: &mut Random) {
        let session = self.clients[0].session.get_or_insert(ClientId { born: 0, nonce: 0 });
        let session = Session { client: *session, seq: self.clients[0].next_seq };
        self.clients[0].next_seq += 1;
        self.invoke_write(0, Some(session), rng);
        self.final_read_sent_at = Some(0);
    }

    fn invoke_write(&mut self, client_index: usize, session: Option<Session>, rng: &mut Random) {
        let write = self.new_op(&client_index.to_string(), session, rng);
        if self.clients[client_index].pending_writes.is_empty() {
            self.clients[client_index].waiting_since = self.now;
        }
        self.clients[client_index].pending_writes.push_back(write);
    }

    /// Creates a random write, and records its invocation. `text_prefix` is the prefix of its strings.
    pub fn new_op(&mut self, text_prefix: &str, session: Option<Session>, rng: &mut Random) -> Op {
        self.write_count += 1;
        let number = self.write_count;
        let command = self.random_command(format!("{text_prefix}-{number}"), session, rng);
        self.reads.begin_write(number, &command);
        Op { number, command, highest_observed_index: self.reads.min_index, needs_sending: true }
    }

    /// Returns a random write command that uses the unique string `text`.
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

    /// Wakes a client: it handles its timeout, starts new operations, and returns the requests to send. `last_applied` is a
    /// node's last applied index, which becomes part of the id of a new session.
    pub fn wake(
        &mut self,
        client_index: usize,
        now: Micros,
        last_applied: Index,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        self.now = now;
        let node_count = self.node_count as u64;
        let client = &mut self.clients[client_index];
        // A refused write does not time out: it is resent anyway, and the refusal may have named the leader.
        let is_waiting = client.pending_writes.front().is_some_and(|write| !write.needs_sending);
        if is_waiting && now > client.waiting_since + profile.client_timeout {
            client.waiting_since = now;
            client.target_node = rng.below(node_count) as usize;
            if client.is_sessionless {
                client.pending_writes.clear();
            }
            client.pending_writes.iter_mut().for_each(|write| write.needs_sending = true);
        }
        if !self.stopped {
            self.invoke_new_writes(client_index, last_applied, rng);
        }
        let mut requests = self.send_pending_writes(client_index, now, profile, rng);
        let is_final_read_due =
            client_index == 0 && self.final_read_sent_at.is_some_and(|sent_at| now > sent_at + profile.client_timeout);
        if is_final_read_due && self.final_read_sent_at.replace(now) > Some(0) {
            self.clients[client_index].target_node = rng.below(node_count) as usize;
        }
        if is_final_read_due || (!self.stopped && chance_per_mille(rng, profile.read_rate)) {
            requests.extend(self.start_read(client_index, profile, rng));
        }
        requests
    }

    fn invoke_new_writes(&mut self, client_index: usize, last_applied: Index, rng: &mut Random) {
        let client = &mut self.clients[client_index];
        if client.is_sessionless {
            if client.pending_writes.is_empty() {
                self.invoke_write(client_index, None, rng);
            }
            return;
        }
        if client.session.is_none() || (client.pending_writes.is_empty() && chance_per_mille(rng, 20)) {
            client.session = Some(ClientId { born: last_applied, nonce: rng.next_u64() });
            client.next_seq = 1;
        }
        for _ in 0..=rng.below(self.pipeline_depth as u64) {
            let client = &mut self.clients[client_index];
            // The store keeps only a session's most recent results, so the client must not run far ahead.
            let oldest_seq = client.pending_writes.front().and_then(Op::seq).unwrap_or(client.next_seq);
            if let Some(id) = client.session
                && client.next_seq < oldest_seq + self.pipeline_depth as u64
            {
                let session = Session { client: id, seq: client.next_seq };
                client.next_seq += 1;
                self.invoke_write(client_index, Some(session), rng);
            }
        }
    }

    fn send_pending_writes(
        &mut self,
        client_index: usize,
        now: Micros,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        let client = &mut self.clients[client_index];
        let mut requests = Vec::new();
        for write in client.pending_writes.iter_mut().filter(|write| write.needs_sending) {
            write.needs_sending = false;
            let token = self.next_token;
            self.next_token += 1;
            self.outstanding_requests.insert(token, (client_index, RequestKind::Write(write.number)));
            client.last_arrival_at = client.last_arrival_at.max(now + delay(profile, rng));
            if !chance_per_mille(rng, profile.loss_rate) {
                let (network_delay, node) = (client.last_arrival_at - now, client.target_node);
                requests.extend(Request::for_command(write.command.clone()).map(|request| OutgoingRequest {
                    network_delay,
                    node,
                    token,
                    request,
                }));
            }
        }
        requests
    }

    /// Starts a read, and returns its request unless the network loses it. Only the final read is retried. Half of the
    /// reads go to a random node, which may be a deposed leader.
    fn start_read(&mut self, client_index: usize, profile: &Profile, rng: &mut Random) -> Option<OutgoingRequest> {
        let read = self.reads.begin_read(rng);
        let request = read.request();
        let token = self.next_token;
        self.next_token += 1;
        self.outstanding_requests.insert(token, (client_index, RequestKind::Read(read)));
        let any_node = rng.below(self.node_count as u64) as usize;
        let node = pick(rng, &[self.clients[client_index].target_node, any_node]);
        let outgoing = OutgoingRequest { network_delay: delay(profile, rng), node, token, request };
        (!chance_per_mille(rng, profile.loss_rate)).then_some(outgoing)
    }

    /// Returns a token for an operator's request to readmit a node that has lost its disk.
    pub fn new_readmit_token(&mut self) -> Token {
        let token = self.next_token;
        self.next_token += 1;
        self.outstanding_requests.insert(token, (0, RequestKind::Readmit));
        token
    }

    pub fn on_reply(&mut self, token: Token, reply_lines: Vec<Answer>, checker: &Checker) -> CheckResult {
        let Some((client_index, kind)) = self.outstanding_requests.remove(&token) else {
            return fail("one answer", format!("second reply to request {token}: {reply_lines:?}"));
        };
        match (kind, &reply_lines[..]) {
            (RequestKind::Write(number), [refusal]) if is_refusal(refusal) => {
                self.on_refusal(client_index, number, refusal);
                Ok(())
            }
            (RequestKind::Write(number), [answer]) => self.on_result(client_index, number, answer, checker),
            (RequestKind::Read(_), [refusal]) if is_refusal(refusal) => {
                let client = &mut self.clients[client_index];
                self.final_read_sent_at = self.final_read_sent_at.map(|_| 0);
                match refusal {
                    // While writes are outstanding, only their replies change the target.
                    _ if !client.pending_writes.is_empty() => {}
                    Answer::Redirect { leader, .. } => client.target_node = leader.0 as usize - 1,
                    _ => client.target_node = (client.target_node + 1) % self.node_count,
                }
                Ok(())
            }
            (RequestKind::Read(_), _) if self.acked_after_restore.is_some() => Ok(()),
            (RequestKind::Read(read), _) => {
                self.final_read_sent_at = None;
                self.reads.complete_read(read, ReadResult::parse(&reply_lines)?, checker)
            }
            (RequestKind::Readmit, [answer]) if is_refusal(answer) || matches!(answer, Answer::Appended(_)) => Ok(()),
            _ => fail("one answer", format!("unexpected reply to request {token}: {reply_lines:?}")),
        }
    }

    /// Handles the store's result for a write.
    fn on_result(&mut self, client_index: usize, number: u64, answer: &Answer, checker: &Checker) -> CheckResult {
        match answer {
            Answer::Appended(id) => self.on_acknowledgement(client_index, number, *id, checker),
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } => {
                self.retry_pending_writes(client_index, None);
                Ok(())
            }
            // The reply to a duplicate of a request that was acknowledged long ago.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } if self.acknowledged.contains_key(&number) => {
                Ok(())
            }
            other => fail("session answers", format!("unexpected reply to write {number}: {other}")),
        }
    }

    fn on_refusal(&mut self, client_index: usize, number: u64, refusal: &Answer) {
        let node_count = self.node_count;
        let client = &mut self.clients[client_index];
        if client.is_sessionless
            && matches!(refusal, Answer::Unknown { .. } | Answer::Error { code: ErrorCode::Unconfirmed, .. })
        {
            // The write may still be committed, so without a session the client must not resend it.
            client.pending_writes.retain(|write| write.number != number);
            return;
        }
        let target_node = match refusal {
            Answer::Redirect { leader, .. } => leader.0 as usize - 1,
            // Move to the next node only once for all writes that were refused together.
            _ if client.pending_writes.front().is_some_and(|write| write.number == number) => {
                (client.target_node + 1) % node_count
            }
            _ => client.target_node,
        };
        if client.pending_writes.iter().any(|write| write.number == number) {
            self.retry_pending_writes(client_index, Some(target_node));
        }
    }

    /// Marks all outstanding writes for resending. This is safe, because the store applies each sequence number only
    /// once. A client without a session has only one write, which has just been refused.
    fn retry_pending_writes(&mut self, client_index: usize, target_node: Option<usize>) {
        let client = &mut self.clients[client_index];
        client.target_node = target_node.unwrap_or(client.target_node);
        client.pending_writes.iter_mut().for_each(|write| write.needs_sending = true);
    }

    fn on_acknowledgement(&mut self, client_index: usize, number: u64, id: EntryId, checker: &Checker) -> CheckResult {
        let first_id = *self.acknowledged.entry(number).or_insert(id);
        if first_id != id {
            return fail("acknowledged", format!("write {number} is acknowledged as {first_id}, and then as {id}"));
        }
        self.reads.complete_write(number, id);
        let client = &mut self.clients[client_index];
        // The write is not in the queue if the client has abandoned it, or if this reply is a duplicate.
        let Some(position) = client.pending_writes.iter().position(|write| write.number == number) else {
            return Ok(());
        };
        let Some(write) = client.pending_writes.remove(position) else { return Ok(()) };
        if position == 0 {
            client.waiting_since = self.now;
        }
        self.complete_write(write, id, checker)
    }

    /// Records and checks that the write was acknowledged as entry `id`.
    pub fn complete_write(&mut self, write: Op, id: EntryId, checker: &Checker) -> CheckResult {
        self.reads.complete_write(write.number, id);
        if let Some(acked) = &mut self.acked_after_restore {
            acked.push((id, write.command));
            return Ok(());
        }
        checker.check_acknowledged(id, &write.command)?;
        if id.index <= write.highest_observed_index {
            let details = format!(
                "{} was invoked after index {} was observed, but is entry {id}",
                write.command.display_text(),
                write.highest_observed_index
            );
            return fail("linearizable", details);
        }
        Ok(())
    }
}

/// Returns true if the reply is a refusal or an unknown outcome from Raft, rather than a result from the store.
pub fn is_refusal(answer: &Answer) -> bool {
    use ErrorCode::{Busy, CannotReadmit, NoLeader, NotRefused, Unconfirmed};
    match answer {
        Answer::Error { code, .. } => matches!(code, Busy | CannotReadmit | NoLeader | NotRefused | Unconfirmed),
        _ => matches!(answer, Answer::Redirect { .. } | Answer::Unknown { .. }),
    }
}
