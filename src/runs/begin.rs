//! Decides when a run begins.
//!
//! Compose does not tell a node whether the whole cluster is starting, or only this node. So each node holds a shared
//! lock on `.in-use`, as does the container `lab`, which keeps running while nodes are stopped. Whoever starts and
//! finds no such lock ends the current run, and the first node then begins a new one.
//!
//! | `.current` | meaning                                           |
//! |------------|---------------------------------------------------|
//! | a number   | a starting node joins this run                    |
//! | empty      | the last run has ended                            |
//! | missing    | a run could not begin, for example on a full disk |

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::limits;
use super::run::{OpenRun, Run, SETTINGS_FILE, UNUSED_NOTICE_FILE, list, numbered_entries};
use crate::event::notice::LINES_LOST;
use crate::files;
use crate::text::number;

const CURRENT_FILE: &str = ".current";
const IN_USE_FILE: &str = ".in-use";
/// The nodes start at the same time. An exclusive lock on this file makes them take turns.
const TURN_FILE: &str = ".turn";

/// The directory of the runs. While any process has it open, the current run continues.
pub struct RunsDir {
    path: PathBuf,
    _shared_lock: File,
}

impl RunsDir {
    /// Creates the directory if necessary. Ends the current run, unless the directory is open already.
    pub fn open(path: &Path) -> io::Result<RunsDir> {
        fs::create_dir_all(path)?;
        let _turn = wait_for_turn(path)?;

        let in_use = open_lock_file(&path.join(IN_USE_FILE))?;
        match in_use.try_lock() {
            Ok(()) => {
                fs::write(path.join(CURRENT_FILE), "")?;
                in_use.unlock()?;
            }
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(error),
        }

        in_use.lock_shared()?;
        Ok(RunsDir { path: path.to_owned(), _shared_lock: in_use })
    }

    /// Begins a new run.
    pub fn begin_run(&self, settings: &str) -> io::Result<OpenRun> {
        let _turn = wait_for_turn(&self.path)?;
        self.replace_current_run(settings)
    }

    /// Returns the current run, or begins a new one.
    ///
    /// Compose can replace the nodes while `lab` keeps running. So other settings also begin a new run, unless
    /// another node still writes to the current one.
    pub(crate) fn join_run(&self, settings: &str) -> io::Result<OpenRun> {
        let _turn = wait_for_turn(&self.path)?;

        let current_text = match fs::read_to_string(self.path.join(CURRENT_FILE)) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                // An earlier node has failed to begin this run, so its lines are lost.
                let open_run = self.replace_current_run(settings)?;
                open_run.run.note_lost_lines()?;
                return Ok(open_run);
            }
            Err(error) => return Err(error),
        };

        if let Some(current_number) = number(&current_text) {
            let run = Run::new(&self.path, current_number);
            let has_same_settings = run.settings().is_ok_and(|run_settings| run_settings == settings);
            if has_same_settings || run.is_in_use() {
                return run.open();
            }
        }
        self.replace_current_run(settings)
    }

    fn replace_current_run(&self, settings: &str) -> io::Result<OpenRun> {
        let result = self.create_run(settings);
        if result.is_err() {
            let _ = files::remove_file(&self.path.join(CURRENT_FILE));
        }
        result
    }

    fn create_run(&self, settings: &str) -> io::Result<OpenRun> {
        // Choose the number first, so that it is not that of a run that is deleted now.
        let last_number = numbered_entries(&self.path)?.into_iter().max().unwrap_or(0);
        let run = Run::new(&self.path, last_number + 1);
        limits::delete_excess_output(&self.path)?;

        fs::create_dir(&run.dir)?;
        if let Err(error) = self.write_first_files(&run, settings) {
            let _ = run.delete_output();
            return Err(error);
        }
        run.open()
    }

    fn write_first_files(&self, run: &Run, settings: &str) -> io::Result<()> {
        fs::write(run.dir.join(UNUSED_NOTICE_FILE), format!("{LINES_LOST}\n"))?;
        fs::write(run.dir.join(SETTINGS_FILE), settings)?;
        fs::write(self.path.join(CURRENT_FILE), run.number.to_string())
    }
}

/// Returns true if the cluster's latest start could not begin a run, so that the newest run is from an earlier start.
pub fn is_latest_start_lost(runs_dir: &Path) -> bool {
    // A copy of the runs may have neither of these hidden files.
    runs_dir.join(IN_USE_FILE).exists() && !runs_dir.join(CURRENT_FILE).exists()
}

/// Returns true if a reader would take the newest run for the output of the latest start. A cluster that could not
/// begin its own run must then not start. That happens if the directory is read-only, so that `.current` remains.
pub fn has_run_that_seems_latest(runs_dir: &Path) -> bool {
    let has_run = list(runs_dir).is_ok_and(|runs| !runs.is_empty());
    has_run && !is_latest_start_lost(runs_dir)
}

/// The turn ends when the returned file is dropped.
fn wait_for_turn(runs_dir: &Path) -> io::Result<File> {
    let file = open_lock_file(&runs_dir.join(TURN_FILE))?;
    file.lock()?;
    Ok(file)
}

/// NFS grants a shared lock only on a file that is open for reading, and an exclusive one only for writing.
fn open_lock_file(path: &Path) -> io::Result<File> {
    File::options().create(true).read(true).write(true).truncate(false).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::TempDir;

    #[test]
    fn lock_file_is_open_for_reading_as_nfs_requires() {
        let dir = TempDir::new();
        let file = open_lock_file(&dir.0.join(IN_USE_FILE)).unwrap();
        assert_eq!(io::read_to_string(file).unwrap(), "");
    }
}
