//! A minimal client for the nodes' line protocol. It retries each write until the outcome is known. Each write carries
//! a session id and a sequence number, so the cluster applies it only once. Each client owns its connection, so it can
//! run in a separate thread.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::quote;
use raft_lab::types::EntryId;
use raft_lab::wire::client::{Answer, ErrorCode};

use super::Connection;

/// If a node does not reply within this time, the client tries the next node.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

pub struct RetryingClient {
    nodes: Vec<SocketAddr>,
    /// The index in `nodes` of the node that receives the next request.
    current_node: usize,
    connection: Option<Connection>,
    /// The session id. The first write requests it.
    session: Option<String>,
    /// The sequence number of the latest write.
    last_sequence: u64,
}

impl RetryingClient {
    /// Creates a client that starts with the node at index `first_node`, modulo the number of nodes.
    pub fn new(nodes: Vec<SocketAddr>, first_node: usize) -> RetryingClient {
        RetryingClient {
            current_node: first_node % nodes.len(),
            nodes,
            connection: None,
            session: None,
            last_sequence: 0,
        }
    }

    /// Appends a string exactly once. Fails on an unexpected reply, or when the deadline has passed.
    pub fn append(&mut self, text: &str, deadline: Instant) -> Result<EntryId, String> {
        self.write("append", &quote(text).to_string(), deadline)
    }

    /// Like [`Self::append`], but for any write request, such as `put`. The request line is `VERB SESSION SEQUENCE
    /// ARGUMENTS`.
    pub fn write(&mut self, verb: &str, arguments: &str, deadline: Instant) -> Result<EntryId, String> {
        let session = self.open_session_once(deadline)?;

        self.last_sequence += 1;
        let request = format!("{verb} {session} {} {arguments}", self.last_sequence);
        match self.request_with_retries(&request, deadline)? {
            Answer::Appended(id) => Ok(id),
            other => Err(format!("unexpected reply to {request}: {other:?}")),
        }
    }

    fn open_session_once(&mut self, deadline: Instant) -> Result<String, String> {
        if let Some(session) = &self.session {
            return Ok(session.clone());
        }

        let reply = self.request_with_retries("session", deadline)?;
        let Answer::Session(session) = reply else {
            return Err(format!("unexpected reply to session: {reply:?}"));
        };
        self.session = Some(session.to_string());
        Ok(session.to_string())
    }

    /// Sends `request` until a node gives a definite reply, or until `deadline`. Follows redirects, and tries the next
    /// node after a temporary failure.
    fn request_with_retries(&mut self, request: &str, deadline: Instant) -> Result<Answer, String> {
        loop {
            // The index of the node that a redirect names. Without one, the client tries the next node.
            let redirect_target = match self.try_request(request) {
                Some(Answer::Redirect { address, .. }) => {
                    self.nodes.iter().position(|node| node.to_string() == address)
                }
                // A node that restarts itself may briefly report this, because Linux starts no thread during `exec`.
                Some(Answer::Error { code: ErrorCode::TooManyConnections, .. }) => None,
                Some(Answer::Error { code: ErrorCode::NoLeader | ErrorCode::Busy, .. }) => None,
                // The outcome is unknown. A retry is safe, because the cluster applies a write only once.
                Some(Answer::Unknown { .. }) | None => None,
                Some(reply) => return Ok(reply),
            };
            if Instant::now() > deadline {
                return Err(format!("{request} timed out"));
            }

            if redirect_target.is_none() {
                // Wait before the next attempt, because an election may be under way.
                thread::sleep(Duration::from_millis(20));
            }
            self.connection = None;
            self.current_node = redirect_target.unwrap_or((self.current_node + 1) % self.nodes.len());
        }
    }

    /// Sends the request once. Returns `None` if no valid reply arrives.
    fn try_request(&mut self, request: &str) -> Option<Answer> {
        if self.connection.is_none() {
            let connection = Connection::open(self.nodes[self.current_node]).ok()?;
            connection.stream().set_read_timeout(Some(READ_TIMEOUT)).ok()?;
            self.connection = Some(connection);
        }

        let connection = self.connection.as_mut()?;
        connection.send(request).ok()?;

        // Reject a line without a newline, because it may be only the beginning of the reply.
        let line = connection.read_line_with_newline().ok()?;
        let complete_line = line.strip_suffix('\n')?;
        Answer::decode(complete_line).ok()
    }
}
