//! Orders a node's processes, and adjusts timestamps so that they keep increasing past midnight.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::item::FilePlace;
use super::processes::{ProcessLines, Said};
use crate::event::{Event, order};
use crate::types::DiskId;

/// One line of log output. Its timestamp keeps increasing past midnight, but is displayed as a time of day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub place: FilePlace,
    pub event: Arc<Event>,
    /// Whether the mark is valid, which proves that the line is unaltered.
    pub is_sure: bool,
    /// Whether lines of the same process are missing directly before this one.
    pub after_hole: bool,
    /// Whether this is the first available line of its process.
    pub is_first: bool,
    /// Identifies the line's cluster. Only lines from the same cluster can contradict each other.
    pub cluster: usize,
    pub run: usize,
}

/// Concatenates the lines of one node's processes in order. Each process is paired with its cluster.
pub fn stream(processes: Vec<(usize, ProcessLines)>, run: usize) -> Vec<LogLine> {
    let mut before = Duration::ZERO;
    let mut lines = Vec::new();
    for (cluster, process) in in_turn(processes) {
        for (number, Said { place, mut event, is_sure, after_hole }) in process.lines.into_iter().enumerate() {
            let is_first = number == 0;
            event.at = order::on_its_day(event.at, before, is_first);
            before = event.at;
            lines.push(LogLine { place, event: Arc::new(event), is_sure, after_hole, is_first, cluster, run });
        }
    }
    lines
}

/// Sorts a node's processes by file position if they appear one after another in a single file, and by time otherwise.
/// Processes that share a disk are then reordered by term.
fn in_turn(mut processes: Vec<(usize, ProcessLines)>) -> Vec<(usize, ProcessLines)> {
    let place = |line: Option<&Said>| line.map(|line| line.place);
    let mut spans: Vec<_> =
        processes.iter().map(|(_, process)| (place(process.lines.first()), place(process.lines.last()))).collect();
    spans.sort();
    let file = |place: Option<FilePlace>| place.map(|place| place.file);
    let one_file = spans.windows(2).all(|two| two[0].1 < two[1].0 && file(two[0].0) == file(two[1].0));
    processes.sort_by_key(|(_, process)| {
        (place(process.lines.first()).filter(|_| one_file), process.lines.first().map(|line| line.event.at))
    });
    let mut of_disk: BTreeMap<DiskId, Vec<usize>> = BTreeMap::new();
    for (number, (_, process)) in processes.iter().enumerate() {
        process.disk().into_iter().for_each(|disk| of_disk.entry(disk).or_default().push(number));
    }
    let mut turn: Vec<usize> = (0..processes.len()).collect();
    for numbers in of_disk.into_values() {
        let mut sorted = numbers.clone();
        sorted.sort_by_key(|number| processes[*number].1.terms());
        numbers.into_iter().zip(sorted).for_each(|(place, number)| turn[number] = place);
    }
    let mut processes: Vec<_> = turn.into_iter().zip(processes).collect();
    processes.sort_by_key(|(turn, _)| *turn);
    processes.into_iter().map(|(_, process)| process).collect()
}

/// If some streams begin before midnight and others after it, moves the latter to the next day.
pub fn midnight(streams: &mut [Vec<LogLine>]) {
    let days = order::days_later(streams.iter().map(|lines| order::span(lines.iter().map(|line| line.event.at))));
    for (lines, days) in streams.iter_mut().zip(days).filter(|(_, days)| *days > 0) {
        lines.iter_mut().for_each(|line| Arc::make_mut(&mut line.event).at += order::DAY * days);
    }
}
