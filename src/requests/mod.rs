//! Tracks client requests and builds their responses. This module does no I/O, so both the real node and the simulated
//! ones use it.
//!
//! [`Requests::submit`] gives a request a number, its `Token`, and turns it into an input for the Raft algorithm. The
//! request is then *pending*, until the algorithm returns a result with that token:
//!
//! - A write is answered once it is committed and applied. It may belong to a session (`store/sessions.rs`).
//! - A `readmit` is a write that accepts a node's new disk (`trust/mod.rs`).
//! - A linearizable read is answered after a majority has confirmed that this node was still the leader when the read
//!   arrived (thesis §6.4).
//!
//! Other requests, such as `status` or a read marked `local`, never become pending. [`queries`] and `local_reads`
//! answer them from this node's own state, and [`slow_disk`] answers `status` during a slow disk sync.

pub(crate) mod local_reads;
pub mod queries;
pub mod slow_disk;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use crate::event::Reason;
use crate::event::notice::NotLeader;
use crate::raft::ready::{Input, Refusal};
use crate::settings::cluster::Cluster;
use crate::store::Applied;
use crate::text::quote_excerpt;
use crate::types::{Command, EntryId, Token};
use crate::wire::client::{Answer, ErrorCode, Request};

/// A request still pending after this long gets an error, and its connection is closed. This happens only on a leader
/// without a majority, which stays leader unless check-quorum is on.
pub const ANSWER_TIMEOUT: Duration = Duration::from_mins(1);

/// How long a request may wait for a leader that has lost its majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitLimit {
    /// [`ANSWER_TIMEOUT`]. The client has its own timeout, and can retry in its session.
    AnswerTimeout,
    /// Only until no majority has answered for the minimum election timeout. This is for a client that has neither a
    /// timeout nor a session. The age of its request does not matter: on a slow disk or link, a write can take longer
    /// than that, and a retry would append the string twice.
    WhileMajorityAnswers,
}

const NOT_YET_COMMITTED: &str = "not yet committed by this node; the write may still be committed";

/// The requests waiting for a result from the algorithm. `C` identifies the client, which in a real node is a
/// connection.
#[derive(Debug)]
pub struct Requests<C> {
    cluster: Cluster,
    pending: BTreeMap<Token, Pending<C>>,
    /// Those of `pending` that have [`WaitLimit::WhileMajorityAnswers`].
    needing_majority: BTreeSet<Token>,
    last_token: Token,
}

#[derive(Debug)]
struct Pending<C> {
    client: C,
    request: Request,
    submitted_at: Duration,
}

/// A request, and the client that waits for its response.
pub struct ClientRequest<C> {
    pub request: Request,
    pub client: C,
}

/// The routing decision for a submitted request, returned by [`Requests::submit`].
pub enum Routing<C> {
    /// The algorithm must process the request: pass it this input. The request is now pending.
    Raft(Input),
    /// The node can answer the request directly from its own state.
    Local(ClientRequest<C>),
}

/// The response to a pending request.
pub struct Response<C> {
    pub client: C,
    #[cfg_attr(not(feature = "client"), expect(dead_code, reason = "only a story reads it"))]
    pub request: Request,
    /// The line to send to the client.
    pub answer: Answer,
    /// The line that the node prints, if any. A committed entry needs none, because every node prints its result.
    pub line: Option<ClientLine>,
}

/// A line of log output with the event type CLIENT, which reports the outcome of a request.
pub struct ClientLine {
    /// The deduplication key. Lines with the same key are counted instead of repeated.
    pub dedup_key: String,
    pub text: String,
}

impl<C> Pending<C> {
    /// Builds a response without a line of log output.
    fn respond(self, answer: Answer) -> Response<C> {
        Response { client: self.client, request: self.request, answer, line: None }
    }

    /// Builds a response with a line of log output, which shows the request and its `outcome`.
    fn respond_and_log(self, answer: Answer, outcome: impl Display) -> Response<C> {
        let text = self.log_text(outcome);
        let line = ClientLine { dedup_key: text.clone(), text };
        Response { client: self.client, request: self.request, answer, line: Some(line) }
    }

    /// Builds an error response. The client and the log output get the same `reason`.
    fn reject(self, code: ErrorCode, reason: &str) -> Response<C> {
        self.respond_and_log(Answer::error(code, reason), format!("refused: {reason}"))
    }

    /// Builds the response to a write if this node has lost its leadership before it applied the entry `id`.
    fn respond_unknown(self, id: EntryId) -> Response<C> {
        let why = "leadership was lost before the commit; the write may still be committed".to_string();
        let answer = Answer::Unknown { id, why };

        let text = self.log_text(NotLeader::LeadershipLost { id });
        // The text names the entry, which is another one for each retry. The key has the same text with a fixed id, so
        // that retries count as repeats.
        let dedup_key = self.log_text(NotLeader::LeadershipLost { id: EntryId::ZERO });
        let line = ClientLine { dedup_key, text };

        Response { client: self.client, request: self.request, answer, line: Some(line) }
    }

