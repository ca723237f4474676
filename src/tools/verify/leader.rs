//! Checks a leader's own log output: it must send heartbeats (§5.2), and commit only entries that a majority has stored
//! (§5.3, §5.4.2).
//!
//! A `Fact` is the payload of a log line, and a `Span` is the range of entries that a line shows.

use std::collections::BTreeMap;

use super::property::{Property, SharedEvent, Violation};
use super::terms::contradiction;
use crate::event::{Fact, Span};
use crate::types::{DiskId, Index, NodeId, majority};

/// A node's connected peers. Each has the ID of its data directory, if the PEER line for the connection shows one.
pub type ConnectedPeers = BTreeMap<NodeId, Option<DiskId>>;

/// The state of a leader, reconstructed from its lines since the election.
#[derive(Debug)]
pub struct LeaderState {
    /// Each follower's match index, according to the REPLICATED lines.
    copies: BTreeMap<NodeId, Index>,
    /// The index of the leader's first entry in its own term.
    term_start: Option<Index>,
    /// Whether the leader had connected peers when elected and has not sent a heartbeat yet.
    owes_heartbeat: bool,
    /// The line to cite in a violation: the latest REPLICATED line, or else the election.
    evidence: SharedEvent,
}

impl LeaderState {
    pub fn new(election: &SharedEvent, connected: &ConnectedPeers) -> LeaderState {
        let (owes_heartbeat, evidence) = (!connected.is_empty(), election.clone());
        LeaderState { copies: BTreeMap::new(), term_start: None, owes_heartbeat, evidence }
    }

    /// Checks the leader's next line, in a cluster of `size` nodes.
    pub fn observe(
        &mut self,
        line: &SharedEvent,
        size: u64,
        connected: &ConnectedPeers,
        snapshot_index: Option<Index>,
    ) -> Option<Violation> {
        let violation = |property, why| Some(contradiction(&self.evidence, property, line, why));
        match &line.fact {
            // The last connection was lost, so no heartbeat can be sent.
            Fact::Peer { .. } if connected.is_empty() => self.owes_heartbeat = false,
            Fact::HeartbeatSent { to } => {
                self.owes_heartbeat = false;
                let omitted = connected.keys().find(|peer| !to.contains(peer))?;
                let why = format!("{} sends no heartbeat to {omitted}, although they are connected", line.node);
                return violation(Property::Heartbeats, why);
            }
            Fact::Replicated { .. } | Fact::Commit { .. } if self.owes_heartbeat => {
                self.owes_heartbeat = false;
                let why = format!("{} leads t{}, and has sent no heartbeat yet", line.node, line.term);
                return violation(Property::Heartbeats, why);
            }
            Fact::Append { span, .. } if span.last.term == line.term => {
                self.term_start.get_or_insert(span.last.index);
            }
            Fact::Replicated { first, last, on, .. } => {
                let copies = self.copies.entry(*on).or_default();
                let next = snapshot_index.map(|snapshot_index| snapshot_index.max(*copies) + 1);
                *copies = last.index.max(*copies);
                let earlier = std::mem::replace(&mut self.evidence, line.clone());
                let skipped = next.filter(|next| first.index > *next)?;
                let why = format!("{} counts {first} on {on}, but no line shows entry {skipped} there", line.node);
                return Some(contradiction(&earlier, Property::CommitByMajority, line, why));
            }
            Fact::Commit { span } => return self.check_commit(line, span, size),
            _ => {}
        }
        None
    }

    fn check_commit(&self, line: &SharedEvent, Span { last, .. }: &Span, size: u64) -> Option<Violation> {
        // An entry from an earlier term can only be committed along with one from the leader's term (§5.4.2).
        let needed =
            if last.term < line.term { self.term_start.map(|start| start.max(last.index)) } else { Some(last.index) };
        let has_entry = |match_index: &&Index| needed.is_some_and(|needed| **match_index >= needed);
        let copies = 1 + self.copies.values().filter(has_entry).count();
        let (node, term) = (line.node, line.term);
        let why = match last.term < term {
            false => format!("{node} commits {last}, but its lines show {copies} of {size} copies"),
            true => format!(
                "{node} leads t{term} and commits {last}, which is of an older term: first a majority must have an entry of \
                 t{term}, and {copies} of {size} have one"
            ),
        };
        (copies < majority(size as usize)).then(|| contradiction(&self.evidence, Property::CommitByMajority, line, why))
    }
}
