//! Keeps the order of the writes to a key that wait for a leader.
//!
//! A user who gets no response presses Ctrl-C, and sends another value. The server cannot drop the first write, because
//! a closed connection looks like a half-closed one, whose caller still waits. If both writes searched for the leader
//! independently, the abandoned value could overwrite the confirmed one.
//!
//! As in CockroachDB's latch manager, a write registers itself, and waits only for writes that registered before it.
//! So there can be no deadlock.

use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

/// A write that has been pending for this long is *stalled*, and delays new writes to its key. Other writes run
/// concurrently, so that they can share a disk sync.
const STALLED_AFTER: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct WriteOrder {
    /// The key and the arrival time of each pending write. Each HTTP connection has at most one.
    pending: Mutex<Vec<Arc<(String, Instant)>>>,
    finished: Condvar,
}

/// A write's wait for earlier writes to its key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Wait {
    pub duration: Duration,
    /// The time at which the write's timeout expires. The wait counts towards it.
    pub deadline: Instant,
}

impl WriteOrder {
    /// Waits until the stalled writes to `key` have ended, and then calls `write`. If there were any, `write` receives
    /// the wait. Returns `None` if `timeout` expires during the wait.
    pub fn run<T>(&self, key: &str, timeout: Duration, write: impl FnOnce(Option<Wait>) -> T) -> Option<T> {
        let now = Instant::now();
        let own = Arc::new((key.to_string(), now));
        let has_stalled_write = |pending: &mut Vec<Arc<(String, Instant)>>| {
            pending.iter().map(Arc::as_ref).any(|(other, arrived_at)| other == key && *arrived_at + STALLED_AFTER < now)
        };

        let mut pending = unpoisoned(self.pending.lock());
        pending.push(own.clone());
        let must_wait = has_stalled_write(&mut pending);
        let (pending, wait_result) = unpoisoned(self.finished.wait_timeout_while(pending, timeout, has_stalled_write));
        drop(pending);

        let wait = must_wait.then(|| Wait { duration: now.elapsed(), deadline: now + timeout });
        let result = if wait_result.timed_out() { None } else { Some(write(wait)) };

        unpoisoned(self.pending.lock()).retain(|other| !Arc::ptr_eq(other, &own));
        self.finished.notify_all();
        result
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn write_waits_only_for_stalled_write_to_its_key() {
        let order = WriteOrder::default();
        let runs_at_once = |key| order.run(key, Duration::ZERO, |wait| assert_eq!(wait, None)).is_some();
        let started_at = Instant::now();
        let first_write = order.run("ä", Duration::ZERO, |_| {
            assert!(runs_at_once("ä") || started_at.elapsed() > STALLED_AFTER);
            thread::sleep(2 * STALLED_AFTER);
            [runs_at_once("b"), runs_at_once("ä")]
        });
        assert_eq!(first_write, Some([true, false]));
        assert!(order.pending.lock().unwrap().is_empty());
    }
}
