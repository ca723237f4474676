//! Fuzzes one node with well-formed messages that no correct peer would send.
//!
//! The node under test is node_1 of a three-node cluster. Its two peers send random messages, sometimes with a wrong
//! disk id (the id of the sender's data directory). Meanwhile node_1 restarts, takes snapshots and receives snapshots.
//! The tests call `Raft` directly, without a simulated cluster.
//!
//! The first test is the fuzzer. The others use the same [`TestNode`] for specific edge cases. A *token* identifies a
//! client's request. A log's *base* is the last entry that a snapshot has replaced.

use std::collections::BTreeSet;
use std::time::Duration;

use super::profile::pick;
use crate::event::PeerState;
use crate::raft::ready::{Committed, Effect, Input, Refusal};
use crate::raft::rules::Paper;
use crate::raft::{Config, Raft};
use crate::test_util::case_count;
use crate::text::random::Random;
use crate::types::message::{Body, Conflict, Message, StoreChunk};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, Identity, KeyWrite, MAX_NUMBER, MAX_VALUES, NodeId,
    Persistent, Record, Role, SnapshotMeta, Term, Token, WriteKind,
};

const NODE_2: NodeId = NodeId(2);
const NODE_3: NodeId = NodeId(3);

/// How often the runs have reached the interesting states.
#[derive(Default)]
struct Coverage {
    steps_as_leader: u64,
    snapshots_installed: u64,
    snapshots_taken: u64,
}

#[test]
fn arbitrary_peer_messages_cause_no_panic() {
    let run_count = case_count(325);
    let mut coverage = Coverage::default();
    for seed in 0..run_count {
        fuzz_one_node(seed, &mut coverage);
    }

    // The test is only meaningful if the node was often the leader, and often installed and took snapshots.
    let Coverage { steps_as_leader, snapshots_installed, snapshots_taken } = coverage;
    let has_coverage =
        steps_as_leader > 2 * run_count && snapshots_installed > run_count && snapshots_taken > run_count / 5;
    assert!(
        has_coverage,
        "too little coverage in {run_count} runs: {steps_as_leader} steps as leader, \
         {snapshots_installed} snapshots installed, {snapshots_taken} snapshots taken"
    );
}

fn fuzz_one_node(seed: u64, coverage: &mut Coverage) {
    let mut rng = Random::from_seed(seed);
    let pre_vote = rng.one_in(2);
    let mut node = TestNode::new(Config { pre_vote, ..default_config() });

    for step_number in 0..200 {
        node.now += rng.duration(Duration::ZERO, Duration::from_secs(1));
        let old_base = node.raft.log().base();
        match rng.below(60) {
            0 => node.restart(),
            1 | 2 => {
                node.take_snapshot(&mut rng);
                coverage.snapshots_taken += u64::from(node.raft.log().base() > old_base);
                continue;
            }
            3..6 => node.delay_syncs(),
            6..18 => node.finish_syncs(&mut rng),
            _ => {}
        }

        // Deliver one to three inputs, each with a unique request token.
        let input_count = 1 + rng.below(3);
        let mut inputs = Vec::new();
        for n in 0..input_count {
            inputs.push(random_input(&mut rng, &node, 10 * step_number + n));
        }
        node.step(&mut rng, inputs);

        coverage.steps_as_leader += u64::from(node.raft.role() == Role::Leader);
        coverage.snapshots_installed += u64::from(node.raft.log().base() > old_base);
    }
}

#[test]
fn snapshot_is_rejected_if_it_leaves_too_few_indexes() {
    for (index, is_accepted) in [(MAX_NUMBER / 2, true), (MAX_NUMBER / 2 + 1, false), (MAX_NUMBER, false)] {
        // The limit must not rise with the node's own index, or a series of snapshots could still exhaust the indexes.
        for own_index in [1, MAX_NUMBER / 2 - 1] {
            let meta = SnapshotMeta { last: entry_id(index, 1), sum: 7, bytes: 10, crc: 7 };
            let chunk = message_from_node_2(Body::InstallSnapshot { meta, offset: 0, data: "語".into() });
            let mut node = TestNode::with_snapshot(own_index);

            let (_, unsynced) = node.raft.step(node.now, vec![chunk]).split_at_sync();
            let is_stored = unsynced.after_sync().any(|effect| matches!(effect, Effect::StoreChunk(_)));
            assert_eq!(is_stored, is_accepted, "a snapshot through {index}, at a node with {own_index} entries");
        }
    }
}

