//! Tests that `client verify` notices when a node's lines end early, and that it accepts what a killed node loses.
//!
//! Each test writes the whole output of a correct run, and then removes lines from it.

use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;

use raft_lab::types::EntryId;
use raft_lab::types::checksum::{Content, chain};

use super::cluster::client_command;
use super::verify::assert_report;
use crate::common::TempDir;
use crate::common::marks::add_marks;

const SETTINGS: &str = "election timeout 6-10 s, heartbeat every 2 s";

/// Formats lines that are given as `NODE TERM ROLE TOPIC TEXT`, all at `millis` after noon.
fn lines_at(millis: u32, lines: &[&str]) -> String {
    let mut text = String::new();
    for line in lines {
        let [node, term, role, topic, rest] = line.splitn(5, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let time = format!("12:00:{:02}.{:03}", millis / 1000, millis % 1000);
        text += &format!("{time} node_{node} {term:3} {role:9} {topic:10} {rest}\n");
    }
    text
}

fn connection(millis: u32, node: u32, role: &str, term: u32, peer: u32) -> String {
    lines_at(millis, &[&format!("{node} t{term} {role} PEER node_{peer} connected: node_{peer}:1, disk {peer:016}")])
}

/// node_1 is elected in term 1, and all nodes store its no-op.
fn election() -> String {
    let mut text = String::new();
    for node in 1..=3 {
        text += &lines_at(0, &[&format!("{node} t0 FOLLOWER START node_{node} of 3, {SETTINGS}, new disk {node:016}")]);
        text += &connection(1, node, "FOLLOWER", 0, node % 3 + 1);
    }

    let win = [
        "1 t1 CANDIDATE VOTE voted for node_1 (itself): 1 of 3",
        "2 t1 FOLLOWER VOTE granted to node_1",
        "1 t1 CANDIDATE VOTE received from node_2: 2 of 3",
        "1 t1 LEADER STATE candidate -> leader: 2 of 3 votes",
        "1 t1 LEADER APPEND 1@1 no-op: opens term 1",
    ];
    let commit = [
        "2 t1 FOLLOWER APPEND 1@1 no-op from leader node_1",
        "3 t1 FOLLOWER APPEND 1@1 no-op from leader node_1",
        "1 t1 LEADER REPLICATED 1@1 on node_2: 2 of 3",
        "1 t1 LEADER COMMIT 1@1 no-op",
    ];
    text + &lines_at(7000, &win) + &heartbeat(7000) + &lines_at(7001, &commit)
}

fn heartbeat(millis: u32) -> String {
    let lines = [
        "1 t1 LEADER HEARTBEAT sent to node_2, node_3",
        "2 t1 FOLLOWER HEARTBEAT received from leader node_1",
        "3 t1 FOLLOWER HEARTBEAT received from leader node_1",
    ];
    lines_at(millis, &lines)
}

fn append(millis: u32, index: u32) -> String {
    let lines: [&str; 3] = [
        &format!("1 t1 LEADER APPEND {index}@1 \"größer\" from client"),
        &format!("2 t1 FOLLOWER APPEND {index}@1 \"größer\" from leader node_1"),
        &format!("1 t1 LEADER REPLICATED {index}@1 on node_2: 2 of 3"),
    ];
    lines_at(millis, &lines)
}

/// node_3 no longer hears from the leader, and node_2 denies it a pre-vote.
fn pre_vote(millis: u32) -> String {
    let lines = [
        "3 t1 PRE-CAND VOTE pre-vote asked again: no majority for 1.204 s",
        "2 t1 FOLLOWER VOTE pre-vote denied to node_3: the leader is alive",
        "3 t1 PRE-CAND VOTE pre-vote refused by node_2: 1 of 3 so far",
    ];
    lines_at(millis, &lines)
}

/// node_3 asks for a vote, but does not get the reply.
fn candidacy(millis: u32, term: u32) -> String {
    let lines: [&str; 2] = [
        &format!("3 t{term} CANDIDATE VOTE voted for node_3 (itself): 1 of 3"),
        &format!("2 t{term} FOLLOWER TERM t{} -> t{term}: node_3 is at t{term}", term - 1),
    ];
    lines_at(millis, &lines)
}

fn restart_of_node_2(millis: u32, last_index: u32) -> String {
    let checksum = log_checksum(last_index);
    let start = format!("node_2 of 3, {SETTINGS}, log through {last_index}@1 sum={checksum:08x}, disk {:016}", 2);
    lines_at(millis, &[&format!("2 t1 FOLLOWER START {start}")])
}

fn log_checksum(last_index: u32) -> u32 {
    let mut checksum = chain(0, EntryId::new(1, 1), Content::Noop);
    for index in 2..=last_index {
        checksum = chain(checksum, EntryId::new(index.into(), 1), Content::Text("größer"));
    }
    checksum
}

fn is_from(node: u32, line: &str) -> bool {
    line["12:00:00.000 ".len()..].starts_with(&format!("node_{node} "))
}

fn without(node: u32, text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !is_from(node, line)).collect()
}

#[track_caller]
fn assert_passes(text: &str) {
    assert_report(&add_marks(text), 0, &["(stdin): PASS"]);
}

#[track_caller]
fn assert_ends_early(text: &str, node: u32, witness: u32) {
    let reason = format!("(stdin): INCOMPLETE: no violation found, but the lines from node_{node} end early at ");
    let evidence = format!(": node_{witness} still hears from it at (stdin):");
    for text in [&add_marks(text), text] {
        assert_report(text, 3, &[&reason, &evidence]);
    }
}

