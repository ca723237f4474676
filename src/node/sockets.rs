//! Helpers for writing to sockets whose other end reads slowly or not at all.
//!
//! The raft loop must not block on such a socket. It calls [`try_write`], which gives up after a short timeout, and
//! leaves the rest to another thread. That thread calls [`write_with_retry`].
//!
//! On Windows, a socket cannot be used again after a timeout (`socket::is_timeout_fatal`). There, the raft loop writes
//! nothing itself, and the other threads use one long timeout, after which the connection is closed.
//!
//! A partial write can end inside a character, so these functions take and return bytes, not strings.

use std::io::{self, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::limits::{CLIENT_STALL_TIMEOUT, LOOP_WRITE_TIMEOUT, REPLY_FLUSH_BYTES, WRITE_POLL_INTERVAL};
use crate::wire::socket;

/// Writes as much of `bytes` as the socket accepts within [`LOOP_WRITE_TIMEOUT`], and returns the rest.
pub fn try_write(mut stream: &TcpStream, bytes: &[u8]) -> io::Result<Vec<u8>> {
    if socket::is_timeout_fatal() {
        // Write nothing, so all bytes are left.
        return Ok(bytes.to_vec());
    }

    let written = match stream.write(bytes) {
        Ok(count) => count,
        Err(error) if is_transient(&error) => 0,
        Err(error) => return Err(error),
    };
    Ok(bytes[written..].to_vec())
}

/// Writes all of `bytes`, retrying while the socket is full.
///
/// Whenever the write is incomplete, `should_retry` decides whether to continue. It receives the time since the last
/// progress, which is zero after a partial write.
///
/// The socket's write timeout must be [`LOOP_WRITE_TIMEOUT`] on entry. Retries need not be that frequent, so
/// the timeout is raised for them, and restored on success.
pub fn write_with_retry(
    mut stream: &TcpStream,
    bytes: &[u8],
    should_retry: impl Fn(Duration) -> bool,
) -> io::Result<()> {
    if socket::is_timeout_fatal() {
        return write_with_long_timeout(stream, bytes, should_retry);
    }

    let mut rest = bytes;
    let mut last_progress = Instant::now();
    let mut timeout_raised = false;

    while !rest.is_empty() {
        let stalled_for = match stream.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) if count == rest.len() => break,
            Ok(count) => {
                rest = &rest[count..];
                last_progress = Instant::now();
                Duration::ZERO
            }
            Err(error) if is_transient(&error) => last_progress.elapsed(),
            Err(error) => return Err(error),
        };

        if !should_retry(stalled_for) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if !timeout_raised {
            socket::set_write_timeout(stream, WRITE_POLL_INTERVAL);
            timeout_raised = true;
        }
    }

    if timeout_raised {
        socket::set_write_timeout(stream, LOOP_WRITE_TIMEOUT);
    }
    Ok(())
}

/// Implements [`write_with_retry`] on a platform where a timeout breaks the socket.
fn write_with_long_timeout(
    mut stream: &TcpStream,
    bytes: &[u8],
    should_retry: impl Fn(Duration) -> bool,
) -> io::Result<()> {
    socket::set_write_timeout(stream, CLIENT_STALL_TIMEOUT);

    // Write in pieces, so that the timeout limits a stall and not the whole transfer.
    for piece in bytes.chunks(REPLY_FLUSH_BYTES) {
        // No write is in progress here, so the time without progress is zero.
        if !should_retry(Duration::ZERO) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        stream.write_all(piece)?;
    }
    Ok(())
}

/// Returns whether a read or write timed out or was interrupted. The `ErrorKind` of a timeout depends on the platform.
pub fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted)
}
