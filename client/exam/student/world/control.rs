//! Implements the control connections through which this program runs a student's virtual-time nodes. Each process
//! of a node has one connection, whose Python side is `held/control.py`. A message is one line of words, optionally
//! followed by a payload. For example, `prints 7.25 6` announces 6 bytes that the process has printed at 7.25 s.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::random::Random;
use raft_lab::types::NodeId;
use raft_lab::wire::socket;

use super::connections::{DatagramPorts, Endpoint, Port};
use super::stored_lists::{StoredList, StoredLists};

/// The time that a new process may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_mins(1);
/// The time that a process may take to send its first message after it has connected.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a process may run without sending a message. This is a fallback: a watchdog thread in
/// `held/control.py` normally reports a stuck process much earlier, but another thread can prevent it from running.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
pub const MB: usize = 1024 * 1024;
const MAX_PAYLOAD_BYTES: usize = 4 * MB;

/// The listener to which the processes connect.
pub struct ControlListener {
    listener: TcpListener,
    pub port: u16,
    /// The password that a process must send in its first message.
    pub token: String,
    /// Connections that have sent the token, but have not yet been returned by [`wait_for`](Self::wait_for).
    authenticated: Vec<ControlConnection>,
}

impl ControlListener {
    pub fn open() -> io::Result<ControlListener> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let token = format!("{:016x}", Random::from_os().next_u64());
        Ok(ControlListener { listener, port, token, authenticated: Vec::new() })
    }

    /// Waits until the process `pid` has connected.
    pub fn wait_for(&mut self, pid: u32) -> io::Result<ControlConnection> {
        let started_at = Instant::now();
        loop {
            if let Some(index) = self.authenticated.iter().position(|connection| connection.pid == pid) {
                return Ok(self.authenticated.swap_remove(index));
            }
            match self.listener.accept() {
                Ok((stream, _)) => self.authenticate(stream)?,
                Err(_) if started_at.elapsed() > CONNECT_TIMEOUT => return Err(io::ErrorKind::TimedOut.into()),
                Err(_) => thread::sleep(Duration::from_micros(100)),
            }
        }
    }

    /// Adds a new connection to `authenticated` if its first message has the right token. Otherwise, closes it.
    fn authenticate(&mut self, stream: TcpStream) -> io::Result<()> {
        stream.set_nonblocking(false)?;
        socket::set_nodelay(&stream);
        socket::set_read_timeout(&stream, Some(HELLO_TIMEOUT));
        // The process ID is unknown until the first message has been read.
        let mut connection = ControlConnection { stream, pid: 0, buffer: Vec::new(), next_timer: None };

        if let ProcessMessage::Hello { token, pid } = connection.receive()
            && token == self.token
        {
            connection.pid = pid;
            socket::set_read_timeout(&connection.stream, Some(READ_TIMEOUT));
            self.authenticated.push(connection);
        }
        Ok(())
    }
}

/// A message from a process. All times are in seconds on the node's own clock.
#[derive(Debug, PartialEq)]
pub enum ProcessMessage {
    /// The first message of a process.
    Hello { token: String, pid: u32 },
    /// All threads are blocked until a message arrives or `next_timer` expires. The flags tell whether, since the
    /// previous `Idle`, the process has called another node, and whether any thread has run.
    Idle { now: f64, next_timer: Option<f64>, has_called_peer: bool, made_progress: bool },
    /// Data written to standard output or standard error.
    Output { at: f64, data: Vec<u8> },
    /// True if the process has printed without flushing, and false once it flushes. This matters when students run
    /// their nodes in the lab's containers, where only flushed lines appear immediately.
    OutputBuffered(bool),
    /// The process has tried to reach this host, which is not a node.
    UnknownHost(String),
    /// A request to resolve another node's name and, if a port is given, to connect to that port.
    Resolve { target: NodeId, port: Option<u16> },
    /// The process listens on `port`. `is_local` is true if it listens only on localhost.
    Listening { port: Port, is_local: bool },
    /// The process no longer listens on this port.
    PortClosed(Port),
    /// The process has accepted its first connection on the assignment's port, 1234.
    Accepted,
    /// The process has opened a connection, but has sent no data yet.
    Connected(Endpoint),
    /// The process has sent `data` through `endpoint`. Empty `data` means that the process has closed the connection.
    Sent { endpoint: Endpoint, at: f64, data: Vec<u8> },
    /// A datagram to another node.
    Datagram { to: NodeId, ports: DatagramPorts, data: Vec<u8> },
    /// The result of searching the process's memory and files for a string.
    SearchResult(bool),
    /// The result of searching the process's memory for lists with two strings.
    ListSearchResult(StoredLists),
    /// The student's code has an import of this module. An external one is installed, but is not part of Python.
    Imported { module: String, is_external: bool },
    /// The process has started a child process with this ID.
    Forked(u32),
    /// A request to reap the child process with this ID, if it has exited. `None` means any child.
    ReapChild(Option<u32>),
    /// The node may be sharing data outside the simulated network, such as through a file. Contains a description.
    UnrecordedTraffic(String),
    /// The node did something that virtual time does not support, or its message is late, too large or malformed. The
    /// text completes a sentence that starts with the node's name: "node_1 computes without a pause for 60 s".
    Unsupported(String),
    /// The process has exited.
    Exited,
}

pub struct ControlConnection {
    stream: TcpStream,
    pub pid: u32,
    buffer: Vec<u8>,
    /// From the latest [`ProcessMessage::Idle`].
    pub next_timer: Option<f64>,
}

impl ControlConnection {
    /// Sends `line`, followed by a newline.
    pub fn send_line(&mut self, line: &str) {
        self.send(format!("{line}\n").as_bytes());
    }