    /// Builds a response with a line such as `append "SET 5" refused: no majority has answered for 6.001 s`.
    fn respond_without_majority(self, answer: Answer, outcome: &str, silence: Duration) -> Response<C> {
        // The key leaves out the time, so that retries count as repeats.
        let dedup_key = self.log_text(outcome);
        let text = format!("{dedup_key}: {}", Reason::QuorumLost { quiet: silence });

        Response { client: self.client, request: self.request, answer, line: Some(ClientLine { dedup_key, text }) }
    }

    fn log_text(&self, outcome: impl Display) -> String {
        format!("{} {outcome}", describe(&self.request))
    }
}

impl<C> Requests<C> {
    pub fn new(cluster: Cluster) -> Requests<C> {
        Requests { cluster, pending: BTreeMap::new(), needing_majority: BTreeSet::new(), last_token: 0 }
    }

    /// Routes a request, and records it as pending if the algorithm must process it.
    pub fn submit(&mut self, request: Request, client: C, wait_limit: WaitLimit, now: Duration) -> Routing<C> {
        let token = self.last_token + 1;
        let input = match &request {
            Request::Append { session, text } => {
                let command = Command::Append { session: *session, text: text.clone() };
                Input::Propose { token, command }
            }
            Request::Write { session, write } => {
                let command = Command::Write { session: *session, write: write.clone() };
                Input::Propose { token, command }
            }
            Request::Readmit { node } => Input::Readmit { token, node: *node },
            request if request.is_linearizable_read() => Input::Read { token },
            _ => return Routing::Local(ClientRequest { request, client }),
        };

        self.last_token = token;
        self.pending.insert(token, Pending { client, request, submitted_at: now });
        if wait_limit == WaitLimit::WhileMajorityAnswers {
            self.needing_majority.insert(token);
        }
        Routing::Raft(input)
    }

    fn remove(&mut self, token: Token) -> Option<Pending<C>> {
        self.needing_majority.remove(&token);
        self.pending.remove(&token)
    }

    /// Returns the oldest pending request that has [`WaitLimit::WhileMajorityAnswers`].
    pub fn oldest_needing_majority(&self) -> Option<Token> {
        self.needing_majority.first().copied()
    }

    /// Returns when the oldest pending request was submitted.
    pub fn oldest_submitted_at(&self) -> Option<Duration> {
        let (_, oldest) = self.pending.first_key_value()?;
        Some(oldest.submitted_at)
    }

    /// Stops waiting for the commit of a write, because no majority has answered for `silence`. Its entry stays in the
    /// log. Returns the response, or `None` if the write is not pending.
    pub fn abandon_without_majority(&mut self, token: Token, silence: Duration) -> Option<Response<C>> {
        let answer = Answer::error(ErrorCode::Unconfirmed, NOT_YET_COMMITTED);
        Some(self.remove(token)?.respond_without_majority(answer, "answered unknown", silence))
    }

    /// Like [`Requests::abandon_without_majority`], for a write that the algorithm has not received.
    pub fn refuse_without_majority(&mut self, token: Token, silence: Duration) -> Option<Response<C>> {
        let answer = Answer::error(ErrorCode::NoLeader, "the leader has no majority; the write was rejected");
        Some(self.remove(token)?.respond_without_majority(answer, "refused", silence))
    }

    /// Removes the oldest request if it has been pending for [`ANSWER_TIMEOUT`], and returns its error response.
    pub fn pop_timed_out(&mut self, now: Duration) -> Option<Response<C>> {
        // Tokens increase, so the first entry is the oldest request.
        let (&token, oldest) = self.pending.first_key_value()?;
        if now < oldest.submitted_at + ANSWER_TIMEOUT {
            return None;
        }

        let pending = self.remove(token)?;
        let text = if pending.request.is_linearizable_read() {
            "no majority confirmed that this node is still the leader; the read failed"
        } else {
            NOT_YET_COMMITTED
        };
        Some(pending.respond(Answer::error(ErrorCode::Unconfirmed, text)))
    }

    /// Returns the response for an entry that the state machine has applied with this `outcome`. Returns `None` if no
    /// client waits for it here, for example because the request went to another node, or has timed out.
    pub fn on_applied(&mut self, token: Option<Token>, outcome: Applied) -> Option<Response<C>> {
        let token = token?;
        let pending = self.remove(token)?;

        let answer = match outcome {
            // `Appended` is the answer to every successful write. If its session has already applied the write, the id
            // is that of the earlier entry.
            Applied::Ok(id) | Applied::Readmitted(id) | Applied::Duplicate(id) => Answer::Appended(id),
            Applied::Full { .. } => Answer::error(ErrorCode::Full, &outcome.to_string()),
            Applied::SequenceGap { expected } => {
                let text = "a session's requests must be numbered without gaps";
                Answer::error(ErrorCode::SessionGap { expected }, text)
            }
            Applied::SessionExpired => Answer::error(ErrorCode::SessionExpired, &outcome.to_string()),
            // A retry whose result is no longer cached.
            Applied::ResultForgotten => Answer::error(ErrorCode::SessionForgotten, &outcome.to_string()),
            Applied::Noop => Answer::error(ErrorCode::BadRequest, "a no-op is not a valid request"),
        };
        Some(pending.respond(answer))
    }

