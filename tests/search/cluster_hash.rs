//! Hashes the nodes and the messages of a cluster, so that the state-space search can recognize a state that it has
//! already visited. Whatever cannot affect the search is left out, so that states that behave alike get the same hash.
//!
//! States also behave alike if they differ only in the numbering of the nodes. So each node and each message has one
//! hash per *permutation*, which is a renumbering of the nodes. These hashes are computed once and cached. All calls
//! for one cluster must therefore pass the same `permutations` and `log_output`.
//!
//! Several small numbers share one `u64`, as in `(term << 8) | vote`. The shifts keep them from overlapping.

use super::cluster_state::{ClusterState, Envelope, Node};
use super::goal::LogOutput;
use super::hashing::{Permutation, StateHasher, tagged};
use crate::types::message::{Body, Conflict};
use crate::types::{ClusterId, EntryId, Persistent};

/// The hashes of a cluster whose nodes keep their ids. A test compares two clusters by them.
#[derive(Debug, PartialEq)]
pub struct Fingerprint {
    nodes: Vec<u128>,
    sorted_messages: Vec<u64>,
}

impl Node {
    /// Returns the node's hash under each permutation.
    pub fn hashes(&self, permutations: &[Permutation]) -> &[u128] {
        self.cached_hashes.get_or_init(|| permutations.iter().map(|permutation| hash_node(self, permutation)).collect())
    }
}

impl ClusterState {
    /// Returns the message's hash under each permutation.
    pub fn message_hashes(&self, envelope: &Envelope, permutations: &[Permutation], log_output: LogOutput) -> Vec<u64> {
        // A committed entry gives the cluster an id. The nodes can disagree about that id only if the search has
        // injected a *bug* into them, which is a deliberate violation of a rule of Raft.
        let sender_cluster = if self.bug.is_some() { envelope.hello.cluster } else { None };
        let hash_under = |permutation| hash_message(envelope, sender_cluster, permutation, log_output);
        let cached_hashes = envelope.cached_hashes.get_or_init(|| permutations.iter().map(hash_under).collect());

        // `has_new_round` depends on the leader's current state, so it is not cached. It replaces each lowest bit.
        let new_round_bit = u64::from(self.has_new_round(envelope));
        cached_hashes.iter().map(|hash| (hash & !1) | new_round_bit).collect()
    }

    /// Returns true if the message's round began after the follower last acknowledged a new entry.
    ///
    /// Suppose that a follower acknowledges entry 5, and the leader then receives a rejection of entry 5. If the
    /// rejection has an old round (`src/raft/reads.rs`), it may only have been delayed. If it has a new round, the
    /// follower has lost the entry.
    fn has_new_round(&self, envelope: &Envelope) -> bool {
        // Without a bug, a follower keeps an acknowledged entry for the rest of the term.
        if self.bug.is_none() {
            return false;
        }

        let (sender, receiver) = envelope.link;
        let (leader, follower, round) = match envelope.message.body {
            Body::AppendEntries { round, .. } => (sender, receiver, round),
            Body::Rejected { round, .. } => (receiver, sender, round),
            // A successful reply also has a round, but only client reads depend on it.
            _ => return false,
        };
        self.raft(leader).is_some_and(|raft| raft.is_new_round(envelope.message.term, follower, round))
    }

    pub fn fingerprint(&self) -> Fingerprint {
        let disks = self.nodes.values().map(|node| node.config.disk.0).collect();
        let same_ids = [Permutation { new_ids: (1..=self.nodes.len() as u64).collect(), disks }];

        let mut sorted_messages = Vec::new();
        for envelope in &self.in_flight {
            sorted_messages.push(self.message_hashes(envelope, &same_ids, LogOutput::Matters)[0]);
        }
        sorted_messages.sort_unstable();

        let nodes = self.nodes.values().map(|node| node.hashes(&same_ids)[0]).collect();
        Fingerprint { nodes, sorted_messages }
    }
}

fn hash_node(node: &Node, permutation: &Permutation) -> u128 {
    let mut hasher = StateHasher::new();
    hasher.add(permutation.encode_node(node.config.id));
    match &node.raft {
        Some(raft) => raft.hash_state(permutation, &mut hasher),
        None => add_crashed_node(&mut hasher, &node.disk, permutation),
    }
    hasher.finish()
}

/// A crashed node has only its persistent state.
fn add_crashed_node(hasher: &mut StateHasher, persistent: &Persistent, permutation: &Permutation) {
    // `base` and `base_checksum` describe the snapshot, and the search takes no snapshots.
    let Persistent { current_term, voted_for, entries, identity, base: _, base_checksum: _ } = persistent;

    // `Raft::hash_state` uses the tags 1 to 3 for the roles of a running node.
    let vote = permutation.encode_optional_node(*voted_for);
    hasher.add(tagged(4, (current_term << 8) | vote));
    for entry in entries {
        hasher.add(permutation.encode_entry(entry));
    }
    hasher.add(permutation.encode_identity(identity));
}

fn hash_message(
    envelope: &Envelope,
    sender_cluster: Option<ClusterId>,
    permutation: &Permutation,
    log_output: LogOutput,
) -> u64 {
    let Envelope { link: (sender, receiver), message, hello: _, cached_hashes: _ } = envelope;
    let cluster = permutation.encode_cluster(sender_cluster);
    let sender = permutation.encode_node(*sender);
    let receiver = permutation.encode_node(*receiver);

    let mut hasher = StateHasher::new();
    hasher.add((message.term << 16) | (cluster << 8) | (sender << 4) | receiver);
    add_body(&mut hasher, &message.body, permutation, log_output);
    hasher.finish() as u64
}

/// Each type of message has its own tag. `message_hashes` adds `has_new_round` in place of the `round` fields.
fn add_body(hasher: &mut StateHasher, body: &Body, permutation: &Permutation, log_output: LogOutput) {
    match body {
        // `voter_disk` is set only after a node has lost its disk, which never happens in the search.
        Body::RequestVote { last, voter_disk: _ } => hasher.add(tagged(1, encode_entry_id(*last))),
        Body::RequestVoteReply { granted } => hasher.add(tagged(2, u64::from(*granted))),

        Body::AppendEntries { prev, commit, heartbeat, entries, round: _, checksum: _ } => {
            hasher.add(tagged(3, encode_entry_id(*prev)));
            // The `heartbeat` flag affects only what the receiver prints.
            let heartbeat_bit = u64::from(*heartbeat && log_output == LogOutput::Matters);
            hasher.add((heartbeat_bit << 63) | commit);
            for entry in entries {
                hasher.add(permutation.encode_entry(entry));
            }
        }

        // The three replies to AppendEntries: success, the logs do not match, and the leader's term is stale.
        Body::Matched { index, round: _ } => hasher.add(tagged(4, *index)),
        Body::Rejected { prev, conflict, round: _ } => {
            let conflict_term = match conflict {
                Conflict::Term(first_of_term) => first_of_term.term,
                Conflict::ResumeAt(_) => 0,
            };
            hasher.add(tagged(5, encode_entry_id(*prev)));
            hasher.add(conflict.index());
            hasher.add(conflict_term);
        }
        Body::TermIsOver => hasher.add(tagged(6, 0)),

        // A node refuses a peer only if a bug has split the nodes into two clusters. `disk` adds no information,
        // because it is always the id of the receiver's disk.
        Body::Refused { disk: _ } => hasher.add(tagged(7, 0)),
        body => unreachable!("{body:?} is never sent during a search"),
    }
}

fn encode_entry_id(id: EntryId) -> u64 {
    (id.term << 30) | id.index
}
