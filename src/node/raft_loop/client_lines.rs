//! Rate-limits the log lines about clients (event type CLIENT), to keep the log output readable. A repeated line is
//! logged once, and later with a count. Lines beyond the limit per second are counted and summarized in one line.

use std::time::Duration;

use crate::event::repeats::ErrorLimiter;
use crate::node::limits::CLIENT_EVENTS_PER_SECOND;

pub struct ClientLineLimiter {
    /// Suppresses and counts repeats of the same line.
    repeats: ErrorLimiter,
    /// Start of the current one-second window.
    window_start: Duration,
    /// Number of lines in that window, including those over the limit.
    count: u32,
}

impl ClientLineLimiter {
    pub fn new(now: Duration) -> ClientLineLimiter {
        ClientLineLimiter { repeats: ErrorLimiter::default(), window_start: now, count: 0 }
    }

    /// Returns the text to log, or `None` if the line is suppressed. Lines with the same `dedup_key` count as repeats.
    pub fn filter(&mut self, now: Duration, dedup_key: &str, text: &str) -> Option<String> {
        // A window with too many lines stays open until `due_summaries` has reported their number.
        if self.excess_count() == 0 && self.window_expired(now) {
            self.start_window(now);
        }

        if self.count >= CLIENT_EVENTS_PER_SECOND {
            self.count += 1;
            return None;
        }

        // A suppressed repeat does not count towards the limit.
        let line = self.repeats.report(now, dedup_key, text)?;
        self.count += 1;
        Some(line)
    }

    /// Returns summaries of the suppressed lines whose window has expired.
    pub fn due_summaries(&mut self, now: Duration) -> Vec<String> {
        let mut lines: Vec<String> = self.repeats.overdue(now).collect();
        if self.excess_count() > 0 && self.window_expired(now) {
            lines.push(self.excess_summary());
            self.start_window(now);
        }
        lines
    }

    /// Returns summaries of all suppressed lines, without waiting for their windows to expire.
    pub fn flush(&mut self) -> Vec<String> {
        let mut lines: Vec<String> = self.repeats.flush().collect();
        if self.excess_count() > 0 {
            lines.push(self.excess_summary());
            // The window stays full.
            self.count = CLIENT_EVENTS_PER_SECOND;
        }
        lines
    }

    /// Returns the number of lines in this window that were over the limit.
    fn excess_count(&self) -> u32 {
        self.count.saturating_sub(CLIENT_EVENTS_PER_SECOND)
    }

    fn excess_summary(&self) -> String {
        format!("{} similar answers were not logged", self.excess_count())
    }

    fn start_window(&mut self, now: Duration) {
        self.window_start = now;
        self.count = 0;
    }

    fn window_expired(&self, now: Duration) -> bool {
        now.saturating_sub(self.window_start) >= Duration::from_secs(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_lines_are_rate_limited() {
        let (mut limiter, millis) = (ClientLineLimiter::new(Duration::ZERO), Duration::from_millis);
        assert!(limiter.filter(millis(10), "0", "x").is_some());
        for number in 1..CLIENT_EVENTS_PER_SECOND {
            assert!(limiter.filter(millis(10), "0", "x").is_none(), "repeats do not count towards the limit");
            assert!(limiter.filter(millis(10), &number.to_string(), "x").is_some());
        }
        assert!(limiter.filter(millis(20), "a", "x").is_none() && limiter.filter(millis(1020), "b", "x").is_none());
        assert!(limiter.due_summaries(millis(900)).is_empty());
        assert_eq!(limiter.due_summaries(millis(1020)), ["2 similar answers were not logged"]);
        assert!(limiter.due_summaries(millis(5000)).is_empty());
        assert!(limiter.filter(millis(5000), "c", "x").is_some());
        assert_eq!(limiter.due_summaries(millis(10_010)), ["x (19 times since this was logged last)"]);
    }

    #[test]
    fn a_flush_counts_each_line_once() {
        let (mut limiter, now) = (ClientLineLimiter::new(Duration::ZERO), Duration::ZERO);
        for dedup_key in [0, 0].into_iter().chain(1..CLIENT_EVENTS_PER_SECOND + 3) {
            limiter.filter(now, &dedup_key.to_string(), "x");
        }
        let summaries = ["x (once more since this was logged last)", "3 similar answers were not logged"];
        assert_eq!(limiter.flush(), summaries);
        assert!(limiter.flush().is_empty() && limiter.due_summaries(Duration::from_secs(60)).is_empty());
    }
}
