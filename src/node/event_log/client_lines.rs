//! Rate-limits CLIENT lines to keep the log output readable. A repeated line is logged once, and later with a count.
//! Lines beyond the limit per second are counted and summarized in one line.

use std::time::Duration;

use crate::event::repeats::Complaints;
use crate::node::limits::CLIENT_EVENTS_PER_SECOND;

pub struct ClientLines {
    repeated: Complaints,
    /// Start of the current one-second window.
    second: Duration,
    /// Number of lines in that window, including those over the limit.
    lines: u32,
}

impl ClientLines {
    pub fn new(now: Duration) -> ClientLines {
        ClientLines { repeated: Complaints::default(), second: now, lines: 0 }
    }

    /// Returns the text to log, or `None` if the line is suppressed. Lines with the same `dedup_key` count as repeats.
    pub fn say(&mut self, now: Duration, about: &str, text: &str) -> Option<String> {
        if self.lines <= CLIENT_EVENTS_PER_SECOND && self.is_over(now) {
            (self.second, self.lines) = (now, 0);
        }
        let text =
            if self.lines < CLIENT_EVENTS_PER_SECOND { Some(self.repeated.say(now, about, text)?) } else { None };
        self.lines += 1;
        text
    }

    /// Returns summaries of the suppressed lines whose window has expired.
    pub fn left_out(&mut self, now: Duration) -> Vec<String> {
        let mut lines: Vec<_> = self.repeated.overdue(now).collect();
        if self.lines > CLIENT_EVENTS_PER_SECOND && self.is_over(now) {
            lines.extend(self.above_the_pace());
            (self.second, self.lines) = (now, 0);
        }
        lines
    }

    /// Returns summaries of all suppressed lines, without waiting for their windows to expire.
    pub fn flush(&mut self) -> Vec<String> {
        let lines = self.repeated.flush().collect::<Vec<_>>().into_iter().chain(self.above_the_pace()).collect();
        self.lines = self.lines.min(CLIENT_EVENTS_PER_SECOND);
        lines
    }

    fn above_the_pace(&self) -> Option<String> {
        let left_out = self.lines.checked_sub(CLIENT_EVENTS_PER_SECOND).filter(|left_out| *left_out > 0)?;
        Some(format!("{left_out} similar answers were not logged"))
    }

    fn is_over(&self, now: Duration) -> bool {
        now.saturating_sub(self.second) >= Duration::from_secs(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_lines_come_at_a_persons_pace() {
        let (mut shown, millis) = (ClientLines::new(Duration::ZERO), Duration::from_millis);
        assert!(shown.say(millis(10), "0", "x").is_some());
        for number in 1..CLIENT_EVENTS_PER_SECOND {
            assert!(shown.say(millis(10), "0", "x").is_none(), "a line that repeats takes no room from others");
            assert!(shown.say(millis(10), &number.to_string(), "x").is_some());
        }
        assert!(shown.say(millis(20), "a", "x").is_none() && shown.say(millis(1020), "b", "x").is_none());
        assert!(shown.left_out(millis(900)).is_empty());
        assert_eq!(shown.left_out(millis(1020)), ["2 similar answers were not logged"]);
        assert!(shown.left_out(millis(5000)).is_empty());
        assert!(shown.say(millis(5000), "c", "x").is_some());
        assert_eq!(shown.left_out(millis(10_010)), ["x (19 times since this was logged last)"]);
    }

    #[test]
    fn a_flush_counts_each_line_once() {
        let (mut shown, now) = (ClientLines::new(Duration::ZERO), Duration::ZERO);
        for about in [0, 0].into_iter().chain(1..CLIENT_EVENTS_PER_SECOND + 3) {
            shown.say(now, &about.to_string(), "x");
        }
        let counts = ["x (once more since this was logged last)", "3 similar answers were not logged"];
        assert_eq!(shown.flush(), counts);
        assert!(shown.flush().is_empty() && shown.left_out(Duration::from_secs(60)).is_empty());
    }
}
