//! Exactly-once writes. A [`Change`] is one write, and [`Changes`] is the queue of a client's unanswered writes.
//!
//! The client opens a session and numbers its requests (`store/sessions.rs`, and §6.3 of Ongaro's thesis on Raft):
//!
//! ```text
//! request                             reply
//! session                             session 1-fb7e34673560bcaf
//! append 1-fb7e34673560bcaf 1 "x"     ok 2@1
//! append 1-fb7e34673560bcaf 2 "y"     ok 3@1
//! ```
//!
//! On each new connection it resends all unanswered changes, in order and with the same sequence numbers. The store
//! applies each number once, and answers a duplicate from its reply cache.
//!
//! The store rejects a session that it has evicted. It also does so after the cluster's data was replaced or restored
//! from a backup. Retrying cannot fix that. Like Kafka's idempotent producer (KIP-360), the client then continues in a
//! new session only if
//!
//! - it is certain that no unanswered change was applied, and
//! - the cluster still has the client's last committed change. The *loss check*, a read, finds that out.
//!
//! The client notices a restore only when it sends its next change, so not at all if it has no further changes.

use std::collections::VecDeque;

use super::change::Change;
use super::exchange::{Exchange, ReplyProgress, is_rejection};
use super::loss_check::{CommittedEntry, LossCheck};
use crate::types::{ClientId, EntryId, Session};
use crate::wire::client::{Answer, ErrorCode, Request};

/// The maximum number of unanswered changes in a session. The store caches more replies than this
/// (`MAX_CACHED_RESULTS`), so it can answer every duplicate.
pub const WINDOW: usize = 64;

/// The sequence number of the first change in a session.
const FIRST_SEQ: u64 = 1;

const EXPIRED_MESSAGE: &str = "the session had expired";

/// The unanswered changes of one session.
#[derive(Default)]
pub struct Changes {
    /// The session id and the sequence number of the oldest pending change, or `None` if no session is open.
    session: Option<Session>,
    /// The unanswered changes, oldest first. Replies arrive in the same order.
    pending: VecDeque<Pending>,
    /// Set if this process has resumed the session of an earlier one, such as an interrupted command. That process may
    /// have sent the changes before this sequence number.
    maybe_sent_before_seq: Option<u64>,

    // Detecting lost writes.
    /// If set, the changes do not depend on each other, so losing an earlier one does not block later ones.
    are_independent: bool,
    /// The last committed change. Always `None` if the changes are independent.
    last_committed: Option<CommittedEntry>,
    has_lost_writes: bool,

    // The state of the current connection, which `on_reconnect` resets.
    /// The number of unanswered requests: either the request for a session, or the first so many of `pending`.
    in_flight: usize,
    /// The running check whether the cluster still has `last_committed`. No change is sent until it has passed.
    loss_check: Option<LossCheck>,
}

struct Pending {
    change: Change,
    /// The number of copies of the request that may reach a node's log: those sent, minus those whose rejection (such
    /// as a redirect) the client has read. So a copy still counts if its connection closes before the reply.
    live_copies: u32,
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

// Creating, filling and inspecting the queue.
impl Changes {
    /// Resumes an existing session at `next`. An earlier client process may already have sent any of the changes.
    pub fn resume(next: Session) -> Changes {
        Changes { session: Some(next), maybe_sent_before_seq: Some(u64::MAX), ..Changes::default() }
    }

    /// Resumes the session of an earlier client process that had the same input. `expected` has the sequence number
    /// that the store expects next.
    ///
    /// Returns the queue, and the number of changes that the caller must skip at the start of its input. The last
    /// [`WINDOW`] applied changes are not skipped but resent, because the earlier process may have missed the replies.
    /// For example, if the store expects number 101, the caller skips 36 changes, and resends those from 37 to 100.
    pub fn resume_with_replay(expected: Session) -> (Changes, u64) {
        let applied_count = expected.seq.saturating_sub(FIRST_SEQ);
        let skipped_count = applied_count.saturating_sub(WINDOW as u64);
        let mut changes = Changes::resume(Session { client: expected.client, seq: FIRST_SEQ + skipped_count });

        // The earlier process was at most one window ahead of the store.
        changes.maybe_sent_before_seq = Some(expected.seq.saturating_add(WINDOW as u64));
        (changes, skipped_count)
    }

    /// Creates a queue for unrelated changes that only share a session, such as those of different users.
    pub fn independent() -> Changes {
        Changes { are_independent: true, ..Changes::default() }
    }

