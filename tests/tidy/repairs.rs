//! Checks that a user can find each message in client/docs/data.md, and can adapt its commands to five nodes.
//! tests/nodes/storage/repairs/mod.rs follows the steps of that page.

use crate::fail_if_any;
use crate::project::{read, read_files};
use crate::rust_source::{non_test_code, text_before};

const PAGE: &str = "client/docs/data.md";

/// The words by which a user finds a message in the page.
const WORDS_OF_MESSAGES: [&str; 23] = [
    "connected with unknown disk",
    "expects this node to have disk",
    "this node has lost synced data and cannot start",
    "has a new disk",
    "its disk lost synced data",
    "is missing from this node's log",
    "is missing a committed entry",
    " is lost: ",
    "no node has it",
    "This node continues without it",
    "a majority has lost its disks",
    "has data of cluster",
    "These nodes are not one cluster",
    "has a conflicting log",
    "while the node was running",
    "but check the warnings",
    "is damaged",
    "logs of only",
    "no copy has",
    "has lost its end",
    "do not match",
    "other values for the key",
    "exceed the limits",
];

#[test]
fn page_quotes_the_words_of_each_message() {
    let mut code = String::new();
    for (path, text) in read_files(&["src", "client"], &[".rs"]) {
        code += &non_test_code(&path, &text);
    }
    // A string literal can continue on the next line, after a backslash.
    let code = Vec::from_iter(code.split_whitespace().filter(|word| *word != "\\")).join(" ");
    let page = read(PAGE);

    let mut errors = Vec::new();
    for words in WORDS_OF_MESSAGES {
        if !code.contains(words) {
            errors.push(format!("no message has {words:?}"));
        }
        if !page.contains(words) {
            errors.push(format!("{PAGE} lacks {words:?}"));
        }
    }

    fail_if_any(errors, "Keep these words in the message, and on one line of the page.");
}

/// Otherwise a reader with five nodes starts only a part of the cluster, or leaves the ports of two nodes closed.
#[test]
fn advice_for_five_nodes_names_every_further_container() {
    let compose_file = read("docker-compose.yml");
    let after_profile = compose_file.split("profiles: [\"five\"]\n    container_name: ").skip(1);
    let containers = Vec::from_iter(after_profile.filter_map(|text| text.lines().next()));
    assert_eq!(containers.len(), 3, "only {containers:?} found: the scanner is broken");

    let cluster_page = read("client/docs/cluster.md");
    let (_, rest) = cluster_page.split_once("### Commands for five nodes\n").expect("the section exists");
    let section = text_before(rest, "\n#");
    for container in containers {
        assert!(section.contains(container), "\"Commands for five nodes\" lacks {container}");
    }

    for path in [PAGE, "client/docs/backup.md"] {
        assert!(read(path).contains("(cluster.md#commands-for-five-nodes)"), "{path} must link to that section");
    }
}
