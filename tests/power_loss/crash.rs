//! The result of a power loss, and the check that a node recovers from it.
//!
//! A [`Crash`] has an image, and the states that the node may recover from it. States are compared by their *summary*,
//! which is one line of text.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;

use super::image::Image;
use crate::disk::files_tests::names;
use crate::disk::log_text::checksum_up_to;
use crate::disk::tests::{CLUSTER_SIZE, NODE, TempDir};
use crate::disk::{DiskError, Opened, open, sync};
use crate::store::{KvStore, snapshot};
use crate::types::Persistent;

/// The data directory within an image. It has two levels, so that a new node must create and sync a parent too.
pub const DATA_DIR: &str = "new/data";

/// Takes the place of a [`summary`] for a directory that has no log yet.
const NEW_DISK: &str = "a new disk";

/// Describes a node's state: its term, vote, log, state machine, and `identity` (the ids of its cluster and of the
/// nodes' disks). `store` is the state machine of the snapshot that precedes the entries of `state`.
pub fn summary(state: &Persistent, store: &KvStore) -> String {
    let Persistent { current_term, voted_for, identity, entries, .. } = state;
    let last = state.last();
    let known_prefix = None;
    let log_sum = checksum_up_to(state, known_prefix, last);

    // Apply the whole log, so that it does not matter where the snapshot ends.
    let mut store = store.clone();
    for entry in entries {
        _ = store.apply(entry);
    }

    // Write a snapshot to nowhere, only to get its checksum.
    let store_sum = snapshot::write(&store, last, log_sum, &mut io::sink()).unwrap().crc;

    format!(
        "term {current_term}, vote {voted_for:?}, log through {last} sum={log_sum:08x}, store {store_sum:08x}, \
         {identity:?}"
    )
}

/// The files that a power loss has left, and what the node had promised until then.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Crash {
    pub image: Image,
    /// The summaries of the states that recovery may find.
    pub allowed: BTreeSet<String>,
}

impl Crash {
    /// Returns a disk on which no node has run yet. If the power fails during the first start, the disk may
    /// still have no log, or already an empty one.
    pub fn empty() -> Crash {
        let allowed = [NEW_DISK.to_owned(), summary(&Persistent::default(), &KvStore::new())].into();
        Crash { image: Image::Directory(BTreeMap::new()), allowed }
    }

    /// Returns a disk with these files in its data directory. The only allowed state is the one in the files.
    pub fn with_files(files: &Image) -> Crash {
        let dir = TempDir::new();
        files.write(&dir.0.join(DATA_DIR));

        // Take the image first, because opening the directory may change its files.
        let image = Image::read(&dir.0);
        let opened = open_without_syncs(&dir.0.join(DATA_DIR)).unwrap();
        Crash { image, allowed: [summary(&opened.persistent, &opened.store)].into() }
    }

    /// Starts a node on the image. Asserts that it recovers an allowed state, that it reports each file that it
    /// removes, and that a second startup has nothing to repair. Returns true if the first startup made repairs.
    pub fn check_recovery(&self) -> bool {
        let root = TempDir::new();
        self.image.write(&root.0);
        let dir = root.0.join(DATA_DIR);
        let names_before = if dir.exists() { names(&dir) } else { BTreeSet::new() };

        let repair_notes = self.start_and_check_state(&dir);
        let names_after = names(&dir);
        for removed_name in names_before.difference(&names_after) {
            let is_reported = repair_notes.contains(removed_name);
            assert!(is_reported, "{repair_notes}, in {self:#?}");
        }
        assert!(!names_after.iter().any(|name| name.ends_with(".tmp")), "{names_after:?} are left of {self:#?}");
        if repair_notes.is_empty() {
            return false;
        }

        let second_notes = self.start_and_check_state(&dir);
        assert!(second_notes.is_empty(), "the second startup repairs {self:#?} again");
        true
    }

    /// Opens `dir`, and asserts that its state is allowed. Returns the text in which the startup reports its repairs.
    fn start_and_check_state(&self, dir: &Path) -> String {
        let opened = open_without_syncs(dir).unwrap_or_else(|error| panic!("{error}, in {self:#?}"));
        let state = if opened.new_disk { NEW_DISK.to_owned() } else { summary(&opened.persistent, &opened.store) };
        assert!(self.allowed.contains(&state), "recovered {state} from {self:#?}");

        // The file `committed` names the last entry that the node knew to be committed.
        if let Some(committed) = opened.committed {
            let is_in_log = opened.persistent.has(committed.last);
            assert!(is_in_log, "the file `committed` is ahead of the log in {self:#?}");
        }
        opened.notes.join("\n")
    }
}

/// Opens a data directory as a starting node does, except that each sync does nothing.
fn open_without_syncs(dir: &Path) -> Result<Opened, DiskError> {
    let skip_sync = |_: &File| Ok(());
    sync::with_mock(skip_sync, || open(dir, NODE, CLUSTER_SIZE))
}
