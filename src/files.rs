//! File operations that differ between systems.
//!
//! Windows cannot rename or remove a file while a virus scanner or an indexer has it open. The functions here retry
//! for a short time, as Go's package `robustio` does. On other systems, they try only once.
//!
//! `.clippy.toml` disallows the functions of `std::fs` that these replace, so only this file may call them.
#![allow(clippy::disallowed_methods)]

use std::fs::Metadata;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// `ERROR_ACCESS_DENIED` and `ERROR_SHARING_VIOLATION` on Windows.
const IN_USE_CODES: [i32; 2] = [5, 32];
const IN_USE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(1);

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry(IN_USE_TIMEOUT, is_in_use, || fs::rename(from, to))
}

pub fn remove_file(path: &Path) -> io::Result<()> {
    retry(IN_USE_TIMEOUT, is_in_use, || fs::remove_file(path))
}

pub fn remove_dir_all(path: &Path) -> io::Result<()> {
    retry(IN_USE_TIMEOUT, is_in_use, || fs::remove_dir_all(path))
}

/// Returns true if the error may mean that another program has the file open on Windows.
pub(crate) fn is_in_use(error: &io::Error) -> bool {
    cfg!(windows) && error.raw_os_error().is_some_and(|code| IN_USE_CODES.contains(&code))
}

/// Repeats `operation` while it fails with a transient error, for up to `timeout`. Returns its last result.
pub(crate) fn retry<E>(
    timeout: Duration,
    is_transient: fn(&E) -> bool,
    mut operation: impl FnMut() -> Result<(), E>,
) -> Result<(), E> {
    let start = Instant::now();
    loop {
        match operation() {
            Err(error) if is_transient(&error) && start.elapsed() < timeout => thread::sleep(RETRY_DELAY),
            result => return result,
        }
    }
}

/// The device and inode of a file, which are unique while it is open. Outside Unix, std offers no such id, and all
/// files compare equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Inode {
    device: u64,
    number: u64,
}

impl Inode {
    #[cfg(unix)]
    pub fn of(metadata: &Metadata) -> Inode {
        use std::os::unix::fs::MetadataExt;
        Inode { device: metadata.dev(), number: metadata.ino() }
    }

    #[cfg(not(unix))]
    pub fn of(_: &Metadata) -> Inode {
        Inode { device: 0, number: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_stops_at_success_other_error_or_timeout() {
        let run = |timeout, results: [Result<(), i32>; 3]| {
            let mut results = results.into_iter();
            retry(timeout, |code| *code == 32, || results.next().unwrap())
        };
        assert_eq!(run(Duration::MAX, [Err(32), Err(32), Ok(())]), Ok(()));
        assert_eq!(run(Duration::MAX, [Err(32), Err(2), Ok(())]), Err(2));
        assert_eq!(run(Duration::ZERO, [Err(32), Ok(()), Ok(())]), Err(32));
    }

    #[test]
    #[cfg(windows)] // share modes
    fn operations_wait_for_a_file_that_is_in_use() {
        use std::os::windows::fs::OpenOptionsExt;

        let dir = std::env::temp_dir().join(format!("raft-lab-files-{}", std::process::id()));
        let path = dir.join("a.tmp");
        let hold_briefly = || {
            let file = fs::File::options().write(true).create_new(true).share_mode(0).open(&path).unwrap();
            thread::spawn(move || {
                thread::sleep(Duration::from_millis(100));
                drop(file);
            });
        };
        fs::create_dir_all(&dir).unwrap();
        hold_briefly();
        rename(&path, &dir.join("a")).unwrap();
        hold_briefly();
        remove_file(&path).unwrap();
        hold_briefly();
        remove_dir_all(&dir).unwrap();
    }
}
