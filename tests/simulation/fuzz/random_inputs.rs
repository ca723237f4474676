//! Generates the fuzzer's inputs. Each is well-formed, but need not fit the node's state or any earlier input. Most
//! numbers are small, so that they often match the node's log by chance. A few are the largest allowed, `MAX_NUMBER`.
//!
//! Some inputs concern lost data. A peer with an unexpected disk id in its [`Hello`] is refused until an operator
//! readmits it. [`Body`] and [`Input`] document all fields.

use super::{ANY_CHECKSUM, NODE_2, NODE_3, append_command, hello};
use crate::raft::ready::Input;
use crate::simulation::profile::pick;
use crate::text::random::Random;
use crate::types::message::{Body, Conflict, Message, StoreChunk};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, Identity, MAX_NUMBER, NodeId, SnapshotMeta, Term, Token,
};

/// The nodes' original disks have the ids 1 to 3. Replacement disks have this id or one of the next two.
const FIRST_REPLACEMENT_DISK: DiskId = DiskId(30);

/// `token` identifies the request, if the input is a client's request.
pub fn random_input(rng: &mut Random, current_term: Term, token: Token) -> Input {
    let peer = if rng.one_in(2) { NODE_2 } else { NODE_3 };
    let hello = random_hello(rng, peer);
    match rng.below(20) {
        0 => {
            if rng.one_in(3) {
                Input::InboundClosed { peer }
            } else {
                Input::Propose { token, command: append_command() }
            }
        }
        1 => Input::Read { token },
        2 => Input::Readmit { token, node: NodeId(rng.below(5)) },
        3 => Input::Hello { hello },
        4 => Input::PeerConnected { peer, address: String::new() },
        5 | 6 => Input::HeartbeatDue,
        7 => Input::ElectionTimeout,
        _ => {
            let term = if rng.one_in(20) { current_term + 1 } else { current_term };
            Input::Message { from: hello, message: Message { term, body: random_body(rng, term) } }
        }
    }
}

/// Returns the peer's usual handshake, but sometimes with another disk, another cluster, or no cluster.
fn random_hello(rng: &mut Random, peer: NodeId) -> Hello {
    let disk = if rng.one_in(8) { random_replacement_disk(rng) } else { DiskId(peer.0) };
    let mut hello = hello(peer, disk);
    if rng.one_in(8) {
        let has_cluster = !rng.one_in(3);
        let cluster = ClusterId(rng.below(3));
        if has_cluster {
            hello.cluster = Some(cluster);
            let readmitting_entry = EntryId::new(rng.below(9), 1);
            hello.disk.readmitted_by = readmitting_entry;
        } else {
            hello.cluster = None;
        }
    }
    hello
}

fn random_body(rng: &mut Random, term: Term) -> Body {
    // Draw the values that several kinds of message share. `coin` decides the one yes-or-no field that a message has.
    let prev = random_entry_id(rng, term);
    let coin = rng.one_in(2);
    let meta = random_snapshot_meta(rng, prev, term);

    // A candidate may claim that the receiver was readmitted with this disk.
    let voter_disk = if coin { Some(FIRST_REPLACEMENT_DISK) } else { None };

    match rng.below(14) {
        0 => Body::PreVote { last: prev, voter_disk },
        1 => Body::PreVoteReply { granted: coin },
        2 => Body::RequestVote { last: prev, voter_disk },
        3 | 4 => Body::RequestVoteReply { granted: coin },

        // The replies to AppendEntries. `round` should echo a counter from the request.
        5 => Body::Matched { index: random_number(rng), round: random_number(rng) % 3 },
        6 => Body::Rejected { prev, conflict: random_conflict(rng, term), round: random_number(rng) % 3 },

        // Most snapshots have 10 bytes. These are half of such a snapshot, a whole one, and the reply to a chunk.
        7 => Body::InstallSnapshot { meta, offset: pick(rng, &[0, 0, 5, MAX_NUMBER]), data: "01234".into() },
        8 => Body::InstallSnapshot { meta, offset: 0, data: "0123456789".into() },
        9 => Body::InstallSnapshotReply { last: meta.last, crc: meta.crc, stored_bytes: random_number(rng) },

        // The peer rejects the node's disk or log, or a request from an old term.
        10 if rng.one_in(4) => Body::Refused { disk: DiskId(rng.below(3)) },
        13 => Body::TermIsOver,

        // 11, 12, and three quarters of the 10s.
        _ => {
            // No entry can have term 0, or an index beyond `MAX_NUMBER`.
            let entry_count = if term == 0 || prev.index == MAX_NUMBER { 0 } else { rng.below(5) };
            let entries = (1..=entry_count).map(|n| random_entry(rng, prev.index + n, term)).collect();
            let commit = random_number(rng);
            let round = random_number(rng);
            let log_checksum = if rng.one_in(8) { Some(rng.below(3) as u32) } else { None };
            Body::AppendEntries { prev, commit, heartbeat: coin, round, entries, checksum: log_checksum }
        }
    }
}

