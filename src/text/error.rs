//! The error type of the parsers for text formats.

use std::fmt;

/// A parse error that states the location, what was expected, and what was found. It is a single line, so it can be
/// returned to the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextError(pub String);

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TextError {}
