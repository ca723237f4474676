//! Finds out when each node was running, for the checklist of `client verify`.
//!
//! A *process* is one execution of a node, from a start until the node stops. The input is the merged log output of all
//! nodes, and a *position* is an index into its lines. For example:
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
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::LogLine;

pub struct Process {
    pub node: NodeId,
    /// The position of the process's first line. It is a START line, unless the input lacks that.
    pub first_position: usize,
    /// The position of the process's last line.
    pub last_position: usize,
    /// True if the log output contains an earlier process of the same node.
    pub is_restart: bool,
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
        latest_by_node.insert(node, processes.len());
        processes.push(Process {
            node,
            first_position: position,
            last_position: position,
            is_restart,
            next_start_position: None,
        });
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
        (self.first_position..=self.last_position).filter(|&position| lines[position].event.node == self.node)
    }
}

fn leads_or_follows(event: &Event) -> bool {
    match event.kind {
        // `Installed` means that the node has installed a leader's snapshot.
        EventKind::HeartbeatReceived { .. } | EventKind::Installed { .. } | EventKind::Append { .. } => true,
        _ => event.role == Role::Leader,
    }
}
