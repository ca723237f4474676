//! Parses and validates the head of a request: the request line and the headers.

use super::error::{HttpError, bad_request, reject};
use super::limits::{MAX_BODY, MAX_FIELDS, MAX_REQUEST_LINE};
use crate::text::shorten;

/// The recognized methods (RFC 9110, RFC 5789). A resource may reject them with a 405; any other method gets a 501.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"];

/// A parsed request head: the request line and the headers.
#[derive(Debug, PartialEq, Eq)]
pub struct Head {
    pub method: String,
    /// The path without the query, not percent-decoded. It starts with `/`, or is `*`.
    pub path: String,
    pub query: Option<String>,
    /// The `host[:port]` from the request target if it has one, and otherwise from the Host header.
    pub host: String,
    /// True for HTTP/1.0, false for HTTP/1.1. In 1.0, Host is optional, and keep-alive must be requested.
    pub old: bool,
    /// True if the client waits for `100 Continue` before it sends the body.
    pub(super) expects_continue: bool,
    /// The headers, with lowercase names and trimmed values.
    fields: Vec<(String, String)>,
    pub(super) framing: Framing,
}

/// How the length of the body is determined (RFC 9112 §6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    Length(usize),
    Chunked,
}

impl Head {
    /// Returns all values of a header, in order. `name` must be lowercase.
    pub fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.fields.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of a header that may appear at most once, or an error if it is repeated.
    pub fn single_header<'a>(&'a self, name: &'a str) -> Result<Option<&'a str>, HttpError> {
        let mut values = self.header_values(name);
        let first = values.next();
        match values.next() {
            None => Ok(first),
            Some(_) => bad_request(format!("duplicate header {name}")),
        }
    }

    /// Returns true if the header's comma-separated list contains `token`.
    fn has_token(&self, name: &str, token: &str) -> bool {
        self.header_values(name).flat_map(|value| value.split(',')).any(|part| part.trim().eq_ignore_ascii_case(token))
    }

    pub(super) fn wants_close(&self) -> bool {
        self.has_token("connection", "close") || (self.old && !self.wants_keep_alive())
    }

    /// Returns true if an HTTP/1.0 client requests keep-alive, which the response must then confirm.
    pub(super) fn wants_keep_alive(&self) -> bool {
        self.old && self.has_token("connection", "keep-alive")
    }

    /// Returns an upper bound on the size of the body.
    pub fn max_body_len(&self) -> usize {
        match self.framing {
            Framing::Length(length) => length,
            Framing::Chunked => MAX_BODY,
        }
    }
}

/// Returns true if `text` is a token: letters, digits and ``!#$%&'*+-.^_`|~`` (RFC 9110 §5.6.2).
fn is_token(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(b))
}

/// Returns true if `bytes` starts with a complete HTTP request line.
pub fn begins(bytes: &[u8]) -> bool {
    let line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let version = line.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
    line.len() < bytes.len() && version.starts_with(b"HTTP/") && version.ends_with(b"\r")
}

/// Parses a complete request head: lines that end with CR LF, followed by an empty line.
pub fn parse_head(bytes: &[u8]) -> Result<Head, HttpError> {
    let mut lines = bytes.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    // `old` is true for HTTP/1.0.
    let (method, target, old) = parse_request_line(lines.next().unwrap_or_default())?;
    let mut fields = Vec::new();
    for line in lines.take_while(|line| !line.is_empty()) {
        if fields.len() == MAX_FIELDS {
            return reject(431, format!("expected at most {MAX_FIELDS} header fields, got more"));
        }
        fields.push(parse_field(line)?);
    }
    let (path, framing) = (target, Framing::Length(0));
    let mut head =
        Head { method, path, query: None, host: String::new(), old, expects_continue: false, fields, framing };
    head.framing = body_framing(&head)?;
    head.host = match head.single_header("host")? {
        Some(host) => host.to_string(),
        None if head.old => String::new(),
        None => return bad_request("missing Host header"),
    };
    head.expects_continue = match head.single_header("expect")? {
        None => false,
        Some(value) if value.eq_ignore_ascii_case("100-continue") => !old,
        Some(_) => return reject(417, "Expect: expected 100-continue"),
    };
    resolve_target(&mut head)?;
    Ok(head)
}

