//! The conditions of Figure 2 of the Raft paper, and of its extensions, as small pure functions.
//!
//! `election.rs` and `replication.rs` quote each rule of the figure, and call these functions for its conditions. A
//! real node uses [`Paper`]. The functions are trait methods so that an exercise (`tools/play/bugs.rs`) or a test
//! (`tests/simulation/bugs/mod.rs`) can replace one with a wrong version.
//!
//! An [`EntryId`] is the index and the term of a log entry. "Extension" marks what is not in the paper.

use std::time::Duration;

use crate::trust::TrustRules;
use crate::types::message::{Body, Conflict, Message};
use crate::types::{EntryId, Index, NodeId, Term, majority};

/// The correct rules. It overrides none of the default methods of [`Rules`] and `TrustRules`.
#[derive(Clone, Copy, Debug)]
pub struct Paper;

impl Rules for Paper {}

impl TrustRules for Paper {}

/// Returns the highest value that a majority has reached, given one value per node (§5.3, thesis §6.2, §6.4).
///
/// For example, if five nodes have the matchIndex values 9, 7, 6, 4 and 2, the result is 6: three have at least 6.
pub fn majority_reached<T: Ord + Copy>(mut values: Vec<T>) -> T {
    let majority_size = majority(values.len());

    // Sort from highest to lowest, and take the lowest of the first `majority_size` values.
    values.sort_unstable_by(|a, b| b.cmp(a));
    values[majority_size - 1]
}

/// The conditions that the algorithm checks. `TrustRules` adds those for nodes that have lost their data.
///
/// To try other rules, implement both traits, and put your type into [`Config::rules`](super::Config::rules):
///
/// ```
/// use raft_lab::raft::rules::Rules;
/// use raft_lab::trust::TrustRules;
///
/// #[derive(Debug)]
/// struct Unanimous;
///
/// impl TrustRules for Unanimous {}
///
/// impl Rules for Unanimous {
///     fn wins(&self, votes: usize, cluster_size: usize) -> bool {
///         votes == cluster_size
///     }
/// }
/// ```
pub trait Rules: TrustRules {
    // Terms (§5.1).

    /// Step 1 of both RPCs: "term < currentTerm".
    fn is_stale(&self, message: &Message, current_term: Term) -> bool {
        message.term < current_term
    }

    /// Returns what to send back for a stale message: a rejection if `body` is a request, and `None` otherwise. Like
    /// every message, the rejection carries this node's term, from which the sender learns that its term is over.
    ///
    /// A stale leader gets `TermIsOver`, which has no fields, instead of the usual rejection. Suppose that a request
    /// from term 1 is delayed until its sender is the leader again, in term 3. The rejection carries term 3, so the
    /// sender would take any details in it for the answer to a request from term 3.
    fn answer_to_stale(&self, body: &Body) -> Option<Body> {
        match body {
            Body::PreVote { .. } => Some(Body::PreVoteReply { granted: false }),
            Body::RequestVote { .. } => Some(Body::RequestVoteReply { granted: false }),
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => Some(Body::TermIsOver),
            _ => None,
        }
    }

    // Elections (§5.2).

    /// "votedFor is null or candidateId": one vote per term, first come, first served.
    fn may_vote(&self, voted_for: Option<NodeId>, candidate: NodeId) -> bool {
        voted_for.is_none() || voted_for == Some(candidate)
    }

    /// "Candidate's log is at least as up-to-date as receiver's log" (§5.4.1). The arguments are the last entries of
    /// the two logs. [`EntryId`] compares by term first, and then by index.
    fn up_to_date(&self, candidate_last: EntryId, own_last: EntryId) -> bool {
        candidate_last >= own_last
    }

    /// Returns true if a node that has already voted in this term still compares the logs. Figure 2 makes no exception
    /// for a repeated request. That matters if the voter or the candidate has lost data, because the first comparison
    /// then proves nothing.
    fn checks_logs_after_voting(&self) -> bool {
        true
    }

