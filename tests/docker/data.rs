//! Runs the procedures of client/docs/backup.md and client/docs/data.md against the Docker Compose cluster, with the
//! commands from those pages.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::cluster::{
    ComposeCluster, THREE_NODES, build_image, compose, docker, run_manual_block, run_manual_command, run_ok, wait_for,
};
use crate::manual;

/// Returns the code blocks of the section `## HEADING`, including those of its subsections.
fn code_blocks(page: &str, heading: &str) -> Vec<String> {
    let text = manual::read(page);
    let (_, rest) = text.split_once(&format!("\n## {heading}\n")).unwrap_or_else(|| panic!("{page} lacks {heading}"));
    let section = rest.split("\n## ").next().unwrap();
    section.split("```").skip(1).step_by(2).map(|block| block.trim().to_owned()).collect()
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
    run_manual_block(&code_blocks("client/docs/backup.md", "Back up").join("\n"), &dir);
    // Write more than `SNAPSHOT_LOG_BYTES`.
    cluster.run_client(&["bench", "--clients", "4", "--size", "65536", "--count", "80"]);
    for node in THREE_NODES {
        wait_for("the node has a snapshot", || docker(&["logs", node]).contains(" SNAPSHOT ").then_some(()));
    }
    // The page tells the reader to press Ctrl-C first, which stops all containers.
    run_ok(&mut compose(&["stop"]));
    let blocks = code_blocks("client/docs/backup.md", "Restore");
    let (print_strings, restore_steps) = blocks.split_last().expect("the section has commands");
    run_manual_block(&restore_steps.join("\n"), &dir);
    let strings = run_manual_command(print_strings, "");
    assert!(strings.ends_with(" \"до копии\"\n"), "{strings}");
    cluster.assert_replicated(&THREE_NODES, &["до копии"]);
    assert!(cluster.replicated_log("node_1") == backed_up, "the restored log differs from the backup");
    assert!(cluster.run_client(&["append", "after the restore"]).starts_with("ok "));
    fs::remove_dir_all(&dir).unwrap();
}

/// Runs two recovery procedures on node 3. The first deletes only the node's `committed` file. The second deletes all
/// its files. The other nodes then distrust node 3 until `client readmit` approves its new disk.
pub fn recovery_procedures_work(cluster: &ComposeCluster) {
    for heading in ["A missing entry", "A disk that forgets"] {
        let blocks = code_blocks("client/docs/data.md", heading).join("\n");
        let (_, commands) = blocks.split_once("docker container stop node_3\n").expect("the section stops node_3");
        cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
        cluster.stop_node("node_3");
        run_ok(Command::new("sh").arg("-ec").args(commands.split_inclusive("docker container start node_3\n").next()));
    }
    let reply = cluster.run_client(&["readmit", "node_3"]);
    assert!(reply.ends_with(" node_3 is trusted again, with its new disk\n"), "{reply}");
    cluster.assert_replicated(&THREE_NODES, &["SET 5"]);
}

/// The page's `client node` command must find the data that `client cluster` has written, and listen where the client
/// looks by default. The commands run in a container without a network, where the default ports are free.
#[test]
#[ignore = "needs Docker"]
fn node_started_alone_without_docker_has_the_strings_of_its_cluster() {
    let page = manual::read("client/docs/data.md");
    let [cluster, node] = ["client cluster N ", "client node --id 3 "]
        .map(|start| page.split('`').find(|code| code.starts_with(start)).expect(start));
    let cluster = cluster.replace(" N ", " 3 ");
    build_image();

    // The script types `quit` into the cluster once node_3 has saved the commit of the string.
    let script = format!(
        "unset RAFT_LAB_IMAGE
         wait_until() {{ timeout 60 sh -c \"until $1; do sleep 0.1; done\"; }}
         {{
           wait_until 'grep -qs START run.log' && entry=$(client append привет | cut -d ' ' -f 2) &&
             wait_until \"grep -qs ^$entry DIR/node_3/committed\"
           echo quit
         }} | {cluster} > run.log
         {node} > node.log &
         wait_until 'grep -qs START node.log' && client log --node 3"
    );
    let output = docker(&["run", "--rm", "-w", "/tmp", "--network", "none", "raft-lab", "sh", "-c", &script]);
    assert!(output.ends_with(" \"привет\"\n"), "{output}");
}
