//! Read-only views of a node's state, for the `status` request.

use std::time::Duration;

use super::state::{Raft, State};
use crate::event::PeerState;
use crate::types::{Distrust, Index, NodeId};

impl Raft {
    /// Returns the latest commit index received from a leader, or this node's own if that is higher.
    pub fn leader_commit(&self) -> Index {
        self.leader_commit.max(self.commit_index())
    }

    /// Returns each peer, and whether it is connected.
    pub fn connections(&self) -> Vec<(NodeId, bool)> {
        let is_up = |peer: &NodeId| self.links.get(peer) == Some(&PeerState::Connected);
        self.peers().into_iter().map(|peer| (peer, is_up(&peer))).collect()
    }

    /// Returns each follower with its `next_index` and `match_index`. Empty unless this node is the leader.
    pub fn progress(&self) -> Vec<(NodeId, Index, Index)> {
        match &self.state {
            State::Leader(leader) => leader.indexes(),
            _ => Vec::new(),
        }
    }

    /// Returns the nodes whose data this node does not trust, with the reason. An example is a node that has lost its
    /// data directory. The list includes this node itself if its own log has a problem.
    pub fn untrusted(&self) -> Vec<(NodeId, Distrust)> {
        // `registrations` are the log entries that store the id of each node's data directory.
        let mut nodes = self.trust.untrusted(self.log.registrations());

        if let Some(problem) = self.log_problem() {
            // Each node appears only once.
            nodes.retain(|(node, _)| *node != self.config.id);
            nodes.push((self.config.id, problem));
        }
        nodes
    }

    /// A conflict (`divergence.rs`) comes before a missing entry (`missing_entry.rs`), because a node with a conflict
    /// accepts no entries at all.
    fn log_problem(&self) -> Option<Distrust> {
        if self.diverged_at.is_some() {
            Some(Distrust::ConflictingLog)
        } else if self.missing_entry().is_some() {
            Some(Distrust::MissingEntry)
        } else {
            None
        }
    }

    /// Returns the minimum and the maximum of the election timeout.
    pub(crate) fn election_timeout(&self) -> (Duration, Duration) {
        self.config.election_timeout
    }

    pub(crate) fn heartbeat_interval(&self) -> Duration {
        self.config.heartbeat_interval
    }

    pub(crate) fn uses_pre_vote(&self) -> bool {
        self.config.pre_vote
    }

    /// Returns the time since this node last heard from its leader or, on a leader, from a majority. Returns `None` if
    /// no leader is known.
    pub fn time_since_contact(&self) -> Option<Duration> {
        let last_contact = match &self.state {
            State::Follower { leader: Some(_) } => self.last_contact,
            State::Leader(leader) => leader.last_majority_contact(self.now),
            _ => return None,
        };
        Some(self.now.saturating_sub(last_contact))
    }
}
