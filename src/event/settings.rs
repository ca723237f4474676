//! The settings that a node prints in its first log line (START). Tools parse them to check a saved run.

use std::fmt;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartSettings {
    /// `election timeout 6-10 s, heartbeat every 2 s`, followed by `, pre-vote off` and `, faults on` if they apply.
    Known { election_timeout: (Duration, Duration), heartbeat_interval: Duration, pre_vote: bool, faults: bool },
    /// Unrecognized text, from a truncated line or from another program.
    Other(String),
}

impl StartSettings {
    /// Returns the minimum election timeout and the heartbeat interval, or `None` for unrecognized text.
    pub fn times(&self) -> Option<(Duration, Duration)> {
        match self {
            StartSettings::Known { election_timeout, heartbeat_interval, .. } => {
                Some((election_timeout.0, *heartbeat_interval))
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
                let (timeout, heartbeat) = (format_durations(&[*low, *high]), format_durations(&[*heartbeat_interval]));
                let pre_vote = if *pre_vote { "" } else { ", pre-vote off" };
                let faults = if *faults { ", faults on" } else { "" };
                write!(f, "election timeout {timeout}, heartbeat every {heartbeat}{pre_vote}{faults}")
            }
        }
    }
}

/// Formats durations as `6-10 s`, or as `150-300 ms` unless all are whole seconds.
fn format_durations(durations: &[Duration]) -> String {
    let in_seconds = durations.iter().all(|time| time.as_millis().is_multiple_of(1000));
    let (unit, name) = if in_seconds { (1000, "s") } else { (1, "ms") };
    let numbers: Vec<String> = durations.iter().map(|time| (time.as_millis() / unit).to_string()).collect();
    format!("{} {name}", numbers.join("-"))
}

impl From<String> for StartSettings {
    fn from(text: String) -> StartSettings {
        let settings = parse_settings(&text).filter(|settings| settings.to_string() == text);
        settings.unwrap_or(StartSettings::Other(text))
    }
}

fn parse_settings(text: &str) -> Option<StartSettings> {
    let mut parts = text.split(", ");
    let parse_unit = |unit: &str| Some(Duration::from_millis(if unit == "s" { 1000 } else { 1 }));
    let parse_time = |text: &str, unit: Duration| unit.checked_mul(text.parse().ok()?);
    let (range, suffix) = parts.next()?.strip_prefix("election timeout ")?.split_once(' ')?;
    let (low, high) = range.split_once('-')?;
    let election_timeout = (parse_time(low, parse_unit(suffix)?)?, parse_time(high, parse_unit(suffix)?)?);
    let (heartbeat, suffix) = parts.next()?.strip_prefix("heartbeat every ")?.split_once(' ')?;
    let heartbeat_interval = parse_time(heartbeat, parse_unit(suffix)?)?;
    let rest: Vec<&str> = parts.collect();
    let (pre_vote, faults) = (!rest.contains(&"pre-vote off"), rest.contains(&"faults on"));
    Some(StartSettings::Known { election_timeout, heartbeat_interval, pre_vote, faults })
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
