//! Selects the pairs of processes that the audit compares, to find state that a disk has lost in a restart.
//!
//! Two processes of one disk *conflict* if neither can have run after the other, because each starts without something
//! that the other has stored. They need not be neighbours, and comparing all pairs would take quadratic time. This is
//! the problem of finding overlapping intervals: sort them by their start, and compare each with the earlier one that
//! ends last.

use std::collections::BTreeSet;

use crate::types::{EntryId, Index, Term};

/// A node's term, and the index of its last entry of that term (0 if it has none). This never decreases on one disk,
/// because only the leader of a later term can truncate those entries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(Term, Index);

impl Position {
    pub fn new(term: Term, last: EntryId) -> Position {
        Position(term, if last.term == term { last.index } else { 0 })
    }
}

/// What a process found on its disk, and what it left there. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Progress {
    pub start: Position,
    pub end: Position,
    /// The index of the last entry at the start, whatever its term.
    pub start_index: Index,
    pub max_commit: Index,
}

/// Returns at most two pairs of indexes per process, each with the higher index first. If any processes conflict, then
/// so does one of these pairs.
pub fn pairs_to_compare(processes: &[Progress]) -> BTreeSet<(usize, usize)> {
    let mut sorted: Vec<usize> = (0..processes.len()).collect();
    sorted.sort_by_key(|index| &processes[*index]);
    let mut pairs = BTreeSet::new();
    let Some((&first, rest)) = sorted.split_first() else { return pairs };
    let (mut highest_end, mut highest_commit) = (first, first);
    for &next in rest {
        pairs.extend([highest_end, highest_commit].map(|other| (next.max(other), next.min(other))));
        if processes[next].end > processes[highest_end].end {
            highest_end = next;
        }
        if processes[next].max_commit > processes[highest_commit].max_commit {
            highest_commit = next;
        }
    }
    pairs
}
