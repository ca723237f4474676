//! Enforces a deadline on each line read from an inbound connection, so that a sender who stops in the middle of a line
//! does not occupy the connection's thread forever.
//!
//! A client connection holds a [`Slot`], which is one of a limited number of places for clients. When all are taken, a
//! new connection evicts an idle one. A connection that gets no slot is served only if it comes from a peer.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::node::limits::{HELLO_TIMEOUT, LINE_TIMEOUT, MESSAGE_TIMEOUT};
use crate::wire::slots::Slot;
use crate::wire::socket;

/// A reader that times out within a line, but waits indefinitely between lines. Between lines the connection is idle,
/// and may be evicted to free its slot.
pub struct DeadlineReader<'a> {
    stream: &'a TcpStream,
    slot: Option<Slot>,
    /// Time allowed for a complete line, which is longer for peers. Each read is also limited to [`LINE_TIMEOUT`].
    line_timeout: Duration,
    /// Deadline for the current line, or `None` between lines.
    deadline: Option<Instant>,
    /// Whether the socket currently has a read timeout.
    has_socket_timeout: bool,
}

impl<'a> DeadlineReader<'a> {
    /// Creates a reader. Without a slot, the first line must be a peer's handshake and arrive within [`HELLO_TIMEOUT`].
    pub fn new(stream: &'a TcpStream, slot: Option<Slot>) -> DeadlineReader<'a> {
        let deadline = if slot.is_none() { Some(Instant::now() + HELLO_TIMEOUT) } else { None };
        DeadlineReader { stream, slot, line_timeout: LINE_TIMEOUT, deadline, has_socket_timeout: false }
    }

    /// Takes the connection's slot, for handing the connection over to the HTTP server.
    pub fn take_slot(&mut self) -> Option<Slot> {
        self.slot.take()
    }

    /// Releases the client slot and switches to the longer timeout for peer messages.
    pub fn switch_to_peer(&mut self) {
        self.slot = None;
        self.line_timeout = MESSAGE_TIMEOUT;

        let is_within_line = self.deadline.is_some();
        if is_within_line {
            self.deadline = Some(Instant::now() + MESSAGE_TIMEOUT);
        }
    }

    /// Sets the socket's timeout for the next read, or removes it between lines. Fails if the deadline has passed.
    fn update_socket_timeout(&mut self) -> io::Result<()> {
        if let Some(deadline) = self.deadline {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }

            let timeout = remaining.min(LINE_TIMEOUT);
            socket::set_read_timeout(self.stream, Some(timeout));
            self.has_socket_timeout = true;
        } else if self.has_socket_timeout {
            socket::set_read_timeout(self.stream, None);
            self.has_socket_timeout = false;
        }
        Ok(())
    }

    /// Updates the deadline after a read. For example, `sta` starts a line and sets a deadline. Then `tu` keeps it,
    /// `s\nhe` sets a new one for the second line, and `lp\n` clears it.
    fn update_deadline(&mut self, received: &[u8]) {
        if received.ends_with(b"\n") {
            self.deadline = None;
            return;
        }

        let has_new_line_started = self.deadline.is_none() || received.contains(&b'\n');
        if has_new_line_started {
            self.deadline = Some(Instant::now() + self.line_timeout);
        }
    }
}

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.update_socket_timeout()?;

        // While the connection waits between lines, it may be evicted.
        let is_between_lines = self.deadline.is_none();
        if is_between_lines && let Some(slot) = &self.slot {
            slot.mark_idle();
        }

        let count = match self.stream.read(buffer) {
            Ok(count) => count,
            Err(error) => {
                // After a timeout, let the deadline expire now, so that all later reads fail too. On Windows, they
                // could otherwise miss bytes.
                if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) {
                    self.deadline = Some(Instant::now());
                }
                return Err(error);
            }
        };

        if is_between_lines && let Some(slot) = &self.slot {
            // `mark_busy` fails if the connection was evicted during the read.
            let has_kept_slot = slot.mark_busy();
            if !has_kept_slot {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }

        self.update_deadline(&buffer[..count]);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::sockets::is_transient;
    use std::io::Write;
    use std::net::TcpListener;

    #[test]
    fn times_out_only_within_a_line() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        let (stream, _) = listener.accept()?;
        let mut buffer = [0; 64];

        let mut reader = DeadlineReader::new(&stream, None);
        reader.deadline = None;
        client.write_all(b"one\ntwo")?;
        assert_eq!(reader.read(&mut buffer)?, 7);
        assert!(reader.deadline.is_some_and(|deadline| deadline > Instant::now()), "\"two\" is an incomplete line");
        client.write_all(b"!\n")?;
        assert_eq!(reader.read(&mut buffer)?, 2);
        assert_eq!(reader.deadline, None, "there is no deadline between lines");

        // This comes last, because on Windows a socket must not be used again after a timeout.
        let mut reader = DeadlineReader::new(&stream, None);
        reader.deadline = Some(Instant::now() + Duration::from_millis(30));
        client.write_all(b"begun")?;
        assert_eq!(reader.read(&mut buffer)?, 5);
        assert!(reader.read(&mut buffer).is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof));
        Ok(())
    }

    #[test]
    fn slow_peer_message_has_a_deadline() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        let (stream, _) = listener.accept()?;
        let mut buffer = [0; 64];
        let mut reader = DeadlineReader::new(&stream, None);
        client.write_all(b"hello\nappend-")?;
        assert_eq!(reader.read(&mut buffer)?, 13);
        reader.switch_to_peer();
        let deadline = reader.deadline;
        assert!(deadline > Some(Instant::now() + LINE_TIMEOUT), "a peer gets more time than a client");
        // Further bytes do not extend the deadline.
        client.write_all(b"x")?;
        assert_eq!(reader.read(&mut buffer)?, 1);
        assert_eq!(reader.deadline, deadline);
        assert_eq!(stream.read_timeout()?, Some(LINE_TIMEOUT), "each single read has a shorter timeout");
        client.write_all(b"x\nnext")?;
        assert_eq!(reader.read(&mut buffer)?, 6);
        assert!(reader.deadline > deadline, "the next message has its own deadline");
        reader.deadline = Some(Instant::now());
        client.write_all(b"x")?;
        assert!(reader.read(&mut buffer).is_err_and(|error| is_transient(&error)), "a late byte must not be read");
        Ok(())
    }
}
