//! Relays and records the calls between a student's nodes when they run in real time.
//!
//! Each node loads `lab_network.py`, which intercepts its sockets. Before a node connects to another node, it looks up
//! the callee's name in the *directory service*. The directory service returns the port of the *relay*, a proxy that
//! forwards and records the calls. As in Docker, the name of a stopped node does not resolve.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::text::{escape_free_text, unpoisoned};
use raft_lab::types::NodeId;
use raft_lab::wire::socket;

use super::history::{
    Caller, ExpectedConnection, History, LinkFault, NodeState, RealTimeControlConnection, RecordedCall, RunEvent,
};
use super::http_message::HttpMessage;
use super::stopwatch::Stopwatch;
use super::traceback::PrintedException;
use crate::os::thread::start_thread;
use crate::terminal::output::Failure;

/// The port on which the assignment requires each node to listen.
const REQUIRED_PORT: &str = "1234";
/// Each time the nodes have sent this many more bytes of requests, the older half of the recorded calls is discarded.
/// About twice this size may therefore be stored. Responses are not counted.
const MAX_RECORDED_BYTES: usize = 16 * 1024 * 1024;
/// Further exceptions are dropped once the queue of events for the web page reaches this length. A node may print
/// exceptions in a tight loop.
const MAX_PENDING_EVENTS: usize = 10_000;
const MAX_DIRECTORY_REQUEST_BYTES: u64 = 1000;

pub struct Network {
    pub clock: Stopwatch,
    pub directory_address: SocketAddr,
    relay_address: SocketAddr,
    history: Mutex<History>,
}

impl Network {
    pub fn open() -> Result<Arc<Network>, Failure> {
        let open_error = |error| Failure::Failed(format!("cannot open a port on 127.0.0.1: {error}"));
        let directory_listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(open_error)?;
        let directory_address = directory_listener.local_addr().map_err(open_error)?;
        let relay_listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(open_error)?;
        let relay_address = relay_listener.local_addr().map_err(open_error)?;

        let network = Arc::new(Network {
            clock: Stopwatch::default(),
            directory_address,
            relay_address,
            history: Mutex::default(),
        });
        spawn_listener("directory", &network, directory_listener, Network::handle_directory_request)?;
        spawn_listener("relay", &network, relay_listener, Network::relay_connection)?;
        Ok(network)
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        unpoisoned(self.history.lock())
    }

    /// Terminates the node's process through its *control connection*, which the process keeps open to the directory
    /// service. The connection tells the process when to start and when to exit, and closes when it has exited.
    pub fn stop(&self, node: NodeId) {
        let mut history = self.history();
        history.record_stop(node, self.clock.now());
        if let Some(mut connection) = history.control_connections.remove(&node) {
            // Any byte tells the process to exit. Ignore a write error, which means that it has already exited.
            let _ = connection.stream.write_all(b".");
        }
    }

    pub fn is_listening(&self, node: NodeId) -> bool {
        matches!(self.history().nodes.get(&node), Some(NodeState::Listening(_)))
    }

    pub fn is_running(&self, node: NodeId) -> bool {
        !matches!(self.history().nodes.get(&node), Some(NodeState::Stopped) | None)
    }

    pub fn record_exception(&self, node: NodeId, exception: PrintedException) {
        let mut history = self.history();
        let now = self.clock.now();
        if exception.ends_thread {
            history.thread_died_at.insert(node, now);
        }
        if history.events.len() < MAX_PENDING_EVENTS {
            history.events.push((now, RunEvent::ExceptionPrinted(node, exception)));
        }
    }

    pub fn is_shut_down(&self) -> bool {
        self.history().is_shut_down
    }

    /// Stops both listener threads. A dummy connection wakes each of them from `accept`.
    pub fn shut_down(&self) {
        self.history().is_shut_down = true;
        let _ = TcpStream::connect(self.directory_address);
        let _ = TcpStream::connect(self.relay_address);
    }
}

