//! Imitates the thread that serves a production client's connection in a node.
//!
//! The thread passes most requests to the raft loop. But that loop blocks while it syncs the disk, and a client must be
//! able to tell a slow node from a frozen one. So the thread answers some requests itself:
//!
//! - `Status`, and `Session`, which asks for a new session id: once a sync has lasted for [`MAX_SYNC_WAIT`].

use super::{ClientEvent, ProductionClient, SentRequest, Socket};
use crate::node::inbox::Incoming;
use crate::requests::queries;
use crate::requests::slow_disk::MAX_SYNC_WAIT;
use crate::session::no_answer::NoAnswerKind;
use crate::simulation::checker::CheckResult;
use crate::simulation::profile::{from_production_time, to_production_time};
use crate::simulation::world::{ReplyTo, World};
use crate::wire::client::{Answer, Request};

impl World {
    /// Passes the request to the raft loop, answers it directly, or postpones it until one of these is possible.
    pub(super) fn on_client_request(&mut self, sent: SentRequest) -> CheckResult {
        let SentRequest { socket, sequence_number, request } = sent;
        let node = &mut self.nodes[socket.node];
        if !node.is_up() || node.incarnation != socket.incarnation {
            self.schedule_client_event(socket.delay, ClientEvent::Failed { socket, kind: NoAnswerKind::Closed });
            return Ok(());
        }

        let reply_to = ReplyTo::ProductionClient { socket, sequence_number };
        let goes_to_raft_loop = match request {
            // These must not get stuck in the inbox behind a long sync, so queue them only if the loop is free now.
            Request::Status | Request::Session => node.paused_until <= self.now && node.is_idle(self.now),
            _ => true,
        };
        if goes_to_raft_loop {
            // Do not use `deliver`, which drops items if the inbox is full. TCP does not drop requests.
            node.push_to_inbox(Incoming::request(request, reply_to));
            return self.poll_node(socket.node);
        }

        if let Some(answer) = self.answer_without_raft_loop(socket.node, &request) {
            self.send_reply(reply_to, vec![answer]);
        } else {
            // The node is paused, or the loop is busy but not yet in a long sync. Decide again later.
            let remaining_pause = self.nodes[socket.node].paused_until.saturating_sub(self.now);
            let retry_delay = remaining_pause.max(from_production_time(MAX_SYNC_WAIT));
            let sent = SentRequest { socket, sequence_number, request };
            self.schedule_client_event(retry_delay, ClientEvent::Request(sent));
        }
        Ok(())
    }

    /// Answers a session or status request. Returns `None` if the node is paused, or if its loop has not been
    /// blocked long enough for the connection thread to answer instead.
    fn answer_without_raft_loop(&mut self, node_index: usize, request: &Request) -> Option<Answer> {
        let node = &self.nodes[node_index];
        if node.paused_until > self.now {
            return None;
        }

        let now = to_production_time(self.now);
        // This is `None` unless a sync has been running for `MAX_SYNC_WAIT`.
        let status_before_sync = node.sync.status(now)?;
        if matches!(request, Request::Session) {
            Some(queries::session(status_before_sync.applied, self.rng.next_u64()))
        } else {
            Some(Answer::Status(Box::new(status_before_sync)))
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
