//! Rebuilds a store from the items of a snapshot.
//!
//! Every item is validated, and rejected with a message if no sequence of entries could have produced it. The limits on
//! the number of keys and on total memory are not checked, because data from old releases may exceed them.
//!
//! The *string log* is the list under [`LOG_KEY`], which holds the strings of `append` requests. A *disk* is a node's
//! data directory, identified by a random id. A *session* holds a client's recent results (`answers`), so that a retry
//! is not applied twice.

use std::sync::Arc;

use super::limits::{MAX_LIST_BYTES, MAX_LIST_VALUES, MAX_SESSIONS, SESSION_ANSWERS};
use super::{List, SessionState, Store, memory_size};
use crate::types::{
    ClientId, ClusterId, Disk, EntryId, Index, LOG_KEY, MAX_CLUSTER_SIZE, MAX_KEY_BYTES, MAX_TEXT_BYTES, MAX_VALUES,
    NodeId, VALUE_BYTES,
};

/// A builder for a [`Store`]. Items must be added in snapshot order: the cluster id, the disks, the strings of the
/// string log, each key followed by its values, and the sessions.
#[derive(Debug)]
pub struct Restore {
    /// The last entry that the snapshot covers.
    last: EntryId,
    store: Store,
    /// The number and total length of the strings that the most recent entry added to the string log.
    entry_totals: (usize, usize),
}

impl Restore {
    /// Starts with an empty store whose last applied entry is `last`. All sessions last used at or before the index
    /// `evicted_through` have been evicted.
    pub fn new(last: EntryId, evicted_through: Index) -> Result<Restore, String> {
        if evicted_through > last.index {
            return Err(format!("sessions used at {evicted_through} are evicted, but the last entry is {last}"));
        }
        let mut store = Store { last_applied: last.index, ..Store::default() };
        store.sessions.evicted_through = evicted_through;
        Ok(Restore { last, store, entry_totals: (0, 0) })
    }

    /// Sets the cluster id.
    pub fn cluster(&mut self, cluster: ClusterId) {
        self.store.identity.cluster = Some(cluster);
    }

    /// Registers the trusted disk of `node`. If it replaces a lost disk, `disk.since` is the entry that readmitted the
    /// node. Otherwise `disk.since` is zero.
    pub fn disk(&mut self, node: NodeId, disk: Disk) -> Result<(), String> {
        if disk.since != EntryId::ZERO {
            self.check_covered(disk.since)?;
        }
        let is_ascending = self.store.identity.disks.keys().next_back().is_none_or(|previous| *previous < node);
        if !is_ascending || !(1..=MAX_CLUSTER_SIZE).contains(&node.0) {
            return Err(format!("{node} is out of order"));
        }
        self.store.identity.disks.insert(node, disk);
        Ok(())
    }

    /// Adds the next string of the string log.
    pub fn string(&mut self, id: EntryId, text: Arc<str>) -> Result<(), String> {
        self.check_covered(id)?;
        let previous = self.store.strings.last().map_or(EntryId::ZERO, |(id, _)| *id);
        if id != previous && !can_precede(previous, id) {
            return Err(format!("a string of {id} after one of {previous}"));
        }
        let (count, bytes) = if id == previous { self.entry_totals } else { (0, 0) };
        self.entry_totals = (count + 1, bytes + text.len());
        if self.entry_totals.0 > MAX_VALUES || self.entry_totals.1 > MAX_TEXT_BYTES {
            return Err(format!("entry {id} has more than {MAX_VALUES} strings or {MAX_TEXT_BYTES} bytes"));
        }
        self.store.strings.push(id, text);
        Ok(())
    }

