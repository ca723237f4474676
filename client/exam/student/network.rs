//! Relays and records the calls between nodes that run in real time.
//!
//! Before a node opens a connection, its `lab_network.py` looks up the destination in the *directory*, a small name
//! service. The connection itself goes to the *relay*. As in the lab, the name of a stopped node does not resolve.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::text::{plain, unpoisoned};
use raft_lab::types::NodeId;

use super::history::{Exchange, History, LinkFault, NodeState, RunEvent, Who};
use super::message::HttpMessage;
use super::stopwatch::Stopwatch;
use super::traceback::PrintedException;
use crate::reach::thread::start_thread;
use crate::terminal::output::Failure;

/// The lab's port.
const PORT: &str = "1234";
/// In a forced split vote: how many seconds the first vote requests wait for those of the other candidate. The timers
/// of the two differ by some milliseconds, on a busy machine by more.
const RIVAL: f64 = 0.7;
/// In a forced split vote: how long a vote request takes. That is longer than the difference between the two timers,
/// and shorter than the timeout of any student's call.
const VOTE: Duration = Duration::from_millis(80);
/// With more bytes of calls, the older half of the calls is deleted.
const MOST_BYTES: usize = 16 * 1024 * 1024;
/// While this many events wait for the page, exceptions are left out: a node may print them without a pause.
const MOST_WAITING: usize = 10_000;

pub struct Network {
    pub clock: Stopwatch,
    pub directory: SocketAddr,
    relay: SocketAddr,
    history: Mutex<History>,
}

