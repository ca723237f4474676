//! A TCP stream whose reads and writes have a timeout, and which remains usable after a timeout.
//!
//! Normally the socket is blocking, and applies the timeouts itself. On Windows, a blocking socket is unusable after a
//! timeout, so the stream polls a non-blocking socket instead. [`socket::is_timeout_fatal`] is true in that case.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::wire::socket;

/// The longest sleep between two attempts on a non-blocking socket.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Stream {
    tcp: TcpStream,
    read_timeout: Duration,
    write_timeout: Duration,
}

impl Stream {
    pub fn new(tcp: TcpStream, timeout: Duration) -> Stream {
        // `set_nonblocking` fails only for an invalid file descriptor.
        let _ = tcp.set_nonblocking(socket::is_timeout_fatal());

        socket::set_nodelay(&tcp);
        socket::set_read_timeout(&tcp, Some(timeout));
        socket::set_write_timeout(&tcp, timeout);
        Stream { tcp, read_timeout: timeout, write_timeout: timeout }
    }

    pub fn set_read_timeout(&mut self, timeout: Duration) {
        if self.read_timeout != timeout {
            self.read_timeout = timeout;
            socket::set_read_timeout(&self.tcp, Some(timeout));
        }
    }

    pub fn set_write_timeout(&mut self, timeout: Duration) {
        if self.write_timeout != timeout {
            self.write_timeout = timeout;
            socket::set_write_timeout(&self.tcp, timeout);
        }
    }

    /// Returns whether the connection is open and has nothing to read.
    pub fn is_idle(&self) -> bool {
        let peeked = self.peek_without_blocking();
        let mode_restored = self.tcp.set_nonblocking(socket::is_timeout_fatal());

        // On a closed connection, the peek would have returned zero bytes or another error.
        would_block(&peeked) && mode_restored.is_ok()
    }

    /// Peeks at the next byte. Leaves the socket non-blocking.
    fn peek_without_blocking(&self) -> io::Result<usize> {
        self.tcp.set_nonblocking(true)?;
        let mut next_byte = [0];
        self.tcp.peek(&mut next_byte)
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        with_timeout(self.read_timeout, || self.tcp.read(buffer))
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        with_timeout(self.write_timeout, || self.tcp.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs a read or a write. On a non-blocking socket, retries it while it returns `WouldBlock`, until `timeout` has
/// passed. Returns the last result.
fn with_timeout(timeout: Duration, mut operation: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    if !socket::is_timeout_fatal() {
        // The socket is blocking, and applies the timeout itself.
        return operation();
    }

    let started_at = Instant::now();
    loop {
        let result = operation();
        let elapsed = started_at.elapsed();
        if !would_block(&result) || elapsed >= timeout {
            return result;
        }

        // The interval starts short, to detect a fast reply quickly, and grows with the elapsed time.
        let interval = (elapsed / 4).min(MAX_POLL_INTERVAL);
        thread::sleep(interval);
    }
}

fn would_block(result: &io::Result<usize>) -> bool {
    matches!(result, Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}
