//! Tests rare cases of the extensions, each on a single node that starts from a prepared state. The node is node_1, and
//! all messages come from node_2.

use std::assert_matches;
use std::time::Duration;

use super::missing_entry::MAX_TERM_LAG;
use crate::event::EventKind;
use crate::raft::ready::{Effect, Input, LocalReadError, Refusal};
use crate::raft::rules::{Paper, Rules};
use crate::raft::{Config, Raft};
use crate::trust::TrustRules;
use crate::types::message::{Body, Conflict, Message};
use crate::types::{
    ClientId, ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, Identity, KeyWrite, MAX_KEY_BYTES, MAX_NUMBER,
    MAX_TEXT_BYTES, MAX_VALUES, NodeId, Persistent, Role, Session, SnapshotMeta, Term, WriteKind,
};

const PEER: NodeId = NodeId(2);

fn start(persistent: Persistent) -> Raft {
    let config = Config {
        id: NodeId(1),
        size: 3,
        disk: DiskId(1),
        new_disk: false,
        pre_vote: false,
        election_timeout: (Duration::from_secs(6), Duration::from_secs(10)),
        heartbeat_interval: Duration::from_secs(2),
        settings: String::new().into(),
        rules: &Paper,
    };
    let snapshot = SnapshotMeta { last: persistent.base, checksum: 0, bytes: 1, crc: 0 };
    let snapshot = if persistent.base == EntryId::ZERO { None } else { Some(snapshot) };

    let (raft, _) = Raft::new(config, persistent, snapshot, Duration::ZERO);
    raft
}

fn entry(index: u64, term: Term, text: &str) -> Entry {
    Entry { id: EntryId::new(index, term), command: Command::Append { session: None, text: text.into() } }
}

/// Starts a node in term 1 with the entries 1@1 and 2@1.
fn start_with_two_entries() -> Raft {
    let entries = vec![entry(1, 1, "eins"), entry(2, 1, "grüße")];
    start(Persistent { current_term: 1, entries, ..Persistent::default() })
}

fn peer_hello(cluster: Option<ClusterId>, readmitted_by: EntryId) -> Hello {
    Hello { node: PEER, size: 3, cluster, disk: Disk { id: DiskId(2), readmitted_by } }
}

fn from_peer(term: Term, body: Body) -> Input {
    Input::Message { from: peer_hello(None, EntryId::ZERO), message: Message { term, body } }
}

fn append_entries(prev: EntryId, entries: Vec<Entry>) -> Body {
    Body::AppendEntries { prev, commit: 0, heartbeat: false, round: 0, entries, checksum: None }
}

#[derive(Default)]
struct Output {
    sent_to_peer: Vec<Body>,
    errors: Vec<String>,
    stores_chunk: bool,
    refusals: Vec<Refusal>,
}

fn step(raft: &mut Raft, input: Input) -> Output {
    let (mut messages, unsynced) = raft.step(Duration::ZERO, vec![input]).split_at_sync();

    let mut output = Output::default();
    for effect in unsynced.after_sync() {
        match effect {
            Effect::Send(to, message) => messages.push((to, message)),
            Effect::Refuse(_, refusal) => output.refusals.push(refusal),
            Effect::StoreChunk(_) => output.stores_chunk = true,
            Effect::Log(event) => {
                if let EventKind::Error { text } = event.kind {
                    output.errors.push(text);
                }
            }
            _ => {}
        }
    }

    output.sent_to_peer = messages.into_iter().filter(|(to, _)| *to == PEER).map(|(_, message)| message.body).collect();
    output
}

#[test]
fn leader_continues_after_a_snapshot_that_ends_at_its_last_entry() {
    let mut raft = start_with_two_entries();
    step(&mut raft, Input::ElectionTimeout);
    step(&mut raft, from_peer(2, Body::RequestVoteReply { granted: true }));
    assert_eq!(raft.log().last(), EntryId::new(3, 2));

    let rejection = Body::Rejected { prev: EntryId::new(2, 1), conflict: Conflict::ResumeAt(4), round: 0 };
    let sent = step(&mut raft, from_peer(2, rejection)).sent_to_peer;

    let [Body::AppendEntries { prev, .. }] = sent[..] else { panic!("{sent:?}") };
    assert_eq!(prev, EntryId::new(3, 2));
}

