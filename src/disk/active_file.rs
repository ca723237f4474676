//! The active file of the write-ahead log, which `wal.rs` appends to. This module tracks its length, and checks that
//! nobody else has changed it.
//!
//! The file consists of text, followed by NUL bytes that reserve room for more.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::PathBuf;

use super::error::{DiskError, IoContext};
use super::log_text::{self, MAX_HEADER_LINE_BYTES};
use super::ownership::{CheckError, FileChange, FileId};
use super::record::Owner;

/// The active file is extended in steps of this size, ahead of the writes. A sync then rarely has to update the file's
/// length, which saves a third of its time on ext4. The unused part reads as NULs, which readers ignore.
///
/// The NULs count towards the file size limit (`ulimit -f`). If one is set, the system can therefore kill the node
/// (SIGXFSZ, without a message from the node) up to 4 MiB before the text reaches that limit.
const EXTEND_BYTES: u64 = 4 * 1024 * 1024;

/// The largest batch for which the file is extended in advance. A larger one gains little, because its sync has to
/// record newly allocated disk blocks anyway.
const SMALL_BATCH_BYTES: u64 = 64 * 1024;

/// The log file that new batches are appended to.
#[derive(Debug)]
pub(super) struct ActiveFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    /// The `N` in `wal.N`.
    pub(super) number: u64,

    /// The number of the last batch in the file.
    pub(super) last_batch_number: u64,
    /// The length of the text, which is also the offset of the next batch.
    pub(super) len: u64,
    /// The size of the header and the opening batch in bytes; 0 for `wal.1`, which has no opening batch.
    pub(super) opening_batch_end: u64,

    /// Tells this file from another one that takes its path.
    id: FileId,
    /// The length of the file, including the trailing NULs.
    padded_len: u64,
    /// The value of `len` when [`ActiveFile::check`] last passed.
    checked_len: u64,
}

/// What a log file contains when it becomes the active file. [`ActiveFile`] describes the fields.
pub(super) struct Layout {
    pub(super) last_batch_number: u64,
    pub(super) len: u64,
    pub(super) opening_batch_end: u64,
}

impl ActiveFile {
    pub(super) fn new(file: File, path: PathBuf, number: u64, layout: Layout) -> Result<ActiveFile, DiskError> {
        let id = FileId::of(&file, &path)?;
        let metadata = file.metadata().context("read the metadata", &path)?;

        Ok(ActiveFile {
            file,
            path,
            number,
            last_batch_number: layout.last_batch_number,
            len: layout.len,
            opening_batch_end: layout.opening_batch_end,
            id,
            padded_len: metadata.len(),
            checked_len: layout.len,
        })
    }

    /// Extends the file to the next multiple of `EXTEND_BYTES`, if the next batch does not fit. If the batch is large
    /// or the extension fails, the write itself grows the file.
    pub(super) fn make_room_for(&mut self, batch_len: u64) {
        let needed_len = self.len + batch_len;
        if needed_len <= self.padded_len {
            return;
        }
        if batch_len > SMALL_BATCH_BYTES {
            self.padded_len = needed_len;
            return;
        }

        let extended_len = needed_len.next_multiple_of(EXTEND_BYTES);
        self.padded_len = match self.file.set_len(extended_len) {
            Ok(()) => extended_len,
            Err(_) => needed_len,
        };
    }

    /// Trims the trailing NULs when the log moves on to a new file. A failure is harmless, because readers ignore them.
    pub(super) fn release_unused_room(&self) {
        let _ = self.file.set_len(self.len);
    }

    /// Returns the error for a failed `action` on the batch that is being appended.
    pub(super) fn batch_error(&self, action: &str, batch_number: u64, error: &io::Error) -> DiskError {
        let description = format!("{action} batch {batch_number} at byte {}", self.len);
        DiskError::io(&self.path, &description, error)
    }

    /// Checks that the file is still at its path, and was not overwritten. If `cp` copies a backup over it, the
    /// [`FileId`] stays the same, and because of the trailing NULs, the length usually does too. So the text is read.
    ///
    /// The check misses an edit that keeps the length of the text. On Windows, it also misses that the file was
    /// replaced by another of the same length, because [`FileId`] cannot tell them apart.
    pub(super) fn check(&mut self, owner: Owner) -> Result<(), CheckError> {
        let actual_len = self.id.check(&self.path)?;
        if actual_len != self.padded_len {
            return Err(CheckError::lost(&self.path, FileChange::Overwritten));
        }

        let has_own_text = self.has_own_text(owner).map_err(|error| CheckError::io(&self.path, &error))?;
        if !has_own_text {
            return Err(CheckError::lost(&self.path, FileChange::Overwritten));
        }

        self.checked_len = self.len;
        Ok(())
    }

    /// Returns whether the header names `owner`, and the text continues without a NUL from `checked_len`, and ends
    /// exactly at `len`.
    ///
    /// For example, the text has 900 bytes when someone overwrites the file with an older copy that has 500. The node
    /// goes on appending at byte 900, so the text still ends at `len`. But the bytes 500..900 are NULs.
    fn has_own_text(&self, owner: Owner) -> io::Result<bool> {
        let mut file = &self.file;
        let mut header = Vec::with_capacity(MAX_HEADER_LINE_BYTES);
        file.rewind()?;
        file.take(MAX_HEADER_LINE_BYTES as u64).read_to_end(&mut header)?;

        // The text ends at the first NUL. Search from the last byte that was checked, which must still be text.
        let search_start = file.seek(SeekFrom::Start(self.checked_len - 1))?;
        // The file may have no trailing NULs, so `chain` makes the reader see one after the end of the file.
        let nul: &[u8] = &[0];
        let mut reader = BufReader::new(file.chain(nul));
        let bytes_through_nul = reader.skip_until(0)? as u64;
        let text_end = search_start + bytes_through_nul - 1;

        Ok(log_text::owner(&header) == Some(owner) && text_end == self.len)
    }
}
