//! A recursive-descent parser for the part of XML that XML-RPC uses. `mod.rs` parses calls and responses with it.
//!
//! The parameters `(5, ["a"])` look like this:
//!
//! ```text
//! <params>
//!   <param><value><int>5</int></value></param>
//!   <param><value><array><data><value><string>a</string></value></data></array></value></param>
//! </params>
//! ```

use super::value::Value;
use crate::text::quote_excerpt;

/// The maximum nesting depth of arrays and structs, which bounds the parser's recursion.
pub(super) const MAX_DEPTH: usize = 16;
/// The maximum number of values in one message. An 8-byte `<value/>` needs 32 bytes of memory, so without a limit a
/// message could expand to several times its size.
pub(super) const MAX_VALUES: usize = 10_000;

/// If `text` starts with `open`, returns the parts before and after the next `close`, without the two delimiters.
fn split_enclosed<'a>(text: &'a str, open: &str, close: &str) -> Option<(&'a str, &'a str)> {
    let after_open = text.strip_prefix(open)?;
    after_open.split_once(close)
}

/// Reads a message from front to back. A tag is named without its angle brackets, such as `value` or `/value`.
pub(super) struct XmlReader<'a> {
    /// The input that is not consumed yet.
    rest: &'a str,
    /// The name of the last consumed tag, if that tag was self-closing. `<nil/>` is treated as `<nil></nil>`: once it
    /// is consumed, this is `Some("nil")` until the implied `</nil>` is consumed too.
    self_closing: Option<&'a str>,
    /// The number of values parsed so far.
    value_count: usize,
}

impl<'a> XmlReader<'a> {
    /// Creates a reader positioned after the optional byte order mark and `<?xml …?>` declaration.
    pub(super) fn new(body: &'a [u8]) -> Result<XmlReader<'a>, String> {
        let text = match str::from_utf8(body) {
            Ok(text) => text,
            Err(error) => return Err(format!("byte {} of the message is not UTF-8", error.valid_up_to())),
        };
        let text = text.trim_prefix('\u{feff}');
        // A message without a declaration is treated like one with an empty declaration.
        let (declaration, rest) = split_enclosed(text, "<?xml", "?>").unwrap_or(("", text));

        let lowercase = declaration.to_ascii_lowercase();
        let declares_other_encoding = lowercase.contains("encoding") && !lowercase.contains("utf-8");
        // Another encoding is a problem only for non-ASCII text, since ASCII is the same in all likely encodings.
        if declares_other_encoding && !text.is_ascii() {
            return Err(format!("expected UTF-8, got {}", quote_excerpt(declaration.trim())));
        }

        Ok(XmlReader { rest, self_closing: None, value_count: 0 })
    }

    fn skip_whitespace_and_comments(&mut self) {
        self.rest = self.rest.trim_start();
        while let Some((_, after_comment)) = split_enclosed(self.rest, "<!--", "-->") {
            self.rest = after_comment.trim_start();
        }
    }

    /// Consumes the next tag if its name satisfies `predicate`, and returns the name.
    fn consume_if(&mut self, predicate: impl Fn(&str) -> bool) -> Option<&'a str> {
        self.skip_whitespace_and_comments();

        // For `<nil a="1"/>`, `tag` is `nil a="1"/`, and `name` is `nil`.
        let (tag, after_tag) = self.rest.strip_prefix('<')?.split_once('>')?;
        let name_and_attributes = tag.trim_suffix('/');
        let name = name_and_attributes.split_whitespace().next()?;
        if !predicate(name) {
            return None;
        }

        self.rest = after_tag;
        self.self_closing = if tag.ends_with('/') { Some(name) } else { None };
        Some(name)
    }

    /// Consumes the next tag if its name is `tag`. Returns true if it did.
    pub(super) fn consume(&mut self, tag: &str) -> bool {
        if let Some(name) = self.self_closing {
            // The next tag is the implied `</name>`.
            let is_match = tag.strip_prefix('/') == Some(name);
            if is_match {
                self.self_closing = None;
            }
            return is_match;
        }

        self.consume_if(|next| next == tag).is_some()
    }

    /// Consumes the next tag, which must have the name `tag`.
    pub(super) fn expect(&mut self, tag: &str) -> Result<(), String> {
        if self.consume(tag) {
            return Ok(());
        }

        // `quote_excerpt` returns a quoted excerpt, or the word "nothing" at the end of the input.
        let got = quote_excerpt(self.rest.trim());
        Err(format!("expected <{tag}>, got {got}"))
    }

    /// Like `expect`, but also checks that only whitespace and comments follow the tag.
    pub(super) fn expect_last(&mut self, tag: &str) -> Result<(), String> {
        self.expect(tag)?;
        self.skip_whitespace_and_comments();
        if !self.rest.is_empty() {
            return Err(format!("expected nothing after <{tag}>"));
        }
        Ok(())
    }

    /// Parses a `<params>` element.
    pub(super) fn params(&mut self) -> Result<Vec<Value>, String> {
        // A call without parameters may omit the element.
        let has_params = self.consume("params");

        let mut params = Vec::new();
        while self.consume("param") {
            params.push(self.value()?);
            self.expect("/param")?;
        }

        if has_params {
            self.expect("/params")?;
        }
        Ok(params)
    }

    /// Parses a `<value>` element that is not inside an array or struct.
    pub(super) fn value(&mut self) -> Result<Value, String> {
        self.value_at_depth(0)
    }

