//! Checks that a student's three nodes store the same log entries. Each entry is a string.
//!
//! The course assignment defines no call that reads a node's log. The check therefore searches each node's memory and
//! files for the entries (see `student/held/memory.py`). The search cannot tell the log from any other variable or file
//! that contains the text, except for files that Python's `logging` writes.
//!
//! The check records its steps as a script that reproduces a failure. A *claim* is an assertion in that script, such as
//! `see leader 1`.

use raft_lab::types::NodeId;

use super::result::{CheckError, CheckResult};
use super::three_nodes::start_with_leader;
use super::trial::Trial;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::RecordedCall;
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::world::World;

/// The entries to append. Their numbers are unusual, so that the search does not match text in the student's own code.
const TEST_ENTRIES: [&str; 2] = ["SET 7193", "ADD 4816"];

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_SEND_EACH_ENTRY: &str = "All running nodes keep the same log. The leader sends each string to all followers.
  A string may arrive right after another. Does it replace the first at the leader before each follower has that one?";
const RULE_FOLLOWER_STORES: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  What does heartbeat() do with its entry? Which line adds it to the follower's log?";
const RULE_NO_OVERWRITE: &str = "All running nodes keep the same log. A follower stores each string that it gets.
  Two heartbeats in a row may each carry a string. What happens to the pending entry when the second one arrives?";
const RULE_LEADER_STORES: &str = "All running nodes keep the same log. That includes the leader.
  Which line adds a committed string to the leader's own log? Can the next string replace it before that?";

/// Appends two entries back to back, and checks that all three nodes store both.
pub fn check_same_log(world: &mut World) -> CheckResult {
    let (mut trial, leader) = start_with_leader(world, &[])?;
    trial.wait_between_heartbeats()?;
    trial.record_claim(&format!("see leader {}", leader.0))?;
    let mut calls = Vec::new();
    for text in TEST_ENTRIES {
        // Let a round of empty heartbeats end, because `mid-round` tests a string that arrives during one.
        trial.wait_until(1.0, |Trial { world, .. }| {
            world.in_flight.iter().all(|message| world.history.calls[message.call].contains_text(TEST_ENTRIES[0]))
        })?;
        let call = trial.append_with_retries(leader, text)?;
        if !call.returned_truthy() {
            return trial.inconclusive_with_problem(&format!("the client does not get True for \"{text}\""));
        }
        trial.record_claim(&format!("see client: append \"{text}\" ok"))?;
        calls.push(call);
    }
    let mut holders_by_entry = wait_and_find_holders(&mut trial)?;
    // If a node lacks an entry, wait again. A correct leader may send only one entry per heartbeat, to one follower at
    // a time.
    if holders_by_entry.iter().any(|holders| holders.len() < ALL_NODES.len()) {
        holders_by_entry = wait_and_find_holders(&mut trial)?;
    }
    let [first_holders, second_holders] = holders_by_entry;
    // The search cannot find entries in a log that is encoded, for example compressed. It may still find the second
    // entry there, left over in a variable. To avoid a false failure, compare only with a node on which the first entry
    // was found too, which shows that its log is plain text.
    let find_plain_text_holder = |holders: &[NodeId]| holders.iter().copied().find(|node| first_holders.contains(node));
    for (call, holders) in calls.iter().zip([&first_holders, &second_holders]) {
        if let (Some(holder), Some(non_holder)) =
            (find_plain_text_holder(holders), ALL_NODES.into_iter().find(|node| !holders.contains(node)))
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
            trial.inconclusive(format!("no node has the text \"{}\", in memory or in a file", TEST_ENTRIES[index]))
        }
        None => Ok("all three nodes store two strings that are sent in quick succession".to_string()),
    }
}

/// Waits for a few heartbeats. Then returns, for each of [`TEST_ENTRIES`], the nodes that store it.
fn wait_and_find_holders(trial: &mut Trial) -> Result<[Vec<NodeId>; 2], CheckError> {
    trial.wait_for_replication()?;
    if let Some(node) = trial.exited_node() {
        return trial.inconclusive_with_problem(&format!("{node} is down"));
    }
    let mut holders_by_entry = [Vec::new(), Vec::new()];
    for node in ALL_NODES {
        for (text, holders) in TEST_ENTRIES.into_iter().zip(&mut holders_by_entry) {
            holders.extend(trial.world.has_string(node, text)?.then_some(node));
        }
    }
    Ok(holders_by_entry)
}

/// Returns the failure for an entry that `holder` stores and `non_holder` lacks. `missing_entry_call` is the one of
/// `client_calls` that appended the entry.
fn fail_logs_differ(
    trial: &mut Trial,
    client_calls: &[RecordedCall],
    missing_entry_call: &RecordedCall,
    [holder, non_holder]: [NodeId; 2],
    non_holder_has_second_entry: bool,
) -> CheckResult {
    let (text, since) = (missing_entry_call.appended_text().unwrap_or_default(), client_calls[0].at);
    trial.inconclusive_if_entry_encoded(since, text)?;
    let first_call_delivering = |text: &str| {
        trial.calls_since(since, |call| call.to == non_holder && call.contains_text(text)).first().copied()
    };
    let rule = match first_call_delivering(text) {
        _ if non_holder == missing_entry_call.to => RULE_LEADER_STORES,
        None => RULE_SEND_EACH_ENTRY,
        Some(_) if non_holder_has_second_entry => RULE_NO_OVERWRITE,
        Some(_) => RULE_FOLLOWER_STORES,
    };
    let calls = client_calls.iter().chain(TEST_ENTRIES.into_iter().filter_map(first_call_delivering));
    let memory_line = |text, remark| EvidenceLine { at: trial.now(), text, remark, page_line: None };
    let memory_lines = [
        memory_line(format!("{holder} has \"{text}\""), ""),
        memory_line(format!("{non_holder} does not have it"), "neither in memory nor in a file"),
    ];
    let evidence = calls.map(|call| call.evidence_line("")).chain(memory_lines).collect();
    let message = format!("the client gets True for \"{text}\"; {holder} keeps it, but {non_holder} does not");
    let claims = format!("see {}: has \"{text}\"\nsee {}: has \"{text}\"", holder.0, non_holder.0);
    trial.fail_with_problem(rule, message, evidence, &claims)
}
