//! Exactly-once writes. A [`Change`] is one write, and [`Changes`] is the queue of a client's unanswered writes.
//!
//! The client opens a session and numbers its requests (thesis §6.3). On each new connection it resends all unanswered
//! changes, in order and with the same sequence numbers. The *store*, the nodes' state machine, applies each number
//! once, and answers a duplicate from its reply cache.
//!
//! The store rejects a session that it has evicted. It also does so after the cluster's data was replaced or restored
//! from a backup. Retrying cannot fix that. The client opens a new session only if it is certain that no unanswered
//! change was applied, and the cluster still has the client's last committed change. Kafka's idempotent producer has
//! the same two conditions (KIP-360).
//!
//! A restore is noticed only at the next change, so it goes unnoticed if the input ends first. Once the session is
//! gone, only the last committed change is checked: a log that differs only before it passes, and so does a key that
//! another client has since written at a higher index.

use std::collections::VecDeque;

use super::change::Change;
use super::exchange::{Exchange, ReplyProgress, is_rejection};
use super::question::{IdempotentRequest, Page, item_text};
use crate::types::{ClientId, EntryId, LOG_KEY, MAX_NUMBER, Session};
use crate::wire::client::{Answer, ErrorCode, Request};

/// The maximum number of unanswered changes in a session. The store caches more replies than this (`SESSION_ANSWERS`),
/// so it can answer every duplicate.
pub const WINDOW: usize = 64;

const EXPIRED: &str = "the session had expired";

/// The unanswered changes of one session.
#[derive(Default)]
pub struct Changes {
    /// The session and the sequence number of the oldest unanswered change, or `None` if no session is open yet.
    session: Option<Session>,
    pending: VecDeque<Pending>,
    /// The number of unanswered requests on the current connection.
    in_flight: usize,
    /// An earlier client process may have sent the changes before this sequence number.
    first_unsent_seq: u64,
    /// If set, the changes do not depend on each other, so losing an earlier one does not block later ones.
    are_independent: bool,
    /// The last committed change and its entry id. Not tracked if the changes are independent.
    last_committed: Option<(EntryId, Change)>,
    /// A read request that checks whether the cluster still has `last_committed`. No change is sent until it completes.
    loss_check: Option<IdempotentRequest>,
    has_lost_writes: bool,
}

struct Pending {
    change: Change,
    /// The number of copies of the request that may reach a log: those sent, minus those rejected.
    copies: u32,
}

/// A change that the leader has reported as committed.
pub struct CommittedChange {
    /// The id of the entry, or `None` if the store no longer remembers it.
    pub id: Option<EntryId>,
    pub change: Change,
}

/// The outcome of a request: either the session was opened, or the oldest pending change finished.
pub enum Outcome {
    SessionOpened(ClientId),
    Committed(CommittedChange),
    /// The change would exceed the size limit of a key's list or of the whole store. Includes the node's message.
    Full(Change, String),
    /// Either the session expired after the change was sent, so it is unknown whether it was applied, or the cluster
    /// has lost an earlier change. The message says which.
    SessionExpired(Change, String),
}

impl Changes {
    /// Resumes an existing session at `next`. An earlier client process may already have sent any of the changes.
    pub fn resume(next: Session) -> Changes {
        Changes { session: Some(next), first_unsent_seq: u64::MAX, ..Changes::default() }
    }

    /// Resumes a session in which the store expects the sequence number `expected`. The last [`WINDOW`] changes before
    /// it are resent, because the earlier process may have missed their replies. Also returns how many changes at the
    /// start of its input the caller must not push again.
    #[doc(hidden)]
    pub fn resume_with_replay(Session { client, seq: expected }: Session) -> (Changes, u64) {
        let skipped = expected.saturating_sub(1 + WINDOW as u64);
        let first_unsent_seq = expected.saturating_add(WINDOW as u64);
        (Changes { first_unsent_seq, ..Changes::resume(Session { client, seq: skipped + 1 }) }, skipped)
    }

