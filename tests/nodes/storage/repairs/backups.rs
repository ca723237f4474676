//! Follows `client/docs/backup.md`, and checks that the files which a reset has put aside can be found.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Output;

use super::page::{Page, code_blocks};
use super::shell::Shell;
use super::verdict::read_all_files;
use crate::common::TestCluster;
use crate::common::client_harness::utf8;
use crate::storage::missing_entry::{commit_on_all_nodes, kill_all};

/// Returns a running cluster that has one string. node_3's directory is a symbolic link, as the manual advises for a
/// node that moves to another disk.
fn cluster_with_linked_directory(string: &str) -> Shell {
    let mut shell = Shell::new(TestCluster::new_stopped(3, &[]));
    let other_disk = shell.dir().join("other disk");
    fs::create_dir(&other_disk).unwrap();
    symlink(other_disk, shell.cluster.data_dir(3)).unwrap();

    shell.run("docker compose up -d --scale client=0");
    commit_on_all_nodes(&shell.cluster, string);
    shell
}

fn run(shell: &Shell, command: &str) -> Output {
    shell.run_in_bash(&command.replace("DIR", "\"$DIR\""))
}

fn assert_succeeds(shell: &Shell, command: &str) {
    let output = run(shell, command);
    assert!(output.status.success(), "{command}: {output:?}");
}

/// The second run must fail, because its file or directory exists, and leave all files unchanged.
fn assert_succeeds_only_once(shell: &Shell, command: &str) {
    assert_succeeds(shell, command);
    let files_before = read_all_files(&[&shell.dir()]);

    let output = run(shell, command);
    assert!(!output.status.success() && utf8(&output.stderr).contains("exist"), "{command}: {output:?}");
    assert!(read_all_files(&[&shell.dir()]) == files_before, "{command} has changed a file");
}

fn restore(shell: &mut Shell) {
    shell.run(&Page::backups().step("Restore", 1)[0]);
    let output = shell.run(&Page::backups().step("Restore", 2)[0]);
    assert!(output.starts_with("imported "), "{output}");
}

/// Runs the command of "A backup of directories" on `dirs`.
fn export_directories(shell: &Shell, dirs: &str) {
    let command = &code_blocks(Page::backups().section("A backup of directories"))[0];
    assert_succeeds_only_once(shell, &command.replace("backup_1 backup_2 backup_3", dirs));
}

#[test]
#[ignore = "needs bash"]
fn restore_returns_to_the_backup_and_can_be_undone() {
    let mut shell = cluster_with_linked_directory("до копии");
    assert_succeeds_only_once(&shell, &code_blocks(Page::backups().section("Back up"))[0]);
    commit_on_all_nodes(&shell.cluster, "после копии");

    shell.pastes_twice = true;
    restore(&mut shell);
    assert_eq!(shell.run("client get log"), "\"до копии\"\n");

    shell.run("rm -f backup.txt");
    export_directories(&shell, "/nodes/node_1/reset.1 /nodes/node_2/reset.1 /nodes/node_3/reset.1");
    restore(&mut shell);
    assert_eq!(shell.run("client get log"), "\"до копии\"\n\"после копии\"\n");
}

/// The user resets node_3, which has the only copy of a string, and starts it. The other nodes have lost their data.
#[test]
#[ignore = "needs bash"]
fn rebuild_finds_a_write_that_the_reset_of_a_lost_disk_has_put_aside() {
    let mut shell = cluster_with_linked_directory("последняя копия");
    let page = Page::repairs();
    shell.run(&page.step("A lost disk", 3)[0]);
    shell.run("docker container start node_3\ndocker compose stop\nrm -r /nodes/node_1 /nodes/node_2");

    let (_, from_aside) = page.section("Rebuild the cluster").split_once("such as `").unwrap();
    let (aside, _) = from_aside.split_once('`').unwrap();
    shell.run(&page.step("Rebuild the cluster", 2)[0].replace(" > ", &format!(" {aside} > ")));
    assert!(shell.read_file("rescue.txt").contains(" \"последняя копия\"\n"));
}

#[test]
#[ignore = "needs bash"]
fn copy_without_docker_overwrites_nothing_and_can_be_restored() {
    let mut shell = cluster_with_linked_directory("привет");
    kill_all(&mut shell.cluster);
    assert_succeeds_only_once(&shell, &code_blocks(Page::backups().section("Without Docker"))[0]);
    assert_succeeds(&shell, "rm -r DIR/node_* 'other disk'");
    assert!(read_all_files(&[&shell.dir().join("before_upgrade/node_3")]).contains("привет"));

    export_directories(&shell, "before_upgrade");
    restore(&mut shell);
    assert_eq!(shell.run("client get log"), "\"привет\"\n");
}
