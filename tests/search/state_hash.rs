//! Hashes the state of a Raft node, so that the state-space search can recognize a state that it has already visited.
//! The hash covers only the fields that affect the node's future behaviour. This file is compiled as a child module of
//! `src/raft/state.rs`, so it also has the search's other accesses to the private fields of `Raft`.
//!
//! Node ids are hashed through a permutation because the numbering does not affect behaviour. Small numbers share one
//! `u64`, as in `(term << 8) | vote`. The shifts keep them from overlapping.
//!
//! # How to add a node field in `src/raft`
//!
//! 1. Keep it as private as its users allow. This file can read the private fields of `Raft`.
//! 2. List it in [`FIELDS`] as hashed or ignored. A test fails until you do.
//! 3. If it affects the node's behaviour in the search, also add it to `hash_state`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Raft, State, Tally};
use crate::event::PeerState;
use crate::play::search::hashing::{Permutation, StateHasher, tagged};
use crate::play::search::nodes_after_story;
use crate::raft::leader::Leader;
use crate::raft::progress::Mode;
use crate::types::{NodeId, Term};

impl Raft {
    /// Adds this node's state to `hasher`.
    pub(crate) fn hash_state(&self, permutation: &Permutation, hasher: &mut StateHasher) {
        let vote = permutation.encode_optional_node(self.voted_for);
        hasher.add((self.current_term << 8) | vote);

        for entry in self.log.range(1, self.log.last().index) {
            hasher.add(permutation.encode_entry(entry));
        }
        // The top bit marks the end of the log, because no encoded entry has it set.
        hasher.add((1 << 63) | self.commit_index);

        hasher.add(self.encode_links(permutation));
        hasher.add(self.encode_trust(permutation));

        match &self.state {
            State::Follower { leader } => hasher.add(tagged(1, permutation.encode_optional_node(*leader))),
            // These two can share a tag: a searched story must turn pre-vote off, so there are no pre-candidates.
            State::PreCandidate(tally) | State::Candidate(tally) => {
                hasher.add(tagged(2, encode_votes(tally, permutation)));
            }
            State::Leader(leader) => {
                hasher.add(tagged(3, 0));
                hasher.add(hash_progress(leader, permutation));
            }
        }
    }

    /// Encodes which peers are connected, and which have a known link state at all.
    fn encode_links(&self, permutation: &Permutation) -> u64 {
        let connected = self.links.iter().filter(|(_, link)| **link == PeerState::Connected).map(|(peer, _)| peer);
        (permutation.encode_node_set(connected) << 8) | permutation.encode_node_set(self.links.keys())
    }

    /// Encodes the state of an extension that detects peers that have lost their data (`src/trust`).
    fn encode_trust(&self, permutation: &Permutation) -> u64 {
        let identity = permutation.encode_identity(self.trust.identity());

        // A peer that is untrusted now may have been trusted before, and the node still remembers that peer's disk.
        let peers = self.peers();
        let trusted_now = peers.iter().filter(|peer| self.trust.trusted_disk_of(**peer).is_some());
        let ever_trusted = peers.iter().filter(|peer| self.trust.last_trusted_disk_of(**peer).is_some());

        (identity << 16) | (permutation.encode_node_set(trusted_now) << 8) | permutation.encode_node_set(ever_trusted)
    }

    /// Returns true if this node is the leader of `term`, and `round` began after the peer last acknowledged a new
    /// entry. `cluster_hash.rs` hashes this result instead of the round of a message.
    ///
    /// If a peer rejects an entry that it has acknowledged, the round tells the leader whether the rejection is old and
    /// was only delayed, or is new and proves that the peer has lost the entry.
    ///
    /// In the search, only this comparison and the replies to reads depend on rounds, so their numbers do not matter.
    /// If the peer acknowledged in round 3, rounds 4 and 5 are both new. When it next acknowledges a new entry, the
    /// leader records its current round, which is at least 5, so both become old together.
    pub(crate) fn is_new_round(&self, term: Term, peer: NodeId, round: u64) -> bool {
        match &self.state {
            State::Leader(leader) if self.current_term == term => round > leader.progress[&peer].acknowledged_round,
            _ => false,
        }
    }

    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.links.get(&peer) == Some(&PeerState::Connected)
    }
}

/// Encodes which nodes have granted their vote, and which have denied it.
fn encode_votes(tally: &Tally, permutation: &Permutation) -> u64 {
    let granted = tally.ballots.iter().filter(|(_, is_granted)| **is_granted).map(|(voter, _)| voter);
    let denied = tally.ballots.iter().filter(|(_, is_granted)| !**is_granted).map(|(voter, _)| voter);
    (permutation.encode_node_set(granted) << 8) | permutation.encode_node_set(denied)
}