    /// Creates a queue for unrelated changes that only share a session, such as those of different users.
    #[doc(hidden)]
    pub fn independent() -> Changes {
        Changes { are_independent: true, ..Changes::default() }
    }

    /// Queues a change. The caller must keep at most [`WINDOW`] changes pending.
    pub fn push(&mut self, change: Change) {
        let was_sent = self.session.is_some_and(|next| next.seq + (self.pending.len() as u64) < self.first_unsent_seq);
        self.pending.push_back(Pending { change, copies: was_sent.into() });
    }

    /// Returns whether the cluster has lost a committed change.
    #[doc(hidden)]
    pub fn has_lost_writes(&self) -> bool {
        self.has_lost_writes
    }

    /// Returns the number of unanswered changes.
    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    pub fn first(&self) -> Option<&Change> {
        self.pending.front().map(|pending| &pending.change)
    }

    /// Returns the number of unanswered changes that a node may have appended to its log.
    pub fn possibly_appended(&self) -> usize {
        self.pending.iter().filter(|pending| pending.copies > 0).count()
    }

    /// Removes the oldest pending change after its final reply, and returns its outcome as `ReplyProgress::Done`.
    fn complete_first(&mut self, outcome: impl FnOnce(Change) -> Outcome) -> ReplyProgress<Outcome> {
        self.session.iter_mut().for_each(|session| session.seq += 1);
        self.in_flight -= 1;
        self.pending.pop_front().map_or(ReplyProgress::More, |first| ReplyProgress::Done(outcome(first.change)))
    }

    /// Fails `first` because the cluster has lost a committed change that precedes it.
    fn report_loss(&mut self, first: Change) -> ReplyProgress<Outcome> {
        self.has_lost_writes = true;
        let detail = self.last_committed.as_ref().map(|(id, _)| format!(", including entry {id}")).unwrap_or_default();
        ReplyProgress::Done(Outcome::SessionExpired(first, format!("the cluster has lost committed writes{detail}")))
    }
}

/// Builds the linearizable read that checks whether the cluster still has this change.
fn loss_check_for((id, change): &(EntryId, Change)) -> IdempotentRequest {
    IdempotentRequest::page(match change {
        Change::Write(write) if &*write.key != LOG_KEY => {
            // Read past the end of the list, because only the id of its last modification is needed.
            Request::Get { key: write.key.clone(), from: MAX_NUMBER, local: false }
        }
        _ => Request::Log { from: id.index, local: false },
    })
}

/// Returns whether `page`, the reply to [`loss_check_for`], shows that the cluster still has the change. For a key, the
/// reply has only the id of the entry that modified it last, so any later entry also passes the check.
fn contains_change((id, change): &(EntryId, Change), page: &Page) -> bool {
    let text = match change {
        Change::Append(text) => Some(text),
        Change::Write(write) => write.values.first(),
    };
    match (&page.end, page.items.first()) {
        // A write with no values may leave nothing to read back, so assume that it was not lost.
        _ if text.is_none() => true,
        (Answer::EndOfValues { changed, .. }, _) => {
            changed == id || changed.index > id.index && changed.term >= id.term
        }
        // `string` extracts the entry's text.
        (_, Some(entry @ Answer::Entry { id: entry_id, .. })) => entry_id == id && item_text(entry) == text,
        _ => false,
    }
}

impl Exchange for Changes {
    type Outcome = Outcome;

    fn reconnected(&mut self) {
        self.in_flight = 0;
        // In a session that has committed a change, the store detects a loss by the gap in the sequence numbers. A new
        // session has no earlier numbers, so the client must check with a read.
        let is_new = self.session.is_none_or(|session| session.seq == 1);
        self.loss_check = self.last_committed.as_ref().filter(|_| is_new).map(loss_check_for);
    }

