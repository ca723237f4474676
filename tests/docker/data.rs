//! Runs the procedures of client/docs/backup.md and client/docs/data.md against the Docker Compose cluster, with the
//! commands from those pages.

use std::fs;
use std::path::{Path, PathBuf};

use crate::cluster::{ComposeCluster, THREE_NODES, compose, docker, run_manual_block, run_ok};
use crate::manual_page::{Page, code_blocks};

/// Returns an empty directory, in which the commands of the manual can save files.
fn empty_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir(&dir).unwrap();
    dir
}

/// After the restore, each node must have exactly the strings of the backup. The log output must still exist.
pub fn restore_returns_to_the_backup(cluster: &ComposeCluster) {
    let page = Page::backups();
    let dir = empty_dir("Zoë's backups");
    let read_strings = || cluster.run_client(&["get", "log"]);

    cluster.run_client(&["append", "до копии"]);
    let backed_up = read_strings();
    run_manual_block(&code_blocks(page.section("Back up"))[0], &dir);
    cluster.run_client(&["append", "после копии"]);

    for step in 1..=2 {
        run_manual_block(&page.step("Restore", step)[0], &dir);
    }

    cluster.assert_replicated(&THREE_NODES, &["до копии"]);
    assert_eq!(read_strings(), backed_up);
    docker(&["exec", "lab", "grep", "-rq", "после копии", "/output"]);
    fs::remove_dir_all(&dir).unwrap();
}

/// The steps empty node_3 themselves, so the test need not damage it first.
pub fn lost_disk_is_readmitted(cluster: &ComposeCluster) {
    let page = Page::repairs();
    let dir = empty_dir("Zoë's lost disk");

    let mut output = String::new();
    for step in 1..=4 {
        output = run_manual_block(&page.step("A lost disk", step)[0], &dir);
    }

    assert!(output.ends_with(" node_3 is trusted again, with its new disk\n"), "{output}");
    docker(&["exec", "node_3", "test", "-f", "/data/reset.1/wal.1"]);
    cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
    fs::remove_dir_all(&dir).unwrap();
}

/// After `docker compose down`, the data exists, but no container. node_1 has missed the last string.
pub fn rebuild_keeps_strings_and_keys(cluster: &ComposeCluster) {
    let dir = empty_dir("Zoë's rebuild");

    cluster.run_client(&["put", "a", "cat", "пёс"]);
    cluster.run_client(&["append", "на всех узлах"]);
    cluster.wait_until_settled(&THREE_NODES);
    cluster.stop_node("node_1");
    cluster.run_client(&["append", "без node_1"]);
    run_ok(&mut compose(&["down"]));

    for step in 2..=4 {
        run_manual_block(&Page::repairs().step("Rebuild the cluster", step)[0], &dir);
    }

    cluster.assert_replicated(&THREE_NODES, &["SET 5", "на всех узлах", "без node_1"]);
    assert_eq!(cluster.run_client(&["get", "a"]), "\"cat\"\n\"пёс\"\n");
    fs::remove_dir_all(&dir).unwrap();
}

/// The copies that precede an upgrade bring back the old log, with its indexes and terms.
pub fn directories_can_be_put_back(cluster: &ComposeCluster) {
    let page = Page::backups();
    let dir = empty_dir("Zoë's upgrade");
    let start_cluster = || run_ok(&mut compose(&["up", "-d", "node_1", "node_2", "node_3", "lab"]));

    let old_log = cluster.run_client(&["log"]);
    for step in [1, 3] {
        run_manual_block(&page.step("Upgrade", step)[0].replace("docker compose build\n", ""), &dir);
    }
    start_cluster();
    cluster.run_client(&["append", "после копии"]);

    run_manual_block(&code_blocks(page.section("Return to the old version"))[0], &dir);
    start_cluster();
    assert_eq!(cluster.run_client(&["log"]), old_log);
    fs::remove_dir_all(&dir).unwrap();
}
