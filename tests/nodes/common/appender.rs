//! A client of the nodes' protocol: a session, numbered requests, and retries until the answer is certain. It has its
//! own connection and may live in its own thread.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::quote;
use raft_lab::types::EntryId;
use raft_lab::wire::client::{Answer, ErrorCode};

use super::Connection;

/// It waits no longer than this for a silent node.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Appender {
    nodes: Vec<SocketAddr>,
    /// The node to ask.
    current: usize,
    connection: Option<Connection>,
    session: String,
    /// How many writes it has begun.
    last_sequence: u64,
}

impl Appender {
    /// A client that begins with the node at `first`, from 0.
    pub fn new(nodes: Vec<SocketAddr>, first: usize) -> Appender {
        Appender { current: first % nodes.len(), nodes, connection: None, session: String::new(), last_sequence: 0 }
    }

    /// Appends a string exactly once. The error names a forbidden answer, or says that the deadline has passed.
    pub fn append(&mut self, text: &str, deadline: Instant) -> Result<EntryId, String> {
        self.write("append", &quote(text).to_string(), deadline)
    }

    /// The same for any change, whose session and number come after its first word.
    pub fn write(&mut self, verb: &str, arguments: &str, deadline: Instant) -> Result<EntryId, String> {
        if self.session.is_empty() {
            let answer = self.request_with_retries("session", deadline)?;
            let Answer::Session(session) = answer else { return Err(format!("session: {answer:?}")) };
            self.session = session.to_string();
        }
        self.last_sequence += 1;
        let request = format!("{verb} {} {} {arguments}", self.session, self.last_sequence);
        match self.request_with_retries(&request, deadline)? {
            Answer::Appended(id) => Ok(id),
            other => Err(format!("{request} was answered with {other:?}")),
        }
    }

    /// Asks one node after the other, until the answer is certain.
    fn request_with_retries(&mut self, request: &str, deadline: Instant) -> Result<Answer, String> {
        loop {
            let next = match self.try_request(request) {
                Some(Answer::Redirect { address, .. }) => {
                    self.nodes.iter().position(|node| node.to_string() == address)
                }
                None
                | Some(Answer::Error { code: ErrorCode::NoLeader | ErrorCode::Busy, .. } | Answer::Unknown { .. }) => {
                    None
                }
                Some(answer) => return Ok(answer),
            };
            if Instant::now() > deadline {
                return Err(format!("{request} was not done in time"));
            }
            if next.is_none() {
                // An election may be under way.
                thread::sleep(Duration::from_millis(20));
            }
            self.connection = None;
            self.current = next.unwrap_or((self.current + 1) % self.nodes.len());
        }
    }

    /// One request and its answer, if there is one.
    fn try_request(&mut self, request: &str) -> Option<Answer> {
        if self.connection.is_none() {
            let connection = Connection::open(self.nodes[self.current]).ok()?;
            connection.stream.set_read_timeout(Some(READ_TIMEOUT)).ok()?;
            self.connection = Some(connection);
        }
        let connection = self.connection.as_mut()?;
        connection.send(request).ok()?;
        // Without a newline it may be half of an answer: `ok 1` of `ok 12@3`.
        Answer::decode(connection.whole_line().ok()?.strip_suffix('\n')?).ok()
    }
}
