//! Checks the resource usage of node processes: disk syncs, messages, bytes sent and written, and memory. The tests use
//! counters, not timings. To print the numbers, run:
//! `cargo test --test nodes resource_usage -- --include-ignored --nocapture`.

use std::time::Duration;
#[cfg(target_os = "linux")]
use std::{collections::BTreeSet, fs, os::unix::fs::MetadataExt};

#[cfg(target_os = "linux")]
use crate::common::proc_status_value;
use crate::common::{TestCluster, quick_or_long};
use raft_lab::event::EventKind;
use raft_lab::wire::client::NodeStatus;

/// The election timeout is long enough to avoid unplanned elections.
const STABLE_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "2000-4000"), ("HEARTBEAT_INTERVAL_MS", "100")];

fn status(cluster: &TestCluster, node: usize) -> NodeStatus {
    cluster.status(node).unwrap_or_else(|| cluster.fail(&format!("node {node} did not report its status")))
}

fn statuses(cluster: &TestCluster) -> Vec<NodeStatus> {
    (1..=cluster.size()).map(|node| status(cluster, node)).collect()
}

/// A node batches the requests that arrive during a disk sync. The test adds 20 ms to each sync, so that many requests
/// arrive in that time. Otherwise, the batches would be small on a busy machine with a fast disk.
#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))] // LD_PRELOAD
fn concurrent_appends_share_syncs_and_messages() {
    use crate::common::client_harness::run_client;

    let appends = quick_or_long(960, 3200);
    let slow_disk = crate::storage::slow_disk::SlowDiskCluster::start();
    slow_disk.set_sync_delay_ms(20);
    let (cluster, leader) = (&slow_disk.nodes, slow_disk.leader);
    let before = statuses(cluster);

    // The clients run in another process, so that their connections do not count towards the tests' limit on open
    // files. Each client has one request in flight, so a batch can only combine requests of different clients.
    let workload = ["bench", "--key=log", "--clients=64", "--pipeline=1", "--size=27", &format!("--count={appends}")];
    let time_limits = ["--seconds=600", "--timeout=180"];
    let output = run_client(&[&cluster.peer_list()], &[&workload[..], &time_limits].concat());
    assert!(output.status.success(), "{output:?}");
    assert_eq!(cluster.wait_for_equal_logs().len(), appends + 1, "{output:?}");

    for (before, after) in before.iter().zip(statuses(cluster)) {
        let (syncs, entries) = (after.syncs - before.syncs, after.commit - before.commit);
        let ratio = syncs as f64 / entries as f64;
        println!("{} {}: {syncs} syncs for {entries} committed entries: {ratio:.3} per entry", after.node, after.role);
        assert!(syncs * 4 < entries, "{syncs} syncs for {entries} entries\n{}", cluster.recent_output());
        let entries_written = after.entries.zip(before.entries).map(|(after, before)| after - before);
        assert_eq!(entries_written, Some(entries), "each entry must be written once\n{}", cluster.recent_output());
        let bytes = after.sent_bytes.unwrap() - before.sent_bytes.unwrap();
        let sent = after.sent - before.sent;
        println!("  {sent} messages, {bytes} bytes: {:.1} per entry", bytes as f64 / entries as f64);
        assert!(sent < entries, "{sent} messages for {entries} entries\n{}", cluster.recent_output());
        // The leader sends each entry once to each of its two peers. An encoded entry is about 47 bytes long, so allow
        // 64. Also allow every node 160 bytes of overhead per message.
        let entry_bytes = if after.node.0 == leader as u64 { 2 * 64 * entries } else { 0 };
        assert!(bytes <= entry_bytes + 160 * sent, "{bytes} bytes in {sent} messages\n{}", cluster.recent_output());
    }
    cluster.assert_no_violations();
}

