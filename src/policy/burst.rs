//! Detects bursts: many events in quick succession.

use std::time::Duration;

/// During a burst of appends, how long a new commit index may wait for the next entry (`raft/commit_delay.rs`).
pub(crate) const COMMIT_DELAY: Duration = Duration::from_millis(5);
/// A burst has more than this many appends, less than [`COMMIT_DELAY`] apart. Interactive use and stories have fewer.
pub(crate) const BURST_APPENDS: u32 = 16;

/// A burst detector. A burst is a run of more than `threshold` events that are less than `max_gap` apart.
#[derive(Clone, Debug)]
pub(crate) struct Burst {
    length: u32,
    gap: Duration,
    count: u32,
    last: Duration,
}

impl Burst {
    pub(crate) fn new(length: u32, gap: Duration) -> Burst {
        Burst { length, gap, count: 0, last: Duration::ZERO }
    }

    pub(crate) fn add(&mut self, now: Duration) {
        self.count = if now < self.last + self.gap { self.count.saturating_add(1) } else { 1 };
        self.last = now;
    }

    /// Returns when the current burst will end if no further event occurs, or `None` if there is no burst.
    pub(crate) fn end(&self, now: Duration) -> Option<Duration> {
        Some(self.last + self.gap).filter(|end| self.count > self.length && now < *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_long_and_has_no_gap() {
        let millis = Duration::from_millis;
        let mut burst = Burst::new(2, millis(5));
        let ends = [100, 104, 108, 109, 114, 115, 116].map(|now| {
            burst.add(millis(now));
            burst.end(millis(now)).map(|end| end.as_millis())
        });
        assert_eq!(ends, [None, None, Some(113), Some(114), None, None, Some(121)]);
        assert_eq!(burst.end(millis(121)), None);
    }
}
