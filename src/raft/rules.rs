//! The decisions of Raft, each a small function of plain values with its section of the paper: Figure 2 as code.
//!
//! The other files of this directory find the arguments, ask here, and carry out the answer. [`Paper`] follows every
//! rule as it stands. The faulty nodes of `tools/play/bugs.rs` replace a rule with a wrong one; so do those of
//! `simulation/bugs.rs`, which the simulation must catch.

use std::time::Duration;

use crate::trust::TrustRules;
use crate::types::message::{Body, Conflict, Kind, Message};
use crate::types::{EntryId, Index, NodeId, Term, majority};

/// The rules of the paper, none replaced.
#[derive(Clone, Copy, Debug)]
pub struct Paper;

impl Rules for Paper {}

impl TrustRules for Paper {}

/// The highest value that a majority has reached. `values` holds one for each node (§5.3, thesis §6.2, §6.4).
pub fn majority_reached<T: Ord + Copy>(mut values: Vec<T>) -> T {
    let majority = majority(values.len());
    values.sort_unstable_by(|a, b| b.cmp(a));
    values[majority - 1]
}

/// All decisions. See [`Paper`].
pub trait Rules: TrustRules {
    // Terms (§5.1).

    /// A message of an older term says nothing about the current one.
    fn is_stale(&self, message: &Message, current_term: Term) -> bool {
        message.term < current_term
    }

    /// The answer to a stale request; a stale answer gets none. The answer carries the current term, which deposes the
    /// sender. It does not repeat the numbers of the request (its round, its `prev`, the offset of a snapshot): the
    /// sender may lead the current term by now, and would read them as numbers of that term.
    fn answer_to_stale(&self, request: &Body) -> Option<Body> {
        match request {
            Body::PreVote { .. } => Some(Body::PreVoteReply { granted: false }),
            Body::RequestVote { .. } => Some(Body::RequestVoteReply { granted: false }),
            _ => (request.kind() == Kind::FromLeader).then_some(Body::TermIsOver),
        }
    }

    // Elections (§5.2).

    /// One vote in a term, first come first served. A candidate that asks again gets the same answer.
    fn may_vote(&self, voted_for: Option<NodeId>, candidate: NodeId) -> bool {
        voted_for.is_none_or(|voted_for| voted_for == candidate)
    }

    /// A candidate gets a vote only if its log is at least as up-to-date as the voter's: the later last term wins, then
    /// the longer log (§5.4.1). This is the order of [`EntryId`].
    fn up_to_date(&self, candidate: EntryId, mine: EntryId) -> bool {
        candidate >= mine
    }

    /// A majority of votes wins.
    fn wins(&self, votes: usize, size: usize) -> bool {
        votes >= majority(size)
    }

    /// A node that heard its leader within two heartbeats grants no pre-vote (thesis §9.6). A real RequestVote is not
    /// refused for this: a majority that has lost its leader must be able to elect another.
    fn heard_lately(&self, elapsed: Duration, heartbeat_interval: Duration) -> bool {
        elapsed < 2 * heartbeat_interval
    }

    /// How long a leader may still lead without another answer, when no majority has answered for `elapsed`. `None`: no
    /// longer, another leader may have replaced it (check-quorum, thesis §6.2).
    fn may_lead_for(&self, elapsed: Duration, timeout: Duration) -> Option<Duration> {
        timeout.checked_sub(elapsed).filter(|remaining| !remaining.is_zero())
    }

    // Replication (§5.3).

    /// A follower takes entries only if its own entry before them, `mine`, is the leader's. Then the two logs are equal
    /// through it (Log Matching).
    fn keeps_prefix(&self, prev: EntryId, mine: Option<EntryId>) -> bool {
        mine == Some(prev)
    }

    /// Log Matching does not hold for nodes that were started from copies of different ages. So a follower also
    /// compares the contents of the logs, not only the ids (see `divergence.rs`).
    fn compares_contents(&self) -> bool {
        true
    }

    /// Where the logs part, as far as the follower can say. `first_of_term` is its first entry of the term that it has
    /// in the place of `prev`, if it has one there; `last` is the end of its log.
    fn conflict(&self, first_of_term: Option<EntryId>, last: Index) -> Conflict {
        first_of_term.map_or(Conflict::Lacks(last + 1), Conflict::Term)
    }

    /// Where the leader looks next. If it has entries of the conflicting term too, the last of them at `last_of_term`,
    /// the logs can be equal through that one. If not, they part where that term begins.
    fn next_index(&self, conflict: Conflict, last_of_term: Option<Index>) -> Index {
        last_of_term.map_or(conflict.index(), |last| last + 1)
    }

    // Commit (§5.3, §5.4.2): `advance_commit_index` asks `majority_reached` which entry a majority has, and then this.

    /// A leader counts copies only of an entry of its own term. When it commits that entry, it commits all entries
    /// before it. Figure 8 shows why copies of an older entry do not count.
    fn may_commit(&self, entry_term: Term, current_term: Term) -> bool {
        entry_term == current_term
    }

    /// A follower commits what the leader has committed, but no more than the message proved. Its commit index never
    /// falls.
    fn follower_commit(&self, commit_index: Index, leader_commit: Index, last_new_index: Index) -> Index {
        commit_index.max(leader_commit.min(last_new_index))
    }

    // Reads (thesis §6.4).

    /// A read waits for a round that begins after the read came.
    fn read_round(&self, current_round: u64) -> u64 {
        current_round + 1
    }

    /// The leader has the answers of a majority to the round or a later one: no other leader was elected before the
    /// read came.
    fn is_confirmed(&self, round: u64, replied_round: u64) -> bool {
        round <= replied_round
    }

    /// A leader answers reads once an entry of its own term is committed. Before that it does not know
    /// which entries are committed (§8).
    fn knows_committed(&self, last_committed_term: Term, current_term: Term) -> bool {
        last_committed_term == current_term
    }

    // Snapshots (§7, Figure 13).

    /// The entries after the snapshot stay if the log has the snapshot's last entry (step 6).
    fn keeps_tail(&self, snapshot: EntryId, mine: Option<EntryId>) -> bool {
        mine == Some(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader may miss one heartbeat. A story or a planted bug tests each of the other rules.
    #[test]
    fn leader_contact_expires_after_two_heartbeats() {
        let second = Duration::from_secs(1);
        assert!(Paper.heard_lately(3 * second, 2 * second) && !Paper.heard_lately(4 * second, 2 * second));
    }
}
