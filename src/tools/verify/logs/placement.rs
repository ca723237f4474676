//! Decides for each parsed line which node process printed it, and where it belongs in that process's output.
//!
//! The mark of an intact line yields the ID of its process, and that of an altered line a random ID.
//!
//! A line is *verified* if its mark yields the ID of a real process, unless that looks like chance (see
//! `place_verified`). It is then placed by its sequence number. The position of any other line is guessed from its
//! neighbours in the file. For example, here a node's process A ends and B begins. Both have many more lines:
//!
//! | Line in the file | Yields      | Placed                                            |
//! |------------------|-------------|---------------------------------------------------|
//! | `#14…`           | the ID of A | as line 14 of A, by `place_verified`              |
//! | no mark          | nothing     | after line 14 of A, by `place_by_previous_line`   |
//! | `#1…`, altered   | a random ID | before line 2 of B, by `place_by_next_line`       |
//! | `#2…`            | the ID of B | as line 2 of B, by `place_verified`               |

use std::collections::{BTreeMap, HashMap};

use super::parsed::{MarkInfo, ParsedLine};
use crate::types::NodeId;

/// The number of lines needed to accept a process whose START line is missing. Several altered lines are very unlikely
/// to yield the same process ID, so this many lines indicate a real process.
pub const MIN_LINES_WITHOUT_START: usize = 8;

/// The result of [`place_lines`].
pub struct Placements {
    /// One placement for each line, in the order of the input. None of them is `Undecided` in the end.
    by_line: Vec<Placement>,
    /// The number of lines that were dropped as copies of a verified line.
    pub duplicate_count: usize,
    /// [`super::processes::ProcessLines::own_container_count`] for each process that was identified by its marks. These
    /// processes have the lowest indexes.
    pub own_container_counts: Vec<usize>,
}

impl Placements {
    /// Returns the indexes of each process's lines, in the process's order. Includes damaged lines, but no duplicates.
    pub fn indexes_by_process(&self) -> BTreeMap<usize, Vec<usize>> {
        let mut by_process: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, placement) in self.by_line.iter().enumerate() {
            if let Placement::Placed(position) = placement {
                by_process.entry(position.process).or_default().push(index);
            }
        }

        for indexes in by_process.values_mut() {
            indexes.sort_by_key(|&index| self.by_line[index]);
        }
        by_process
    }

    /// Returns for each line whether it is verified, and frees the placements.
    pub fn into_verified_flags(self) -> Vec<bool> {
        self.by_line.iter().map(|placement| matches!(placement, Placement::Placed(at) if !at.is_guess)).collect()
    }
}

/// What becomes of a parsed line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Placement {
    Undecided,
    /// The line is a duplicate or an incorrect parse.
    Dropped,
    Placed(Position),
}

/// A line's position in the output of a process. Positions are compared field by field, so a guessed position comes
/// directly after the verified line with the same `number`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The index of the process.
    process: usize,
    /// The line's sequence number, or that of the preceding line if `is_guess` is set.
    number: u64,
    /// Whether the line is unverified, so that its position is inferred from the order in the file.
    is_guess: bool,
}

/// Places the verified lines first, and then the other lines relative to them.
pub fn place_lines(lines: &[ParsedLine]) -> Placements {
    let mut placements = place_verified(lines);
    keep_one_parse(lines, &mut placements.by_line);
    place_by_next_line(lines, &mut placements.by_line);
    place_by_previous_line(lines, &mut placements.by_line, placements.own_container_counts.len());
    placements
}

/// A line that has a mark, which may or may not be valid.
#[derive(Clone, Copy)]
struct MarkedLine {
    node: NodeId,
    mark: MarkInfo,
    /// The index of the line in the input.
    index: usize,
}

