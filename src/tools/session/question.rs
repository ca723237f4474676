//! One request that is safe to repeat, and its answer of one or many lines.

use std::sync::Arc;

use super::exchange::{Exchange, Heard, refuses};
use crate::wire::client::{Answer, Request};

pub struct Question {
    request: Request,
    /// Is this the last line of the expected answer?
    is_end: fn(&Answer) -> bool,
    is_sent: bool,
    /// How many copies of the request got no clear answer.
    unanswered: u32,
    /// The lines so far on the present connection.
    items: Vec<Answer>,
}

/// Strings or keys in their order, and the last line of the answer.
pub struct Page {
    pub items: Vec<Answer>,
    pub end: Answer,
}

/// The string or the key in a line of a page. `None`: it is the last line.
pub fn string(line: &Answer) -> Option<&Arc<str>> {
    match line {
        Answer::Value(text) | Answer::Entry { text, .. } | Answer::Key { key: text, .. } => Some(text),
        _ => None,
    }
}

impl Question {
    pub fn new(request: Request, is_end: fn(&Answer) -> bool) -> Question {
        Question { request, is_end, is_sent: false, unanswered: 0, items: Vec::new() }
    }

    /// For `log`, `get` or `keys`.
    pub fn page(request: Request) -> Question {
        Question::new(request, ends_page)
    }

    /// The same for a client that does not wait: "not ready" ends the page, too.
    #[doc(hidden)]
    pub fn page_or_not_ready(request: Request) -> Question {
        Question::new(request, |line| ends_page(line) || line.why_not_ready().is_some())
    }
}

fn ends_page(line: &Answer) -> bool {
    matches!(line, Answer::End { .. } | Answer::EndOfValues { .. } | Answer::EndOfKeys { .. } | Answer::NoKey { .. })
}

impl Exchange for Question {
    type Outcome = Page;

    fn reconnected(&mut self) {
        self.is_sent = false;
        self.items.clear();
    }

    fn unsent(&mut self) -> Vec<Request> {
        if std::mem::replace(&mut self.is_sent, true) {
            return Vec::new();
        }
        self.unanswered += 1;
        vec![self.request.clone()]
    }

    fn heard(&mut self, answer: Answer) -> Heard<Page> {
        if string(&answer).is_some() {
            self.items.push(answer);
            return Heard::More;
        }
        let is_end = (self.is_end)(&answer);
        self.unanswered = self.unanswered.saturating_sub(u32::from(is_end || refuses(&answer)));
        match is_end {
            true => Heard::Done(Page { items: std::mem::take(&mut self.items), end: answer }),
            false => Heard::Unexpected(answer),
        }
    }

    fn may_be_committed(&self) -> bool {
        matches!(self.request, Request::Readmit { .. }) && self.unanswered > 0
    }
}