// The directory service.
impl Network {
    /// Handles a one-line request from `lab_network.py`:
    /// - `hello 1`: a process of node_1 has started.
    /// - `call 1 2 1234 49152`: node_1 calls port 1234 of node_2, from source port 49152. A source port of 0 means that
    ///   node_1 only looks up the name.
    /// - `serve 1 1234 49153 all`: node_1 has requested port 1234, and actually listens on port 49153. The last word is
    ///   `own` instead of `all` if it listens only on localhost.
    /// - `unseen 1 DESCRIPTION`: node_1 communicates in a way that is not recorded, such as through a shared file.
    ///
    /// A UDP port is written as `1234/udp`.
    fn handle_directory_request(&self, stream: TcpStream) -> io::Result<()> {
        let mut line = String::new();
        BufReader::new(&stream).take(MAX_DIRECTORY_REQUEST_BYTES).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();

        let parse_node = |word: &str| word.parse().map(NodeId).unwrap_or(NodeId(0));
        let parse_port = |word: &str| word.parse::<u16>().unwrap_or(0);
        let response = match words[..] {
            ["hello", sender] => return self.watch_process(parse_node(sender), stream),
            ["call", sender, target, requested_port, source_port] => {
                if requested_port == REQUIRED_PORT {
                    self.resolve_required_port(parse_node(sender), parse_node(target), parse_port(source_port))
                } else {
                    self.resolve_other_port(parse_node(sender), parse_node(target), requested_port)
                }
            }
            ["serve", sender, requested_port, actual_port, scope] => {
                let node = parse_node(sender);
                if requested_port == REQUIRED_PORT {
                    self.record_listening(node, parse_port(actual_port), scope);
                } else {
                    self.history().other_ports.insert((node, requested_port.to_string()), parse_port(actual_port));
                }
                "ok".to_string()
            }
            ["unseen", sender, ..] => {
                let warning = format!("{} {}", parse_node(sender), escape_free_text(&words[2..].join(" ")));
                self.history().unrecorded_traffic_warning.get_or_insert(warning);
                "ok".to_string()
            }
            _ => String::new(),
        };
        write!(&stream, "{response}")
    }

    /// Handles a call to [`REQUIRED_PORT`]. Returns the port of the relay, or the reason why the call fails. The relay
    /// will recognise the connection by its `source_port`.
    fn resolve_required_port(&self, sender: NodeId, target: NodeId, source_port: u16) -> String {
        if let Err(reason) = self.check_reachable(sender, target) {
            return reason.to_string();
        }

        self.history().expected_connections.insert(source_port, ExpectedConnection { from: sender, to: target });
        self.relay_address.port().to_string()
    }

    /// The error is the reply to the sender: `refused` (connection refused) or `gone` (unknown name).
    fn check_reachable(&self, sender: NodeId, target: NodeId) -> Result<(), &'static str> {
        let mut history = self.history();

        // A node behind a cut link appears to be stopped.
        let is_cut = history.link_faults.get(&(sender, target)) == Some(&LinkFault::Cut);
        let target_state = if is_cut { None } else { history.nodes.get(&target) };
        match target_state {
            Some(NodeState::Listening(_)) => Ok(()),
            Some(NodeState::Starting | NodeState::LocalhostOnly) => Err("refused"),
            Some(NodeState::Stopped | NodeState::Stub(_)) | None => {
                history.failed_lookup_times.push(self.clock.now());
                Err("gone")
            }
        }
    }

    /// Handles a call to a port other than [`REQUIRED_PORT`]. Returns the port on which `target` actually listens, or
    /// `refused`. The caller connects directly to the returned port, so the relay does not record the call.
    fn resolve_other_port(&self, sender: NodeId, target: NodeId, port: &str) -> String {
        let mut history = self.history();
        let Some(actual_port) = find_actual_port(&history, target, port) else {
            let warning = format!("{sender} calls port {port}; the assignment requires {REQUIRED_PORT}");
            history.wrong_port_warning.get_or_insert(warning);
            return "refused".to_string();
        };

        if sender != target {
            let warning = format!("{sender} calls port {port} of {target}, which the live page cannot show");
            history.unrecorded_traffic_warning.get_or_insert(warning);
        }
        actual_port.to_string()
    }

    /// Records that the node has opened [`REQUIRED_PORT`]. If `scope` is `all`, other nodes can reach it on
    /// `actual_port`. If it is `own`, this socket listens only on localhost.
    fn record_listening(&self, node: NodeId, actual_port: u16, scope: &str) {
        let mut history = self.history();
        let Some(state) = history.nodes.get_mut(&node) else { return };
        // The user may have stopped the node while its report was on the way.
        if matches!(state, NodeState::Stopped) {
            return;
        }

        if scope == "all" {
            *state = NodeState::Listening(actual_port);
        } else if !matches!(state, NodeState::Listening(_)) {
            *state = NodeState::LocalhostOnly;
        }
    }

    /// Stores the control connection of a process, and blocks until the process exits.
    fn watch_process(&self, node: NodeId, mut stream: TcpStream) -> io::Result<()> {
        let port = stream.peer_addr()?.port();
        self.history()
            .control_connections
            .insert(node, RealTimeControlConnection { peer_port: port, stream: stream.try_clone()? });

        // The read returns when the connection closes. Record the stop even if the read fails.
        let read_result = stream.read(&mut [0]);

        let mut history = self.history();
        // If the node has been restarted in the meantime, the stored connection belongs to its new process. Keep that
        // connection, and do not record a stop.
        if history.control_connections.get(&node).is_some_and(|latest| latest.peer_port == port) {
            history.control_connections.remove(&node);
            history.record_stop(node, self.clock.now());
        }
        read_result?;
        Ok(())
    }
}

