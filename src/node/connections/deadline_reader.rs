//! Enforces a deadline on each line read from an inbound connection.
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
    timeout_set: bool,
}

impl<'a> DeadlineReader<'a> {
    /// Creates a reader. Without a slot, the first line must be a peer's handshake and arrive within [`HELLO_TIMEOUT`].
    pub fn new(stream: &'a TcpStream, slot: Option<Slot>) -> DeadlineReader<'a> {
        let deadline = slot.is_none().then(|| Instant::now() + HELLO_TIMEOUT);
        DeadlineReader { stream, slot, line_timeout: LINE_TIMEOUT, deadline, timeout_set: false }
    }

    /// Takes the connection's slot, for handing the connection over to another handler.
    pub fn take_slot(&mut self) -> Option<Slot> {
        self.slot.take()
    }

    /// Releases the client slot and switches to the longer timeout for peer messages.
    pub fn switch_to_peer(&mut self) {
        (self.slot, self.line_timeout) = (None, MESSAGE_TIMEOUT);
        self.deadline = self.deadline.map(|_| Instant::now() + MESSAGE_TIMEOUT);
    }
}

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining =
            self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()).min(LINE_TIMEOUT));
        if remaining.is_some_and(|remaining| remaining.is_zero()) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if self.timeout_set || remaining.is_some() {
            socket::set_read_timeout(self.stream, remaining);
            self.timeout_set = remaining.is_some();
        }
        let idle_slot = self.slot.as_ref().filter(|_| remaining.is_none());
        idle_slot.inspect(|slot| slot.mark_idle());
        let count = (&mut &*self.stream).read(buffer).inspect_err(|error| {
            // A timeout is final, because on Windows another read could miss bytes.
            if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) {
                self.deadline = Some(Instant::now());
            }
        })?;
        // `mark_busy` fails if the connection was evicted during the read.
        if idle_slot.is_some_and(|slot| !slot.mark_busy()) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        // Clear the deadline at the end of a line, keep it within a line, and reset it when a new line starts.
        let bytes = &buffer[..count];
        self.deadline = match self.deadline {
            _ if bytes.ends_with(b"\n") => None,
            Some(deadline) if !bytes.contains(&b'\n') => Some(deadline),
            _ => Some(Instant::now() + self.line_timeout),
        };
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
