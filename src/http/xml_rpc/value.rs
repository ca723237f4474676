//! An XML-RPC value, with its encoding as XML. The programs at the other end are written in Python, so a value is
//! displayed in the syntax of Python.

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
    /// The raw text of a type that is not interpreted here: base64 or dateTime.iso8601. It is encoded as a string.
    Other(String),
}

impl Value {
    /// Returns true if Python's `if` would treat the value as true.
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

    /// Encodes the value as a `<value>` element.
    pub(super) fn encode(&self) -> String {
        let element = match self {
            Value::Nil => "<nil/>".to_string(),
            Value::Bool(flag) => format!("<boolean>{}</boolean>", u8::from(*flag)),
            // XML-RPC's `int` has 32 bits. A larger number needs the extension `i8`: 8 bytes, unlike Rust's `i8`.
            Value::Int(number) if i32::try_from(*number).is_ok() => format!("<int>{number}</int>"),
            Value::Int(number) => format!("<i8>{number}</i8>"),
            Value::Double(number) => format!("<double>{}</double>", python_float(*number)),
            Value::Text(text) | Value::Other(text) => format!("<string>{}</string>", escape(text)),
            Value::List(items) => {
                let items: String = items.iter().map(Value::encode).collect();
                format!("<array><data>{items}</data></array>")
            }
            Value::Struct(members) => {
                let members: String = members.iter().map(|(name, value)| encode_member(name, value)).collect();
                format!("<struct>{members}</struct>")
            }
        };
        format!("<value>{element}</value>")
    }
}

fn encode_member(name: &str, value: &Value) -> String {
    format!("<member><name>{}</name>{}</member>", escape(name), value.encode())
}

/// Escapes text for XML. `\r` is escaped, because parsers would convert it to `\n`. Characters that XML 1.0 forbids
/// become U+FFFD (the replacement character), because parsers would reject the whole message.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '\r' => escaped.push_str("&#13;"),
            // The codes below 0x20, except for tab, `\n` and `\r`, and two codes that are not characters.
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
            Value::Bool(true) => f.write_str("True"),
            Value::Bool(false) => f.write_str("False"),
            Value::Int(number) => write!(f, "{number}"),
            Value::Double(number) => f.write_str(&python_float(*number)),
            Value::Text(text) | Value::Other(text) => f.write_str(&python_string(text)),
            Value::List(items) => {
                let items = join_with_commas(items, Value::to_string);
                write!(f, "[{items}]")
            }
            Value::Struct(members) => {
                let members = join_with_commas(members, |(name, value)| format!("{}: {value}", python_string(name)));
                // `{{` and `}}` print one brace each.
                write!(f, "{{{members}}}")
            }
        }
    }
}

pub(super) fn join_with_commas<T>(items: &[T], format_item: impl Fn(&T) -> String) -> String {
    let texts: Vec<String> = items.iter().map(format_item).collect();
    texts.join(", ")
}

/// Formats a number like Python.
fn python_float(number: f64) -> String {
    // Like Python, `{:?}` writes `1.0` rather than `1`, and uses an exponent for very large and very small numbers.
    let rust_text = format!("{number:?}");
    match rust_text.split_once('e') {
        // Python's exponent has a sign and at least two digits: 1e+22 and 1e-05.
        Some((digits, exponent)) => {
            let exponent: i32 = exponent.parse().unwrap_or_default();
            format!("{digits}e{exponent:+03}")
        }
        // Python writes `nan` for Rust's `NaN`.
        None => rust_text.to_lowercase(),
    }
}

/// Quotes a string like Python: in single quotes unless double quotes avoid an escape, with unprintable characters
/// escaped.
fn python_string(text: &str) -> String {
    let double_quotes_avoid_escape = text.contains('\'') && !text.contains('"');
    let quote = if double_quotes_avoid_escape { '"' } else { '\'' };

    let mut quoted = String::from(quote);
    for c in text.chars() {
        let has_short_escape = c == quote || matches!(c, '\\' | '\n' | '\r' | '\t');
        // `is_hidden` is true for control characters and invisible characters.
        let is_unprintable = is_hidden(c) || (c.is_whitespace() && c != ' ');

        if has_short_escape {
            quoted.extend(c.escape_default());
        } else if is_unprintable {
            quoted.push_str(&python_hex_escape(c));
        } else {
            quoted.push(c);
        }
    }
    quoted.push(quote);
    quoted
}

/// Escapes a character by its code, such as `\x01` or `\u2028`.
fn python_hex_escape(c: char) -> String {
    let code = u32::from(c);
    if code <= 0xff { format!("\\x{code:02x}") } else { format!("\\u{code:04x}") }
}
