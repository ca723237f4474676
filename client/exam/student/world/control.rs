//! The control connection to each process of a held node. The Python side is `held/control.py`.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::random::Random;
use raft_lab::types::NodeId;
use raft_lab::wire::socket;

use super::connections::DatagramPorts;

/// How long a process may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long it may then take for its first message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a process may run without a message. `held/control.py` reports it much earlier, unless one thread of the
/// process keeps all others from running.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes that may follow the line of a message.
const MAX_PAYLOAD_BYTES: usize = 4 * 1024 * 1024;

/// The port to which the processes connect.
pub struct ControlListener {
    listener: TcpListener,
    pub port: u16,
    /// The password that a process must send in its first message.
    pub token: String,
    /// New connections for which [`wait_for`](Self::wait_for) was not yet called.
    unclaimed: Vec<ControlConnection>,
}

impl ControlListener {
    pub fn open() -> io::Result<ControlListener> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (port, token) = (listener.local_addr()?.port(), format!("{:016x}", Random::from_os().next_u64()));
        Ok(ControlListener { listener, port, token, unclaimed: Vec::new() })
    }

    /// Waits for the connection of this process.
    pub fn wait_for(&mut self, pid: u32) -> io::Result<ControlConnection> {
        let started_at = Instant::now();
        loop {
            if let Some(index) = self.unclaimed.iter().position(|connection| connection.pid == pid) {
                return Ok(self.unclaimed.swap_remove(index));
            }
            match self.listener.accept() {
                Ok((stream, _)) => {
                    stream.set_nonblocking(false)?;
                    socket::set_nodelay(&stream);
                    socket::set_read_timeout(&stream, Some(HELLO_TIMEOUT));
                    let mut connection = ControlConnection {
                        stream,
                        pid: 0,
                        buffer: Vec::new(),
                        next_timer: None,
                        made_progress: false,
                    };
                    if let ProcessMessage::Hello(token, pid) = connection.receive()
                        && token == self.token
                    {
                        socket::set_read_timeout(&connection.stream, Some(READ_TIMEOUT));
                        self.unclaimed.push(ControlConnection { pid, ..connection });
                    }
                }
                Err(_) if started_at.elapsed() > CONNECT_TIMEOUT => return Err(io::ErrorKind::TimedOut.into()),
                Err(_) => thread::sleep(Duration::from_micros(100)),
            }
        }
    }
}

/// A message from a process. Times are those of its node.
#[derive(Debug, PartialEq)]
pub enum ProcessMessage {
    /// The first message: the token and the process ID.
    Hello(String, u32),
    /// All threads wait until a message comes, or until the next timer ends at `next_timer`. `None`: there is no timer.
    /// `has_called`: the node has called another one. `made_progress`: a thread has run since the last such message.
    Idle { now: f64, next_timer: Option<f64>, has_called: bool, made_progress: bool },
    /// Bytes of its standard output or errors.
    Output { at: f64, data: Vec<u8> },
    /// The program flushes its output, so a container shows its lines at once.
    Flushed,
    /// Asks whether another node runs, and whether it can be called at this port.
    Resolve(NodeId, Option<u16>),
    /// The process listens on this port. `is_local`: at localhost alone.
    Listening { port: u16, is_udp: bool, is_local: bool },
    /// The process no longer listens on this port.
    PortClosed { port: u16, is_udp: bool },
    /// For the first time, the program accepts a connection to the lab's port.
    Accepted,
    /// The program has connected this end, and waits before it sends anything.
    Connected { end: u64 },
    /// Bytes from this end of a connection. Empty: the process has closed it.
    Sent { end: u64, at: f64, data: Vec<u8> },
    /// A datagram to another node.
    Datagram { to: NodeId, ports: DatagramPorts, data: Vec<u8> },
    /// The answer to the question whether the process has a string.
    SearchResult(bool),
    /// The file imports this module, which is not part of Python.
    Imported(String),
    /// The process has started a child process with this ID.
    Forked(u32),
    /// Asks whether this child process has ended; 0: whether any one has.
    PollChild(u32),
    /// The node exchanges data in a way that cannot be seen here.
    Untraceable(String),
    /// The node does what cannot be held.
    Unsupported(String),
    /// The process has ended.
    Exited,
}

