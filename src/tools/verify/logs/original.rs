//! Sorts the original texts of the nodes' lines for one file, for `client columns --raw`. The file has the order of
//! the merged [`Logs`], but also contains the damaged lines that `Logs` leaves out.
//!
//! Checking that file must give the same result as checking the input. The mark of an intact line identifies the node
//! process that printed it. For a damaged line, only its position shows the process, so it must stay after the same
//! line of its node.
//!
//! To achieve this, the texts are sorted by *rank*. The lines of `Logs` have the ranks 1, 2, 3 and so on. Any other
//! line shares the rank of its neighbour in its process:
//!
//! ```text
//! node_1's lines   START  VOTE  (damaged)  APPEND
//! rank             1      4     4          7
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::merged::Logs;
use super::parsed::{FilePlace, Hole, ParsedLine};
use super::placement::place_lines;

/// The rank that precedes all lines of `Logs`.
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

impl OriginalTexts {
    /// `texts[i]` is the text of `lines[i]`.
    pub fn new(lines: &[ParsedLine], mut texts: Vec<Box<str>>) -> OriginalTexts {
        let mut processes = Vec::new();
        for indexes in place_lines(lines).indexes_by_process().into_values() {
            let mut process = Vec::with_capacity(indexes.len());
            for index in indexes {
                let text = take_text(lines, &mut texts, index);
                process.push(OriginalLine { place: lines[index].place, text });
            }
            processes.push(process);
        }
        OriginalTexts { processes }
    }

    /// Returns the lines of the output file.
    pub fn in_order_of(self, logs: &Logs) -> Vec<Box<str>> {
        // The sort is stable, so texts of equal rank keep their order.
        let mut ranked_texts = self.into_ranked_texts(logs);
        ranked_texts.sort_by_key(|(rank, _)| *rank);
        ranked_texts.into_iter().map(|(_, text)| text).collect()
    }

    fn into_ranked_texts(self, logs: &Logs) -> Vec<(usize, Box<str>)> {
        let places = logs.lines.iter().map(|line| line.place);
        let ranks: BTreeMap<FilePlace, usize> = places.zip(TOP_RANK + 1..).collect();
        let ambiguous_starts = ambiguous_starts(logs);

        let mut ranked_texts = Vec::with_capacity(self.processes.iter().map(Vec::len).sum());
        for process in self.processes {
            // At the top of the file, a process cannot be mistaken for the continuation of an intact one.
            let has_ambiguous_start = process.iter().any(|line| ambiguous_starts.contains(&line.place));
            if has_ambiguous_start {
                ranked_texts.extend(process.into_iter().map(|line| (TOP_RANK, line.text)));
                continue;
            }

            // A line without a rank gets that of the line before it, or else the first rank in its process.
            let first_rank = process.iter().find_map(|line| ranks.get(&line.place).copied());
            let mut rank = first_rank.unwrap_or(TOP_RANK);
            for line in process {
                if let Some(own_rank) = ranks.get(&line.place) {
                    rank = *own_rank;
                }
                ranked_texts.push((rank, line.text));
            }
        }
        ranked_texts
    }
}

/// Moves the text of `lines[index]` out of `texts`.
fn take_text(lines: &[ParsedLine], texts: &mut [Box<str>], index: usize) -> Box<str> {
    let text = std::mem::take(&mut texts[index]);
    let line = &lines[index];

    // A killed node may leave a partial line without a newline. After the restart, its first line (START) then has the
    // same place in the file. If START has a mark, the partial line is in no process, so print it before START.
    let earlier_at_same_place = (0..index).rev().take_while(|&earlier| lines[earlier].place == line.place);
    let Some(earliest) = earlier_at_same_place.last() else { return text };
    let follows_partial_line = lines[earliest].mark.is_none() && line.mark.is_some();
    if follows_partial_line { format!("{}\n{text}", texts[earliest]).into() } else { text }
}

/// Returns the first place of each process that has neither valid marks nor a START line, unless it is the first
/// process of its node. Nothing shows where such a process begins. After another process of its node, it would seem to
/// continue that one, and the gap between them would go unnoticed.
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
