//! Tests of a startup at which a file or directory cannot be synced. `tests/power_loss` covers real errors of a sync.

use std::fs::{self, File};
use std::path::PathBuf;

use super::crash_tests::rotated_log;
use super::files_tests::History;
use super::tests::TempDir;

/// Creates a directory with a snapshot through entry 3. Also returns the paths of the files that startup only reads.
fn directory_with_snapshot() -> (TempDir, History, [PathBuf; 2]) {
    let dir = TempDir::new();
    let (_, history, _) = rotated_log(&dir, true);
    let paths = ["snapshot.2", "format"].map(|name| dir.0.join(name));
    (dir, history, paths)
}

/// Windows cannot sync a read-only file.
#[test]
fn read_only_snapshot_and_format_open() {
    let (dir, history, paths) = directory_with_snapshot();
    let writable = fs::metadata(&paths[0]).unwrap().permissions();
    let mut read_only = writable.clone();
    read_only.set_readonly(true);
    paths.iter().for_each(|path| fs::set_permissions(path, read_only.clone()).unwrap());
    let result = dir.open();
    // Otherwise the directory cannot be removed under Wine.
    paths.iter().for_each(|path| fs::set_permissions(path, writable.clone()).unwrap());
    history.assert_recovered(&result.unwrap(), 3);
}

#[test]
#[cfg(windows)] // share modes
fn snapshot_and_format_open_while_another_program_reads_them() {
    use std::os::windows::fs::OpenOptionsExt;

    const FILE_SHARE_READ: u32 = 1;
    let (dir, history, paths) = directory_with_snapshot();
    let _readers = paths.map(|path| File::options().read(true).share_mode(FILE_SHARE_READ).open(path).unwrap());
    history.assert_recovered(&dir.open().unwrap(), 3);
}

/// Opens `dir`, while each sync of `path` fails with `EINVAL`.
#[cfg(unix)] // inodes
fn open_without_sync_of(dir: &TempDir, path: PathBuf) -> Result<super::Opened, super::DiskError> {
    let mock = move |file: &File| match super::ownership::FileId::of(file, &path).unwrap().check(&path) {
        Ok(_) => Err(std::io::Error::from_raw_os_error(22)),
        Err(_) => Ok(()),
    };
    super::sync::with_mock(mock, || dir.open())
}

#[test]
#[cfg(unix)] // inodes
fn unsupported_sync_is_skipped_for_what_the_node_only_reads() {
    let (dir, history, paths) = directory_with_snapshot();
    for path in paths.into_iter().chain([dir.0.join("..")]) {
        history.assert_recovered(&open_without_sync_of(&dir, path).unwrap(), 3);
    }
}

/// A VirtualBox shared folder cannot sync a directory.
#[test]
#[cfg(unix)] // inodes
fn unsupported_sync_of_the_directory_or_the_log_blames_the_file_system() {
    let (dir, ..) = directory_with_snapshot();
    for (path, action) in [(dir.0.clone(), "cannot sync the directory"), (dir.0.join("wal.2"), "cannot sync the log")] {
        let error = open_without_sync_of(&dir, path.clone()).unwrap_err();
        assert!(error.path == path && error.problem.starts_with(action), "{error}");
        assert!(error.help.starts_with("the file system does not support"), "{error}");
        assert!(error.help.ends_with("choose a local directory with --data-dir"), "{error}");
    }
}
