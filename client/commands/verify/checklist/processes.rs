//! Finds out when each node was running, for the checklist of `client verify`.
//!
//! The input is the merged log output of all nodes. For example:
//!
//! ```text
//! 0  node_1 START       first_position of node_1's first process
//! 1  node_2 START
//! 2  node_1 HEARTBEAT   its last_position
//! 3  node_2 PEER
//! 4  node_1 START       its next_start_position, and first_position of node_1's second process
//! ```

use std::collections::BTreeMap;

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{Index, NodeId, Role};
use raft_lab::verify::logs::LogLine;
use raft_lab::wire::fault::Fault;

use super::evidence::{commit_index, injected_fault};

#[derive(Clone)]
pub struct Process {
    pub node: NodeId,
    /// The position of the process's first line. It is a START line, unless the input lacks that.
    pub first_position: usize,
    /// The position of the process's last line.
    pub last_position: usize,
    /// True if the log output contains an earlier process of the same node.
    pub is_restart: bool,
    /// True if that earlier process has ended with an injected crash.
    follows_crash: bool,
    /// The position of the first line of the node's next process, if there is one.
    pub next_start_position: Option<usize>,
}

/// Returns the processes of all nodes, in the order of their first lines.
pub fn find_processes(lines: &[LogLine]) -> Vec<Process> {
    let mut processes: Vec<Process> = Vec::new();
    // For each node, the index in `processes` of its latest process.
    let mut latest_by_node: BTreeMap<NodeId, usize> = BTreeMap::new();

    for (position, line) in lines.iter().enumerate() {
        let node = line.event.node;
        let latest = latest_by_node.get(&node).copied();

        if let Some(latest) = latest {
            let continues_latest_process = !line.is_first_of_process;
            if continues_latest_process {
                processes[latest].last_position = position;
                continue;
            }
            processes[latest].next_start_position = Some(position);
        }

        let is_restart = latest.is_some();
        let follows_crash = latest.is_some_and(|latest| is_crash(&lines[processes[latest].last_position].event));
        latest_by_node.insert(node, processes.len());
        processes.push(Process {
            node,
            first_position: position,
            last_position: position,
            is_restart,
            follows_crash,
            next_start_position: None,
        });
    }
    processes
}

impl Process {
    /// Returns true if the process became the leader, or received a heartbeat, an entry or a snapshot from a leader.
    pub fn has_joined_cluster(&self, lines: &[LogLine]) -> bool {
        self.find_line(lines, |line| leads_or_follows(&line.event)).is_some()
    }

    /// Returns the position of the first line that shows the process to lead, or to have heard from a leader. After a
    /// restart, a COMMIT line shows that up to a heartbeat interval before any other.
    pub fn find_contact(&self, lines: &[LogLine]) -> Option<usize> {
        self.find_line(lines, |line| {
            leads_or_follows(&line.event) || matches!(line.event.kind, EventKind::Commit { .. })
        })
    }

    /// Returns the position of the first line in which the process's commit index reaches `index`.
    pub fn find_commit(&self, lines: &[LogLine], index: Index) -> Option<usize> {
        self.find_line(lines, |line| commit_index(line) >= Some(index))
    }

    /// Searches the lines that this process has logged. Other nodes' lines lie between them.
    fn find_line(&self, lines: &[LogLine], is_wanted: impl Fn(&LogLine) -> bool) -> Option<usize> {
        let mut positions = self.first_position..=self.last_position;
        positions.find(|&position| lines[position].event.node == self.node && is_wanted(&lines[position]))
    }

    /// Returns true for a process that seems to stand in for a stopped node.
    ///
    /// `client scenario --live` runs a script on the user's cluster. It could not start a stopped node there, so it uses
    /// injected crashes, after which the node restarts itself:
    ///
    /// 1. To "stop" a node, it crashes the node, and isolates the new process from its peers. This is the stand-in.
    /// 2. To "restart" the node, it crashes the stand-in. The next process joins the cluster.
    pub fn imitates_stopped_node(&self, lines: &[LogLine]) -> bool {
        let crashes = is_crash(&lines[self.last_position].event) && self.next_start_position.is_some();
        self.follows_crash && crashes && !self.has_joined_cluster(lines)
    }
}

fn is_crash(event: &Event) -> bool {
    matches!(injected_fault(event), Some(Fault::Crash { .. }))
}

fn leads_or_follows(event: &Event) -> bool {
    match event.kind {
        // `Installed` means that the node has installed a leader's snapshot.
        EventKind::HeartbeatReceived { .. } | EventKind::Installed { .. } | EventKind::Append { .. } => true,
        _ => event.role == Role::Leader,
    }
}
