//! A TCP connection to a single node, with timeouts on all operations.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::lines::{Line, LineError, LineReader};

use crate::net::stream::Stream;
use crate::net::thread::start_thread;

/// The shortest time-out of a socket: zero is not allowed.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const IPV6_HINT: &str = "the name has only IPv6 addresses, but without --listen a node listens on 0.0.0.0";

pub struct Connection {
    lines: LineReader<Stream>,
    /// What [`Connection::poll`] has not written yet.
    write_buf: VecDeque<u8>,
    /// How many bytes of the next line the caller knows of.
    partial_len: usize,
    /// The limit within which it was opened. Short requests get the same.
    pub request_timeout: Duration,
}

impl Connection {
    /// Connects to `host:port`. The name is resolved again each time. The error does not name the address.
    pub fn open(address: &str, timeout: Duration) -> Result<Connection, NoAnswer> {
        let timeout = timeout.max(MIN_TIMEOUT);
        let deadline = Instant::now() + timeout;
        let addresses = resolve(address, timeout)?;
        let is_ipv6_name = !address.starts_with('[') && addresses.iter().all(SocketAddr::is_ipv6);
        let socket = connect(addresses, deadline).map_err(|error| match error.why {
            Why::Refused if is_ipv6_name => NoAnswer { words: format!("{error} ({IPV6_HINT})"), ..error },
            _ => error,
        })?;
        let lines = LineReader::new(Stream::new(socket, timeout));
        Ok(Connection { lines, write_buf: VecDeque::new(), partial_len: 0, request_timeout: timeout })
    }

    /// Sends requests; the answers come in the same order.
    pub fn send<'a>(&mut self, requests: impl IntoIterator<Item = &'a Request>) -> Result<(), NoAnswer> {
        self.send_lines(&encode(requests))
    }

    pub fn send_lines(&mut self, lines: &str) -> Result<(), NoAnswer> {
        self.lines.stream().write_all(lines.as_bytes()).map_err(|error| classify_error(&error))
    }

    /// Sends requests, and waits a moment for the next line of an answer. A node that reads slowly is no error here:
    /// the next call sends the rest.
    pub fn poll(&mut self, requests: &[Request], timeout: Duration) -> Result<Option<Answer>, NoAnswer> {
        self.write_buf.extend(encode(requests).as_bytes());
        if !self.write_buf.is_empty() {
            self.lines.stream().set_write_timeout(timeout);
            match self.lines.stream().write(self.write_buf.make_contiguous()) {
                Ok(count) => drop(self.write_buf.drain(..count)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if classify_error(&error).why == Why::Silent => {}
                Err(error) => return Err(classify_error(&error)),
            }
        }
        let timeout = if self.write_buf.is_empty() { timeout } else { MIN_TIMEOUT };
        self.receive_line(timeout)?.map(decode).transpose()
    }

    /// The next line of an answer.
    pub fn receive(&mut self, timeout: Duration) -> Result<Answer, NoAnswer> {
        decode(self.receive_line(timeout)?.ok_or(Why::Silent)?)
    }

    /// The next line as it came; `None` if the node is silent for this time.
    pub fn receive_line(&mut self, timeout: Duration) -> Result<Option<&str>, NoAnswer> {
        self.lines.stream().set_read_timeout(timeout);
        let error = match self.lines.read() {
            Ok(Line::Complete(line)) => {
                self.partial_len = 0;
                return Ok(Some(line));
            }
            Ok(Line::End) | Err(LineError::Cut) => Why::Closed.into(),
            Err(LineError::Io(error)) => classify_error(&error),
            Err(error) => format!("invalid answer: {error}").into(),
        };
        if error.why == Why::Silent { Ok(None) } else { Err(error) }
    }

    /// Whether the next answer is there already.
    pub fn has_line(&mut self) -> bool {
        self.lines.has_line()
    }

    /// Has the next line grown since the last call?
    pub fn partial_line_grew(&mut self) -> bool {
        std::mem::replace(&mut self.partial_len, self.lines.buffered().len()) < self.partial_len
    }

    /// Call this before a new request: is the connection still open, and is nothing left to read? If not, the request
    /// would get no answer, or that of another request.
    pub fn is_idle(&mut self) -> bool {
        self.lines.stream().is_idle() && !self.has_line()
    }

    /// One request, one line of answer.
    pub fn request(&mut self, request: &Request, timeout: Duration) -> Result<Answer, NoAnswer> {
        self.send([request])?;
        self.receive(timeout)
    }
}

/// Tries the IPv4 addresses first. By default a node listens only there, and Windows takes 2 s to refuse a connection.
fn connect(mut addresses: Vec<SocketAddr>, deadline: Instant) -> Result<TcpStream, NoAnswer> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    let mut errors = Vec::new();
    for address in &addresses {
        // A remote address may never answer, so it gets only its share of the time.
        let share_count = if address.ip().is_loopback() { 1 } else { addresses.len() - errors.len() };
        let timeout = deadline.saturating_duration_since(Instant::now()) / share_count as u32;
        match TcpStream::connect_timeout(address, timeout.max(MIN_TIMEOUT)) {
            Ok(socket) => return Ok(socket),
            Err(error) => errors.push(classify_error(&error)),
        }
    }
    // A refusal says the most: the host is reachable, and the node is not running.
    Err(errors.into_iter().min_by_key(|error| error.why != Why::Refused).unwrap_or(Why::NoSuchName.into()))
}

fn encode<'a>(requests: impl IntoIterator<Item = &'a Request>) -> String {
    let mut lines = String::new();
    for request in requests {
        request.encode(&mut lines);
        lines.push('\n');
    }
    lines
}

fn decode(line: &str) -> Result<Answer, NoAnswer> {
    Answer::decode(line).map_err(|error| format!("cannot parse the answer: {error}").into())
}

fn classify_error(error: &io::Error) -> NoAnswer {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => Why::Silent.into(),
        io::ErrorKind::ConnectionRefused => Why::Refused.into(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe => {
            Why::Closed.into()
        }
        _ => error.to_string().into(),
    }
}

/// Resolves the name in a thread, since the system's resolver has no time-out. The thread may go on for some seconds.
fn resolve(address: &str, timeout: Duration) -> Result<Vec<SocketAddr>, NoAnswer> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let (sender, receiver) = channel();
    let name = address.to_string();
    // If sending fails, the answer came too late.
    start_thread("resolve", move || sender.send(name.to_socket_addrs().map(Iterator::collect)))
        .map_err(|failure| failure.message().to_string())?;
    // Docker passes the name of a stopped container on to the host's name server, which may not answer.
    let words = "name lookup timed out (stopped, disconnected, or a slow name server)".to_string();
    receiver.recv_timeout(timeout).or(Err(NoAnswer { why: Why::NoSuchName, words }))?.or(Err(Why::NoSuchName.into()))
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener};

    use super::*;

    #[test]
    fn ipv4_is_tried_first() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let ipv4 = listener.local_addr().unwrap();
        let ipv6 = SocketAddr::from((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), ipv4.port()));
        let socket = connect(vec![ipv6, ipv4], Instant::now() + Duration::from_secs(30)).unwrap();
        assert_eq!(socket.peer_addr().unwrap(), ipv4);
    }
}
