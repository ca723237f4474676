//! Groups lines of log output by the process that printed them.
//!
//! A line ends with a mark: a checksum tag that encodes a process ID and a sequence number. The sequence numbers reveal
//! the order of the lines and any gaps. A line without a valid mark is unverified: it keeps its position in the file
//! and cannot prove a violation.
//!
//! START is a process's first line.

use std::collections::{BTreeMap, HashMap};

use super::parsed::{FilePlace, Hole, MarkInfo, ParsedLine};
use crate::event::mark::RunId;
use crate::event::{Event, EventKind};
use crate::types::{DiskId, NodeId, Term};

/// The number of lines needed to accept a process whose START line is missing. The mark of an altered line decodes to a
/// random process ID. Several altered lines are very unlikely to share an ID, so this many lines indicate a real
/// process.
pub const MIN_LINES_WITHOUT_START: usize = 8;

/// One line of a process's output.
pub struct ProcessLine {
    /// The line's location in the input files.
    pub place: FilePlace,
    pub event: Event,
    /// Whether the line is verified, that is, has a valid mark.
    pub is_sure: bool,
    /// Whether lines are missing directly before this one.
    pub after_hole: bool,
}

/// The available lines of one process, in order.
pub struct ProcessLines {
    pub node: NodeId,
    /// Whether the process was identified by its marks. Older releases wrote none.
    pub is_marked: bool,
    pub lines: Vec<ProcessLine>,
}

impl ProcessLines {
    /// Returns the ID of the node's data directory (its disk), if the START line shows one.
    pub fn disk(&self) -> Option<DiskId> {
        match self.lines.first()?.event.fact {
            EventKind::Start { disk, .. } => disk,
            _ => None,
        }
    }

    /// Returns the terms of the first and last lines. The next process on this disk cannot start below the last term.
    pub fn terms(&self) -> (Term, Term) {
        let term = |line: Option<&ProcessLine>| line.map_or(0, |line| line.event.term);
        (term(self.lines.first()), term(self.lines.last()))
    }
}

/// Where a parsed line goes in the result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placement {
    /// A duplicate or an incorrect parse.
    Dropped,
    /// The line has no valid mark, and has not been assigned a position yet.
    Unverified,
    Placed(Position),
}

/// A line's position in the output of a process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The index of the process. Processes with marks come first.
    process: usize,
    /// The line's sequence number, or that of the preceding line if `is_guess` is set.
    seq: u64,
    /// Whether the line is unverified, so that its position is inferred from the order in the file.
    is_guess: bool,
}

/// Groups `items` by process. Also returns the holes (missing or damaged lines) and the number of duplicates.
pub fn group(items: Vec<ParsedLine>) -> (Vec<ProcessLines>, Vec<Hole>, usize) {
    let (placements, marked_count, duplicates) = place_all(&items);
    let mut lines: BTreeMap<usize, Vec<(Position, ParsedLine)>> = BTreeMap::new();
    for (placement, item) in placements.into_iter().zip(items) {
        if let Placement::Placed(position) = placement {
            lines.entry(position.process).or_default().push((position, item));
        }
    }
    let mut holes = Vec::new();
    let build = |(index, lines)| build_process(lines, index < marked_count, &mut holes);
    (lines.into_iter().map(build).collect(), holes, duplicates)
}

/// Returns the indexes of each process's lines in `items`, in order. Includes damaged lines, but no duplicates.
pub fn line_indexes(items: &[ParsedLine]) -> Vec<Vec<usize>> {
    let mut lines = Vec::new();
    for (index, placement) in place_all(items).0.into_iter().enumerate() {
        if let Placement::Placed(position) = placement {
            lines.push((position, index));
        }
    }
    lines.sort();
    let processes = lines.chunk_by(|(a, _), (b, _)| a.process == b.process);
    processes.map(|lines| lines.iter().map(|(_, index)| *index).collect()).collect()
}

/// Returns the placement of each item, the number of processes with marks, and the number of duplicates.
fn place_all(items: &[ParsedLine]) -> (Vec<Placement>, usize, usize) {
    let (mut placements, marked_count, duplicates) = place_verified(items);
    keep_one_parse(items, &mut placements);
    place_by_next_line(items, &mut placements);
    place_unverified(items, &mut placements, marked_count);
    (placements, marked_count, duplicates)
}

/// Places each line with a valid mark and drops its duplicates, leaving all other lines unverified. Also returns the
/// number of processes and the number of duplicates.
fn place_verified(items: &[ParsedLine]) -> (Vec<Placement>, usize, usize) {
    let mut by_process: HashMap<(NodeId, RunId), Vec<(MarkInfo, usize)>> = HashMap::new();
    for (index, item) in items.iter().enumerate() {
        if let Some(mark) = item.mark.filter(|_| item.event.is_some()) {
            by_process.entry((item.node, mark.run_id)).or_default().push((mark, index));
        }
    }
    let mut processes: Vec<Vec<(MarkInfo, usize)>> = by_process.into_values().collect();
    processes.iter_mut().for_each(|lines| lines.sort_by_key(|(mark, index)| (mark.number, *index)));
    processes.sort_by_key(|lines| lines.iter().map(|(_, index)| *index).min());
    let candidate_count = processes.len();
    processes.retain(|lines| lines[0].0.is_start || lines.chunk_by(same_number).count() >= MIN_LINES_WITHOUT_START);
    // An altered line may decode to a real process by chance. Its sequence number then either has no neighbours or
    // collides with that of a different line. Such lines stay unverified.
    let has_altered_lines = processes.len() < candidate_count;
    let (mut placements, mut duplicates) = (vec![Placement::Unverified; items.len()], 0);
    for (process, lines) in processes.iter().enumerate() {
        let groups: Vec<&[(MarkInfo, usize)]> = lines.chunk_by(same_number).collect();
        for (index, copies) in groups.iter().enumerate() {
            let (mark, first) = copies[0];
            let has_number = |index: usize, number| groups.get(index).is_some_and(|lines| lines[0].0.number == number);
            let is_isolated = !mark.is_start
                && !has_number(index.wrapping_sub(1), mark.number - 1)
                && !has_number(index + 1, mark.number + 1);
            if (has_altered_lines && is_isolated) || copies.iter().any(|(_, i)| items[*i].event != items[first].event) {
                continue;
            }
            copies.iter().for_each(|(_, copy)| placements[*copy] = Placement::Dropped);
            placements[first] = Placement::Placed(Position { process, seq: mark.number, is_guess: false });
            duplicates += copies.len() - 1;
        }
    }
    (placements, processes.len(), duplicates)
}

