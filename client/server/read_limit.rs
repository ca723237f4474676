//! Keeps linearizable reads from occupying all of the server's connections.
//!
//! Without a majority, each such read holds its connection until the timeout, even if its client has gone. A script
//! that polls a key could thus lock out the web page, the status and local reads, just when the user needs them.
//!
//! So only [`MAX_RUNNING_READS`] run at a time. A further read waits for its turn as long as other reads succeed, and
//! is rejected soon if they do not.

use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use raft_lab::http::MAX_CONNECTIONS;
use raft_lab::text::unpoisoned;

pub const MAX_RUNNING_READS: usize = MAX_CONNECTIONS / 2;
/// A read stops waiting for its turn if no other read has succeeded for this long. A new connection waits longer than
/// this for a free slot, so it gets the slot of a rejected read.
const MAX_WAIT_WITHOUT_SUCCESS: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct ReadLimit {
    reads: Mutex<Reads>,
    read_ended: Condvar,
}

#[derive(Default)]
struct Reads {
    running: usize,
    last_success: Option<Instant>,
}

impl ReadLimit {
    /// Waits for a turn, then calls `read` and returns its result. Returns `None` if the read is rejected.
    pub fn run<T, E>(&self, read: impl FnOnce() -> Result<T, E>) -> Option<Result<T, E>> {
        let has_turn = self.wait_for_turn();
        if !has_turn {
            return None;
        }

        let result = read();

        let mut reads = unpoisoned(self.reads.lock());
        reads.running -= 1;
        if result.is_ok() {
            reads.last_success = Some(Instant::now());
        }
        self.read_ended.notify_one();
        Some(result)
    }

    fn wait_for_turn(&self) -> bool {
        let arrived_at = Instant::now();
        let mut reads = unpoisoned(self.reads.lock());

        while reads.running == MAX_RUNNING_READS {
            let stalled_since = reads.last_success.unwrap_or(arrived_at).max(arrived_at);
            let time_left = MAX_WAIT_WITHOUT_SUCCESS.saturating_sub(stalled_since.elapsed());
            if time_left.is_zero() {
                return false;
            }

            let (relocked_reads, _timed_out) = unpoisoned(self.read_ended.wait_timeout(reads, time_left));
            reads = relocked_reads;
        }

        reads.running += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn read_waits_for_its_turn_while_other_reads_succeed() {
        let limit = ReadLimit::default();
        // A success in the future stands for a series of them.
        let last_success = Some(Instant::now() + Duration::from_secs(60));
        *limit.reads.lock().unwrap() = Reads { running: MAX_RUNNING_READS - 1, last_success };

        thread::scope(|scope| {
            let slow_read = || {
                let next = scope.spawn(|| limit.run(|| Ok::<_, ()>("next")));
                thread::sleep(MAX_WAIT_WITHOUT_SUCCESS * 3 / 2);
                assert!(!next.is_finished());
                Ok::<_, ()>(next)
            };

            let next = limit.run(slow_read).unwrap().unwrap();
            assert_eq!(next.join().unwrap(), Some(Ok("next")));
        });

        let reads = limit.reads.lock().unwrap();
        assert_eq!(reads.running, MAX_RUNNING_READS - 1);
        assert!(reads.last_success < last_success, "the success was not recorded");
    }
}
