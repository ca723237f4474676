//! Helpers that need the signals of Unix.

use std::process::Command;
use std::sync::atomic::Ordering;

use super::Lab;

/// Sends a signal, like `STOP`, to processes. A negative number is a process group. The shell's `kill` takes the same
/// arguments on every system.
pub fn send_signal(signal: &str, pids: &[impl ToString]) {
    let pids: Vec<String> = pids.iter().map(ToString::to_string).collect();
    let status = Command::new("sh").args(["-c", "kill -s \"$0\" -- \"$@\"", signal]).args(&pids).status();
    assert!(status.is_ok_and(|status| status.success()), "cannot send {signal} to {pids:?}");
}

/// Has each thread of the process stopped?
#[cfg(target_os = "linux")]
fn is_stopped(pid: u32) -> bool {
    let mut threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let has_stopped_state = |stat: String| stat.contains(") T ");
    threads.all(|thread| {
        thread.and_then(|thread| std::fs::read_to_string(thread.path().join("stat"))).is_ok_and(has_stopped_state)
    })
}

#[cfg(not(target_os = "linux"))]
fn is_stopped(pid: u32) -> bool {
    let state = Command::new("ps").args(["-o", "state=", "-p", &pid.to_string()]).output().unwrap();
    state.stdout.trim_ascii().starts_with(b"T")
}

impl Lab {
    pub fn pid(&self, node: usize) -> u32 {
        self.nodes[node - 1]
            .process
            .as_ref()
            .map_or_else(|| panic!("node {node} does not run"), |process| process.child.id())
    }

    /// Stops the process as a debugger does: it exists, and does nothing.
    pub fn pause(&self, node: usize) {
        self.signal(&[node], "STOP");
        // `kill` returns before the threads stop: on a busy machine one may answer for some 20 ms more.
        self.wait_until("the paused node stands still", || is_stopped(self.pid(node)).then_some(()));
    }

    /// Lets these nodes go on in the same moment.
    pub fn resume_all(&self, nodes: &[usize]) {
        self.signal(nodes, "CONT");
    }

    fn signal(&self, nodes: &[usize], signal: &str) {
        send_signal(signal, &nodes.iter().map(|node| self.pid(*node)).collect::<Vec<_>>());
        nodes.iter().for_each(|node| self.nodes[*node - 1].paused.store(signal == "STOP", Ordering::Relaxed));
    }
}
