//! The nodes of a story are honest. A message that can be read but that no node would send must do no harm, either.
//! Both peers of node_1 send everything that the wire allows, at random, with disks that come and go, snapshots that
//! are made and sent, and restarts. These tests call the algorithm directly, as a user of the library does.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::effort::case_count;
use crate::event::PeerState;
use crate::raft::ready::{Committed, Effect, Input, Refusal};
use crate::raft::rules::Paper;
use crate::raft::{Config, Raft};
use crate::text::random::Random;
use crate::types::message::{Body, Conflict, Message, StoreChunk};
use crate::types::{
    ClusterId, Command, Disk, DiskId, Entry, EntryId, Hello, Identity, KeyWrite, MAX_NUMBER, MAX_VALUES, NodeId,
    Persistent, Role, SnapshotMeta, Term, Token, WriteKind,
};

const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

fn id(index: u64, term: Term) -> EntryId {
    EntryId::new(index, term)
}

fn hello(node: NodeId, disk: DiskId) -> Hello {
    Hello { node, size: 3, cluster: Some(ClusterId(1)), disk: Disk { id: disk, since: EntryId::ZERO } }
}

fn from_node_2(body: Body) -> Input {
    Input::Message { from: hello(TWO, DiskId(2)), message: Message { term: 1, body } }
}

/// A node, its disk as a start after a crash would read it, and the snapshot on it.
struct Life {
    raft: Raft,
    now: Duration,
    disk: Persistent,
    snapshot: Option<SnapshotMeta>,
    config: Config,
    /// The requests that have a result.
    answered: BTreeSet<Token>,
    /// If set, it collects the reports of finished syncs, which a caller with a disk thread would deliver later.
    late_syncs: Option<Vec<Input>>,
}

impl Life {
    fn new(pre_vote: bool) -> Life {
        let config = Config {
            id: NodeId(1),
            size: 3,
            disk: DiskId(1),
            new_disk: true,
            pre_vote,
            election_timeout: (Duration::from_secs(6), Duration::from_secs(10)),
            heartbeat_interval: Duration::from_secs(2),
            settings: String::new().into(),
            rules: &Paper,
        };
        let raft = Raft::new(config.clone(), Persistent::default(), None, Duration::ZERO).0;
        Life {
            raft,
            now: Duration::ZERO,
            disk: Persistent::default(),
            snapshot: None,
            config,
            answered: BTreeSet::new(),
            late_syncs: None,
        }
    }

    fn leader(random: &mut Random) -> Life {
        let mut life = Life::new(false);
        life.act(random, vec![Input::ElectionTimeout]);
        life.act(random, vec![from_node_2(Body::RequestVoteReply { granted: true })]);
        assert_eq!(life.raft.role(), Role::Leader);
        life
    }

    fn restart(&mut self) {
        self.late_syncs = None;
        self.raft = Raft::new(self.config.clone(), self.disk.clone(), self.snapshot, self.now).0;
        assert_eq!(self.raft.log().last(), self.disk.last());
    }

    /// Carries out all that the step wants. Returns what became of the refused requests.
    fn act(&mut self, random: &mut Random, mut inputs: Vec<Input>) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        while !inputs.is_empty() {
            let (_, unsynced) = self.raft.step(self.now, std::mem::take(&mut inputs)).split_at_sync();
            for record in unsynced.batch().iter().flat_map(|batch| &batch.records) {
                self.disk.apply(record.clone()).expect("what is written can be read");
            }
            let mut applied = None;
            for effect in unsynced.after_sync() {
                if let Effect::Refuse(token, _)
                | Effect::Serve(token)
                | Effect::Apply(Committed { token: Some(token), .. }) = effect
                {
                    assert!(self.answered.insert(token), "request {token} has a second result");
                }
                match effect {
                    Effect::Install(meta) => {
                        if self.disk.base != meta.last {
                            self.disk.compact(meta.last, meta.sum);
                        }
                        self.snapshot = Some(meta);
                    }
                    Effect::Apply(committed) => {
                        let index = committed.entry.id.index;
                        assert!(applied.replace(index).is_none_or(|before| before + 1 == index), "{index}");
                    }
                    Effect::StoreChunk(chunk) => inputs.push(stored(random, &chunk)),
                    Effect::Refuse(_, refusal) => refusals.push(refusal),
                    Effect::Step(input @ Input::Persisted { .. }) => {
                        self.late_syncs.as_mut().unwrap_or(&mut inputs).push(input)
                    }
                    Effect::Step(input) => inputs.push(input),
                    _ => {}
                }
            }
        }
        refusals
    }

    fn finish_syncs(&mut self, random: &mut Random) {
        let inputs = self.late_syncs.take().unwrap_or_default();
        self.act(random, inputs);
    }

    /// Makes a snapshot of what is committed, if it has anything new.
    fn compact(&mut self, random: &mut Random) {
        self.finish_syncs(random);
        let (base, commit) = (self.raft.log().base().index, self.raft.commit_index());
        if commit == base {
            return;
        }
        let index = base + 1 + random.below(commit - base);
        let last = self.raft.log().id(index).expect("it is committed");
        let meta = SnapshotMeta { last, sum: self.raft.log().checksum(index), bytes: 10, crc: index as u32 };
        assert!(!self.raft.opening_records(index).is_empty());
        self.disk.compact(last, meta.sum);
        let older = self.snapshot.replace(meta);
        self.act(random, vec![Input::SnapshotMade { meta }]);
        // The report about an older one may come late.
        self.act(random, older.map(|meta| Input::SnapshotMade { meta }).into_iter().collect());
        assert_eq!((self.raft.log().base(), self.raft.snapshot()), (last, Some(meta)));
    }
}

