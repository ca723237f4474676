//! Measures the election timer and the heartbeat timer of node processes, from their log output.
//!
//! A busy machine delays single ticks, so the limits apply only to the shortest timeout and to the median interval. The
//! tests send no requests while they measure, because a request would wake a node whose timer does not.

use std::time::Duration;

use raft_lab::event::{Event, EventKind, Reason};
use raft_lab::types::Role;

use crate::common::TestCluster;

/// Starts three nodes without the short timers of the other tests.
fn start_with_default_timers() -> TestCluster {
    let mut cluster = TestCluster::new_stopped(3, &[]);
    for node in 1..=3 {
        let mut command = cluster.node_command(node);
        command.env_remove("ELECTION_TIMEOUT_MS").env_remove("HEARTBEAT_INTERVAL_MS");
        cluster.start_node_with(node, command);
    }
    cluster
}

/// Waits for `count` + 1 events of the node that satisfy `predicate`, and returns the milliseconds between them.
fn intervals(cluster: &TestCluster, node: usize, count: usize, predicate: fn(&Event) -> bool) -> Vec<u128> {
    let events = cluster.wait_until("the timer has fired often enough", || {
        let events: Vec<Event> = cluster.events(node).into_iter().filter(predicate).collect();
        (events.len() > count).then_some(events)
    });
    // Timestamps wrap at midnight.
    let day = Duration::from_hours(24);
    events.windows(2).take(count).map(|pair| (pair[1].at + day - pair[0].at).as_millis() % day.as_millis()).collect()
}

/// Uses one cluster for each timer, so that the two waits overlap.
#[test]
fn default_timers_are_those_of_the_assignment() {
    let (without_leader, with_leader) = (start_with_default_timers(), start_with_default_timers());
    with_leader.start_first_election();
    let is_heartbeat = |event: &Event| matches!(event.kind, EventKind::HeartbeatSent { .. });
    let mut heartbeats = intervals(&with_leader, with_leader.wait_for_leader(), 3, is_heartbeat);
    heartbeats.sort();
    assert!((1500..=2500).contains(&heartbeats[1]), "the median interval is not 2 s: {heartbeats:?} ms");

    let shortest = without_leader.wait_until("an election timer has fired", || {
        let timeouts = without_leader.all_events().into_iter().filter_map(|event| match event.kind {
            EventKind::State { why: Reason::NoHeartbeat { quiet }, .. } => Some(quiet.as_millis()),
            _ => None,
        });
        timeouts.min()
    });
    // The upper limit allows for a late tick.
    assert!((6000..11_500).contains(&shortest), "the shortest timeout is not 6 to 10 s: {shortest} ms");

    // The default roles are the assignment's too.
    let events = [without_leader.all_events(), with_leader.all_events()].concat();
    assert!(events.iter().all(|event| event.role != Role::PreCandidate), "{}", with_leader.recent_output());
}

#[test]
fn election_timeouts_are_random_within_their_range() {
    // Only one node of each cluster runs, so it repeats its pre-vote. Unlike an election, that needs no disk sync.
    let settings = [("ELECTION_TIMEOUT_MS", "200-400"), ("HEARTBEAT_INTERVAL_MS", "50"), ("PRE_VOTE", "on")];
    let clusters = [(); 2].map(|()| {
        let mut cluster = TestCluster::new_stopped(3, &settings);
        cluster.start_node(1);
        cluster
    });
    let is_timeout = |event: &Event| matches!(event.kind, EventKind::PreVoteRetried { .. });
    let [first, second] = clusters.each_ref().map(|cluster| intervals(cluster, 1, 12, is_timeout));
    for timeouts in [&first, &second] {
        let (shortest, longest) = (timeouts.iter().min().unwrap(), timeouts.iter().max().unwrap());
        // Timestamps are rounded to milliseconds.
        assert!((199..400).contains(shortest), "the minimum is wrong: {timeouts:?} ms");
        assert!(longest - shortest > 30, "a node repeats its timeout: {timeouts:?} ms");
    }
    // Correct nodes fail these checks for randomness in less than one of a million runs.
    let different = first.iter().zip(&second).filter(|(a, b)| a.abs_diff(**b) > 15).count();
    assert!(different >= 3, "two nodes have the same timeouts: {first:?}, {second:?} ms");
}
