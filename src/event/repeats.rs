//! Rate limiting for repeated errors. An error is logged once, and then at growing intervals with a count.
//!
//! For example, an error that occurs every second is logged at 0 s, at 10 s with the count 10, at 30 s with the count
//! 20, and so on. In between, it is *suppressed*. A node passes such errors through a [`RepeatLimiter`], along with the
//! current time `now`.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long an error is suppressed after it is first logged. The interval doubles each time it is logged again.
const INITIAL_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_mins(10);
/// The maximum number of distinct errors to track. The least recently logged one is evicted.
const MAX_TRACKED_ERRORS: usize = 64;

/// When an error was logged, and how long it is suppressed after that. Ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Logged {
    at: Duration,
    interval: Duration,
}

/// The rate limit state of one error.
#[derive(Clone, Debug, Default)]
struct ErrorState {
    /// The most recent message.
    text: String,
    /// `None` until the error is first logged.
    last_logged: Option<Logged>,
    /// The number of occurrences since it was last logged.
    count: u64,
}

impl ErrorState {
    /// Returns and resets `count`, and starts a new interval. Returns `None` instead if there is nothing to log, or if
    /// the error is still suppressed.
    fn take_if_due(&mut self, now: Duration) -> Option<u64> {
        if self.count == 0 || self.is_suppressed(now) {
            return None;
        }

        let interval = self.next_interval(now);
        self.last_logged = Some(Logged { at: now, interval });
        Some(std::mem::take(&mut self.count))
    }

    fn is_suppressed(&self, now: Duration) -> bool {
        self.last_logged.is_some_and(|logged| now < logged.at + logged.interval)
    }

    /// Returns how long to suppress the error if it is logged at `now`.
    fn next_interval(&self, now: Duration) -> Duration {
        let Some(logged) = self.last_logged else { return INITIAL_INTERVAL };

        // After a long quiet period, start again with the shortest interval.
        let suppressed_until = logged.at + logged.interval;
        if now >= suppressed_until + MAX_INTERVAL {
            return INITIAL_INTERVAL;
        }

        let doubled = 2 * logged.interval;
        doubled.min(MAX_INTERVAL)
    }

    fn summary(&self, count: u64) -> String {
        let how_often = if count == 1 { "once more".to_owned() } else { format!("{count} times") };
        format!("{} ({how_often} since this was logged last)", self.text)
    }
}

/// A rate limiter for error messages. The caller gives each error a key, and errors with the same key count as repeats.
#[derive(Clone, Debug, Default)]
pub struct RepeatLimiter {
    tracked: BTreeMap<String, ErrorState>,
}

impl RepeatLimiter {
    /// Records an occurrence of the error `key`. Returns the message to log, or `None` if it is suppressed.
    pub fn report(&mut self, now: Duration, key: &str, text: &str) -> Option<String> {
        let is_full = self.tracked.len() >= MAX_TRACKED_ERRORS;
        if is_full && !self.tracked.contains_key(key) {
            self.evict_least_recently_logged();
        }

        let error = self.tracked.entry(key.to_owned()).or_default();
        error.count += 1;
        // Stores a copy of `text`, reusing the memory of the previous message.
        text.clone_into(&mut error.text);

        let count = error.take_if_due(now)?;
        if count == 1 { Some(text.to_owned()) } else { Some(error.summary(count)) }
    }

    fn evict_least_recently_logged(&mut self) {
        let oldest = self.tracked.iter().min_by_key(|(_, error)| error.last_logged);
        if let Some((key, _)) = oldest {
            let key = key.clone();
            self.tracked.remove(&key);
        }
    }

    /// Returns a summary of each suppressed error whose interval has elapsed.
    pub fn overdue(&mut self, now: Duration) -> impl Iterator<Item = String> {
        self.tracked.values_mut().filter_map(move |error| {
            let count = error.take_if_due(now)?;
            Some(error.summary(count))
        })
    }

    /// Returns a summary of each suppressed error, without waiting for its interval to elapse.
    pub fn flush(&mut self) -> impl Iterator<Item = String> {
        let suppressed = self.tracked.values_mut().filter(|error| error.count > 0);
        suppressed.map(|error| {
            let count = std::mem::take(&mut error.count);
            error.summary(count)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_once_then_at_growing_intervals_with_a_count() {
        let mut state = ErrorState::default();
        let mut repeat_at = |seconds| {
            state.count += 1;
            state.take_if_due(Duration::from_secs(seconds))
        };
        let logged: Vec<_> = (0..3600).filter_map(|s| repeat_at(s).map(|count| (s, count))).collect();
        let expected = [(0, 1), (10, 10), (30, 20), (70, 40), (150, 80), (310, 160), (630, 320), (1230, 600)];
        assert_eq!(logged[..8], expected);
        assert_eq!(logged.len(), 11, "at most every ten minutes: {logged:?}");
        assert_eq!(repeat_at(10_000), Some(570));
        assert_eq!(repeat_at(10_009), None);
        assert_eq!(repeat_at(10_010), Some(2), "the interval is reset after a quiet period");
    }

    #[test]
    fn errors_are_limited_separately_and_old_ones_are_evicted() {
        let mut complaints = RepeatLimiter::default();
        let mut report = |seconds, key: &str| complaints.report(Duration::from_secs(seconds), key, "x");
        assert_eq!(report(0, "a").as_deref(), Some("x"));
        assert_eq!(report(9, "a"), None);
        assert_eq!(report(9, "b").as_deref(), Some("x"));
        assert_eq!(report(10, "a").as_deref(), Some("x (2 times since this was logged last)"));
        for number in 20..1000 {
            assert!(report(number, &number.to_string()).is_some());
        }
        assert_eq!(report(1000, "b").as_deref(), Some("x"), "b was evicted");
        assert_eq!(complaints.tracked.len(), MAX_TRACKED_ERRORS);
    }

    #[test]
    fn suppressed_errors_are_reported_later() {
        let mut complaints = RepeatLimiter::default();
        for (seconds, text, logged) in [(0, "x 1", true), (1, "x 2", false), (2, "x 3", false)] {
            assert_eq!(complaints.report(Duration::from_secs(seconds), "x", text).is_some(), logged);
        }
        let mut overdue = |seconds| complaints.overdue(Duration::from_secs(seconds)).collect::<Vec<_>>();
        assert!(overdue(9).is_empty());
        assert_eq!(overdue(10), ["x 3 (2 times since this was logged last)"]);
        assert!(overdue(1000).is_empty(), "the error did not recur");
        assert_eq!(complaints.report(Duration::from_secs(11), "x", "x 4"), None);
        let overdue: Vec<_> = complaints.overdue(Duration::from_secs(30)).collect();
        assert_eq!(overdue, ["x 4 (once more since this was logged last)"]);
    }
}
