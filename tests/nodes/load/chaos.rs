//! Chaos tests: clients append strings while nodes are killed, suffer random faults, or have their data directory wiped
//! or replaced by one from another cluster. At the end, all nodes must have the same log, which must contain every
//! acknowledged string exactly once.
//!
//! `CHAOS_SECONDS` overrides the duration of each long test:
//! `CHAOS_SECONDS=60 cargo test --profile long --test nodes chaos -- --ignored`. `CHAOS_SEED` repeats the random
//! choices of a run, but not its timing.

use std::fs;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::retrying_client::RetryingClient;
use crate::common::sample::multibyte_text;
use crate::common::{TestCluster, copy_dir, poll};
use raft_lab::text::random::Random;
use raft_lab::types::EntryId;

const CLIENTS: usize = 8;
/// The time limit for one write, and for healing the cluster. It is generous: once a majority is running, a write waits
/// for at most two elections.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(1);

fn env_number(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable}: expected a number, got {value:?}")))
}

fn long_test_seconds(default: u64) -> u64 {
    env_number("CHAOS_SECONDS").unwrap_or(default)
}

/// Each round waits for new commits, so that even a short run kills nodes in the middle of writes.
#[test]
fn writes_survive_a_few_random_kills_exactly_once() {
    let mut cluster = TestCluster::start_with(3, &[("SNAPSHOT_LOG_BYTES", "1000")]);
    run_chaos(&mut cluster, 3, |cluster, rng| {
        let commit_index = || Some(cluster.status(cluster.leader()?)?.commit);
        let before = cluster.wait_until("there is a leader", commit_index);
        cluster.wait_until("more entries are committed", || commit_index().filter(|index| *index > before + 10));
        thread::sleep(rng.duration(Duration::ZERO, Duration::from_millis(100)));
        kill_random_nodes(cluster, rng);
        restart_dead_nodes(cluster, |_| true);
    });
    cluster.assert_no_violations();
}

#[test]
#[ignore = "long"]
fn writes_survive_random_kills_exactly_once() {
    // The nodes take a snapshot after about ten entries. The short test above has pre-vote off.
    let mut cluster = TestCluster::start_with(3, &[("SNAPSHOT_LOG_BYTES", "1000"), ("PRE_VOTE", "on")]);
    let log = run_chaos(&mut cluster, long_test_seconds(30), kill_and_restart_nodes);
    for node in 1..=3 {
        let status = cluster.wait_until("the log is compacted", || {
            let status = cluster.status(node)?;
            let grown_bytes = status.log_bytes.checked_sub(bytes_at_rotation(&cluster.data_dir(node))?)?;
            (grown_bytes <= 2 * status.snapshot_bytes.max(1000)).then_some(status)
        });
        assert!(status.snapshot.index > 0 && status.log_len == status.last.index - status.snapshot.index, "{status:?}");
    }
    // Restart all nodes, so that they must recover the log from disk.
    (1..=3).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.start_node(node));
    assert!(cluster.wait_for_equal_logs() == log, "{}", cluster.recent_output());
    cluster.assert_no_violations();
}

/// Returns the size that the newest log file had when the node created it, or `None` if it has just been deleted.
///
/// That part is batches 1 and 2, which repeat all entries that were not applied yet. It does not count towards the next
/// snapshot, and is large if the node was catching up.
fn bytes_at_rotation(data_dir: &Path) -> Option<u64> {
    let names = fs::read_dir(data_dir).ok()?.flatten().map(|entry| entry.file_name());
    let newest: u64 = names.filter_map(|name| name.to_str()?.strip_prefix("wal.")?.parse().ok()).max()?;
    let text = fs::read_to_string(data_dir.join(format!("wal.{newest}"))).ok()?;

    // A line starts with its checksum and its position, such as `2.4/9` for batch 2.
    let is_in_first_batches = |line: &&str| matches!(line.split([' ', '.']).nth(1), Some("1" | "2"));
    Some(text.lines().take_while(is_in_first_batches).map(|line| line.len() as u64 + 1).sum())
}

#[test]
#[ignore = "long"]
fn writes_survive_random_faults_exactly_once() {
    check_random_faults(TestCluster::start(3));
}

