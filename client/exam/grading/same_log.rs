//! Checks that a student's three nodes store the same log entries, which are strings. The lab (the course assignment)
//! has no call to read the log, so the exam searches each node's memory and files (see `student/held/memory.py`).
//! A *claim*, such as `see leader 1`, is an assertion in the script that reproduces a failure.

use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult};
use super::three_nodes::start_with_leader;
use super::trial::Trial;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::Exchange;
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::World;

/// These have the format of the lab's strings, but with numbers that a student's file is unlikely to contain.
const STRINGS: [&str; 2] = ["SET 7193", "ADD 4816"];

// Each rule has two lines: the lab's requirement, and a hint in the form of a question.
const RULE_SEND_EACH_STRING: &str = "All running nodes keep the same log. The leader sends each string to all followers.
  The second string arrived right after the first. Does it replace the first at the leader before each follower has that one?";
const RULE_FOLLOWER_STORES: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  What does heartbeat() do with its entry? Which line adds it to the follower's log?";
const RULE_NO_OVERWRITE: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  Two heartbeats in a row may each carry a string. What happens to the pending entry when the second one arrives?";
const RULE_LEADER_STORES: &str = "All running nodes keep the same log. That includes the leader.
  Which line adds a committed string to the leader's own log? Can the next string replace it before that?";

/// Appends two strings back to back, and checks that all three nodes store both.
pub fn same_log(world: &mut World) -> CheckResult {
    let (mut trial, leader) = start_with_leader(world, &[])?;
    trial.wait_between_heartbeats()?;
    trial.add_claim(&format!("see leader {}", leader.0))?;
    let mut calls = Vec::new();
    for text in STRINGS {
        let call = trial.append_with_retries(leader, text)?;
        if !call.is_truthy() {
            return trial.inconclusive(format!("the client does not get True for \"{text}\""));
        }
        trial.add_claim(&format!("see client: append \"{text}\" ok"))?;
        calls.push(call);
    }
    let mut holders_by_string = find_holders(&mut trial)?;
    // Wait once more: a leader may send only one string per heartbeat, and to one follower at a time.
    if holders_by_string.iter().any(|holders| holders.len() < ALL_NODES.len()) {
        holders_by_string = find_holders(&mut trial)?;
    }
    let [first_holders, second_holders] = holders_by_string;
    // A node that stores strings in encoded form may still have the latest string in a variable. So a node counts as
    // storing strings as text only if it has the first string.
    let find_text_holder = |holders: &[NodeId]| holders.iter().copied().find(|node| first_holders.contains(node));
    for (call, holders) in calls.iter().zip([&first_holders, &second_holders]) {
        if let (Some(holder), Some(non_holder)) =
            (find_text_holder(holders), ALL_NODES.into_iter().find(|node| !holders.contains(node)))
        {
            return fail_logs_differ(
                &mut trial,
                &calls,
                call,
                [holder, non_holder],
                second_holders.contains(&non_holder),
            );
        }
    }
    match [first_holders.is_empty(), second_holders.is_empty()].iter().position(|is_empty| *is_empty) {
        Some(index) => {
            trial.inconclusive(format!("no node has the text \"{}\", in memory or in a file", STRINGS[index]))
        }
        None => Ok("all three nodes keep two strings that arrive back to back".to_string()),
    }
}

/// Waits for a few heartbeats. Returns, for each of [`STRINGS`], the nodes that store it.
fn find_holders(trial: &mut Trial) -> Result<[Vec<NodeId>; 2], CheckError> {
    trial.wait_for_replication()?;
    if let Some(node) = trial.exited_node() {
        return trial.inconclusive(format!("{node} exited unexpectedly"));
    }
    let mut holders_by_string = [Vec::new(), Vec::new()];
    for node in ALL_NODES {
        for (text, holders) in STRINGS.into_iter().zip(&mut holders_by_string) {
            holders.extend(trial.world.has_string(node, text)?.then_some(node));
        }
    }
    Ok(holders_by_string)
}

/// Builds the failure for the string sent in `lost_call`, which `node_with` stores and `node_without` lacks.
/// `has_second` is true if `node_without` stores the second of [`STRINGS`].
fn fail_logs_differ(
    trial: &mut Trial,
    client_calls: &[Exchange],
    lost_call: &Exchange,
    [node_with, node_without]: [NodeId; 2],
    has_second: bool,
) -> CheckResult {
    let (text, since) = (lost_call.appended_text().unwrap_or_default(), client_calls[0].at);
    trial.ensure_string_visible(since, text)?;
    let delivery_of =
        |text: &str| trial.calls_since(since, |call| call.to == node_without && call.carries(text)).first().copied();
    let rule = match delivery_of(text) {
        _ if node_without == lost_call.to => RULE_LEADER_STORES,
        None => RULE_SEND_EACH_STRING,
        Some(_) if has_second => RULE_NO_OVERWRITE,
        Some(_) => RULE_FOLLOWER_STORES,
    };
    let calls = client_calls.iter().chain(STRINGS.into_iter().filter_map(delivery_of));
    let memory_line = |text, remark| EvidenceLine { at: trial.now(), text, remark, line: None };
    let memory = [
        memory_line(format!("{node_with} has \"{text}\""), ""),
        memory_line(format!("{node_without} does not have it"), "neither in memory nor in a file"),
    ];
    let evidence = calls.map(|call| call.evidence_line("")).chain(memory).collect();
    let message = format!("the client gets True for \"{text}\"; {node_with} keeps it, but {node_without} does not");
    let claims = format!("see {}: has \"{text}\"\nsee {}: has \"{text}\"", node_with.0, node_without.0);
    trial.fail(rule, message, evidence, &claims)
}