/// Places each verified line, and drops its duplicates. Leaves all other lines undecided.
fn place_verified(lines: &[ParsedLine]) -> Placements {
    // An ID that cannot be confirmed as a real process is taken as a sign of an altered line.
    let sorted_lines = sort_by_process_id(lines);
    let lines_by_id = sorted_lines.chunk_by(|a, b| a.node == b.node && a.mark.process_id == b.mark.process_id);
    let has_altered_lines = !lines_by_id.clone().all(is_real_process);

    let mut processes: Vec<&[MarkedLine]> = lines_by_id.filter(|process| is_real_process(process)).collect();
    processes.sort_by_key(|process| (lines[process[0].index].place, process[0].index));

    let mut by_line = vec![Placement::Undecided; lines.len()];
    let mut duplicate_count = 0;
    let mut own_container_counts = Vec::new();
    for (process, marked_lines) in processes.iter().enumerate() {
        // Each group holds the lines with one sequence number. It has several if the input repeats a line.
        let mut groups: Vec<&[MarkedLine]> = Vec::with_capacity(marked_lines.len());
        groups.extend(marked_lines.chunk_by(have_same_number));
        own_container_counts.push(groups[0].iter().filter(|line| !lines[line.index].is_lab_copy).count());

        for (group_index, group) in groups.iter().enumerate() {
            let original = group[0];
            let copies = &group[1..];

            // An altered line may yield the ID of a real process by chance. Its sequence number then either has no
            // neighbours, like 90 in 1, 2, 3, 90, or collides with that of a different line. Such lines stay
            // undecided. A number without neighbours is suspect only if the input has altered lines at all.
            let is_stray = has_altered_lines && is_isolated(&groups, group_index);
            let has_collision = copies.iter().any(|copy| lines[copy.index].event != lines[original.index].event);
            if is_stray || has_collision {
                continue;
            }

            let position = Position { process, number: original.mark.number, is_guess: false };
            by_line[original.index] = Placement::Placed(position);
            for copy in copies {
                by_line[copy.index] = Placement::Dropped;
            }
            duplicate_count += copies.len();
        }
    }

    Placements { by_line, duplicate_count, own_container_counts }
}

/// Returns the lines sorted by node, process ID and sequence number. Leaves out the lines that have no mark or are not
/// valid events.
fn sort_by_process_id(lines: &[ParsedLine]) -> Vec<MarkedLine> {
    let mut marked_lines = Vec::with_capacity(lines.len());
    for (index, line) in lines.iter().enumerate() {
        let Some(mark) = line.mark else { continue };
        if line.event.is_some() {
            marked_lines.push(MarkedLine { node: line.node, mark, index });
        }
    }

    marked_lines.sort_unstable_by_key(|line| (line.node, line.mark.process_id, line.mark.number, line.index));
    marked_lines
}

/// Returns whether these lines, which yield the same process ID, prove that such a process existed.
fn is_real_process(sorted_lines: &[MarkedLine]) -> bool {
    if sorted_lines[0].mark.is_start {
        return true;
    }

    let distinct_line_count = sorted_lines.chunk_by(have_same_number).count();
    distinct_line_count >= MIN_LINES_WITHOUT_START
}

fn have_same_number(a: &MarkedLine, b: &MarkedLine) -> bool {
    a.mark.number == b.mark.number
}

/// Returns whether the sequence numbers directly before and after that of `groups[index]` are both absent. `groups` has
/// one group of lines for each sequence number, in ascending order. An intact START line never counts as isolated.
fn is_isolated(groups: &[&[MarkedLine]], index: usize) -> bool {
    let mark = groups[index][0].mark;
    if mark.is_start {
        return false;
    }

    let number_of_group = |index: usize| groups[index][0].mark.number;
    let has_predecessor = index > 0 && number_of_group(index - 1) == mark.number - 1;
    let has_successor = index + 1 < groups.len() && number_of_group(index + 1) == mark.number + 1;
    !has_predecessor && !has_successor
}

