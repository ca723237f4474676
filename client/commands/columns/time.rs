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
    of_day: Duration,
}

/// Parses a time of day with an optional day number, like `12:00` or `2/12:00`. `flag` is used in the error message.
pub fn parse(flag: &str, text: &str) -> Result<TimeBound, Failure> {
    let bound = match text.split_once('/') {
        None => parse_time_of_day(text).map(|of_day| TimeBound { day: None, of_day }),
        Some((day, time)) => {
            let day = day.parse().ok().filter(|day| *day > 0);
            day.zip(parse_time_of_day(time)).map(|(day, of_day)| TimeBound { day: Some(day), of_day })
        }
    };
    bound.ok_or_else(|| {
        let expected = "a time of day like 12:00:07 or 12:00:07.416, or 2/12:00 for the second day of the log";
        Failure::Usage(format!("{flag}: expected {expected}, got {text:?}"))
    })
}

/// Parses `12:00`, `12:00:07` or `12:00:07.416`.
fn parse_time_of_day(text: &str) -> Option<Duration> {
    let (clock, fraction) = text.split_once('.').unwrap_or((text, ""));
    let two_digits = |part: &str| if part.len() == 1 { format!("0{part}") } else { part.to_string() };
    let mut parts: Vec<String> = clock.split(':').map(two_digits).collect();
    if parts.len() == 2 && clock == text {
        parts.push("00".to_string());
    }
    let full = format!("{}.{fraction:0<3}", parts.join(":"));
    TimeOfDay::read(&full).filter(|time| time.to_string() == full).map(|time| time.0)
}

/// Formats a time in the syntax of `--from`, for a log that begins at `start`. Times after the first day get a day
/// number.
pub fn format_with_day(at: Duration, start: Duration) -> String {
    match day(at).saturating_sub(day(start)) {
        0 => TimeOfDay(at).to_string(),
        days_later => format!("{}/{}", days_later + 1, TimeOfDay(at)),
    }
}

/// Returns the day that contains this time, counted from 0.
pub fn day(at: Duration) -> u64 {
    at.as_secs() / DAY.as_secs()
}

/// Converts a bound to a timestamp in a log that runs from `start` to `end`. A bound without a day resolves to its
/// first occurrence between `earliest` and `end`, or failing that, to the occurrence nearest to the log.
pub fn resolve(
    TimeBound { day: day_number, of_day }: TimeBound,
    earliest: Duration,
    start: Duration,
    end: Duration,
) -> Duration {
    let on_day = |day: u64| DAY * u32::try_from(day).unwrap_or(u32::MAX) + of_day;
    if let Some(day_number) = day_number {
        return on_day(day(start) + u64::from(day_number) - 1);
    }
    let mut candidates = (day(start).saturating_sub(1)..=day(end) + 1).map(on_day);
    let in_range = candidates.clone().find(|at| (earliest..=end).contains(at));
    let distance = |at: &Duration| start.saturating_sub(*at).max(at.saturating_sub(end));
    in_range.or_else(|| candidates.by_ref().min_by_key(distance)).unwrap_or(of_day)
}
