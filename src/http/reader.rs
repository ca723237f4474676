//! Reads HTTP requests from a connection, for `server.rs`. It finds the end of each head and of each body, and enforces
//! the size and time limits.
//!
//! Either the head states the length of the body, or the body is *chunked* (RFC 9112 §7.1):
//!
//! ```text
//! 5              a chunk-size line, in hexadecimal
//! hello          the data of the chunk
//! 0              the size 0 ends the chunks
//! Expires: 0     optional trailers, which are headers after the body
//!                an empty line
//! ```
//!
//! `reject` returns an `Err` with the given HTTP status, and `bad_request` one with the status 400.

use std::io;
use std::net::TcpStream;
use std::time::Duration;

use super::error::{HttpError, bad_request, reject};
use super::head::{Framing, Head, parse_field, parse_head};
use super::limits::{BODY_TIMEOUT, HEAD_TIMEOUT, IDLE_TIMEOUT, MAX_BODY, MAX_HEAD, MAX_REQUEST_LINE};
use crate::wire::socket;
use crate::wire::wait_limit::WaitLimit;

/// The maximum length of a chunk-size line or trailer, in bytes.
const MAX_CHUNK_LINE: usize = 256;
/// The maximum total length of the chunk-size lines and trailers in one body.
pub(super) const MAX_CHUNK_OVERHEAD: usize = 64 * 1024;
/// The maximum number of hexadecimal digits in the size of a chunk.
const MAX_CHUNK_SIZE_DIGITS: usize = 8;
/// The maximum number of bytes in one read.
pub(super) const READ_BYTES: usize = 8 * 1024;

const CRLF: &[u8] = b"\r\n";

const BODY_TIMEOUT_ERROR: &str = "timed out reading the request body";
const LINE_ENDING_ERROR: &str = "a line must end with CR LF, found only one of them";

/// The input of a [`RequestReader`]: a socket, or a byte slice in tests.
pub(super) trait ByteSource {
    /// Reads some bytes, blocking for at most `timeout`. Returns 0 at the end of the stream.
    fn read_with_timeout(&mut self, buffer: &mut [u8], timeout: Duration) -> io::Result<usize>;
}

impl ByteSource for &TcpStream {
    fn read_with_timeout(&mut self, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
        socket::read_with_timeout(self, buffer, timeout)
    }
}

/// The reason why no request could be read.
pub(super) enum ReadError {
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
pub(super) struct RequestReader<S> {
    pub(super) source: S,
    /// The input that has been read from `source`, but not consumed yet. It may include the start of the next request.
    pub(super) buffered: Vec<u8>,
}

impl<S: ByteSource> RequestReader<S> {
    /// Creates a reader. `buffered` is the input that has already been read from `source`.
    pub(super) fn new(source: S, buffered: Vec<u8>) -> RequestReader<S> {
        RequestReader { source, buffered }
    }

    /// Reads once into the buffer. If `limit` is used up, fails with a 408 and `timeout_message`.
    pub(super) fn fill(&mut self, limit: &mut WaitLimit, timeout_message: &str) -> Result<(), ReadError> {
        let mut buffer = [0; READ_BYTES];
        let count = match limit.read(|timeout| self.source.read_with_timeout(&mut buffer, timeout)) {
            Ok(0) => return Err(ReadError::Closed),
            Ok(count) => count,
            // Nothing was read. The caller's loop tries again.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            Err(error) if is_timeout(&error) => return reject(408, timeout_message),
            Err(_) => return Err(ReadError::Closed),
        };

        self.buffered.extend_from_slice(&buffer[..count]);
        Ok(())
    }

    /// Waits for the first byte of a request.
    pub(super) fn wait_for_request(&mut self) -> Result<(), ReadError> {
        let mut limit = WaitLimit::new(IDLE_TIMEOUT);
        // `limit` counts only the time spent waiting, so it would not end a fast stream of empty lines.
        let mut skipped_bytes = 0;
        while skipped_bytes <= MAX_HEAD {
            if self.buffered.starts_with(CRLF) {
                // Ignore empty lines before a request (RFC 9112 §2.2).
                self.buffered.drain(..CRLF.len());
                skipped_bytes += CRLF.len();
            } else if needs_more_for_crlf(&self.buffered) {
                // The buffer is empty, or has only a CR. An idle connection is closed without a response, so the
                // message for a timeout is never sent.
                let unused_message = "";
                self.fill(&mut limit, unused_message).map_err(|_| ReadError::Closed)?;
            } else {
                return Ok(());
            }
        }
        Err(ReadError::Closed)
    }

    /// Waits for the next request, and reads its head.
    pub(super) fn read_head(&mut self) -> Result<Head, ReadError> {
        self.wait_for_request()?;

        let mut limit = WaitLimit::new(HEAD_TIMEOUT);
        // The number of bytes that earlier iterations have searched for the end of the head.
        let mut scanned = 0;
        loop {
            let length = self.buffered.len().min(MAX_HEAD);
            let prefix = &self.buffered[..length];
            if let Some(end) = find_head_end(prefix, scanned)? {
                let head_bytes = self.split_front(end);
                let head = parse_head(&head_bytes)?;
                return Ok(head);
            }
            scanned = length;

            // The head is incomplete. Read more, unless it is already too long.
            let is_first_line_too_long = length > MAX_REQUEST_LINE && !prefix[..=MAX_REQUEST_LINE].contains(&b'\r');
            if is_first_line_too_long {
                return reject(414, format!("expected a request line of at most {MAX_REQUEST_LINE} bytes, got more"));
            }
            if length == MAX_HEAD {
                return reject(431, format!("expected at most {MAX_HEAD} bytes of header fields, got more"));
            }
            self.fill(&mut limit, "timed out reading the request headers")?;
        }
    }