/// In a forced split vote, the first candidate's request waits at most this many seconds for a second candidate. The
/// election timers of the two expire a few milliseconds apart, or more on a busy machine.
const SPLIT_VOTE_MAX_WAIT: f64 = 0.7;
/// The latency added to each vote request in a forced split vote. It is longer than the gap between the two candidates'
/// timers, and shorter than any call timeout that students use.
const SPLIT_VOTE_DELAY: Duration = Duration::from_millis(80);

// The relay.
impl Network {
    /// Forwards and records the calls on one connection.
    fn relay_connection(&self, stream: TcpStream) -> io::Result<()> {
        let endpoints = self.history().expected_connections.remove(&stream.peer_addr()?.port());
        let Some(ExpectedConnection { from, to }) = endpoints else { return Ok(()) };

        let mut source = BufReader::new(&stream);
        while let Some(message) = HttpMessage::read(&mut source)? {
            let mut recorded_call =
                self.record_call(Caller::Node(from), to, message.to_method_call(), message.bytes.len());

            // A call meets the fault that its link has now, even if the link changes while the call is delayed.
            let fault = self.history().link_faults.get(&(from, to)).copied();
            if recorded_call.is_vote_request() {
                self.delay_vote_request(from);
            }
            if let Some(LinkFault::Delay(delay)) = fault {
                thread::sleep(delay);
            }

            let no_timeout = None;
            let response = match fault {
                Some(LinkFault::Cut) => Err(io::ErrorKind::ConnectionRefused.into()),
                _ => self.forward(to, &message.bytes_without_accept_encoding(), no_timeout),
            };
            // Record a failed call too, before its error closes the connection.
            self.record_response(&mut recorded_call, &response);

            let response = response?;
            (&stream).write_all(&response.bytes)?;
            if !message.keep_alive || !response.keep_alive {
                break;
            }
        }
        Ok(())
    }

    /// Delays a vote request if the user has forced a split vote. The request waits until the other candidate has also
    /// sent one, so that each candidate has voted for itself before it is asked for its vote.
    fn delay_vote_request(&self, sender: NodeId) {
        let Some(split_vote_at) = self.history().split_vote_at else { return };
        while self.must_wait_for_second_candidate(sender, split_vote_at) {
            thread::sleep(Duration::from_millis(1));
        }
        thread::sleep(SPLIT_VOTE_DELAY);
    }

    fn must_wait_for_second_candidate(&self, sender: NodeId, split_vote_at: f64) -> bool {
        let history = self.history();
        let vote_requests: Vec<&RecordedCall> =
            history.peer_calls(split_vote_at..).filter(|call| call.is_vote_request()).collect();
        let has_rival = vote_requests.iter().any(|call| call.from != Caller::Node(sender));

        // The list omits a node's requests to itself, so it can be empty. The wait then counts from the clock's start.
        let first_request_at = vote_requests.first().map_or(0.0, |call| call.at);
        let has_time_left = self.clock.now() < first_request_at + SPLIT_VOTE_MAX_WAIT;
        has_time_left && !has_rival
    }

    /// Calls a node in the role of the client, and waits up to `timeout` for the response.
    pub fn call_node(&self, to: NodeId, method: &str, params: Vec<Value>, timeout: Duration) -> RecordedCall {
        let call = MethodCall { method: method.to_string(), params };
        let message = HttpMessage::new("POST /RPC2 HTTP/1.0", &call.encode());

        // Only calls between nodes count towards `MAX_RECORDED_BYTES`, so the size is 0.
        let mut recorded_call = self.record_call(Caller::Client, to, call, 0);
        let response = self.forward(to, &message.bytes, Some(timeout));
        self.record_response(&mut recorded_call, &response);
        recorded_call
    }

