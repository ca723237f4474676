//! Pools idle connections and sessions for reuse by later requests.

use std::sync::Mutex;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Whom;
use raft_lab::text::unpoisoned;
use raft_lab::types::EntryId;

use crate::net::writer::Writer;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The most connections of one kind that are kept.
const MAX_IDLE: usize = 128;

/// Idle connections or sessions. The one that was used last is at the end.
pub struct Pool<T>(Mutex<Vec<T>>);

/// Idle sessions for writes of keys, and for the strings of the page.
pub type WriterPool = Pool<Writer>;

impl<T> Default for Pool<T> {
    fn default() -> Pool<T> {
        Pool(Mutex::default())
    }
}

impl<T> Pool<T> {
    /// Takes the one that was used last, of those that fit.
    pub fn take(&self, predicate: impl Fn(&T) -> bool) -> Option<T> {
        let mut idle = unpoisoned(self.0.lock());
        let index = idle.iter().rposition(predicate)?;
        Some(idle.remove(index))
    }

    /// If there are too many, the one that was used longest ago makes room: perhaps nobody needs its kind any more.
    pub fn put(&self, item: T) {
        let mut idle = unpoisoned(self.0.lock());
        if idle.len() == MAX_IDLE {
            idle.remove(0);
        }
        idle.push(item);
    }
}

impl WriterPool {
    /// Makes a change in an idle session, or in a new one. Returns the id of its entry, or `None` if the store has
    /// forgotten that. An error also says whether the change may still be made.
    pub fn write(&self, options: &Options, target: Whom, change: Change) -> Result<Option<EntryId>, (Failure, bool)> {
        let idle = self.take(|writer| writer.is_for(options, target));
        let mut writer = idle.unwrap_or_else(|| Writer::independent(options, target));
        // After a failure the session is not used again: its next number would have to wait for this one.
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
        assert_eq!(pool.take(|item| *item < 5), Some(4));
    }
}
