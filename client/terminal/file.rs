//! Writes output files that are specified by a flag, such as `--csv grades.csv`.
//!
//! A glob like `--csv node_*.py` can make the flag point at an unrelated file. Therefore an existing file is checked
//! before the command runs. It may be replaced only if it is empty or looks like earlier output of the same command.
//!
//! A new or empty file receives the output piece by piece. Earlier output is replaced only at the end, so an
//! interrupted run does not destroy it. In both cases the file is locked while the command runs, so that concurrent
//! runs cannot overwrite each other's output.
//!
//! A command calls [`OutputFileKind::open`], then [`OutputWriter::append`] for each piece of output, and finally
//! [`OutputWriter::finish`].

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process;

use raft_lab::files;
use raft_lab::text::escape_free_text;

use super::output::{Failure, ignore_closed_output, print_raw};
use super::{container, shell};

/// The number of bytes at the start of an existing file that are inspected to recognise its format.
const HEAD_BYTES: u64 = 4096;

/// The byte order mark. Excel recognises a CSV file as UTF-8 only if it starts with this character.
const BOM: char = '\u{feff}';

/// The kind of file that a flag writes.
pub struct OutputFileKind {
    pub flag: &'static str,
    /// A description of the file for error messages, such as `a table of client exam`.
    pub description: &'static str,
    /// Takes the start of an existing file, and returns true if it has this kind's format. It must also accept files
    /// that older versions of this program wrote.
    pub has_expected_format: fn(&str) -> bool,
    pub in_container: WayOut,
}

/// How a file gets out of a container. An error message recommends it.
#[derive(Clone, Copy)]
pub enum WayOut {
    /// The user redirects standard output. This needs no mount, so it works with `docker exec`.
    Redirect,
    /// The user mounts a directory.
    Mount,
}

/// An open output file.
pub struct OutputWriter {
    flag: &'static str,
    /// The path as the user gave it.
    given_path: PathBuf,
    destination: Destination,
}

enum Destination {
    /// Standard output, which is selected by the path `-`.
    Stdout,
    /// A pipe or a device. It is opened on the first write, because opening a pipe may block until it has a reader.
    Device { opened: Option<File> },
    /// A file that did not exist, or was empty.
    New(NewFile),
    /// A file with earlier output. The new output is buffered, and replaces the file's contents at the end.
    Existing { resolved_path: PathBuf, locked_file: File, new_contents: String },
}

/// A file that is written without buffering. On drop, it is deleted if this program created it and wrote nothing, so
/// that a command that fails early leaves no empty file.
struct NewFile {
    resolved_path: PathBuf,
    locked_file: File,
    is_created_by_us: bool,
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if self.is_created_by_us && self.locked_file.metadata().is_ok_and(|metadata| metadata.len() == 0) {
            let _ = files::remove_file(&self.resolved_path);
        }
    }
}

impl OutputFileKind {
    /// Opens the file, or standard output for `-`. Fails with a usage error if an existing file must not be
    /// overwritten, and with a runtime error if the file cannot be opened for writing.
    pub fn open(&self, path: &Path) -> Result<OutputWriter, Failure> {
        let destination = self.open_destination(path)?;
        Ok(OutputWriter { flag: self.flag, given_path: path.to_owned(), destination })
    }

    fn open_destination(&self, path: &Path) -> Result<Destination, Failure> {
        if path == Path::new("-") || path == Path::new("/dev/stdout") {
            return Ok(Destination::Stdout);
        }

        let Ok(metadata) = fs::metadata(path) else {
            // Assume that the file does not exist yet.
            let (resolved_path, locked_file) = self.open_and_lock(path)?;
            return Ok(Destination::New(NewFile { resolved_path, locked_file, is_created_by_us: true }));
        };

        if metadata.is_dir() {
            Err(self.refusal(path, "is a folder"))
        } else if metadata.is_file() {
            self.open_existing_file(path)
        } else {
            Ok(Destination::Device { opened: None })
        }
    }

