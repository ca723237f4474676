//! Selects the pairs of processes that `restart_checks.rs` compares.
//!
//! Two processes of one data directory *conflict* if neither can have run after the other, because each starts without
//! something that the other has stored. Here, A and B conflict, since each starts below the other's last term:
//!
//! ```text
//! term  1  2  3  4  5
//! A     |-----------|
//! B           |--|
//! ```
//!
//! Any two processes can conflict, but comparing all pairs would take quadratic time. This is the problem of finding
//! overlapping intervals: sort them by their start, and compare each with the earlier one that ends last. A process
//! must also start with all committed entries, so it is compared with the earlier one that has committed the most, too.

use std::collections::BTreeSet;

use crate::types::{EntryId, Index, Term};

/// How far a node has come. Positions are compared by term and then by index. On one data directory, the position
/// never decreases, because only the leader of a later term can truncate entries of the node's current term.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    term: Term,
    /// The index of the node's last entry of `term`, or 0 if it has none.
    index: Index,
}

impl Position {
    pub fn new(term: Term, log_end: EntryId) -> Position {
        let index = if log_end.term == term { log_end.index } else { 0 };
        Position { term, index }
    }
}

/// What a process found in its data directory, and what it left there. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Progress {
    pub start: Position,
    pub end: Position,
    /// The index of the last entry at the start, whatever its term.
    pub start_index: Index,
    pub max_commit: Index,
}

/// Returns pairs of indexes into `processes`, each as `(higher, lower)`. There are at most twice as many as processes.
/// If any processes conflict, then so does one of these pairs.
pub fn pairs_to_compare(processes: &[Progress]) -> BTreeSet<(usize, usize)> {
    let mut by_start: Vec<usize> = (0..processes.len()).collect();
    by_start.sort_by_key(|process| &processes[*process]);
    let Some((&first, others)) = by_start.split_first() else { return BTreeSet::new() };

    // Among the processes so far, the one that has reached the highest position, and the highest commit index.
    let mut with_highest_end = first;
    let mut with_highest_commit = first;

    let mut pairs = BTreeSet::new();
    for &process in others {
        for other in [with_highest_end, with_highest_commit] {
            pairs.insert((process.max(other), process.min(other)));
        }

        if processes[process].end > processes[with_highest_end].end {
            with_highest_end = process;
        }
        if processes[process].max_commit > processes[with_highest_commit].max_commit {
            with_highest_commit = process;
        }
    }
    pairs
}
