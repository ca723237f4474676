//! Performs exactly-once writes.
//!
//! The client first opens a session, and then sends each [`Change`] with the session id and a sequence number. With
//! these, the store detects a change that was sent twice. The library's [`Changes`] queue decides which requests to
//! send, and [`Writer`] sends them.
//!
//! A session can outlive the command that opened it. If `client append -` is interrupted, the user can run it again
//! with the same input and `--resume`. It then continues in the same session, so nothing is written twice.

use std::time::Instant;

use raft_lab::session::change::Change;
use raft_lab::session::changes::{Changes, CommittedChange, Outcome};
use raft_lab::session::endpoints::Target;
use raft_lab::session::idempotent::IdempotentRequest;
use raft_lab::text::MAX_NUMBER;
use raft_lab::types::{ClientId, EntryId, Session};
use raft_lab::wire::client::{Answer, ErrorCode};

use super::cluster_connection::ClusterConnection;
use super::config::Config;
use super::error::Error;
use super::resume_token::ResumeToken;
use super::write_error::WriteError;

/// Writes changes in order. Use [`Writer::write`] for a single change. To send many changes without waiting for each
/// one, use [`Writer::push`] and [`Writer::wait_for_commits`].
pub struct Writer {
    connection: ClusterConnection,
    /// The pending changes: those that are not confirmed as committed yet.
    changes: Changes,
    /// The number of committed changes. After [`Writer::resume`], it includes the changes of the interrupted command.
    committed_count: u64,
    /// Called whenever a session is opened. It receives the token with which `--resume` can continue after an
    /// interruption.
    pub on_session_opened: Option<fn(ResumeToken)>,
}

/// How far an interrupted command has got in its input. Up to 64 changes (`changes::WINDOW`) are in flight at a time.
/// So if its session has committed 1000 changes, the first 936 are skipped, and the last 64 are sent again.
pub struct ResumePoint {
    /// The number of changes that the command has committed.
    pub committed: u64,
    /// How many of those to skip. The caller must push the remaining ones again, because the interrupted command may
    /// have missed their replies.
    pub skipped: u64,
}

impl Writer {
    /// `target` says which nodes may receive the changes.
    pub fn new(config: &Config, target: Target) -> Writer {
        Writer {
            connection: ClusterConnection::new(config, target),
            changes: Changes::default(),
            committed_count: 0,
            on_session_opened: None,
        }
    }

    /// Creates a writer for changes that do not depend on each other, so that losing one does not block the others.
    pub fn for_independent_changes(config: &Config, target: Target) -> Writer {
        Writer { changes: Changes::independent(), ..Writer::new(config, target) }
    }

    /// Waits until the writer is connected to the leader. Otherwise the first change does that.
    pub fn connect(&mut self) -> Result<(), Error> {
        self.connection.leader_status()?;
        Ok(())
    }

    /// Writes one change, and waits until it is committed. Returns the id of its log entry. The id is `None` if the
    /// change had to be retried and the store no longer has the id from the first attempt.
    pub fn write(&mut self, change: Change) -> Result<Option<EntryId>, WriteError> {
        self.push(change);

        let mut committed = Vec::new();
        self.wait_for_commits(&mut committed)?;
        Ok(committed.last().and_then(|change| change.id))
    }

    /// Queues a change. The caller must keep at most `changes::WINDOW` changes pending.
    pub fn push(&mut self, change: Change) {
        if self.pending_count() == 0 {
            self.connection.begin_request();
        }
        self.changes.push(change);
    }

    /// Sends the queued changes, and waits until at least one is committed. Appends the committed changes to
    /// `committed`. Some may have been appended even if the result is an error. After [`WriteError::Rejected`], the
    /// refused change is no longer pending, and the next call waits for the others.
    pub fn wait_for_commits(&mut self, committed: &mut Vec<CommittedChange>) -> Result<(), WriteError> {
        // Restart the timeout, because the caller may have been blocked on its own I/O since the last call.
        self.connection.restart_timeout();

        // Block until the first commit. After that, process only the replies that have already arrived.
        let mut should_block = true;
        loop {
            let received = if should_block {
                self.connection.run(&mut self.changes).map(Some)
            } else {
                self.connection.try_receive(&mut self.changes)
            };

            match received {
                Ok(Some(outcome)) => self.handle_outcome(outcome, committed)?,
                Ok(None) => break,
                Err(cause) => return Err(WriteError::failed(&self.changes, cause)),
            }
            should_block = committed.is_empty();
        }

        self.connection.restart_timeout();
        Ok(())
    }

