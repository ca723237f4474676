//! Finds the times during which a node was stopped, for the examples "dead leader" and "dead follower".
//!
//! A node that is killed does not log that, so its stop is inferred from the last line of a [`Process`].

use std::collections::BTreeMap;

use raft_lab::event::{Event, EventKind, Source};
use raft_lab::types::{NodeId, Term};
use raft_lab::verify::logs::LogLine;

use super::evidence::commit_index;
use super::processes::Process;
use super::timeline::Timeline;

/// The time from the end of a process that has joined the cluster, until the node's next process that joins it. The
/// processes between them do not count. At the end of the output, the node may still be running.
pub struct Absence<'a> {
    pub stopped: &'a Process,
    returned: Option<&'a Process>,
}

/// A node's return as a follower.
#[derive(Clone, Copy)]
pub struct Return<'a> {
    pub process: &'a Process,
    /// The position of the first line in which the node hears from a leader.
    pub position: usize,
    pub leader: NodeId,
    pub term: Term,
}

/// Returns the absences in the order of their beginnings.
pub fn find_absences<'a>(timeline: &'a Timeline) -> Vec<Absence<'a>> {
    let mut absences = Vec::new();
    let mut next_by_node = BTreeMap::new();
    for process in timeline.processes.iter().rev().filter(|process| process.has_joined_cluster()) {
        let returned = next_by_node.insert(process.node, process);
        absences.push(Absence { stopped: process, returned });
    }

    absences.sort_by_key(|absence| absence.stopped.last_position);
    absences
}

impl<'a> Absence<'a> {
    /// Returns true if the node has joined the cluster again, in any role.
    pub fn has_ended(&self) -> bool {
        self.returned.is_some()
    }

    pub fn return_as_follower(&self, lines: &[LogLine]) -> Option<Return<'a>> {
        let process = self.returned?;
        let position = process.join_position?;
        let event = &lines[position].event;
        Some(Return { process, position, leader: followed_leader(event)?, term: event.term })
    }
}

fn followed_leader(event: &Event) -> Option<NodeId> {
    match event.kind {
        EventKind::HeartbeatReceived { from: leader }
        | EventKind::Installed { from: leader, .. }
        | EventKind::Append { source: Source::Leader(leader), .. } => Some(leader),
        _ => None,
    }
}

/// How an example with a [`Return`] ends.
pub struct Ending {
    /// The position at which the node both follows a leader and has caught up, or only follows if it never catches up.
    pub position: usize,
    /// The end of the example's sentence.
    pub clause: String,
}

impl Return<'_> {
    pub fn restart_position(&self) -> usize {
        self.process.first_position
    }

    /// Reads all earlier lines, so it is only for the chosen example.
    pub fn ending(&self, lines: &[LogLine]) -> Ending {
        let Return { process, position, leader, term } = *self;
        let clause = format!("{} restarted as a follower of {leader} in term {term}", process.node);

        let missed_index = lines[..process.first_position].iter().filter_map(commit_index).max().unwrap_or(0);
        match process.find_commit(lines, missed_index) {
            Some(commit) => Ending { position: position.max(commit), clause: format!("{clause}, and caught up") },
            None => Ending { position, clause },
        }
    }
}
