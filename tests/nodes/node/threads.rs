//! Checks which threads a node process runs. Their names are read from `/proc`, so these tests need Linux.

use std::fs;

use crate::common::{TestCluster, manual};

/// Waits until node_1 has a thread with the name `awaited`.
fn wait_for_thread(cluster: &TestCluster, awaited: &str) {
    cluster.wait_until(&format!("the thread {awaited} runs"), || {
        let mut names = Vec::new();
        for thread in fs::read_dir(format!("/proc/{}/task", cluster.pid(1))).ok()?.flatten() {
            let name = fs::read_to_string(thread.path().join("comm")).ok()?;
            names.push(name.trim_end().to_owned());
        }

        names.iter().any(|name| name == awaited).then_some(())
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
fn threads_in_the_documentation_exist() {
    let page = manual::read("src/README.md");
    let (_, section) = page.split_once("\n## The threads\n").expect("the section exists");
    let picture = section.split("```").nth(1).expect("the section has a picture");
    // The names with a hyphen. The test above has the others. A connection's number depends on the timing.
    let names = picture.split([' ', ',', '\n']).filter(|word| word.contains('-') && !word.starts_with("conn-"));

    let cluster = TestCluster::start(3);
    for name in names {
        wait_for_thread(&cluster, name);
    }
}
