//! Detects bursts: many events in quick succession.
//!
//! The leader uses this to notice that clients append entries at a high rate. It then saves messages, by sending a new
//! commit index with the next entry instead of on its own (`raft/extensions/commit_delay.rs`).

use std::time::Duration;

/// During a burst of appends, how long the leader may hold back a new commit index while it waits for the next entry.
pub(crate) const COMMIT_DELAY: Duration = Duration::from_millis(5);
/// A burst has more than this many appends, less than [`COMMIT_DELAY`] apart. Interactive use and scripted scenarios
/// stay below this number.
pub(crate) const BURST_APPENDS: u32 = 16;

/// A burst detector. A burst is a run of more than `threshold` events that are less than `max_gap` apart.
#[derive(Clone, Debug)]
pub(crate) struct BurstDetector {
    threshold: u32,
    max_gap: Duration,
    /// The number of events in the current run.
    count: u32,
    last_event_at: Duration,
}

impl BurstDetector {
    pub(crate) fn new(threshold: u32, max_gap: Duration) -> BurstDetector {
        BurstDetector { threshold, max_gap, count: 0, last_event_at: Duration::ZERO }
    }

    pub(crate) fn record(&mut self, now: Duration) {
        let continues_run = now < self.last_event_at + self.max_gap;
        self.count = if continues_run { self.count.saturating_add(1) } else { 1 };
        self.last_event_at = now;
    }

    /// Returns when the current burst will end if no further event occurs, or `None` if there is no burst.
    pub(crate) fn active_until(&self, now: Duration) -> Option<Duration> {
        let run_end = self.last_event_at + self.max_gap;
        let is_burst = self.count > self.threshold && now < run_end;
        if is_burst { Some(run_end) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_needs_enough_events_without_a_gap() {
        let millis = Duration::from_millis;
        let mut burst = BurstDetector::new(2, millis(5));
        let ends = [100, 104, 108, 109, 114, 115, 116].map(|now| {
            burst.record(millis(now));
            burst.active_until(millis(now)).map(|end| end.as_millis())
        });
        assert_eq!(ends, [None, None, Some(113), Some(114), None, None, Some(121)]);
        assert_eq!(burst.active_until(millis(121)), None);
    }
}
