//! Hashes the state of a Raft node for the state-space search. The hash covers only the fields that affect the node's
//! future behaviour, so the search treats two nodes with the same hash as equal.
//!
//! Node ids are hashed through a *permutation*, a renumbering of the nodes (`hashing.rs`). Small numbers are packed
//! into one `u64` before they are hashed, as in `term << 8 | vote`.
//!
//! # How to add a node field in `src/raft`
//!
//! 1. Do not make it `pub`, because a released struct gets no new public field.
//! 2. List it in [`FIELDS`] as hashed or ignored. A test fails until you do.
//! 3. If it affects the node's behaviour in the search, also add it to `hash_state`.

use std::collections::BTreeSet;

use super::{Raft, State, Tally};
use crate::event::PeerState;
use crate::play::search::hashing::{Permutation, StateHasher};
use crate::play::search::nodes_after_story;
use crate::raft::leader::Leader;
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
        for entry in self.log.range(1, self.log.last().index) {
            hasher.add(permutation.encode_entry(entry));
        }
        hasher.add(1 << 63 | self.commit_index);

        hasher.add(self.encode_links(permutation));
        hasher.add(self.encode_trust(permutation));

        match &self.state {
            State::Follower { leader } => hasher.add(1 << 60 | permutation.encode_optional_node(*leader)),
            State::PreCandidate(tally) | State::Candidate(tally) => {
                hasher.add(2 << 60 | encode_votes(tally, permutation));
            }
            State::Leader(leader) => {
                hasher.add(3 << 60);
                hasher.add(hash_progress(leader, permutation));
            }
        }
    }

    /// Encodes which peers are connected, and which have a known link state at all.
    fn encode_links(&self, permutation: &Permutation) -> u64 {
        let connected = self.links.iter().filter(|(_, link)| **link == PeerState::Connected).map(|(peer, _)| peer);
        permutation.encode_node_set(connected) << 8 | permutation.encode_node_set(self.links.keys())
    }

    /// Encodes what the node knows about its peers' data directories (`src/trust`), which tells it whether a peer has
    /// lost its data.
    fn encode_trust(&self, permutation: &Permutation) -> u64 {
        let peers = self.peers();
        let trusted = peers.iter().filter(|peer| self.trust.trusted_disk_of(**peer).is_some());
        let ever_trusted = peers.iter().filter(|peer| self.trust.last_trusted_disk_of(**peer).is_some());

        permutation.encode_identity(self.trust.identity()) << 16
            | permutation.encode_node_set(trusted) << 8
            | permutation.encode_node_set(ever_trusted)
    }
}

/// Encodes which nodes have granted their vote, and which have denied it.
fn encode_votes(tally: &Tally, permutation: &Permutation) -> u64 {
    let granted = tally.ballots.iter().filter(|(_, is_granted)| **is_granted).map(|(voter, _)| voter);
    let denied = tally.ballots.iter().filter(|(_, is_granted)| !**is_granted).map(|(voter, _)| voter);
    permutation.encode_node_set(granted) << 8 | permutation.encode_node_set(denied)
}

/// Hashes what the leader knows about each peer. The hashes are summed, so that the order of the peers does not matter.
fn hash_progress(leader: &Leader, permutation: &Permutation) -> u64 {
    let mut sum: u64 = 0;
    for (peer, progress) in &leader.progress {
        let is_new_round = u64::from(leader.round > progress.acknowledged_round);
        let mode = match progress.mode {
            Mode::Probe { in_flight } => u64::from(in_flight),
            Mode::Pipeline => 2,
            Mode::Snapshot { .. } => unreachable!("the search takes no snapshots"),
        };

        let mut hasher = StateHasher::new();
        hasher.add(permutation.encode_node(*peer) << 32 | progress.next_index << 16 | progress.match_index);
        hasher.add(progress.acknowledged_index << 40 | is_new_round << 20 | progress.commit_sent);
        hasher.add(mode);
        sum = sum.wrapping_add(hasher.finish() as u64);
    }
    sum
}

/// Parses `Debug` output, and returns `(type name, field name)` for each field. For a field of an enum variant, the
/// type name is the variant's name.
fn field_names(text: &str) -> BTreeSet<(String, String)> {
    let mut fields = BTreeSet::new();
    // The names before the braces that are currently open, the innermost last.
    let mut enclosing_types = Vec::new();
    let mut word = String::new();

    // Skip string literals, which may contain braces and colons. They are every second piece between quotes.
    for c in text.split('"').step_by(2).flat_map(str::chars) {
        match c {
            '{' => enclosing_types.push(std::mem::take(&mut word)),
            '}' => _ = enclosing_types.pop(),
            ':' if !word.is_empty() => {
                let type_name = enclosing_types.last().cloned().unwrap_or_default();
                let field_name = std::mem::take(&mut word);
                fields.insert((type_name, field_name));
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
            .map(|(_, field)| field.as_str())
            .collect();
        assert_eq!(
            actual, listed,
            "{type_name}: list each field in `FIELDS`. If it affects behaviour, also add it to `hash_state`."
        );
    }
}
