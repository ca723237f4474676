//! Helpers that need Unix. They pause, resume and signal processes, and run a command as another user.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::Ordering;

use super::TestCluster;

/// Sends a signal, such as `STOP`, to processes. A pid with a minus sign, such as `"-123"`, means a process group.
/// This uses the shell's built-in `kill`, because its arguments are the same on every Unix.
pub fn send_signal(signal: &str, pids: &[impl ToString]) {
    let pids: Vec<String> = pids.iter().map(ToString::to_string).collect();

    // `$0` is the first argument after the script, which is the signal. `$@` is the rest.
    let script = r#"kill -s "$0" -- "$@""#;
    let status = Command::new("sh").args(["-c", script, signal]).args(&pids).status();
    assert!(status.is_ok_and(|status| status.success()), "cannot send {signal} to {pids:?}");
}

/// Returns true if all threads of the process are stopped.
#[cfg(target_os = "linux")]
fn is_stopped(pid: u32) -> bool {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).unwrap() {
        let Ok(thread) = thread else { return false };
        let Ok(stat) = std::fs::read_to_string(thread.path().join("stat")) else { return false };
        // In the `stat` file, the state follows the parenthesised command name. `T` means stopped.
        if !stat.contains(") T ") {
            return false;
        }
    }
    true
}

#[cfg(not(target_os = "linux"))]
fn is_stopped(pid: u32) -> bool {
    let state = Command::new("ps").args(["-o", "state=", "-p", &pid.to_string()]).output().unwrap();
    state.stdout.trim_ascii().starts_with(b"T")
}

impl TestCluster {
    pub fn pid(&self, node: usize) -> u32 {
        let Some(process) = &self.nodes[node - 1].process else { panic!("node {node} is not running") };
        process.child.id()
    }

    /// Freezes the node with SIGSTOP.
    pub fn pause(&self, node: usize) {
        self.signal_nodes("STOP", &[node]);
        // Wait for the signal to take effect. On a busy machine, the node may keep replying for about 20 ms after the
        // signal was sent.
        self.wait_until_true("the node's process has stopped", || is_stopped(self.pid(node)));
    }

    /// Resumes the given nodes at the same time.
    pub fn resume_all(&self, nodes: &[usize]) {
        self.signal_nodes("CONT", nodes);
    }

    /// Sends `STOP` or `CONT`, and records for [`TestCluster::is_running`] whether the nodes are now paused.
    fn signal_nodes(&self, signal: &str, nodes: &[usize]) {
        let pids: Vec<u32> = nodes.iter().map(|node| self.pid(*node)).collect();
        send_signal(signal, &pids);

        let is_paused = signal == "STOP";
        for node in nodes {
            self.nodes[node - 1].paused.store(is_paused, Ordering::Relaxed);
        }
    }
}

/// File permissions and limits do not apply to root. So if the test runs as root, this returns the id of an ordinary
/// user, as whom the test can run a node. Otherwise it returns `None`.
pub fn unprivileged_user() -> Option<u32> {
    // The id needs no account on this machine.
    const UID: u32 = 61_234;

    // Try to run the program `true` as that user. Only root can start a program as another user.
    let is_root = Command::new("true").uid(UID).status().is_ok();
    is_root.then_some(UID)
}

/// Makes `user`, if there is one, the owner of `dir` and its contents. The umask may deny other users all access.
pub fn chown_all(dir: &Path, user: Option<u32>) {
    let Some(user) = user else { return };

    let status = Command::new("chown").args(["-R", &user.to_string()]).arg(dir).status();
    assert!(status.is_ok_and(|status| status.success()), "cannot change the owner of {}", dir.display());
}

/// Makes `command` run as `user`, if there is one.
pub fn as_user(user: Option<u32>, mut command: Command) -> Command {
    if let Some(user) = user {
        command.uid(user);
    }
    command
}
