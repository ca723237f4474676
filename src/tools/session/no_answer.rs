//! Why a node did not answer.

use std::fmt;
use std::ops::Deref;

use crate::wire::client::{Answer, ErrorCode};

/// Why a node did not answer, or did not do what it was asked: `why` for the program, `words` for the user. It can be
/// used as a `&str`, which is its words.
#[derive(Clone, Debug)]
pub struct NoAnswer {
    pub why: Why,
    pub words: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// Its name does not resolve, as with a container that is stopped, or disconnected from the network.
    NoSuchName,
    /// Nothing listens there.
    Refused,
    /// It did not answer in time.
    Silent,
    /// It closed the connection.
    Closed,
    /// Its process has ended. Only `client cluster` can see that.
    Ended,
    /// It runs, but accepts no more connections.
    Crowded,
    /// It leads, but has not answered the request in time: it may reach no majority.
    Unconfirmed,
    /// It has refused a fault.
    Declined,
    /// Anything else: see the words.
    Other,
}

impl Why {
    fn words(self) -> &'static str {
        match self {
            Why::NoSuchName => "name does not resolve (stopped or disconnected)",
            Why::Refused => "connection refused",
            Why::Silent => "timed out",
            Why::Closed => "closed the connection",
            Why::Unconfirmed => "is the leader, but has not confirmed the request; it may lack a majority",
            Why::Crowded | Why::Declined | Why::Ended | Why::Other => "no answer",
        }
    }

    /// Is the node probably stopped? A container that is disconnected from the network looks the same.
    pub fn is_stopped(self) -> bool {
        matches!(self, Why::NoSuchName | Why::Refused)
    }

    /// The fix; `None`: the usual one, which is to start the node.
    pub fn help(self) -> Option<&'static str> {
        let help =
            "help: too many clients are connected. Close some, or raise the nodes' limit of open files (ulimit -n)";
        (self == Why::Crowded).then_some(help)
    }
}

impl From<Why> for NoAnswer {
    fn from(why: Why) -> NoAnswer {
        NoAnswer { why, words: why.words().to_string() }
    }
}

impl From<String> for NoAnswer {
    fn from(words: String) -> NoAnswer {
        NoAnswer { why: Why::Other, words }
    }
}

impl From<&str> for NoAnswer {
    fn from(words: &str) -> NoAnswer {
        words.to_string().into()
    }
}

/// An answer that is no success.
impl From<&Answer> for NoAnswer {
    fn from(answer: &Answer) -> NoAnswer {
        let why = match answer {
            Answer::Error { code: ErrorCode::TooManyConnections, .. } => Why::Crowded,
            _ => Why::Other,
        };
        NoAnswer { why, words: answer.to_string() }
    }
}

impl NoAnswer {
    /// The node has refused a fault, with these words.
    pub fn declined(how: &str) -> NoAnswer {
        NoAnswer { why: Why::Declined, words: format!("refused: {how}") }
    }

    /// The same with the address before the words.
    pub fn at(self, address: &str) -> NoAnswer {
        NoAnswer { words: format!("{address}: {}", self.words), ..self }
    }

    /// The same with the address after the words.
    pub fn then_at(self, address: &str) -> NoAnswer {
        NoAnswer { words: format!("{} ({address})", self.words), ..self }
    }
}

impl Deref for NoAnswer {
    type Target = str;

    fn deref(&self) -> &str {
        &self.words
    }
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words)
    }
}
