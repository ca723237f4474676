//! Puts the log output of one node in order across its restarts. Each restart begins a new process.
//!
//! Lines show only the time of day, so their dates must be inferred.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::parsed::FilePlace;
use super::processes::{ProcessLine, ProcessLines};
use crate::event::{Event, order};
use crate::types::DiskId;

/// One line of log output. Its timestamp keeps increasing past midnight, but is displayed as a time of day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The line's position in the input files.
    pub place: FilePlace,
    pub event: Arc<Event>,
    /// Whether the line is verified: it ends with a valid mark (checksum tag), which proves that it is unaltered.
    pub is_sure: bool,
    /// Whether lines of the same process are missing directly before this one.
    pub after_hole: bool,
    /// Whether this is the first available line of its process.
    pub is_first: bool,
    /// Identifies the line's cluster. Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    /// The cluster under which the report lists the line. Equals `cluster`, unless no line links the node to the
    /// others. Such a node is checked as a cluster of its own.
    pub run: usize,
}

/// Concatenates the lines of one node's processes in order. `processes` holds (cluster id, lines) pairs.
pub fn concat_processes(processes: Vec<(usize, ProcessLines)>, run: usize) -> Vec<LogLine> {
    let mut prev_time = Duration::ZERO;
    let mut lines = Vec::new();
    for (cluster, process) in sort_processes(processes) {
        for (i, ProcessLine { place, mut event, is_sure, after_hole }) in process.lines.into_iter().enumerate() {
            let is_first = i == 0;
            // Add whole days, so that the timestamps keep increasing past midnight.
            event.at = order::time_after(event.at, prev_time);
            prev_time = event.at;
            lines.push(LogLine { place, event: Arc::new(event), is_sure, after_hole, is_first, cluster, run });
        }
    }
    lines
}

/// Sorts a node's processes by file position if they appear one after another in a single file, and by time otherwise.
/// Processes that used the same data directory (disk) are then reordered by term, which never decreases on one disk.
fn sort_processes(mut processes: Vec<(usize, ProcessLines)>) -> Vec<(usize, ProcessLines)> {
    let place = |line: Option<&ProcessLine>| line.map(|line| line.place);
    let mut ranges: Vec<_> =
        processes.iter().map(|(_, process)| (place(process.lines.first()), place(process.lines.last()))).collect();
    ranges.sort();
    let file = |place: Option<FilePlace>| place.map(|place| place.file);
    let is_sequential = ranges.windows(2).all(|pair| pair[0].1 < pair[1].0 && file(pair[0].0) == file(pair[1].0));
    processes.sort_by_key(|(_, process)| {
        (place(process.lines.first()).filter(|_| is_sequential), process.lines.first().map(|line| line.event.at))
    });
    let mut by_disk: BTreeMap<DiskId, Vec<usize>> = BTreeMap::new();
    for (index, (_, process)) in processes.iter().enumerate() {
        process.disk().into_iter().for_each(|disk| by_disk.entry(disk).or_default().push(index));
    }
    let mut rank: Vec<usize> = (0..processes.len()).collect();
    for indexes in by_disk.into_values() {
        let mut sorted = indexes.clone();
        sorted.sort_by_key(|index| processes[*index].1.terms());
        if !is_sequential {
            sort_within_terms(&mut sorted, &processes);
        }
        indexes.into_iter().zip(sorted).for_each(|(position, index)| rank[index] = position);
    }
    let mut processes: Vec<_> = rank.into_iter().zip(processes).collect();
    processes.sort_by_key(|(rank, _)| *rank);
    processes.into_iter().map(|(_, process)| process).collect()
}

/// Orders the processes of one disk that have the same terms by how soon they start after the preceding process. The
/// time of day alone would put a restart in the morning before one of the previous evening.
fn sort_within_terms(indexes: &mut [usize], processes: &[(usize, ProcessLines)]) {
    let span = |index: usize| order::span(processes[index].1.lines.iter().map(|line| line.event.at));
    let mut previous_end = Duration::ZERO;
    for group in indexes.chunk_by_mut(|a, b| processes[*a].1.terms() == processes[*b].1.terms()) {
        group.sort_by_key(|index| order::time_after(span(*index).0, previous_end));
        previous_end = span(group[group.len() - 1]).1;
    }
}

/// Aligns the dates of `streams`, each of which holds the lines of one node. If some begin before midnight and others
/// after it, moves the latter to the next day.
pub fn resolve_midnight(streams: &mut [Vec<LogLine>]) {
    let days = order::start_days(streams.iter().map(|lines| order::span(lines.iter().map(|line| line.event.at))));
    for (lines, days) in streams.iter_mut().zip(days).filter(|(_, days)| *days > 0) {
        lines.iter_mut().for_each(|line| Arc::make_mut(&mut line.event).at += order::DAY * days);
    }
}
