//! Tests the manual's commands that copy the data of a cluster without Docker.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Output;

use super::page::{Page, code_blocks};
use super::shell::Shell;
use super::verdict::read_all_files;
use crate::common::TestCluster;
use crate::common::client_harness::utf8;
use crate::storage::missing_entry::{commit_on_all_nodes, kill_all};

/// Returns a stopped cluster that has one string. node_3's directory is a symbolic link, as the manual advises for a
/// node that moves to another disk.
fn cluster_with_linked_directory(string: &str) -> Shell {
    let mut shell = Shell::new(TestCluster::new_stopped(3, &[("SNAPSHOT_LOG_BYTES", "1024")]));
    let other_disk = shell.dir().join("other disk");
    fs::create_dir(&other_disk).unwrap();
    symlink(other_disk, shell.cluster.data_dir(3)).unwrap();

    append_and_stop(&mut shell, string);
    shell
}

fn append_and_stop(shell: &mut Shell, string: &str) {
    shell.run("docker compose up -d node_1 node_2 node_3");
    commit_on_all_nodes(&shell.cluster, string);
    kill_all(&mut shell.cluster);
}

fn run(shell: &Shell, command: &str) -> Output {
    shell.run_in_bash(&command.replace("DIR", "\"$DIR\""))
}

fn assert_succeeds(shell: &Shell, command: &str) {
    let output = run(shell, command);
    assert!(output.status.success(), "{command}: {output:?}");
}

/// If `name` exists already, the command must fail with the error that the manual quotes, and leave it unchanged.
fn assert_refuses_to_reuse(shell: &Shell, command: &str, name: &str) {
    let dir = shell.dir().join(name);
    let files_before = read_all_files(&[&dir]);

    let output = run(shell, command);
    assert!(!output.status.success() && utf8(&output.stderr).contains("File exists"), "{command}: {output:?}");
    assert!(read_all_files(&[&dir]) == files_before, "{command} has changed {name}");
}

#[test]
#[ignore = "needs bash"]
fn restore_returns_every_node_to_the_backup() {
    let page = Page::backups();
    let back_up = &code_blocks(page.section("Back up without Docker"))[0];
    let restore = &page.step("Restore without Docker", 2)[0];

    let mut shell = cluster_with_linked_directory("до копии");
    assert_succeeds(&shell, back_up);
    // This string is long enough to cause a snapshot, which a node would prefer to the files of the backup.
    append_and_stop(&mut shell, &"после копии ".repeat(100));
    assert_refuses_to_reuse(&shell, back_up, "backup");

    assert_succeeds(&shell, restore);
    assert_refuses_to_reuse(&shell, restore, "before_restore");
    assert!(read_all_files(&[&shell.dir().join("before_restore")]).contains("после копии"));

    // Each node runs alone, so that it shows only its own data.
    for node in 1..=3 {
        shell.start_node(node);
        let strings = shell.cluster.committed_strings(node).expect("the node can be read");
        assert!(strings.len() == 1 && strings[0].ends_with(" \"до копии\""), "node_{node}: {strings:?}");
        shell.cluster.kill(node);
    }
}

#[test]
#[ignore = "needs bash"]
fn rebuild_copies_the_files_of_a_linked_directory() {
    let page = Page::repairs();
    let mut inline_code = page.section("Without Docker").split('`');
    let copy = inline_code.find(|code| code.starts_with("mkdir rescue")).expect("the table has the command");

    let shell = cluster_with_linked_directory("привет");
    assert_succeeds(&shell, copy);
    assert_refuses_to_reuse(&shell, copy, "rescue");

    fs::remove_dir_all(shell.dir().join("other disk")).unwrap();
    assert!(read_all_files(&[&shell.dir().join("rescue/node_3")]).contains("привет"));
}
