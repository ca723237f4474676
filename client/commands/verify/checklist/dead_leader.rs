//! Finds the example "dead leader": a leader stops, another node is elected, and the old leader returns as a follower.

use std::collections::BTreeSet;

use raft_lab::types::{NodeId, Role, Term};
use raft_lab::verify::logs::LogLine;

use super::absences::{Return, find_absences};
use super::evidence::is_election_win;
use super::example::{Example, Finding, Flaw, end_after, start_before};
use super::timeline::Timeline;

struct DeadLeader<'a> {
    /// The position of the old leader's last line.
    stop: usize,
    /// The position at which the new leader wins.
    election: usize,
    /// The position of the first entry of a client that the old leader misses.
    append: Option<usize>,
    comeback: Option<Return<'a>>,
}

pub fn find(timeline: &Timeline) -> Finding {
    let lines = timeline.lines;
    let starts: BTreeSet<(NodeId, usize)> =
        timeline.processes.iter().map(|process| (process.node, process.first_position)).collect();
    let elections: Vec<usize> = (0..lines.len()).filter(|&position| is_election_win(&lines[position])).collect();

    let mut matches = Vec::new();
    let mut reason = "no leader was stopped".to_string();
    for absence in find_absences(timeline) {
        let stop = absence.stopped.last_position;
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
            matches.push(DeadLeader::new(timeline, stop, election, absence.return_as_follower(lines)));
        } else if election.is_some() || absence.stopped.next_start_position.is_some() {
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
    fn new(timeline: &Timeline, stop: usize, election: usize, comeback: Option<Return<'a>>) -> DeadLeader<'a> {
        let lines = timeline.lines;
        let term = lines[election].event.term;
        let is_missed = |append: &usize| {
            lines[*append].event.term == term && comeback.is_none_or(|comeback| *append < comeback.restart_position())
        };

        let append = timeline.client_appends_after(election).first().copied().filter(is_missed);
        DeadLeader { stop, election, append, comeback }
    }

    fn flaw(&self, lines: &[LogLine]) -> Option<Flaw> {
        let Some(comeback) = self.comeback else { return Some(Flaw::NoReturn) };

        if comeback.restart_position() < self.election {
            Some(Flaw::EarlyReturn)
        } else if comeback.term != lines[self.election].event.term {
            Some(Flaw::Interrupted)
        } else if self.append.is_none() {
            Some(Flaw::NoAppend)
        } else {
            None
        }
    }

    fn into_example(self, timeline: &Timeline) -> Example {
        let lines = timeline.lines;
        let old = &lines[self.stop].event;
        let new = &lines[self.election].event;
        let flaw = self.flaw(lines);

        let stop = format!("The leader {} stopped in term {}", old.node, old.term);
        let election = format!("{} won term {}", new.node, new.term);
        let mut sentence = format!("{stop}, and {election}.");
        let mut outcome = self.append.unwrap_or(self.election);
        let mut key_positions = vec![self.stop, self.election];

        if let Some(comeback) = self.comeback {
            let ending = comeback.ending(lines);
            let restart = if flaw == Some(Flaw::EarlyReturn) { " and was back before the election" } else { "" };
            sentence = format!("{stop}{restart}, and {election}; {}.", ending.clause);
            outcome = outcome.max(ending.position);
            key_positions.extend([comeback.restart_position(), comeback.position]);
        }

        let positions = start_before(lines, self.stop)..=end_after(lines, outcome);
        timeline.example(positions, key_positions, sentence, flaw)
    }
}
