//! Joins the original texts of the nodes' lines into one file, for `client columns --raw`.
//!
//! That file must give the same result as the input when it is checked. A damaged line has no valid mark (checksum
//! tag), so only its position shows which process printed it. It therefore stays after the same line of its node.

use std::collections::BTreeMap;

use super::merged::Logs;
use super::parsed::{FilePlace, ParsedLine};
use super::processes::line_indexes;

/// The place and the text of each line, without duplicates. Has one list for each process, in the process's order.
pub struct OriginalTexts(Vec<Vec<(FilePlace, Box<str>)>>);

impl OriginalTexts {
    pub fn take_from(items: &mut [ParsedLine]) -> OriginalTexts {
        let processes = line_indexes(items).into_iter();
        OriginalTexts(processes.map(|indexes| indexes.into_iter().map(|i| take_line(items, i)).collect()).collect())
    }

    pub fn join_in_order_of(self, logs: &Logs) -> String {
        // Rank 0 is for the processes that have no line in `logs`.
        let ranks: BTreeMap<FilePlace, usize> = logs.lines.iter().map(|line| line.place).zip(1..).collect();
        let mut lines = Vec::new();
        for process in self.0 {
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

fn take_line(items: &mut [ParsedLine], index: usize) -> (FilePlace, Box<str>) {
    let (place, text) = (items[index].place, std::mem::take(&mut items[index].text));
    // A killed node may leave a partial line, which then shares its place with the next START line. If that has a mark,
    // the check ignores the partial line, so it belongs to no process.
    let first = items[..index].iter().rev().take_while(|item| item.place == place).last();
    match first.filter(|first| first.mark.is_none() && items[index].mark.is_some()) {
        Some(partial) => (place, format!("{}\n{text}", partial.text).into()),
        None => (place, text),
    }
}
