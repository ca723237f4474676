//! The settings that a node prints in its first log line (START). Tools parse them to check a saved run.

use std::fmt;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartSettings {
    /// `election timeout 6-10 s, heartbeat every 2 s`, followed by `, pre-vote off` and `, faults on` if they apply.
    /// `election_timeout` is the minimum and the maximum. `faults` says whether clients may inject faults.
    Known { election_timeout: (Duration, Duration), heartbeat_interval: Duration, pre_vote: bool, faults: bool },
    /// Unrecognized text, from a truncated line or from another program.
    Other(String),
}

impl StartSettings {
    /// Returns the minimum election timeout and the heartbeat interval, or `None` for unrecognized text.
    pub fn times(&self) -> Option<(Duration, Duration)> {
        match self {
            StartSettings::Known { election_timeout: (min_timeout, _), heartbeat_interval, .. } => {
                Some((*min_timeout, *heartbeat_interval))
            }
            StartSettings::Other(_) => None,
        }
    }
}

impl fmt::Display for StartSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartSettings::Other(text) => f.write_str(text),
            StartSettings::Known { election_timeout: (low, high), heartbeat_interval, pre_vote, faults } => {
                let timeout = format_durations(&[*low, *high]);
                let heartbeat = format_durations(&[*heartbeat_interval]);
                let pre_vote = if *pre_vote { "" } else { ", pre-vote off" };
                let faults = if *faults { ", faults on" } else { "" };
                write!(f, "election timeout {timeout}, heartbeat every {heartbeat}{pre_vote}{faults}")
            }
        }
    }
}

/// Formats durations as `6-10 s` if all are whole seconds, and otherwise as `150-300 ms`.
fn format_durations(durations: &[Duration]) -> String {
    let are_whole_seconds = durations.iter().all(|time| time.subsec_millis() == 0);
    let unit = if are_whole_seconds { "s" } else { "ms" };
    let millis_per_unit = if are_whole_seconds { 1000 } else { 1 };

    let mut numbers = Vec::new();
    for time in durations {
        let number = time.as_millis() / millis_per_unit;
        numbers.push(number.to_string());
    }
    format!("{} {unit}", numbers.join("-"))
}

impl From<String> for StartSettings {
    /// Parses the settings. Text that `Display` would not print in exactly this way becomes [`StartSettings::Other`].
    fn from(text: String) -> StartSettings {
        match parse_settings(&text) {
            Some(settings) if settings.to_string() == text => settings,
            _ => StartSettings::Other(text),
        }
    }
}

/// Parses leniently, and ignores unknown flags. The caller checks the exact spelling.
fn parse_settings(text: &str) -> Option<StartSettings> {
    let mut parts = text.split(", ");
    let timeout_part = parts.next()?;
    let heartbeat_part = parts.next()?;
    let flags: Vec<&str> = parts.collect();

    // `election timeout 6-10 s`
    let timeout = timeout_part.strip_prefix("election timeout ")?;
    let (range, unit) = timeout.split_once(' ')?;
    let (low, high) = range.split_once('-')?;
    let election_timeout = (parse_duration(low, unit)?, parse_duration(high, unit)?);

    // `heartbeat every 2 s`
    let heartbeat = heartbeat_part.strip_prefix("heartbeat every ")?;
    let (number, unit) = heartbeat.split_once(' ')?;
    let heartbeat_interval = parse_duration(number, unit)?;

    let pre_vote = !flags.contains(&"pre-vote off");
    let faults = flags.contains(&"faults on");
    Some(StartSettings::Known { election_timeout, heartbeat_interval, pre_vote, faults })
}

/// Parses a number of seconds if `unit` is `s`, and otherwise a number of milliseconds.
fn parse_duration(number: &str, unit: &str) -> Option<Duration> {
    let count: u32 = number.parse().ok()?;
    let one_unit = if unit == "s" { Duration::from_secs(1) } else { Duration::from_millis(1) };
    one_unit.checked_mul(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_round_trip() {
        let settings_of = |low, high, heartbeat, pre_vote, faults| {
            let [low, high, heartbeat_interval] = [low, high, heartbeat].map(Duration::from_millis);
            StartSettings::Known { election_timeout: (low, high), heartbeat_interval, pre_vote, faults }
        };
        for (settings, text) in [
            (settings_of(6000, 10_000, 2000, true, false), "election timeout 6-10 s, heartbeat every 2 s"),
            (
                settings_of(150, 300, 50, false, true),
                "election timeout 150-300 ms, heartbeat every 50 ms, pre-vote off, faults on",
            ),
            (
                settings_of(1000, 1500, 1000, true, true),
                "election timeout 1000-1500 ms, heartbeat every 1 s, faults on",
            ),
        ] {
            assert_eq!(settings.to_string(), text);
            assert_eq!(StartSettings::from(text.to_owned()), settings);
        }
        for other in ["", "x", "election timeout 6-10 s", "election timeout 6-10 s, heartbeat every 2 s, pre-vo"] {
            assert_eq!(StartSettings::from(other.to_owned()), StartSettings::Other(other.to_owned()));
            assert_eq!(StartSettings::from(other.to_owned()).times(), None);
        }
    }
}
