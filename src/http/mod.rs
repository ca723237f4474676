//! A small HTTP/1.1 server (RFC 9110, RFC 9112). It handles connections and parses requests, and a [`Service`] produces
//! the responses.
//!
//! To prevent request smuggling, ambiguous input gets a 400 and closes the connection: two Content-Length headers,
//! Content-Length with Transfer-Encoding, a bare CR or LF, a folded header, a space before a colon, a malformed chunk,
//! and a missing or duplicate Host.
//!
//! Keep-alive, pipelining (handled sequentially), HEAD, chunked request bodies and `Expect: 100-continue` are
//! supported. TLS, compression, ranges and upgrades are not. [`caller`] rejects cross-site requests, and [`xml_rpc`]
//! encodes and decodes XML-RPC bodies.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::text::shorten;
use crate::wire::socket;

pub mod caller;
mod date;
pub mod server;
pub mod xml_rpc;

/// The maximum number of open connections, across all listeners. A further connection evicts the longest-idle one. If
/// none is idle and none closes soon, the client gets a 503.
pub const MAX_CONNECTIONS: usize = 128;
/// How long a new connection waits at that limit. The timer restarts whenever another connection gets a slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum length of the request line, in bytes. A longer one gets a 414.
pub const MAX_REQUEST_LINE: usize = 8 * 1024;
/// The maximum size of a request head (request line and headers), in bytes. A larger one gets a 431.
pub const MAX_HEAD: usize = 16 * 1024;
/// The maximum number of headers. A request with more gets a 431.
pub const MAX_FIELDS: usize = 64;
/// The maximum size of a request body, in bytes. A larger one gets a 413.
pub const MAX_BODY: usize = 1024 * 1024;
/// The maximum length of a chunk-size line or trailer, in bytes.
const MAX_CHUNK_LINE: usize = 256;
/// The maximum total length of the chunk-size lines and trailers in one body.
const MAX_CHUNK_OVERHEAD: usize = 64 * 1024;

/// How long a connection may be idle between requests before it is closed without a response.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for receiving a request head, from its first byte. A slower request gets a 408.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for receiving a request body. A slower request gets a 408.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for writing a response. If the client reads more slowly, the connection is closed.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The stack size of a connection's thread, in bytes.
const STACK_SIZE: usize = 512 * 1024;

/// The recognized methods (RFC 9110, RFC 5789). A resource may reject them with a 405; any other method gets a 501.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"];

/// The error kinds of a read timeout, which differ between platforms.
const TIMEOUT_KINDS: [io::ErrorKind; 2] = [io::ErrorKind::WouldBlock, io::ErrorKind::TimedOut];
const BODY_TIMEOUT_ERROR: &str = "timed out reading the request body";
const LINE_ENDING_ERROR: &str = "a line must end with CR LF, found only one of them";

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
    expects_continue: bool,
    /// The headers, with lowercase names and trimmed values.
    fields: Vec<(String, String)>,
    framing: Framing,
}

/// How the length of the body is determined (RFC 9112 §6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Framing {
    Length(usize),
    Chunked,
}

