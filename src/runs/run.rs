//! The directory of one run, and its files.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::files;
use crate::text::number;
use crate::types::NodeId;
use crate::types::field::parse_node_id;

pub(super) const SETTINGS_FILE: &str = "settings";
pub(super) const UNUSED_NOTICE_FILE: &str = ".notice";
pub(super) const NOTICE_FILE: &str = "node_lines_lost.log";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run {
    pub number: u64,
    pub dir: PathBuf,
}

/// A run that is in use. It stays so until this value is dropped, or the process exits.
#[derive(Debug)]
pub struct OpenRun {
    pub run: Run,
    _shared_lock: File,
}

/// A file with lines of one node. Parts sort by node, and then from oldest to newest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part {
    pub node: NodeId,
    pub number: u64,
}

/// Returns the runs in `runs_dir`, oldest first.
pub fn list(runs_dir: &Path) -> io::Result<Vec<Run>> {
    let mut runs = Vec::new();
    for number in numbered_entries(runs_dir)? {
        let run = Run::new(runs_dir, number);
        match fs::metadata(run.dir.join(SETTINGS_FILE)) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            // A run that cannot be read is listed too, so that an older run is not taken for the newest.
            _ => runs.push(run),
        }
    }

    runs.sort();
    Ok(runs)
}

/// Returns true if `dir` is the directory of a run. The user may have given it any name.
pub fn is_run(dir: &Path) -> bool {
    dir.join(SETTINGS_FILE).is_file()
}

/// Returns the names of the files that make up the output of the run in `dir`, in the order in which to read them.
///
/// A file may not exist. A running node may delete a part at any time, but adds the notice first. So the notice comes
/// last.
pub fn output_file_names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names: Vec<String> = parts_in(dir)?.iter().map(Part::file_name).collect();
    names.push(NOTICE_FILE.to_string());
    Ok(names)
}

fn parts_in(dir: &Path) -> io::Result<Vec<Part>> {
    let names = entry_names(dir)?;
    let mut parts: Vec<Part> = names.iter().filter_map(|name| Part::from_file_name(name)).collect();
    parts.sort();
    Ok(parts)
}

pub(super) fn numbered_entries(dir: &Path) -> io::Result<Vec<u64>> {
    let names = entry_names(dir)?;
    Ok(names.iter().filter_map(|name| number(name)).collect())
}

fn entry_names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.push(entry?.file_name().display().to_string());
    }
    Ok(names)
}

/// Succeeds also if the file does not exist.
pub(super) fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

impl Run {
    pub(crate) fn new(runs_dir: &Path, number: u64) -> Run {
        Run { number, dir: runs_dir.join(number.to_string()) }
    }

    /// Takes a shared lock on the file `settings`.
    pub(crate) fn open(self) -> io::Result<OpenRun> {
        let settings_file = File::open(self.dir.join(SETTINGS_FILE))?;
        settings_file.lock_shared()?;
        Ok(OpenRun { run: self, _shared_lock: settings_file })
    }

    /// Returns true if any process has this run [open](Run::open).
    pub(super) fn is_in_use(&self) -> bool {
        // NFS grants an exclusive lock only on a file that is open for writing.
        let Ok(settings_file) = File::options().write(true).open(self.dir.join(SETTINGS_FILE)) else { return false };
        matches!(settings_file.try_lock(), Err(TryLockError::WouldBlock))
    }

    /// Returns the text of [`Settings::run_settings`](crate::settings::node::Settings::run_settings).
    pub fn settings(&self) -> io::Result<String> {
        fs::read_to_string(self.dir.join(SETTINGS_FILE))
    }

    pub fn started_at(&self) -> io::Result<SystemTime> {
        fs::metadata(self.dir.join(SETTINGS_FILE))?.modified()
    }

    /// Returns the size of the output. A file that cannot be read counts as empty.
    pub fn bytes(&self) -> u64 {
        let parts = self.parts().unwrap_or_default();
        let files = parts.iter().flat_map(|part| fs::metadata(self.path_of(part)));
        files.map(|file| file.len()).sum()
    }

    /// Adds the notice to the output, unless it is there already.
    pub(crate) fn note_lost_lines(&self) -> io::Result<()> {
        let notice = self.dir.join(NOTICE_FILE);
        match files::rename(&self.dir.join(UNUSED_NOTICE_FILE), &notice) {
            Err(_) if notice.exists() => Ok(()),
            result => result,
        }
    }

    /// Deletes the run's own files. Its directory stays if it has others, such as the nodes' data.
    pub(super) fn delete_output(&self) -> io::Result<()> {
        // If the deletion is interrupted, what remains must not pass for the whole run. A copy of a run may lack the
        // hidden file.
        ignore_not_found(self.note_lost_lines())?;

        for part in self.parts()? {
            ignore_not_found(files::remove_file(&self.path_of(&part)))?;
        }
        for name in [SETTINGS_FILE, NOTICE_FILE] {
            ignore_not_found(files::remove_file(&self.dir.join(name)))?;
        }

        let _ = fs::remove_dir(&self.dir);
        Ok(())
    }

    pub(super) fn parts(&self) -> io::Result<Vec<Part>> {
        parts_in(&self.dir)
    }

    pub(super) fn path_of(&self, part: &Part) -> PathBuf {
        self.dir.join(part.file_name())
    }
}

impl Part {
    fn file_name(&self) -> String {
        format!("{}.{}.log", self.node, self.number)
    }

    fn from_file_name(name: &str) -> Option<Part> {
        let (node, part_number) = name.strip_suffix(".log")?.split_once('.')?;
        Some(Part { node: parse_node_id(node)?, number: number(part_number)? })
    }
}
