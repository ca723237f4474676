//! The `timers` request and its response, `timers election-timeout-ms=6000-10000`. It is not a `Request` variant,
//! because adding one would break users of the library.

use std::time::Duration;

use crate::text::number;

pub const REQUEST: &str = "timers";
const ANSWER: &str = "timers election-timeout-ms=";

pub(crate) fn answer((low, high): (Duration, Duration)) -> String {
    format!("{ANSWER}{}-{}\n", low.as_millis(), high.as_millis())
}

/// Parses a `timers` response, and returns the minimum election timeout.
pub fn election_timeout(answer: &str) -> Option<Duration> {
    number(answer.strip_prefix(ANSWER)?.split_once('-')?.0).map(Duration::from_millis)
}