    /// Parses a `<value>` element that is inside `depth` arrays and structs.
    fn value_at_depth(&mut self, depth: usize) -> Result<Value, String> {
        self.value_count += 1;
        if self.value_count > MAX_VALUES {
            return Err(format!("expected at most {MAX_VALUES} values, got more"));
        }

        // A value without the tag of a type, such as `<value>a</value>`, is a string.
        self.expect("value")?;
        let text = self.text()?;
        if self.consume("/value") {
            return Ok(Value::Text(text));
        }

        // Otherwise the opening tag of a type must follow, with only whitespace before it.
        let is_opening_tag = |name: &str| !name.starts_with('/');
        let type_tag = if text.trim().is_empty() { self.consume_if(is_opening_tag) } else { None };
        let Some(kind) = type_tag else {
            return Err(format!("expected </value>, got {}", quote_excerpt(self.rest)));
        };

        let value = match kind {
            "array" | "struct" if depth == MAX_DEPTH => {
                return Err(format!("expected at most {MAX_DEPTH} nested arrays and structs"));
            }
            "array" => Value::List(self.items(depth + 1)?),
            "struct" => Value::Struct(self.members(depth + 1)?),
            _ => {
                let content = self.text()?;
                parse_scalar(kind, content)?
            }
        };

        self.expect(&format!("/{kind}"))?;
        self.expect("/value")?;
        Ok(value)
    }

    /// Parses the content of an `<array>`.
    fn items(&mut self, depth: usize) -> Result<Vec<Value>, String> {
        let mut items = Vec::new();
        self.expect("data")?;
        while !self.consume("/data") {
            items.push(self.value_at_depth(depth)?);
        }
        Ok(items)
    }

    /// Parses the content of a `<struct>`.
    fn members(&mut self, depth: usize) -> Result<Vec<(String, Value)>, String> {
        let mut members = Vec::new();
        while self.consume("member") {
            self.expect("name")?;
            let name = self.text()?;
            self.expect("/name")?;

            let value = self.value_at_depth(depth)?;
            members.push((name, value));
            self.expect("/member")?;
        }
        Ok(members)
    }

    /// Reads the text up to the next tag. Resolves references such as `&amp;`, copies the content of `<![CDATA[…]]>`
    /// unchanged, and skips comments.
    pub(super) fn text(&mut self) -> Result<String, String> {
        let mut text = String::new();
        if self.self_closing.is_some() {
            // An element like `<string/>` is empty.
            return Ok(text);
        }

        loop {
            let markup_start = self.rest.find(['<', '&']).ok_or("unexpected end of the message")?;
            let (plain_text, markup) = self.rest.split_at(markup_start);
            text.push_str(plain_text);
            self.rest = markup;

            if let Some(section) = markup.strip_prefix("<![CDATA[") {
                let (content, after_section) = section.split_once("]]>").ok_or("unterminated CDATA section")?;
                text.push_str(content);
                self.rest = after_section;
            } else if let Some(comment) = markup.strip_prefix("<!--") {
                let (_, after_comment) = comment.split_once("-->").ok_or("unterminated comment")?;
                self.rest = after_comment;
            } else if let Some(reference) = markup.strip_prefix('&') {
                let (name, after_reference) = reference.split_once(';').unwrap_or((reference, ""));
                let Some(c) = resolve_reference(name) else {
                    return Err(format!("expected a reference like &amp; or &#38;, got {}", quote_excerpt(markup)));
                };
                text.push(c);
                self.rest = after_reference;
            } else {
                // Any other markup is a tag.
                return Ok(text);
            }
        }
    }
}

/// Parses `text` as a scalar value of type `kind`.
fn parse_scalar(kind: &str, text: String) -> Result<Value, String> {
    // Apache's XML-RPC library adds types with the prefix `ex:`, such as `ex:nil`.
    let unprefixed_kind = kind.trim_prefix("ex:");
    let word = text.trim();
    let invalid_value = || format!("expected a value of type {kind}, got {}", quote_excerpt(word));

    match unprefixed_kind {
        "string" => Ok(Value::Text(text)),
        "base64" | "dateTime.iso8601" => Ok(Value::Other(text)),

        "nil" if word.is_empty() => Ok(Value::Nil),
        "boolean" if word == "0" => Ok(Value::Bool(false)),
        "boolean" if word == "1" => Ok(Value::Bool(true)),
        "nil" | "boolean" => Err(invalid_value()),

        "int" | "i1" | "i2" | "i4" | "i8" | "biginteger" => word.parse().map(Value::Int).map_err(|_| invalid_value()),
        "double" | "float" | "bigdecimal" => word.parse().map(Value::Double).map_err(|_| invalid_value()),

        _ => Err(format!("expected a type like int or string, got {}", quote_excerpt(kind))),
    }
}

/// Resolves a reference such as `&lt;`, `&#60;` or `&#x3c;`, given without its `&` and `;`.
fn resolve_reference(name: &str) -> Option<char> {
    if let Some(digits) = name.strip_prefix("#x") {
        return parse_char_code(digits, 16);
    }
    if let Some(digits) = name.strip_prefix('#') {
        return parse_char_code(digits, 10);
    }

    match name {
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => None,
    }
}

fn parse_char_code(digits: &str, radix: u32) -> Option<char> {
    // `from_str_radix` alone would also accept a leading `+`.
    if !digits.chars().all(|digit| digit.is_digit(radix)) {
        return None;
    }

    let code = u32::from_str_radix(digits, radix).ok()?;
    char::from_u32(code)
}
