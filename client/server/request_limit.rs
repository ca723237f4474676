//! Keeps the requests that need a majority, writes and linearizable reads, from occupying all of the server's
//! connections.
//!
//! Without a majority, each such request holds its connection until the timeout, even if its client has gone. A script
//! that polls a key could thus lock out the web page, the status and local reads, just when the user needs them.
//!
//! So only [`MAX_RUNNING`] run at a time. A further request waits for its turn as long as others succeed, and is
//! rejected soon if they do not. Reads and writes each have their own limit, so that waiting reads cannot keep a write
//! from reaching the log of a leader that is cut off.

use std::sync::{Condvar, Mutex};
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
    request_ended: Condvar,
}

#[derive(Default)]
struct Turns {
    running: usize,
    last_success: Option<Instant>,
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
        self.request_ended.notify_one();
        Some(result)
    }

    fn wait_for_turn(&self) -> bool {
        let arrived_at = Instant::now();
        let mut turns = unpoisoned(self.turns.lock());

        while turns.running == MAX_RUNNING {
            let stalled_since = turns.last_success.unwrap_or(arrived_at).max(arrived_at);
            let time_left = MAX_WAIT_WITHOUT_SUCCESS.saturating_sub(stalled_since.elapsed());
            if time_left.is_zero() {
                return false;
            }

            let (relocked_turns, _timed_out) = unpoisoned(self.request_ended.wait_timeout(turns, time_left));
            turns = relocked_turns;
        }

        turns.running += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn request_waits_for_its_turn_while_others_succeed() {
        let limit = RequestLimit::default();
        // A success in the future stands for a series of them.
        let last_success = Some(Instant::now() + Duration::from_secs(60));
        *limit.turns.lock().unwrap() = Turns { running: MAX_RUNNING - 1, last_success };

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
