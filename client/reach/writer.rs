//! Performs exactly-once writes and formats their errors. [`Changes`] decides which requests to send.

use std::fmt;

use raft_lab::session::change::Change;
use raft_lab::session::changes::{Changes, CommittedChange, Outcome};
use raft_lab::session::endpoints::Whom;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::question::Question;
use raft_lab::text::{MAX_NUMBER, cut, number, plain, quote};
use raft_lab::types::field::client_id;
use raft_lab::types::{ClientId, EntryId, LOG_KEY, Session};
use raft_lab::wire::client::{Answer, ErrorCode};

use crate::reach::leader::ClusterConnection;
use crate::terminal::container::Runner;
use crate::terminal::options::{Arguments, Options};
use crate::terminal::output::Failure;
use crate::terminal::shell::word;

/// How many characters of a change a message shows: enough to recognize it.
const SHOWN_CHARS: usize = 60;

/// One line per change: `ok 2@1 "SET 5"`.
pub fn summary(done: &[CommittedChange]) -> String {
    let mut lines = String::new();
    for CommittedChange { id, change } in done {
        let id = id.map(|id| format!("{id} ")).unwrap_or_default();
        lines.push_str(&format!("ok {id}"));
        change.push(&mut lines);
        lines.push('\n');
    }
    lines
}

/// The value of `--resume`: the session in which a program was cut off, like `17-9f3a01c2d4e5f607`. `+912` after it
/// says that 912 changes were made in earlier sessions.
#[derive(Clone, Copy)]
pub struct Resume {
    session: ClientId,
    before: u64,
}

impl Resume {
    pub fn read(given: &str) -> Option<Resume> {
        let (session, before) = given.split_once('+').unwrap_or((given, "0"));
        Some(Resume { session: client_id(session)?, before: number(before)? })
    }
}

impl fmt::Display for Resume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.session)?;
        if self.before > 0 { write!(f, "+{}", self.before) } else { Ok(()) }
    }
}

/// Makes changes in one session, in order.
pub struct Writer {
    leader: ClusterConnection,
    changes: Changes,
    /// How many changes are made, with those of the program that this one resumes.
    done: u64,
    /// Is called when a session begins, with the value for `--resume`. For callers that can read their input again from
    /// the beginning.
    pub resumable: Option<fn(Resume)>,
}

impl Writer {
    pub fn new(options: &Options, whom: Whom) -> Writer {
        Writer { leader: ClusterConnection::new(options, whom), changes: Changes::default(), done: 0, resumable: None }
    }

    /// For changes that do not depend on each other.
    pub fn independent(options: &Options, whom: Whom) -> Writer {
        Writer { changes: Changes::independent(), ..Writer::new(options, whom) }
    }

    /// Goes on where another program was cut off. Returns how many changes the caller must leave out.
    pub fn resume(&mut self, from: Resume) -> Result<u64, Failure> {
        // This number is far ahead, so the store refuses it, and says which number it expects.
        let session = Some(Session { client: from.session, seq: MAX_NUMBER });
        let mut question = Question::new(Change::Append("".into()).request(session), |answer| {
            matches!(answer, Answer::Error { code: ErrorCode::SessionGap { .. } | ErrorCode::SessionExpired, .. })
        });
        match self.leader.run(&mut question)?.end {
            Answer::Error { code: ErrorCode::SessionGap { expected }, .. } => {
                (self.changes, self.done) = Changes::resume_before(Session { client: from.session, seq: expected });
                self.done += from.before;
                Ok(self.done)
            }
            expired => {
                let text = if let Answer::Error { text, .. } = expired { text } else { expired.to_string() };
                Err(Failure::NotDone(format!(
                    "--resume {from}: the session has expired ({text}); nothing was appended\nhelp: find the last \
                     appended line with `{}` or `get`, and append the rest",
                    self.leader.options.runner().client("log")
                )))
            }
        }
    }

    /// With `--node N` only that node; otherwise the leader, whichever node that is.
    pub fn asked_for(options: &Options, arguments: &Arguments) -> Result<Writer, Failure> {
        Ok(Writer::new(options, options.node(arguments)?.map_or(Whom::Leader, Whom::OneAsLeader)))
    }

    /// Does it ask these nodes, with this time-out?
    pub fn is_for(&self, options: &Options, whom: Whom) -> bool {
        self.leader.route.whom == whom && self.leader.options.timeout == options.timeout
    }

