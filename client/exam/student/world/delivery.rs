//! Delivers or drops the messages between a student's virtual-time nodes. A message stays in flight until a story
//! delivers it, drops it, or lets time pass.
//!
//! A node's process learns of the outcome through one-line commands, which the Python package `held` handles. They
//! refer to a connection by the number of the process's own end.

use raft_lab::http::xml_rpc::{MethodResponse, Value};
use raft_lab::play::{Direction, StubBehaviour};
use raft_lab::types::NodeId;

use super::connections::{
    DatagramPorts, InFlightMessage, MessageKind, Port, callee_endpoint_number, caller_endpoint_number,
};
use super::{StoryError, World};
use crate::exam::student::history::{Caller, NodeState, RunEvent};
use crate::exam::student::http_message::HttpMessage;

impl World {
    /// Puts the message in flight, so that it is due in the next round of 10 ms. Drops it if its link is cut.
    pub fn send(&mut self, mut message: InFlightMessage) -> Result<(), StoryError> {
        self.counters.last_id += 1;
        message.id = self.counters.last_id;
        message.arrival_round = self.counters.rounds + 1;

        if self.is_cut(message.from, message.to) {
            self.drop_message(message);
            return Ok(());
        }
        self.in_flight.push(message);
        self.check_limits()
    }

    /// Delivers the message to its receiver, which processes it when it next runs.
    pub fn deliver(&mut self, message: InFlightMessage) -> Result<(), StoryError> {
        match message.kind {
            MessageKind::Call => self.deliver_call(&message)?,
            MessageKind::Response { .. } => self.deliver_to_caller(&message),
            MessageKind::Unsolicited => {
                self.record_one_way_arrival(&message);
                self.deliver_to_caller(&message);
            }
            MessageKind::Datagram(ports) => self.deliver_datagram(&message, ports),
        }
        Ok(())
    }

    fn deliver_call(&mut self, message: &InFlightMessage) -> Result<(), StoryError> {
        let InFlightMessage { connection_id, to: callee, call_number, .. } = *message;
        if let Some(NodeState::Stub(behaviour)) = self.history.nodes.get(&callee).copied() {
            return self.send_stub_response(message, behaviour);
        }

        if !self.connections.contains_key(&connection_id) {
            return Ok(());
        }
        let Some(callee_pid) = self.accept(connection_id) else {
            // Nobody listens on the port, or the callee has closed the connection.
            self.record_no_response(call_number);
            self.notify_caller_of_close(connection_id);
            return Ok(());
        };

        let Some(connection) = self.connections.get_mut(&connection_id) else { return Ok(()) };
        connection.pending_calls.push_back(call_number);
        let has_caller_closed = connection.has_caller_closed();
        self.enqueue_received_data(message, callee_pid, callee_endpoint_number(connection_id));

        // If the caller has closed its end, the callee learns of the close only after the caller's last message.
        if has_caller_closed && !self.has_in_flight(connection_id, callee) {
            self.notify_callee_of_close(connection_id);
        }
        Ok(())
    }

    fn deliver_to_caller(&mut self, message: &InFlightMessage) {
        let InFlightMessage { connection_id, to: caller, .. } = *message;
        let Some(connection) = self.connections.get(&connection_id) else { return };
        let Some(caller_pid) = connection.caller_pid else { return };
        let has_callee_closed = connection.has_callee_closed();

        self.enqueue_received_data(message, caller_pid, caller_endpoint_number(connection_id));

        let is_final_response = message.kind == MessageKind::Response { keep_alive: false };
        let is_last_before_close = has_callee_closed && !self.has_in_flight(connection_id, caller);
        if is_final_response || is_last_before_close {
            self.notify_caller_of_close(connection_id);
        }
    }

    /// Tells the receiver's process `pid` that the message has arrived at its `end` of the connection.
    fn enqueue_received_data(&mut self, message: &InFlightMessage, pid: u32, end: u64) {
        self.enqueue_line(message.to, pid, &format!("hear {end} {}", message.bytes.len()));
        self.enqueue_bytes(message.to, pid, &message.bytes);
    }

    fn deliver_datagram(&mut self, message: &InFlightMessage, ports: DatagramPorts) {
        let Some(&pid) = self.node_or_default(message.to).ports.get(&Port::Udp(ports.to)) else {
            // Nobody listens on the port, so the call ends without a response.
            self.record_receiver_response(message, None);
            return;
        };

        self.record_one_way_arrival(message);
        let header = format!("datagram {} {} {} {}", ports.to, message.from.0, ports.from, message.bytes.len());
        self.enqueue_line(message.to, pid, &header);
        self.enqueue_bytes(message.to, pid, &message.bytes);
    }

