//! The control connection to each process of a held node. The Python side is `held/control.py`.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::random::Random;
use raft_lab::types::NodeId;

use super::connections::DatagramPorts;

/// How long a process may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long it may then take for its first message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a process may run without a message. `held/control.py` reports it much earlier, unless one thread of the
/// process keeps all others from running.
const SILENCE: Duration = Duration::from_secs(60);
/// The most bytes that may follow the line of a message.
const MAX_DATA: usize = 4 * 1024 * 1024;

/// The port to which the processes connect.
pub struct ControlListener {
    listener: TcpListener,
    pub port: u16,
    /// The password that a process must send in its first message.
    pub token: String,
    /// New connections for which [`wait_for`](Self::wait_for) was not yet called.
    came: Vec<ControlConnection>,
}

impl ControlListener {
    pub fn open() -> io::Result<ControlListener> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (port, token) = (listener.local_addr()?.port(), format!("{:016x}", Random::from_os().next_u64()));
        Ok(ControlListener { listener, port, token, came: Vec::new() })
    }

    /// Waits for the connection of this process.
    pub fn wait_for(&mut self, pid: u32) -> io::Result<ControlConnection> {
        let began = Instant::now();
        loop {
            if let Some(at) = self.came.iter().position(|process| process.pid == pid) {
                return Ok(self.came.swap_remove(at));
            }
            match self.listener.accept() {
                Ok((stream, _)) => {
                    stream.set_nonblocking(false)?;
                    stream.set_nodelay(true)?;
                    stream.set_read_timeout(Some(HELLO_TIMEOUT))?;
                    let mut process = ControlConnection { stream, pid: 0, heard: Vec::new(), due: None, did: false };
                    if let ProcessMessage::Hello(token, pid) = process.hear()
                        && token == self.token
                    {
                        process.stream.set_read_timeout(Some(SILENCE))?;
                        self.came.push(ControlConnection { pid, ..process });
                    }
                }
                Err(_) if began.elapsed() > CONNECT_TIMEOUT => return Err(io::ErrorKind::TimedOut.into()),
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
    /// All threads wait until a message comes, or until the next timer ends at `due`. `None`: there is no timer.
    /// `called`: the node has called another one. `did`: a thread has run since the last such message.
    Idle { now: f64, due: Option<f64>, called: bool, did: bool },
    /// Bytes of its standard output or errors.
    Prints { at: f64, data: Vec<u8> },
    /// The program flushes its output, so a container shows its lines at once.
    Flushes,
    /// Asks whether another node runs, and whether it can be called at this port.
    Seeks(NodeId, Option<u16>),
    /// The process listens on this port. `is_hidden`: at localhost alone.
    Serves { port: u16, is_udp: bool, is_hidden: bool },
    /// The process no longer listens on this port.
    Closes { port: u16, is_udp: bool },
    /// For the first time, the program accepts a connection to the lab's port.
    Accepts,
    /// The program has connected this end, and waits before it sends anything.
    Connects { end: u64 },
    /// Bytes from this end of a connection. Empty: the process has closed it.
    Sent { end: u64, at: f64, data: Vec<u8> },
    /// A datagram to another node.
    Datagram { to: NodeId, ports: DatagramPorts, data: Vec<u8> },
    /// The answer to the question whether the process has a string.
    Has(bool),
    /// The file imports this module, which is not part of Python.
    Imports(String),
    /// The process has started a child process with this ID.
    Forked(u32),
    /// Asks whether this child process has ended; 0: whether any one has.
    AsksFor(u32),
    /// The node exchanges data in a way that cannot be seen here.
    Hides(String),
    /// The node does what cannot be held.
    NotHeld(String),
    /// The process has ended.
    Ended,
}

pub struct ControlConnection {
    stream: TcpStream,
    pub pid: u32,
    heard: Vec<u8>,
    /// See [`ProcessMessage::Idle`].
    pub due: Option<f64>,
    pub did: bool,
}

impl ControlConnection {
    /// Sends one line of words.
    pub fn say(&mut self, words: &str) {
        self.send(format!("{words}\n").as_bytes());
    }

    pub fn send(&mut self, bytes: &[u8]) {
        // An error means that the process has ended. The next `hear` returns that.
        let _ = self.stream.write_all(bytes);
    }

    pub fn hear(&mut self) -> ProcessMessage {
        loop {
            if let Some(said) = self.next() {
                return said;
            }
            let mut bytes = [0; 16 * 1024];
            match self.stream.read(&mut bytes) {
                Ok(0) => return ProcessMessage::Ended,
                Ok(count) => self.heard.extend_from_slice(&bytes[..count]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if [io::ErrorKind::WouldBlock, io::ErrorKind::TimedOut].contains(&error.kind()) => {
                    return ProcessMessage::NotHeld(format!("computes without a pause for {} s", SILENCE.as_secs()));
                }
                Err(_) => return ProcessMessage::Ended,
            }
        }
    }

    /// The next message, if all of it has come.
    fn next(&mut self) -> Option<ProcessMessage> {
        let end = self.heard.iter().position(|byte| *byte == b'\n')?;
        let line = String::from_utf8_lossy(&self.heard[..end]).into_owned();
        let words: Vec<&str> = line.split(' ').collect();
        let has_data = matches!(words[0], "prints" | "sent" | "datagram");
        let length = if has_data { words.last()?.parse().unwrap_or(usize::MAX) } else { 0 };
        if length > MAX_DATA {
            return Some(ProcessMessage::NotHeld(format!("sends more than {} MB at a time", MAX_DATA / 1024 / 1024)));
        }
        let rest = end + 1 + length;
        let data = self.heard.get(end + 1..rest)?.to_vec();
        self.heard.drain(..rest);
        Some(read(&words, data).unwrap_or_else(|| ProcessMessage::NotHeld(format!("says {line:?}"))))
    }
}

fn read(words: &[&str], data: Vec<u8>) -> Option<ProcessMessage> {
    let node = |word: &str| word.parse().ok().map(NodeId);
    Some(match *words {
        ["hello", token, process] => ProcessMessage::Hello(token.to_string(), process.parse().ok()?),
        ["idle", now, due, called, did] => ProcessMessage::Idle {
            now: now.parse().ok()?,
            due: due.parse().ok(),
            called: called == "1",
            did: did == "1",
        },
        ["prints", at, _] => ProcessMessage::Prints { at: at.parse().ok()?, data },
        ["flushes"] => ProcessMessage::Flushes,
        ["seek", other] => ProcessMessage::Seeks(node(other)?, None),
        ["call", other, port] => ProcessMessage::Seeks(node(other)?, Some(port.parse().ok()?)),
        ["serves", port, kind, whom] => {
            ProcessMessage::Serves { port: port.parse().ok()?, is_udp: kind == "udp", is_hidden: whom == "own" }
        }
        ["closes", port, kind] => ProcessMessage::Closes { port: port.parse().ok()?, is_udp: kind == "udp" },
        ["accepts"] => ProcessMessage::Accepts,
        ["connects", end] => ProcessMessage::Connects { end: end.parse().ok()? },
        ["has", has] => ProcessMessage::Has(has == "1"),
        ["imports", module] => ProcessMessage::Imports(module.to_string()),
        ["sent", end, at, _] => ProcessMessage::Sent { end: end.parse().ok()?, at: at.parse().ok()?, data },
        ["datagram", other, to, from, _] => {
            let ports = DatagramPorts { from: from.parse().ok()?, to: to.parse().ok()? };
            ProcessMessage::Datagram { to: node(other)?, ports, data }
        }
        ["forked", process] => ProcessMessage::Forked(process.parse().ok()?),
        ["ended", process] => ProcessMessage::AsksFor(process.parse().ok()?),
        ["unseen", ..] => ProcessMessage::Hides(words[1..].join(" ")),
        ["unheld", ..] => ProcessMessage::NotHeld(words[1..].join(" ")),
        _ => return None,
    })
}
