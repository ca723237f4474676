//! The workload: synthetic clients that send random requests to a simulated cluster.
//!
//! These clients model third-party programs, so they use every feature of the protocol: sessions, pipelining, arbitrary
//! retries, writes without a session, and reads. They append to the log and write to other keys. Every written string
//! is unique. The clients record only what a user could observe: requests, replies and their times. `reads.rs` explains
//! how this history is checked.
//!
//! A client can retry safely within a session (`src/store/sessions.rs`). A write is *invoked* when the client creates
//! it, and is *pending* until it is acknowledged or abandoned. In between, it may be sent many times, each time as a
//! new request.
//!
//! The simulator calls [`Workload::wake`] to let a client send requests, and [`Workload::on_reply`] for each reply.

mod replies;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::text::random::Random;
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, LOG_KEY, Session, Token, WriteKind};
use crate::wire::client::{Answer, ErrorCode, Request};

use super::network::random_delay;
use super::profile::{Micros, Profile, chance_per_mille, pick};
use super::reads::{PendingRead, ReadChecker};

/// The chance, per mille, that a client without pending writes starts a new session when it wakes.
const NEW_SESSION_RATE: u64 = 20;
/// The client that sends the requests of the liveness check.
const FIRST_CLIENT: usize = 0;

/// A request that a client has sent to the node with index `node`. The token matches the reply to the request.
pub struct OutgoingRequest {
    pub network_delay: Micros,
    pub node: usize,
    pub token: Token,
    pub request: Request,
}

/// A write that has been neither acknowledged nor abandoned.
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
    /// A session's id consists of an applied log index (`born`) and a random number (`nonce`).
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
    fn position_of_write(&self, number: u64) -> Option<usize> {
        self.pending_writes.iter().position(|write| write.number == number)
    }

    /// Returns true if the next sequence number is less than `pipeline_depth` ahead of the oldest pending write. The
    /// store caches only a session's most recent results, and a retry must still find its result there.
    fn has_room_for_write(&self, pipeline_depth: usize) -> bool {
        let oldest_seq = self.pending_writes.front().and_then(PendingWrite::seq).unwrap_or(self.next_seq);
        self.next_seq < oldest_seq + pipeline_depth as u64
    }

    /// Uses up the next sequence number of the client's session.
    fn allocate_seq(&mut self) -> Session {
        let session = Session { client: self.session.expect("the client has a session"), seq: self.next_seq };
        self.next_seq += 1;
        session
    }

    /// Makes the client resend all its pending writes when it next wakes. Without a session, this is safe only if the
    /// client's single pending write has just been refused.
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

/// The read with which the liveness check tests that the cluster serves reads. The first client sends it again and
/// again, until a read of any client succeeds.
#[derive(Default, PartialEq)]
enum FinalRead {
    #[default]
    NotPending,
    NeedsSending,
    SentAt(Micros),
}

impl FinalRead {
    fn is_due(&self, now: Micros, timeout: Micros) -> bool {
        match self {
            FinalRead::NotPending => false,
            // No final read is sent during the first timeout of a run.
            FinalRead::NeedsSending => now > timeout,
            FinalRead::SentAt(sent_at) => now > sent_at + timeout,
        }
    }

    fn on_read_completed(&mut self) {
        *self = FinalRead::NotPending;
    }

    /// After the refusal of any client's read, retries without waiting for the timeout.
    fn on_read_refused(&mut self) {
        if *self != FinalRead::NotPending {
            *self = FinalRead::NeedsSending;
        }
    }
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
        let mut clients = Vec::new();
        for _ in 0..profile.session_clients {
            clients.push(Client { next_seq: 1, ..Client::default() });
        }
        clients.push(Client { is_sessionless: true, next_seq: 1, ..Client::default() });

