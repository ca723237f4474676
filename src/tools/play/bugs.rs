//! Deliberate bugs for exercises in which the user must find the bug in a simulated cluster. Each breaks one rule of
//! the Raft paper's Figure 2. All other decisions are delegated to [`Paper`], the correct rules.

use crate::raft::rules::{Paper, Rules};
use crate::trust::TrustRules;
use crate::types::message::{Body, Message};
use crate::types::{EntryId, NodeId, Term};

/// A bug that all nodes of the cluster share. A script selects it by number (`bug=1` is the first), because a name
/// would reveal the solution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Grants every vote request, even after voting for another candidate in the same term (§5.2).
    VotesTwice,
    /// Treats half of the nodes, rounded down, as a majority (§5.2).
    HalfIsMajority,
    /// Commits an entry from an older term as soon as a majority has it (Figure 8).
    CountsOldEntries,
    /// Loses its vote in a crash (Figure 2, "persistent state"). `VirtualCluster::crash` implements this bug, by
    /// erasing the vote from the disk.
    ForgetsVote,
    /// Votes for a candidate whose log is less up-to-date than its own (§5.4.1).
    VotesForAnyLog,
    /// Counts a vote from an earlier term in the current election. The library xraft had this bug (#33).
    BelievesOldVotes,
    /// Compares only the log lengths to decide "at least as up-to-date". The library openraft had this bug (a48a3282).
    ComparesLengths,
}

impl Bug {
    /// All bugs, in the order of their declaration.
    pub const ALL: &'static [Bug] = &[
        Bug::VotesTwice,
        Bug::HalfIsMajority,
        Bug::CountsOldEntries,
        Bug::ForgetsVote,
        Bug::VotesForAnyLog,
        Bug::BelievesOldVotes,
        Bug::ComparesLengths,
    ];

    /// Returns the Raft rules with this bug in them.
    pub fn rules(self) -> &'static dyn Rules {
        // A reference to `self` would not be `'static`, but one to the same bug in `ALL` is.
        &Bug::ALL[self as usize]
    }
}

/// No bug changes the rules for nodes that have lost their disk, so the defaults apply.
impl TrustRules for Bug {}

impl Rules for Bug {
    fn may_vote(&self, voted_for: Option<NodeId>, candidate: NodeId) -> bool {
        *self == Bug::VotesTwice || Paper.may_vote(voted_for, candidate)
    }

    fn checks_logs_after_voting(&self) -> bool {
        *self != Bug::VotesTwice
    }

    fn wins(&self, votes: usize, size: usize) -> bool {
        if *self == Bug::HalfIsMajority { votes >= size / 2 } else { Paper.wins(votes, size) }
    }

    fn may_commit(&self, entry_term: Term, current_term: Term) -> bool {
        *self == Bug::CountsOldEntries || Paper.may_commit(entry_term, current_term)
    }

    fn up_to_date(&self, candidate: EntryId, local: EntryId) -> bool {
        match self {
            Bug::VotesForAnyLog => true,
            Bug::ComparesLengths => candidate.index >= local.index,
            _ => Paper.up_to_date(candidate, local),
        }
    }

    /// Disables an extension in which followers compare log checksums with the leader. The user can then see the
    /// diverging logs that a bug produces.
    fn compares_checksums(&self) -> bool {
        false
    }

    fn is_stale(&self, message: &Message, current_term: Term) -> bool {
        let is_granted_vote = message.body == Body::RequestVoteReply { granted: true };
        if *self == Bug::BelievesOldVotes && is_granted_vote {
            return false;
        }
        Paper.is_stale(message, current_term)
    }
}

#[cfg(test)]
mod tests {
    use crate::play::story;

    fn assert_claims_hold(commands: &str) {
        let played = story(&commands.replace(';', "\n"));
        assert_eq!(played.error, None);
        assert_eq!(played.failed_claims(), [""; 0], "{commands}");
    }

    /// Stored solutions of a level rely on these votes.
    #[test]
    fn votes_twice_grants_later_requests_without_comparing_logs() {
        let first_vote_for_node_2 = "duplicate 2->3; deliver 2->3.1; drop 3->2;";
        for opening in ["", first_vote_for_node_2] {
            assert_claims_hold(&format!(
                "lab 3 pre-vote=off bug=1; timer 1; timer 2; {opening} deliver 1->3; deliver 3->1; deliver 1->3;
                 see 3: APPEND; deliver 2->3; deliver 3->2; see judge: election-safety"
            ));
        }
    }

    /// Two leaders commit different cluster ids. A stored story may have these claims.
    #[test]
    fn reply_carries_the_cluster_id_that_its_step_has_committed() {
        assert_claims_hold("lab 3 pre-vote=off bug=2; timer 2; deliver 2->1; timer 3; timer 1; deliver; see 1: ERROR");
        assert_claims_hold(
            "lab 5 pre-vote=off bug=1; timer 5; timer 3; deliver; timer 1; deliver; never 1: REPLICATED node_3",
        );
    }
}
