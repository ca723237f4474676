//! Routes calls between a student's nodes when they run in virtual time. A script of commands, called a *story*,
//! controls the nodes. Each message stays in flight until the story delivers or drops it.
//!
//! This module notifies a node's process of network events with one-line commands. The Python package `held` handles
//! them inside the process:
//! - `come`: there is an incoming connection.
//! - `hear`: data has arrived on a connection.
//! - `datagram`: a UDP datagram has arrived.
//! - `close`: the other end has closed a connection.
//! - `lose`: a connection has timed out.

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::play::{Direction, StubBehaviour};
use raft_lab::text::plain;
use raft_lab::types::NodeId;

use super::connections::{DatagramPorts, InFlightMessage, MessageKind, REQUIRED_PORT, SimulatedConnection};
use super::{MAX_RESPONSE_TICKS, StoryError, World};
use crate::exam::student::history::{Caller, NodeState, RecordedCall, RunEvent};
use crate::exam::student::http_message::HttpMessage;

/// Represents bytes that are not XML-RPC as a call, for display.
fn bytes_as_call(method: &str, bytes: &[u8]) -> MethodCall {
    MethodCall { method: method.to_string(), params: vec![Value::Text(String::from_utf8_lossy(bytes).into_owned())] }
}

/// Reads the comment that `held/faults.py` adds to a fault.
fn exception_location(body: &[u8]) -> Option<String> {
    Some(plain(str::from_utf8(body).ok()?.split_once("<!-- raised in ")?.1.split_once(" -->")?.0))
}

/// Returns the ID by which the caller's process refers to its end of the connection.
fn caller_end(connection_id: u64) -> u64 {
    2 * connection_id
}

/// Returns the ID by which the callee's process refers to its end of the connection.
fn callee_end(connection_id: u64) -> u64 {
    2 * connection_id + 1
}

impl World {
    /// Resolves the name of `target` for process `pid` of node `caller`. Also connects to `target` if `port` is given.
    /// Returns one of these replies for the process:
    /// - `gone`: the name is unknown.
    /// - `refused`: the connection is refused.
    /// - `there`: the name is known. If a connection was opened, the ID of the caller's end follows.
    pub fn resolve_and_connect(&mut self, caller: NodeId, pid: u32, target: NodeId, port: Option<u16>) -> String {
        let is_cut = caller != target && self.cuts.contains(&(caller, target));
        let state = match self.history.nodes.get(&target).filter(|_| !is_cut) {
            None | Some(NodeState::Stopped) => {
                self.history.failed_lookup_times.push(self.counters.last_event_at);
                return "gone".to_string();
            }
            Some(state) => *state,
        };
        let Some(port) = port else { return "there".to_string() };
        let is_listening = match state {
            NodeState::Stub(_) => port == REQUIRED_PORT,
            NodeState::LocalhostOnly if port == REQUIRED_PORT && caller != target => false,
            // The key is `(port, is_udp)`.
            _ => self.nodes[&target].ports.contains_key(&(port, false)),
        };
        if is_listening {
            return format!("there {}", caller_end(self.connect(Caller::Node(caller), pid, target, port)));
        }
        if port != REQUIRED_PORT {
            // A stub is a fake node with fixed replies, and listens only on `LAB_PORT`. All nodes run the same file, so
            // if the caller listens on `port`, the node that the stub replaces would too. In that case, warn that the
            // calls cannot be recorded, not that the port is wrong.
            let is_port_hidden_by_stub =
                matches!(state, NodeState::Stub(_)) && self.nodes[&caller].ports.contains_key(&(port, false));
            let warning = if is_port_hidden_by_stub {
                &mut self.history.unrecorded_traffic_warning
            } else {
                &mut self.history.wrong_port_warning
            };
            warning
                .get_or_insert_with(|| format!("{caller} calls port {port}; the assignment requires {REQUIRED_PORT}"));
        }
        "refused".to_string()
    }

    /// Creates a connection, and returns its ID.
    fn connect(&mut self, from: Caller, caller_pid: u32, to: NodeId, port: u16) -> u64 {
        self.counters.last_id += 1;
        self.connections.insert(self.counters.last_id, SimulatedConnection::new(from, caller_pid, to, port));
        self.counters.last_id
    }