/// Earlier releases stored such snapshots.
#[test]
fn node_with_a_huge_stored_snapshot_leads_only_if_an_index_is_left() {
    for (index, role) in [(MAX_NUMBER - 10, Role::Leader), (MAX_NUMBER, Role::Follower)] {
        let mut node = TestNode::with_snapshot(index);
        let mut rng = Random::from_seed(0);
        node.step(&mut rng, vec![Input::ElectionTimeout]);
        let message = Message { term: 2, body: Body::RequestVoteReply { granted: true } };
        node.step(&mut rng, vec![Input::Message { from: hello(NODE_2, DiskId(2)), message }]);
        assert_eq!(node.raft.role(), role);
    }
}

/// A leader keeps at most 64 MiB of uncommitted entries, measured by memory use rather than by text length. Each write
/// here has only empty strings but uses 48 KiB, so the leader must refuse about a third of the 2,000 writes.
#[test]
fn leader_without_majority_limits_uncommitted_memory() {
    let mut rng = Random::from_seed(0);
    let mut node = TestNode::new_leader(&mut rng);
    let write = KeyWrite { kind: WriteKind::Put, key: "a".into(), values: vec!["".into(); MAX_VALUES], plain: false };
    let command = Command::Write { session: None, write: write.into() };
    let puts = (1..=2_000).map(|token| Input::Propose { token, command: command.clone() }).collect();

    let refusals = node.step(&mut rng, puts);
    assert!(
        refusals.len() > 600 && refusals.iter().all(|refusal| *refusal == Refusal::Busy),
        "expected more than 600 refusals, all of them `Busy`; got {} refusals",
        refusals.len()
    );
}

/// A user of the library may sync in a separate thread (thesis §10.2.1). A follower can then acknowledge an entry
/// before the leader has synced it. The leader must not count itself towards the majority until its own sync completes.
#[test]
fn leader_counts_its_own_copy_only_once_it_is_durable() {
    let mut rng = Random::from_seed(0);
    let mut node = TestNode::new_leader(&mut rng);
    let durable_index = node.raft.log().last().index;
    node.step(&mut rng, vec![message_from_node_2(Body::Matched { index: durable_index, round: 0 })]);

    // Node 2 acknowledges two entries that the leader has not synced yet.
    node.delay_syncs();
    for token in [1, 2] {
        node.step(&mut rng, vec![Input::Propose { token, command: append_command() }]);
    }
    node.step(&mut rng, vec![message_from_node_2(Body::Matched { index: durable_index + 2, round: 0 })]);

    let mut commit_indexes = vec![node.raft.commit_index()];
    for sync_completion in node.delayed_syncs.take().unwrap() {
        node.step(&mut rng, vec![sync_completion]);
        commit_indexes.push(node.raft.commit_index());
    }
    assert_eq!(commit_indexes, [durable_index, durable_index + 1, durable_index + 2]);
}

fn entry_id(index: u64, term: Term) -> EntryId {
    EntryId::new(index, term)
}

/// Returns the handshake that `node` sends if its disk id is `disk`.
fn hello(node: NodeId, disk: DiskId) -> Hello {
    Hello { node, size: 3, cluster: Some(ClusterId(1)), disk: Disk { id: disk, since: EntryId::ZERO } }
}

fn message_from_node_2(body: Body) -> Input {
    Input::Message { from: hello(NODE_2, DiskId(2)), message: Message { term: 1, body } }
}

/// A node, with the persistent state and the snapshot that it would recover after a crash.
struct TestNode {
    raft: Raft,
    now: Duration,
    disk: Persistent,
    snapshot: Option<SnapshotMeta>,
    config: Config,
    completed_requests: BTreeSet<Token>,
    /// If `Some`, the `Input::Persisted` notifications wait here until `finish_syncs`. This imitates a separate disk
    /// thread.
    delayed_syncs: Option<Vec<Input>>,
}

fn default_config() -> Config {
    Config {
        id: NodeId(1),
        size: 3,
        disk: DiskId(1),
        new_disk: true,
        pre_vote: false,
        election_timeout: (Duration::from_secs(6), Duration::from_secs(10)),
        heartbeat_interval: Duration::from_secs(2),
        settings: String::new().into(),
        rules: &Paper,
    }
}

impl TestNode {
    fn new(config: Config) -> TestNode {
        let (raft, _) = Raft::new(config.clone(), Persistent::default(), None, Duration::ZERO);
        TestNode {
            raft,
            now: Duration::ZERO,
            disk: Persistent::default(),
            snapshot: None,
            config,
            completed_requests: BTreeSet::new(),
            delayed_syncs: None,
        }
    }

    fn new_leader(rng: &mut Random) -> TestNode {
        let mut node = TestNode::new(default_config());
        node.step(rng, vec![Input::ElectionTimeout]);
        node.step(rng, vec![message_from_node_2(Body::RequestVoteReply { granted: true })]);
        assert_eq!(node.raft.role(), Role::Leader);
        node
    }