#[test]
#[ignore = "long"]
fn writes_survive_random_faults_exactly_once_with_pre_vote() {
    check_random_faults(TestCluster::start_with(3, &[("PRE_VOTE", "on")]));
}

fn check_random_faults(mut cluster: TestCluster) {
    let mut injector = FaultInjector::new();
    run_chaos(&mut cluster, long_test_seconds(20), |cluster, rng| injector.run_round(cluster, rng));
    cluster.assert_no_violations();
}

/// Randomly kills nodes, wipes their disks, or starts them on a data directory from another cluster. A wiped node
/// rejoins the cluster with the `readmit` command. Before each wipe, the test waits until all nodes are up and trust
/// each other's disks, as `client/docs/data.md` requires.
///
/// This test does not call `assert_no_violations`. A node on a foreign disk prints the other cluster's entries, which
/// would be reported as violations.
#[test]
#[ignore = "long"]
fn writes_survive_disk_replacement_exactly_once() {
    let mut other_cluster = TestCluster::start(3);
    (0..5).for_each(|number| _ = other_cluster.append(&format!("of the other cluster {number}")));
    other_cluster.wait_for_equal_logs();
    (1..=3).for_each(|node| other_cluster.kill(node));
    run_chaos(&mut TestCluster::start(3), long_test_seconds(15), |cluster, rng| {
        let node = 1 + rng.below(3) as usize;
        restart_dead_nodes(cluster, |_| true);
        match rng.below(3) {
            0 => {
                cluster.wait_until_all_nodes_trusted();
                cluster.kill(node);
                fs::remove_dir_all(cluster.data_dir(node)).unwrap_or_else(|error| panic!("{error}"));
                cluster.start_node(node);
                cluster.readmit(node);
            }
            1 => run_briefly_on_foreign_disk(cluster, node, &other_cluster.data_dir(node), rng),
            _ => kill_and_restart_nodes(cluster, rng),
        }
    });
}

fn restart_dead_nodes(cluster: &mut TestCluster, mut should_restart: impl FnMut(usize) -> bool) {
    for node in 1..=cluster.size() {
        if !cluster.is_running(node) && should_restart(node) {
            cluster.start_node(node);
        }
    }
}

/// Runs the node on a copy of `foreign_dir` for a random time, and then restarts it on its own directory.
fn run_briefly_on_foreign_disk(cluster: &mut TestCluster, node: usize, foreign_dir: &Path, rng: &mut Random) {
    cluster.kill(node);
    let (data_dir, saved_dir) = (cluster.data_dir(node), cluster.data_dir(node).with_extension("kept"));
    fs::rename(&data_dir, &saved_dir).unwrap_or_else(|error| panic!("{error}"));
    copy_dir(foreign_dir, &data_dir);
    cluster.start_node(node);
    thread::sleep(rng.duration(Duration::from_millis(100), Duration::from_millis(1500)));
    cluster.kill(node);
    fs::remove_dir_all(&data_dir)
        .and_then(|()| fs::rename(&saved_dir, &data_dir))
        .unwrap_or_else(|error| panic!("{error}"));
    cluster.start_node(node);
}

