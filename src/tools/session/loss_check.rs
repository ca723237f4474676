//! A read that checks whether the cluster still has a write (a [`Change`]) that it once reported as committed.
//!
//! The cluster loses committed writes if its data is replaced, or restored from a backup. `changes.rs` runs this check
//! before it continues in a new session, so that it does not send further writes after a lost one.
//!
//! The check reads back only that one change. It therefore misses a loss if the log differs only before
//! the change, or if another client has since written the same key at a higher index.

use super::change::Change;
use super::exchange::{Exchange, ReplyProgress};
use super::idempotent::{IdempotentRequest, Page};
use crate::types::{EntryId, LOG_KEY, MAX_NUMBER};
use crate::wire::client::{Answer, Request};

/// A change, and the id (index and term) of the log entry in which it was committed.
#[derive(Clone)]
pub(super) struct CommittedEntry {
    pub(super) id: EntryId,
    pub(super) change: Change,
}

/// A check in progress, on one connection.
pub(super) struct LossCheck {
    expected: CommittedEntry,
    read: IdempotentRequest,
}

impl LossCheck {
    pub(super) fn new(expected: CommittedEntry) -> LossCheck {
        // `local: false` makes the read linearizable, so a lagging node cannot cause a false alarm.
        let request = match &expected.change {
            // A write to an ordinary key. Only the id of the key's last modification is needed, which is in the last
            // line of the reply. So start the read past the end of the key's list of strings.
            Change::Write(write) if &*write.key != LOG_KEY => {
                Request::Get { key: write.key.clone(), from: MAX_NUMBER, local: false }
            }
            // The change has added strings to the log. They can be read back at the index of their entry.
            _ => Request::Log { from: expected.id.index, local: false },
        };

        LossCheck { expected, read: IdempotentRequest::page(request) }
    }

    /// Returns the read request if it has not been sent yet, and marks it as sent.
    pub(super) fn take_requests(&mut self) -> Vec<Request> {
        self.read.take_requests()
    }

    /// Handles one line of the reply, and returns whether the change is lost once the reply is complete.
    pub(super) fn on_reply(&mut self, answer: Answer) -> ReplyProgress<bool> {
        let progress = self.read.on_reply(answer);
        progress.and_then(|reply| ReplyProgress::Done(self.is_lost(&reply)))
    }

    fn is_lost(&self, reply: &Page) -> bool {
        let first_string = match &self.expected.change {
            Change::Append(text) => Some(text),
            Change::Write(write) => write.values.first(),
        };
        let Some(expected_text) = first_string else {
            // A write with no values may leave nothing to read back, so assume that it was not lost.
            return false;
        };
        let expected_id = self.expected.id;

        if let Answer::EndOfValues { last_write: last_modification, .. } = reply.end {
            // The reply for a key names only the entry that modified it last, so a later entry is no sign of a loss.
            !is_same_or_later(last_modification, expected_id)
        } else if let Some(Answer::Entry { id, text }) = reply.items.first() {
            *id != expected_id || text != expected_text
        } else {
            // The key does not exist, or the log has no string at that index or later.
            true
        }
    }
}

/// Returns whether `id` is `earlier` itself, or can follow it in the same log. Terms never decrease within a log.
fn is_same_or_later(id: EntryId, earlier: EntryId) -> bool {
    let is_later = id.index > earlier.index && id.term >= earlier.term;
    id == earlier || is_later
}