    /// Changes the id of the session. Call it only directly after [`Outcome::SessionOpened`], when no change has used
    /// the session yet.
    pub fn rename_new_session(&mut self, client: ClientId) {
        self.session = Some(Session { client, seq: FIRST_SEQ });
    }

    /// Queues a change. The caller must keep at most [`WINDOW`] changes pending.
    pub fn push(&mut self, change: Change) {
        let live_copies = if self.earlier_process_may_have_sent_next() { 1 } else { 0 };
        self.pending.push_back(Pending { change, live_copies });
    }

    /// Returns whether an earlier client process may have sent the change that is pushed next.
    fn earlier_process_may_have_sent_next(&self) -> bool {
        let Some(session) = self.session else { return false };
        let Some(limit) = self.maybe_sent_before_seq else { return false };

        let next_seq = session.seq + self.pending.len() as u64;
        next_seq < limit
    }

    /// Returns whether the cluster has lost a committed change.
    pub fn has_lost_writes(&self) -> bool {
        self.has_lost_writes
    }

    /// Returns the number of unanswered changes.
    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    /// Returns the oldest unanswered change.
    pub fn first(&self) -> Option<&Change> {
        self.pending.front().map(|pending| &pending.change)
    }

    /// Returns the number of unanswered changes that a node may have appended to its log.
    pub fn possibly_appended(&self) -> usize {
        self.pending.iter().filter(|pending| pending.live_copies > 0).count()
    }
}

// Each connection has up to three phases, in this order: the loss check, opening a session, and sending the changes.
impl Exchange for Changes {
    type Outcome = Outcome;

    fn on_reconnect(&mut self) {
        self.in_flight = 0;
        self.loss_check = None;

        // In a session that has committed a change, the store detects a loss by the gap in the sequence numbers. A new
        // session has no earlier numbers, so the client must check with a read.
        let session_has_commits = self.session.is_some_and(|session| session.seq != FIRST_SEQ);
        if !session_has_commits && let Some(last_committed) = &self.last_committed {
            self.loss_check = Some(LossCheck::new(last_committed.clone()));
        }
    }

    /// Returns the requests to send next, and marks them as sent.
    fn take_requests(&mut self) -> Vec<Request> {
        if let Some(loss_check) = &mut self.loss_check {
            return loss_check.take_requests();
        }

        match self.session {
            None => self.request_session(),
            Some(session) => self.request_unsent_changes(session),
        }
    }

    /// Handles one line of a reply. The result says whether to finish, read more, or retry.
    fn on_reply(&mut self, answer: Answer) -> ReplyProgress<Outcome> {
        let expects_reply = self.in_flight > 0 || self.loss_check.is_some();
        if !expects_reply || self.pending.is_empty() {
            return ReplyProgress::Retry("sent more answers than expected".to_string());
        }

        if let Some(loss_check) = &mut self.loss_check {
            let progress = loss_check.on_reply(answer);
            progress.and_then(|is_lost| self.on_loss_check_done(is_lost))
        } else if self.session.is_none() {
            self.on_session_reply(answer)
        } else {
            self.on_change_reply(answer)
        }
    }

    /// Returns whether a pending change may still be committed. It suffices to check the oldest one, because the store
    /// applies a session's changes in order.
    fn may_be_committed(&self) -> bool {
        self.pending.front().is_some_and(|pending| pending.live_copies > 0)
    }
}

// The steps of `take_requests`.
impl Changes {
    /// Returns the request that opens a session, unless it is already in flight.
    fn request_session(&mut self) -> Vec<Request> {
        let is_already_sent = self.in_flight > 0;
        self.in_flight = 1;
        if is_already_sent { Vec::new() } else { vec![Request::Session] }
    }

    /// Returns a request for each pending change that is not yet in flight on this connection, and marks it as sent.
    fn request_unsent_changes(&mut self, session: Session) -> Vec<Request> {
        let unsent_positions = self.in_flight..self.pending.len();
        self.in_flight = self.pending.len();

        let mut requests = Vec::with_capacity(unsent_positions.len());
        for position in unsent_positions {
            let pending = &mut self.pending[position];
            pending.live_copies += 1;

            let seq = session.seq + position as u64;
            requests.push(pending.change.request(Some(Session { client: session.client, seq })));
        }
        requests
    }
}

// The steps of `on_reply`, which has checked that `pending` is not empty.
impl Changes {
    fn on_loss_check_done(&mut self, is_lost: bool) -> ReplyProgress<Outcome> {
        if is_lost {
            return self.fail_because_of_loss();
        }

        // If the expired session may have applied the oldest change, a new session could apply it a second time.
        let has_session_expired = self.session.is_none();
        if has_session_expired && self.may_be_committed() {
            return self.fail_oldest(EXPIRED_MESSAGE.to_string());
        }

        self.loss_check = None;
        ReplyProgress::More
    }

