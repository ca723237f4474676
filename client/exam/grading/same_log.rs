//! Checks that a student's three nodes store the same log entries. Each entry is a string.
//!
//! The course assignment defines no call that reads a node's log. The check therefore searches each node's memory and
//! files for the entries (see `student/held/memory.py`). The search cannot tell the log from any other variable or file
//! that contains the text, except for files that Python's `logging` writes.
//!
//! The check controls the nodes through a [`Trial`], which records each step in a script that reproduces a failure. The
//! check is inconclusive if, for example, the search finds an entry on no node.

use raft_lab::types::NodeId;

use super::log_comparison::expect_equal_logs;
use super::problem::Problem;
use super::result::{CheckError, CheckResult, evidence_lines};
use super::three_nodes::{RULE_APPEND_RESULT, start_with_leader};
use super::trial::Trial;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::{Caller, RecordedCall};
use crate::exam::student::rules::{EvidenceLine, NO_REMARK};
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

/// An entry that one node stores and another node lacks. A node in which the search finds an entry is a *holder*.
struct MissingEntry<'a> {
    /// The client's call that appended the entry.
    append: &'a RecordedCall,
    holder: NodeId,
    non_holder: NodeId,
    /// Helps to choose the rule in [`fail_for_missing_entry`].
    non_holder_has_second_entry: bool,
}

/// Appends two entries back to back, and checks that all three nodes store both, in equal logs.
pub fn check_same_log(world: &mut World) -> CheckResult {
    let (mut trial, leader) = start_with_leader(world, &[])?;
    trial.wait_until_between_heartbeats()?;
    trial.record_claim(&format!("see leader {}", leader.0))?;
    let appends = append_test_entries(&mut trial, leader)?;

    // If a node lacks an entry, wait again. A correct leader may send only one entry per heartbeat, to one follower at
    // a time.
    let mut holders_by_entry = wait_and_find_holders(&mut trial)?;
    if holders_by_entry.iter().any(|holders| holders.len() < ALL_NODES.len()) {
        holders_by_entry = wait_and_find_holders(&mut trial)?;
    }

    if let Some(missing) = find_missing_entry(&appends, &holders_by_entry) {
        return fail_for_missing_entry(&mut trial, &appends, missing);
    }
    for (text, holders) in TEST_ENTRIES.into_iter().zip(&holders_by_entry) {
        if holders.is_empty() {
            return trial.inconclusive(
                format!("no node has the text \"{text}\", in memory or in a file"),
                "The exam finds a string only if the log keeps it as plain text. If yours does:
  Which lines add a string to the log, on each node? Can another string replace it?",
            );
        }
    }

    // A correct node may store a string twice if the client has sent it twice.
    if !has_retried_append(&trial) {
        expect_equal_logs(&mut trial, TEST_ENTRIES)?;
    }
    Ok("all three nodes store two strings that are sent in quick succession".to_string())
}

fn has_retried_append(trial: &Trial) -> bool {
    let client_calls = trial.world.history.calls.iter().filter(|call| call.from == Caller::Client);
    client_calls.count() > TEST_ENTRIES.len()
}

/// Appends each of [`TEST_ENTRIES`], and returns the client's calls.
fn append_test_entries(trial: &mut Trial, leader: NodeId) -> Result<Vec<RecordedCall>, CheckError> {
    let mut appends = Vec::new();
    for text in TEST_ENTRIES {
        // Do not append during a round of empty heartbeats, because the check `mid-round` tests that case.
        trial.wait_until(1.0, |trial| !is_empty_heartbeat_in_flight(trial.world))?;

        let append = trial.append_with_retries(leader, text)?;
        if !append.returned_truthy() {
            let reason = format!("the client does not get True for \"{text}\"");
            if Problem::find(trial.world).is_none() {
                return trial.inconclusive(reason, RULE_APPEND_RESULT);
            }
            return trial.inconclusive_with_problem(&reason);
        }
        trial.record_claim(&format!("see client: append \"{text}\" ok"))?;
        appends.push(append);
    }
    Ok(appends)
}

/// Returns true if a message in flight belongs to a call without the first test entry. Such a call counts as an empty
/// heartbeat, because this function is used only before the second entry is appended.
fn is_empty_heartbeat_in_flight(world: &World) -> bool {
    let mut calls_in_flight = world.in_flight.iter().map(|message| &world.history.calls[message.call_number]);
    calls_in_flight.any(|call| !call.contains_text(TEST_ENTRIES[0]))
}

