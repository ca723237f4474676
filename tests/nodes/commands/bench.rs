//! `client bench` against real nodes: the nodes have what it says it did.

use std::fs;
use std::process::{Command, Output};

use crate::common::{CALM, Lab, PATIENT, TempDir, program};

fn bench(cluster: &str, words: &[&str]) -> Output {
    let client =
        Command::new(program("client")).args(["--cluster", cluster, "bench"]).args(words).env("NO_COLOR", "1").output();
    client.unwrap_or_else(|error| panic!("client bench: {error}"))
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn what_it_counts_is_in_the_log_and_its_history_has_each_operation() {
    let (lab, dir) = (Lab::start_with(3, &CALM), TempDir::new());
    lab.wait_for_leader();
    let words = ["--clients", "4", "--count", "400", "--pipeline", "8", "--seconds", "60", "--size", "100"];
    let output = bench(&lab.peers(), &words);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert!(
        err.starts_with("Appending strings of 100 bytes to the log with 4 clients, for 60 s or 400 operations."),
        "{err}"
    );
    // They take less than the warm-up of a run without --count.
    assert!(out.starts_with("writes        400  ") && out.contains("errors          0\n"), "{out}{err}");
    let log = lab.wait_for_equal_logs();
    assert!(log.len() == 400 && log.iter().all(|string| string.len() > 100), "{log:?}");

    let file = dir.path().join("history").display().to_string();
    let load = ["--clients", "2", "--reads", "50%", "--seconds", "1", "--history", &file];
    let output = bench(&lab.peers(), &[&load[..], &["--count", "2000000000"]].concat());
    assert_eq!(output.status.code(), Some(2), "a history is bounded: {}", text(&output.stderr));
    // That of an earlier run is replaced.
    fs::write(&file, "1 0 9 read ok \"of an earlier run\"\n").unwrap_or_else(|error| panic!("{error}"));
    let output = bench(&lab.peers(), &load);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let history = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{error}"));
    let operations: Vec<Vec<&str>> = history.lines().map(|line| line.splitn(6, ' ').collect()).collect();
    let written: Vec<&str> = operations.iter().filter(|words| words[3] == "write").map(|words| words[4]).collect();
    let mut reads = operations.iter().filter(|words| words[3] == "read").map(|words| words[5]).peekable();
    assert!(!written.is_empty() && reads.peek().is_some(), "{history}");
    assert!(reads.all(|value| value == "none" || written.contains(&value)), "a read saw what nobody wrote\n{history}");
    let time = |word: &str| word.parse::<u64>().unwrap_or_else(|error| panic!("{word}: {error}"));
    assert!(operations.iter().all(|words| time(words[1]) <= time(words[2])));
    lab.judge();
}

#[test]
fn without_a_cluster_it_says_so() {
    let output = bench("127.0.0.1:1", &["--clients", "1", "--seconds", "1"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("no request succeeded: no leader"), "{}", text(&output.stderr));
    assert!(text(&output.stderr).contains("\n  127.0.0.1:1: "), "{}", text(&output.stderr));
    for wrong in [["--reads", "101"], ["--clients", "0"], ["--size", "65537"], ["--key", "log"]] {
        assert_eq!(bench("127.0.0.1:1", &wrong).status.code(), Some(2), "{wrong:?}");
    }
}

#[test]
fn it_finds_the_leader_through_a_follower_and_past_a_frozen_node() {
    let lab = Lab::start_with(3, &PATIENT);
    lab.wait_for_trust();
    let leader = lab.wait_for_leader();
    let [frozen, follower] = lab.others(leader)[..] else { panic!() };
    let output = bench(&lab.peers(), &["--count=10", "--reads=100"]);
    assert!(text(&output.stdout).ends_with("because no entry was committed\n"), "{output:?}");

    lab.fault(frozen, "pause 60s").unwrap();
    for nodes in [&[follower][..], &[frozen, follower, leader]] {
        let addresses: Vec<_> = nodes.iter().map(|node| lab.address(*node).to_string()).collect();
        let output = bench(&addresses.join(","), &["--count=10", "--seconds=4"]);
        assert!(text(&output.stdout).starts_with("writes         10  "), "{output:?}");
        assert_eq!(text(&output.stdout).contains(": 10 entries, "), nodes.contains(&leader), "{output:?}");
    }
}
