//! Parses JSON (RFC 8259) by recursive descent. The HTTP server uses it for the bodies of requests.
//!
//! Parsing is strict. It rejects trailing data, duplicate object keys, control characters in strings, lone surrogates,
//! and nesting deeper than [`MAX_DEPTH`]. For example, the error for `[1 2]` is:
//!
//! ```text
//! line 1, column 4: expected "," or "]", found '2'
//! ```

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;

use raft_lab::text::split_plain_prefix;
use raft_lab::text::utf16::in_utf8;

use super::Json;

/// The maximum nesting depth of arrays and objects. It keeps the recursion from overflowing the stack.
const MAX_DEPTH: usize = 16;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// UTF-16 encodes a character above U+FFFF as two *surrogates*. The first of the two is in this range.
const HIGH_SURROGATES: RangeInclusive<u16> = 0xd800..=0xdbff;

impl Json {
    /// Parses a request body that must be a single object, and returns its members. The body may start with a byte
    /// order mark (RFC 8259 §8.1). A body with a byte order mark may also be UTF-16, because Windows programs save
    /// files that way.
    pub fn parse_object(body: &[u8]) -> Result<Vec<(String, Json)>, String> {
        // `in_utf8` converts UTF-16, and passes any other input through.
        let Ok(text) = io::read_to_string(in_utf8(body)) else {
            let message = "invalid UTF-8 (in PowerShell, use -ContentType 'application/json; charset=utf-8')";
            return Err(message.to_string());
        };
        let text = text.trim_prefix(BYTE_ORDER_MARK);

        match Json::parse(text) {
            Ok(Json::Object(members)) => Ok(members),
            Ok(value) => Err(format!("it is {}, expected an object", value.describe_type())),
            Err(error) => match hint_about_quotes(text) {
                Some(hint) => Err(format!("{error} ({hint})")),
                None => Err(error),
            },
        }
    }

    /// Parses a single JSON value. An error message gives the position, the expected input and the actual input.
    pub fn parse(text: &str) -> Result<Json, String> {
        let mut parser = Parser { text, offset: 0 };
        let value = parser.parse_value(0)?;

        parser.skip_whitespace();
        if parser.peek().is_some() {
            return Err(parser.syntax_error("the end of the text"));
        }
        Ok(value)
    }
}

/// Returns a hint if the first name of an object has typographic quotes, or if the text is like `{type:GET}`.
fn hint_about_quotes(text: &str) -> Option<&'static str> {
    let (_, after_brace) = text.split_once('{')?;
    let members = after_brace.trim_start();

    if members.starts_with(['“', '”', '„', '‘', '’']) {
        Some("replace the typographic quotes with straight double quotes")
    } else if !members.starts_with('\'') && text.contains(':') && !text.contains('"') {
        Some("the shell may have removed the double quotes; in Windows PowerShell 5, use Invoke-RestMethod")
    } else {
        None
    }
}

struct Parser<'a> {
    text: &'a str,
    /// The number of bytes of `text` that have been consumed. Always on a character boundary.
    offset: usize,
}

// Reading characters.
impl Parser<'_> {
    /// Returns the next character without consuming it.
    fn peek(&self) -> Option<char> {
        self.text[self.offset..].chars().next()
    }

    /// Consumes the next character.
    fn advance(&mut self) {
        if let Some(c) = self.peek() {
            self.offset += c.len_utf8();
        }
    }

    /// Consumes `expected` if it comes next, and returns whether it did.
    fn try_consume(&mut self, expected: &str) -> bool {
        let is_next = self.text[self.offset..].starts_with(expected);
        if is_next {
            self.offset += expected.len();
        }
        is_next
    }

    fn skip_whitespace(&mut self) {
        while matches!(self.peek(), Some(' ' | '\t' | '\n' | '\r')) {
            self.advance();
        }
    }

    /// Returns the error message for the current position.
    fn syntax_error(&self, expected: &str) -> String {
        let consumed = &self.text[..self.offset];
        let line = consumed.matches('\n').count() + 1;
        let consumed_of_line = consumed.rsplit('\n').next().unwrap_or_default();
        let column = consumed_of_line.chars().count() + 1;

        let found = match self.peek() {
            Some(c) => format!("{c:?}"),
            None => "the end of the text".to_string(),
        };
        format!("line {line}, column {column}: expected {expected}, found {found}")
    }
}

