//! Finds the example "dead follower": a follower stops and returns, while the leader stays the same.

use std::collections::BTreeSet;

use raft_lab::event::EventKind;
use raft_lab::types::{DiskId, NodeId, Role};
use raft_lab::verify::logs::LogLine;

use super::absences::{Absence, Return, find_absences};
use super::evidence::is_heartbeat_sent;
use super::example::{Example, Finding, Flaw, end_after, start_before};
use super::processes::Process;
use super::timeline::Timeline;

struct DeadFollower<'a> {
    /// The position of the follower's last line.
    stop: usize,
    /// The position of the first entry of a client that the follower misses.
    append: Option<usize>,
    sequel: Sequel<'a>,
}

enum Sequel<'a> {
    Returned(Return<'a>),
    /// The line at this position shows that the leader goes on without the follower.
    StillDown(usize),
}

pub fn find(timeline: &Timeline) -> Finding {
    let lines = timeline.lines;
    let rejected_disks = find_rejected_disks(lines, &timeline.processes);

    let mut matches = Vec::new();
    let mut reason = "no follower stopped and rejoined within one term".to_string();
    for absence in find_absences(timeline) {
        let Some(dead_follower) = DeadFollower::new(timeline, &absence) else { continue };

        if let Sequel::Returned(comeback) = dead_follower.sequel
            && let EventKind::Start { disk: Some(disk), .. } = lines[comeback.restart_position()].event.kind
            && rejected_disks.contains(&disk)
        {
            reason = format!("{} restarted with an empty disk, and was not readmitted", absence.stopped.node);
            continue;
        }
        matches.push(dead_follower);
    }

    // If several followers were down, the one that returns last makes the cluster whole.
    matches.sort_by_key(DeadFollower::last_position);
    let newest_first = matches.into_iter().rev();
    let best = newest_first.min_by_key(DeadFollower::flaw).ok_or(reason)?;
    Ok(best.into_example(timeline))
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

impl<'a> DeadFollower<'a> {
    fn new(timeline: &Timeline, absence: &Absence<'a>) -> Option<DeadFollower<'a>> {
        let lines = timeline.lines;
        let stop = absence.stopped.last_position;
        let follower = &lines[stop].event;
        if follower.role != Role::Follower {
            return None;
        }

        let is_in_same_term = |position: &usize| lines[*position].event.term == follower.term;
        let append = timeline.client_appends_after(stop).first().copied().filter(is_in_same_term);

        if absence.has_ended() {
            let comeback = absence.return_as_follower(lines).filter(|comeback| comeback.term == follower.term)?;
            let append = append.filter(|&append| append < comeback.restart_position());
            return Some(DeadFollower { stop, append, sequel: Sequel::Returned(comeback) });
        }

        // The node may still be running, with nothing to log.
        if !lines[stop..].iter().any(|line| reports_stop_of(line, follower.node)) {
            return None;
        }
        // When the whole cluster stops, the leader may be the last, and get to send one more heartbeat.
        let mut heartbeats = (stop..lines.len()).filter(|&position| is_heartbeat_sent(&lines[position]));
        let second_heartbeat = heartbeats.nth(1).filter(is_in_same_term);
        let leader_line = append.or(second_heartbeat)?;
        Some(DeadFollower { stop, append, sequel: Sequel::StillDown(leader_line) })
    }

    fn last_position(&self) -> usize {
        match self.sequel {
            Sequel::Returned(comeback) => comeback.position,
            Sequel::StillDown(position) => position,
        }
    }

    fn flaw(&self) -> Option<Flaw> {
        match self.sequel {
            Sequel::StillDown(_) => Some(Flaw::NoReturn),
            Sequel::Returned(_) if self.append.is_none() => Some(Flaw::NoAppend),
            Sequel::Returned(_) => None,
        }
    }

    fn into_example(self, timeline: &Timeline) -> Example {
        let lines = timeline.lines;
        let mut key_positions = vec![self.stop];
        key_positions.extend(self.append);

        let (sentence, outcome) = match self.sequel {
            Sequel::StillDown(position) => {
                let leader = lines[position].event.node;
                (format!("{}.", self.describe_stop(lines, leader)), position)
            }
            Sequel::Returned(comeback) => {
                key_positions.extend([comeback.restart_position(), comeback.position]);
                let ending = comeback.ending(lines);
                (format!("{}; {}.", self.describe_stop(lines, comeback.leader), ending.clause), ending.position)
            }
        };

        let positions = start_before(lines, self.stop)..=end_after(lines, outcome);
        timeline.example(positions, key_positions, sentence, self.flaw())
    }

    fn describe_stop(&self, lines: &[LogLine], leader: NodeId) -> String {
        let follower = &lines[self.stop].event;
        let append = if self.append.is_some() { " and appended to the log without it" } else { "" };
        format!(
            "The follower {} stopped in term {}, and {leader} remained the leader{append}",
            follower.node, follower.term
        )
    }
}

fn reports_stop_of(line: &LogLine, node: NodeId) -> bool {
    matches!(&line.event.kind, EventKind::Peer { peer, why, .. } if *peer == node && why.is_closed_by_peer())
}
