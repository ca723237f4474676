//! The file `committed`, which saves the last entry known to be committed.
//!
//! Raft does not require this, because a restarted node learns the commit index from the leader. The node uses the
//! saved entry to detect a diverged log or lost data, and to serve local reads (`raft/extensions/saved_commit.rs`).
//!
//! The first line has the entry and the log's checksum up to it, such as `5@1 8f912eb4`. The second line is `crc=` and
//! the checksum of the first. Versions up to 0.7.0 read and overwrite only the first line. The file is never truncated,
//! so the end of an earlier, longer text may follow.
//!
//! The file is written after the log is synced, and is never synced itself. After a crash it may therefore lag behind
//! the log, but is never ahead of it.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};

use super::directory::DataDir;
use super::error::{DiskError, IoContext};
use super::log_text::{LogEnd, checksum_up_to};
use super::ownership::{CheckError, FileId};
use crate::text::checksum::crc32;
use crate::text::{Tokens, find};
use crate::types::Persistent;

const FILE_NAME: &str = "committed";
/// An upper bound on the length of the two lines.
const MAX_BYTES: u64 = 80;

/// Writes the file.
#[derive(Debug)]
pub(super) struct CommitFile {
    dir: DataDir,
    path: PathBuf,
    /// `None` after an error. The next write then opens the file again.
    file: Option<(File, FileId)>,
}

impl CommitFile {
    /// Opens or creates the file. If that fails, the first write tries again and returns the error.
    pub(super) fn new(dir: &DataDir) -> CommitFile {
        let closed = CommitFile { dir: dir.clone(), path: dir.join(FILE_NAME), file: None };
        CommitFile { file: closed.open().ok(), ..closed }
    }

    fn open(&self) -> Result<(File, FileId), DiskError> {
        // `DataDir::open` would wait for a conclusive check, and so block the raft loop.
        self.dir.check().map_err(CheckError::into_inner)?;
        let file = self.dir.open(&self.path, File::options().create(true).truncate(false), "open the file")?;
        FileId::of(&file, &self.path).map(|id| (file, id))
    }

    pub(super) fn write(&mut self, end: LogEnd) -> Result<(), DiskError> {
        let (mut file, id) = self.file.take().map_or_else(|| self.open(), Ok)?;
        file.rewind().and_then(|()| file.write_all(encode(end).as_bytes())).context("write the file", &self.path)?;
        self.file = Some((file, id));
        Ok(())
    }

    /// Closes the file if it was deleted or replaced, so that the next write reaches its path.
    pub(super) fn close_if_lost(&mut self) {
        self.file.take_if(|(_, id)| matches!(id.check(&self.path), Err(CheckError::Lost(_))));
    }
}

