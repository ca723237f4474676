//! Tests when a leader without check-quorum fails an append that waits only while a majority answers. The tests read
//! the log output, where each failure has a CLIENT line. Times are simulated microseconds.

use super::loop_tests::{SLOW_SYNC, clear_trace, idle_cluster_with, run_for};
use super::profile::{ELECTION_TIMEOUT, HEARTBEAT_INTERVAL, MS, Micros, between};
use super::world::World;
use crate::event::EventKind;
use crate::node::inbox::Incoming;
use crate::node::raft_loop::io::Time;
use crate::requests::WaitLimit;
use crate::wire::client::Request;

const MIN_ELECTION_TIMEOUT: Micros = ELECTION_TIMEOUT.0;

fn idle_cluster(seed: u64) -> (World, usize) {
    let pre_vote = false;
    let (mut world, leader) = idle_cluster_with(seed, pre_vote);
    clear_trace(&mut world);
    (world, leader)
}

fn append(world: &mut World, node: usize, text: &str) {
    let request = Request::Append { session: None, text: text.into() };
    let reply_to = world.discarded_reply(node);
    let wait_limit = WaitLimit::WhileMajorityAnswers;
    world.nodes[node].push_to_inbox(Incoming::Request { request, reply_to, wait_limit });
    world.poll_node(node).unwrap();
}

/// The followers still get heartbeats, so they start no election.
fn cut_replies(world: &mut World, leader: usize) {
    for node in &world.nodes {
        world.network.cut(node.id, world.nodes[leader].id);
    }
}

fn client_lines(world: &World) -> Vec<String> {
    let events = world.trace.events().filter(|event| matches!(event.kind, EventKind::Client { .. }));
    events.map(|event| event.to_string()).collect()
}

fn count_lines(world: &World, part: &str) -> usize {
    world.trace.events().filter(|event| event.to_string().contains(part)).count()
}

/// Returns how many nodes have committed the string.
fn commit_count(world: &World, text: &str) -> usize {
    let commits = world.trace.events().filter(|event| matches!(event.kind, EventKind::Commit { .. }));
    commits.filter(|event| event.to_string().contains(&format!("\"{text}\""))).count()
}

#[test]
fn append_fails_after_an_election_timeout_without_replies() {
    let (mut world, leader) = idle_cluster(0);
    cut_replies(&mut world, leader);

    run_for(&mut world, HEARTBEAT_INTERVAL);
    append(&mut world, leader, "früh");
    run_for(&mut world, MIN_ELECTION_TIMEOUT);
    append(&mut world, leader, "spät");
    run_for(&mut world, MS);

    let [first, second] = &client_lines(&world)[..] else { panic!("{}", world.trace.format_lines()) };
    assert!(first.ends_with("append \"früh\" answered unknown: no majority has answered for 0.060 s"), "{first}");
    assert!(second.contains("append \"spät\" refused: no majority has answered for "), "{second}");
    assert_eq!(world.leader(), Some(leader));

    world.network.heal();
    run_for(&mut world, 2 * HEARTBEAT_INTERVAL);
    append(&mut world, leader, "wieder");
    run_for(&mut world, MS);

    assert_eq!(client_lines(&world).len(), 2);
    assert_eq!(["früh", "spät", "wieder"].map(|text| commit_count(&world, text)), [3, 0, 3]);
}

#[test]
fn append_outlasts_the_election_timeout_on_slow_links() {
    let (mut world, leader) = idle_cluster(0);

    // The delay grows in small steps, so that the replies never pause for long.
    for delay in (0..=3 * MIN_ELECTION_TIMEOUT).step_by(10 * MS as usize) {
        for follower in 0..3 {
            world.network.set_extra_delay(follower, leader, 0..Micros::MAX, delay);
        }
        run_for(&mut world, HEARTBEAT_INTERVAL);
    }

    append(&mut world, leader, "langsam");
    run_for(&mut world, 2 * MIN_ELECTION_TIMEOUT);
    assert_eq!(commit_count(&world, "langsam"), 0, "the link is not slow");
    run_for(&mut world, 2 * MIN_ELECTION_TIMEOUT);

    assert_eq!(client_lines(&world), Vec::<String>::new());
    assert_eq!(commit_count(&world, "langsam"), 3);
}

