//! A TCP connection to a single node, with timeouts on all operations.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::text::shorten;
use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::lines::{Line, LineError, LineReader};

use crate::net::stream::Stream;
use crate::net::thread::start_thread;

/// The minimum socket timeout. The standard library rejects a timeout of zero.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const IPV6_ONLY_HINT: &str = "the name has only IPv6 addresses, but without --listen a node listens on 0.0.0.0";
/// Identifies an error that is caused by another protocol. [`NoAnswerKind`] is public, so a new variant would break
/// programs that use the library.
const OTHER_SERVICE: &str = "another service answers";

pub struct Connection {
    lines: LineReader<Stream>,
    /// The bytes that [`Connection::poll`] has not written yet.
    write_buf: VecDeque<u8>,
    /// The number of buffered bytes of an incomplete line, as last seen by [`Connection::partial_line_grew`].
    partial_len: usize,
    /// The timeout that was passed to [`Connection::open`]. Callers reuse it for requests that should finish quickly.
    pub request_timeout: Duration,
}

impl Connection {
    /// Connects to `host:port`, resolving the host name on every call. The error message does not include the address.
    pub fn open(address: &str, timeout: Duration) -> Result<Connection, NoAnswer> {
        let timeout = timeout.max(MIN_TIMEOUT);
        let deadline = Instant::now() + timeout;
        let addresses = resolve(address, timeout)?;
        let is_ipv6_only_name = !address.starts_with('[') && addresses.iter().all(SocketAddr::is_ipv6);
        let socket = connect(addresses, deadline).map_err(|error| match error.why {
            NoAnswerKind::Refused if is_ipv6_only_name => {
                NoAnswer { words: format!("{error} ({IPV6_ONLY_HINT})"), ..error }
            }
            _ => error,
        })?;
        let lines = LineReader::new(Stream::new(socket, timeout));
        Ok(Connection { lines, write_buf: VecDeque::new(), partial_len: 0, request_timeout: timeout })
    }

    /// Sends requests. The replies arrive in the same order.
    pub fn send<'a>(&mut self, requests: impl IntoIterator<Item = &'a Request>) -> Result<(), NoAnswer> {
        self.send_lines(&encode(requests))
    }

    pub fn send_lines(&mut self, lines: &str) -> Result<(), NoAnswer> {
        self.lines.stream().write_all(lines.as_bytes()).map_err(|error| classify_error(&error))
    }

    /// Sends requests, and waits up to `timeout` for the next reply line. A partial write is not an error: the next
    /// call sends the rest.
    pub fn poll(&mut self, requests: &[Request], timeout: Duration) -> Result<Option<Answer>, NoAnswer> {
        self.write_buf.extend(encode(requests).as_bytes());
        if !self.write_buf.is_empty() {
            self.lines.stream().set_write_timeout(timeout);
            match self.lines.stream().write(self.write_buf.make_contiguous()) {
                Ok(count) => drop(self.write_buf.drain(..count)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if classify_error(&error).why == NoAnswerKind::Silent => {}
                Err(error) => return Err(classify_error(&error)),
            }
        }
        // If some bytes are still unsent, wait only briefly, so that the next call can send them soon.
        let timeout = if self.write_buf.is_empty() { timeout } else { MIN_TIMEOUT };
        self.receive_line(timeout)?.map(decode).transpose()
    }

    /// Receives and decodes the next reply line. A timeout is an error.
    pub fn receive(&mut self, timeout: Duration) -> Result<Answer, NoAnswer> {
        decode(self.receive_line(timeout)?.ok_or(NoAnswerKind::Silent)?)
    }

    /// Receives the next line without decoding it. Returns `None` on timeout.
    pub fn receive_line(&mut self, timeout: Duration) -> Result<Option<&str>, NoAnswer> {
        self.lines.stream().set_read_timeout(timeout);
        let error = match self.lines.read() {
            Ok(Line::Complete(line)) => {
                self.partial_len = 0;
                return Ok(Some(line));
            }
            Ok(Line::End) | Err(LineError::Cut) => NoAnswerKind::Closed.into(),
            Err(LineError::Io(error)) => classify_error(&error),
            Err(error) => format!("{OTHER_SERVICE}: {error}").into(),
        };
        if error.why == NoAnswerKind::Silent { Ok(None) } else { Err(error) }
    }

    /// Returns true if a complete line is already buffered.
    pub fn has_line(&mut self) -> bool {
        self.lines.has_line()
    }

    /// Returns true if more bytes of the incomplete next line have arrived since the last call.
    pub fn partial_line_grew(&mut self) -> bool {
        std::mem::replace(&mut self.partial_len, self.lines.buffered().len()) < self.partial_len
    }

    /// Returns true if the connection is open and has no unread data. Check this before reusing a connection. A closed
    /// connection would give no reply, and unread data would be mistaken for the reply.
    pub fn is_idle(&mut self) -> bool {
        self.lines.stream().is_idle() && !self.has_line()
    }

    /// Sends one request, and receives its single-line reply.
    pub fn request(&mut self, request: &Request, timeout: Duration) -> Result<Answer, NoAnswer> {
        self.send([request])?;
        self.receive(timeout)
    }
}

