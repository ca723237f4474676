//! The rules of a story's network: which messages a command selects, which links are cut, and when each message was
//! sent and delivered. The virtual cluster and a student's nodes both use them, with their own type of message.

use std::collections::{BTreeMap, BTreeSet};

use super::members::Direction;
use crate::types::NodeId;
use crate::wire::fault::{Fault, Way};

/// A message that was sent, and is neither delivered nor lost.
pub trait Pending {
    /// Unique within a story.
    fn id(&self) -> u64;
    fn link(&self) -> Direction;
}

/// The ids of the messages on these links. With a `place`, only the id of the message in this place, counted from 1.
pub fn select(pending: &[impl Pending], links: &[Direction], place: Option<usize>) -> Result<BTreeSet<u64>, String> {
    let on_links = pending.iter().filter(|message| links.contains(&message.link())).map(Pending::id);
    let selected: BTreeSet<u64> = match place {
        Some(place) => on_links.skip(place.wrapping_sub(1)).take(1).collect(),
        None => on_links.collect(),
    };
    if selected.is_empty() { Err("no such message is in flight".to_string()) } else { Ok(selected) }
}

/// Removes the messages that [`select`] finds, and returns them in the order in which they were sent.
pub fn take<M: Pending>(pending: &mut Vec<M>, links: &[Direction], place: Option<usize>) -> Result<Vec<M>, String> {
    let selected = select(pending, links, place)?;
    Ok(pending.extract_if(.., |message| selected.contains(&message.id())).collect())
}

/// The links that are cut. Each change returns the faults that the nodes must log for it.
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
        peers.into_iter().map(|(node, peers)| (node, Fault::Cut { way: Way::To, peers })).collect()
    }

    /// The fault `heal` ends all cuts of a node. So the cuts of that node that remain are logged again after it.
    #[must_use]
    pub fn heal(&mut self, links: &[Direction]) -> Vec<(NodeId, Fault)> {
        let healed: BTreeSet<NodeId> = links.iter().filter(|link| self.0.remove(link)).map(|link| link.0).collect();
        let remaining: Vec<Direction> = self.0.iter().filter(|link| healed.contains(&link.0)).copied().collect();
        healed.into_iter().map(|node| (node, Fault::Heal)).chain(self.cut(&remaining)).collect()
    }
}

/// A message that was under way between two lines of the story.
#[derive(Debug)]
pub struct InFlight {
    pub from: NodeId,
    pub to: NodeId,
    /// As on the wire. Long ones are cut.
    pub text: String,
    /// The line of the story in which it was sent, and the line in which it arrived or was lost, both as in
    /// [`RunLine::step`](super::RunLine::step). `gone` is `None` if it is still under way at the end.
    pub sent: usize,
    pub gone: Option<usize>,
}

/// Records when each message of a story appears and disappears.
#[derive(Debug, Default)]
pub struct MessageLog {
    pub messages: Vec<InFlight>,
    /// The index in `messages` of each pending message, by its id.
    pending: BTreeMap<u64, usize>,
}

impl MessageLog {
    /// Records the messages that are pending after line `step` of the story. `text` describes a new one.
    pub fn record<M: Pending>(&mut self, step: usize, pending: &[M], mut text: impl FnMut(&M) -> String) {
        let mut gone = std::mem::take(&mut self.pending);
        for message in pending {
            let index = gone.remove(&message.id()).unwrap_or_else(|| {
                let (from, to) = message.link();
                self.messages.push(InFlight { from, to, text: text(message), sent: step, gone: None });
                self.messages.len() - 1
            });
            self.pending.insert(message.id(), index);
        }
        for index in gone.into_values() {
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
        let still_cut = Fault::Cut { way: Way::To, peers: vec![NodeId(3)] };
        assert_eq!(cuts.heal(&[link(1, 2), link(3, 1)]), [(NodeId(1), Fault::Heal), (NodeId(1), still_cut)]);
        assert_eq!([link(1, 2), link(1, 3), link(2, 1)].map(|link| cuts.contains(&link)), [false, true, true]);
        assert_eq!(cuts.heal(&[link(1, 2)]), []);
    }
}
