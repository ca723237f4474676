//! The `timers` request, which asks a node for the range of its election timeout. The response looks like
//! `timers election-timeout-ms=6000-10000`.
//!
//! The request is not a variant of the public enum `Request`, because a new variant would break a `match` on it.

use std::time::Duration;

use crate::text::number;

pub const REQUEST: &str = "timers";
const RESPONSE_PREFIX: &str = "timers election-timeout-ms=";

/// Returns the response line for the minimum and maximum election timeout.
pub(crate) fn response(election_timeout: (Duration, Duration)) -> String {
    let (min, max) = election_timeout;
    format!("{RESPONSE_PREFIX}{}-{}\n", min.as_millis(), max.as_millis())
}

/// Parses a `timers` response, and returns the minimum election timeout.
pub fn election_timeout(response: &str) -> Option<Duration> {
    let range = response.strip_prefix(RESPONSE_PREFIX)?;
    let (min, _max) = range.split_once('-')?;
    number(min).map(Duration::from_millis)
}