pub struct Response {
    pub status: u16,
    /// The headers, as names and values.
    pub fields: Vec<(&'static str, String)>,
    pub body: String,
    /// If set, streams the body from the connection's thread. The connection closes afterward.
    pub stream: Option<Stream>,
}

/// Produces a streamed body by calling the given write function for each chunk, until it is done or a write fails.
pub type Stream = Box<dyn FnOnce(&mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> + Send>;

/// A rejected request: the response status, and the reason (`why`).
#[derive(Debug, PartialEq, Eq)]
pub struct HttpError {
    pub status: u16,
    pub why: String,
}

/// The request handler of a server.
pub trait Service {
    /// A guard for the resources, such as memory, that the service reserves for a request body.
    type Admitted;
    /// Checks a request before its body is read. An `Err` is sent as the response.
    fn admit(&self, head: &Head) -> Result<Self::Admitted, Response>;
    /// Handles a request that [`Service::admit`] has accepted, and returns the response.
    fn answer(&self, head: &Head, body: Vec<u8>, guard: Self::Admitted) -> Response;
    /// Builds the error response for a request that the server has already rejected.
    fn refuse(&self, error: &HttpError) -> Response;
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

    fn wants_close(&self) -> bool {
        self.has_token("connection", "close") || (self.old && !self.wants_keep_alive())
    }

    /// Returns true if an HTTP/1.0 client requests keep-alive, which the response must then confirm.
    fn wants_keep_alive(&self) -> bool {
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

impl Response {
    pub fn new(status: u16, body: String) -> Response {
        Response { status, fields: Vec::new(), body, stream: None }
    }

    /// Creates a 200 response with a streamed body.
    pub fn streaming(stream: Stream) -> Response {
        Response { stream: Some(stream), ..Response::new(200, String::new()) }
    }

    /// Adds a header.
    pub fn with(mut self, name: &'static str, value: impl ToString) -> Response {
        self.fields.push((name, value.to_string()));
        self
    }

    /// Serializes the response. `without_body` is for HEAD requests, and `close` adds `Connection: close`.
    fn encode(&self, without_body: bool, close: bool) -> Vec<u8> {
        let mut head = format!("HTTP/1.1 {}\r\nDate: {}\r\n", status_text(self.status), date::now());
        for (name, value) in &self.fields {
            // Replace line breaks and other unprintable characters with spaces, to prevent header injection.
            let value: String = value.chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' }).collect();
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        if self.status != 204 && self.stream.is_none() {
            head.push_str(&format!("Content-Length: {}\r\n", self.body.len()));
        }
        head.push_str(if close { "Connection: close\r\n\r\n" } else { "\r\n" });
        let mut bytes = head.into_bytes();
        if !without_body && self.status != 204 {
            bytes.extend_from_slice(self.body.as_bytes());
        }
        bytes
    }
}

fn reject<T, E: From<HttpError>>(status: u16, reason: impl Into<String>) -> Result<T, E> {
    Err(HttpError { status, why: reason.into() }.into())
}

fn bad_request<T, E: From<HttpError>>(reason: impl Into<String>) -> Result<T, E> {
    reject(400, reason)
}

const STATUS_TEXTS: &str = "200 OK,204 No Content,400 Bad Request,403 Forbidden,404 Not Found,405 Method Not Allowed,\
    408 Request Timeout,409 Conflict,411 Length Required,413 Content Too Large,414 URI Too Long,\
    415 Unsupported Media Type,417 Expectation Failed,421 Misdirected Request,431 Request Header Fields Too Large,\
    500 Internal Server Error,501 Not Implemented,503 Service Unavailable,505 HTTP Version Not Supported,\
    507 Insufficient Storage";

/// Returns a status code with its reason phrase, such as `404 Not Found`.
fn status_text(status: u16) -> String {
    let number = status.to_string();
    STATUS_TEXTS.split(',').find(|reason| reason.starts_with(&number)).map_or(number, str::to_string)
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
fn parse_field(line: &[u8]) -> Result<(String, String), HttpError> {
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

/// The input of a [`RequestReader`]: a socket, or a byte slice in tests.
trait ByteSource {
    /// Reads some bytes, blocking no later than `deadline`. Returns 0 at the end of the stream.
    fn read_with_deadline(&mut self, buffer: &mut [u8], deadline: Instant) -> io::Result<usize>;
}

impl ByteSource for &TcpStream {
    fn read_with_deadline(&mut self, buffer: &mut [u8], deadline: Instant) -> io::Result<usize> {
        let remaining = deadline.saturating_duration_since(Instant::now());
        // After the deadline, this still reads the bytes that have already arrived.
        socket::set_read_timeout(self, Some(remaining));
        self.read(buffer)
    }
}

/// The reason why no request could be read.
enum ReadError {
    /// The client disconnected or was idle for too long, so no response is sent.
    Closed,
    /// The request is invalid or timed out, and gets an error response.
    Rejected(HttpError),
}

impl From<HttpError> for ReadError {
    fn from(error: HttpError) -> ReadError {
        ReadError::Rejected(error)
    }
}

/// Reads requests from a [`ByteSource`].
struct RequestReader<S> {
    source: S,
    /// Unconsumed input. Unless a body is being read, it holds at most one head or chunk-size line, and the extra bytes
    /// of the last read.
    bytes: Vec<u8>,
}

impl<S: ByteSource> RequestReader<S> {
    /// Creates a reader. `bytes` is the input that has already been read from `source`.
    fn new(source: S, bytes: Vec<u8>) -> RequestReader<S> {
        RequestReader { source, bytes }
    }

    /// Reads once into the buffer. If the deadline passes, fails with a 408 and `timeout_message`.
    fn fill(&mut self, deadline: Instant, timeout_message: &str) -> Result<(), ReadError> {
        let mut buffer = [0; 8 * 1024];
        match self.source.read_with_deadline(&mut buffer, deadline) {
            Ok(0) => Err(ReadError::Closed),
            // A read after the deadline still returns pending bytes. Accept them only for a short grace period, or a
            // client could keep a request open by sending one byte at a time.
            Ok(count) if Instant::now() < deadline + Duration::from_millis(100) => {
                self.bytes.extend_from_slice(&buffer[..count]);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
            Err(error) if !TIMEOUT_KINDS.contains(&error.kind()) => Err(ReadError::Closed),
            _ => reject(408, timeout_message),
        }
    }

    /// Waits for the first byte of a request.
    fn wait_for_request(&mut self) -> Result<(), ReadError> {
        let deadline = Instant::now() + IDLE_TIMEOUT;
        // Ignore empty lines before a request (RFC 9112 §2.2).
        while self.bytes.is_empty() || self.bytes == b"\r" || self.bytes.starts_with(b"\r\n") {
            if self.bytes.starts_with(b"\r\n") {
                self.bytes.drain(..2);
            } else {
                self.fill(deadline, "").map_err(|_| ReadError::Closed)?;
            }
        }
        Ok(())
    }

    /// Waits for the next request, and reads its head.
    fn read_head(&mut self) -> Result<Head, ReadError> {
        self.wait_for_request()?;
        let deadline = Instant::now() + HEAD_TIMEOUT;
        let mut scanned = 0;
        loop {
            let buffered = &self.bytes[..self.bytes.len().min(MAX_HEAD)];
            if let Some(end) = find_head_end(buffered, scanned)? {
                return Ok(parse_head(&self.split_front(end))?);
            }
            scanned = buffered.len();
            if scanned > MAX_REQUEST_LINE && !buffered[..=MAX_REQUEST_LINE].contains(&b'\r') {
                return reject(414, format!("expected a request line of at most {MAX_REQUEST_LINE} bytes, got more"));
            }
            if scanned == MAX_HEAD {
                return reject(431, format!("expected at most {MAX_HEAD} bytes of header fields, got more"));
            }
            self.fill(deadline, "timed out reading the request headers")?;
        }
    }

    fn read_body(&mut self, framing: Framing) -> Result<Vec<u8>, ReadError> {
        let deadline = Instant::now() + BODY_TIMEOUT;
        match framing {
            Framing::Length(length) => self.read_exact(length, deadline),
            Framing::Chunked => self.read_chunked(deadline),
        }
    }

    fn read_exact(&mut self, length: usize, deadline: Instant) -> Result<Vec<u8>, ReadError> {
        while self.bytes.len() < length {
            self.fill(deadline, BODY_TIMEOUT_ERROR)?;
        }
        Ok(self.split_front(length))
    }

    /// Removes and returns the first `length` bytes. The result takes over the buffer's allocation, so that a
    /// connection does not keep a large buffer after a large body.
    fn split_front(&mut self, length: usize) -> Vec<u8> {
        let rest = self.bytes.split_off(length);
        std::mem::replace(&mut self.bytes, rest)
    }

    /// Reads a chunked body (RFC 9112 §7.1), ignoring extensions and trailers.
    fn read_chunked(&mut self, deadline: Instant) -> Result<Vec<u8>, ReadError> {
        let mut body = Vec::new();
        let mut overhead = 0;
        loop {
            let line = self.read_chunk_line(deadline, &mut overhead)?;
            let size = parse_chunk_size(&line)?;
            if size == 0 {
                break;
            }
            if size > MAX_BODY - body.len() {
                return reject(413, format!("expected a body of at most {MAX_BODY} bytes"));
            }
            body.append(&mut self.read_exact(size, deadline)?);
            if self.read_exact(2, deadline)? != b"\r\n" {
                return bad_request("the length of a chunk differs from its declared size");
            }
        }
        loop {
            let line = self.read_chunk_line(deadline, &mut overhead)?;
            if line.is_empty() {
                return Ok(body);
            }
            parse_field(&line)?;
        }
    }

    /// Reads a chunk-size line or trailer, without its CR LF, and adds its length to `overhead`.
    fn read_chunk_line(&mut self, deadline: Instant, overhead: &mut usize) -> Result<Vec<u8>, ReadError> {
        loop {
            let end = self.bytes.iter().take(MAX_CHUNK_LINE + 1).position(|byte| matches!(byte, b'\r' | b'\n'));
            let end = end.unwrap_or(self.bytes.len());
            if end > MAX_CHUNK_LINE || *overhead > MAX_CHUNK_OVERHEAD {
                return bad_request("too much data between chunks");
            }
            if self.bytes[end..].starts_with(b"\r\n") {
                *overhead += end + 2;
                let line = self.bytes[..end].to_vec();
                self.bytes.drain(..end + 2);
                return Ok(line);
            }
            if !matches!(self.bytes[end..], [] | [b'\r']) {
                return bad_request(LINE_ENDING_ERROR);
            }
            self.fill(deadline, BODY_TIMEOUT_ERROR)?;
        }
    }
}

/// Parses a chunk-size line, such as `1f3` or `1f3;name=value`.
fn parse_chunk_size(line: &[u8]) -> Result<usize, HttpError> {
    let digits = line.split(|byte| *byte == b';').next().unwrap_or_default();
    let is_printable = line.iter().all(|byte| byte.is_ascii_graphic() || matches!(byte, b' ' | b'\t'));
    let size = std::str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_hexdigit));
    match size.and_then(|digits| usize::from_str_radix(digits, 16).ok()) {
        Some(size) if is_printable && digits.len() <= 8 => Ok(size),
        _ => bad_request("expected the size of a chunk in up to 8 hexadecimal digits"),
    }
}

/// Returns the offset after the empty line that ends the head, if any. The first `scanned` bytes are already checked.
fn find_head_end(bytes: &[u8], scanned: usize) -> Result<Option<usize>, HttpError> {
    for at in scanned.saturating_sub(1)..bytes.len() {
        let bare_cr = bytes[at] == b'\r' && bytes.get(at + 1).is_some_and(|next| *next != b'\n');
        let bare_lf = bytes[at] == b'\n' && !bytes[..at].ends_with(b"\r");
        if bare_cr || bare_lf {
            return bad_request(LINE_ENDING_ERROR);
        } else if bytes[..=at].ends_with(b"\r\n\r\n") {
            return Ok(Some(at + 1));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests;
