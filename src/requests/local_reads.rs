//! Serves *local reads*, which a node answers from its own copy of the data, in any role and without a majority.
//!
//! A local read should not go back in time when the node restarts. For example, a node has a snapshot up to index 100,
//! and has noted on disk that 120 is committed. After a restart, its commit index and its store stay at 100 until a
//! leader sends the commit index. Meanwhile, local reads use a copy of the store, to which entries 101 to 120 are
//! applied. The store itself advances only with the commit index, so nothing else is affected.

use std::time::Duration;

use super::queries::{self, Lines};
use crate::raft::Raft;
use crate::raft::ready::LocalReadError;
use crate::store::KvStore;
use crate::wire::client::{Answer, Request};

/// The state for serving `local` reads.
#[derive(Default)]
pub struct LocalReads {
    /// A copy that is ahead of the store, created on demand. It is cheap, because the two share their data.
    store_copy: Option<KvStore>,
}

impl LocalReads {
    /// Returns one page of the response to a local `log`, `get` or `keys` request. `since_contact` is the time since
    /// the last contact with a leader or, on a leader, with a majority.
    pub fn page(&mut self, request: &Request, raft: &Raft, store: &KvStore, since_contact: Option<Duration>) -> Lines {
        if let Some(error) = raft.local_read_error() {
            return queries::single_line(refusal_for(error));
        }
        if store.last_applied() >= raft.known_committed() {
            return queries::page(request, store, since_contact);
        }

        // The store is behind, so read from a copy. Keep the existing copy only if it is still ahead of the store.
        let outdated_copy = self.take_outdated(store);
        drop(outdated_copy);
        let store_copy = self.store_copy.get_or_insert_with(|| store.clone());

        for entry in raft.committed_after(store_copy.last_applied()) {
            store_copy.apply(entry);
        }
        queries::page(request, store_copy, since_contact)
    }

    /// Removes and returns the copy if the store has caught up with it. Freeing a large copy takes time, so the caller
    /// may want to do that on another thread.
    pub fn take_outdated(&mut self, store: &KvStore) -> Option<KvStore> {
        self.store_copy.take_if(|store_copy| store_copy.last_applied() <= store.last_applied())
    }
}

fn refusal_for(error: LocalReadError) -> Answer {
    match error {
        LocalReadError::UntrustedDisk => Answer::not_ready("the cluster does not trust its disk"),
        LocalReadError::CommitUnknown => Answer::not_ready("it does not know yet which entries are committed"),
        LocalReadError::MissingEntry(id) => Answer::not_ready(&format!("it is missing committed entry {id}")),
    }
}
