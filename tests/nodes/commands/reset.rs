//! Tests `client reset` with real nodes. `src/disk/reset_tests.rs` interrupts it at each step.

use std::process::Output;

use crate::common::client_harness::{assert_failure, assert_success, client_command, run_client, utf8};
use crate::common::{TempDir, TestCluster};
use crate::storage::missing_entry::{commit_on_all_nodes, kill_all};

fn client(arguments: &[&str]) -> Output {
    run_client(&[], arguments)
}

#[test]
fn reset_empties_a_stopped_cluster_and_export_reads_its_old_data() {
    let mut cluster = TestCluster::start(3);
    let root = cluster.data_dir(1).parent().unwrap().display().to_string();
    let dirs = [1, 2, 3].map(|node| cluster.data_dir(node).display().to_string());
    let asides = [1, 2, 3].map(|node| cluster.data_dir(node).join("reset.1").display().to_string());
    commit_on_all_nodes(&cluster, "früher");

    cluster.kill(1);
    assert_failure(&client(&["reset", &root]), 1, &["a node is running with ", "nothing was moved\nhelp: stop"]);
    assert!(cluster.data_dir(1).join("wal.1").exists());

    kill_all(&mut cluster);
    let moved: String = (0..3).map(|i| format!("moved the data of {} to {}\n", dirs[i], asides[i])).collect();
    assert_success(&client(&["reset", &root]), &moved);
    let repeated = format!("{} is empty already; its last data is in {}\n", dirs[0], asides[0]);
    assert_success(&client(&["reset", &dirs[0]]), &repeated);
    assert_failure(
        &client(&["export", &root]),
        1,
        &["found no data", "\nhelp: to export data that a reset has put aside", "reset.1"],
    );

    for node in 1..=3 {
        cluster.start_node(node);
    }
    cluster.start_first_election();
    commit_on_all_nodes(&cluster, "später");
    kill_all(&mut cluster);

    let today = client(&["export", &root]);
    let skipped: String = asides.iter().map(|dir| format!("skipped {dir}, which a reset has put aside\n")).collect();
    assert_eq!(utf8(&today.stderr), format!("{skipped}exported 1 string and 0 keys\n"));
    assert!(today.status.success() && utf8(&today.stdout).ends_with(" \"später\"\nend\n"), "{today:?}");

    let before = client(&["export", &asides[0], &asides[1], &asides[2]]);
    assert_eq!(utf8(&before.stderr), "exported 1 string and 0 keys\n");
    assert!(before.status.success() && utf8(&before.stdout).ends_with(" \"früher\"\nend\n"), "{before:?}");

    let both = client(&["export", &root, &asides[2]]);
    assert!(!utf8(&both.stderr).contains(&format!("skipped {}", asides[2])), "{both:?}");
    assert!(utf8(&both.stdout).contains("früher") && utf8(&both.stdout).contains("später"), "{both:?}");
}

#[test]
fn reset_in_the_wrong_container_names_the_right_command() {
    assert_failure(&client(&["reset"]), 2, &["reset expects the directory"]);

    let empty_dir = TempDir::new();
    for (dir, problem) in [("node_3", "cannot read node_3"), (".", "has no data of a node; nothing was moved\nhelp: ")]
    {
        let mut command = client_command(&[], &["reset", dir]);
        let output = command.current_dir(empty_dir.path()).env("RAFT_LAB_IMAGE", "1").output().unwrap();
        assert_failure(&output, 1, &[problem, "docker compose run --rm tools client reset /nodes"]);
    }
}