pub struct ControlConnection {
    stream: TcpStream,
    pub pid: u32,
    buffer: Vec<u8>,
    /// See [`ProcessMessage::Idle`].
    pub next_timer: Option<f64>,
    pub made_progress: bool,
}

impl ControlConnection {
    /// Sends one line of words.
    pub fn send_line(&mut self, line: &str) {
        self.send(format!("{line}\n").as_bytes());
    }

    pub fn send(&mut self, bytes: &[u8]) {
        // An error means that the process has ended. The next `receive` returns that.
        let _ = self.stream.write_all(bytes);
    }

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
                Err(error) if [io::ErrorKind::WouldBlock, io::ErrorKind::TimedOut].contains(&error.kind()) => {
                    return ProcessMessage::Unsupported(format!(
                        "computes without a pause for {} s",
                        READ_TIMEOUT.as_secs()
                    ));
                }
                Err(_) => return ProcessMessage::Exited,
            }
        }
    }

    /// The next message, if all of it has come.
    fn next_message(&mut self) -> Option<ProcessMessage> {
        let line_end = self.buffer.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&self.buffer[..line_end]).into_owned();
        let words: Vec<&str> = line.split(' ').collect();
        let has_data = matches!(words[0], "prints" | "sent" | "datagram");
        let length = if has_data { words.last()?.parse().unwrap_or(usize::MAX) } else { 0 };
        if length > MAX_PAYLOAD_BYTES {
            return Some(ProcessMessage::Unsupported(format!(
                "sends more than {} MB at a time",
                MAX_PAYLOAD_BYTES / 1024 / 1024
            )));
        }
        let message_end = line_end + 1 + length;
        let data = self.buffer.get(line_end + 1..message_end)?.to_vec();
        self.buffer.drain(..message_end);
        Some(parse_message(&words, data).unwrap_or_else(|| ProcessMessage::Unsupported(format!("says {line:?}"))))
    }
}

fn parse_message(words: &[&str], data: Vec<u8>) -> Option<ProcessMessage> {
    let node = |word: &str| word.parse().ok().map(NodeId);
    Some(match *words {
        ["hello", token, pid] => ProcessMessage::Hello(token.to_string(), pid.parse().ok()?),
        ["idle", now, next_timer, has_called, made_progress] => ProcessMessage::Idle {
            now: now.parse().ok()?,
            next_timer: next_timer.parse().ok(),
            has_called: has_called == "1",
            made_progress: made_progress == "1",
        },
        ["prints", at, _] => ProcessMessage::Output { at: at.parse().ok()?, data },
        ["flushes"] => ProcessMessage::Flushed,
        ["seek", target] => ProcessMessage::Resolve(node(target)?, None),
        ["call", target, port] => ProcessMessage::Resolve(node(target)?, Some(port.parse().ok()?)),
        ["serves", port, kind, scope] => {
            ProcessMessage::Listening { port: port.parse().ok()?, is_udp: kind == "udp", is_local: scope == "own" }
        }
        ["closes", port, kind] => ProcessMessage::PortClosed { port: port.parse().ok()?, is_udp: kind == "udp" },
        ["accepts"] => ProcessMessage::Accepted,
        ["connects", end] => ProcessMessage::Connected { end: end.parse().ok()? },
        ["has", found] => ProcessMessage::SearchResult(found == "1"),
        ["imports", module] => ProcessMessage::Imported(module.to_string()),
        ["sent", end, at, _] => ProcessMessage::Sent { end: end.parse().ok()?, at: at.parse().ok()?, data },
        ["datagram", target, to, from, _] => {
            let ports = DatagramPorts { from: from.parse().ok()?, to: to.parse().ok()? };
            ProcessMessage::Datagram { to: node(target)?, ports, data }
        }
        ["forked", pid] => ProcessMessage::Forked(pid.parse().ok()?),
        ["ended", pid] => ProcessMessage::PollChild(pid.parse().ok()?),
        ["unseen", ..] => ProcessMessage::Untraceable(words[1..].join(" ")),
        ["unheld", ..] => ProcessMessage::Unsupported(words[1..].join(" ")),
        _ => return None,
    })
}
