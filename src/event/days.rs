//! Works out on which day a log line was printed. A line shows only the time of day, but a run may go on past midnight.
//!
//! A *stream* is the sequence of one node's lines. The public items of this file are exported by order.rs.

use std::time::Duration;

pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How far a clock may move backwards. A larger step back means the next day, as after a night in sleep mode.
const MAX_CLOCK_SETBACK: Duration = Duration::from_secs(2 * 60 * 60);

/// Converts the time of day `at` to a time that continues across midnight, by adding whole days. `previous` is the
/// converted time of the preceding line. For example, after 23:59, the time 00:01 becomes 24:01. But 23:30 stays as it
/// is, because the clock may have been set back.
#[doc(hidden)]
pub fn time_after(at: Duration, previous: Duration) -> Duration {
    let earliest = previous.saturating_sub(MAX_CLOCK_SETBACK);
    let too_early_by = earliest.saturating_sub(at);
    let days = too_early_by.as_millis().div_ceil(DAY.as_millis());
    at + DAY * days as u32
}

/// Adds whole days to the time of day `at`, until it is at most two hours before `previous`. This is `time_after` with
/// an unused parameter, and remains for programs written against earlier releases.
pub fn continuous_time(at: Duration, previous: Duration, _is_start: bool) -> Duration {
    time_after(at, previous)
}

/// Returns the first and the last of these times, or two zeros if there are none.
pub fn span(mut times: impl DoubleEndedIterator<Item = Duration>) -> (Duration, Duration) {
    let first = times.next().unwrap_or_default();
    let last = times.next_back().unwrap_or(first);
    (first, last)
}

/// The times of a stream's first and last line.
#[derive(Clone, Copy)]
struct TimeRange {
    first: Duration,
    last: Duration,
}

impl TimeRange {
    fn length(self) -> Duration {
        self.last.saturating_sub(self.first)
    }

    /// Moves a range from day 0 to `day`.
    fn on_day(self, day: u32) -> TimeRange {
        TimeRange { first: self.first + DAY * day, last: self.last + DAY * day }
    }

    /// Returns the time between two ranges, or zero if they overlap.
    fn gap_to(self, other: TimeRange) -> Duration {
        let gap_if_earlier = other.first.saturating_sub(self.last);
        let gap_if_later = self.first.saturating_sub(other.last);
        gap_if_earlier.max(gap_if_later)
    }

    /// Returns the day, from 0 to 2, on which this range is closest to `reference`, a range on day 1.
    fn day_closest_to(self, reference: TimeRange) -> u32 {
        // On a tie, the first candidate wins: the same day, then the day after, then the day before.
        let candidates = [1, 2, 0];
        let closest = candidates.into_iter().min_by_key(|day| self.on_day(*day).gap_to(reference));
        closest.unwrap_or(1)
    }
}

/// Returns the day on which each stream starts, counted from 0, given the first and last time of each stream. Log lines
/// have no date, so this picks the day that puts a stream closest to the longest stream. For example, if the longest
/// lasts from 22:00 to 23:50, a stream from 00:10 to 00:20 most likely ran on the next day. The result is `[0, 1]`.
pub fn start_days(ranges: impl Iterator<Item = (Duration, Duration)>) -> Vec<u32> {
    let ranges: Vec<TimeRange> = ranges.map(|(first, last)| TimeRange { first, last }).collect();
    let Some(longest) = ranges.iter().max_by_key(|range| range.length()) else { return Vec::new() };

    // Put the longest stream on day 1, so that the others can start a day earlier or later.
    let reference = longest.on_day(1);
    let days: Vec<u32> = ranges.iter().map(|range| range.day_closest_to(reference)).collect();

    // Renumber the days, so that the earliest is day 0.
    let earliest_day = days.iter().copied().min().unwrap_or(0);
    days.into_iter().map(|day| day - earliest_day).collect()
}
