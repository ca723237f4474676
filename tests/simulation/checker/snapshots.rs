//! Checks that each snapshot equals the state after a prefix of the committed log.
//!
//! The checker applies that prefix to a state machine (a `KvStore`), and encodes a snapshot of its own. It then
//! compares the metadata of the two snapshots, which includes the file's size and checksum.

use std::collections::BTreeMap;
use std::io;

use crate::store::{KvStore, snapshot};
use crate::types::checksum::chain_entry;
use crate::types::{Entry, Index, NodeId, SnapshotMeta};

use super::{CheckResult, fail};

#[derive(Default)]
pub struct SnapshotChecker {
    /// The correct snapshot for each last index that was checked so far.
    expected_by_index: BTreeMap<Index, SnapshotMeta>,
    /// A cache of the state after the most recently replayed prefix of the log.
    store: KvStore,
    /// The checksum of the entries that `store` has applied. `chain_entry` extends it by one entry.
    checksum: u32,
}

impl SnapshotChecker {
    pub fn check(&mut self, node: NodeId, meta: SnapshotMeta, committed_log: &[Entry]) -> CheckResult {
        let index = meta.last.index;
        let is_committed = committed_log.get(index as usize - 1).is_some_and(|entry| entry.id == meta.last);
        if !is_committed {
            return fail("snapshots", format!("{node} has a snapshot through {}, which is not committed", meta.last));
        }

        if !self.expected_by_index.contains_key(&index) {
            self.replay_up_to(index, committed_log);
            // Only the metadata is needed, so discard the encoded bytes.
            match snapshot::write(&self.store, meta.last, self.checksum, &mut io::sink()) {
                Ok(own_meta) => self.expected_by_index.insert(index, own_meta),
                Err(error) => return fail("snapshots", format!("cannot encode the expected snapshot: {error}")),
            };
        }

        let expected = self.expected_by_index[&index];
        if expected != meta {
            return fail("snapshots", format!("{node} has {meta:?}, but the committed log gives {expected:?}"));
        }
        Ok(())
    }

    /// Brings `store` and `checksum` to their state at `index`. Starts over if they are already past it.
    fn replay_up_to(&mut self, index: Index, committed_log: &[Entry]) {
        if self.store.last_applied() > index {
            self.store = KvStore::new();
            self.checksum = 0;
        }

        for entry in &committed_log[self.store.last_applied() as usize..index as usize] {
            self.store.apply(entry);
            self.checksum = chain_entry(self.checksum, entry);
        }
    }
}
