//! The file `committed`, which saves the last entry known to be committed.
//!
//! Raft does not require this, because a restarted node learns the commit index from the leader. The node uses the
//! saved entry to detect a diverged log or lost data, and to serve local reads (`raft/extensions/saved_commit.rs`).
//!
//! ```text
//! 5@1 8f912eb4
//! crc=47ecc704
//! ```
//!
//! The first line has the entry, as `index@term`, and the checksum of the log up to that entry. The second line has the
//! checksum of the first line.
//!
//! The file is written after the log is synced, and is never synced itself. After a crash it may therefore lag behind
//! the log, but is never ahead of it.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};

use super::directory::DataDir;
use super::error::{DiskError, IoContext};
use super::log_text::{LogPrefix, has_entry_and_checksum};
use super::ownership::{CheckError, FileId};
use crate::text::checksum::crc32;
use crate::text::{Tokens, find_byte};
use crate::types::Persistent;

pub(super) const FILE_NAME: &str = "committed";
/// An upper bound on the length of the two lines.
const MAX_BYTES: u64 = 80;

/// The writer of the file `committed`. It keeps the file open between writes.
#[derive(Debug)]
pub(super) struct CommitFile {
    dir: DataDir,
    path: PathBuf,
    /// `None` after an error. The next write then opens the file again.
    open_file: Option<OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    id: FileId,
}

impl CommitFile {
    /// Opens or creates the file. If that fails, the first write tries again and returns the error.
    pub(super) fn new(dir: &DataDir) -> CommitFile {
        let mut commit_file = CommitFile { dir: dir.clone(), path: dir.join(FILE_NAME), open_file: None };
        commit_file.open_file = commit_file.open().ok();
        commit_file
    }

    fn open(&self) -> Result<OpenFile, DiskError> {
        // If the directory is inaccessible, `dir.open` keeps retrying for seconds, which would block the node. So check
        // the directory first, and fail at once.
        self.dir.check().map_err(CheckError::into_disk_error)?;

        let file = self.dir.open(&self.path, File::options().create(true).truncate(false), "open the file")?;
        let id = FileId::of(&file, &self.path)?;
        Ok(OpenFile { file, id })
    }

    /// Saves `committed`: the id of the last committed entry, and the log's checksum up to it.
    pub(super) fn write(&mut self, committed: LogPrefix) -> Result<(), DiskError> {
        // The file is put back only after a successful write, so an error closes it.
        let mut open_file = match self.open_file.take() {
            Some(open_file) => open_file,
            None => self.open()?,
        };

        // The file is not truncated, so the end of an earlier, longer text may remain after this one.
        let text = encode(committed);
        open_file.file.rewind().context("write the file", &self.path)?;
        open_file.file.write_all(text.as_bytes()).context("write the file", &self.path)?;

        self.open_file = Some(open_file);
        Ok(())
    }

    /// Closes the file if it was deleted or replaced, so that the next write opens its path again. Writes to the old
    /// handle would still succeed, but a restart would not find them.
    pub(super) fn close_if_lost(&mut self) {
        let Some(open_file) = &self.open_file else { return };
        if let Err(CheckError::Lost(_)) = open_file.id.check(&self.path) {
            self.open_file = None;
        }
    }
}

/// The result of reading the file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadOutcome {
    /// The saved commit, if there is one that can be trusted.
    pub(crate) commit: Option<LogPrefix>,
    /// What is wrong with the file, if anything.
    problem: Option<String>,
}

impl ReadOutcome {
    fn trusted(commit: LogPrefix) -> ReadOutcome {
        ReadOutcome { commit: Some(commit), problem: None }
    }

    fn ignored(reason: &str) -> ReadOutcome {
        ReadOutcome { commit: None, problem: Some(format!("ignored: {reason}")) }
    }
}