    pub fn send(&mut self, bytes: &[u8]) {
        // A write error means that the process has exited, which the next `receive` reports.
        let _ = self.stream.write_all(bytes);
    }

    /// Waits for the next message. A closed connection yields `Exited`, and a timeout yields `Unsupported`.
    pub fn receive(&mut self) -> ProcessMessage {
        loop {
            if let Some(message) = self.next_message() {
                return message;
            }

            let mut bytes = [0; 16 * 1024];
            match self.stream.read(&mut bytes) {
                Ok(0) => return ProcessMessage::Exited,
                Ok(count) => self.buffer.extend_from_slice(&bytes[..count]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                    let reason = format!("computes without a pause for {} s", READ_TIMEOUT.as_secs());
                    return ProcessMessage::Unsupported(reason);
                }
                Err(_) => return ProcessMessage::Exited,
            }
        }
    }

    /// Removes and returns the next message. Returns `None` if a part of it has not arrived yet.
    fn next_message(&mut self) -> Option<ProcessMessage> {
        let line_end = self.buffer.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&self.buffer[..line_end]).into_owned();
        let words: Vec<&str> = line.split(' ').collect();

        // If a message has a payload, its last word is the length. An invalid length counts as too large.
        let has_payload = matches!(words[0], "prints" | "sent" | "datagram");
        let payload_len = if has_payload { words.last()?.parse().unwrap_or(usize::MAX) } else { 0 };
        if payload_len > MAX_PAYLOAD_BYTES {
            let reason = format!("sends more than {} MB at a time", MAX_PAYLOAD_BYTES / MB);
            return Some(ProcessMessage::Unsupported(reason));
        }

        let payload_start = line_end + 1;
        let message_end = payload_start + payload_len;
        if self.buffer.len() < message_end {
            return None;
        }
        let payload = self.buffer[payload_start..message_end].to_vec();
        self.buffer.drain(..message_end);

        let message = parse_message(&words, payload);
        Some(message.unwrap_or_else(|| ProcessMessage::Unsupported(format!("says {line:?}"))))
    }
}

/// Translates the words that the Python side uses, or returns `None` if they are malformed. `data` is the payload.
fn parse_message(words: &[&str], data: Vec<u8>) -> Option<ProcessMessage> {
    let parse_node = |word: &str| word.parse().ok().map(NodeId);
    let parse_endpoint = |word: &str| word.parse().ok().map(Endpoint::from_number);

    Some(match *words {
        ["hello", token, pid] => ProcessMessage::Hello { token: token.to_string(), pid: pid.parse().ok()? },
        ["idle", now, next_timer, has_called_peer, made_progress] => ProcessMessage::Idle {
            now: now.parse().ok()?,
            // A process without a timer sends `-`, which gives `None`.
            next_timer: next_timer.parse().ok(),
            has_called_peer: has_called_peer == "1",
            made_progress: made_progress == "1",
        },
        ["prints", at, _length] => ProcessMessage::Output { at: at.parse().ok()?, data },
        ["buffers", is_buffered] => ProcessMessage::OutputBuffered(is_buffered == "1"),
        ["unknown", host] => ProcessMessage::UnknownHost(host.to_string()),
        ["seek", target] => ProcessMessage::Resolve { target: parse_node(target)?, port: None },
        ["call", target, port] => {
            ProcessMessage::Resolve { target: parse_node(target)?, port: Some(port.parse().ok()?) }
        }
        ["serves", port, protocol, scope] => {
            ProcessMessage::Listening { port: parse_port(port, protocol)?, is_local: scope == "own" }
        }
        ["closes", port, protocol] => ProcessMessage::PortClosed(parse_port(port, protocol)?),
        ["accepts"] => ProcessMessage::Accepted,
        ["connects", endpoint] => ProcessMessage::Connected(parse_endpoint(endpoint)?),
        ["has", found] => ProcessMessage::SearchResult(found == "1"),
        ["lists", has_both_elsewhere, has_numbers_elsewhere, ref lists @ ..] => {
            ProcessMessage::ListSearchResult(StoredLists {
                lists: lists.iter().map(|word| StoredList::parse(word)).collect(),
                has_both_elsewhere: has_both_elsewhere == "1",
                has_numbers_elsewhere: has_numbers_elsewhere == "1",
            })
        }
        ["imports", module, is_external] => {
            ProcessMessage::Imported { module: module.to_string(), is_external: is_external == "1" }
        }
        ["sent", endpoint, at, _length] => {
            ProcessMessage::Sent { endpoint: parse_endpoint(endpoint)?, at: at.parse().ok()?, data }
        }
        ["datagram", target, to_port, from_port, _length] => {
            let ports = DatagramPorts { from: from_port.parse().ok()?, to: to_port.parse().ok()? };
            ProcessMessage::Datagram { to: parse_node(target)?, ports, data }
        }
        ["forked", pid] => ProcessMessage::Forked(pid.parse().ok()?),
        ["ended", "0"] => ProcessMessage::ReapChild(None),
        ["ended", pid] => ProcessMessage::ReapChild(Some(pid.parse().ok()?)),
        ["unseen", ..] => ProcessMessage::UnrecordedTraffic(words[1..].join(" ")),
        ["unheld", ..] => ProcessMessage::Unsupported(words[1..].join(" ")),
        _ => return None,
    })
}

fn parse_port(number: &str, protocol: &str) -> Option<Port> {
    let number = number.parse().ok()?;
    Some(if protocol == "udp" { Port::Udp(number) } else { Port::Tcp(number) })
}
