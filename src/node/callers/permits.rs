//! A semaphore that limits the number of page replies in flight across all connections.
//!
//! A client acquires a permit before it requests a page. This bounds both the raft loop's work and the memory used by
//! pages. A slow client is disconnected only if others are waiting for a permit.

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
    left: usize,
    waiting: usize,
}

/// A permit, released on drop.
#[derive(Debug)]
pub struct Permit(Arc<Permits>);

impl Permits {
    pub fn new(count: usize) -> Arc<Permits> {
        Arc::new(Permits { state: Mutex::new(PermitsState { left: count, waiting: 0 }), freed: Condvar::new() })
    }

    /// Waits for a permit. Returns `None` on timeout.
    pub fn take(self: &Arc<Permits>, patience: Duration) -> Option<Permit> {
        let mut state = self.lock();
        state.waiting += 1;
        let freed = self.freed.wait_timeout_while(state, patience, |state| state.left == 0);
        let mut state = unpoisoned(freed).0;
        state.waiting -= 1;
        state.left = state.left.checked_sub(1)?;
        Some(Permit(self.clone()))
    }

    fn lock(&self) -> MutexGuard<'_, PermitsState> {
        unpoisoned(self.state.lock())
    }
}

impl Permit {
    /// Returns whether another client is waiting for a permit.
    pub fn is_wanted(&self) -> bool {
        self.0.lock().waiting > 0
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.lock().left += 1;
        self.0.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn one_more_waits_until_one_is_given_back() {
        let permits = Permits::new(2);
        let soon = Duration::from_millis(20);
        let (first, second) = (permits.take(soon), permits.take(soon));
        assert!(first.is_some() && second.is_some() && permits.take(soon).is_none());
        assert!(first.as_ref().is_some_and(|permit| !permit.is_wanted()), "nobody waits any more");
        let other = permits.clone();
        let waiter = thread::spawn(move || other.take(Duration::from_secs(30)).is_some());
        while first.as_ref().is_some_and(|permit| !permit.is_wanted()) {
            thread::yield_now();
        }
        drop(first);
        assert!(waiter.join().unwrap_or(false));
    }
}
