//! The last part of the autograder's check `same-log`: each node has both test strings, but are the three logs equal?
//!
//! No call reads a node's log, so the check compares the lists in which the nodes keep both strings. A node may have
//! several, or keep its log in another form. In doubt, the nodes pass. Only the positions of the strings and the length
//! are compared, because correct nodes may add different data to an entry, such as the time of its arrival.
//!
//! The comparison is skipped, and so cannot fail, if:
//!
//! - a node keeps its log in something other than a list or a deque.
//! - the log has a string only inside a longer text, and not as a whole entry or a field of one.
//! - a node also has both strings elsewhere, such as in a dict or a file.
//! - all nodes have both strings in split form elsewhere (`student/held/split.py`).
//! - the exam has retried an append.

use raft_lab::text::truncate_chars;

use super::result::CheckError;
use super::trial::Trial;
use crate::exam::student::ALL_NODES;
use crate::exam::student::rules::{EvidenceLine, NO_REMARK};
use crate::exam::student::world::stored_lists::{ListEntry, StoredList, StoredLists};

const MAX_SHOWN_LIST_CHARS: usize = 200;

// The rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_EQUAL_LOGS: &str = "All running nodes keep the same log. It has the same entries, in the same order.
  Which lines add to the log, and where? Do they also run for an empty heartbeat, or twice for one string?";

/// Fails if the nodes' logs differ, and still do after two more heartbeats. `texts` are the two appended strings.
pub fn expect_equal_logs(trial: &mut Trial, texts: [&str; 2]) -> Result<(), CheckError> {
    let Ok(mut earlier) = search_nodes(trial, texts) else { return Ok(()) };
    if earlier.iter().any(has_log) && !earlier.iter().all(has_log) {
        // A follower may have the second string, but add it to its log only with the next heartbeat.
        trial.sleep_for_two_heartbeats()?;
        earlier = search_nodes(trial, texts)?;
    }
    if !logs_differ(&earlier) {
        return Ok(());
    }

    trial.sleep_for_two_heartbeats()?;
    let later = search_nodes(trial, texts)?;
    if !logs_differ(&later) || have_caught_up(&earlier, &later) {
        return Ok(());
    }

    trial.inconclusive_if_log_hidden("the lists with both strings differ")?;

    let mut evidence = Vec::new();
    for (node, stored) in ALL_NODES.into_iter().zip(&later) {
        let logs: Vec<String> =
            stored.lists.iter().filter(|list| list.is_exact).map(|log| format_log(log, texts)).collect();
        let text = format!("{node} has {}", truncate_chars(&logs.join(" and "), MAX_SHOWN_LIST_CHARS));
        evidence.push(EvidenceLine { at: trial.now(), text, remark: NO_REMARK, page_line: None });
    }

    // A story has no claim that compares logs, so it ends with a comment.
    let message = "each node has both strings, but the logs differ";
    trial.fail(RULE_EQUAL_LOGS, message, evidence, "# The exam has compared the three logs at this point.")
}

fn search_nodes(trial: &mut Trial, texts: [&str; 2]) -> Result<Vec<StoredLists>, CheckError> {
    let mut nodes = Vec::new();
    for node in ALL_NODES {
        nodes.push(trial.world.search_lists(node, texts)?);
    }
    Ok(nodes)
}

fn has_log(stored: &StoredLists) -> bool {
    stored.lists.iter().any(|list| list.is_exact)
}

/// Returns false if the logs agree, or cannot be identified.
fn logs_differ(nodes: &[StoredLists]) -> bool {
    if nodes.iter().any(|stored| !has_log(stored) || stored.has_both_elsewhere) {
        return false;
    }
    if nodes.iter().all(|stored| stored.has_numbers_elsewhere) {
        // The logs may be dicts or files with split entries.
        return false;
    }

    // A list that is not exact can also agree. It may be the real log, with entries such as "term 1: SET 5".
    for list in &nodes[0].lists {
        if each_has(nodes, |other| other.has_same_positions(list) && other.entries.len() == list.entries.len()) {
            return false;
        }
    }
    true
}

/// Returns true if each node now has all entries of the longest earlier log. Logs that grow with every heartbeat may
/// never have the same length, because the followers commit an entry after the leader.
fn have_caught_up(earlier: &[StoredLists], later: &[StoredLists]) -> bool {
    let earlier_logs = earlier.iter().flat_map(|stored| &stored.lists).filter(|list| list.is_exact);
    let Some(longest) = earlier_logs.max_by_key(|log| log.entries.len()) else { return false };
    each_has(later, |list| list.has_same_positions(longest) && list.entries.len() >= longest.entries.len())
}

fn each_has(nodes: &[StoredLists], predicate: impl Fn(&StoredList) -> bool) -> bool {
    nodes.iter().all(|stored| stored.lists.iter().any(&predicate))
}

/// Formats a log like `[3 × '', 'SET 5', 'ADD 1', another entry]`.
fn format_log(log: &StoredList, [first, second]: [&str; 2]) -> String {
    let mut parts = Vec::new();
    for equal_entries in log.entries.chunk_by(ListEntry::eq) {
        let entry = match equal_entries[0] {
            ListEntry::FirstString => format!("'{first}'"),
            ListEntry::SecondString => format!("'{second}'"),
            ListEntry::EmptyString => "''".to_string(),
            ListEntry::Other => "another entry".to_string(),
        };
        let count = equal_entries.len();
        parts.push(if count == 1 { entry } else { format!("{count} × {entry}") });
    }
    format!("[{}]", parts.join(", "))
}
