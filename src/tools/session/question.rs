//! Sends a single request that is safe to resend, such as a read, and collects the lines ([`Answer`]s) of its reply.

use std::sync::Arc;

use super::exchange::{Exchange, ReplyProgress, is_rejection};
use crate::wire::client::{Answer, Request};

/// A client operation that consists of one idempotent request.
pub struct IdempotentRequest {
    request: Request,
    /// Recognizes the last line of the expected reply.
    is_end: fn(&Answer) -> bool,
    is_sent: bool,
    /// The number of sent copies of the request that got no definite reply.
    unanswered_copies: u32,
    /// The reply lines received so far on the current connection.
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
    pub fn new(request: Request, is_end: fn(&Answer) -> bool) -> IdempotentRequest {
        IdempotentRequest { request, is_end, is_sent: false, unanswered_copies: 0, items: Vec::new() }
    }

    /// Creates a question for a paged request: `log`, `get` or `keys`.
    pub fn page(request: Request) -> IdempotentRequest {
        IdempotentRequest::new(request, is_end_of_page)
    }

    /// Like [`IdempotentRequest::page`], but a "not ready" error also counts as a complete reply. Use it to report that
    /// error instead of retrying until the node is ready.
    #[doc(hidden)]
    pub fn page_or_not_ready(request: Request) -> IdempotentRequest {
        IdempotentRequest::new(request, |line| is_end_of_page(line) || line.why_not_ready().is_some())
    }
}

fn is_end_of_page(line: &Answer) -> bool {
    matches!(line, Answer::End { .. } | Answer::EndOfValues { .. } | Answer::EndOfKeys { .. } | Answer::NoKey { .. })
}

impl Exchange for IdempotentRequest {
    type Outcome = Page;

    fn reconnected(&mut self) {
        self.is_sent = false;
        self.items.clear();
    }

    /// Returns the request once per connection, and marks it as sent.
    fn unsent(&mut self) -> Vec<Request> {
        if std::mem::replace(&mut self.is_sent, true) {
            return Vec::new();
        }
        self.unanswered_copies += 1;
        vec![self.request.clone()]
    }

    /// Handles one line of the reply, and returns the page once it is complete.
    fn heard(&mut self, answer: Answer) -> ReplyProgress<Page> {
        if item_text(&answer).is_some() {
            self.items.push(answer);
            return ReplyProgress::More;
        }
        let is_end = (self.is_end)(&answer);
        self.unanswered_copies = self.unanswered_copies.saturating_sub(u32::from(is_end || is_rejection(&answer)));
        match is_end {
            true => ReplyProgress::Done(Page { items: std::mem::take(&mut self.items), end: answer }),
            false => ReplyProgress::Unexpected(answer),
        }
    }

    fn may_be_committed(&self) -> bool {
        // Only `readmit` can take effect. The store always rejects the append that is sent to resume a session.
        matches!(self.request, Request::Readmit { .. }) && self.unanswered_copies > 0
    }
}

// The names in earlier releases.
#[doc(hidden)]
pub use self::{IdempotentRequest as Question, item_text as string};
