//! A TCP stream whose reads and writes have a timeout.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use raft_lab::wire::socket;

pub struct Stream {
    socket: TcpStream,
    read_timeout: Duration,
    write_timeout: Duration,
}

impl Stream {
    pub fn new(socket: TcpStream, timeout: Duration) -> Stream {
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
        self.socket.set_nonblocking(false).is_ok() && would_block
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.read(buffer)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