/// Connects to the first reachable address. Tries IPv4 first, because by default a node listens only on IPv4. Trying
/// IPv6 first would waste 2 s on Windows, which is slow to refuse a connection.
fn connect(mut addresses: Vec<SocketAddr>, deadline: Instant) -> Result<TcpStream, NoAnswer> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    let mut errors = Vec::new();
    for address in &addresses {
        // A remote address may never respond, so it gets only an equal share of the remaining time. A loopback address
        // gets all of the remaining time.
        let attempts_left = if address.ip().is_loopback() { 1 } else { addresses.len() - errors.len() };
        let timeout = deadline.saturating_duration_since(Instant::now()) / attempts_left as u32;
        match TcpStream::connect_timeout(address, timeout.max(MIN_TIMEOUT)) {
            Ok(socket) => return Ok(socket),
            Err(error) => errors.push(classify_error(&error)),
        }
    }
    // Prefer "connection refused", the most informative error: the host is reachable, but the node is not running.
    Err(errors
        .into_iter()
        .min_by_key(|error| error.why != NoAnswerKind::Refused)
        .unwrap_or(NoAnswerKind::NoSuchName.into()))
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
    Answer::decode(line).map_err(|error| match line.contains("node=node_") {
        true => format!("cannot parse the node's status: {error}").into(),
        false => format!("{OTHER_SERVICE}: {}", shorten(line)).into(),
    })
}

/// Returns true if the reply that caused the error did not come from a node.
pub fn is_other_service(error: &NoAnswer) -> bool {
    error.contains(OTHER_SERVICE)
}

fn classify_error(error: &io::Error) -> NoAnswer {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => NoAnswerKind::Silent.into(),
        io::ErrorKind::ConnectionRefused => NoAnswerKind::Refused.into(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe => {
            NoAnswerKind::Closed.into()
        }
        _ => error.to_string().into(),
    }
}

/// Resolves the address in a separate thread, because the system resolver has no timeout. The thread may outlive this
/// call by several seconds.
fn resolve(address: &str, timeout: Duration) -> Result<Vec<SocketAddr>, NoAnswer> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let (sender, receiver) = channel();
    let name = address.to_string();
    // The send fails only if this function has already timed out.
    start_thread("resolve", move || sender.send(name.to_socket_addrs().map(Iterator::collect)))
        .map_err(|failure| failure.message().to_string())?;
    // A timeout may mean that the container is stopped. Docker then forwards the lookup to the host's name server,
    // which may not respond.
    let words = "name lookup timed out (stopped, disconnected, or a slow name server)".to_string();
    receiver
        .recv_timeout(timeout)
        .or(Err(NoAnswer { why: NoAnswerKind::NoSuchName, words }))?
        .or(Err(NoAnswerKind::NoSuchName.into()))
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
