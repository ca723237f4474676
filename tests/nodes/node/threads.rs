//! Checks which threads a node process runs. Their names are read from `/proc`, so these tests need Linux.

use std::fs;

use crate::common::{TestCluster, manual};

/// Returns the names of node_1's threads, once it has one with the name `awaited`.
fn wait_for_thread(cluster: &TestCluster, awaited: &str) -> Vec<String> {
    cluster.wait_until(&format!("the thread {awaited} runs"), || {
        let mut names = Vec::new();
        for thread in fs::read_dir(format!("/proc/{}/task", cluster.pid(1))).ok()?.flatten() {
            let name = fs::read_to_string(thread.path().join("comm")).ok()?;
            names.push(name.trim_end().to_owned());
        }

        names.iter().any(|name| name == awaited).then_some(names)
    })
}

#[test]
fn listener_and_timers_have_their_own_threads() {
    let cluster = TestCluster::start(1);
    for name in ["listener", "election-timer", "heartbeat"] {
        wait_for_thread(&cluster, name);
    }
}

#[test]
fn documentation_names_every_running_thread() {
    let page = manual::read("src/README.md");
    let (_, rest) = page.split_once("\n## The threads\n").expect("the section exists");
    let (section, _) = rest.split_once("\n## ").expect("another section follows");

    let cluster = TestCluster::start(3);
    cluster.wait_for_leader();
    let names = wait_for_thread(&cluster, "eof-node_2");

    // The main thread has the program's name. So has a thread that it has just started.
    let program = fs::read_to_string(format!("/proc/{}/comm", cluster.pid(1))).unwrap();
    for name in names.iter().filter(|name| *name != program.trim_end()) {
        let without_number = name.trim_end_matches(|c: char| c.is_ascii_digit());
        assert!(section.contains(without_number), "\"The threads\" in src/README.md lacks the thread {name}");
    }
}
