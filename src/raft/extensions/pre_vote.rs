//! Extension: pre-vote and check-quorum (thesis §9.6, §6.2). The Raft paper does not have them.
//!
//! In the paper, a disconnected node keeps incrementing its term, and deposes a healthy leader when it reconnects. With
//! pre-vote, a node increments its term only if a majority would vote for it. With check-quorum, a leader that cannot
//! reach a majority steps down. One setting enables both, because either alone can livelock in a partial partition.

use std::time::Duration;

use crate::event::{EventKind, Reason};
use crate::raft::ready::ElectionTimer;
use crate::raft::state::{Raft, State, Tally};
use crate::types::message::Body;
use crate::types::{DiskId, EntryId, NodeId};

impl Raft {
    /// Asks the peers whether they would vote for this node in the next term.
    pub(in crate::raft) fn start_pre_vote(&mut self, reason: Reason) {
        self.change_role(State::PreCandidate(Tally::new(self.config.id, self.now)), reason);
        self.reset_election_timer();
        self.request_votes(self.current_term() + 1, |last, voter_disk| Body::PreVote { last, voter: voter_disk });
        self.start_election_if_pre_vote_won();
    }

    /// Handles a pre-vote request like a RequestVote, but records no vote, and does not reset the election timer. A
    /// leader denies it, and so does a follower that has recently heard from its leader. `check_term` has already
    /// adopted a higher term.
    ///
    /// `disk` is set if the candidate knows that this node has lost its data and rejoined the cluster. It is the id of
    /// the data directory that this node rejoined with (`trust.rs`).
    pub(in crate::raft) fn on_pre_vote(&mut self, candidate: NodeId, last_log: EntryId, disk: Option<DiskId>) {
        let (term, elapsed) = (self.current_term() + 1, self.since(self.last_contact));
        let is_recent = self.config.rules.heard_lately(self.now - self.last_contact, self.config.heartbeat_interval);
        let vote = match self.state {
            State::Leader(_) => Err(Reason::Leads { leader: self.config.id, term: self.current_term() }),
            State::Follower { leader: Some(leader) } if is_recent => {
                Err(Reason::HeardLeader { leader, quiet: elapsed })
            }
            _ => self.check_vote_after_data_loss(term, last_log, disk).and_then(|()| self.check_up_to_date(last_log)),
        };
        self.send(candidate, Body::PreVoteReply { granted: vote.is_ok() });
        // Log the decision.
        self.report(match vote {
            Ok(()) => EventKind::Granted { pre: true, to: candidate, term },
            Err(why) => EventKind::Denied { pre: true, to: candidate, why },
        });
    }

    pub(in crate::raft) fn on_pre_vote_reply(&mut self, voter: NodeId, granted: bool) {
        let State::PreCandidate(tally) = &mut self.state else { return };
        let is_first_denial = !granted && tally.votes() == tally.ballots.len();
        if tally.record(voter, granted) {
            self.report_vote_reply(voter, granted);
            if is_first_denial {
                self.retry_pre_vote_soon();
            }
            self.start_election_if_pre_vote_won();
        }
    }

    fn start_election_if_pre_vote_won(&mut self) {
        let State::PreCandidate(tally) = &self.state else { return };
        let (votes, size) = (tally.votes(), self.config.size);
        if self.config.rules.wins(votes, size as usize) {
            self.start_election(Reason::PreVotes { votes, size });
        }
    }

    /// Retries a denied pre-vote within one heartbeat interval, instead of a full election timeout. A retry may succeed
    /// for two reasons: the voter may notice by then that its leader is gone, or the denial has updated this node's
    /// stale term.
    pub(in crate::raft) fn retry_pre_vote_soon(&mut self) {
        let max = self.config.heartbeat_interval;
        self.ready.election_timer = Some(ElectionTimer { min: max / 4, max });
    }

    /// Steps down if no majority has replied within the minimum election timeout: there may be a new leader.
    pub(in crate::raft) fn check_quorum(&mut self) {
        let (State::Leader(leader), true) = (&self.state, self.config.pre_vote) else { return };
        let elapsed = self.now.saturating_sub(leader.last_majority_contact(self.now));
        // `may_lead_for` returns the time left until the leader must step down.
        match self.config.rules.may_lead_for(elapsed, self.config.election_timeout.0) {
            Some(remaining) => self.arm_check_quorum(remaining),
            None => self.become_follower(None, Reason::NoAnswers { quiet: elapsed }),
        }
    }

    /// Sets a leader's election timer to fire at the next quorum check. If check-quorum is off, the timer fires once
    /// and is ignored.
    pub(in crate::raft) fn arm_check_quorum(&mut self, delay: Duration) {
        self.ready.election_timer = Some(ElectionTimer { min: delay, max: delay });
    }
}
