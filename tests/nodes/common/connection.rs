//! A line-based TCP connection to a node, with timeouts.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::TEST_TIMEOUT;

/// Reads and writes through one socket. A clone for writing would be a second open file, but some tests have dozens of
/// connections, and macOS allows only 256 open files by default.
pub struct Connection {
    pub reader: BufReader<TcpStream>,
}

impl Connection {
    pub fn open(address: SocketAddr) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.set_read_timeout(Some(TEST_TIMEOUT))?;
        stream.set_write_timeout(Some(TEST_TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(Connection { reader: BufReader::new(stream) })
    }

    pub fn stream(&self) -> &TcpStream {
        self.reader.get_ref()
    }

    /// Sends one or more lines, and adds the final newline if it is missing.
    pub fn send(&mut self, lines: &str) -> io::Result<()> {
        let missing_newline = if lines.ends_with('\n') { "" } else { "\n" };
        self.stream().write_all(format!("{lines}{missing_newline}").as_bytes())
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream().write_all(bytes)
    }

    /// Reads the next line, without its newline. Returns an empty string at the end of the stream.
    pub fn read_line(&mut self) -> io::Result<String> {
        Ok(self.read_line_with_newline()?.trim_end_matches('\n').to_string())
    }

    /// Reads the next line, including its newline. The newline is missing if the stream ends within the line.
    pub fn read_line_with_newline(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.reader.read_line(&mut line)?;
        Ok(line)
    }
}

/// Calls `read`, while another thread writes one byte to `stream` per `interval`. This imitates a client that is
/// too slow to finish its request.
///
/// A single thread would have to alternate between writes and reads that time out. That fails on Windows, where a
/// socket must not be used after a timeout.
pub fn while_sending_slowly<T>(mut stream: &TcpStream, interval: Duration, read: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        // Nothing is sent on this channel. It disconnects when `read` has returned, which stops the writing thread.
        let (_stop_on_drop, stop_signal) = channel::<()>();
        scope.spawn(move || {
            // Sleep for `interval`, but wake up and stop as soon as the channel disconnects.
            while stop_signal.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                if stream.write_all(b"x").is_err() {
                    break;
                }
            }
        });
        read()
    })
}
