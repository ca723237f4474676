//! The network model for a *story*, a script that controls the delivery of each message.
//!
//! It selects messages for a command, tracks cut links, and records when each message was sent and delivered. The
//! simulated cluster uses it, and so does the test harness for students' nodes, each with its own message type.

use std::collections::{BTreeMap, BTreeSet};

use super::members::Direction;
use crate::types::NodeId;
use crate::wire::fault::{CutDirection, Fault};

/// A message in flight: sent, but neither delivered nor dropped.
pub trait Pending {
    /// Returns an id that is unique within the story.
    fn id(&self) -> u64;
    /// Returns the one-way link that carries the message, as `(from, to)`.
    fn link(&self) -> Direction;
}

/// Returns the ids of the messages on `links`, or only of the one at the given 1-based `position` among them.
pub fn select(pending: &[impl Pending], links: &[Direction], position: Option<usize>) -> Result<BTreeSet<u64>, String> {
    let on_links = pending.iter().filter(|message| links.contains(&message.link())).map(Pending::id);
    let selected: BTreeSet<u64> = match position {
        Some(position) => on_links.skip(position.wrapping_sub(1)).take(1).collect(),
        None => on_links.collect(),
    };
    if selected.is_empty() { Err("no such message is in flight".to_string()) } else { Ok(selected) }
}

/// Removes the messages that [`select`] finds, and returns them in send order.
pub fn take<M: Pending>(pending: &mut Vec<M>, links: &[Direction], position: Option<usize>) -> Result<Vec<M>, String> {
    let selected = select(pending, links, position)?;
    Ok(pending.extract_if(.., |message| selected.contains(&message.id())).collect())
}

/// The set of cut links. Each update returns the equivalent fault injection commands, which the nodes must log.
#[derive(Debug, Default)]
pub struct Cuts(BTreeSet<Direction>);

impl Cuts {
    pub fn contains(&self, link: &Direction) -> bool {
        self.0.contains(link)
    }

    #[must_use]
    pub fn cut(&mut self, links: &[Direction]) -> Vec<(NodeId, Fault)> {
        self.0.extend(links);
        let mut peers: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        for (from, to) in links {
            peers.entry(*from).or_default().push(*to);
        }
        peers.into_iter().map(|(node, peers)| (node, Fault::Cut { way: CutDirection::To, peers })).collect()
    }

    /// Heals `links`. [`Fault::Heal`] clears all cuts of a node. If some of the node's links stay cut, the result
    /// therefore continues with a [`Fault::Cut`] for them.
    #[must_use]
    pub fn heal(&mut self, links: &[Direction]) -> Vec<(NodeId, Fault)> {
        let senders: BTreeSet<NodeId> = links.iter().filter(|link| self.0.remove(link)).map(|link| link.0).collect();
        let remaining: Vec<Direction> = self.0.iter().filter(|link| senders.contains(&link.0)).copied().collect();
        senders.into_iter().map(|node| (node, Fault::Heal)).chain(self.cut(&remaining)).collect()
    }
}

/// The history of a message that was still in flight after some line of the story.
#[derive(Debug)]
pub struct InFlight {
    pub from: NodeId,
    pub to: NodeId,
    /// The message in wire format, truncated if it is long.
    pub text: String,
    /// The number of the story line that sent the message, as in [`RunLine::step`](super::RunLine::step).
    pub sent: usize,
    /// The number of the story line that delivered or dropped it, or `None` if it is still in flight at the end.
    pub gone: Option<usize>,
}

/// Records when each message of a story enters and leaves the network.
#[derive(Debug, Default)]
pub struct MessageLog {
    pub messages: Vec<InFlight>,
    /// Maps the id of each pending message to its index in `messages`.
    pending: BTreeMap<u64, usize>,
}

impl MessageLog {
    /// Records the messages that are pending after story line `step`. `format` formats each new message.
    pub fn record<M: Pending>(&mut self, step: usize, pending: &[M], mut format: impl FnMut(&M) -> String) {
        let mut previous = std::mem::take(&mut self.pending);
        for message in pending {
            let index = previous.remove(&message.id()).unwrap_or_else(|| {
                let (from, to) = message.link();
                self.messages.push(InFlight { from, to, text: format(message), sent: step, gone: None });
                self.messages.len() - 1
            });
            self.pending.insert(message.id(), index);
        }
        for index in previous.into_values() {
            self.messages[index].gone = Some(step);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(from: u64, to: u64) -> Direction {
        (NodeId(from), NodeId(to))
    }

    #[test]
    fn healing_one_link_logs_the_other_cuts_of_its_sender_again() {
        let mut cuts = Cuts::default();
        assert_eq!(cuts.cut(&[link(2, 1), link(1, 2), link(1, 3)]).len(), 2, "one fault for each sender");
        let still_cut = Fault::Cut { way: CutDirection::To, peers: vec![NodeId(3)] };
        assert_eq!(cuts.heal(&[link(1, 2), link(3, 1)]), [(NodeId(1), Fault::Heal), (NodeId(1), still_cut)]);
        assert_eq!([link(1, 2), link(1, 3), link(2, 1)].map(|link| cuts.contains(&link)), [false, true, true]);
        assert_eq!(cuts.heal(&[link(1, 2)]), []);
    }
}
