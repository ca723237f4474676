//! A node's persistent state (Figure 2), and the records in which the write-ahead log (WAL) stores it.
//!
//! The WAL is a series of files to which records are only ever appended. Even the removal of entries is a record.

use super::command::Entry;
use super::identity::Identity;
use super::ids::{EntryId, Index, NodeId, Term};

/// One change to the persistent state. After a restart, a node replays its records with [`Persistent::apply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// `currentTerm` and `votedFor`. They share one record, because a crash between two separate records could allow a
    /// second vote in a term (§5.2).
    Vote { term: Term, voted_for: Option<NodeId> },
    /// Appends an entry to the log.
    Entry(Entry),
    /// Removes the entries from index `from` onward, because they conflict with the leader's (§5.3).
    Truncate { from: Index },
    /// Replaces the identity.
    Identity(Identity),
    /// The first record of a new WAL file. The file continues the Raft log after entry `id`, and `checksum` covers
    /// all entries up to that one.
    ///
    /// A snapshot that ends at `id` can then replace the older files. So that nothing else is lost with them, the term,
    /// the vote, the identity and the entries after `id` are written again, in the same write as this record.
    Base { id: EntryId, checksum: u32 },
}

/// The metadata of a snapshot. A snapshot is stored as text, which is identical on all nodes for a given `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last entry in the snapshot: `lastIncludedIndex` and `lastIncludedTerm` in Figure 13.
    pub last: EntryId,
    /// The running checksum of the log entries up to and including `last`. It shows whether two logs match.
    pub checksum: u32,
    /// The length of the snapshot's text, in bytes.
    pub bytes: u64,
    /// The CRC-32 of the snapshot's text. It shows whether a copy of the snapshot is intact.
    pub crc: u32,
}

/// The persistent state, as recovered from disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Persistent {
    pub current_term: Term,
    pub voted_for: Option<NodeId>,
    /// The last entry in the snapshot, or [`EntryId::ZERO`] if there is no snapshot.
    pub base: EntryId,
    /// The running checksum of the log up to and including `base`.
    pub base_checksum: u32,
    /// The entries after `base`.
    pub entries: Vec<Entry>,
    /// The cluster id, and the id of each node's data directory ("disk"), as recorded by the committed entries. A node
    /// that returns with a different id has lost its data, and is not trusted.
    pub identity: Identity,
}

