//! Rate-limits the lines that a node prints about client requests, to keep its output readable. `clients.rs` passes
//! such lines through two limits:
//!
//! 1. A repeated line is logged once, and later with a count: `… (19 times since this was logged last)`.
//! 2. At most [`CLIENT_EVENTS_PER_SECOND`] lines are logged in a *window* of one second. The *excess* lines are only
//!    counted, and summarized afterwards: `3 similar answers were not logged`.

use std::time::Duration;

use crate::event::repeats::RepeatLimiter;
use crate::node::limits::CLIENT_EVENTS_PER_SECOND;

pub struct ClientLineLimiter {
    /// Suppresses and counts repeats.
    repeats: RepeatLimiter,
    window_start: Duration,
    /// The number of lines that `filter` has let through in this window.
    logged_count: u32,
    /// The number of excess lines that no summary has reported yet.
    excess_count: u32,
}

impl ClientLineLimiter {
    pub fn new(now: Duration) -> ClientLineLimiter {
        ClientLineLimiter { repeats: RepeatLimiter::default(), window_start: now, logged_count: 0, excess_count: 0 }
    }

    /// Returns the text to log, or `None` if the line is suppressed. Lines with the same `dedup_key` count as repeats.
    pub fn filter(&mut self, now: Duration, dedup_key: &str, text: &str) -> Option<String> {
        // Start a new window here only if the old one needs no summary. Otherwise `due_summaries` starts it.
        if self.excess_count == 0 && self.window_expired(now) {
            self.start_window(now);
        }

        if self.logged_count >= CLIENT_EVENTS_PER_SECOND {
            self.excess_count += 1;
            return None;
        }

        // `report` prints nothing itself. It returns `None` for a suppressed repeat, which does not use up the limit.
        let line = self.repeats.report(now, dedup_key, text);
        if line.is_some() {
            self.logged_count += 1;
        }
        line
    }

    /// Returns the summaries that are due at `now`, of repeats and of excess lines.
    pub fn due_summaries(&mut self, now: Duration) -> Vec<String> {
        let mut lines: Vec<String> = self.repeats.overdue(now).collect();
        if self.excess_count > 0 && self.window_expired(now) {
            lines.push(self.take_excess_summary());
            self.start_window(now);
        }
        lines
    }

    /// Returns the summaries of all suppressed lines, even those that are not due yet. The current window continues.
    pub fn flush(&mut self) -> Vec<String> {
        let mut lines: Vec<String> = self.repeats.flush().collect();
        if self.excess_count > 0 {
            lines.push(self.take_excess_summary());
        }
        lines
    }

    /// Returns the summary of the excess lines, and resets their count.
    fn take_excess_summary(&mut self) -> String {
        let summary = format!("{} similar answers were not logged", self.excess_count);
        self.excess_count = 0;
        summary
    }

    fn start_window(&mut self, now: Duration) {
        self.window_start = now;
        self.logged_count = 0;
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