    /// Returns the requests to send next, and marks them as sent.
    fn unsent(&mut self) -> Vec<Request> {
        if let Some(loss_check) = &mut self.loss_check {
            return loss_check.unsent();
        }
        let Some(Session { client, seq }) = self.session else {
            let is_sent = std::mem::replace(&mut self.in_flight, 1) > 0;
            return if is_sent { Vec::new() } else { vec![Request::Session] };
        };
        let sent_count = std::mem::replace(&mut self.in_flight, self.pending.len());
        let send = |(seq, pending): (u64, &mut Pending)| {
            pending.copies += 1;
            pending.change.request(Some(Session { client, seq }))
        };
        (seq..).zip(&mut self.pending).skip(sent_count).map(send).collect()
    }

    /// Handles one line of a reply. The result says whether to finish, read more, or retry.
    fn heard(&mut self, answer: Answer) -> ReplyProgress<Outcome> {
        let Some(first) = self.pending.front_mut().filter(|_| self.in_flight > 0 || self.loss_check.is_some()) else {
            return ReplyProgress::Retry("sent more answers than expected".to_string());
        };
        let (change, copies) = (first.change.clone(), first.copies);
        if let Some((loss_check, last)) = self.loss_check.as_mut().zip(self.last_committed.clone()) {
            return loss_check.heard(answer).and_then(|page| match contains_change(&last, &page) {
                false => self.report_loss(change),
                true if self.session.is_none() && copies > 0 => {
                    ReplyProgress::Done(Outcome::SessionExpired(change, EXPIRED.into()))
                }
                true => {
                    self.loss_check = None;
                    ReplyProgress::More
                }
            });
        }
        match answer {
            Answer::Session(client) if self.session.is_none() => {
                (self.session, self.in_flight) = (Some(Session { client, seq: 1 }), 0);
                ReplyProgress::Done(Outcome::SessionOpened(client))
            }
            other if self.session.is_none() => ReplyProgress::Unexpected(other),
            Answer::Appended(id) => {
                self.last_committed = (!self.are_independent).then_some((id, change));
                self.complete_first(|change| Outcome::Committed(CommittedChange { id: Some(id), change }))
            }
            // The change was applied, but so long ago that its reply is no longer cached.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } => {
                self.complete_first(|change| Outcome::Committed(CommittedChange { id: None, change }))
            }
            // This sequence number will always get the same reply, so retrying is pointless.
            Answer::Error { code: ErrorCode::Full, text } => self.complete_first(|change| Outcome::Full(change, text)),
            // The store expects an earlier number, although all earlier changes were committed. It has therefore lost
            // some of them, and will not apply any later change.
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } if !self.are_independent => {
                self.pending.iter_mut().for_each(|pending| pending.copies = 0);
                self.report_loss(change)
            }
            Answer::Error { code: ErrorCode::SessionExpired | ErrorCode::SessionGap { .. }, text } => {
                if copies == 1 {
                    // The only copy was rejected, so neither this change nor a later one was applied. They can safely
                    // move to a new session. (The store evicts idle sessions once it has about a thousand, and a
                    // lagging node can reject a new one.)
                    self.pending.iter_mut().for_each(|pending| pending.copies = 0);
                } else if self.last_committed.is_none() {
                    return ReplyProgress::Done(Outcome::SessionExpired(change, text));
                }
                // Retry without a session. The next connection first checks that the cluster still has
                // `last_committed`, so that a loss is reported to the user.
                (self.session, self.first_unsent_seq) = (None, 0);
                ReplyProgress::Retry(EXPIRED.to_string())
            }
            other => {
                first.copies -= u32::from(is_rejection(&other));
                ReplyProgress::Unexpected(other)
            }
        }
    }

    /// Checks only the oldest change: the store applies a session's changes in order.
    fn may_be_committed(&self) -> bool {
        self.pending.front().is_some_and(|pending| pending.copies > 0)
    }
}
