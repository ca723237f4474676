//! The entries that any node has logged as committed, and the check that they fit into one log (§5.4.3).
//!
//! Terms never decrease along a log. So the committed entries of one term form a range, and the ranges of different
//! terms must not overlap. For example, `5@1` (index 5, term 1) and `4@2` cannot both be committed.
//!
//! Each entry is kept with the line that shows its commit (`Logged`), so that a violation can quote that line.

use std::collections::BTreeMap;

use super::evidence::{Logged, SharedEvent, contradiction};
use super::property::{Property, Violation};
use crate::types::{EntryId, Term};

/// The first and last committed entries that were created in one term.
#[derive(Debug)]
struct CommittedRange {
    first: Logged<EntryId>,
    last: Logged<EntryId>,
}

/// The commits of all nodes.
#[derive(Debug, Default)]
pub struct Commits {
    /// Keyed by the term in which the entries were created.
    ranges: BTreeMap<Term, CommittedRange>,
    /// The committed entry with the highest index, keyed by the term that the committing node was in. Only terms
    /// that raise the index are kept: if the terms 1, 2 and 3 reach the indexes 5, 4 and 8, term 2 is left out.
    highest_commits: BTreeMap<Term, Logged<EntryId>>,
}

impl Commits {
    /// Records that `entry` is committed. Returns a violation if it conflicts with a committed entry of another term.
    pub fn record(&mut self, line: &SharedEvent, entry: EntryId) -> Option<Violation> {
        self.update_highest_commits(line, entry);
        self.extend_range(line, entry);

        let other = self.find_conflict(entry)?;
        let reason = format!("{} committed {entry}, but {} committed {}", line.node, other.line.node, other.value);
        Some(contradiction(Property::StateMachineSafety, &other.line, line, reason))
    }

    /// Returns the entry with the highest index that any node has committed while it was in a term before `term`.
    pub fn highest_before(&self, term: Term) -> Option<&Logged<EntryId>> {
        let (_, highest) = self.highest_commits.range(..term).next_back()?;
        Some(highest)
    }

    fn update_highest_commits(&mut self, line: &SharedEvent, entry: EntryId) {
        let highest_so_far = self.highest_commits.range(..=line.term).next_back();
        if let Some((_, highest)) = highest_so_far
            && highest.value.index >= entry.index
        {
            return;
        }
        self.highest_commits.insert(line.term, Logged::new(entry, line));

        // Lines arrive in any order, so later terms may be there already. Remove those that no longer raise the index.
        while let Some((&later_term, highest)) = self.highest_commits.range(line.term + 1..).next() {
            if highest.value.index > entry.index {
                break;
            }
            self.highest_commits.remove(&later_term);
        }
    }

    fn extend_range(&mut self, line: &SharedEvent, entry: EntryId) {
        let Some(range) = self.ranges.get_mut(&entry.term) else {
            let range = CommittedRange { first: Logged::new(entry, line), last: Logged::new(entry, line) };
            self.ranges.insert(entry.term, range);
            return;
        };

        if entry.index < range.first.value.index {
            range.first = Logged::new(entry, line);
        }
        if entry.index > range.last.value.index {
            range.last = Logged::new(entry, line);
        }
    }

    /// Returns a committed entry that cannot be in the same log as `entry`: one of an earlier term that does not
    /// precede `entry`, or one of a later term that does not follow it.
    fn find_conflict(&self, entry: EntryId) -> Option<&Logged<EntryId>> {
        if let Some((_, earlier_range)) = self.ranges.range(..entry.term).next_back()
            && earlier_range.last.value.index >= entry.index
        {
            return Some(&earlier_range.last);
        }

        if let Some((_, later_range)) = self.ranges.range(entry.term + 1..).next()
            && later_range.first.value.index <= entry.index
        {
            return Some(&later_range.first);
        }

        None
    }
}
