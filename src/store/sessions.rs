//! Client sessions, which prevent a retried request from being applied twice.
//!
//! # Exactly-once semantics
//!
//! A client numbers its requests 1, 2, 3 …, and a retry reuses the original number. The store applies only a session's
//! next sequence number. For an earlier number it returns the cached result. It rejects a later number, because the
//! preceding request is missing and may still arrive. The store caches the last [`SESSION_ANSWERS`] results of each
//! session, so a client may have that many requests in flight.
//!
//! A write rejected by a size limit still consumes its number: once the client has been told that nothing was written,
//! a delayed duplicate must not succeed.
//!
//! # Implicit registration
//!
//! In Ongaro's Raft thesis, a separate log entry registers a session. Here the client's first request does, so the
//! store must distinguish a new session from an evicted one. Otherwise it would apply an evicted session's retry twice.
//!
//! To tell them apart, a session id contains `born`, a log index that was committed before the session's first request.
//! The store also tracks `evicted_through`, the highest index at which any evicted session was used. All entries of an
//! evicted session have indexes in `born + 1..=evicted_through`. An unknown session with `born >= evicted_through` must
//! therefore be new. One with `born < evicted_through` may have been evicted, and is rejected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::applied::Applied;
use super::limits::{MAX_SESSIONS, SESSION_ANSWERS};
use crate::types::{ClientId, EntryId, Index, Session};

/// The deduplication state of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionState {
    /// The sequence number of the last request that was applied, or rejected by a size limit.
    pub last_seq: u64,
    /// The cached results: for each recent request, the entry that handled it. Oldest first, and at most
    /// [`SESSION_ANSWERS`].
    pub answers: VecDeque<EntryId>,
    /// The indexes of the entries in `answers` that were rejected because the key's list or the store was full.
    pub full: BTreeSet<Index>,
    /// The index of the last entry that used the session.
    pub last_used: Index,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sessions {
    pub(super) states: BTreeMap<ClientId, SessionState>,
    /// The sessions keyed by `last_used`, for LRU eviction. The keys are unique, since an entry has at most one
    /// session.
    pub(super) by_last_used: BTreeMap<Index, ClientId>,
    /// The highest `last_used` of any evicted session.
    pub(super) evicted_through: Index,
}

impl Sessions {
    /// Checks the sequence number of the request in entry `id`, and marks its session as used. Returns `None` if the
    /// request should be applied, and otherwise the result for the client.
    pub(super) fn check(&mut self, id: EntryId, session: Session) -> Option<Applied> {
        let Session { client, seq } = session;
        let Some(state) = self.states.get_mut(&client) else {
            // `born` must precede all entries of its session. Otherwise the session id is forged, or comes from another
            // cluster.
            return if client.born < self.evicted_through || client.born >= id.index {
                Some(Applied::Expired)
            } else if seq != 1 {
                Some(Applied::Gap { expected: 1 })
            } else {
                None
            };
        };
        // Retries and out-of-order requests also count as use, because they show that the client is alive.
        self.by_last_used.remove(&state.last_used);
        state.last_used = id.index;
        self.by_last_used.insert(id.index, client);

        let expected = state.last_seq + 1;
        if seq == expected {
            return None;
        }
        if seq == 0 || seq > expected {
            return Some(Applied::Gap { expected });
        }
        let age = usize::try_from(state.last_seq - seq).unwrap_or(usize::MAX);
        match state.answers.iter().rev().nth(age) {
            Some(&id) if state.full.contains(&id.index) => Some(Applied::Full { id }),
            Some(&id) => Some(Applied::Repeated(id)),
            // The request was handled earlier, but its result is no longer cached.
            None => Some(Applied::Forgotten),
        }
    }

    /// Records that entry `id` handled the session's next request, and whether it hit a size limit. Evicts the least
    /// recently used session if there are too many.
    pub(super) fn record(&mut self, id: EntryId, session: Session, is_full: bool) {
        let state = self.states.entry(session.client).or_insert_with(|| SessionState {
            last_seq: 0,
            answers: VecDeque::new(),
            full: BTreeSet::new(),
            last_used: id.index,
        });
        state.last_seq = session.seq;
        if state.answers.len() == SESSION_ANSWERS
            && let Some(oldest) = state.answers.pop_front()
        {
            state.full.remove(&oldest.index);
        }
        state.answers.push_back(id);
        if is_full {
            state.full.insert(id.index);
        }
        self.by_last_used.insert(id.index, session.client);
        if self.states.len() > MAX_SESSIONS
            && let Some((last_used, client)) = self.by_last_used.pop_first()
        {
            self.states.remove(&client);
            self.evicted_through = self.evicted_through.max(last_used);
        }
    }
}
