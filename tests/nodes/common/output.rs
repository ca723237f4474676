//! Gives a test the output of a cluster's nodes.
//!
//! Log lines are a node's standard output, and not the entries of Raft's replicated log.

use raft_lab::event::mark::Mark;

use super::{TestCluster, lock_lines};

impl TestCluster {
    /// Returns the node's log lines, each without its mark.
    ///
    /// Includes the lines from before any restart, but may lack the newest ones, which are still on their way.
    /// [`TestCluster::flush_log_lines`] waits for those.
    pub fn log_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stdout_lines).iter().map(|line| Mark::strip(line).to_owned()).collect()
    }

    /// Like [`TestCluster::log_lines`], but keeps the marks.
    pub fn marked_log_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stdout_lines).clone()
    }

    /// Returns the last of [`TestCluster::marked_log_lines`], or an empty string.
    #[cfg(target_os = "linux")] // no other test needs it
    pub fn last_log_line(&self, node: usize) -> String {
        lock_lines(&self.nodes[node - 1].stdout_lines).last().cloned().unwrap_or_default()
    }

    /// Returns the lines of the node's standard error.
    pub fn stderr_lines(&self, node: usize) -> Vec<String> {
        lock_lines(&self.nodes[node - 1].stderr_lines).clone()
    }

    /// Returns the node's log lines that contain `part`.
    pub fn log_lines_with(&self, node: usize, part: &str) -> Vec<String> {
        self.log_lines(node).into_iter().filter(|line| line.contains(part)).collect()
    }

    /// Waits until at least `count` of the node's log lines contain `part`. Tests must wait, because a node may reply
    /// to a request before it prints the corresponding line.
    #[track_caller]
    pub fn wait_for_log_lines(&self, node: usize, part: &str, count: usize) {
        self.wait_until_true(&format!("{count} lines of node_{node} with {part:?}"), || {
            self.log_lines_with(node, part).len() >= count
        });
    }

    /// Returns the most recent log lines of all nodes, sorted by time and without heartbeats.
    pub fn recent_output(&self) -> String {
        const MAX_LINES: usize = 300;
        let output = self.merged_output();
        let lines: Vec<&str> = output.lines().filter(|line| !line.contains(" HEARTBEAT ")).collect();
        lines[lines.len().saturating_sub(MAX_LINES)..].join("\n")
    }

    /// Returns the log lines of all nodes, sorted by time, followed by the nodes' standard error.
    pub(super) fn merged_output(&self) -> String {
        let mut lines: Vec<String> = (1..=self.size()).flat_map(|node| self.log_lines(node)).collect();
        // Each line starts with its time.
        lines.sort();

        for node in 1..=self.size() {
            for line in self.stderr_lines(node) {
                lines.push(format!("standard error of node {node}: {line}"));
            }
        }
        lines.join("\n")
    }
}
