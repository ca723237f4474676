//! The requests of a client and the meaning of their answers, whichever node gets them.

use crate::wire::client::{Answer, ErrorCode, Request};

pub trait Exchange {
    type Outcome;

    /// There is a new connection: all unanswered requests must be sent again.
    fn reconnected(&mut self);

    /// The requests that the present connection has not had yet. From now on they count as sent.
    fn unsent(&mut self) -> Vec<Request>;

    /// Takes one line of an answer.
    fn heard(&mut self, answer: Answer) -> Heard<Self::Outcome>;

    /// May a change that was sent still be committed, even if the client ends now?
    fn may_be_committed(&self) -> bool;
}

/// What a line of an answer means.
pub enum Heard<T> {
    Done(T),
    /// More lines follow.
    More,
    /// Send all unanswered requests again on a new connection, for this reason.
    Retry(String),
    /// This is not the expected answer. [`Route`](super::route::Route) decides whether to try again.
    Unexpected(Answer),
}

impl<T> Heard<T> {
    /// Passes a complete answer on to `next`.
    pub(crate) fn and_then<U>(self, next: impl FnOnce(T) -> Heard<U>) -> Heard<U> {
        match self {
            Heard::Done(outcome) => next(outcome),
            Heard::More => Heard::More,
            Heard::Retry(why) => Heard::Retry(why),
            Heard::Unexpected(answer) => Heard::Unexpected(answer),
        }
    }
}

/// Does this answer say that the node has not taken the request into its log?
pub(super) fn refuses(answer: &Answer) -> bool {
    use ErrorCode::{BadRequest, Busy, CannotReadmit, NoLeader, TooManyConnections, UnknownCommand};
    match answer {
        Answer::Redirect { .. } => true,
        Answer::Error { code, .. } => {
            matches!(code, BadRequest | Busy | CannotReadmit | NoLeader | TooManyConnections | UnknownCommand)
        }
        _ => false,
    }
}
