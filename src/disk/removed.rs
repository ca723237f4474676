//! Saves the bytes that recovery is about to remove from the log, in a new file `removed.N`.
//!
//! Usually they are a torn write, which the node has never acknowledged. But a corrupt last batch looks the same, and
//! may be the last copy of a committed entry. The file is for `client export`: a node never reads, changes or deletes
//! it.
//!
//! If the file `committed` shows that the log has lost an entry, a further `removed.N` names that entry.

use std::io;
use std::path::{Path, PathBuf};

use super::directory::{self, DataDir, Listing, removed_name, temp_path_for};
use super::error::{DiskError, IoContext};
use super::log_text::{self, LogPrefix, OPENING_BATCH, wal_name};
use super::recover::Recovered;
use crate::types::Record;

/// The limit for all files `removed.N` of a directory together. Every torn write adds one, so they could fill the disk.
const MAX_TOTAL_BYTES: u64 = 16 * MIB;
const MIB: u64 = 1024 * 1024;

/// Makes a durable copy of what recovery will remove, if anything. Returns a message that names the copy, or says why
/// there is none.
///
/// # Errors
/// Fails on an I/O error, except for a full disk. The caller must then leave the log as it is.
pub(super) fn save(dir: &DataDir, recovered: &Recovered) -> Result<Option<String>, DiskError> {
    let Some(DamageStart { wal_number, offset }) = start_of_damage(recovered) else { return Ok(None) };
    let wal_name = wal_name(wal_number);
    let wal_path = dir.join(&wal_name);

    let contents = directory::read_log(&wal_path)?;
    let bytes = log_text::trim_trailing_nuls(&contents).get(offset..).unwrap_or_default();
    let len = bytes.len() as u64;
    if len == 0 {
        return Ok(None);
    }

    let not_saved = format!("{}: did not save the {len} removed bytes", wal_path.display());
    let saved_before = total_bytes(dir).context("list the directory", dir)?;
    if saved_before + len > MAX_TOTAL_BYTES {
        let limit = MAX_TOTAL_BYTES / MIB;
        return Ok(Some(format!("{not_saved}, because the files removed.* would exceed {limit} MiB together")));
    }

    let path = unused_path(dir);
    match dir.replace(&path, bytes) {
        Ok(()) => Ok(Some(format!("{}: saved the {len} bytes that were removed from {wal_name}", path.display()))),
        Err(error) if error.is_disk_full => {
            dir.remove(&temp_path_for(&path))?;
            Ok(Some(format!("{not_saved}, because the disk is full")))
        }
        Err(error) => Err(error),
    }
}

/// Saves a committed entry's id and checksum, because the log ends before that entry, and the node will overwrite the
/// file `committed`. An export then warns unless some copy has the entry.
pub(super) fn save_missing_commit(dir: &DataDir, commit: LogPrefix) -> Result<(), DiskError> {
    let mut line = String::new();
    log_text::encode_batch(OPENING_BATCH, &[Record::Base { id: commit.last, checksum: commit.checksum }], &mut line);

    let path = unused_path(dir);
    match dir.replace(&path, line.as_bytes()) {
        Err(error) if error.is_disk_full => dir.remove(&temp_path_for(&path)),
        result => result,
    }
}

/// The number of the last log file, and the offset from which recovery removes it.
struct DamageStart {
    wal_number: u64,
    offset: usize,
}

fn start_of_damage(recovered: &Recovered) -> Option<DamageStart> {
    recovered.torn_write_note.as_ref()?;

    let incomplete_file = recovered.files_to_remove.iter().find(|number| **number > recovered.active_file_number);
    match incomplete_file {
        Some(number) => Some(DamageStart { wal_number: *number, offset: 0 }),
        None => Some(DamageStart { wal_number: recovered.active_file_number, offset: recovered.log.valid_len }),
    }
}

/// Returns the size of all files `removed.N`.
fn total_bytes(dir: &Path) -> io::Result<u64> {
    let mut total = 0;
    for number in Listing::try_read(dir)?.removed {
        total += dir.join(removed_name(number)).symlink_metadata()?.len();
    }
    Ok(total)
}

/// Returns the first of `removed.1`, `removed.2` … that does not exist.
fn unused_path(dir: &Path) -> PathBuf {
    let mut number = 1;
    loop {
        let path = dir.join(removed_name(number));
        if path.symlink_metadata().is_err() {
            return path;
        }
        number += 1;
    }
}

#[cfg(test)]
#[path = "removed_tests.rs"]
mod tests;
