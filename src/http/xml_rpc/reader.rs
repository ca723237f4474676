//! A recursive-descent parser for the part of XML that XML-RPC uses.

use super::value::Value;
use crate::text::shorten;

/// The maximum nesting depth of arrays and structs, which bounds the parser's recursion.
pub(super) const MAX_DEPTH: usize = 16;
/// The maximum number of values in one message. An 8-byte `<value/>` needs 32 bytes of memory, so without a limit a
/// message could expand to several times its size.
pub(super) const MAX_VALUES: usize = 10_000;

pub(super) struct XmlReader<'a> {
    rest: &'a str,
    /// The tag's name if the last consumed tag was self-closing. `<name/>` is treated as `<name></name>`, so the next
    /// tag to consume is the implied `</name>`.
    self_closing: Option<&'a str>,
    /// The number of values parsed so far.
    value_count: usize,
}

impl<'a> XmlReader<'a> {
    /// Creates a reader positioned after the optional `<?xml …?>` declaration.
    pub(super) fn new(body: &'a [u8]) -> Result<XmlReader<'a>, String> {
        let text = str::from_utf8(body);
        let text = text.map_err(|error| format!("byte {} of the message is not UTF-8", error.valid_up_to()))?;
        let split = text.strip_prefix("<?xml").and_then(|rest| rest.split_once("?>"));
        let (declaration, rest) = split.unwrap_or(("", text));
        let encoding = declaration.to_ascii_lowercase();
        // Pure ASCII is accepted with any declared encoding, since it is the same in all likely ones.
        if encoding.contains("encoding") && !encoding.contains("utf-8") && !text.is_ascii() {
            return Err(format!("expected UTF-8, got {}", shorten(declaration.trim())));
        }
        Ok(XmlReader { rest, self_closing: None, value_count: 0 })
    }

    /// Consumes the next tag if its name satisfies `predicate`. Returns the name, such as `value` or `/value`.
    fn consume_if(&mut self, predicate: impl Fn(&str) -> bool) -> Option<&'a str> {
        self.rest = self.rest.trim_start();
        while let Some((_, rest)) = self.rest.strip_prefix("<!--").and_then(|rest| rest.split_once("-->")) {
            self.rest = rest.trim_start();
        }
        let (tag, rest) = self.rest.strip_prefix('<')?.split_once('>')?;
        let self_closing = tag.strip_suffix('/');
        let name = self_closing.unwrap_or(tag).split_whitespace().next().filter(|name| predicate(name))?;
        (self.rest, self.self_closing) = (rest, self_closing.and(Some(name)));
        Some(name)
    }

    /// Consumes the next tag if its name is `tag`. Returns true if it did.
    pub(super) fn consume(&mut self, tag: &str) -> bool {
        match self.self_closing {
            Some(name) if tag.strip_prefix('/') == Some(name) => self.self_closing.take().is_some(),
            Some(_) => false,
            None => self.consume_if(|next| next == tag).is_some(),
        }
    }

    pub(super) fn expect(&mut self, tag: &str) -> Result<(), String> {
        // `shorten` returns a quoted excerpt, or the word "nothing" at the end of the input.
        if self.consume(tag) { Ok(()) } else { Err(format!("expected <{tag}>, got {}", shorten(self.rest.trim()))) }
    }

    /// Like `expect`, but also checks that the message ends after the tag.
    pub(super) fn expect_last(&mut self, tag: &str) -> Result<(), String> {
        self.expect(tag)?;
        if self.rest.trim().is_empty() { Ok(()) } else { Err(format!("expected nothing after <{tag}>")) }
    }

    pub(super) fn params(&mut self) -> Result<Vec<Value>, String> {
        // A call without parameters may omit the element.
        let has_params = self.consume("params");
        let mut params = Vec::new();
        while self.consume("param") {
            params.push(self.value(0)?);
            self.expect("/param")?;
        }
        if has_params {
            self.expect("/params")?;
        }
        Ok(params)
    }

