//! Groups lines by process. A line's mark identifies its process, and the mark's sequence number reveals order and
//! gaps. A line without a valid mark is unverified: it keeps its position in the file and cannot prove a violation.

use std::collections::{BTreeMap, HashMap};

use super::item::{FilePlace, Hole, Marked, Reading};
use crate::event::mark::Life;
use crate::event::{Event, Fact};
use crate::types::{DiskId, NodeId, Term};

/// The number of lines needed to accept a process whose START line is missing. The mark of an altered line decodes to a
/// random process, which is very unlikely to have a second line.
pub const FEW: usize = 8;

/// One line of a process's output.
pub struct Said {
    pub place: FilePlace,
    pub event: Event,
    /// Whether the mark is valid.
    pub is_sure: bool,
    /// Whether lines are missing directly before this one.
    pub after_hole: bool,
}

/// The available lines of one process, in order.
pub struct ProcessLines {
    pub node: NodeId,
    pub is_marked: bool,
    pub lines: Vec<Said>,
}

impl ProcessLines {
    /// Returns the disk ID from the START line, if any.
    pub fn disk(&self) -> Option<DiskId> {
        match self.lines.first()?.event.fact {
            Fact::Start { disk, .. } => disk,
            _ => None,
        }
    }

    /// Returns the terms of the first and last lines. The next process on this disk cannot start at a lower term.
    pub fn terms(&self) -> (Term, Term) {
        let term = |line: Option<&Said>| line.map_or(0, |line| line.event.term);
        (term(self.lines.first()), term(self.lines.last()))
    }
}

/// Where a parsed line goes in the result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// A duplicate or an incorrect parse.
    Dropped,
    Doubtful,
    Line(At),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct At {
    process: usize,
    /// The line's sequence number, or that of the preceding line if `is_guess` is set.
    number: u64,
    is_guess: bool,
}

/// Groups `items` by process. Also returns the holes and the number of duplicates.
pub fn of(items: Vec<Reading>) -> (Vec<ProcessLines>, Vec<Hole>, usize) {
    let (mut fates, marked, repeated) = statements(&items);
    keep_one_reading(&items, &mut fates);
    place_doubtful(&items, &mut fates, marked);
    let mut lines: BTreeMap<usize, Vec<(At, Reading)>> = BTreeMap::new();
    for (fate, item) in fates.into_iter().zip(items) {
        if let Fate::Line(at) = fate {
            lines.entry(at.process).or_default().push((at, item));
        }
    }
    let mut holes = Vec::new();
    let process = |(number, lines)| process(lines, number < marked, &mut holes);
    (lines.into_iter().map(process).collect(), holes, repeated)
}

/// Places each line with a valid mark and drops its duplicates, leaving all other lines unverified. Also returns the
/// numbers of processes and duplicates.
fn statements(items: &[Reading]) -> (Vec<Fate>, usize, usize) {
    let mut marked: HashMap<(NodeId, Life), Vec<(Marked, usize)>> = HashMap::new();
    for (number, item) in items.iter().enumerate() {
        if let Some(mark) = item.mark.filter(|_| item.event.is_some()) {
            marked.entry((item.node, mark.life)).or_default().push((mark, number));
        }
    }
    let mut processes: Vec<Vec<(Marked, usize)>> = marked.into_values().collect();
    processes.iter_mut().for_each(|lines| lines.sort_by_key(|(mark, item)| (mark.number, *item)));
    processes.sort_by_key(|lines| lines.iter().map(|(_, item)| *item).min());
    let all = processes.len();
    processes.retain(|lines| lines[0].0.starts || lines.chunk_by(same_number).count() >= FEW);
    // An altered line may decode to a real process by chance. Its sequence number then either has no neighbours or
    // collides with that of another line.
    let changed = processes.len() < all;
    let (mut fates, mut repeated) = (vec![Fate::Doubtful; items.len()], 0);
    for (process, lines) in processes.iter().enumerate() {
        let numbers: Vec<&[(Marked, usize)]> = lines.chunk_by(same_number).collect();
        for (place, copies) in numbers.iter().enumerate() {
            let (mark, first) = copies[0];
            let follows = |place: usize, number| numbers.get(place).is_some_and(|lines| lines[0].0.number == number);
            let alone = !mark.starts
                && !follows(place.wrapping_sub(1), mark.number - 1)
                && !follows(place + 1, mark.number + 1);
            if (changed && alone) || copies.iter().any(|(_, copy)| items[*copy].event != items[first].event) {
                continue;
            }
            copies.iter().for_each(|(_, copy)| fates[*copy] = Fate::Dropped);
            fates[first] = Fate::Line(At { process, number: mark.number, is_guess: false });
            repeated += copies.len() - 1;
        }
    }
    (fates, processes.len(), repeated)
}

