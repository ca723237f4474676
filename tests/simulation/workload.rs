//! The workload: synthetic clients that send random requests to a simulated cluster.
//!
//! These clients model third-party programs, so they use every feature of the protocol: sessions, pipelining, arbitrary
//! retries, writes without a session, and reads. They append to the log and write to other keys. Every written string
//! is unique. The clients record only what a user could observe: requests, replies and their times. `reads.rs` explains
//! how this history is checked.
//!
//! A *session* lets a client retry safely. The client gives each write a sequence number, and the store (the replicated
//! state machine) applies each number only once. A write is *invoked* when the client creates it, and is *pending*
//! until it is acknowledged or abandoned. In between, it may be sent many times, each time as a request with a new
//! token.
//!
//! The simulator calls [`Workload::wake`] to let a client send requests, and [`Workload::on_reply`] for each reply.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, LOG_KEY, Session, Token, WriteKind};
use crate::wire::client::{Answer, ErrorCode, Request};

use super::checker::{CheckResult, Checker, fail};
use super::network::random_delay;
use super::node::to_node_index;
use super::profile::{Micros, Profile, chance_per_mille, pick};
use super::reads::{PendingRead, ReadChecker, ReadResult};

/// The chance, per mille, that a client without pending writes starts a new session when it wakes.
const NEW_SESSION_RATE: u64 = 20;

/// A request that a client has sent to the node with index `node`. The token matches the reply to the request.
pub struct OutgoingRequest {
    pub network_delay: Micros,
    pub node: usize,
    pub token: Token,
    pub request: Request,
}

/// A write that has no reply yet.
pub struct PendingWrite {
    /// Identifies the write. The writes of all clients are numbered consecutively.
    number: u64,
    pub command: Command,
    /// The highest index that any client had observed when this write was invoked. For linearizability, the write must
    /// get a higher index.
    highest_observed_index: Index,
    /// True if the write must be sent or resent.
    needs_sending: bool,
}

impl PendingWrite {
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
    /// The index of the node that this client assumes to be the leader.
    target_node: usize,
    pending_writes: VecDeque<PendingWrite>,
    /// When the client started to wait for its oldest pending write. The timeout is measured from this time.
    waiting_since: Micros,
    /// When the client's most recent write arrives at its node. Later writes must not arrive earlier, as with TCP.
    last_arrival_at: Micros,
}

impl Client {
    /// With a session, resending is safe because the store applies each sequence number only once. Without a session,
    /// it is safe only if the client's single pending write has just been refused.
    fn mark_writes_for_resending(&mut self) {
        for write in &mut self.pending_writes {
            write.needs_sending = true;
        }
    }
}

enum RequestKind {
    /// Contains the write's `number`.
    Write(u64),
    Read(PendingRead),
    /// An operator's request that the cluster accept a node again after the node has lost its disk.
    Readmit,
}

/// The requests that have no reply yet.
#[derive(Default)]
struct OutstandingRequests {
    /// The client index and the kind of each request.
    by_token: BTreeMap<Token, (usize, RequestKind)>,
    last_token: Token,
}

impl OutstandingRequests {
    fn register(&mut self, client_index: usize, kind: RequestKind) -> Token {
        self.last_token += 1;
        self.by_token.insert(self.last_token, (client_index, kind));
        self.last_token
    }
}

/// The state of the read that the liveness check requests. The first client retries it until a read succeeds.
#[derive(Default, PartialEq)]
enum FinalRead {
    #[default]
    NotPending,
    NeedsSending,
    SentAt(Micros),
}

