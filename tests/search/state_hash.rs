//! Hashes the state of a Raft node for the state-space search. The hash covers only the fields that affect the node's
//! future behaviour, so the search treats two nodes with the same hash as equal.
//!
//! # How to add a node field in `src/raft`
//!
//! 1. Do not make it `pub`, because a released struct gets no new public field.
//! 2. List it in [`FIELDS`] as hashed or ignored. A test fails until you do.
//! 3. If it affects the node's behaviour in the search, also add it to `hash_state`.

use std::collections::BTreeSet;

use super::{Raft, State};
use crate::event::PeerState;
use crate::play::search::hashing::{Permutation, StateHasher};
use crate::play::search::nodes_after_story;
use crate::raft::progress::Mode;
use crate::types::{NodeId, Term};

/// Each row has a type, its hashed fields and its ignored fields.
///
/// The ignored fields cannot affect the search, for these reasons:
/// - The search takes no snapshots and loses no disks.
/// - Pre-vote is off, and no other rule reads the time.
/// - Every write is synced before the next step.
const FIELDS: [(&str, &str, &str); 8] = [
    (
        "Raft",
        "current_term voted_for log commit_index links state trust",
        "config now leader_commit last_applied reporting snapshot incoming_snapshot discarded_snapshot \
         saved_commit diverged_at last_contact append_burst window ready",
    ),
    // Pending requests affect only the replies to clients.
    ("Leader", "progress round", "pending_writes pending_bytes heartbeat_due round_due pending_reads"),
    (
        "Progress",
        "match_index acknowledged_index acknowledged_round next_index commit_sent mode",
        "last_contact round transfer is_receiving flow",
    ),
    ("Follower", "leader", ""),
    ("Tally", "ballots", "started_at"),
    (
        "Log",
        "entries",
        "base base_checksum checksums registrations recovered_index durable_index pending_batches \
         last_batch_number last_metadata_batch_number",
    ),
    ("Trust", "identity last_hello untrusted", "local rules refused_by data_dir"),
    // The searched runs are too short to reach the flow control limits.
    ("Flow", "", "inflight inflight_bytes batch_limit"),
];

impl Raft {
    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.links.get(&peer) == Some(&PeerState::Connected)
    }

    /// Returns true if this node is the leader of `term`, and `round` is later than the round in which the peer last
    /// acknowledged a new entry. The *round* is a counter of the leader. Each AppendEntries carries it, and each reply
    /// echoes it.
    ///
    /// The search hashes this boolean instead of the round number. That loses no information: apart from serving reads,
    /// Raft uses rounds only in this comparison. New rounds need not be told apart either, because they all become old
    /// at the peer's next acknowledgement.
    pub(crate) fn is_new_round(&self, term: Term, peer: NodeId, round: u64) -> bool {
        match &self.state {
            State::Leader(leader) if self.current_term == term => round > leader.progress[&peer].acknowledged_round,
            _ => false,
        }
    }

    /// Adds this node's state to `hasher`. The top bits of some values are tags: `1 << 63` marks the end of the log,
    /// and `n << 60` identifies the role.
    pub(crate) fn hash_state(&self, permutation: &Permutation, hasher: &mut StateHasher) {
        hasher.add(self.current_term << 8 | permutation.encode_optional_node(self.voted_for));
        self.log.range(1, self.log.last().index).for_each(|entry| hasher.add(permutation.encode_entry(entry)));
        hasher.add(1 << 63 | self.commit_index);
        let connected = self.links.iter().filter(|(_, link)| **link == PeerState::Connected);
        hasher.add(
            permutation.encode_node_set(connected.map(|(peer, _)| peer)) << 8
                | permutation.encode_node_set(self.links.keys()),
        );
        let (trust, peers) = (&self.trust, self.peers());
        let trusted = permutation.encode_node_set(peers.iter().filter(|peer| trust.trusted_disk_of(**peer).is_some()));
        let ever_trusted =
            permutation.encode_node_set(peers.iter().filter(|peer| trust.last_trusted_disk_of(**peer).is_some()));
        hasher.add(permutation.encode_identity(trust.identity()) << 16 | trusted << 8 | ever_trusted);
        match &self.state {
            State::Follower { leader } => hasher.add(1 << 60 | permutation.encode_optional_node(*leader)),
            State::PreCandidate(tally) | State::Candidate(tally) => {
                let encode_voters = |granted| {
                    permutation.encode_node_set(
                        tally.ballots.iter().filter(move |(_, vote)| **vote == granted).map(|ballot| ballot.0),
                    )
                };
                hasher.add(2 << 60 | encode_voters(true) << 8 | encode_voters(false));
            }
            State::Leader(leader) => {
                hasher.add(3 << 60);
                // The hashes are summed, so that the order of the peers does not matter.
                let peer_hashes = leader.progress.iter().map(|(peer, progress)| {
                    let mut peer_hasher = StateHasher::new();
                    peer_hasher
                        .add(permutation.encode_node(*peer) << 32 | progress.next_index << 16 | progress.match_index);
                    let is_new_round = u64::from(leader.round > progress.acknowledged_round);
                    peer_hasher.add(progress.acknowledged_index << 40 | is_new_round << 20 | progress.commit_sent);
                    peer_hasher.add(match progress.mode {
                        Mode::Probe { in_flight } => u64::from(in_flight),
                        Mode::Pipeline => 2,
                        Mode::Snapshot { .. } => unreachable!("the search takes no snapshots"),
                    });
                    peer_hasher.finish() as u64
                });
                hasher.add(peer_hashes.fold(0, u64::wrapping_add));
            }
        }
    }
}

/// Parses `Debug` output, and returns `(type name, field name)` for each field. For a field of an enum variant, the
/// type name is the variant's name.
fn field_names(text: &str) -> BTreeSet<(String, String)> {
    let (mut fields, mut enclosing_types, mut word) = (BTreeSet::new(), Vec::new(), String::new());
    // Skip string literals, which may contain braces and colons.
    for c in text.split('"').step_by(2).flat_map(str::chars) {
        match c {
            '{' => enclosing_types.push(std::mem::take(&mut word)),
            '}' => _ = enclosing_types.pop(),
            ':' if !word.is_empty() => {
                fields.insert((enclosing_types.last().cloned().unwrap_or_default(), std::mem::take(&mut word)));
            }
            ' ' => {}
            _ if c.is_alphanumeric() || c == '_' => word.push(c),
            _ => word.clear(),
        }
    }
    fields
}

/// If the hash omitted a field that affects behaviour, the search would treat different states as equal.
#[test]
fn every_node_field_is_classified() {
    // This story leaves a leader, a candidate and a follower, so that every type in `FIELDS` occurs.
    let story = "lab 3 pre-vote=off\ntimer 1\ntimer 2\ndeliver 1->3\ndeliver 3->1\ncrash 3\nrestart 3";
    let all_fields = field_names(&format!("{:?}", nodes_after_story(story)));
    for (type_name, hashed, ignored) in FIELDS {
        let listed: BTreeSet<&str> =
            hashed.split(' ').chain(ignored.split(' ')).filter(|field| !field.is_empty()).collect();
        let actual: BTreeSet<&str> = all_fields
            .iter()
            .filter(|(enclosing_type, _)| enclosing_type == type_name)
            .map(|(_, field)| &**field)
            .collect();
        assert_eq!(
            actual, listed,
            "{type_name}: list each field in `FIELDS`. If it affects behaviour, also add it to `hash_state`."
        );
    }
}
