//! An XML-RPC value, with its encoding as XML and its display in the syntax of Python.

use std::fmt;

use crate::text::is_hidden;

/// An XML-RPC value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Nil,
    Bool(bool),
    Int(i64),
    Double(f64),
    Text(String),
    List(Vec<Value>),
    Struct(Vec<(String, Value)>),
    /// The raw text of a type that is not interpreted here: base64 or dateTime.iso8601.
    Other(String),
}

impl Value {
    /// Returns true if the value is truthy in Python.
    pub fn is_true(&self) -> bool {
        match self {
            Value::Nil => false,
            Value::Bool(flag) => *flag,
            Value::Int(number) => *number != 0,
            Value::Double(number) => *number != 0.0,
            Value::Text(text) | Value::Other(text) => !text.is_empty(),
            Value::List(items) => !items.is_empty(),
            Value::Struct(members) => !members.is_empty(),
        }
    }

    pub(super) fn encode(&self) -> String {
        let element = match self {
            Value::Nil => "<nil/>".to_string(),
            Value::Bool(flag) => format!("<boolean>{}</boolean>", u8::from(*flag)),
            Value::Int(number) if i32::try_from(*number).is_ok() => format!("<int>{number}</int>"),
            Value::Int(number) => format!("<i8>{number}</i8>"),
            Value::Double(_) => format!("<double>{self}</double>"),
            Value::Text(text) | Value::Other(text) => format!("<string>{}</string>", escape(text)),
            Value::List(items) => {
                let items: String = items.iter().map(Value::encode).collect();
                format!("<array><data>{items}</data></array>")
            }
            Value::Struct(members) => {
                let member = |(name, value): &(String, Value)| {
                    format!("<member><name>{}</name>{}</member>", escape(name), value.encode())
                };
                format!("<struct>{}</struct>", members.iter().map(member).collect::<String>())
            }
        };
        format!("<value>{element}</value>")
    }
}

/// Escapes text for XML. `\r` is escaped, because parsers would convert it to `\n`. Characters that XML 1.0 forbids
/// become `\u{fffd}`, because parsers would reject the whole message.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '\r' => escaped.push_str("&#13;"),
            '\0'..='\u{8}' | '\u{b}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Formats the value like Python's `repr`: `[None, True, 1.5, 'SET 5', {'a': 1}]`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("None"),
            Value::Bool(flag) => f.write_str(if *flag { "True" } else { "False" }),
            Value::Int(number) => write!(f, "{number}"),
            Value::Double(number) => match format!("{number:?}").split_once('e') {
                // Python writes 1e+22 and 1e-05.
                Some((digits, power)) => write!(f, "{digits}e{:+03}", power.parse::<i32>().unwrap_or_default()),
                None => f.write_str(&format!("{number:?}").to_lowercase()),
            },
            Value::Text(text) | Value::Other(text) => f.write_str(&repr(text)),
            Value::List(items) => write!(f, "[{}]", join_with_commas(items, Value::to_string)),
            Value::Struct(members) => {
                write!(f, "{{{}}}", join_with_commas(members, |(name, value)| format!("{}: {value}", repr(name))))
            }
        }
    }
}

pub(super) fn join_with_commas<T>(items: &[T], format_item: impl Fn(&T) -> String) -> String {
    items.iter().map(format_item).collect::<Vec<_>>().join(", ")
}

/// Quotes a string like Python: in single quotes unless double quotes avoid an escape, with unprintable characters
/// escaped.
fn repr(text: &str) -> String {
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    let mut quoted = String::from(quote);
    for c in text.chars() {
        let needs_escape = is_hidden(c) || (c.is_whitespace() && c != ' ');
        match u32::from(c) {
            _ if c == quote || "\\\n\r\t".contains(c) => quoted.extend(c.escape_default()),
            code @ ..0x100 if needs_escape => quoted.push_str(&format!("\\x{code:02x}")),
            code if needs_escape => quoted.push_str(&format!("\\u{code:04x}")),
            _ => quoted.push(c),
        }
    }
    quoted.push(quote);
    quoted
}
