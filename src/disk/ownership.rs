//! Detects that a running node's files were deleted, moved, replaced or overwritten.
//!
//! Suppose that someone deletes the data directory. Writes to the open log file still succeed, so the node would
//! acknowledge entries that no restart can find. If another node then creates a directory at the same path, this node
//! could even delete that node's files. PostgreSQL rechecks its lock file for the same reason, and SQLite compares
//! inodes (the file system's ids for files).
//!
//! `Wal::check_files` runs the check, with the types in this file.
//!
//! The check misses changes to snapshots and older log files, and edits that keep the log's length. On Windows, it also
//! misses a log that was replaced by a file of the same length.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use super::error::{DiskError, IoContext};
use crate::files::Inode;

/// The file that a running node holds locked. It has no contents, and every startup creates it if it is missing.
pub(super) const LOCK_FILE: &str = "lock";

/// What someone else has done to a file in the data directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileChange {
    DeletedOrMoved,
    /// Its path leads to another file.
    Replaced,
    /// It is the same file, but has other contents.
    Overwritten,
    /// It is a log file that this node has not written.
    Added,
}

/// The reason why a check of the files did not pass.
#[derive(Debug)]
pub(crate) enum CheckError {
    /// The files no longer belong to this node. It must exit.
    Lost(DiskError),
    /// The check itself has failed, and may succeed later.
    Inconclusive(DiskError),
}

impl CheckError {
    /// Returns the error for a file that someone else has changed.
    pub(super) fn lost(path: &Path, change: FileChange) -> CheckError {
        let how = match change {
            FileChange::DeletedOrMoved => "deleted or moved",
            FileChange::Replaced => "replaced",
            FileChange::Overwritten => "overwritten",
            FileChange::Added => "added",
        };
        let message = format!("the file was {how} while the node was running");

        // The lock file holds no data. It is also the first file that the node misses if the directory has moved.
        let is_lock_file_gone = change == FileChange::DeletedOrMoved && path.ends_with(LOCK_FILE);
        let advice = if is_lock_file_gone {
            "start the node again if only this file is gone, or after you undo a move within one file system; otherwise"
        } else {
            "do not start the node with these files, but"
        };
        let help = format!("{advice} follow \"A lost disk\" in client/docs/data.md");

        CheckError::Lost(DiskError::new(path, message, help))
    }

    /// Classifies an I/O error during a check. Only a missing file proves that something has changed.
    pub(super) fn io(path: &Path, error: &io::Error) -> CheckError {
        if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) {
            return CheckError::lost(path, FileChange::DeletedOrMoved);
        }

        let message = format!("cannot check the file: {error}");
        let help = "make the data directory accessible again, because the node needs it for snapshots";
        CheckError::Inconclusive(DiskError::new(path, message, help))
    }

    pub(super) fn into_disk_error(self) -> DiskError {
        match self {
            CheckError::Lost(error) | CheckError::Inconclusive(error) => error,
        }
    }
}

/// Remembers which file a path has led to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileId(Inode);

impl FileId {
    pub(super) fn of(file: &File, path: &Path) -> Result<FileId, DiskError> {
        let metadata = file.metadata().context("read the metadata", path)?;
        Ok(FileId(Inode::of(&metadata)))
    }

    /// Checks that `path` still leads to this file, and returns its length.
    pub(super) fn check(self, path: &Path) -> Result<u64, CheckError> {
        let metadata = fs::metadata(path).map_err(|error| CheckError::io(path, &error))?;
        if Inode::of(&metadata) != self.0 {
            return Err(CheckError::lost(path, FileChange::Replaced));
        }
        Ok(metadata.len())
    }
}
