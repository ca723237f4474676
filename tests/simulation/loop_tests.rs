//! Tests how the raft loop schedules its I/O, in simulated clusters without random faults.
//!
//! A sync blocks the loop until it is done. Times are simulated microseconds, and a pair of times is a minimum and a
//! maximum.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::CheckMode;
use super::io::Operation;
use super::profile::{ELECTION_TIMEOUT, MS, Micros, Profile, between};
use super::trace::Trace;
use super::world::World;
use crate::event::EventKind;
use crate::node::inbox::Incoming;
use crate::node::limits::{GROUP_COMMIT_DELAY, GROUP_COMMIT_THRESHOLD};
use crate::raft::ready::Input;
use crate::session::change::Change;
use crate::test_util::quick_or_long;
use crate::text::random::Random;
use crate::types::EntryId;
use crate::wire::peer::decode;

/// The duration of a slow sync. It is chosen so that a leader that is silent for two syncs in a row exceeds the minimum
/// election timeout, which is 60 ms here. A real node's timers are 100 times longer, so for it this would be 3.1–3.5 s.
pub const SLOW_SYNC: (Micros, Micros) = (31 * MS, 35 * MS);
const GROUP_COMMIT_MICROS: Micros = GROUP_COMMIT_DELAY.as_micros() as Micros;
/// The index of the client that `idle_cluster` adds. It sends no requests, and serves only as a timer for `run_for`.
const IDLE_CLIENT: usize = 0;

fn idle_cluster(seed: u64) -> (World, usize) {
    let pre_vote = true;
    idle_cluster_with(seed, pre_vote)
}

/// Returns an idle cluster of three nodes, and the index of its leader.
pub fn idle_cluster_with(seed: u64, pre_vote: bool) -> (World, usize) {
    let mut rng = Random::from_seed(seed);
    let base = Profile::with_tcp_and_healthy_disks(Profile::generate(&mut rng), &mut rng);
    let profile = Profile {
        size: 3,
        pre_vote,
        uses_production_time: false,
        delay: (5, 50),
        sync_time: (5, 5),
        faults: vec![],
        ..base
    };

    let no_mutant = None;
    let mut world = World::with_profile(rng, profile, no_mutant, CheckMode::WhiteBox, Trace::unbounded());
    world.workload.stopped = true;
    world.add_production_client();

    let (_, max_election_timeout) = ELECTION_TIMEOUT;
    run_for(&mut world, 5 * max_election_timeout);
    let leader = world.leader().expect("no leader was elected");
    (world, leader)
}

pub fn run_for(world: &mut World, duration: Micros) {
    let end = world.now + duration;
    // Time jumps from one event to the next. Wake the idle client at `end`, so that it does not jump past that.
    world.schedule_client_wakeup(IDLE_CLIENT, duration);
    while world.now < end {
        world.step().unwrap();
    }
}

/// Sends an append request without a session to `node`, and then runs the cluster for `duration`.
fn append_and_run_for(world: &mut World, node: usize, duration: Micros) {
    let append = Change::Append(format!("at {}", world.now).into());
    world.inject_request(node, append.request(None));
    run_for(world, duration);
}

pub fn clear_trace(world: &mut World) {
    world.trace = Trace::unbounded();
}

#[test]
fn slow_syncs_do_not_depose_leader() {
    for seed in 0..quick_or_long(1, 4) {
        let (mut world, leader) = idle_cluster(seed);
        world.profile.sync_time = SLOW_SYNC;

        for _ in 0..200 {
            let pause = between(&mut world.rng, (MS, 60 * MS));
            append_and_run_for(&mut world, leader, pause);
            assert_eq!(world.leader(), Some(leader), "seed {seed}: the leader changed at {} µs", world.now);
        }
    }
}

#[test]
fn busy_leader_steps_down_if_it_receives_nothing() {
    let (mut world, leader) = idle_cluster(0);
    world.profile.sync_time = SLOW_SYNC;

    // Cut only the links towards the leader. The followers still receive its messages, so they start no election.
    for node in &world.nodes {
        world.network.cut(node.id, world.nodes[leader].id);
    }

    let (min_election_timeout, _) = ELECTION_TIMEOUT;
    let (_, max_sync_time) = SLOW_SYNC;
    let deadline = world.now + min_election_timeout + max_sync_time;
    while world.now < deadline {
        append_and_run_for(&mut world, leader, MS);
    }
    assert_ne!(world.leader(), Some(leader));
}

/// With group commit, a leader that has many clients delays appends briefly, so that one write and one sync serve a
/// whole batch of them.
#[test]
fn appends_that_arrive_during_a_group_commit_share_one_step() {
    // With few clients, the leader does not use group commit.
    assert_eq!(batch_sizes(0), [1; 7]);

    // With many clients, appends wait while an earlier entry is uncommitted, but for at most one delay:
    //
    //     arrival, in delays:   0.0   | 0.3  0.6  0.9  1.2 | 1.5  1.8
    //     written at:           0.0   | 1.3                | 2.5
    assert_eq!(batch_sizes(GROUP_COMMIT_THRESHOLD), [1, 4, 2]);
}