        Workload {
            clients,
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
        let client = &mut self.clients[FIRST_CLIENT];
        if client.session.is_none() {
            // The client has not started a session yet, so give it one with a fixed id.
            client.session = Some(ClientId { born: 0, nonce: 0 });
        }

        let session = client.allocate_seq();
        self.invoke_write(FIRST_CLIENT, Some(session), rng);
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

        let (kind, key, values) = match rng.below(20) {
            // Append to the log: usually one string, with the command for that purpose, and sometimes two.
            0..10 => return Command::Append { session, text },
            10 => (WriteKind::Append, LOG_KEY.into(), vec![text, second_text]),
            // Replace the list at a random key, sometimes with an empty list.
            11 => (WriteKind::Put, self.reads.choose_key(rng), Vec::new()),
            12..15 => (WriteKind::Put, self.reads.choose_key(rng), vec![text]),
            // Append to the list at a random key.
            15 => (WriteKind::Append, self.reads.choose_key(rng), vec![text, second_text]),
            _ => (WriteKind::Append, self.reads.choose_key(rng), vec![text]),
        };

        Command::Write { session, write: Arc::new(KeyWrite { kind, key, values, legacy_quoting: false }) }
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

        if client_index == FIRST_CLIENT && self.final_read.is_due(now, profile.client_timeout) {
            requests.extend(self.start_final_read(profile, rng));
        } else if !self.stopped && chance_per_mille(rng, profile.read_rate) {
            requests.extend(self.start_read(client_index, profile, rng));
        }
        requests
    }

    /// If the client has waited too long, it switches to a random node, and resends or abandons its pending writes.
    fn handle_write_timeout(&mut self, client_index: usize, profile: &Profile, rng: &mut Random) {
        let client = &mut self.clients[client_index];
        // A refused write that waits to be resent does not time out. Its refusal may have named the leader, and a
        // timeout would replace that leader with a random node.
        let is_waiting = client.pending_writes.front().is_some_and(|write| !write.needs_sending);
        if !is_waiting || self.now <= client.waiting_since + profile.client_timeout {
            return;
        }

        client.waiting_since = self.now;
        client.target_node = random_node(self.node_count, rng);
        if client.is_sessionless {
            client.pending_writes.clear();
        } else {
            client.mark_writes_for_resending();
        }
    }

    /// Starts an attempt of the final read. Returns its request, or `None` if the network loses the request.
    fn start_final_read(&mut self, profile: &Profile, rng: &mut Random) -> Option<OutgoingRequest> {
        let has_timed_out = matches!(self.final_read, FinalRead::SentAt(_));
        if has_timed_out {
            self.clients[FIRST_CLIENT].target_node = random_node(self.node_count, rng);
        }

        self.final_read = FinalRead::SentAt(self.now);
        self.start_read(FIRST_CLIENT, profile, rng)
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
            if !client.has_room_for_write(self.pipeline_depth) {
                break;
            }
            let session = client.allocate_seq();
            self.invoke_write(client_index, Some(session), rng);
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
            if !is_lost {
                let request = Request::for_command(write.command.clone()).expect("a write has a request");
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

        let choices = [self.clients[client_index].target_node, random_node(self.node_count, rng)];
        let node = pick(rng, &choices);
        let network_delay = random_delay(profile, rng);
        let is_lost = chance_per_mille(rng, profile.loss_rate);
        if is_lost { None } else { Some(OutgoingRequest { network_delay, node, token, request }) }
    }

    /// Registers an operator's request to readmit a node that has lost its disk, and returns the request's token.
    pub fn new_readmit_token(&mut self) -> Token {
        // The operator is not one of the clients. The client index is not used for this kind of request.
        self.outstanding.register(FIRST_CLIENT, RequestKind::Readmit)
    }
}

fn random_node(node_count: usize, rng: &mut Random) -> usize {
    rng.below(node_count as u64) as usize
}

/// Returns true if the reply has no result from the store: the request was refused, or its outcome is unknown.
pub fn lacks_store_result(answer: &Answer) -> bool {
    // `NotRefused` refuses a readmission: there is nothing to readmit.
    use ErrorCode::{Busy, CannotReadmit, NoLeader, NotRefused, Unconfirmed};
    match answer {
        Answer::Error { code, .. } => matches!(code, Busy | CannotReadmit | NoLeader | NotRefused | Unconfirmed),
        _ => matches!(answer, Answer::Redirect { .. } | Answer::Unknown { .. }),
    }
}
