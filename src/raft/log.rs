//! The replicated log in memory, and how much of it is on disk.

use std::collections::VecDeque;

use crate::trust::DiskEntries;
use crate::types::sum::chain_entry;
use crate::types::{Command, Entry, EntryId, Index, Persistent, Record, Term};

/// The log: the entries after the snapshot. Each method that changes it also returns the record for the disk, so memory
/// and disk cannot differ.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The snapshot holds everything through here (§7), and all of it is committed. Zero without a snapshot.
    base: EntryId,
    base_checksum: u32,
    entries: VecDeque<Entry>,
    /// `sums[i]` is the running checksum through `entries[i]`.
    checksums: VecDeque<u32>,
    /// The few entries that name disks or readmit a node.
    disk_entries: DiskEntries,
    /// The entries up to this index, as they are now, were there when the node started.
    recovered: Index,
    /// All entries up to this index, as they are now, are on disk.
    durable: Index,
    /// Batches under way to the disk, oldest first, each with the last index that it makes durable. A truncation lowers
    /// these indexes too: the acknowledgement of a batch must not vouch for an entry that has replaced the one in it.
    pending: VecDeque<(u64, Index)>,
    /// The numbers of the last batch and of the last vital one; 0: there was none since the start. A vital batch holds
    /// more than entries, and nothing may overtake it.
    last_batch: u64,
    last_metadata_batch: u64,
}

impl Log {
    /// The log as it was read from the disk, all of it synced.
    pub fn recover(persistent: &mut Persistent) -> Log {
        let mut log = Log { base: persistent.base, base_checksum: persistent.base_sum, ..Log::default() };
        std::mem::take(&mut persistent.entries).into_iter().for_each(|entry| log.push(entry));
        log.durable = log.last().index;
        log.recovered = log.durable;
        log
    }

    fn push(&mut self, entry: Entry) {
        self.checksums.push_back(chain_entry(self.sum(self.last().index), &entry));
        if matches!(entry.command, Command::Names(_) | Command::Readmit { .. }) {
            self.disk_entries.insert(entry.id.index, entry.clone());
        }
        self.entries.push_back(entry);
    }

    /// The last entry that only the snapshot holds, or zero.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// The entries after the base that name disks or readmit a node.
    pub fn disk_entries(&self) -> &DiskEntries {
        &self.disk_entries
    }

