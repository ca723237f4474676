//! A TCP connection to a single node, with timeouts on all operations.
//!
//! The protocol is text. Each [`Request`] is one line, and each line of a reply is one [`Answer`]. Every error is a
//! [`NoAnswer`], which has a kind and a message for the user.
//!
//! [`Connection::request`], or `send` and then `receive`, blocks until the reply arrives, and a timeout is an error.
//! [`Connection::poll`] is for a caller that has other work too: after a timeout, the next call continues.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::text::quote_excerpt;
use raft_lab::wire::client::{Answer, Request};
use raft_lab::wire::lines::{Line, LineError, LineReader};

use crate::net::stream::Stream;

/// The minimum socket timeout. The standard library rejects a timeout of zero.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const IPV6_ONLY_HINT: &str = "the name has only IPv6 addresses, which do not reach a node that listens on 0.0.0.0";
/// The error codes for too many open files: `WSAEMFILE`, or `ENFILE` and `EMFILE`. They have no `ErrorKind`.
const TOO_MANY_FILES: &[i32] = if cfg!(windows) { &[10024] } else { &[23, 24] };
/// The error code with which Windows reports that no local port is free.
const WSAENOBUFS: i32 = 10055;

pub struct Connection {
    /// Owns the socket, and splits the received bytes into lines.
    lines: LineReader<Stream>,
    /// The bytes that [`Connection::poll`] has not written yet.
    unsent: VecDeque<u8>,
    /// The number of buffered bytes of an incomplete line, as last seen by [`Connection::partial_line_grew`].
    partial_line_len: usize,
    /// The timeout that was passed to [`Connection::open`]. Callers reuse it for requests that should finish quickly.
    pub request_timeout: Duration,
}

impl Connection {
    /// Connects to `host:port`, resolving the host name on every call. The error message does not include the address.
    pub fn open(address: &str, timeout: Duration) -> Result<Connection, NoAnswer> {
        let timeout = timeout.max(MIN_TIMEOUT);
        let deadline = Instant::now() + timeout;

        let socket_addresses = resolve(address, timeout)?;
        let is_ipv6_literal = address.starts_with('[');
        let is_ipv6_only_name = !is_ipv6_literal && socket_addresses.iter().all(SocketAddr::is_ipv6);

        let socket = match connect(socket_addresses, deadline) {
            Ok(socket) => socket,
            Err(error) if error.kind == NoAnswerKind::Refused && is_ipv6_only_name => {
                return Err(NoAnswer { message: format!("{error} ({IPV6_ONLY_HINT})"), ..error });
            }
            Err(error) => return Err(error),
        };

        let lines = LineReader::new(Stream::new(socket, timeout));
        Ok(Connection { lines, unsent: VecDeque::new(), partial_line_len: 0, request_timeout: timeout })
    }

    /// Sends one request, and receives its single-line reply.
    pub fn request(&mut self, request: &Request, timeout: Duration) -> Result<Answer, NoAnswer> {
        self.send([request])?;
        self.receive(timeout)
    }

