//! Checks the resource usage of real nodes: disk syncs, messages, bytes sent and written, and memory. The tests use
//! counters, not timings. To print the numbers, run:
//! `cargo test --test nodes resource_usage -- --include-ignored --nocapture`.

use std::thread;
use std::time::Duration;
#[cfg(target_os = "linux")]
use std::{collections::BTreeSet, fs, os::unix::fs::MetadataExt};

use crate::common::LabCluster;
#[cfg(target_os = "linux")]
use crate::common::proc_status_value;
use raft_lab::event::{Event, EventKind};
use raft_lab::wire::client::NodeStatus;

/// The election timeout is long enough to avoid unplanned elections.
const STABLE_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "2000-4000"), ("HEARTBEAT_INTERVAL_MS", "100")];

fn status(lab: &LabCluster, node: usize) -> NodeStatus {
    lab.status(node).unwrap_or_else(|| lab.fail(&format!("node {node} did not report its status")))
}

fn statuses(lab: &LabCluster) -> Vec<NodeStatus> {
    (1..=lab.size()).map(|node| status(lab, node)).collect()
}

/// A node batches the requests that arrive during a sync. The test adds 20 ms to each sync, because a fast disk on a
/// busy machine would get only small batches.
#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD
fn concurrent_appends_share_syncs_and_messages() {
    use crate::common::{TEST_TIMEOUT, retrying_client::RetryingClient};
    use std::time::Instant;

    const CLIENTS: usize = 64;
    const APPENDS: usize = 50;
    let cluster = crate::slow_disk::SlowDiskCluster::start();
    cluster.set_sync_delay_ms(20);
    let (lab, leader) = (&cluster.lab, cluster.leader);
    let before = statuses(lab);

    let nodes: Vec<_> = (1..=3).map(|node| lab.address(node)).collect();
    let results: Vec<Result<(), String>> = thread::scope(|scope| {
        let spawn_client = |number: usize| {
            let nodes = nodes.clone();
            scope.spawn(move || {
                let mut client = RetryingClient::new(nodes, leader - 1);
                // Each client has one request in flight, so a batch can only combine requests of different clients.
                (0..APPENDS).try_for_each(|sequence| {
                    client.append(&format!("{number}:{sequence}"), Instant::now() + TEST_TIMEOUT).map(drop)
                })
            })
        };
        let clients: Vec<_> = (0..CLIENTS).map(spawn_client).collect();
        clients
            .into_iter()
            .map(|client| client.join().unwrap_or_else(|_| Err("a client panicked".to_string())))
            .collect()
    });
    if let Some(error) = results.into_iter().find_map(Result::err) {
        lab.fail(&error);
    }
    assert_eq!(lab.wait_for_equal_logs().len(), CLIENTS * APPENDS + 1);

    for (before, after) in before.iter().zip(statuses(lab)) {
        let (syncs, entries) = (after.syncs - before.syncs, after.commit - before.commit);
        let ratio = syncs as f64 / entries as f64;
        println!("{} {}: {syncs} syncs for {entries} committed entries: {ratio:.3} per entry", after.node, after.role);
        assert!(syncs * 4 < entries, "{syncs} syncs for {entries} entries\n{}", lab.recent_output());
        let written = after.entries.zip(before.entries).map(|(after, before)| after - before);
        assert_eq!(written, Some(entries), "each entry must be written once\n{}", lab.recent_output());
        let bytes = after.sent_bytes.unwrap() - before.sent_bytes.unwrap();
        let sent = after.sent - before.sent;
        println!("  {sent} messages, {bytes} bytes: {:.1} per entry", bytes as f64 / entries as f64);
        assert!(sent < entries, "{sent} messages for {entries} entries\n{}", lab.recent_output());
        // The leader sends each entry once to each of its two peers. An entry takes about 47 bytes, including its
        // session, id and command name. The limits are 64 bytes per entry and 160 bytes of overhead per message.
        let entry_bytes = if after.node.0 == leader as u64 { 2 * 64 * entries } else { 0 };
        assert!(bytes <= entry_bytes + 160 * sent, "{bytes} bytes in {sent} messages\n{}", lab.recent_output());
    }
    lab.assert_no_violations();
}

