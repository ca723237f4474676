//! Detects load: many occurrences of something in quick succession.

use std::time::Duration;

/// In a burst of appends, a new commit index waits at most this long for the next entry (`raft/commit_delay.rs`).
pub(crate) const COMMIT_DELAY: Duration = Duration::from_millis(5);
/// More appends than this, each within [`COMMIT_DELAY`] of the last, are a burst. A person or a story makes fewer.
pub(crate) const BURST_APPENDS: u32 = 16;

#[derive(Clone, Debug)]
pub(crate) struct Burst {
    /// A burst has more occurrences than this, and each comes less than `gap` after the one before.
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

    /// When the current burst ends, unless more follows. `None`: there is no burst.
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