    fn on_session_reply(&mut self, answer: Answer) -> ReplyProgress<Outcome> {
        let Answer::Session(client) = answer else { return ReplyProgress::Unexpected(answer) };

        self.session = Some(Session { client, seq: FIRST_SEQ });
        self.in_flight = 0;
        ReplyProgress::Done(Outcome::SessionOpened(client))
    }

    /// Handles the reply to the oldest pending change.
    fn on_change_reply(&mut self, answer: Answer) -> ReplyProgress<Outcome> {
        match answer {
            Answer::Appended(id) => {
                let change = self.remove_oldest();
                if !self.are_independent {
                    self.last_committed = Some(CommittedEntry { id, change: change.clone() });
                }
                ReplyProgress::Done(Outcome::Committed(CommittedChange { id: Some(id), change }))
            }

            // The change was applied, but so long ago that its reply is no longer cached.
            Answer::Error { code: ErrorCode::SessionForgotten, .. } => {
                let change = self.remove_oldest();
                ReplyProgress::Done(Outcome::Committed(CommittedChange { id: None, change }))
            }

            // This sequence number will always get the same reply, so retrying is pointless.
            Answer::Error { code: ErrorCode::Full, text } => {
                let change = self.remove_oldest();
                ReplyProgress::Done(Outcome::Full(change, text))
            }

            // The store expects an earlier number, although all earlier changes were committed. It has therefore lost
            // some of them, and will not apply any later change.
            Answer::Error { code: ErrorCode::SessionGap { .. }, .. } if !self.are_independent => {
                self.mark_all_as_not_applied();
                self.fail_because_of_loss()
            }

            // Independent changes can continue after such a gap, but only in a new session, as after an expiry.
            Answer::Error { code: ErrorCode::SessionGap { .. } | ErrorCode::SessionExpired, text } => {
                self.on_session_rejected(text)
            }

            unexpected => {
                if is_rejection(&unexpected) {
                    self.pending[0].live_copies -= 1;
                }
                ReplyProgress::Unexpected(unexpected)
            }
        }
    }

    /// Removes the oldest pending change after its final reply, and advances to the next sequence number.
    fn remove_oldest(&mut self) -> Change {
        if let Some(session) = &mut self.session {
            session.seq += 1;
        }
        self.in_flight -= 1;

        let oldest = self.pending.pop_front().expect("a change is pending");
        oldest.change
    }

    /// Handles the reply that the session cannot be used any more. This also happens in a healthy cluster: the store
    /// evicts idle sessions once it has about a thousand, and a lagging node can reject a new one.
    ///
    /// If the rejected request was the only copy of the oldest change, the pending changes move to a new session.
    /// Otherwise an earlier copy may have been applied, so the change must fail.
    fn on_session_rejected(&mut self, message: String) -> ReplyProgress<Outcome> {
        let was_only_copy = self.pending[0].live_copies == 1;
        if was_only_copy {
            // The store applies a session's changes in order, so it has not applied a later one either.
            self.mark_all_as_not_applied();
        } else if self.last_committed.is_none() {
            // With a `last_committed`, the change fails in `on_loss_check_done` instead, so that the user also learns
            // of a loss.
            return self.fail_oldest(message);
        }

        // Retry without a session. The next connection starts with the loss check if there is a `last_committed`.
        self.session = None;
        self.maybe_sent_before_seq = None;
        ReplyProgress::Retry(EXPIRED_MESSAGE.to_string())
    }

    fn mark_all_as_not_applied(&mut self) {
        for pending in &mut self.pending {
            pending.live_copies = 0;
        }
    }

    /// Fails the oldest change because the cluster has lost a committed change that precedes it.
    fn fail_because_of_loss(&mut self) -> ReplyProgress<Outcome> {
        self.has_lost_writes = true;

        let detail = match &self.last_committed {
            Some(entry) => format!(", including entry {}", entry.id),
            None => String::new(),
        };
        self.fail_oldest(format!("the cluster has lost committed writes{detail}"))
    }

    /// Returns the outcome that the oldest change has failed. The change stays in the queue.
    fn fail_oldest(&self, message: String) -> ReplyProgress<Outcome> {
        let change = self.pending[0].change.clone();
        ReplyProgress::Done(Outcome::SessionExpired(change, message))
    }
}
