//! Runs the procedures of client/docs/backup.md and client/docs/data.md against the Docker Compose cluster, with the
//! commands from those pages.

use std::fs;
use std::path::{Path, PathBuf};

use crate::cluster::{
    ComposeCluster, THREE_NODES, build_image, compose, docker, run_manual_block, run_manual_command, run_ok, wait_for,
};
use crate::manual_page::{Page, code_blocks};

/// Returns an empty directory, in which the commands of the manual can save files.
fn empty_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir(&dir).unwrap();
    dir
}

/// After the restore, each node must have exactly the strings of the backup, and accept new ones. This also shows that
/// `down -v` deletes the data, because a node would load a leftover snapshot instead of the backup.
pub fn restore_returns_to_the_backup(cluster: &ComposeCluster) {
    let page = Page::backups();
    let dir = empty_dir("Zoë's backups");
    cluster.run_client(&["append", "до копии"]);
    cluster.wait_until_settled(&THREE_NODES);
    let backed_up = cluster.replicated_log("node_1");
    run_manual_block(&code_blocks(page.section("Back up")).join("\n"), &dir);
    // Write more than `SNAPSHOT_LOG_BYTES`.
    cluster.run_client(&["bench", "--clients", "4", "--size", "65536", "--count", "80"]);
    for node in THREE_NODES {
        wait_for("the node has a snapshot", || docker(&["logs", node]).contains(" SNAPSHOT ").then_some(()));
    }
    // The page tells the reader to press Ctrl-C first, which stops all containers.
    run_ok(&mut compose(&["stop"]));
    let blocks = code_blocks(page.section("Restore"));
    let (print_strings, restore_steps) = blocks.split_last().expect("the section has commands");
    run_manual_block(&restore_steps.join("\n"), &dir);
    let strings = run_manual_command(print_strings, "");
    assert!(strings.ends_with(" \"до копии\"\n"), "{strings}");
    cluster.assert_replicated(&THREE_NODES, &["до копии"]);
    assert!(cluster.replicated_log("node_1") == backed_up, "the restored log differs from the backup");
    assert!(cluster.run_client(&["append", "after the restore"]).starts_with("ok "));
    fs::remove_dir_all(&dir).unwrap();
}

/// The steps delete node_3's data themselves, so the test need not damage it first.
pub fn lost_disk_is_readmitted(cluster: &ComposeCluster) {
    let page = Page::repairs();
    let dir = empty_dir("Zoë's lost disk");

    let mut output = String::new();
    for step in 1..=5 {
        output = run_manual_block(&page.step("A lost disk", step)[0], &dir);
    }

    assert!(output.ends_with(" node_3 is trusted again, with its new disk\n"), "{output}");
    assert!(dir.join("old_3/wal.1").exists());
    cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
    fs::remove_dir_all(&dir).unwrap();
}

/// After `docker compose down`, the data exists, but no container through which it could be copied. Only node_1 is
/// read, and it has missed the last string, so that string must come from the copies of the other nodes.
pub fn rebuild_keeps_strings_and_keys(cluster: &ComposeCluster) {
    let page = Page::repairs();
    let step = |number| page.step("Rebuild the cluster", number);
    let dir = empty_dir("Zoë's rebuild");

    cluster.run_client(&["put", "a", "cat", "пёс"]);
    cluster.run_client(&["append", "на всех узлах"]);
    cluster.wait_until_settled(&THREE_NODES);
    cluster.stop_node("node_1");
    cluster.run_client(&["append", "без node_1"]);
    run_ok(&mut compose(&["down"]));

    let listed_files = run_manual_block(&step(1)[0], &dir);
    assert_eq!(listed_files.trim(), step(1)[1].replace("  ", "\n"));
    for block in [&step(2)[0], &step(3)[0], &step(3)[1], &step(4)[0]] {
        run_manual_block(block, &dir);
    }

    // The commands of this step span several lines, and do not use Docker.
    run_manual_command(&step(5)[0], dir.to_str().unwrap());
    let unsure = fs::read_to_string(dir.join("rescue/unsure.txt")).unwrap();
    assert!(unsure.ends_with(" \"без node_1\"\n"), "{unsure}");

    for number in 6..=8 {
        run_manual_block(&step(number)[0], &dir);
    }
    cluster.assert_replicated(&THREE_NODES, &["SET 5", "на всех узлах", "без node_1"]);
    assert_eq!(cluster.run_client(&["get", "a"]), "\"cat\"\n\"пёс\"\n");
    fs::remove_dir_all(&dir).unwrap();
}

/// The page's `client node` command must find the data that `client cluster` has written, and listen where the client
/// looks by default. The commands run in a container without a network, where the default ports are free.
#[test]
#[ignore = "needs Docker"]
fn node_started_alone_without_docker_has_the_strings_of_its_cluster() {
    let page = Page::repairs();
    let section = page.section("Without Docker");
    let cluster = section.split('`').find(|code| code.starts_with("client cluster --")).expect("the command exists");
    let node = &code_blocks(section)[0];
    build_image();

    // The script types `quit` into the cluster once node_1 has saved the commit of the string.
    let script = format!(
        "unset RAFT_LAB_IMAGE
         wait_until() {{ timeout 60 sh -c \"until $1; do sleep 0.1; done\"; }}
         {{
           wait_until 'grep -qs START run.log' && entry=$(client append привет | cut -d ' ' -f 2) &&
             wait_until \"grep -qs ^$entry DIR/node_1/committed\"
           echo quit
         }} | {cluster} > run.log
         {node} > node.log &
         wait_until 'grep -qs START node.log' && client log --node 1"
    );
    let output = docker(&["run", "--rm", "-w", "/tmp", "--network", "none", "raft-lab", "sh", "-c", &script]);
    assert!(output.ends_with(" \"привет\"\n"), "{output}");
}