    /// Opens an existing regular file, provided that it is empty or has the expected format.
    fn open_existing_file(&self, path: &Path) -> Result<Destination, Failure> {
        let head = match read_head(path) {
            Ok(head) => head,
            Err(error) => return Err(self.refusal(path, &format!("exists and cannot be read ({error})"))),
        };

        if head.is_empty() {
            let (resolved_path, locked_file) = self.open_and_lock(path)?;
            return Ok(Destination::New(NewFile { resolved_path, locked_file, is_created_by_us: false }));
        }

        let is_earlier_output = (self.has_expected_format)(&head);
        if !is_earlier_output {
            return Err(self.refusal(path, &format!("exists and is not {}", self.description)));
        }
        let (resolved_path, locked_file) = self.open_and_lock(path)?;
        Ok(Destination::Existing { resolved_path, locked_file, new_contents: String::new() })
    }

    /// Opens or creates the file, and locks it. Also returns the *resolved* path: `path`, or its target if it is a
    /// symlink.
    fn open_and_lock(&self, path: &Path) -> Result<(PathBuf, File), Failure> {
        let to_failure = |error| self.open_failure(path, &error);

        // Request read access too, because Windows cannot lock a file that is open only for appending.
        let file = OpenOptions::new().read(true).append(true).create(true).open(path).map_err(to_failure)?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(self.refusal(path, "is being written by another process"));
        }

        // Resolve a symlink, so that its target is replaced and the link is kept. Only symlinks are canonicalised,
        // because `canonicalize` fails on some Windows RAM disks.
        if path.is_symlink() {
            let target = fs::canonicalize(path).map_err(to_failure)?;
            return Ok((target, file));
        }
        Ok((path.to_owned(), file))
    }

    fn open_failure(&self, path: &Path, error: &io::Error) -> Failure {
        if matches!(self.in_container, WayOut::Mount) || !container::in_project_container() {
            return write_failure(self.flag, path, error);
        }

        let flag = self.flag;
        let name = display_name(path);
        let quoted_name = shell::quote_word(&name);
        Failure::Failed(format!(
            "{flag}: cannot write {name}: {error}. This is a container. To get the file on your machine, redirect the \
             output: {flag} - > {quoted_name}"
        ))
    }

    /// Returns the usage error for a file that must not be overwritten.
    fn refusal(&self, path: &Path, reason: &str) -> Failure {
        let flag = self.flag;
        let name = display_name(path);
        Failure::Usage(format!("{flag}: {name} {reason}, so it was not overwritten; choose another name"))
    }
}

/// Returns the start of a file, which is enough to recognise its format.
pub fn read_head(path: &Path) -> io::Result<String> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Returns the path with its special characters escaped, for an error message.
fn display_name(path: &Path) -> String {
    escape_free_text(&path.to_string_lossy())
}

fn write_failure(flag: &str, path: &Path, error: &io::Error) -> Failure {
    let explanation = container::explain_file_error(error);
    Failure::Failed(format!("{flag}: cannot write {}: {explanation}", display_name(path)))
}

impl OutputWriter {
    /// Appends text. If an existing file is being replaced, the text is buffered until `finish`.
    pub fn append(&mut self, chunk: &str) -> Result<(), Failure> {
        let result = match &mut self.destination {
            Destination::Stdout => return ignore_closed_output(print_raw(chunk)),
            Destination::Device { opened } => write_to_device(&self.given_path, opened, chunk),
            Destination::New(new_file) => new_file.locked_file.write_all(chunk.as_bytes()),
            Destination::Existing { new_contents, .. } => {
                new_contents.push_str(chunk);
                Ok(())
            }
        };

        match result {
            Ok(()) => Ok(()),
            // The file may be a pipe whose reader has stopped early. That must not change the command's exit code.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            Err(error) => Err(write_failure(self.flag, &self.given_path, &error)),
        }
    }

