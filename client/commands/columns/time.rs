//! Parses the values of `--from` and `--to` for `client columns`, and formats times in the same syntax.
//!
//! A log line shows only the time of day, but a log may cover several days. Its *timestamp* is therefore a duration
//! since a midnight, which keeps increasing past 24 hours:
//!
//! ```text
//!                 line shows   timestamp   day_index   day_of_log   user may write
//! first line      23:59        23:59       0           1            23:59 or 1/23:59
//! a later line    00:01        24:01       1           2            00:01 or 2/00:01
//! ```

use std::time::Duration;

use raft_lab::order::DAY;
use raft_lab::text::TimeOfDay;
use raft_lab::verify::logs::LogLine;

use crate::terminal::output::Failure;

/// The value of `--from` or `--to`.
#[derive(Clone, Copy)]
pub struct TimeBound {
    /// The day of the log, counted from 1. If `None`, [`resolve`] chooses the day.
    day_of_log: Option<u32>,
    time_of_day: Duration,
    /// The time from the first to the last millisecond that the text stands for. `12:04:13` stands for a whole second.
    pub extent: Duration,
}

/// Parses a time of day with an optional day number, like `12:00` or `2/12:00`. `flag` is used in the error message.
pub fn parse(flag: &str, text: &str) -> Result<TimeBound, Failure> {
    let Some(bound) = parse_bound(text) else {
        let expected = "a time of day like 12:00:07 or 12:00:07.416, or 2/12:00 for the second day of the log";
        return Err(Failure::Usage(format!("{flag}: expected {expected}, got {text:?}")));
    };
    Ok(bound)
}

fn parse_bound(text: &str) -> Option<TimeBound> {
    let (day_of_log, time_text) = match text.split_once('/') {
        Some((day_text, time_text)) => (Some(day_text.parse().ok()?), time_text),
        None => (None, text),
    };
    if day_of_log == Some(0) {
        return None;
    }

    let time_of_day = parse_time_of_day(time_text)?;
    let extent = last_unit(time_text) - Duration::from_millis(1);
    Some(TimeBound { day_of_log, time_of_day, extent })
}

/// Returns the unit of the last digit of a valid time, such as a minute for `12:04`.
fn last_unit(text: &str) -> Duration {
    let has_seconds = text.matches(':').count() == 2;
    if !has_seconds {
        return Duration::from_mins(1);
    }

    let (_, fraction) = text.split_once('.').unwrap_or_default();
    Duration::from_secs(1) / 10_u32.pow(fraction.len() as u32)
}

/// Parses `12:00`, `12:00:07` or `12:00:07.416`.
fn parse_time_of_day(text: &str) -> Option<Duration> {
    let full_form = expand_to_full_form(text);
    let TimeOfDay(time) = TimeOfDay::read(&full_form)?;

    // `read` also accepts times like 25:61. Such a time differs from the input when it is formatted again.
    let is_valid = TimeOfDay(time).to_string() == full_form;
    if is_valid { Some(time) } else { None }
}

/// Adds the zeros that the user may omit from `HH:MM:SS.mmm`. For example, `9:30` becomes `09:30:00.000`.
fn expand_to_full_form(text: &str) -> String {
    let (whole_part, fraction) = text.split_once('.').unwrap_or((text, ""));
    let add_leading_zero = |field: &str| if field.len() == 1 { format!("0{field}") } else { field.to_string() };
    let mut fields: Vec<String> = whole_part.split(':').map(add_leading_zero).collect();

    // Add the seconds to `12:00`, but not to `12:00.5`, which must be rejected.
    let lacks_seconds = fields.len() == 2;
    if lacks_seconds && !text.contains('.') {
        fields.push("00".to_string());
    }

    // Pad on the right: `.4` means 400 ms.
    let millis = format!("{fraction:0<3}");
    format!("{}.{millis}", fields.join(":"))
}

/// Converts a [`TimeBound`] to a timestamp. `log_start` and `log_end` are the log's first and last timestamps.
///
/// A bound without a day number, like `12:00`, matches one timestamp per day. Returns the first match between
/// `not_before` and `log_end`. If there is no match in that range, returns the match that is closest to the log.
///
/// For example, in a log from 22:00 to 02:00, `01:00` means the second day. `21:00` is not in that log. It means the
/// first day, where it misses the log by only one hour.
pub fn resolve(bound: TimeBound, not_before: Duration, log_start: Duration, log_end: Duration) -> Duration {
    if let Some(day_of_log) = bound.day_of_log {
        let days_after_start = u64::from(day_of_log) - 1;
        return timestamp(day_index(log_start) + days_after_start, bound.time_of_day);
    }

    // The closest match may be on the day before the log, or on the day after it.
    let first_day = day_index(log_start).saturating_sub(1);
    let last_day = day_index(log_end) + 1;
    let matches = (first_day..=last_day).map(|day| timestamp(day, bound.time_of_day));

    let wanted_range = not_before..=log_end;
    if let Some(first_in_range) = matches.clone().find(|time| wanted_range.contains(time)) {
        return first_in_range;
    }

    let closest = matches.min_by_key(|time| distance_from_log(*time, log_start, log_end));
    closest.unwrap_or(bound.time_of_day)
}

fn timestamp(day_index: u64, time_of_day: Duration) -> Duration {
    let whole_days = u32::try_from(day_index).unwrap_or(u32::MAX);
    DAY * whole_days + time_of_day
}

/// Returns zero for a time within the log.
fn distance_from_log(time: Duration, log_start: Duration, log_end: Duration) -> Duration {
    if time < log_start { log_start - time } else { time.saturating_sub(log_end) }
}

/// Returns the timestamps of the earliest and latest lines.
pub fn range_of(lines: &[LogLine]) -> (Duration, Duration) {
    let earliest = lines.iter().map(|line| line.event.at).min();
    let latest = lines.iter().map(|line| line.event.at).max();
    (earliest.unwrap_or_default(), latest.unwrap_or_default())
}

/// Formats a timestamp in the syntax of `--from`. After the first day of the log, the result includes the day number,
/// like `2/12:00:00.000`.
pub fn format_with_day(timestamp: Duration, log_start: Duration) -> String {
    match day_of_log(timestamp, log_start) {
        1 => TimeOfDay(timestamp).to_string(),
        day => format!("{day}/{}", TimeOfDay(timestamp)),
    }
}

/// Returns the number by which the user knows the day of `timestamp`. The day of `log_start` is day 1.
pub fn day_of_log(timestamp: Duration, log_start: Duration) -> u64 {
    let days_after_start = day_index(timestamp).saturating_sub(day_index(log_start));
    days_after_start + 1
}

/// Returns the number of whole days in `timestamp`.
pub fn day_index(timestamp: Duration) -> u64 {
    timestamp.as_secs() / DAY.as_secs()
}
