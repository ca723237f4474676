//! The logs that the nodes have had, stored as one tree, so that logs share the entries that they have in common.
//!
//! A *prefix* is a log from its beginning through one entry. Its parent in the tree is the log before the line that
//! appended that entry. Here two leaders of term 2 have started that term at different indexes:
//!
//! ```text
//! empty ── 1@1 ─┬─ 2@1 ── 3@2
//!               └─ 2@2 ── 3@2
//! ```
//!
//! Both logs end with `3@2` (index 3, term 2), so that ID does not tell them apart. Their checksums do.

use std::collections::HashMap;

use crate::types::{EntryId, Index};

/// The maximum number of steps in one search. The jumps keep a search far below it, unless many prefixes were inserted
/// before their parents, and so have no jumps. A prefix that is further away counts as unknown.
const MAX_STEPS: usize = 200;

/// Identifies a log from its beginning through the entry `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix {
    pub last: EntryId,
    /// Covers the IDs and the contents of all its entries (`types/checksum.rs`).
    pub checksum: u32,
}

impl Prefix {
    pub const EMPTY: Prefix = Prefix { last: EntryId::ZERO, checksum: 0 };
}

/// Where a prefix is in the tree.
#[derive(Debug)]
struct Ancestors {
    parent: Prefix,
    /// A shortcut towards the root. With these, finding any ancestor takes logarithmic time (Eugene W. Myers, "An
    /// applicative random-access stack", 1983).
    jump: Prefix,
    /// The number of steps from parent to parent that `jump` replaces.
    jump_length: u64,
}

/// The prefixes whose parent is known.
#[derive(Debug, Default)]
pub struct PrefixTree {
    ancestors: HashMap<Prefix, Ancestors>,
}

impl PrefixTree {
    /// Records that `prefix` consists of `parent` and one or more further entries.
    pub fn insert(&mut self, prefix: Prefix, parent: Prefix) {
        if prefix.last.index <= parent.last.index || self.ancestors.contains_key(&prefix) {
            return;
        }

        // If two jumps of equal length follow the parent, the new jump passes over both.
        let mut ancestors = Ancestors { parent, jump: parent, jump_length: 1 };
        if let Some(first) = self.ancestors.get(&parent)
            && let Some(second) = self.ancestors.get(&first.jump)
            && first.jump_length == second.jump_length
        {
            ancestors.jump = second.jump;
            ancestors.jump_length += first.jump_length + second.jump_length;
        }
        self.ancestors.insert(prefix, ancestors);
    }

    /// Returns the part of `log` through `index`. Returns `None` if `log` is shorter, or if no line has shown that
    /// part.
    pub fn prefix_through(&self, log: Prefix, index: Index) -> Option<Prefix> {
        if index == 0 {
            return Some(Prefix::EMPTY);
        }

        let prefix = self.path_towards(log, index).take(MAX_STEPS).last()?;
        if prefix.last.index == index { Some(prefix) } else { None }
    }

    /// Yields `log`, and then ever shorter prefixes of it. Stops at `index`, or as close to it as the tree allows.
    fn path_towards(&self, log: Prefix, index: Index) -> impl Iterator<Item = Prefix> {
        std::iter::successors(Some(log), move |prefix| {
            let Ancestors { parent, jump, .. } = *self.ancestors.get(prefix)?;
            [jump, parent].into_iter().find(|ancestor| ancestor.last.index >= index)
        })
    }

    /// Returns whether `log` begins with `prefix`, or `None` if unknown.
    pub fn starts_with(&self, log: Prefix, prefix: Prefix) -> Option<bool> {
        if log.last.index < prefix.last.index {
            return Some(false);
        }

        let own_prefix = self.prefix_through(log, prefix.last.index)?;
        Some(own_prefix == prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::{assert_linear_time, cpu_time};

    /// Returns a prefix of term 1. The checksum stands for the branch of the tree.
    fn prefix(index: Index, branch: u32) -> Prefix {
        Prefix { last: EntryId::new(index, 1), checksum: branch }
    }

    #[test]
    fn logs_with_the_same_last_entry_are_told_apart() {
        let mut tree = PrefixTree::default();
        tree.insert(prefix(1, 1), Prefix::EMPTY);
        for branch in [1, 2] {
            tree.insert(prefix(2, branch), prefix(1, 1));
            tree.insert(prefix(5, branch), prefix(2, branch));
        }

        assert_eq!(tree.starts_with(prefix(5, 2), prefix(1, 1)), Some(true));
        assert_eq!(tree.starts_with(prefix(5, 2), prefix(2, 2)), Some(true));
        assert_eq!(tree.starts_with(prefix(5, 2), prefix(2, 1)), Some(false));
        assert_eq!(tree.starts_with(prefix(2, 2), prefix(5, 2)), Some(false));

        // Nothing is known about an entry inside a span, or about a log that is not in the tree.
        assert_eq!(tree.starts_with(prefix(5, 2), prefix(3, 1)), None);
        assert_eq!(tree.starts_with(prefix(5, 3), prefix(1, 1)), None);
    }

    #[test]
    fn every_prefix_of_a_long_log_is_found_in_few_steps() {
        let length = 5000;
        let mut tree = PrefixTree::default();
        for index in 1..=length {
            tree.insert(prefix(index, 1), prefix(index - 1, 1));
        }

        let log = prefix(length, 1);
        for index in 1..=length {
            assert_eq!(tree.prefix_through(log, index), Some(prefix(index, 1)));

            let steps = tree.path_towards(log, index).count() as u32;
            assert!(steps <= 3 * length.ilog2(), "{steps} steps to index {index}");
        }
    }

    /// A node that is killed between a sync and its log line restarts with a prefix whose parent is not known yet.
    #[test]
    fn time_is_linear_if_prefixes_are_inserted_before_their_parents() {
        assert_linear_time(|size| {
            let length = 250 * size as u64;
            let mut tree = PrefixTree::default();
            for index in (1..=length).rev() {
                tree.insert(prefix(index, 1), prefix(index - 1, 1));
            }

            let started = cpu_time();
            for index in 1..=length / 10 {
                assert_ne!(tree.starts_with(prefix(length, 1), prefix(index, 1)), Some(false));
                assert_eq!(tree.prefix_through(prefix(length, 1), 0), Some(Prefix::EMPTY));
            }
            cpu_time() - started
        });
    }
}