/// Returns the method, the target, and whether the version is HTTP/1.0.
fn parse_request_line(line: &[u8]) -> Result<(String, String, bool), HttpError> {
    const EXPECTED: &str = "expected a request line like GET /keys HTTP/1.1";
    if line.len() > MAX_REQUEST_LINE {
        return reject(414, format!("expected a request line of at most {MAX_REQUEST_LINE} bytes, got more"));
    }
    let parts: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let [method, target, version] = parts[..] else { return bad_request(EXPECTED) };
    if !target.is_ascii() {
        return bad_request("the URL has a non-ASCII character; percent-encode it, like %C3%A9 for é");
    }
    if !is_token(method) || target.is_empty() || !target.iter().all(u8::is_ascii_graphic) {
        return bad_request(EXPECTED);
    }
    let is_http_10 = match version {
        b"HTTP/1.0" => true,
        [b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'1'..=b'9'] => false,
        [b'H', b'T', b'T', b'P', b'/', b'0'..=b'9', b'.', b'0'..=b'9'] => {
            return reject(505, format!("expected HTTP/1.1, got {}", String::from_utf8_lossy(version)));
        }
        _ => return bad_request(EXPECTED),
    };
    let [method, target] = [method, target].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    if !METHODS.contains(&method.as_str()) {
        return reject(501, format!("expected GET, HEAD or POST, got {}", shorten(&method)));
    }
    Ok((method, target, is_http_10))
}

/// Parses a header line, `name: value`.
pub(super) fn parse_field(line: &[u8]) -> Result<(String, String), HttpError> {
    if matches!(line.first(), Some(b' ' | b'\t')) {
        return bad_request("folded header lines are not supported");
    }
    let Some(colon) = line.iter().position(|byte| *byte == b':') else {
        return bad_request("expected a header like Name: value, found no colon");
    };
    let (name, value) = (&line[..colon], &line[colon + 1..]);
    if !is_token(name) {
        return bad_request("expected a header name of letters, digits and -, directly followed by a colon");
    }
    if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
        return bad_request("control character in a header");
    }
    // Non-ASCII bytes are opaque (RFC 9110 §5.5), so a lossy conversion is fine.
    let (name, value) = (String::from_utf8_lossy(name), String::from_utf8_lossy(value));
    Ok((name.to_ascii_lowercase(), value.trim_matches([' ', '\t']).to_string()))
}

/// Determines how the body is delimited. Rejects ambiguous framing, which would allow request smuggling.
fn body_framing(head: &Head) -> Result<Framing, HttpError> {
    let length = head.single_header("content-length")?;
    match (head.single_header("transfer-encoding")?, length) {
        (Some(_), Some(_)) => bad_request("expected Content-Length or Transfer-Encoding, got both"),
        (Some(_), None) if head.old => bad_request("expected no Transfer-Encoding in HTTP/1.0"),
        (Some(coding), None) if coding.eq_ignore_ascii_case("chunked") => Ok(Framing::Chunked),
        (Some(coding), None) => reject(501, format!("Transfer-Encoding: expected chunked, got {}", shorten(coding))),
        (None, Some(length)) => {
            let is_decimal = !length.is_empty() && length.bytes().all(|byte| byte.is_ascii_digit());
            match length.parse() {
                _ if !is_decimal => bad_request("Content-Length: expected decimal digits"),
                Ok(length) if length <= MAX_BODY => Ok(Framing::Length(length)),
                _ => reject(413, format!("expected a body of at most {MAX_BODY} bytes")),
            }
        }
        (None, None) if head.method == "POST" => reject(411, "a POST needs a body and a Content-Length header"),
        (None, None) => Ok(Framing::Length(0)),
    }
}

/// Splits the request target into path and query. An absolute target also sets the host (RFC 9112 §3.2).
fn resolve_target(head: &mut Head) -> Result<(), HttpError> {
    let target = std::mem::take(&mut head.path);
    let scheme = "http://";
    let uri = if target.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)) {
        let rest = &target[scheme.len()..];
        let end = rest.find(['/', '?']).unwrap_or(rest.len());
        head.host = rest[..end].to_string();
        if rest[end..].starts_with('/') { rest[end..].to_string() } else { format!("/{}", &rest[end..]) }
    } else if target.starts_with('/') || (target == "*" && head.method == "OPTIONS") {
        target
    } else {
        return bad_request("expected a target like /keys/a");
    };
    if uri.contains('#') {
        return bad_request("expected a target without #");
    }
    let (path, query) = uri.split_once('?').map_or((&*uri, None), |(path, query)| (path, Some(query)));
    (head.path, head.query) = (path.to_string(), query.map(str::to_string));
    Ok(())
}