/// Calls `inject_faults` repeatedly while clients write. Then heals the cluster, checks that the log consists of
/// exactly the acknowledged strings, and returns the log.
fn run_chaos(
    cluster: &mut TestCluster,
    seconds: u64,
    mut inject_faults: impl FnMut(&mut TestCluster, &mut Random),
) -> Vec<String> {
    let seed = env_number("CHAOS_SEED").unwrap_or_else(|| Random::from_os().next_u64());
    println!("CHAOS_SEED={seed} CHAOS_SECONDS={seconds}");
    let mut rng = Random::from_seed(seed);
    cluster.wait_for_leader();

    let addresses: Vec<_> = (1..=3).map(|node| cluster.address(node)).collect();
    let stop = AtomicBool::new(false);
    let acknowledged: Result<Vec<_>, String> = thread::scope(|scope| {
        let spawn_client = |client_index| {
            let (addresses, stop) = (addresses.clone(), &stop);
            scope.spawn(move || write_until_stopped(stop, addresses, client_index))
        };
        let clients: Vec<_> = (0..CLIENTS).map(spawn_client).collect();
        let deadline = Instant::now() + Duration::from_secs(seconds);
        let result = catch_unwind(AssertUnwindSafe(|| {
            while Instant::now() < deadline && !clients.iter().any(|client| client.is_finished()) {
                inject_faults(cluster, &mut rng);
            }
            heal_all(cluster);
        }));
        // Stop the clients after a failed assertion too, or the scope would wait for them forever.
        stop.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| resume_unwind(panic));
        clients
            .into_iter()
            .map(|client| client.join().unwrap_or_else(|_| Err("a client panicked".to_string())))
            .collect()
    });
    let mut acknowledged =
        acknowledged.unwrap_or_else(|error| cluster.fail(&format!("CHAOS_SEED={seed}: {error}"))).concat();
    acknowledged.sort();
    // Expect only the acknowledged strings in the log. No write is pending, because every client has waited for its
    // last reply.
    let expected: Vec<String> = acknowledged.iter().map(|(id, text)| format!("{id} \"{text}\"")).collect();
    let log = cluster.wait_for_equal_logs();
    let mismatch = log.iter().zip(&expected).find(|(actual, expected)| actual != expected);
    if log.is_empty() || log.len() != expected.len() || mismatch.is_some() {
        cluster.fail(&format!("{} strings, {} acknowledged, first mismatch: {mismatch:?}", log.len(), expected.len()));
    }
    println!("{} appends of {CLIENTS} clients acknowledged, newest term {}", log.len(), cluster.newest_term());
    log
}

/// Appends strings until `stop` is set. Returns each string with the id of its entry.
fn write_until_stopped(
    stop: &AtomicBool,
    addresses: Vec<SocketAddr>,
    client_index: usize,
) -> Result<Vec<(EntryId, String)>, String> {
    let (mut client, mut acknowledged) = (RetryingClient::new(addresses, client_index), Vec::new());
    while !stop.load(Ordering::Relaxed) {
        let number = acknowledged.len();
        // Few appended strings are long, because a large state would make snapshots rare.
        let bytes = if client_index == 0 && number % 500 == 5 { 15_000 } else { 3 + number % 20 };
        let text = format!("client {client_index} string {number} {}", multibyte_text(bytes));
        acknowledged.push((client.append(&text, Instant::now() + RECOVERY_TIMEOUT)?, text));
        // Also overwrite one key, to trigger frequent snapshots. This grows the log without growing the state. The raft
        // loop sends 15 kB itself, and leaves 40 kB to the sender threads.
        let bytes = match (number + client_index) % 50 {
            0 => 15_000,
            1 => 40_000,
            _ => 200,
        };
        client.write("put", &format!("\"a\" \"{}\"", multibyte_text(bytes)), Instant::now() + RECOVERY_TIMEOUT)?;
    }
    Ok(acknowledged)
}

/// The faults to inject, as described in `client fault --help`. Each is used equally often.
const FAULT_KINDS: [&str; 13] = [
    "cut",
    "cut --from",
    "cut --to",
    "delay",
    "loss",
    "hold",
    "pass",
    "lose",
    "timer off",
    "timeout",
    "pause",
    "crash",
    "crash --for",
];

/// Injects faults in random order.
struct FaultInjector {
    /// The fault kinds that are still unused in the current cycle. Refilled from `FAULT_KINDS` when empty.
    remaining_kinds: Vec<&'static str>,
    /// For each node, the time at which its `pause` or `crash --for` fault ends. The node gets no further faults until
    /// then.
    down_until: [Instant; 3],
}

impl FaultInjector {
    fn new() -> FaultInjector {
        FaultInjector { remaining_kinds: Vec::new(), down_until: [Instant::now(); 3] }
    }

    /// Injects up to three faults after a random delay. After another delay, restarts or heals some of the nodes.
    fn run_round(&mut self, cluster: &mut TestCluster, rng: &mut Random) {
        thread::sleep(rng.duration(Duration::from_millis(50), Duration::from_millis(1000)));
        for _ in 0..=rng.below(3) {
            let node = 1 + rng.below(3) as usize;
            if cluster.is_running(node) && self.down_until[node - 1] < Instant::now() {
                let fault = self.next_fault(node, rng);
                try_inject(cluster, node, &fault);
            }
        }
        thread::sleep(rng.duration(Duration::ZERO, Duration::from_millis(1000)));
        for node in 1..=3 {
            reap_if_exited(cluster, node);
            if !cluster.is_running(node) && rng.below(4) > 0 {
                cluster.start_node(node);
            } else if cluster.is_running(node) && rng.below(3) == 0 && self.down_until[node - 1] < Instant::now() {
                try_inject(cluster, node, "heal");
            }
        }
    }

