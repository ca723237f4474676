//! A model of a disk that can lose power.
//!
//! The code under test works on real files in a temporary directory, but the model replaces its syncs. It keeps two
//! versions of each inode: the *cached* one, which the real file has now, and the *durable* one, as of its last sync.
//! For a file, that is its bytes. For a directory, it is its names, so a new or renamed file needs a sync of both.
//!
//! A power loss leaves an [`Image`], in which each name has either version, independently of all others. Each file has
//! either version too, or a torn mix of them. `fsync` and `fdatasync` have the same effect.
//!
//! A test runs its code inside [`Disk::run`], which returns a [`Moment`] for each sync. [`Moment::cut_power`] then
//! lists the possible images.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use crate::disk::log_text::trim_trailing_nuls;
use crate::disk::sync;
use crate::disk::tests::TempDir;
use crate::test_util::visible_entries;

/// The model reads only this much of a file, because a log file ends in up to 4 MiB of NULs.
const MAX_FILE_BYTES: usize = 4096;

/// A temporary directory on the modelled disk.
pub struct Disk(Rc<RefCell<Model>>);

impl Disk {
    /// Creates a disk on which `image` is durable.
    pub fn new(image: &Image) -> Disk {
        let disk = Disk::unsynced(image);

        // Let the model discover the files, and then sync them all.
        disk.now();
        for inode in disk.0.borrow_mut().inodes.values_mut() {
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
        Disk(Rc::new(RefCell::new(model)))
    }

    pub fn path(&self) -> PathBuf {
        self.0.borrow().dir.0.clone()
    }

    pub fn now(&self) -> Moment {
        self.0.borrow_mut().now()
    }

    /// Runs `operation`. Also returns the moment before each of its syncs, when the most can be lost.
    pub fn run<T>(&self, operation: impl FnOnce() -> T) -> (T, Vec<Moment>) {
        let model = self.0.clone();
        let result = sync::with_mock(move |file| model.borrow_mut().sync(file), operation);
        let moments = std::mem::take(&mut self.0.borrow_mut().moments);
        (result, moments)
    }

    pub fn sync_count(&self) -> usize {
        self.0.borrow().sync_count
    }

    /// Makes one sync fail. The first sync on this disk has number 1.
    pub fn fail_sync(&self, number: usize) {
        self.0.borrow_mut().failing_sync = Some(number);
    }
}

/// The contents of a file, or of a directory with everything below it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Image {
    File(Vec<u8>),
    Directory(BTreeMap<String, Image>),
}

impl Image {
    /// Reads a real file or directory.
    pub fn read(path: &Path) -> Image {
        if path.is_dir() {
            Image::Directory(directory_entries(path).map(|(name, path)| (name, Image::read(&path))).collect())
        } else {
            Image::File(read_bytes(&File::open(path).unwrap()))
        }
    }

    /// Creates real files and directories.
    pub fn write(&self, path: &Path) {
        match self {
            Image::File(bytes) => fs::write(path, bytes).unwrap(),
            Image::Directory(children) => {
                fs::create_dir_all(path).unwrap();
                for (name, child) in children {
                    child.write(&path.join(name));
                }
            }
        }
    }
}

impl std::fmt::Debug for Image {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Image::File(bytes) => String::from_utf8_lossy(bytes).fmt(f),
            Image::Directory(children) => children.fmt(f),
        }
    }
}

/// Returns the name and path of each entry of a directory. Omits `lock` and an empty `committed`, which make no
/// difference to recovery, and would each double the number of images.
fn directory_entries(dir: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    let entries = visible_entries(dir).map(|entry| (entry.file_name().into_string().unwrap(), entry.path()));
    entries.filter(|(name, path)| {
        let is_empty_committed_file = name == "committed" && path.metadata().unwrap().len() == 0;
        name != "lock" && !is_empty_committed_file
    })
}

fn read_bytes(file: &File) -> Vec<u8> {
    let mut buffer = [0; MAX_FILE_BYTES];
    let len = file.read_at(&mut buffer, 0).unwrap();
    let bytes = trim_trailing_nuls(&buffer[..len]);
    assert!(bytes.len() < MAX_FILE_BYTES, "the file is too large for the model");
    bytes.to_vec()
}

