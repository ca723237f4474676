//! Tests `client bench`, the load generator, against node processes.

use std::fs;
use std::process::Output;

use crate::common::{TempDir, TestCluster, binary_path, clean_command};

fn run_bench(addresses: &str, arguments: &[&str]) -> Output {
    let output = clean_command(binary_path("client"))
        .args(["--cluster", addresses, "bench"])
        .args(arguments)
        .env("NO_COLOR", "1")
        .output();
    output.unwrap_or_else(|error| panic!("client bench: {error}"))
}

fn utf8(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn bench_counts_writes_and_records_history() {
    let (cluster, dir) = (TestCluster::start_with_fixed_leader(3, &[]), TempDir::new());
    let arguments = ["--clients", "4", "--count", "400", "--pipeline", "8", "--seconds", "60", "--size", "100"];
    let output = run_bench(&cluster.peer_list(), &[&arguments[..], &["--key", "log"]].concat());
    let (stdout, stderr) = (utf8(&output.stdout), utf8(&output.stderr));
    assert!(
        stderr.starts_with("Appending strings of 100 bytes to the log with 4 clients, for 60 s or 400 operations."),
        "{stderr}"
    );
    // A run normally excludes the operations of its warm-up period. With --count, it must report all 400 writes.
    assert!(stdout.starts_with("writes        400  ") && stdout.contains("errors          0\n"), "{stdout}{stderr}");
    let log = cluster.wait_for_equal_logs();
    assert!(log.len() == 400 && log.iter().all(|string| string.len() > 100), "{log:?}");

    let history_path = dir.path().join("history").display().to_string();
    let workload = ["--clients", "2", "--reads", "50%", "--seconds", "1", "--history", &history_path];
    let output = run_bench(&cluster.peer_list(), &[&workload[..], &["--count", "2000000000"]].concat());
    assert_eq!(output.status.code(), Some(2), "--history must reject a huge count: {}", utf8(&output.stderr));
    // Create a history file as if from an earlier run. The next run must overwrite it.
    fs::write(&history_path, "1 0 9 read ok \"of an earlier run\"\n").unwrap_or_else(|error| panic!("{error}"));
    let output = run_bench(&cluster.peer_list(), &workload);
    assert_eq!(output.status.code(), Some(0), "{}", utf8(&output.stderr));
    let history = fs::read_to_string(&history_path).unwrap_or_else(|error| panic!("{error}"));
    // A line is `CLIENT START END write VALUE ok ENTRY` or `CLIENT START END read ok VALUE`.
    let operations: Vec<Vec<&str>> = history.lines().map(|line| line.splitn(6, ' ').collect()).collect();
    let written: Vec<&str> = operations.iter().filter(|fields| fields[3] == "write").map(|fields| fields[4]).collect();
    let mut reads = operations.iter().filter(|fields| fields[3] == "read").map(|fields| fields[5]).peekable();
    assert!(!written.is_empty() && reads.peek().is_some(), "{history}");
    assert!(
        reads.all(|value| value == "none" || written.contains(&value)),
        "a read returned a value that was never written\n{history}"
    );
    let parse_time = |field: &str| field.parse::<u64>().unwrap_or_else(|error| panic!("{field}: {error}"));
    assert!(operations.iter().all(|fields| parse_time(fields[1]) <= parse_time(fields[2])));
    cluster.assert_no_violations();
}

#[test]
fn bench_leaves_the_log_alone_by_default() {
    let cluster = TestCluster::start(1);
    cluster.append("grüße");

    let output = run_bench(&cluster.peer_list(), &["--count=5", "--size=65536", "--seconds=60"]);
    assert!(utf8(&output.stderr).starts_with("Putting strings of 65531 bytes under the key \"bench\""), "{output:?}");
    assert!(utf8(&output.stdout).starts_with("writes          5  "), "{output:?}");
    assert_eq!(cluster.wait_for_equal_logs().len(), 1);
}

#[test]
fn bench_does_not_measure_the_first_election() {
    let timers = [("ELECTION_TIMEOUT_MS", "4500-5500"), ("HEARTBEAT_INTERVAL_MS", "100")];
    let mut cluster = TestCluster::new_stopped(1, &timers);
    cluster.start_node(1);
    cluster.wait_until("the node answers", || cluster.status(1));
    // The election takes longer than the whole measurement.
    let output = run_bench(&cluster.peer_list(), &["--clients=1", "--count=1", "--seconds=3"]);
    let report = utf8(&output.stdout);
    assert!(report.starts_with("writes          1  ") && report.contains("errors          0\n"), "{output:?}");
}

#[test]
fn bench_reports_unreachable_cluster() {
    let output = run_bench("127.0.0.1:1", &["--clients", "1", "--seconds", "1"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(utf8(&output.stderr).contains("no request succeeded: no leader"), "{}", utf8(&output.stderr));
    assert!(utf8(&output.stdout).contains("  no leader was found\n"), "{output:?}");
    assert!(utf8(&output.stderr).contains("\n  127.0.0.1:1: "), "{}", utf8(&output.stderr));
}

/// Ignores `PROGRAMS`, because only Cargo's own binary is known to have the profile of this test.
#[test]
fn bench_notes_a_debug_build_on_standard_error() {
    let arguments = ["--cluster=127.0.0.1:1", "bench", "--clients=1", "--count=1", "--seconds=1"];
    let output = clean_command(env!("CARGO_BIN_EXE_client")).args(arguments).output().unwrap();
    assert_eq!(utf8(&output.stderr).contains("this is a debug build"), cfg!(debug_assertions), "{output:?}");
    assert!(!utf8(&output.stdout).contains("debug"), "{output:?}");
}

#[test]
fn bench_rejects_invalid_arguments() {
    for invalid_arguments in [["--reads", "101"], ["--clients", "0"], ["--size", "65537"], ["--key=log", "--reads=1"]] {
        assert_eq!(run_bench("127.0.0.1:1", &invalid_arguments).status.code(), Some(2), "{invalid_arguments:?}");
    }
}

#[test]
#[ignore = "long"]
fn bench_finds_leader_via_follower_despite_frozen_node() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    cluster.wait_until_all_nodes_trusted();
    let leader = cluster.wait_for_leader();
    let [frozen, follower] = cluster.other_nodes(leader)[..] else { panic!() };
    let output = run_bench(&cluster.peer_list(), &["--count=10", "--reads=100"]);
    // The report normally ends with the cost per committed entry, but a read-only workload commits nothing.
    assert!(utf8(&output.stdout).ends_with("because no entry was committed\n"), "{output:?}");

    cluster.inject_fault(frozen, "pause 60s").unwrap();
    for nodes in [&[follower][..], &[frozen, follower, leader]] {
        let addresses: Vec<_> = nodes.iter().map(|node| cluster.address(*node).to_string()).collect();
        let output = run_bench(&addresses.join(","), &["--count=10", "--seconds=4"]);
        assert!(utf8(&output.stdout).starts_with("writes         10  "), "{output:?}");
        // The entry count comes from the leader's status, so it is reported only if the leader's address is given.
        assert_eq!(utf8(&output.stdout).contains(": 10 entries, "), nodes.contains(&leader), "{output:?}");
    }
}