    /// "Votes received from majority of servers".
    fn wins(&self, votes: usize, cluster_size: usize) -> bool {
        votes >= majority(cluster_size)
    }

    /// Extension (`pre_vote.rs`): returns true if a follower must deny its pre-vote, because its leader seems alive.
    /// `silence` is the time since it last heard from that leader.
    ///
    /// RequestVote needs no such rule: with pre-vote on, it is sent only after a majority has agreed to an election.
    fn is_leader_alive(&self, silence: Duration, heartbeat_interval: Duration) -> bool {
        silence < 2 * heartbeat_interval
    }

    /// Extension (`pre_vote.rs`): a leader steps down once it has not heard from a majority for `timeout`. `silence` is
    /// how long that has lasted so far. Returns the time left, or `None` if the leader must step down now.
    fn quorum_time_left(&self, silence: Duration, timeout: Duration) -> Option<Duration> {
        if silence < timeout { Some(timeout - silence) } else { None }
    }

    // Replication (§5.3).

    /// The consistency check, step 2 of AppendEntries. `prev` is prevLogIndex and prevLogTerm, and `own_entry` is the
    /// follower's entry at that index, if any. If they are equal, so are the two logs up to there (Log Matching).
    fn prev_log_matches(&self, prev: EntryId, own_entry: Option<EntryId>) -> bool {
        own_entry == Some(prev)
    }

    /// Extension (`divergence.rs`): returns true if a follower also compares checksums of the two logs. Log Matching
    /// can fail if the nodes were restored from backups taken at different times.
    fn compares_checksums(&self) -> bool {
        true
    }

    /// Returns the *hint* that a follower sends when the consistency check fails. With it, the leader can move
    /// nextIndex back by many entries at once (end of §5.3).
    ///
    /// If the follower's entry at prevLogIndex has another term than prevLogTerm, that is the *conflicting term*, and
    /// `first_of_term` is the follower's first entry with it. If there is no entry at prevLogIndex, it is `None`.
    fn conflict_hint(&self, first_of_term: Option<EntryId>, own_last_index: Index) -> Conflict {
        match first_of_term {
            Some(first) => Conflict::Term(first),
            // The follower's log is too short, so the hint is the first index that it lacks.
            None => Conflict::ResumeAt(own_last_index + 1),
        }
    }

    /// Returns the leader's nextIndex after it has received `hint`. `last_of_term` is the index of the leader's last
    /// entry with the conflicting term. It is `None` if the leader has no such entry, or if the hint names no term.
    ///
    /// For example, a follower whose entries have the terms 1 2 2 2 sends the hint "term 2 starts at index 2".
    /// - A leader with the terms 1 2 3 3 shares index 2 with the follower, and continues at index 3.
    /// - A leader with the terms 1 3 3 3 has nothing from term 2, and continues at index 2.
    fn next_index_after_rejection(&self, hint: Conflict, last_of_term: Option<Index>) -> Index {
        match last_of_term {
            Some(last_shared_index) => last_shared_index + 1,
            None => hint.index(),
        }
    }

    // Commit (§5.3, §5.4.2).

    /// "log\[N\].term == currentTerm". A leader commits entries of earlier terms only indirectly, by committing a
    /// later entry of its own term. Figure 8 shows why counting their copies is unsafe.
    fn may_commit(&self, entry_term: Term, current_term: Term) -> bool {
        entry_term == current_term
    }

    /// "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)."
    fn follower_commit(&self, commit_index: Index, leader_commit: Index, last_new_index: Index) -> Index {
        let new_commit_index = leader_commit.min(last_new_index);

        // The commit index never decreases, although a delayed request or a new leader may report a lower one.
        commit_index.max(new_commit_index)
    }

    // Reads (`reads.rs`, thesis §6.4).

    /// Before a leader serves a read, it checks that it is still the leader. It sends a round of AppendEntries
    /// (`reads.rs`).
    ///
    /// Returns the round that a new read must wait for. The current one began before the read, and so proves nothing.
    fn read_round(&self, current_round: u64) -> u64 {
        current_round + 1
    }