#[test]
fn follower_refuses_an_entry_that_contradicts_a_committed_one() {
    for (leader_entry, description) in [
        (entry(2, 2, "grüße"), "2@1 is committed here, but the leader has 2@2"),
        (entry(2, 1, "anders"), "both have 2@1, but with different strings"),
    ] {
        let mut raft = start_with_two_entries();
        raft.restore_committed(EntryId::new(2, 1), raft.log().checksum(2));

        let request = append_entries(EntryId::new(1, 1), vec![leader_entry]);
        let output = step(&mut raft, from_peer(2, request));

        assert_eq!(raft.log().entry(2), Some(&entry(2, 1, "grüße")));
        assert_eq!(output.sent_to_peer, [Body::Refused { disk: DiskId(2) }]);
        assert!(output.errors[0].contains(description), "{:?}", output.errors);
    }
}

/// Index 0 has term 0, which at any other index means that the leader has no entry there.
#[test]
fn wrong_checksum_at_index_0_is_not_reported_as_a_short_log() {
    let mut raft = start_with_two_entries();

    let errors = step(&mut raft, from_peer(1, with_checksum(heartbeat(EntryId::ZERO, 0), 7))).errors;

    assert!(errors[0].contains("both have 0@0, but with different strings"), "{errors:?}");
}

fn with_checksum(mut request: Body, checksum: u32) -> Body {
    let Body::AppendEntries { checksum: request_checksum, .. } = &mut request else { panic!("{request:?}") };
    *request_checksum = Some(checksum);
    request
}

const LEADER_SNAPSHOT: SnapshotMeta =
    SnapshotMeta { last: EntryId { index: 5, term: 2 }, checksum: 7, bytes: 3, crc: 7 };

fn snapshot_chunk() -> Input {
    from_peer(2, Body::InstallSnapshot { meta: LEADER_SNAPSHOT, offset: 0, data: "語".into() })
}

fn snapshot_stored(has_committed_entries: bool) -> Input {
    Input::SnapshotStored {
        meta: LEADER_SNAPSHOT,
        identity: Identity::default(),
        covers_committed: has_committed_entries,
    }
}

/// Starts a node that has committed 2@1, and has refused a leader that has 2@2.
fn start_diverged() -> Raft {
    let mut raft = start_with_two_entries();
    raft.restore_committed(EntryId::new(2, 1), raft.log().checksum(2));

    let output = step(&mut raft, from_peer(2, append_entries(EntryId::new(2, 2), Vec::new())));
    assert!(output.errors[0].contains("has a conflicting log"), "{:?}", output.errors);
    raft
}

#[test]
fn diverged_node_requests_a_corrupt_snapshot_again() {
    let mut raft = start_diverged();
    let start_again =
        Body::InstallSnapshotReply { last: LEADER_SNAPSHOT.last, crc: LEADER_SNAPSHOT.crc, stored_bytes: 0 };

    // Only the first failure is reported.
    for error_count in [1, 0] {
        assert!(step(&mut raft, snapshot_chunk()).stores_chunk, "the snapshot is refused unseen");

        let output = step(&mut raft, Input::SnapshotDiscarded { meta: LEADER_SNAPSHOT, why: "bad checksum".into() });
        assert_eq!((output.sent_to_peer, output.errors.len()), (vec![start_again.clone()], error_count));
    }

    assert!(step(&mut raft, snapshot_chunk()).stores_chunk);
    let output = step(&mut raft, snapshot_stored(true));
    assert_eq!(output.sent_to_peer, [Body::Matched { index: 5, round: 0 }]);
}

#[test]
fn node_does_not_receive_a_conflicting_snapshot_again() {
    let mut raft = start_with_two_entries();
    let refusal = [Body::Refused { disk: DiskId(2) }];

    assert!(step(&mut raft, snapshot_chunk()).stores_chunk);
    let output = step(&mut raft, snapshot_stored(false));
    assert_eq!(output.sent_to_peer, refusal);
    assert!(output.errors[0].contains("its snapshot through 5@2 lacks entries"), "{:?}", output.errors);

    let output = step(&mut raft, snapshot_chunk());
    assert_eq!(output.sent_to_peer, refusal);
    assert!(!output.stores_chunk && output.errors.is_empty(), "{:?}", output.errors);

    // A leader forgets the divergence, and with it the snapshot.
    step(&mut raft, Input::ElectionTimeout);
    step(&mut raft, from_peer(3, Body::RequestVoteReply { granted: true }));
    let chunk = Body::InstallSnapshot { meta: LEADER_SNAPSHOT, offset: 0, data: "語".into() };
    assert!(step(&mut raft, from_peer(4, chunk)).stores_chunk);
}

