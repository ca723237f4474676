//! Serves `local` reads, which a node answers in any role and without a majority.
//!
//! After a restart, the store (the state machine) stays at the snapshot until a leader sends its commit index. The node
//! may know from before the restart that later entries are committed, and a local read must see them. It therefore
//! reads from a copy of the store to which those entries are applied. The store itself advances only with the commit
//! index, so snapshots and client sessions are not affected.

use std::time::Duration;

use super::questions::{self, Lines};
use crate::raft::Raft;
use crate::store::Store;
use crate::wire::client::{Answer, Request};

/// The state for serving `local` reads.
#[derive(Default)]
pub struct LocalReads {
    /// A copy that is ahead of the store, created on demand. It shares all strings with the store.
    store_copy: Option<Store>,
}

impl LocalReads {
    /// Returns one page of the response to a local `log`, `get` or `keys` request. `since_contact` is the time since
    /// the last contact with a leader or, on a leader, with a majority.
    pub fn page(&mut self, request: &Request, raft: &Raft, store: &Store, since_contact: Option<Duration>) -> Lines {
        if let Some(reason) = raft.local_read_error() {
            return questions::single_line(Answer::not_ready(&reason));
        }
        if store.last_applied() >= raft.known_committed() {
            return questions::page(request, store, since_contact);
        }

        // The store is behind. Use a copy, which must be made anew if the store has caught up with the old one.
        let outdated_copy = self.take_outdated(store);
        drop(outdated_copy);
        let store_copy = self.store_copy.get_or_insert_with(|| store.clone());

        for entry in raft.committed_after(store_copy.last_applied()) {
            store_copy.apply(entry);
        }
        questions::page(request, store_copy, since_contact)
    }

    /// Removes and returns the copy once the store has caught up. It may be large, so the caller decides where to free
    /// it.
    pub fn take_outdated(&mut self, store: &Store) -> Option<Store> {
        self.store_copy.take_if(|store_copy| store_copy.last_applied() <= store.last_applied())
    }
}
