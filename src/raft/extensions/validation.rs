//! Extension: rejects messages that no correct node can send. The Raft paper assumes that there are none.
//!
//! Anybody can connect to a node's port and type a message. One that would break an invariant is reported and ignored.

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
        if from == self.config.id || from.0 == 0 || from.0 > self.config.size {
            return self.report_error(format!("message from {from}, which is not a peer in this cluster; ignored"));
        }
        let is_trusted = self.check_sender(hello, Some(&message));
        // Drop the message if its sender is untrusted. Tests can replace `rules` to inject a bug here.
        let Some(message) = self.config.rules.heeds(message, is_trusted) else { return };
        if message.term > self.current_term().saturating_add(MAX_TERM_JUMP) {
            return self.report_error(format!(
                "{from} reports t{}, which is impossibly far ahead of t{}; ignored. Stop whatever sends it",
                message.term,
                self.current_term()
            ));
        }
        match message.body {
            // The peer says this node has lost its data or has a conflicting log. This bypasses Raft's term check.
            Body::Refused { disk } => self.on_refused(from, disk),
            _ => self.on_message(from, message),
        }
    }

    /// Returns true if the indexes are consecutive, and the terms neither decrease nor exceed the current term.
    pub(in crate::raft) fn validate_entries(&mut self, leader: NodeId, mut prev: EntryId, entries: &[Entry]) -> bool {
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

    /// Returns true if the chunk ends within its snapshot, and the snapshot's last entry is plausible.
    pub(in crate::raft) fn validate_chunk(&mut self, leader: NodeId, meta: SnapshotMeta, chunk_end: u64) -> bool {
        let last = meta.last;
        let problem = if last.index > MAX_SNAPSHOT_INDEX {
            "impossibly high index"
        } else if last.term > self.current_term() || chunk_end > meta.bytes {
            "invalid chunk"
        } else {
            return true;
        };
        self.report_error(format!(
            "install-snapshot from {leader}: {problem} for the snapshot through {last}; ignored"
        ));
        false
    }

    /// Returns false if `body` replies to an AppendEntries that this leader cannot have sent, because its index or its
    /// round is too high. The round is a counter that each AppendEntries carries, and that the reply echoes.
    pub(in crate::raft) fn validate_reply(&mut self, from: NodeId, body: &Body) -> bool {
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