    /// Adds the next key, with an empty list.
    pub fn key(&mut self, key: Arc<str>, changed: EntryId) -> Result<(), String> {
        self.check_covered(changed)?;
        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(format!("a key must have 1 to {MAX_KEY_BYTES} bytes, got {}", key.len()));
        }
        if &*key == LOG_KEY {
            return Err(format!("the key {LOG_KEY:?} is reserved for the log"));
        }
        if self.store.lists.keys().next_back().is_some_and(|previous| *previous >= key) {
            return Err(format!("the key {key:?} is out of order"));
        }
        self.store.memory_bytes += memory_size(&key, 0, 0);
        self.store.lists.insert(key, Arc::new(List { values: Vec::new(), bytes: 0, changed }));
        Ok(())
    }

    /// Appends a string to the list of the most recently added key.
    pub fn value(&mut self, text: Arc<str>) -> Result<(), String> {
        let Some(mut last) = self.store.lists.last_entry() else {
            return Err("a string before the first key".to_owned());
        };
        let list = Arc::make_mut(last.get_mut());
        // `VALUE_BYTES` is the fixed overhead per string.
        self.store.memory_bytes += VALUE_BYTES + text.len();
        list.bytes += text.len();
        list.values.push(text);
        if list.values.len() > MAX_LIST_VALUES || list.bytes > MAX_LIST_BYTES {
            let key = last.key();
            return Err(format!(
                "the list of {key:?} has more than {MAX_LIST_VALUES} strings or {MAX_LIST_BYTES} bytes"
            ));
        }
        Ok(())
    }

    /// Adds the next session.
    pub fn session(&mut self, client: ClientId, state: SessionState) -> Result<(), String> {
        let sessions = &mut self.store.sessions;
        if sessions.states.keys().next_back().is_some_and(|previous| *previous >= client) {
            return Err(format!("session {client} is out of order"));
        }
        if sessions.states.len() == MAX_SESSIONS {
            return Err(format!("more than {MAX_SESSIONS} sessions"));
        }
        let expected = usize::try_from(state.last_seq).unwrap_or(usize::MAX).min(SESSION_ANSWERS);
        if expected == 0 || state.answers.len() != expected {
            let (actual, last_seq) = (state.answers.len(), state.last_seq);
            return Err(format!(
                "session {client} has {actual} answers, through number {last_seq} there are {expected}"
            ));
        }
        // `born` is an index that was committed before the session was created, so it precedes all its entries.
        let mut previous = EntryId { index: client.born, term: 0 };
        for id in &state.answers {
            if !can_precede(previous, *id) || !is_in_log(*id, self.last) {
                return Err(format!("session {client} has the answer {id} after {previous}"));
            }
            previous = *id;
        }
        let last_used = state.last_used;
        if last_used < previous.index || last_used > self.last.index || last_used <= sessions.evicted_through {
            return Err(format!("session {client} was used last at {last_used}, after {previous}, and is not evicted"));
        }
        if let Some(other) = sessions.by_last_used.insert(last_used, client) {
            return Err(format!("sessions {other} and {client} were both used last at {last_used}"));
        }
        sessions.states.insert(client, state);
        Ok(())
    }

    /// Returns the store. Fails if sessions were evicted although the session table is not full.
    pub fn finish(self) -> Result<Store, String> {
        let (count, evicted) = (self.store.session_states().len(), self.store.evicted_through());
        if evicted > 0 && count != MAX_SESSIONS {
            return Err(format!("sessions are evicted beyond {MAX_SESSIONS}, but there are {count}"));
        }
        Ok(self.store)
    }

    /// Fails if `id` cannot be an entry that the snapshot covers.
    fn check_covered(&self, id: EntryId) -> Result<(), String> {
        if is_in_log(id, self.last) { Ok(()) } else { Err(format!("{id} in a snapshot through {}", self.last)) }
    }
}

/// Returns whether `id` can be an entry of a log that ends with `last`.
fn is_in_log(id: EntryId, last: EntryId) -> bool {
    id == last || (id.index > 0 && id.term > 0 && can_precede(id, last))
}

/// Returns whether `later` can come after `earlier` in the same log.
fn can_precede(earlier: EntryId, later: EntryId) -> bool {
    earlier.index < later.index && earlier.term <= later.term
}
