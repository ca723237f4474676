//! Tests the `same-log` check of `client exam`, the autograder for students' Python nodes. The check appends strings at
//! the leader, and then searches each node's memory and files for them. It must find a string however the node stores
//! it, and must fail if a follower has lost a string, or if the logs differ.

use super::{
    REFERENCE_NODE, Variant, apply_change, assert_fails, assert_pass, reference_node_named, run_exam, variant,
    variant_with_change,
};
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

/// Replaces the node's log. The parameters are those of [`STORAGE_KINDS`].
fn with_storage(code: &str, definition: &str, store_statement: &str) -> String {
    let storage_code = format!("{definition}\ndef store(text):\n    {store_statement}\nclass Node:");
    code.replace("self.log.append(", "store(").replace("class Node:", &storage_code)
}

/// Runs the check on a correct node and a lossy node for each kind of storage.
fn assert_only_lossy_nodes_fail(storage_kinds: &[(&'static str, &'static str, &str, &str)]) {
    let nodes = storage_kinds.iter().flat_map(|(correct_name, lossy_name, definition, store_statement)| {
        let lossy_code = LOSSY_NODE_CHANGES
            .iter()
            .fold(REFERENCE_NODE.to_string(), |code, change| apply_change(&code, change, lossy_name));
        [
            Variant {
                code: with_storage(REFERENCE_NODE, definition, store_statement),
                ..reference_node_named(correct_name)
            },
            Variant {
                code: with_storage(&lossy_code, definition, store_statement),
                ..reference_node_named(lossy_name)
            },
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

#[test]
#[ignore = "needs python3"]
fn different_logs_fail_and_are_shown() {
    let log_of_leader = "has ['SET 7193', 'ADD 4816']\n";
    let longer_log = variant_with_change(
        "longer",
        "              self.pending = leader_entry\n+             if len(self.log) == 2: self.log.append(None)",
    );
    // One follower gets each string twice, and the other one commits the second string late.
    let mut repeats_strings = variant("second_later");
    repeats_strings.code = repeats_strings.code.replace("n == self.holder", "False");

    for (node, log_of_follower) in [
        (repeats_strings, "has ['SET 7193', 'ADD 4816', 'SET 7193', 'ADD 4816']"),
        (variant("stores_heartbeats"), " × '', 'SET 7193', '', 'ADD 4816', "),
        (variant("stores_twice"), "has [2 × 'SET 7193', 2 × 'ADD 4816']"),
        (variant("reverses_order"), "has ['ADD 4816', 'SET 7193']"),
        (longer_log, "has ['SET 7193', 'ADD 4816', another entry]"),
    ] {
        assert_fails(&node, "same-log", &["the logs differ", log_of_leader, log_of_follower]);
    }
}

/// Makes a node keep its printed lines in a list, which differs between the leader and the followers.
const KEEPS_PRINTED_LINES: &str = "LINES = []; print = LINES.append";

#[test]
#[ignore = "long, needs python3"]
fn logs_are_compared_with_each_kind_of_entry() {
    let kinds = [
        ("import collections; LOG = collections.deque()", "LOG.append(text)"),
        ("LOG = []", "LOG.append((time.time(), text))"),
        ("LOG = []", "LOG.append({'узел': sys.argv[1], 'text': text})"),
        ("LOG = []\nclass Entry: pass", "LOG.append(Entry()); LOG[-1].text = text"),
        ("LOG = []\nclass Entry: __slots__ = ['text']", "LOG.append(Entry()); LOG[-1].text = text"),
        ("LOG = []; SEEN = set()", "LOG.append(text); SEEN.add(text)"),
    ];
    for (definition, store_statement) in sample_unless_full(kinds.to_vec(), 2, test_seed()) {
        let definition = format!("{KEEPS_PRINTED_LINES}\n{definition}");
        let [correct, broken] = [reference_node_named("good"), variant("stores_twice")]
            .map(|node| Variant { code: with_storage(&node.code, &definition, store_statement), ..node });
        assert_pass(&[correct], "same-log");
        assert_fails(&broken, "same-log", &["has [2 × 'SET 7193', 2 × 'ADD 4816']"]);
    }
}

/// Each node also records the arguments of its calls in a list. That list looks like a log, and differs between nodes.
#[test]
#[ignore = "long, needs python3"]
fn other_list_is_not_taken_for_the_log() {
    let code = REFERENCE_NODE
        .replace("class Node:", "CALLS = []\nclass Node:")
        .replace("print(f'a client sends {log!r}')", "CALLS.append(('client', log))")
        .replace("print(f'heartbeat heard, with {leader_entry!r}')", "CALLS.append(('heartbeat', leader_entry))");
    let node = |name, definition, store_statement| Variant {
        code: with_storage(&code, definition, store_statement),
        ..reference_node_named(name)
    };

    let mut nodes = vec![node("formatted", "LOG = []", "LOG.append('запись: ' + text)")];
    for (name, _, definition, store_statement) in sample_unless_full(STORAGE_KINDS.to_vec(), 3, test_seed()) {
        nodes.push(node(name, definition, store_statement));
    }
    assert_pass(&nodes, "same-log");
}

#[test]
#[ignore = "long, needs python3"]
fn difference_with_a_harmless_cause_passes() {
    // The first append reaches the followers, but the client gets False, and retries.
    let retried = "-         if not self.beat(log):
+         self.appends = getattr(self, 'appends', 0) + 1
+         if not self.beat(log) or self.appends == 1:";
    // The leader's log ends with a marker for a while.
    let temporary = "          self.log.append(log)
+         if len(self.log) == 2:
+             self.log.append(None)
+             __import__('threading').Timer(8, self.log.pop).start()";
    // Each heartbeat adds an entry to all logs, and the leader is always one entry ahead.
    let growing = variant_with_change(
        "growing",
        "              self.pending = leader_entry\n+             if len(self.log) >= 2: self.log.append(None)",
    );
    let leader_is_ahead = "              answers = self.everyone('heartbeat', entry)
+             if len(self.log) == 2: self.log.append(None)
+             if len(self.log) >= 2: self.log.append(None)";
    let only_printed = with_storage(REFERENCE_NODE, KEEPS_PRINTED_LINES, "pass");

    let nodes = [
        variant_with_change("retried", retried),
        variant_with_change("temporary", temporary),
        Variant { code: apply_change(&growing.code, leader_is_ahead, growing.name), ..growing },
        Variant { code: only_printed, ..reference_node_named("only_printed") },
    ];
    assert_pass(&nodes, "same-log");
}

/// The places at which a node may add to `MESSAGES`: the start of `leader_receive_log`, and the end of `heartbeat`.
const AT_LEADER: (&str, &str) = ("print(f'a client sends {log!r}')", "MESSAGES.append(log)");
const AT_FOLLOWER: (&str, &str) = ("print(f'heartbeat heard, with {leader_entry!r}')", "MESSAGES.append(leader_entry)");

/// Makes the node split each string into `op` and `value` before `store_statement`, and keep the whole strings in a
/// list of received messages.
fn with_split_entries(node: Variant, definition: &str, store_statement: &str, places: &[(&str, &str)]) -> Variant {
    let definition = format!("MESSAGES = []\n{definition}");
    let store_statement = format!("op, value = text.split(); {store_statement}");

    let mut code = with_storage(&node.code, &definition, &store_statement);
    for (old, new) in places {
        code = code.replace(old, new);
    }
    Variant { code, ..node }
}

#[test]
#[ignore = "needs python3"]
fn split_entries_pass_beside_a_list_of_messages() {
    let everywhere = &[AT_LEADER, AT_FOLLOWER][..];
    let nodes = [
        ("nested", "LOG = []", "LOG.append((time.time(), {'command': [op, value]}))", everywhere),
        ("in_dict", "LOG = {}", "LOG[len(LOG)] = op.lower(), int(value)", everywhere),
        ("in_file", "", "print(op, value, sep=',', file=open('log.csv', 'a'))", &[AT_LEADER]),
        ("as_bytes", "LOG = []", "LOG.append(text.encode().split())", &[AT_FOLLOWER]),
    ];
    let nodes = nodes.map(|(name, definition, store_statement, places)| {
        with_split_entries(reference_node_named(name), definition, store_statement, places)
    });
    assert_pass(&nodes, "same-log");
}

#[test]
#[ignore = "needs python3"]
fn different_logs_of_split_entries_fail() {
    let store_statement = "LOG.append(Entry()); LOG[-1].command = [op, int(value)]";
    let nodes = [("stores_twice", &[AT_LEADER, AT_FOLLOWER][..]), ("second_replaces_first", &[AT_LEADER])].map(
        |(name, places)| with_split_entries(variant(name), "LOG = []\nclass Entry: pass", store_statement, places),
    );

    let report = run_exam(&nodes, &["same-log"], "").report;
    for text in ["the logs differ", "[2 × 'SET 7193', 2 × 'ADD 4816']", "keeps it, but"] {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
}

/// Each node is correct. The search finds the strings only in its list of received messages, which either the other
/// nodes lack, or which differs between the nodes.
#[test]
#[ignore = "needs python3"]
fn log_that_the_search_cannot_read_gives_no_result() {
    let compressed = ("import json, zlib; LOG = []", "LOG.append(zlib.compress(text.encode() * 9))");
    let encoded = ("LOG = []", "from base64 import b64encode as код; LOG.append(код(text.encode()))");
    let nodes = [("compressed", compressed, &[AT_LEADER][..]), ("encoded", encoded, &[AT_LEADER, AT_FOLLOWER])];
    let nodes = nodes.map(|(name, (definition, store_statement), places)| {
        with_split_entries(reference_node_named(name), definition, store_statement, places)
    });

    let verdicts = run_exam(&nodes, &["same-log"], "");
    let report = &verdicts.report;
    assert_eq!(verdicts.checks_with("-").len(), nodes.len(), "{report}");
    for text in [
        "0 passed, no FAIL; inconclusive: same-log (the file imports zlib, so the exam may not see its log",
        "lacks \"SET 7193\"",
        "imports base64, so the exam may not see its log; in what it sees, the lists with both strings differ",
    ] {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
}

#[test]
#[ignore = "needs python3"]
fn import_that_may_hide_the_log_changes_only_a_failure_that_rests_on_the_search() {
    let cases = [
        ("package", variant("leader_keeps_nothing"), "import dbm.dumb", "-"),
        ("compression", variant("leader_keeps_nothing"), "import os, gzip", "-"),
        ("mention", variant("leader_keeps_nothing"), "'import zlib' # import shelve", "FAIL"),
        ("not_sent", variant("second_replaces_first"), "import shelve", "FAIL"),
        ("readable", reference_node_named("good"), "import base64", "ok"),
    ];
    let nodes = cases.each_ref().map(|(name, node, first_line, _)| Variant {
        code: format!("{first_line}\n{}", node.code),
        ..reference_node_named(name)
    });

    let verdicts = run_exam(&nodes, &["same-log"], "");
    for (name, _, _, expected) in cases {
        assert_eq!(verdicts.verdict(name, "same-log"), expected, "{name}: {}", verdicts.report);
    }
}
