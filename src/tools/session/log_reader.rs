//! Reads the strings of the log page by page, and detects if the cluster's data is replaced or restored meanwhile.
//!
//! Replacing the data requires a restart of the nodes, which closes the connection. On each new connection the reader
//! therefore rereads the last entry that it returned, and compares its id and text. If the new log has the same entry
//! and differs only before it, the replacement goes unnoticed.

use std::sync::Arc;

use super::exchange::{Exchange, ReplyProgress};
use super::question::{IdempotentRequest, Page};
use crate::types::{EntryId, Index};
use crate::wire::client::{Answer, Request};

pub struct LogReader {
    /// The first index to read.
    from: Index,
    /// Whether to read the node's local copy, which may be stale, instead of making a linearizable read.
    local: bool,
    /// The last string returned, with its entry id.
    last: Option<(EntryId, Arc<str>)>,
    /// The index at which the next page starts, or `None` until the connected node has confirmed `last`.
    next: Option<Index>,
    /// The page request in flight, which also collects the lines of its reply.
    request: Option<IdempotentRequest>,
}

/// The result of one request.
pub enum ReadOutcome {
    /// The next strings, if there are any.
    Page(Page),
    /// The node's local copy ends before this entry, the last one returned. The node may merely be lagging.
    Behind(EntryId),
    /// The log no longer contains this entry, the last one returned.
    Replaced(EntryId),
}

impl LogReader {
    pub fn new(from: Index, local: bool) -> LogReader {
        LogReader { from, local, last: None, next: None, request: None }
    }

    fn accept_page(&mut self, mut page: Page) -> ReadOutcome {
        let Answer::End { next, commit } = page.end else { return ReadOutcome::Page(page) };
        if let Some((id, text)) = self.last.clone().filter(|_| self.next.is_none()) {
            // The page starts with the reread entry, which may have several strings. Remove them, and compare the last
            // one with the last string returned.
            let is_repeat = |item: &Answer| matches!(item, Answer::Entry { id: other, .. } if other.index == id.index);
            let repeat_count = page.items.partition_point(is_repeat);
            if page.items.drain(..repeat_count).next_back() != Some(Answer::Entry { id, text }) {
                return if self.local && commit < id.index {
                    ReadOutcome::Behind(id)
                } else {
                    ReadOutcome::Replaced(id)
                };
            }
        }
        if let Some(Answer::Entry { id, text }) = page.items.last() {
            self.last = Some((*id, text.clone()));
        }
        self.next = Some(next);
        ReadOutcome::Page(page)
    }
}

impl Exchange for LogReader {
    type Outcome = ReadOutcome;

    fn reconnected(&mut self) {
        (self.next, self.request) = (None, None);
    }

    /// Returns the page request if it has not been sent yet, and marks it as sent.
    fn unsent(&mut self) -> Vec<Request> {
        let from = self.next.or(self.last.as_ref().map(|(id, _)| id.index)).unwrap_or(self.from);
        self.request.get_or_insert_with(|| IdempotentRequest::page(Request::Log { from, local: self.local })).unsent()
    }

    /// Handles one line of the reply.
    fn heard(&mut self, answer: Answer) -> ReplyProgress<ReadOutcome> {
        let Some(request) = &mut self.request else { return ReplyProgress::Unexpected(answer) };
        request.heard(answer).and_then(|page| {
            self.request = None;
            ReplyProgress::Done(self.accept_page(page))
        })
    }

    /// Always `false`, because a reader sends no writes.
    fn may_be_committed(&self) -> bool {
        false
    }
}