    fn next_fault(&mut self, node: usize, rng: &mut Random) -> String {
        if self.remaining_kinds.is_empty() {
            self.remaining_kinds.extend(FAULT_KINDS);
        }
        let kind = self.remaining_kinds.swap_remove(rng.below(self.remaining_kinds.len() as u64) as usize);
        let mut peers: Vec<String> = (1..=3).filter(|peer| *peer != node).map(|peer| peer.to_string()).collect();
        if rng.below(2) == 0 {
            peers.remove(rng.below(2) as usize);
        }
        let mut random_between = |low, high| low + rng.below(high - low);
        let recovery_time = |duration_ms: u64| Instant::now() + Duration::from_millis(duration_ms + 200);
        match kind {
            "delay" => format!("delay {} {}ms", peers[0], random_between(5, 600)),
            "loss" => format!("loss {} {}%", peers[0], random_between(5, 100)),
            "pause" | "crash --for" => {
                let duration_ms = random_between(50, 2000);
                self.down_until[node - 1] = recovery_time(duration_ms);
                format!("{kind} {duration_ms}ms")
            }
            "timer off" | "timeout" | "crash" => kind.to_string(),
            _ => format!("{kind} {}", peers.join(" ")),
        }
    }
}

/// Injects a fault. Returns false if the node is unreachable, for example because it has crashed or is restarting.
fn try_inject(cluster: &TestCluster, node: usize, fault: &str) -> bool {
    let reply = cluster.inject_fault(node, fault).unwrap_or_default();
    assert!(reply.is_empty() || reply == "ok fault", "node {node}: {fault}: {reply}");
    !reply.is_empty()
}

/// Reaps the node's process if it has exited. Asserts that the exit code is 137, which only a `crash` fault produces.
fn reap_if_exited(cluster: &mut TestCluster, node: usize) {
    if let Some(status) = cluster.take_exit_status(node) {
        assert_eq!(status.code(), Some(137), "node {node} exited unexpectedly: {:?}", cluster.stderr_lines(node));
    }
}

/// Restarts dead nodes, and clears the faults on all nodes.
fn heal_all(cluster: &mut TestCluster) {
    for node in 1..=3 {
        if !poll(RECOVERY_TIMEOUT, || heal_or_restart(cluster, node), |is_healed| *is_healed) {
            cluster.fail(&format!("node {node} did not recover"));
        }
    }
}

/// Returns true if the node has cleared its faults. Otherwise restarts the node if it is dead.
fn heal_or_restart(cluster: &mut TestCluster, node: usize) -> bool {
    if try_inject(cluster, node, "heal") {
        return true;
    }

    reap_if_exited(cluster, node);
    if !cluster.is_running(node) {
        cluster.start_node(node);
    }
    false
}

/// Kills nodes after a random delay, and then restarts some of the dead nodes.
fn kill_and_restart_nodes(cluster: &mut TestCluster, rng: &mut Random) {
    thread::sleep(rng.duration(Duration::from_millis(50), Duration::from_millis(1500)));
    kill_random_nodes(cluster, rng);
    // Vary the downtime, so that the other nodes sometimes make progress before the restart.
    thread::sleep(rng.duration(Duration::ZERO, Duration::from_millis(1500)));
    restart_dead_nodes(cluster, |_| rng.below(4) > 0);
}

/// Kills one node with a probability of 70%, two with 20%, and all three with 10%.
fn kill_random_nodes(cluster: &mut TestCluster, rng: &mut Random) {
    (1..=3).for_each(|node| reap_if_exited(cluster, node));
    for _ in 0..[3, 2, 2, 1, 1, 1, 1, 1, 1, 1][rng.below(10) as usize] {
        let running = cluster.running_nodes();
        if !running.is_empty() {
            cluster.kill(running[rng.below(running.len() as u64) as usize]);
        }
    }
}