    /// Assigns the connection to the callee's process that listens on its port, unless it is already assigned. Returns
    /// the ID of that process.
    pub fn accept(&mut self, connection_id: u64) -> Option<u32> {
        let connection =
            self.connections.get_mut(&connection_id).filter(|connection| !connection.responses.is_closed)?;
        let SimulatedConnection { from, to, port, callee_pid, .. } = *connection;
        // Process ID 0 means that the connection is unassigned.
        if callee_pid != 0 {
            return Some(callee_pid);
        }
        let pid = *self.nodes.get(&to)?.ports.get(&(port, false))?;
        connection.callee_pid = pid;
        // Node ID 0 stands for the client or the autograder.
        let from = if let Caller::Node(from) = from { from.0 } else { 0 };
        self.enqueue(to, pid, &format!("come {} {from} {port}", callee_end(connection_id)), b"");
        Some(pid)
    }

    /// Handles bytes sent from one end of a connection. Empty `data` means that the sender has closed its end. `at` is
    /// the time on the sender's clock.
    pub fn on_data(&mut self, connection_id: u64, from_callee: bool, at: f64, data: &[u8]) -> Result<(), StoryError> {
        self.charge_bytes(data.len())?;
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        let stream = connection.stream(from_callee);
        stream.bytes.extend_from_slice(data);
        stream.is_closed |= data.is_empty();
        while let Some(message) = self
            .connections
            .get_mut(&connection_id)
            .and_then(|connection| connection.stream(from_callee).next_message())
        {
            match from_callee {
                true => self.on_response(connection_id, at, message)?,
                false => self.on_request(connection_id, at, message)?,
            }
        }
        if data.is_empty() {
            self.on_close(connection_id, from_callee);
        }
        Ok(())
    }

    fn on_request(&mut self, connection_id: u64, at: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(&SimulatedConnection { from: Caller::Node(from), to, .. }) = self.connections.get(&connection_id)
        else {
            return Ok(());
        };
        let call_number = self.record_call(Caller::Node(from), to, message.to_method_call(), Some((from, at)));
        let bytes = message.bytes_without_accept_encoding();
        self.send(InFlightMessage::new(from, to, MessageKind::Call, call_number, connection_id, bytes))
    }

    fn on_response(&mut self, connection_id: u64, at: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        let (from, to) = (connection.from, connection.to);
        let Some(call_number) = connection.pending_calls.pop_front() else {
            // The callee sent data without a request. Record the data as a call in the opposite direction.
            let (Caller::Node(caller), false) = (from, connection.requests.is_closed) else { return Ok(()) };
            let call_number =
                self.record_call(Caller::Node(to), caller, bytes_as_call("send", &message.bytes), Some((to, at)));
            let kind = MessageKind::Unsolicited;
            return self.send(InFlightMessage::new(to, caller, kind, call_number, connection_id, message.bytes));
        };
        let raw_response = || MethodResponse::Value(Value::Other(String::from_utf8_lossy(&message.body).into_owned()));
        let response = MethodResponse::read(&message.body).unwrap_or_else(|_| raw_response());
        let caller_closed = connection.requests.is_closed;
        self.record_response(call_number, Some(response), Some((to, at)));
        self.history.calls[call_number].exception_location = exception_location(&message.body);
        let Caller::Node(from) = from else { return Ok(()) };
        if caller_closed {
            return Ok(());
        }
        let kind = MessageKind::Response { keep_alive: message.keep_alive };
        self.send(InFlightMessage::new(to, from, kind, call_number, connection_id, message.bytes))
    }

