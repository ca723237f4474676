//! Handles what a student's nodes send in virtual time. It opens and closes their simulated connections, splits the
//! bytes into calls and responses, and records those in the history. `delivery.rs` takes each message from there.
//!
//! The *caller* opens a connection to the *callee*. A message is *in flight* from when it is sent until it is delivered
//! or dropped. A *stub* is a fake node with fixed replies. `Caller::Examiner` is the autograder or a test script.
//!
//! A node's process learns of network events through one-line commands, which the Python package `held` handles:
//! - `come END FROM PORT`: node number FROM has connected to PORT. END is the number of this end of the connection.
//! - `close END`: the connection is closed.

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::connections::{
    DatagramPorts, Endpoint, InFlightMessage, MessageKind, NO_CONNECTION, Port, REQUIRED_PORT, Side,
    SimulatedConnection, callee_end, caller_end,
};
use super::{LocalTime, MAX_RESPONSE_TICKS, StoryError, World};
use crate::exam::student::history::{Caller, NodeState, RecordedCall, RunEvent};
use crate::exam::student::http_message::HttpMessage;

impl World {
    /// Resolves the name of `target` for process `pid` of node `caller`. Also connects to `target` if `port` is given.
    /// Returns one of these replies for the process:
    /// - `gone`: the name is unknown.
    /// - `refused`: the connection is refused.
    /// - `there`: the name is known. If a connection was opened, the number of the caller's end follows.
    pub fn resolve_and_connect(&mut self, caller: NodeId, pid: u32, target: NodeId, port: Option<u16>) -> String {
        let state = self.history.nodes.get(&target).copied().unwrap_or(NodeState::Stopped);
        if matches!(state, NodeState::Stopped) || self.is_cut(caller, target) {
            self.history.failed_lookup_times.push(self.counters.last_event_at);
            return "gone".to_string();
        }
        let Some(port) = port else { return "there".to_string() };

        let is_listening = match state {
            NodeState::Stub(_) => port == REQUIRED_PORT,
            NodeState::LocalhostOnly if port == REQUIRED_PORT && caller != target => false,
            _ => self.nodes[&target].ports.contains_key(&Port::Tcp(port)),
        };
        if !is_listening {
            if port != REQUIRED_PORT {
                self.warn_about_port(caller, state, port);
            }
            return "refused".to_string();
        }

        let connection_id = self.connect(Caller::Node(caller), Some(pid), target, port);
        format!("there {}", caller_end(connection_id))
    }

    /// Records a warning that `caller` was refused on a port other than [`REQUIRED_PORT`].
    fn warn_about_port(&mut self, caller: NodeId, target_state: NodeState, port: u16) {
        // A stub listens only on `REQUIRED_PORT`. All nodes run the same file, so if the caller listens on `port`, the
        // node that the stub replaces would too. In that case, warn that the calls cannot be recorded, not that the
        // port is wrong.
        let is_port_hidden_by_stub =
            matches!(target_state, NodeState::Stub(_)) && self.nodes[&caller].ports.contains_key(&Port::Tcp(port));
        let warning = if is_port_hidden_by_stub {
            &mut self.history.unrecorded_traffic_warning
        } else {
            &mut self.history.wrong_port_warning
        };
        warning.get_or_insert_with(|| format!("{caller} calls port {port}; the assignment requires {REQUIRED_PORT}"));
    }

    /// Creates a connection, and returns its ID.
    fn connect(&mut self, from: Caller, caller_pid: Option<u32>, to: NodeId, port: u16) -> u64 {
        self.counters.last_id += 1;
        self.connections.insert(self.counters.last_id, SimulatedConnection::new(from, caller_pid, to, port));
        self.counters.last_id
    }

    /// Assigns the connection to the callee's process that listens on its port, unless it is already assigned. Returns
    /// the ID of that process.
    pub fn accept(&mut self, connection_id: u64) -> Option<u32> {
        let connection = self.connections.get_mut(&connection_id)?;
        if connection.responses.is_closed {
            return None;
        }
        if let Some(pid) = connection.callee_pid {
            return Some(pid);
        }

        let SimulatedConnection { from, to, port, .. } = *connection;
        let pid = *self.nodes.get(&to)?.ports.get(&Port::Tcp(port))?;
        connection.callee_pid = Some(pid);

        // Node number 0 stands for the client or the autograder.
        let caller_number = if let Caller::Node(NodeId(number)) = from { number } else { 0 };
        self.enqueue(to, pid, &format!("come {} {caller_number} {port}", callee_end(connection_id)), b"");
        Some(pid)
    }

    /// Handles bytes sent from one end of a connection. Empty `data` means that the sender has closed its end. `at` is
    /// the time on the sender's clock.
    pub fn on_data(&mut self, sender: Endpoint, at: f64, data: &[u8]) -> Result<(), StoryError> {
        self.charge_bytes(data.len())?;

        let Endpoint { connection_id, side } = sender;
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        let is_closing = data.is_empty();
        let stream = connection.stream_from(side);
        stream.bytes.extend_from_slice(data);
        stream.is_closed |= is_closing;

        // Handling a message removes the connection if its link is cut, so look it up each time.
        while let Some(connection) = self.connections.get_mut(&connection_id) {
            let Some(message) = connection.stream_from(side).next_message() else { break };
            match side {
                Side::Caller => self.on_request(connection_id, at, message)?,
                Side::Callee => self.on_response(connection_id, at, message)?,
            }
        }

        if is_closing {
            self.on_close(connection_id, side);
        }
        Ok(())
    }

