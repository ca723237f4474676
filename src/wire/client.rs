//! The requests of clients and the answers of nodes. A client need not wait for an answer before its next request: the
//! answers come in the order of the requests.
//!
//! ```text
//! append "x"                          ok 3@1 · redirect … · error … · unknown 3@1 …
//! append 17-9f3a01c2d4e5f607 5 "x"    the same; applied once however often it is sent
//! put "a" "cat" "dog"                 ok 4@1 · …, with a session as above
//! append-to "a" "mouse"               ok 5@1 · …, with a session as above
//! get "a" · get "a" from=3 local      lines like value "cat", then end-of-values next=4 total=3 changed=5@1 …
//!                                     · no-key "a" …
//! keys · keys from "b" local          lines like key "a" values=3, then end-of-keys …
//! readmit node_3                      ok 9@2 · error not-refused …
//! session                             session 17-9f3a01c2d4e5f607
//! log · log from=5 · log from=5 local lines like 2@1 "SET 5", then end next=6 commit=9
//! status                              status node=node_1 role=leader term=3 …
//! disk                                disk syncing=2.3
//! timers                              timers election-timeout-ms=6000-10000
//! watch · watch past · watch marks    ok watching node_1, then the lines of its log for ever
//! fault cut 2 3 · fault pause 5s · …  ok fault · error faults-off …; see [`fault`](super::fault) for the words
//! faults                              those in force, lines like fault cut 2 3, then end-of-faults
//! ```
//!
//! An answer of many lines ends with a line that begins with `end`. Bad input gets one `error …` line, then the
//! connection is closed.

use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use super::entry::{APPEND_TO, KEY, PUT, SESSION, TEXT, push_string};
use super::fault::{Fault, read_fault};
use super::lines::LineError;
pub use super::status::NodeStatus;
use super::status::STATUS;
use crate::settings::cluster::check_address;
use crate::text::{Field, Fields, Form, TextError, Tokens, lines, one_of, plain, shorten, unplain};
use crate::types::field::{push_id, read_real_id, real_id};
use crate::types::{ClientId, Command, EntryId, Index, KeyWrite, NodeId, Session, WriteKind};

/// The most strings in one page of `log`.
pub const LOG_PAGE: usize = 1000;
/// The most strings in one page of `get`, and the most keys in one page of `keys`.
pub const GET_PAGE: usize = 4096;
pub const KEYS_PAGE: usize = 1000;
/// The most text in one page of `log` or `get`, in bytes on the wire. A longer string has a page of its own.
pub const PAGE_BYTES: usize = 256 * 1024;

/// A sync that takes longer than this means a slow disk. etcd warns at the same limit.
pub const SLOW_SYNC: Duration = Duration::from_secs(1);

/// A client's request. The leader answers a read, with all that was committed before it. With `local` the
/// node that was asked answers, with what it knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Append a string; with a session, at most once.
    Append { session: Option<Session>, text: Arc<str> },
    /// Change the list of a key; with a session, at most once.
    Write { session: Option<Session>, write: Arc<KeyWrite> },
    /// A page of the list of a key, from its string number `from` on (numbers start at 1).
    Get { key: Arc<str>, from: u64, local: bool },
    /// A page of the keys that have a list, in the order of their bytes, from this one on.
    Keys { from: Option<Arc<str>>, local: bool },
    /// Trust the node again, with the disk that it has come back with.
    Readmit { node: NodeId },
    /// An id for a new session.
    Session,
    /// A page of the committed strings of the lab's log, from this index on.
    Log { from: Index, local: bool },
    /// The node's state.
    Status,
    /// How long the node has been waiting for its disk.
    Disk,
    /// The lines of the node's log as they come; with `past`, first the lines that the node still remembers; with
    /// `marks`, each with its [`Mark`](crate::event::mark::Mark).
    Watch { past: bool, marks: bool },
    /// Break the node in this way, if it was started with faults on.
    Fault(Fault),
    /// The faults that are in force at the node.
    Faults,
}

impl Request {
    /// The request that puts this command into the log. `None`: only a leader appends such a command.
    pub fn for_command(command: Command) -> Option<Request> {
        match command {
            Command::Append { session, text } => Some(Request::Append { session, text }),
            Command::Write { session, write } => Some(Request::Write { session, write }),
            Command::Noop | Command::Names(_) | Command::Readmit { .. } => None,
        }
    }

    /// Does it change anything? All other requests are questions.
    pub fn is_change(&self) -> bool {
        matches!(self, Request::Append { .. } | Request::Write { .. } | Request::Readmit { .. } | Request::Fault(_))
    }

