//! The type [`Json`], for the output of `--json` and for the HTTP server. This file builds and writes JSON values
//! (RFC 8259), and `parser.rs` parses them.
//!
//! For example, `Json::from(members! { node: 1, up: true }).to_string()` returns `{"node":1,"up":true}`.

mod parser;

use std::fmt::{self, Write};
use std::time::Duration;

use raft_lab::text::split_plain_prefix;
use raft_lab::types::NodeId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Json {
    Null,
    Bool(bool),
    /// The number as text, so that no precision is lost.
    Number(String),
    String(String),
    Array(Vec<Json>),
    /// The members as name-value pairs, in their original order.
    Object(Vec<(String, Json)>),
}

impl Json {
    pub fn string(text: impl fmt::Display) -> Json {
        Json::String(text.to_string())
    }

    /// Converts a duration to a number of seconds, rounded to `decimal_places`.
    pub fn seconds(duration: Duration, decimal_places: usize) -> Json {
        Json::Number(format!("{:.decimal_places$}", duration.as_secs_f64()))
    }

    /// Creates an object from name-value pairs, preserving their order.
    pub fn object<N: fmt::Display>(members: impl IntoIterator<Item = (N, Json)>) -> Json {
        let members = members.into_iter().map(|(name, value)| (name.to_string(), value));
        Json::Object(members.collect())
    }

    /// Describes the type of the value, for error messages.
    pub fn describe_type(&self) -> &'static str {
        match self {
            Json::Null => "null",
            Json::Bool(_) => "true or false",
            Json::Number(_) => "a number",
            Json::String(_) => "a string",
            Json::Array(_) => "an array",
            Json::Object(_) => "an object",
        }
    }
}

/// The members of an object, in order.
pub type Members = Vec<(&'static str, Json)>;

/// Builds the [`Members`] of an object. `members! { node: 1, up: true }` expands to
/// `vec![("node", Json::from(1)), ("up", Json::from(true))]`. A trailing comma is allowed.
macro_rules! members {
    ($($name:ident: $value:expr),* $(,)?) => {
        vec![$((stringify!($name), $crate::json::Json::from($value))),*]
    };
}
pub(crate) use members;

/// A node becomes its number.
impl From<NodeId> for Json {
    fn from(NodeId(number): NodeId) -> Json {
        Json::from(number)
    }
}

/// [`Members`] become an object. The next `impl` does not cover this `Vec`, because a pair is not `Into<Json>`.
impl From<Members> for Json {
    fn from(members: Members) -> Json {
        Json::object(members)
    }
}

impl<T: Into<Json>> From<Vec<T>> for Json {
    fn from(items: Vec<T>) -> Json {
        Json::Array(items.into_iter().map(T::into).collect())
    }
}

/// `None` becomes `null`.
impl<T: Into<Json>> From<Option<T>> for Json {
    fn from(value: Option<T>) -> Json {
        match value {
            Some(value) => value.into(),
            None => Json::Null,
        }
    }
}

impl From<&str> for Json {
    fn from(text: &str) -> Json {
        Json::string(text)
    }
}

impl From<String> for Json {
    fn from(text: String) -> Json {
        Json::String(text)
    }
}

impl From<u64> for Json {
    fn from(number: u64) -> Json {
        Json::Number(number.to_string())
    }
}

impl From<bool> for Json {
    fn from(value: bool) -> Json {
        Json::Bool(value)
    }
}

/// `{}` writes a single line. `{:#}` writes each element of the outermost array or object on its own line.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Nested values are written with a plain `{}`, so they stay on one line.
        let separator = if f.alternate() { ",\n " } else { "," };

        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(value) => write!(f, "{value}"),
            Json::Number(digits) => f.write_str(digits),
            Json::String(text) => write_string(f, text),
            Json::Array(items) => write_array(f, items, separator),
            Json::Object(members) => write_object(f, members, separator),
        }
    }
}

/// Writes a quoted string with JSON escapes (RFC 8259 §7), which differ from those of the nodes' wire protocol.
fn write_string(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;

    let mut unwritten = text;
    loop {
        let (plain, rest) = split_plain_prefix(unwritten);
        f.write_str(plain)?;

        let Some(c) = rest.chars().next() else { break };
        write_escaped(f, c)?;
        unwritten = &rest[c.len_utf8()..];
    }

    f.write_char('"')
}

/// Writes one character of a string, as an escape if it needs one.
fn write_escaped(f: &mut fmt::Formatter<'_>, c: char) -> fmt::Result {
    match c {
        '"' | '\\' => write!(f, "\\{c}"),
        '\n' => f.write_str("\\n"),
        '\t' => f.write_str("\\t"),
        c if c.is_control() => write!(f, "\\u{:04x}", u32::from(c)),
        c => f.write_char(c),
    }
}

fn write_array(f: &mut fmt::Formatter<'_>, items: &[Json], separator: &str) -> fmt::Result {
    f.write_char('[')?;
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            f.write_str(separator)?;
        }
        write!(f, "{item}")?;
    }
    f.write_char(']')
}

fn write_object(f: &mut fmt::Formatter<'_>, members: &[(String, Json)], separator: &str) -> fmt::Result {
    f.write_char('{')?;
    for (index, (name, value)) in members.iter().enumerate() {
        if index > 0 {
            f.write_str(separator)?;
        }
        write_string(f, name)?;
        write!(f, ":{value}")?;
    }
    f.write_char('}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_character_round_trips_between_plain_text() {
        let plain = "é😀 plain text ".repeat(3);
        for c in ('\0'..='\u{2100}').chain(['\u{feff}', char::MAX]) {
            let value = Json::string(format!("{plain}{c}{plain}{c}"));
            let encoded = value.to_string();

            assert!(!encoded.contains(char::is_control), "{encoded:?}");
            assert_eq!(Json::parse(&encoded), Ok(value));
        }
    }

    /// Records the length of each text that it is given.
    struct PieceLengths(Vec<usize>);

    impl Write for PieceLengths {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.push(text.len());
            Ok(())
        }
    }

    /// One call per character would take most of the time of a long HTTP read.
    #[test]
    fn plain_text_is_written_in_one_piece() {
        let text = "größe ".repeat(1000);
        let mut lengths = PieceLengths(Vec::new());

        write!(lengths, "{}", Json::string(&text)).unwrap();
        assert_eq!(lengths.0, [1, text.len(), 1]);
    }
}
