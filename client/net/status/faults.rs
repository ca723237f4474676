//! Asks a node for the parts of its state that its `status` reply does not include, for example for `client status`.
//!
//! A [`PolledNode`] holds a node's status, and the connection on which it arrived. The queries reuse that connection.
//! None of them fails with an error: the result is `None`, or a default, if the node does not reply or is too old to
//! support the request.

use std::time::Duration;

use raft_lab::event::notice::NotReady;
use raft_lab::types::{EntryId, MAX_NUMBER};
use raft_lab::wire::client::{Answer, ErrorCode, Request};
use raft_lab::wire::fault::Fault;
use raft_lab::wire::{cluster_id, timers};

use super::poll::{NodeDetails, PolledNode};
use crate::net::connection::Connection;

/// The lower bound of a node's default election timeout.
pub const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(6);

impl PolledNode {
    /// Fills in `self.details`, except for the cluster ID.
    pub fn query_details(&mut self) {
        self.details = NodeDetails {
            faults: self.connection.as_mut().and_then(query_active_faults),
            sync_duration: self.query_sync_duration(),
            busy_reason: self.query_busy_reason(),
            missing_entry: self.query_missing_entry(),
            cluster_id: None,
        };
    }

    /// Returns how long the node's current disk sync has been running.
    pub fn query_sync_duration(&mut self) -> Option<Duration> {
        match self.request(&Request::Disk)? {
            Answer::Disk { syncing } => Some(syncing),
            _ => None,
        }
    }

    /// Returns the reason if the node is rejecting requests as "busy". Tests that with a `session` request, because it
    /// has no side effects, is not logged, and does not wait for the disk.
    fn query_busy_reason(&mut self) -> Option<String> {
        match self.request(&Request::Session)? {
            Answer::Error { code: ErrorCode::Busy, text } => Some(text),
            _ => None,
        }
    }

    /// Returns the id of the committed entry that the node has lost, if any. The status does not contain the id, so
    /// this method attempts a read. The node rejects the read with an error message that names the entry.
    fn query_missing_entry(&mut self) -> Option<EntryId> {
        let Ok(status) = &self.status else { return None };
        if !status.has_missing_entry() {
            return None;
        }

        let read_past_end_of_log = Request::Log { from: MAX_NUMBER, local: true };
        let answer = self.request(&read_past_end_of_log)?;
        let error_message = answer.why_not_ready()?;
        let NotReady::MissingEntry { id } = NotReady::parse(error_message)?;
        Some(id)
    }

    /// Fills in `self.details.cluster_id`, and closes the connection. A node before 0.11.0 does not know the request,
    /// logs it as invalid, and may answer no further one.
    pub fn query_cluster_id_and_close(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        let reply = request_line(&mut connection, cluster_id::REQUEST);
        self.details.cluster_id = reply.and_then(cluster_id::parse_response);
    }

    fn request(&mut self, request: &Request) -> Option<Answer> {
        // Put the connection back only on success. After an error, a late reply could be mistaken for the reply to the
        // next request.
        let mut connection = self.connection.take()?;
        let answer = connection.request(request, connection.request_timeout).ok()?;
        self.connection = Some(connection);
        Some(answer)
    }
}

/// Returns the injected faults that are active on the node. The reply has one line per fault, and then an end marker.
pub fn query_active_faults(connection: &mut Connection) -> Option<Vec<Fault>> {
    connection.send([&Request::Faults]).ok()?;

    let mut faults = Vec::new();
    loop {
        match connection.receive(connection.request_timeout) {
            Ok(Answer::InForce(fault)) => faults.push(fault),
            Ok(Answer::EndOfFaults) => return Some(faults),
            Ok(_) | Err(_) => return None,
        }
    }
}

/// Returns the lower bound of the node's election timeout, or the default if the node does not report it.
pub fn query_election_timeout(connection: Option<&mut Connection>) -> Duration {
    let reply = connection.and_then(|connection| request_line(connection, timers::REQUEST));
    reply.and_then(timers::election_timeout).unwrap_or(DEFAULT_ELECTION_TIMEOUT)
}

/// Sends a request for which the enum [`Request`] has no variant, and returns the line of its reply.
fn request_line<'a>(connection: &'a mut Connection, request: &str) -> Option<&'a str> {
    connection.send_lines(&format!("{request}\n")).ok()?;
    connection.receive_line(connection.request_timeout).ok()?
}
