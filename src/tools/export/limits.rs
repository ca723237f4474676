//! Tells in advance which lists a new cluster would refuse, by writing them to a state machine of its own.

use std::sync::Arc;

use crate::store::{Applied, KvStore};
use crate::types::{ClusterId, Command, DiskRegistration, Entry, EntryId, KeyWrite, WriteKind};

pub(super) struct TrialStore(KvStore);

impl TrialStore {
    pub(super) fn new() -> TrialStore {
        // Some limits apply only after the entry that sets the cluster id.
        let names = DiskRegistration { cluster: Some(ClusterId(0)), ..DiskRegistration::default() };

        let mut store = TrialStore(KvStore::new());
        store.apply(Command::RegisterDisks(Arc::new(names)));
        store
    }

    /// Stores the list, and returns true, unless it exceeds a limit by itself or together with the earlier lists.
    pub(super) fn put(&mut self, key: &Arc<str>, values: &[Arc<str>]) -> bool {
        let write = KeyWrite { kind: WriteKind::Put, key: key.clone(), values: values.to_vec(), legacy_quoting: false };
        let result = self.apply(Command::Write { session: None, write: Arc::new(write) });
        matches!(result, Applied::Ok(_))
    }

    fn apply(&mut self, command: Command) -> Applied {
        let id = EntryId::new(self.0.last_applied() + 1, 1);
        self.0.apply(&Entry { id, command })
    }
}
