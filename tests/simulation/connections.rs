//! Tells the simulated nodes when a connection to a peer opens or closes, as their network threads do in production.
//!
//! This module reports a change after a network delay, and only if `Profile::reports_connections` is set. A connection
//! leads to one *incarnation* of the peer, which is one of its processes, so even a quick restart of the peer closes
//! it. `node` and `peer` are indexes into `World::nodes`.

use crate::event::PeerState;
use crate::node::inbox::Incoming;
use crate::raft::ready::Input;

use super::checker::CheckResult;
use super::network::random_delay;
use super::world::{SimEvent, World};

impl World {
    /// Schedules an `UpdateConnection` event wherever a node's view of a connection is out of date. Call this after a
    /// node crashes or starts, and after links are cut or healed.
    pub fn schedule_connection_updates(&mut self) {
        if !self.profile.reports_connections {
            return;
        }

        for node in 0..self.nodes.len() {
            for peer in (0..self.nodes.len()).filter(|peer| *peer != node) {
                let connected_incarnation = self.nodes[node].connections[peer];
                if connected_incarnation == self.reachable_incarnation(node, peer) {
                    // No event is needed, because each later change calls this function again.
                    continue;
                }

                let network_delay = random_delay(&self.profile, &mut self.rng);
                self.schedule(network_delay, SimEvent::UpdateConnection { node, peer });
            }
        }
    }

    /// Updates the node's view of its connection to the peer, and notifies the node if the view has changed.
    pub fn update_connection(&mut self, node: usize, peer: usize) -> CheckResult {
        let old_incarnation = self.nodes[node].connections[peer];
        let new_incarnation = self.reachable_incarnation(node, peer);
        self.nodes[node].connections[peer] = new_incarnation;
        if !self.nodes[node].is_up() || old_incarnation == new_incarnation {
            return Ok(());
        }

        // Like a real node, report that the old connection is lost, and then the result of trying to connect again.
        if old_incarnation.is_some() {
            self.push_peer_state(node, peer, PeerState::Lost);
        }
        if new_incarnation.is_some() {
            // The peer introduces itself with a handshake, which names its disk.
            let hello = self.disks[peer].hello();
            self.nodes[node].push_to_inbox(Incoming::Input(Input::Hello { hello }));
            self.push_peer_state(node, peer, PeerState::Connected);
        } else {
            self.push_peer_state(node, peer, PeerState::Offline);
        }

        // Let the node handle these inputs now, unless it is blocked or paused.
        self.poll_node(node)
    }

    /// Queues the input even if the node's inbox is full. In production it is never dropped either, because the thread
    /// that reports it blocks until the inbox has room.
    fn push_peer_state(&mut self, node: usize, peer: usize, state: PeerState) {
        let peer = self.nodes[peer].id;
        let text = "simulated".to_owned();
        let input = match state {
            PeerState::Connected => Input::PeerConnected { peer, address: text },
            PeerState::Lost => Input::PeerLost { peer, why: text.into() },
            PeerState::Offline => Input::PeerOffline { peer, why: text.into() },
        };
        self.nodes[node].push_to_inbox(Incoming::Input(input));
    }

    /// Returns the peer's incarnation if the peer is up and neither direction between the two nodes is cut.
    fn reachable_incarnation(&self, node: usize, peer: usize) -> Option<u64> {
        let node_id = self.nodes[node].id;
        let peer_id = self.nodes[peer].id;
        let is_cut = self.network.is_cut(node_id, peer_id) || self.network.is_cut(peer_id, node_id);
        if is_cut || !self.nodes[peer].is_up() {
            return None;
        }
        Some(self.nodes[peer].incarnation)
    }
}
