//! File system helpers for the data directory: creating, locking, listing and syncing it.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use super::error::{DiskError, IoContext};
use super::log_text::{FIRST_FILE, wal_name};
use crate::files;
use crate::text::number;

const LOCK_FILE: &str = "lock";

/// The name prefixes of this program's `.tmp` files.
const TEMP_PREFIXES: [&str; 4] = ["snapshot.", "received.", "wal.", "format."];

/// Returns the file name of the snapshot that covers everything before `wal.<number>`.
pub(super) fn snapshot_name(number: u64) -> String {
    format!("snapshot.{number}")
}

/// The log, snapshot and temporary files in a data directory.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// The `N` of each log file `wal.N`, unsorted.
    pub(super) wals: Vec<u64>,
    /// The `N` of each file `snapshot.N`, unsorted.
    pub(super) snapshots: Vec<u64>,
    /// The `.tmp` files, which were never completed.
    pub(super) temporary: Vec<PathBuf>,
}

impl Files {
    pub(super) fn list(dir: &Path) -> Result<Files, DiskError> {
        Files::try_list(dir).context("list the directory", dir)
    }

    fn try_list(dir: &Path) -> io::Result<Files> {
        let mut files = Files::default();
        for entry in fs::read_dir(dir)? {
            let name = entry?.file_name();
            let Some(name) = name.to_str() else { continue };
            let parse_number = |prefix: &str, min| number(name.strip_prefix(prefix)?).filter(|n| *n >= min);
            if let Some(file_number) = parse_number("wal.", FIRST_FILE) {
                files.wals.push(file_number);
            } else if let Some(file_number) = parse_number("snapshot.", FIRST_FILE + 1) {
                files.snapshots.push(file_number);
            } else if name.ends_with(".tmp") && TEMP_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                files.temporary.push(dir.join(name));
            }
        }
        Ok(files)
    }
}

pub(super) fn open_log(path: &Path, create: bool) -> Result<File, DiskError> {
    let file = OpenOptions::new().read(true).write(true).create(create).truncate(false).open(path);
    file.context("open the log", path)
}

/// Reads a log file up to its reported length. Reading until EOF would never finish on a device such as `/dev/full`.
pub(super) fn read_log(path: &Path) -> Result<Vec<u8>, DiskError> {
    let file = open_log(path, false)?;
    let read = || {
        let len = file.metadata()?.len();
        let mut bytes = Vec::new();
        bytes.try_reserve_exact(usize::try_from(len).unwrap_or(usize::MAX))?;
        file.take(len).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    read().context("read the log", path)
}

/// Removes the log files and snapshots numbered below `snapshot`. Errors are ignored: a leftover file only
/// wastes space until the next startup removes it.
pub(super) fn prune(dir: &Path, snapshot: u64) {
    let Ok(files) = Files::try_list(dir) else { return };
    let wals = files.wals.iter().filter(|number| **number < snapshot).map(|number| dir.join(wal_name(*number)));
    let snapshots = files.snapshots.iter().filter(|number| **number < snapshot);
    for path in wals.chain(snapshots.map(|number| dir.join(snapshot_name(*number)))) {
        let _ = files::remove_file(&path);
    }
}

/// Atomically replaces the contents of a file, by writing and syncing a temporary file and then renaming it.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    let temp_path = path.with_file_name(name);
    let result = File::create(&temp_path).and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()));
    result.context("write the file", &temp_path)?;
    files::rename(&temp_path, path).context("rename the file", &temp_path)?;
    path.parent().map_or(Ok(()), sync)
}

/// Removes a file. A missing file is not an error.
pub(super) fn remove(path: &Path) -> Result<(), DiskError> {
    match files::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(DiskError::io(path, "remove the file", &error)),
        _ => Ok(()),
    }
}

/// Creates the directory if needed, and locks it. The kernel releases the lock when the returned file is closed, even
/// if the process is killed.
pub(super) fn lock(dir: &Path) -> Result<File, DiskError> {
    fs::create_dir_all(dir).context("create the directory", dir)?;
    let path = dir.join(LOCK_FILE);
    let file =
        OpenOptions::new().write(true).create(true).truncate(false).open(&path).context("open the lock file", &path)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DiskError::new(
            dir,
            "the directory is in use by another node",
            "stop that node, or choose another directory with --data-dir",
        )),
        Err(TryLockError::Error(error)) => Err(lock_error(dir, &error)),
    }
}

/// Returns the error for a failed lock call. The likely cause is a network drive that does not support locks.
fn lock_error(dir: &Path, error: &io::Error) -> DiskError {
    let help = "network drives may not support locks; choose a local directory with --data-dir";
    DiskError::new(dir, format!("cannot lock the directory: {error}"), help)
}

/// Syncs the directory, which makes the creation, renaming and removal of its files durable.
pub(super) fn sync(dir: &Path) -> Result<(), DiskError> {
    sync_dir(dir).context("sync the directory", dir)
}

/// Syncs all ancestors of `dir`, since an earlier process may have created any of them and been killed before syncing.
/// Skips an ancestor that does not permit or support a sync, because this program cannot have created such a directory.
pub(super) fn sync_parents(dir: &Path) -> Result<(), DiskError> {
    // Only Unix syncs directories, and `canonicalize` fails on some RAM disks of Windows.
    if !cfg!(unix) {
        return Ok(());
    }
    let absolute = dir.canonicalize().context("find the directory", dir)?;
    for parent in absolute.ancestors().skip(1) {
        match sync_dir(parent) {
            Ok(()) => {}
            Err(error) if is_ignorable(error.kind()) => {}
            Err(error) => return Err(DiskError::io(parent, "sync the directory", &error)),
        }
    }
    Ok(())
}

fn is_ignorable(kind: ErrorKind) -> bool {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    matches!(kind, PermissionDenied | InvalidInput | Unsupported | ReadOnlyFilesystem)
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    // Only Unix can open a directory as a file. Other systems do not need this sync.
    if cfg!(unix) { File::open(dir)?.sync_all() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The codes are ENOLCK, ENOSYS and EOPNOTSUPP on Linux.
    #[test]
    fn unsupported_lock_suggests_a_local_directory() {
        for code in [37, 38, 95] {
            let text = lock_error(Path::new("/mnt/lab"), &io::Error::from_raw_os_error(code)).to_string();
            assert!(text.starts_with("/mnt/lab: cannot lock the directory: "), "{text}");
            assert!(text.ends_with("choose a local directory with --data-dir"), "{text}");
        }
    }
}