impl Network {
    pub fn open() -> Result<Arc<Network>, Failure> {
        let listen = || {
            let opened = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|on| Ok((on.local_addr()?, on)));
            opened.map_err(|error| Failure::NotDone(format!("cannot open a port on 127.0.0.1: {error}")))
        };
        let (directory, questions) = listen()?;
        let (relay, calls) = listen()?;
        let network = Arc::new(Network { clock: Stopwatch::default(), directory, relay, history: Mutex::default() });
        serve("directory", &network, questions, Network::answer_question)?;
        serve("relay", &network, calls, Network::relay)?;
        Ok(network)
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        unpoisoned(self.history.lock())
    }

    /// Ends the node's process.
    pub fn stop(&self, node: NodeId) {
        let mut history = self.history();
        history.stop(node, self.clock.now());
        // An error means that it has ended already.
        let _ = history.processes.remove(&node).map(|(_, mut process)| process.write_all(b"."));
    }

    pub fn serves(&self, node: NodeId) -> bool {
        matches!(self.history().nodes.get(&node), Some(NodeState::Serves(_)))
    }

    pub fn runs(&self, node: NodeId) -> bool {
        !matches!(self.history().nodes.get(&node), Some(NodeState::Stopped) | None)
    }

    pub fn raised(&self, node: NodeId, raised: PrintedException) {
        let (mut history, now) = (self.history(), self.clock.now());
        if raised.ends_thread {
            history.thread_ended.insert(node, now);
        }
        if history.events.len() < MOST_WAITING {
            history.events.push((now, RunEvent::Raised(node, raised)));
        }
    }

    pub fn is_over(&self) -> bool {
        self.history().is_over
    }

    /// Ends the threads of both listeners, which wait for connections.
    pub fn end(&self) {
        self.history().is_over = true;
        let _ = (TcpStream::connect(self.directory), TcpStream::connect(self.relay));
    }

    /// Answers `lab_network.py`, which sends one line:
    /// - `hello 1`: a process of node_1 begins;
    /// - `call 1 2 1234 49152`: node_1 calls port 1234 of node_2, from port 49152. Port 0: it only looks up the name;
    /// - `serve 1 1234 49153 all`: node_1 listens on port 49153 instead of 1234. `own`: at localhost alone;
    /// - `unseen 1 sends …`: node_1 does what the live page cannot show.
    ///
    /// A port like `1234/udp` is for datagrams.
    fn answer_question(&self, stream: TcpStream) -> io::Result<()> {
        let mut line = String::new();
        BufReader::new(&stream).take(1000).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let node = |word: &str| word.parse().map(NodeId).unwrap_or(NodeId(0));
        let number = |word: &str| word.parse::<u16>().unwrap_or(0);
        let answer = match words[..] {
            ["hello", own] => return self.keep_process(node(own), stream),
            ["call", own, other, PORT, from] => {
                let answer = self.look_for(node(own), node(other));
                if answer == "there" {
                    self.history().callers.insert(number(from), (node(own), node(other)));
                    return write!(&stream, "{}", self.relay.port());
                }
                answer.to_string()
            }
            ["call", own, other, port, _] => self.call_other_port(node(own), node(other), port),
            ["serve", own, PORT, port, whom] => {
                self.history().nodes.entry(node(own)).and_modify(|node| match (whom, &node) {
                    ("all", _) => *node = NodeState::Serves(number(port)),
                    (_, NodeState::Serves(_)) => {}
                    _ => *node = NodeState::ServesLocalhost,
                });
                "ok".to_string()
            }
            ["serve", own, other, port, _] => {
                self.history().ports.insert((node(own), other.to_string()), number(port));
                "ok".to_string()
            }
            ["unseen", own, ..] => {
                let does = words[2..].join(" ");
                self.history().unseen.get_or_insert(format!("{} {}", node(own), plain(&does)));
                "ok".to_string()
            }
            _ => String::new(),
        };
        write!(&stream, "{answer}")
    }

    fn look_for(&self, own: NodeId, other: NodeId) -> &'static str {
        let mut history = self.history();
        // Behind a cut link a node looks like a stopped one.
        let is_cut = history.links.get(&(own, other)) == Some(&LinkFault::Cut);
        match history.nodes.get(&other).filter(|_| !is_cut) {
            Some(NodeState::Serves(_)) => "there",
            Some(NodeState::Starting | NodeState::ServesLocalhost) => "refused",
            Some(NodeState::Stopped | NodeState::Played(_)) | None => {
                history.sought.push(self.clock.now());
                "gone"
            }
        }
    }

    /// The real port, if the node serves this one. Such a connection does not pass through the relay.
    fn call_other_port(&self, own: NodeId, other: NodeId, port: &str) -> String {
        let mut history = self.history();
        // The answer to a datagram goes to the real port that it came from.
        let real =
            port.trim_end_matches("/udp").parse().ok().filter(|port| history.ports.values().any(|real| real == port));
        let Some(there) = history.ports.get(&(other, port.to_string())).copied().or(real) else {
            history.other_port.get_or_insert(format!("{own} calls port {port}; the lab requires {PORT}"));
            return "refused".to_string();
        };
        if own != other {
            let way = || format!("{own} calls port {port} of {other}, which the live page cannot show");
            history.unseen.get_or_insert_with(way);
        }
        there.to_string()
    }

    /// Keeps the connection to a process until the process ends.
    fn keep_process(&self, node: NodeId, mut stream: TcpStream) -> io::Result<()> {
        let port = stream.peer_addr()?.port();
        self.history().processes.insert(node, (port, stream.try_clone()?));
        let ended = stream.read(&mut [0]);
        let mut history = self.history();
        // The node may have been started again since then.
        if history.processes.get(&node).is_some_and(|(latest, _)| *latest == port) {
            history.processes.remove(&node);
            history.stop(node, self.clock.now());
        }
        ended.map(drop)
    }

    /// Passes on the calls of one connection.
    fn relay(&self, stream: TcpStream) -> io::Result<()> {
        let caller = self.history().callers.remove(&stream.peer_addr()?.port());
        let Some((from, to)) = caller else { return Ok(()) };
        let mut source = BufReader::new(&stream);
        while let Some(message) = HttpMessage::read(&mut source)? {
            let mut exchange = self.begin(Who::Node(from), to, message.call(), message.bytes.len());
            let link = self.history().links.get(&(from, to)).copied();
            if exchange.is_vote() {
                self.delay_vote(from);
            }
            if let Some(LinkFault::Delay(by)) = link {
                thread::sleep(by);
            }
            let back = match link {
                Some(LinkFault::Cut) => Err(io::ErrorKind::ConnectionRefused.into()),
                _ => self.forward(to, &message.without_gzip(), None),
            };
            self.finish(&mut exchange, &back);
            let back = back?;
            (&stream).write_all(&back.bytes)?;
            if !message.goes_on || !back.goes_on {
                break;
            }
        }
        Ok(())
    }

    /// Delays a vote request in a forced split vote, see [`RIVAL`] and [`VOTE`].
    fn delay_vote(&self, own: NodeId) {
        let Some(since) = self.history().split_vote else { return };
        let waits = || {
            let history = self.history();
            let mut votes = history.between(since..).filter(|call| call.is_vote());
            let first = votes.clone().next().map_or(0.0, |call| call.at);
            self.clock.now() < first + RIVAL && !votes.any(|call| call.from != Who::Node(own))
        };
        while waits() {
            thread::sleep(Duration::from_millis(1));
        }
        thread::sleep(VOTE);
    }

    /// Calls a node as the client does, and waits for the answer, but not longer than this.
    pub fn ask(&self, to: NodeId, method: &str, params: Vec<Value>, patience: Duration) -> Exchange {
        let call = MethodCall { method: method.to_string(), params };
        let message = HttpMessage::new("POST /RPC2 HTTP/1.0", &call.encode());
        let mut exchange = self.begin(Who::Client, to, call, 0);
        let back = self.forward(to, &message.bytes, Some(patience));
        self.finish(&mut exchange, &back);
        exchange
    }

    fn forward(&self, to: NodeId, bytes: &[u8], patience: Option<Duration>) -> io::Result<HttpMessage> {
        let node = self.history().nodes.get(&to).copied();
        let Some(NodeState::Serves(port)) = node else { return Err(io::ErrorKind::ConnectionRefused.into()) };
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_read_timeout(patience)?;
        stream.write_all(bytes)?;
        HttpMessage::read(&mut BufReader::new(stream))?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Records the beginning of a call.
    fn begin(&self, from: Who, to: NodeId, call: MethodCall, bytes: usize) -> Exchange {
        let mut history = self.history();
        history.bytes += bytes;
        if history.bytes > MOST_BYTES {
            let half = history.calls.len() / 2;
            history.calls.drain(..half);
            history.bytes = 0;
        }
        let (at, number) = (self.clock.now(), history.calls.last().map_or(0, |call| call.number + 1));
        let exchange = Exchange { number, at, from, to, call, ended: None, answer: None };
        history.calls.push(exchange.clone());
        history.events.push((at, RunEvent::Called(number)));
        exchange
    }

    /// Records the end of a call.
    fn finish(&self, exchange: &mut Exchange, back: &io::Result<HttpMessage>) {
        let mut history = self.history();
        let now = self.clock.now();
        exchange.answer = back.as_ref().ok().and_then(|message| MethodResponse::read(&message.body).ok());
        exchange.ended = Some(now);
        if let Some(kept) = history.call(exchange.number) {
            *kept = exchange.clone();
        }
        history.events.push((now, RunEvent::Ended(exchange.number)));
    }
}

