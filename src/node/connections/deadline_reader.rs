//! Enforces a deadline on each line read from an inbound connection, so that a sender who stops in the middle of a line
//! does not occupy the connection's thread forever. Only the time spent waiting for the sender counts.
//!
//! A client connection holds a [`Slot`], which is one of a limited number of places for clients. When all are taken, a
//! new connection evicts an idle one. A connection that gets no slot is served only if it comes from a peer.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::Duration;

use crate::node::limits::{HELLO_TIMEOUT, LINE_TIMEOUT, MESSAGE_TIMEOUT};
use crate::text::find_byte;
use crate::wire::slots::Slot;
use crate::wire::socket;
use crate::wire::wait_limit::WaitLimit;

/// A reader that times out within a line, but waits indefinitely between lines. Between lines the connection is idle,
/// and may be evicted to free its slot.
pub struct DeadlineReader<'a> {
    stream: &'a TcpStream,
    slot: Option<Slot>,
    /// Time allowed for a complete line, which is longer for peers. Each read is also limited to [`LINE_TIMEOUT`].
    line_timeout: Duration,
    /// The time left for the current line, or `None` between lines.
    limit: Option<WaitLimit>,
    /// Whether the socket currently has a read timeout.
    has_socket_timeout: bool,
}

impl<'a> DeadlineReader<'a> {
    /// Creates a reader. Without a slot, the first line must be a peer's handshake and arrive within [`HELLO_TIMEOUT`].
    pub fn new(stream: &'a TcpStream, slot: Option<Slot>) -> DeadlineReader<'a> {
        let limit = if slot.is_none() { Some(WaitLimit::new(HELLO_TIMEOUT)) } else { None };
        DeadlineReader { stream, slot, line_timeout: LINE_TIMEOUT, limit, has_socket_timeout: false }
    }

    pub fn slot(&self) -> Option<&Slot> {
        self.slot.as_ref()
    }

    /// Takes the connection's slot, to release it, or to hand the connection over to the HTTP server.
    pub fn take_slot(&mut self) -> Option<Slot> {
        self.slot.take()
    }

    /// Releases the client slot and switches to the longer timeout for peer messages.
    pub fn switch_to_peer(&mut self) {
        self.slot = None;
        self.line_timeout = MESSAGE_TIMEOUT;

        let is_within_line = self.limit.is_some();
        if is_within_line {
            self.limit = Some(WaitLimit::new(MESSAGE_TIMEOUT));
        }
    }

    /// Waits for the start of a line, without a timeout. Meanwhile, the connection may be evicted.
    fn read_between_lines(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_socket_timeout {
            socket::set_read_timeout(self.stream, None);
            self.has_socket_timeout = false;
        }
        let Some(slot) = &self.slot else { return self.stream.read(buffer) };

        slot.mark_idle();
        let count = self.stream.read(buffer)?;

        // `mark_busy` fails if the connection was evicted during the read.
        let has_kept_slot = slot.mark_busy();
        if !has_kept_slot {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(count)
    }

    /// Updates the limit after a read. For example, `sta` starts a line and sets a limit. Then `tu` keeps it, `s\nhe`
    /// sets a new one for the second line, and `lp\n` clears it.
    fn update_limit(&mut self, received: &[u8]) {
        if received.ends_with(b"\n") {
            self.limit = None;
            return;
        }

        let has_new_line_started = self.limit.is_none() || find_byte(received, b'\n').is_some();
        if has_new_line_started {
            self.limit = Some(WaitLimit::new(self.line_timeout));
        }
    }
}

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match &mut self.limit {
            None => self.read_between_lines(buffer)?,
            Some(limit) => {
                self.has_socket_timeout = true;
                limit.read(|timeout| socket::read_with_timeout(self.stream, buffer, timeout.min(LINE_TIMEOUT)))?
            }
        };

        self.update_limit(&buffer[..count]);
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
        reader.limit = None;
        client.write_all(b"one\ntwo")?;
        reader.read_exact(&mut buffer[..7])?;
        assert!(reader.limit.is_some(), "\"two\" is an incomplete line");
        client.write_all(b"!\n")?;
        reader.read_exact(&mut buffer[..2])?;
        assert_eq!(reader.limit, None, "there is no deadline between lines");

        // This comes last, because on Windows a socket must not be used again after a timeout.
        let mut reader = DeadlineReader::new(&stream, None);
        reader.limit = Some(WaitLimit::new(Duration::from_millis(30)));
        client.write_all(b"begun")?;
        reader.read_exact(&mut buffer[..5])?;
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
        reader.read_exact(&mut buffer[..13])?;
        reader.switch_to_peer();
        let limit = reader.limit;
        assert!(limit > Some(WaitLimit::new(LINE_TIMEOUT)), "a peer gets more time than a client");
        // Further bytes do not extend the deadline.
        let limit = Some(WaitLimit::new(MESSAGE_TIMEOUT / 2));
        reader.limit = limit;
        client.write_all(b"x")?;
        reader.read_exact(&mut buffer[..1])?;
        assert!(reader.limit <= limit);
        assert_eq!(stream.read_timeout()?, Some(LINE_TIMEOUT), "each single read has a shorter timeout");
        client.write_all(b"x\nnext")?;
        reader.read_exact(&mut buffer[..6])?;
        assert!(reader.limit > limit, "the next message has its own deadline");
        reader.limit = Some(WaitLimit::new(Duration::ZERO));
        client.write_all(b"x")?;
        assert!(reader.read(&mut buffer).is_err_and(|error| is_transient(&error)), "a late byte must not be read");
        Ok(())
    }
}
