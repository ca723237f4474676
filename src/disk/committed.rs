//! The file `committed`, which saves the last entry known to be committed.
//!
//! Raft does not require this, because a restarted node learns the commit index from the leader. The node uses the
//! saved entry to detect a diverged log or lost data, and to serve local reads (`raft/saved_commit.rs`).
//!
//! The file is written after the log is synced, and is never synced itself. After a crash it may therefore lag behind
//! the log, but is never ahead of it. Read and write errors are ignored.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::Path;

use super::directory::{self, DataDir};
use super::error::DiskError;
use super::log_text::LogEnd;
use crate::text::Tokens;

const FILE_NAME: &str = "committed";
/// An upper bound on the length of the file's line.
const MAX_BYTES: u64 = 64;

/// The open `committed` file, or `None` after an I/O error.
#[derive(Debug)]
pub(super) struct CommitFile(Option<File>);

impl CommitFile {
    /// Opens or creates the file. Also returns the saved commit (a [`LogEnd`]), if the file has a valid line.
    pub(super) fn open(dir: &Path) -> (CommitFile, Option<LogEnd>) {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(dir.join(FILE_NAME));
        let saved = file.as_ref().ok().and_then(read);
        (CommitFile(file.ok()), saved)
    }

    /// Overwrites the file with a line such as `5@1 8f912eb4`: the entry, and the log's checksum up to that entry. The
    /// file is not truncated, so bytes of an earlier, longer line may remain after the newline.
    pub(super) fn write(&mut self, LogEnd { last, sum }: LogEnd) {
        let line = format!("{last} {sum:08x}\n");
        self.0.take_if(|file| file.rewind().and_then(|()| file.write_all(line.as_bytes())).is_err());
    }
}

/// Removes the file if it holds a saved commit, and then returns a message for the operator. Call this when the log is
/// lost, before a new log is written. Otherwise a crash could leave the stale file next to the new log.
pub(super) fn discard(dir: &DataDir) -> Result<Option<String>, DiskError> {
    let (path, (_, saved)) = (dir.join(FILE_NAME), CommitFile::open(dir));
    let Some(LogEnd { last, .. }) = saved else { return Ok(None) };
    dir.remove(&path)?;
    directory::sync(dir)?;
    Ok(Some(format!(
        "{}: discarded: it names entry {last}, but the log is gone, so this is a new disk",
        path.display()
    )))
}

fn read(file: &File) -> Option<LogEnd> {
    let mut text = String::new();
    file.take(MAX_BYTES).read_to_string(&mut text).ok()?;
    let mut tokens = Tokens::new(text.split_once('\n')?.0);
    let commit = LogEnd { last: tokens.value("the entry").ok()?, sum: tokens.value("the checksum").ok()? };
    tokens.end().is_ok().then_some(commit)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::tests::TempDir;
    use super::*;
    use crate::types::EntryId;

    #[test]
    fn only_a_complete_line_is_accepted() {
        let dir = TempDir::new();
        fs::create_dir_all(&dir.0).expect("a directory");
        let (mut file, saved) = CommitFile::open(&dir.0);
        assert_eq!(saved, None);
        for commit in
            [(12345, 1), (5, 2)].map(|(index, term)| LogEnd { last: EntryId::new(index, term), sum: 0x8f91_2eb4 })
        {
            file.write(commit);
            assert_eq!(CommitFile::open(&dir.0).1, Some(commit));
        }
        for invalid in ["", "\n", "5@1", "5@1 8f912eb4", "5@1 8f912eb4 x\n", "5 8f912eb4\n", "\0\0\0\0"] {
            fs::write(dir.0.join(FILE_NAME), invalid).expect("a file");
            assert_eq!(CommitFile::open(&dir.0).1, None, "{invalid:?}");
        }
    }
}
