//! Infers from the nodes' answers to a status request which nodes can reach, elect and follow each other.
//!
//! A node that has not answered is *absent*. A node or a link is assumed to work unless an answer shows otherwise.
//!
//! The relations between two nodes build on each other:
//! 1. They are *linked* if they can exchange messages.
//! 2. They can *cooperate* if they are linked, and no lost disk or conflicting log keeps them apart.
//! 3. One would *follow* or *vote for* the other if they can cooperate, and Raft's rules allow it.

use raft_lab::types::{EntryId, NodeId, Term, majority};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::{Fault, HoldAction};

use crate::net::status::{find_leader_status, is_connected_to, untrusted_nodes};

/// What is known about the nodes that have not answered the status request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AbsentNodes {
    /// All of them appear to be stopped.
    Stopped,
    /// Some may be running. For example, a request timed out.
    MaybeRunning,
    /// Some were not queried, because the client does not have their addresses.
    NotQueried,
}

/// What a node has answered.
pub struct NodeReport<'a> {
    pub status: &'a NodeStatus,
    pub active_faults: &'a [Fault],
}

/// The state of the nodes and their links, inferred from the answers to the status request.
pub struct ClusterView<'a> {
    answers: &'a [NodeReport<'a>],
    /// The statuses in `answers`.
    pub statuses: Vec<&'a NodeStatus>,
    pub absent: AbsentNodes,
    /// The number of nodes in the cluster, including the absent ones.
    pub size: u64,
    /// The number of nodes that form a majority.
    pub quorum: usize,
    /// The highest term in any answer.
    pub max_term: Term,
    /// The nodes that have lost their disk. Their votes and acknowledgements do not count until the user runs
    /// `client readmit`.
    untrusted: Vec<NodeId>,
}

// What the answers say.
impl<'a> ClusterView<'a> {
    /// `answers` must not be empty.
    pub fn new(answers: &'a [NodeReport<'a>], absent: AbsentNodes) -> ClusterView<'a> {
        let statuses: Vec<&NodeStatus> = answers.iter().map(|answer| answer.status).collect();
        let size = statuses[0].size;
        let quorum = majority(size as usize);
        let max_term = statuses.iter().map(|status| status.term).max().unwrap_or(0);
        let untrusted = untrusted_nodes(&statuses);
        ClusterView { answers, statuses, absent, size, quorum, max_term, untrusted }
    }

    /// Returns all nodes of the cluster, absent or not, for which `predicate` is true.
    pub fn nodes_where(&self, predicate: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        (1..=self.size).map(NodeId).filter(|node| predicate(*node)).collect()
    }

    /// Returns whether `predicate` is true for a majority of all nodes.
    pub fn is_majority(&self, predicate: impl Fn(NodeId) -> bool) -> bool {
        self.nodes_where(predicate).len() >= self.quorum
    }

    /// Returns `None` if the node has not answered.
    pub fn status(&self, node: NodeId) -> Option<&NodeStatus> {
        self.statuses.iter().copied().find(|status| status.node == node)
    }

    /// Returns the faults that the user has injected into the node, as far as they are known.
    pub fn faults(&self, node: NodeId) -> &[Fault] {
        let Some(answer) = self.answers.iter().find(|answer| answer.status.node == node) else { return &[] };
        answer.active_faults
    }

    pub fn answering_node_count(&self) -> usize {
        self.nodes_where(|node| self.status(node).is_some()).len()
    }

    /// Returns the node that has answered that it is the leader, unless another node has a higher term.
    pub fn leader_of_max_term(&self) -> Option<NodeId> {
        let leader = find_leader_status(self.statuses.iter().copied())?;
        if leader.term == self.max_term { Some(leader.node) } else { None }
    }
}

// Which nodes can reach each other.
impl ClusterView<'_> {
    pub fn nodes_linked_to_majority(&self) -> Vec<NodeId> {
        self.nodes_where(|node| self.is_majority(|peer| self.is_linked(peer, node)))
    }

    /// Returns whether `a` and `b` can exchange messages. An RPC needs both directions, so a problem at either end
    /// breaks the link. Every node is linked to itself.
    pub fn is_linked(&self, a: NodeId, b: NodeId) -> bool {
        if a == b {
            return true;
        }
        !self.is_link_broken_at(a, b) && !self.is_link_broken_at(b, a)
    }

    /// Returns whether the link between `node` and `peer` has a problem at the end of `node`.
    fn is_link_broken_at(&self, node: NodeId, peer: NodeId) -> bool {
        let is_stopped = self.absent == AbsentNodes::Stopped && !self.appears_running(node);
        let is_disconnected = self.status(node).is_some_and(|status| !is_connected_to(status, peer));
        let is_blocked = self.faults(node).iter().any(|fault| blocks_link_to(fault, peer));
        is_stopped || is_disconnected || is_blocked
    }

    /// Returns whether the node has answered, or is connected to a node that has answered.
    pub fn appears_running(&self, node: NodeId) -> bool {
        self.statuses.iter().any(|status| status.node == node || is_connected_to(status, node))
    }
}