fn chunk_of(meta: SnapshotMeta, data: &str) -> Input {
    from_peer(2, Body::InstallSnapshot { meta, offset: 0, data: data.into() })
}

#[test]
fn empty_chunk_is_answered_but_not_stored() {
    let mut raft = start_with_two_entries();
    let meta = SnapshotMeta { bytes: 6, ..LEADER_SNAPSHOT };
    let stored = |stored_bytes| [Body::InstallSnapshotReply { last: meta.last, crc: meta.crc, stored_bytes }];
    step(&mut raft, chunk_of(meta, "語"));
    step(&mut raft, Input::ChunkStored { meta, stored_bytes: 3 });

    // It does not start the transfer of another snapshot either.
    assert_eq!(step(&mut raft, chunk_of(LEADER_SNAPSHOT, "")).sent_to_peer, stored(0));

    let output = step(&mut raft, from_peer(2, Body::InstallSnapshot { meta, offset: 3, data: "".into() }));
    assert_eq!(output.sent_to_peer, stored(3));
    assert!(!output.stores_chunk);
}

#[test]
fn second_chunk_of_a_step_does_not_replace_the_first() {
    let mut raft = start_with_two_entries();
    let other = SnapshotMeta { crc: 8, ..LEADER_SNAPSHOT };

    let (_, unsynced) = raft.step(Duration::ZERO, vec![snapshot_chunk(), chunk_of(other, "語")]).split_at_sync();

    let stored = unsynced.after_sync().find(|effect| matches!(effect, Effect::StoreChunk(_)));
    assert_matches!(stored, Some(Effect::StoreChunk(chunk)) if chunk.meta == LEADER_SNAPSHOT);
}

#[test]
fn snapshot_of_committed_entries_is_acknowledged_only_with_their_checksum() {
    let checksum = start_with_two_entries().log().checksum(2);
    let matched = Body::Matched { index: 2, round: 0 };

    for (snapshot_checksum, reply) in [(checksum, matched), (checksum + 1, Body::Refused { disk: DiskId(2) })] {
        let mut raft = start_with_two_entries();
        raft.restore_committed(EntryId::new(2, 1), checksum);

        let meta = SnapshotMeta { last: EntryId::new(2, 1), checksum: snapshot_checksum, ..LEADER_SNAPSHOT };
        assert_eq!(step(&mut raft, chunk_of(meta, "語")).sent_to_peer, [reply]);
    }
}

#[derive(Debug)]
struct NoComparison;

impl TrustRules for NoComparison {}

impl Rules for NoComparison {
    fn compares_checksums(&self) -> bool {
        false
    }
}

#[test]
fn without_the_comparison_any_snapshot_is_accepted() {
    let mut raft = start_with_two_entries();
    raft.config.rules = &NoComparison;

    step(&mut raft, snapshot_chunk());
    assert_eq!(step(&mut raft, snapshot_stored(false)).sent_to_peer, [Body::Matched { index: 5, round: 0 }]);

    let other_checksum = SnapshotMeta { checksum: 8, ..LEADER_SNAPSHOT };
    assert_eq!(step(&mut raft, chunk_of(other_checksum, "語")).sent_to_peer, [Body::Matched { index: 5, round: 0 }]);
}

#[test]
fn entries_after_a_snapshot_are_kept_only_if_its_checksum_matches() {
    let checksum = start_with_two_entries().log().checksum(1);

    for (snapshot_checksum, last_index) in [(checksum, 2), (checksum + 1, 1)] {
        let mut raft = start_with_two_entries();
        let meta = SnapshotMeta { last: EntryId::new(1, 1), checksum: snapshot_checksum, ..LEADER_SNAPSHOT };

        step(&mut raft, chunk_of(meta, "語"));
        step(&mut raft, Input::SnapshotStored { meta, identity: Identity::default(), covers_committed: true });

        assert_eq!((raft.log().base().index, raft.log().last().index), (1, last_index));
    }
}

#[test]
fn node_waits_only_for_an_entry_with_a_plausible_term() {
    let highest_plausible = EntryId::new(3, 1 + MAX_TERM_LAG);
    let implausible = EntryId::new(3, 2 + MAX_TERM_LAG);

    for (saved, expected) in [(highest_plausible, Some(highest_plausible)), (implausible, None)] {
        let mut raft = start_with_two_entries();
        raft.restore_committed(saved, 0);
        assert_eq!(raft.missing_entry(), expected);
    }
}