    /// Can only the leader answer this? The answer must contain everything that was committed before the request.
    pub fn is_read(&self) -> bool {
        matches!(
            self,
            Request::Get { local: false, .. } | Request::Keys { local: false, .. } | Request::Log { local: false, .. }
        )
    }

    /// Appends the request to a line, without `\n`.
    pub fn encode(&self, out: &mut String) {
        out.push_str(self.first_words());
        self.push_fields(out);
    }

    /// Reads a request. `from=1` is left out: `log from=1` is `log`.
    pub fn decode(line: &str) -> Result<Request, TextError> {
        let tokens = &mut Tokens::new(line);
        let command = tokens.kind();
        tokens.about(command);
        let request = Request::take_fields(command, tokens)?;
        tokens.end().map(|()| request)
    }
}

lines! { Request:
    "append" Append { session, text } = [SESSION session TEXT text];
    "put" Write { session, write } if (write.kind == WriteKind::Put) = [SESSION session PUT write];
    "append-to" Write { session, write } = [SESSION session APPEND_TO write];
    "get" Get { key, from, local } = [KEY key FROM from LOCAL local];
    "keys from" Keys { from: Some(from), local } = [KEY from LOCAL local];
    "keys" Keys { from: None, local } = [LOCAL local];
    "session" Session {} = [];
    "log" Log { from, local } = [FROM from LOCAL local];
    "status" Status {} = [];
    "disk" Disk {} = [];
    "watch past marks" Watch { past: true, marks: true } = [];
    "watch past" Watch { past: true, marks: false } = [];
    "watch marks" Watch { past: false, marks: true } = [];
    "watch" Watch { past: false, marks: false } = [];
    "readmit" Readmit { node } = ["" node];
    "fault" Fault(fault) = [FAULT fault];
    "faults" Faults {} = [];
}

/// `from=5`: the list is sent from its string 5 on. 1 is left out.
const FROM: Form<u64> = Form {
    push: |from, out| {
        if *from != 1 {
            from.push_field("from=", out);
        }
    },
    take: |tokens| match tokens.peek() {
        "" | "local" => Ok(1),
        "from=0" => Err(tokens.expected("from=", "at least 1", "0")),
        _ => tokens.field("from="),
    },
};
/// `local` at the end of the line, or nothing.
const LOCAL: Form<bool> = Form {
    push: |local, out| out.push_str(if *local { " local" } else { "" }),
    take: |tokens| if tokens.is_empty() { Ok(false) } else { tokens.literal("local").map(|()| true) },
};

/// Why a request was not done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCode {
    /// No leader is known; an election may be on its way. Or the node is not ready for a local read. Try again, here or
    /// elsewhere.
    NoLeader,
    /// Too many requests already wait. Try again later.
    Busy,
    /// No majority has taken the entry in time: it may still be committed. Or no majority has confirmed a read; then
    /// the read gets no other answer. The connection is closed.
    Unconfirmed,
    /// The session was evicted, or is too old to be known: the node does not know whether the request was applied.
    SessionExpired,
    /// An earlier request of the session has not been applied; `expected` is the next number.
    SessionGap { expected: u64 },
    /// The request was applied, but the node no longer has its answer.
    SessionForgotten,
    /// The list of the key, or all lists together, would grow beyond the limit: nothing changed.
    Full,
    /// The node is trusted already, or has not come back.
    NotRefused,
    /// The node cannot be readmitted at present.
    CannotReadmit,
    /// The first word of the line is no command.
    UnknownCommand,
    /// The line cannot be read; the connection is closed.
    BadRequest,
    /// The connection is refused: too many are open.
    TooManyConnections,
    /// A `hello` that names another cluster size, or a node that is not another member; or a fault that names such a
    /// node.
    NotThisCluster,
    /// A `hello` of a process whose disk belongs to another cluster, or of a second process with the same node number.
    OtherIdentity,
    /// The node was started without `--faults on`: nothing was done.
    FaultsOff,
    /// A code that this program does not know. The text begins with it.
    Other,
}

lines! { ErrorCode:
    "no-leader" NoLeader {} = [];
    "busy" Busy {} = [];
    "unconfirmed" Unconfirmed {} = [];
    "session-expired" SessionExpired {} = [];
    "session-gap" SessionGap { expected } = [EXPECTED expected];
    "session-forgotten" SessionForgotten {} = [];
    "full" Full {} = [];
    "not-refused" NotRefused {} = [];
    "cannot-readmit" CannotReadmit {} = [];
    "unknown-command" UnknownCommand {} = [];
    "bad-request" BadRequest {} = [];
    "too-many-connections" TooManyConnections {} = [];
    "not-this-cluster" NotThisCluster {} = [];
    "other-identity" OtherIdentity {} = [];
    "faults-off" FaultsOff {} = [];
    "" Other {} = [];
}