/// Returns a snapshot that ends at `random_id`, or at index 4. The fixed index lets several messages name the same
/// snapshot. A snapshot cannot end at index 0 or in term 0.
fn random_snapshot_meta(rng: &mut Random, random_id: EntryId, term: Term) -> SnapshotMeta {
    let last = if random_id.index == 0 || rng.one_in(2) { EntryId::new(4, term.max(1)) } else { random_id };
    let bytes = if rng.one_in(9) { MAX_NUMBER } else { 10 };
    SnapshotMeta { last, checksum: ANY_CHECKSUM, bytes, crc: last.index as u32 }
}

fn random_conflict(rng: &mut Random, max_term: Term) -> Conflict {
    let index = random_number(rng).max(1);
    match rng.below(max_term + 1) {
        0 => Conflict::ResumeAt(index),
        term => Conflict::Term(EntryId::new(index, term)),
    }
}

/// Returns a random result of storing a snapshot chunk: an error, a stored chunk, or a complete snapshot.
pub fn random_store_result(rng: &mut Random, chunk: &StoreChunk) -> Input {
    let meta = chunk.meta;
    let chunk_end = chunk.offset + chunk.data.len() as u64;
    let disk = Disk { id: random_replacement_disk(rng), readmitted_by: EntryId::new(1 + rng.below(9), 1) };

    if rng.one_in(8) {
        Input::SnapshotDiscarded { meta, why: "so it is".to_owned() }
    } else if chunk_end < meta.bytes {
        Input::ChunkStored { meta, stored_bytes: chunk_end }
    } else {
        let disks = [(NodeId(1 + rng.below(3)), disk)].into();
        let identity = Identity { cluster: Some(ClusterId(1)), disks };
        let has_all_committed_entries = !rng.one_in(8);
        Input::SnapshotStored { meta, identity, covers_committed: has_all_committed_entries }
    }
}

fn random_entry(rng: &mut Random, index: u64, term: Term) -> Entry {
    let readmit = Command::Readmit { node: NodeId(1 + rng.below(4)), disk: random_replacement_disk(rng) };
    let command = if rng.one_in(6) { readmit } else { append_command() };
    Entry { id: EntryId::new(index, term), command }
}

fn random_entry_id(rng: &mut Random, max_term: Term) -> EntryId {
    match rng.below(12) {
        0 => EntryId::ZERO,
        _ if max_term == 0 => EntryId::ZERO,
        index @ 1..=10 => EntryId::new(index, 1 + rng.below(max_term)),
        _ => EntryId::new(MAX_NUMBER, max_term),
    }
}

fn random_replacement_disk(rng: &mut Random) -> DiskId {
    DiskId(FIRST_REPLACEMENT_DISK.0 + rng.below(3))
}

fn random_number(rng: &mut Random) -> u64 {
    if rng.one_in(20) { MAX_NUMBER } else { rng.below(12) }
}