#[test]
fn each_kind_of_message_shows_that_a_node_went_on() {
    let became_pre_candidate = ["3 t1 PRE-CAND STATE follower -> pre-candidate: no heartbeat for 7.411 s"];
    for (start, end, node, witness) in [
        (election(), heartbeat(9000) + &heartbeat(11_000), 1, 2),
        (election(), append(8000, 2) + &append(9001, 3), 2, 1),
        (election(), append(8000, 2) + &append(9001, 3), 1, 2),
        (election(), candidacy(20_000, 2) + &candidacy(28_000, 3), 3, 2),
        (election() + &lines_at(20_000, &became_pre_candidate), pre_vote(21_000) + &pre_vote(23_000), 2, 3),
    ] {
        assert_passes(&(start.clone() + &end));
        assert_ends_early(&(start + &without(node, &end)), node, witness);
    }
}

#[test]
fn killed_node_may_lose_the_lines_of_one_second() {
    assert_passes(&(election() + &without(2, &(append(8000, 2) + &append(9000, 3)))));
    assert_passes(&(election() + &without(1, &heartbeat(9000))));

    let vote = [
        "2 t2 CANDIDATE VOTE voted for node_2 (itself): 1 of 3",
        "2 t2 CANDIDATE VOTE received from node_3: 2 of 3",
        "2 t2 LEADER STATE candidate -> leader: 2 of 3 votes",
        "2 t2 LEADER HEARTBEAT sent to node_3",
    ];
    let later_heartbeat = ["2 t2 LEADER HEARTBEAT sent to node_3"];
    assert_passes(&(election() + &lines_at(30_000, &vote) + &lines_at(32_000, &later_heartbeat)));
}

#[test]
fn extra_heartbeats_for_reads_are_no_early_end_and_hide_none() {
    let read = "1 t1 LEADER CLIENT read: sending an extra heartbeat to confirm that this node is still the leader";
    let receipt = |millis| lines_at(millis, &["2 t1 FOLLOWER HEARTBEAT received from leader node_1"]);

    // The link delays two of them by 5 s.
    assert_passes(
        &(election() + &lines_at(8000, &[read]) + &lines_at(11_000, &[read]) + &receipt(13_000) + &receipt(16_000)),
    );

    // The leader no longer logs them, because they come in a burst.
    let start = election() + &lines_at(8000, &[read]) + &receipt(8000) + &heartbeat(9000);
    assert_passes(&(start.clone() + &String::from_iter([9200, 9600, 10_000, 10_400, 10_800].map(receipt))));

    assert_ends_early(&(start + &receipt(11_010) + &receipt(13_000)), 1, 2);
}

#[test]
fn restart_ends_the_comparison() {
    let first_kill = election() + &without(2, &append(8000, 2));
    let reconnection = connection(20_000, 1, "LEADER", 1, 2);
    let second_kill = heartbeat(20_001) + &without(2, &append(21_000, 3));
    assert_passes(&(first_kill.clone() + &restart_of_node_2(20_000, 2) + &reconnection + &second_kill));

    // The second process is killed before it has printed anything.
    assert_passes(&(first_kill.clone() + &reconnection + &without(2, &append(20_001, 3))));

    let lost_too_much = first_kill + &without(2, &append(10_000, 3));
    assert_ends_early(&(lost_too_much + &restart_of_node_2(20_000, 3) + &heartbeat(20_001)), 2, 1);
}

#[test]
fn missing_first_process_is_noticed() {
    let first_process = election() + &append(9000, 2);
    let text = without(2, &first_process) + &restart_of_node_2(20_000, 2) + &heartbeat(20_001);
    assert_report(&add_marks(&text), 3, &["but the first lines from node_2 are missing before (stdin):"]);
}

#[test]
fn clock_that_jumps_ahead_is_no_early_end() {
    let heartbeats = heartbeat(9000) + &heartbeat(11_000) + &heartbeat(13_000);
    for node in 1..=3 {
        let shift = |line: &str| if is_from(node, line) { line.replacen("12:", "13:", 1) } else { line.to_owned() };
        assert_passes(&(election() + &String::from_iter(heartbeats.split_inclusive('\n').map(shift))));
    }
}

/// The command reads the leader's file, then standard input, and then the followers' file.
#[test]
fn files_that_grow_while_they_are_read_are_cut_at_the_same_moment() {
    let dir = TempDir::new();
    let start = add_marks(&election());
    let whole = add_marks(&(election() + &heartbeat(9000) + &heartbeat(11_000)));
    fs::write(dir.path().join("the leader.log"), without(2, &without(3, &start))).unwrap();
    fs::write(dir.path().join("followers.log"), without(1, &start)).unwrap();

    let mut command = client_command(&["verify", "the leader.log", "-", "followers.log"]);
    let mut verify = command.current_dir(dir.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

    // This is more than a pipe holds, so the write returns only when the command has got to standard input.
    let other_output = format!("{}\n", "x".repeat(999)).repeat(1100);
    verify.stdin.as_mut().unwrap().write_all(other_output.as_bytes()).unwrap();
    let mut followers = File::options().append(true).open(dir.path().join("followers.log")).unwrap();
    followers.write_all(without(1, &whole[start.len()..]).as_bytes()).unwrap();

    let output = verify.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