/// The code. [`ErrorCode::Other`] has no word of its own: the text that follows begins with the unknown code.
const CODE: Form<ErrorCode> = Form {
    push: |code, out| {
        if *code != ErrorCode::Other {
            out.extend([" ", code.first_words()]);
            code.push_fields(out);
        }
    },
    take: |tokens| match tokens.peek() {
        "" => Err(tokens.wanted("a code", tokens.clone().rest())),
        word if ErrorCode::ROWS.contains(&word) => ErrorCode::take_fields(tokens.kind(), tokens),
        _ => Ok(ErrorCode::Other),
    },
};

const EXPECTED: Form<u64> = Form {
    push: |number, out| _ = write!(out, " expected {number}"),
    take: |tokens| tokens.literal("expected").and_then(|()| tokens.value("the expected number")),
};

/// How fresh an answer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The last entry that the answering node has applied.
    pub applied: Index,
    /// How long ago it last heard a leader, or as leader a majority. `None`: not since it started.
    pub heard: Option<Duration>,
}

const SEEN: Form<Seen> = Form {
    push: |seen, out| {
        seen.applied.push_field("applied=", out);
        seen.heard.push_field("heard=", out);
    },
    take: |tokens| {
        Ok(Seen { applied: Field::take_field(tokens, "applied=")?, heard: Field::take_field(tokens, "heard=")? })
    },
};

/// A node's answer, line by line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The string is committed, as this entry.
    Appended(EntryId),
    /// The node took the string as this entry. Whether the entry will be committed is not known yet.
    Unknown { id: EntryId, why: String },
    /// Ask the leader.
    Redirect { leader: NodeId, address: String },
    /// The request was not done.
    Error { code: ErrorCode, text: String },
    /// The new session.
    Session(ClientId),
    /// One string of `log`.
    Entry { id: EntryId, text: Arc<str> },
    /// The end of a page of `log`: ask for `next` to go on. After the last committed string `next` is `commit + 1`.
    End { next: Index, commit: Index },
    /// One string of `get`.
    Value(Arc<str>),
    /// The end of a page of `get`: `next` is the number to ask from to go on, `total + 1` at the end of the list.
    /// `changed` is the last entry that changed the list.
    EndOfValues { next: u64, total: u64, changed: EntryId, seen: Seen },
    /// `get`: there is no such key.
    NoKey { key: Arc<str>, seen: Seen },
    /// One key of `keys`, and how many strings its list has.
    Key { key: Arc<str>, values: u64 },
    /// The end of a page of `keys`: ask from `next` to go on; `None` at the end.
    EndOfKeys { next: Option<Arc<str>>, seen: Seen },
    /// The state of the node.
    Status(Box<NodeStatus>),
    /// How long the node's current sync has taken so far, in tenths of a second; zero if there is none.
    Disk { syncing: Duration },
    /// Lines of the log follow; the first `past` of them are from before the request.
    Watching { node: NodeId, past: u64 },
    /// The fault is active now; for a pause or a crash: it comes now.
    Faulted,
    /// One line of `faults`: this is in force.
    InForce(Fault),
    /// The end of `faults`.
    EndOfFaults,
    /// For a person at the port: the possible requests.
    Help,
}

/// The answer to a person's `help`.
const HELP: &str =
    "one request per line: append \"text\" | put \"key\" \"value\" … | get \"key\" | keys | log | status | watch";

const NOT_READY: &str = "not ready: ";
pub(crate) const UNFINISHED_LINE: &str = "waiting for the end of the line";

impl Answer {
    pub fn error(code: ErrorCode, text: &str) -> Answer {
        Answer::Error { code, text: text.to_string() }
    }

    /// The answer to a local read at a node whose copy may lack its data. Released clients retry after `no-leader`.
    pub(crate) fn not_ready(why: &str) -> Answer {
        Answer::error(ErrorCode::NoLeader, &format!("{NOT_READY}{why}"))
    }

    /// The reason, if this answer says that the node is not ready for a local read.
    #[doc(hidden)]
    pub fn why_not_ready(&self) -> Option<&str> {
        if let Answer::Error { code: ErrorCode::NoLeader, text } = self { text.strip_prefix(NOT_READY) } else { None }
    }

    /// Has the node given up reading a request, for lack of time or memory? The same line may succeed later.
    #[doc(hidden)]
    pub fn is_incomplete_request(&self) -> bool {
        let Answer::Error { code: ErrorCode::BadRequest, text } = self else { return false };
        text.ends_with(UNFINISHED_LINE) || *text == LineError::NoRoom.to_string()
    }

