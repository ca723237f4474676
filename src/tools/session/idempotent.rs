//! A client operation with a single request that is safe to resend (*idempotent*), such as a read.
//!
//! The operation collects the lines ([`Answer`]s) of the reply in a [`Page`]: any number of *items*, and then a last
//! line of another kind. For example, this reply to a `log` request has two items:
//!
//! ```text
//! 2@1 "first string"
//! 3@1 "second string"
//! end next=4 commit=3
//! ```

use std::sync::Arc;

use super::exchange::{Exchange, ReplyProgress, is_rejection};
use crate::wire::client::{Answer, Request};

/// A client operation that consists of one idempotent request.
pub struct IdempotentRequest {
    request: Request,
    /// Recognizes the last line of the expected reply.
    is_end: fn(&Answer) -> bool,
    /// Whether the request has been sent on the current connection.
    is_sent: bool,
    /// How often the request was sent, on any connection, without getting a complete reply or a rejection.
    unanswered_copies: u32,
    /// The items received so far on the current connection.
    items: Vec<Answer>,
}

/// A complete reply: its items (log strings, values or keys) in order, and its last line.
pub struct Page {
    pub items: Vec<Answer>,
    pub end: Answer,
}

/// Returns the text of a page item, or `None` if `line` is not an item.
pub fn item_text(line: &Answer) -> Option<&Arc<str>> {
    match line {
        Answer::Value(text) | Answer::Entry { text, .. } | Answer::Key { key: text, .. } => Some(text),
        _ => None,
    }
}

impl IdempotentRequest {
    /// Creates an operation whose reply ends at the first line that is not an item, and for which `is_end` is true.
    pub fn new(request: Request, is_end: fn(&Answer) -> bool) -> IdempotentRequest {
        IdempotentRequest { request, is_end, is_sent: false, unanswered_copies: 0, items: Vec::new() }
    }

    /// Creates the operation for a request whose reply is a list: `log`, `get` or `keys`.
    pub fn page(request: Request) -> IdempotentRequest {
        IdempotentRequest::new(request, is_end_of_page)
    }

    /// Like [`IdempotentRequest::page`], but a "not ready" error also counts as a complete reply. Use it to report that
    /// error instead of retrying until the node is ready.
    pub fn page_or_not_ready(request: Request) -> IdempotentRequest {
        IdempotentRequest::new(request, |line| is_end_of_page(line) || line.why_not_ready().is_some())
    }
}

fn is_end_of_page(line: &Answer) -> bool {
    matches!(line, Answer::End { .. } | Answer::EndOfValues { .. } | Answer::EndOfKeys { .. } | Answer::NoKey { .. })
}

impl Exchange for IdempotentRequest {
    type Outcome = Page;

    fn on_reconnect(&mut self) {
        self.is_sent = false;
        self.items.clear();
    }

    /// Returns the request once per connection, and marks it as sent.
    fn take_requests(&mut self) -> Vec<Request> {
        if self.is_sent {
            return Vec::new();
        }

        self.is_sent = true;
        self.unanswered_copies += 1;
        vec![self.request.clone()]
    }

    /// Handles one line of the reply, and returns the page once it is complete.
    fn on_reply(&mut self, answer: Answer) -> ReplyProgress<Page> {
        if item_text(&answer).is_some() {
            self.items.push(answer);
            return ReplyProgress::More;
        }

        let is_complete = (self.is_end)(&answer);
        if is_complete || is_rejection(&answer) {
            self.unanswered_copies = self.unanswered_copies.saturating_sub(1);
        }

        if is_complete {
            let items = std::mem::take(&mut self.items);
            ReplyProgress::Done(Page { items, end: answer })
        } else {
            ReplyProgress::Unexpected(answer)
        }
    }

    /// Returns whether the request may still change the cluster. Only `readmit` can: it accepts a node that has lost
    /// its data. (The client also sends an `append` this way, to resume a session, but the nodes always reject it.)
    fn may_be_committed(&self) -> bool {
        let changes_cluster = matches!(self.request, Request::Readmit { .. });
        changes_cluster && self.unanswered_copies > 0
    }
}