/// A node takes the next snapshot when its log is twice as large as the previous snapshot. Each snapshot contains the
/// whole state, so it is about three times as large as the previous one. The sum of all sizes is therefore about 1.5
/// times the last size. The test allows 12/7, which is about 1.7.
#[test]
fn snapshot_write_amplification_is_bounded() {
    let (log_bytes, string_count) = quick_or_long(("5000", 90), ("20000", 300));
    let cluster = TestCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", log_bytes), STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    cluster.wait_for_leader();
    for number in 0..string_count {
        cluster.append(&format!("{number} {}", "x".repeat(1000)));
    }
    let snapshot_sizes = |cluster: &TestCluster| -> Vec<u64> {
        let events = cluster.events(1).into_iter();
        let bytes = events.map(|event| if let EventKind::Compacted { bytes, .. } = event.kind { bytes } else { 0 });
        bytes.filter(|bytes| *bytes > 0).collect()
    };
    let sizes = cluster
        .wait_until("three snapshots are logged", || Some(snapshot_sizes(&cluster)).filter(|sizes| sizes.len() >= 3));
    let (total, last) = (sizes.iter().sum::<u64>(), sizes[sizes.len() - 1]);
    println!("snapshots of {sizes:?} bytes: {:.2} times the last one", total as f64 / last as f64);
    assert!(total * 7 <= last * 12, "{sizes:?}");
    cluster.assert_no_violations();
}

/// Each new log file starts with one record for each node's disk. With five nodes, these records alone exceed 256
/// bytes, the smallest valid `SNAPSHOT_LOG_BYTES`. They must not trigger another snapshot.
#[test]
fn smallest_snapshot_threshold_does_not_snapshot_every_entry() {
    const STRING_COUNT: usize = 24;
    let cluster = TestCluster::start_with_fixed_leader(5, &[("SNAPSHOT_LOG_BYTES", "256")]);
    let leader = cluster.wait_for_leader();
    (0..STRING_COUNT).for_each(|number| _ = cluster.append(&number.to_string()));
    cluster.wait_for_equal_logs();
    cluster.wait_for_log_lines(leader, "SNAPSHOT   made through", 1);
    cluster.flush_log_lines();
    let snapshots = cluster.log_lines_with(leader, "SNAPSHOT   made through").len();
    assert!(snapshots <= STRING_COUNT / 3, "{snapshots} snapshots: {}", cluster.recent_output());
}

/// Returns the highest memory usage and the highest disk usage of any node, in KiB.
#[cfg(target_os = "linux")]
fn max_memory_and_disk(cluster: &TestCluster) -> (u64, u64) {
    // Count the allocated 512-byte blocks, as `du` does. The file length would overstate the usage, because the node
    // extends its log file in advance. Skip any file that is deleted while the directory is being read.
    let disk_kib = |node| {
        let files = fs::read_dir(cluster.data_dir(node)).unwrap_or_else(|error| panic!("{error}"));
        files.filter_map(|file| Some(file.ok()?.metadata().ok()?.blocks() / 2)).sum()
    };
    let node_ids = || 1..=cluster.size();
    (
        node_ids().map(|node| proc_status_value(cluster, node, "VmRSS")).max().unwrap_or(0),
        node_ids().map(disk_kib).max().unwrap_or(0),
    )
}

