//! Tests node processes whose data directory is deleted, moved, overwritten or made inaccessible.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use crate::common::{
    SLOW_TIMERS, TempDir, TestCluster, as_user, chown_all, copy_dir, copy_program, replace_program, unprivileged_user,
};
use crate::storage::disk::wait_for_error_exit;

/// Asserts that the node exits with an error that names `change`, such as "overwritten", and logs the error once.
#[track_caller]
fn assert_exits_with_change_error(cluster: &mut TestCluster, node: usize, change: &str) {
    let (error, expected) =
        (wait_for_error_exit(cluster, node), format!("the file was {change} while the node was running"));
    assert!(error.contains(&expected), "{error}");
    assert_eq!(cluster.log_lines_with(node, &expected).len(), 1, "{}", cluster.recent_output());
}

#[test]
fn idle_node_exits_if_its_directory_is_deleted() {
    // Start only node 1, with a very long election timeout. It must then notice the deletion even though no peer,
    // client or Raft timer wakes it.
    let mut cluster = TestCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "500000-600000")]);
    cluster.start_node(1);
    cluster.wait_for_log_lines(1, " offline", 2);
    fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    assert_exits_with_change_error(&mut cluster, 1, "deleted or moved");
    assert!(!cluster.data_dir(1).exists());
}

#[test]
fn node_recovers_after_its_directory_is_moved_back() {
    let mut cluster = TestCluster::start(1);
    cluster.append("kept");
    // Use the path of the non-existent node 9 as a temporary location.
    let (log_before, moved_dir) = (cluster.wait_for_equal_logs(), cluster.data_dir(9));
    fs::rename(cluster.data_dir(1), &moved_dir).unwrap();
    assert_exits_with_change_error(&mut cluster, 1, "deleted or moved");
    fs::rename(moved_dir, cluster.data_dir(1)).unwrap();
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs(), log_before);
}

#[test]
fn restart_recovers_everything_if_only_the_lock_is_deleted() {
    let mut cluster = TestCluster::start(1);
    cluster.append("kept");
    let log_before = cluster.wait_for_equal_logs();
    fs::remove_file(cluster.data_dir(1).join("lock")).unwrap();
    let error = wait_for_error_exit(&mut cluster, 1);
    assert!(error.contains("help: start the node again if only this file is gone"), "{error}");
    cluster.start_node(1);
    assert_eq!(cluster.wait_for_equal_logs(), log_before);
}

#[test]
fn node_exits_if_backup_overwrites_its_files() {
    let (mut cluster, backup) = (TestCluster::start(1), TempDir::new());
    cluster.append("old");
    copy_dir(&cluster.data_dir(1), backup.path());
    cluster.append("new");
    copy_dir(backup.path(), &cluster.data_dir(1));
    assert_exits_with_change_error(&mut cluster, 1, "overwritten");
}

/// Creates or replaces a symbolic link atomically.
fn set_link(link: &Path, target: &Path) {
    symlink(target, link.with_extension("new")).unwrap();
    fs::rename(link.with_extension("new"), link).unwrap();
}

#[test]
fn inaccessible_directory_only_postpones_snapshots() {
    let mut cluster = TestCluster::new_stopped(3, &[SLOW_TIMERS[0], SLOW_TIMERS[1], ("SNAPSHOT_LOG_BYTES", "2000")]);
    let (link, target) = (cluster.data_dir(1), TempDir::new());
    set_link(&link, target.path());
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_first_election();
    cluster.wait_until_all_nodes_trusted();

    // Point the link at itself. Unlike a change of permissions, this makes every access fail even for root.
    set_link(&link, &link);
    // Kill node 2, so that every commit needs node 1. The appends then make a snapshot due.
    cluster.kill(2);
    (0..3).for_each(|_| _ = cluster.append(&"x".repeat(2000)));
    cluster.wait_for_log_lines(1, "cannot check the file", 1);
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(1, " SNAPSHOT ").is_empty(), "{}", cluster.recent_output());
    set_link(&link, target.path());
    cluster.wait_for_log_lines(1, "SNAPSHOT   made", 1);
    assert_eq!(cluster.log_lines_with(1, " ERROR ").len(), 1, "{}", cluster.recent_output());
}

/// This happens after `sudo -u` in a subdirectory of a private home directory.
#[test]
fn relative_directory_opens_below_an_inaccessible_ancestor() {
    let (mut cluster, user, home) = (TestCluster::new_stopped(1, &[]), unprivileged_user(), TempDir::new());
    let working_dir = home.path().join("lab");
    fs::create_dir(&working_dir).unwrap();
    // Copy the binary, because the unprivileged user may have no access to the build directory.
    copy_program("node", &working_dir.join("node"));
    chown_all(home.path(), user);
    // The first start creates the data directory, and the second opens it. Without `env`, bash would run the binary by
    // its absolute path.
    for count in 1..=2 {
        let mut command =
            replace_program("sh", &["-c", r#"chmod 0 .. && exec env ./node "$@""#, "sh"], &cluster.node_command(1));
        command.current_dir(&working_dir).env("DATA_DIR", "data");
        cluster.start_node_with(1, as_user(user, command));
        cluster.append("語");
        assert_eq!(cluster.wait_for_equal_logs().len(), count);
        cluster.kill(1);
        fs::set_permissions(home.path(), fs::Permissions::from_mode(0o700)).unwrap();
    }
}