    /// Removes and returns a pending read, once a majority has confirmed this node's leadership. The caller then
    /// answers it with [`queries::page`]. All entries that were committed before the read arrived must already be
    /// applied.
    pub fn take_confirmed_read(&mut self, token: Token) -> Option<ClientRequest<C>> {
        let pending = self.remove(token)?;
        Some(ClientRequest { request: pending.request, client: pending.client })
    }

    /// Returns the response for a request that the algorithm refused, or `None` if the request has already timed out.
    pub fn on_refused(&mut self, token: Token, refusal: Refusal) -> Option<Response<C>> {
        let pending = self.remove(token)?;

        let response = match refusal {
            Refusal::Redirect { leader } => {
                let address = self.cluster.address(leader).unwrap_or_default().to_string();
                pending.respond_and_log(Answer::Redirect { leader, address }, NotLeader::Redirected { leader })
            }
            Refusal::NoLeader => {
                let text = "no leader is known; an election may be in progress, try again shortly";
                pending.respond_and_log(Answer::error(ErrorCode::NoLeader, text), NotLeader::NoLeader)
            }
            Refusal::OutcomeUnknown { id } => pending.respond_unknown(id),

            Refusal::Busy => {
                let is_read = pending.request.is_linearizable_read();
                let reason = if is_read { "too many pending reads" } else { "too many uncommitted entries" };
                let text = format!("{reason}; the request was rejected, try again later");
                pending.respond_and_log(Answer::error(ErrorCode::Busy, &text), format!("refused: {reason}"))
            }

            Refusal::InvalidCommand { why } => pending.reject(ErrorCode::BadRequest, &why),

            // Only a `readmit` can get the last two refusals. There is nothing to readmit if the leader is not ignoring
            // any messages from `node`.
            Refusal::NothingToReadmit { node } => {
                // The members are numbered from 1 to the cluster size.
                let is_member = node.0 <= self.cluster.size();
                let reason = if is_member {
                    format!(
                        "{node} is already trusted, or has not connected with its new disk; if it is stopped, start it \
                         first"
                    )
                } else {
                    self.cluster.not_a_member_error(node)
                };
                pending.reject(ErrorCode::NotRefused, &reason)
            }
            Refusal::CannotReadmit { why } => pending.reject(ErrorCode::CannotReadmit, &why),
        };
        Some(response)
    }
}

/// Formats a request for a log line: `append "SET 5"`, `put "a" "cat" …`, `get "a"`.
fn describe(request: &Request) -> String {
    match request {
        Request::Append { text, .. } => format!("append {}", quote_excerpt(text)),
        Request::Write { write, .. } => {
            let kind = write.kind.name();
            let key = quote_excerpt(&write.key);
            match &write.values[..] {
                [] => format!("{kind} {key}"),
                [value] => format!("{kind} {key} {}", quote_excerpt(value)),
                [first, ..] => format!("{kind} {key} {} …", quote_excerpt(first)),
            }
        }
        Request::Get { key, .. } => format!("get {}", quote_excerpt(key)),
        Request::Keys { .. } => "keys".to_string(),
        Request::Log { .. } => "log".to_string(),
        Request::Readmit { node } => format!("readmit {node}"),
        Request::Session => "session".to_string(),
        Request::LastSeq { .. } => "seq".to_string(),
        Request::Status => "status".to_string(),
        Request::Disk => "disk".to_string(),
        Request::Watch { .. } => "watch".to_string(),
        Request::Fault(fault) => format!("fault {fault}"),
        Request::Faults => "faults".to_string(),
        Request::HealOnClose => "heal-on-close".to_string(),
        Request::Timers => "timers".to_string(),
        Request::Cluster => "cluster".to_string(),
        Request::Help => "help".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the line of log output for an append that became the entry `id`, and whose outcome is unknown.
    fn unknown_line(text: &str, id: EntryId) -> ClientLine {
        let mut requests = Requests::new(Cluster::of_size(3).unwrap());
        let request = Request::Append { session: None, text: text.into() };
        requests.submit(request, (), WaitLimit::AnswerTimeout, Duration::ZERO);

        let response = requests.on_refused(requests.last_token, Refusal::OutcomeUnknown { id }).unwrap();
        response.line.unwrap()
    }

    #[test]
    fn retries_with_an_unknown_outcome_count_as_repeats() {
        let first = unknown_line("a", EntryId::new(5, 3));
        let retry = unknown_line("a", EntryId::new(6, 4));
        let other_request = unknown_line("b", EntryId::new(5, 3));

        assert_eq!(retry.text, "append \"a\" answered unknown: leadership was lost before 6@4 was committed");
        assert_eq!(retry.dedup_key, first.dedup_key);
        assert_ne!(other_request.dedup_key, first.dedup_key);
    }
}
