//! Gives a student's node time to answer a call.
//!
//! In virtual time, a node's clock stands still while it gets a call. A method that sleeps before it returns would
//! therefore not answer until the script lets time pass. So the clock of such a node is advanced in small steps, called
//! *ticks*, up to a limit.

use raft_lab::types::NodeId;

use super::connections::MessageKind;
use super::{StoryError, TICK_SECONDS, World};
use crate::exam::student::ALL_NODES;

/// The maximum number of ticks that a node gets after a command has delivered a message to it, or has called it. At
/// 50 ms per tick, this is one second.
const MAX_RESPONSE_TICKS: usize = 20;

impl World {
    /// Lets all nodes process their delivered messages, and gives them time to answer their calls. `receiver` has just
    /// got a message, so its ticks are refilled. The other nodes use the ticks that they have left.
    pub fn run_until_responded(&mut self, receiver: NodeId) -> Result<(), StoryError> {
        self.node_or_default(receiver).response_ticks_left = MAX_RESPONSE_TICKS;
        self.drain_inboxes()?;

        for id in ALL_NODES {
            while self.node_or_default(id).response_ticks_left > 0 && self.needs_time_to_answer(id) {
                let node = self.node_or_default(id);
                node.response_ticks_left -= 1;
                let deadline = node.now + TICK_SECONDS;
                self.run_node_until_call(id, deadline)?;
                self.drain_inboxes()?;
            }
        }
        Ok(())
    }

    /// Returns true if the node owes a response, unless it is waiting for another node. Then only a message can help.
    fn needs_time_to_answer(&self, id: NodeId) -> bool {
        self.has_unanswered_call(id) && self.awaited_node(id).is_none()
    }

    /// Returns true if the node has received a call and has not yet responded. Calls to `is_leader()` do not count.
    fn has_unanswered_call(&self, node: NodeId) -> bool {
        let incoming = self.connections.values().filter(|connection| connection.to == node);
        let mut open_calls = incoming.flat_map(|connection| &connection.pending_calls);
        open_calls.any(|call| !self.history.calls[*call].is_leader_poll())
    }

    /// Returns the peer from which `node` is awaiting a response.
    pub fn awaited_node(&self, node: NodeId) -> Option<NodeId> {
        for (connection_id, connection) in &self.connections {
            if connection.waiting_caller() != Some(node) {
                continue;
            }
            let has_message_in_flight = self.in_flight.iter().any(|message| message.connection_id == *connection_id);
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
