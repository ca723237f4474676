//! Pools idle connections and sessions for reuse by later requests.

use std::sync::Mutex;
use std::time::Instant;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Target;
use raft_lab::text::unpoisoned;
use raft_lab::types::EntryId;

use crate::net::writer::Writer;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The maximum number of items in a pool.
const MAX_IDLE: usize = 128;

/// Idle connections or sessions, ordered from least to most recently used.
pub struct Pool<T>(Mutex<Vec<T>>);

/// Idle sessions for writes to keys, and for appends from the web page.
pub type WriterPool = Pool<Writer>;

impl<T> Default for Pool<T> {
    fn default() -> Pool<T> {
        Pool(Mutex::default())
    }
}

impl<T> Pool<T> {
    /// Removes and returns the most recently used item that matches the predicate.
    pub fn take(&self, predicate: impl Fn(&T) -> bool) -> Option<T> {
        let mut idle = unpoisoned(self.0.lock());
        let index = idle.iter().rposition(predicate)?;
        Some(idle.remove(index))
    }

    /// Adds an item. A full pool evicts its least recently used item, which is the least likely to be needed again.
    pub fn put(&self, item: T) {
        let mut idle = unpoisoned(self.0.lock());
        if idle.len() == MAX_IDLE {
            idle.remove(0);
        }
        idle.push(item);
    }
}

impl WriterPool {
    /// Writes the change through an idle session, or through a new session if none is idle. Returns the id of the
    /// change's log entry, or `None` if the cluster no longer remembers the id. On failure, the `bool` is true if the
    /// change may still be committed. A `deadline` shortens the timeout in `options`.
    pub fn write(
        &self,
        options: &Options,
        target: Target,
        change: Change,
        deadline: Option<Instant>,
    ) -> Result<Option<EntryId>, (Failure, bool)> {
        let idle_writer = self.take(|writer| writer.is_configured_for(options, target));
        let mut writer = idle_writer.unwrap_or_else(|| Writer::for_independent_changes(options, target));
        writer.set_deadline(deadline);
        // On failure, `?` drops the session instead of returning it to the pool. Its next write would have to wait for
        // the outcome of the failed write.
        let id = writer.write(change).map_err(|failure| (failure, writer.may_be_committed()))?;
        self.put(writer);
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_pool_evicts_least_recently_used() {
        let pool = Pool::default();
        (0..=MAX_IDLE).for_each(|item| pool.put(item));
        assert_eq!(*pool.0.lock().unwrap(), Vec::from_iter(1..=MAX_IDLE));
    }

    #[test]
    fn take_returns_most_recently_used_match() {
        let pool = Pool::default();
        (0..=MAX_IDLE).for_each(|item| pool.put(item));
        assert_eq!(pool.take(|item| *item < 5), Some(4));
    }
}
