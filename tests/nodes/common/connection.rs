//! A raw connection to a node.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::PATIENCE;

pub struct Connection {
    pub stream: TcpStream,
    pub reader: BufReader<TcpStream>,
}

impl Connection {
    pub fn open(address: SocketAddr) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        stream.set_nodelay(true)?;
        Ok(Connection { reader: BufReader::new(stream.try_clone()?), stream })
    }

    /// Sends lines; adds the last newline if it is missing.
    pub fn send(&mut self, lines: &str) -> io::Result<()> {
        let end = if lines.ends_with('\n') { "" } else { "\n" };
        self.stream.write_all(format!("{lines}{end}").as_bytes())
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// The next line, without its newline; empty at the end of the stream.
    pub fn line(&mut self) -> io::Result<String> {
        Ok(self.whole_line()?.trim_end_matches('\n').to_string())
    }

    /// The next line with its newline; without one if the stream ended in the middle of it.
    pub fn whole_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.reader.read_line(&mut line)?;
        Ok(line)
    }
}

/// Runs `read` while another thread sends one byte in each `interval`. A loop of short reads would not do: on Windows a
/// socket must not be used again after a timeout.
pub fn while_trickling<T>(mut stream: &TcpStream, interval: Duration, read: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_stop_on_drop, stopped) = channel::<()>();
        scope.spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) && stream.write_all(b"x").is_ok() {}
        });
        read()
    })
}