    /// Makes one change, and waits until it is committed. Returns the id of its entry, or `None` if the store has
    /// forgotten that.
    pub fn write(&mut self, change: Change) -> Result<Option<EntryId>, Failure> {
        self.push(change);
        let mut done = Vec::new();
        self.advance(&mut done)?;
        Ok(done.pop().and_then(|done| done.id))
    }

    /// May a copy of the first unfinished change still be committed?
    pub fn may_still_come(&self) -> bool {
        self.changes.may_be_committed()
    }

    /// How many changes are not committed yet.
    pub fn waiting(&self) -> usize {
        self.changes.waiting()
    }

    /// Takes one more change. There is room for `WINDOW` at a time.
    pub fn push(&mut self, change: Change) {
        if self.waiting() == 0 {
            self.leader.begin();
        }
        self.changes.push(change);
    }

    /// Sends what was not sent yet, and waits for at least one answer. Committed changes go into `done`, also before a
    /// failure.
    pub fn advance(&mut self, done: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        // The time since the last call does not count: the caller may have waited for its input, or its output.
        self.leader.restart_timeout();
        let mut outcome = self.leader.run(&mut self.changes).map(Some);
        while let Some(next) = outcome.map_err(|failure| self.not_confirmed(failure.words()))? {
            self.note(next, done)?;
            outcome = match done.is_empty() {
                true => self.leader.run(&mut self.changes).map(Some),
                false => self.leader.arrived(&mut self.changes),
            };
        }
        self.leader.restart_timeout();
        Ok(())
    }

    fn note(&mut self, outcome: Outcome, done: &mut Vec<CommittedChange>) -> Result<(), Failure> {
        match outcome {
            Outcome::SessionOpened(session) => {
                self.resumable.iter().for_each(|say| say(Resume { session, before: self.done }))
            }
            Outcome::Committed(change) => {
                self.done += 1;
                done.push(change);
            }
            Outcome::Full(change, text) => {
                let why = format!("not done: {}: {text}", in_short(&change));
                return Err(Failure::Refused(match self.changes.taken() {
                    0 => why,
                    more => format!("{why}; {more} of the following writes may still be committed"),
                }));
            }
            Outcome::SessionExpired(change, text) if self.changes.has_lost() => {
                return Err(self.not_confirmed(&format!(
                    "{text}. Its data was restored from a backup, or replaced\nhelp: run `{}` to see what is \
                     missing, and write it again",
                    look(&change, self.leader.options.runner())
                )));
            }
            Outcome::SessionExpired(change, _) => {
                return Err(self.not_confirmed(&format!(
                    "it may have been sent before, and the cluster no longer knows the session; help: check with `{}` \
                     whether it was applied before you send it again",
                    look(&change, self.leader.options.runner())
                )));
            }
        }
        Ok(())
    }

    /// The error that says which changes are not confirmed, whether they may still be committed, and `why`.
    fn not_confirmed(&self, why: &str) -> Failure {
        let Some(first) = self.changes.first() else { return Failure::NotDone(why.to_string()) };
        let others = match self.waiting() - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let taken = if self.may_still_come() { self.changes.taken() } else { 0 };
        let chance = match (taken, self.waiting()) {
            (0, 1) => "no node accepted it, so it is not in the log".to_string(),
            (0, _) => "no node accepted them, so they are not in the log".to_string(),
            (1, 1) => "it may still be committed".to_string(),
            (taken, all) => format!("{taken} of {all} may still be committed"),
        };
        let outcome = if taken == 0 { "not written" } else { "not confirmed" };
        Failure::NotDone(format!("{outcome}: {}{others} ({chance}): {why}", in_short(first)))
    }
}

/// The change as an error message shows it: the first [`SHOWN_CHARS`] characters.
fn in_short(change: &Change) -> String {
    match change {
        Change::Append(text) => quote(&cut(text, SHOWN_CHARS)),
        Change::Write(_) => {
            let mut words = String::new();
            change.push(&mut words);
            cut(&words, SHOWN_CHARS)
        }
    }
}

/// The command that shows whether the change was made.
fn look(change: &Change, runner: Runner) -> String {
    match change {
        Change::Write(write) if &*write.key != LOG_KEY => {
            // A key may hold control characters: a terminal must not get them.
            let key = if plain(&write.key) == *write.key { word(&write.key) } else { quote(&write.key) };
            runner.client(&format!("get {key}"))
        }
        _ => runner.client("log"),
    }
}
