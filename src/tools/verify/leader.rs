//! Checks a leader's own log output: it must send heartbeats (§5.2), and commit only entries that a majority has stored
//! (§5.3, §5.4.2).
//!
//! A `Span` is the range of entries that a line shows.

use std::collections::BTreeMap;

use super::property::{Property, SharedEvent, Violation};
use super::terms::contradiction;
use crate::event::{EventKind, Span};
use crate::types::{DiskId, Index, NodeId, majority};

/// Maps each connected peer to the id of the peer's data directory, if the PEER line shows one.
pub type ConnectedPeers = BTreeMap<NodeId, Option<DiskId>>;

/// The state of a leader, reconstructed from its lines since the election.
#[derive(Debug)]
pub struct LeaderState {
    /// Each follower's match index, according to the REPLICATED lines.
    match_indexes: BTreeMap<NodeId, Index>,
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
        LeaderState { match_indexes: BTreeMap::new(), term_start: None, owes_heartbeat, evidence }
    }

    /// Checks the leader's next line, in a cluster of `size` nodes. `snapshot_index` is the last index in the leader's
    /// snapshot. If it is unknown, gaps between REPLICATED lines are not checked.
    pub fn observe(
        &mut self,
        line: &SharedEvent,
        size: u64,
        connected: &ConnectedPeers,
        snapshot_index: Option<Index>,
    ) -> Option<Violation> {
        let violation = |property, reason| Some(contradiction(&self.evidence, property, line, reason));
        match &line.fact {
            // The last connection was lost, so no heartbeat can be sent.
            EventKind::Peer { .. } if connected.is_empty() => self.owes_heartbeat = false,
            EventKind::HeartbeatSent { to } => {
                self.owes_heartbeat = false;
                let omitted_peer = connected.keys().find(|peer| !to.contains(peer))?;
                let reason = format!("{} sent no heartbeat to {omitted_peer}, although they were connected", line.node);
                return violation(Property::Heartbeats, reason);
            }
            EventKind::Replicated { .. } | EventKind::Commit { .. } if self.owes_heartbeat => {
                self.owes_heartbeat = false;
                let reason = format!("{} became the leader of term {}, but sent no heartbeat", line.node, line.term);
                return violation(Property::Heartbeats, reason);
            }
            EventKind::Append { span, .. } if span.last.term == line.term => {
                self.term_start.get_or_insert(span.last.index);
            }
            EventKind::Replicated { first, last, on, .. } => {
                // `on` is the follower that has stored the entries.
                let match_index = self.match_indexes.entry(*on).or_default();
                let next_index = snapshot_index.map(|snapshot_index| snapshot_index.max(*match_index) + 1);
                *match_index = last.index.max(*match_index);
                let earlier = std::mem::replace(&mut self.evidence, line.clone());
                let missing_index = next_index.filter(|next_index| first.index > *next_index)?;
                let reason = format!(
                    "{} counted a copy of {first} on {on}, but not of the earlier entry {missing_index}",
                    line.node
                );
                return Some(contradiction(&earlier, Property::CommitByMajority, line, reason));
            }
            EventKind::Commit { span } => return self.check_commit(line, span, size),
            _ => {}
        }
        None
    }

    fn check_commit(&self, line: &SharedEvent, Span { last, .. }: &Span, size: u64) -> Option<Violation> {
        // An entry from an earlier term can only be committed along with one from the leader's term (§5.4.2).
        let min_index =
            if last.term < line.term { self.term_start.map(|start| start.max(last.index)) } else { Some(last.index) };
        let has_entry = |match_index: &&Index| min_index.is_some_and(|min_index| **match_index >= min_index);
        let replicas = 1 + self.match_indexes.values().filter(has_entry).count();
        let (node, term) = (line.node, line.term);
        let reason = match last.term < term {
            false => format!("{node} committed {last} when it knew of copies on only {replicas} of {size} nodes"),
            true => format!(
                "{node} committed {last}, an entry from an earlier term, when it knew of only {replicas} of {size} \
                 nodes with an entry from its current term {term}"
            ),
        };
        (replicas < majority(size as usize))
            .then(|| contradiction(&self.evidence, Property::CommitByMajority, line, reason))
    }
}
