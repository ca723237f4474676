//! Puts the processes of a node in order, and makes the times of their lines count on over midnight.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::item::FilePlace;
use super::processes::{ProcessLines, Said};
use crate::event::{Event, order};
use crate::types::DiskId;

/// One line of a node's log. The time of its event counts on over midnight; it prints as the time of day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub place: FilePlace,
    pub event: Arc<Event>,
    /// Its mark is right: it is as the node wrote it.
    pub is_sure: bool,
    /// Lines of this process are missing right before this one.
    pub after_hole: bool,
    /// It is the first one of its process here.
    pub is_first: bool,
    /// The number of its cluster. Only lines of one cluster can contradict each other.
    pub cluster: usize,
    pub run: usize,
}

/// The lines of a node's processes, each with its cluster, one after the other.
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

/// Puts the processes of a node in order: that of the file if they stand there one after the other, otherwise that of
/// their times. Processes of one disk then follow the order of their terms.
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

/// If some logs begin before midnight and others after it, moves the times of the latter to the next day.
pub fn midnight(streams: &mut [Vec<LogLine>]) {
    let days = order::days_later(streams.iter().map(|lines| order::span(lines.iter().map(|line| line.event.at))));
    for (lines, days) in streams.iter_mut().zip(days).filter(|(_, days)| *days > 0) {
        lines.iter_mut().for_each(|line| Arc::make_mut(&mut line.event).at += order::DAY * days);
    }
}
