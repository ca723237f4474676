//! Reads the lab's log page by page, and notices if the cluster's data is restored from a backup or replaced meanwhile.
//!
//! That needs a restart of the nodes, and so a new connection. On each new connection the reader therefore starts at
//! the last entry that it has returned, and compares its id and text. It cannot notice a log that has this entry, too,
//! and differs only before it.

use std::sync::Arc;

use super::exchange::{Exchange, Heard};
use super::question::{Page, Question};
use crate::types::{EntryId, Index};
use crate::wire::client::{Answer, Request};

pub struct LogReader {
    /// The first index that the user wants.
    from: Index,
    local: bool,
    /// The last string that was returned.
    last: Option<(EntryId, Arc<str>)>,
    /// Where the next page begins. `None`: the connected node has not shown `last` yet.
    next: Option<Index>,
    question: Option<Question>,
}

/// The result of one request.
pub enum Read {
    /// The next strings, if there are any.
    Page(Page),
    /// The node's copy ends before this entry, which was returned last. That proves nothing: the node may lag.
    Behind(EntryId),
    /// The log no longer has this entry, which was returned last.
    Replaced(EntryId),
}

impl LogReader {
    pub fn new(from: Index, local: bool) -> LogReader {
        LogReader { from, local, last: None, next: None, question: None }
    }

    fn take(&mut self, mut page: Page) -> Read {
        let Answer::End { next, commit } = page.end else { return Read::Page(page) };
        if let Some((id, text)) = self.last.clone().filter(|_| self.next.is_none()) {
            // An entry may have several strings.
            let is_old = |item: &Answer| matches!(item, Answer::Entry { id: other, .. } if other.index == id.index);
            let old = page.items.partition_point(is_old);
            if page.items.drain(..old).next_back() != Some(Answer::Entry { id, text }) {
                return if self.local && commit < id.index { Read::Behind(id) } else { Read::Replaced(id) };
            }
        }
        if let Some(Answer::Entry { id, text }) = page.items.last() {
            self.last = Some((*id, text.clone()));
        }
        self.next = Some(next);
        Read::Page(page)
    }
}

impl Exchange for LogReader {
    type Outcome = Read;

    fn reconnected(&mut self) {
        (self.next, self.question) = (None, None);
    }

    fn unsent(&mut self) -> Vec<Request> {
        let from = self.next.or(self.last.as_ref().map(|(id, _)| id.index)).unwrap_or(self.from);
        self.question.get_or_insert_with(|| Question::page(Request::Log { from, local: self.local })).unsent()
    }

    fn heard(&mut self, answer: Answer) -> Heard<Read> {
        let Some(question) = &mut self.question else { return Heard::Unexpected(answer) };
        question.heard(answer).and_then(|page| {
            self.question = None;
            Heard::Done(self.take(page))
        })
    }

    fn may_be_committed(&self) -> bool {
        false
    }
}