    /// Handles the closing of one end of a connection. That end is notified immediately. The other end is notified
    /// only when no message is in flight on the connection.
    fn on_close(&mut self, connection_id: u64, by_callee: bool) {
        let in_flight = self.in_flight.iter().filter(|message| message.connection == connection_id);
        let is_drained = in_flight.clone().next().is_none();
        let Some(connection) = self.connections.get_mut(&connection_id) else { return };
        if by_callee {
            let open_calls: Vec<usize> = connection.pending_calls.drain(..).collect();
            open_calls.into_iter().for_each(|call| self.record_response(call, None, None));
        } else {
            // The caller has stopped waiting, so record the responses to its open calls as lost.
            let calls = in_flight.filter(|message| message.kind == MessageKind::Call).map(|message| message.call);
            let open_calls: Vec<usize> = connection.pending_calls.iter().copied().chain(calls).collect();
            let at = self.next_event_time(None);
            self.history.events.extend(open_calls.into_iter().map(|call| (at, RunEvent::ResponseLost(call))));
        }
        if !by_callee || is_drained {
            self.notify_caller_of_close(connection_id);
        }
        if by_callee || is_drained {
            self.notify_callee_of_close(connection_id);
        }
        if is_drained {
            self.connections.retain(|id, connection| {
                *id != connection_id || !connection.requests.is_closed || !connection.responses.is_closed
            });
        }
    }

    /// Returns true if a message to node `to` is in flight on the connection.
    fn has_in_flight(&self, connection_id: u64, to: NodeId) -> bool {
        self.in_flight.iter().any(|message| message.connection == connection_id && message.to == to)
    }

    fn notify_caller_of_close(&mut self, connection_id: u64) {
        let Some(&SimulatedConnection { from, caller_pid, .. }) = self.connections.get(&connection_id) else { return };
        if let Caller::Node(from) = from {
            self.enqueue(from, caller_pid, &format!("close {}", caller_end(connection_id)), b"");
        }
    }

    fn notify_callee_of_close(&mut self, connection_id: u64) {
        let Some(&SimulatedConnection { to, callee_pid, .. }) = self.connections.get(&connection_id) else { return };
        self.enqueue(to, callee_pid, &format!("close {}", callee_end(connection_id)), b"");
    }

