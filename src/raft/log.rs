//! The replicated log in memory. It also tracks which entries are on disk.
//!
//! The caller writes changes to disk as *records*. A *batch* is a numbered group of records that are synced together.
//! The *running checksum* of an entry covers the whole log up to and including that entry.

use std::collections::VecDeque;

use crate::trust::DiskEntries;
use crate::types::sum::chain_entry;
use crate::types::{Command, Entry, EntryId, Index, Persistent, Record, Term};

/// The entries after the snapshot. `append` and `truncate` return a record, which the caller must write to disk.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The last entry that the snapshot covers (§7), or zero. All entries up to it are committed.
    base: EntryId,
    base_checksum: u32,
    entries: VecDeque<Entry>,
    /// `checksums[i]` is the running checksum up to `entries[i]`.
    checksums: VecDeque<u32>,
    /// Copies of the few entries that register each node's data directory. [`crate::trust`] uses them to detect a node
    /// that has lost its data.
    registrations: DiskEntries,
    /// The entries up to this index were loaded at startup, and have not been replaced since.
    recovered_index: Index,
    /// The entries up to this index are synced to disk.
    durable_index: Index,
    /// The batches that are being written, oldest first: each batch's number, and the last index that it makes durable.
    /// Truncation lowers these indexes, so that a batch does not cover a later entry that reuses an index.
    pending_batches: VecDeque<(u64, Index)>,
    /// The number of the last batch, or 0 at startup.
    last_batch_number: u64,
    /// The number of the last batch with a record other than an entry, such as a vote. 0 at startup.
    last_metadata_batch_number: u64,
}

impl Log {
    /// Builds the log from the state that was read from disk. All its entries are durable.
    pub fn recover(persistent: &mut Persistent) -> Log {
        let mut log = Log { base: persistent.base, base_checksum: persistent.base_sum, ..Log::default() };
        std::mem::take(&mut persistent.entries).into_iter().for_each(|entry| log.push(entry));
        log.durable_index = log.last().index;
        log.recovered_index = log.durable_index;
        log
    }

    /// Adds an entry, and extends the running checksum. `Names` and `Readmit` entries register data directories.
    fn push(&mut self, entry: Entry) {
        self.checksums.push_back(chain_entry(self.checksum(self.last().index), &entry));
        if matches!(entry.command, Command::Names(_) | Command::Readmit { .. }) {
            self.registrations.insert(entry.id.index, entry.clone());
        }
        self.entries.push_back(entry);
    }

    /// Returns the last entry that the snapshot covers, or zero.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// Returns the entries after the base that register a node's data directory, or replace one that was lost.
    pub fn registrations(&self) -> &DiskEntries {
        &self.registrations
    }

