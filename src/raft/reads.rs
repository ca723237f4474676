//! Linearizable reads: each sees everything that was committed before it was asked (ReadIndex, thesis §6.4; §8).
//!
//! A leader may have been replaced without knowing it. So before it serves a read it asks the others whether it still
//! leads. It sends an AppendEntries to all at once, with a round number; only answers to this or a later message carry
//! that number or a higher one. Once a majority has answered, no other leader had been elected when the read came. So
//! this leader's commit index covers all that was committed by then. One round serves all waiting reads. A follower
//! redirects: it would have to ask the leader in any case, and a client that goes to the leader saves a hop.

use super::ready::Refusal;
use super::state::{Raft, State};
use crate::types::Token;

/// Reads that may wait for an answer of the majority before a leader says "busy".
const MAX_PENDING_READS: usize = 16 * 1024;

impl Raft {
    pub(super) fn on_read(&mut self, token: Token) {
        let State::Leader(leader) = &mut self.state else {
            return self.redirect_to_leader(token);
        };
        if leader.pending_reads.len() >= MAX_PENDING_READS {
            return self.ready.refusals.push((token, Refusal::Busy));
        }
        let round = self.config.rules.read_round(leader.round);
        leader.starts_round |= round > leader.round;
        leader.pending_reads.push_back((round, token));
    }

    /// Releases the reads whose round a majority has answered. A read sees all that is committed, so this waits until
    /// it is applied.
    pub(super) fn confirm_reads(&mut self) {
        if self.last_applied < self.commit_index() {
            return;
        }
        let (term, last_committed) = (self.current_term(), self.log.id(self.commit_index()));
        let State::Leader(leader) = &mut self.state else { return };
        let committed_term = last_committed.map_or(0, |id| id.term);
        if leader.pending_reads.is_empty() || !self.config.rules.knows_committed(committed_term, term) {
            return;
        }
        let confirmed_round = leader.reached_by_majority(leader.round, |progress| progress.round);
        let confirmed =
            leader.pending_reads.partition_point(|(round, _)| self.config.rules.is_confirmed(*round, confirmed_round));
        self.ready.reads.extend(leader.pending_reads.drain(..confirmed).map(|(_, token)| token));
    }
}
