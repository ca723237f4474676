//! The rule checks and the web page work with calls, but a student's nodes send bytes. This file splits the bytes into
//! calls and responses, records each in the history, and hands it to `delivery.rs`. It also makes the calls that come
//! from outside the cluster: from the client, or from `Caller::Examiner`, which is the autograder or a test script.
//!
//! Each node has its own simulated clock, and a `LocalTime` is a time on that clock.

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::text::escape_free_text;
use raft_lab::types::NodeId;

use super::connections::{DatagramPorts, Endpoint, InFlightMessage, MessageKind, NO_CONNECTION, REQUIRED_PORT, Side};
use super::{LocalTime, StoryError, World};
use crate::exam::student::history::{Caller, RecordedCall, RunEvent};
use crate::exam::student::http_message::HttpMessage;

impl World {
    /// Handles bytes sent from one end of a connection. Empty `data` means that the sender has closed its end.
    /// `sender_time` is the time on the sender's clock.
    pub fn on_data(&mut self, sender: Endpoint, sender_time: f64, data: &[u8]) -> Result<(), StoryError> {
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
                Side::Caller => self.on_request(connection_id, sender_time, message)?,
                Side::Callee => self.on_response(connection_id, sender_time, message)?,
            }
        }

        if is_closing {
            self.on_close(connection_id, side);
        }
        Ok(())
    }

    fn on_request(&mut self, connection_id: u64, sender_time: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(connection) = self.connections.get(&connection_id) else { return Ok(()) };
        let Caller::Node(caller) = connection.from else { return Ok(()) };
        let callee = connection.to;

        let sent_at = LocalTime { node: caller, seconds: sender_time };
        let call_number = self.record_call(Caller::Node(caller), callee, message.to_method_call(), sent_at);
        let bytes = message.bytes_without_accept_encoding();
        self.send(InFlightMessage::new(caller, callee, MessageKind::Call, call_number, connection_id, bytes))
    }

    fn on_response(&mut self, connection_id: u64, sender_time: f64, message: HttpMessage) -> Result<(), StoryError> {
        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        // Responses come in the order of their calls.
        let Some(call_number) = connection.pending_calls.pop_front() else {
            return self.on_unsolicited_data(connection_id, sender_time, message.bytes);
        };
        let callee = connection.to;
        let waiting_caller = connection.waiting_caller();

        let at = self.allocate_node_event_time(LocalTime { node: callee, seconds: sender_time });
        self.record_call_end(at, call_number, Some(parse_response(&message.body)));
        self.history.calls[call_number].exception_location = exception_location(&message.body);

        let Some(caller) = waiting_caller else { return Ok(()) };
        let kind = MessageKind::Response { keep_alive: message.keep_alive };
        self.send(InFlightMessage::new(callee, caller, kind, call_number, connection_id, message.bytes))
    }

    /// Handles data that the callee sends without a request, such as a greeting. The history records it as a call in
    /// the opposite direction, `send(DATA)`.
    fn on_unsolicited_data(&mut self, connection_id: u64, sender_time: f64, data: Vec<u8>) -> Result<(), StoryError> {
        let connection = &self.connections[&connection_id];
        let sender = connection.to;
        let Some(receiver) = connection.waiting_caller() else { return Ok(()) };

        let sent_at = LocalTime { node: sender, seconds: sender_time };
        let call_number = self.record_call(Caller::Node(sender), receiver, bytes_as_call("send", &data), sent_at);
        self.send(InFlightMessage::new(sender, receiver, MessageKind::Unsolicited, call_number, connection_id, data))
    }

    /// Sends a UDP datagram. The history records it as a call, `datagram(DATA)`.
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

        // The caller is not a node, so it has no process. A message must name a node as its sender, so use the callee.
        let caller_pid = None;
        let sender = to;
        let connection_id = self.connect(caller, caller_pid, to, REQUIRED_PORT);
        self.deliver(InFlightMessage::new(sender, to, MessageKind::Call, call_number, connection_id, bytes))?;

        // `is_leader()` must be answered without advancing the node's clock. Other calls get extra time.
        if method == "is_leader" {
            return self.drain_inboxes();
        }
        self.run_until_responded(to)
    }

    /// Records the start of a call, and returns its number.
    fn record_call(&mut self, from: Caller, to: NodeId, request: MethodCall, local_time: LocalTime) -> usize {
        let at = self.allocate_node_event_time(local_time);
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
        let at = self.allocate_event_time();
        self.record_call_end(at, call_number, None);
    }

    /// Records the end of a call, unless it has already ended. `response` is `None` if the call has got no response.
    pub fn record_call_end(&mut self, at: f64, call_number: usize, response: Option<MethodResponse>) {
        let Some(call) = self.history.call_mut(call_number) else { return };
        if call.ended_at.is_none() {
            call.response = response;
            call.ended_at = Some(at);
            self.history.events.push((at, RunEvent::CallEnded(call_number)));
        }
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
    Some(escape_free_text(location))
}
