//! Leader election (§5.2, §5.4.1), with pre-vote and check-quorum (thesis §9.6, §6.2).

use std::time::Duration;

use super::leader::Leader;
use super::ready::{ElectionTimer, HeartbeatTimer};
use super::state::{Raft, State, Tally};
use crate::event::{Fact, Reason, Source};
use crate::types::message::Body;
use crate::types::{Command, DiskId, EntryId, MAX_NUMBER, NodeId, Role, Term};

impl Raft {
    /// The deadline has passed without a heartbeat or a majority, or (as leader) without enough answers.
    pub(super) fn election_timeout(&mut self) {
        if let State::Leader(_) = self.state {
            return self.check_quorum();
        }
        // COMMIT lines that wait for a later step must not appear under the next leadership.
        self.report_committed(self.commit_index());
        if self.missing_entry().is_some() {
            return self.announce_last_entry();
        }
        if self.may_vote_in(self.current_term() + 1).is_err() {
            // This node may not stand for election. But it no longer hears its leader, so it stops sending clients
            // there.
            if let State::Follower { leader } = &mut self.state {
                *leader = None;
            }
            return self.reset_election_timer();
        }
        let why = match &self.state {
            State::PreCandidate(tally) | State::Candidate(tally) => {
                Reason::NoMajority { since: self.since(tally.began) }
            }
            _ => Reason::NoHeartbeat { quiet: self.since(self.last_contact) },
        };
        if self.config.pre_vote { self.start_pre_vote(why) } else { self.start_election(why) }
    }

    /// Would a majority vote for this node? It asks before it touches its term. So a node that cannot win does not
    /// depose a leader that others hear (thesis §9.6).
    fn start_pre_vote(&mut self, why: Reason) {
        self.change_role(State::PreCandidate(Tally::new(self.config.id, self.now)), why);
        self.reset_election_timer();
        self.ask_for_votes(self.current_term() + 1, |last, voter| Body::PreVote { last, voter });
        self.count_votes();
    }

    /// A new term, a vote for itself, and a request to all others (§5.2).
    fn start_election(&mut self, why: Reason) {
        if self.current_term() >= MAX_NUMBER {
            return self
                .error(format!("t{} is the highest possible term; help: start a new cluster", self.current_term()));
        }
        self.set_term_and_vote(self.current_term() + 1, Some(self.config.id));
        self.change_role(State::Candidate(Tally::new(self.config.id, self.now)), why);
        self.report(Fact::VotedForItself { votes: 1, size: self.config.size });
        self.reset_election_timer();
        self.ask_for_votes(self.current_term(), |last, voter| Body::RequestVote { last, voter });
        self.count_votes();
    }

    fn ask_for_votes(&mut self, term: Term, request: fn(EntryId, Option<DiskId>) -> Body) {
        for peer in self.peers() {
            self.send(peer, request(self.log.last(), self.trust.readmitted_with(peer, term)));
        }
    }

    /// A majority of votes wins the round.
    fn count_votes(&mut self) {
        let (State::PreCandidate(tally) | State::Candidate(tally)) = &self.state else { return };
        let (votes, size) = (tally.votes(), self.config.size);
        if !self.config.rules.wins(votes, size as usize) {
            return;
        }
        match self.role() {
            Role::PreCandidate => self.start_election(Reason::PreVotes { votes, size }),
            _ => self.become_leader(Reason::Votes { votes, size }),
        }
    }

    fn become_leader(&mut self, why: Reason) {
        let leader = Leader::new(self.peers(), self.log.last().index, self.now);
        self.change_role(State::Leader(leader), why);
        self.contradiction = None;
        self.ready.heartbeat_timer = Some(HeartbeatTimer::Start);
        // Without check-quorum this timer fires once, and `check_quorum` ignores it.
        self.arm_check_quorum(self.config.election_timeout.0);
        self.open_term();
    }

    /// A leader begins its term with an entry: a no-op, or the one that names disks. Once that entry is committed, all
    /// earlier ones are too (§5.4.2, §8).
    fn open_term(&mut self) {
        let command = self.names().unwrap_or(Command::Noop);
        self.append_own(command, Source::OpensTerm);
    }

    /// No majority has answered this leader for the lower bound of the election timeout. Another leader may have
    /// replaced it, so it stops leading (thesis §6.2).
    fn check_quorum(&mut self) {
        let (State::Leader(leader), true) = (&self.state, self.has_check_quorum()) else { return };
        let quiet = self.now.saturating_sub(leader.majority_ack(self.now));
        match self.config.rules.may_lead_for(quiet, self.config.election_timeout.0) {
            Some(wait) => self.arm_check_quorum(wait),
            None => self.become_follower(None, Reason::NoAnswers { quiet }),
        }
    }

