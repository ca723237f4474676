//! Empties data directories for `client reset`, by *putting their files aside*: they move into a new subdirectory
//! `reset.N`. Under Docker, a data directory is the root of a volume, so it cannot be renamed as a whole.
//!
//! Moving several files is not atomic. So the subdirectory is named `reset.tmp` until it has all of them. No node
//! starts while that name exists (`open.rs`), and the next reset continues with it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::directory::{self, DataDir, Listing, UNFINISHED_RESET, aside_name, removed_name, snapshot_name};
use super::error::{DiskError, IoContext};
use super::log_text::wal_name;
use super::ownership::LOCK_FILE;
use super::{committed, format};
use crate::types::{MAX_CLUSTER_SIZE, NodeId};

/// A node's directory after a reset.
#[derive(Debug, PartialEq)]
pub struct EmptiedDir {
    pub dir: PathBuf,
    pub was_empty: bool,
    /// Where this reset has put the data or, if `was_empty`, where the last one has.
    pub aside: Option<PathBuf>,
}

#[derive(Debug)]
pub enum ResetError {
    Unreadable {
        dir: PathBuf,
        error: io::Error,
    },
    /// This directory neither is a node's, nor contains one.
    NoNode(PathBuf),
    /// A node is running with this directory.
    Running(PathBuf),
    /// Only after this error can some files have moved.
    Disk(DiskError),
}

impl From<DiskError> for ResetError {
    fn from(error: DiskError) -> ResetError {
        ResetError::Disk(error)
    }
}

/// Puts aside the data of each node whose directory is one of `roots`, or is directly in one.
pub fn reset(roots: &[PathBuf]) -> Result<Vec<EmptiedDir>, ResetError> {
    let dirs = find_node_dirs(roots)?;
    let locked_dirs = lock_all(&dirs)?;

    // All nodes get the same number, which none of them has used.
    let mut number = 1;
    let mut with_data = Vec::new();
    for (dir, _) in &locked_dirs {
        number = number.max(last_aside_number(dir)?.unwrap_or(0) + 1);
        if has_files_to_move(dir)? {
            with_data.push(dir);
        }
    }

    // Each step is done for all nodes, so that none can start with its old data once another one is empty.
    for dir in &with_data {
        let unfinished = dir.join(UNFINISHED_RESET);
        fs::create_dir_all(&unfinished).context("create the directory", &unfinished)?;
        directory::sync(dir)?;
    }
    for dir in &with_data {
        move_files(dir)?;
    }
    for dir in &with_data {
        dir.rename(&dir.join(UNFINISHED_RESET), &dir.join(aside_name(number)))?;
    }

    let mut emptied_dirs = Vec::new();
    for dir in dirs {
        let was_empty = !with_data.iter().any(|moved| moved.as_os_str() == dir);
        let aside = last_aside_number(&dir)?.map(|number| dir.join(aside_name(number)));
        emptied_dirs.push(EmptiedDir { dir, was_empty, aside });
    }
    Ok(emptied_dirs)
}

/// Returns each directory once, even if several of `roots` lead to it.
fn find_node_dirs(roots: &[PathBuf]) -> Result<Vec<PathBuf>, ResetError> {
    let mut dirs = Vec::new();
    let mut real_paths = BTreeSet::new();

    for root in roots {
        for dir in node_dirs_at(root)? {
            let real_path = dir.canonicalize().map_err(unreadable(&dir))?;
            let is_new = real_paths.insert(real_path);
            if is_new {
                dirs.push(dir);
            }
        }
    }
    Ok(dirs)
}

fn node_dirs_at(root: &Path) -> Result<Vec<PathBuf>, ResetError> {
    let is_root_of_node = is_node_dir(root)?;
    let mut dirs = if is_root_of_node { vec![root.to_owned()] } else { Vec::new() };

    for entry in fs::read_dir(root).map_err(unreadable(root))? {
        let path = entry.map_err(unreadable(root))?.path();
        // A broken link to a node's directory must fail. A node's own directory may have a backup or `lost+found`.
        let may_be_node_dir = has_name_of_node(&path) || (path.is_dir() && !is_root_of_node);
        if may_be_node_dir && is_node_dir(&path)? {
            dirs.push(path);
        }
    }

    dirs.sort();
    if dirs.is_empty() { Err(ResetError::NoNode(root.to_owned())) } else { Ok(dirs) }
}