    /// Returns true if a majority has replied to the read's round, or to a later one. `majority_round` is the highest
    /// round that a majority has reached.
    fn is_confirmed(&self, read_round: u64, majority_round: u64) -> bool {
        read_round <= majority_round
    }

    /// Returns true if a leader can be sure that its commit index covers all that earlier leaders have committed. That
    /// is so once it has committed an entry of its own term (§8).
    fn has_committed_in_term(&self, last_committed_term: Term, current_term: Term) -> bool {
        last_committed_term == current_term
    }

    // Snapshots (§7, Figure 13).

    /// Step 6: a follower keeps its entries after a leader's snapshot if its log contains the snapshot's last entry.
    /// `own_entry` is the follower's entry at that index, if any.
    fn keeps_tail(&self, snapshot_last: EntryId, own_entry: Option<EntryId>) -> bool {
        own_entry == Some(snapshot_last)
    }
}

/// A failure here names the broken rule. `tests/transcripts` and `tests/simulation` test all rules in whole clusters.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_has_one_vote_per_term() {
        let rule = "`may_vote`: a node votes for at most one candidate per term (§5.2)";
        assert!(Paper.may_vote(None, NodeId(1)), "{rule}");
        assert!(Paper.may_vote(Some(NodeId(1)), NodeId(1)), "{rule}");
        assert!(!Paper.may_vote(Some(NodeId(1)), NodeId(2)), "{rule}");
    }

    #[test]
    fn vote_requires_an_up_to_date_log() {
        let rule = "`up_to_date`: a candidate's log must be at least as up-to-date as the voter's (§5.4.1)";
        let own_last = EntryId::new(4, 2);
        assert!(Paper.up_to_date(own_last, own_last), "{rule}");
        assert!(Paper.up_to_date(EntryId::new(3, 3), own_last), "{rule}");
        assert!(!Paper.up_to_date(EntryId::new(3, 2), own_last), "{rule}");
        assert!(!Paper.up_to_date(EntryId::new(5, 1), own_last), "{rule}");
    }

    #[test]
    fn election_requires_a_majority() {
        let rule = "`wins`: a candidate wins with the votes of more than half of all nodes (§5.2)";
        assert!(Paper.wins(2, 3), "{rule}");
        assert!(!Paper.wins(1, 3), "{rule}");
        assert!(!Paper.wins(2, 4), "{rule}");
    }

    #[test]
    fn follower_checks_the_previous_entry() {
        let rule = "`prev_log_matches`: a follower accepts AppendEntries only if it has the previous entry (§5.3)";
        let prev = EntryId::new(3, 3);
        assert!(Paper.prev_log_matches(prev, Some(prev)), "{rule}");
        assert!(!Paper.prev_log_matches(prev, Some(EntryId::new(3, 2))), "{rule}");
        assert!(!Paper.prev_log_matches(prev, None), "{rule}");
    }

    #[test]
    fn leader_counts_copies_only_for_its_own_term() {
        let rule = "`may_commit`: a leader commits by counting copies only an entry of its current term (§5.4.2)";
        assert!(Paper.may_commit(4, 4), "{rule}");
        assert!(!Paper.may_commit(2, 4), "{rule}");
    }

    #[test]
    fn follower_commits_only_matching_entries() {
        let rule = "`follower_commit`: commitIndex rises to min(leaderCommit, index of last new entry) (Figure 2)";
        assert_eq!(Paper.follower_commit(1, 2, 3), 2, "{rule}");
        assert_eq!(Paper.follower_commit(1, 3, 2), 2, "{rule}");
        assert_eq!(Paper.follower_commit(2, 3, 1), 2, "{rule}");
    }

    /// A leader may miss one heartbeat.
    #[test]
    fn leader_contact_expires_after_two_heartbeats() {
        let second = Duration::from_secs(1);
        assert!(Paper.is_leader_alive(3 * second, 2 * second) && !Paper.is_leader_alive(4 * second, 2 * second));
    }
}