    /// Sends a request to a node on a new connection, and reads the response.
    fn forward(&self, to: NodeId, bytes: &[u8], timeout: Option<Duration>) -> io::Result<HttpMessage> {
        let node = self.history().nodes.get(&to).copied();
        let Some(NodeState::Listening(port)) = node else { return Err(io::ErrorKind::ConnectionRefused.into()) };

        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        socket::set_read_timeout(&stream, timeout);
        stream.write_all(bytes)?;
        HttpMessage::read(&mut BufReader::new(stream))?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Records the start of a call. `size` is the size of the request in bytes.
    fn record_call(&self, from: Caller, to: NodeId, request: MethodCall, size: usize) -> RecordedCall {
        let mut history = self.history();
        history.call_bytes += size;
        if history.call_bytes > MAX_RECORDED_BYTES {
            let half = history.calls.len() / 2;
            history.calls.drain(..half);
            history.call_bytes = 0;
        }

        let at = self.clock.now();
        let number = history.calls.last().map_or(0, |call| call.number + 1);
        let recorded_call =
            RecordedCall { number, at, from, to, request, ended_at: None, response: None, exception_location: None };

        history.calls.push(recorded_call.clone());
        history.events.push((at, RunEvent::CallStarted(number)));
        recorded_call
    }

    /// Records the end of a call.
    fn record_response(&self, recorded_call: &mut RecordedCall, response: &io::Result<HttpMessage>) {
        let mut history = self.history();
        let now = self.clock.now();
        recorded_call.response = response.as_ref().ok().and_then(|message| MethodResponse::read(&message.body).ok());
        recorded_call.ended_at = Some(now);

        if let Some(stored) = history.call_mut(recorded_call.number) {
            *stored = recorded_call.clone();
        }
        history.events.push((now, RunEvent::CallEnded(recorded_call.number)));
    }
}

/// Returns the local port that stands in for the port `requested` of `target`, such as `8000` or `8000/udp`.
fn find_actual_port(history: &History, target: NodeId, requested: &str) -> Option<u16> {
    if let Some(actual) = history.other_ports.get(&(target, requested.to_string())) {
        return Some(*actual);
    }

    // The request may already name an actual port. For example, a UDP reply goes to the sender's source port, which the
    // operating system has assigned.
    let port: u16 = requested.trim_end_matches("/udp").parse().ok()?;
    let is_already_actual = history.other_ports.values().any(|actual| *actual == port);
    if is_already_actual { Some(port) } else { None }
}

/// Starts a thread that accepts connections. Each connection gets its own thread, which runs `handler`. All threads are
/// named `name`.
fn spawn_listener(
    name: &'static str,
    network: &Arc<Network>,
    listener: TcpListener,
    handler: fn(&Network, TcpStream) -> io::Result<()>,
) -> Result<(), Failure> {
    let network = network.clone();
    let accept_loop = move || {
        for stream in listener.incoming().flatten() {
            if network.is_shut_down() {
                break;
            }

            let network = network.clone();
            // If the thread cannot start or `handler` fails, the connection is simply closed.
            let _ = start_thread(name, move || handler(&network, stream));
        }
    };
    start_thread(name, accept_loop)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_about_calls_to_other_ports() {
        let network = Network::open().unwrap();
        network.history().other_ports.insert((NodeId(2), "5000".to_string()), 49152);
        assert_eq!(network.resolve_other_port(NodeId(1), NodeId(2), "5000"), "49152");
        network.shut_down();
        let warnings = network.history().warnings();
        assert!(
            warnings.starts_with("node_1 calls port 5000 of node_2, which the live page cannot show"),
            "{warnings}"
        );
    }

    #[test]
    fn late_report_of_an_open_port_leaves_a_node_stopped() {
        let network = Network::open().unwrap();
        network.history().nodes.insert(NodeId(2), NodeState::Starting);
        network.stop(NodeId(2));
        network.record_listening(NodeId(2), 49152, "all");
        network.shut_down();
        assert!(!network.is_running(NodeId(2)));
    }

    #[test]
    fn limits_pending_exception_events() {
        let network = Network::open().unwrap();
        let exception = "KeyError: ".repeat(100);
        for _ in 0..2 * MAX_PENDING_EVENTS {
            network.record_exception(
                NodeId(1),
                PrintedException { text: exception.clone(), ends_thread: false, is_chained: false },
            );
        }
        network.shut_down();
        let history = network.history();
        assert_eq!(history.events.len(), MAX_PENDING_EVENTS);
    }
}
