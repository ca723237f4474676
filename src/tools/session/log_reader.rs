//! Reads the strings of the log, and detects if the cluster's data is replaced or restored from a backup meanwhile.
//! `client log` uses it.
//!
//! Replacing the data requires a restart of the nodes, which closes the connection. On each new connection the reader
//! therefore rereads the last entry that it returned, and compares its id and text. If the new log has the same entry
//! and differs only before it, the replacement goes unnoticed.

use std::sync::Arc;

use super::exchange::{Exchange, ReplyProgress};
use super::idempotent::{IdempotentRequest, Page};
use crate::types::{EntryId, Index};
use crate::wire::client::{Answer, Request};

/// A client operation that reads the next page of the log each time it is run.
pub struct LogReader {
    /// The first index to read.
    first_index: Index,
    /// Whether to read the node's local copy, which may be stale, instead of making a linearizable read.
    is_local: bool,
    last_returned: Option<LogString>,
    /// The index at which the next page starts. `None` until a page has been accepted on the current connection.
    next_index: Option<Index>,
    /// The page request in flight, which also collects the lines of its reply.
    request: Option<IdempotentRequest>,
}

/// A string of the log, and the id of the entry that contains it.
#[derive(PartialEq)]
struct LogString {
    id: EntryId,
    text: Arc<str>,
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

impl Exchange for LogReader {
    type Outcome = ReadOutcome;

    fn on_reconnect(&mut self) {
        self.next_index = None;
        self.request = None;
    }

    /// Starts the request for the next page, and returns it for sending. Returns nothing while one is in flight.
    fn take_requests(&mut self) -> Vec<Request> {
        let read = Request::Log { from: self.page_start(), local: self.is_local };
        let request = self.request.get_or_insert_with(|| IdempotentRequest::page(read));
        request.take_requests()
    }

    /// Adds one line to the reply. After the last line, ends the request and advances to the next page.
    fn on_reply(&mut self, answer: Answer) -> ReplyProgress<ReadOutcome> {
        let Some(request) = &mut self.request else { return ReplyProgress::Unexpected(answer) };

        let progress = request.on_reply(answer);
        progress.and_then(|page| ReplyProgress::Done(self.on_complete_page(page)))
    }

    /// Always `false`, because a reader sends no writes.
    fn may_be_committed(&self) -> bool {
        false
    }
}

impl LogReader {
    /// Creates a reader that starts at the log index `from`. If `local` is set, it reads a node's local copy.
    pub fn new(from: Index, local: bool) -> LogReader {
        LogReader { first_index: from, is_local: local, last_returned: None, next_index: None, request: None }
    }

    /// Returns the log index from which to request the next page.
    fn page_start(&self) -> Index {
        if let Some(next_index) = self.next_index {
            return next_index;
        }

        // This is the first page on the connection, so reread the last entry that was returned.
        match &self.last_returned {
            Some(last_returned) => last_returned.id.index,
            None => self.first_index,
        }
    }

    /// Ends the request, checks that the page continues the strings returned so far, and advances past it.
    fn on_complete_page(&mut self, mut page: Page) -> ReadOutcome {
        self.request = None;
        // A node ends each page of the log with `End`, so the `else` does not occur in practice.
        let Answer::End { next: next_index, commit: commit_index } = page.end else { return ReadOutcome::Page(page) };

        let is_new_connection = self.next_index.is_none();
        if is_new_connection && let Some(expected) = &self.last_returned {
            let reread = remove_reread_entry(&mut page, expected.id.index);
            let is_unchanged = reread.is_some_and(|reread| reread == *expected);
            if !is_unchanged {
                let may_lag = self.is_local && commit_index < expected.id.index;
                return if may_lag { ReadOutcome::Behind(expected.id) } else { ReadOutcome::Replaced(expected.id) };
            }
        }

        if let Some(Answer::Entry { id, text }) = page.items.last() {
            self.last_returned = Some(LogString { id: *id, text: text.clone() });
        }
        self.next_index = Some(next_index);
        ReadOutcome::Page(page)
    }
}

/// Removes the strings of the entry at `index` from the start of the page. An entry may have several strings. Returns
/// the last one, or `None` if the page does not start with that entry.
fn remove_reread_entry(page: &mut Page, index: Index) -> Option<LogString> {
    let is_reread = |item: &Answer| matches!(item, Answer::Entry { id, .. } if id.index == index);
    let reread_count = page.items.partition_point(is_reread);

    let last_removed = page.items.drain(..reread_count).next_back();
    match last_removed {
        Some(Answer::Entry { id, text }) => Some(LogString { id, text }),
        _ => None,
    }
}
