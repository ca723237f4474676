//! Carries the messages between simulated nodes: checks and encodes each message, and later decodes and delivers it.
//! `network.rs` decides whether and when it arrives.
//!
//! A node given as a `usize` is an index into `World::nodes`. Each disk has a fixed id, which shows whether a node's
//! disk has been replaced. A `Hello` is the handshake in which a node tells its peers its own id and its disk's id.

use std::rc::Rc;

use crate::node::inbox::Incoming;
use crate::raft::Raft;
use crate::raft::ready::Input;
use crate::types::message::{Body, Kind, Message};
use crate::types::{DiskId, EntryId, Hello, NodeId, Role};
use crate::wire::{self, peer};

use super::checker::{CheckResult, fail};
use super::node::to_node_index;
use super::profile::chance_per_mille;
use super::world::{SimEvent, World};

/// A message in flight, encoded by the production codec.
pub struct Packet {
    pub from: Hello,
    /// If set, the packet is delivered only if the receiver still has this disk.
    target_disk: Option<DiskId>,
    line: Rc<str>,
}

impl World {
    /// Checks and transmits a message.
    ///
    /// If the message is a reply, it is delivered only if the receiver still has `target_disk`. Otherwise a node could
    /// request a vote, lose its disk, and then be elected by the late reply. In production this cannot happen, because
    /// the reply is lost with the closed connection.
    pub fn send_message(
        &mut self,
        from: usize,
        to: NodeId,
        message: &Message,
        target_disk: Option<DiskId>,
    ) -> CheckResult {
        if self.disks[from].is_checkable() {
            let role = self.nodes[from].raft().map_or(Role::Follower, Raft::role);
            self.checker.check_and_record_sent_message(self.nodes[from].id, to, message, role, &self.disks)?;
        }
        if self.disks[from].is_from_backup {
            self.check_ack_after_restore(from, to, message)?;
        }

        let is_reply = message.body.kind() == Kind::Answer;
        let target_disk = if is_reply { target_disk } else { None };
        self.transmit(from, to, message, target_disk)?;

        if chance_per_mille(&mut self.rng, self.profile.extra_append_rate)
            && let Some(extra) = self.random_append_entries(from, message)
        {
            self.transmit(from, to, &extra, None)?;
        }
        Ok(())
    }

    /// Encodes a message and schedules its delivery. The network may drop or duplicate it.
    pub fn transmit(&mut self, from: usize, to: NodeId, message: &Message, target_disk: Option<DiskId>) -> CheckResult {
        let sender = self.nodes[from].id;
        let link = self.network.link_index(sender, to);
        let delivery_delays = self.network.delivery_delays(link, self.now, &self.profile, &mut self.rng);

        self.encode_buffer.clear();
        peer::encode(message, &mut self.encode_buffer);
        if self.encode_buffer.len() >= wire::MAX_LINE_BYTES {
            return fail("bounded queues", format!("{sender} sends a line of {} bytes", self.encode_buffer.len()));
        }
        let line: Rc<str> = Rc::from(self.encode_buffer.as_str());

        for network_delay in delivery_delays {
            let packet = Packet { from: self.disks[from].hello(), target_disk, line: line.clone() };
            self.schedule(network_delay, SimEvent::DeliverPacket { to: to_node_index(to), packet });
        }
        Ok(())
    }

    /// If `message` is an AppendEntries, returns a second valid AppendEntries with a random range of the sender's log.
    /// This tests that a follower draws conclusions only about the entries that a message covers.
    ///
    /// Returns `None` if the sender's log no longer has that range.
    fn random_append_entries(&mut self, from: usize, message: &Message) -> Option<Message> {
        let Body::AppendEntries { prev, commit, entries, .. } = &message.body else { return None };

        // Choose up to four entries, which do not go beyond the end of the original message.
        let original_last_index = prev.index + entries.len() as u64;
        let last_index = self.rng.below(original_last_index + 1);
        let entry_count = self.rng.below(last_index.min(4) + 1);
        let prev_index = last_index - entry_count;

        let disk = &self.disks[from];
        let prev = if prev_index == 0 { EntryId::ZERO } else { disk.durable_or_pending_entry(prev_index)?.id };
        let mut entries = Vec::new();
        for index in prev_index + 1..=last_index {
            entries.push(disk.durable_or_pending_entry(index)?.clone());
        }

        let sum = disk.checksum(prev_index);
        let body = Body::AppendEntries { prev, commit: *commit, heartbeat: false, round: 0, entries, sum };
        Some(Message { term: message.term, body })
    }

    /// Decodes a packet that has arrived at the node `to`, and delivers its message.
    pub fn on_packet(&mut self, to: usize, packet: Packet) -> CheckResult {
        let sender = packet.from.node;
        let link = self.network.link_index(sender, self.nodes[to].id);
        self.network.in_flight[link] -= 1;

        let has_target_disk = packet.target_disk.is_none_or(|disk| disk == self.disks[to].id);
        if !self.nodes[to].is_up() || !has_target_disk {
            return Ok(());
        }

        let message = match peer::decode(&packet.line) {
            Ok(message) => message,
            Err(error) => {
                return fail("codec", format!("{sender} sent {:?}, which cannot be decoded: {error}", packet.line));
            }
        };
        let item = Incoming::Input(Input::Message { from: packet.from, message });

        // If the sender has lost its disk since it sent the message, then its old process has ended. Deliver the
        // message, and then report that the connection has closed.
        let has_sender_lost_disk = self.disks[to_node_index(sender)].id != packet.from.disk.id;
        if has_sender_lost_disk {
            self.nodes[to].push_to_inbox(item);
            self.nodes[to].push_to_inbox(Incoming::Input(Input::HungUp { peer: sender }));
            return self.poll_node(to);
        }

        self.deliver(to, item)
    }
}
