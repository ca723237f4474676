//! Works out on which day a log line was printed. A line shows only the time of day, but a run may go on past midnight.
//!
//! The day is wrong if a node was stopped for 24 hours, if it was paused for 22 hours, or if its clock was set back
//! while it was stopped.

use std::time::Duration;

use crate::event::{Event, EventKind};

pub const DAY: Duration = Duration::from_hours(24);
/// How far a clock may be set back. A larger step back, such as from 22:00 to 07:00, means that midnight has passed.
const MAX_CLOCK_SETBACK: Duration = Duration::from_hours(2);
/// The same limit at a restart. A node that stops at 21:00 and starts at 20:00 has most likely been down overnight.
const MAX_SETBACK_AT_START: Duration = Duration::from_secs(5);

/// Returns the time of a line, given the time of its node's `previous` line. This is [`time_after`], except that a
/// START line may be only 5 s before `previous`.
pub(crate) fn time_of_line(line: &Event, previous: Duration) -> Duration {
    match line.kind {
        EventKind::Start { .. } => add_days_until(line.at, previous.saturating_sub(MAX_SETBACK_AT_START)),
        _ => time_after(line.at, previous),
    }
}

/// Adds whole days to the time of day `at`, until it is at most two hours before `previous`. `previous` is the time
/// of the preceding line, and may already be past 24:00.
///
/// For example, after 23:59, the time 00:01 becomes 24:01. But 23:30 stays as it is: the clock may have been set back.
pub fn time_after(at: Duration, previous: Duration) -> Duration {
    add_days_until(at, previous.saturating_sub(MAX_CLOCK_SETBACK))
}

fn add_days_until(at: Duration, earliest_allowed: Duration) -> Duration {
    if at >= earliest_allowed {
        return at;
    }

    // Round up to whole days. For example, a time that is 30 hours too early needs two days.
    let too_early_by = earliest_allowed - at;
    let days_to_add = too_early_by.as_millis().div_ceil(DAY.as_millis());
    at + DAY * days_to_add as u32
}

// The days on which a stream may start, relative to the longest stream. The numbers start at 0 because a `Duration`
// cannot be negative.
const DAY_BEFORE: u32 = 0;
const SAME_DAY: u32 = 1;
const DAY_AFTER: u32 = 2;

/// Returns the day on which each stream starts, given the times of its first and last line. It picks the day that puts
/// a stream closest to the longest stream. The earliest day is day 0.
///
/// For example, the longest stream lasts from 22:00 to 23:50, and another from 00:10 to 00:20. The first then starts on
/// day 0, and the second on day 1.
pub fn start_days(ranges: impl Iterator<Item = TimeRange>) -> Vec<u32> {
    let ranges: Vec<TimeRange> = ranges.collect();
    let Some(longest) = ranges.iter().max_by_key(|range| range.length()) else { return Vec::new() };

    let longest = longest.on_day(SAME_DAY);
    let days: Vec<u32> = ranges.iter().map(|range| range.day_closest_to(longest)).collect();

    // Renumber the days, so that the earliest is day 0.
    let earliest_day = days.iter().copied().min().unwrap_or(0);
    days.into_iter().map(|day| day - earliest_day).collect()
}

/// The times of a stream's first and last line.
#[derive(Clone, Copy)]
pub struct TimeRange {
    first: Duration,
    pub last: Duration,
}

impl TimeRange {
    /// Takes the first and the last of these times, or two zeros if there are none.
    pub fn of(mut times: impl DoubleEndedIterator<Item = Duration>) -> TimeRange {
        let first = times.next().unwrap_or_default();
        let last = times.next_back().unwrap_or(first);
        TimeRange { first, last }
    }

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

    /// Returns the day on which this range is closest to `longest`, which is on `SAME_DAY`.
    fn day_closest_to(self, longest: TimeRange) -> u32 {
        // On a tie, the first candidate wins.
        let candidates = [SAME_DAY, DAY_AFTER, DAY_BEFORE];
        let closest = candidates.into_iter().min_by_key(|day| self.on_day(*day).gap_to(longest));
        closest.unwrap_or(SAME_DAY)
    }
}
