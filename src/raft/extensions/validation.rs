//! Extension: rejects messages that no correct node can send. The Raft paper assumes that there are none.
//!
//! Anybody can connect to a node's port and type a message. One that would break an invariant is reported and ignored.
//! In the error texts, `t5` means term 5.

use crate::raft::state::{Raft, State};
use crate::types::message::{Body, Message};
use crate::types::{Entry, EntryId, Hello, Index, MAX_NUMBER, NodeId, SnapshotMeta, Term};

/// How many terms a message may be ahead of this node. Even at one election per millisecond, a node must be offline for
/// more than ten days to lag that far. Accepting a larger jump could exhaust the terms ([`MAX_NUMBER`]).
const MAX_TERM_JUMP: Term = 1_000_000_000;
/// The highest last index of a snapshot that a node accepts. Only a snapshot lets a log skip indexes, so one message
/// could otherwise exhaust them. At a million entries per second, a cluster needs 140 years to reach this limit.
const MAX_SNAPSHOT_INDEX: Index = MAX_NUMBER / 2;

impl Raft {
    /// Passes a message on to `on_message` if its term is plausible, and its sender is a trusted peer. A peer is
    /// trusted unless its handshake (`hello`) shows that it has lost its data, or belongs to another cluster
    /// (`trust.rs`).
    pub(in crate::raft) fn validate_and_dispatch(&mut self, hello: &Hello, message: Message) {
        let from = hello.node;
        let NodeId(number) = from;
        let is_member = (1..=self.config.size).contains(&number);
        if !is_member || from == self.config.id {
            self.report_error(format!("message from {from}, which is not a peer in this cluster; ignored"));
            return;
        }

        // `check_sender` can judge by the handshake alone. A message is extra evidence of what the sender's log holds.
        let is_trusted = self.check_sender(hello, Some(&message));

        let trusted_message = self.config.rules.filter_untrusted(message, is_trusted);
        let Some(message) = trusted_message else { return };

        // The sender should have dropped such a message (`Raft::hello`). Safety must not depend on that, because a vote
        // from before the readmission could elect a second leader.
        if predates_readmission(&message, hello.disk.readmitted_by) {
            return;
        }

        let term = self.current_term();
        if message.term > term.saturating_add(MAX_TERM_JUMP) {
            self.report_error(format!(
                "{from} reports t{}, which is impossibly far ahead of t{term}; ignored. Stop whatever sends it",
                message.term
            ));
            return;
        }

        match message.body {
            // The peer refuses this node, which has lost its data or has a conflicting log. It names the data directory
            // that it expects this node to have. This notice is no RPC of Raft, and skips the term check in
            // `on_message`: it matters even if its term is stale, and must not change this node's term.
            Body::Refused { disk: expected_disk } => self.on_refused(from, expected_disk),
            _ => self.on_message(from, message),
        }
    }

    /// Checks the entries of an AppendEntries, which follow the entry `prev`. Their indexes must be consecutive, and
    /// their terms must neither decrease nor exceed the current term.
    pub(in crate::raft) fn validate_entries(
        &self,
        leader: NodeId,
        mut prev: EntryId,
        entries: &[Entry],
    ) -> Result<(), String> {
        let term = self.current_term();
        for entry in entries {
            let id = entry.id;
            let is_next_index = id.index == prev.index + 1;
            let is_possible_term = prev.term <= id.term && id.term <= term;
            if !is_next_index || !is_possible_term {
                return Err(format!("append-entries from {leader}: entry {id} after {prev} in t{term}; ignored"));
            }
            prev = id;
        }
        Ok(())
    }

    /// Checks an InstallSnapshot: its chunk must end within the snapshot, whose last entry must be plausible.
    pub(in crate::raft) fn validate_chunk(
        &self,
        leader: NodeId,
        meta: SnapshotMeta,
        chunk_end: u64,
    ) -> Result<(), String> {
        let last = meta.last;
        let problem = if last.index > MAX_SNAPSHOT_INDEX {
            "impossibly high index"
        } else if last.term > self.current_term() || chunk_end > meta.bytes {
            "invalid chunk"
        } else {
            return Ok(());
        };
        Err(format!("install-snapshot from {leader}: {problem} for the snapshot through {last}; ignored"))
    }

    /// Fails if `body` replies to an AppendEntries that this leader cannot have sent, because its index or its round is
    /// too high.
    pub(in crate::raft) fn validate_reply(&self, from: NodeId, body: &Body) -> Result<(), String> {
        let State::Leader(leader) = &self.state else { return Ok(()) };

        let last_index = self.log.last().index;
        let last_round = leader.round;
        match *body {
            Body::Matched { index, round } if index > last_index || round > last_round => Err(format!(
                "{from} acknowledges index {index} and round {round}, but the last index is {last_index} and the last \
                 round is {last_round}"
            )),
            Body::Rejected { round, .. } if round > last_round => {
                Err(format!("{from} answers round {round}, but the last round is {last_round}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks that this node's term and log can still grow, as they must if it is elected.
    pub(in crate::raft) fn check_number_limits(&self) -> Result<(), String> {
        let term = self.current_term();
        if term >= MAX_NUMBER {
            return Err(format!("t{term} is the highest possible term; help: start a new cluster"));
        }

        // A new leader must append an entry. `validate_chunk` keeps a log far below this limit, but releases up to
        // 0.8.0 lacked that check, so a log that one of them has stored may have reached it.
        if self.log.last().index >= MAX_NUMBER {
            return Err("the log ends at the highest possible index; help: start a new cluster".into());
        }
        Ok(())
    }
}

/// Returns true if the term shows that `message` is from before the entry `since` has readmitted its sender. A node
/// with that entry has reached its term, and votes only in later ones.
fn predates_readmission(message: &Message, since: EntryId) -> bool {
    let is_vote = matches!(message.body, Body::RequestVoteReply { granted: true });
    if is_vote { message.term <= since.term } else { message.term < since.term }
}
