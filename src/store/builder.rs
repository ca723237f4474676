//! Rebuilds the state machine (a [`KvStore`]) from a snapshot. `snapshot.rs` parses each line into an item, and passes
//! it to [`StoreBuilder`].
//!
//! Every item is validated, and rejected with a message if no sequence of entries could have produced it. The limits on
//! the number of keys and on total memory are not checked, because data from old releases may exceed them.

use std::sync::Arc;

use super::limits::{MAX_CACHED_RESULTS, MAX_LIST_BYTES, MAX_LIST_VALUES, MAX_SESSIONS};
use super::{KvStore, List, SessionState, can_precede, memory_size};
use crate::types::{
    ClientId, ClusterId, Disk, EntryId, Index, LOG_KEY, MAX_CLUSTER_SIZE, MAX_KEY_BYTES, MAX_TEXT_BYTES, MAX_VALUES,
    NodeId, VALUE_BYTES,
};

/// A builder for a [`KvStore`]. Items must be added in snapshot order: the order of the methods below, with each key
/// followed by its values.
#[derive(Debug)]
pub struct StoreBuilder {
    /// The last entry that the snapshot covers.
    last: EntryId,
    store: KvStore,
    /// The number of strings so far that have the same entry id as the last one. It must not exceed `MAX_VALUES`.
    entry_string_count: usize,
    /// The total length of those strings.
    entry_bytes: usize,
}

impl StoreBuilder {
    /// Starts with an empty store whose last applied entry is `last`. All client sessions last used at or before the
    /// index `evicted_through` have been evicted.
    pub fn new(last: EntryId, evicted_through: Index) -> Result<StoreBuilder, String> {
        if evicted_through > last.index {
            return Err(format!("sessions used at {evicted_through} are evicted, but the last entry is {last}"));
        }

        let mut store = KvStore { last_applied: last.index, ..KvStore::default() };
        store.sessions.evicted_through = evicted_through;
        Ok(StoreBuilder { last, store, entry_string_count: 0, entry_bytes: 0 })
    }

    /// Sets the cluster id.
    pub fn cluster(&mut self, cluster: ClusterId) {
        self.store.identity.cluster = Some(cluster);
    }

    /// Sets the disk that `node` must use.
    pub fn disk(&mut self, node: NodeId, disk: Disk) -> Result<(), String> {
        // If the disk replaces a lost one, `readmitted_by` is the entry that readmitted the node.
        if disk.was_readmitted() {
            self.check_covered(disk.readmitted_by)?;
        }

        let previous_node = self.store.identity.disks.keys().next_back();
        let is_out_of_order = previous_node.is_some_and(|previous| *previous >= node);
        let is_valid_node = (1..=MAX_CLUSTER_SIZE).contains(&node.0);
        if is_out_of_order || !is_valid_node {
            return Err(format!("{node} is out of order"));
        }

        self.store.identity.disks.insert(node, disk);
        Ok(())
    }

    /// Adds the next string of the list under [`LOG_KEY`], which holds the strings of `append` requests.
    pub fn string(&mut self, id: EntryId, text: Arc<str>) -> Result<(), String> {
        self.check_covered(id)?;

        let previous = self.store.strings.last().map_or(EntryId::ZERO, |(id, _)| *id);
        let starts_new_entry = id != previous;
        if starts_new_entry {
            if !can_precede(previous, id) {
                return Err(format!("a string of {id} after one of {previous}"));
            }
            self.entry_string_count = 0;
            self.entry_bytes = 0;
        }

        self.entry_string_count += 1;
        self.entry_bytes += text.len();
        if self.entry_string_count > MAX_VALUES || self.entry_bytes > MAX_TEXT_BYTES {
            return Err(format!("entry {id} has more than {MAX_VALUES} strings or {MAX_TEXT_BYTES} bytes"));
        }

        self.store.strings.push(id, text);
        Ok(())
    }

    /// Adds the next key, with an empty list.
    pub fn key(&mut self, key: Arc<str>, last_write: EntryId) -> Result<(), String> {
        self.check_covered(last_write)?;

        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(format!("a key must have 1 to {MAX_KEY_BYTES} bytes, got {}", key.len()));
        }
        if key.as_ref() == LOG_KEY {
            return Err(format!("the key {LOG_KEY:?} is reserved for the log"));
        }

        let previous_key = self.store.lists.keys().next_back();
        if previous_key.is_some_and(|previous| *previous >= key) {
            return Err(format!("the key {key:?} is out of order"));
        }