/// Waits for a few heartbeats. Then returns, for each of [`TEST_ENTRIES`], the nodes that store it.
fn wait_and_find_holders(trial: &mut Trial) -> Result<[Vec<NodeId>; 2], CheckError> {
    trial.sleep_for_two_heartbeats()?;
    if let Some(node) = trial.exited_node() {
        return trial.inconclusive_with_problem(&format!("{node} is down"));
    }

    let [first, second] = TEST_ENTRIES;
    Ok([find_holders(trial.world, first)?, find_holders(trial.world, second)?])
}

/// Returns the nodes that store the entry, first those that have its whole text. If none has that, returns none.
fn find_holders(world: &mut World, text: &str) -> Result<Vec<NodeId>, CheckError> {
    let mut holders = Vec::new();
    for node in ALL_NODES {
        if world.search_memory_and_files(node, text)? {
            holders.push(node);
        }
    }
    if holders.is_empty() {
        return Ok(holders);
    }

    // The logs may have split entries, and the whole text may be in a list of messages that only some nodes keep.
    for node in ALL_NODES {
        if !holders.contains(&node) && world.search_entry_number(node, text)? {
            holders.push(node);
        }
    }
    Ok(holders)
}

/// Returns the first entry that one node stores and another node lacks.
fn find_missing_entry<'a>(
    appends: &'a [RecordedCall],
    holders_by_entry: &[Vec<NodeId>; 2],
) -> Option<MissingEntry<'a>> {
    let [first_entry_holders, second_entry_holders] = holders_by_entry;

    // Any holder of the first entry counts. A holder of the second entry counts only if it also holds the first.
    //
    // The reason is that a student may store the log in a form that the search cannot read, for example compressed.
    // The search may then still find the second entry in a variable of the leader, and nowhere else, although all logs
    // are complete. If it also finds the older entry on a node, that node's log is taken to be plain text.
    let plain_text_nodes = first_entry_holders;

    for (append, holders) in appends.iter().zip(holders_by_entry) {
        let Some(&holder) = holders.iter().find(|node| plain_text_nodes.contains(node)) else { continue };
        let Some(non_holder) = ALL_NODES.into_iter().find(|node| !holders.contains(node)) else { continue };

        let non_holder_has_second_entry = second_entry_holders.contains(&non_holder);
        return Some(MissingEntry { append, holder, non_holder, non_holder_has_second_entry });
    }
    None
}

/// Fails the check with the rule that best explains why the entry is missing.
fn fail_for_missing_entry(trial: &mut Trial, appends: &[RecordedCall], missing: MissingEntry) -> CheckResult {
    let MissingEntry { append, holder, non_holder, non_holder_has_second_entry } = missing;
    let text = append.appended_text().unwrap_or_default();
    let leader = append.to;
    let since = appends[0].at;

    // If the nodes send the entry in another form, such as Base64, the calls do not show who has received it.
    trial.inconclusive_if_entry_encoded(since, text)?;

    // If the calls show that only the other follower was sent the entry, the form of the log does not matter.
    let is_undelivered = non_holder != leader && trial.deliveries_since(since, non_holder, text).is_empty();
    let is_shown_by_calls = is_undelivered && trial.has_sent(text);
    if !is_shown_by_calls {
        trial.inconclusive_if_log_hidden(&format!("{non_holder} lacks \"{text}\""))?;
    }

    let rule = if non_holder == leader {
        RULE_LEADER_STORES
    } else if is_undelivered {
        RULE_SEND_EACH_ENTRY
    } else if non_holder_has_second_entry {
        // The follower was sent the first entry, but has only the second, which has probably overwritten the first.
        RULE_NO_OVERWRITE
    } else {
        RULE_FOLLOWER_STORES
    };

    // Show the appends, the first call that brought each entry to `non_holder`, and the result of the search.
    let mut evidence = evidence_lines(appends);
    for entry in TEST_ENTRIES {
        if let Some(delivery) = trial.deliveries_since(since, non_holder, entry).first() {
            evidence.push(delivery.evidence_line());
        }
    }
    let search_line = |finding, remark| EvidenceLine { at: trial.now(), text: finding, remark, page_line: None };
    evidence.push(search_line(format!("{holder} has \"{text}\""), NO_REMARK));
    evidence.push(search_line(format!("{non_holder} does not have it"), "neither in memory nor in a file"));

    let message = format!("the client gets True for \"{text}\"; {holder} keeps it, but {non_holder} does not");
    // The claims state what should be true. On replay the first one holds, and the second one fails.
    let claims = format!("see {}: has \"{text}\"\nsee {}: has \"{text}\"", holder.0, non_holder.0);
    trial.fail_with_problem(rule, message, evidence, &claims)
}
