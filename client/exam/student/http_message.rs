//! Reads and builds the HTTP messages that a student's nodes exchange.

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

/// The length of the body according to the headers.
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
        let (mut length, mut closes_connection) = (BodyLength::Unknown, false);
        loop {
            let is_first_line = bytes.is_empty();
            let line = read_and_append_line(source, &mut bytes, MAX_HEAD)?.to_ascii_lowercase();
            match line.split_once(':') {
                _ if !line.ends_with('\n') => return if is_first_line { Ok(None) } else { Err(truncated_error()) },
                _ if line.trim().is_empty() => break,
                Some(("content-length", value)) => {
                    length = value.trim().parse().map_or(BodyLength::Unknown, BodyLength::Known);
                }
                Some(("transfer-encoding", value)) if value.trim() == "chunked" => length = BodyLength::Chunked,
                Some(("connection", value)) => closes_connection = value.trim() == "close",
                // Ignore all other headers.
                _ if !is_first_line => {}
                // The first line is the request line or the status line. HTTP/1.0 closes the connection by default.
                _ => {
                    closes_connection = line.contains("http/1.0");
                    // Responses with status 204 or 304 have no body.
                    if line.starts_with("http/") && matches!(line.split(' ').nth(1), Some("204" | "304")) {
                        length = BodyLength::Known(0);
                    }
                }
            }
        }
        let head_len = bytes.len();
        let (body, stays_open) = match length {
            BodyLength::Chunked => (read_and_append_chunks(source, &mut bytes)?, true),
            BodyLength::Known(length) => {
                source.take(length.min(MAX_BODY) as u64).read_to_end(&mut bytes)?;
                if bytes.len() - head_len < length {
                    return Err(truncated_error());
                }
                (bytes[head_len..].to_vec(), true)
            }
            // A response without a length ends when the connection closes. A request without a length has no body.
            BodyLength::Unknown if bytes.starts_with(b"HTTP/") => {
                source.take(MAX_BODY as u64).read_to_end(&mut bytes)?;
                (bytes[head_len..].to_vec(), false)
            }
            BodyLength::Unknown => (Vec::new(), true),
        };
        Ok(Some(HttpMessage { bytes, body, keep_alive: stays_open && !closes_connection }))
    }

    /// Returns the raw request without its `Accept-Encoding` header. That header would make Python's server compress
    /// long responses, and this program cannot decompress them.
    pub fn bytes_without_accept_encoding(&self) -> Vec<u8> {
        // Nodes may also send data that is not HTTP. It is stored with `bytes` equal to `body`, and has no head to
        // filter.
        let mut in_head = self.bytes.len() > self.body.len();
        let lines = self.bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| {
            in_head &= !line.trim_ascii().is_empty();
            !(in_head && line.to_ascii_lowercase().starts_with(b"accept-encoding:"))
        });
        lines.flatten().copied().collect()
    }

    /// Parses the request as an XML-RPC call. For any other HTTP request, returns a call with the request line as its
    /// method name and the body as its parameter, such as `POST /vote(BODY)`.
    pub fn to_method_call(&self) -> MethodCall {
        MethodCall::read(&self.body).unwrap_or_else(|_| {
            let request_line = self.bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
            let method = String::from_utf8_lossy(request_line).split(" HTTP").next().unwrap_or_default().to_string();
            MethodCall { method, params: vec![Value::Text(String::from_utf8_lossy(&self.body).into_owned())] }
        })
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
    let (mut body, limit) = (Vec::new(), bytes.len() + 2 * MAX_BODY);
    loop {
        let line = read_and_append_line(source, bytes, limit)?;
        let size = line.split(';').next().unwrap_or_default().trim();
        let size = usize::from_str_radix(size, 16).ok().filter(|size| *size <= MAX_BODY - body.len());
        let size = size.ok_or_else(truncated_error)?;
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

fn truncated_error() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "a message without its end")
}
