//! Storage errors, each with advice for the operator.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::log_text::{Corruption, wal_name};

/// An error in accessing the data directory. Displays as one line with the path, the problem and the advice.
///
/// The node must exit after such an error, except in three cases that leave its log intact: a snapshot or `removed.N`
/// does not fit on the disk, the optional file `committed` cannot be written, or a check of the files returns
/// `CheckError::Inconclusive`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskError {
    pub path: PathBuf,
    /// A description of the problem, with the line number and byte offset if known.
    pub problem: String,
    /// Advice on how to fix the problem.
    pub help: String,
    /// Whether the disk is full, or a quota or file size limit is reached.
    pub is_disk_full: bool,
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; help: {}", self.path.display(), self.problem, self.help)
    }
}

impl std::error::Error for DiskError {}

/// The advice for corrupt data. The repair depends on the state of the other nodes, which this node cannot see.
const HELP_DATA_LOST: &str = "this node has lost synced data and cannot start: follow \"A lost disk\" in \
                              client/docs/data.md, and never replace its files with a backup";

const HELP_OTHER_VERSION: &str = "another version wrote this file; run that version. No data was lost or changed";

/// The error code of macOS for an unsupported operation. std has no `ErrorKind` for it.
const MACOS_ENOTSUP: i32 = 45;

/// Converts an I/O error into a [`DiskError`] that names the failed action.
pub(super) trait IoContext<T> {
    /// Adds `path` and the message "cannot `action`" to the error.
    fn context(self, action: &str, path: &Path) -> Result<T, DiskError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, action: &str, path: &Path) -> Result<T, DiskError> {
        self.map_err(|error| DiskError::io(path, action, &error))
    }
}

/// Returns whether the disk is full, or a quota or file size limit is reached.
pub(super) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

/// Returns whether the file or its file system does not support the operation.
pub(super) fn is_unsupported(error: &io::Error) -> bool {
    let is_enotsup = cfg!(target_os = "macos") && error.raw_os_error() == Some(MACOS_ENOTSUP);
    is_enotsup || matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
}

/// Returns the error for a corrupt log file in `dir`. If another version of the program wrote the file
/// (`is_from_other_version`), the advice is to run that version.
pub(super) fn corrupt(dir: &Path, corruption: &Corruption) -> DiskError {
    let help = if corruption.is_from_other_version { HELP_OTHER_VERSION } else { HELP_DATA_LOST };
    let path = dir.join(wal_name(corruption.file));
    DiskError::new(&path, corruption.to_string(), help)
}

impl DiskError {
    pub(super) fn corrupt_snapshot(path: &Path, reason: &str) -> DiskError {
        DiskError::new(path, format!("invalid snapshot: {reason}"), HELP_DATA_LOST)
    }

    pub(super) fn new(path: &Path, message: impl Into<String>, help: impl Into<String>) -> DiskError {
        DiskError { path: path.to_owned(), problem: message.into(), help: help.into(), is_disk_full: false }
    }

    /// Wraps an I/O error in the message "cannot `action`", with advice that depends on the error's kind.
    pub(super) fn io(path: &Path, action: &str, error: &io::Error) -> DiskError {
        DiskError {
            path: path.to_owned(),
            problem: format!("cannot {action}: {error}"),
            help: advice_for(path, error).to_owned(),
            is_disk_full: is_out_of_space(error),
        }
    }
}

/// Returns what the operator can do about an I/O error at `path`.
fn advice_for(path: &Path, error: &io::Error) -> &'static str {
    if is_out_of_space(error) {
        return "free some disk space and restart the node; no acknowledged data is lost";
    }

    if is_unsupported(error) {
        // A special file is, for example, a device or a pipe.
        let is_special_file = path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir());
        return if is_special_file {
            "expected a regular file that supports fsync; move it away, or choose another directory with --data-dir"
        } else {
            "the file system does not support this operation, as on some shared folders and network drives; choose a \
             local directory with --data-dir"
        };
    }

    match error.kind() {
        ErrorKind::PermissionDenied => {
            "give the node's user read and write access, or choose another directory with --data-dir"
        }
        ErrorKind::NotFound => "choose another directory with --data-dir",
        ErrorKind::ReadOnlyFilesystem => {
            "mount the file system read-write, or choose another directory with --data-dir"
        }
        ErrorKind::IsADirectory | ErrorKind::NotADirectory | ErrorKind::AlreadyExists => {
            "move the existing file or directory away, or choose another directory with --data-dir"
        }
        _ => "check the disk and the kernel log, then restart the node; no acknowledged data is lost",
    }
}
