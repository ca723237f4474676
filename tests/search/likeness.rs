//! What decides how a node goes on, as numbers: two nodes with the same ones do the same from now on, whatever else
//! differs.
//!
//! [`FIELDS`] names all fields that a leader's state has, so a new one must be weighed here.

use std::collections::BTreeSet;

use super::{Raft, State};
use crate::event::PeerState;
use crate::play::search::hashing::{Permutation, StateHasher};
use crate::play::search::nodes_after_story;
use crate::raft::progress::Mode;
use crate::types::{NodeId, Term};

/// The fields of a node: those that decide something, and the others. A search has neither snapshots nor lost disks, no
/// rule looks at the time without pre-vote, and all is on disk between two steps.
const FIELDS: [(&str, &str, &str); 8] = [
    (
        "Raft",
        "current_term voted_for log commit_index links state trust",
        "config now leader_commit last_applied reporting snapshot incoming_snapshot discarded_snapshot \
         saved_commit diverged_at last_contact append_burst window ready",
    ),
    // What waits is for clients alone.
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
    ("Trust", "identity last_hello untrusted", "local rules refused_by"),
    // Stories are too short to fill it.
    ("Flow", "", "inflight inflight_bytes batch_limit"),
];

impl Raft {
    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.links.get(&peer) == Some(&PeerState::Connected)
    }

    /// Does this node lead the term, and is the round a later one than when the peer last acknowledged an entry?
    /// Nothing else is ever asked of a round, but by reads; and with the next acknowledgement all rounds until then are
    /// old.
    pub(crate) fn is_new_round(&self, term: Term, peer: NodeId, round: u64) -> bool {
        match &self.state {
            State::Leader(leader) if self.current_term == term => round > leader.progress[&peer].acknowledged_round,
            _ => false,
        }
    }

    pub(crate) fn hash_state(&self, permutation: &Permutation, hasher: &mut StateHasher) {
        hasher.add(self.current_term << 8 | permutation.optional_node(self.voted_for));
        self.log.range(1, self.log.last().index).for_each(|entry| hasher.add(permutation.entry(entry)));
        hasher.add(1 << 63 | self.commit_index);
        let connected = self.links.iter().filter(|(_, link)| **link == PeerState::Connected);
        hasher
            .add(permutation.node_set(connected.map(|(peer, _)| peer)) << 8 | permutation.node_set(self.links.keys()));
        let (trust, peers) = (&self.trust, self.peers());
        let trusted = permutation.node_set(peers.iter().filter(|peer| trust.trusted_disk_of(**peer).is_some()));
        let once_trusted =
            permutation.node_set(peers.iter().filter(|peer| trust.last_trusted_disk_of(**peer).is_some()));
        hasher.add(permutation.identity(trust.identity()) << 16 | trusted << 8 | once_trusted);
        match &self.state {
            State::Follower { leader } => hasher.add(1 << 60 | permutation.optional_node(*leader)),
            State::PreCandidate(tally) | State::Candidate(tally) => {
                let voters = |granted| {
                    permutation.node_set(
                        tally.ballots.iter().filter(move |(_, vote)| **vote == granted).map(|ballot| ballot.0),
                    )
                };
                hasher.add(2 << 60 | voters(true) << 8 | voters(false));
            }
            State::Leader(leader) => {
                hasher.add(3 << 60);
                // In any order of the peers.
                let peer_hashes = leader.progress.iter().map(|(peer, progress)| {
                    let mut peer_hasher = StateHasher::new();
                    peer_hasher.add(permutation.node(*peer) << 32 | progress.next_index << 16 | progress.match_index);
                    let is_new_round = u64::from(leader.round > progress.acknowledged_round);
                    peer_hasher.add(progress.acknowledged_index << 40 | is_new_round << 20 | progress.commit_sent);
                    peer_hasher.add(match progress.mode {
                        Mode::Probe { in_flight } => u64::from(in_flight),
                        Mode::Pipeline => 2,
                        Mode::Snapshot { .. } => unreachable!("a snapshot in a search"),
                    });
                    peer_hasher.finish() as u64
                });
                hasher.add(peer_hashes.fold(0, u64::wrapping_add));
            }
        }
    }
}

/// The fields in this debug text, each with the struct or the variant that has it.
fn field_names(text: &str) -> BTreeSet<(String, String)> {
    let (mut fields, mut enclosing_types, mut word) = (BTreeSet::new(), Vec::new(), String::new());
    // Without strings, which may hold anything.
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

/// A search that does not look at such a field takes different situations for the same.
#[test]
fn every_node_field_is_classified() {
    let story = "lab 3 pre-vote=off\ntimer 1\ntimer 2\ndeliver 1->3\ndeliver 3->1\ncrash 3\nrestart 3";
    let all_fields = field_names(&format!("{:?}", nodes_after_story(story)));
    for (type_name, hashed, ignored) in FIELDS {
        let listed: BTreeSet<&str> =
            hashed.split(' ').chain(ignored.split(' ')).filter(|field| !field.is_empty()).collect();
        let actual: BTreeSet<&str> =
            all_fields.iter().filter(|(owner, _)| owner == type_name).map(|(_, field)| &**field).collect();
        assert_eq!(
            actual, listed,
            "{type_name}: does the new field decide how a node goes on? Then add it to `likeness`, too"
        );
    }
}
