//! Parses and validates the *head* of a request: the request line and the headers. `reader.rs` finds the end of the
//! head, and passes its bytes to [`parse_head`].
//!
//! ```text
//! GET /keys?from=a HTTP/1.1     the request line: method, target and version
//! Host: localhost:8080          a header, which the RFCs call a field
//! ```
//!
//! `reject` returns an `Err` with the given HTTP status, and `bad_request` one with the status 400.

use super::error::{HttpError, bad_request, reject};
use super::limits::{MAX_BODY, MAX_FIELDS, MAX_REQUEST_LINE};
use crate::text::quote_excerpt;

/// The recognized methods (RFC 9110, RFC 5789). Any other method gets a 501. A recognized one reaches the service,
/// which may still reject it with a 405.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"];

const REQUEST_LINE_ERROR: &str = "expected a request line like GET /keys HTTP/1.1";

/// How the length of the body is determined (RFC 9112 §6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// The head states the length, in bytes.
    Length(usize),
    /// The body arrives in chunks, each preceded by its own length.
    Chunked,
}

/// A parsed request head: the request line and the headers.
#[derive(Debug, PartialEq, Eq)]
pub struct Head {
    pub method: String,
    /// The path without the query, not percent-decoded. It starts with `/`, or is the `*` of `OPTIONS *`.
    pub path: String,
    pub query: Option<String>,
    /// The `host[:port]` from the request target if it has one, and otherwise from the Host header. Empty if an
    /// HTTP/1.0 request has neither.
    pub host: String,
    /// True for HTTP/1.0, false for HTTP/1.1. In 1.0, Host is optional, and the connection closes after the response
    /// unless the client requests keep-alive.
    pub is_http_1_0: bool,
    /// True if the client waits for `100 Continue` before it sends the body.
    pub(super) expects_continue: bool,
    /// The headers, with lowercase names and trimmed values.
    headers: Vec<(String, String)>,
    pub(super) framing: Framing,
}

impl Head {
    /// Returns all values of a header, in order. `name` must be lowercase.
    pub fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of a header that may appear at most once, or an error if it is repeated.
    pub(crate) fn single_header<'a>(&'a self, name: &'a str) -> Result<Option<&'a str>, HttpError> {
        let mut values = self.header_values(name);
        let first = values.next();
        let second = values.next();
        if second.is_some() {
            return bad_request(format!("duplicate header {name}"));
        }
        Ok(first)
    }

    /// Returns true if the header's comma-separated list contains `token`.
    fn has_token(&self, name: &str, token: &str) -> bool {
        let mut parts = self.header_values(name).flat_map(|value| value.split(','));
        parts.any(|part| part.trim().eq_ignore_ascii_case(token))
    }

    /// Returns true if the client expects the connection to close after the response.
    pub(super) fn wants_close(&self) -> bool {
        let closes_by_default = self.is_http_1_0 && !self.is_http_1_0_keep_alive();
        closes_by_default || self.has_token("connection", "close")
    }

    /// Returns true if an HTTP/1.0 client requests keep-alive, which the response must then confirm.
    pub(super) fn is_http_1_0_keep_alive(&self) -> bool {
        self.is_http_1_0 && self.has_token("connection", "keep-alive")
    }

    /// Returns an upper bound on the size of the body.
    pub(crate) fn max_body_len(&self) -> usize {
        match self.framing {
            Framing::Length(length) => length,
            Framing::Chunked => MAX_BODY,
        }
    }
}

/// Returns true if `bytes` starts with a complete HTTP request line. A node uses this to tell HTTP from its own
/// protocol on the same port.
pub fn starts_with_request_line(bytes: &[u8]) -> bool {
    let Some(line_end) = bytes.iter().position(|byte| *byte == b'\n') else { return false };
    let line = &bytes[..line_end];

    let last_word = line.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
    last_word.starts_with(b"HTTP/") && last_word.ends_with(b"\r")
}

