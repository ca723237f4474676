//! Runs the procedures of client/docs/data.md against the Docker Compose cluster, with the commands from that page.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use crate::cluster::{ComposeCluster, THREE_NODES, compose, docker, run_manual_block, run_ok, wait_for};
use crate::manual;

static PAGE: LazyLock<String> = LazyLock::new(|| manual::read("client/docs/data.md"));

/// Returns the first code block after `heading`.
fn code_block(heading: &str) -> &'static str {
    let (_, section) = PAGE.split_once(heading).unwrap_or_else(|| panic!("data.md lacks {heading}"));
    section.split("```").nth(1).expect("a code block").trim()
}

/// After the restore, each node must have exactly the strings of the backup, and accept new ones. This also shows that
/// `down -v` deletes the data, because a node would load a leftover snapshot instead of the backup.
pub fn restore_returns_to_the_backup(cluster: &ComposeCluster) {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("Zoë's backups");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir(&dir).unwrap();
    cluster.run_client(&["append", "до копии"]);
    cluster.wait_until_settled(&THREE_NODES);
    let backed_up = cluster.replicated_log("node_1");
    run_manual_block(code_block("\n## Back up\n"), &dir);
    // Write more than `SNAPSHOT_LOG_BYTES`.
    cluster.run_client(&["bench", "--clients", "4", "--size", "65536", "--count", "80"]);
    for node in THREE_NODES {
        wait_for("the node has a snapshot", || docker(&["logs", node]).contains(" SNAPSHOT ").then_some(()));
    }
    // The page tells the reader to press Ctrl-C first, which stops all containers.
    run_ok(&mut compose(&["stop"]));
    run_manual_block(code_block("\n## Restore\n"), &dir);
    cluster.assert_replicated(&THREE_NODES, &["до копии"]);
    assert!(cluster.replicated_log("node_1") == backed_up, "the restored log differs from the backup");
    assert!(cluster.run_client(&["append", "after the restore"]).starts_with("ok "));
    fs::remove_dir_all(&dir).unwrap();
}

/// Runs two recovery procedures on node 3. The first deletes only the node's `committed` file. The second deletes all
/// its files. The other nodes then distrust node 3 until `client readmit` approves its new disk.
pub fn recovery_procedures_work(cluster: &ComposeCluster) {
    for heading in ["### A missing entry\n", "### A disk that forgets\n"] {
        let (_, section) = PAGE.split_once(heading).expect("a heading of client/docs/data.md");
        let (_, commands) =
            section.split_once("```\ndocker container stop node_3\n").expect("the section stops node_3");
        cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
        cluster.stop_node("node_3");
        run_ok(Command::new("sh").arg("-ec").args(commands.split_inclusive("docker container start node_3\n").next()));
    }
    let reply = cluster.run_client(&["readmit", "node_3"]);
    assert!(reply.ends_with(" node_3 is trusted again, with its new disk\n"), "{reply}");
    cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
}
