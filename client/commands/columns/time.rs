//! Parses the times of `--from` and `--to`, and formats the times in the rows.

use std::time::Duration;

use raft_lab::event::order::DAY;
use raft_lab::text::TimeOfDay;

use crate::terminal::output::Failure;

/// Reads `12:00`, `12:00:07` or `12:00:07.416`. `name` is the flag, for the error.
pub fn read(name: &str, given: &str) -> Result<Duration, Failure> {
    let (clock, fraction) = given.split_once('.').unwrap_or((given, ""));
    let two_digits = |part: &str| if part.len() == 1 { format!("0{part}") } else { part.to_string() };
    let mut parts: Vec<String> = clock.split(':').map(two_digits).collect();
    if parts.len() == 2 && clock == given {
        parts.push("00".to_string());
    }
    let full = format!("{}.{fraction:0<3}", parts.join(":"));
    match TimeOfDay::read(&full) {
        Some(time) if time.to_string() == full => Ok(time.0),
        _ => {
            Err(Failure::Usage(format!("{name}: expected a time of day like 12:00:07 or 12:00:07.416, got {given:?}")))
        }
    }
}

/// The number of the day on which this time is, from 0.
pub fn day(at: Duration) -> u64 {
    at.as_secs() / DAY.as_secs()
}

/// The first moment with this time of day between `least` and `end`. If there is none, the one that is nearest to the
/// time between `start` and `end`.
pub fn moment(of_day: Duration, least: Duration, start: Duration, end: Duration) -> Duration {
    let on = |day: u64| DAY * u32::try_from(day).unwrap_or(u32::MAX) + of_day;
    let mut days = (day(start).saturating_sub(1)..=day(end) + 1).map(on);
    let inside = days.clone().find(|at| (least..=end).contains(at));
    let distance = |at: &Duration| start.saturating_sub(*at).max(at.saturating_sub(end));
    inside.or_else(|| days.by_ref().min_by_key(distance)).unwrap_or(of_day)
}