// The grammar. `depth` is the number of arrays and objects that enclose the value.
impl Parser<'_> {
    fn parse_value(&mut self, depth: usize) -> Result<Json, String> {
        self.skip_whitespace();
        match self.peek() {
            Some('[' | '{') if depth == MAX_DEPTH => {
                Err(self.syntax_error(&format!("at most {MAX_DEPTH} nested arrays and objects")))
            }
            Some('[') => self.parse_array(depth),
            Some('{') => self.parse_object(depth),
            Some('"') => self.parse_string().map(Json::String),
            Some('-' | '0'..='9') => self.parse_number(),
            _ => self.parse_keyword(),
        }
    }

    fn parse_array(&mut self, depth: usize) -> Result<Json, String> {
        self.advance(); // the opening bracket
        self.skip_whitespace();
        if self.try_consume("]") {
            return Ok(Json::Array(Vec::new()));
        }

        let mut items = Vec::new();
        loop {
            let item = self.parse_value(depth + 1)?;
            items.push(item);

            self.skip_whitespace();
            match self.peek() {
                Some(',') => self.advance(),
                Some(']') => break,
                _ => return Err(self.syntax_error(r#""," or "]""#)),
            }
        }

        self.advance(); // the closing bracket
        Ok(Json::Array(items))
    }

    fn parse_object(&mut self, depth: usize) -> Result<Json, String> {
        self.advance(); // the opening brace
        self.skip_whitespace();
        if self.try_consume("}") {
            return Ok(Json::Object(Vec::new()));
        }

        let mut members = Vec::new();
        // Use a set to detect duplicates: a linear search would be too slow for an object with 100,000 members.
        let mut seen_names = BTreeSet::new();
        loop {
            let name = self.parse_name_and_colon(&mut seen_names)?;
            let value = self.parse_value(depth + 1)?;
            members.push((name, value));

            self.skip_whitespace();
            match self.peek() {
                Some(',') => self.advance(),
                Some('}') => break,
                _ => return Err(self.syntax_error(r#""," or "}""#)),
            }
        }

        self.advance(); // the closing brace
        Ok(Json::Object(members))
    }

    /// Parses `"name":`, and adds the name to `seen_names`. Fails if it is already there.
    fn parse_name_and_colon(&mut self, seen_names: &mut BTreeSet<String>) -> Result<String, String> {
        self.skip_whitespace();
        if self.peek() != Some('"') {
            return Err(self.syntax_error("a name in double quotes"));
        }
        let name = self.parse_string()?;

        let is_new = seen_names.insert(name.clone());
        if !is_new {
            return Err(self.syntax_error(&format!("unique names, but {name:?} appears twice")));
        }

        self.skip_whitespace();
        if !self.try_consume(":") {
            return Err(self.syntax_error(r#"":""#));
        }
        Ok(name)
    }

    fn parse_string(&mut self) -> Result<String, String> {
        self.advance(); // the opening quote

        let mut decoded = String::new();
        loop {
            let (plain, _) = split_plain_prefix(&self.text[self.offset..]);
            decoded.push_str(plain);
            self.offset += plain.len();

            match self.peek() {
                Some('"') => break,
                Some('\\') => {
                    let c = self.parse_escape()?;
                    decoded.push(c);
                }
                // The characters below the space are control characters.
                Some(c) if c >= ' ' => {
                    self.advance();
                    decoded.push(c);
                }
                _ => {
                    let expected = r#""\"" at the end of the string (a control character is escaped)"#;
                    return Err(self.syntax_error(expected));
                }
            }
        }

        self.advance(); // the closing quote
        Ok(decoded)
    }

    /// Parses an escape such as `\n` or `\u00e9`, and returns the character that it stands for.
    fn parse_escape(&mut self) -> Result<char, String> {
        self.advance(); // the backslash
        if self.try_consume("u") {
            return self.parse_unicode_escape();
        }

        let decoded = match self.peek() {
            Some('"') => '"',
            Some('\\') => '\\',
            Some('/') => '/',
            Some('b') => '\u{8}', // backspace
            Some('f') => '\u{c}', // form feed
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            _ => return Err(self.syntax_error(r#"one of " \ / b f n r t u after "\""#)),
        };
        self.advance();
        Ok(decoded)
    }

    /// Parses the four hex digits after `\u`, which are a UTF-16 code unit. If that is a high surrogate, also parses
    /// the escape that follows: `\ud83d\ude00` is the single character 😀.
    fn parse_unicode_escape(&mut self) -> Result<char, String> {
        let start = self.offset;

        let first_unit = self.parse_four_hex_digits()?;
        let mut code_units = vec![first_unit];
        if HIGH_SURROGATES.contains(&first_unit) && self.try_consume(r"\u") {
            let second_unit = self.parse_four_hex_digits()?;
            code_units.push(second_unit);
        }

        if let Some(Ok(decoded)) = char::decode_utf16(code_units).next() {
            return Ok(decoded);
        }

        // Report the error at the first hex digit.
        self.offset = start;
        Err(self.syntax_error(r"a pair of surrogates, \ud800 to \udbff and then \udc00 to \udfff"))
    }

    fn parse_four_hex_digits(&mut self) -> Result<u16, String> {
        let mut number = 0;
        for _ in 0..4 {
            let Some(digit) = self.peek().and_then(|c| c.to_digit(16)) else {
                return Err(self.syntax_error(r#"four hexadecimal digits after "\u""#));
            };
            self.advance();
            number = number * 16 + digit as u16;
        }
        Ok(number)
    }

    /// Parses a number such as `-12.5e+3`.
    fn parse_number(&mut self) -> Result<Json, String> {
        let start = self.offset;

        if self.peek() == Some('-') {
            self.advance();
        }

        // The integer part. JSON forbids leading zeros, so it ends after an initial 0.
        if self.peek() == Some('0') {
            self.advance();
        } else {
            self.consume_digits()?;
        }

        // The optional fraction.
        if self.peek() == Some('.') {
            self.advance();
            self.consume_digits()?;
        }

        // The optional exponent.
        if matches!(self.peek(), Some('e' | 'E')) {
            self.advance();
            if matches!(self.peek(), Some('+' | '-')) {
                self.advance();
            }
            self.consume_digits()?;
        }

        Ok(Json::Number(self.text[start..self.offset].to_string()))
    }

    /// Consumes one or more ASCII digits.
    fn consume_digits(&mut self) -> Result<(), String> {
        if !matches!(self.peek(), Some('0'..='9')) {
            return Err(self.syntax_error("a digit"));
        }
        while matches!(self.peek(), Some('0'..='9')) {
            self.advance();
        }
        Ok(())
    }

    fn parse_keyword(&mut self) -> Result<Json, String> {
        if self.try_consume("null") {
            Ok(Json::Null)
        } else if self.try_consume("true") {
            Ok(Json::Bool(true))
        } else if self.try_consume("false") {
            Ok(Json::Bool(false))
        } else {
            Err(self.syntax_error("a JSON value"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft_lab::text::random::Random;

    #[test]
    fn all_value_kinds_round_trip() {
        for text in [
            "null",
            "true",
            "[false,-0,0.50,12e+3,1E-9]",
            r#"{"type":"PUT","value":["cat","dog"]}"#,
            r#"["\"\\","\n\t\u0000\u007f","é€😀"]"#,
            "[]",
            "{}",
            r#"{"":[{}]}"#,
        ] {
            assert_eq!(Json::parse(text).map(|value| value.to_string()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn whitespace_between_tokens_is_ignored() {
        let spaced = Json::parse(" { \"a\" :\t[ 1 ,\r\n2 ] } \n");
        assert_eq!(spaced.map(|value| value.to_string()).as_deref(), Ok(r#"{"a":[1,2]}"#));
    }

    #[test]
    fn string_escapes_are_decoded() {
        let escaped = Json::parse(r#""\/\b\f\r\u00e9\uD83D\ude00""#);
        assert_eq!(escaped, Ok(Json::string("/\u{8}\u{c}\ré😀")));
    }

    #[test]
    fn alternate_format_has_one_line_per_top_level_member() {
        let value = Json::parse(r#"{"a":[1,2],"b":{"c":null}}"#).unwrap();
        assert_eq!(format!("{value:#}"), "{\"a\":[1,2],\n \"b\":{\"c\":null}}");
        assert_eq!(format!("{:#}", Json::Array(vec![])), "[]");
        assert_eq!(Json::parse(&format!("{value:#}")), Ok(value));
    }

    #[test]
    fn invalid_json_is_rejected_with_position() {
        for (text, expected) in [
            ("", "line 1, column 1: expected a JSON value, found the end of the text"),
            ("{“type”: 1}", "line 1, column 2: expected a name in double quotes, found '“'"),
            ("[1,\n 2,]", "line 2, column 4: expected a JSON value, found ']'"),
            ("[1 2]", "line 1, column 4: expected \",\" or \"]\", found '2'"),
            ("{\"a\" 1}", "line 1, column 6: expected \":\", found '1'"),
            ("nul", "line 1, column 1: expected a JSON value, found 'n'"),
            ("nullx", "line 1, column 5: expected the end of the text, found 'x'"),
            ("01", "line 1, column 2: expected the end of the text, found '1'"),
            ("-", "line 1, column 2: expected a digit, found the end of the text"),
            ("1.", "line 1, column 3: expected a digit, found the end of the text"),
            ("1e+", "line 1, column 4: expected a digit, found the end of the text"),
            ("\"\\x\"", "line 1, column 3: expected one of \" \\ / b f n r t u after \"\\\", found 'x'"),
            ("\"\\u12g4\"", "line 1, column 6: expected four hexadecimal digits after \"\\u\", found 'g'"),
        ] {
            assert_eq!(Json::parse(text), Err(expected.to_string()), "{text}");
        }
    }

    #[test]
    fn malformed_and_non_standard_json_is_rejected() {
        for text in [
            "\u{feff}1",
            "'a'",
            "+1",
            ".5",
            "NaN",
            "Infinity",
            "\"a",
            "\"\n\"",
            "{\"a\":1,\"a\":2}",
            "{\"a\":1,}",
            "\"\\ud800\"",
            "\"\\udc00\\ud800\"",
            "\"\\ud800\\u0041\"",
            "[1]]",
            "//\n1",
            "1e5.5",
            "\"\\u+123\"",
        ] {
            assert!(Json::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn depth_is_bounded() {
        let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        assert!(Json::parse(&nested(MAX_DEPTH)).is_ok());
        assert!(Json::parse(&nested(MAX_DEPTH + 1)).is_err_and(|error| error.contains("at most 16")));
        assert!(Json::parse(&"[".repeat(1_000_000)).is_err());
    }

    #[test]
    fn random_input_is_rejected_or_round_trips() {
        const TOKENS: [&str; 24] = [
            "{", "}", "[", "]", ",", ":", "\"", "\\", "u", "d83d", "\\ude00", "1", "-", ".", "e", "null", "true", " ",
            "\n", "é", "😀", "\0", "\"a\"", "0",
        ];
        let mut rng = Random::from_seed(8259);
        let mut parsed_count = 0;
        for _ in 0..20_000 {
            let text: String = (0..rng.below(12)).map(|_| TOKENS[rng.below(TOKENS.len() as u64) as usize]).collect();
            if let Ok(value) = Json::parse(&text) {
                assert_eq!(Json::parse(&value.to_string()), Ok(value), "{text}");
                parsed_count += 1;
            }
        }
        assert!(parsed_count > 100, "too few random inputs were valid JSON: {parsed_count}");
    }

    #[test]
    fn shell_is_suspected_only_if_names_have_no_quotes() {
        for (body, blames_shell, blames_typography) in [
            ("{type: PUT}", true, false),
            ("'{type: PUT}'", true, false),
            ("{ “type”: “PUT”}", false, true),
            ("{'type': 'PUT'}", false, false),
            (r#"{"value": "„ü“",}"#, false, false),
        ] {
            let error = Json::parse_object(body.as_bytes()).unwrap_err();
            assert_eq!(
                (error.contains("shell"), error.contains("typographic")),
                (blames_shell, blames_typography),
                "{error}"
            );
        }
    }
}