    /// One setting switches pre-vote and check-quorum: one of the two alone livelocks.
    fn has_check_quorum(&self) -> bool {
        self.config.pre_vote
    }

    /// On a leader, the election timer watches the majority's answers.
    fn arm_check_quorum(&mut self, wait: Duration) {
        self.ready.election_timer = Some(ElectionTimer { min: wait, max: wait });
    }

    /// Another node asks for a pre-vote (thesis §9.6).
    pub(super) fn on_pre_vote(&mut self, from: NodeId, last: EntryId, voter: Option<DiskId>) {
        let (term, quiet) = (self.current_term() + 1, self.since(self.last_contact));
        let heard_lately = self.config.rules.heard_lately(self.now - self.last_contact, self.config.heartbeat_interval);
        let vote = match self.state {
            State::Leader(_) => Err(Reason::Leads { leader: self.config.id, term: self.current_term() }),
            State::Follower { leader: Some(leader) } if heard_lately => Err(Reason::HeardLeader { leader, quiet }),
            _ => self.vote_for_log(last, term, voter),
        };
        self.send(from, Body::PreVoteReply { granted: vote.is_ok() });
        self.report(match vote {
            Ok(()) => Fact::Granted { pre: true, to: from, term },
            Err(why) => Fact::Denied { pre: true, to: from, why },
        });
    }

    /// RequestVote (§5.2, §5.4.1): one vote in a term, and only for a log that is at least as up-to-date.
    /// `send` gathers the reply: it leaves once the vote is on disk (see [`Ready`](super::ready::Ready)).
    pub(super) fn on_request_vote(&mut self, from: NodeId, last: EntryId, voter: Option<DiskId>) {
        let term = self.current_term();
        let vote = match self.voted_for() {
            None => self.vote_for_log(last, term, voter),
            Some(_) if self.config.rules.may_vote(self.voted_for(), from) => Ok(()),
            Some(node) if node == self.config.id => Err(Reason::VotedForItself { node }),
            Some(candidate) => Err(Reason::Voted { candidate }),
        };
        let granted = vote.is_ok();
        if let Err(why) = vote {
            self.report(Fact::Denied { pre: false, to: from, why });
        } else if self.voted_for().is_none() {
            self.set_term_and_vote(term, Some(from));
            self.report(Fact::Granted { pre: false, to: from, term });
            self.reset_election_timer();
        }
        self.send(from, Body::RequestVoteReply { granted });
    }

    /// A vote in `term` for a candidate whose log ends at `last`, or why not. `voter` is the disk with which, as the
    /// candidate knows, this node was readmitted: this node may not know that yet. `None`: the candidate knows of no
    /// readmission.
    fn vote_for_log(&self, last: EntryId, term: Term, voter: Option<DiskId>) -> Result<(), Reason> {
        if voter != Some(self.config.disk) {
            self.may_vote_in(term)?;
        }
        self.check_against_missing_entry(last)?;
        let mine = self.log.last();
        if self.config.rules.up_to_date(last, mine) { Ok(()) } else { Err(Reason::ShorterLog { its: last, mine }) }
    }

    /// A node refused the pre-vote. It may soon stop hearing its leader, or its answer brought the newer term that the
    /// next round needs. So ask again within a heartbeat, not after a whole timeout.
    pub(super) fn ask_again_soon(&mut self) {
        let max = self.config.heartbeat_interval;
        self.ready.election_timer = Some(ElectionTimer { min: max / 4, max });
    }

    pub(super) fn on_vote_reply(&mut self, from: NodeId, granted: bool, pre: bool) {
        if !pre && !self.trust.vote_counts(from, self.current_term()) {
            return;
        }
        let tally = match &mut self.state {
            State::PreCandidate(tally) if pre => tally,
            State::Candidate(tally) if !pre => tally,
            _ => return,
        };
        // A vote is never taken back. A later refusal answers a request of an older term, or the network doubled it.
        if !pre && !granted && tally.ballots.get(&from) == Some(&true) {
            return;
        }
        let first_refusal = !granted && tally.ballots.values().all(|granted| *granted);
        if tally.ballots.insert(from, granted) == Some(granted) {
            return;
        }
        let (votes, size) = (tally.votes(), self.config.size);
        self.report(match granted {
            true => Fact::Received { pre, from, votes, size },
            false => Fact::Refused { pre, by: from, votes, size },
        });
        if pre && first_refusal {
            self.ask_again_soon();
        }
        self.count_votes();
    }
}