/// Cuts off the leader so that it cannot commit, and sends it seven appends at intervals of 30% of the group commit
/// delay. Returns the size of each batch that the leader writes. `extra_clients` is added to the leader's count of
/// clients.
fn batch_sizes(extra_clients: usize) -> Vec<u64> {
    let (mut world, leader) = idle_cluster(0);
    world.nodes[leader].replica_mut().unwrap().io.extra_clients = extra_clients;
    // The leader updates its count of clients only when it replies, so let it reply once.
    append_and_run_for(&mut world, leader, 10 * GROUP_COMMIT_MICROS);

    // Cut all links.
    world.network.keep_only_links(|_, _| false);
    clear_trace(&mut world);
    for _ in 0..7 {
        append_and_run_for(&mut world, leader, GROUP_COMMIT_MICROS * 3 / 10);
    }
    run_for(&mut world, GROUP_COMMIT_MICROS);

    // The events of one batch share a timestamp, so group them by timestamp and add up their entry counts.
    let mut sizes_by_time = BTreeMap::new();
    for event in world.trace.events() {
        if let EventKind::Append { span, .. } = &event.kind {
            *sizes_by_time.entry(event.at).or_default() += span.count();
        }
    }
    sizes_by_time.into_values().collect()
}

#[test]
fn busy_follower_redirects_an_append_within_two_syncs() {
    let (mut world, leader) = idle_cluster(0);
    let follower = (leader + 1) % 3;

    // Make the follower start a slow sync.
    world.nodes[follower].slow_disk_until = Micros::MAX;
    append_and_run_for(&mut world, leader, MS);

    // Send one append to the follower, and keep it busy with entries from the leader.
    clear_trace(&mut world);
    append_and_run_for(&mut world, follower, MS);
    for _ in 0..100 {
        append_and_run_for(&mut world, leader, 10 * MS);
    }

    let events: Vec<_> = world.trace.events().filter(|event| event.node == world.nodes[follower].id).collect();
    let redirect_position = events
        .iter()
        .position(|event| event.to_string().contains("redirected"))
        .expect("the follower logged no redirect");

    // The follower logs its new entries once per sync, all with the same timestamp. So distinct timestamps count syncs.
    let appends = events[..redirect_position].iter().filter(|event| matches!(event.kind, EventKind::Append { .. }));
    let sync_times: BTreeSet<_> = appends.map(|event| event.at).collect();
    assert_eq!(sync_times.len(), 2);
}

#[test]
fn corrupt_snapshot_is_replaced_once_the_disk_has_room() {
    let (mut world, leader) = idle_cluster(0);
    let current_snapshot = |world: &World| world.disks[leader].newest_snapshot().map(|file| (file.number, file.meta));

    // Let the leader take a snapshot.
    world.profile.snapshot_time = (0, 0);
    world.profile.eager_snapshots = true;
    append_and_run_for(&mut world, leader, 50 * MS);
    world.profile.eager_snapshots = false;
    let (file_number, meta) = current_snapshot(&world).expect("the leader took no snapshot");

    // Tell the leader that its snapshot is unreadable, and make every snapshot operation fail (1000 per mille), as on a
    // full disk. The test appends no more entries, so only the repair can trigger a new snapshot.
    world.profile.snapshot_failure_rate = 1000;
    world.nodes[leader].push_to_inbox(Incoming::SnapshotUnreadable(meta));
    run_for(&mut world, 1000 * MS);

    // The delay between attempts starts at 100 ms and doubles. That allows four attempts: at 0, 100, 300 and 700 ms.
    assert!(
        world.disks[leader].last_file_number() <= file_number + 4,
        "too many new log files: each snapshot attempt adds one, so the retries must back off"
    );
    assert_eq!(current_snapshot(&world), Some((file_number, meta)));

    // The disk has room again.
    world.profile.snapshot_failure_rate = 0;
    run_for(&mut world, 1000 * MS);
    assert!(
        current_snapshot(&world).is_some_and(|(new_file_number, _)| new_file_number > file_number),
        "the corrupt snapshot was not replaced"
    );
}

#[test]
fn reply_leaves_before_the_hello_that_its_step_has_changed() {
    let (mut world, leader) = idle_cluster(0);
    let follower = (leader + 1) % 3;
    world.wipe_disk(follower);
    world.start_node(follower).unwrap();
    let old_hello = world.disks[follower].hello();

    let (node, disk) = (old_hello.node, old_hello.disk.id);
    let readmission = format!(
        "append-entries term=9 prev=0@0 commit=1 heartbeat=no round=0 entries=1 1@9 readmit {node} disk={disk}"
    );
    let input = Input::Message { from: world.disks[leader].hello(), message: decode(&readmission).unwrap() };
    world.nodes[follower].push_to_inbox(Incoming::Input(input));
    let process = world.nodes[follower].process.as_mut().unwrap();
    process.run_once().unwrap();

    let io = &process.replica.io;
    let mut hellos_of_messages = Vec::new();
    for operation in &io.operations {
        if let Operation::Send { from, .. } = operation {
            hellos_of_messages.push(*from);
        }
    }
    assert_eq!(hellos_of_messages, [old_hello]);
    assert_eq!(io.hello.unwrap().disk.readmitted_by, EntryId::new(1, 9));
}