/// Other programs have files named `lock` or `format` too, so one of them is not enough.
fn is_node_dir(dir: &Path) -> Result<bool, ResetError> {
    let listing = Listing::try_read(dir).map_err(unreadable(dir))?;
    if directory::is_put_aside(&dir.canonicalize().map_err(unreadable(dir))?) {
        return Ok(false);
    }

    let was_reset = !listing.asides.is_empty() || dir.join(UNFINISHED_RESET).exists();
    let has_lost_its_log = dir.join(LOCK_FILE).exists() && dir.join(format::FILE_NAME).exists();
    Ok(listing.has_data() || was_reset || has_lost_its_log || has_name_of_node(dir))
}

fn has_name_of_node(dir: &Path) -> bool {
    (1..=MAX_CLUSTER_SIZE).any(|id| dir.ends_with(NodeId(id).to_string()))
}

fn unreadable(dir: &Path) -> impl Fn(io::Error) -> ResetError {
    |error| ResetError::Unreadable { dir: dir.to_owned(), error }
}

/// Leaves out a directory that no node has used, such as the volume of node_4 in a cluster of three.
fn lock_all(dirs: &[PathBuf]) -> Result<Vec<(DataDir, File)>, ResetError> {
    // Locking creates a missing lock file. That must wait until it is certain that no node is running.
    let (mut to_lock, without_lock_file): (Vec<_>, Vec<_>) = dirs.iter().partition(|dir| dir.join(LOCK_FILE).exists());
    for dir in without_lock_file {
        if has_files_to_move(dir)? {
            to_lock.push(dir);
        }
    }

    let mut locked_dirs = Vec::new();
    for dir in to_lock {
        let Some(locked) = DataDir::try_lock(dir)? else { return Err(ResetError::Running(dir.clone())) };
        locked_dirs.push(locked);
    }
    Ok(locked_dirs)
}

fn last_aside_number(dir: &Path) -> Result<Option<u64>, DiskError> {
    Ok(Listing::read(dir)?.asides.into_iter().max())
}

fn has_files_to_move(dir: &Path) -> Result<bool, DiskError> {
    Ok(dir.join(UNFINISHED_RESET).exists() || !files_to_move(dir)?.is_empty())
}

/// Returns all files that a node writes, except for `lock`, which must stay in place while it is held.
///
/// Releases before 0.18.0 do not know `reset.tmp`, so the order protects them: without its oldest log files, a
/// directory is whole, or corrupt, or empty. Without its newest ones, it would look whole.
fn files_to_move(dir: &Path) -> Result<Vec<PathBuf>, DiskError> {
    let mut listing = Listing::read(dir)?;
    listing.wals.sort();
    listing.snapshots.sort();

    let mut names: Vec<String> = listing.wals.into_iter().map(wal_name).collect();
    names.extend(listing.snapshots.into_iter().map(snapshot_name));
    names.extend(listing.removed.into_iter().map(removed_name));
    names.extend([committed::FILE_NAME, format::FILE_NAME].map(String::from));

    let mut paths: Vec<PathBuf> = names.iter().map(|name| dir.join(name)).collect();
    paths.retain(|path| path.symlink_metadata().is_ok());
    paths.extend(listing.temporary);
    Ok(paths)
}

fn move_files(dir: &DataDir) -> Result<(), DiskError> {
    let unfinished = dir.join(UNFINISHED_RESET);

    for path in files_to_move(dir)? {
        let target = unfinished.join(path.file_name().unwrap_or_default());
        if target.symlink_metadata().is_ok() {
            // An older release has started here since the interrupted reset.
            return Err(DiskError::io(&target, "move a file there", &ErrorKind::AlreadyExists.into()));
        }

        dir.rename(&path, &target)?;
        directory::sync(&unfinished)?;
    }
    Ok(())
}

#[cfg(test)]
#[path = "reset_tests.rs"]
mod tests;