/// Parses a complete request head: lines that end with CR LF, followed by an empty line.
pub fn parse_head(bytes: &[u8]) -> Result<Head, HttpError> {
    let mut lines = bytes.split(|byte| *byte == b'\n').map(|line| line.trim_suffix(b"\r"));

    let first_line = lines.next().unwrap_or_default();
    let RequestLine { method, target, version } = parse_request_line(first_line)?;

    let mut headers = Vec::new();
    for line in lines.take_while(|line| !line.is_empty()) {
        if headers.len() == MAX_FIELDS {
            return reject(431, format!("expected at most {MAX_FIELDS} header fields, got more"));
        }
        headers.push(parse_field(line)?);
    }

    let mut head = Head {
        method,
        is_http_1_0: version == Version::Http10,
        headers,
        // The steps below fill in the rest.
        framing: Framing::Length(0),
        host: String::new(),
        expects_continue: false,
        path: String::new(),
        query: None,
    };
    head.framing = body_framing(&head)?;
    head.host = host_header(&head)?;
    head.expects_continue = expects_continue(&head)?;
    resolve_target(&mut head, &target)?;
    Ok(head)
}

/// The first line of a request, such as `GET /keys HTTP/1.1`.
struct RequestLine {
    method: String,
    target: String,
    version: Version,
}

#[derive(PartialEq, Eq)]
enum Version {
    Http10,
    /// HTTP/1.1, or a higher minor version.
    Http11,
}

fn parse_request_line(line: &[u8]) -> Result<RequestLine, HttpError> {
    if line.len() > MAX_REQUEST_LINE {
        return reject(414, format!("expected a request line of at most {MAX_REQUEST_LINE} bytes, got more"));
    }

    let parts: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let [method, target, version] = parts[..] else { return bad_request(REQUEST_LINE_ERROR) };

    if !target.is_ascii() {
        return bad_request("the URL has a non-ASCII character; percent-encode it, like %C3%A9 for é");
    }
    let is_valid_target = !target.is_empty() && target.iter().all(u8::is_ascii_graphic);
    if !is_token(method) || !is_valid_target {
        return bad_request(REQUEST_LINE_ERROR);
    }

    let version = parse_version(version)?;
    let method = String::from_utf8_lossy(method).into_owned();
    let target = String::from_utf8_lossy(target).into_owned();
    if !METHODS.contains(&method.as_str()) {
        // The message names only the most common methods.
        return reject(501, format!("expected GET, HEAD or POST, got {}", quote_excerpt(&method)));
    }

    Ok(RequestLine { method, target, version })
}

fn parse_version(version: &[u8]) -> Result<Version, HttpError> {
    // The pattern matches exactly three bytes with a dot in the middle, such as `1.1`.
    let Some(&[major, b'.', minor]) = version.strip_prefix(b"HTTP/") else { return bad_request(REQUEST_LINE_ERROR) };
    if !major.is_ascii_digit() || !minor.is_ascii_digit() {
        return bad_request(REQUEST_LINE_ERROR);
    }

    match (major, minor) {
        (b'1', b'0') => Ok(Version::Http10),
        (b'1', _) => Ok(Version::Http11),
        _ => reject(505, format!("expected HTTP/1.1, got {}", String::from_utf8_lossy(version))),
    }
}

/// Parses a header line, `name: value`. Returns the lowercase name and the trimmed value.
pub(super) fn parse_field(line: &[u8]) -> Result<(String, String), HttpError> {
    // A folded header is one that continues on an indented line.
    if line.starts_with(b" ") || line.starts_with(b"\t") {
        return bad_request("folded header lines are not supported");
    }

    let Some(colon) = line.iter().position(|byte| *byte == b':') else {
        return bad_request("expected a header like Name: value, found no colon");
    };
    let name = &line[..colon];
    let value = &line[colon + 1..];

    if !is_token(name) {
        return bad_request("expected a header name of letters, digits and -, directly followed by a colon");
    }
    if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
        return bad_request("control character in a header");
    }

    // HTTP gives non-ASCII bytes no meaning (RFC 9110 §5.5), so invalid UTF-8 may be replaced.
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    let value = String::from_utf8_lossy(value).trim_matches([' ', '\t']).to_string();
    Ok((name, value))
}

