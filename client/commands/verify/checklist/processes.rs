//! Finds out when each node was running, for the checklist of `client verify`.
//!
//! A *process* is one execution of a node, from a start until the node stops. The input is the merged log output of all
//! nodes, and a *position* is an index into its lines.

use std::collections::BTreeMap;

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::LogLine;

pub struct Process {
    pub node: NodeId,
    /// The position of the first available line of this process.
    pub first_line: usize,
    /// The position of the last available line of this process.
    pub last_line: usize,
    /// True if the log output contains an earlier process of the same node.
    pub is_restart: bool,
    /// The position of the first line of the node's next process, if there is one.
    pub next_start: Option<usize>,
}

/// Returns the processes of all nodes, in the order of their first lines.
pub fn find_processes(lines: &[LogLine]) -> Vec<Process> {
    let mut processes: Vec<Process> = Vec::new();
    // For each node, the index in `processes` of its latest process.
    let mut latest_by_node: BTreeMap<NodeId, usize> = BTreeMap::new();

    for (position, line) in lines.iter().enumerate() {
        let node = line.event.node;
        let starts_new_process = line.is_first;
        let latest = latest_by_node.get(&node).copied();

        if let Some(latest) = latest {
            if !starts_new_process {
                processes[latest].last_line = position;
                continue;
            }
            processes[latest].next_start = Some(position);
        }

        let is_restart = latest.is_some();
        latest_by_node.insert(node, processes.len());
        processes.push(Process { node, first_line: position, last_line: position, is_restart, next_start: None });
    }
    processes
}

impl Process {
    /// Returns true if the process became the leader, or received a heartbeat, an entry or a snapshot from a leader.
    pub fn has_joined_cluster(&self, lines: &[LogLine]) -> bool {
        self.own_positions(lines).any(|position| leads_or_follows(&lines[position].event))
    }

    /// Returns the positions of the lines that this process has logged. Other nodes' lines lie between them.
    pub fn own_positions(&self, lines: &[LogLine]) -> impl Iterator<Item = usize> {
        (self.first_line..=self.last_line).filter(|&position| lines[position].event.node == self.node)
    }
}

fn leads_or_follows(event: &Event) -> bool {
    match event.fact {
        EventKind::HeartbeatReceived { .. } | EventKind::Installed { .. } | EventKind::Append { .. } => true,
        _ => event.role == Role::Leader,
    }
}
