//! Finds the example "dead follower": a follower stops and returns, while the leader stays the same.

use raft_lab::types::{NodeId, Role};

use super::absences::{Absence, Sequel};
use super::evidence::is_heartbeat_sent;
use super::example::{Example, Finding, Flaw, end_after, start_before};
use super::timeline::Timeline;

struct DeadFollower<'a> {
    absence: &'a Absence,
    leader: NodeId,
    /// The position of the first entry of a client that the follower misses.
    append: Option<usize>,
    /// The position of the follower's return, or else of a line that shows that the leader goes on without it.
    outcome: usize,
}

pub fn find(timeline: &Timeline) -> Finding {
    let mut matches = Vec::new();
    let mut reason = "no follower stopped and rejoined within one term".to_string();
    for absence in &timeline.absences {
        if timeline.lines[absence.stop].event.role != Role::Follower {
            continue;
        }

        if absence.sequel == Sequel::Rejected {
            reason = format!("{} restarted with an empty disk, and was not readmitted", absence.node);
        }
        matches.extend(DeadFollower::new(timeline, absence));
    }

    matches.sort_by_key(|dead_follower| dead_follower.outcome);
    let newest_first = matches.into_iter().rev();
    let best = newest_first.min_by_key(DeadFollower::flaw).ok_or(reason)?;
    Ok(best.into_example(timeline))
}

impl<'a> DeadFollower<'a> {
    /// Returns `None` unless the leader of the follower's term goes on without it.
    fn new(timeline: &Timeline, absence: &'a Absence) -> Option<DeadFollower<'a>> {
        let lines = timeline.lines;
        let term = lines[absence.stop].event.term;
        let is_in_same_term = |position: &usize| lines[*position].event.term == term;
        let append = timeline.client_appends_after(absence.stop).first().copied().filter(is_in_same_term);

        match absence.sequel {
            Sequel::Follows(comeback) if comeback.term == term => {
                let append = append.filter(|&append| append < comeback.restart);
                Some(DeadFollower { absence, leader: comeback.leader, append, outcome: comeback.join })
            }
            Sequel::StillDown => {
                // When the whole cluster stops, the leader may be the last, and get to send one more heartbeat.
                let mut heartbeats = (absence.stop..lines.len()).filter(|&it| is_heartbeat_sent(&lines[it]));
                let second_heartbeat = heartbeats.nth(1).filter(is_in_same_term);
                let outcome = append.or(second_heartbeat)?;
                Some(DeadFollower { absence, leader: lines[outcome].event.node, append, outcome })
            }
            _ => None,
        }
    }

    fn flaw(&self) -> Option<Flaw> {
        if self.absence.comeback().is_none() {
            Some(Flaw::NoReturn)
        } else if self.append.is_none() {
            Some(Flaw::NoAppend)
        } else if self.absence.overlaps {
            Some(Flaw::OtherNodeDown)
        } else {
            None
        }
    }

    fn into_example(self, timeline: &Timeline) -> Example {
        let lines = timeline.lines;
        let stop = self.absence.stop;

        let mut sentence = format!("The follower {} stopped in term {}", self.absence.node, lines[stop].event.term);
        sentence += &format!(", and {} remained the leader", self.leader);
        if self.append.is_some() {
            sentence += " and appended to the log without it";
        }

        let mut outcome = self.outcome;
        if let Some(ending) = self.absence.ending(lines) {
            sentence += &format!("; {}", ending.clause);
            outcome = ending.position;
        }

        let positions = start_before(lines, stop)..=end_after(lines, outcome);
        let key_positions = [self.absence.key_positions(), Vec::from_iter(self.append)].concat();
        timeline.example(positions, key_positions, sentence + ".", self.flaw())
    }
}
