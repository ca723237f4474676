//! Lists what a power loss can leave on a disk, each outcome as an [`Image`] of all files.
//!
//! An *inode* is a file or directory, apart from its name. Each has a *durable* version, as of its last sync, and a
//! *cached* one, with the changes since then. A file consists of bytes, and a directory of names that refer to inodes.
//! So a new file is safe only after a sync of both the file and its directory.
//!
//! A power loss may undo each unsynced change on its own. If the files `a` and `b` were added to a directory since its
//! last sync, it can afterwards have neither, only `a`, only `b`, or both.

use std::collections::{BTreeMap, BTreeSet};

use super::image::Image;

/// The numbers of the device and the inode.
pub type InodeId = (u64, u64);

/// The contents of a directory.
type Names = BTreeMap<String, InodeId>;

#[derive(Clone, Default)]
pub struct Versions<T> {
    pub durable: T,
    pub cached: T,
}

#[derive(Clone)]
pub enum Inode {
    File(Versions<Vec<u8>>),
    Directory(Versions<Names>),
}

impl Inode {
    pub fn sync(&mut self) {
        match self {
            Inode::File(versions) => versions.durable = versions.cached.clone(),
            Inode::Directory(versions) => versions.durable = versions.cached.clone(),
        }
    }
}

/// The state of the disk and the page cache at one moment.
#[derive(Clone)]
pub struct Moment {
    pub root: InodeId,
    pub inodes: BTreeMap<InodeId, Inode>,
}

impl Moment {
    /// Returns every image that a power loss at this moment can leave.
    pub fn cut_power(&self) -> BTreeSet<Image> {
        self.images(self.root)
    }

    fn images(&self, id: InodeId) -> BTreeSet<Image> {
        match &self.inodes[&id] {
            Inode::File(versions) => file_images(&versions.durable, &versions.cached),
            Inode::Directory(versions) => self.directory_images(versions),
        }
    }

    /// Returns every combination of one outcome per name.
    fn directory_images(&self, versions: &Versions<Names>) -> BTreeSet<Image> {
        let all_names: BTreeSet<&String> = versions.durable.keys().chain(versions.cached.keys()).collect();

        // `directories` holds every combination for the names so far. Each name multiplies them by its outcomes.
        let mut directories = vec![BTreeMap::new()];
        for name in all_names {
            let mut extended = Vec::new();
            for outcome in self.outcomes_of_name(name, versions) {
                for mut directory in directories.iter().cloned() {
                    if let Some(image) = &outcome {
                        directory.insert(name.clone(), image.clone());
                    }
                    extended.push(directory);
                }
            }
            directories = extended;
        }
        directories.into_iter().map(Image::Directory).collect()
    }

    /// Returns what `name` can refer to after a power loss. `None` means that the name is missing.
    fn outcomes_of_name(&self, name: &str, versions: &Versions<Names>) -> Vec<Option<Image>> {
        // The two differ if the name was created, deleted, or replaced by a rename. Otherwise the set has one element.
        let inode_ids = BTreeSet::from([versions.durable.get(name), versions.cached.get(name)]);

        let mut outcomes = Vec::new();
        for inode_id in inode_ids {
            match inode_id {
                Some(id) => outcomes.extend(self.images(*id).into_iter().map(Some)),
                None => outcomes.push(None),
            }
        }
        outcomes
    }
}

/// Returns both versions of a file, and three ways in which only part of the change can reach the disk:
///
/// ```text
///                   durable  cached  result
/// only_first_half   ab       abCDEF  abCD
/// only_second_half  ab       abCDEF  ab00EF   (0 is a NUL, as in any part of a file that was never written)
/// not_truncated     abcdef   aB      aBcdef
/// ```
fn file_images(durable: &[u8], cached: &[u8]) -> BTreeSet<Image> {
    let change_start = durable.iter().zip(cached).take_while(|(a, b)| a == b).count();
    let change_middle = change_start.midpoint(cached.len());

    let only_first_half = cached[..change_middle].to_vec();
    let mut only_second_half = cached.to_vec();
    only_second_half[change_start..change_middle].fill(0);

    // If the file has become shorter, its new bytes may reach the disk without its new length.
    let removed_tail = durable.get(cached.len()..).unwrap_or_default();
    let not_truncated = [cached, removed_tail].concat();

    [durable.to_vec(), cached.to_vec(), only_first_half, only_second_half, not_truncated].map(Image::File).into()
}