/// Returns true if `text` is a token, the syntax of methods and header names (RFC 9110 §5.6.2).
fn is_token(text: &[u8]) -> bool {
    const PUNCTUATION: &[u8] = b"!#$%&'*+-.^_`|~";
    !text.is_empty() && text.iter().all(|byte| byte.is_ascii_alphanumeric() || PUNCTUATION.contains(byte))
}

/// Determines how the body is delimited. Rejects ambiguous framing: if a proxy saw a different end of the body than
/// this server, an attacker could hide a second request in it.
fn body_framing(head: &Head) -> Result<Framing, HttpError> {
    let content_length = head.single_header("content-length")?;
    let transfer_encoding = head.single_header("transfer-encoding")?;

    if let Some(coding) = transfer_encoding {
        if content_length.is_some() {
            return bad_request("expected Content-Length or Transfer-Encoding, got both");
        }
        if head.is_http_1_0 {
            return bad_request("expected no Transfer-Encoding in HTTP/1.0");
        }
        if !coding.eq_ignore_ascii_case("chunked") {
            return reject(501, format!("Transfer-Encoding: expected chunked, got {}", quote_excerpt(coding)));
        }
        return Ok(Framing::Chunked);
    }

    match content_length {
        Some(text) => parse_content_length(text).map(Framing::Length),
        None if head.method == "POST" => reject(411, "a POST needs a body and a Content-Length header"),
        None => Ok(Framing::Length(0)),
    }
}

fn parse_content_length(text: &str) -> Result<usize, HttpError> {
    let is_decimal = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_decimal {
        return bad_request("Content-Length: expected decimal digits");
    }

    match text.parse() {
        Ok(length) if length <= MAX_BODY => Ok(length),
        // Digits fail to parse only if the number is too large.
        _ => reject(413, format!("expected a body of at most {MAX_BODY} bytes")),
    }
}

/// Returns the value of the Host header, which only HTTP/1.0 may omit.
fn host_header(head: &Head) -> Result<String, HttpError> {
    match head.single_header("host")? {
        Some(host) => Ok(host.to_string()),
        None if head.is_http_1_0 => Ok(String::new()),
        None => bad_request("missing Host header"),
    }
}

/// Returns true if the client waits for `100 Continue`. Rejects any other expectation.
fn expects_continue(head: &Head) -> Result<bool, HttpError> {
    let Some(expectation) = head.single_header("expect")? else { return Ok(false) };
    if !expectation.eq_ignore_ascii_case("100-continue") {
        return reject(417, "Expect: expected 100-continue");
    }

    // HTTP/1.0 has no `100 Continue`, so the header is ignored there.
    Ok(!head.is_http_1_0)
}

/// Sets the path and query of `head` from the request target. An absolute target, such as `http://host/keys`, also sets
/// the host (RFC 9112 §3.2).
fn resolve_target(head: &mut Head, target: &str) -> Result<(), HttpError> {
    // `OPTIONS *` asks about the server as a whole.
    let is_server_wide_options = head.method == "OPTIONS" && target == "*";

    let path_and_query = if let Some(after_scheme) = strip_http_scheme(target) {
        let host_end = after_scheme.find(['/', '?']).unwrap_or(after_scheme.len());
        let (host, after_host) = after_scheme.split_at(host_end);
        head.host = host.to_string();
        after_host
    } else if target.starts_with('/') || is_server_wide_options {
        target
    } else {
        return bad_request("expected a target like /keys/a");
    };

    if path_and_query.contains('#') {
        return bad_request("expected a target without #");
    }

    let (path, query) = match path_and_query.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (path_and_query, None),
    };
    // An absolute target may omit the path.
    head.path = if path.is_empty() { "/".to_string() } else { path.to_string() };
    head.query = query.map(str::to_string);
    Ok(())
}

/// Returns the rest of `target` if it starts with `http://`, in upper or lower case.
fn strip_http_scheme(target: &str) -> Option<&str> {
    const SCHEME: &str = "http://";
    let (start, rest) = target.split_at_checked(SCHEME.len())?;
    if start.eq_ignore_ascii_case(SCHEME) { Some(rest) } else { None }
}
