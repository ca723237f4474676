//! The conditions of Figure 2 of the Raft paper, and of its extensions, as small pure functions.
//!
//! `election.rs` and `replication.rs` quote each rule of the figure, and call these functions for its conditions. They
//! are trait methods, so that one can be replaced with a wrong version: for the exercises in `tools/play/bugs.rs`, and
//! for the bugs that the simulation must catch in `tests/simulation/bugs.rs`. A real node uses [`Paper`].

use std::time::Duration;

use crate::trust::TrustRules;
use crate::types::message::{Body, Conflict, Kind, Message};
use crate::types::{EntryId, Index, NodeId, Term, majority};

/// The correct rules: all default methods of [`Rules`].
#[derive(Clone, Copy, Debug)]
pub struct Paper;

impl Rules for Paper {}

impl TrustRules for Paper {}

/// Returns the highest value that a majority has reached, given one value per node (§5.3, thesis §6.2, §6.4).
pub fn majority_reached<T: Ord + Copy>(mut values: Vec<T>) -> T {
    let majority = majority(values.len());

    // Sort from highest to lowest. Each of the first `majority` nodes has reached the last of their values.
    values.sort_unstable_by(|a, b| b.cmp(a));
    values[majority - 1]
}

/// The conditions that the algorithm checks. `TrustRules` adds those for nodes whose disk was lost or replaced.
pub trait Rules: TrustRules {
    // Terms (§5.1).

    /// Step 1 of both RPCs: "term < currentTerm".
    fn is_stale(&self, message: &Message, current_term: Term) -> bool {
        message.term < current_term
    }

    /// Returns the reply to a stale request, or `None` for a stale reply. The reply carries the current term, which
    /// makes the sender step down. It repeats no round, index or offset from the request: the sender may be the leader
    /// of the current term by now, and would misread them.
    fn answer_to_stale(&self, request: &Body) -> Option<Body> {
        match request {
            Body::PreVote { .. } => Some(Body::PreVoteReply { granted: false }),
            Body::RequestVote { .. } => Some(Body::RequestVoteReply { granted: false }),
            // `TermIsOver` rejects a stale leader's AppendEntries or InstallSnapshot.
            request if request.kind() == Kind::FromLeader => Some(Body::TermIsOver),
            _ => None,
        }
    }

    // Elections (§5.2).

    /// "votedFor is null or candidateId": one vote per term, first come, first served.
    fn may_vote(&self, voted_for: Option<NodeId>, candidate: NodeId) -> bool {
        voted_for.is_none() || voted_for == Some(candidate)
    }

    /// "Candidate's log is at least as up-to-date as receiver's log" (§5.4.1). The arguments are the last entries of
    /// both logs. [`EntryId`] compares by term first, and then by index.
    fn up_to_date(&self, candidate: EntryId, mine: EntryId) -> bool {
        candidate >= mine
    }

    /// "Votes received from majority of servers".
    fn wins(&self, votes: usize, size: usize) -> bool {
        votes >= majority(size)
    }

    /// Extension (`pre_vote.rs`): a node denies pre-votes for two heartbeat intervals after it has heard from its
    /// leader. This does not apply to RequestVote: a majority that has lost its leader must be able to elect another.
    fn heard_lately(&self, elapsed: Duration, heartbeat_interval: Duration) -> bool {
        elapsed < 2 * heartbeat_interval
    }

    /// Extension (`pre_vote.rs`): returns the time left until a leader must step down, if no majority has replied for
    /// `elapsed`. Returns `None` if it must step down now.
    fn may_lead_for(&self, elapsed: Duration, timeout: Duration) -> Option<Duration> {
        if elapsed < timeout { Some(timeout - elapsed) } else { None }
    }

    // Replication (§5.3).

    /// The consistency check of step 2: returns true if the follower has an entry at prevLogIndex with the term
    /// prevLogTerm. `mine` is its entry at that index. The logs then have the same prefix up to there (Log Matching).
    fn keeps_prefix(&self, prev: EntryId, mine: Option<EntryId>) -> bool {
        mine == Some(prev)
    }

    /// Extension (`divergence.rs`): a follower also compares the contents of the logs, because Log Matching does not
    /// hold if the nodes were restored from backups taken at different times.
    fn compares_contents(&self) -> bool {
        true
    }

    /// Returns the hint in a rejection. If the follower has a conflicting entry at prevLogIndex, `first_of_term` is its
    /// first entry of that term. Otherwise its log is too short: it ends at `last`, and lacks the next index.
    fn conflict(&self, first_of_term: Option<EntryId>, last: Index) -> Conflict {
        match first_of_term {
            Some(first) => Conflict::Term(first),
            None => Conflict::Lacks(last + 1),
        }
    }

    /// Returns nextIndex after a rejection. If the leader also has entries of the conflicting term, the logs can match
    /// up to its last one, `last_of_term`. Otherwise the leader resumes at the index in the hint.
    fn next_index(&self, conflict: Conflict, last_of_term: Option<Index>) -> Index {
        match last_of_term {
            Some(last) => last + 1,
            None => conflict.index(),
        }
    }

    // Commit (§5.3, §5.4.2).

    /// "log\[N\].term == currentTerm". Entries of earlier terms are committed only indirectly, together with a later
    /// entry. Figure 8 shows why counting their copies is unsafe.
    fn may_commit(&self, entry_term: Term, current_term: Term) -> bool {
        entry_term == current_term
    }

    /// "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)."
    fn follower_commit(&self, commit_index: Index, leader_commit: Index, last_new_index: Index) -> Index {
        let new_commit_index = leader_commit.min(last_new_index);

        // A delayed request must not lower the commit index.
        commit_index.max(new_commit_index)
    }

    // Reads (`reads.rs`, thesis §6.4).

    /// Returns the round that a new read must wait for: the next one. A round is a numbered AppendEntries to all
    /// followers, which confirms that this node is still the leader.
    fn read_round(&self, current_round: u64) -> u64 {
        current_round + 1
    }

    /// A read is confirmed once a majority has replied to its round, or to a later one.
    fn is_confirmed(&self, round: u64, replied_round: u64) -> bool {
        round <= replied_round
    }

    /// A new leader knows the commit index only after it has committed an entry of its own term (§8).
    fn knows_committed(&self, last_committed_term: Term, current_term: Term) -> bool {
        last_committed_term == current_term
    }

    // Snapshots (§7, Figure 13).

    /// Step 6: the entries after the snapshot are kept if the log contains the snapshot's last entry.
    fn keeps_tail(&self, snapshot: EntryId, mine: Option<EntryId>) -> bool {
        mine == Some(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader may miss one heartbeat. The other rules are tested in `tests/transcripts` and `tests/simulation`.
    #[test]
    fn leader_contact_expires_after_two_heartbeats() {
        let second = Duration::from_secs(1);
        assert!(Paper.heard_lately(3 * second, 2 * second) && !Paper.heard_lately(4 * second, 2 * second));
    }
}
