//! Tests the `same-log` check of `client exam`, the autograder for students' Python nodes. The check appends strings at
//! the leader, and then searches each node's memory and files for them. It must find a string however the node stores
//! it, and must fail if a follower has lost a string.

use super::{REFERENCE_NODE, Variant, apply_change, reference_node_named, run_exam, variant};
use crate::common::sample::{sample_unless_full, test_seed};

/// Diffs that turn the reference node into a lossy node. The leader no longer sends an empty heartbeat after each
/// string, and a follower commits its pending string only on an empty heartbeat. If two strings arrive in a row, the
/// follower therefore loses the first.
const LOSSY_NODE_CHANGES: [&str; 2] = [
    "-         self.beat('')                                       # the followers commit it too",
    "-             if self.pending and leader_entry != self.pending:\n+             if self.pending and not leader_entry:",
];

/// The ways in which a node can store its log. The fields are: a name for the correct node, a name for the lossy node,
/// the Python code that defines the log, and the Python statement that stores `text` in the log.
const STORAGE_KINDS: [(&str, &str, &str, &str); 9] = [
    ("list", "list_drops", "LOG = []", "LOG.append(text)"),
    ("dict", "dict_drops", "LOG = {}", "LOG[len(LOG)] = text"),
    ("keys", "keys_drops", "LOG = {}", "LOG[text] = True"),
    ("tuple", "tuple_drops", "LOG = ()", "global LOG; LOG += (text,); __import__('gc').collect()"),
    ("string", "string_drops", "LOG = ''", "global LOG; LOG += text + ';'"),
    ("file", "file_drops", "", "print(text, file=open('log.txt', 'a'))"),
    ("buffer", "buffer_drops", "LOG = open('log.txt', 'w')", "LOG.write(text)"),
    ("bytes", "bytes_drops", "import io; LOG = io.BytesIO()", "LOG.write(text.encode())"),
    // The list is reachable only through a local variable of a thread.
    (
        "local",
        "local_drops",
        "import queue; NEW = queue.Queue()\ndef keep(log):\n    while True: log.append(NEW.get())
Thread(target=lambda: keep([]), daemon=True).start()",
        "NEW.put(text)",
    ),
];

/// Runs the check on a correct node and a lossy node for each kind of storage.
fn assert_only_lossy_nodes_fail(storage_kinds: &[(&'static str, &'static str, &str, &str)]) {
    let nodes = storage_kinds.iter().flat_map(|(correct_name, lossy_name, definition, store_statement)| {
        let storage_code = format!("{definition}\ndef store(text):\n    {store_statement}\nclass Node:");
        let with_storage =
            |code: &str| code.replace("self.log.append(", "store(").replace("class Node:", &storage_code);
        let lossy_code = LOSSY_NODE_CHANGES
            .iter()
            .fold(REFERENCE_NODE.to_string(), |code, change| apply_change(&code, change, lossy_name));
        [
            Variant { code: with_storage(REFERENCE_NODE), ..reference_node_named(correct_name) },
            Variant { code: with_storage(&lossy_code), ..reference_node_named(lossy_name) },
        ]
    });
    let verdicts = run_exam(&nodes.collect::<Vec<_>>(), &["same-log"], "");
    for (correct_name, lossy_name, ..) in storage_kinds {
        let actual = [correct_name, lossy_name].map(|name| verdicts.verdict(name, "same-log"));
        assert_eq!(actual, ["ok", "FAIL"], "{correct_name}: {}", verdicts.report);
    }
    let hint = "What happens to the pending entry when the second one arrives?";
    assert_eq!(verdicts.report.matches(hint).count(), storage_kinds.len(), "{}", verdicts.report);
}

#[test]
#[ignore = "needs python3"]
fn check_fails_if_follower_loses_string() {
    assert_only_lossy_nodes_fail(&STORAGE_KINDS[..1]);
}

#[test]
#[ignore = "long, needs python3"]
fn check_finds_string_in_each_kind_of_storage() {
    assert_only_lossy_nodes_fail(&sample_unless_full(STORAGE_KINDS[1..].to_vec(), 2, test_seed()));
}

/// The broken node loses a string only if it sends no heartbeat between the check's two appends. The test varies the
/// election timeout, and thereby the heartbeat times, so that a heartbeat may be due just when the check wants to
/// append. The check must detect the bug with every timeout.
#[test]
#[ignore = "needs python3"]
fn verdict_does_not_depend_on_election_time() {
    let broken_node = variant("second_replaces_first");
    let nodes = [("early", 6.94), ("exact", 6.98), ("late", 7.02)].map(|(name, timeout)| {
        // Nodes 1 and 2 wait one second longer, so that node 3 wins the election after exactly `timeout` seconds.
        let code = broken_node.code.replace("random.uniform(*ELECTION_TIMEOUT)", &format!("{timeout} + (self.id < 3)"));
        Variant { code, name, ..broken_node.clone() }
    });
    let verdicts = run_exam(&nodes, &["same-log"], "");
    assert_eq!(verdicts.checks_with("FAIL").len(), nodes.len(), "{}", verdicts.report);
}