/// Returns whether the fault blocks all messages to or from `peer`, in at least one direction.
fn blocks_link_to(fault: &Fault, peer: NodeId) -> bool {
    // `HoldAction::Hold` queues the messages until the user releases them.
    let blocks_all_messages = matches!(
        fault,
        Fault::Cut { .. } | Fault::Loss { percent: 100, .. } | Fault::Held { action: HoldAction::Hold, .. }
    );
    blocks_all_messages && fault.peers().contains(&peer)
}

// Which nodes can lead.
impl ClusterView<'_> {
    /// Returns whether a majority may be following one leader. That leader need not have answered.
    pub fn may_have_working_leader(&self) -> bool {
        let leaders = self.nodes_where(|leader| self.is_majority(|node| self.would_follow(node, leader)));
        !leaders.is_empty()
    }

    /// Returns whether `follower` would accept entries from `leader`. A leader counts as its own follower.
    fn would_follow(&self, follower: NodeId, leader: NodeId) -> bool {
        if !self.can_cooperate(follower, leader) {
            return false;
        }

        match (self.status(follower), self.status(leader)) {
            // A follower rejects a leader with a stale term.
            (Some(follower_status), Some(leader_status)) => {
                leader_status.leads() && follower_status.term <= leader_status.term
            }
            (None, Some(leader_status)) => leader_status.leads(),
            // `leader` has not answered, so it counts as a leader unless the status of `follower` contradicts that.
            (Some(follower_status), None) => follower_status.leader == Some(leader),
            (None, None) => true,
        }
    }

    /// Returns whether `a` and `b` can vote for each other and replicate to each other.
    fn can_cooperate(&self, a: NodeId, b: NodeId) -> bool {
        let are_trusted = !self.untrusted.contains(&a) && !self.untrusted.contains(&b);

        // A log can conflict with the leader's, for example after a restore from backups of different ages. A node
        // that reports such a conflict can cooperate only with another node that also reports one.
        let has_conflict = |node| self.status(node).is_some_and(NodeStatus::has_conflicting_log);
        let are_logs_compatible = has_conflict(a) == has_conflict(b);

        self.is_linked(a, b) && are_trusted && are_logs_compatible
    }

    /// Returns the nodes that a majority would vote for.
    pub fn electable_nodes(&self) -> Vec<NodeId> {
        self.nodes_where(|node| self.would_win_election(node))
    }

    fn would_win_election(&self, candidate: NodeId) -> bool {
        let can_campaign = self.unrecovered_entry(candidate).is_none();
        can_campaign && self.is_majority(|voter| self.would_vote(voter, candidate))
    }

    /// Returns whether `voter` would vote for `candidate` under the election restriction (§5.4.1).
    fn would_vote(&self, voter: NodeId, candidate: NodeId) -> bool {
        if !self.can_cooperate(voter, candidate) {
            return false;
        }

        // Without both answers, the logs cannot be compared.
        let Some(candidate_status) = self.status(candidate) else { return true };
        let Some(voter_status) = self.status(voter) else { return true };

        // Entry IDs compare by term and then by index, so the log with the greater `last` entry is more up to date.
        if let Some(lost_entry) = self.unrecovered_entry(voter)
            && candidate_status.last < lost_entry
        {
            return false;
        }
        candidate_status.last >= voter_status.last
    }

    /// Returns the committed entry that `node` has lost, if the node cannot recover it now.
    ///
    /// A damaged log file can lose a committed entry. The node then waits to get it back. Meanwhile, it does not
    /// campaign, and votes as if it still had the entry. See `src/raft/extensions/missing_entry.rs`.
    fn unrecovered_entry(&self, node: NodeId) -> Option<EntryId> {
        let lost_entry = self.status(node)?.missing?;

        // If the node can ask all peers, its wait ends soon: it either recovers the entry or finds that no node has it.
        let unavailable_peers = self.nodes_where(|peer| !self.can_cooperate(node, peer));
        if unavailable_peers.is_empty() { None } else { Some(lost_entry) }
    }
}
