//! Rate limiting for repeated errors. An error is logged once, and then at growing intervals with a count.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long an error is suppressed after it is first logged. The interval doubles each time it is logged again.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// The maximum number of distinct errors to track. The least recently logged one is evicted.
const MAX_COMPLAINTS: usize = 64;

/// The rate limit state of one error.
#[derive(Clone, Debug, Default)]
struct Repeats {
    /// The most recent message.
    text: String,
    /// When the error was last logged, and how long it is suppressed after that.
    logged: Option<(Duration, Duration)>,
    /// The number of occurrences since it was last logged.
    times: u64,
}

impl Repeats {
    /// If the error is due to be logged, starts a new interval and returns the occurrences since it was last logged.
    fn due(&mut self, now: Duration) -> Option<u64> {
        let pause = match self.logged {
            _ if self.times == 0 => return None,
            None => FIRST_PAUSE,
            Some((at, pause)) if now < at + pause => return None,
            // Reset the backoff after a long quiet period.
            Some((at, pause)) if now >= at + pause + LONGEST_PAUSE => FIRST_PAUSE,
            Some((_, pause)) => (2 * pause).min(LONGEST_PAUSE),
        };
        self.logged = Some((now, pause));
        Some(std::mem::take(&mut self.times))
    }

    fn summary(&self, times: u64) -> String {
        let times = if times == 1 { "once more".to_owned() } else { format!("{times} times") };
        format!("{} ({times} since this was logged last)", self.text)
    }
}

/// A rate limiter for error messages ("complaints"). Each error has a key that identifies its source and subject.
#[derive(Clone, Debug, Default)]
pub struct Complaints {
    known: BTreeMap<String, Repeats>,
}

impl Complaints {
    /// Records an occurrence of the error `key`. Returns the message to log, or `None` if it is suppressed.
    pub fn say(&mut self, now: Duration, key: &str, text: &str) -> Option<String> {
        if self.known.len() >= MAX_COMPLAINTS && !self.known.contains_key(key) {
            let oldest = self.known.iter().min_by_key(|(_, known)| known.logged).map(|(key, _)| key.clone());
            oldest.map(|key| self.known.remove(&key));
        }
        let known = self.known.entry(key.to_owned()).or_default();
        known.times += 1;
        text.clone_into(&mut known.text);
        match known.due(now)? {
            1 => Some(text.to_owned()),
            times => Some(format!("{text} ({times} times since this was logged last)")),
        }
    }

    /// Returns a summary of each suppressed error whose interval has elapsed.
    pub fn overdue(&mut self, now: Duration) -> impl Iterator<Item = String> {
        self.known.values_mut().filter_map(move |known| known.due(now).map(|times| known.summary(times)))
    }

    /// Returns a summary of each suppressed error, without waiting for its interval to elapse.
    pub fn flush(&mut self) -> impl Iterator<Item = String> {
        self.known.values_mut().filter(|known| known.times > 0).map(|known| {
            let times = std::mem::take(&mut known.times);
            known.summary(times)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_once_then_at_growing_intervals_with_a_count() {
        let mut repeats = Repeats::default();
        let mut once_more = |seconds| {
            repeats.times += 1;
            repeats.due(Duration::from_secs(seconds))
        };
        let logged: Vec<_> = (0..3600).filter_map(|s| once_more(s).map(|count| (s, count))).collect();
        let expected = [(0, 1), (10, 10), (30, 20), (70, 40), (150, 80), (310, 160), (630, 320), (1230, 600)];
        assert_eq!(logged[..8], expected);
        assert_eq!(logged.len(), 11, "at most every ten minutes: {logged:?}");
        assert_eq!(once_more(10_000), Some(570));
        assert_eq!(once_more(10_009), None);
        assert_eq!(once_more(10_010), Some(2), "after a silence it begins as at first");
    }

    #[test]
    fn each_complaint_has_its_own_pauses_and_few_are_remembered() {
        let mut complaints = Complaints::default();
        let mut say = |seconds, key: &str| complaints.say(Duration::from_secs(seconds), key, "x");
        assert_eq!(say(0, "a").as_deref(), Some("x"));
        assert_eq!(say(9, "a"), None);
        assert_eq!(say(9, "b").as_deref(), Some("x"));
        assert_eq!(say(10, "a").as_deref(), Some("x (2 times since this was logged last)"));
        for number in 20..1000 {
            assert!(say(number, &number.to_string()).is_some());
        }
        assert_eq!(say(1000, "b").as_deref(), Some("x"), "it was forgotten");
        assert_eq!(complaints.known.len(), MAX_COMPLAINTS);
    }

    #[test]
    fn the_last_ones_are_counted_too() {
        let mut complaints = Complaints::default();
        for (seconds, text, logged) in [(0, "x 1", true), (1, "x 2", false), (2, "x 3", false)] {
            assert_eq!(complaints.say(Duration::from_secs(seconds), "x", text).is_some(), logged);
        }
        let mut overdue = |seconds| complaints.overdue(Duration::from_secs(seconds)).collect::<Vec<_>>();
        assert!(overdue(9).is_empty());
        assert_eq!(overdue(10), ["x 3 (2 times since this was logged last)"]);
        assert!(overdue(1000).is_empty(), "nothing came since");
        assert_eq!(complaints.say(Duration::from_secs(11), "x", "x 4"), None);
        let overdue: Vec<_> = complaints.overdue(Duration::from_secs(30)).collect();
        assert_eq!(overdue, ["x 4 (once more since this was logged last)"]);
    }
}
