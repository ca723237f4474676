//! A rate limit for APPEND and COMMIT lines. Unused since version 0.7, and kept for users of the library.

use std::time::Duration;

/// The number of entries per second that are logged individually. This is also the burst size.
const ENTRIES_PER_SECOND: u64 = 100;

/// A token-bucket rate limiter. Each individually logged entry costs one token. Interactive use never empties it.
#[derive(Clone, Debug)]
pub struct Pace {
    tokens: u64,
    last_refill: Duration,
}

impl Pace {
    pub fn new(now: Duration) -> Pace {
        Pace { tokens: ENTRIES_PER_SECOND, last_refill: now }
    }

    /// Returns whether `count` entries may be logged with one line each, and if so, consumes `count` tokens. Otherwise
    /// the caller must summarize them in a single line.
    pub fn one_by_one(&mut self, now: Duration, count: u64) -> bool {
        let interval = Duration::from_secs(1) / ENTRIES_PER_SECOND as u32;
        let new_tokens = (now.saturating_sub(self.last_refill).as_nanos() / interval.as_nanos()) as u64;
        if new_tokens > 0 {
            self.tokens = ENTRIES_PER_SECOND.min(self.tokens.saturating_add(new_tokens));
            self.last_refill = now;
        }
        let has_enough = count <= self.tokens;
        if has_enough {
            self.tokens -= count;
        }
        has_enough
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summarizes_entries_only_under_load() {
        let mut pace = Pace::new(Duration::ZERO);
        assert!(pace.one_by_one(Duration::ZERO, 60));
        assert!(!pace.one_by_one(Duration::ZERO, 60));
        assert!(pace.one_by_one(Duration::ZERO, 40));
        assert!(!pace.one_by_one(Duration::from_millis(9), 1));
        assert!(pace.one_by_one(Duration::from_millis(10), 1));
        assert!(pace.one_by_one(Duration::from_secs(60), 100));
        assert!(!pace.one_by_one(Duration::from_secs(60), 1));
    }
}
