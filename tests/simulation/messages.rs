//! Carries the messages between simulated nodes: checks and encodes each message, and later decodes and delivers it.
//! `network.rs` decides whether and when it arrives.
//!
//! A fault can replace a node's disk while a message is in flight. So a packet carries a `Hello`, the handshake with
//! which a real node opens a connection: it has the ids of the sender and of its disk.
//!
//! A node given as a `usize` is an index into `World::nodes`.

use std::rc::Rc;

use crate::node::inbox::Incoming;
use crate::raft::ready::Input;
use crate::types::message::{Body, Kind, Message};
use crate::types::{DiskId, EntryId, Hello, NodeId};
use crate::wire::{self, peer};

use super::bugs::Mutant;
use super::checker::{CheckMode, CheckResult, fail};
use super::node::to_node_index;
use super::profile::chance_per_mille;
use super::world::{SimEvent, World};

/// A message in flight, encoded by the production codec.
pub struct Packet {
    pub from: Hello,
    /// If set, the packet is delivered only if the receiver still has this disk.
    requester_disk: Option<DiskId>,
    line: Rc<str>,
}

impl World {
    /// Checks and transmits a message.
    ///
    /// `requester_disk` matters only for a reply. It is the disk that the receiver had when it asked, and the reply is
    /// dropped if that disk has been replaced. Without this rule, a node could request a vote, lose its disk, and then
    /// be elected by the late reply. In production, the reply is lost with the closed connection.
    pub fn send_message(
        &mut self,
        from: Hello,
        to: NodeId,
        message: &Message,
        requester_disk: Option<DiskId>,
    ) -> CheckResult {
        let sender = to_node_index(from.node);
        self.check_sent_message(sender, to, message)?;

        let is_reply = message.body.kind() == Kind::Answer;
        let requester_disk = if is_reply { requester_disk } else { None };
        self.transmit(from, to, message, requester_disk)?;

        if chance_per_mille(&mut self.rng, self.profile.extra_append_rate)
            && let Some(extra) = self.random_append_entries(sender, message)
        {
            self.transmit(from, to, &extra, None)?;
        }
        Ok(())
    }

    /// Checks a message against the cluster's history. If the sender's disk is from a backup, only a simpler check is
    /// possible (`copies.rs`). If the disk is from another cluster, nothing is checked.
    fn check_sent_message(&mut self, from: usize, to: NodeId, message: &Message) -> CheckResult {
        if self.disks[from].is_checkable() {
            let role = self.nodes[from].raft().expect("only a running node sends messages").role();
            self.checker.check_and_record_sent_message(self.nodes[from].id, to, message, role, &self.disks)?;
        }
        if self.disks[from].is_from_backup {
            self.check_ack_after_restore(from, to, message)?;
        }
        Ok(())
    }

    /// Encodes a message and schedules its delivery. The network may drop or duplicate it. `requester_disk` is `None`
    /// unless the message is a reply.
    pub fn transmit(
        &mut self,
        from: Hello,
        to: NodeId,
        message: &Message,
        requester_disk: Option<DiskId>,
    ) -> CheckResult {
        let sender = from.node;
        let link = self.network.link_index(sender, to);
        let delivery_delays = self.network.delivery_delays(link, self.now, &self.profile, &mut self.rng);

        self.encode_buffer.clear();
        peer::encode(message, &mut self.encode_buffer);
        if self.encode_buffer.len() >= wire::MAX_LINE_BYTES {
            // The receiver's buffer for one line is bounded, and this line would not fit.
            return fail("bounded queues", format!("{sender} sends a line of {} bytes", self.encode_buffer.len()));
        }
        let line: Rc<str> = Rc::from(self.encode_buffer.as_str());

        for network_delay in delivery_delays {
            let packet = Packet { from, requester_disk, line: line.clone() };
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
        let new_prev = if prev_index == 0 { EntryId::ZERO } else { disk.durable_or_pending_entry(prev_index)?.id };
        let mut new_entries = Vec::new();
        for index in prev_index + 1..=last_index {
            let entry = disk.durable_or_pending_entry(index)?;
            new_entries.push(entry.clone());
        }

        let body = Body::AppendEntries {
            prev: new_prev,
            entries: new_entries,
            commit: *commit,
            heartbeat: false,
            // Two extensions of the paper. The leader confirms reads in numbered rounds, and this message is part of
            // none. `checksum` is the checksum of the log up to `prev`.
            round: 0,
            checksum: disk.checksum(prev_index),
        };
        Some(Message { term: message.term, body })
    }

    /// Decodes a packet that has arrived at the node `to`, and delivers its message.
    pub fn on_packet(&mut self, to: usize, packet: Packet) -> CheckResult {
        let sender = packet.from.node;
        let link = self.network.link_index(sender, self.nodes[to].id);
        // `delivery_delays` has counted the packet as in flight.
        self.network.in_flight[link] -= 1;

        let is_for_current_disk = packet.requester_disk.is_none_or(|disk| disk == self.disks[to].id);
        if !self.nodes[to].is_up() || !is_for_current_disk {
            return Ok(());
        }

        let message = match peer::decode(&packet.line) {
            Ok(message) => message,
            Err(error) => {
                return fail("codec", format!("{sender} sent {:?}, which cannot be decoded: {error}", packet.line));
            }
        };

        let from = self.hello_on_arrival(&packet);
        if self.check_mode == CheckMode::WhiteBox {
            check_not_older_than_hello(&message, &from)?;
        }
        let item = Incoming::Input(Input::Message { from, message });

        // If the sender has lost its disk since it sent the message, then its old process has ended. A real receiver
        // would read the message, and then find the connection closed. `push_to_inbox` queues both inputs even if the
        // inbox is full, where `deliver` would drop them.
        let has_sender_lost_disk = self.disks[to_node_index(sender)].id != packet.from.disk.id;
        if has_sender_lost_disk {
            self.nodes[to].push_to_inbox(item);
            self.nodes[to].push_to_inbox(Incoming::Input(Input::InboundClosed { peer: sender }));
            return self.poll_node(to);
        }

        self.deliver(to, item)
    }

    /// Returns the hello by which the receiver judges the packet. Only a deliberate bug makes that a later one.
    fn hello_on_arrival(&self, packet: &Packet) -> Hello {
        let disk = &self.disks[to_node_index(packet.from.node)];
        if self.mutant == Some(Mutant::HelloOvertakes) && disk.id == packet.from.disk.id {
            return disk.hello();
        }
        packet.from
    }
}

/// A hello names the entry that has readmitted the sender. A node with that entry has reached its term, and may
/// vote only in later ones. So a lower term proves that the message is from before the readmission.
fn check_not_older_than_hello(message: &Message, hello: &Hello) -> CheckResult {
    let since = hello.disk.readmitted_by;
    let is_vote = message.body == Body::RequestVoteReply { granted: true };
    let lowest_term = if is_vote { since.term + 1 } else { since.term };
    if message.term < lowest_term {
        return fail("not older than its hello", format!("{} sends {message:?} with since={since}", hello.node));
    }
    Ok(())
}
