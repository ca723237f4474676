//! The network model for a story, which controls the delivery of each message.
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
pub(crate) fn select(
    pending: &[impl Pending],
    links: &[Direction],
    position: Option<usize>,
) -> Result<BTreeSet<u64>, String> {
    let on_links = pending.iter().filter(|message| links.contains(&message.link()));
    let mut selected = BTreeSet::new();
    for (message_position, message) in (1..).zip(on_links) {
        if position.is_none() || position == Some(message_position) {
            selected.insert(message.id());
        }
    }

    if selected.is_empty() {
        return Err("no such message is in flight".to_string());
    }
    Ok(selected)
}

/// Removes the messages that `select` finds, and returns them in send order.
pub fn take<M: Pending>(pending: &mut Vec<M>, links: &[Direction], position: Option<usize>) -> Result<Vec<M>, String> {
    let selected_ids = select(pending, links, position)?;
    Ok(pending.extract_if(.., |message| selected_ids.contains(&message.id())).collect())
}

/// The set of cut links.
///
/// On real nodes, a link is cut or healed by injecting a [`Fault`] into its sender, which logs the fault. Each update
/// returns these faults with their nodes, so that the caller can log the same lines.
#[derive(Debug, Default)]
pub struct Cuts(BTreeSet<Direction>);

impl Cuts {
    pub fn contains(&self, link: &Direction) -> bool {
        self.0.contains(link)
    }

    /// Cuts `links`, and returns one fault for each sender.
    #[must_use]
    pub fn cut(&mut self, links: &[Direction]) -> Vec<(NodeId, Fault)> {
        self.0.extend(links);

        let mut receivers_by_sender: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        for &(sender, receiver) in links {
            receivers_by_sender.entry(sender).or_default().push(receiver);
        }

        let mut faults = Vec::new();
        for (sender, receivers) in receivers_by_sender {
            faults.push((sender, Fault::Cut { way: CutDirection::To, peers: receivers }));
        }
        faults
    }

    /// Heals `links`, and returns the faults for the senders of those that were cut.
    #[must_use]
    pub fn heal(&mut self, links: &[Direction]) -> Vec<(NodeId, Fault)> {
        let mut healed_senders = BTreeSet::new();
        for &(sender, receiver) in links {
            let was_cut = self.0.remove(&(sender, receiver));
            if was_cut {
                healed_senders.insert(sender);
            }
        }
        let mut faults: Vec<(NodeId, Fault)> = healed_senders.iter().map(|&sender| (sender, Fault::Heal)).collect();

        // `Fault::Heal` clears all cuts of a node, so those that remain must be injected again. For example, if `1->2`
        // and `1->3` are cut, healing `1->2` gives node_1 two faults: `Heal`, and then a `Cut` to node_3.
        let still_cut: Vec<Direction> =
            self.0.iter().copied().filter(|(sender, _)| healed_senders.contains(sender)).collect();
        faults.extend(self.cut(&still_cut));
        faults
    }
}

/// The history of a message that was still in flight after some line of the story.
#[derive(Debug)]
pub struct MessageRecord {
    pub from: NodeId,
    pub to: NodeId,
    /// The message in wire format, truncated if it is long.
    pub text: String,
    /// The number of the story line that sent the message, as in [`RunLine::step`](super::RunLine::step).
    pub sent_step: usize,
    /// The number of the story line that delivered or dropped it, or `None` if it is still in flight at the end.
    pub removed_step: Option<usize>,
}

/// Records when each message of a story enters and leaves the network.
#[derive(Debug, Default)]
pub struct MessageLog {
    pub messages: Vec<MessageRecord>,
    /// Maps the id of each pending message to its index in `messages`.
    index_by_id: BTreeMap<u64, usize>,
}

impl MessageLog {
    /// Records the messages that are pending after story line `step`. `format` formats each new message.
    pub fn record<M: Pending>(&mut self, step: usize, pending: &[M], mut format: impl FnMut(&M) -> String) {
        let mut previously_pending = std::mem::take(&mut self.index_by_id);
        for message in pending {
            let id = message.id();
            if let Some(index) = previously_pending.remove(&id) {
                self.index_by_id.insert(id, index);
                continue;
            }

            // This line of the story has sent the message.
            let (from, to) = message.link();
            let text = format(message);
            self.index_by_id.insert(id, self.messages.len());
            self.messages.push(MessageRecord { from, to, text, sent_step: step, removed_step: None });
        }

        // The remaining messages are no longer pending, so this line has delivered or dropped them.
        for index in previously_pending.into_values() {
            self.messages[index].removed_step = Some(step);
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