#[test]
fn slow_syncs_fail_no_append() {
    for seed in 0..4 {
        let (mut world, leader) = idle_cluster(seed);
        world.profile.sync_time = SLOW_SYNC;

        for number in 0..200 {
            append(&mut world, leader, &number.to_string());
            let pause = between(&mut world.rng, (MS, 60 * MS));
            run_for(&mut world, pause);
        }
        run_for(&mut world, 5 * MIN_ELECTION_TIMEOUT);

        assert_eq!(client_lines(&world), Vec::<String>::new(), "seed {seed}");
        assert_eq!(commit_count(&world, "199"), 3, "seed {seed}");
    }
}

/// The time without replies reaches its limit during a sync. The first replies then wait in the leader's inbox, behind
/// the next append. The sync is too short to count as an interruption of the heartbeats.
#[test]
fn replies_that_wait_in_the_inbox_count() {
    const SYNC_TIME: Micros = HEARTBEAT_INTERVAL / 2;

    let (mut world, leader) = idle_cluster(0);
    cut_replies(&mut world, leader);
    run_for(&mut world, HEARTBEAT_INTERVAL);
    let time_left = MIN_ELECTION_TIMEOUT - time_without_replies(&world, leader);
    run_for(&mut world, time_left - SYNC_TIME / 2);
    world.network.heal();

    // A node takes the duration of its sync from the profile when the sync begins.
    let usual_sync_time = world.profile.sync_time;
    world.profile.sync_time = (SYNC_TIME, SYNC_TIME);
    append(&mut world, leader, "eins");
    run_for(&mut world, 1);
    world.profile.sync_time = usual_sync_time;

    append(&mut world, leader, "zwei");
    run_for(&mut world, SYNC_TIME * 3 / 4);
    assert_eq!(count_lines(&world, "LEADER    APPEND"), 0, "the sync is not slow");
    assert!(time_without_replies(&world, leader) > MIN_ELECTION_TIMEOUT, "the leader has handled a reply");
    run_for(&mut world, HEARTBEAT_INTERVAL);

    assert_eq!(client_lines(&world), Vec::<String>::new());
    assert_eq!(commit_count(&world, "zwei"), 3);
}

fn time_without_replies(world: &World, leader: usize) -> Micros {
    let replica = &world.nodes[leader].process.as_ref().unwrap().replica;
    world.now - replica.io.clock.sim_time_at(replica.last_majority_contact().unwrap())
}

/// The fault `timer off` stops the heartbeats, and with them the replies.
#[test]
fn time_with_stopped_timers_does_not_count() {
    for resumes in [false, true] {
        let (mut world, leader) = idle_cluster(0);
        stop_timers(&mut world, &[0, 1, 2]);
        run_for(&mut world, 2 * MIN_ELECTION_TIMEOUT);

        if resumes {
            let process = world.nodes[leader].process.as_mut().unwrap();
            process.timers.resume(&mut process.replica.io);
        }
        append(&mut world, leader, "grüße");
        run_for(&mut world, MS);

        assert_eq!(client_lines(&world), Vec::<String>::new(), "resumes: {resumes}");
        assert_eq!(commit_count(&world, "grüße"), 3, "resumes: {resumes}");
    }
}

#[test]
fn time_in_which_the_leader_is_frozen_does_not_count() {
    let (mut world, leader) = idle_cluster(0);
    stop_timers(&mut world, &[(leader + 1) % 3, (leader + 2) % 3]);

    world.nodes[leader].paused_until = world.now + MIN_ELECTION_TIMEOUT;
    append(&mut world, leader, "grüße");
    run_for(&mut world, 2 * MIN_ELECTION_TIMEOUT);

    assert_eq!(client_lines(&world), Vec::<String>::new());
    assert_eq!(commit_count(&world, "grüße"), 3);
}

fn stop_timers(world: &mut World, nodes: &[usize]) {
    for &node in nodes {
        let process = world.nodes[node].process.as_mut().unwrap();
        process.timers.stop(process.replica.io.now());
    }
}
