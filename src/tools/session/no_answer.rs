//! [`NoAnswer`] is the error for a request that a node did not serve. It has a message for the user, such as
//! `connection refused`, and a [`NoAnswerKind`], by which the client decides what to do or to advise.

use std::fmt;
use std::ops::Deref;

use crate::wire::client::{Answer, ErrorCode};

/// The error for a request that a node did not answer or did not execute. Dereferences to the message.
#[derive(Clone, Debug)]
pub struct NoAnswer {
    /// The kind of error.
    pub kind: NoAnswerKind,
    /// The message for the user.
    pub message: String,
}

/// The kind of a [`NoAnswer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswerKind {
    /// The host name does not resolve, for example because the container is stopped or disconnected.
    NoSuchName,
    /// The connection was refused.
    Refused,
    /// The node did not reply in time.
    TimedOut,
    /// The node closed the connection.
    Closed,
    /// The node's process has exited. Only the command `client cluster`, which starts the processes, can detect this.
    ProcessExited,
    /// The node is running, but has reached its connection limit.
    TooManyConnections,
    /// The node is the leader, but did not reply in time. It may be unable to reach a majority.
    Unconfirmed,
    /// The node rejected a fault injection command, such as a simulated crash.
    FaultRejected,
    /// The reply did not come from a node, but from a web server for example.
    OtherService,
    /// The node belongs to another cluster than a majority of the addresses.
    OtherCluster,
    /// The node was not asked, because this program could not get a socket, a thread or memory.
    OutOfResources,
    /// Any other error. See the message.
    Other,
}

impl NoAnswerKind {
    /// Returns the message that is used if the error is created from its kind alone.
    fn default_message(self) -> &'static str {
        match self {
            NoAnswerKind::NoSuchName => "name does not resolve (stopped or disconnected)",
            NoAnswerKind::Refused => "connection refused",
            NoAnswerKind::TimedOut => "timed out",
            NoAnswerKind::Closed => "closed the connection",
            NoAnswerKind::Unconfirmed => "is the leader, but has not confirmed the request; it may lack a majority",
            NoAnswerKind::OtherService => "another service answers",
            NoAnswerKind::OtherCluster => "belongs to another cluster",
            NoAnswerKind::OutOfResources => "this program has run out of resources",
            NoAnswerKind::TooManyConnections
            | NoAnswerKind::FaultRejected
            | NoAnswerKind::ProcessExited
            | NoAnswerKind::Other => "no answer",
        }
    }

    /// Returns whether the node is probably stopped. A container that is disconnected from the network looks the same.
    pub fn is_stopped(self) -> bool {
        matches!(self, NoAnswerKind::NoSuchName | NoAnswerKind::Refused)
    }

    /// Returns a hint for the user. Returns `None` if the caller should give its default advice, which is to start the
    /// node.
    pub fn help(self) -> Option<&'static str> {
        match self {
            NoAnswerKind::TooManyConnections => Some(
                "help: too many clients are connected. Close some, or raise the nodes' limit of open files (ulimit -n)",
            ),
            NoAnswerKind::OutOfResources => {
                Some("help: try again, or raise the limits of this program (see `ulimit -a`)")
            }
            NoAnswerKind::OtherService => Some(
                "help: check the addresses in --cluster or CLUSTER: they must be the nodes' own ports, not HTTP ports",
            ),
            _ => None,
        }
    }
}

impl From<NoAnswerKind> for NoAnswer {
    fn from(kind: NoAnswerKind) -> NoAnswer {
        NoAnswer { kind, message: kind.default_message().to_string() }
    }
}

impl From<String> for NoAnswer {
    fn from(message: String) -> NoAnswer {
        NoAnswer { kind: NoAnswerKind::Other, message }
    }
}

impl From<&str> for NoAnswer {
    fn from(message: &str) -> NoAnswer {
        NoAnswer::from(message.to_string())
    }
}

/// Converts a node's error reply.
impl From<&Answer> for NoAnswer {
    fn from(answer: &Answer) -> NoAnswer {
        let kind = match answer {
            Answer::Error { code: ErrorCode::TooManyConnections, .. } => NoAnswerKind::TooManyConnections,
            _ => NoAnswerKind::Other,
        };
        NoAnswer { kind, message: answer.to_string() }
    }
}

impl NoAnswer {
    /// Creates the error for a node that rejected a fault injection command.
    pub fn fault_rejected(reason: &str) -> NoAnswer {
        NoAnswer { kind: NoAnswerKind::FaultRejected, message: format!("refused: {reason}") }
    }

    /// Prefixes the message with `address`.
    pub fn prepend_address(self, address: &str) -> NoAnswer {
        NoAnswer { message: format!("{address}: {}", self.message), ..self }
    }

    /// Appends `address` to the message, in parentheses.
    pub fn append_address(self, address: &str) -> NoAnswer {
        NoAnswer { message: format!("{} ({address})", self.message), ..self }
    }
}

impl Deref for NoAnswer {
    type Target = str;

    fn deref(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