/// Starts a thread that accepts connections. Each connection gets a thread of its own, with the same name.
fn serve(
    name: &'static str,
    network: &Arc<Network>,
    listener: TcpListener,
    work: fn(&Network, TcpStream) -> io::Result<()>,
) -> Result<(), Failure> {
    let network = network.clone();
    let accept = move || {
        for stream in listener.incoming().flatten().take_while(|_| !network.is_over()) {
            let network = network.clone();
            // If no thread starts, the connection closes. An error of `work` has closed it, too.
            let _ = start_thread(name, move || work(&network, stream));
        }
    };
    start_thread(name, accept).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_to_another_port_is_named_as_missing_from_the_live_page() {
        let network = Network::open().unwrap();
        network.history().ports.insert((NodeId(2), "5000".to_string()), 49152);
        assert_eq!(network.call_other_port(NodeId(1), NodeId(2), "5000"), "49152");
        network.end();
        let remark = network.history().remark();
        assert!(remark.starts_with("node_1 calls port 5000 of node_2, which the live page cannot show"), "{remark}");
    }

    #[test]
    fn exceptions_without_a_pause_take_little_memory_and_stop_no_call() {
        let network = Network::open().unwrap();
        let exception = "KeyError: ".repeat(100);
        for _ in 0..2 * MOST_BYTES / exception.len() {
            network.raised(NodeId(1), PrintedException { text: exception.clone(), ends_thread: false });
        }
        network.end();
        let history = network.history();
        assert_eq!(history.events.len(), MOST_WAITING);
    }
}