    /// Parses a value at nesting level `depth`.
    pub(super) fn value(&mut self, depth: usize) -> Result<Value, String> {
        self.value_count += 1;
        if self.value_count > MAX_VALUES {
            return Err(format!("expected at most {MAX_VALUES} values, got more"));
        }
        self.expect("value")?;
        let text = self.text()?;
        if self.consume("/value") {
            return Ok(Value::Text(text));
        }
        let kind = self.consume_if(|tag| !tag.starts_with('/') && text.trim().is_empty());
        let kind = kind.ok_or_else(|| format!("expected </value>, got {}", shorten(self.rest)))?;
        let value = match kind {
            "array" | "struct" if depth == MAX_DEPTH => {
                return Err(format!("expected at most {MAX_DEPTH} nested arrays and structs"));
            }
            "array" => Value::List(self.items(depth + 1)?),
            "struct" => Value::Struct(self.members(depth + 1)?),
            _ => parse_scalar(kind, self.text()?)?,
        };
        self.expect(&format!("/{kind}"))?;
        self.expect("/value")?;
        Ok(value)
    }

    fn items(&mut self, depth: usize) -> Result<Vec<Value>, String> {
        let mut items = Vec::new();
        self.expect("data")?;
        while !self.consume("/data") {
            items.push(self.value(depth)?);
        }
        Ok(items)
    }

    fn members(&mut self, depth: usize) -> Result<Vec<(String, Value)>, String> {
        let mut members = Vec::new();
        while self.consume("member") {
            self.expect("name")?;
            let name = self.text()?;
            self.expect("/name")?;
            members.push((name, self.value(depth)?));
            self.expect("/member")?;
        }
        Ok(members)
    }

    /// Reads the text up to the next tag. Resolves references such as `&amp;` and CDATA sections, and skips comments.
    pub(super) fn text(&mut self) -> Result<String, String> {
        let mut text = String::new();
        while self.self_closing.is_none() {
            let (chars, rest) = self.rest.split_at(self.rest.find(['<', '&']).ok_or("unexpected end of the message")?);
            text.push_str(chars);
            self.rest = rest;
            if let Some(section) = rest.strip_prefix("<![CDATA[") {
                let (inside, rest) = section.split_once("]]>").ok_or("unterminated CDATA section")?;
                text.push_str(inside);
                self.rest = rest;
            } else if let Some(comment) = rest.strip_prefix("<!--") {
                self.rest = comment.split_once("-->").ok_or("unterminated comment")?.1;
            } else if let Some(name) = rest.strip_prefix('&') {
                let (name, after) = name.split_once(';').unwrap_or((name, ""));
                let invalid_reference = || format!("expected a reference like &amp; or &#38;, got {}", shorten(rest));
                text.push(resolve_reference(name).ok_or_else(invalid_reference)?);
                self.rest = after;
            } else {
                break;
            }
        }
        Ok(text)
    }
}

/// Parses a scalar value. Apache's library prefixes its extension types with `ex:`.
fn parse_scalar(kind: &str, text: String) -> Result<Value, String> {
    let word = text.trim();
    let value = match kind.strip_prefix("ex:").unwrap_or(kind) {
        "string" => return Ok(Value::Text(text)),
        "base64" | "dateTime.iso8601" => return Ok(Value::Other(text)),
        "nil" => word.is_empty().then_some(Value::Nil),
        "boolean" => ["0", "1"].contains(&word).then_some(Value::Bool(word == "1")),
        "int" | "i1" | "i2" | "i4" | "i8" | "biginteger" => word.parse().ok().map(Value::Int),
        "double" | "float" | "bigdecimal" => word.parse().ok().map(Value::Double),
        _ => return Err(format!("expected a type like int or string, got {}", shorten(kind))),
    };
    value.ok_or_else(|| format!("expected a value of type {kind}, got {}", shorten(word)))
}

/// Resolves a reference such as `&lt;`, `&#60;` or `&#x3c;`, given without its `&` and `;`.
fn resolve_reference(name: &str) -> Option<char> {
    let (digits, radix) = match name {
        "lt" => return Some('<'),
        "gt" => return Some('>'),
        "amp" => return Some('&'),
        "quot" => return Some('"'),
        "apos" => return Some('\''),
        _ => {
            name.strip_prefix("#x").map(|digits| (digits, 16)).or(name.strip_prefix('#').map(|digits| (digits, 10)))?
        }
    };
    let number = digits.chars().all(|digit| digit.is_digit(radix)).then(|| u32::from_str_radix(digits, radix));
    char::from_u32(number?.ok()?)
}