fn same_number((a, _): &(MarkInfo, usize), (b, _): &(MarkInfo, usize)) -> bool {
    a.number == b.number
}

/// Keeps one parse of each line: the one with a valid mark, or else the first. A line that a terminal has wrapped can
/// have several parses.
fn keep_one_parse(items: &[ParsedLine], placements: &mut [Placement]) {
    let mut first = 0;
    for end in 1..=items.len() {
        if items.get(end).is_some_and(|item| item.place == items[first].place && item.mark.is_some()) {
            continue;
        }
        let parses = &mut placements[first..end];
        let best = parses.iter().position(|parse| *parse != Placement::Unverified).unwrap_or(0);
        (0..).zip(parses).filter(|(i, _)| *i != best).for_each(|(_, parse)| *parse = Placement::Dropped);
        first = end;
    }
}

/// Places each unverified line whose sequence number directly precedes that of the node's next line. The damaged first
/// lines of a process would otherwise join the previous process, which may belong to another run.
fn place_by_next_line(items: &[ParsedLine], placements: &mut [Placement]) {
    // For each node, the process of its next line, and the sequence number before that line's.
    let mut expected_by_node: HashMap<NodeId, (usize, u64)> = HashMap::new();
    for (item, placement) in items.iter().zip(placements).rev() {
        let number = item.mark.map(|mark| mark.number).or(item.is_start().then_some(1));
        if *placement == Placement::Unverified
            && let Some((process, seq)) = expected_by_node.remove(&item.node).filter(|(_, seq)| Some(*seq) == number)
        {
            *placement = Placement::Placed(Position { process, seq: seq - 1, is_guess: true });
        }
        if let (Placement::Placed(position), Some(number)) = (*placement, number) {
            expected_by_node.insert(item.node, (position.process, number - 1));
        }
    }
}

/// Places each remaining line after the same node's preceding line in the file. An unmarked START line, as written by
/// older releases, begins a new process.
fn place_unverified(items: &[ParsedLine], placements: &mut [Placement], marked_count: usize) {
    let mut last_by_node: HashMap<NodeId, (usize, Position)> = HashMap::new();
    let mut next_process = marked_count;
    for (item, placement) in items.iter().zip(placements) {
        let file = item.place.file;
        let prev = last_by_node
            .get(&item.node)
            .filter(|(prev_file, position)| *prev_file == file || position.process >= marked_count);
        let is_start = item.mark.is_none() && item.is_start();
        let position = match (*placement, prev) {
            (Placement::Dropped, _) => continue,
            (Placement::Placed(position), _) => position,
            (Placement::Unverified, Some((_, position))) if !is_start => Position { is_guess: true, ..*position },
            (Placement::Unverified, _) => {
                next_process += 1;
                Position { process: next_process - 1, seq: 0, is_guess: true }
            }
        };
        *placement = Placement::Placed(position);
        last_by_node.insert(item.node, (file, position));
    }
}

/// Sorts the lines of one process, and records missing or damaged lines in `holes`.
fn build_process(mut lines: Vec<(Position, ParsedLine)>, is_marked: bool, holes: &mut Vec<Hole>) -> ProcessLines {
    lines.sort_by_key(|(position, _)| *position);
    let node = lines[0].1.node;
    let mut process = ProcessLines { node, is_marked, lines: Vec::with_capacity(lines.len()) };
    // The sequence number of the last verified line, and the number of unverified lines since then.
    let (mut last_seq, mut unverified_count) = (0, 0);
    let mut prev_unparsable = false;
    let line_count = lines.len();
    for (i, (position, ParsedLine { place, event, mark, .. })) in lines.into_iter().enumerate() {
        let is_sure = !position.is_guess;
        let mut after_hole = std::mem::take(&mut prev_unparsable);
        if is_sure {
            after_hole = position.seq != last_seq + 1;
            if position.seq > last_seq + 1 + unverified_count {
                holes.push(Hole::Missing { node, first: last_seq + 1, last: position.seq - 1, place });
            }
            (last_seq, unverified_count) = (position.seq, 0);
        } else if mark.is_none() && i + 1 == line_count && (is_marked || event.is_none()) {
            // The last line is truncated: the process was killed or is still running.
            holes.push(Hole::CutOff { node, place });
            continue;
        } else if is_marked || event.is_none() {
            holes.push(Hole::Changed { node, place });
            unverified_count += 1;
        } else if process.lines.is_empty() && !matches!(event, Some(Event { fact: EventKind::Start { .. }, .. })) {
            holes.push(Hole::StartsLate { node, place });
            after_hole = true;
        }
        match event {
            Some(event) => process.lines.push(ProcessLine { place, event, is_sure, after_hole }),
            None => prev_unparsable = true,
        }
    }
    process
}
