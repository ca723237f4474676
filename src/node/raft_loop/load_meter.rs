//! Measures the load of the raft loop, for the answer to a `status` request. The loop calls `record` in each iteration,
//! and about once per second that completes a measurement.

use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// The load in one interval.
#[derive(Clone, Copy, Default)]
pub struct Load {
    /// The rate at which entries were written to the log.
    pub entries_per_second: u64,
    /// The largest number of messages and requests that were waiting in the inbox.
    pub max_inbox_len: u64,
}

pub struct LoadMeter {
    /// The start of the current interval.
    started_at: Duration,
    /// The total number of entries written at `started_at`.
    entries_at_start: u64,
    /// The maximum length of the raft loop's inbox in the current interval.
    max_inbox_len: u64,
    /// The load in the last complete interval.
    pub last_load: Load,
}

impl LoadMeter {
    pub fn new(now: Duration) -> LoadMeter {
        LoadMeter { started_at: now, entries_at_start: 0, max_inbox_len: 0, last_load: Load::default() }
    }

    /// Records the length of the inbox, and starts a new interval when one is due. `total_entries` is the number of
    /// entries written since startup.
    pub fn record(&mut self, now: Duration, total_entries: u64, inbox_len: usize) {
        let elapsed = now.saturating_sub(self.started_at);
        if elapsed >= INTERVAL {
            let new_entries = total_entries - self.entries_at_start;
            let entries_per_second = new_entries * 1000 / elapsed.as_millis() as u64;
            self.last_load = Load { entries_per_second, max_inbox_len: self.max_inbox_len };

            self.started_at = now;
            self.entries_at_start = total_entries;
            self.max_inbox_len = 0;
        }

        self.max_inbox_len = self.max_inbox_len.max(inbox_len as u64);
    }
}
