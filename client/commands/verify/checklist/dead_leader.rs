//! Finds the example "dead leader": a leader stops, another node is elected, and the old leader returns as a follower.

use std::collections::BTreeSet;

use raft_lab::types::{NodeId, Role, Term};
use raft_lab::verify::logs::LogLine;

use super::absences::{Absence, Sequel, reports_stop};
use super::evidence::is_election_win;
use super::example::{Example, Finding, Flaw, end_after, start_before};
use super::timeline::Timeline;

struct DeadLeader<'a> {
    absence: &'a Absence,
    /// The position at which the new leader wins.
    election: usize,
    /// The position of the first entry of a client that the old leader misses.
    append: Option<usize>,
}

pub fn find(timeline: &Timeline) -> Finding {
    let lines = timeline.lines;
    let starts: BTreeSet<(NodeId, usize)> =
        timeline.processes.iter().map(|process| (process.node, process.first_position)).collect();
    let elections: Vec<usize> = (0..lines.len()).filter(|&position| is_election_win(&lines[position])).collect();

    let mut matches = Vec::new();
    let mut reason = "no leader was stopped".to_string();
    for absence in &timeline.absences {
        let stop = absence.stop;
        let old_leader = &lines[stop].event;
        // A leader that was cut off may have been replaced before it stopped.
        if old_leader.role != Role::Leader || last_won_term(lines, &elections, stop) > old_leader.term {
            continue;
        }

        // If the winner has restarted too, the whole cluster may have been stopped.
        let election = timeline.next_election(stop);
        let winner_kept_running = |election: &usize| {
            let winner = lines[*election].event.node;
            starts.range((winner, stop)..(winner, *election)).next().is_none()
        };

        if let Some(election) = election.filter(winner_kept_running) {
            matches.push(DeadLeader::new(timeline, absence, election));
        } else if election.is_some() || !matches!(absence.sequel, Sequel::Silent | Sequel::StillDown) {
            reason = format!("the leader {} was stopped, but no node that kept running replaced it", old_leader.node);
        }
    }

    let newest_first = matches.into_iter().rev();
    let best = newest_first.min_by_key(|dead_leader| dead_leader.flaw(lines)).ok_or(reason)?;
    Ok(best.into_example(timeline))
}

/// Returns the term of the last of `elections` before `position`, or 0.
fn last_won_term(lines: &[LogLine], elections: &[usize], position: usize) -> Term {
    let earlier_count = elections.partition_point(|&election| election < position);
    elections[..earlier_count].last().map_or(0, |&election| lines[election].event.term)
}

impl<'a> DeadLeader<'a> {
    fn new(timeline: &Timeline, absence: &'a Absence, election: usize) -> DeadLeader<'a> {
        let lines = timeline.lines;
        let term = lines[election].event.term;
        let restart = absence.comeback().map_or(lines.len(), |comeback| comeback.restart);
        let is_missed = |append: &usize| lines[*append].event.term == term && *append < restart;

        let append = timeline.client_appends_after(election).first().copied().filter(is_missed);
        DeadLeader { absence, election, append }
    }

    fn flaw(&self, lines: &[LogLine]) -> Option<Flaw> {
        let Some(comeback) = self.absence.comeback() else { return Some(Flaw::NoReturn) };

        if comeback.restart < self.election {
            Some(Flaw::EarlyReturn)
        } else if comeback.term != lines[self.election].event.term {
            Some(Flaw::Interrupted)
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
        let old = &lines[stop].event;
        let new = &lines[self.election].event;

        // A leader that is paused, for example, closes no connection.
        let verb = if reports_stop(&lines[stop..self.election], old.node) { "stopped" } else { "fell silent" };
        let mut sentence = format!("The leader {} {verb} in term {}", old.node, old.term);
        sentence += &format!(", and {} won term {}", new.node, new.term);

        let mut outcome = self.append.unwrap_or(self.election);
        if let Some(ending) = self.absence.ending(lines) {
            sentence += &format!("; {}", ending.clause);
            outcome = outcome.max(ending.position);
        }

        let positions = start_before(lines, stop)..=end_after(lines, outcome);
        let key_positions = [self.absence.key_positions(), vec![self.election]].concat();
        timeline.example(positions, key_positions, sentence + ".", self.flaw(lines))
    }
}