    /// Returns a node that has started in term 1, with a snapshot through `index`.
    fn with_snapshot(index: u64) -> TestNode {
        let mut node = TestNode::new(default_config());
        let last = entry_id(index, 1);
        node.disk.apply(Record::Vote { term: 1, voted_for: None }).expect("a valid record");
        node.disk.apply(Record::Base { id: last, sum: 7 }).expect("a valid record");
        node.snapshot = Some(SnapshotMeta { last, sum: 7, bytes: 10, crc: 7 });
        node.restart();
        node
    }

    fn restart(&mut self) {
        self.delayed_syncs = None;
        self.raft = Raft::new(self.config.clone(), self.disk.clone(), self.snapshot, self.now).0;
        assert_eq!(self.raft.log().last(), self.disk.last());
    }

    /// Feeds the inputs to the node, and performs all resulting effects. Returns the reasons for refused requests.
    fn step(&mut self, rng: &mut Random, mut inputs: Vec<Input>) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        while !inputs.is_empty() {
            // The effects produce the inputs of the next round.
            let current_inputs = std::mem::take(&mut inputs);
            let (_, unsynced) = self.raft.step(self.now, current_inputs).split_at_sync();
            for record in unsynced.batch().iter().flat_map(|batch| &batch.records) {
                self.disk.apply(record.clone()).expect("the node must write valid records");
            }
            assert!(self.disk.last().index <= MAX_NUMBER, "the log file cannot store this index");

            let mut last_applied = None;
            for effect in unsynced.after_sync() {
                if let Some(token) = completed_request(&effect) {
                    let is_first_completion = self.completed_requests.insert(token);
                    assert!(is_first_completion, "request {token} was completed twice");
                }

                match effect {
                    Effect::Install(meta) => self.install_snapshot(meta),
                    Effect::Apply(committed) => {
                        let index = committed.entry.id.index;
                        let is_in_order = last_applied.is_none_or(|previous| previous + 1 == index);
                        assert!(is_in_order, "entry {index} was applied out of order");
                        last_applied = Some(index);
                    }
                    Effect::StoreChunk(chunk) => inputs.push(random_store_result(rng, &chunk)),
                    Effect::Refuse(_, refusal) => refusals.push(refusal),
                    Effect::Step(input @ Input::Persisted { .. }) => match &mut self.delayed_syncs {
                        Some(delayed_syncs) => delayed_syncs.push(input),
                        None => inputs.push(input),
                    },
                    Effect::Step(input) => inputs.push(input),
                    _ => {}
                }
            }
        }
        refusals
    }

    fn install_snapshot(&mut self, meta: SnapshotMeta) {
        if self.disk.base != meta.last {
            self.disk.compact(meta.last, meta.sum);
        }
        self.snapshot = Some(meta);
    }

    fn delay_syncs(&mut self) {
        if self.delayed_syncs.is_none() {
            self.delayed_syncs = Some(Vec::new());
        }
    }

    fn finish_syncs(&mut self, rng: &mut Random) {
        let inputs = self.delayed_syncs.take().unwrap_or_default();
        self.step(rng, inputs);
    }

    /// Takes a snapshot at a random committed index. Does nothing if the current snapshot covers all committed entries.
    fn take_snapshot(&mut self, rng: &mut Random) {
        self.finish_syncs(rng);
        let base = self.raft.log().base().index;
        let commit = self.raft.commit_index();
        if commit == base {
            return;
        }

        let index = base + 1 + rng.below(commit - base);
        let last = self.raft.log().id(index).expect("a committed entry must be in the log");
        let meta = SnapshotMeta { last, sum: self.raft.log().checksum(index), bytes: 10, crc: index as u32 };
        assert!(!self.raft.opening_records(index).is_empty());

        self.disk.compact(last, meta.sum);
        let older_snapshot = self.snapshot.replace(meta);
        self.step(rng, vec![Input::SnapshotMade { meta }]);

        // Report the previous snapshot again, to imitate a late notification. The node must ignore it.
        if let Some(older_meta) = older_snapshot {
            self.step(rng, vec![Input::SnapshotMade { meta: older_meta }]);
        }
        assert_eq!((self.raft.log().base(), self.raft.snapshot()), (last, Some(meta)));
    }
}

/// Returns the token of the client request that `effect` answers, if any.
fn completed_request(effect: &Effect) -> Option<Token> {
    match effect {
        Effect::Refuse(token, _) | Effect::Serve(token) => Some(*token),
        Effect::Apply(Committed { token, .. }) => *token,
        _ => None,
    }
}

