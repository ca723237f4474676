//! An index of a run's lines. A run can have very many elections and restarts, and a search through its lines for each
//! of them would take quadratic time.
//!
//! A *position* is an index into the merged log lines of all nodes.

use std::ops::RangeInclusive;

use raft_lab::verify::logs::LogLine;

use super::absences::{Absence, find_absences};
use super::evidence::{is_client_append, is_election_win};
use super::example::{Example, Flaw};
use super::processes::{Process, find_processes};

pub struct Timeline<'a> {
    pub lines: &'a [LogLine],
    pub processes: Vec<Process>,
    pub absences: Vec<Absence>,
    /// The positions of the lines in which a leader appends a client's entry.
    client_appends: Vec<usize>,
    next_elections: Vec<Option<usize>>,
}

impl<'a> Timeline<'a> {
    pub fn new(lines: &'a [LogLine]) -> Timeline<'a> {
        let client_appends = (0..lines.len()).filter(|&position| is_client_append(&lines[position])).collect();
        let processes = find_processes(lines);
        let absences = find_absences(lines, &processes);
        Timeline { lines, processes, absences, client_appends, next_elections: next_elections(lines) }
    }

    /// Returns the positions after `position` at which a leader appends a client's entry.
    pub fn client_appends_after(&self, position: usize) -> &[usize] {
        let earlier_count = self.client_appends.partition_point(|&append| append <= position);
        &self.client_appends[earlier_count..]
    }

    /// Returns the position of the next line in which a node wins a later term than that of the line at `position`.
    pub fn next_election(&self, position: usize) -> Option<usize> {
        self.next_elections[position]
    }

    /// Makes an example of the lines at `positions`.
    pub fn example(
        &self,
        positions: RangeInclusive<usize>,
        key_positions: Vec<usize>,
        sentence: String,
        flaw: Option<Flaw>,
    ) -> Example {
        let starts_in_example = |process: &&Process| positions.contains(&process.first_position);
        let processes = self.processes.iter().filter(starts_in_example);
        let stand_ins = processes.filter(|process| process.imitates_stopped_node(self.lines)).cloned().collect();

        Example { positions, sentence, key_positions, flaw, stand_ins }
    }
}

/// For each line, returns the position of the next line in which a node wins a later term.
///
/// A forward search from each line would take quadratic time. So this function walks backwards once, and keeps the wins
/// that can still be a result, with the nearest one last.
///
/// For example, if the wins ahead are in the terms 4, 3 and 5, in this order, it keeps those of terms 5 and 4. The win
/// of term 3 is never a result, because the win of term 4 is both nearer and of a later term. So the terms in `wins`
/// decrease, which allows a binary search.
fn next_elections(lines: &[LogLine]) -> Vec<Option<usize>> {
    let mut next_elections = vec![None; lines.len()];
    let mut wins: Vec<usize> = Vec::new();

    for (position, line) in lines.iter().enumerate().rev() {
        let later_term_count = wins.partition_point(|&win| lines[win].event.term > line.event.term);
        let wins_of_later_terms = &wins[..later_term_count];
        next_elections[position] = wins_of_later_terms.last().copied();

        if is_election_win(line) {
            wins.truncate(later_term_count);
            wins.push(position);
        }
    }
    next_elections
}

#[cfg(test)]
mod tests {
    use raft_lab::types::Term;
    use raft_lab::verify::logs::LogReader;

    use super::*;

    #[test]
    fn next_election_is_the_nearest_one_of_a_later_term() {
        let election = |(term, millis): (Term, u32)| {
            format!("12:00:00.{millis:03} node_1 t{term}  LEADER    STATE      candidate -> leader: 2 of 3 votes\n")
        };
        let text: String = [2, 1, 2, 4, 3, 5].into_iter().zip(0..).map(election).collect();
        let mut reader = LogReader::new();
        reader.read("läuft.log", text.as_bytes()).unwrap();
        assert_eq!(next_elections(&reader.finish().lines), [Some(3), Some(2), Some(3), Some(5), Some(5), None]);
    }
}