#[test]
fn node_with_a_lost_disk_forgets_a_silent_leader() {
    let lost_disk = Disk { id: DiskId(99), readmitted_by: EntryId::ZERO };
    let identity = Identity { cluster: Some(ClusterId(7)), disks: [(NodeId(1), lost_disk)].into() };
    let mut raft = start(Persistent { identity, ..Persistent::default() });
    step(&mut raft, from_peer(1, append_entries(EntryId::ZERO, Vec::new())));
    assert_eq!(raft.leader(), Some(PEER));

    step(&mut raft, Input::ElectionTimeout);

    assert_eq!(raft.role(), Role::Follower);
    assert_eq!(raft.leader(), None);
}

#[test]
fn no_election_starts_at_the_highest_term_or_index() {
    let at_highest_term = Persistent { current_term: MAX_NUMBER, ..Persistent::default() };
    let at_highest_index = Persistent { current_term: 1, base: EntryId::new(MAX_NUMBER, 1), ..Persistent::default() };

    for (persistent, reason) in
        [(at_highest_term, "highest possible term"), (at_highest_index, "highest possible index")]
    {
        let mut raft = start(persistent);
        let output = step(&mut raft, Input::ElectionTimeout);

        assert_eq!(raft.role(), Role::Follower);
        assert!(output.errors[0].contains(reason), "{:?}", output.errors);
    }
}

#[test]
fn only_a_newer_hello_erases_a_refusal() {
    let first = peer_hello(None, EntryId::ZERO);
    let with_cluster = peer_hello(Some(ClusterId(7)), EntryId::ZERO);
    let readmitted = peer_hello(Some(ClusterId(7)), EntryId::new(5, 1));
    let other_disk = Hello { disk: Disk { id: DiskId(22), readmitted_by: EntryId::ZERO }, ..first };

    for (refuser, hello, role_after_timeout) in [
        (with_cluster, with_cluster, Role::Follower),
        (with_cluster, first, Role::Follower),
        (readmitted, with_cluster, Role::Follower),
        (first, with_cluster, Role::Candidate),
        (with_cluster, readmitted, Role::Candidate),
        (with_cluster, other_disk, Role::Candidate),
    ] {
        let mut raft = start(Persistent::default());
        let refusal = Message { term: 1, body: Body::Refused { disk: DiskId(99) } };
        step(&mut raft, Input::Message { from: refuser, message: refusal });

        step(&mut raft, Input::Hello { hello });
        step(&mut raft, Input::ElectionTimeout);

        assert_eq!(raft.role(), role_after_timeout, "{hello:?} after {refuser:?}");
    }
}

fn heartbeat(prev: EntryId, commit: u64) -> Body {
    Body::AppendEntries { prev, commit, heartbeat: true, round: 0, entries: Vec::new(), checksum: None }
}

/// Starts a node with an empty disk, which hears the leader of a cluster that it will never join.
fn start_beside_old_cluster() -> Raft {
    let mut raft = start(Persistent::default());
    step(&mut raft, from_peer(1, heartbeat(EntryId::new(99, 1), 99)));

    // This is the heartbeat of a leader that is sending a snapshot.
    step(&mut raft, from_peer(1, heartbeat(EntryId::ZERO, 0)));
    assert_eq!(raft.leader_commit(), 99);
    raft
}

#[test]
fn follower_of_a_new_cluster_forgets_the_old_commit_index() {
    let mut raft = start_beside_old_cluster();

    step(&mut raft, from_peer(2, append_entries(EntryId::ZERO, vec![entry(1, 2, "grüße")])));
    step(&mut raft, from_peer(2, heartbeat(EntryId::new(1, 2), 1)));

    assert_eq!((raft.leader_commit(), raft.local_read_error()), (1, None));
}

#[test]
fn leader_of_a_new_cluster_forgets_the_old_commit_index() {
    let mut raft = start_beside_old_cluster();

    step(&mut raft, Input::ElectionTimeout);
    step(&mut raft, from_peer(2, Body::RequestVoteReply { granted: true }));
    // The three batches are term 1, the vote in term 2, and the leader's first entry.
    step(&mut raft, Input::Persisted { batch: 3 });
    step(&mut raft, from_peer(2, Body::Matched { index: 1, round: 0 }));

    assert_eq!((raft.leader_commit(), raft.local_read_error()), (1, None));
}

