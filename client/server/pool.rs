//! Keeps the HTTP server's idle connections to the Raft nodes, so that later requests can reuse them.
//!
//! [`Pool`] stores any kind of idle item. [`WriterPool`] is the pool for writes. Each of its items is a [`Writer`]: a
//! connection with a client session, which lets the cluster recognise a retried write (Raft thesis §6.3).

use std::sync::Mutex;
use std::time::Instant;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Target;
use raft_lab::text::unpoisoned;
use raft_lab::types::EntryId;

use crate::net::Config;
use crate::net::write_error::WriteError;
use crate::net::writer::Writer;

/// The maximum number of items in a pool.
const MAX_IDLE: usize = 128;

pub struct Pool<T> {
    /// Ordered from least to most recently used.
    idle: Mutex<Vec<T>>,
}

impl<T> Default for Pool<T> {
    fn default() -> Pool<T> {
        Pool { idle: Mutex::default() }
    }
}

impl<T> Pool<T> {
    /// Removes and returns the most recently used item that matches the predicate.
    pub fn take(&self, predicate: impl Fn(&T) -> bool) -> Option<T> {
        let mut idle = unpoisoned(self.idle.lock());
        let index = idle.iter().rposition(predicate)?;
        Some(idle.remove(index))
    }

    /// Adds an item. A full pool evicts its least recently used item, which is the least likely to be needed again.
    pub fn put(&self, item: T) {
        let mut idle = unpoisoned(self.idle.lock());
        if idle.len() == MAX_IDLE {
            idle.remove(0);
        }
        idle.push(item);
    }
}

pub struct WriterPool {
    pub config: Config,
    idle: Pool<Writer>,
}

impl WriterPool {
    pub fn new(config: Config) -> WriterPool {
        WriterPool { config, idle: Pool::default() }
    }

    /// Sends the change to `target`, and waits until it is committed. A `deadline` shortens the timeout.
    ///
    /// Returns the id of the change's log entry. The id is `None` if the change had to be retried, and the cluster no
    /// longer remembers the id from the first attempt.
    pub fn write(
        &self,
        target: Target,
        change: Change,
        deadline: Option<Instant>,
    ) -> Result<Option<EntryId>, WriteError> {
        let idle_writer = self.idle.take(|writer| writer.target() == target);
        let mut writer = match idle_writer {
            Some(writer) => writer,
            // The changes come from unrelated HTTP requests, so none of them depends on an earlier one.
            None => Writer::for_independent_changes(&self.config, target),
        };
        writer.set_deadline(deadline);

        let result = writer.write(change);
        // After a failure, the writer's next write would have to wait for the outcome of this one.
        if !matches!(result, Err(WriteError::Failed { .. })) {
            self.idle.put(writer);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_pool_evicts_least_recently_used() {
        let pool = Pool::default();
        (0..=MAX_IDLE).for_each(|item| pool.put(item));
        assert_eq!(*pool.idle.lock().unwrap(), Vec::from_iter(1..=MAX_IDLE));
    }

    #[test]
    fn take_returns_most_recently_used_match() {
        let pool = Pool::default();
        (0..=MAX_IDLE).for_each(|item| pool.put(item));
        assert_eq!(pool.take(|item| *item < 5), Some(4));
    }
}