impl Persistent {
    /// Returns the id of the last entry, or `base` if there are no entries after it.
    pub fn last(&self) -> EntryId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// Returns the entry at `index`, or `None` if it is compacted or does not exist.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        let first_index = self.base.index + 1;
        let position = index.checked_sub(first_index)?;
        self.entries.get(position as usize)
    }

    /// Returns true if `id` is in the log, or is the last entry in the snapshot.
    pub fn has(&self, id: EntryId) -> bool {
        id == self.base || self.entry(id.index).is_some_and(|entry| entry.id == id)
    }

    /// Discards the entries up to and including `id`, which a snapshot now covers. `checksum` covers the same entries.
    pub fn compact(&mut self, id: EntryId, checksum: u32) {
        assert!(self.has(id), "a snapshot must end inside the log ({}..{}), but ends at {id}", self.base, self.last());

        let covered_count = self.count_through(id.index);
        self.entries.drain(..covered_count);
        self.base = id;
        self.base_checksum = checksum;
    }

    /// Returns how many of `entries` have an index up to and including `index`, which must be in the log or at `base`.
    fn count_through(&self, index: Index) -> usize {
        (index - self.base.index) as usize
    }

    /// Applies a record. Returns an error if it is inconsistent with the earlier records.
    pub fn apply(&mut self, record: Record) -> Result<(), String> {
        match record {
            Record::Vote { term, voted_for } => self.apply_vote(term, voted_for),
            Record::Entry(entry) => self.apply_entry(entry),
            Record::Truncate { from } => self.apply_truncate(from),
            Record::Identity(identity) => self.apply_identity(identity),
            Record::Base { id, checksum } => self.apply_base(id, checksum),
        }
    }

    fn apply_vote(&mut self, term: Term, voted_for: Option<NodeId>) -> Result<(), String> {
        if term < self.current_term {
            return Err(format!("term {term} after term {}", self.current_term));
        }

        let has_voted_in_term = term == self.current_term && self.voted_for.is_some();
        if has_voted_in_term && voted_for != self.voted_for {
            return Err(format!("a second vote in term {term}"));
        }

        self.current_term = term;
        self.voted_for = voted_for;
        Ok(())
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<(), String> {
        // An entry must directly follow the last one. Terms in a log never decrease, and never exceed the current term.
        let last = self.last();
        let next_index = last.index + 1;
        let allowed_terms = last.term..=self.current_term;
        if entry.id.index != next_index || !allowed_terms.contains(&entry.id.term) {
            let terms = format!("a term from {} to {}", last.term, self.current_term);
            return Err(format!("expected index {next_index} with {terms}, found {}", entry.id));
        }

        self.entries.push(entry);
        Ok(())
    }

    fn apply_truncate(&mut self, from: Index) -> Result<(), String> {
        let base = self.base.index;
        let last = self.last().index;
        let is_in_log = base < from && from <= last;
        if !is_in_log {
            return Err(format!("cannot truncate at index {from}: the log starts after {base} and ends at {last}"));
        }

        let kept_count = self.count_through(from - 1);
        self.entries.truncate(kept_count);
        Ok(())
    }

    fn apply_identity(&mut self, identity: Identity) -> Result<(), String> {
        // Once set, the cluster id never changes.
        if let (Some(old_id), Some(new_id)) = (self.identity.cluster, identity.cluster)
            && old_id != new_id
        {
            return Err(format!("expected cluster {old_id}, found cluster {new_id}"));
        }

        self.identity = identity;
        Ok(())
    }

    fn apply_base(&mut self, id: EntryId, checksum: u32) -> Result<(), String> {
        if self.has(id) {
            // Example: the log has entries 1 to 9, and `id` is at index 6. Drop 7 to 9, because the next records repeat
            // them. Keep 1 to 6, because the node may have crashed before it finished writing their snapshot.
            let kept_count = self.count_through(id.index);
            self.entries.truncate(kept_count);
            return Ok(());
        }

        // A snapshot never moves backward, and the entry at which it ends never changes.
        if id.index <= self.base.index {
            return Err(format!("expected a snapshot that is newer than {}, found {id}", self.base));
        }

        // The log does not contain `id`, so the snapshot replaces the whole log. Either the older files are already
        // deleted, or the snapshot came from a leader.
        self.entries.clear();
        self.base = id;
        self.base_checksum = checksum;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Command;

    #[test]
    fn inconsistent_records_are_rejected() {
        let entry = |index, term| Record::Entry(Entry { id: EntryId::new(index, term), command: Command::Noop });
        let base = |index, term| Record::Base { id: EntryId::new(index, term), checksum: 7 };
        let vote = |term, node| Record::Vote { term, voted_for: Some(NodeId(node)) };
        let mut state = Persistent { current_term: 2, ..Persistent::default() };
        assert_eq!(state.apply(base(5, 2)), Ok(()));
        for invalid in [
            // A snapshot never moves backward, and its entries are committed, so they cannot change.
            base(4, 2),
            base(5, 1),
            entry(5, 2),
            entry(7, 2),
            entry(6, 1),
            entry(6, 3),
            Record::Truncate { from: 5 },
            Record::Truncate { from: 6 },
            vote(1, 1),
        ] {
            let mut persistent = state.clone();
            assert!(persistent.apply(invalid.clone()).is_err(), "{invalid:?}");
            assert_eq!(persistent, state);
        }
        assert_eq!(state.apply(vote(2, 1)), Ok(()));
        assert!(state.apply(vote(2, 3)).is_err());
        assert_eq!(state.apply(base(5, 2)), Ok(()), "a repeated base is accepted");
    }
}