    /// The last entry's id, or zero.
    pub fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base, |entry| entry.id)
    }

    /// The position in `entries` of the entry at `index`; `None` at the base and before it.
    fn position(&self, index: Index) -> Option<usize> {
        Some(index.checked_sub(self.base.index + 1)? as usize)
    }

    /// The id of the entry at `index`, or of the base; `None` after the end and before the base.
    pub fn id(&self, index: Index) -> Option<EntryId> {
        match index == self.base.index {
            true => Some(self.base),
            false => self.entries.get(self.position(index)?).map(|entry| entry.id),
        }
    }

    /// The entry at `index`; `None` after the end, at the base and before it.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.position(index)?)
    }

    /// The running checksum through `index`, which must lie between the base and the end.
    pub fn sum(&self, index: Index) -> u32 {
        self.position(index).map_or(self.base_checksum, |position| self.checksums[position])
    }

    /// Is `id` in the log or its base, with this running checksum?
    pub(super) fn contains(&self, id: EntryId, checksum: u32) -> bool {
        self.id(id.index) == Some(id) && self.sum(id.index) == checksum
    }

    /// The entries from `first` to `last`, both included; empty if `first > last`. All must be after the base.
    pub fn range(&self, first: Index, last: Index) -> impl DoubleEndedIterator<Item = &Entry> + ExactSizeIterator {
        let base = self.base.index;
        assert!(first > base || first > last, "entry {first} is in the snapshot through {}", self.base);
        let positions = if first > last { 0..0 } else { (first - base) as usize - 1..(last - base) as usize };
        self.entries.range(positions)
    }

    /// The first id with the same term as the entry at `index`, as far back as the log goes (§5.3, fast backing up).
    pub fn first_of_term_at(&self, index: Index) -> EntryId {
        let term = self.id(index).map_or(0, |id| id.term);
        let position = self.entries.partition_point(|entry| entry.id.term < term);
        self.entries.get(position).filter(|entry| entry.id.index <= index).map_or(self.base, |entry| entry.id)
    }

    /// The last index with this term, if there is one.
    pub fn last_of_term(&self, term: Term) -> Option<Index> {
        let end = self.entries.partition_point(|entry| entry.id.term <= term);
        self.id(self.base.index + end as Index).filter(|id| id.term == term).map(|id| id.index)
    }

    /// A snapshot holds everything through `last`: those entries go. The caller gets them, because to free many of them
    /// takes time.
    #[must_use]
    pub fn compact(&mut self, last: EntryId) -> VecDeque<Entry> {
        assert_eq!(self.id(last.index), Some(last), "a snapshot of another log");
        self.base_checksum = self.sum(last.index);
        let count = (last.index - self.base.index) as usize;
        // The few entries left move to memory of their own: a burst must not keep its memory for ever.
        let remaining = self.entries.split_off(count);
        self.checksums = self.checksums.split_off(count);
        self.base = last;
        self.disk_entries.retain(|index, _| *index > last.index);
        std::mem::replace(&mut self.entries, remaining)
    }

    /// A leader's snapshot replaces everything through `last`, or, without `keeps_tail`, the whole log (Figure 13,
    /// steps 6 and 7). The entries after `last` are written again, so they do not count as durable before the next
    /// batch is on disk.
    #[must_use]
    pub fn install(&mut self, last: EntryId, checksum: u32, keeps_tail: bool) -> VecDeque<Entry> {
        let removed = if keeps_tail {
            self.compact(last)
        } else {
            self.checksums = VecDeque::new();
            self.disk_entries.clear();
            self.base = last;
            self.recovered = self.recovered.min(last.index);
            std::mem::take(&mut self.entries)
        };
        self.base_checksum = checksum;
        self.durable = last.index;
        self.pending.iter_mut().for_each(|(_, durable)| *durable = last.index);
        removed
    }

    pub fn append(&mut self, entry: Entry) -> Record {
        let last = self.last();
        assert!(entry.id.index == last.index + 1 && entry.id.term >= last.term, "{} after {last}", entry.id);
        self.push(entry.clone());
        Record::Entry(entry)
    }

    /// Removes all entries from `from` on.
    pub fn truncate(&mut self, from: Index) -> Record {
        let position = self.position(from).filter(|position| *position < self.entries.len());
        let position = position.unwrap_or_else(|| panic!("cut from {from} of {}..{}", self.base, self.last()));
        self.entries.truncate(position);
        self.checksums.truncate(position);
        self.disk_entries.retain(|index, _| *index < from);
        self.recovered = self.recovered.min(from - 1);
        self.durable = self.durable.min(from - 1);
        self.pending.iter_mut().for_each(|(_, durable)| *durable = (*durable).min(from - 1));
        Record::Truncate { from }
    }

    /// These records go to the disk as the next batch, which holds everything up to the present end. Returns its
    /// number.
    pub fn start_batch(&mut self, records: &[Record]) -> u64 {
        self.last_batch += 1;
        if !records.iter().all(|record| matches!(record, Record::Entry(_))) {
            self.last_metadata_batch = self.last_batch;
        }
        self.pending.push_back((self.last_batch, self.last().index));
        self.last_batch
    }

    /// All batches up to this one are on disk.
    pub fn persisted(&mut self, batch: u64) {
        assert!(batch <= self.last_batch, "batch {batch} of {}", self.last_batch);
        while let Some((_, last)) = self.pending.pop_front_if(|(number, _)| *number <= batch) {
            self.durable = self.durable.max(last);
        }
    }

    /// Is a batch under way that nothing may overtake?
    pub fn has_unsynced_metadata(&self) -> bool {
        self.pending.front().is_some_and(|(oldest, _)| *oldest <= self.last_metadata_batch)
    }

    /// Everything up to this index was there when the node started.
    pub fn recovered(&self) -> Index {
        self.recovered
    }

    /// Everything up to this index is on disk.
    pub fn durable(&self) -> Index {
        self.durable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the snapshot knows where the term began: the base is as far back as the log goes.
    #[test]
    fn first_of_term_stops_at_the_base() {
        let mut log = Log::default();
        for index in 1..=3 {
            log.append(Entry { id: EntryId::new(index, 1), command: Command::Noop });
        }
        assert_eq!(log.compact(EntryId::new(2, 1)).len(), 2);
        assert_eq!([2, 3].map(|index| log.first_of_term_at(index).index), [2, 3]);
    }

    /// etcd's async_storage_writes_append_aba_race: the end of a write must not vouch for entries that have replaced
    /// its own.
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
            log.persisted(batch);
            log.durable()
        });
        assert_eq!(durable, [1, 1, 2]);
    }

    /// `recovered` covers only entries that were there at the start and have not changed since.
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

    /// Batches from before an installation vouch for no entry after it: those entries are written again.
    #[test]
    fn installed_snapshot_is_durable_with_its_own_batch() {
        for (last, kept) in [(EntryId::new(2, 1), 1), (EntryId::new(2, 2), 0), (EntryId::new(9, 2), 0)] {
            let mut log = Log::default();
            for index in 1..=3 {
                log.append(Entry { id: EntryId::new(index, 1), command: Command::Noop });
            }
            log.start_batch(&[]);
            assert_eq!(log.install(last, 77, kept > 0).len(), 3 - kept);
            log.start_batch(&[]);
            log.persisted(1);
            assert_eq!(log.durable(), last.index);
            log.persisted(2);
            assert_eq!(log.durable(), log.last().index);
        }
    }
}
