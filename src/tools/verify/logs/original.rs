//! Joins the original texts of the nodes' lines into one file, for `client columns --raw`. The file has the order of
//! the merged [`Logs`], but also contains the damaged lines that `Logs` leaves out.
//!
//! Checking that file must give the same result as checking the input. An intact line ends with a valid *mark*, a
//! checksum that identifies the node process that printed it. For a damaged line, only its position shows the process.
//! It therefore stays after the same line of its node. START is the first line of a process.

use std::collections::{BTreeMap, BTreeSet};

use super::merged::Logs;
use super::parsed::{FilePlace, Hole, ParsedLine};
use super::placement::{Placement, Position, place_lines};

/// The output is sorted by *rank*. The lines of `Logs` have the ranks 1, 2, 3 and so on, so this rank precedes them.
const TOP_RANK: usize = 0;

/// The text of each line, without duplicates.
pub struct OriginalTexts {
    /// One list for each process, in the order in which the process printed the lines.
    processes: Vec<Vec<OriginalLine>>,
}

struct OriginalLine {
    place: FilePlace,
    text: Box<str>,
}

struct RankedText {
    rank: usize,
    text: Box<str>,
}

impl OriginalTexts {
    /// Moves the texts out of `lines`.
    pub fn take_from(lines: &mut [ParsedLine]) -> OriginalTexts {
        let mut processes = Vec::new();
        for indexes in line_indexes_by_process(lines) {
            let mut process = Vec::with_capacity(indexes.len());
            for index in indexes {
                let text = take_text(lines, index);
                process.push(OriginalLine { place: lines[index].place, text });
            }
            processes.push(process);
        }
        OriginalTexts { processes }
    }

    /// Returns the contents of the output file.
    pub fn join_in_order_of(self, logs: &Logs) -> String {
        let places = logs.lines.iter().map(|line| line.place);
        let ranks: BTreeMap<FilePlace, usize> = places.zip(TOP_RANK + 1..).collect();
        let ambiguous_starts = ambiguous_starts(logs);

        let mut texts = Vec::new();
        for process in self.processes {
            let must_come_first = process.iter().any(|line| ambiguous_starts.contains(&line.place));
            if must_come_first {
                texts.extend(process.into_iter().map(|line| RankedText { rank: TOP_RANK, text: line.text }));
            } else {
                push_with_ranks(process, &ranks, &mut texts);
            }
        }
        // The sort is stable, so texts of equal rank keep their order.
        texts.sort_by_key(|ranked| ranked.rank);

        let mut output = String::new();
        for ranked in &texts {
            output.push_str(&ranked.text);
            output.push('\n');
        }
        output
    }
}

/// A line's position in its process, and its index in the input. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlacedIndex {
    position: Position,
    index: usize,
}

/// Returns the indexes of each process's lines, in the process's order. Includes damaged lines, but no duplicates.
fn line_indexes_by_process(lines: &[ParsedLine]) -> Vec<Vec<usize>> {
    let mut placed_indexes = Vec::new();
    for (index, placement) in place_lines(lines).by_line.into_iter().enumerate() {
        if let Placement::Placed(position) = placement {
            placed_indexes.push(PlacedIndex { position, index });
        }
    }
    placed_indexes.sort();

    let mut processes = Vec::new();
    for process in placed_indexes.chunk_by(|a, b| a.position.process == b.position.process) {
        processes.push(process.iter().map(|placed| placed.index).collect());
    }
    processes
}

/// Moves the text out of `lines[index]`.
fn take_text(lines: &mut [ParsedLine], index: usize) -> Box<str> {
    let text = std::mem::take(&mut lines[index].text);
    let line = &lines[index];

    // A killed node may leave a partial line, which shares its place with the next START line. If START has a mark, the
    // partial line is in no process, so print it directly before START.
    let earlier_at_same_place = lines[..index].iter().rev().take_while(|earlier| earlier.place == line.place);
    let Some(earliest) = earlier_at_same_place.last() else { return text };
    let follows_partial_line = earliest.mark.is_none() && line.mark.is_some();
    if follows_partial_line { format!("{}\n{text}", earliest.text).into() } else { text }
}

/// Returns the first place of each process that has neither valid marks nor a START line, and is not the first of its
/// node. In sorted order, it would seem to continue the previous process, and the gap between them would go unnoticed.
fn ambiguous_starts(logs: &Logs) -> BTreeSet<FilePlace> {
    let late_starts = logs.holes.iter().filter(|hole| matches!(hole, Hole::StartsLate { .. }));
    let mut places: BTreeSet<FilePlace> = late_starts.map(Hole::place).collect();

    let mut seen_nodes = BTreeSet::new();
    for line in &logs.lines {
        let is_first_of_node = seen_nodes.insert(line.event.node);
        if is_first_of_node {
            places.remove(&line.place);
        }
    }
    places
}

/// Adds the lines of one process to `texts`. A line that is not in `ranks` gets the rank of the line before it. At the
/// beginning of the process, it gets that of the first line that has one.
fn push_with_ranks(process: Vec<OriginalLine>, ranks: &BTreeMap<FilePlace, usize>, texts: &mut Vec<RankedText>) {
    let first_known_rank = process.iter().find_map(|line| ranks.get(&line.place).copied());
    let mut rank = first_known_rank.unwrap_or(TOP_RANK);

    for line in process {
        if let Some(own_rank) = ranks.get(&line.place) {
            rank = *own_rank;
        }
        texts.push(RankedText { rank, text: line.text });
    }
}
