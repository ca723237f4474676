//! Helpers for writing to sockets whose other end reads slowly or not at all.

use std::io::{self, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::limits::{LOOP_WRITE_TIMEOUT, WRITE_POLL_INTERVAL};
use crate::wire::socket;

/// Writes all of `text`, retrying while the socket is full.
///
/// Whenever the write is incomplete, `should_retry` decides whether to continue. It receives the time since the last
/// progress, which is zero after a partial write.
///
/// The socket's write timeout must be [`LOOP_WRITE_TIMEOUT`] on entry. It is raised for the retries, and restored on
/// success.
pub fn write_with_retry(mut stream: &TcpStream, text: &str, should_retry: impl Fn(Duration) -> bool) -> io::Result<()> {
    let (mut rest, mut last_progress) = (text.as_bytes(), Instant::now());
    let mut timeout_raised = false;
    while !rest.is_empty() {
        let stalled_for = match stream.write(rest) {
            Ok(count) if count == rest.len() => break,
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => {
                (rest, last_progress) = (&rest[count..], Instant::now());
                Duration::ZERO
            }
            Err(error) if is_transient(&error) => last_progress.elapsed(),
            Err(error) => return Err(error),
        };
        if !should_retry(stalled_for) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if !std::mem::replace(&mut timeout_raised, true) {
            socket::set_write_timeout(stream, WRITE_POLL_INTERVAL);
        }
    }
    if timeout_raised {
        socket::set_write_timeout(stream, LOOP_WRITE_TIMEOUT);
    }
    Ok(())
}

/// Returns whether a read or write timed out or was interrupted. The `ErrorKind` of a timeout depends on the platform.
pub fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted)
}
