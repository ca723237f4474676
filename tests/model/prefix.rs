//! Builds the first moves of a counterexample by hand, so that a short search can find the rest.

use crate::bounds::Bounds;
use crate::collections::NodeId;
use crate::spec::{Cluster, Delivery, Move, Rule, Rules};
use crate::words::describe_moves;

/// A cluster that lacks some rules, and the moves that it has made. The methods take the numbers of the nodes.
pub struct Prefix {
    pub bounds: Bounds,
    pub rules: Rules,
    pub cluster: Cluster,
    pub moves: Vec<Move>,
}

impl Prefix {
    pub fn without(rules: &[Rule], bounds: Bounds) -> Prefix {
        Prefix { bounds, rules: Rules { off: rules.to_vec() }, cluster: Cluster::new(bounds.nodes), moves: Vec::new() }
    }

    /// The candidate starts an election, and asks these nodes for their votes.
    pub fn campaign(&mut self, candidate: u8, voters: &[u8]) {
        self.apply(Move::Timeout { node: NodeId(candidate) });
        for &voter in voters {
            self.request_vote(candidate, voter, Delivery::BothArrive);
        }
    }

    pub fn request_vote(&mut self, candidate: u8, voter: u8, delivery: Delivery) {
        self.apply(Move::RequestVote { from: NodeId(candidate), to: NodeId(voter), delivery });
    }

    /// The leader sends each of these nodes its whole log, and its commit index.
    pub fn replicate(&mut self, leader: u8, followers: &[u8]) {
        for &follower in followers {
            let node = self.cluster.nodes[NodeId(leader)];
            self.apply(Move::AppendEntries {
                from: node.id,
                to: NodeId(follower),
                last: node.last_entry().index,
                commit: node.disk.commit,
                delivery: Delivery::BothArrive,
            });
        }
    }

    pub fn write(&mut self, leader: u8) {
        self.apply(Move::Write { leader: NodeId(leader) });
    }

    pub fn lose_disk(&mut self, node: u8) {
        self.apply(Move::LoseDisk { node: NodeId(node) });
    }

    pub fn return_disk(&mut self) {
        self.apply(Move::ReturnDisk);
    }

    /// Asks the leader to readmit the node with its current disk.
    pub fn readmit(&mut self, leader: u8, node: u8) {
        let disk = self.cluster.nodes[NodeId(node)].disk.id;
        self.apply(Move::Readmit { leader: NodeId(leader), node: NodeId(node), disk });
    }

    fn apply(&mut self, step: Move) {
        self.moves.push(step);
        let is_possible = self.bounds.moves(&self.cluster).contains(&step);
        assert!(is_possible, "the last move is not possible:\n{}", self.describe());

        self.cluster.apply(step, &self.rules);
    }

    pub fn describe(&self) -> String {
        describe_moves(self.bounds.nodes, &self.rules, &self.moves)
    }
}
