//! Extension: rejects messages that no correct node can send. The Raft paper assumes that there are none.
//!
//! Anybody can type a line into a node's port. A message that would break an invariant is logged and ignored.

use super::state::{Raft, State};
use crate::types::message::{Body, Message};
use crate::types::{Entry, EntryId, Hello, NodeId, Term};

/// How many terms a message may be ahead of this node. Even at one election per millisecond, a node must be offline for
/// more than ten days to lag that far. Accepting a larger jump could exhaust the terms ([`crate::types::MAX_NUMBER`]).
const MAX_TERM_JUMP: Term = 1_000_000_000;

impl Raft {
    /// Passes a message on to `on_message` if its sender is a trusted peer, and its term is plausible.
    pub(super) fn validate_and_dispatch(&mut self, hello: &Hello, message: Message) {
        let from = hello.node;
        if from == self.config.id || from.0 == 0 || from.0 > self.config.size {
            return self.report_error(format!("message from {from}, which is not a peer in this cluster; ignored"));
        }
        let trusted = self.check_sender(hello, Some(&message));
        let Some(message) = self.config.rules.heeds(message, trusted) else { return };
        if message.term > self.current_term().saturating_add(MAX_TERM_JUMP) {
            return self.report_error(format!(
                "{from} reports t{}, which is impossibly far ahead of t{}; ignored. Stop whatever sends it",
                message.term,
                self.current_term()
            ));
        }
        match message.body {
            Body::Refused { disk } => self.on_refused(from, disk),
            _ => self.on_message(from, message),
        }
    }

    /// Returns false unless the indexes are consecutive, and the terms never decrease or exceed the current term.
    pub(super) fn validate_entries(&mut self, leader: NodeId, mut prev: EntryId, entries: &[Entry]) -> bool {
        let term = self.current_term();
        for &Entry { id, .. } in entries {
            if id.index != prev.index + 1 || id.term < prev.term || id.term > term {
                self.report_error(format!("append-entries from {leader}: entry {id} after {prev} in t{term}; ignored"));
                return false;
            }
            prev = id;
        }
        true
    }

    /// Returns false if this is a reply to an AppendEntries that this leader cannot have sent.
    pub(super) fn validate_reply(&mut self, from: NodeId, body: &Body) -> bool {
        let State::Leader(leader) = &self.state else { return true };
        let (last, last_round) = (self.log.last().index, leader.round);
        self.report_error(match *body {
            Body::Matched { index, round } if index > last || round > last_round => format!(
                "{from} acknowledges index {index} and round {round}, but the last index is {last} and the last \
                 round is {last_round}"
            ),
            Body::Rejected { round, .. } if round > last_round => {
                format!("{from} answers round {round}, but the last round is {last_round}")
            }
            _ => return true,
        });
        false
    }
}
