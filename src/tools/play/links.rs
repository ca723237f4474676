//! The virtual network: sends, delivers, drops and duplicates messages, and cuts and heals links.

use super::members::Direction;
use super::network;
use super::state::{Envelope, TraceItem, VirtualCluster};
use crate::raft::ready::Input;
use crate::types::NodeId;
use crate::types::message::{Body, Message};
use crate::wire::peer;

/// The maximum number of deliveries, and of timer firings, in one command. It stops endless message storms.
pub const MAX_AT_ONCE: usize = 10_000;

impl VirtualCluster {
    /// Returns whether a message on `link` can be delivered: the link is not cut, and the receiver is up.
    pub fn is_open(&self, link: Direction) -> bool {
        !self.cut.contains(&link) && self.raft(link.1).is_some()
    }

    pub fn send(&mut self, from: NodeId, to: NodeId, message: &Message) {
        if self.automatic && !self.is_open((from, to)) {
            return;
        }
        let mut line = String::new();
        peer::encode(message, &mut line);
        self.work += line.len();
        let (hello, id) = (self.hello(from), self.next_id());
        self.under_way.push(Envelope { id, link: (from, to), hello, line });
    }

    pub fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    pub fn arrive(&mut self, Envelope { link, hello, line, .. }: Envelope) -> Result<(), String> {
        if !self.is_open(link) {
            return Ok(());
        }
        self.trace.push(TraceItem::Moved);
        let message = peer::decode(&line).map_err(|wrong| format!("{line}: {wrong}"))?;
        self.input(link.1, vec![Input::Message { from: hello, message }])
    }

    /// Delivers messages, including the new ones that this causes, until none is in flight.
    pub fn deliver_all(&mut self) -> Result<(), String> {
        for _ in 0..MAX_AT_ONCE {
            if self.under_way.is_empty() {
                return Ok(());
            }
            let next = self.under_way.remove(0);
            self.arrive(next)?;
        }
        Err(format!("messages are still in flight after {MAX_AT_ONCE} deliveries"))
    }

    /// Removes the selected messages from the network, and returns them.
    pub fn take(&mut self, links: &[Direction], place: Option<usize>) -> Result<Vec<Envelope>, String> {
        network::take(&mut self.under_way, links, place)
    }

    /// Queues a copy of each selected message, behind all other messages.
    pub fn duplicate(&mut self, links: &[Direction], place: Option<usize>) -> Result<(), String> {
        let chosen = network::select(&self.under_way, links, place)?;
        let originals: Vec<Envelope> =
            self.under_way.iter().filter(|sent| chosen.contains(&sent.id)).cloned().collect();
        for original in originals {
            let id = self.next_id();
            self.work += original.line.len();
            self.under_way.push(Envelope { id, ..original });
        }
        self.spend(0)
    }

    /// Blocks `links`. In an automatic cluster, this also drops the messages in flight on them.
    pub fn cut(&mut self, links: &[Direction]) {
        let cut = |sent: &Envelope| links.contains(&sent.link);
        self.under_way.retain(|sent| !self.automatic || !cut(sent));
        for (id, fault) in self.cut.cut(links) {
            self.log_fault(id, &fault);
        }
    }

    /// Unblocks `links`.
    pub fn heal(&mut self, links: &[Direction]) {
        for (id, fault) in self.cut.heal(links) {
            self.log_fault(id, &fault);
        }
    }
}

/// Shortens a message for display. Omits the checksum and `round=0` (the value until the first read), replaces the data
/// of a snapshot chunk with its length, and truncates a long message.
pub fn shortened(line: &str) -> String {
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
    let shown = start.split(' ').filter(|word| *word != "round=0").collect::<Vec<_>>().join(" ");
    let line = &format!("{shown}{rest}");
    if line.len() <= 160 {
        return line.to_string();
    }
    let start: String = line.chars().take(120).collect();
    format!("{start}… ({} bytes)", line.len())
}
