//! What people see of a node's state, besides role, term and log.

use std::time::Duration;

use super::state::{Raft, State};
use crate::event::PeerState;
use crate::types::{Distrust, Index, NodeId};

impl Raft {
    /// The highest commit index that a leader has sent; on a leader its own.
    pub fn leader_commit(&self) -> Index {
        self.leader_commit.max(self.commit_index())
    }

    /// Each peer, and whether there is a connection to it.
    pub fn connections(&self) -> Vec<(NodeId, bool)> {
        let is_up = |peer: &NodeId| self.links.get(peer) == Some(&PeerState::Connected);
        self.peers().into_iter().map(|peer| (peer, is_up(&peer))).collect()
    }

    /// What a leader knows of each peer: `next_index` and `match_index`. Empty if this node does not lead.
    pub fn progress(&self) -> Vec<(NodeId, Index, Index)> {
        if let State::Leader(leader) = &self.state { leader.indexes() } else { Vec::new() }
    }

    /// The nodes that this one does not trust, and why.
    pub fn untrusted(&self) -> Vec<(NodeId, Distrust)> {
        let mut nodes = self.trust.untrusted(self.log.disk_entries());
        if self.diverged_at.is_some() {
            nodes.retain(|(node, _)| *node != self.config.id);
            nodes.push((self.config.id, Distrust::OtherCluster));
        }
        nodes
    }

    /// How long ago this node last heard its leader, or as leader a majority. `None` without a leader.
    pub fn time_since_contact(&self) -> Option<Duration> {
        match &self.state {
            State::Follower { leader: Some(_) } => Some(self.now.saturating_sub(self.last_contact)),
            State::Leader(leader) => Some(self.now.saturating_sub(leader.last_majority_contact(self.now))),
            _ => None,
        }
    }
}