    /// Returns the id of the last entry, or the base if there is none.
    pub fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base, |entry| entry.id)
    }

    /// Converts a log index to a position in `entries`. Returns `None` at or before the base.
    fn position(&self, index: Index) -> Option<usize> {
        Some(index.checked_sub(self.base.index + 1)? as usize)
    }

    /// Returns the id of the entry or base at `index`, or `None` if `index` is before the base or after the end.
    pub fn id(&self, index: Index) -> Option<EntryId> {
        match index == self.base.index {
            true => Some(self.base),
            false => self.entries.get(self.position(index)?).map(|entry| entry.id),
        }
    }

    /// Returns the entry at `index`, or `None` if it is compacted or after the end.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.position(index)?)
    }

    /// Returns the running checksum up to `index`, which must be between the base and the end.
    pub fn checksum(&self, index: Index) -> u32 {
        self.position(index).map_or(self.base_checksum, |position| self.checksums[position])
    }

    /// Returns true if `id` is in the log or is its base, and has this running checksum.
    pub(super) fn contains(&self, id: EntryId, checksum: u32) -> bool {
        self.id(id.index) == Some(id) && self.checksum(id.index) == checksum
    }

    /// Returns the entries from `first` to `last` inclusive, or none if `first > last`. They must not be compacted.
    pub fn range(&self, first: Index, last: Index) -> impl DoubleEndedIterator<Item = &Entry> + ExactSizeIterator {
        let base = self.base.index;
        assert!(first > base || first > last, "entry {first} is in the snapshot through {}", self.base);
        let positions = if first > last { 0..0 } else { (first - base) as usize - 1..(last - base) as usize };
        self.entries.range(positions)
    }

    /// Returns the first entry after the base that has the same term as the entry at `index` (§5.3). If `index` is the
    /// base, returns the base.
    pub fn first_of_term_at(&self, index: Index) -> EntryId {
        let term = self.id(index).map_or(0, |id| id.term);
        let position = self.entries.partition_point(|entry| entry.id.term < term);
        self.entries.get(position).filter(|entry| entry.id.index <= index).map_or(self.base, |entry| entry.id)
    }

    /// Returns the index of the last entry with this term, if any.
    pub fn last_of_term(&self, term: Term) -> Option<Index> {
        let end = self.entries.partition_point(|entry| entry.id.term <= term);
        self.id(self.base.index + end as Index).filter(|id| id.term == term).map(|id| id.index)
    }

    /// Removes the entries up to `last`, which a snapshot now covers. They are returned, so that the caller can free
    /// them on another thread.
    #[must_use]
    pub fn compact(&mut self, last: EntryId) -> VecDeque<Entry> {
        assert_eq!(self.id(last.index), Some(last), "a snapshot of another log");
        self.base_checksum = self.checksum(last.index);
        let count = (last.index - self.base.index) as usize;
        // The remaining entries move to a new allocation, so that the memory of a burst is released.
        let remaining_entries = self.entries.split_off(count);
        self.checksums = self.checksums.split_off(count);
        self.base = last;
        self.registrations.retain(|index, _| *index > last.index);
        std::mem::replace(&mut self.entries, remaining_entries)
    }

    /// Installs a leader's snapshot that ends at `last`, and returns the removed entries. The entries after `last` are
    /// kept only if `keeps_tail` is true (Figure 13, steps 6 and 7). The caller rewrites those to a new file, so they
    /// are not durable until the next batch is synced.
    #[must_use]
    pub fn install(&mut self, last: EntryId, checksum: u32, keeps_tail: bool) -> VecDeque<Entry> {
        let removed = if keeps_tail {
            self.compact(last)
        } else {
            self.checksums = VecDeque::new();
            self.registrations.clear();
            self.base = last;
            self.recovered_index = self.recovered_index.min(last.index);
            std::mem::take(&mut self.entries)
        };
        self.base_checksum = checksum;
        self.durable_index = last.index;
        self.pending_batches.iter_mut().for_each(|(_, durable)| *durable = last.index);
        removed
    }

    pub fn append(&mut self, entry: Entry) -> Record {
        let last = self.last();
        assert!(entry.id.index == last.index + 1 && entry.id.term >= last.term, "{} after {last}", entry.id);
        self.push(entry.clone());
        Record::Entry(entry)
    }

    /// Removes the entry at index `from`, and all that follow it.
    pub fn truncate(&mut self, from: Index) -> Record {
        let position = self.position(from).filter(|position| *position < self.entries.len());
        let position = position.unwrap_or_else(|| panic!("cut from {from} of {}..{}", self.base, self.last()));
        self.entries.truncate(position);
        self.checksums.truncate(position);
        self.registrations.retain(|index, _| *index < from);
        self.recovered_index = self.recovered_index.min(from - 1);
        self.durable_index = self.durable_index.min(from - 1);
        self.pending_batches.iter_mut().for_each(|(_, durable)| *durable = (*durable).min(from - 1));
        Record::Truncate { from }
    }

    /// Records that `records` are being written as the next batch, and returns its number. Once that batch is synced,
    /// all entries that are in the log now are durable.
    pub fn start_batch(&mut self, records: &[Record]) -> u64 {
        self.last_batch_number += 1;
        if !records.iter().all(|record| matches!(record, Record::Entry(_))) {
            self.last_metadata_batch_number = self.last_batch_number;
        }
        self.pending_batches.push_back((self.last_batch_number, self.last().index));
        self.last_batch_number
    }

    /// Marks all batches up to this one as synced.
    pub fn mark_persisted(&mut self, batch: u64) {
        assert!(batch <= self.last_batch_number, "batch {batch} of {}", self.last_batch_number);
        while let Some((_, last)) = self.pending_batches.pop_front_if(|(number, _)| *number <= batch) {
            self.durable_index = self.durable_index.max(last);
        }
    }

    /// Returns true while a record other than an entry, such as a vote, is not synced. No message may be sent
    /// meanwhile.
    pub fn has_unsynced_metadata(&self) -> bool {
        self.pending_batches.front().is_some_and(|(oldest, _)| *oldest <= self.last_metadata_batch_number)
    }

    /// Returns the last index up to which the log is unchanged since startup.
    pub fn recovered(&self) -> Index {
        self.recovered_index
    }

    /// Returns the last index that is synced to disk.
    pub fn durable(&self) -> Index {
        self.durable_index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The term starts inside the snapshot. The search returns the base only for the base's own index.
    #[test]
    fn first_of_term_stops_at_the_base() {
        let mut log = Log::default();
        for index in 1..=3 {
            log.append(Entry { id: EntryId::new(index, 1), command: Command::Noop });
        }
        assert_eq!(log.compact(EntryId::new(2, 1)).len(), 2);
        assert_eq!([2, 3].map(|index| log.first_of_term_at(index).index), [2, 3]);
    }

    /// A completed write must not make a replacement entry durable, even one with the same index and term. This is the
    /// scenario of etcd's test `async_storage_writes_append_aba_race`.
    #[test]
    fn completed_write_does_not_cover_replaced_entries() {
        let mut log = Log::default();
        for id in [EntryId::new(1, 1), EntryId::new(2, 2)] {
            log.append(Entry { id, command: Command::Noop });
        }
        log.start_batch(&[]);
        for term in [3, 2] {
            log.truncate(2);
            log.append(Entry { id: EntryId::new(2, term), command: Command::Noop });
            log.start_batch(&[]);
        }
        let durable = [1, 2, 3].map(|batch| {
            log.mark_persisted(batch);
            log.durable()
        });
        assert_eq!(durable, [1, 1, 2]);
    }

    #[test]
    fn replaced_entries_do_not_count_as_recovered() {
        let entries = || (1..=5).map(|index| Entry { id: EntryId::new(index, 1), command: Command::Noop }).collect();
        let log = || Log::recover(&mut Persistent { entries: entries(), ..Persistent::default() });
        let (mut truncated, mut kept, mut replaced) = (log(), log(), log());
        truncated.truncate(4);
        let removed = [kept.install(EntryId::new(2, 1), 77, true), replaced.install(EntryId::new(2, 2), 77, false)];
        assert_eq!(removed.map(|removed| removed.len()), [2, 5]);
        assert_eq!([truncated, kept, replaced].map(|log| log.recovered()), [3, 5, 2]);
    }

    /// An installation rewrites the entries after the snapshot, so a batch from before it does not make them durable.
    #[test]
    fn entries_kept_after_an_install_need_a_new_sync() {
        for (last, kept_count) in [(EntryId::new(2, 1), 1), (EntryId::new(2, 2), 0), (EntryId::new(9, 2), 0)] {
            let mut log = Log::default();
            for index in 1..=3 {
                log.append(Entry { id: EntryId::new(index, 1), command: Command::Noop });
            }
            log.start_batch(&[]);
            assert_eq!(log.install(last, 77, kept_count > 0).len(), 3 - kept_count);
            log.start_batch(&[]);
            log.mark_persisted(1);
            assert_eq!(log.durable(), last.index);
            log.mark_persisted(2);
            assert_eq!(log.durable(), log.last().index);
        }
    }
}