#[derive(Default)]
pub struct Workload {
    clients: Vec<Client>,
    node_count: usize,
    pipeline_depth: usize,
    /// If true, the clients start no new operations.
    pub stopped: bool,
    final_read: FinalRead,
    outstanding: OutstandingRequests,
    write_count: u64,
    /// The entry of each acknowledged write, by write number.
    acknowledged: BTreeMap<u64, EntryId>,
    /// The writes that were acknowledged since the cluster was restored from backups, or `None` before a restore. The
    /// checker has no history of a restored cluster, so `copies.rs` checks these writes instead.
    pub acked_after_restore: Option<Vec<(EntryId, Command)>>,
    pub reads: ReadChecker,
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
            ..Workload::default()
        }
    }

    /// Returns the workload for a cluster that was restored from backups. The write numbers continue, so the strings
    /// stay unique. No client uses a session, because a session id contains a log index that a backup may lack.
    pub fn after_restore(&self, profile: &Profile) -> Workload {
        let mut workload = Workload::new(profile);
        workload.write_count = self.write_count;
        workload.outstanding.last_token = self.outstanding.last_token;
        workload.acked_after_restore = Some(Vec::new());
        for client in &mut workload.clients {
            client.is_sessionless = true;
        }
        workload
    }

    pub fn client_count(&self) -> usize {
        self.clients.len()
    }

    /// Returns true if no write and no final read is outstanding.
    pub fn all_answered(&self) -> bool {
        self.final_read == FinalRead::NotPending && self.clients.iter().all(|client| client.pending_writes.is_empty())
    }

    /// Makes the first client send one more write and one more read, even if the workload has stopped.
    pub fn queue_final_requests(&mut self, rng: &mut Random) {
        let client = &mut self.clients[0];
        let client_id = *client.session.get_or_insert(ClientId { born: 0, nonce: 0 });
        let session = Session { client: client_id, seq: client.next_seq };
        client.next_seq += 1;

        self.invoke_write(0, Some(session), rng);
        self.final_read = FinalRead::NeedsSending;
    }

    fn invoke_write(&mut self, client_index: usize, session: Option<Session>, rng: &mut Random) {
        let write = self.new_write(&client_index.to_string(), session, rng);

        let client = &mut self.clients[client_index];
        if client.pending_writes.is_empty() {
            client.waiting_since = self.now;
        }
        client.pending_writes.push_back(write);
    }

    /// Creates a random write, and records its invocation. Each written string starts with `text_prefix`.
    pub fn new_write(&mut self, text_prefix: &str, session: Option<Session>, rng: &mut Random) -> PendingWrite {
        self.write_count += 1;
        let number = self.write_count;
        let command = self.random_command(format!("{text_prefix}-{number}"), session, rng);
        self.reads.begin_write(number, &command);
        PendingWrite { number, command, highest_observed_index: self.reads.highest_observed_index, needs_sending: true }
    }

    /// Returns a random write command that uses the unique string `text`.
    fn random_command(&mut self, text: String, session: Option<Session>, rng: &mut Random) -> Command {
        let second_text: Arc<str> = format!("{text} too").into();
        let text: Arc<str> = text.into();

        // A little over half of the writes append to the log. The others write to a random key.
        let (kind, key, values) = match rng.below(20) {
            0..10 => return Command::Append { session, text },
            10 => (WriteKind::Append, LOG_KEY.into(), vec![text, second_text]),
            11 => (WriteKind::Put, self.reads.choose_key(rng), Vec::new()),
            12..15 => (WriteKind::Put, self.reads.choose_key(rng), vec![text]),
            15 => (WriteKind::Append, self.reads.choose_key(rng), vec![text, second_text]),
            _ => (WriteKind::Append, self.reads.choose_key(rng), vec![text]),
        };
        Command::Write { session, write: Arc::new(KeyWrite { kind, key, values, plain: false }) }
    }

    /// Wakes a client, which handles a timeout and starts new operations. Returns the requests to send. `last_applied`
    /// is the last applied index of any node. The client needs it to create a session id.
    pub fn wake(
        &mut self,
        client_index: usize,
        now: Micros,
        last_applied: Index,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        self.now = now;
        self.handle_write_timeout(client_index, profile, rng);
        if !self.stopped {
            self.invoke_new_writes(client_index, last_applied, rng);
        }
        let mut requests = self.send_pending_writes(client_index, profile, rng);

        let is_final_read_due = client_index == 0 && self.is_final_read_due(profile);
        if is_final_read_due {
            if let FinalRead::SentAt(_) = self.final_read {
                // The previous attempt has timed out, so retry at a random node.
                self.clients[client_index].target_node = rng.below(self.node_count as u64) as usize;
            }
            self.final_read = FinalRead::SentAt(now);
        }

        let should_read = is_final_read_due || (!self.stopped && chance_per_mille(rng, profile.read_rate));
        if should_read && let Some(request) = self.start_read(client_index, profile, rng) {
            requests.push(request);
        }
        requests
    }

    /// If the client has waited too long, it switches to a random node, and resends or abandons its pending writes.
    fn handle_write_timeout(&mut self, client_index: usize, profile: &Profile, rng: &mut Random) {
        let client = &mut self.clients[client_index];
        // Apply the timeout only if the oldest write is in flight. A refused write is resent anyway, and the refusal
        // may have named the leader. A timeout would then replace that leader with a random node.
        let is_waiting = client.pending_writes.front().is_some_and(|write| !write.needs_sending);
        if !is_waiting || self.now <= client.waiting_since + profile.client_timeout {
            return;
        }

        client.waiting_since = self.now;
        client.target_node = rng.below(self.node_count as u64) as usize;
        if client.is_sessionless {
            client.pending_writes.clear();
        } else {
            client.mark_writes_for_resending();
        }
    }

    fn is_final_read_due(&self, profile: &Profile) -> bool {
        match self.final_read {
            FinalRead::NotPending => false,
            // No final read is sent during the first timeout of a run.
            FinalRead::NeedsSending => self.now > profile.client_timeout,
            FinalRead::SentAt(sent_at) => self.now > sent_at + profile.client_timeout,
        }
    }

    fn invoke_new_writes(&mut self, client_index: usize, last_applied: Index, rng: &mut Random) {
        let client = &mut self.clients[client_index];
        let is_idle = client.pending_writes.is_empty();
        if client.is_sessionless {
            if is_idle {
                self.invoke_write(client_index, None, rng);
            }
            return;
        }

        let starts_session = client.session.is_none() || (is_idle && chance_per_mille(rng, NEW_SESSION_RATE));
        if starts_session {
            client.session = Some(ClientId { born: last_applied, nonce: rng.next_u64() });
            client.next_seq = 1;
        }

        let max_new_writes = 1 + rng.below(self.pipeline_depth as u64);
        for _ in 0..max_new_writes {
            let client = &mut self.clients[client_index];
            // Limit the client to `pipeline_depth` sequence numbers, starting at its oldest pending write. The store
            // caches only a session's most recent results, and a retry must still find its result there.
            let oldest_seq = client.pending_writes.front().and_then(PendingWrite::seq).unwrap_or(client.next_seq);
            if let Some(id) = client.session
                && client.next_seq < oldest_seq + self.pipeline_depth as u64
            {
                let session = Session { client: id, seq: client.next_seq };
                client.next_seq += 1;
                self.invoke_write(client_index, Some(session), rng);
            }
        }
    }

    /// Sends the writes that need sending. Returns the requests that the network does not lose.
    fn send_pending_writes(
        &mut self,
        client_index: usize,
        profile: &Profile,
        rng: &mut Random,
    ) -> Vec<OutgoingRequest> {
        let client = &mut self.clients[client_index];
        let mut requests = Vec::new();
        for write in client.pending_writes.iter_mut().filter(|write| write.needs_sending) {
            write.needs_sending = false;
            let token = self.outstanding.register(client_index, RequestKind::Write(write.number));

            let arrival_at = self.now + random_delay(profile, rng);
            client.last_arrival_at = client.last_arrival_at.max(arrival_at);
            let network_delay = client.last_arrival_at - self.now;

            let is_lost = chance_per_mille(rng, profile.loss_rate);
            if !is_lost && let Some(request) = Request::for_command(write.command.clone()) {
                requests.push(OutgoingRequest { network_delay, node: client.target_node, token, request });
            }
        }
        requests
    }

    /// Starts a read. Returns its request, or `None` if the network loses the request. Half of the reads go to a random
    /// node, to test reads at a deposed leader. A lost read is not retried, except for the final read.
    fn start_read(&mut self, client_index: usize, profile: &Profile, rng: &mut Random) -> Option<OutgoingRequest> {
        let read = self.reads.begin_read(rng);
        let request = read.request();
        let token = self.outstanding.register(client_index, RequestKind::Read(read));

        let random_node = rng.below(self.node_count as u64) as usize;
        let node = pick(rng, &[self.clients[client_index].target_node, random_node]);
        let network_delay = random_delay(profile, rng);
        let is_lost = chance_per_mille(rng, profile.loss_rate);
        if is_lost { None } else { Some(OutgoingRequest { network_delay, node, token, request }) }
    }

    /// Registers an operator's request to readmit a node that has lost its disk, and returns the request's token.
    pub fn new_readmit_token(&mut self) -> Token {
        self.outstanding.register(0, RequestKind::Readmit)
    }

    pub fn on_reply(&mut self, token: Token, reply_lines: Vec<Answer>, checker: &Checker) -> CheckResult {
        let Some((client_index, kind)) = self.outstanding.by_token.remove(&token) else {
            return fail("one answer", format!("second reply to request {token}: {reply_lines:?}"));
        };

        match (kind, &reply_lines[..]) {
            (RequestKind::Write(number), [refusal]) if lacks_store_result(refusal) => {
                self.on_write_refused(client_index, number, refusal);
                Ok(())
            }
            (RequestKind::Write(number), [answer]) => self.on_write_result(client_index, number, answer, checker),
            (RequestKind::Read(_), [refusal]) if lacks_store_result(refusal) => {
                self.on_read_refused(client_index, refusal);
                Ok(())
            }
            // Skip the check of reads after a restore, because the checker has no history of the restored cluster.
            (RequestKind::Read(_), _) if self.acked_after_restore.is_some() => Ok(()),
            (RequestKind::Read(read), _) => {
                self.final_read = FinalRead::NotPending;
                self.reads.complete_read(read, ReadResult::parse(&reply_lines)?, checker)
            }
            (RequestKind::Readmit, [answer]) if lacks_store_result(answer) || matches!(answer, Answer::Appended(_)) => {
                Ok(())
            }
            _ => fail("one answer", format!("unexpected reply to request {token}: {reply_lines:?}")),
        }
    }

    /// Handles a reply to a write that comes from the store.
    fn on_write_result(&mut self, client_index: usize, number: u64, answer: &Answer, checker: &Checker) -> CheckResult {
        match answer {
            Answer::Appended(id) => self.on_acknowledgement(client_index, number, *id, checker),
            // An earlier write of the session has not been applied, so resend all pending writes in order.
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } => {
                self.clients[client_index].mark_writes_for_resending();
                Ok(())
            }
            // Ignore a late duplicate of an acknowledged write. The store no longer caches its result.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } if self.acknowledged.contains_key(&number) => {
                Ok(())
            }
            other => fail("session answers", format!("unexpected reply to write {number}: {other}")),
        }
    }

    fn on_write_refused(&mut self, client_index: usize, number: u64, refusal: &Answer) {
        let client = &mut self.clients[client_index];
        let Some(position) = client.pending_writes.iter().position(|write| write.number == number) else { return };

        let is_outcome_unknown =
            matches!(refusal, Answer::Unknown { .. } | Answer::Error { code: ErrorCode::Unconfirmed, .. });
        if client.is_sessionless && is_outcome_unknown {
            // Abandon the write. It may still be committed, and without a session a retry could apply it twice.
            client.pending_writes.remove(position);
            return;
        }

        if let Answer::Redirect { leader, .. } = refusal {
            client.target_node = to_node_index(*leader);
        } else if position == 0 {
            // Move to the next node only when the oldest pending write is refused. Otherwise several writes that were
            // refused together would each advance the target.
            client.target_node = (client.target_node + 1) % self.node_count;
        }
        client.mark_writes_for_resending();
    }

    fn on_read_refused(&mut self, client_index: usize, refusal: &Answer) {
        if self.final_read != FinalRead::NotPending {
            self.final_read = FinalRead::NeedsSending;
        }

        // Keep the target node while writes are pending. Only the replies to those writes may change it.
        let client = &mut self.clients[client_index];
        if client.pending_writes.is_empty() {
            client.target_node = match refusal {
                Answer::Redirect { leader, .. } => to_node_index(*leader),
                _ => (client.target_node + 1) % self.node_count,
            };
        }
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

        self.check_and_record_acked_write(write, id, checker)
    }

    /// Records and checks that the write was acknowledged as entry `id`.
    pub fn check_and_record_acked_write(&mut self, write: PendingWrite, id: EntryId, checker: &Checker) -> CheckResult {
        self.reads.complete_write(write.number, id);
        if let Some(acked) = &mut self.acked_after_restore {
            acked.push((id, write.command));
            return Ok(());
        }

        checker.check_acknowledged_write(id, &write.command)?;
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

/// Returns true if the reply has no result from the store: the request was refused, or its outcome is unknown.
pub fn lacks_store_result(answer: &Answer) -> bool {
    use ErrorCode::{Busy, CannotReadmit, NoLeader, NotRefused, Unconfirmed};
    match answer {
        Answer::Error { code, .. } => matches!(code, Busy | CannotReadmit | NoLeader | NotRefused | Unconfirmed),
        _ => matches!(answer, Answer::Redirect { .. } | Answer::Unknown { .. }),
    }
}
