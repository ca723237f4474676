//! Leader election (§5.2, §5.4.1): the RequestVote RPC, and the rules for terms, followers and candidates.
//!
//! The functions follow Figure 2 of the Raft paper, and quote from it. The figure's variables are in `state.rs`. Its
//! conditions are methods of `self.config.rules` (`rules.rs`), so that tests and puzzles can replace one with a wrong
//! version, and show what then breaks. A real node always has the correct ones.
//!
//! "Extension" marks what is not in the paper. On a first reading, you can skip each of these.
//!
//! `Raft::step` in `raft/mod.rs` calls these functions for messages and timeouts. Nothing here does I/O. `send` queues
//! a message, which leaves only after the new state is on disk. The `report…` methods queue a line for the node to
//! print, and each `why` is the explanation in such a line. The lines do not affect the algorithm.

use super::leader::Leader;
use super::ready::HeartbeatTimer;
use super::state::{Raft, State, Tally};
use crate::event::{EventKind, Reason, Source};
use crate::types::message::{Body, Message};
use crate::types::{Command, DiskId, EntryId, NodeId, Role};

// Figure 2: RequestVote RPC, receiver implementation.
impl Raft {
    /// `last_log` is lastLogIndex and lastLogTerm.
    ///
    /// Extension (`trust.rs`): a node that has lost its data may vote again only once it is readmitted. If the
    /// candidate knows that this has happened, `disk` is the id of the node's new disk.
    pub(super) fn on_request_vote(&mut self, candidate: NodeId, last_log: EntryId, disk: Option<DiskId>) {
        // 1. "Reply false if term < currentTerm": `check_term` below has done this.

        // 2. "If votedFor is null or candidateId, and candidate's log is at least as up-to-date as receiver's log,
        //    grant vote."
        if let Err(why) = self.check_candidate(candidate, last_log, disk) {
            // A node that has voted for this candidate keeps that vote, so it prints no denial.
            if self.voted_for() != Some(candidate) {
                self.report(EventKind::VoteDenied { pre_vote: false, to: candidate, why });
            }
            self.send(candidate, Body::RequestVoteReply { granted: false });
            return;
        }

        // Record a new vote. A repeated request from the same candidate only gets the reply again.
        if self.voted_for().is_none() {
            let term = self.current_term();
            self.set_term_and_vote(term, Some(candidate));
            self.report(EventKind::VoteGranted { pre_vote: false, to: candidate, term });
            self.reset_election_timer();
        }
        self.send(candidate, Body::RequestVoteReply { granted: true });
    }

    /// Checks the conditions of step 2. The error is the reason to deny the vote.
    fn check_candidate(&self, candidate: NodeId, last_log: EntryId, disk: Option<DiskId>) -> Result<(), Reason> {
        // "If votedFor is null or candidateId, …"
        if let Some(voted_for) = self.voted_for()
            && !self.config.rules.may_vote(Some(voted_for), candidate)
        {
            // The vote is taken. The two errors differ only in their wording.
            if voted_for == self.config.id {
                return Err(Reason::VotedForItself { node: voted_for });
            }
            return Err(Reason::Voted { candidate: voted_for });
        }

        // The correct rules never return here: they check a repeated request like the first. A puzzle or a test can
        // replace them with a wrong version that skips the remaining checks.
        if self.voted_for().is_some() && !self.config.rules.checks_logs_after_voting() {
            return Ok(());
        }

        // Extension (`trust.rs`): a node that has lost data may have to deny its vote.
        self.check_vote_after_data_loss(self.current_term(), last_log, disk)?;

        // "… and candidate's log is at least as up-to-date as receiver's log."
        self.check_up_to_date(last_log)
    }

    /// The election restriction (§5.4.1).
    pub(super) fn check_up_to_date(&self, candidate_last: EntryId) -> Result<(), Reason> {
        let own_last = self.log.last();
        if self.config.rules.up_to_date(candidate_last, own_last) {
            Ok(())
        } else {
            Err(Reason::LogNotUpToDate { candidate_last, own_last })
        }
    }
}

// Figure 2: rules for all servers. The first rule, which applies committed entries, is in `replication.rs`.
impl Raft {
    /// Runs before each RPC request or response is handled (§5.1), and adopts a newer term. Returns false if the
    /// message is from an older term, and must not be handled.
    pub(super) fn check_term(&mut self, from: NodeId, message: &Message) -> bool {
        // "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to follower."
        if message.term > self.current_term() {
            let old_term = self.current_term();
            let why = self.newer_term_reason(from, message);
            // Each printed line shows the term, so report a leader's new entries before the term changes.
            self.report_appended();

            self.set_term_and_vote(message.term, None);
            self.become_follower(None, why.clone());
            self.report(EventKind::Term { from: old_term, why });
        }

        // Step 1 of both RPCs: "Reply false if term < currentTerm." A stale response is dropped without an answer.
        if self.config.rules.is_stale(message, self.current_term()) {
            if let Some(rejection) = self.config.rules.answer_to_stale(&message.body) {
                self.report_denial_if_vote_request(from, message);
                self.send(from, rejection);
            }
            return false;
        }

        true
    }
}