/// Returns a message of term 2, from a peer whose hello says that it was readmitted in `readmit_term`.
fn from_readmitted_peer(readmit_term: Term, body: Body) -> Input {
    let from = peer_hello(Some(ClusterId(7)), EntryId::new(5, readmit_term));
    Input::Message { from, message: Message { term: 2, body } }
}

#[test]
fn vote_from_before_the_announced_readmission_is_dropped() {
    for (readmit_term, role) in [(1, Role::Leader), (2, Role::Candidate), (3, Role::Candidate)] {
        let mut raft = start_with_two_entries();
        step(&mut raft, Input::ElectionTimeout);

        step(&mut raft, from_readmitted_peer(readmit_term, Body::RequestVoteReply { granted: true }));

        assert_eq!(raft.role(), role, "readmitted in term {readmit_term}");
    }
}

#[test]
fn acknowledgement_from_before_the_announced_readmission_is_dropped() {
    for (readmit_term, commit_index) in [(1, 3), (2, 3), (3, 0)] {
        let mut raft = start_with_two_entries();
        step(&mut raft, Input::ElectionTimeout);
        step(&mut raft, from_peer(2, Body::RequestVoteReply { granted: true }));
        step(&mut raft, Input::Persisted { batch: 2 });

        step(&mut raft, from_readmitted_peer(readmit_term, Body::Matched { index: 3, round: 0 }));

        assert_eq!(raft.commit_index(), commit_index, "readmitted in term {readmit_term}");
    }
}

#[test]
fn refusal_of_a_follower_stops_reads_only_while_there_is_no_leader() {
    let mut raft = start_with_two_entries();
    raft.restore_committed(EntryId::new(2, 1), raft.log().checksum(2));
    let node_3 = Hello { node: NodeId(3), ..peer_hello(None, EntryId::ZERO) };
    let refusal = Message { term: 1, body: Body::Refused { disk: DiskId(99) } };

    step(&mut raft, Input::Message { from: node_3, message: refusal });
    assert_eq!(raft.local_read_error(), Some(LocalReadError::UntrustedDisk));

    step(&mut raft, from_peer(2, heartbeat(EntryId::ZERO, 0)));
    assert_eq!(raft.local_read_error(), None);
}

#[test]
fn command_that_no_peer_would_accept_is_refused() {
    let append = |bytes, session| Command::Append { session, text: "x".repeat(bytes).into() };
    let write = |kind, key: &str, count, bytes| {
        let values = vec!["x".repeat(bytes).into(); count];
        let write = KeyWrite { kind, key: key.into(), values, legacy_quoting: false };
        Command::Write { session: None, write: write.into() }
    };
    let put = |key: &str, count, bytes| write(WriteKind::Put, key, count, bytes);
    let numbered = |seq| Some(Session { client: ClientId { born: 1, nonce: 1 }, seq });

    let mut raft = start_with_two_entries();
    step(&mut raft, Input::ElectionTimeout);
    step(&mut raft, from_peer(2, Body::RequestVoteReply { granted: true }));

    for (invalid, valid, reason) in [
        (append(MAX_TEXT_BYTES + 1, None), append(MAX_TEXT_BYTES, None), "the text has 65537 bytes"),
        (put("ä", 1, MAX_TEXT_BYTES - 1), put("ä", 1, MAX_TEXT_BYTES - 2), "65537 bytes together"),
        (put("a", MAX_VALUES + 1, 1), put("a", MAX_VALUES, 1), "more than 1024 strings"),
        (put(&"k".repeat(MAX_KEY_BYTES + 1), 1, 1), put(&"k".repeat(MAX_KEY_BYTES), 1, 1), "got 257"),
        (put("", 1, 1), put("k", 1, 1), "got 0"),
        (put("log", 1, 1), write(WriteKind::Append, "log", 1, 1), "append-only"),
        (write(WriteKind::Append, "a", 0, 0), put("a", 0, 0), "no string"),
        (append(1, numbered(0)), append(1, numbered(1)), "numbered from 1"),
    ] {
        let last_index = raft.log().last().index;
        let refusals = step(&mut raft, Input::Propose { token: 1, command: invalid }).refusals;
        assert_matches!(&refusals[..], [Refusal::InvalidCommand { why }] if why.contains(reason));

        assert_eq!(step(&mut raft, Input::Propose { token: 2, command: valid }).refusals, []);
        assert_eq!(raft.log().last().index, last_index + 1, "{reason}");
    }
}
