//! A leader search that all clients of a benchmark share. If each client probed every node separately, the probes would
//! overload the cluster.

use std::time::{Duration, Instant};

use raft_lab::session::endpoints::Target;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::question::IdempotentRequest;
use raft_lab::types::MAX_NUMBER;
use raft_lab::wire::client::Request;

use crate::net::leader::ClusterConnection;
use crate::net::status::{poll_all, statuses_of};
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// Finds the leader, and caches the result.
#[derive(Default)]
pub struct LeaderSearch {
    /// The end time and the result of the last search. The result is the leader's address or a short error.
    cached: Option<(Instant, Result<String, NoAnswer>)>,
    /// The full error message if the last search failed. It includes the state of each node and a `help:` line.
    pub full_error: Option<String>,
}

/// If any node is running, waits for a leader, so that the benchmark does not measure an election.
pub fn wait_for_leader(options: &Options) {
    if statuses_of(&poll_all(options)).next().is_some() {
        // Without a leader the benchmark still runs, and reports the errors.
        let _ = find_leader(&mut ClusterConnection::new(options, Target::Leader));
    }
}

/// Finds the leader by reading past the end of the log, which returns no entries. A follower redirects the read, and a
/// leader answers it only if it can reach a majority.
fn find_leader(connection: &mut ClusterConnection) -> Result<(), Failure> {
    connection.run(&mut IdempotentRequest::page(Request::Log { from: MAX_NUMBER, local: false })).map(drop)
}

impl LeaderSearch {
    /// Returns the leader's address. `last_error_at` is the time of the caller's last error, if it had one. A cached
    /// result from after that time is reused. Otherwise, a new search runs for up to `timeout`.
    pub fn leader_address(
        &mut self,
        options: &Options,
        timeout: Duration,
        last_error_at: Option<Instant>,
    ) -> Result<String, NoAnswer> {
        if let Some((_, result)) = self.cached.as_ref().filter(|(ended_at, _)| Some(*ended_at) > last_error_at) {
            return result.clone();
        }
        let mut connection = ClusterConnection::new(&Options { timeout, ..options.clone() }, Target::Leader);
        connection.is_quiet = true;
        self.full_error = find_leader(&mut connection).err().map(|failure| failure.message().to_string());
        let mut problems = connection.route.endpoints().all.iter().filter_map(|endpoint| endpoint.problem.clone());
        let result = match &self.full_error {
            None => Ok(connection.route.address().unwrap_or_default().to_string()),
            // `Crowded` means that a node has reached its connection limit. Prefer that error, which is more specific.
            Some(_) if let Some(overload) = problems.find(|problem| problem.why == NoAnswerKind::Crowded) => {
                Err(overload)
            }
            // Omit the details of a timeout, so that the benchmark report can count identical errors together.
            Some(error) => Err(connection.timeout_outcome.as_deref().unwrap_or(error).into()),
        };
        self.cached = Some((Instant::now(), result.clone()));
        result
    }
}
