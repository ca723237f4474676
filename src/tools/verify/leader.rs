//! Checks a leader's own lines: it must send heartbeats (§5.2), and commit only entries that a majority has stored
//! (§5.3, §5.4.2).

use std::collections::BTreeMap;

use super::property::{KnownLine, Property, Violation};
use super::terms::against;
use crate::event::{Fact, Span};
use crate::types::{DiskId, Index, NodeId, majority};

/// A node's connected peers, each with the disk ID from its PEER line, if any.
pub type Connected = BTreeMap<NodeId, Option<DiskId>>;

/// The state of a leader, reconstructed from its lines since the election.
#[derive(Debug)]
pub struct Leading {
    /// Each follower's match index, according to the REPLICATED lines.
    copies: BTreeMap<NodeId, Index>,
    /// The index of the leader's first entry in its own term.
    opened: Option<Index>,
    /// Whether the leader had connected peers when elected and has not sent a heartbeat yet.
    owes_heartbeat: bool,
    /// The line to cite in a violation: the latest REPLICATED line, or else the election.
    counted: KnownLine,
}

impl Leading {
    pub fn new(election: &KnownLine, connected: &Connected) -> Leading {
        let (owes_heartbeat, counted) = (!connected.is_empty(), election.clone());
        Leading { copies: BTreeMap::new(), opened: None, owes_heartbeat, counted }
    }

    /// Checks the leader's next line, in a cluster of `size` nodes.
    pub fn observe(
        &mut self,
        line: &KnownLine,
        size: u64,
        connected: &Connected,
        base: Option<Index>,
    ) -> Option<Violation> {
        let wrong = |property, why| Some(against(&self.counted, property, line, why));
        match &line.fact {
            // The last connection was lost, so no heartbeat can be sent.
            Fact::Peer { .. } if connected.is_empty() => self.owes_heartbeat = false,
            Fact::HeartbeatSent { to } => {
                self.owes_heartbeat = false;
                let left_out = connected.keys().find(|peer| !to.contains(peer))?;
                let why = format!("{} sends no heartbeat to {left_out}, although they are connected", line.node);
                return wrong(Property::Heartbeats, why);
            }
            Fact::Replicated { .. } | Fact::Commit { .. } if self.owes_heartbeat => {
                self.owes_heartbeat = false;
                let why = format!("{} leads t{}, and has sent no heartbeat yet", line.node, line.term);
                return wrong(Property::Heartbeats, why);
            }
            Fact::Append { span, .. } if span.last.term == line.term => {
                self.opened.get_or_insert(span.last.index);
            }
            Fact::Replicated { first, last, on, .. } => {
                let copies = self.copies.entry(*on).or_default();
                let next = base.map(|base| base.max(*copies) + 1);
                *copies = last.index.max(*copies);
                let earlier = std::mem::replace(&mut self.counted, line.clone());
                let skipped = next.filter(|next| first.index > *next)?;
                let why = format!("{} counts {first} on {on}, but no line shows entry {skipped} there", line.node);
                return Some(against(&earlier, Property::CommitByMajority, line, why));
            }
            Fact::Commit { span } => return self.commits(line, span, size),
            _ => {}
        }
        None
    }

    fn commits(&self, line: &KnownLine, Span { last, .. }: &Span, size: u64) -> Option<Violation> {
        // An entry from an earlier term can only be committed along with one from the leader's term (§5.4.2).
        let needed =
            if last.term < line.term { self.opened.map(|opened| opened.max(last.index)) } else { Some(last.index) };
        let has = |copy: &&Index| needed.is_some_and(|needed| **copy >= needed);
        let copies = 1 + self.copies.values().filter(has).count();
        let (node, term) = (line.node, line.term);
        let why = match last.term < term {
            false => format!("{node} commits {last}, but its lines show {copies} of {size} copies"),
            true => format!(
                "{node} leads t{term} and commits {last}, which is of an older term: first a majority must have an entry of \
                 t{term}, and {copies} of {size} have one"
            ),
        };
        (copies < majority(size as usize)).then(|| against(&self.counted, Property::CommitByMajority, line, why))
    }
}
