//! Extension: pre-vote and check-quorum (thesis §9.6, §6.2). The Raft paper does not have them.
//!
//! In the paper, a disconnected node keeps incrementing its term, and deposes a healthy leader when it reconnects. With
//! *pre-vote*, a node increments its term only if a majority would vote for it. With check-quorum, a leader that cannot
//! reach a majority steps down.
//!
//! One setting enables both, because either alone can stall the cluster if only some links fail. Without pre-vote, a
//! node that cannot hear the leader can depose it again and again. Without check-quorum, a leader that reaches too few
//! followers can keep them denying the pre-votes that another node needs.

use std::time::Duration;

use crate::event::{EventKind, Reason};
use crate::raft::ready::ElectionTimer;
use crate::raft::state::{Raft, State, Tally};
use crate::types::message::Body;
use crate::types::{DiskId, EntryId, NodeId, Role, Term};

impl Raft {
    /// Asks the peers whether they would vote for this node in the next term.
    pub(in crate::raft) fn start_pre_vote(&mut self, why: Reason) {
        let tally = Tally::new(self.config.id, self.now);
        self.change_role(State::PreCandidate(tally), why);
        self.reset_election_timer();

        let next_term = self.current_term() + 1;
        for peer in self.peers() {
            // If the peer has lost its data and rejoined, this is the id of its new data directory (`trust.rs`).
            let voter_disk = self.trust.readmitted_disk_of(peer, next_term);
            self.send(peer, Body::PreVote { last: self.log.last(), voter_disk });
        }

        // In a cluster of one node, its own pre-vote is a majority.
        self.start_election_if_pre_vote_won();
    }

    /// Handles a pre-vote request like a RequestVote, but records no vote, and does not reset the election timer. A
    /// leader denies it, and so does a follower that has recently heard from its leader. The request carries the
    /// candidate's current term, not the next one. After `check_term`, that is this node's term too.
    ///
    /// `disk` is set if the candidate knows that this node has lost its data and rejoined the cluster. It is the id of
    /// the data directory that this node rejoined with (`trust.rs`).
    pub(in crate::raft) fn on_pre_vote(&mut self, candidate: NodeId, last_log: EntryId, disk: Option<DiskId>) {
        let next_term = self.current_term() + 1;
        let decision = self.check_pre_candidate(next_term, last_log, disk);
        self.send(candidate, Body::PreVoteReply { granted: decision.is_ok() });

        match decision {
            Ok(()) => self.report(EventKind::VoteGranted { pre_vote: true, to: candidate, term: next_term }),
            Err(why) => self.report(EventKind::VoteDenied { pre_vote: true, to: candidate, why }),
        }
    }

    /// Checks whether this node would vote for the candidate in `term`. The error is the reason why it would not.
    fn check_pre_candidate(&self, term: Term, last_log: EntryId, disk: Option<DiskId>) -> Result<(), Reason> {
        if self.role() == Role::Leader {
            return Err(Reason::Leads { leader: self.config.id, term: self.current_term() });
        }

        let silence = self.now - self.last_contact;
        if let Some(leader) = self.leader()
            && self.config.rules.is_leader_alive(silence, self.config.heartbeat_interval)
        {
            return Err(Reason::HeardLeader { leader, quiet: self.since(self.last_contact) });
        }

        // The same checks as for a real vote.
        self.check_vote_after_data_loss(term, last_log, disk)?;
        self.check_up_to_date(last_log)
    }

    pub(in crate::raft) fn on_pre_vote_reply(&mut self, voter: NodeId, granted: bool) {
        let State::PreCandidate(tally) = &mut self.state else { return };

        let is_first_denial = !granted && !tally.has_denial();
        let is_new = tally.record(voter, granted);
        if !is_new {
            return;
        }

        self.report_vote_reply(voter, granted);
        if is_first_denial {
            // Later denials leave the timer alone, so that they do not postpone the retry.
            self.retry_pre_vote_soon();
        }
        self.start_election_if_pre_vote_won();
    }

    fn start_election_if_pre_vote_won(&mut self) {
        let State::PreCandidate(tally) = &self.state else { return };

        let votes = tally.votes();
        let size = self.config.size;
        if self.config.rules.wins(votes, size as usize) {
            self.start_election(Reason::PreVotes { votes, size });
        }
    }

    /// Shortens the election timer to at most one heartbeat interval, so that a denied pre-vote is soon retried. The
    /// retry may succeed because the voter has noticed by then that its leader is gone, or because the denial has
    /// updated this node's stale term.
    pub(in crate::raft) fn retry_pre_vote_soon(&mut self) {
        let max = self.config.heartbeat_interval;
        self.output.election_timer = Some(ElectionTimer { min: max / 4, max });
    }

    /// Steps down if no majority has replied within the minimum election timeout: there may be a new leader.
    pub(in crate::raft) fn check_quorum(&mut self) {
        // The setting for pre-vote also enables check-quorum.
        if !self.config.pre_vote {
            return;
        }
        let State::Leader(leader) = &self.state else { return };

        let silence = self.now.saturating_sub(leader.last_majority_contact(self.now));
        match self.config.rules.quorum_time_left(silence, self.config.min_election_timeout()) {
            Some(time_left) => self.arm_check_quorum(time_left),
            None => self.become_follower(None, Reason::QuorumLost { quiet: silence }),
        }
    }

    /// Sets a leader's election timer to fire at the next quorum check. If check-quorum is off, the timer fires once
    /// and is ignored.
    pub(in crate::raft) fn arm_check_quorum(&mut self, delay: Duration) {
        self.output.election_timer = Some(ElectionTimer { min: delay, max: delay });
    }
}
