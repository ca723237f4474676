//! Nodes with a bug, for stories whose reader must find it. Each breaks one rule of Figure 2.

use crate::raft::rules::{Paper, Rules};
use crate::trust::TrustRules;
use crate::types::message::{Body, Message};
use crate::types::{EntryId, NodeId, Term};

/// In a story `bug=1` is the first of them: a name would give the answer away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// It votes for each candidate that asks, for the second one of a term too (§5.2).
    VotesTwice,
    /// Half of the nodes, rounded down, is a majority for it (§5.2).
    HalfIsMajority,
    /// It commits an entry of an older term as soon as a majority has it (Figure 8).
    CountsOldEntries,
    /// It loses its vote in a crash (Figure 2, "persistent state"). The rules are right, the disk is not: see
    /// `VirtualCluster::crash`.
    ForgetsVote,
    /// It votes for a candidate whose log lacks entries that it has (§5.4.1).
    VotesForAnyLog,
    /// A vote of an earlier term counts in this one (xraft #33).
    BelievesOldVotes,
    /// "At least as up-to-date" compares the lengths of the logs alone (openraft a48a3282).
    ComparesLengths,
}

impl Bug {
    pub const ALL: &'static [Bug] = &[
        Bug::VotesTwice,
        Bug::HalfIsMajority,
        Bug::CountsOldEntries,
        Bug::ForgetsVote,
        Bug::VotesForAnyLog,
        Bug::BelievesOldVotes,
        Bug::ComparesLengths,
    ];

    pub fn rules(self) -> &'static dyn Rules {
        &Bug::ALL[self as usize]
    }
}

impl TrustRules for Bug {}

impl Rules for Bug {
    fn may_vote(&self, voted_for: Option<NodeId>, candidate: NodeId) -> bool {
        *self == Bug::VotesTwice || Paper.may_vote(voted_for, candidate)
    }

    fn wins(&self, votes: usize, size: usize) -> bool {
        if *self == Bug::HalfIsMajority { votes >= size / 2 } else { Paper.wins(votes, size) }
    }

    fn may_commit(&self, entry: Term, current: Term) -> bool {
        *self == Bug::CountsOldEntries || Paper.may_commit(entry, current)
    }

    fn up_to_date(&self, candidate: EntryId, mine: EntryId) -> bool {
        match self {
            Bug::VotesForAnyLog => true,
            Bug::ComparesLengths => candidate.index >= mine.index,
            _ => Paper.up_to_date(candidate, mine),
        }
    }

    /// The two logs that such a bug leads to must become visible in the story.
    fn compares_contents(&self) -> bool {
        false
    }

    fn is_stale(&self, message: &Message, current: Term) -> bool {
        let is_vote = message.body == Body::RequestVoteReply { granted: true };
        Paper.is_stale(message, current) && !(is_vote && *self == Bug::BelievesOldVotes)
    }
}