/// Sends 300,000 puts that overwrite 100 keys, and samples memory and disk usage after every 30,000. The usage must not
/// grow with the number of puts.
#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // memory use is read from /proc
fn overwriting_keys_uses_bounded_memory_and_disk() {
    const BATCH_SIZE: usize = 500;
    let cluster = TestCluster::start_with(3, &STABLE_TIMERS);
    let mut connection = cluster.connect(cluster.wait_for_leader()).unwrap_or_else(|error| panic!("{error}"));
    let mut samples = Vec::new();
    for round in 1..=600 {
        let put = |number| format!("put \"key {}\" \"{number:0>100}\"\n", number % 100);
        let lines: String = (round * BATCH_SIZE..(round + 1) * BATCH_SIZE).map(put).collect();
        assert!(connection.send(&lines).is_ok());
        (0..BATCH_SIZE).for_each(|_| assert!(connection.read_line().is_ok_and(|line| line.starts_with("ok "))));
        // Every 20 rounds, wait until each node has printed its pending log output, which would otherwise inflate its
        // memory usage. A node has caught up when its last line is a heartbeat.
        for node in (1..=3).filter(|_| round % 20 == 0) {
            cluster.wait_until("the node has printed all pending lines", || {
                cluster.last_log_line(node).contains(" HEARTBEAT ").then_some(())
            });
        }
        samples.extend((round % 60 == 0).then(|| max_memory_and_disk(&cluster)));
    }
    println!("(memory, disk) in KiB after each tenth of the run: {samples:?}");
    let peak_memory = |samples: &[(u64, u64)]| samples.iter().map(|(memory, _)| *memory).max();
    assert!(peak_memory(&samples[5..]) < peak_memory(&samples[..5]).map(|peak| 2 * peak), "{samples:?}");
    // The check above would miss a steady leak, which at most doubles the peak. So also require three intervals between
    // samples in which memory grows by less than a third of the data written.
    let kib_per_interval = (60 * BATCH_SIZE * 100 / 1024) as u64;
    let flat_intervals = samples.windows(2).filter(|pair| pair[1].0 < pair[0].0 + kib_per_interval / 3).count();
    assert!(flat_intervals >= 3, "{samples:?}");
    assert!(samples.iter().all(|(_, disk)| *disk < 16 * 1024), "{samples:?}");
}

/// Checks that the peak memory usage stays close to the size of the stored strings:
///
/// - Writing a snapshot must not copy the strings. The snapshot's copy of the state machine shares them.
/// - Once the state is large, the node stops taking snapshots of long strings, and starts additional log files.
/// - After a restart, the node must read only one log file into memory at a time.
///
/// The restart must also leave the set of files unchanged. The node applies 10,000 entries at a time, and must not
/// start a new log file between these batches.
#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // memory use is read from /proc
fn long_strings_are_not_duplicated_in_memory() {
    const STRING_COUNT: usize = 16_000;
    let mut cluster =
        TestCluster::start_with(1, &[("SNAPSHOT_LOG_BYTES", "30000000"), STABLE_TIMERS[0], STABLE_TIMERS[1]]);
    let mut connection = cluster.connect_or_fail(cluster.wait_for_leader());
    let text = "x".repeat(6_000);
    for _ in 0..STRING_COUNT / 50 {
        assert!(connection.send(&format!("append \"{text}\"\n").repeat(50)).is_ok());
        (0..50).for_each(|_| assert!(connection.read_line().is_ok_and(|line| line.starts_with("ok "))));
    }
    let string_bytes = (STRING_COUNT * text.len()) as u64;
    let assert_peak_memory = |cluster: &TestCluster, extra_kib: u64| {
        let peak = proc_status_value(cluster, 1, "VmHWM");
        println!("{} KiB of strings, at most {peak} KiB resident", string_bytes / 1024);
        // The limit is 1.3 times the size of the strings, plus 8 MiB and `extra_kib`.
        assert!(peak * 10 <= string_bytes / 1024 * 13 + 80 * 1024 + extra_kib * 10, "{}", cluster.recent_output());
    };
    assert_peak_memory(&cluster, 0);
    let file_names = |cluster: &TestCluster| {
        let dir_entries = fs::read_dir(cluster.data_dir(1)).unwrap_or_else(|error| panic!("{error}"));
        dir_entries.filter_map(|file| file.ok()?.file_name().into_string().ok()).collect::<BTreeSet<_>>()
    };
    let files_before = file_names(&cluster);
    let snapshot_bytes = cluster.status(1).map_or(0, |status| status.snapshot_bytes);
    assert!(
        (1..string_bytes / 2).contains(&snapshot_bytes) && files_before.contains("wal.3"),
        "{files_before:?}\n{}",
        cluster.recent_output()
    );
    cluster.kill(1);
    cluster.start_node(1);
    cluster.wait_for_leader();
    assert_eq!(cluster.wait_for_equal_logs().len(), STRING_COUNT);
    // Allow extra memory for the larger of the two log files, which the node reads at startup. That file is twice as
    // large as the snapshot.
    assert_peak_memory(&cluster, 2 * snapshot_bytes / 1024);
    assert_eq!(file_names(&cluster), files_before);
    cluster.assert_no_violations();
}

