//! Joins the original texts of the nodes' lines into one file, for `client columns --raw`.
//!
//! That file must give the same result as the input when it is checked. A damaged line has no valid mark (checksum
//! tag), so only its position shows which process printed it. It therefore stays after the same line of its node.

use std::collections::{BTreeMap, BTreeSet};

use super::merged::Logs;
use super::parsed::{FilePlace, Hole, ParsedLine};
use super::processes::line_indexes;

/// The place and the text of each line, without duplicates. Has one list for each process, in the process's order.
pub struct OriginalTexts(Vec<Vec<(FilePlace, Box<str>)>>);

impl OriginalTexts {
    pub fn take_from(items: &mut [ParsedLine]) -> OriginalTexts {
        let processes = line_indexes(items).into_iter();
        OriginalTexts(processes.map(|indexes| indexes.into_iter().map(|i| take_line(items, i)).collect()).collect())
    }

    pub fn join_in_order_of(self, logs: &Logs) -> String {
        // Rank 0 is for the processes that come first: those without a line in `logs`, and those in `detached`.
        let ranks: BTreeMap<FilePlace, usize> = logs.lines.iter().map(|line| line.place).zip(1..).collect();
        let (detached, mut lines) = (detached_starts(logs), Vec::new());
        for process in self.0 {
            if process.iter().any(|(place, _)| detached.contains(place)) {
                lines.extend(process.into_iter().map(|(_, text)| (0, text)));
                continue;
            }
            let mut rank = process.iter().find_map(|(place, _)| ranks.get(place)).unwrap_or(&0);
            for (place, text) in process {
                rank = ranks.get(&place).unwrap_or(rank);
                lines.push((*rank, text));
            }
        }
        lines.sort_by_key(|(rank, _)| *rank);
        lines.iter().flat_map(|(_, text)| [text, "\n"]).collect()
    }
}

/// Returns the first place of each process that has neither valid marks nor a START line, and is not the first of its
/// node. In sorted order, it would seem to continue the previous process, and the gap between them would go unnoticed.
fn detached_starts(logs: &Logs) -> BTreeSet<FilePlace> {
    let late_starts = logs.holes.iter().filter(|hole| matches!(hole, Hole::StartsLate { .. }));
    let (mut places, mut seen_nodes): (BTreeSet<_>, _) = (late_starts.map(Hole::place).collect(), BTreeSet::new());
    for line in logs.lines.iter().filter(|line| seen_nodes.insert(line.event.node)) {
        places.remove(&line.place);
    }
    places
}

fn take_line(items: &mut [ParsedLine], index: usize) -> (FilePlace, Box<str>) {
    let (place, text) = (items[index].place, std::mem::take(&mut items[index].text));
    // A killed node may leave a partial line, which shares its place with the next START line. If START has a mark, the
    // partial line is in no process, so print it directly before START.
    let first = items[..index].iter().rev().take_while(|item| item.place == place).last();
    match first.filter(|first| first.mark.is_none() && items[index].mark.is_some()) {
        Some(partial) => (place, format!("{}\n{text}", partial.text).into()),
        None => (place, text),
    }
}
