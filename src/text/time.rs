use std::fmt;
use std::time::Duration;

/// A time of day, formatted as `12:00:07.416`. Wraps around at midnight.
pub struct TimeOfDay(pub Duration);

impl TimeOfDay {
    /// Parses a time of day leniently: `25:61:00.000` is accepted. To reject such input, the caller must format the
    /// result and compare it to `text`.
    pub fn read(text: &str) -> Option<TimeOfDay> {
        let digits = |range: std::ops::Range<usize>| text.get(range)?.parse::<u64>().ok();
        let seconds = (digits(0..2)? * 60 + digits(3..5)?) * 60 + digits(6..8)?;
        Some(TimeOfDay(Duration::from_millis(seconds * 1000 + digits(9..12)?)))
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, millis) = (self.0.as_secs(), self.0.subsec_millis());
        write!(f, "{:02}:{:02}:{:02}.{millis:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
    }
}

/// Formats a duration in a human-readable form: `0.4 s`, `46 s`, `2 min 5 s`, `3 h 20 min`.
pub fn format_duration(duration: Duration) -> String {
    match (duration.as_millis() + 500) / 1000 {
        0..10 => format!("{:.1} s", duration.as_secs_f64()),
        seconds @ 10..60 => format!("{seconds} s"),
        seconds @ 60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        seconds => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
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