#[test]
fn idle_cluster_sends_only_heartbeats_and_replies() {
    const HEARTBEATS: usize = 20;
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    cluster.append("only");
    let leader = cluster.wait_for_leader();
    cluster.wait_for_equal_logs();
    cluster.flush_log_lines();
    let heartbeat_times = |node| -> Vec<Duration> {
        let heartbeats = cluster.events(node).into_iter().filter(|event| event.kind.is_heartbeat());
        heartbeats.map(|event| event.at).collect()
    };
    let logged_heartbeats = || [1, 2, 3].map(|node| heartbeat_times(node).len());

    // Heartbeats continue during a status request, which can be slow on a busy machine. So count them before and after
    // each request. The outer interval gives an upper bound for the messages, and the inner one a lower bound.
    let outer_start = logged_heartbeats();
    let statuses_before = statuses(&cluster);
    cluster.flush_log_lines();
    let inner_start = logged_heartbeats();
    let inner_end = cluster.wait_until("enough heartbeats are logged", || {
        Some(logged_heartbeats()).filter(|counts| counts[leader - 1] >= inner_start[leader - 1] + HEARTBEATS)
    });
    let statuses_after = statuses(&cluster);
    cluster.flush_log_lines();
    let outer_end = logged_heartbeats();

    for node in 1..=3 {
        // A follower sends one reply to all heartbeats that it handles in one step. Their lines have the same time.
        let mut step_times = heartbeat_times(node)[inner_start[node - 1]..inner_end[node - 1]].to_vec();
        step_times.dedup();

        let messages = statuses_after[node - 1].sent - statuses_before[node - 1].sent;
        let min_heartbeats = step_times.len() as u64;
        let max_heartbeats = (outer_end[node - 1] - outer_start[node - 1]) as u64;
        let peers = if node == leader { 2 } else { 1 };
        let summary = format!("node_{node}: {messages} messages, {min_heartbeats} to {max_heartbeats} heartbeats");
        println!("{summary}");
        // The bounds allow for heartbeats that a node has logged but not yet sent, or the other way round.
        let expected = peers * min_heartbeats.saturating_sub(2)..=peers * (max_heartbeats + 1);
        assert!(expected.contains(&messages), "{summary}\n{}", cluster.recent_output());
    }
    cluster.assert_no_violations();
}

#[test]
fn restarting_follower_costs_leader_few_messages_and_no_syncs() {
    const RESTARTS: u64 = 8;
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    cluster.append("only");
    cluster.wait_for_equal_logs();
    let follower = leader % 3 + 1;
    let before = status(&cluster, leader);
    for _ in 0..RESTARTS {
        let heartbeats = |cluster: &TestCluster| {
            cluster.count_events(follower, |event| matches!(event.kind, EventKind::HeartbeatReceived { .. }))
        };
        cluster.kill(follower);
        let old_count = heartbeats(&cluster);
        cluster.start_node(follower);
        cluster.wait_until("the follower receives a heartbeat", || (heartbeats(&cluster) > old_count).then_some(()));
    }
    // The leader sends each regular heartbeat to both peers. Allow 6 more messages per restart, for one extra heartbeat
    // and for finding the end of the follower's log. Allow another 20 for the election and the initial append.
    let after = status(&cluster, leader);
    cluster.flush_log_lines();
    let logged_heartbeats =
        cluster.count_events(leader, |event| matches!(event.kind, EventKind::HeartbeatSent { .. })) as u64;
    println!("{} messages, {logged_heartbeats} heartbeats, {RESTARTS} reconnects", after.sent);
    assert!(
        after.sent <= 2 * (logged_heartbeats + 1) + 6 * RESTARTS + 20,
        "{} messages, {logged_heartbeats} heartbeats\n{}",
        after.sent,
        cluster.recent_output()
    );
    assert_eq!(
        (after.syncs, after.term),
        (before.syncs, before.term),
        "the leader synced its disk or changed its term\n{}",
        cluster.recent_output()
    );
    assert_eq!(cluster.leader(), Some(leader));
    cluster.assert_no_violations();
}
