//! Drops the messages in flight that the state-space search does not need. In the search, a delivered message stays in
//! flight, so messages pile up. Without pruning, states that behave alike would differ in their useless messages, and
//! the search would visit each of them.

use std::collections::BTreeSet;

use super::cluster_state::{ClusterState, Envelope};
use super::goal::LogOutput;
use super::hashing::Permutation;
use crate::types::Role;
use crate::types::message::{Body, Kind};

impl ClusterState {
    /// Drops duplicate messages, because a single copy can be delivered repeatedly.
    ///
    /// Also drops obsolete replies, unless the goal of the search depends on what the nodes print. Such a reply cannot
    /// change a node's state, but may still make it print a line.
    pub fn prune_messages(&mut self, permutations: &[Permutation], log_output: LogOutput) {
        let mut seen_hashes = BTreeSet::new();
        let mut envelopes = std::mem::take(&mut self.in_flight);
        envelopes.retain(|envelope| {
            // A message has one hash for each numbering of the nodes. Any one of them identifies it.
            let hash = self.message_hashes(envelope, permutations, log_output)[0];
            let is_first_copy = seen_hashes.insert(hash);
            match log_output {
                LogOutput::Matters => is_first_copy,
                LogOutput::Ignored => is_first_copy && !self.is_obsolete_reply(envelope),
            }
        });
        self.in_flight = envelopes;
    }

    /// Returns true for a reply that can never have an effect, because its term has ended or the receiver no longer
    /// waits for it. An obsolete reply stays obsolete: terms never decrease, and a node is a candidate or a leader at
    /// most once per term.
    fn is_obsolete_reply(&self, envelope: &Envelope) -> bool {
        let message = &envelope.message;
        let (_, receiver_id) = envelope.link;
        let receiver = &self.nodes[&receiver_id];
        let Some(raft) = &receiver.raft else { return false };
        let receiver_term = raft.current_term();

        let is_reply = message.body.kind() == Kind::Answer;
        if !is_reply || message.term > receiver_term {
            return false;
        }

        // The nodes may have a deliberate bug in their `rules`, such as counting votes from earlier terms. So ask the
        // rules whether the receiver would ignore this reply in its next term. A correct node always would.
        let next_term = receiver_term + 1;
        if !receiver.config.rules.is_stale(message, next_term) {
            return false;
        }

        if message.term < receiver_term {
            return true;
        }

        // The reply is from the receiver's current term.
        match message.body {
            // Only a candidate needs votes, and a denied vote does not help it.
            Body::RequestVoteReply { granted } => !granted || raft.role() != Role::Candidate,
            // These are the replies to AppendEntries, with `success` true and false.
            Body::Matched { .. } | Body::Rejected { .. } => raft.role() != Role::Leader,
            // This reply to a stale leader only reports the new term, which the receiver already has.
            Body::TermIsOver => true,
            _ => false,
        }
    }
}