/// Each snapshot contains the whole state. The next one is due when the log is twice as large as the last snapshot, so
/// all snapshots together are about 1.5 times as large as the last one. The test allows a factor of 12/7.
#[test]
fn snapshot_write_amplification_is_bounded() {
    let lab = LabCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", "20000"), STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    lab.wait_for_leader();
    for number in 0..300 {
        lab.append(&format!("{number} {}", "x".repeat(1000)));
    }
    let snapshot_sizes = |lab: &LabCluster| -> Vec<u64> {
        let events = lab.events(1).into_iter();
        let bytes = events.map(|event| if let EventKind::Compacted { bytes, .. } = event.fact { bytes } else { 0 });
        bytes.filter(|bytes| *bytes > 0).collect()
    };
    let sizes =
        lab.wait_until("three snapshots are logged", || Some(snapshot_sizes(&lab)).filter(|sizes| sizes.len() >= 3));
    let (total, last) = (sizes.iter().sum::<u64>(), sizes[sizes.len() - 1]);
    println!("snapshots of {sizes:?} bytes: {:.2} times the last one", total as f64 / last as f64);
    assert!(total * 7 <= last * 12, "{sizes:?}");
    lab.assert_no_violations();
}

/// In a cluster of five, each new log file starts with records for five disks. These alone exceed the minimum of
/// `SNAPSHOT_LOG_BYTES`, but must not trigger another snapshot.
#[test]
fn minimum_log_limit_does_not_snapshot_every_entry() {
    const STRINGS: usize = 24;
    let lab = LabCluster::start_with(5, &[("SNAPSHOT_LOG_BYTES", "256"), STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    let leader = lab.wait_for_leader();
    (0..STRINGS).for_each(|number| _ = lab.append(&number.to_string()));
    lab.wait_for_equal_logs();
    let snapshots = lab.log_lines_with(leader, "SNAPSHOT   made through").len();
    assert!(0 < snapshots && snapshots <= STRINGS / 3, "{snapshots} snapshots: {}", lab.recent_output());
}

/// Returns the highest memory usage and the highest disk usage of any node, in KiB.
#[cfg(target_os = "linux")]
fn max_memory_and_disk(lab: &LabCluster) -> (u64, u64) {
    // Count blocks of 512 bytes, as `du` does, because the log file is extended beyond its content in advance. A file
    // may be deleted while the directory is being read.
    let disk = |node| {
        let files = fs::read_dir(lab.data_dir(node)).unwrap_or_else(|error| panic!("{error}"));
        files.filter_map(|file| Some(file.ok()?.metadata().ok()?.blocks() / 2)).sum()
    };
    let nodes = || 1..=lab.size();
    (nodes().map(|node| proc_status_value(lab, node, "VmRSS")).max().unwrap_or(0), nodes().map(disk).max().unwrap_or(0))
}

/// Sends 300,000 puts for 100 keys. The number of entries grows tenfold after the first sample, but memory and disk
/// usage must not grow with it.
#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // memory use is read from /proc
fn overwriting_keys_uses_bounded_memory_and_disk() {
    const BATCH: usize = 500;
    let lab = LabCluster::start_with(3, &STABLE_TIMERS);
    let mut connection = lab.connect(lab.wait_for_leader()).unwrap_or_else(|error| panic!("{error}"));
    let mut samples = Vec::new();
    for round in 1..=600 {
        let put = |number| format!("put \"key {}\" \"{number:0>100}\"\n", number % 100);
        let lines: String = (round * BATCH..(round + 1) * BATCH).map(put).collect();
        assert!(connection.send(&lines).is_ok());
        (0..BATCH).for_each(|_| assert!(connection.read_line().is_ok_and(|line| line.starts_with("ok "))));
        // Pending log output uses memory, so wait until the node is idle. Only then is its last line a heartbeat.
        for node in (1..=3).filter(|_| round % 20 == 0) {
            lab.wait_until("the node has printed all pending lines", || {
                lab.last_log_line(node).contains(" HEARTBEAT ").then_some(())
            });
        }
        samples.extend((round % 60 == 0).then(|| max_memory_and_disk(&lab)));
    }
    println!("(memory, disk) in KiB after each tenth of the run: {samples:?}");
    let memory = |samples: &[(u64, u64)]| samples.iter().map(|(memory, _)| *memory).max();
    assert!(memory(&samples[5..]) < memory(&samples[..5]).map(|peak| 2 * peak), "{samples:?}");
    // A steady leak would at most double the peak, so it needs its own check. In at least three intervals between
    // samples, memory must grow by less than a third of the data written.
    let kib_per_interval = (60 * BATCH * 100 / 1024) as u64;
    let flat_intervals = samples.windows(2).filter(|pair| pair[1].0 < pair[0].0 + kib_per_interval / 3).count();
    assert!(flat_intervals >= 3, "{samples:?}");
    assert!(samples.iter().all(|(_, disk)| *disk < 16 * 1024), "{samples:?}");
}

/// A snapshot is written from a copy of the state machine that shares its strings with the original. If the state
/// consists of long strings, snapshots stop once it is large, and the log continues in additional files.
///
/// A restarted node reads one log file at a time. It applies 10,000 entries per step, and must not start a new file
/// between the steps.
#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // memory use is read from /proc
fn long_strings_are_not_duplicated_in_memory() {
    const STRINGS: usize = 16_000;
    let mut lab = LabCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", "30000000"), STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    let mut connection = lab.connect_or_fail(lab.wait_for_leader());
    let text = "x".repeat(6_000);
    for _ in 0..STRINGS / 50 {
        assert!(connection.send(&format!("append \"{text}\"\n").repeat(50)).is_ok());
        (0..50).for_each(|_| assert!(connection.read_line().is_ok_and(|line| line.starts_with("ok "))));
    }
    let bytes = (STRINGS * text.len()) as u64;
    let assert_peak_memory = |lab: &LabCluster, extra_kib: u64| {
        let peak = proc_status_value(lab, 1, "VmHWM");
        println!("{} KiB of strings, at most {peak} KiB resident", bytes / 1024);
        // The limit is 1.3 times the size of the strings, plus 8 MiB and `extra_kib`.
        assert!(peak * 10 <= bytes / 1024 * 13 + 80 * 1024 + extra_kib * 10, "{}", lab.recent_output());
    };
    assert_peak_memory(&lab, 0);
    let files = |lab: &LabCluster| {
        let names = fs::read_dir(lab.data_dir(1)).unwrap_or_else(|error| panic!("{error}"));
        names.filter_map(|file| file.ok()?.file_name().into_string().ok()).collect::<BTreeSet<_>>()
    };
    let before = files(&lab);
    let snapshot_bytes = lab.status(1).map_or(0, |status| status.snapshot_bytes);
    assert!(
        (1..bytes / 2).contains(&snapshot_bytes) && before.contains("wal.3"),
        "{before:?}\n{}",
        lab.recent_output()
    );
    lab.kill(1);
    lab.start_node(1);
    lab.wait_for_leader();
    assert_eq!(lab.wait_for_equal_logs().len(), STRINGS);
    // The node reads the larger of its two log files into memory. That file is twice as large as the snapshot.
    assert_peak_memory(&lab, 2 * snapshot_bytes / 1024);
    assert_eq!(files(&lab), before);
    lab.assert_no_violations();
}

#[test]
fn idle_cluster_sends_only_heartbeats_and_replies() {
    const HEARTBEATS: usize = 20;
    let lab = LabCluster::start_with(3, &STABLE_TIMERS);
    lab.append("only");
    // Repeat the measurement if an election interrupts it. This can happen if a busy machine stalls a process for
    // seconds.
    for _ in 0..5 {
        let leader = lab.wait_for_leader();
        lab.wait_for_equal_logs();
        let elections = lab.leaders_by_term().len();
        let is_sent = |event: &Event| matches!(event.fact, EventKind::HeartbeatSent { .. });
        let is_received = |event: &Event| matches!(event.fact, EventKind::HeartbeatReceived { .. });
        let logged_heartbeats =
            |lab: &LabCluster, node| lab.count_events(node, if node == leader { is_sent } else { is_received });

        // A node counts a message before it logs it. The heartbeats logged between `before` and `after` therefore bound
        // the messages counted between the two statuses, except for one heartbeat that may be in progress.
        let before: Vec<usize> = (1..=3).map(|node| logged_heartbeats(&lab, node)).collect();
        let first = statuses(&lab);
        lab.wait_until("enough heartbeats are logged", || {
            (logged_heartbeats(&lab, leader) >= before[leader - 1] + HEARTBEATS).then_some(())
        });
        let last = statuses(&lab);
        thread::sleep(Duration::from_millis(20));
        let after: Vec<usize> = (1..=3).map(|node| logged_heartbeats(&lab, node)).collect();
        if lab.leaders_by_term().len() != elections {
            continue;
        }
        for node in 1..=3 {
            let messages = last[node - 1].sent - first[node - 1].sent;
            let heartbeats = (after[node - 1] - before[node - 1]) as u64;
            let peers = if node == leader { 2 } else { 1 };
            println!("node_{node} {}: {messages} messages, {heartbeats} heartbeats", last[node - 1].role);
            assert!(
                messages <= peers * (heartbeats + 1),
                "{messages} messages, {heartbeats} heartbeats\n{}",
                lab.recent_output()
            );
            assert!(
                messages + peers * 2 >= peers * heartbeats,
                "{messages} messages, {heartbeats} heartbeats\n{}",
                lab.recent_output()
            );
        }
        return lab.assert_no_violations();
    }
    lab.fail("an election interrupted every attempt");
}

#[test]
fn follower_restarts_cost_leader_few_messages_and_no_syncs() {
    const ROUNDS: u64 = 8;
    let mut lab = LabCluster::start_with(3, &STABLE_TIMERS);
    let leader = lab.wait_for_leader();
    lab.append("only");
    lab.wait_for_equal_logs();
    let follower = leader % 3 + 1;
    let syncs = status(&lab, leader).syncs;
    for _ in 0..ROUNDS {
        let heartbeats = |lab: &LabCluster| {
            lab.count_events(follower, |event| matches!(event.fact, EventKind::HeartbeatReceived { .. }))
        };
        let before = heartbeats(&lab);
        lab.kill(follower);
        lab.start_node(follower);
        lab.wait_until("the follower receives a heartbeat", || (heartbeats(&lab) > before).then_some(()));
    }
    // Each restart costs at most one extra heartbeat, plus the messages that find the end of the follower's log. The
    // leader also sends its regular heartbeats to both peers.
    let after = status(&lab, leader);
    let logged_heartbeats =
        lab.count_events(leader, |event| matches!(event.fact, EventKind::HeartbeatSent { .. })) as u64;
    println!("{} messages, {logged_heartbeats} heartbeats, {ROUNDS} reconnects", after.sent);
    assert!(
        after.sent <= 2 * (logged_heartbeats + 1) + 6 * ROUNDS + 20,
        "{} messages, {logged_heartbeats} heartbeats\n{}",
        after.sent,
        lab.recent_output()
    );
    assert_eq!(
        (after.syncs, after.term),
        (syncs, 1),
        "the leader synced its disk or changed its term\n{}",
        lab.recent_output()
    );
    assert_eq!(lab.leader(), Some(leader));
    lab.assert_no_violations();
}
