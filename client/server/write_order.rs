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

/// A write's place in the order. Dropping it ends the write.
pub struct Ticket<'a> {
    order: &'a WriteOrder,
    write: Arc<PendingWrite>,
}

/// The timeout has expired while a write was waiting for earlier writes.
#[derive(Debug, PartialEq)]
pub struct WaitTimedOut;

impl WriteOrder {
    /// Records that a write to `key` has arrived.
    pub fn register(&self, key: &str) -> Ticket<'_> {
        let write = Arc::new(PendingWrite { key: key.to_string(), arrived_at: Instant::now() });
        unpoisoned(self.pending.lock()).push(write.clone());
        Ticket { order: self, write }
    }
}

impl Ticket<'_> {
    /// Waits until the writes to this key that were stalled on its arrival have ended. Returns `None` if there was
    /// nothing to wait for.
    pub fn wait(&self, timeout: Duration) -> Result<Option<CompletedWait>, WaitTimedOut> {
        let Ticket { order, write } = self;
        let pending = unpoisoned(order.pending.lock());
        if !must_wait(write, &pending) {
            return Ok(None);
        }

        // This releases the lock while it waits.
        let time_left = timeout.saturating_sub(write.arrived_at.elapsed());
        let wakeup = order.write_ended.wait_timeout_while(pending, time_left, |pending| must_wait(write, pending));
        let (_pending, wait_result) = unpoisoned(wakeup);
        if wait_result.timed_out() {
            return Err(WaitTimedOut);
        }

        Ok(Some(CompletedWait { duration: write.arrived_at.elapsed(), deadline: write.arrived_at + timeout }))
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut pending = unpoisoned(self.order.pending.lock());
        // Compare the pointers, because two writes can have the same key and arrival time.
        pending.retain(|other| !Arc::ptr_eq(other, &self.write));
        drop(pending);

        self.order.write_ended.notify_all();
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
        let wait = |key| order.register(key).wait(Duration::ZERO);
        let started_at = Instant::now();
        let first_write = order.register("ä");
        assert!(wait("ä") == Ok(None) || started_at.elapsed() > STALLED_AFTER);

        thread::sleep(2 * STALLED_AFTER);
        assert_eq!([wait("b"), wait("ä")], [Ok(None), Err(WaitTimedOut)]);

        drop(first_write);
        assert!(order.pending.lock().unwrap().is_empty());
    }
}
