//! Finds the leader on behalf of all clients of a run. If each of them probed every node, the search itself would
//! overload the cluster.

use std::time::{Duration, Instant};

use raft_lab::session::endpoints::Target;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::session::question::IdempotentRequest;
use raft_lab::types::MAX_NUMBER;
use raft_lab::wire::client::Request;

use crate::net::leader::ClusterConnection;
use crate::terminal::options::Options;

/// Caches the result of the last search.
#[derive(Default)]
pub struct LeaderSearch {
    /// The time at which the search ended, and its result: the leader's address or a short error.
    cached: Option<(Instant, Result<String, NoAnswer>)>,
    /// The full message of a failed search, including the state of each node and a `help:` line.
    pub full_error: Option<String>,
}

impl LeaderSearch {
    /// Returns the leader's address, searching for up to `timeout`. Reuses the cached result if it is newer than
    /// `last_error_at`, the time of the caller's last error.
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
        // Only a leader with a majority answers this empty read, and a follower redirects it.
        let result = connection.run(&mut IdempotentRequest::page(Request::Log { from: MAX_NUMBER, local: false }));
        self.full_error = result.err().map(|failure| failure.message().to_string());
        let mut problems = connection.route.endpoints().all.iter().filter_map(|endpoint| endpoint.problem.clone());
        let result = match &self.full_error {
            None => Ok(connection.route.address().unwrap_or_default().to_string()),
            Some(_) if let Some(overload) = problems.find(|problem| problem.why == NoAnswerKind::Crowded) => {
                Err(overload)
            }
            // Omit the duration and the details, so that the report can group equal errors.
            Some(error) => Err(error.split(" within ").next().unwrap_or_default().into()),
        };
        self.cached = Some((Instant::now(), result.clone()));
        result
    }
}
