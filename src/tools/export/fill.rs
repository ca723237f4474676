//! Completes a log with the entries and snapshots of the other copies.
//!
//! Another copy's entry at the same index is not always the right one, because that copy may be a deposed leader's. But
//! two logs that share an entry are identical before it (the Log Matching Property, §5.3). So the log is filled
//! backwards from its end, preferably from a copy that shares the entry after the gap.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::copies::{ClusterCopies, Log};
use crate::disk::salvage::Snapshot;
use crate::types::{Entry, EntryId, Index, Term};

/// A log that is as complete as the copies allow.
#[derive(Default)]
pub(super) struct FilledLog<'a> {
    /// Replaces the start of the log.
    pub(super) snapshot: Option<&'a Snapshot>,
    /// The entries after the snapshot. Those that no copy has are absent.
    pub(super) entries: BTreeMap<Index, &'a Entry>,
}

impl FilledLog<'_> {
    /// Returns the last entry of the snapshot, or [`EntryId::ZERO`] if there is no snapshot.
    pub(super) fn base(&self) -> EntryId {
        self.snapshot.map_or(EntryId::ZERO, |snapshot| snapshot.meta.last)
    }

    pub(super) fn last(&self) -> EntryId {
        self.entries.values().next_back().map_or(self.base(), |entry| entry.id)
    }

    /// Returns whether the log has the entry `id`, or its snapshot may cover that entry.
    pub(super) fn may_contain(&self, id: EntryId) -> bool {
        let base = self.base();
        match self.entries.get(&id.index) {
            Some(entry) => entry.id == id,
            None => id.index <= base.index && id.term <= base.term,
        }
    }
}

pub(super) fn fill<'a>(log: &'a Log, copies: &'a ClusterCopies) -> FilledLog<'a> {
    let mut filler = Filler { log, copies, end: log.end(), entries: BTreeMap::new() };

    let mut index = filler.end.index;
    while index > 0 {
        if filler.own_entry(index).is_none()
            && let Some(snapshot) = filler.snapshot_covering(index)
        {
            let entries = filler.entries.split_off(&(snapshot.meta.last.index + 1));
            return FilledLog { snapshot: Some(snapshot), entries };
        }

        match filler.best_entry(index) {
            Some(entry) => {
                filler.entries.insert(index, entry);
                index -= 1;
            }
            None => index = filler.index_before_gap(index),
        }
    }
    FilledLog { snapshot: None, entries: filler.entries }
}

struct Filler<'a> {
    log: &'a Log,
    copies: &'a ClusterCopies,
    end: EntryId,
    /// The entries that are chosen so far.
    entries: BTreeMap<Index, &'a Entry>,
}

impl<'a> Filler<'a> {
    /// Returns the terms that the entry at `index` can have. In a log, terms never decrease.
    fn possible_terms(&self, index: Index) -> RangeInclusive<Term> {
        let earlier_commits = self.log.commits.iter().filter(|commit| commit.last.index <= index);
        let commit_term = earlier_commits.map(|commit| commit.last.term).max();
        let previous_term = self.log.entries.range(..index).next_back().map(|(_, entry)| entry.id.term);
        let lowest = commit_term.max(previous_term).unwrap_or(0);

        let highest = self.entries.range(index..).next().map_or(self.end.term, |(_, entry)| entry.id.term);
        lowest..=highest
    }

    fn own_entry(&self, index: Index) -> Option<&'a Entry> {
        let entry = self.log.entries.get(&index)?;
        self.possible_terms(index).contains(&entry.id.term).then_some(entry)
    }

    /// Returns the oldest snapshot that covers `index` and fits this log. Prefers one from the log's own directory.
    fn snapshot_covering(&self, index: Index) -> Option<&'a Snapshot> {
        let fits = |snapshot: &&Snapshot| {
            let last = snapshot.meta.last;
            let is_in_range = (index..=self.end.index).contains(&last.index);
            match self.entries.get(&last.index) {
                Some(entry) => entry.id == last,
                None => is_in_range && self.possible_terms(last.index).contains(&last.term),
            }
        };

        let candidates = self.copies.snapshots.iter().filter(fits);
        candidates.min_by_key(|snapshot| (snapshot.dir != self.log.dir, snapshot.meta.last.index))
    }

    /// Chooses among the entries that the copies have at `index`.
    ///
    /// Even the log's own entry can be the wrong one, if damage has destroyed the records that replaced it. A copy that
    /// shares the next entry then has one of a higher term.
    fn best_entry(&self, index: Index) -> Option<&'a Entry> {
        let terms = self.possible_terms(index);
        let next_entry = self.entries.get(&(index + 1));

        let mut best = None;
        let mut best_rank = Rank::default();
        for log in &self.copies.logs {
            let Some(entry) = log.entries.get(&index) else { continue };
            let is_own = std::ptr::eq(log, self.log);
            let is_related = is_own || next_entry.is_some_and(|next_entry| log.has(next_entry));

            let rank = Rank { is_related, term: entry.id.term, is_own };
            if terms.contains(&entry.id.term) && rank > best_rank {
                best = Some(entry);
                best_rank = rank;
            }
        }
        best
    }

    /// Returns the highest index below `index` at which some copy has an entry, or a snapshot ends. Returns 0 if there
    /// is none.
    fn index_before_gap(&self, index: Index) -> Index {
        let entries = self.copies.logs.iter().filter_map(|log| log.entries.range(..index).next_back());
        let entry_indexes = entries.map(|(_, entry)| entry.id.index);
        let snapshot_indexes = self.copies.snapshots.iter().map(|snapshot| snapshot.meta.last.index);

        entry_indexes.chain(snapshot_indexes).filter(|earlier| *earlier < index).max().unwrap_or(0)
    }
}

/// How likely a copy's entry is the right one. The fields are compared in this order.
#[derive(Default, PartialEq, PartialOrd)]
struct Rank {
    /// The copy is the log itself, or shares the next entry with it.
    is_related: bool,
    term: Term,
    is_own: bool,
}