/// A line that a terminal has wrapped can be rejoined in several ways, and `lines` has one parse for each way. Keeps
/// the parse whose mark is valid, or else the first, and drops the others.
fn keep_one_parse(lines: &[ParsedLine], placements: &mut [Placement]) {
    // The parses of one line are adjacent, and have the same place in the file. Only the first can lack a mark: a
    // killed node's partial line, before the START line of its restart.
    let is_same_line = |parse: &ParsedLine, next: &ParsedLine| next.place == parse.place && next.mark.is_some();

    let mut start = 0;
    for parses in lines.chunk_by(is_same_line) {
        let indexes = start..start + parses.len();
        // So far, only the parses with a valid mark have been decided.
        let valid_index = indexes.clone().find(|index| placements[*index] != Placement::Undecided);
        let kept_index = valid_index.unwrap_or(start);

        for index in indexes {
            if index != kept_index {
                placements[index] = Placement::Dropped;
            }
        }
        start += parses.len();
    }
}

/// What a line must look like to fit directly before a line that is already placed.
struct ExpectedLine {
    process: usize,
    number: u64,
}

/// Places an undecided line in the process of the node's next line, if their sequence numbers are consecutive. The
/// damaged first lines of a process would otherwise join the node's previous process, which may even belong to another
/// cluster.
fn place_by_next_line(lines: &[ParsedLine], placements: &mut [Placement]) {
    let mut expected_by_node: HashMap<NodeId, ExpectedLine> = HashMap::new();

    // Go backwards, so that a line that has just been placed can in turn place the line before it.
    for (line, placement) in lines.iter().zip(placements).rev() {
        let number = claimed_number(line);

        if *placement == Placement::Undecided {
            let Some(expected) = expected_by_node.remove(&line.node) else { continue };
            if number == Some(expected.number) {
                let preceding_number = expected.number - 1;
                let position = Position { process: expected.process, number: preceding_number, is_guess: true };
                *placement = Placement::Placed(position);
            }
        }

        // If this is line 5 of a process, expect line 4 of that process before it.
        let Placement::Placed(position) = *placement else { continue };
        let Some(number) = number else { continue };
        expected_by_node.insert(line.node, ExpectedLine { process: position.process, number: number - 1 });
    }
}

/// Returns the sequence number that `line` appears to have. A START line is number 1 even without a mark.
fn claimed_number(line: &ParsedLine) -> Option<u64> {
    match line.mark {
        Some(mark) => Some(mark.number),
        None if line.is_start() => Some(1),
        None => None,
    }
}

/// The latest line of a node that was not dropped.
struct PreviousLine {
    file: u32,
    is_lab_copy: bool,
    position: Position,
}

impl PreviousLine {
    /// Returns whether the unverified `line` is taken to come from the same process as this line.
    fn is_continued_by(&self, line: &ParsedLine, marked_process_count: usize) -> bool {
        // Without marks, as with `MARKS=off`, only a START line shows that a new process begins.
        if line.mark.is_none() && line.is_start() {
            return false;
        }

        // The `lab` container's lines are parsed last, so they need not follow the node's own last line.
        if line.mark.is_some() && line.is_lab_copy != self.is_lab_copy {
            return false;
        }

        // Only a process without marks is assumed to continue in another file.
        let is_unmarked_process = self.position.process >= marked_process_count;
        is_unmarked_process || self.file == line.place.file
    }
}

/// Places each remaining line after the same node's previous line, or else at the beginning of a new process.
fn place_by_previous_line(lines: &[ParsedLine], placements: &mut [Placement], marked_process_count: usize) {
    let mut previous_by_node: HashMap<NodeId, PreviousLine> = HashMap::new();
    let mut next_process = marked_process_count;

    for (line, placement) in lines.iter().zip(placements) {
        if *placement == Placement::Undecided {
            if let Some(previous) = previous_by_node.get(&line.node)
                && previous.is_continued_by(line, marked_process_count)
            {
                *placement = Placement::Placed(Position { is_guess: true, ..previous.position });
            } else {
                *placement = Placement::Placed(Position { process: next_process, number: 0, is_guess: true });
                next_process += 1;
            }
        }

        if let Placement::Placed(position) = *placement {
            previous_by_node
                .insert(line.node, PreviousLine { file: line.place.file, is_lab_copy: line.is_lab_copy, position });
        }
    }
}