    fn on_request(&mut self, connection_id: u64, at: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(connection) = self.connections.get(&connection_id) else { return Ok(()) };
        let Caller::Node(caller) = connection.from else { return Ok(()) };
        let callee = connection.to;

        let sent_at = LocalTime { node: caller, seconds: at };
        let call_number = self.record_call(Caller::Node(caller), callee, message.to_method_call(), sent_at);
        let bytes = message.bytes_without_accept_encoding();
        self.send(InFlightMessage::new(caller, callee, MessageKind::Call, call_number, connection_id, bytes))
    }

    fn on_response(&mut self, connection_id: u64, at: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        let callee = connection.to;
        let sent_at = LocalTime { node: callee, seconds: at };
        let listening_caller = match connection.from {
            Caller::Node(caller) if !connection.requests.is_closed => Some(caller),
            _ => None,
        };

        let Some(call_number) = connection.pending_calls.pop_front() else {
            // The callee sent data without a request. Record the data as a call in the opposite direction.
            let Some(caller) = listening_caller else { return Ok(()) };
            let request = bytes_as_call("send", &message.bytes);
            let call_number = self.record_call(Caller::Node(callee), caller, request, sent_at);
            let kind = MessageKind::Unsolicited;
            return self.send(InFlightMessage::new(callee, caller, kind, call_number, connection_id, message.bytes));
        };

        self.record_call_end(call_number, Some(parse_response(&message.body)), Some(sent_at));
        self.history.calls[call_number].exception_location = exception_location(&message.body);

        let Some(caller) = listening_caller else { return Ok(()) };
        let kind = MessageKind::Response { keep_alive: message.keep_alive };
        self.send(InFlightMessage::new(callee, caller, kind, call_number, connection_id, message.bytes))
    }

    /// Handles the closing of one end of a connection. That end is notified immediately. The other end is notified
    /// only when no message is in flight on the connection.
    fn on_close(&mut self, connection_id: u64, closed_by: Side) {
        let Some(connection) = self.connections.get_mut(&connection_id) else { return };
        let is_drained = !self.in_flight.iter().any(|message| message.connection == connection_id);
        let are_both_ends_closed = connection.requests.is_closed && connection.responses.is_closed;

        match closed_by {
            Side::Caller => self.record_responses_as_lost(connection_id),
            Side::Callee => {
                for call_number in std::mem::take(&mut connection.pending_calls) {
                    self.record_no_response(call_number);
                }
            }
        }

        if closed_by == Side::Caller || is_drained {
            self.notify_caller_of_close(connection_id);
        }
        if closed_by == Side::Callee || is_drained {
            self.notify_callee_of_close(connection_id);
        }
        if is_drained && are_both_ends_closed {
            self.connections.remove(&connection_id);
        }
    }

    /// Records that the caller has stopped waiting for the responses to its open calls on the connection.
    fn record_responses_as_lost(&mut self, connection_id: u64) {
        let at = self.allocate_event_time(None);
        for call_number in &self.connections[&connection_id].pending_calls {
            self.history.events.push((at, RunEvent::ResponseLost(*call_number)));
        }
        for message in &self.in_flight {
            if message.connection == connection_id && message.kind == MessageKind::Call {
                self.history.events.push((at, RunEvent::ResponseLost(message.call)));
            }
        }
    }

    /// Closes the connections of processes that have exited.
    pub fn close_connections_of_processes(&mut self, pids: &[u32]) {
        let connection_ids: Vec<u64> = self.connections.keys().copied().collect();
        for connection_id in connection_ids {
            let Some(connection) = self.connections.get_mut(&connection_id) else { continue };
            if connection.caller_pid.is_some_and(|pid| pids.contains(&pid)) {
                // Do not remove the connection, because the process's last messages may still be in flight.
                connection.caller_pid = None;
                connection.requests.is_closed = true;
                self.notify_callee_of_close(connection_id);
            } else if connection.callee_pid.is_some_and(|pid| pids.contains(&pid)) {
                connection.callee_pid = None;
                connection.responses.is_closed = true;
                self.on_close(connection_id, Side::Callee);
            }
        }
    }

    pub fn notify_caller_of_close(&mut self, connection_id: u64) {
        if let Some(connection) = self.connections.get(&connection_id)
            && let Caller::Node(caller) = connection.from
            && let Some(pid) = connection.caller_pid
        {
            self.enqueue(caller, pid, &format!("close {}", caller_end(connection_id)), b"");
        }
    }

    pub fn notify_callee_of_close(&mut self, connection_id: u64) {
        if let Some(connection) = self.connections.get(&connection_id)
            && let Some(pid) = connection.callee_pid
        {
            self.enqueue(connection.to, pid, &format!("close {}", callee_end(connection_id)), b"");
        }
    }

