//! Finds the leader for `client bench`. All clients of the benchmark share one search. If each of them asked every node
//! separately, these requests would overload the cluster.
//!
//! The search itself is done by a [`ClusterConnection`], which tries the nodes and follows redirects until its request
//! is answered. Afterwards, its `route` has the address of the node that has answered, and the errors of the others.

use std::time::{Duration, Instant};

use raft_lab::session::endpoints::Target;
use raft_lab::session::idempotent::IdempotentRequest;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::MAX_NUMBER;
use raft_lab::wire::client::Request;

use crate::net::Config;
use crate::net::cluster_connection::ClusterConnection;
use crate::net::error::Error;
use crate::net::status::{poll_all, statuses_of};
use crate::terminal::advice::describe_error;
use crate::terminal::options::Options;

/// If any node is running, waits for a leader, so that the benchmark does not measure an election.
pub fn wait_for_leader(options: &Options) {
    let Ok(polled_nodes) = poll_all(&options.net_config()) else { return };
    let answering_node_count = statuses_of(&polled_nodes).count();
    if answering_node_count == 0 {
        return;
    }

    // Without a leader the benchmark still runs, and reports the errors.
    let mut connection = ClusterConnection::new(&options.net_config(), Target::Leader);
    let _ = connect_to_leader(&mut connection);
}

/// Finds the leader by reading past the end of the log, which returns no entries. A follower redirects the read, and a
/// leader answers it only if it can reach a majority.
fn connect_to_leader(connection: &mut ClusterConnection) -> Result<(), Error> {
    let mut read_past_end = IdempotentRequest::page(Request::Log { from: MAX_NUMBER, local: false });
    connection.run(&mut read_past_end)?;
    Ok(())
}

/// Finds the leader, and caches the result.
#[derive(Default)]
pub struct LeaderSearch {
    last_search: Option<FinishedSearch>,
    /// The full error message if the last search failed. It includes the state of each node and a `help:` line.
    pub full_error: Option<String>,
}

struct FinishedSearch {
    ended_at: Instant,
    /// The leader's address, or a short error.
    result: Result<String, NoAnswer>,
}

impl LeaderSearch {
    /// Returns the leader's address. Reuses the last result, unless the caller has had an error since that search
    /// ended. So if the leader crashes and all clients get an error, the first one searches, and the others reuse its
    /// result. A new search runs for up to `timeout`.
    pub fn leader_address(
        &mut self,
        options: &Options,
        timeout: Duration,
        last_error_at: Option<Instant>,
    ) -> Result<String, NoAnswer> {
        if let Some(last_search) = &self.last_search {
            let is_outdated = last_error_at.is_some_and(|error_at| error_at >= last_search.ended_at);
            if !is_outdated {
                return last_search.result.clone();
            }
        }

        let mut connection = ClusterConnection::new(&Config::quiet(&options.cluster, timeout), Target::Leader);
        let result = self.search(&mut connection);

        self.last_search = Some(FinishedSearch { ended_at: Instant::now(), result: result.clone() });
        result
    }

    /// Returns the leader's address or a short error, and updates `full_error`.
    fn search(&mut self, connection: &mut ClusterConnection) -> Result<String, NoAnswer> {
        match connect_to_leader(connection) {
            Ok(()) => {
                self.full_error = None;
                let address = connection.route.address().unwrap_or_default();
                Ok(address.to_string())
            }
            Err(error) => {
                self.full_error = Some(describe_error(&error));
                Err(short_error(connection, error))
            }
        }
    }
}

/// Describes a failed search briefly, so that the benchmark report can count identical errors together.
fn short_error(connection: &ClusterConnection, error: Error) -> NoAnswer {
    // An endpoint is the address of one node. Prefer `TooManyConnections`, which is more specific.
    for endpoint in &connection.route.endpoints().all {
        if let Some(problem) = &endpoint.problem
            && problem.kind == NoAnswerKind::TooManyConnections
        {
            return problem.clone();
        }
    }

    NoAnswer::from(error.summary)
}
