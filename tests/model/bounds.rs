//! The limits that make the number of states finite.

use crate::spec::{Cluster, Command, Delivery, Index, Move, Term};

#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub nodes: u8,
    pub terms: Term,
    /// The length of a log, including the first entry.
    pub entries: Index,
    /// How many of a log's entries may be from clients.
    pub writes: usize,
    /// How often a node gets an empty disk, in the whole cluster.
    pub lost_disks: u8,
    pub disks_return: bool,
    pub delays: Delays,
}

/// The bounds of the shortest counterexamples. The tests raise some of them.
pub const SMALL: Bounds =
    Bounds { nodes: 3, terms: 2, entries: 3, writes: 1, lost_disks: 1, disks_return: false, delays: Delays::Nothing };

/// Which messages may be delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delays {
    Nothing,
    Replies,
    Any,
}

impl Bounds {
    /// Returns the possible moves that stay within the bounds.
    pub fn moves(&self, cluster: &Cluster) -> Vec<Move> {
        let mut moves = cluster.possible_moves();
        moves.retain(|step| self.allows(cluster, *step));
        moves
    }

    fn allows(&self, cluster: &Cluster, step: Move) -> bool {
        let has_room = |node| cluster.nodes[node].last_entry().index < self.entries;
        match step {
            // The winner of an election appends an entry.
            Move::Timeout { node } => cluster.nodes[node].disk.term < self.terms && has_room(node),
            Move::Readmit { leader, .. } => has_room(leader),
            Move::Write { leader } => {
                let writes = cluster.nodes[leader].disk.log.iter().filter(|entry| entry.command == Command::Write);
                has_room(leader) && writes.count() < self.writes
            }

            Move::LoseDisk { .. } => cluster.new_disks.iter().sum::<u8>() < self.lost_disks,
            Move::ReturnDisk => self.disks_return,

            Move::RequestVote { delivery, .. }
            | Move::AppendEntries { delivery, .. }
            | Move::DeliverDelayed { delivery } => match delivery {
                Delivery::BothArrive | Delivery::ReplyLost => true,
                Delivery::ReplyDelayed => self.delays != Delays::Nothing,
                Delivery::RequestDelayed => self.delays == Delays::Any,
            },
        }
    }
}
