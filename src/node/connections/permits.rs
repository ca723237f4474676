//! A semaphore that limits the number of pages in flight across all connections.
//!
//! A client's connection thread acquires a permit before it requests a page. This bounds both the raft loop's work and
//! the memory used by pages. A client that reads its page slowly loses its connection if others wait for a permit.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use crate::text::unpoisoned;

#[derive(Debug)]
pub struct Permits {
    state: Mutex<PermitsState>,
    freed: Condvar,
}

#[derive(Debug)]
struct PermitsState {
    available: usize,
    waiters: usize,
}

/// A permit, released on drop.
#[derive(Debug)]
pub struct Permit {
    permits: Arc<Permits>,
}

impl Permits {
    pub fn new(count: usize) -> Arc<Permits> {
        let state = PermitsState { available: count, waiters: 0 };
        Arc::new(Permits { state: Mutex::new(state), freed: Condvar::new() })
    }

    /// Waits for a permit. Returns `None` on timeout.
    pub fn acquire(self: &Arc<Permits>, timeout: Duration) -> Option<Permit> {
        let mut state = self.lock();

        state.waiters += 1;
        let result = self.freed.wait_timeout_while(state, timeout, |state| state.available == 0);
        let (mut state, _) = unpoisoned(result);
        state.waiters -= 1;

        if state.available == 0 {
            return None;
        }
        state.available -= 1;
        Some(Permit { permits: self.clone() })
    }

    fn lock(&self) -> MutexGuard<'_, PermitsState> {
        unpoisoned(self.state.lock())
    }
}

impl Permit {
    /// Returns whether another client is waiting for a permit.
    pub fn has_waiters(&self) -> bool {
        self.permits.lock().waiters > 0
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.permits.lock().available += 1;
        self.permits.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn acquire_blocks_until_a_permit_is_released() {
        let permits = Permits::new(2);
        let timeout = Duration::from_millis(20);
        let (first, second) = (permits.acquire(timeout), permits.acquire(timeout));
        assert!(first.is_some() && second.is_some() && permits.acquire(timeout).is_none());
        assert!(first.as_ref().is_some_and(|permit| !permit.has_waiters()), "nobody waits any more");
        let other = permits.clone();
        let waiter = thread::spawn(move || other.acquire(Duration::from_secs(30)).is_some());
        while first.as_ref().is_some_and(|permit| !permit.has_waiters()) {
            thread::yield_now();
        }
        drop(first);
        assert!(waiter.join().unwrap_or(false));
    }
}