    /// Replies on behalf of a stub.
    fn send_stub_response(&mut self, message: &InFlightMessage, behaviour: StubBehaviour) -> Result<(), StoryError> {
        let Some(recorded_call) = self.history.call_mut(message.call_number) else { return Ok(()) };
        // A log entry is a non-empty string.
        let carries_entry = recorded_call.any_string_matches(&|text| !text.is_empty());
        let answer = match recorded_call.request.method.as_str() {
            "request_vote" => behaviour != StubBehaviour::Refuses,
            "is_leader" => false,
            // A `Full` stub rejects any call that carries a log entry.
            _ if behaviour == StubBehaviour::Full => !carries_entry,
            _ => true,
        };

        let response = MethodResponse::Value(Value::Bool(answer));
        let reply = HttpMessage::new("HTTP/1.0 200 OK", &response.encode());
        self.record_receiver_response(message, Some(response));

        let kind = MessageKind::Response { keep_alive: false };
        self.send(InFlightMessage::new(
            message.to,
            message.from,
            kind,
            message.call_number,
            message.connection_id,
            reply.bytes,
        ))
    }

    /// Ends the call of a message that gets no response. The history shows True in place of one.
    fn record_one_way_arrival(&mut self, message: &InFlightMessage) {
        self.record_receiver_response(message, Some(MethodResponse::Value(Value::Bool(true))));
    }

    /// Ends the message's call in the history, at the current time of the message's receiver.
    fn record_receiver_response(&mut self, message: &InFlightMessage, response: Option<MethodResponse>) {
        let local_time = self.local_time(message.to);
        let at = self.allocate_node_event_time(local_time);
        self.record_call_end(at, message.call_number, response);
    }

    /// Returns true if a message to node `to` is in flight on the connection.
    fn has_in_flight(&self, connection_id: u64, to: NodeId) -> bool {
        self.in_flight.iter().any(|message| message.connection_id == connection_id && message.to == to)
    }

    /// Drops the message, and removes its connection. The caller gets an immediate timeout, the command `lose`.
    pub fn drop_message(&mut self, message: InFlightMessage) {
        let at = self.allocate_event_time();
        match message.kind {
            // The callee's response stays in the history, although the caller never receives it.
            MessageKind::Response { .. } => self.history.events.push((at, RunEvent::ResponseLost(message.call_number))),
            _ => self.record_no_response(message.call_number),
        }

        self.notify_callee_of_close(message.connection_id);
        let Some(connection) = self.connections.remove(&message.connection_id) else { return };
        if let Caller::Node(caller) = connection.from
            && let Some(pid) = connection.caller_pid
        {
            self.enqueue_line(caller, pid, &format!("lose {}", caller_endpoint_number(message.connection_id)));
        }
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        from != to && self.cuts.contains(&(from, to))
    }

    /// Cuts the links, and drops the messages that are in flight on them.
    pub fn cut(&mut self, links: &[Direction]) {
        let faults = self.cuts.cut(links);
        for (node, fault) in faults {
            self.record_disruption(node, RunEvent::FaultInjected(node, fault));
        }

        let is_on_links = |message: &mut InFlightMessage| links.contains(&(message.from, message.to));
        let dropped: Vec<InFlightMessage> = self.in_flight.extract_if(.., is_on_links).collect();
        for message in dropped {
            self.drop_message(message);
        }
    }

    /// Restores the links. The history records this like a cut, as an injected `Fault`.
    pub fn heal(&mut self, links: &[Direction]) {
        let faults = self.cuts.heal(links);
        for (node, fault) in faults {
            self.record_disruption(node, RunEvent::FaultInjected(node, fault));
        }
    }

    /// Returns the first in-flight message that is not a vote request, so that the autograder can hold back only vote
    /// requests. The result uses the syntax of stories, in which `1->3.2` is the second message from node_1 to node_3.
    pub fn first_non_vote_message(&self) -> Option<String> {
        let calls = &self.history.calls;
        let is_vote_request = |message: &InFlightMessage| {
            message.kind == MessageKind::Call && calls[message.call_number].is_vote_request()
        };
        let index = self.in_flight.iter().position(|message| !is_vote_request(message))?;

        let InFlightMessage { from, to, .. } = self.in_flight[index];
        let on_same_link = self.in_flight[..=index].iter().filter(|message| (message.from, message.to) == (from, to));
        Some(format!("{}->{}.{}", from.0, to.0, on_same_link.count()))
    }
}
