//! Performs exactly-once writes and formats their errors.
//!
//! A *change* is one write: an append to the log, or an update of a key. Each change has a session id and a sequence
//! number, so that the *store* (the nodes' state machine) can detect duplicates. The library's [`Changes`] queue
//! decides which requests to send, and [`Writer`] sends them.

use std::fmt;
use std::time::Instant;

use raft_lab::session::change::Change;
use raft_lab::session::changes::{Changes, CommittedChange, Outcome};
use raft_lab::session::endpoints::Target;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::question::IdempotentRequest;
use raft_lab::text::{MAX_NUMBER, cut, number, plain, quote};
use raft_lab::types::field::client_id;
use raft_lab::types::{ClientId, EntryId, Index, LOG_KEY, Session};
use raft_lab::wire::client::{Answer, ErrorCode};

use crate::net::leader::ClusterConnection;
use crate::terminal::options::{Arguments, Options};
use crate::terminal::output::Failure;
use crate::terminal::shell::quote_word;

/// The maximum number of characters of a change to show in an error message.
const PREVIEW_CHARS: usize = 60;

/// Formats one line per change, such as `ok 2@1 "SET 5"`, where `2@1` is the entry's index and term.
pub fn format_committed(committed: &[CommittedChange]) -> String {
    let mut lines = String::new();
    for CommittedChange { id, change } in committed {
        let id = id.map(|id| format!("{id} ")).unwrap_or_default();
        lines.push_str(&format!("ok {id}"));
        change.format_into(&mut lines);
        lines.push('\n');
    }
    lines
}

/// The value of `--resume`, which identifies an interrupted command by its session id, such as `17-9f3a01c2d4e5f607`. A
/// suffix such as `+912` means that the command committed 912 changes in earlier sessions.
#[derive(Clone, Copy)]
pub struct ResumeToken {
    session: ClientId,
    pub earlier_changes: u64,
}

impl ResumeToken {
    pub fn parse(text: &str) -> Option<ResumeToken> {
        let (session, earlier_changes) = text.split_once('+').unwrap_or((text, "0"));
        Some(ResumeToken { session: client_id(session)?, earlier_changes: number(earlier_changes)? })
    }

    /// Returns a lower bound on the log index of the interrupted command's first change.
    pub fn min_log_index(self) -> Index {
        // `born` is an index that was already committed when the session was opened. It gives no bound for the changes
        // of earlier sessions.
        if self.earlier_changes == 0 { self.session.born + 1 } else { 1 }
    }
}

impl fmt::Display for ResumeToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.session)?;
        if self.earlier_changes > 0 { write!(f, "+{}", self.earlier_changes) } else { Ok(()) }
    }
}

/// Writes changes in order, within one session.
pub struct Writer {
    connection: ClusterConnection,
    changes: Changes,
    /// The number of committed changes. After [`Writer::resume`], it includes the changes of the interrupted command.
    committed_count: u64,
    /// Called whenever a session is opened. It receives the token with which `--resume` can continue after an
    /// interruption.
    pub on_session_opened: Option<fn(ResumeToken)>,
}

impl Writer {
    pub fn new(options: &Options, target: Target) -> Writer {
        Writer {
            connection: ClusterConnection::new(options, target),
            changes: Changes::default(),
            committed_count: 0,
            on_session_opened: None,
        }
    }

    /// Creates a writer for changes that do not depend on each other, so that losing one does not block the others.
    pub fn for_independent_changes(options: &Options, target: Target) -> Writer {
        Writer { changes: Changes::independent(), ..Writer::new(options, target) }
    }

    /// Returns a second connection with the same target, for reads.
    pub fn new_connection(&self) -> ClusterConnection {
        ClusterConnection::new(&self.connection.options, self.connection.route.whom)
    }

    /// Resumes the session of an interrupted command, and returns `(skipped, committed)`.
    ///
    /// `committed` is the number of input changes that the interrupted command has committed. The caller must skip the
    /// first `skipped` of these changes. It must push the remaining ones again, because the interrupted command may
    /// have missed their replies.
    pub fn resume(&mut self, token: ResumeToken) -> Result<(u64, u64), Failure> {
        // Find out how far the session got, by sending a sequence number that is far too high. The store rejects the
        // request, and its error contains the next expected sequence number.
        let session = Some(Session { client: token.session, seq: MAX_NUMBER });
        let mut request = IdempotentRequest::new(Change::Append("".into()).request(session), |answer| {
            matches!(answer, Answer::Error { code: ErrorCode::SessionGap { .. } | ErrorCode::SessionExpired, .. })
        });
        match self.connection.run(&mut request)?.end {
            Answer::Error { code: ErrorCode::SessionGap { expected }, .. } => {
                (self.changes, self.committed_count) =
                    Changes::resume_with_replay(Session { client: token.session, seq: expected });
                self.committed_count += token.earlier_changes;
                Ok((self.committed_count, token.earlier_changes + expected.saturating_sub(1)))
            }
            other => {
                let text = if let Answer::Error { text, .. } = other { text } else { other.to_string() };
                Err(Failure::Failed(format!(
                    "--resume {token}: the session has expired ({text}); nothing was appended\nhelp: find the last \
                     appended line with `{}` or `get`, and append the rest",
                    self.connection.options.client_command("log")
                )))
            }
        }
    }

    /// Creates a writer that sends to the leader, or only to node N if the arguments contain `--node N`.
    pub fn from_arguments(options: &Options, arguments: &Arguments) -> Result<Writer, Failure> {
        Ok(Writer::new(options, options.selected_node(arguments)?.map_or(Target::Leader, Target::OneAsLeader)))
    }

