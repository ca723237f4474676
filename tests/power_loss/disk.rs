//! Finds out which writes a power loss could undo. The real files cannot tell, because a write is visible at once, even
//! if it has only reached the page cache in memory.
//!
//! So the code under test works on real files in a temporary directory, but a [`Model`] replaces its syncs:
//!
//! ```text
//! let disk = Disk::new(&image);                  // an `Image` is a directory tree in memory
//! let (result, moments) = disk.run(operation);   // one `Moment` for each sync in `operation`
//! let images = moments[0].cut_power();           // all that a power loss just before the first sync can leave
//! ```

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

        disk.model.borrow_mut().scan_files();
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
        let mut model = self.model.borrow_mut();
        let root = model.scan_files();
        Moment { root, inodes: model.inodes.clone() }
    }

    /// Runs `operation`. Also returns the moment just before each of its syncs, because the most data is unsynced then.
    pub fn run<T>(&self, operation: impl FnOnce() -> T) -> (T, Vec<Moment>) {
        let model = self.model.clone();
        let fake_sync = move |file: &File| model.borrow_mut().sync(file);
        let result = sync::with_mock(fake_sync, operation);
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

/// Keeps two versions of each [`Inode`] (file or directory) below `dir`. These are the cached and the durable version
/// (`moment.rs`).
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
    /// Adds the new files to `inodes`, and updates all cached versions. Returns the id of the top directory.
    fn scan_files(&mut self) -> InodeId {
        self.scan(&self.dir.0.clone())
    }

    /// Updates the cached versions at and below `path`. The durable version of a new inode is empty.
    fn scan(&mut self, path: &Path) -> InodeId {
        let file = File::open(path).unwrap();
        let metadata = file.metadata().unwrap();
        let id = id_of(&metadata);

        let mut inode = match self.inodes.remove(&id) {
            Some(known_inode) => known_inode,
            None if metadata.is_dir() => Inode::Directory(Versions::default()),
            None => Inode::File(Versions::default()),
        };
        match &mut inode {
            Inode::File(versions) => versions.cached = read_bytes(&file),
            Inode::Directory(versions) => {
                versions.cached.clear();
                for (name, child_path) in directory_entries(path) {
                    let child_id = self.scan(&child_path);
                    versions.cached.insert(name, child_id);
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
        let id = id_of(&metadata);
        let root = self.scan_files();

        // The code under test also syncs the directories above the temporary one, which the model does not contain.
        if !self.inodes.contains_key(&id) {
            return Ok(());
        }
        self.moments.push(Moment { root, inodes: self.inodes.clone() });
        self.sync_count += 1;

        // When a sync fails, Linux gives up on the file's data: a later sync succeeds without writing that data. The
        // model marks such a file with a modification time of zero, so that the next write removes the mark.
        if self.failing_sync == Some(self.sync_count) {
            file.set_modified(UNIX_EPOCH).unwrap();
            return Err(io::Error::other("injected error"));
        }

        // The model ignores the mark on a directory, so a second sync repairs a directory.
        let is_marked_file = !metadata.is_dir() && metadata.modified().unwrap() == UNIX_EPOCH;
        if !is_marked_file {
            self.inodes.get_mut(&id).unwrap().sync();
        }
        Ok(())
    }
}

fn id_of(metadata: &Metadata) -> InodeId {
    (metadata.dev(), metadata.ino())
}