/// The numbers of the device and the inode.
type InodeId = (u64, u64);

fn id_of(metadata: &Metadata) -> InodeId {
    (metadata.dev(), metadata.ino())
}

#[derive(Clone, Default)]
struct Versions<T> {
    durable: T,
    cached: T,
}

#[derive(Clone)]
enum Inode {
    File(Versions<Vec<u8>>),
    Directory(Versions<BTreeMap<String, InodeId>>),
}

impl Inode {
    fn sync(&mut self) {
        match self {
            Inode::File(bytes) => bytes.durable = bytes.cached.clone(),
            Inode::Directory(names) => names.durable = names.cached.clone(),
        }
    }
}

/// The state of the disk and the page cache at one moment.
#[derive(Clone)]
pub struct Moment {
    root: InodeId,
    inodes: BTreeMap<InodeId, Inode>,
}

impl Moment {
    /// Returns every image that a power loss at this moment can leave.
    pub fn cut_power(&self) -> BTreeSet<Image> {
        self.images(self.root)
    }

    fn images(&self, id: InodeId) -> BTreeSet<Image> {
        match &self.inodes[&id] {
            Inode::File(bytes) => file_images(&bytes.durable, &bytes.cached),
            Inode::Directory(names) => self.directory_images(&names.durable, &names.cached),
        }
    }

    /// Returns all combinations of the images of the entries. A name that only one version has may also be missing.
    fn directory_images(&self, old: &BTreeMap<String, InodeId>, new: &BTreeMap<String, InodeId>) -> BTreeSet<Image> {
        let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();

        // `directories` holds every combination for the names so far. Each name multiplies them by its possibilities.
        let mut directories = vec![BTreeMap::new()];
        for name in names {
            let may_be_missing = !old.contains_key(name) || !new.contains_key(name);
            let mut extended = if may_be_missing { directories.clone() } else { Vec::new() };

            // After a rename, the two versions of a name can refer to different inodes.
            let inode_ids: BTreeSet<&InodeId> = [old.get(name), new.get(name)].into_iter().flatten().collect();
            for child in inode_ids.into_iter().flat_map(|id| self.images(*id)) {
                for mut directory in directories.iter().cloned() {
                    directory.insert(name.clone(), child.clone());
                    extended.push(directory);
                }
            }
            directories = extended;
        }
        directories.into_iter().map(Image::Directory).collect()
    }
}

/// Returns both versions of a file, and three ways in which the change from `old` to `new` can be torn.
fn file_images(old: &[u8], new: &[u8]) -> BTreeSet<Image> {
    // The changed part of the file begins at `start`. Only its first or its second half may have reached the disk.
    let start = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let middle = start.midpoint(new.len());
    let only_first_half = new[..middle].to_vec();
    let only_second_half = [&new[..start], &vec![0; middle - start], &new[middle..]].concat();

    // The file has become shorter, but only its new bytes have reached the disk, and not its new length.
    let old_tail = old.get(new.len()..).unwrap_or_default();
    let not_truncated = [new, old_tail].concat();

    [old.to_vec(), new.to_vec(), only_first_half, only_second_half, not_truncated].map(Image::File).into()
}

/// Follows the real files below a directory.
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
    fn now(&mut self) -> Moment {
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

    /// Takes the place of a real sync.
    ///
    /// After a failed sync, Linux marks a file's pages as clean, so no later sync writes them unless they change again.
    /// The model marks such a file with a modification time of zero, which the next write replaces.
    fn sync(&mut self, file: &File) -> io::Result<()> {
        let metadata = file.metadata().unwrap();
        let moment = self.now();

        // The ancestors of the temporary directory are not modelled.
        let Some(inode) = self.inodes.get_mut(&id_of(&metadata)) else { return Ok(()) };
        self.moments.push(moment);
        self.sync_count += 1;

        if self.failing_sync == Some(self.sync_count) {
            file.set_modified(UNIX_EPOCH).unwrap();
            return Err(io::Error::other("injected error"));
        }

        let is_unchanged_since_failed_sync = !metadata.is_dir() && metadata.modified().unwrap() == UNIX_EPOCH;
        if !is_unchanged_since_failed_sync {
            inode.sync();
        }
        Ok(())
    }
}
