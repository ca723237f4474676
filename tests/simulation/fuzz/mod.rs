//! Fuzzes one node with well-formed messages that no correct peer would send. The node must not panic.
//!
//! The node under test is node_1 of a three-node cluster. Its two peers send random messages (`random_inputs.rs`).
//! Meanwhile node_1 restarts, takes snapshots and receives snapshots. The tests call `Raft` directly, through a
//! [`TestNode`], without a simulated cluster.
//!
//! The first test is the fuzzer. The others use the same [`TestNode`] for specific edge cases.

mod random_inputs;
mod test_node;

use std::time::Duration;

use self::random_inputs::random_input;
use self::test_node::{TestNode, default_config};
use crate::raft::Config;
use crate::raft::ready::{Effect, Input, Refusal};
use crate::test_util::case_count;
use crate::text::random::Random;
use crate::types::message::{Body, Message};
use crate::types::{
    ClusterId, Command, Disk, DiskId, EntryId, Hello, Index, KeyWrite, MAX_NUMBER, MAX_VALUES, NodeId, Role,
    SnapshotMeta, WriteKind,
};

const NODE_2: NodeId = NodeId(2);
const NODE_3: NodeId = NodeId(3);
/// The checksum of made-up logs and snapshots.
const ANY_CHECKSUM: u32 = 7;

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
    assert!(
        steps_as_leader > 2 * run_count && snapshots_installed > run_count && snapshots_taken > run_count / 5,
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

        // Each new snapshot raises the log's base.
        let old_base = node.raft.log().base();

        // Of 60 steps, 1 restarts the node, 2 only take a snapshot, 3 start to delay syncs, and 12 finish them.
        match rng.below(60) {
            0 => node.restart(),
            1 | 2 => {
                node.take_snapshot(&mut rng);
                if node.raft.log().base() > old_base {
                    coverage.snapshots_taken += 1;
                }
                // Skip the rest, which would count the new base as an installed snapshot.
                continue;
            }
            3..6 => node.delay_syncs(),
            6..18 => node.finish_syncs(&mut rng),
            _ => {}
        }

        // Deliver one to three inputs. If an input is a client's request, its token identifies it.
        let input_count = 1 + rng.below(3);
        let mut inputs = Vec::new();
        for n in 0..input_count {
            let unique_token = 10 * step_number + n;
            inputs.push(random_input(&mut rng, node.raft.current_term(), unique_token));
        }
        node.step(&mut rng, inputs);

        if node.raft.role() == Role::Leader {
            coverage.steps_as_leader += 1;
        }
        if node.raft.log().base() > old_base {
            coverage.snapshots_installed += 1;
        }
    }
}

/// No index may exceed `MAX_NUMBER`. A snapshot lets a log skip indexes, so a single message could use them all up. A
/// node therefore rejects a snapshot that ends beyond half of `MAX_NUMBER`, which leaves the other half for entries.
#[test]
fn snapshot_is_rejected_if_it_leaves_too_few_indexes() {
    for (index, is_accepted) in [(MAX_NUMBER / 2, true), (MAX_NUMBER / 2 + 1, false), (MAX_NUMBER, false)] {
        // The limit must not rise with the node's own index, or a series of snapshots could still exhaust the indexes.
        for own_index in [1, MAX_NUMBER / 2 - 1] {
            // The first chunk has the snapshot's last index in `meta`. Its data does not matter.
            let meta = made_up_snapshot(index);
            let chunk = message_from_node_2(Body::InstallSnapshot { meta, offset: 0, data: "語".into() });
            let mut node = TestNode::with_snapshot(own_index);

            let is_stored = node.effects_of(chunk).iter().any(|effect| matches!(effect, Effect::StoreChunk(_)));
            assert_eq!(is_stored, is_accepted, "a snapshot through {index}, at a node with {own_index} entries");
        }
    }
}

/// Earlier releases accepted a snapshot at any index, so a node may find a huge one on its disk. A new leader must
/// append an entry, which needs a free index.
#[test]
fn node_with_a_huge_stored_snapshot_leads_only_if_an_index_is_left() {
    for (index, role) in [(MAX_NUMBER - 10, Role::Leader), (MAX_NUMBER, Role::Follower)] {
        let mut node = TestNode::with_snapshot(index);
        let mut rng = Random::from_seed(0);
        let next_term = 2;
        node.time_out_and_get_vote(&mut rng, next_term);
        assert_eq!(node.raft.role(), role);
    }
}

/// A leader keeps at most 64 MiB of uncommitted entries, measured by memory use rather than by text length. Each write
/// here has 1,024 empty strings, and each string counts as 64 bytes (`VALUE_BYTES`). That is 64 KiB per write, so only
/// about half of the 2,000 writes fit.
#[test]
fn leader_without_majority_limits_uncommitted_memory() {
    let mut rng = Random::from_seed(0);
    let mut node = TestNode::new_leader(&mut rng);

    let write =
        KeyWrite { kind: WriteKind::Put, key: "a".into(), values: vec!["".into(); MAX_VALUES], legacy_quoting: false };
    let command = Command::Write { session: None, write: write.into() };
    let puts = (1..=2_000).map(|token| Input::Propose { token, command: command.clone() }).collect();

    let refusals: Vec<Refusal> = node.step(&mut rng, puts);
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

    // Node 2 acknowledges the leader's first entry, which commits it.
    node.step(&mut rng, vec![ack_from_node_2(durable_index)]);

    // Node 2 acknowledges two entries that the leader has not synced yet.
    node.delay_syncs();
    for token in [1, 2] {
        node.step(&mut rng, vec![Input::Propose { token, command: append_command() }]);
    }
    node.step(&mut rng, vec![ack_from_node_2(durable_index + 2)]);

    // Each of the leader's two syncs now commits one entry.
    let mut commit_indexes = vec![node.raft.commit_index()];
    for sync_completion in node.stop_delaying_syncs() {
        node.step(&mut rng, vec![sync_completion]);
        commit_indexes.push(node.raft.commit_index());
    }
    assert_eq!(commit_indexes, [durable_index, durable_index + 1, durable_index + 2]);
}

/// Returns the handshake that `node` sends if `disk` is the id of its data directory.
fn hello(node: NodeId, disk: DiskId) -> Hello {
    Hello { node, size: 3, cluster: Some(ClusterId(1)), disk: Disk { id: disk, readmitted_by: EntryId::ZERO } }
}

fn message_from_node_2(body: Body) -> Input {
    Input::Message { from: hello(NODE_2, DiskId(2)), message: Message { term: 1, body } }
}

/// Returns a successful reply to AppendEntries. `round` is a counter that the leader increments for reads
/// and after some rejections, so it stays 0 here.
fn ack_from_node_2(index: Index) -> Input {
    message_from_node_2(Body::Matched { index, round: 0 })
}

/// Describes a 10-byte snapshot that ends in term 1. `checksum` is the checksum of the log, and `crc` that of the file.
fn made_up_snapshot(last_index: Index) -> SnapshotMeta {
    SnapshotMeta { last: EntryId::new(last_index, 1), checksum: ANY_CHECKSUM, bytes: 10, crc: ANY_CHECKSUM }
}

fn append_command() -> Command {
    Command::Append { session: None, text: "x".into() }
}