fn random_input(rng: &mut Random, node: &TestNode, token: Token) -> Input {
    let peer = if rng.one_in(2) { NODE_2 } else { NODE_3 };
    let hello = random_hello(rng, peer);
    match rng.below(20) {
        0 if rng.one_in(3) => Input::HungUp { peer },
        0 => Input::Propose { token, command: append_command() },
        1 => Input::Read { token },
        2 => Input::Readmit { token, node: NodeId(rng.below(5)) },
        3 => Input::Hello { hello },
        4 => Input::Peer { peer, state: PeerState::Connected, why: String::new().into() },
        5 | 6 => Input::HeartbeatDue,
        7 => Input::ElectionTimeout,
        _ => {
            let current_term = node.raft.current_term();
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
            hello.disk.since = entry_id(rng.below(9), 1);
        } else {
            hello.cluster = None;
        }
    }
    hello
}

fn random_body(rng: &mut Random, term: Term) -> Body {
    // Draw the values that several kinds of message share.
    let prev = random_entry_id(rng, term);
    let random_flag = rng.one_in(2);
    let voter = if random_flag { Some(DiskId(30)) } else { None };
    let snapshot_last = if prev.index == 0 || rng.one_in(2) { entry_id(4, term.max(1)) } else { prev };
    let snapshot_bytes = if rng.one_in(9) { MAX_NUMBER } else { 10 };
    let meta = SnapshotMeta { last: snapshot_last, sum: 7, bytes: snapshot_bytes, crc: snapshot_last.index as u32 };

    match rng.below(14) {
        0 => Body::PreVote { last: prev, voter },
        1 => Body::PreVoteReply { granted: random_flag },
        2 => Body::RequestVote { last: prev, voter },
        3 | 4 => Body::RequestVoteReply { granted: random_flag },
        5 => Body::Matched { index: random_number(rng), round: random_number(rng) % 3 },
        6 => Body::Rejected { prev, conflict: random_conflict(rng, term), round: random_number(rng) % 3 },
        7 => Body::InstallSnapshot { meta, offset: pick(rng, &[0, 0, 5, MAX_NUMBER]), data: "01234".into() },
        8 => Body::InstallSnapshot { meta, offset: 0, data: "0123456789".into() },
        9 => Body::SnapshotTaken { last: meta.last, crc: meta.crc, through: random_number(rng) },
        10 if rng.one_in(4) => Body::Refused { disk: DiskId(rng.below(3)) },
        13 => Body::TermIsOver,
        _ => {
            let entry_count = if term == 0 || prev.index == MAX_NUMBER { 0 } else { rng.below(5) };
            let entries = (1..=entry_count).map(|n| random_entry(rng, prev.index + n, term)).collect();
            let commit = random_number(rng);
            let round = random_number(rng);
            let sum = if rng.one_in(8) { Some(rng.below(3) as u32) } else { None };
            Body::AppendEntries { prev, commit, heartbeat: random_flag, round, entries, sum }
        }
    }
}

fn random_conflict(rng: &mut Random, max_term: Term) -> Conflict {
    let index = random_number(rng).max(1);
    match rng.below(max_term + 1) {
        0 => Conflict::Lacks(index),
        term => Conflict::Term(entry_id(index, term)),
    }
}

/// Returns a random result of storing a snapshot chunk: an error, a stored chunk, or a complete snapshot.
fn random_store_result(rng: &mut Random, chunk: &StoreChunk) -> Input {
    let meta = chunk.meta;
    let chunk_end = chunk.offset + chunk.data.len() as u64;
    let disk = Disk { id: random_replacement_disk(rng), since: entry_id(1 + rng.below(9), 1) };

    if rng.one_in(8) {
        Input::SnapshotBroken { meta, why: "so it is".to_owned() }
    } else if chunk_end < meta.bytes {
        Input::ChunkStored { meta, through: chunk_end }
    } else {
        let disks = [(NodeId(1 + rng.below(3)), disk)].into();
        let identity = Identity { cluster: Some(ClusterId(1)), disks };
        Input::SnapshotStored { meta, identity, goes_on: !rng.one_in(8) }
    }
}

fn random_entry(rng: &mut Random, index: u64, term: Term) -> Entry {
    let readmit = Command::Readmit { node: NodeId(1 + rng.below(4)), disk: random_replacement_disk(rng) };
    let command = if rng.one_in(6) { readmit } else { append_command() };
    Entry { id: entry_id(index, term), command }
}

fn random_entry_id(rng: &mut Random, max_term: Term) -> EntryId {
    let index = rng.below(12);
    if index == 0 || max_term == 0 {
        EntryId::ZERO
    } else if index == 11 {
        entry_id(MAX_NUMBER, max_term)
    } else {
        entry_id(index, 1 + rng.below(max_term))
    }
}

/// Returns one of three disk ids that differ from the nodes' original ids, which are 1 to 3.
fn random_replacement_disk(rng: &mut Random) -> DiskId {
    DiskId(30 + rng.below(3))
}

fn random_number(rng: &mut Random) -> u64 {
    if rng.one_in(20) { MAX_NUMBER } else { rng.below(12) }
}

fn append_command() -> Command {
    Command::Append { session: None, text: "x".into() }
}
