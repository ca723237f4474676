//! [`Connection`], through which the thread of an inbound connection calls the raft loop and writes errors. Also the
//! resource budgets shared by all clients.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};

use super::permits::Permits;
use crate::node::faults;
use crate::node::inbox::{Incoming, ReplyTo};
use crate::node::limits::{LINE_BUDGET_BYTES, PAGE_PERMITS};
use crate::node::replies::reply::Reply;
use crate::node::shared::Shared;
use crate::requests::slow_disk::MAX_SYNC_WAIT;
use crate::requests::{WaitLimit, queries};
use crate::text::random::Random;
use crate::text::unpoisoned;
use crate::wire::client::{Answer, ErrorCode, Request};
use crate::wire::lines::Budget;

/// The error message for a client that is refused because the connection limit is reached.
pub const NO_SLOT_MESSAGE: &str = "too many active client connections";

/// Resource budgets shared by all clients.
pub struct ClientBudgets {
    /// Memory for reading long lines.
    pub line_memory: Arc<Budget>,
    /// Limits the replies in flight for local reads, which this node answers without asking others. Each reply takes
    /// one permit. These reads have their own permits, so that reads waiting for a majority cannot block them.
    pub local_read_permits: Arc<Permits>,
    /// Limits the replies in flight for reads that a majority must confirm.
    pub quorum_read_permits: Arc<Permits>,
}

impl ClientBudgets {
    pub fn new() -> Arc<ClientBudgets> {
        Arc::new(ClientBudgets {
            line_memory: Budget::new(LINE_BUDGET_BYTES),
            local_read_permits: Permits::new(PAGE_PERMITS),
            quorum_read_permits: Permits::new(PAGE_PERMITS),
        })
    }
}

/// The channel for the replies that a connection's thread waits for. It waits for one at a time, so the channel can be
/// reused. A new channel per request would reduce read throughput by a third.
pub struct ReplyChannel {
    sender: Sender<Reply>,
    receiver: Receiver<Reply>,
}

impl ReplyChannel {
    pub fn new() -> ReplyChannel {
        let (sender, receiver) = channel();
        ReplyChannel { sender, receiver }
    }

    /// Returns a function that ends the wait for a reply, as if the request had timed out.
    pub fn canceller(&self) -> impl FnOnce() + use<> {
        let sender = self.sender.clone();
        move || {
            let _ = sender.send(Answer::error(ErrorCode::Unconfirmed, "the connection was evicted").into());
        }
    }
}

/// An accepted connection, from a client or a peer.
#[derive(Clone)]
pub struct Connection {
    pub node: Arc<Shared>,
    pub budgets: Arc<ClientBudgets>,
    pub stream: Arc<TcpStream>,
    pub address: SocketAddr,
    /// Increases with each accepted connection.
    pub id: u64,
}

impl Connection {
    /// Returns the reply to a request. Most requests go to the raft loop.
    ///
    /// A slow disk can block the loop in a sync (`fsync`). The requests named below get a reply even then.
    pub fn call(&self, request: Request, wait_limit: WaitLimit, reply_channel: &ReplyChannel) -> io::Result<Reply> {
        let result = match request {
            Request::Help => Ok(Answer::Help.into()),
            Request::Timers => Ok(Answer::Timers { election_timeout: self.node.election_timeout }.into()),
            Request::Cluster => Ok(Answer::Cluster { id: self.node.cluster_id.get().copied() }.into()),
            // This asks how long the sync has lasted.
            Request::Disk => {
                let current_sync = unpoisoned(self.node.current_sync.lock());
                let syncing = current_sync.elapsed(self.node.clock.now());
                Ok(Answer::Disk { syncing }.into())
            }
            // These ask for the node's state, a new client ID, and the active injected faults.
            Request::Status | Request::Session | Request::Faults => self.call_or_answer_during_sync(&request),
            _ => {
                let reply_to = ReplyTo::Thread(reply_channel.sender.clone());
                self.node.inbox.push(Incoming::Request { request, reply_to, wait_limit });
                reply_channel.receiver.recv().map_err(io::Error::other)
            }
        };

        self.node.pause_gate.wait_if_paused();
        result
    }

    /// Sends a request to the raft loop and waits for the reply. If the loop is blocked in a disk sync for longer than
    /// [`MAX_SYNC_WAIT`], builds the reply without it.
    fn call_or_answer_during_sync(&self, request: &Request) -> io::Result<Reply> {
        if let Some(reply) = self.reply_during_sync(request) {
            return Ok(reply);
        }

        // Use a new channel, so that a late reply is not mistaken for the reply to the next request.
        let (sender, receiver) = channel();
        self.node.inbox.push(Incoming::request(request.clone(), ReplyTo::Thread(sender)));

        loop {
            match receiver.recv_timeout(MAX_SYNC_WAIT) {
                Ok(reply) => return Ok(reply),
                Err(RecvTimeoutError::Timeout) => self.node.pause_gate.wait_if_paused(),
                Err(disconnected) => return Err(io::Error::other(disconnected)),
            }

            // A slow sync may be the reason for the timeout.
            if let Some(reply) = self.reply_during_sync(request) {
                return Ok(reply);
            }
        }
    }

    /// Builds a reply from the status that the loop saved before it started to sync. Returns `None` unless a slow sync
    /// is in progress.
    fn reply_during_sync(&self, request: &Request) -> Option<Reply> {
        let current_sync = unpoisoned(self.node.current_sync.lock());
        let status = current_sync.status(self.node.clock.now())?;
        drop(current_sync);

        let reply = match request {
            Request::Session => {
                // A client ID consists of the last applied index and a random number.
                let nonce = Random::from_os().next_u64();
                queries::session(status.applied, nonce).into()
            }
            Request::Faults => faults::list_active(&self.node),
            // This is `Request::Status`.
            _ => Answer::Status(Box::new(status)).into(),
        };
        Some(reply)
    }

    /// Logs an invalid request, with the address of the client.
    pub fn log_invalid_request(&self, reason: &str) {
        // Repeats are counted under a key without the address, because the port changes with each connection.
        let text_after_address = format!(" sent an invalid request: {reason}");
        let text = format!("{}{text_after_address}", self.address);
        self.node.inbox.push(Incoming::ClientError { dedup_key: text_after_address, text });
    }

    /// Writes `text` directly to the socket.
    pub fn write(&self, text: &str) -> io::Result<()> {
        // `&TcpStream` implements `Write`, so a shared reference is enough.
        let mut stream: &TcpStream = &self.stream;
        stream.write_all(text.as_bytes())
    }

    pub fn write_error(&self, code: ErrorCode, text: &str) {
        let line = format!("{}\n", Answer::error(code, text));
        // A failure cannot be reported to the remote end anyway.
        let _ = self.write(&line);
    }

    /// Refuses the connection for lack of capacity, and logs the reason.
    pub fn refuse(&self, reason: &str) {
        self.write_error(ErrorCode::TooManyConnections, &format!("{reason}; try again later, or use another node"));

        // The listener thread calls this and must not block, so skip the log line if the inbox is full.
        let text = format!("refused connections: {reason}");
        self.node.inbox.try_push(Incoming::ClientError { dedup_key: reason.to_string(), text });
    }
}