        self.store.memory_bytes += memory_size(&key, 0, 0);
        let empty_list = List { values: Vec::new(), bytes: 0, last_write };
        self.store.lists.insert(key, Arc::new(empty_list));
        Ok(())
    }

    /// Appends a string to the list of the most recently added key.
    pub fn value(&mut self, text: Arc<str>) -> Result<(), String> {
        let Some(mut last_list) = self.store.lists.last_entry() else {
            return Err("a string before the first key".to_owned());
        };
        let list = Arc::make_mut(last_list.get_mut());

        // `VALUE_BYTES` is the fixed overhead per string.
        self.store.memory_bytes += VALUE_BYTES + text.len();
        list.bytes += text.len();
        list.values.push(text);

        if list.values.len() > MAX_LIST_VALUES || list.bytes > MAX_LIST_BYTES {
            let key = last_list.key();
            return Err(format!(
                "the list of {key:?} has more than {MAX_LIST_VALUES} strings or {MAX_LIST_BYTES} bytes"
            ));
        }
        Ok(())
    }

    /// Adds the next session. It holds a client's recent results, so that a retry is not applied twice.
    pub fn session(&mut self, client: ClientId, state: SessionState) -> Result<(), String> {
        let sessions = &mut self.store.sessions;
        let previous_client = sessions.states.keys().next_back();
        if previous_client.is_some_and(|previous| *previous >= client) {
            return Err(format!("session {client} is out of order"));
        }
        if sessions.states.len() == MAX_SESSIONS {
            return Err(format!("more than {MAX_SESSIONS} sessions"));
        }

        let last_result = check_results(client, &state, self.last)?;

        // A retry uses a session without adding an answer, so `last_used` may be later than the last answer.
        let last_used = state.last_used;
        let is_in_range = (last_result.index..=self.last.index).contains(&last_used);
        let should_be_evicted = last_used <= sessions.evicted_through;
        if !is_in_range || should_be_evicted {
            return Err(format!(
                "session {client} was used last at {last_used}, after {last_result}, and is not evicted"
            ));
        }

        // An entry has at most one session, so no two sessions can have the same `last_used`.
        let replaced = sessions.by_last_used.insert(last_used, client);
        if let Some(other) = replaced {
            return Err(format!("sessions {other} and {client} were both used last at {last_used}"));
        }

        sessions.states.insert(client, state);
        Ok(())
    }

    /// Returns the store. A session is evicted only to make room for another, so after any eviction there must be
    /// exactly `MAX_SESSIONS`.
    pub fn finish(self) -> Result<KvStore, String> {
        let count = self.store.session_states().len();
        let has_evicted_sessions = self.store.evicted_through() > 0;
        if has_evicted_sessions && count != MAX_SESSIONS {
            return Err(format!("sessions are evicted beyond {MAX_SESSIONS}, but there are {count}"));
        }
        Ok(self.store)
    }

    /// Fails if `id` cannot be an entry that the snapshot covers.
    fn check_covered(&self, id: EntryId) -> Result<(), String> {
        if !is_in_log(id, self.last) {
            return Err(format!("{id} in a snapshot through {}", self.last));
        }
        Ok(())
    }
}

/// Checks the number and the order of a session's answers, in a snapshot through `last`. Returns the last answer.
fn check_results(client: ClientId, state: &SessionState, last: EntryId) -> Result<EntryId, String> {
    // Each request has an answer, until the cache is full. A session exists only after its first request.
    let last_seq = state.last_seq;
    let expected = last_seq.min(MAX_CACHED_RESULTS as u64);
    let actual = state.results.len() as u64;
    if expected == 0 || actual != expected {
        return Err(format!("session {client} has {actual} answers, through number {last_seq} there are {expected}"));
    }

    // `born` is an index that was committed before the session was created, so all answers must come after it.
    // Its term is unknown, and term 0 can precede any term.
    let mut previous = EntryId { index: client.born, term: 0 };
    for &id in &state.results {
        if !can_precede(previous, id) || !is_in_log(id, last) {
            return Err(format!("session {client} has the answer {id} after {previous}"));
        }
        previous = id;
    }
    Ok(previous)
}

/// Returns whether `id` can be an entry of a log that ends with `last`.
fn is_in_log(id: EntryId, last: EntryId) -> bool {
    if id == last {
        return true;
    }

    let is_real_entry = id.index > 0 && id.term > 0;
    is_real_entry && can_precede(id, last)
}
