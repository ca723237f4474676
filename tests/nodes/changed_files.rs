//! Tests real nodes whose data directory is deleted, moved, overwritten or made inaccessible while they run.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::common::{CALM, Lab, TempDir, copy_folder};
use crate::disk::ends_with_error;

/// Asserts that the node exits with an error that reports this `change` to its files, and logs that error once.
#[track_caller]
fn assert_exits(lab: &mut Lab, node: usize, change: &str) {
    let (error, expected) = (ends_with_error(lab, node), format!("the file was {change} while the node was running"));
    assert!(error.contains(&expected), "{error}");
    assert_eq!(lab.lines_with(node, &expected).len(), 1, "{}", lab.story());
}

#[test]
fn idle_node_exits_if_its_directory_is_deleted() {
    // No peer, client or Raft timer wakes the node.
    let mut lab = Lab::prepare(3, &[("ELECTION_TIMEOUT_MS", "500000-600000")]);
    lab.start_node(1);
    lab.wait_for_lines(1, " offline", 2);
    fs::remove_dir_all(lab.data_dir(1)).unwrap();
    assert_exits(&mut lab, 1, "deleted or moved");
    assert!(!lab.data_dir(1).exists());
}

#[test]
fn node_recovers_after_its_directory_is_moved_back() {
    let mut lab = Lab::start(1);
    lab.append("kept");
    // There is no node 9, so its path is unused.
    let (log, moved) = (lab.wait_for_equal_logs(), lab.data_dir(9));
    fs::rename(lab.data_dir(1), &moved).unwrap();
    assert_exits(&mut lab, 1, "deleted or moved");
    fs::rename(moved, lab.data_dir(1)).unwrap();
    lab.start_node(1);
    assert_eq!(lab.wait_for_equal_logs(), log);
}

#[test]
fn node_exits_if_backup_overwrites_its_files() {
    let (mut lab, backup) = (Lab::start(1), TempDir::new());
    lab.append("old");
    copy_folder(&lab.data_dir(1), backup.path());
    lab.append("new");
    copy_folder(backup.path(), &lab.data_dir(1));
    assert_exits(&mut lab, 1, "overwritten");
}

/// Creates or replaces a symbolic link atomically.
fn set_link(link: &Path, target: &Path) {
    symlink(target, link.with_extension("new")).unwrap();
    fs::rename(link.with_extension("new"), link).unwrap();
}

#[test]
fn inaccessible_directory_only_postpones_snapshots() {
    let mut lab = Lab::prepare(3, &[CALM[0], CALM[1], ("SNAPSHOT_LOG_BYTES", "2000")]);
    let (link, target) = (lab.data_dir(1), TempDir::new());
    set_link(&link, target.path());
    (1..=3).for_each(|node| lab.start_node(node));
    lab.elect();
    lab.wait_for_trust();

    // A link to itself makes every access fail, even for root.
    set_link(&link, &link);
    lab.kill(2);
    (0..3).for_each(|_| _ = lab.append(&"x".repeat(2000)));
    lab.wait_for_lines(1, "cannot check the file", 1);
    assert!(lab.lines_with(1, " SNAPSHOT ").is_empty(), "{}", lab.story());
    set_link(&link, target.path());
    lab.wait_for_lines(1, "SNAPSHOT   made", 1);
    assert_eq!(lab.lines_with(1, " ERROR ").len(), 1, "{}", lab.story());
}
