//! Keeps the requests that need a majority, writes and linearizable reads, from occupying all of the server's
//! connections.
//!
//! Without a majority, each such request holds its connection until the timeout, even if its client has gone. A script
//! that polls a key could thus lock out the web page, the status and local reads, just when the user needs them.
//!
//! So only [`MAX_RUNNING`] run at a time. A further request waits for its turn as long as others succeed, and is
//! rejected soon if they do not. Reads and writes each have their own limit, so that waiting reads cannot keep a write
//! from reaching the log of a leader that is cut off.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use raft_lab::http::MAX_CONNECTIONS;
use raft_lab::text::unpoisoned;

pub const MAX_RUNNING: usize = 64;
const _: () = assert!(2 * MAX_RUNNING < MAX_CONNECTIONS, "reads and writes must leave connections for other requests");
/// A request stops waiting for its turn if no other has succeeded for this long. A new connection waits longer than
/// this for a free slot, so it gets the slot of a rejected request.
const MAX_WAIT_WITHOUT_SUCCESS: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct RequestLimit {
    turns: Mutex<Turns>,
}

#[derive(Default)]
struct Turns {
    running: usize,
    last_success: Option<Instant>,
    /// Wakes each waiting request. They get their turns in the order of arrival, because a write may wait for an
    /// earlier one during its turn (`write_order.rs`).
    queue: VecDeque<Arc<Condvar>>,
}

impl Turns {
    fn wake_first(&self) {
        if let Some(first) = self.queue.front() {
            first.notify_one();
        }
    }
}

impl RequestLimit {
    /// Waits for a turn, then calls `request` and returns its result. Returns `None` if the request is rejected.
    pub fn run<T, E>(&self, request: impl FnOnce() -> Result<T, E>) -> Option<Result<T, E>> {
        let has_turn = self.wait_for_turn();
        if !has_turn {
            return None;
        }

        let result = request();

        let mut turns = unpoisoned(self.turns.lock());
        turns.running -= 1;
        if result.is_ok() {
            turns.last_success = Some(Instant::now());
        }
        turns.wake_first();
        Some(result)
    }

    fn wait_for_turn(&self) -> bool {
        let arrived_at = Instant::now();
        let wakeup = Arc::new(Condvar::new());
        let mut turns = unpoisoned(self.turns.lock());
        turns.queue.push_back(wakeup.clone());

        let has_turn = loop {
            let is_first = Arc::ptr_eq(&turns.queue[0], &wakeup);
            if is_first && turns.running < MAX_RUNNING {
                turns.running += 1;
                break true;
            }

            let stalled_since = turns.last_success.unwrap_or(arrived_at).max(arrived_at);
            let time_left = MAX_WAIT_WITHOUT_SUCCESS.saturating_sub(stalled_since.elapsed());
            if time_left.is_zero() {
                break false;
            }

            let (relocked_turns, _timed_out) = unpoisoned(wakeup.wait_timeout(turns, time_left));
            turns = relocked_turns;
        };

        turns.queue.retain(|other| !Arc::ptr_eq(other, &wakeup));
        turns.wake_first();
        has_turn
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn free_turn_goes_to_the_request_that_has_waited_longest() {
        let limit = RequestLimit::default();
        limit.turns.lock().unwrap().queue.push_back(Arc::default());
        assert_eq!(limit.run(|| Ok::<_, ()>("later")), None);

        limit.turns.lock().unwrap().queue.pop_front();
        assert_eq!(limit.run(|| Ok::<_, ()>("alone")), Some(Ok("alone")));
    }

    #[test]
    fn request_waits_for_its_turn_while_others_succeed() {
        let limit = RequestLimit::default();
        // A success in the future stands for a series of them.
        let last_success = Some(Instant::now() + Duration::from_mins(1));
        *limit.turns.lock().unwrap() = Turns { running: MAX_RUNNING - 1, last_success, ..Turns::default() };

        thread::scope(|scope| {
            let slow_request = || {
                let next = scope.spawn(|| limit.run(|| Ok::<_, ()>("next")));
                thread::sleep(MAX_WAIT_WITHOUT_SUCCESS * 3 / 2);
                assert!(!next.is_finished());
                Ok::<_, ()>(next)
            };

            let next = limit.run(slow_request).unwrap().unwrap();
            assert_eq!(next.join().unwrap(), Some(Ok("next")));
        });

        let turns = limit.turns.lock().unwrap();
        assert_eq!(turns.running, MAX_RUNNING - 1);
        assert!(turns.last_success < last_success, "the success was not recorded");
    }
}