/// Returns the saved commit if it can be trusted, and a message for the operator if the file is damaged or unreadable.
pub(super) fn read(dir: &Path, log: &Persistent) -> (Option<LogEnd>, Option<String>) {
    let path = dir.join(FILE_NAME);
    let (saved, problem) = match read_bytes(&path) {
        Ok(bytes) => decode(&bytes, log),
        Err(error) if error.kind() == ErrorKind::NotFound => (None, None),
        Err(error) => (None, Some(format!("ignored: cannot read it: {error}"))),
    };
    (saved, problem.map(|problem| format!("{}: {problem}", path.display())))
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Removes the file if it holds a saved commit, and then returns a message for the operator. Call this when the log is
/// lost, and sync the directory before a new log is written. Otherwise a crash could leave the stale file next to it.
pub(super) fn discard(dir: &DataDir) -> Result<Option<String>, DiskError> {
    let path = dir.join(FILE_NAME);
    let Some((LogEnd { last, .. }, _)) = split_first_line(&read_bytes(&path).unwrap_or_default()) else {
        return Ok(None);
    };
    dir.remove(&path)?;
    Ok(Some(format!(
        "{}: discarded: it names entry {last}, but the log is gone, so this is a new disk",
        path.display()
    )))
}

pub(crate) fn encode(LogEnd { last, sum }: LogEnd) -> String {
    let line = format!("{last} {sum:08x}");
    format!("{line}\ncrc={:08x}\n", crc32(0, line.as_bytes()))
}

/// Like [`read`], for the contents of the file. With a wrong checksum, the entry counts only if `log` contains it, so
/// that the node never waits for an entry that did not exist. A file without a checksum, from 0.7.0, is trusted.
pub(crate) fn decode(bytes: &[u8], log: &Persistent) -> (Option<LogEnd>, Option<String>) {
    let Some((end, rest)) = split_first_line(bytes) else {
        return (None, (!bytes.is_empty()).then(|| "ignored: the file is damaged".to_owned()));
    };
    // In a file of 0.7.0, only the ends of earlier first lines can follow.
    let has_no_checksum = rest.iter().all(|byte| byte.is_ascii_hexdigit() || b"@ \n".contains(byte));
    if has_no_checksum || bytes.starts_with(encode(end).as_bytes()) {
        (Some(end), None)
    } else if log.has(end.last) && checksum_up_to(log, None, end.last) == end.sum {
        (Some(end), Some(format!("wrong checksum, but the log confirms entry {}", end.last)))
    } else {
        (None, Some("ignored: wrong checksum".to_owned()))
    }
}

/// Parses the first line, and also returns the bytes after it.
fn split_first_line(bytes: &[u8]) -> Option<(LogEnd, &[u8])> {
    let len = find(bytes, b'\n')?;
    let mut tokens = Tokens::new(str::from_utf8(&bytes[..len]).ok()?);
    let commit = LogEnd { last: tokens.value("the entry").ok()?, sum: tokens.value("the checksum").ok()? };
    tokens.end().is_ok().then_some((commit, &bytes[len + 1..]))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::files_tests::sample_log;
    use super::super::tests::TempDir;
    use super::*;
    use crate::types::{EntryId, MAX_NUMBER};

    fn end(index: u64, term: u64) -> LogEnd {
        LogEnd { last: EntryId::new(index, term), sum: 0x8f91_2eb4 }
    }

    fn read_without_log(dir: &TempDir) -> (Option<LogEnd>, Option<String>) {
        read(&dir.0, &Persistent::default())
    }

    #[test]
    fn only_a_complete_line_is_accepted() {
        let dir = TempDir::new();
        let mut wal = dir.open().unwrap().wal;
        assert_eq!(read_without_log(&dir), (None, None));
        for commit in [end(MAX_NUMBER, MAX_NUMBER), end(12345, 1), end(5, 2)] {
            wal.save_commit(commit);
            assert_eq!(read_without_log(&dir), (Some(commit), None));
        }
        for invalid in ["\n", "5@1", "5@1 8f912eb4", "5@1 8f912eb4 x\n", "5 8f912eb4\n", "\0\0\0\0"] {
            fs::write(dir.0.join(FILE_NAME), invalid).expect("a file");
            assert!(matches!(read_without_log(&dir), (None, Some(_))), "{invalid:?}");
        }
    }

    #[test]
    fn flipped_bits_are_reported_and_never_yield_another_entry() {
        let (_, history) = sample_log(&TempDir::new());
        let saved = LogEnd { sum: history.checksum(4), ..end(4, 3) };
        let text = encode(saved);
        for first in 0..8 * text.len() {
            // If both are equal, one bit is flipped.
            for second in first..8 * text.len() {
                let mut bytes = text.clone().into_bytes();
                bytes[first / 8] ^= 1 << (first % 8);
                bytes[second / 8] ^= u8::from(first != second) << (second % 8);
                let (actual, problem) = decode(&bytes, &history.0);
                let is_line_intact = first / 8 > text.find('\n').unwrap();
                assert_eq!(actual, is_line_intact.then_some(saved), "bits {first} and {second}");
                assert!(problem.is_some() || is_line_intact && first != second, "bits {first} and {second}");
            }
        }
    }

    #[test]
    fn file_without_checksum_counts_even_if_the_log_lacks_its_entry() {
        for text in ["5@2 8f912eb4\n", "5@2 8f912eb4\neb4\n"] {
            assert_eq!(decode(text.as_bytes(), &Persistent::default()), (Some(end(5, 2)), None));
        }
    }

    #[test]
    fn outdated_checksum_counts_if_the_log_has_the_entry() {
        let dir = TempDir::new();
        let (mut wal, history) = sample_log(&dir);
        wal.save_commit(end(2, 1));
        drop(wal);
        // This is how 0.7.0 writes the file.
        let mut file = File::options().write(true).open(dir.0.join(FILE_NAME)).unwrap();
        writeln!(file, "7@3 {:08x}", history.checksum(7)).unwrap();
        let opened = dir.open().unwrap();
        assert_eq!(opened.committed, Some(LogEnd { sum: history.checksum(7), ..end(7, 3) }));
        assert!(matches!(&opened.notes[..], [note] if note.ends_with("the log confirms entry 7@3")));
    }

    #[test]
    #[cfg(target_os = "linux")] // /dev/full
    fn file_is_written_again_after_an_error_or_a_deletion() {
        let dir = TempDir::new();
        let path = dir.0.join(FILE_NAME);
        std::os::unix::fs::symlink("/dev/full", &path).unwrap();
        let mut wal = dir.open().unwrap().wal;
        assert!(wal.try_save_commit(end(1, 1)).unwrap_err().no_room);
        fs::remove_file(&path).unwrap();
        wal.save_commit(end(2, 1));
        assert_eq!(read_without_log(&dir).0, Some(end(2, 1)));

        fs::remove_file(&path).unwrap();
        wal.check_files().unwrap();
        wal.save_commit(end(3, 1));
        assert_eq!(read_without_log(&dir).0, Some(end(3, 1)));
    }
}
