//! Helpers for writing to sockets whose other end reads slowly or not at all.

use std::io::{self, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::limits::{LOOP_WRITE, WRITE_LOOK};

/// Writes all of `text`, retrying while the socket is full.
///
/// `should_retry` receives the time since the last progress, which is zero after a partial write. The socket's write
/// timeout is [`LOOP_WRITE_TIMEOUT`] before the call and after a successful one.
pub fn write_patiently(mut stream: &TcpStream, text: &str, is_worth_it: impl Fn(Duration) -> bool) -> io::Result<()> {
    let (mut rest, mut taken) = (text.as_bytes(), Instant::now());
    let mut slow = false;
    while !rest.is_empty() {
        let full = match stream.write(rest) {
            Ok(count) if count == rest.len() => break,
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => {
                (rest, taken) = (&rest[count..], Instant::now());
                Duration::ZERO
            }
            Err(error) if is_slow(&error) => taken.elapsed(),
            Err(error) => return Err(error),
        };
        if !is_worth_it(full) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if !std::mem::replace(&mut slow, true) {
            stream.set_write_timeout(Some(WRITE_LOOK))?;
        }
    }
    if slow { stream.set_write_timeout(Some(LOOP_WRITE)) } else { Ok(()) }
}

/// Returns whether a read or write timed out or was interrupted. Platforms report timeouts with different kinds.
pub fn is_slow(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted)
}
