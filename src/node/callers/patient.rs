//! Enforces a deadline on each line read from an inbound connection.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::node::limits::{HELLO_TIMEOUT, LINE_TIMEOUT, MESSAGE_TIMEOUT};
use crate::wire::slots::Slot;

/// A reader that times out within a line, but waits indefinitely between lines. Between lines the connection is idle,
/// and may be evicted to free its slot.
pub struct Patient<'a> {
    stream: &'a TcpStream,
    slot: Option<Slot>,
    /// Time allowed for a complete line, which is longer for peers. Each read is also limited to [`LINE_TIMEOUT`].
    longest: Duration,
    /// Deadline for the current line, or `None` between lines.
    whole_by: Option<Instant>,
    timeout_set: bool,
}

impl<'a> Patient<'a> {
    /// Creates a reader. Without a slot, the first line must arrive within [`HELLO_TIMEOUT`].
    pub fn new(stream: &'a TcpStream, slot: Option<Slot>) -> Patient<'a> {
        let whole_by = slot.is_none().then(|| Instant::now() + HELLO_TIMEOUT);
        Patient { stream, slot, longest: LINE_TIMEOUT, whole_by, timeout_set: false }
    }

    /// Takes the connection's slot, for handing the connection over to another handler.
    pub fn give_slot(&mut self) -> Option<Slot> {
        self.slot.take()
    }

    /// Releases the client slot and switches to the longer timeout for peer messages.
    pub fn becomes_a_peer(&mut self) {
        (self.slot, self.longest) = (None, MESSAGE_TIMEOUT);
        self.whole_by = self.whole_by.map(|_| Instant::now() + MESSAGE_TIMEOUT);
    }
}

impl Read for Patient<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.whole_by.map(|whole_by| whole_by.saturating_duration_since(Instant::now()).min(LINE_TIMEOUT));
        if left.is_some_and(|left| left.is_zero()) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if self.timeout_set || left.is_some() {
            self.stream.set_read_timeout(left)?;
            self.timeout_set = left.is_some();
        }
        let idle = self.slot.as_ref().filter(|_| left.is_none());
        idle.inspect(|slot| slot.idle());
        let count = (&mut &*self.stream).read(buffer)?;
        if idle.is_some_and(|slot| !slot.busy()) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        // Clear the deadline at the end of a line, keep it within a line, and reset it when a new line starts.
        let bytes = &buffer[..count];
        self.whole_by = match self.whole_by {
            _ if bytes.ends_with(b"\n") => None,
            Some(whole_by) if !bytes.contains(&b'\n') => Some(whole_by),
            _ => Some(Instant::now() + self.longest),
        };
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::sockets::is_slow;
    use std::io::Write;
    use std::net::TcpListener;

    #[test]
    fn patience_ends_in_the_middle_of_a_line_only() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut caller = TcpStream::connect(listener.local_addr()?)?;
        let (stream, _) = listener.accept()?;
        let mut buffer = [0; 64];

        let mut patient = Patient::new(&stream, None);
        patient.whole_by = Some(Instant::now() + Duration::from_millis(30));
        caller.write_all(b"begun")?;
        assert_eq!(patient.read(&mut buffer)?, 5);
        assert!(patient.read(&mut buffer).is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof));

        let mut patient = Patient::new(&stream, None);
        patient.whole_by = None;
        caller.write_all(b"one\ntwo")?;
        assert_eq!(patient.read(&mut buffer)?, 7);
        assert!(patient.whole_by.is_some_and(|whole_by| whole_by > Instant::now()), "\"two\" has begun");
        caller.write_all(b"!\n")?;
        assert_eq!(patient.read(&mut buffer)?, 2);
        assert_eq!(patient.whole_by, None, "between lines it waits for ever");
        Ok(())
    }

    #[test]
    fn a_message_of_a_peer_that_trickles_in_has_an_end() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut caller = TcpStream::connect(listener.local_addr()?)?;
        let (stream, _) = listener.accept()?;
        let mut buffer = [0; 64];
        let mut patient = Patient::new(&stream, None);
        caller.write_all(b"hello\nappend-")?;
        assert_eq!(patient.read(&mut buffer)?, 13);
        patient.becomes_a_peer();
        let whole_by = patient.whole_by;
        assert!(whole_by > Some(Instant::now() + LINE_TIMEOUT), "it may take longer than a client's line");
        // Further bytes do not extend the deadline.
        caller.write_all(b"x")?;
        assert_eq!(patient.read(&mut buffer)?, 1);
        assert_eq!(patient.whole_by, whole_by);
        assert_eq!(stream.read_timeout()?, Some(LINE_TIMEOUT), "silence ends it sooner");
        patient.whole_by = Some(Instant::now() + Duration::from_millis(30));
        caller.write_all(b"x")?;
        assert_eq!(patient.read(&mut buffer)?, 1);
        assert!(patient.read(&mut buffer).is_err_and(|error| is_slow(&error)));
        caller.write_all(b"x\nnext")?;
        patient.whole_by = whole_by;
        assert_eq!(patient.read(&mut buffer)?, 6);
        assert!(patient.whole_by > whole_by, "the next message has its own time");
        Ok(())
    }
}
