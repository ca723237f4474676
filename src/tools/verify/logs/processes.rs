//! Groups lines of log output by the node process that printed them, and finds the *holes*: missing or damaged lines.
//!
//! The sequence number of a verified line reveals any gap before it. `placement.rs` decides where each line belongs.
//! For an unverified line, it has to guess.
//!
//! | Lines of a process              | Hole                 |
//! |---------------------------------|----------------------|
//! | 1, 2, 5                         | `Missing` 3 to 4     |
//! | 1, 2, an unverified line, 4     | `Changed`            |
//! | 1, 2, a last line without mark  | `CutOff`             |
//! | no marks at all, and no START   | `StartsLate`         |

use std::sync::Arc;

use super::parsed::{FilePlace, Hole, ParsedLine};
use super::placement::place_lines;
use crate::event::{Event, EventKind};
use crate::types::{DiskId, NodeId, Term};

/// One line of a process's output.
pub struct ProcessLine {
    /// The line's location in the input files.
    pub place: FilePlace,
    pub event: Arc<Event>,
    /// Whether the line is verified, that is, has a valid mark.
    pub is_verified: bool,
    /// Whether lines are missing directly before this one.
    pub after_hole: bool,
}

/// The available lines of one process, in order.
pub struct ProcessLines {
    pub node: NodeId,
    /// Whether the process was identified by its marks. With `MARKS=off`, it has none.
    pub is_marked: bool,
    /// How often the input has the first line from the node's own container. It is 0 if only `lab` has the line, and
    /// can be 2 if the output of both `docker compose up` and `logs` was saved.
    pub(super) own_container_count: usize,
    /// Empty if all lines of the process are unparsable.
    pub lines: Vec<ProcessLine>,
}

impl ProcessLines {
    /// Returns the ID of the node's data directory (its disk), if the START line shows one.
    pub fn disk(&self) -> Option<DiskId> {
        match self.lines.first()?.event.kind {
            EventKind::Start { disk, .. } => disk,
            _ => None,
        }
    }

    /// Returns the terms of the first and last lines. The next process on this disk cannot start below the last term.
    pub fn terms(&self) -> (Term, Term) {
        let first_term = self.lines.first().map_or(0, |line| line.event.term);
        let last_term = self.lines.last().map_or(0, |line| line.event.term);
        (first_term, last_term)
    }
}

/// The result of [`group`].
pub struct Grouped {
    pub processes: Vec<ProcessLines>,
    pub holes: Vec<Hole>,
    /// The number of lines that were dropped as copies of a verified line.
    pub duplicate_count: usize,
}

/// Groups `lines` by process.
pub fn group(mut lines: Vec<ParsedLine>) -> Grouped {
    let mut placements = place_lines(&lines);
    let own_container_counts = std::mem::take(&mut placements.own_container_counts);
    let duplicate_count = placements.duplicate_count;
    let indexes_by_process = placements.indexes_by_process();
    let is_verified = placements.into_verified_flags();

    let mut processes = Vec::with_capacity(indexes_by_process.len());
    let mut holes = Vec::new();
    for (process_index, indexes) in indexes_by_process {
        // The processes that were identified by their marks have the lowest indexes.
        let own_container_count = own_container_counts.get(process_index).copied();
        let process = build_process(&indexes, &mut lines, &is_verified, own_container_count, &mut holes);
        processes.push(process);
    }

    Grouped { processes, holes, duplicate_count }
}

/// Moves the events at `indexes` out of `lines` into one process, and adds its missing or damaged lines to `holes`.
/// `own_container_count` is `None` if the process was not identified by its marks.
fn build_process(
    indexes: &[usize],
    lines: &mut [ParsedLine],
    is_verified: &[bool],
    own_container_count: Option<usize>,
    holes: &mut Vec<Hole>,
) -> ProcessLines {
    let ParsedLine { node, is_lab_copy, .. } = lines[indexes[0]];
    let is_marked = own_container_count.is_some();
    let own_container_count = own_container_count.unwrap_or(usize::from(!is_lab_copy));
    let mut builder = ProcessBuilder {
        process: ProcessLines { node, is_marked, own_container_count, lines: Vec::with_capacity(indexes.len()) },
        holes,
        last_verified_number: 0,
        damaged_count: 0,
        is_after_unparsable_line: false,
    };

    for &index in indexes {
        let line = &mut lines[index];
        if is_verified[index]
            && let Some(mark) = line.mark
        {
            builder.add_verified(line, mark.number);
        } else {
            let is_last = indexes.last() == Some(&index);
            builder.add_unverified(line, is_last);
        }
    }
    builder.process
}

/// Receives the lines of one process in order, and records the holes between them.
struct ProcessBuilder<'a> {
    process: ProcessLines,
    holes: &'a mut Vec<Hole>,
    /// The sequence number of the last verified line. Sequence numbers start at 1.
    last_verified_number: u64,
    /// The number of damaged lines since the last verified line.
    damaged_count: u64,
    /// Whether the previous line was left out of `process` because it is not a valid event.
    is_after_unparsable_line: bool,
}

impl ProcessBuilder<'_> {
    fn add_verified(&mut self, line: &mut ParsedLine, number: u64) {
        let node = self.process.node;
        let place = line.place;
        let expected_number = self.last_verified_number + 1;

        // Each damaged line accounts for one skipped number, and has been reported already.
        if number > expected_number + self.damaged_count {
            self.holes.push(Hole::Missing { node, first: expected_number, last: number - 1, place });
        }
        self.last_verified_number = number;
        self.damaged_count = 0;
        self.is_after_unparsable_line = false;

        if let Some(event) = line.event.take() {
            let after_hole = number != expected_number;
            self.process.lines.push(ProcessLine { place, event, is_verified: true, after_hole });
        }
    }

    fn add_unverified(&mut self, line: &mut ParsedLine, is_last: bool) {
        let node = self.process.node;
        let place = line.place;
        let mut after_hole = self.is_after_unparsable_line;

        // In a process with marks, an unverified line is a damaged one. In a process without marks, every line is
        // unverified, and only an unparsable one is known to be damaged.
        let is_damaged = self.process.is_marked || line.event.is_none();
        if is_damaged && is_last && line.mark.is_none() {
            // The line is truncated: the process was killed or is still running.
            self.holes.push(Hole::CutOff { node, place });
            return;
        }

        if is_damaged {
            self.holes.push(Hole::Changed { node, place });
            self.damaged_count += 1;
        } else if self.process.lines.is_empty() && !line.is_start() {
            self.holes.push(Hole::StartsLate { node, place });
            after_hole = true;
        }

        self.is_after_unparsable_line = line.event.is_none();
        if let Some(event) = line.event.take() {
            self.process.lines.push(ProcessLine { place, event, is_verified: false, after_hole });
        }
    }
}
