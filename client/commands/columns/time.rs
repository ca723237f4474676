//! Parses the values of `--from` and `--to`, and formats times in the same syntax.

use std::time::Duration;

use raft_lab::event::order::DAY;
use raft_lab::text::TimeOfDay;

use crate::terminal::output::Failure;

/// The value of `--from` or `--to`.
#[derive(Clone, Copy)]
pub struct TimeBound {
    /// The day of the log, counted from 1. If `None`, [`resolve`] chooses the day.
    day: Option<u32>,
    time_of_day: Duration,
}

/// Parses a time of day with an optional day number, like `12:00` or `2/12:00`. `flag` is used in the error message.
pub fn parse(flag: &str, text: &str) -> Result<TimeBound, Failure> {
    let bound = match text.split_once('/') {
        None => parse_time_of_day(text).map(|time_of_day| TimeBound { day: None, time_of_day }),
        Some((day, time)) => {
            let day = day.parse().ok().filter(|day| *day > 0);
            day.zip(parse_time_of_day(time)).map(|(day, time_of_day)| TimeBound { day: Some(day), time_of_day })
        }
    };
    bound.ok_or_else(|| {
        let expected = "a time of day like 12:00:07 or 12:00:07.416, or 2/12:00 for the second day of the log";
        Failure::Usage(format!("{flag}: expected {expected}, got {text:?}"))
    })
}

/// Parses `12:00`, `12:00:07` or `12:00:07.416`.
fn parse_time_of_day(text: &str) -> Option<Duration> {
    let (whole_seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let two_digits = |part: &str| if part.len() == 1 { format!("0{part}") } else { part.to_string() };
    let mut parts: Vec<String> = whole_seconds.split(':').map(two_digits).collect();
    // Add the seconds to `12:00`, but not to `12:00.5`, which must be rejected.
    if parts.len() == 2 && whole_seconds == text {
        parts.push("00".to_string());
    }
    let normalized = format!("{}.{fraction:0<3}", parts.join(":"));
    // Accept the time only if formatting it reproduces the normalised input.
    TimeOfDay::read(&normalized).filter(|time| time.to_string() == normalized).map(|time| time.0)
}

/// Formats the timestamp `at` in the syntax of `--from`. If `at` is on a later day than `log_start`, the result
/// includes the day number, like `2/12:00:00.000`.
pub fn format_with_day(at: Duration, log_start: Duration) -> String {
    match day_index(at).saturating_sub(day_index(log_start)) {
        0 => TimeOfDay(at).to_string(),
        days_later => format!("{}/{}", days_later + 1, TimeOfDay(at)),
    }
}

/// Returns the day that contains the timestamp `at`, counted from 0.
pub fn day_index(at: Duration) -> u64 {
    at.as_secs() / DAY.as_secs()
}

/// Converts a [`TimeBound`] to a timestamp. `log_start` and `log_end` are the log's first and last timestamps.
///
/// A bound without a day number, like `12:00`, matches one timestamp per day. Returns the first match between
/// `not_before` and `log_end`. If there is no match in that range, returns the match that is closest to the log.
pub fn resolve(
    TimeBound { day: day_number, time_of_day }: TimeBound,
    not_before: Duration,
    log_start: Duration,
    log_end: Duration,
) -> Duration {
    let timestamp_on_day = |day: u64| DAY * u32::try_from(day).unwrap_or(u32::MAX) + time_of_day;
    if let Some(day_number) = day_number {
        return timestamp_on_day(day_index(log_start) + u64::from(day_number) - 1);
    }
    let mut candidates = (day_index(log_start).saturating_sub(1)..=day_index(log_end) + 1).map(timestamp_on_day);
    let in_range = candidates.clone().find(|at| (not_before..=log_end).contains(at));
    let distance_from_log = |at: &Duration| log_start.saturating_sub(*at).max(at.saturating_sub(log_end));
    in_range.or_else(|| candidates.by_ref().min_by_key(distance_from_log)).unwrap_or(time_of_day)
}