    /// Sends requests. The replies arrive in the same order.
    pub fn send<'a>(&mut self, requests: impl IntoIterator<Item = &'a Request>) -> Result<(), NoAnswer> {
        let lines = encode(requests);
        let stream = self.lines.stream();
        stream.write_all(lines.as_bytes()).map_err(|error| classify_error(&error))
    }

    /// Receives and decodes the next reply line. A timeout is an error.
    pub fn receive(&mut self, timeout: Duration) -> Result<Answer, NoAnswer> {
        match self.receive_line(timeout)? {
            Some(line) => decode(line),
            None => Err(NoAnswerKind::TimedOut.into()),
        }
    }

    /// Receives the next line without decoding it. Returns `None` on timeout.
    pub fn receive_line(&mut self, timeout: Duration) -> Result<Option<&str>, NoAnswer> {
        self.lines.stream().set_read_timeout(timeout);

        match self.lines.read() {
            Ok(Line::Complete(line)) => {
                self.partial_line_len = 0;
                Ok(Some(line))
            }
            // The input has ended, between two lines or in the middle of one.
            Ok(Line::Eof) | Err(LineError::Truncated) => Err(NoAnswerKind::Closed.into()),
            Err(LineError::Io(error)) if is_timeout(&error) => Ok(None),
            Err(LineError::Io(error)) => Err(classify_error(&error)),
            Err(invalid_line) => Err(other_service_error(&invalid_line.to_string())),
        }
    }

    /// Sends requests, and waits up to `timeout` for the next reply line. Returns `None` on timeout. A partial write is
    /// not an error: the next call sends the rest.
    pub fn poll(&mut self, requests: &[Request], timeout: Duration) -> Result<Option<Answer>, NoAnswer> {
        self.unsent.extend(encode(requests).as_bytes());
        if !self.unsent.is_empty() {
            self.write_some_unsent(timeout)?;
        }

        // If some bytes are still unsent, wait only briefly, so that the next call can send them soon.
        let read_timeout = if self.unsent.is_empty() { timeout } else { MIN_TIMEOUT };
        let Some(line) = self.receive_line(read_timeout)? else { return Ok(None) };
        let answer = decode(line)?;
        Ok(Some(answer))
    }

    /// Makes one attempt to write the unsent bytes. The bytes that the socket does not accept stay in `self.unsent`.
    fn write_some_unsent(&mut self, timeout: Duration) -> Result<(), NoAnswer> {
        let stream = self.lines.stream();
        stream.set_write_timeout(timeout);

        let bytes = self.unsent.make_contiguous();
        let written_count = match stream.write(bytes) {
            Ok(count) => count,
            Err(error) if is_timeout(&error) || error.kind() == io::ErrorKind::Interrupted => 0,
            Err(error) => return Err(classify_error(&error)),
        };

        self.unsent.drain(..written_count);
        Ok(())
    }

    /// Returns true if a complete line is already buffered.
    pub fn has_line(&mut self) -> bool {
        self.lines.has_line()
    }

    /// Returns true if more bytes of the incomplete next line have arrived since the last call.
    pub fn partial_line_grew(&mut self) -> bool {
        let previous_len = self.partial_line_len;
        self.partial_line_len = self.lines.buffered().len();
        self.partial_line_len > previous_len
    }

    /// Returns true if the connection is open and has no unread data. Check this before reusing a connection. A closed
    /// connection would give no reply, and unread data would be mistaken for the reply.
    pub fn is_idle(&mut self) -> bool {
        self.lines.stream().is_idle() && !self.has_line()
    }
}

/// Returns the socket addresses for `host:port`. A host name is resolved in a separate thread, because the system
/// resolver has no timeout. The thread may outlive this call by several seconds.
fn resolve(address: &str, timeout: Duration) -> Result<Vec<SocketAddr>, NoAnswer> {
    if let Ok(numeric_address) = address.parse::<SocketAddr>() {
        return Ok(vec![numeric_address]);
    }

    let (sender, receiver) = channel();
    let host_and_port = address.to_string();
    start_request_thread("resolve", move || {
        // The send fails only if `resolve` has already timed out.
        let _ = sender.send(look_up(&host_and_port));
    })?;

    let Ok(lookup_result) = receiver.recv_timeout(timeout) else {
        // A timeout may mean that the node's container is stopped. Docker then forwards the lookup to the host's name
        // server, which may not respond.
        let message = "name lookup timed out (stopped, disconnected, or a slow name server)";
        return Err(NoAnswer { kind: NoAnswerKind::NoSuchName, message: message.to_string() });
    };
    lookup_result
}

fn look_up(host_and_port: &str) -> Result<Vec<SocketAddr>, NoAnswer> {
    match host_and_port.to_socket_addrs() {
        Ok(socket_addresses) => Ok(socket_addresses.collect()),
        Err(error) if is_out_of_resources(&error) => Err(resource_error(&error.to_string())),
        Err(_) => Err(NoAnswerKind::NoSuchName.into()),
    }
}