    pub fn send_datagram(
        &mut self,
        from: NodeId,
        to: NodeId,
        ports: DatagramPorts,
        data: Vec<u8>,
    ) -> Result<(), StoryError> {
        self.charge_bytes(data.len())?;

        let sent_at = self.local_time(from);
        let call_number = self.record_call(Caller::Node(from), to, bytes_as_call("datagram", &data), sent_at);
        self.send(InFlightMessage::new(from, to, MessageKind::Datagram(ports), call_number, NO_CONNECTION, data))
    }

    /// Calls a node as the client or the autograder. The call is delivered immediately.
    pub fn call_node(
        &mut self,
        caller: Caller,
        to: NodeId,
        method: &str,
        params: Vec<Value>,
    ) -> Result<(), StoryError> {
        let request = MethodCall { method: method.to_string(), params };
        let bytes = HttpMessage::new("POST /RPC2 HTTP/1.0", &request.encode()).bytes;
        let local_time = self.local_time(to);
        let call_number = self.record_call(caller, to, request, local_time);

        // The caller is not a node, so it has no process, and the callee stands in as the message's sender.
        let connection_id = self.connect(caller, None, to, REQUIRED_PORT);
        self.deliver(InFlightMessage::new(to, to, MessageKind::Call, call_number, connection_id, bytes))?;

        // `is_leader()` must be answered without advancing the node's clock. Other calls get extra time.
        if method == "is_leader" {
            return self.drain_inboxes();
        }
        self.node_or_default(to).response_ticks_left = MAX_RESPONSE_TICKS;
        self.run_until_responded()
    }

    /// Records the start of a call, and returns its number.
    fn record_call(&mut self, from: Caller, to: NodeId, request: MethodCall, local_time: LocalTime) -> usize {
        let at = self.allocate_event_time(Some(local_time));
        let number = self.history.calls.len();
        self.history.calls.push(RecordedCall {
            number,
            at,
            from,
            to,
            request,
            ended_at: None,
            response: None,
            exception_location: None,
        });

        // For the autograder's own calls, the web page shows only the response, so omit the start event.
        if from != Caller::Examiner {
            self.history.events.push((at, RunEvent::CallStarted(number)));
        }
        number
    }

    pub fn record_no_response(&mut self, call_number: usize) {
        self.record_call_end(call_number, None, None);
    }

    /// Records the end of a call, unless it has already ended.
    pub fn record_call_end(
        &mut self,
        call_number: usize,
        response: Option<MethodResponse>,
        local_time: Option<LocalTime>,
    ) {
        let at = self.allocate_event_time(local_time);
        let Some(call) = self.history.call_mut(call_number) else { return };
        if call.ended_at.is_none() {
            call.response = response;
            call.ended_at = Some(at);
            self.history.events.push((at, RunEvent::CallEnded(call_number)));
        }
    }

    /// Returns true if the node has received a call and has not yet responded. Calls to `is_leader()` do not count.
    pub fn has_unanswered_call(&self, node: NodeId) -> bool {
        let incoming = self.connections.values().filter(|connection| connection.to == node);
        let mut open_calls = incoming.flat_map(|connection| &connection.pending_calls);
        open_calls.any(|call| !self.history.calls[*call].is_leader_poll())
    }

    /// Returns the peer from which `node` is awaiting a response.
    pub fn awaited_node(&self, node: NodeId) -> Option<NodeId> {
        for (connection_id, connection) in &self.connections {
            if connection.from != Caller::Node(node) || connection.requests.is_closed {
                continue;
            }
            let has_message_in_flight = self.in_flight.iter().any(|message| message.connection == *connection_id);
            if has_message_in_flight || !connection.pending_calls.is_empty() {
                return Some(connection.to);
            }
        }

        // A datagram may be a request or a response, so count datagrams in both directions.
        let mut datagrams = self.in_flight.iter().filter(|message| matches!(message.kind, MessageKind::Datagram(_)));
        let datagram = datagrams.find(|message| message.from == node || message.to == node)?;
        Some(if datagram.from == node { datagram.to } else { datagram.from })
    }
}

/// Represents bytes that are not XML-RPC as a call, for display.
fn bytes_as_call(method: &str, bytes: &[u8]) -> MethodCall {
    MethodCall { method: method.to_string(), params: vec![Value::Text(String::from_utf8_lossy(bytes).into_owned())] }
}

/// Parses an XML-RPC response. Any other body is kept as text.
fn parse_response(body: &[u8]) -> MethodResponse {
    MethodResponse::read(body)
        .unwrap_or_else(|_| MethodResponse::Value(Value::Other(String::from_utf8_lossy(body).into_owned())))
}

/// Reads the comment that `held/faults.py` adds to an XML-RPC fault: `<!-- raised in line 12, in request_vote -->`.
fn exception_location(body: &[u8]) -> Option<String> {
    let (_, rest) = str::from_utf8(body).ok()?.split_once("<!-- raised in ")?;
    let (location, _) = rest.split_once(" -->")?;
    Some(plain(location))
}
