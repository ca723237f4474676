//! Finds the times during which a node was stopped, for the examples "dead leader" and "dead follower".
//!
//! A node that is killed does not log that, so its stop is inferred from the last line of a [`Process`].

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::event::EventKind;
use raft_lab::types::{DiskId, NodeId, Role, Term};
use raft_lab::verify::logs::LogLine;

use super::evidence::commit_index;
use super::processes::Process;

/// The time from the end of a process that has joined the cluster, until the node's next process that joins it. The
/// processes between them do not count.
pub struct Absence {
    pub node: NodeId,
    /// The position of the node's last line before the absence.
    pub stop: usize,
    /// The process that ends the absence.
    returned: Option<Joined>,
    pub sequel: Sequel,
    /// True if another node is down for a part of the time.
    pub overlaps: bool,
    /// The position at which the last of those other nodes joins the cluster again.
    last_join: Option<usize>,
}

struct Joined {
    process: Process,
    /// The position of its [first contact](Process::find_contact).
    join: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sequel {
    Follows(Return),
    /// The node returns as the leader, or the lines of its leader are missing.
    Other,
    /// The node has lost its data, so the others ignore it.
    Rejected,
    StillDown,
    /// No line shows a stop. The node may be paused, or the output may end here.
    Silent,
}

/// A node's return as a follower.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Return {
    /// The position of the START line.
    pub restart: usize,
    /// The position of the first line in which the node hears from a leader.
    pub join: usize,
    pub leader: NodeId,
    pub term: Term,
}

/// Returns the absences in the order of their beginnings.
pub fn find_absences(lines: &[LogLine], processes: &[Process]) -> Vec<Absence> {
    let rejected_disks = find_rejected_disks(lines, processes);
    let leaders = find_leaders(lines);

    let mut absences = Vec::new();
    let mut next_by_node = BTreeMap::new();
    for process in processes.iter().rev() {
        let Some(join) = process.find_contact(lines) else { continue };

        let returned = next_by_node.insert(process.node, Joined { process: process.clone(), join });
        let sequel = match &returned {
            Some(next) if has_disk_among(lines, &next.process, &rejected_disks) => Sequel::Rejected,
            Some(next) => classify_return(lines, next, &leaders),
            None if has_stopped(lines, process) => Sequel::StillDown,
            None => Sequel::Silent,
        };

        let stop = process.last_position;
        absences.push(Absence { node: process.node, stop, returned, sequel, overlaps: false, last_join: None });
    }

    absences.sort_by_key(|absence| absence.stop);
    flag_overlaps(&mut absences);
    absences
}

fn has_disk_among(lines: &[LogLine], process: &Process, disks: &BTreeSet<DiskId>) -> bool {
    matches!(lines[process.first_position].event.kind, EventKind::Start { disk: Some(disk), .. } if disks.contains(&disk))
}

fn classify_return(lines: &[LogLine], returned: &Joined, leaders: &BTreeMap<Term, NodeId>) -> Sequel {
    let Joined { ref process, join } = *returned;
    let term = lines[join].event.term;

    match leaders.get(&term) {
        Some(&leader) if leader != process.node => {
            Sequel::Follows(Return { restart: process.first_position, join, leader, term })
        }
        _ => Sequel::Other,
    }
}

fn has_stopped(lines: &[LogLine], process: &Process) -> bool {
    process.next_start_position.is_some() || reports_stop(&lines[process.last_position..], process.node)
}

/// Returns true if one of `lines` says that `node` has closed a connection, as it does when it stops.
pub fn reports_stop(lines: &[LogLine], node: NodeId) -> bool {
    lines.iter().any(|line| match &line.event.kind {
        EventKind::Peer { peer, why, .. } => *peer == node && why.is_closed_by_peer(),
        _ => false,
    })
}

/// Sets `overlaps` and `last_join`. `absences` are in the order of their beginnings.
fn flag_overlaps(absences: &mut [Absence]) {
    // The indexes of the absences that have not ended yet. Each node has at most one.
    let mut open: Vec<usize> = Vec::new();

    for index in 0..absences.len() {
        if absences[index].sequel == Sequel::Silent {
            continue;
        }

        let stop = absences[index].stop;
        open.retain(|&earlier| absences[earlier].lasts_beyond(stop));
        for &earlier in &open {
            for (one, other) in [(earlier, index), (index, earlier)] {
                absences[one].overlaps = true;
                absences[one].last_join = absences[one].last_join.max(absences[other].join());
            }
        }
        open.push(index);
    }
}

/// Returns the disks that were created at a restart, and that no node has readmitted or accepted.
fn find_rejected_disks(lines: &[LogLine], processes: &[Process]) -> BTreeSet<DiskId> {
    let mut disks = BTreeSet::new();
    for process in processes.iter().filter(|process| process.is_restart) {
        if let EventKind::Start { new_disk: true, disk: Some(disk), .. } = lines[process.first_position].event.kind {
            disks.insert(disk);
        }
    }

    for line in lines {
        // A PEER line shows the peer's disk only if the node accepts it.
        if let EventKind::Readmitted { disk: Some(disk), .. } | EventKind::Peer { disk: Some(disk), .. } =
            line.event.kind
        {
            disks.remove(&disk);
        }
    }
    disks
}

fn find_leaders(lines: &[LogLine]) -> BTreeMap<Term, NodeId> {
    let leader_lines = lines.iter().filter(|line| line.event.role == Role::Leader);

    let mut leaders = BTreeMap::new();
    for line in leader_lines {
        leaders.insert(line.event.term, line.event.node);
    }
    leaders
}

/// How an example with a [`Return`] ends.
pub struct Ending {
    /// The position at which the cluster is whole again, as far as it gets there.
    pub position: usize,
    /// The end of the example's sentence.
    pub clause: String,
}

impl Absence {
    pub fn comeback(&self) -> Option<Return> {
        let Sequel::Follows(comeback) = self.sequel else { return None };
        Some(comeback)
    }

    fn lasts_beyond(&self, position: usize) -> bool {
        self.returned.as_ref().is_none_or(|returned| returned.process.first_position > position)
    }

    fn join(&self) -> Option<usize> {
        self.returned.as_ref().map(|returned| returned.join)
    }

    pub fn key_positions(&self) -> Vec<usize> {
        match self.comeback() {
            Some(comeback) => vec![self.stop, comeback.restart, comeback.join],
            None => vec![self.stop],
        }
    }

    /// Returns `None` unless the node returns as a follower. Reads all earlier lines, so it is only for the chosen
    /// example.
    pub fn ending(&self, lines: &[LogLine]) -> Option<Ending> {
        let Return { restart, join, leader, term } = self.comeback()?;
        let mut position = join;
        let mut clause = format!("{} restarted as a follower of {leader} in term {term}", self.node);

        let missed_index = lines[..restart].iter().filter_map(commit_index).max().unwrap_or(0);
        if let Some(commit) = self.returned.as_ref()?.process.find_commit(lines, missed_index) {
            position = position.max(commit);
            clause += ", and caught up";
        }

        // Another node's return in a later term belongs to another experiment.
        if let Some(last_join) = self.last_join
            && lines[last_join].event.term == term
        {
            position = position.max(last_join);
        }
        Some(Ending { position, clause })
    }
}
