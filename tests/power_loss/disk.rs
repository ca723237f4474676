//! Finds out which writes a power loss could undo. The real files cannot tell, because a write is visible at once, even
//! if it has only reached the page cache in memory.
//!
//! The code under test works on real files in a temporary directory, but a [`Model`] replaces its syncs. For each file
//! and directory (each [`Inode`]), the model keeps the *cached* version, which the real one has now, and the *durable*
//! version, as of its last sync. A [`Moment`] is a copy of all these versions.
//!
//! A test runs its code inside [`Disk::run`], which returns a moment for each sync. [`Moment::cut_power`] then lists
//! what a power loss can leave on the disk, each outcome as an [`Image`] of all files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use super::image::{Image, directory_entries, read_bytes};
use super::moment::{Inode, InodeId, Moment, Versions};
use crate::disk::sync;
use crate::disk::tests::TempDir;

/// A temporary directory on the modelled disk.
pub struct Disk {
    model: Rc<RefCell<Model>>,
}

impl Disk {
    /// Creates a disk on which `image` is durable.
    pub fn new(image: &Image) -> Disk {
        let disk = Disk::unsynced(image);

        // Capturing a moment makes the model discover the files. Then sync them all.
        disk.capture_moment();
        for inode in disk.model.borrow_mut().inodes.values_mut() {
            inode.sync();
        }
        disk
    }

    /// Creates a disk on which `image` is only in the page cache, as after `cp -r`.
    pub fn unsynced(image: &Image) -> Disk {
        let dir = TempDir::new();
        image.write(&dir.0);
        let model = Model {
            dir,
            inodes: BTreeMap::new(),
            open_files: BTreeMap::new(),
            moments: Vec::new(),
            sync_count: 0,
            failing_sync: None,
        };
        Disk { model: Rc::new(RefCell::new(model)) }
    }

    pub fn path(&self) -> PathBuf {
        self.model.borrow().dir.0.clone()
    }

    pub fn capture_moment(&self) -> Moment {
        self.model.borrow_mut().capture_moment()
    }

    /// Runs `operation`. Also returns the moment before each of its syncs, when the most can be lost.
    pub fn run<T>(&self, operation: impl FnOnce() -> T) -> (T, Vec<Moment>) {
        let model = self.model.clone();
        let result = sync::with_mock(move |file| model.borrow_mut().sync(file), operation);
        let moments = std::mem::take(&mut self.model.borrow_mut().moments);
        (result, moments)
    }

    pub fn sync_count(&self) -> usize {
        self.model.borrow().sync_count
    }

    /// Makes one sync fail. The first sync on this disk has number 1.
    pub fn fail_sync(&self, number: usize) {
        self.model.borrow_mut().failing_sync = Some(number);
    }
}

/// Keeps the cached and the durable version of everything below `dir`.
struct Model {
    dir: TempDir,
    inodes: BTreeMap<InodeId, Inode>,
    /// Every file and directory seen so far. While it is open, no other file can get its id.
    open_files: BTreeMap<InodeId, File>,
    /// The moment before each sync, since the last call of [`Disk::run`].
    moments: Vec<Moment>,
    sync_count: usize,
    /// The number of the sync that returns an error.
    failing_sync: Option<usize>,
}

impl Model {
    /// Reads all real files again, and returns a copy of their versions.
    fn capture_moment(&mut self) -> Moment {
        let root = self.refresh(&self.dir.0.clone());
        Moment { root, inodes: self.inodes.clone() }
    }

    /// Updates the cached versions at and below `path`. The durable version of a new inode is empty.
    fn refresh(&mut self, path: &Path) -> InodeId {
        let file = File::open(path).unwrap();
        let metadata = file.metadata().unwrap();
        let id = id_of(&metadata);

        let mut inode = match self.inodes.remove(&id) {
            Some(known_inode) => known_inode,
            None if metadata.is_dir() => Inode::Directory(Versions::default()),
            None => Inode::File(Versions::default()),
        };
        match &mut inode {
            Inode::File(bytes) => bytes.cached = read_bytes(&file),
            Inode::Directory(names) => {
                names.cached.clear();
                for (name, child_path) in directory_entries(path) {
                    let child_id = self.refresh(&child_path);
                    names.cached.insert(name, child_id);
                }
            }
        }

        self.inodes.insert(id, inode);
        self.open_files.insert(id, file);
        id
    }

    /// Takes the place of a real sync. `fsync` and `fdatasync` have the same effect here.
    fn sync(&mut self, file: &File) -> io::Result<()> {
        let metadata = file.metadata().unwrap();
        // This comes before the lookup, because it adds `file` to `self.inodes` if the file is new.
        let moment = self.capture_moment();

        // The ancestors of the temporary directory are not modelled.
        let Some(inode) = self.inodes.get_mut(&id_of(&metadata)) else { return Ok(()) };
        self.moments.push(moment);
        self.sync_count += 1;

        if self.failing_sync == Some(self.sync_count) {
            mark_sync_failed(file);
            return Err(io::Error::other("injected error"));
        }

        // Linux gives up on the data of a failed sync. A later sync succeeds without writing it, unless it has changed.
        if !is_unchanged_since_failed_sync(&metadata) {
            inode.sync();
        }
        Ok(())
    }
}

/// Sets the file's modification time to zero. The next write sets it to the current time, and so removes the mark.
fn mark_sync_failed(file: &File) {
    file.set_modified(UNIX_EPOCH).unwrap();
}

fn is_unchanged_since_failed_sync(metadata: &Metadata) -> bool {
    !metadata.is_dir() && metadata.modified().unwrap() == UNIX_EPOCH
}

fn id_of(metadata: &Metadata) -> InodeId {
    (metadata.dev(), metadata.ino())
}
