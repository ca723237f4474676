//! Checks a leader's own log output: it must send heartbeats (§5.2), and commit only entries that a majority has stored
//! (§5.3, §5.4.2).
//!
//! The leader logs `REPLICATED 7@2 on node_3` when a follower has stored an entry (here index 7, term 2). These lines
//! give the match indexes, which must justify each COMMIT line.
//!
//! Each check returns the violation that the line shows, if any. Most also update the leader's state.

use std::collections::BTreeMap;

use super::evidence::{SharedEvent, contradiction, violation};
use super::property::{Property, Violation};
use crate::event::EventKind;
use crate::types::{DiskId, EntryId, Index, NodeId, Term, majority};

/// Maps each connected peer to the ID of the peer's data directory, if that is known.
pub type ConnectedPeers = BTreeMap<NodeId, Option<DiskId>>;

/// The state of a leader, reconstructed from its lines since the election.
#[derive(Debug)]
pub struct LeaderState {
    /// Each follower's match index, according to the REPLICATED lines.
    match_indexes: BTreeMap<NodeId, Index>,
    /// The index of the leader's first entry in its own term.
    first_own_index: Option<Index>,
    /// Whether the leader had connected peers when elected and has not sent a heartbeat yet.
    owes_heartbeat: bool,
    /// The earlier line that a violation quotes: the latest REPLICATED line, or else the election.
    line_to_quote: SharedEvent,
}

impl LeaderState {
    pub fn new(election: &SharedEvent, connected: &ConnectedPeers) -> LeaderState {
        LeaderState {
            match_indexes: BTreeMap::new(),
            first_own_index: None,
            owes_heartbeat: !connected.is_empty(),
            line_to_quote: election.clone(),
        }
    }

    /// Checks the leader's next line. `snapshot_index` is the last index in the leader's snapshot, if known.
    pub fn observe(
        &mut self,
        line: &SharedEvent,
        cluster_size: u64,
        connected: &ConnectedPeers,
        snapshot_index: Option<Index>,
    ) -> Option<Violation> {
        // A new leader with connected peers must send its first heartbeat before it counts copies or commits.
        let shows_replication = matches!(line.kind, EventKind::Replicated { .. } | EventKind::Commit { .. });
        if shows_replication && self.owes_heartbeat {
            self.owes_heartbeat = false;
            let reason = format!("{} became the leader of term {}, but sent no heartbeat", line.node, line.term);
            return Some(contradiction(Property::Heartbeats, &self.line_to_quote, line, reason));
        }

        match &line.kind {
            EventKind::HeartbeatSent { to: recipients } => self.check_heartbeat(line, recipients, connected),
            EventKind::Replicated { first, last, on: follower, .. } => {
                self.check_replicated(line, *follower, *first, *last, snapshot_index)
            }
            EventKind::Commit { span } => self.check_commit(line, span.last, cluster_size),
            EventKind::Append { span, .. } => {
                if span.last.term == line.term && self.first_own_index.is_none() {
                    self.first_own_index = Some(span.last.index);
                }
                None
            }
            // The last connection was lost, so no heartbeat can be sent.
            EventKind::Peer { .. } if connected.is_empty() => {
                self.owes_heartbeat = false;
                None
            }
            _ => None,
        }
    }

    /// Checks that a heartbeat went to every connected peer.
    fn check_heartbeat(
        &mut self,
        line: &SharedEvent,
        recipients: &[NodeId],
        connected: &ConnectedPeers,
    ) -> Option<Violation> {
        self.owes_heartbeat = false;

        for peer in connected.keys() {
            if !recipients.contains(peer) {
                let reason = format!("{} sent no heartbeat to {peer}, although they were connected", line.node);
                return Some(violation(Property::Heartbeats, line, reason));
            }
        }
        None
    }

    /// The line says that `follower` has stored the entries from `first` to `last`. Checks that earlier lines, or the
    /// leader's snapshot, cover all entries before `first`.
    fn check_replicated(
        &mut self,
        line: &SharedEvent,
        follower: NodeId,
        first: EntryId,
        last: EntryId,
        snapshot_index: Option<Index>,
    ) -> Option<Violation> {
        let old_match_index = self.match_indexes.get(&follower).copied().unwrap_or(0);
        self.match_indexes.insert(follower, old_match_index.max(last.index));
        let earlier_line = std::mem::replace(&mut self.line_to_quote, line.clone());

        let Some(snapshot_index) = snapshot_index else {
            // The snapshot may cover any number of entries.
            return None;
        };
        let next_index = old_match_index.max(snapshot_index) + 1;
        if first.index <= next_index {
            return None;
        }

        let leader = line.node;
        let reason =
            format!("{leader} counted a copy of {first} on {follower}, but not of the earlier entry {next_index}");
        Some(contradiction(Property::CommitByMajority, &earlier_line, line, reason))
    }

    /// Checks that the leader knew of enough copies to commit `entry`.
    fn check_commit(&self, line: &SharedEvent, entry: EntryId, cluster_size: u64) -> Option<Violation> {
        let leader = line.node;
        let term = line.term;

        // The leader's own copy counts too.
        let copies = 1 + self.count_supporting_followers(entry, term);
        if copies >= majority(cluster_size as usize) {
            return None;
        }

        let reason = if entry.term < term {
            format!(
                "{leader} committed {entry}, an entry from an earlier term, before it could commit an entry from its \
                 current term {term}"
            )
        } else {
            format!("{leader} committed {entry} when it knew of copies on only {copies} of {cluster_size} nodes")
        };
        Some(contradiction(Property::CommitByMajority, &self.line_to_quote, line, reason))
    }

    /// Returns how many followers count toward committing `entry`. If it is from an earlier term, a follower must also
    /// have an entry from the leader's term (§5.4.2).
    fn count_supporting_followers(&self, entry: EntryId, leader_term: Term) -> usize {
        let mut required_index = entry.index;
        if entry.term < leader_term {
            let Some(first_own_index) = self.first_own_index else { return 0 };
            required_index = required_index.max(first_own_index);
        }

        self.match_indexes.values().filter(|match_index| **match_index >= required_index).count()
    }
}