    /// The answer to a line that [`Request::decode`] could not read.
    pub fn refusing(line: &str, error: &TextError) -> Answer {
        // A node also understands the `hello` of its peers.
        let commands = [Request::kinds(), vec!["hello"]].concat();
        let (code, text) = match Tokens::new(line).peek() {
            "" => (ErrorCode::BadRequest, format!("expected {}, found {}", one_of(&commands), shorten(line))),
            command if commands.contains(&command) => (ErrorCode::BadRequest, error.to_string()),
            command => (ErrorCode::UnknownCommand, format!("{}: expected {}", shorten(command), one_of(&commands))),
        };
        Answer::Error { code, text }
    }

    /// Appends the answer to a line, without `\n`.
    pub fn encode(&self, out: &mut String) {
        out.push_str(self.first_words());
        self.push_fields(out);
        if *self == Answer::Help {
            out.extend([" ", HELP]);
        }
    }

    /// Reads one line of an answer, and skips the fields that it does not know.
    pub fn decode(line: &str) -> Result<Answer, TextError> {
        let mut tokens = Tokens::new(line);
        let first = tokens.peek();
        tokens.about(first);
        // The line of an entry begins with its id, not with a word.
        let kind = if real_id(first).is_some() { "" } else { tokens.word("an answer")? };
        tokens.fields_by_name();
        Answer::take_fields(kind, &mut tokens)
    }
}

/// The line of the protocol.
impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = String::new();
        self.encode(&mut line);
        f.write_str(&line)
    }
}

lines! { Answer:
    "ok watching" Watching { node, past } = ["" node PAST past];
    "ok fault" Faulted {} = [];
    "ok" Appended(id) = [ID id];
    "unknown" Unknown { id, why } = [ID id WORDS why];
    "redirect" Redirect { leader, address } = ["" leader ADDRESS address];
    "error" Error { code, text } = [CODE code WORDS text];
    "session" Session(client) = ["" client];
    "" Entry { id, text } = [FIRST_ID id STRING text];
    "end" End { next, commit } = ["next=" next "commit=" commit];
    "value" Value(text) = [STRING text];
    "end-of-values" EndOfValues { next, total, changed, seen } =
        ["next=" next "total=" total "changed=" changed SEEN seen];
    "no-key" NoKey { key, seen } = [KEY key SEEN seen];
    "key" Key { key, values } = [KEY key "values=" values];
    "end-of-keys next" EndOfKeys { next: Some(next), seen } = [KEY next SEEN seen];
    "end-of-keys" EndOfKeys { next: None, seen } = [SEEN seen];
    "status" Status(status) = [STATUS status];
    "disk" Disk { syncing } = ["syncing=" syncing];
    "fault" InForce(fault) = [FAULT fault];
    "end-of-faults" EndOfFaults {} = [];
    "help" Help {} = [];
}

const ID: Form<EntryId> = Form { push: |id, out| id.push_field("", out), take: read_real_id };
/// The same at the beginning of a line, so without a space.
const FIRST_ID: Form<EntryId> = Form { push: |id, out| push_id(out, *id), take: read_real_id };
/// `past=5`. 0 is left out.
const PAST: Form<u64> = Form {
    push: |past, out| {
        if *past != 0 {
            past.push_field("past=", out);
        }
    },
    take: |tokens| Ok(Fields::new(tokens).find("past=")?.unwrap_or(0)),
};
/// `host:port`. Whether the host exists is not checked.
const ADDRESS: Form<String> = Form {
    push: |address, out| out.extend([" ", address]),
    take: |tokens| {
        let address = |word: &str| check_address(word).is_ok().then(|| word.to_string());
        tokens.read_word("the leader's address", "host:port", address)
    },
};

const STRING: Form<Arc<str>> = Form { push: push_string, take: |tokens| Ok(Arc::from(&*tokens.string("the string")?)) };
/// The words at the end of a line, if there are any.
const WORDS: Form<String> = Form {
    push: |words, out| {
        if !words.is_empty() {
            out.extend([" ", &plain(words)]);
        }
    },
    take: |tokens| match tokens.rest().strip_prefix(' ') {
        None => Ok(String::new()),
        Some("") => Err(tokens.error("expected words after the last space, found nothing")),
        Some(words) => unplain(words).map(|words| words.into_owned()).map_err(|error| tokens.error(error)),
    },
};
const FAULT: Form<Fault> = Form { push: |fault, out| out.extend([" ", &fault.to_string()]), take: read_fault };

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
