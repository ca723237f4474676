//! The simulated network: sends, delivers, drops and duplicates messages, and cuts and heals links.
//!
//! A *link* ([`Direction`]) is a pair `(from, to)`, and carries messages one way, unless it is *cut*. A sent message
//! stays *in flight* until a command delivers or drops it.
//!
//! The commands come from a story or from a test. For a story, `story_mode` is set, and a cut link loses its messages
//! at once. Most tests leave that mode off, so the messages stay in flight.

use super::members::Direction;
use super::network;
use super::state::{Envelope, TraceItem, VirtualCluster};
use crate::raft::ready::Input;
use crate::types::message::{Body, Message};
use crate::types::{Hello, NodeId};
use crate::wire::peer;

/// The maximum number of deliveries, and of timer firings, in one command. It stops endless message storms.
pub const MAX_EVENTS_PER_COMMAND: usize = 10_000;

/// [`abbreviate`] shortens a message of more than this many bytes to [`SHORTENED_CHARS`] characters.
const MAX_DISPLAYED_BYTES: usize = 160;
const SHORTENED_CHARS: usize = 120;

impl VirtualCluster {
    /// Returns whether a message on `link` can be delivered: the link is not cut, and the receiver is up.
    pub fn is_open(&self, link: Direction) -> bool {
        let (_, receiver) = link;
        !self.cuts.contains(&link) && self.raft(receiver).is_some()
    }

    /// Puts a message in flight. In `story_mode`, it is lost instead if the link is not open.
    pub fn send(&mut self, from: NodeId, to: NodeId, message: &Message) {
        let link = (from, to);
        let id = self.new_message_id();
        self.trace.push(TraceItem::Sent { id, link, message: message.clone() });
        if self.story_mode && !self.is_open(link) {
            return;
        }

        let mut line = String::new();
        peer::encode(message, &mut line);
        self.work_used += line.len();

        // Each message carries the sender's handshake (`hello`), which a real node sends once per connection.
        // As on a real node, a readmission must not apply to the messages of its own step (`Raft::hello`). The cluster
        // id may: it makes no node trusted, and the output of stored stories with two leaders depends on it.
        let disk = self.node(from).disk_before_step;
        let hello = Hello { disk, ..self.hello(from) };

        self.in_flight.push(Envelope { id, link, hello, line });
    }

    fn new_message_id(&mut self) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }

    /// Passes a message to its receiver. The message is lost if its link is not open.
    pub fn deliver(&mut self, envelope: Envelope) -> Result<(), String> {
        let Envelope { id, link, hello, line } = envelope;
        if !self.is_open(link) {
            return Ok(());
        }

        // A delivery counts in the user's score.
        self.trace.push(TraceItem::Move);
        self.trace.push(TraceItem::Delivered { id });

        let (_, receiver) = link;
        let message = peer::decode(&line).map_err(|error| format!("{line}: {error}"))?;
        self.handle_inputs(receiver, vec![Input::Message { from: hello, message }])
    }

    /// Delivers messages, including the new ones that this causes, until none is in flight.
    pub fn deliver_all(&mut self) -> Result<(), String> {
        for _ in 0..MAX_EVENTS_PER_COMMAND {
            if self.in_flight.is_empty() {
                return Ok(());
            }

            let oldest = self.in_flight.remove(0);
            self.deliver(oldest)?;
        }
        Err(format!("messages are still in flight after {MAX_EVENTS_PER_COMMAND} deliveries"))
    }

    /// Removes and returns the messages on `links`, or only the one at the 1-based `position` among them.
    pub fn take_messages(&mut self, links: &[Direction], position: Option<usize>) -> Result<Vec<Envelope>, String> {
        network::take(&mut self.in_flight, links, position)
    }

    /// Selects messages as `take_messages` does, and queues a copy of each behind all other messages.
    pub fn duplicate(&mut self, links: &[Direction], position: Option<usize>) -> Result<(), String> {
        let selected_ids = network::select(&self.in_flight, links, position)?;
        let selected = self.in_flight.iter().filter(|envelope| selected_ids.contains(&envelope.id));
        let copies: Vec<Envelope> = selected.cloned().collect();

        for mut copy in copies {
            copy.id = self.new_message_id();
            self.work_used += copy.line.len();
            self.in_flight.push(copy);
        }
        self.check_limits()
    }

    /// Blocks `links`. In `story_mode`, this also drops the messages in flight on them.
    pub fn cut(&mut self, links: &[Direction]) {
        if self.story_mode {
            self.in_flight.retain(|envelope| !links.contains(&envelope.link));
        }

        // A real node's link is cut by injecting a fault into the sender, which logs it. Print the same lines.
        for (sender, fault) in self.cuts.cut(links) {
            self.log_fault(sender, &fault);
        }
    }

    /// Unblocks `links`.
    pub fn heal(&mut self, links: &[Direction]) {
        for (sender, fault) in self.cuts.heal(links) {
            self.log_fault(sender, &fault);
        }
    }

    /// Heals the links for which `stays_open` returns true, and cuts all others.
    pub fn cut_all_except(&mut self, stays_open: impl Fn(NodeId, NodeId) -> bool) {
        let all_links = self.members().links();
        let mut links_to_cut = all_links.clone();
        links_to_cut.retain(|&(from, to)| !stays_open(from, to));

        self.heal(&all_links);
        self.cut(&links_to_cut);
    }
}

/// Shortens a message in wire format for display. Omits the checksum, replaces the data of a snapshot chunk with its
/// length, and truncates a long message.
pub fn abbreviate(line: &str) -> String {
    let without_checksum = match peer::decode(line) {
        Ok(Message { body: Body::InstallSnapshot { data, .. }, .. }) => {
            let before_data = line.split(" data ").next().unwrap_or(line);
            return format!("{before_data} data ({} bytes)", data.len());
        }
        Ok(message) => {
            let mut encoded = String::new();
            peer::encode(&message.without_checksum(), &mut encoded);
            encoded
        }
        Err(_) => line.to_string(),
    };

    let text = without_round_zero(&without_checksum);
    if text.len() <= MAX_DISPLAYED_BYTES {
        return text;
    }

    let start: String = text.chars().take(SHORTENED_CHARS).collect();
    format!("{start}… ({} bytes)", text.len())
}

/// Removes the field `round=0`. This counter for linearizable reads stays 0 until the first read.
fn without_round_zero(line: &str) -> String {
    // A client's string may contain the same text, so change nothing from the first quotation mark on.
    let first_quote = line.find('"').unwrap_or(line.len());
    let (header, strings) = line.split_at(first_quote);

    let fields: Vec<&str> = header.split(' ').filter(|field| *field != "round=0").collect();
    fields.join(" ") + strings
}
