//! The `timers` request and its response, `timers election-timeout-ms=6000-10000`. It is not a `Request` variant,
//! because adding one would break users of the library.

use std::time::Duration;

use crate::text::number;

pub const REQUEST: &str = "timers";
const RESPONSE_PREFIX: &str = "timers election-timeout-ms=";

pub(crate) fn response((low, high): (Duration, Duration)) -> String {
    format!("{RESPONSE_PREFIX}{}-{}\n", low.as_millis(), high.as_millis())
}

/// Parses a `timers` response, and returns the minimum election timeout.
pub fn election_timeout(response: &str) -> Option<Duration> {
    number(response.strip_prefix(RESPONSE_PREFIX)?.split_once('-')?.0).map(Duration::from_millis)
}
