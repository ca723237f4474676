//! The replicated log in memory. It also tracks which entries are on disk.
//!
//! `Log` does no I/O. `append` and `truncate` return a record, which the caller must write to disk. An entry is
//! *durable* once its batch of records is synced.
//!
//! Two things here are not in the Raft paper:
//!
//! - The *running checksum* of an entry covers the whole log up to and including that entry. Nodes compare logs by it.
//! - A registration is an entry that stores a node's disk id. [`crate::trust`] uses these ids to detect a node that has
//!   lost its data.

use std::collections::VecDeque;

use crate::trust::Registrations;
use crate::types::checksum::chain_entry;
use crate::types::{Command, Entry, EntryId, Index, Persistent, Record, Term};

/// The entries after the snapshot.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The last entry that the snapshot covers (§7), or zero. All entries up to it are committed.
    base: EntryId,
    /// The running checksum up to `base`.
    base_checksum: u32,
    entries: VecDeque<Entry>,
    /// `checksums[i]` is the running checksum up to `entries[i]`.
    checksums: VecDeque<u32>,
    /// Copies of the few registrations in `entries`, by index, so that they are found without a search.
    registrations: Registrations,
    /// The entries up to this index were loaded at startup, and have not been replaced since. Those that are committed
    /// in one step share one printed line (`report.rs`).
    recovered_index: Index,
    /// The entries up to this index are synced to disk.
    durable_index: Index,
    /// The batches that are being written, oldest first.
    pending_batches: VecDeque<PendingBatch>,
    /// The number of the last batch, or 0 at startup.
    last_batch_number: u64,
    /// The number of the last batch with *metadata*: any record other than an entry, such as a vote. 0 at startup.
    last_metadata_batch_number: u64,
}

#[derive(Clone, Debug)]
struct PendingBatch {
    number: u64,
    /// The last index that the batch makes durable. `truncate` lowers it. Suppose that entry 5 is truncated and
    /// replaced while its batch is being written. That batch holds the old entry 5, so it then counts only up to 4.
    last_index: Index,
}

impl Log {
    /// Builds the log from the state that was read from disk. All its entries are durable.
    pub fn recover(persistent: &mut Persistent) -> Log {
        let mut log = Log { base: persistent.base, base_checksum: persistent.base_checksum, ..Log::default() };
        for entry in std::mem::take(&mut persistent.entries) {
            log.push(entry);
        }

        log.durable_index = log.last().index;
        log.recovered_index = log.last().index;
        log
    }

    /// Adds an entry, and extends the running checksum.
    fn push(&mut self, entry: Entry) {
        let previous_checksum = self.checksum(self.last().index);
        self.checksums.push_back(chain_entry(previous_checksum, &entry));

        // `RegisterDisks` registers the first data directory of one or more nodes, and `Readmit` replaces a lost one.
        let is_registration = matches!(entry.command, Command::RegisterDisks(_) | Command::Readmit { .. });
        if is_registration {
            self.registrations.insert(entry.id.index, entry.clone());
        }

        self.entries.push_back(entry);
    }

    /// Returns the last entry that the snapshot covers, or zero.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// Returns the registrations after the base.
    pub fn registrations(&self) -> &Registrations {
        &self.registrations
    }

