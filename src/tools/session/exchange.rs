//! The interface between a client operation (an [`Exchange`]), such as a read or a series of writes, and the
//! [`Route`](super::route::Route), which selects the node to talk to.
//!
//! The route calls `on_reconnect` once it has a connection, `take_requests` to get the requests to send, and `on_reply`
//! for each line of a reply. Such a line is an [`Answer`], for example `ok 2@1` or `redirect node_1 node_1:1234`.

use crate::wire::client::{Answer, ErrorCode, Request};

/// A client operation: produces requests and interprets the replies, regardless of which node serves them.
pub trait Exchange {
    type Outcome;

    /// Called for each new connection. All unanswered requests must be sent again.
    fn on_reconnect(&mut self);

    /// Returns the requests not yet sent on the current connection, and marks them as sent. So the caller must send
    /// them: a second call does not return them again.
    fn take_requests(&mut self) -> Vec<Request>;

    /// Advances the operation by one line of a reply. Call it once for each line, in order.
    fn on_reply(&mut self, answer: Answer) -> ReplyProgress<Self::Outcome>;

    /// Returns whether a write that was already sent may still be committed, even if the client exits now.
    fn may_be_committed(&self) -> bool;
}

/// The result of [`Exchange::on_reply`]: the state of the operation after one line of a reply.
pub enum ReplyProgress<T> {
    /// The reply is complete, with this outcome.
    Done(T),
    /// There is no outcome yet. More reply lines are needed.
    More,
    /// All unanswered requests must be resent on a new connection, for this reason.
    Retry(String),
    /// The reply was not the expected one. [`Route`](super::route::Route) decides whether to retry.
    Unexpected(Answer),
}

impl<T> ReplyProgress<T> {
    /// Calls `next` with the outcome if the reply is complete, and passes the other variants through.
    pub(crate) fn and_then<U>(self, next: impl FnOnce(T) -> ReplyProgress<U>) -> ReplyProgress<U> {
        match self {
            ReplyProgress::Done(outcome) => next(outcome),
            ReplyProgress::More => ReplyProgress::More,
            ReplyProgress::Retry(reason) => ReplyProgress::Retry(reason),
            ReplyProgress::Unexpected(answer) => ReplyProgress::Unexpected(answer),
        }
    }
}

/// Returns whether `answer` proves that the node has not appended the request to its log.
pub(super) fn is_rejection(answer: &Answer) -> bool {
    use ErrorCode::{BadRequest, Busy, CannotReadmit, NoLeader, TooManyConnections, UnknownCommand};
    match answer {
        Answer::Redirect { .. } => true,
        Answer::Error { code, .. } => {
            matches!(code, BadRequest | Busy | CannotReadmit | NoLeader | TooManyConnections | UnknownCommand)
        }
        _ => false,
    }
}
