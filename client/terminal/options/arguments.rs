//! The arguments that a command receives, and the functions with which it reads them.
//!
//! In `client exam node.py --csv grades.csv`, the command `exam` has the *positional argument* `node.py`, and the
//! *flag* `--csv` with the value `grades.csv`. Everything after the *separator* `--` is a positional argument, even if
//! it looks like a flag.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use raft_lab::settings;
use raft_lab::text::{MAX_NUMBER, quote_excerpt};

use crate::terminal::output::Failure;

/// The maximum value of a flag that takes seconds, such as `--timeout`.
const MAX_DURATION: Duration = Duration::from_hours(24);

/// The positional arguments and flags of a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    pub positional: Vec<String>,
    /// The number of positional arguments before the separator `--`, if it was given.
    pub separator_index: Option<usize>,
    /// The value of each flag that was given. It is empty for a flag that takes no value.
    pub(super) flags: BTreeMap<&'static str, String>,
}

impl Arguments {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.contains_key(flag)
    }

    pub fn value(&self, flag: &str) -> Option<&str> {
        self.flags.get(flag).map(String::as_str)
    }

    /// Parses the value of `flag` as an integer from `min` to `max`. Returns `None` if the flag was not given.
    pub fn number(&self, flag: &str, min: u64, max: u64) -> Result<Option<u64>, Failure> {
        let Some(text) = self.value(flag) else { return Ok(None) };
        let number = parse_integer(flag, text, min, max)?;
        Ok(Some(number))
    }

    /// Parses the value of `flag` as a number of seconds up to [`MAX_DURATION`]. Returns `None` if the flag was not
    /// given.
    pub fn seconds(&self, flag: &str) -> Result<Option<Duration>, Failure> {
        let Some(text) = self.value(flag) else { return Ok(None) };
        match parse_seconds(text) {
            Some(duration) if duration <= MAX_DURATION => Ok(Some(duration)),
            _ => Err(seconds_error(flag, "from 0 to", text)),
        }
    }

    /// Like [`Arguments::seconds`], but rejects 0.
    pub fn positive_seconds(&self, flag: &str) -> Result<Option<Duration>, Failure> {
        let Some(text) = self.value(flag) else { return Ok(None) };
        match parse_seconds(text) {
            Some(duration) if !duration.is_zero() && duration <= MAX_DURATION => Ok(Some(duration)),
            _ => Err(seconds_error(flag, "above 0 and up to", text)),
        }
    }

    /// Returns the positional arguments before the separator `--`. Only among these can `-` mean standard input.
    pub fn before_separator(&self) -> impl Iterator<Item = &String> {
        let count = self.separator_index.unwrap_or(self.positional.len());
        self.positional.iter().take(count)
    }

    /// Returns a usage error if there are any positional arguments.
    pub fn expect_no_positional(&self, command: &str) -> Result<(), Failure> {
        match self.positional.first() {
            None => Ok(()),
            Some(word) => Err(Failure::Usage(format!("unexpected argument {word:?}; {command} takes none"))),
        }
    }
}

/// Parses `text` as an integer from `min` to `max`. `name` identifies the value in the error message.
pub fn parse_integer(name: &str, text: &str, min: u64, max: u64) -> Result<u64, Failure> {
    let message_with_range = match settings::node::parse_in_range(text, min..=max, "a number") {
        Ok(number) => return Ok(number),
        Err(message) => message,
    };

    // A value without a limit of its own has the maximum `MAX_NUMBER`. For the input `0`, "expected a number from 1 to
    // 9007199254740991" would be confusing, so that maximum is mentioned only if the value exceeds it.
    let accepts_any_positive = min == 1 && max == MAX_NUMBER;
    // The value may be too large for a `u64`, so compare it as an `f64`.
    let exceeds_max = text.parse::<f64>().is_ok_and(|value| value > max as f64);
    if accepts_any_positive && !exceeds_max {
        Err(Failure::Usage(format!("{name}: expected a positive integer, got {}", quote_excerpt(text))))
    } else {
        Err(Failure::Usage(format!("{name}: {message_with_range}")))
    }
}

/// Parses a plain decimal number of seconds, such as `2` or `0.5`.
fn parse_seconds(text: &str) -> Option<Duration> {
    // The parser of `f64` would also accept forms such as `.5`, `+1` and `1e3`.
    let starts_with_digit = text.starts_with(|c: char| c.is_ascii_digit());
    let has_only_digits_and_dots = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    if !starts_with_digit || !has_only_digits_and_dots {
        return None;
    }

    let seconds: f64 = text.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// `start_of_range` is the text before the maximum, such as `from 0 to`.
fn seconds_error(flag: &str, start_of_range: &str, text: &str) -> Failure {
    let max = MAX_DURATION.as_secs();
    Failure::Usage(format!("{flag}: expected seconds {start_of_range} {max}, like 30 or 0.5, got {text:?}"))
}

/// Returns true if the file name ends in `.py` or `.py.txt`. Some course management systems append `.txt` to uploads.
pub fn is_python_file(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.ends_with(".py") || name.ends_with(".py.txt")
}
