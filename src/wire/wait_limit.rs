//! Limits how long a server waits for one piece of input, such as a line or the head of an HTTP request.
//!
//! Only the time spent in reads counts. A deadline on the clock would also run while the server handles earlier
//! requests or is paused, and would then reject input that has long since arrived.

use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

/// How long after its timeout a read may return because of timer resolution and scheduling.
const MAX_TIMEOUT_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct WaitLimit {
    remaining: Duration,
}

impl WaitLimit {
    pub(crate) fn new(total: Duration) -> WaitLimit {
        WaitLimit { remaining: total }
    }

    /// Calls `read` with the remaining time as its timeout, and subtracts the time that it takes. After a timeout, all
    /// further calls fail too. On Windows, they could otherwise miss bytes.
    pub(crate) fn read(&mut self, read: impl FnOnce(Duration) -> io::Result<usize>) -> io::Result<usize> {
        if self.remaining.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }

        let started_at = Instant::now();
        let result = read(self.remaining);
        self.subtract(started_at.elapsed(), &result);
        result
    }

    fn subtract(&mut self, elapsed: Duration, result: &io::Result<usize>) {
        let error_kind = result.as_ref().err().map(io::Error::kind);
        if matches!(error_kind, Some(ErrorKind::WouldBlock | ErrorKind::TimedOut)) {
            self.remaining = Duration::ZERO;
            return;
        }

        // If this process is paused during a read, as by `docker container pause`, the read is either interrupted (see
        // signal(7) on Linux), or returns late.
        let was_paused = error_kind == Some(ErrorKind::Interrupted) || elapsed > self.remaining + MAX_TIMEOUT_DELAY;
        if !was_paused {
            self.remaining = self.remaining.saturating_sub(elapsed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waiting_for_the_sender_counts() {
        for (case, elapsed, result, remaining) in [
            ("a slow sender", 4, Ok(1), 6),
            ("a byte at the last moment", 10, Ok(1), 0),
            ("a timeout", 4, Err(ErrorKind::WouldBlock.into()), 0),
            ("a pause that interrupts the read", 4, Err(ErrorKind::Interrupted.into()), 10),
            ("a pause that delays the read", 12, Ok(1), 10),
        ] {
            let mut limit = WaitLimit::new(Duration::from_secs(10));
            limit.subtract(Duration::from_secs(elapsed), &result);
            assert_eq!(limit.remaining.as_secs(), remaining, "{case}");
        }
    }
}
