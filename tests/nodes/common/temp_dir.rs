//! Temporary directories, so that each test has its own files.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fs, process, thread};

static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(0);

/// A temporary directory. It is removed on drop, unless the test has failed.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new() -> TempDir {
        TempDir::new_in(&env::temp_dir())
    }

    pub fn new_in(parent: &Path) -> TempDir {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("raft-lab-test-{}-{number}", process::id()));

        // An earlier process with the same id may have left this directory behind.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        TempDir(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("kept the temporary directory {}", self.0.display());
        } else {
            let _ = fs::remove_dir_all(&self.0);
        }
    }
}

/// Copies a directory, such as the data directory of a running node.
pub fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if file.path().is_dir() {
            copy_dir(&file.path(), &to.join(file.file_name()));
            continue;
        }

        // Windows cannot read the lock file while the node runs. The file is always empty, so do not read it.
        let bytes = if file.file_name() == "lock" { Vec::new() } else { fs::read(file.path()).unwrap() };
        // Unlike `fs::copy`, this creates a writable file even if the original is read-only.
        fs::write(to.join(file.file_name()), bytes).unwrap();
    }
}