    /// Prepends [`BOM`] if the contents are not plain ASCII. Call it just before `finish`.
    #[cfg_attr(not(feature = "exam"), allow(dead_code))]
    pub fn add_bom_unless_ascii(&mut self) -> Result<(), Failure> {
        let to_failure = |error| write_failure(self.flag, &self.given_path, &error);

        match &mut self.destination {
            // The output has been sent, and cannot be changed.
            Destination::Stdout | Destination::Device { .. } => {}
            Destination::Existing { new_contents, .. } => {
                if !new_contents.is_ascii() {
                    new_contents.insert(0, BOM);
                }
            }
            Destination::New(new_file) => {
                // Do not open the file again. On a Windows network share (SMB), the lock would block the read.
                new_file.locked_file.rewind().map_err(to_failure)?;
                let text = io::read_to_string(&new_file.locked_file).map_err(to_failure)?;
                let locked_file = new_file.locked_file.try_clone().map_err(to_failure)?;

                // The text is already in the file, so `finish` has to replace the file with a copy that has the BOM.
                if !text.is_ascii() {
                    let resolved_path = new_file.resolved_path.clone();
                    let new_contents = format!("{BOM}{text}");
                    self.destination = Destination::Existing { resolved_path, locked_file, new_contents };
                }
            }
        }
        Ok(())
    }

    /// Completes the output. If an existing file is being replaced, writes the buffered text.
    pub fn finish(self) -> Result<(), Failure> {
        let Destination::Existing { resolved_path, locked_file, new_contents } = self.destination else {
            return Ok(());
        };

        // Close the file first, because Windows and SMB shares cannot replace an open file.
        drop(locked_file);
        replace_file(&resolved_path, &new_contents).map_err(|error| write_failure(self.flag, &self.given_path, &error))
    }

    pub fn is_stdout(&self) -> bool {
        matches!(self.destination, Destination::Stdout)
    }
}

/// Writes to the pipe or device at `path`. The first call opens it, and keeps it in `opened`.
fn write_to_device(path: &Path, opened: &mut Option<File>, chunk: &str) -> io::Result<()> {
    let device = match opened {
        Some(device) => device,
        None => {
            let device = OpenOptions::new().append(true).open(path)?;
            opened.insert(device)
        }
    };
    device.write_all(chunk.as_bytes())
}

/// Replaces the contents of the file, atomically if that is possible.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let Err(error) = replace_atomically(path, text) else { return Ok(()) };

    match error.kind() {
        // Fall back to writing in place if the directory is not writable, or the file is a mount point,
        // as after `docker run -v FILE:FILE`.
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy => fs::write(path, text),
        _ => Err(error),
    }
}

/// Writes a temporary file with the same permissions as `path`, and renames it to `path`.
fn replace_atomically(path: &Path, text: &str) -> io::Result<()> {
    let mut temp_name = path.file_name().unwrap_or_default().to_owned();
    temp_name.push(format!(".{}.tmp", process::id()));
    let temp_path = path.with_file_name(temp_name);

    // Read the permissions first, so that no temporary file is left behind if `path` has been deleted.
    let permissions = fs::metadata(path)?.permissions();
    let mut temp_file = create_private_file(&temp_path)?;

    let result = temp_file
        .write_all(text.as_bytes())
        .and_then(|()| fs::set_permissions(&temp_path, permissions))
        .and_then(|()| files::rename(&temp_path, path));
    if result.is_err() {
        let _ = files::remove_file(&temp_path);
    }
    result
}

/// Creates a new file. On Unix, only this user can read it.
fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);

    options.open(path)
}

#[cfg(test)]
mod tests {
    use std::env;

    use super::*;

    #[test]
    fn replacing_a_deleted_file_leaves_no_temporary_file() {
        let dir = env::temp_dir().join(format!("raft-lab Prüfung {}", process::id()));
        fs::create_dir(&dir).unwrap();

        let result = replace_file(&dir.join("deleted.csv"), "new contents");
        let remaining_files: Vec<PathBuf> = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        files::remove_dir_all(&dir).unwrap();

        assert_eq!(result.unwrap_err().kind(), ErrorKind::NotFound);
        assert!(remaining_files.is_empty(), "{remaining_files:?}");
    }
}
