//! Linearizable reads: a read sees every write that was committed before it (ReadIndex; §8, thesis §6.4).
//!
//! A leader may have been deposed without knowing it. Before it serves a read, it therefore starts a *round*: it sends
//! an AppendEntries with a new round number to all followers, and their replies repeat that number. Once a majority has
//! replied, no leader of a later term can have been elected before the read arrived. The leader must also have
//! committed an entry of its own term: until then, its commit index may be behind that of an earlier leader. One round
//! serves all pending reads.
//!
//! A follower redirects reads to the leader. To serve a read itself, it would have to contact the leader anyway, and
//! after a redirect the client sends its later reads there directly.

use super::leader::PendingRead;
use super::ready::Refusal;
use super::state::{Raft, State};
use crate::types::Token;

/// Beyond this many pending reads, the leader replies `busy`.
const MAX_PENDING_READS: usize = 16 * 1024;

impl Raft {
    /// Queues a read until the next round is confirmed. `token` identifies the client's request.
    pub(super) fn on_read(&mut self, token: Token) {
        let State::Leader(leader) = &mut self.state else {
            self.redirect_to_leader(token);
            return;
        };
        if leader.pending_reads.len() >= MAX_PENDING_READS {
            self.refuse(token, Refusal::Busy);
            return;
        }

        let round = self.config.rules.read_round(leader.round);
        // With the correct rules, this is always the next round. `replicate` starts it at the end of this step.
        if round > leader.round {
            leader.round_due = true;
        }
        leader.pending_reads.push_back(PendingRead { round, token });
    }

    /// Passes the confirmed reads to the caller, which serves them. A read is confirmed once a majority has replied to
    /// its round. Does nothing until all committed entries are applied, including one from this leader's term.
    pub(super) fn confirm_reads(&mut self) {
        if self.last_applied < self.commit_index() {
            return;
        }

        // Until a new leader has committed an entry of its own term, its commit index may be out of date.
        let rules = self.config.rules;
        let committed_term = self.log.term_at(self.commit_index());
        if !rules.has_committed_in_term(committed_term, self.current_term()) {
            return;
        }

        let State::Leader(leader) = &mut self.state else { return };
        if leader.pending_reads.is_empty() {
            return;
        }

        // The latest round that a majority has replied to. The leader itself counts with the current round.
        let replied_round = leader.reached_by_majority(leader.round, |progress| progress.round);

        // The reads are ordered by round, so the confirmed ones are at the front.
        let confirmed_count =
            leader.pending_reads.partition_point(|read| rules.is_confirmed(read.round, replied_round));
        for read in leader.pending_reads.drain(..confirmed_count) {
            self.output.reads.push(read.token);
        }
    }
}
