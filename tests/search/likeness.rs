//! What decides how a node goes on, as numbers: two nodes with the same ones do the same from now on, whatever else
//! differs.
//!
//! [`FIELDS`] names all fields that a leader's state has, so a new one must be weighed here.

use std::collections::BTreeSet;

use super::{Raft, State};
use crate::event::PeerState;
use crate::play::search::hashing::{Mix, Names};
use crate::play::search::nodes;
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

    pub(crate) fn likeness(&self, names: &Names, mix: &mut Mix) {
        mix.add(self.current_term << 8 | names.maybe(self.voted_for));
        self.log.range(1, self.log.last().index).for_each(|entry| mix.add(names.entry(entry)));
        mix.add(1 << 63 | self.commit_index);
        let open = self.links.iter().filter(|(_, link)| **link == PeerState::Connected);
        mix.add(names.set(open.map(|(peer, _)| peer)) << 8 | names.set(self.links.keys()));
        let (trust, peers) = (&self.trust, self.peers());
        let trusted = names.set(peers.iter().filter(|peer| trust.trusted_disk_of(**peer).is_some()));
        let known = names.set(peers.iter().filter(|peer| trust.last_trusted_disk_of(**peer).is_some()));
        mix.add(names.identity(trust.identity()) << 16 | trusted << 8 | known);
        match &self.state {
            State::Follower { leader } => mix.add(1 << 60 | names.maybe(*leader)),
            State::PreCandidate(tally) | State::Candidate(tally) => {
                let of =
                    |wanted| names.set(tally.ballots.iter().filter(move |(_, vote)| **vote == wanted).map(|one| one.0));
                mix.add(2 << 60 | of(true) << 8 | of(false));
            }
            State::Leader(leader) => {
                mix.add(3 << 60);
                // In any order of the peers.
                let all = leader.progress.iter().map(|(peer, progress)| {
                    let mut one = Mix::new();
                    one.add(names.node(*peer) << 32 | progress.next_index << 16 | progress.match_index);
                    let is_new = u64::from(leader.round > progress.acknowledged_round);
                    one.add(progress.acknowledged_index << 40 | is_new << 20 | progress.commit_sent);
                    one.add(match progress.mode {
                        Mode::Probe { in_flight: asked } => u64::from(asked),
                        Mode::Pipeline => 2,
                        Mode::Snapshot { .. } => unreachable!("a snapshot in a search"),
                    });
                    one.end() as u64
                });
                mix.add(all.fold(0, u64::wrapping_add));
            }
        }
    }
}

/// The fields in this debug text, each with the struct or the variant that has it.
fn fields(text: &str) -> BTreeSet<(String, String)> {
    let (mut found, mut within, mut word) = (BTreeSet::new(), Vec::new(), String::new());
    // Without strings, which may hold anything.
    for sign in text.split('"').step_by(2).flat_map(str::chars) {
        match sign {
            '{' => within.push(std::mem::take(&mut word)),
            '}' => _ = within.pop(),
            ':' if !word.is_empty() => {
                found.insert((within.last().cloned().unwrap_or_default(), std::mem::take(&mut word)));
            }
            ' ' => {}
            _ if sign.is_alphanumeric() || sign == '_' => word.push(sign),
            _ => word.clear(),
        }
    }
    found
}

/// A search that does not look at such a field takes different situations for the same.
#[test]
fn each_field_of_a_node_is_weighed() {
    let story = "lab 3 pre-vote=off\ntimer 1\ntimer 2\ndeliver 1->3\ndeliver 3->1\ncrash 3\nrestart 3";
    let there = fields(&format!("{:?}", nodes(story)));
    for (holder, decide, others) in FIELDS {
        let known: BTreeSet<&str> =
            decide.split(' ').chain(others.split(' ')).filter(|field| !field.is_empty()).collect();
        let there: BTreeSet<&str> = there.iter().filter(|(one, _)| one == holder).map(|(_, field)| &**field).collect();
        assert_eq!(
            there, known,
            "{holder}: does the new field decide how a node goes on? Then add it to `likeness`, too"
        );
    }
}
