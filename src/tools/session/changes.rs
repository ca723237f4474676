//! Changes that must happen exactly once: strings for the log, lists of keys.
//!
//! The client opens a session, and numbers its requests (thesis §6.3). On each new connection it sends all unanswered
//! changes again, in order and with the same numbers. The store applies each number once, and answers a repeated one
//! from memory.
//!
//! The store may refuse the session: it has evicted it, or the cluster's data was restored from a backup or replaced.
//! No retry can fix that. The client opens a new session only if no unanswered change can have been applied, and the
//! cluster still has the last committed one. Kafka's idempotent producer has the same two conditions (KIP-360).

use std::collections::VecDeque;

use super::change::Change;
use super::exchange::{Exchange, Heard, refuses};
use super::question::{Page, Question, string};
use crate::types::{ClientId, EntryId, LOG_KEY, MAX_NUMBER, Session};
use crate::wire::client::{Answer, ErrorCode, Request};

/// The most unanswered changes of a session. The store keeps more answers than this (`SESSION_ANSWERS`), so it can
/// answer every repeated request from memory.
pub const WINDOW: usize = 64;

const EXPIRED: &str = "the session had expired";

/// The changes of one session that have no answer yet.
#[derive(Default)]
pub struct Changes {
    /// The session and the sequence number of the oldest unanswered change. `None`: no session is open yet.
    next: Option<Session>,
    pending: VecDeque<Pending>,
    /// How many requests on the present connection have no answer yet.
    in_flight: usize,
    /// An earlier program may have sent the numbers below this one.
    sent_earlier: u64,
    /// The changes do not depend on each other, so it does not matter whether the earlier ones still exist.
    are_independent: bool,
    /// The last committed change, if the next one depends on it.
    last: Option<(EntryId, Change)>,
    /// The read that looks for `last`. No change is sent before its answer.
    check: Option<Question>,
    has_lost: bool,
}

struct Pending {
    change: Change,
    /// How many copies of it may get into a log: all that were sent, except those that a node has refused.
    copies: u32,
}

/// A change that a majority of the nodes has on disk.
pub struct CommittedChange {
    /// The id of its entry; `None`: the store has forgotten it.
    pub id: Option<EntryId>,
    pub change: Change,
}

/// What has happened to the session, or to its first change.
pub enum Outcome {
    SessionOpened(ClientId),
    Committed(CommittedChange),
    /// The store has refused it, because a list is full. The node's words say which.
    Full(Change, String),
    /// It was sent before, and the cluster has forgotten the session since. So nobody knows whether it was applied. Or
    /// the cluster has lost a change before it. The words say which.
    SessionExpired(Change, String),
}

impl Changes {
    /// Goes on in an existing session, with this number. An earlier program may have sent any of the changes.
    pub fn resume(next: Session) -> Changes {
        Changes { next: Some(next), sent_earlier: u64::MAX, ..Changes::default() }
    }

    /// The same, if the store expects this number. The last changes before it are sent again: the earlier program may
    /// not have seen their answers. Also returns how many changes of the session the caller must leave out.
    #[doc(hidden)]
    pub fn resume_before(Session { client, seq: expected }: Session) -> (Changes, u64) {
        let done = expected.saturating_sub(1 + WINDOW as u64);
        let sent_earlier = expected.saturating_add(WINDOW as u64);
        (Changes { sent_earlier, ..Changes::resume(Session { client, seq: done + 1 }) }, done)
    }

    /// For changes of different users, which only share a session.
    #[doc(hidden)]
    pub fn independent() -> Changes {
        Changes { are_independent: true, ..Changes::default() }
    }

    /// Takes one more change. There is room for [`WINDOW`] at a time.
    pub fn push(&mut self, change: Change) {
        let was_sent = self.next.is_some_and(|next| next.seq + (self.pending.len() as u64) < self.sent_earlier);
        self.pending.push_back(Pending { change, copies: was_sent.into() });
    }

    /// Has the cluster lost a committed change?
    #[doc(hidden)]
    pub fn has_lost(&self) -> bool {
        self.has_lost
    }

    /// How many changes have no answer yet.
    pub fn waiting(&self) -> usize {
        self.pending.len()
    }

    pub fn first(&self) -> Option<&Change> {
        self.pending.front().map(|pending| &pending.change)
    }

    /// How many of the unanswered changes a node may have taken into its log.
    pub fn taken(&self) -> usize {
        self.pending.iter().filter(|pending| pending.copies > 0).count()
    }

    /// The first change has its final answer.
    fn answered(&mut self, outcome: impl FnOnce(Change) -> Outcome) -> Heard<Outcome> {
        self.next.iter_mut().for_each(|next| next.seq += 1);
        self.in_flight -= 1;
        self.pending.pop_front().map_or(Heard::More, |first| Heard::Done(outcome(first.change)))
    }

    /// The cluster has lost a committed change, so `first` must not follow it.
    fn lost(&mut self, first: Change) -> Heard<Outcome> {
        self.has_lost = true;
        let last = self.last.as_ref().map(|(id, _)| format!(", including entry {id}")).unwrap_or_default();
        Heard::Done(Outcome::SessionExpired(first, format!("the cluster has lost committed writes{last}")))
    }
}

