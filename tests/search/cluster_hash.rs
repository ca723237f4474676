//! Hashes the nodes and the messages of the search's cluster model, and drops the messages that the search does not
//! need. Both serve one purpose: states that behave alike get the same hash, so that the search visits only one.
//!
//! A *permutation* is a renumbering of the nodes. Each node and each message has one hash per permutation. An *injected
//! bug* is a deliberate violation of a rule of Raft, which a story selects with an option such as `bug=3`.

use std::collections::BTreeSet;

use super::cluster_state::{ClusterState, Envelope, Node};
use super::hashing::{Permutation, StateHasher};
use crate::types::message::{Body, Conflict, Kind};
use crate::types::{ClusterId, EntryId, Persistent, Role};

/// Whether the goal of the search depends on the lines that the nodes print.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogOutput {
    Matters,
    Ignored,
}

impl ClusterState {
    /// Drops duplicate messages, because a single copy can be delivered repeatedly.
    ///
    /// If log output is ignored, also drops obsolete replies. They cannot change a node's state, but may still make it
    /// print a log line.
    pub fn prune_messages(&mut self, permutations: &[Permutation], log_output: LogOutput) {
        let mut seen_hashes = BTreeSet::new();
        let mut envelopes = std::mem::take(&mut self.in_flight);
        envelopes.retain(|envelope| {
            // Any one permutation is enough to recognize equal messages.
            let hash = self.message_hashes(envelope, permutations, log_output)[0];
            let is_first_copy = seen_hashes.insert(hash);
            if !is_first_copy {
                return false;
            }
            log_output == LogOutput::Matters || !self.is_obsolete(envelope)
        });
        self.in_flight = envelopes;
    }

    /// Returns true for a reply that can never have an effect, because its term has ended or the receiver no longer
    /// waits for it. An obsolete reply stays obsolete: terms never decrease, and a node is a candidate or a leader at
    /// most once per term.
    ///
    /// Returns false if an injected bug makes the receiver accept the reply in a later term.
    fn is_obsolete(&self, envelope: &Envelope) -> bool {
        let message = &envelope.message;
        let (_, receiver_id) = envelope.link;
        let receiver = &self.nodes[&receiver_id];
        let Some(raft) = &receiver.raft else { return false };
        let term = raft.current_term();

        let is_reply = message.body.kind() == Kind::Answer;
        let expires_with_term = is_reply && receiver.config.rules.is_stale(message, term + 1);
        if !expires_with_term || message.term > term {
            return false;
        }
        if message.term < term {
            return true;
        }

        match message.body {
            Body::RequestVoteReply { granted } => !granted || raft.role() != Role::Candidate,
            Body::Matched { .. } | Body::Rejected { .. } => raft.role() != Role::Leader,
            Body::TermIsOver => true,
            _ => false,
        }
    }

    /// Returns the message's hash under each permutation.
    pub fn message_hashes(&self, envelope: &Envelope, permutations: &[Permutation], log_output: LogOutput) -> Vec<u64> {
        // Hash the cluster id only if a bug is injected. Otherwise all nodes have the same cluster id.
        let cluster = if self.bug.is_some() { envelope.hello.cluster } else { None };
        let hashes = envelope.cached_hashes.get_or_init(|| {
            permutations.iter().map(|permutation| envelope.state_hash(cluster, permutation, log_output)).collect()
        });

        // This bit depends on the leader's current state, so it cannot be cached with the message.
        let new_round_bit = u64::from(self.has_new_round(envelope));
        hashes.iter().map(|hash| hash ^ new_round_bit).collect()
    }

    /// Returns true if the message's round is later than the round of the follower's last acknowledgement. The *round*
    /// is a counter of the leader. Each AppendEntries carries it, and each reply echoes it.
    fn has_new_round(&self, envelope: &Envelope) -> bool {
        // Ignore rounds unless a bug is injected. The leader compares rounds only if a follower rejects an entry that
        // it has acknowledged, and a correct follower never does that.
        if self.bug.is_none() {
            return false;
        }

        let (sender, receiver) = envelope.link;
        let (leader, follower, round) = match envelope.message.body {
            Body::AppendEntries { round, .. } => (sender, receiver, round),
            Body::Rejected { round, .. } => (receiver, sender, round),
            _ => return false,
        };
        self.raft(leader).is_some_and(|raft| raft.is_new_round(envelope.message.term, follower, round))
    }