fn same_number((one, _): &(Marked, usize), (other, _): &(Marked, usize)) -> bool {
    one.number == other.number
}

/// Keeps one parse of each line: the one with a valid mark, or else the first.
fn keep_one_reading(items: &[Reading], fates: &mut [Fate]) {
    let mut first = 0;
    for end in 1..=items.len() {
        if items.get(end).is_some_and(|item| item.place == items[first].place && item.mark.is_some()) {
            continue;
        }
        let readings = &mut fates[first..end];
        let right = readings.iter().position(|fate| *fate != Fate::Doubtful).unwrap_or(0);
        (0..).zip(readings).filter(|(number, _)| *number != right).for_each(|(_, fate)| *fate = Fate::Dropped);
        first = end;
    }
}

/// Places each unverified line after the same node's preceding line in the file. An unmarked START line, as written by
/// older releases, begins a new process.
fn place_doubtful(items: &[Reading], fates: &mut [Fate], marked: usize) {
    let mut last: HashMap<NodeId, (usize, At)> = HashMap::new();
    let mut next = marked;
    for (item, fate) in items.iter().zip(fates) {
        let file = item.place.file;
        let before = last.get(&item.node).filter(|(known, at)| *known == file || at.process >= marked);
        let starts =
            item.mark.is_none() && item.event.as_ref().is_some_and(|event| matches!(event.fact, Fact::Start { .. }));
        let at = match (*fate, before) {
            (Fate::Dropped, _) => continue,
            (Fate::Line(at), _) => at,
            (Fate::Doubtful, Some((_, at))) if !starts => At { is_guess: true, ..*at },
            (Fate::Doubtful, _) => {
                next += 1;
                At { process: next - 1, number: 0, is_guess: true }
            }
        };
        *fate = Fate::Line(at);
        last.insert(item.node, (file, at));
    }
}

/// Sorts the lines of one process, and appends any missing or damaged ones to `holes`.
fn process(mut lines: Vec<(At, Reading)>, is_marked: bool, holes: &mut Vec<Hole>) -> ProcessLines {
    lines.sort_by_key(|(at, _)| *at);
    let node = lines[0].1.node;
    let mut process = ProcessLines { node, is_marked, lines: Vec::with_capacity(lines.len()) };
    // The sequence number of the last verified line, and the number of unverified lines since then.
    let (mut before, mut doubtful) = (0, 0);
    let mut unread = false;
    let end = lines.len();
    for (count, (at, Reading { place, event, mark, .. })) in lines.into_iter().enumerate() {
        let is_sure = !at.is_guess;
        let mut after_hole = std::mem::take(&mut unread);
        if is_sure {
            after_hole = at.number != before + 1;
            if at.number > before + 1 + doubtful {
                holes.push(Hole::Missing { node, first: before + 1, last: at.number - 1, place });
            }
            (before, doubtful) = (at.number, 0);
        } else if mark.is_none() && count + 1 == end && (is_marked || event.is_none()) {
            // The last line is truncated: the process was killed or is still running.
            holes.push(Hole::CutOff { node, place });
            continue;
        } else if is_marked || event.is_none() {
            holes.push(Hole::Changed { node, place });
            doubtful += 1;
        } else if process.lines.is_empty() && !matches!(event, Some(Event { fact: Fact::Start { .. }, .. })) {
            holes.push(Hole::StartsLate { node, place });
            after_hole = true;
        }
        match event {
            Some(event) => process.lines.push(Said { place, event, is_sure, after_hole }),
            None => unread = true,
        }
    }
    process
}
