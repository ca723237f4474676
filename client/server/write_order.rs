//! Keeps the order of the HTTP writes to a key while they wait for a leader.
//!
//! The problem: during an election, a user writes A, gets no response, presses Ctrl-C, and writes B to the same key. If
//! both writes searched for the leader independently, the abandoned A could overwrite the confirmed B. The server
//! cannot simply drop A, because TCP does not show whether A's client has gone, or has only finished sending.
//!
//! The solution: a write that has been pending for more than 500 ms is *stalled*. If A is stalled when B arrives, B
//! waits until A has ended. If B arrives sooner, both run concurrently, in no guaranteed order. As in CockroachDB's
//! latch manager, a write waits only for older writes, so there can be no deadlock.

use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

/// A write that has been pending for longer than this is stalled. Waiting for younger writes too would keep concurrent
/// writes from sharing a disk sync.
const STALLED_AFTER: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct WriteOrder {
    /// The writes that are waiting or running. Each HTTP connection has at most one.
    pending: Mutex<Vec<Arc<PendingWrite>>>,
    /// Notified whenever a write is removed from `pending`.
    write_ended: Condvar,
}

struct PendingWrite {
    key: String,
    arrived_at: Instant,
}

/// Describes how a write has waited for earlier writes to its key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompletedWait {
    pub duration: Duration,
    /// The caller must finish the write by this time, because the wait has used up part of the timeout.
    pub deadline: Instant,
}

impl WriteOrder {
    /// Waits until the stalled writes to `key` have ended, then calls `send_write` and returns its result. The argument
    /// of `send_write` describes the wait, if there was one.
    ///
    /// If `timeout` expires during the wait, returns `None` without calling `send_write`.
    pub fn run<T>(
        &self,
        key: &str,
        timeout: Duration,
        send_write: impl FnOnce(Option<CompletedWait>) -> T,
    ) -> Option<T> {
        let arrived_at = Instant::now();
        let write = Arc::new(PendingWrite { key: key.to_string(), arrived_at });

        let mut pending = unpoisoned(self.pending.lock());
        pending.push(write.clone());
        let had_to_wait = must_wait(&write, &pending);

        // This returns at once if there is nothing to wait for. Otherwise it releases the lock while it waits.
        let wakeup = self.write_ended.wait_timeout_while(pending, timeout, |pending| must_wait(&write, pending));
        let (pending, wait_result) = unpoisoned(wakeup);
        drop(pending);

        let result = if wait_result.timed_out() {
            None
        } else if had_to_wait {
            let wait = CompletedWait { duration: arrived_at.elapsed(), deadline: arrived_at + timeout };
            Some(send_write(Some(wait)))
        } else {
            Some(send_write(None))
        };

        self.unregister(&write);
        result
    }

    fn unregister(&self, write: &Arc<PendingWrite>) {
        let mut pending = unpoisoned(self.pending.lock());
        // Compare the pointers, because two writes can have the same key and arrival time.
        pending.retain(|other| !Arc::ptr_eq(other, write));
        drop(pending);

        self.write_ended.notify_all();
    }
}

/// Returns true if a pending write to the same key was already stalled when `write` arrived. `pending` includes
/// `write` itself, which does not count, because it was not stalled on its own arrival.
fn must_wait(write: &PendingWrite, pending: &[Arc<PendingWrite>]) -> bool {
    pending.iter().any(|other| other.key == write.key && other.arrived_at + STALLED_AFTER < write.arrived_at)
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