/// Returns the saved commit if it can be trusted. If the file is damaged or unreadable, adds a message for the operator
/// to `notes`.
pub(super) fn read(dir: &Path, log: &Persistent, notes: &mut Vec<String>) -> Option<LogPrefix> {
    let path = dir.join(FILE_NAME);
    let outcome = match read_bytes(&path) {
        Ok(bytes) => decode(&bytes, log),
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        Err(error) => ReadOutcome::ignored(&format!("cannot read it: {error}")),
    };

    if let Some(problem) = outcome.problem {
        notes.push(format!("{}: {problem}", path.display()));
    }
    outcome.commit
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let mut bytes = Vec::new();
    file.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Removes the file if it holds a saved commit, and then adds a message for the operator to `notes`.
///
/// Startup calls this when the directory has no log, and so counts as a new one (a "new disk"). The caller must sync
/// the directory before it writes a new log. Otherwise a crash could bring the file back, next to a log that never had
/// the saved entry.
pub(super) fn discard(dir: &DataDir, notes: &mut Vec<String>) -> Result<(), DiskError> {
    let path = dir.join(FILE_NAME);
    let bytes = read_bytes(&path).unwrap_or_default();
    let Some((saved, _)) = split_first_line(&bytes) else { return Ok(()) };

    dir.remove(&path)?;

    let reason = format!("it names entry {}, but the log is gone, so this is a new disk", saved.last);
    notes.push(format!("{}: discarded: {reason}", path.display()));
    Ok(())
}

/// Returns the two lines of the file.
pub(crate) fn encode(end: LogPrefix) -> String {
    let line = format!("{} {:08x}", end.last, end.checksum);
    let crc = crc32(0, line.as_bytes());
    format!("{line}\ncrc={crc:08x}\n")
}

/// Parses the contents of the file.
pub(crate) fn decode(bytes: &[u8], log: &Persistent) -> ReadOutcome {
    if bytes.is_empty() {
        return ReadOutcome::default();
    }
    let Some((saved, rest)) = split_first_line(bytes) else {
        return ReadOutcome::ignored("the file is damaged");
    };

    let is_intact = bytes.starts_with(encode(saved).as_bytes());
    if is_intact || is_old_format_without_crc(rest) {
        return ReadOutcome::trusted(saved);
    }

    // The `crc=` line does not match. Either the file is damaged, or an old release has overwritten only the first
    // line. Trust the entry only if the log contains it. Otherwise the node could wait for an entry that never existed.
    if has_entry_and_checksum(log, saved) {
        let problem = format!("wrong checksum, but the log confirms entry {}", saved.last);
        ReadOutcome { commit: Some(saved), problem: Some(problem) }
    } else {
        ReadOutcome::ignored("wrong checksum")
    }
}

/// Parses the first line, and also returns the bytes after it.
fn split_first_line(bytes: &[u8]) -> Option<(LogPrefix, &[u8])> {
    let newline = find_byte(bytes, b'\n')?;
    let line = str::from_utf8(&bytes[..newline]).ok()?;
    let rest = &bytes[newline + 1..];

    let mut tokens = Tokens::new(line);
    let last = tokens.value("the entry").ok()?;
    let checksum = tokens.value("the checksum").ok()?;
    tokens.end().ok()?;

    Some((LogPrefix { last, checksum }, rest))
}

/// Versions up to 0.7.0 read and write only the first line. In their files, the `rest` after it is empty, or left over
/// from a longer first line: writing `5@2 8f912eb4` over `1234@2 8f912eb4` leaves `b4`.
///
/// A search for `crc=` would not do, because a file with damage in that word would then pass as an old one.
fn is_old_format_without_crc(rest: &[u8]) -> bool {
    let can_be_in_first_line = |byte: &u8| byte.is_ascii_hexdigit() || b"@ \n".contains(byte);
    rest.iter().all(can_be_in_first_line)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::super::files_tests::sample_log;
    use super::super::tests::TempDir;
    use super::*;
    use crate::types::{EntryId, MAX_NUMBER};

    fn end(index: u64, term: u64) -> LogPrefix {
        LogPrefix { last: EntryId::new(index, term), checksum: 0x8f91_2eb4 }
    }

    fn read_without_log(dir: &TempDir) -> (Option<LogPrefix>, Option<String>) {
        let mut notes = Vec::new();
        let commit = read(&dir.0, &Persistent::default(), &mut notes);
        (commit, notes.pop())
    }

    #[test]
    fn only_a_complete_line_is_accepted() {
        let dir = TempDir::new();
        let mut wal = dir.open().unwrap().wal;
        assert_eq!(read_without_log(&dir), (None, None));
        for commit in [end(MAX_NUMBER, MAX_NUMBER), end(12345, 1), end(5, 2)] {
            wal.save_commit(commit).unwrap();
            assert_eq!(read_without_log(&dir), (Some(commit), None));
        }
        for invalid in ["\n", "5@1", "5@1 8f912eb4", "5@1 8f912eb4 x\n", "5 8f912eb4\n", "\0\0\0\0"] {
            fs::write(dir.0.join(FILE_NAME), invalid).expect("a file");
            assert_matches!(read_without_log(&dir), (None, Some(_)), "{invalid:?}");
        }
    }

    #[test]
    fn flipped_bits_are_reported_and_never_yield_another_entry() {
        let (_, history) = sample_log(&TempDir::new());
        let saved = LogPrefix { checksum: history.checksum(4), ..end(4, 3) };
        let text = encode(saved);
        for first in 0..8 * text.len() {
            // If both are equal, one bit is flipped.
            for second in first..8 * text.len() {
                let mut bytes = text.clone().into_bytes();
                bytes[first / 8] ^= 1 << (first % 8);
                bytes[second / 8] ^= u8::from(first != second) << (second % 8);
                let ReadOutcome { commit: actual, problem } = decode(&bytes, &history.0);
                let is_line_intact = first / 8 > text.find('\n').unwrap();
                assert_eq!(actual, is_line_intact.then_some(saved), "bits {first} and {second}");
                assert!(problem.is_some() || is_line_intact && first != second, "bits {first} and {second}");
            }
        }
    }

    #[test]
    fn file_without_checksum_counts_even_if_the_log_lacks_its_entry() {
        for text in ["5@2 8f912eb4\n", "5@2 8f912eb4\neb4\n"] {
            assert_eq!(decode(text.as_bytes(), &Persistent::default()), ReadOutcome::trusted(end(5, 2)));
        }
    }

    #[test]
    fn outdated_checksum_counts_if_the_log_has_the_entry() {
        let dir = TempDir::new();
        let (mut wal, history) = sample_log(&dir);
        wal.save_commit(end(2, 1)).unwrap();
        drop(wal);
        // This is how 0.7.0 writes the file.
        let mut file = File::options().write(true).open(dir.0.join(FILE_NAME)).unwrap();
        writeln!(file, "7@3 {:08x}", history.checksum(7)).unwrap();
        let opened = dir.open().unwrap();
        assert_eq!(opened.committed, Some(LogPrefix { checksum: history.checksum(7), ..end(7, 3) }));
        assert_matches!(&opened.notes[..], [note] if note.ends_with("the log confirms entry 7@3"));
    }

    #[test]
    #[cfg(target_os = "linux")] // /dev/full
    fn file_is_written_again_after_an_error_or_a_deletion() {
        let dir = TempDir::new();
        let path = dir.0.join(FILE_NAME);
        std::os::unix::fs::symlink("/dev/full", &path).unwrap();
        let mut wal = dir.open().unwrap().wal;
        assert!(wal.save_commit(end(1, 1)).unwrap_err().is_disk_full);
        fs::remove_file(&path).unwrap();
        wal.save_commit(end(2, 1)).unwrap();
        assert_eq!(read_without_log(&dir).0, Some(end(2, 1)));

        fs::remove_file(&path).unwrap();
        wal.check_files().unwrap();
        wal.save_commit(end(3, 1)).unwrap();
        assert_eq!(read_without_log(&dir).0, Some(end(3, 1)));
    }
}