/// Hashes what the leader knows about each peer. The hashes are summed, so that the order of the peers does not matter.
fn hash_progress(leader: &Leader, permutation: &Permutation) -> u64 {
    let mut checksum: u64 = 0;
    for (peer, progress) in &leader.progress {
        let mut hasher = StateHasher::new();
        let peer = permutation.encode_node(*peer);
        hasher.add((peer << 32) | (progress.next_index << 16) | progress.match_index);

        // `acknowledged_index` equals `match_index`, except while the leader checks whether the peer has lost entries.
        // `commit_sent` is the highest commit index that the peer has been sent. It is reset when probing starts.
        let is_current_round_new = u64::from(leader.round > progress.acknowledged_round);
        hasher.add((progress.acknowledged_index << 40) | (is_current_round_new << 20) | progress.commit_sent);

        // The leader probes with one request at a time until the logs match. After that, it sends without waiting.
        hasher.add(match progress.mode {
            Mode::Probe { in_flight: false } => 0,
            Mode::Probe { in_flight: true } => 1,
            Mode::Pipeline => 2,
            Mode::Snapshot { .. } => unreachable!("the search takes no snapshots"),
        });
        checksum = checksum.wrapping_add(hasher.finish() as u64);
    }
    checksum
}

/// The names of all fields of one type, separated by spaces.
struct Fields {
    type_name: &'static str,
    hashed: &'static str,
    ignored: &'static str,
}

/// The fields of `Raft` and of the types in it. The ignored fields cannot affect the search, mainly for these reasons:
/// - The search takes no snapshots and loses no disks.
/// - Pre-vote is off, and no other rule reads the time.
/// - Every write is synced before the next step.
const FIELDS: [Fields; 8] = [
    Fields {
        type_name: "Raft",
        hashed: "current_term voted_for log commit_index links state trust",
        ignored: "config now leader_commit last_applied reporting snapshot incoming_snapshot conflicting_snapshot \
                  saved_commit diverged_at last_contact append_burst limits output",
    },
    // Pending requests affect only the replies to clients.
    Fields {
        type_name: "Leader",
        hashed: "progress round",
        ignored: "pending_writes pending_bytes heartbeat_due round_due pending_reads",
    },
    Fields {
        type_name: "Progress",
        hashed: "match_index acknowledged_index acknowledged_round next_index commit_sent mode",
        ignored: "last_contact round transfer is_receiving flow",
    },
    Fields { type_name: "Follower", hashed: "leader", ignored: "" },
    Fields { type_name: "Tally", hashed: "ballots", ignored: "started_at" },
    Fields {
        type_name: "Log",
        hashed: "entries",
        ignored: "base base_checksum checksums registrations recovered_index durable_index pending_batches \
                  last_batch_number last_metadata_batch_number",
    },
    Fields {
        type_name: "Trust",
        hashed: "identity trusted_hellos untrusted_hellos",
        ignored: "local rules refused_by data_dir",
    },
    // The searched runs are too short to reach the flow control limits.
    Fields { type_name: "Flow", hashed: "", ignored: "inflight inflight_bytes batch_limit" },
];

/// If the hash omitted a field that affects behaviour, the search would treat different states as equal. Rust cannot
/// list the fields of a type, so the test reads them from the `Debug` output of some nodes.
#[test]
fn every_node_field_is_classified() {
    // These commands make node 1 a leader, node 2 a candidate and node 3 a follower, so every type in `FIELDS` occurs.
    let story = ["lab 3 pre-vote=off", "timer 1", "timer 2", "deliver 1->3", "deliver 3->1", "crash 3", "restart 3"];
    let nodes = nodes_after_story(&story.join("\n"));
    let fields_by_type = parse_field_names(&format!("{nodes:?}"));

    for Fields { type_name, hashed, ignored } in FIELDS {
        let listed: BTreeSet<String> =
            hashed.split_whitespace().chain(ignored.split_whitespace()).map(String::from).collect();
        let actual = fields_by_type.get(type_name).cloned().unwrap_or_default();
        assert_eq!(
            actual, listed,
            "{type_name}: list each field in `FIELDS`. If it affects behaviour, also add it to `hash_state`."
        );
    }
}

/// Returns the field names of each struct or enum variant in `Debug` output. For
/// `Raft { log: Log { base: 0 }, now: 1 }`, "Raft" has "log" and "now", and "Log" has "base".
fn parse_field_names(debug_output: &str) -> BTreeMap<String, BTreeSet<String>> {
    // Remove the string literals, which may contain braces and colons. They are every second piece between quotes.
    let text: String = debug_output.split('"').step_by(2).collect();

    let mut fields_by_type: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    // The names before the braces that are currently open, the innermost last.
    let mut enclosing_types = Vec::new();
    let mut word = String::new();
    for c in text.chars() {
        match c {
            '{' => enclosing_types.push(std::mem::take(&mut word)),
            '}' => {
                enclosing_types.pop();
            }
            ':' if !word.is_empty() => {
                let type_name = enclosing_types.last().cloned().unwrap_or_default();
                let field_name = std::mem::take(&mut word);
                fields_by_type.entry(type_name).or_default().insert(field_name);
            }
            // Keep the word, because a space separates a type's name from its brace.
            ' ' => {}
            _ if c.is_alphanumeric() || c == '_' => word.push(c),
            _ => word.clear(),
        }
    }
    fields_by_type
}