    /// Records the start of a call, and returns its number. `local_time` is the node on which the event happens, and
    /// the time on that node's clock.
    pub fn record_call(
        &mut self,
        from: Caller,
        to: NodeId,
        request: MethodCall,
        local_time: Option<(NodeId, f64)>,
    ) -> usize {
        let (at, number) = (self.next_event_time(local_time), self.history.calls.len());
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

    /// Records the end of a call, with or without a response.
    fn record_response(
        &mut self,
        call_number: usize,
        response: Option<MethodResponse>,
        local_time: Option<(NodeId, f64)>,
    ) {
        let at = self.next_event_time(local_time);
        let Some(recorded_call) =
            self.history.call_mut(call_number).filter(|recorded_call| recorded_call.ended_at.is_none())
        else {
            return;
        };
        (recorded_call.response, recorded_call.ended_at) = (response, Some(at));
        self.history.events.push((at, RunEvent::CallEnded(call_number)));
    }

    /// Puts the message in flight, or drops it if its link is cut.
    fn send(&mut self, mut message: InFlightMessage) -> Result<(), StoryError> {
        self.counters.last_id += 1;
        (message.id, message.arrival_round) = (self.counters.last_id, self.counters.rounds + 1);
        if message.from != message.to && self.cuts.contains(&(message.from, message.to)) {
            self.drop_message(message);
            return Ok(());
        }
        self.in_flight.push(message);
        self.check_limits()
    }

    /// Delivers the message to its receiver, which processes it when it next runs.
    pub fn deliver(&mut self, message: InFlightMessage) -> Result<(), StoryError> {
        let InFlightMessage { to, call, .. } = message;
        let length = message.bytes.len();
        match message.kind {
            MessageKind::Datagram(DatagramPorts { from: source_port, to: port }) => {
                let (now, pid) = (self.node(to).now, self.node(to).ports.get(&(port, true)).copied());
                // A datagram has no response. Record True in its place if a process receives the datagram.
                self.record_response(call, pid.map(|_| MethodResponse::Value(Value::Bool(true))), Some((to, now)));
                if let Some(pid) = pid {
                    let header = format!("datagram {port} {} {source_port} {length}", message.from.0);
                    self.enqueue(to, pid, &header, &message.bytes);
                }
                Ok(())
            }
            MessageKind::Response { keep_alive } => {
                self.deliver_to_caller(&message, keep_alive);
                Ok(())
            }
            MessageKind::Unsolicited => {
                let now = self.node(to).now;
                // Unsolicited data has no response. Record True in its place, and keep the connection open.
                self.record_response(call, Some(MethodResponse::Value(Value::Bool(true))), Some((to, now)));
                self.deliver_to_caller(&message, true);
                Ok(())
            }
            MessageKind::Call => self.deliver_call(message),
        }
    }

    fn deliver_to_caller(&mut self, message: &InFlightMessage, keep_alive: bool) {
        let InFlightMessage { connection: connection_id, to, .. } = *message;
        let Some(connection) = self.connections.get(&connection_id) else { return };
        let (caller_pid, callee_closed) = (connection.caller_pid, connection.responses.is_closed);
        let header = format!("hear {} {}", caller_end(connection_id), message.bytes.len());
        self.enqueue(to, caller_pid, &header, &message.bytes);
        if !keep_alive || (callee_closed && !self.has_in_flight(connection_id, to)) {
            self.notify_caller_of_close(connection_id);
        }
    }

    fn deliver_call(&mut self, message: InFlightMessage) -> Result<(), StoryError> {
        let InFlightMessage { connection: connection_id, to, call, .. } = message;
        if let Some(NodeState::Stub(behaviour)) = self.history.nodes.get(&to).copied() {
            return self.send_stub_response(&message, behaviour);
        }
        let pid = self.accept(connection_id);
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        let Some(pid) = pid else {
            self.record_response(call, None, None);
            self.notify_caller_of_close(connection_id);
            return Ok(());
        };
        connection.pending_calls.push_back(call);
        let caller_closed = connection.requests.is_closed && !self.has_in_flight(connection_id, to);
        self.enqueue(to, pid, &format!("hear {} {}", callee_end(connection_id), message.bytes.len()), &message.bytes);
        if caller_closed {
            self.notify_callee_of_close(connection_id);
        }
        Ok(())
    }

    /// Replies on behalf of a stub, which is a fake node with fixed replies.
    fn send_stub_response(&mut self, message: &InFlightMessage, behaviour: StubBehaviour) -> Result<(), StoryError> {
        let Some(recorded_call) = self.history.call_mut(message.call) else { return Ok(()) };
        let value = match recorded_call.request.method.as_str() {
            "request_vote" => behaviour != StubBehaviour::Refuses,
            "is_leader" => false,
            // A `Full` stub rejects any call that carries a log entry, which is a non-empty string.
            _ => behaviour != StubBehaviour::Full || !recorded_call.any_string_matches(&|text| !text.is_empty()),
        };
        let response = MethodResponse::Value(Value::Bool(value));
        let reply = HttpMessage::new("HTTP/1.0 200 OK", &response.encode());
        let now = self.node(message.to).now;
        self.record_response(message.call, Some(response), Some((message.to, now)));
        let kind = MessageKind::Response { keep_alive: false };
        self.send(InFlightMessage::new(message.to, message.from, kind, message.call, message.connection, reply.bytes))
    }

    /// Drops the message. The caller gets an immediate timeout.
    pub fn drop_message(&mut self, message: InFlightMessage) {
        let at = self.next_event_time(None);
        match message.kind {
            // The callee's response stays in the history, although the caller never receives it.
            MessageKind::Response { .. } => self.history.events.push((at, RunEvent::ResponseLost(message.call))),
            _ => self.record_response(message.call, None, None),
        }
        self.notify_callee_of_close(message.connection);
        let connection = self.connections.remove(&message.connection);
        if let Some(SimulatedConnection { from: Caller::Node(from), caller_pid, .. }) = connection {
            self.enqueue(from, caller_pid, &format!("lose {}", caller_end(message.connection)), b"");
        }
    }

    /// Closes the connections of processes that have exited.
    pub fn close_connections_of_processes(&mut self, pids: &[u32]) {
        for connection_id in self.connections.keys().copied().collect::<Vec<_>>() {
            let Some(connection) = self.connections.get_mut(&connection_id) else { continue };
            if pids.contains(&connection.caller_pid) {
                // Do not remove the connection, because the process's last messages may still be in flight.
                (connection.caller_pid, connection.requests.is_closed) = (0, true);
                self.notify_callee_of_close(connection_id);
            } else if pids.contains(&connection.callee_pid) {
                (connection.callee_pid, connection.responses.is_closed) = (0, true);
                self.on_close(connection_id, true);
            }
        }
    }

    /// Returns true if the node has received a call and has not yet responded. Calls to `is_leader()` do not count.
    pub fn has_unanswered_call(&self, node: NodeId) -> bool {
        let mut open_calls = self
            .connections
            .values()
            .filter(|connection| connection.to == node)
            .flat_map(|connection| &connection.pending_calls);
        open_calls.any(|call| !self.history.calls[*call].is_leader_poll())
    }

    /// Returns the peer from which `node` is awaiting a response.
    pub fn awaited_node(&self, node: NodeId) -> Option<NodeId> {
        let is_waiting = |(connection_id, connection): &(&u64, &SimulatedConnection)| {
            let has_open_call = !connection.pending_calls.is_empty()
                || self.in_flight.iter().any(|message| message.connection == **connection_id);
            connection.from == Caller::Node(node) && !connection.requests.is_closed && has_open_call
        };
        // A datagram may be a request or a response, so count datagrams in both directions.
        let mut datagrams = self.in_flight.iter().filter(|message| matches!(message.kind, MessageKind::Datagram(_)));
        let peer_of = |&InFlightMessage { from, to, .. }| (from == node).then_some(to).or((to == node).then_some(from));
        self.connections
            .iter()
            .find(is_waiting)
            .map(|(_, connection)| connection.to)
            .or_else(|| datagrams.find_map(peer_of))
    }

    /// Returns the first in-flight message that is not a vote request. The result uses the syntax of stories, in which
    /// `1->3.2` is the second message from node_1 to node_3.
    pub fn first_non_vote_message(&self) -> Option<String> {
        let calls = &self.history.calls;
        let is_vote_request =
            |message: &InFlightMessage| message.kind == MessageKind::Call && calls[message.call].is_vote_request();
        let index = self.in_flight.iter().position(|message| !is_vote_request(message))?;
        let InFlightMessage { from, to, .. } = self.in_flight[index];
        let on_same_link = self.in_flight[..=index].iter().filter(|message| (message.from, message.to) == (from, to));
        Some(format!("{}->{}.{}", from.0, to.0, on_same_link.count()))
    }

    /// Cuts the links, and drops the messages that are in flight on them.
    pub fn cut(&mut self, links: &[Direction]) {
        for (node, fault) in self.cuts.cut(links) {
            self.record_disruption(node, RunEvent::Fault(node, fault));
        }
        let is_cut = |message: &mut InFlightMessage| links.contains(&(message.from, message.to));
        let dropped: Vec<InFlightMessage> = self.in_flight.extract_if(.., is_cut).collect();
        dropped.into_iter().for_each(|message| self.drop_message(message));
    }

    /// Restores the links.
    pub fn heal(&mut self, links: &[Direction]) {
        for (node, fault) in self.cuts.heal(links) {
            self.record_disruption(node, RunEvent::Fault(node, fault));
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
        let now = self.node(from).now;
        let call_number = self.record_call(Caller::Node(from), to, bytes_as_call("datagram", &data), Some((from, now)));
        // A datagram has no connection, so its connection ID is 0.
        self.send(InFlightMessage::new(from, to, MessageKind::Datagram(ports), call_number, 0, data))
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
        let message = HttpMessage::new("POST /RPC2 HTTP/1.0", &request.encode());
        let now = self.node(to).now;
        let call_number = self.record_call(caller, to, request, Some((to, now)));
        // The caller is not a node, so its process ID is 0.
        let connection_id = self.connect(caller, 0, to, REQUIRED_PORT);
        let message = InFlightMessage::new(to, to, MessageKind::Call, call_number, connection_id, message.bytes);
        self.deliver_call(message)?;
        // `is_leader()` must be answered without advancing the node's clock. Other calls get extra ticks.
        if method == "is_leader" {
            return self.drain_inboxes();
        }
        self.node(to).response_ticks_left = MAX_RESPONSE_TICKS;
        self.run_until_responded()
    }
}
