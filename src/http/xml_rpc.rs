//! Encodes and decodes XML-RPC calls and responses (xmlrpc.com/spec.md), compatibly with Python's `xmlrpc`.
//!
//! The parser accepts more than the encoder writes: extension types, and any character in a string. It preserves
//! strings exactly, whereas an XML library would convert `\r\n` to `\n` and reject `\u{1}`.

use std::fmt;

use crate::text::{is_hidden, plain, shorten};

/// The maximum nesting depth of arrays and structs, which bounds the parser's recursion.
const MAX_DEPTH: usize = 16;
/// The maximum number of values in one message. An 8-byte `<value/>` needs 32 bytes of memory, so without a limit a
/// message could expand to several times its size.
const MAX_VALUES: usize = 10_000;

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

#[derive(Clone, Debug, PartialEq)]
pub struct MethodCall {
    pub method: String,
    pub params: Vec<Value>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum MethodResponse {
    Value(Value),
    /// An error message. Python raises it as `xmlrpc.client.Fault`.
    Fault(String),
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

    fn encode(&self) -> String {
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

fn join_with_commas<T>(items: &[T], format_item: impl Fn(&T) -> String) -> String {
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

impl MethodCall {
    /// Parses a call. The error describes what was expected.
    pub fn read(body: &[u8]) -> Result<MethodCall, String> {
        let mut reader = XmlReader::new(body)?;
        reader.expect("methodCall")?;
        reader.expect("methodName")?;
        let method = reader.text()?.trim().to_string();
        reader.expect("/methodName")?;
        let params = reader.params()?;
        reader.expect_last("/methodCall")?;
        Ok(MethodCall { method, params })
    }

    pub fn encode(&self) -> String {
        let (method, params) = (escape(&self.method), encode_params(&self.params));
        format!("<?xml version=\"1.0\"?>\n<methodCall><methodName>{method}</methodName>{params}</methodCall>\n")
    }
}

/// Formats the call like `request_vote(5, 2)`.
impl fmt::Display for MethodCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `plain` escapes the name without quoting it.
        write!(f, "{}({})", plain(&self.method), join_with_commas(&self.params, Value::to_string))
    }
}

impl MethodResponse {
    /// Parses a response. The error describes what was expected.
    pub fn read(body: &[u8]) -> Result<MethodResponse, String> {
        let mut reader = XmlReader::new(body)?;
        reader.expect("methodResponse")?;
        let response = if reader.consume("fault") {
            let Value::Struct(members) = reader.value(0)? else { return Err("expected a struct in <fault>".into()) };
            reader.expect("/fault")?;
            let reason = members.into_iter().find(|(name, _)| name == "faultString");
            MethodResponse::Fault(match reason.ok_or("expected a faultString in <fault>")?.1 {
                Value::Text(reason) => reason,
                reason => reason.to_string(),
            })
        } else {
            let mut params = reader.params()?;
            let value = params.pop().filter(|_| params.is_empty());
            MethodResponse::Value(value.ok_or("expected one value in an answer")?)
        };
        reader.expect_last("/methodResponse")?;
        Ok(response)
    }

    pub fn encode(&self) -> String {
        let content = match self {
            MethodResponse::Value(value) => encode_params(std::slice::from_ref(value)),
            MethodResponse::Fault(reason) => {
                let members = [("faultCode", Value::Int(1)), ("faultString", Value::Text(reason.clone()))];
                let members = members.map(|(name, value)| (name.to_string(), value));
                format!("<fault>{}</fault>", Value::Struct(members.into()).encode())
            }
        };
        format!("<?xml version=\"1.0\"?>\n<methodResponse>{content}</methodResponse>\n")
    }
}

fn encode_params(params: &[Value]) -> String {
    let params: String = params.iter().map(|value| format!("<param>{}</param>", value.encode())).collect();
    format!("<params>{params}</params>")
}

/// Escapes text for XML. `\r` is escaped, because parsers would convert it to `\n`. Characters that XML 1.0 forbids
/// become `\u{fffd}`, because parsers would reject the whole message.
fn escape(text: &str) -> String {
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

struct XmlReader<'a> {
    rest: &'a str,
    /// The tag's name if the last consumed tag was self-closing. `<name/>` is treated as `<name></name>`, so the next
    /// tag to consume is the implied `</name>`.
    self_closing: Option<&'a str>,
    /// The number of values parsed so far.
    value_count: usize,
}

impl<'a> XmlReader<'a> {
    /// Creates a reader positioned after the optional `<?xml …?>` declaration.
    fn new(body: &'a [u8]) -> Result<XmlReader<'a>, String> {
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
    fn consume(&mut self, tag: &str) -> bool {
        match self.self_closing {
            Some(name) if tag.strip_prefix('/') == Some(name) => self.self_closing.take().is_some(),
            Some(_) => false,
            None => self.consume_if(|next| next == tag).is_some(),
        }
    }

    fn expect(&mut self, tag: &str) -> Result<(), String> {
        // `shorten` returns a quoted excerpt, or the word "nothing" at the end of the input.
        if self.consume(tag) { Ok(()) } else { Err(format!("expected <{tag}>, got {}", shorten(self.rest.trim()))) }
    }

    /// Like `expect`, but also checks that the message ends after the tag.
    fn expect_last(&mut self, tag: &str) -> Result<(), String> {
        self.expect(tag)?;
        if self.rest.trim().is_empty() { Ok(()) } else { Err(format!("expected nothing after <{tag}>")) }
    }

    fn params(&mut self) -> Result<Vec<Value>, String> {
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
    fn value(&mut self, depth: usize) -> Result<Value, String> {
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
    fn text(&mut self) -> Result<String, String> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::case_count;
    use crate::text::random::Random;

    fn text(text: &str) -> Value {
        Value::Text(text.to_string())
    }

    /// Returns the XML of a call. `params` is already XML.
    fn call_xml(method: &str, params: &str) -> String {
        format!("<?xml version='1.0'?>\n<methodCall>\n<methodName>{method}</methodName>\n{params}\n</methodCall>\n")
    }

    /// Parses `value` as the only parameter of a call.
    fn parse_value(value: &str) -> Result<Value, String> {
        let params = format!("<params>\n<param>\n{value}\n</param>\n</params>");
        let mut call = MethodCall::read(call_xml("f", &params).as_bytes())?;
        assert_eq!((&*call.method, call.params.len()), ("f", 1), "{value}");
        Ok(call.params.remove(0))
    }

    #[test]
    fn parses_all_string_forms() {
        for (value, expected) in [
            ("<value><string>SET 5</string></value>", "SET 5"),
            ("<value> SET 5 </value>", " SET 5 "),
            ("<value>\n  <string> SET 5\r\n</string >\n</value>", " SET 5\r\n"),
            ("<value><string></string></value>", ""),
            ("<value><string /></value>", ""),
            ("<value/>", ""),
            ("<value></value>", ""),
            ("<value><string>a &lt; b &amp;&amp; \"c\" ]]&gt; &quot;&apos;</string></value>", "a < b && \"c\" ]]> \"'"),
            ("<value><string>&amp;lt; &#233;&#xE9;&#x1F42d;&#10;</string></value>", "&lt; éé🐭\n"),
            ("<value>a<![CDATA[<b> &amp; ]]]]><![CDATA[>]]></value>", "a<b> &amp; ]]>"),
            ("<value><string>é\u{1}\t🐭</string></value>", "é\u{1}\t🐭"),
            ("<!-- a --> <!-- <b> --><value>a<!-- </value> -->b</value><!---->", "ab"),
        ] {
            assert_eq!(parse_value(value), Ok(text(expected)), "{value}");
        }
    }

    #[test]
    fn parses_all_value_types() {
        for (value, expected, is_true) in [
            ("<nil/>", "None", false),
            ("<ex:nil />", "None", false),
            ("<ex:nil xmlns:ex='http://ws.apache.org/xmlrpc/namespaces/extensions'></ex:nil>", "None", false),
            ("<boolean>1</boolean>", "True", true),
            ("<boolean> 0\n</boolean>", "False", false),
            ("<int>0</int>", "0", false),
            ("<i4>+5</i4>", "5", true),
            ("<i1>-5</i1>", "-5", true),
            ("<ex:i2>5</ex:i2>", "5", true),
            ("<ex:i8>-9223372036854775808</ex:i8>", "-9223372036854775808", true),
            ("<biginteger>4294967296</biginteger>", "4294967296", true),
            ("<double>-0.0</double>", "-0.0", false),
            ("<double>1e-05</double>", "1e-05", true),
            ("<float>5</float>", "5.0", true),
            ("<string>0</string>", "'0'", true),
            ("<string/>", "''", false),
            ("<array><data/></array>", "[]", false),
            ("<array> <data> <value><int>1</int></value> <value>a</value> </data> </array>", "[1, 'a']", true),
            ("<struct/>", "{}", false),
            ("<struct><member><name>a&amp;b</name> <value/></member> </struct>", "{'a&b': ''}", true),
            ("<base64>\nYWJj\n</base64>", "'\\nYWJj\\n'", true),
            ("<dateTime.iso8601>19980717T14:08:55</dateTime.iso8601>", "'19980717T14:08:55'", true),
        ] {
            let value =
                parse_value(&format!("<value>\n{value} </value>")).unwrap_or_else(|reason| panic!("{value}: {reason}"));
            assert_eq!((&*value.to_string(), value.is_true()), (expected, is_true));
        }
    }

    #[test]
    fn a_call_without_parameters_has_many_forms() {
        let expected = Ok(MethodCall { method: "is_leader".to_string(), params: vec![] });
        for params in ["<params>\n</params>", "<params/>", "<params />", ""] {
            assert_eq!(MethodCall::read(call_xml("is_leader", params).as_bytes()), expected, "{params}");
        }
        let text = "<methodCall><methodName>is_leader</methodName></methodCall>";
        for declaration in
            ["", "<?xml version=\"1.0\" encoding=\"UTF-8\"?>", "<?xml version='1.0' encoding='iso-8859-1'?>"]
        {
            assert_eq!(MethodCall::read(format!("{declaration}{text}").as_bytes()), expected, "{declaration}");
        }
    }

    #[test]
    fn malformed_input_is_rejected_with_a_reason() {
        for (value, reason) in [
            ("<value><string>5</value>", "expected </string>, got \"</value>"),
            ("<value>5<int>5</int></value>", "expected </value>, got \"<int>5"),
            ("<value><int>5.5</int></value>", "expected a value of type int, got \"5.5\""),
            ("<value><int/></value>", "expected a value of type int, got nothing"),
            ("<value><i8>9223372036854775808</i8></value>", "expected a value of type i8"),
            ("<value><boolean>true</boolean></value>", "expected a value of type boolean"),
            ("<value><nil>x</nil></value>", "expected a value of type nil"),
            ("<value><text>x</text></value>", "expected a type like int or string, got \"text\""),
            ("<value><array><value/></array></value>", "expected <data>, got \"<value/>"),
            ("<value><struct><member><value/></member></struct></value>", "expected <name>"),
            ("<value>a & b</value>", "expected a reference like &amp; or &#38;, got \"& b</value>"),
            ("<value>&euro;</value>", "got \"&euro;"),
            ("<value>&#xD800;</value>", "a reference"),
            ("<value>&#+5;</value>", "a reference"),
            ("<value>&#;</value>", "a reference"),
            ("<value><![CDATA[x]]</value>", "unterminated CDATA"),
            ("<value><!-- x</value>", "unterminated comment"),
            ("<value/><value/>", "expected </param>"),
        ] {
            let error = parse_value(value).expect_err(value);
            assert!(error.contains(reason), "{value}: {error}");
        }
        for (text, reason) in [
            (call_xml("f", "") + "<methodCall>", "nothing after"),
            ("<?xml version='1.0' encoding='iso-8859-1'?><methodCall>Ã©".to_string(), "expected UTF-8"),
            ("<!DOCTYPE methodCall><methodCall>".to_string(), "expected <methodCall>"),
            ("{}".to_string(), "expected <methodCall>"),
            (String::new(), "expected <methodCall>, got nothing"),
        ] {
            let error = MethodCall::read(text.as_bytes()).expect_err(&text);
            assert!(error.contains(reason), "{text}: {error}");
        }
        assert_eq!(MethodCall::read(b"<methodCall>\xe9"), Err("byte 12 of the message is not UTF-8".to_string()));
    }

    #[test]
    fn parses_responses() {
        let fault = |members: &str| format!("<fault><value><struct>{members}</struct></value></fault>");
        let reason = "<member><name>faultString</name><value>a &lt; b</value></member>";
        for (content, expected) in [
            ("<params><param><value><nil/></value></param></params>", Ok(MethodResponse::Value(Value::Nil))),
            (&*fault(reason), Ok(MethodResponse::Fault("a < b".to_string()))),
            (&fault(""), Err("expected a faultString in <fault>")),
            ("<fault><value/></fault>", Err("expected a struct in <fault>")),
            ("<params/>", Err("expected one value in an answer")),
            ("<params><param><value/></param><param><value/></param></params>", Err("expected one value in an answer")),
        ] {
            let response = format!("<methodResponse>{content}</methodResponse>");
            assert_eq!(MethodResponse::read(response.as_bytes()), expected.map_err(str::to_string), "{content}");
        }
    }

    #[test]
    fn depth_and_number_of_values_are_bounded() {
        let nested = |depth| {
            let (begin, end) = ("<value><array><data>", "</data></array></value>");
            parse_value(&(begin.repeat(depth) + &end.repeat(depth)))
        };
        assert!(nested(MAX_DEPTH).is_ok());
        assert!(nested(MAX_DEPTH + 1).is_err_and(|reason| reason.contains("at most 16")));
        let flat =
            |values| parse_value(&format!("<value><array><data>{}</data></array></value>", "<value/>".repeat(values)));
        assert!(flat(MAX_VALUES - 1).is_ok());
        assert!(flat(MAX_VALUES).is_err_and(|reason| reason.contains("at most 10000 values")));
        assert_eq!(size_of::<Value>(), 32);
    }

    /// Encoded messages round-trip, truncated ones are rejected, and corrupt ones do not cause a panic.
    #[test]
    fn truncated_messages_are_rejected() {
        let members = vec![("a&b".to_string(), Value::List(vec![Value::Nil, text("é\r\n")]))];
        let params = vec![Value::Bool(true), Value::Int(1 << 40), Value::Double(1e22), Value::Struct(members)];
        let call = MethodCall { method: "f".to_string(), params };
        assert_eq!(call.to_string(), r"f(True, 1099511627776, 1e+22, {'a&b': [None, 'é\r\n']})");
        let message = call.encode();
        assert_eq!(MethodCall::read(message.as_bytes()), Ok(call));
        let with_comment = message.replace("<nil/>", "<!-- --><string><![CDATA[é]]></string>");
        for message in [message, with_comment, MethodResponse::Fault("a < b".to_string()).encode()] {
            let parses = |bytes: &[u8]| MethodCall::read(bytes).is_ok() || MethodResponse::read(bytes).is_ok();
            let message = message.trim_end().as_bytes();
            assert!(parses(message));
            for end in 0..message.len() {
                assert!(!parses(&message[..end]), "{end} bytes");
            }
            let mut random = Random::from_seed(5);
            for _ in 0..case_count(1_000) {
                let mut bytes = message.to_vec();
                for _ in 0..=random.below(3) {
                    let at = random.below(bytes.len() as u64) as usize;
                    bytes[at] = b"<>&;/![] \xc3"[random.below(10) as usize];
                }
                parses(&bytes);
            }
        }
    }
}