    /// Returns true if this writer has the given target and the timeout in `options`.
    pub fn is_configured_for(&self, options: &Options, target: Target) -> bool {
        self.connection.route.whom == target && self.connection.options.timeout == options.timeout
    }

    /// See [`ClusterConnection::deadline`].
    pub fn set_deadline(&mut self, deadline: Option<Instant>) {
        self.connection.deadline = deadline;
    }

    /// Writes one change, and waits until it is committed. Returns the id of its log entry. The id is `None` if the
    /// change had to be retried and the store no longer has the id from the first attempt.
    pub fn write(&mut self, change: Change) -> Result<Option<EntryId>, Failure> {
        self.push(change);
        let mut committed = Vec::new();
        self.wait_for_commits(&mut committed)?;
        Ok(committed.pop().and_then(|committed| committed.id))
    }

    /// Returns true if the oldest pending change has been sent and may still be committed.
    pub fn may_be_committed(&self) -> bool {
        self.changes.may_be_committed()
    }

    /// Returns the number of changes that are not confirmed as committed yet.
    pub fn pending_count(&self) -> usize {
        self.changes.pending_count()
    }

    /// Queues a change. The caller must keep at most `changes::WINDOW` changes pending.
    pub fn push(&mut self, change: Change) {
        if self.pending_count() == 0 {
            self.connection.begin_request();
        }
        self.changes.push(change);
    }

    /// Sends the queued changes, and waits until at least one is committed. Appends the committed changes to
    /// `committed`. Some may have been appended even if the result is an error.
    pub fn wait_for_commits(&mut self, committed: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        // Restart the timeout, because the caller may have been blocked on its own I/O since the last call.
        self.connection.restart_timeout();
        let mut result = self.connection.run(&mut self.changes).map(Some);
        while let Some(outcome) = result.map_err(|failure| self.unconfirmed_error(failure.message()))? {
            self.handle_outcome(outcome, committed)?;
            // Block until the first commit. After that, process only the replies that have already arrived.
            result = match committed.is_empty() {
                true => self.connection.run(&mut self.changes).map(Some),
                false => self.connection.try_receive(&mut self.changes),
            };
        }
        self.connection.restart_timeout();
        Ok(())
    }

    fn handle_outcome(&mut self, outcome: Outcome, committed: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        match outcome {
            Outcome::SessionOpened(session) => self
                .on_session_opened
                .iter()
                .for_each(|callback| callback(ResumeToken { session, earlier_changes: self.committed_count })),
            Outcome::Committed(change) => {
                self.committed_count += 1;
                committed.push(change);
            }
            Outcome::Full(change, text) => {
                let reason = format!("not done: {}: {text}", preview(&change));
                return Err(Failure::Refused(match self.changes.possibly_appended() {
                    0 => reason,
                    count => format!("{reason}; {count} of the following writes may still be committed"),
                }));
            }
            Outcome::SessionExpired(change, text) if self.changes.has_lost_writes() => {
                return Err(self.unconfirmed_error(&format!(
                    "{text}. Its data was restored from a backup, or replaced\nhelp: run `{}` to see what is \
                     missing, and write it again",
                    verification_command(&change, &self.connection.options)
                )));
            }
            Outcome::SessionExpired(change, _) => {
                return Err(self.unconfirmed_error(&format!(
                    "it may have been sent before, and the cluster no longer knows the session; help: check with `{}` \
                     whether it was applied before you send it again",
                    verification_command(&change, &self.connection.options)
                )));
            }
        }
        Ok(())
    }

    /// Returns an error that lists the unconfirmed changes, states whether they may still be committed, and ends with
    /// `reason`.
    fn unconfirmed_error(&self, reason: &str) -> Failure {
        let Some(first) = self.changes.first() else { return Failure::Failed(reason.to_string()) };
        let others = match self.pending_count() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let accepted_count = if self.may_be_committed() { self.changes.possibly_appended() } else { 0 };
        let status = match (accepted_count, self.pending_count()) {
            (0, 1) => "no node accepted it, so it is not in the log".to_string(),
            (0, _) => "no node accepted them, so they are not in the log".to_string(),
            (1, 1) => "it may still be committed".to_string(),
            (accepted_count, total) => format!("{accepted_count} of {total} may still be committed"),
        };
        let prefix = if accepted_count == 0 { "not written" } else { "not confirmed" };
        Failure::Failed(format!("{prefix}: {}{others} ({status}): {reason}", preview(first)))
    }
}

/// Formats the change for an error message, truncated to [`PREVIEW_CHARS`] characters.
fn preview(change: &Change) -> String {
    match change {
        Change::Append(text) => quote(&cut(text, PREVIEW_CHARS)),
        Change::Write(_) => {
            let mut text = String::new();
            change.format_into(&mut text);
            cut(&text, PREVIEW_CHARS)
        }
    }
}

/// Returns the command with which the user can check whether the change was applied.
fn verification_command(change: &Change, options: &Options) -> String {
    match change {
        Change::Write(write) if &*write.key != LOG_KEY => {
            // Shell-quote an ordinary key. Escape a key with control characters, which must not reach the terminal.
            let key = if plain(&write.key) == *write.key { quote_word(&write.key) } else { quote(&write.key) };
            options.client_command(&format!("get {key}"))
        }
        _ => options.client_command("log"),
    }
}
