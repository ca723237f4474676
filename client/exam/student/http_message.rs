//! Reads and builds the HTTP messages that a student's nodes exchange. Most of them carry XML-RPC calls.
//!
//! A message consists of a *head* and a body. The head is a start line, such as `POST /RPC2 HTTP/1.0`, followed by the
//! headers and an empty line. The raw bytes are kept, so that the message can be forwarded.

use std::io::{self, BufRead, Read};

use raft_lab::http::xml_rpc::{MethodCall, Value};
use raft_lab::http::{MAX_BODY, MAX_HEAD};

pub struct HttpMessage {
    /// The raw bytes of the whole message.
    pub bytes: Vec<u8>,
    /// The body, with any chunked encoding removed.
    pub body: Vec<u8>,
    /// True if more messages may follow on the same connection.
    pub keep_alive: bool,
}

/// What the head of a message says about its body and its connection.
struct Head {
    body_length: BodyLength,
    closes_connection: bool,
}

impl Head {
    /// Returns the defaults that a lowercase start line implies. Headers may override them.
    fn from_start_line(line: &str) -> Head {
        // Responses with status 204 or 304 have no body.
        let is_empty_response = line.starts_with("http/") && matches!(line.split(' ').nth(1), Some("204" | "304"));
        Head {
            body_length: if is_empty_response { BodyLength::Known(0) } else { BodyLength::Unknown },
            closes_connection: line.contains("http/1.0"),
        }
    }
}

enum BodyLength {
    Unknown,
    Known(usize),
    Chunked,
}

impl HttpMessage {
    /// Builds a message like those of Python's XML-RPC client and server.
    pub fn new(start_line: &str, body: &str) -> HttpMessage {
        let head = format!("{start_line}\r\nContent-Type: text/xml\r\nContent-Length: {}\r\n\r\n", body.len());
        HttpMessage { bytes: format!("{head}{body}").into_bytes(), body: body.into(), keep_alive: false }
    }

    /// Reads the next message. Returns `None` at the end of the stream.
    pub fn read(source: &mut impl BufRead) -> io::Result<Option<HttpMessage>> {
        let mut bytes = Vec::new();
        let Some(head) = read_and_append_head(source, &mut bytes)? else { return Ok(None) };
        let head_len = bytes.len();

        let mut keep_alive = !head.closes_connection;
        let body = match head.body_length {
            BodyLength::Chunked => read_and_append_chunks(source, &mut bytes)?,
            BodyLength::Known(length) => {
                source.take(length.min(MAX_BODY) as u64).read_to_end(&mut bytes)?;
                if bytes.len() - head_len < length {
                    return Err(invalid_message_error());
                }
                bytes[head_len..].to_vec()
            }
            // A response without a length ends when the connection closes.
            BodyLength::Unknown if bytes.starts_with(b"HTTP/") => {
                keep_alive = false;
                source.take(MAX_BODY as u64).read_to_end(&mut bytes)?;
                bytes[head_len..].to_vec()
            }
            // A request without a length has no body.
            BodyLength::Unknown => Vec::new(),
        };
        Ok(Some(HttpMessage { bytes, body, keep_alive }))
    }

    /// Returns the raw request without its `Accept-Encoding` header. That header would make Python's server compress
    /// long responses, and this program cannot decompress them.
    pub fn bytes_without_accept_encoding(&self) -> Vec<u8> {
        let mut in_head = self.has_head();
        let mut kept = Vec::new();
        for line in self.bytes.split_inclusive(|byte| *byte == b'\n') {
            if line.trim_ascii().is_empty() {
                in_head = false;
            }
            let is_accept_encoding = in_head && line.to_ascii_lowercase().starts_with(b"accept-encoding:");
            if !is_accept_encoding {
                kept.extend_from_slice(line);
            }
        }
        kept
    }

    /// Nodes may also send data that is not HTTP. `world/connections.rs` stores it with `bytes` equal to `body`.
    fn has_head(&self) -> bool {
        self.bytes.len() > self.body.len()
    }

    /// Parses the request as an XML-RPC call. For any other HTTP request, returns a call with the request line as its
    /// method name and the body as its parameter, such as `POST /vote(BODY)`.
    pub fn to_method_call(&self) -> MethodCall {
        if let Ok(call) = MethodCall::read(&self.body) {
            return call;
        }

        // From `POST /vote HTTP/1.1`, keep `POST /vote`.
        let request_line = self.bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let method = String::from_utf8_lossy(request_line).split(" HTTP").next().unwrap_or_default().to_string();
        let body = String::from_utf8_lossy(&self.body).into_owned();
        MethodCall { method, params: vec![Value::Text(body)] }
    }
}

/// Reads the head of a message into the empty `bytes`. Returns `None` if there is no complete start line.
fn read_and_append_head(source: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<Option<Head>> {
    let mut head = Head { body_length: BodyLength::Unknown, closes_connection: false };
    loop {
        let is_start_line = bytes.is_empty();
        let line = read_and_append_line(source, bytes, MAX_HEAD)?.to_ascii_lowercase();
        if !line.ends_with('\n') {
            return if is_start_line { Ok(None) } else { Err(invalid_message_error()) };
        }
        if line.trim().is_empty() {
            return Ok(Some(head));
        }

        match line.split_once(':') {
            Some(("content-length", value)) => {
                head.body_length = value.trim().parse().map_or(BodyLength::Unknown, BodyLength::Known);
            }
            Some(("transfer-encoding", value)) if value.trim() == "chunked" => head.body_length = BodyLength::Chunked,
            Some(("connection", value)) => head.closes_connection = value.trim() == "close",
            _ if is_start_line => head = Head::from_start_line(&line),
            _ => {}
        }
    }
}

/// Reads a line, appends it to `bytes`, and returns it. Stops early if the length of `bytes` reaches `limit`.
fn read_and_append_line(source: &mut impl BufRead, bytes: &mut Vec<u8>, limit: usize) -> io::Result<String> {
    let start = bytes.len();
    source.by_ref().take(limit.saturating_sub(start) as u64).read_until(b'\n', bytes)?;
    Ok(String::from_utf8_lossy(&bytes[start..]).into_owned())
}

/// Reads a chunked body (RFC 9112 §7.1), and appends its raw form to `bytes`. Returns the decoded body.
fn read_and_append_chunks(source: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<Vec<u8>> {
    // The limit is doubled to leave room for the chunk headers.
    let limit = bytes.len() + 2 * MAX_BODY;

    let mut body = Vec::new();
    loop {
        // A chunk starts with its size in hexadecimal. Extensions may follow after a `;`.
        let line = read_and_append_line(source, bytes, limit)?;
        let digits = line.split(';').next().unwrap_or_default().trim();
        let size = usize::from_str_radix(digits, 16).map_err(|_| invalid_message_error())?;
        if size > MAX_BODY - body.len() {
            return Err(invalid_message_error());
        }
        if size == 0 {
            break;
        }

        let start = bytes.len();
        source.by_ref().take(size as u64).read_to_end(bytes)?;
        body.extend_from_slice(&bytes[start..]);
        // Consume the line break after the chunk.
        read_and_append_line(source, bytes, limit)?;
    }

    // Consume the trailer fields, up to the empty line.
    while !read_and_append_line(source, bytes, limit)?.trim().is_empty() {}
    Ok(body)
}

/// The error for a message whose end cannot be found, because it is cut off, malformed or too large.
fn invalid_message_error() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "a message without its end")
}
