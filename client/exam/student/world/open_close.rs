//! Opens and closes the simulated TCP connections between a student's nodes. A node must see what it would see in a
//! container: the name of a stopped node is unknown, and a closed port refuses.
//!
//! A node's process learns of these events through one-line commands, which refer to the connection by the number of
//! the process's own end.

use raft_lab::types::NodeId;

use super::World;
use super::connections::{
    MessageKind, Port, REQUIRED_PORT, Side, SimulatedConnection, callee_endpoint_number, caller_endpoint_number,
};
use crate::exam::student::history::{Caller, NodeState, RunEvent};

/// The outcome of a node's attempt to reach another node.
pub enum ConnectOutcome {
    UnknownName,
    /// The name is known, and no connection was requested.
    KnownName,
    Refused,
    Connected {
        connection_id: u64,
    },
}

impl ConnectOutcome {
    /// Returns the reply that the node's process expects (see `held/network.py`).
    pub fn reply(&self) -> String {
        match self {
            ConnectOutcome::UnknownName => "gone".to_string(),
            ConnectOutcome::KnownName => "there".to_string(),
            ConnectOutcome::Refused => "refused".to_string(),
            ConnectOutcome::Connected { connection_id } => format!("there {}", caller_endpoint_number(*connection_id)),
        }
    }
}

impl World {
    /// Resolves the name of `target` for process `pid` of node `caller`. Also connects to `target` if `port` is given.
    pub fn resolve_and_connect(
        &mut self,
        caller: NodeId,
        pid: u32,
        target: NodeId,
        port: Option<u16>,
    ) -> ConnectOutcome {
        let state = self.history.nodes.get(&target).copied().unwrap_or(NodeState::Stopped);
        if matches!(state, NodeState::Stopped) || self.is_cut(caller, target) {
            self.history.failed_lookup_times.push(self.counters.last_event_at);
            return ConnectOutcome::UnknownName;
        }
        let Some(port) = port else { return ConnectOutcome::KnownName };

        let is_listening = match state {
            NodeState::Stub(_) => port == REQUIRED_PORT,
            // A server on localhost can be reached only by its own node.
            NodeState::LocalhostOnly if port == REQUIRED_PORT && caller != target => false,
            _ => self.nodes[&target].ports.contains_key(&Port::Tcp(port)),
        };
        if !is_listening {
            if port != REQUIRED_PORT {
                self.warn_about_port(caller, state, port);
            }
            return ConnectOutcome::Refused;
        }

        let connection_id = self.connect(Caller::Node(caller), Some(pid), target, port);
        ConnectOutcome::Connected { connection_id }
    }

    /// Records a warning that `caller` was refused on a port other than [`REQUIRED_PORT`].
    fn warn_about_port(&mut self, caller: NodeId, target_state: NodeState, port: u16) {
        let warning = format!("{caller} calls port {port}; the assignment requires {REQUIRED_PORT}");
        let is_target_stub = matches!(target_state, NodeState::Stub(_));
        if is_target_stub && self.nodes[&caller].ports.contains_key(&Port::Tcp(port)) {
            // All nodes run the same file, so a real target would listen on this port as the caller does. The call has
            // failed only because of the stub. It counts as traffic that cannot be recorded, not as a wrong port.
            self.history.unrecorded_traffic_warning.get_or_insert(warning);
        } else {
            self.history.wrong_port_warning.get_or_insert(warning);
        }
    }

    /// Creates a connection, and returns its ID.
    pub fn connect(&mut self, from: Caller, caller_pid: Option<u32>, to: NodeId, port: u16) -> u64 {
        self.counters.last_id += 1;
        self.connections.insert(self.counters.last_id, SimulatedConnection::new(from, caller_pid, to, port));
        self.counters.last_id
    }

    /// Assigns the connection to the callee's process that listens on its port, unless it is already assigned. Returns
    /// the ID of that process, or `None` if no process listens or the callee has closed the connection.
    pub fn accept(&mut self, connection_id: u64) -> Option<u32> {
        let connection = self.connections.get_mut(&connection_id)?;
        if connection.has_callee_closed() {
            return None;
        }
        if let Some(pid) = connection.callee_pid {
            return Some(pid);
        }

        let SimulatedConnection { from, to, port, .. } = *connection;
        let pid = *self.nodes.get(&to)?.ports.get(&Port::Tcp(port))?;
        connection.callee_pid = Some(pid);

        // Tell the process who has connected to which port. Node number 0 stands for the client or the autograder.
        let caller_number = if let Caller::Node(NodeId(number)) = from { number } else { 0 };
        self.enqueue_line(to, pid, &format!("come {} {caller_number} {port}", callee_endpoint_number(connection_id)));
        Some(pid)
    }

    /// Handles the closing of one end of a connection, and notifies both ends. The close must not overtake data, so if
    /// a message is still in flight (sent, but not yet delivered), `delivery.rs` notifies the other end later.
    pub fn on_close(&mut self, connection_id: u64, closed_by: Side) {
        let Some(connection) = self.connections.get_mut(&connection_id) else { return };
        let is_drained = !self.in_flight.iter().any(|message| message.connection_id == connection_id);
        let are_both_ends_closed = connection.has_caller_closed() && connection.has_callee_closed();

        match closed_by {
            Side::Caller => {
                self.record_responses_as_lost(connection_id);
                self.notify_caller_of_close(connection_id);
                if is_drained {
                    self.notify_callee_of_close(connection_id);
                }
            }
            Side::Callee => {
                for call_number in std::mem::take(&mut connection.pending_calls) {
                    self.record_no_response(call_number);
                }
                if is_drained {
                    self.notify_caller_of_close(connection_id);
                }
                self.notify_callee_of_close(connection_id);
            }
        }

        if is_drained && are_both_ends_closed {
            self.connections.remove(&connection_id);
        }
    }

    /// Records that the caller has stopped waiting for the responses to its open calls on the connection.
    fn record_responses_as_lost(&mut self, connection_id: u64) {
        let at = self.allocate_event_time();
        for call_number in &self.connections[&connection_id].pending_calls {
            self.history.events.push((at, RunEvent::ResponseLost(*call_number)));
        }
        for message in &self.in_flight {
            if message.connection_id == connection_id && message.kind == MessageKind::Call {
                self.history.events.push((at, RunEvent::ResponseLost(message.call_number)));
            }
        }
    }

    /// Closes the connections of processes that have exited.
    pub fn close_connections_of_processes(&mut self, pids: &[u32]) {
        let connection_ids: Vec<u64> = self.connections.keys().copied().collect();
        for connection_id in connection_ids {
            let Some(connection) = self.connections.get_mut(&connection_id) else { continue };
            if connection.caller_pid.is_some_and(|pid| pids.contains(&pid)) {
                // Unlike `on_close`, never remove the connection: the caller's last messages may still be in flight.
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
            self.enqueue_line(caller, pid, &format!("close {}", caller_endpoint_number(connection_id)));
        }
    }

    pub fn notify_callee_of_close(&mut self, connection_id: u64) {
        if let Some(connection) = self.connections.get(&connection_id)
            && let Some(pid) = connection.callee_pid
        {
            self.enqueue_line(connection.to, pid, &format!("close {}", callee_endpoint_number(connection_id)));
        }
    }
}
