//! Puts the log output of one node in order across its restarts. `merged.rs` then merges the lines of all nodes.
//!
//! Each restart begins a new process. Lines show only the time of day, so their dates must be inferred, and the times
//! alone do not prove which process came first. The order of the processes is decided by, in this priority:
//!
//! 1. their terms, if they have used the same disk, on which the term never decreases;
//! 2. their positions, if they appear one after another in a single file (see [`Extent::precedes`]);
//! 3. their times.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::parsed::FilePlace;
use super::processes::{ProcessLine, ProcessLines};
use crate::event::Event;
use crate::tools::order;
use crate::tools::order::days::{self, TimeRange, time_of_line};
use crate::types::DiskId;

/// One line of log output. Its timestamp keeps increasing past midnight, but is displayed as a time of day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The line's position in the input files.
    pub place: FilePlace,
    pub event: Arc<Event>,
    /// Whether the line is verified: it ends with a valid mark, which proves that it is unaltered.
    pub is_verified: bool,
    /// Whether lines of the same process are missing directly before this one.
    pub after_hole: bool,
    /// Whether this is the first available line of its process.
    pub is_first_of_process: bool,
    /// Identifies the line's cluster. Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// Identifies the experiment under which the report lists the line. Equals `cluster`, unless no line links the node
    /// to the others. Such a node is checked as a cluster of its own.
    pub run: usize,
}

/// The lines of one process, and the cluster that it belongs to.
pub struct Process {
    pub cluster: usize,
    pub output: ProcessLines,
}

/// Appends the lines of one node's processes to `lines`, in order.
pub fn concat_processes(processes: Vec<Process>, run: usize, lines: &mut Vec<LogLine>) {
    let mut previous_time = Duration::ZERO;

    for Process { cluster, output } in sort_processes(processes) {
        for (index, line) in output.lines.into_iter().enumerate() {
            let ProcessLine { place, mut event, is_verified, after_hole } = line;

            // Add whole days, so that the timestamps keep increasing past midnight.
            let at = time_of_line(&event, previous_time);
            Arc::make_mut(&mut event).at = at;
            previous_time = at;

            let is_first_of_process = index == 0;
            lines.push(LogLine { place, event, is_verified, after_hole, is_first_of_process, cluster, run });
        }
    }
}

/// Sorts the processes of one node from the earliest to the latest. It applies the weakest criterion first.
fn sort_processes(mut processes: Vec<Process>) -> Vec<Process> {
    let is_sequential = are_sequential_in_one_file(&processes);

    processes.sort_by_key(|process| process.output.lines.first().map(|line| line.event.at));
    if is_sequential {
        // The sort is stable, so the time still decides between equal places.
        processes.sort_by_key(|process| process.output.lines.first().map(|line| line.place));
    }

    sort_by_term_on_each_disk(processes, is_sequential)
}

/// Swaps the processes of each disk among themselves, until they are sorted by their first and last term. For example,
/// with the disks A and B: A(term 5), B, A(term 2) becomes A(2), B, A(5).
///
/// If `is_sequential`, processes with the same terms keep their order. Otherwise, their times decide.
fn sort_by_term_on_each_disk(processes: Vec<Process>, is_sequential: bool) -> Vec<Process> {
    // `processes[i]` will move to `new_indexes[i]`.
    let mut new_indexes: Vec<usize> = (0..processes.len()).collect();
    for indexes_of_disk in indexes_by_disk(&processes).into_values() {
        let mut sorted_by_term = indexes_of_disk.clone();
        sorted_by_term.sort_by_key(|&index| processes[index].output.terms());
        if !is_sequential {
            sort_within_terms(&mut sorted_by_term, &processes);
        }

        for (old_index, new_index) in sorted_by_term.into_iter().zip(indexes_of_disk) {
            new_indexes[old_index] = new_index;
        }
    }

    let mut numbered: Vec<(usize, Process)> = new_indexes.into_iter().zip(processes).collect();
    numbered.sort_by_key(|(new_index, _)| *new_index);
    numbered.into_iter().map(|(_, process)| process).collect()
}

/// A process's first and last line.
struct Extent<'a> {
    first: &'a ProcessLine,
    last: &'a ProcessLine,
    /// See [`ProcessLines::own_container_count`].
    own_container_count: usize,
}

impl Extent<'_> {
    fn precedes(&self, later: &Extent) -> bool {
        // If the counts differ, the positions may come from different containers, which Compose prints in any order, or
        // from different commands. A short step back in time then shows that the positions are misleading.
        let end = self.last.event.at;
        if self.own_container_count != later.own_container_count && order::time_after(later.first.event.at, end) < end {
            return false;
        }

        self.first.place.file == later.first.place.file && self.last.place < later.first.place
    }
}

/// Returns whether the processes appear one after another in a single file, without overlapping.
fn are_sequential_in_one_file(processes: &[Process]) -> bool {
    let mut extents = Vec::new();
    for process in processes {
        let Some(first) = process.output.lines.first() else { return false };
        let Some(last) = process.output.lines.last() else { return false };
        extents.push(Extent { first, last, own_container_count: process.output.own_container_count });
    }
    extents.sort_by_key(|extent| (extent.first.place, extent.last.place));

    extents.is_sorted_by(Extent::precedes)
}

/// Returns the indexes of each disk's processes, in ascending order. Leaves out the processes whose disk is unknown.
fn indexes_by_disk(processes: &[Process]) -> BTreeMap<DiskId, Vec<usize>> {
    let mut by_disk: BTreeMap<DiskId, Vec<usize>> = BTreeMap::new();
    for (index, process) in processes.iter().enumerate() {
        if let Some(disk) = process.output.disk() {
            by_disk.entry(disk).or_default().push(index);
        }
    }
    by_disk
}

/// Sorts each group of processes with the same terms by how soon they start after the preceding group has ended. If
/// that ended at 22:00, a restart at 23:00 comes before one at 07:00, although its time of day is later.
fn sort_within_terms(sorted_by_term: &mut [usize], processes: &[Process]) {
    let have_same_terms = |a: &usize, b: &usize| processes[*a].output.terms() == processes[*b].output.terms();
    let time_range = |index: usize| TimeRange::of(processes[index].output.lines.iter().map(|line| line.event.at));

    let mut previous_end = Duration::ZERO;
    for group in sorted_by_term.chunk_by_mut(have_same_terms) {
        group.sort_by_key(|&index| {
            let first_line = processes[index].output.lines.first();
            first_line.map(|line| time_of_line(&line.event, previous_end))
        });

        previous_end = time_range(group[group.len() - 1]).last;
    }
}

/// Aligns the dates of the nodes. If the lines of some begin before midnight and those of others after it, moves the
/// latter to the next day.
pub fn resolve_midnight(lines_by_node: &mut [&mut [LogLine]]) {
    let time_ranges = lines_by_node.iter().map(|lines| TimeRange::of(lines.iter().map(|line| line.event.at)));
    let start_days = days::start_days(time_ranges);

    for (lines, start_day) in lines_by_node.iter_mut().zip(start_days) {
        if start_day == 0 {
            continue;
        }
        for line in lines.iter_mut() {
            let event = Arc::make_mut(&mut line.event);
            event.at += order::DAY * start_day;
        }
    }
}
