//! The check `same-log` finds a string wherever a node keeps it, and misses it where a follower has lost it.

use super::{GOOD, Variant, changed, good, judge, variant};
use crate::common::sample::{sample, seed};

/// The leader sends no empty heartbeat after a string, and a follower commits only at an empty one.
const DROPS: [&str; 2] = [
    "-         self.beat('')                                       # the followers commit it too",
    "-             if self.pending and leader_entry != self.pending:\n+             if self.pending and not leader_entry:",
];

/// The names of a correct node and of one that drops a string, what both define, and how they store a `text`.
const LOGS: [(&str, &str, &str, &str); 9] = [
    ("list", "list_drops", "LOG = []", "LOG.append(text)"),
    ("dict", "dict_drops", "LOG = {}", "LOG[len(LOG)] = text"),
    ("keys", "keys_drops", "LOG = {}", "LOG[text] = True"),
    ("tuple", "tuple_drops", "LOG = ()", "global LOG; LOG += (text,); __import__('gc').collect()"),
    ("string", "string_drops", "LOG = ''", "global LOG; LOG += text + ';'"),
    ("file", "file_drops", "", "print(text, file=open('log.txt', 'a'))"),
    ("buffer", "buffer_drops", "LOG = open('log.txt', 'w')", "LOG.write(text)"),
    ("bytes", "bytes_drops", "import io; LOG = io.BytesIO()", "LOG.write(text.encode())"),
    // Only a thread's local variable has the list.
    (
        "local",
        "local_drops",
        "import queue; NEW = queue.Queue()\ndef keep(log):\n    while True: log.append(NEW.get())
Thread(target=lambda: keep([]), daemon=True).start()",
        "NEW.put(text)",
    ),
];

fn nodes_are_told_apart(logs: &[(&'static str, &'static str, &str, &str)]) {
    let nodes = logs.iter().flat_map(|(keeps, drops, log, store)| {
        let store = format!("{log}\ndef store(text):\n    {store}\nclass Node:");
        let code = |code: &str| code.replace("self.log.append(", "store(").replace("class Node:", &store);
        let dropping = DROPS.iter().fold(GOOD.to_string(), |code, change| changed(&code, change, drops));
        [Variant { code: code(GOOD), ..good(keeps) }, Variant { code: code(&dropping), ..good(drops) }]
    });
    let verdicts = judge(&nodes.collect::<Vec<_>>(), &["same-log"], "");
    for (keeps, drops, ..) in logs {
        let words = [keeps, drops].map(|name| verdicts.word(name, "same-log"));
        assert_eq!(words, ["ok", "FAIL"], "{keeps}: {}", verdicts.report);
    }
    let question = "What happens to the pending entry when the second one arrives?";
    assert_eq!(verdicts.report.matches(question).count(), logs.len(), "{}", verdicts.report);
}

#[test]
#[ignore = "needs python3"]
fn a_follower_that_drops_a_string_is_caught() {
    nodes_are_told_apart(&LOGS[..1]);
}

#[test]
#[ignore = "long, needs python3"]
fn a_string_is_found_in_each_kind_of_log() {
    nodes_are_told_apart(&sample(LOGS[1..].to_vec(), 2, seed()));
}

/// The node loses a string only if no heartbeat comes between the two appends. Some of these timeouts make a heartbeat
/// due at the moment when the check is ready to append.
#[test]
#[ignore = "needs python3"]
fn the_verdict_does_not_depend_on_the_time_of_the_election() {
    let broken = variant("second_replaces_first");
    let nodes = [("early", 6.94), ("exact", 6.98), ("late", 7.02)].map(|(name, timeout)| {
        let code = broken.code.replace("random.uniform(*ELECTION_TIMEOUT)", &format!("{timeout} + (self.id < 3)"));
        Variant { code, name, ..broken.clone() }
    });
    let verdicts = judge(&nodes, &["same-log"], "");
    assert_eq!(verdicts.with("FAIL").len(), nodes.len(), "{}", verdicts.report);
}
