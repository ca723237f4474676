//! A TCP stream whose reads and writes have a timeout, and which remains usable after a timeout.
//!
//! On Windows, a blocking socket is unusable after a timeout (`socket::is_timeout_fatal`). There, the stream polls a
//! non-blocking socket instead.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::wire::socket;

const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Stream {
    socket: TcpStream,
    read_timeout: Duration,
    write_timeout: Duration,
}

impl Stream {
    pub fn new(socket: TcpStream, timeout: Duration) -> Stream {
        // `set_nonblocking` fails only for an invalid file descriptor.
        let _ = socket.set_nonblocking(socket::is_timeout_fatal());
        socket::set_nodelay(&socket);
        socket::set_read_timeout(&socket, Some(timeout));
        socket::set_write_timeout(&socket, timeout);
        Stream { socket, read_timeout: timeout, write_timeout: timeout }
    }

    pub fn set_read_timeout(&mut self, timeout: Duration) {
        if std::mem::replace(&mut self.read_timeout, timeout) != timeout {
            socket::set_read_timeout(&self.socket, Some(timeout));
        }
    }

    pub fn set_write_timeout(&mut self, timeout: Duration) {
        if std::mem::replace(&mut self.write_timeout, timeout) != timeout {
            socket::set_write_timeout(&self.socket, timeout);
        }
    }

    /// Returns whether the connection is open and has nothing to read.
    pub fn is_idle(&self) -> bool {
        let peeked = self.socket.set_nonblocking(true).and_then(|()| self.socket.peek(&mut [0]));
        let would_block = matches!(peeked, Err(error) if error.kind() == io::ErrorKind::WouldBlock);
        self.socket.set_nonblocking(socket::is_timeout_fatal()).is_ok() && would_block
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        poll(self.read_timeout, || self.socket.read(buffer))
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        poll(self.write_timeout, || self.socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Retries `operation` while it returns `WouldBlock`, until `timeout` has passed. The sleep interval starts short, to
/// detect a fast reply quickly, and grows with the elapsed time. A blocking socket applies the timeout itself, so
/// `operation` is then called only once.
fn poll(timeout: Duration, mut operation: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    let started_at = Instant::now();
    loop {
        match operation() {
            Err(error)
                if error.kind() == io::ErrorKind::WouldBlock
                    && socket::is_timeout_fatal()
                    && started_at.elapsed() < timeout =>
            {
                thread::sleep(MAX_POLL_INTERVAL.min(started_at.elapsed() / 4));
            }
            result => return result,
        }
    }
}