/// The linearizable read that shows whether the cluster still has this change.
fn look_for((id, change): &(EntryId, Change)) -> Question {
    Question::page(match change {
        Change::Write(write) if &*write.key != LOG_KEY => {
            Request::Get { key: write.key.clone(), from: MAX_NUMBER, local: false }
        }
        _ => Request::Log { from: id.index, local: false },
    })
}

/// Does the answer to that read show it? A key only shows which entry has changed it last.
fn is_found((id, change): &(EntryId, Change), page: &Page) -> bool {
    let text = match change {
        Change::Append(text) => Some(text),
        Change::Write(write) => write.values.first(),
    };
    match (&page.end, page.items.first()) {
        // A write without strings may leave no trace.
        _ if text.is_none() => true,
        (Answer::EndOfValues { changed, .. }, _) => {
            changed == id || changed.index > id.index && changed.term >= id.term
        }
        (_, Some(entry @ Answer::Entry { id: found, .. })) => found == id && string(entry) == text,
        _ => false,
    }
}

impl Exchange for Changes {
    type Outcome = Outcome;

    fn reconnected(&mut self) {
        self.in_flight = 0;
        // Once a session has committed a change, its numbers show a loss. A new session shows nothing.
        let is_new = self.next.is_none_or(|next| next.seq == 1);
        self.check = self.last.as_ref().filter(|_| is_new).map(look_for);
    }

    fn unsent(&mut self) -> Vec<Request> {
        if let Some(check) = &mut self.check {
            return check.unsent();
        }
        let Some(Session { client, seq }) = self.next else {
            let is_sent = std::mem::replace(&mut self.in_flight, 1) > 0;
            return if is_sent { Vec::new() } else { vec![Request::Session] };
        };
        let sent = std::mem::replace(&mut self.in_flight, self.pending.len());
        let send = |(seq, pending): (u64, &mut Pending)| {
            pending.copies += 1;
            pending.change.request(Some(Session { client, seq }))
        };
        (seq..).zip(&mut self.pending).skip(sent).map(send).collect()
    }

    fn heard(&mut self, answer: Answer) -> Heard<Outcome> {
        let Some(first) = self.pending.front_mut().filter(|_| self.in_flight > 0 || self.check.is_some()) else {
            return Heard::Retry("sent more answers than expected".to_string());
        };
        let (change, copies) = (first.change.clone(), first.copies);
        if let Some((check, last)) = self.check.as_mut().zip(self.last.clone()) {
            return check.heard(answer).and_then(|page| match is_found(&last, &page) {
                false => self.lost(change),
                true if self.next.is_none() && copies > 0 => {
                    Heard::Done(Outcome::SessionExpired(change, EXPIRED.into()))
                }
                true => {
                    self.check = None;
                    Heard::More
                }
            });
        }
        match answer {
            Answer::Session(client) if self.next.is_none() => {
                (self.next, self.in_flight) = (Some(Session { client, seq: 1 }), 0);
                Heard::Done(Outcome::SessionOpened(client))
            }
            other if self.next.is_none() => Heard::Unexpected(other),
            Answer::Appended(id) => {
                self.last = (!self.are_independent).then_some((id, change));
                self.answered(|change| Outcome::Committed(CommittedChange { id: Some(id), change }))
            }
            // It was applied long ago, and the store has forgotten in which entry.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } => {
                self.answered(|change| Outcome::Committed(CommittedChange { id: None, change }))
            }
            // The answer to this number will always be the same, so it is no use to try again.
            Answer::Error { code: ErrorCode::Full, text } => self.answered(|change| Outcome::Full(change, text)),
            // All earlier numbers were committed, so the store has lost them. It applies no copy of a later one.
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } if !self.are_independent => {
                self.pending.iter_mut().for_each(|pending| pending.copies = 0);
                self.lost(change)
            }
            Answer::Error { code: ErrorCode::SessionExpired | ErrorCode::SessionGap { .. }, text } => {
                if copies == 1 {
                    // There is no other copy of it. So neither this change was applied nor one after it, and they can
                    // go into a new session. (The store forgets a session that was idle while a thousand others were
                    // not. A node that lags does not know a new one yet.)
                    self.pending.iter_mut().for_each(|pending| pending.copies = 0);
                } else if self.last.is_none() {
                    return Heard::Done(Outcome::SessionExpired(change, text));
                }
                // In any case the next connection first looks for `last`: the user must hear of a loss.
                (self.next, self.sent_earlier) = (None, 0);
                Heard::Retry(EXPIRED.to_string())
            }
            other => {
                first.copies -= u32::from(refuses(&other));
                Heard::Unexpected(other)
            }
        }
    }

    /// The store takes a session's changes in order: without the first, none after it is applied.
    fn may_be_committed(&self) -> bool {
        self.pending.front().is_some_and(|pending| pending.copies > 0)
    }
}