/// A piece of a snapshot is stored, or the snapshot is whole, or broken.
fn stored(random: &mut Random, chunk: &StoreChunk) -> Input {
    let (meta, through) = (chunk.meta, chunk.offset + chunk.data.len() as u64);
    let disk = Disk { id: DiskId(30 + random.below(3)), since: id(1 + random.below(9), 1) };
    match random.below(8) {
        0 => Input::SnapshotBroken { meta, why: "so it is".to_owned() },
        _ if through < meta.bytes => Input::ChunkStored { meta, through },
        _ => {
            let disks = [(NodeId(1 + random.below(3)), disk)].into();
            let identity = Identity { cluster: Some(ClusterId(1)), disks };
            Input::SnapshotStored { meta, identity, goes_on: !random.one_in(8) }
        }
    }
}

fn place(random: &mut Random, term: Term) -> EntryId {
    match (random.below(12), term) {
        (0, _) | (_, 0) => EntryId::ZERO,
        (11, _) => id(MAX_NUMBER, term),
        (index, _) => id(index, 1 + random.below(term)),
    }
}

fn some_number(random: &mut Random) -> u64 {
    if random.one_in(20) { MAX_NUMBER } else { random.below(12) }
}

fn proposal() -> Command {
    Command::Append { session: None, text: "x".into() }
}

fn some_entry(random: &mut Random, index: u64, term: Term) -> Entry {
    let readmit = Command::Readmit { node: NodeId(1 + random.below(4)), disk: DiskId(30 + random.below(3)) };
    match random.one_in(6) {
        true => Entry { id: id(index, term), command: readmit },
        false => Entry { id: id(index, term), command: proposal() },
    }
}

fn some_body(random: &mut Random, term: Term) -> Body {
    let (prev, flag) = (place(random, term), random.one_in(2));
    let last = if prev.index == 0 || random.one_in(2) { id(4, term.max(1)) } else { prev };
    let meta =
        SnapshotMeta { last, sum: 7, bytes: if random.one_in(9) { MAX_NUMBER } else { 10 }, crc: last.index as u32 };
    match random.below(14) {
        0 => Body::PreVote { last: prev, voter: flag.then_some(DiskId(30)) },
        1 => Body::PreVoteReply { granted: flag },
        2 => Body::RequestVote { last: prev, voter: flag.then_some(DiskId(30)) },
        3 | 4 => Body::RequestVoteReply { granted: flag },
        5 => Body::Matched { index: some_number(random), round: some_number(random) % 3 },
        6 => {
            let index = some_number(random).max(1);
            let conflict = match random.below(term + 1) {
                0 => Conflict::Lacks(index),
                term => Conflict::Term(id(index, term)),
            };
            Body::Rejected { prev, conflict, round: some_number(random) % 3 }
        }
        7 => Body::InstallSnapshot {
            meta,
            offset: [0, 0, 5, MAX_NUMBER][random.below(4) as usize],
            data: "01234".into(),
        },
        8 => Body::InstallSnapshot { meta, offset: 0, data: "0123456789".into() },
        9 => Body::SnapshotTaken { last, crc: last.index as u32, through: some_number(random) },
        13 => Body::TermIsOver,
        10 if random.one_in(4) => Body::Refused { disk: DiskId(random.below(3)) },
        _ => {
            let most = if term == 0 || prev.index == MAX_NUMBER { 0 } else { random.below(5) };
            let entries = (1..=most).map(|n| some_entry(random, prev.index + n, term)).collect();
            let (commit, round) = (some_number(random), some_number(random));
            let sum = random.one_in(8).then(|| random.below(3) as u32);
            Body::AppendEntries { prev, commit, heartbeat: flag, round, entries, sum }
        }
    }
}