    /// Returns the hashes of the nodes and the sorted hashes of the messages, without permuting the node ids.
    pub fn unpermuted_hashes(&self) -> (Vec<u128>, Vec<u64>) {
        let disks = self.nodes.values().map(|node| node.config.disk.0).collect();
        let same_ids = [Permutation { new_ids: (1..=self.nodes.len() as u64).collect(), disks }];

        let mut messages = Vec::new();
        for envelope in &self.in_flight {
            messages.push(self.message_hashes(envelope, &same_ids, LogOutput::Matters)[0]);
        }
        messages.sort_unstable();

        let nodes = self.nodes.values().map(|node| node.hashes(&same_ids)[0]).collect();
        (nodes, messages)
    }
}

impl Node {
    /// Returns the node's hash under each permutation.
    pub fn hashes(&self, permutations: &[Permutation]) -> &[u128] {
        self.cached_hashes.get_or_init(|| permutations.iter().map(|permutation| self.state_hash(permutation)).collect())
    }

    fn state_hash(&self, permutation: &Permutation) -> u128 {
        let mut hasher = StateHasher::new();
        hasher.add(permutation.encode_node(self.config.id));

        match &self.raft {
            Some(raft) => raft.hash_state(permutation, &mut hasher),
            None => {
                let Persistent { current_term, voted_for, base: _, base_sum: _, entries, identity } = &self.disk;
                // The tag 4 means "down". `hash_state` uses the tags 1 to 3 for the roles of a running node.
                hasher.add(4 << 60 | current_term << 8 | permutation.encode_optional_node(*voted_for));
                for entry in entries {
                    hasher.add(permutation.encode_entry(entry));
                }
                hasher.add(permutation.encode_identity(identity));
            }
        }
        hasher.finish()
    }
}

impl Envelope {
    /// Hashes the message. A tag in the top four bits (`<< 60`) identifies the message type.
    fn state_hash(&self, cluster: Option<ClusterId>, permutation: &Permutation, log_output: LogOutput) -> u64 {
        let Envelope { link: (sender, receiver), hello: _, message, cached_hashes: _ } = self;
        let mut hasher = StateHasher::new();
        hasher.add(
            message.term << 16
                | permutation.encode_cluster(cluster) << 8
                | permutation.encode_node(*sender) << 4
                | permutation.encode_node(*receiver),
        );

        let mut add_entry_id = |tag: u64, id: EntryId| hasher.add(tag << 60 | id.term << 30 | id.index);
        match &message.body {
            Body::RequestVote { last, voter: _ } => add_entry_id(1, *last),
            Body::RequestVoteReply { granted } => hasher.add(2 << 60 | u64::from(*granted)),
            Body::AppendEntries { prev, commit, heartbeat, round: _, entries, sum: _ } => {
                add_entry_id(3, *prev);
                // The `heartbeat` flag affects only log output.
                hasher.add(u64::from(*heartbeat && log_output == LogOutput::Matters) << 63 | commit);
                for entry in entries {
                    hasher.add(permutation.encode_entry(entry));
                }
            }
            Body::Matched { index, round: _ } => hasher.add(4 << 60 | index),
            Body::Rejected { prev, conflict, round: _ } => {
                add_entry_id(5, *prev);
                hasher.add(conflict.index());
                hasher.add(if let Conflict::Term(first_of_term) = conflict { first_of_term.term } else { 0 });
            }
            Body::TermIsOver => hasher.add(6 << 60),
            // Sent only if a bug splits the nodes into two clusters. `disk` is not hashed, because it is always the
            // receiver's disk.
            Body::Refused { disk: _ } => hasher.add(7 << 60),
            body => unreachable!("{body:?} is never sent during a search"),
        }

        // Clear the lowest bit, in which `message_hashes` stores the result of `has_new_round`.
        hasher.finish() as u64 & !1
    }
}
