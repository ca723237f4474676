//! The result of a power loss, and the check that a node recovers from it.
//!
//! A [`Crash`] has an *image*, which is the files on the disk after the power loss, and the states that the node may
//! recover from them. States are compared by their *summary*, which is one line of text.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use super::disk::Image;
use crate::disk::files_tests::names;
use crate::disk::log_text::checksum_up_to;
use crate::disk::tests::{CLUSTER_SIZE, NODE, TempDir};
use crate::disk::{DiskError, Opened, open, sync};
use crate::store::{Store, snapshot};
use crate::types::Persistent;

/// The data directory within an image. It has two levels, so that a new node must create and sync a parent too.
pub const DATA_DIR: &str = "new/data";

/// Takes the place of a [`summary`] for a directory that has no log yet.
const NEW_DISK: &str = "a new disk";

/// Describes a node's state, regardless of how much of the log is in a snapshot. `store` is the state machine of that
/// snapshot.
pub fn summary(state: &Persistent, store: &Store) -> String {
    let Persistent { current_term, voted_for, identity, entries, .. } = state;
    let last = state.last();
    let sum = checksum_up_to(state, None, last);

    // Apply the whole log, so that it does not matter where the snapshot ends.
    let mut store = store.clone();
    for entry in entries {
        _ = store.apply(entry);
    }
    let crc = snapshot::write(&store, last, sum, &mut io::sink()).unwrap().crc;

    format!("term {current_term}, vote {voted_for:?}, log through {last} sum={sum:08x}, store {crc:08x}, {identity:?}")
}

/// The files that a power loss has left, and what the node had promised until then.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Crash {
    pub image: Image,
    /// The summaries of the states that recovery may find.
    pub allowed: BTreeSet<String>,
}

impl Crash {
    /// Returns a disk on which no node has run yet.
    pub fn empty() -> Crash {
        let allowed = [NEW_DISK.to_owned(), summary(&Persistent::default(), &Store::new())].into();
        Crash { image: Image::Directory(BTreeMap::new()), allowed }
    }

    /// Returns a disk with these files in its data directory. It must keep the state that they have now.
    pub fn with_files(files: &Image) -> Crash {
        let dir = TempDir::new();
        files.write(&dir.0.join(DATA_DIR));
        let image = Image::read(&dir.0);
        let opened = open_without_syncs(&dir.0.join(DATA_DIR)).unwrap();
        Crash { image, allowed: [summary(&opened.persistent, &opened.store)].into() }
    }

    /// Asserts that the image opens with an allowed state, that every removed file is reported, and that nothing is
    /// left to repair. Returns whether this startup has repaired anything.
    pub fn assert_recovers(&self) -> bool {
        let root = TempDir::new();
        self.image.write(&root.0);
        let dir = root.0.join(DATA_DIR);
        let names_before = if dir.exists() { names(&dir) } else { BTreeSet::new() };

        let repairs = self.assert_opens_with_allowed_state(&dir);
        let names_after = names(&dir);
        let mut removed_names = names_before.difference(&names_after);
        assert!(removed_names.all(|name| repairs.contains(name)), "{repairs}, in {self:#?}");
        assert!(!names_after.iter().any(|name| name.ends_with(".tmp")), "{names_after:?} are left of {self:#?}");
        if repairs.is_empty() {
            return false;
        }

        let second_repairs = self.assert_opens_with_allowed_state(&dir);
        assert!(second_repairs.is_empty(), "the second startup repairs {self:#?} again");
        true
    }

    /// Returns the notes in which the startup reports its repairs to the operator.
    fn assert_opens_with_allowed_state(&self, dir: &Path) -> String {
        let opened = open_without_syncs(dir).unwrap_or_else(|error| panic!("{error}, in {self:#?}"));
        let state = if opened.new_disk { NEW_DISK.to_owned() } else { summary(&opened.persistent, &opened.store) };
        assert!(self.allowed.contains(&state), "recovered {state} from {self:#?}");

        // The file `committed` names the last entry that the node knew to be committed.
        let is_commit_in_log = opened.committed.is_none_or(|end| opened.persistent.has(end.last));
        assert!(is_commit_in_log, "the file `committed` is ahead of the log in {self:#?}");
        opened.notes.join("\n")
    }
}

fn open_without_syncs(dir: &Path) -> Result<Opened, DiskError> {
    sync::with_mock(|_| Ok(()), || open(dir, NODE, CLUSTER_SIZE))
}