/// Connects to the first reachable address.
fn connect(mut addresses: Vec<SocketAddr>, deadline: Instant) -> Result<TcpStream, NoAnswer> {
    // Try IPv4 first, because a node listens on an IPv4 address if its name has one. Trying IPv6 first would waste 2 s
    // on Windows, which is slow to refuse a connection.
    addresses.sort_by_key(SocketAddr::is_ipv6);

    let mut errors = Vec::new();
    for (tried_count, address) in addresses.iter().enumerate() {
        // A remote address may never respond, so it gets only an equal share of the remaining time. A loopback address
        // gets all of the remaining time.
        let time_left = deadline.saturating_duration_since(Instant::now());
        let attempts_left = (addresses.len() - tried_count) as u32;
        let timeout = if address.ip().is_loopback() { time_left } else { time_left / attempts_left };

        match TcpStream::connect_timeout(address, timeout.max(MIN_TIMEOUT)) {
            Ok(socket) => return Ok(socket),
            Err(error) => errors.push(classify_connect_error(&error, address)),
        }
    }

    Err(most_informative_error(&errors))
}

/// Selects the error to report after all attempts to connect have failed.
fn most_informative_error(errors: &[NoAnswer]) -> NoAnswer {
    // The node may be at the address that could not be tried.
    if let Some(local) = errors.iter().find(|error| error.kind == NoAnswerKind::OutOfResources) {
        return local.clone();
    }
    // "Connection refused" says the most: the host is reachable, but the node is not running.
    if let Some(refused) = errors.iter().find(|error| error.kind == NoAnswerKind::Refused) {
        return refused.clone();
    }

    match errors.first() {
        Some(error) => error.clone(),
        // There was no address to try.
        None => NoAnswerKind::NoSuchName.into(),
    }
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
    match Answer::decode(line) {
        Ok(answer) => Ok(answer),
        // A node's status line starts like `status node=node_1 role=leader`.
        Err(error) if line.contains("node=node_") => Err(format!("cannot parse the node's status: {error}").into()),
        Err(_) => Err(other_service_error(&quote_excerpt(line))),
    }
}

fn other_service_error(reply: &str) -> NoAnswer {
    let error = NoAnswer::from(NoAnswerKind::OtherService);
    NoAnswer { message: format!("{error}: {reply}"), ..error }
}

fn resource_error(cause: &str) -> NoAnswer {
    let error = NoAnswer::from(NoAnswerKind::OutOfResources);
    NoAnswer { message: format!("{error}: {cause}"), ..error }
}

/// Starts a thread that works on a request. At the system's limit on threads, the node cannot be asked.
pub(super) fn start_request_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, NoAnswer> {
    let spawned = thread::Builder::new().name(name.to_string()).spawn(work);
    spawned.map_err(|error| resource_error(&format!("cannot start a thread ({name}): {error}")))
}

fn is_out_of_resources(error: &io::Error) -> bool {
    let has_too_many_files = error.raw_os_error().is_some_and(|code| TOO_MANY_FILES.contains(&code));
    has_too_many_files || error.kind() == io::ErrorKind::OutOfMemory
}

fn classify_connect_error(error: &io::Error, address: &SocketAddr) -> NoAnswer {
    let lacks_local_port = if cfg!(windows) {
        error.raw_os_error() == Some(WSAENOBUFS)
    } else {
        // A machine without IPv6 reports the same error for an IPv6 address.
        error.kind() == io::ErrorKind::AddrNotAvailable && address.is_ipv4()
    };

    if lacks_local_port { resource_error(&format!("no free local port: {error}")) } else { classify_error(error) }
}

fn classify_error(error: &io::Error) -> NoAnswer {
    if is_timeout(error) {
        return NoAnswerKind::TimedOut.into();
    }
    if is_out_of_resources(error) {
        return resource_error(&error.to_string());
    }

    match error.kind() {
        io::ErrorKind::ConnectionRefused => NoAnswerKind::Refused.into(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe => {
            NoAnswerKind::Closed.into()
        }
        _ => error.to_string().into(),
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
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

    #[test]
    fn lack_of_local_ports_is_a_local_error() {
        let is_local = |error, address: &str| {
            classify_connect_error(&error, &address.parse().unwrap()).kind == NoAnswerKind::OutOfResources
        };
        let not_available = || io::Error::from(io::ErrorKind::AddrNotAvailable);
        let no_port = if cfg!(windows) { io::Error::from_raw_os_error(WSAENOBUFS) } else { not_available() };

        assert!(is_local(no_port, "127.0.0.1:1234"));
        assert!(!is_local(not_available(), "[::1]:1234"));
    }
}
