//! Tests "A single surviving node" in `client/docs/data.md`, with two survivors among five nodes.

use super::missing_entry::{commit_on_all_nodes, wait_until_commit_is_saved};
use crate::common::client_harness::{run_client, utf8};
use crate::common::{TestCluster, manual};

/// The words before the figure by which the manual chooses a survivor.
const FIGURE: &str = "applied through";

/// What the manual's steps save from one node.
struct Saved {
    strings: String,
    key: String,
    applied_through: u64,
}

fn save(cluster: &TestCluster, node: &str) -> Saved {
    let log = run_client(&[&cluster.peer_list()], &["log", "--node", node]);
    let get = run_client(&[&cluster.peer_list()], &["get", "--node", node, "a"]);
    assert!(log.status.success() && get.status.success(), "{log:?}\n{get:?}");

    let (_, rest) = utf8(&log.stderr).split_once(FIGURE).expect("the client prints the figure");
    let (figure, _) = rest.split_once(',').expect("a comma ends the figure");
    Saved {
        strings: utf8(&log.stdout).to_owned(),
        key: utf8(&get.stdout).to_owned(),
        applied_through: figure.trim().parse().expect("the figure is an index"),
    }
}

/// Sets the key `a`, and waits until every running node knows that the write is committed.
fn put(cluster: &TestCluster, value: &str) {
    let output = run_client(&[&cluster.peer_list()], &["put", "a", value]);
    assert!(output.status.success(), "{output:?}");
    wait_until_commit_is_saved(cluster);
}

/// node_4 misses the last write to a key. Both survivors then have the same strings, so those cannot show which to use.
#[test]
fn survivor_that_the_manual_chooses_has_the_newest_key() {
    let page = manual::read("client/docs/data.md");
    let (_, advice) = page.split_once("- If several nodes survive").expect("the page covers several survivors");
    let (advice, _) = advice.split_once("\n\n").expect("the paragraph ends");
    assert!(advice.contains(&format!("the highest `{FIGURE}`")), "{advice}");

    let mut cluster = TestCluster::start(5);
    commit_on_all_nodes(&cluster, "привет");
    put(&cluster, "old");
    cluster.kill(4);
    put(&cluster, "new");
    for node in cluster.running_nodes() {
        cluster.kill(node);
    }
    cluster.start_node(4);
    cluster.start_node(5);

    let behind = save(&cluster, "4");
    let newest = save(&cluster, "5");
    assert_eq!(behind.strings, newest.strings);
    assert_eq!([behind.key, newest.key], ["\"old\"\n", "\"new\"\n"]);
    assert!(behind.applied_through < newest.applied_through);
}
