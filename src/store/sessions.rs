//! Client sessions, which prevent a retried request from being applied twice.
//!
//! # Exactly-once semantics
//!
//! In a *session*, a client numbers its requests 1, 2, 3 …, and a retry reuses the original number. The store applies
//! only a session's next sequence number. For an earlier number it returns the cached result. It rejects a later
//! number, because the preceding request is missing and may still arrive. The store caches the last
//! [`MAX_CACHED_RESULTS`] results of each session, so a client may have that many requests in flight.
//!
//! A write rejected by a size limit still consumes its number. Once the client has been told that nothing was written,
//! a delayed duplicate must not succeed.
//!
//! # Implicit registration
//!
//! In Ongaro's Raft thesis, a separate log entry registers a session. Here the client's first request does. But the
//! store keeps only [`MAX_SESSIONS`] sessions, and *evicts* (drops) the least recently used one. A request number 1
//! from an unknown session could therefore be new, or a retry from an evicted session, which must not be applied again.
//!
//! Two log indexes tell these cases apart:
//!
//! - `born` is part of the session id. Before its first write, a client asks a node for a new id, and the node sets
//!   `born` to its last applied index.
//! - `evicted_through` is the highest index at which an evicted session was used.
//!
//! Suppose that `evicted_through` is 50, and a request from an unknown session arrives:
//!
//! - With `born` = 50 or more, all entries of the session come after index 50. It cannot have been evicted, so it is
//!   new.
//! - With `born` = 40, the session may have been used at index 45 and then evicted. The request is rejected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::applied::Applied;
use super::limits::{MAX_CACHED_RESULTS, MAX_SESSIONS};
use crate::types::{ClientId, EntryId, Index, Session};

/// The deduplication state of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionState {
    /// The sequence number of the last request that was applied, or rejected by a size limit.
    pub last_seq: u64,
    /// The entries that handled the most recent requests, oldest first, and at most [`MAX_CACHED_RESULTS`]. They serve
    /// as the cached results, because the answer to a write is the id of its entry.
    pub results: VecDeque<EntryId>,
    /// The indexes of those entries in `results` whose result was [`Applied::Full`]: a size limit rejected the write.
    pub rejected_as_full: BTreeSet<Index>,
    /// The index of the last entry that used the session.
    pub last_used: Index,
}

impl SessionState {
    /// Returns the result for a retry of request `seq`, which must be at most `last_seq`.
    fn result_of_retry(&self, seq: u64) -> Applied {
        // Count from the end: if `last_seq` is 9, request 9 has the last answer (age 0), and request 7 has age 2.
        let Ok(age) = usize::try_from(self.last_seq - seq) else { return Applied::ResultForgotten };
        match self.results.iter().rev().nth(age) {
            Some(&id) if self.rejected_as_full.contains(&id.index) => Applied::Full { id },
            Some(&id) => Applied::Duplicate(id),
            // The request was handled earlier, but its result is no longer cached.
            None => Applied::ResultForgotten,
        }
    }

    /// Caches the result of entry `id`, if necessary in place of the oldest one.
    fn cache_result(&mut self, id: EntryId, result: Applied) {
        if self.results.len() == MAX_CACHED_RESULTS {
            self.forget_oldest_result();
        }

        self.results.push_back(id);
        if matches!(result, Applied::Full { .. }) {
            self.rejected_as_full.insert(id.index);
        }
    }

    fn forget_oldest_result(&mut self) {
        let Some(oldest) = self.results.pop_front() else { return };
        self.rejected_as_full.remove(&oldest.index);
    }
}

/// What the store must do with a request.
pub(super) enum Decision {
    /// Apply it, because it is the next request of its session.
    Apply,
    /// Do not apply it, and give the client this result.
    Skip(Applied),
}

/// All sessions that have not been evicted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sessions {
    pub(super) states: BTreeMap<ClientId, SessionState>,
    /// The sessions keyed by `last_used`, so that the first one is the next to evict. The keys are unique, since an
    /// entry has at most one session.
    pub(super) by_last_used: BTreeMap<Index, ClientId>,
    /// The highest `last_used` of any evicted session.
    pub(super) evicted_through: Index,
}

impl Sessions {
    /// Checks the sequence number of the request in entry `id`, and marks its session as used.
    pub(super) fn check(&mut self, id: EntryId, session: Session) -> Decision {
        let Session { client, seq } = session;
        let Some(state) = self.states.get_mut(&client) else { return self.check_unknown(id, session) };

        // Retries and out-of-order requests also count as use, because they show that the client is alive.
        self.by_last_used.remove(&state.last_used);
        state.last_used = id.index;
        self.by_last_used.insert(id.index, client);

        let expected = state.last_seq + 1;
        if seq == expected {
            Decision::Apply
        } else if seq == 0 || seq > expected {
            // The request skips a number, or is invalid because numbers start at 1.
            Decision::Skip(Applied::SequenceGap { expected })
        } else {
            Decision::Skip(state.result_of_retry(seq))
        }
    }

    /// Checks a request whose session is not in `states`. Only the first request of a new session is applied.
    fn check_unknown(&self, id: EntryId, session: Session) -> Decision {
        let born = session.client.born;
        let may_be_evicted = born < self.evicted_through;
        // `born` must precede all entries of its session. Otherwise the session id is forged, or comes from another
        // cluster.
        let is_impossible = born >= id.index;

        if may_be_evicted || is_impossible {
            Decision::Skip(Applied::SessionExpired)
        } else if session.seq == 1 {
            Decision::Apply
        } else {
            Decision::Skip(Applied::SequenceGap { expected: 1 })
        }
    }

    /// Records that entry `id` handled the session's next request, with `result`. Evicts the least recently used
    /// session if there are too many.
    pub(super) fn record(&mut self, id: EntryId, session: Session, result: Applied) {
        // `check` has already marked a known session as used.
        let is_new_session = !self.states.contains_key(&session.client);
        if is_new_session {
            self.by_last_used.insert(id.index, session.client);
        }

        let state = self.states.entry(session.client).or_insert_with(|| SessionState {
            last_seq: 0,
            results: VecDeque::new(),
            rejected_as_full: BTreeSet::new(),
            last_used: id.index,
        });
        state.last_seq = session.seq;
        state.cache_result(id, result);

        if self.states.len() > MAX_SESSIONS {
            self.evict_least_recently_used();
        }
    }

    fn evict_least_recently_used(&mut self) {
        let Some((last_used, client)) = self.by_last_used.pop_first() else { return };
        self.states.remove(&client);
        self.evicted_through = self.evicted_through.max(last_used);
    }
}
