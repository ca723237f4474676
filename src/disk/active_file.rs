//! The open log file: its length, and the check that nobody else has changed it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::PathBuf;

use super::error::{DiskError, IoContext};
use super::log_text::{self, MAX_OWNER_BYTES};
use super::ownership::{CheckError, FileChange, FileId};
use super::record::Owner;

/// The active file is extended in steps of this size, ahead of the writes. A sync then rarely has to update the file's
/// length, which saves a third of its time on ext4. The unused part reads as NULs, which readers ignore.
///
/// An extension counts towards `ulimit -f`. The system then kills the node with SIGXFSZ, without a message from the
/// node, up to 4 MiB before its text reaches the limit.
const EXTEND_BYTES: u64 = 4 * 1024 * 1024;

/// The largest batch for which the file is extended in advance. A larger one needs new blocks anyway.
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
    /// The number of bytes written, which is also the offset of the next batch.
    pub(super) len: u64,
    /// The size of the header and the opening batch in bytes; 0 for `wal.1`, which has no opening batch.
    pub(super) opening_batch_end: u64,
    id: FileId,
    /// The length of the file, including the trailing NULs.
    file_len: u64,
    /// The value of `len` at the last successful check.
    checked_len: u64,
}

impl ActiveFile {
    pub(super) fn new(
        file: File,
        path: PathBuf,
        number: u64,
        last_batch_number: u64,
        len: u64,
        opening_batch_end: u64,
    ) -> Result<ActiveFile, DiskError> {
        let (id, file_len) = (FileId::of(&file, &path)?, file.metadata().context("read the metadata", &path)?.len());
        Ok(ActiveFile { file, path, number, last_batch_number, len, opening_batch_end, id, file_len, checked_len: len })
    }

    /// Extends the file to the next multiple of `EXTEND_BYTES`, if a batch of `bytes` does not fit. If the batch
    /// is large or the extension fails, the write itself grows the file.
    pub(super) fn extend(&mut self, bytes: u64) {
        let needed = self.len + bytes;
        if needed > self.file_len {
            let file_len = needed.next_multiple_of(EXTEND_BYTES);
            let extended = bytes <= SMALL_BATCH_BYTES && self.file.set_len(file_len).is_ok();
            self.file_len = if extended { file_len } else { needed };
        }
    }

    /// Checks that the file is still at its path, and was not overwritten. `cp` keeps the inode, and because of the
    /// trailing NULs, a copy usually has the same length too.
    ///
    /// The check misses an edit that keeps the length of the text. On Windows, it also misses that the file was
    /// replaced by another of the same length, because [`FileId`] cannot tell them apart.
    pub(super) fn check(&mut self, owner: Owner) -> Result<(), CheckError> {
        let is_unchanged = self.id.check(&self.path)? == self.file_len
            && self.has_own_text(owner).map_err(|error| CheckError::io(&self.path, &error))?;
        if !is_unchanged {
            return Err(CheckError::lost(&self.path, FileChange::Overwritten));
        }
        self.checked_len = self.len;
        Ok(())
    }

    /// Returns whether the header names `owner`, and the text continues from `checked_len` to exactly `len`. An older
    /// copy leaves NULs in that range, even if the node has appended to it.
    fn has_own_text(&self, owner: Owner) -> io::Result<bool> {
        let (mut file, mut header) = (&self.file, Vec::with_capacity(MAX_OWNER_BYTES));
        file.rewind()?;
        file.take(MAX_OWNER_BYTES as u64).read_to_end(&mut header)?;
        let start = file.seek(SeekFrom::Start(self.checked_len - 1))?;
        // The added NUL ends the text of a file that has no trailing NULs.
        let bytes_through_nul = BufReader::new(file.chain(&[0][..])).skip_until(0)? as u64;
        Ok(log_text::owner(&header) == Some(owner) && start + bytes_through_nul == self.len + 1)
    }
}
