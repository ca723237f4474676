//! Follows `client/docs/backup.md`, and the commands that replace Docker's on both pages.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Output;

use super::page::{Page, code_blocks, for_node};
use super::rebuild::restore;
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

#[test]
#[ignore = "needs bash"]
fn restore_returns_to_the_backup_and_keeps_the_later_writes_aside() {
    let back_up = &code_blocks(Page::backups().section("Back up"))[0];
    let mut shell = cluster_with_linked_directory("до копии");
    assert_succeeds_only_once(&shell, back_up);
    commit_on_all_nodes(&shell.cluster, "после копии");

    restore(&mut shell, "backup.txt", &[1, 2, 3, 4]);
    assert_eq!(shell.run("client get log"), "\"до копии\"\n");
    assert!(shell.read_file("before_restore.txt").contains("после копии"));
    assert!(read_all_files(&[&shell.dir().join("before_restore")]).contains("после копии"));

    // The new cluster has the only copy of this string, so the steps must not delete it.
    shell.cluster.append("после restore");
    restore(&mut shell, "backup.txt", &[2, 3]);
    assert_eq!(shell.run("client get log"), "\"до копии\"\n\"после restore\"\n");
}

#[test]
#[ignore = "needs bash"]
fn backup_of_directories_can_be_restored() {
    let mut shell = cluster_with_linked_directory("до копии");
    shell.run("docker compose stop");
    for node in 1..=3 {
        shell.run(&format!("docker cp node_{node}:/data backup_{node}"));
    }

    shell.run(&code_blocks(Page::backups().section("A backup of directories"))[0]);
    restore(&mut shell, "backup.txt", &[1, 3, 4]);
    assert_eq!(shell.run("client get log"), "\"до копии\"\n");
}

/// The user empties node_3, which has the only copy, twice.
#[test]
#[ignore = "needs bash"]
fn lost_disk_step_for_the_wrong_node_keeps_its_files() {
    let mut shell = cluster_with_linked_directory("последняя копия");
    let empty_node = for_node(&Page::repairs().step("A lost disk", 3)[0], 3);

    shell.run(&empty_node);
    shell.run(&empty_node);
    assert!(shell.run("client export old_node_3").contains(" \"последняя копия\"\n"));
}

#[test]
#[ignore = "needs bash"]
fn commands_without_docker_overwrite_nothing() {
    let blocks = code_blocks(Page::backups().section("Without Docker"));
    let [back_up, import, export_directories, copy_directories] = &blocks[..] else { panic!("{blocks:?}") };
    let page = Page::repairs();
    let mut inline_code = page.section("Without Docker").split('`');
    let rescue = inline_code.find(|code| code.contains("client export DIR")).expect("the table has the command");

    let mut shell = cluster_with_linked_directory("привет");
    assert_succeeds_only_once(&shell, back_up);
    kill_all(&mut shell.cluster);
    assert_succeeds_only_once(&shell, rescue);
    assert_succeeds_only_once(&shell, copy_directories);

    fs::remove_dir_all(shell.dir().join("other disk")).unwrap();
    assert!(read_all_files(&[&shell.dir().join("before_upgrade/node_3")]).contains("привет"));

    assert_succeeds(&shell, "mv backup.txt running.txt && mv before_upgrade backup && rm -r DIR/node_*");
    assert_succeeds_only_once(&shell, export_directories);
    assert_eq!(shell.read_file("backup.txt"), shell.read_file("running.txt"));
    assert_eq!(shell.read_file("rescue.txt"), shell.read_file("running.txt"));

    shell.run("docker compose up -d --scale client=0");
    assert_succeeds(&shell, import);
    assert_eq!(shell.run("client get log"), "\"привет\"\n");
}
