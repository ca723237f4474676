//! Runs one `Raft` without threads, files or a network, so that a test can feed it any input.
//!
//! `Raft::step` does no I/O. It returns records to write to disk, and effects to perform afterwards. [`TestNode`]
//! applies the records to a disk in memory, and asserts that records and effects are valid.

use std::collections::BTreeSet;
use std::time::Duration;

use super::random_inputs::random_store_result;
use super::{NODE_2, hello, made_up_snapshot};
use crate::raft::ready::{Committed, Effect, Input, Refusal};
use crate::raft::rules::Paper;
use crate::raft::{Config, Raft};
use crate::text::random::Random;
use crate::types::message::{Body, Message};
use crate::types::{DiskId, MAX_NUMBER, NodeId, Persistent, Record, Role, SnapshotMeta, Term, Token};

/// A node, with the persistent state and the snapshot that it would recover after a crash.
pub struct TestNode {
    pub raft: Raft,
    pub now: Duration,
    disk: Persistent,
    snapshot: Option<SnapshotMeta>,
    config: Config,
    /// The clients' requests that the node has answered. A token identifies a request.
    completed_requests: BTreeSet<Token>,
    /// If `Some`, the `Input::Persisted` notifications wait here until `finish_syncs`. This imitates a separate disk
    /// thread.
    delayed_syncs: Option<Vec<Input>>,
}

pub fn default_config() -> Config {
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
    pub fn new(config: Config) -> TestNode {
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

    pub fn new_leader(rng: &mut Random) -> TestNode {
        let mut node = TestNode::new(default_config());
        let first_term = 1;
        node.time_out_and_get_vote(rng, first_term);
        assert_eq!(node.raft.role(), Role::Leader);
        node
    }

    /// Fires the election timer, and delivers the vote of node_2 in `term`. Assumes that pre-vote is off.
    pub fn time_out_and_get_vote(&mut self, rng: &mut Random, term: Term) {
        self.step(rng, vec![Input::ElectionTimeout]);
        let message = Message { term, body: Body::RequestVoteReply { granted: true } };
        self.step(rng, vec![Input::Message { from: hello(NODE_2, DiskId(2)), message }]);
    }

    /// Returns a node that has started in term 1, with a snapshot through `index`.
    pub fn with_snapshot(index: u64) -> TestNode {
        let mut node = TestNode::new(default_config());
        let meta = made_up_snapshot(index);
        node.disk.apply(Record::Vote { term: 1, voted_for: None }).expect("a valid record");
        node.disk.apply(Record::Base { id: meta.last, checksum: meta.checksum }).expect("a valid record");
        node.snapshot = Some(meta);
        node.restart();
        node
    }

    pub fn restart(&mut self) {
        self.delayed_syncs = None;
        let (raft, _) = Raft::new(self.config.clone(), self.disk.clone(), self.snapshot, self.now);
        self.raft = raft;
        assert_eq!(self.raft.log().last(), self.disk.last());
    }

    /// Feeds the inputs to the node, and then any inputs that its effects produce. Messages, timers and log lines are
    /// dropped. Returns the reasons for refused requests.
    pub fn step(&mut self, rng: &mut Random, mut inputs: Vec<Input>) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        while !inputs.is_empty() {
            let current_inputs = std::mem::take(&mut inputs);
            let (_early_messages, unsynced) = self.raft.step(self.now, current_inputs).split_at_sync();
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
                    // `Step` asks to be called again with this input. `Persisted` reports that the records are synced.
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

    /// Feeds one input to the node, and returns the effects without performing them.
    pub fn effects_of(&mut self, input: Input) -> Vec<Effect> {
        let (_early_messages, unsynced) = self.raft.step(self.now, vec![input]).split_at_sync();
        unsynced.after_sync().collect()
    }

    fn install_snapshot(&mut self, meta: SnapshotMeta) {
        // If the log lacked the snapshot's last entry, this step's records have already replaced the whole log.
        if self.disk.base != meta.last {
            self.disk.compact(meta.last, meta.checksum);
        }
        self.snapshot = Some(meta);
    }

    pub fn delay_syncs(&mut self) {
        if self.delayed_syncs.is_none() {
            self.delayed_syncs = Some(Vec::new());
        }
    }

    /// Returns the notifications that have been delayed so far. The caller must deliver them.
    pub fn stop_delaying_syncs(&mut self) -> Vec<Input> {
        self.delayed_syncs.take().unwrap_or_default()
    }

    pub fn finish_syncs(&mut self, rng: &mut Random) {
        let inputs = self.stop_delaying_syncs();
        self.step(rng, inputs);
    }

    /// Takes a snapshot at a random committed index. Does nothing if the current snapshot covers all committed entries.
    pub fn take_snapshot(&mut self, rng: &mut Random) {
        self.finish_syncs(rng);
        let base = self.raft.log().base().index;
        let commit = self.raft.commit_index();
        if commit == base {
            return;
        }

        let index = base + 1 + rng.below(commit - base);
        let last = self.raft.log().id(index).expect("a committed entry must be in the log");
        let meta = SnapshotMeta { last, checksum: self.raft.log().checksum(index), bytes: 10, crc: index as u32 };

        // A real node would now start a new log file with these records. Building them must not panic.
        assert!(!self.raft.opening_records(index).is_empty());

        self.disk.compact(last, meta.checksum);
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
        Effect::Refuse(token, _) | Effect::ServeRead(token) => Some(*token),
        Effect::Apply(Committed { token, .. }) => *token,
        _ => None,
    }
}
