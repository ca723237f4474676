//! The simulated network: sends, delivers, drops and duplicates messages, and cuts and heals links.
//!
//! A [`Direction`] is a one-way link, as `(from, to)`. A *story* (a user's script) runs in `story_mode`, where
//! cutting a link loses its messages. Most tests leave that mode off, so the messages stay in flight.

use super::members::Direction;
use super::network;
use super::state::{Envelope, TraceItem, VirtualCluster};
use crate::raft::ready::Input;
use crate::types::NodeId;
use crate::types::message::{Body, Message};
use crate::wire::peer;

/// The maximum number of deliveries, and of timer firings, in one command. It stops endless message storms.
pub const MAX_EVENTS_PER_COMMAND: usize = 10_000;

impl VirtualCluster {
    /// Returns whether a message on `link` can be delivered: the link is not cut, and the receiver is up.
    pub fn is_open(&self, link: Direction) -> bool {
        !self.cuts.contains(&link) && self.raft(link.1).is_some()
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, message: &Message) {
        if self.story_mode && !self.is_open((from, to)) {
            return;
        }
        let mut line = String::new();
        peer::encode(message, &mut line);
        // Sent bytes count towards the story's work budget.
        self.work_used += line.len();
        // Each message carries the sender's handshake (`hello`), which a real node sends once per connection.
        let (hello, id) = (self.hello(from), self.next_id());
        self.in_flight.push(Envelope { id, link: (from, to), hello, line });
    }

    pub fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    pub fn deliver(&mut self, Envelope { link, hello, line, .. }: Envelope) -> Result<(), String> {
        if !self.is_open(link) {
            return Ok(());
        }
        // Each delivery counts as a move in the user's score.
        self.trace.push(TraceItem::Move);
        let message = peer::decode(&line).map_err(|error| format!("{line}: {error}"))?;
        self.handle_inputs(link.1, vec![Input::Message { from: hello, message }])
    }

    /// Delivers messages, including the new ones that this causes, until none is in flight.
    pub fn deliver_all(&mut self) -> Result<(), String> {
        for _ in 0..MAX_EVENTS_PER_COMMAND {
            if self.in_flight.is_empty() {
                return Ok(());
            }
            let next = self.in_flight.remove(0);
            self.deliver(next)?;
        }
        Err(format!("messages are still in flight after {MAX_EVENTS_PER_COMMAND} deliveries"))
    }

    /// Removes the selected messages from the network, and returns them.
    pub fn take_messages(&mut self, links: &[Direction], position: Option<usize>) -> Result<Vec<Envelope>, String> {
        network::take(&mut self.in_flight, links, position)
    }

    /// Queues a copy of each selected message, behind all other messages.
    pub fn duplicate(&mut self, links: &[Direction], position: Option<usize>) -> Result<(), String> {
        let selected = network::select(&self.in_flight, links, position)?;
        let originals: Vec<Envelope> =
            self.in_flight.iter().filter(|envelope| selected.contains(&envelope.id)).cloned().collect();
        for original in originals {
            let id = self.next_id();
            self.work_used += original.line.len();
            self.in_flight.push(Envelope { id, ..original });
        }
        // Adds no further cost, but fails if the copies exceed the work budget or the limit on messages in flight.
        self.spend_work_budget(0)
    }

    /// Blocks `links`. In `story_mode`, this also drops the messages in flight on them.
    pub fn cut(&mut self, links: &[Direction]) {
        let is_cut = |envelope: &Envelope| links.contains(&envelope.link);
        self.in_flight.retain(|envelope| !self.story_mode || !is_cut(envelope));
        for (id, fault) in self.cuts.cut(links) {
            self.log_fault(id, &fault);
        }
    }

    /// Unblocks `links`.
    pub fn heal(&mut self, links: &[Direction]) {
        for (id, fault) in self.cuts.heal(links) {
            self.log_fault(id, &fault);
        }
    }
}

/// Shortens a message for display. Omits the checksum, replaces the data of a snapshot chunk with its length, and
/// truncates a long message. Also omits `round=0`: this counter for linearizable reads stays 0 until the first read.
pub fn abbreviate(line: &str) -> String {
    let mut line = line.to_owned();
    match peer::decode(&line) {
        Ok(Message { body: Body::InstallSnapshot { data, .. }, .. }) => {
            let start = line.split(" data ").next().unwrap_or(&line);
            return format!("{start} data ({} bytes)", data.len());
        }
        Ok(message) => {
            line.clear();
            peer::encode(&message.without_sum(), &mut line);
        }
        Err(_) => {}
    }
    let (start, rest) = line.split_at(line.find('"').unwrap_or(line.len()));
    let header = start.split(' ').filter(|word| *word != "round=0").collect::<Vec<_>>().join(" ");
    let line = &format!("{header}{rest}");
    if line.len() <= 160 {
        return line.to_string();
    }
    let start: String = line.chars().take(120).collect();
    format!("{start}… ({} bytes)", line.len())
}