    fn handle_outcome(&mut self, outcome: Outcome, committed: &mut Vec<CommittedChange>) -> Result<(), WriteError> {
        match outcome {
            Outcome::SessionOpened(session) => {
                if let Some(callback) = self.on_session_opened {
                    let token = ResumeToken::new(session, self.committed_count);
                    self.changes.rename_new_session(token.session());
                    callback(token);
                }
                Ok(())
            }
            Outcome::Committed(change) => {
                self.committed_count += 1;
                committed.push(change);
                Ok(())
            }
            Outcome::Full(change, reason) => {
                // With the token of a later session, `--resume` would take the refused change to be committed.
                self.on_session_opened = None;
                Err(WriteError::size_limit_reached(&change, &reason))
            }
            Outcome::SessionExpired(change, reason) => {
                Err(WriteError::session_expired(&self.changes, &change, &reason, &self.connection.config.cluster))
            }
        }
    }

    /// Resumes the session of an interrupted command. If that command has used several sessions, this is its last one,
    /// and the token has the number of changes in the earlier ones. Returns `None` if the session has expired.
    pub fn resume(&mut self, token: ResumeToken) -> Result<Option<ResumePoint>, Error> {
        let Some(next_seq) = self.query_next_seq(token.session())? else { return Ok(None) };
        // Sequence numbers start at 1.
        let committed_in_session = next_seq.saturating_sub(1);

        let session = Session { client: token.session(), seq: next_seq };
        let (changes, skipped_in_session) = Changes::resume_with_replay(session);
        let skipped = token.earlier_changes() + skipped_in_session;
        let committed = token.earlier_changes() + committed_in_session;

        self.changes = changes;
        // A change that is pushed again is counted when its reply arrives.
        self.committed_count = skipped;
        Ok(Some(ResumePoint { committed, skipped }))
    }

    /// Makes the next change use the session and the sequence number in `next`. Another process may send the same
    /// changes in that session, so the writer fails rather than continue in a new one.
    pub fn continue_session(&mut self, next: Session) {
        self.changes = Changes::resume(next);
    }

    /// Returns the sequence number that the store expects next in a session, or `None` if the session has expired.
    ///
    /// It sends an append whose number is far too high. The store rejects it, and names the expected number.
    fn query_next_seq(&mut self, client: ClientId) -> Result<Option<u64>, Error> {
        let session = Session { client, seq: MAX_NUMBER };
        let empty_append = Change::Append("".into()).request(Some(session));
        let mut request = IdempotentRequest::new(empty_append, is_session_error);

        match self.connection.run(&mut request)?.end {
            Answer::Error { code: ErrorCode::SessionGap { expected }, .. } => Ok(Some(expected)),
            _ => Ok(None),
        }
    }

    /// Returns the number of changes that are not confirmed as committed yet.
    pub fn pending_count(&self) -> usize {
        self.changes.pending_count()
    }

    /// Returns a second connection with the same target, for reads.
    pub fn new_connection(&self) -> ClusterConnection {
        ClusterConnection::new(&self.connection.config, self.connection.route.target)
    }

    pub fn target(&self) -> Target {
        self.connection.route.target
    }

    pub fn config(&self) -> &Config {
        &self.connection.config
    }

    /// Makes writes time out at `deadline` at the latest. `None` leaves only the usual timeout.
    pub fn set_deadline(&mut self, deadline: Option<Instant>) {
        self.connection.deadline = deadline;
    }
}

fn is_session_error(answer: &Answer) -> bool {
    matches!(answer, Answer::Error { code: ErrorCode::SessionGap { .. } | ErrorCode::SessionExpired, .. })
}

/// Formats one line per change, such as `ok 2@1 "SET 5"`, where `2@1` is the entry's index and term.
pub fn format_committed(committed: &[CommittedChange]) -> String {
    let mut lines = String::new();
    for CommittedChange { id, change } in committed {
        lines.push_str("ok ");
        if let Some(id) = id {
            lines.push_str(&format!("{id} "));
        }
        change.format_into(&mut lines);
        lines.push('\n');
    }
    lines
}