// Figure 2: rules for followers. To "respond to RPCs from candidates and leaders", `on_message` in `raft/mod.rs` calls
// `on_request_vote` and `on_append_entries`.
impl Raft {
    /// "If election timeout elapses without receiving AppendEntries RPC from current leader or granting vote to
    /// candidate: convert to candidate." `accept_leader` resets the timer for each request from the current leader,
    /// and `on_request_vote` for each new vote.
    ///
    /// This is also the last rule for candidates: "If election timeout elapses: start new election."
    pub(super) fn on_election_timeout(&mut self) {
        // Extension (`pre_vote.rs`): a leader may use the timer to check that it still reaches a majority.
        if self.role() == Role::Leader {
            self.check_quorum();
            return;
        }

        // Each printed line shows the term, so report newly committed entries before the term changes.
        self.report_committed(self.commit_index());

        // Extension (`trust.rs`): a node that has lost its disk or a committed entry must not become a candidate.
        if self.has_lost_data() {
            self.on_timeout_after_data_loss();
            return;
        }

        let why = self.timeout_reason();
        if self.config.pre_vote {
            // Extension (`pre_vote.rs`), off by default: first asks the peers whether they would vote for this node,
            // and calls `start_election` only if a majority would.
            self.start_pre_vote(why);
        } else {
            self.start_election(why);
        }
    }
}

// Figure 2: rules for candidates.
impl Raft {
    /// "On conversion to candidate, start election."
    pub(super) fn start_election(&mut self, why: Reason) {
        // Extension (`validation.rs`): terms and indexes have an upper limit.
        if let Err(error) = self.check_number_limits() {
            self.report_error(error);
            return;
        }

        // "Increment currentTerm." "Vote for self."
        let term = self.current_term() + 1;
        self.set_term_and_vote(term, Some(self.config.id));

        let tally = Tally::new(self.config.id, self.now);
        self.change_role(State::Candidate(tally), why);
        self.report(EventKind::VotedForItself { votes: 1, size: self.config.size });

        // "Reset election timer."
        self.reset_election_timer();

        // "Send RequestVote RPCs to all other servers."
        for peer in self.peers() {
            // Extension (`trust.rs`): this becomes the `disk` of `on_request_vote`. Normally it is `None`.
            let voter_disk = self.trust.readmitted_disk_of(peer, term);
            self.send(peer, Body::RequestVote { last: self.log.last(), voter_disk });
        }

        // In a cluster of one node, its own vote is a majority.
        self.become_leader_if_elected();
    }

    pub(super) fn on_request_vote_reply(&mut self, voter: NodeId, granted: bool) {
        // Extension (`trust.rs`): the vote of a node that has lost its disk may not count.
        if !self.trust.vote_counts(voter, self.current_term()) {
            return;
        }

        let State::Candidate(tally) = &mut self.state else { return };

        // A denial must not erase a granted vote. Suppose that the voter grants its vote in term 5, and then receives
        // this node's delayed request from term 4. It denies that request, in a reply that also carries term 5.
        if tally.has_vote_of(voter) {
            return;
        }

        let is_new = tally.record(voter, granted);
        if is_new {
            self.report_vote_reply(voter, granted);
            self.become_leader_if_elected();
        }
    }

    /// "If votes received from majority of servers: become leader."
    fn become_leader_if_elected(&mut self) {
        let State::Candidate(tally) = &self.state else { return };

        let votes = tally.votes();
        let size = self.config.size;
        if self.config.rules.wins(votes, size as usize) {
            self.become_leader(Reason::Votes { votes, size });
        }
    }

    /// "If AppendEntries RPC received from new leader: convert to follower." A follower also learns its leader here.
    ///
    /// `on_message` calls this before it handles a leader's request. Returns false if this term already has another
    /// leader. Raft rules that out (§5.2), so it is reported as an error.
    pub(super) fn accept_leader(&mut self, from: NodeId) -> bool {
        let term = self.current_term();
        match self.leader() {
            None => self.become_follower(Some(from), Reason::Leads { leader: from, term }),
            Some(leader) if leader == from => {}
            Some(leader) => {
                self.report_second_leader(from, leader);
                return false;
            }
        }

        self.last_contact = self.now;
        self.reset_election_timer();
        true
    }
}

// Figure 2: the first rule for leaders. The others are in `replication.rs`.
impl Raft {
    /// "Upon election: send initial empty AppendEntries RPCs (heartbeat) to each server; repeat during idle periods to
    /// prevent election timeouts."
    fn become_leader(&mut self, why: Reason) {
        // Each nextIndex is "initialized to leader last log index + 1", and each matchIndex to 0 (`progress.rs`).
        let next_index = self.log.last().index + 1;
        let leader = Leader::new(self.peers(), next_index, self.now);
        self.change_role(State::Leader(leader), why);

        // The first heartbeat is sent at the end of this call of `step`. Each tick of the timer schedules another one.
        self.schedule_heartbeat();
        self.output.heartbeat_timer = Some(HeartbeatTimer::Start);

        // Extension (`pre_vote.rs`): sets the timer for the first check that this leader still reaches a majority.
        self.arm_check_quorum(self.config.min_election_timeout());
        // Extension (`divergence.rs`): forgets any conflict with an earlier leader's log.
        self.clear_divergence();
        // Extension (`saved_commit.rs`): this node no longer has to catch up with an earlier leader.
        self.leader_commit = self.commit_index();

        // A leader starts its term with a no-op entry (§8). Committing it also commits all earlier entries (§5.4.2).
        // Unlike the empty one in Figure 2, the first heartbeat normally carries this entry.
        //
        // Extension (`trust.rs`): if the log lacks the id of a known disk, an entry with such ids serves as the no-op.
        let command = self.disks_to_register().unwrap_or(Command::Noop);
        self.append_internal_entry(command, Source::NewLeader);
    }
}