    pub(super) fn read_body(&mut self, framing: Framing) -> Result<Vec<u8>, ReadError> {
        let mut limit = WaitLimit::new(BODY_TIMEOUT);
        match framing {
            Framing::Length(length) => self.read_exact(length, &mut limit),
            Framing::Chunked => self.read_chunked(&mut limit),
        }
    }

    fn read_exact(&mut self, length: usize, limit: &mut WaitLimit) -> Result<Vec<u8>, ReadError> {
        while self.buffered.len() < length {
            self.fill(limit, BODY_TIMEOUT_ERROR)?;
        }
        Ok(self.split_front(length))
    }

    /// Removes and returns the first `length` bytes. The result takes over the buffer's allocation, so that a
    /// connection does not keep a large buffer after a large body.
    fn split_front(&mut self, length: usize) -> Vec<u8> {
        // `split_off` leaves the front in `self.buffered`. `replace` returns the front, and stores the rest instead.
        let rest = self.buffered.split_off(length);
        std::mem::replace(&mut self.buffered, rest)
    }

    /// Reads a chunked body, and returns the data of all chunks.
    fn read_chunked(&mut self, limit: &mut WaitLimit) -> Result<Vec<u8>, ReadError> {
        let mut body = Vec::new();
        // The total length of the chunk-size lines and trailers so far.
        let mut overhead = 0;

        // Each chunk is a line with its size, then the data, then CR LF. The size 0 ends the chunks.
        loop {
            let size_line = self.read_chunk_line(limit, &mut overhead)?;
            let size = parse_chunk_size(&size_line)?;
            if size == 0 {
                break;
            }
            if size > MAX_BODY - body.len() {
                return reject(413, format!("expected a body of at most {MAX_BODY} bytes"));
            }

            let data = self.read_exact(size, limit)?;
            body.extend(data);

            let chunk_end = self.read_exact(CRLF.len(), limit)?;
            if chunk_end != CRLF {
                return bad_request("the length of a chunk differs from its declared size");
            }
        }

        // Trailers follow, up to an empty line. They have the syntax of headers, and are only validated.
        loop {
            let trailer = self.read_chunk_line(limit, &mut overhead)?;
            if trailer.is_empty() {
                return Ok(body);
            }
            parse_field(&trailer)?;
        }
    }

    /// Reads a chunk-size line or trailer, without its CR LF, and adds its length to `overhead`.
    fn read_chunk_line(&mut self, limit: &mut WaitLimit, overhead: &mut usize) -> Result<Vec<u8>, ReadError> {
        loop {
            let line_break =
                self.buffered.iter().take(MAX_CHUNK_LINE + 1).position(|byte| matches!(byte, b'\r' | b'\n'));
            // Without a line break, the whole buffer counts as the line so far.
            let line_length = line_break.unwrap_or(self.buffered.len());
            if line_length > MAX_CHUNK_LINE || *overhead > MAX_CHUNK_OVERHEAD {
                return bad_request("too much data between chunks");
            }

            let (line, after_line) = self.buffered.split_at(line_length);
            if after_line.starts_with(CRLF) {
                let line = line.to_vec();
                let consumed = line_length + CRLF.len();
                self.buffered.drain(..consumed);
                *overhead += consumed;
                return Ok(line);
            } else if needs_more_for_crlf(after_line) {
                self.fill(limit, BODY_TIMEOUT_ERROR)?;
            } else {
                return bad_request(LINE_ENDING_ERROR);
            }
        }
    }
}

/// Returns true for a read timeout, whose error kind differs between platforms.
fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Returns true if `bytes` is too short to tell whether it starts with CR LF.
fn needs_more_for_crlf(bytes: &[u8]) -> bool {
    bytes.is_empty() || bytes == b"\r"
}

/// Parses a chunk-size line, such as `1f3` or `1f3;name=value`. The part after `;` is ignored.
fn parse_chunk_size(line: &[u8]) -> Result<usize, HttpError> {
    const EXPECTED: &str = "expected the size of a chunk in up to 8 hexadecimal digits";

    let is_printable = line.iter().all(|byte| byte.is_ascii_graphic() || matches!(byte, b' ' | b'\t'));
    let digits = line.split(|byte| *byte == b';').next().unwrap_or_default();
    let has_valid_digits = digits.len() <= MAX_CHUNK_SIZE_DIGITS && digits.iter().all(u8::is_ascii_hexdigit);
    if !is_printable || !has_valid_digits {
        return bad_request(EXPECTED);
    }

    let digits = String::from_utf8_lossy(digits);
    match usize::from_str_radix(&digits, 16) {
        Ok(size) => Ok(size),
        Err(_) => bad_request(EXPECTED),
    }
}

/// Returns the offset after the empty line that ends the head, if any. The first `scanned` bytes are already checked.
fn find_head_end(bytes: &[u8], scanned: usize) -> Result<Option<usize>, HttpError> {
    // Check the last scanned byte again. If it is a CR, the byte after it had not arrived yet.
    let start = scanned.saturating_sub(1);

    for at in start..bytes.len() {
        // CR and LF are allowed only as a pair. A CR at the very end may still get its LF.
        let is_bare_cr = bytes[at] == b'\r' && bytes.get(at + 1).is_some_and(|next| *next != b'\n');
        let is_bare_lf = bytes[at] == b'\n' && !bytes[..at].ends_with(b"\r");
        if is_bare_cr || is_bare_lf {
            return bad_request(LINE_ENDING_ERROR);
        }

        if bytes[..=at].ends_with(b"\r\n\r\n") {
            return Ok(Some(at + 1));
        }
    }
    Ok(None)
}
