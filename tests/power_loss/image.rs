//! Holds a directory tree in memory, so that a test can compare the outcomes of power losses, and start a node on each.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::disk::log_text::trim_trailing_nuls;
use crate::test_util::visible_entries;

/// Only this much of a file is read. A node extends its log file in advance, so up to 4 MiB of NULs follow the text.
const MAX_FILE_BYTES: usize = 4096;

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

    /// Returns whether any file contains `text`.
    pub fn has_text(&self, text: &str) -> bool {
        match self {
            Image::File(bytes) => String::from_utf8_lossy(bytes).contains(text),
            Image::Directory(children) => children.values().any(|child| child.has_text(text)),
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

/// Returns the name and path of each entry of a directory.
///
/// Omits two files of a node: `lock`, and `committed` (its saved commit index) while that is empty. They make no
/// difference to recovery, but each would double the number of images that a power loss can leave.
pub fn directory_entries(dir: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    let entries = visible_entries(dir).map(|entry| (entry.file_name().into_string().unwrap(), entry.path()));
    entries.filter(|(name, path)| {
        let is_empty_committed_file = name == "committed" && path.metadata().unwrap().len() == 0;
        name != "lock" && !is_empty_committed_file
    })
}

/// Returns the contents of the file without its trailing NULs.
pub fn read_bytes(file: &File) -> Vec<u8> {
    let mut buffer = [0; MAX_FILE_BYTES];
    let len = file.read_at(&mut buffer, 0).unwrap();
    let bytes = trim_trailing_nuls(&buffer[..len]);
    assert!(bytes.len() < MAX_FILE_BYTES, "the file is too large for the model");
    bytes.to_vec()
}