fn some_input(random: &mut Random, life: &Life, token: u64) -> Input {
    let newest = life.raft.current_term();
    let from = if random.one_in(2) { TWO } else { THREE };
    let disk = if random.one_in(8) { DiskId(30 + random.below(3)) } else { DiskId(from.0) };
    let mut hello = hello(from, disk);
    if random.one_in(8) {
        hello.cluster = (!random.one_in(3)).then_some(ClusterId(random.below(3)));
        hello.disk.since = if hello.cluster.is_some() { id(random.below(9), 1) } else { EntryId::ZERO };
    }
    match random.below(20) {
        0 if random.one_in(3) => Input::HungUp { peer: from },
        0 => Input::Propose { token, command: proposal() },
        1 => Input::Read { token },
        2 => Input::Readmit { token, node: NodeId(random.below(5)) },
        3 => Input::Hello { hello },
        4 => Input::Peer { peer: from, state: PeerState::Connected, why: String::new().into() },
        5 | 6 => Input::HeartbeatDue,
        7 => Input::ElectionTimeout,
        _ => {
            let term = if random.one_in(20) { newest + 1 } else { newest };
            Input::Message { from: hello, message: Message { term, body: some_body(random, term) } }
        }
    }
}

#[test]
fn whatever_a_peer_says_nothing_panics() {
    let lives = case_count(325);
    let (mut led, mut installed, mut made) = (0, 0, 0);
    for seed in 0..lives {
        let mut random = Random::from_seed(seed);
        let mut life = Life::new(random.one_in(2));
        for token in 0..200 {
            life.now += random.duration(Duration::ZERO, Duration::from_secs(1));
            let base = life.raft.log().base();
            match random.below(60) {
                0 => life.restart(),
                1 | 2 => {
                    life.compact(&mut random);
                    made += u64::from(life.raft.log().base() > base);
                    continue;
                }
                3..6 => _ = life.late_syncs.get_or_insert_default(),
                6..18 => life.finish_syncs(&mut random),
                _ => {}
            }
            let inputs = (0..=random.below(3)).map(|n| some_input(&mut random, &life, 10 * token + n)).collect();
            life.act(&mut random, inputs);
            led += u64::from(life.raft.role() == Role::Leader);
            installed += u64::from(life.raft.log().base() > base);
        }
    }
    // The runs have reached the important places.
    let reached = led > 2 * lives && installed > lives && made > lives / 5;
    assert!(reached, "{lives} lives: led {led}, installed {installed}, made {made}");
}

/// What waits for a majority is limited by its memory, not by its text: a thousand empty strings take 48 KiB.
#[test]
fn a_leader_without_a_majority_refuses_more_than_it_can_hold() {
    let mut random = Random::from_seed(0);
    let mut life = Life::leader(&mut random);
    let write = KeyWrite { kind: WriteKind::Put, key: "a".into(), values: vec!["".into(); MAX_VALUES], plain: false };
    let command = Command::Write { session: None, write: write.into() };
    let puts = (1..=2_000).map(|token| Input::Propose { token, command: command.clone() }).collect();
    let refusals = life.act(&mut random, puts);
    assert!(refusals.len() > 600 && refusals.iter().all(|why| *why == Refusal::Busy), "{}", refusals.len());
}

/// The raft loop blocks during a sync, but a user of the library may sync in another thread (thesis §10.2.1).
#[test]
fn leader_counts_its_own_copy_only_once_it_is_durable() {
    let mut random = Random::from_seed(0);
    let mut life = Life::leader(&mut random);
    let durable = life.raft.log().last().index;
    life.act(&mut random, vec![from_node_2(Body::Matched { index: durable, round: 0 })]);
    life.late_syncs = Some(Vec::new());
    for token in [1, 2] {
        life.act(&mut random, vec![Input::Propose { token, command: proposal() }]);
    }
    life.act(&mut random, vec![from_node_2(Body::Matched { index: durable + 2, round: 0 })]);
    let mut commits = vec![life.raft.commit_index()];
    for synced in life.late_syncs.take().unwrap() {
        life.act(&mut random, vec![synced]);
        commits.push(life.raft.commit_index());
    }
    assert_eq!(commits, [durable, durable + 1, durable + 2]);
}