    /// Returns the id of the last entry, or the base if there is none.
    pub fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base, |entry| entry.id)
    }

    /// Converts a log index to a position in `entries`. Returns `None` at or before the base.
    fn position(&self, index: Index) -> Option<usize> {
        let first_index = self.base.index + 1;
        if index < first_index {
            return None;
        }
        Some((index - first_index) as usize)
    }

    /// Returns the id of the entry or base at `index`, or `None` if `index` is before the base or after the end.
    pub fn id(&self, index: Index) -> Option<EntryId> {
        if index == self.base.index {
            return Some(self.base);
        }
        self.entry(index).map(|entry| entry.id)
    }

    /// Returns the term of the entry or base at `index`, or 0 if there is none.
    pub(super) fn term_at(&self, index: Index) -> Term {
        self.id(index).map_or(0, |id| id.term)
    }

    /// Returns the entry at `index`, or `None` if it is compacted or after the end.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        let position = self.position(index)?;
        self.entries.get(position)
    }

    /// Returns the running checksum up to `index`, which must be between the base and the end.
    pub fn checksum(&self, index: Index) -> u32 {
        match self.position(index) {
            Some(position) => self.checksums[position],
            None => self.base_checksum,
        }
    }

    /// Returns true if `id` is in the log or is its base.
    pub(super) fn has(&self, id: EntryId) -> bool {
        self.id(id.index) == Some(id)
    }

    /// Returns true if `id` is in the log or is its base, and has this running checksum.
    pub(super) fn has_with_checksum(&self, id: EntryId, checksum: u32) -> bool {
        self.has(id) && self.checksum(id.index) == checksum
    }

    /// Returns the entries from `first` to `last` inclusive, or none if `first > last`. They must not be compacted.
    pub fn range(&self, first: Index, last: Index) -> impl DoubleEndedIterator<Item = &Entry> + ExactSizeIterator {
        if first > last {
            return self.entries.range(0..0);
        }

        let Some(start) = self.position(first) else {
            panic!("only entries after the snapshot can be read, but the snapshot through {} covers {first}", self.base)
        };
        let count = (last - first + 1) as usize;
        self.entries.range(start..start + count)
    }

    /// Returns the first entry after the base that has the same term as the entry at `index` (§5.3). If `index` is the
    /// base, returns the base.
    pub fn first_of_term_at(&self, index: Index) -> EntryId {
        if index <= self.base.index {
            return self.base;
        }

        // Terms never decrease along the log, so a binary search finds where a term starts.
        let term = self.term_at(index);
        let position = self.entries.partition_point(|entry| entry.id.term < term);
        self.entries.get(position).map_or(self.base, |first| first.id)
    }

    /// Returns the index of the last entry with this term, if any. That may be the base.
    pub fn last_of_term(&self, term: Term) -> Option<Index> {
        // Count the entries of this term or an earlier one, and take the last of them.
        let count = self.entries.partition_point(|entry| entry.id.term <= term);
        let last = if count == 0 { self.base } else { self.entries[count - 1].id };

        if last.term == term { Some(last.index) } else { None }
    }

    /// Removes the entries up to `last`, which a snapshot now covers. They are returned, so that the caller can free
    /// them on another thread.
    #[must_use]
    pub fn compact(&mut self, last: EntryId) -> VecDeque<Entry> {
        assert_eq!(
            self.id(last.index),
            Some(last),
            "a snapshot that compacts the log must end at one of its entries (§7)"
        );

        let removed_count = (last.index - self.base.index) as usize;
        self.base_checksum = self.checksum(last.index);
        self.base = last;
        self.registrations.retain(|index, _| *index > last.index);

        // `split_off` moves what remains to a new allocation, so that the memory of a long log is released.
        self.checksums = self.checksums.split_off(removed_count);
        let remaining_entries = self.entries.split_off(removed_count);
        std::mem::replace(&mut self.entries, remaining_entries)
    }

    /// Installs a leader's snapshot that ends at `last`, and returns the removed entries. The entries after `last` are
    /// kept only if `keeps_tail` is true (Figure 13, steps 6 and 7). `checksum` is the running checksum up to `last`.
    #[must_use]
    pub fn install(&mut self, last: EntryId, checksum: u32, keeps_tail: bool) -> VecDeque<Entry> {
        let removed = if keeps_tail { self.compact(last) } else { self.discard_all(last) };
        self.base_checksum = checksum;

        // The log now counts as durable exactly up to `last`, which may be more or less than before. The next batch
        // puts the synced snapshot in place, and writes the kept entries to a new file.
        self.durable_index = last.index;
        for batch in &mut self.pending_batches {
            batch.last_index = last.index;
        }

        removed
    }

    /// Removes and returns all entries. The log then continues after `new_base`.
    fn discard_all(&mut self, new_base: EntryId) -> VecDeque<Entry> {
        self.base = new_base;
        self.recovered_index = self.recovered_index.min(new_base.index);
        self.checksums = VecDeque::new();
        self.registrations.clear();
        std::mem::take(&mut self.entries)
    }

    pub fn append(&mut self, entry: Entry) -> Record {
        let last = self.last();
        assert!(
            entry.id.index == last.index + 1 && entry.id.term >= last.term,
            "a log must have no gaps, and its terms must not decrease, but {} would follow {last}. A follower \
             ensures this with the check of the previous entry (§5.3)",
            entry.id
        );

        self.push(entry.clone());
        Record::Entry(entry)
    }

    /// Removes the entry at index `from`, and all that follow it.
    pub fn truncate(&mut self, from: Index) -> Record {
        let position = match self.position(from) {
            Some(position) if position < self.entries.len() => position,
            _ => panic!(
                "truncation must start inside the log, which begins after {} and ends at {}, but starts at {from}",
                self.base,
                self.last()
            ),
        };
        self.entries.truncate(position);
        self.checksums.truncate(position);
        self.registrations.retain(|index, _| *index < from);

        let last_kept = from - 1;
        self.recovered_index = self.recovered_index.min(last_kept);
        self.durable_index = self.durable_index.min(last_kept);
        for batch in &mut self.pending_batches {
            batch.last_index = batch.last_index.min(last_kept);
        }

        Record::Truncate { from }
    }

    /// Notes that `records` are being written as the next batch, and returns its number. Once that batch is synced,
    /// all entries that are in the log now are durable.
    pub fn start_batch(&mut self, records: &[Record]) -> u64 {
        self.last_batch_number += 1;
        let number = self.last_batch_number;

        let has_only_entries = records.iter().all(|record| matches!(record, Record::Entry(_)));
        if !has_only_entries {
            self.last_metadata_batch_number = number;
        }

        self.pending_batches.push_back(PendingBatch { number, last_index: self.last().index });
        number
    }

    /// Marks all batches up to this one as synced.
    pub fn mark_persisted(&mut self, number: u64) {
        assert!(
            number <= self.last_batch_number,
            "a batch must be written before it is synced, but the last batch is {}, not {number}",
            self.last_batch_number
        );

        while let Some(batch) = self.pending_batches.pop_front_if(|batch| batch.number <= number) {
            self.durable_index = self.durable_index.max(batch.last_index);
        }
    }

    /// Returns true while metadata, such as a vote, is not synced. The node must send no message meanwhile.
    pub fn has_unsynced_metadata(&self) -> bool {
        let Some(oldest_pending) = self.pending_batches.front() else { return false };

        // Batches are synced in order, so the unsynced ones are `oldest_pending` and all after it.
        self.last_metadata_batch_number >= oldest_pending.number
    }

    /// Returns the last index up to which the log is unchanged since startup.
    pub fn recovered_index(&self) -> Index {
        self.recovered_index
    }

    /// Returns the last index that is synced to disk.
    pub fn durable_index(&self) -> Index {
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
            log.durable_index()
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
        assert_eq!([truncated, kept, replaced].map(|log| log.recovered_index()), [3, 5, 2]);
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
            assert_eq!(log.durable_index(), last.index);
            log.mark_persisted(2);
            assert_eq!(log.durable_index(), log.last().index);
        }
    }

    #[test]
    #[should_panic(expected = "a log must have no gaps, and its terms must not decrease, but 2@1 would follow 0@0")]
    fn gap_panics_with_the_invariant() {
        Log::default().append(Entry { id: EntryId::new(2, 1), command: Command::Noop });
    }
}
