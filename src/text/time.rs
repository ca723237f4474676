//! Times of day and durations as text.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// A time of day, formatted as `12:00:07.416`. Wraps around at midnight.
pub struct TimeOfDay(pub Duration);

impl TimeOfDay {
    /// Parses a time of day leniently: `25:61:00.000` is accepted. To reject such input, the caller must format the
    /// result and compare it to `text`.
    pub fn read(text: &str) -> Option<TimeOfDay> {
        // The positions are those in `HH:MM:SS.mmm`.
        let hours = number_at(text, 0..2)?;
        let minutes = number_at(text, 3..5)?;
        let seconds = number_at(text, 6..8)?;
        let millis = number_at(text, 9..12)?;

        let total_seconds = hours * 3600 + minutes * 60 + seconds;
        let since_midnight = Duration::from_millis(total_seconds * 1000 + millis);
        Some(TimeOfDay(since_midnight))
    }
}

fn number_at(text: &str, position: Range<usize>) -> Option<u64> {
    let digits = text.get(position)?;
    digits.parse().ok()
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TimeOfDay(since_midnight) = self;
        let total_seconds = since_midnight.as_secs();

        let hours = total_seconds / 3600 % 24;
        let minutes = total_seconds / 60 % 60;
        let seconds = total_seconds % 60;
        let millis = since_midnight.subsec_millis();
        write!(f, "{hours:02}:{minutes:02}:{seconds:02}.{millis:03}")
    }
}

/// Formats a duration in a human-readable form: `0.4 s`, `46 s`, `2 min 5 s`, `3 h 20 min`.
pub fn format_duration(duration: Duration) -> String {
    let rounded_seconds = (duration.as_millis() + 500) / 1000;
    let hours = rounded_seconds / 3600;
    let minutes = rounded_seconds / 60 % 60;
    let seconds = rounded_seconds % 60;

    match rounded_seconds {
        0..10 => format!("{:.1} s", duration.as_secs_f64()),
        10..60 => format!("{seconds} s"),
        60..3600 => format!("{minutes} min {seconds} s"),
        _ => format!("{hours} h {minutes} min"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_durations() {
        for (millis, expected) in [
            (420, "0.4 s"),
            (9_499, "9.5 s"),
            (45_996, "46 s"),
            (59_999, "1 min 0 s"),
            (125_000, "2 min 5 s"),
            (12_000_000, "3 h 20 min"),
        ] {
            assert_eq!(format_duration(Duration::from_millis(millis)), expected);
        }
    }
}
