//! Writes output files that are specified by a flag, such as `--csv grades.csv`.
//!
//! A glob like `--csv node_*.py` can make the flag point at an unrelated file. Therefore an existing file is checked
//! before the command runs. It may be replaced only if it is empty or looks like earlier output of the same command.
//!
//! The file is written once, at the end of the command, so an interrupted command leaves the earlier output whole.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::process;

use raft_lab::files;
use raft_lab::text::escape_free_text;

use super::output::{Failure, ignore_closed_output, print_raw};
use super::{container, shell};

/// The number of bytes at the start of an existing file that are inspected to recognise its format.
const HEAD_BYTES: u64 = 4096;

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

/// A file that a command may write. It can also be a pipe, a device, or `-` for standard output.
pub struct OutputFile {
    kind: &'static OutputFileKind,
    path: PathBuf,
    /// Such a file may also get the command's other output, as in `--history /dev/stderr 2> all.txt`.
    was_empty: bool,
}

impl OutputFile {
    /// Fails with a usage error if the file must not be overwritten, and with a runtime error if it cannot be written.
    pub fn check(kind: &'static OutputFileKind, path: &Path) -> Result<OutputFile, Failure> {
        let was_empty = fs::metadata(path).is_ok_and(|metadata| metadata.len() == 0);
        let file = OutputFile { kind, path: path.to_owned(), was_empty };

        if !file.is_stdout() {
            file.has_earlier_output()?;
            check_writable(path).map_err(|error| file.write_failure(&error))?;
        }
        Ok(file)
    }

    pub fn is_stdout(&self) -> bool {
        self.path == Path::new("-") || self.path == Path::new("/dev/stdout")
    }

    pub fn write(&self, text: &str) -> Result<(), Failure> {
        if self.is_stdout() {
            return ignore_closed_output(print_raw(text));
        }

        // Look again, because the command may have run for a long time.
        let replaces = !self.was_empty && self.has_earlier_output()?;

        let result = if replaces { replace_file(&self.path, text) } else { append_to_file(&self.path, text) };
        match result {
            // The file may be a pipe whose reader has stopped early. That must not change the command's exit code.
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(self.write_failure(&error)),
            _ => Ok(()),
        }
    }

    /// Fails if the path has anything else that could be lost.
    fn has_earlier_output(&self) -> Result<bool, Failure> {
        if self.path.is_dir() {
            return Err(self.refusal("is a folder"));
        }
        if !self.path.is_file() {
            return Ok(false);
        }

        match read_head(&self.path) {
            Ok(head) if head.is_empty() => Ok(false),
            Ok(head) if (self.kind.has_expected_format)(&head) => Ok(true),
            Ok(_) => Err(self.refusal(&format!("exists and is not {}", self.kind.description))),
            Err(error) => Err(self.refusal(&format!("exists and cannot be read ({error})"))),
        }
    }

    fn refusal(&self, reason: &str) -> Failure {
        let flag = self.kind.flag;
        let name = self.display_name();
        Failure::Usage(format!("{flag}: {name} {reason}, so it was not overwritten; choose another name"))
    }

    fn write_failure(&self, error: &io::Error) -> Failure {
        let flag = self.kind.flag;
        let name = self.display_name();

        let explanation = match self.kind.in_container {
            WayOut::Redirect if container::in_project_container() => format!(
                "{error}. This is a container. To get the file on your machine, redirect the output: {flag} - > {}",
                shell::quote_word(&name)
            ),
            _ => container::explain_file_error(error),
        };
        Failure::Failed(format!("{flag}: cannot write {name}: {explanation}"))
    }

    fn display_name(&self) -> String {
        escape_free_text(&self.path.to_string_lossy())
    }
}

/// Returns the start of a file, which is enough to recognise its format.
pub fn read_head(path: &Path) -> io::Result<String> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Finds out whether the file can be written, and leaves everything as it was.
fn check_writable(path: &Path) -> io::Result<()> {
    let exists = path.exists();
    if exists && !path.is_file() {
        // Opening a pipe would block until it has a reader, and closing it would end that reader's input.
        return Ok(());
    }

    append_to_file(path, "")?;
    if !exists {
        files::remove_file(&resolve_symlink(path)?)?;
    }
    Ok(())
}

fn append_to_file(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new().append(true).create(true).open(path)?.write_all(text.as_bytes())
}

/// Only symlinks are canonicalized, because `canonicalize` fails on some Windows RAM disks.
fn resolve_symlink(path: &Path) -> io::Result<PathBuf> {
    if path.is_symlink() { fs::canonicalize(path) } else { Ok(path.to_owned()) }
}

/// Replaces the contents of the file, atomically if that is possible. A symlink to it is kept.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let Err(error) = replace_atomically(&resolve_symlink(path)?, text) else { return Ok(()) };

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

    #[test]
    fn text_that_appears_meanwhile_is_kept() {
        const KIND: OutputFileKind = OutputFileKind {
            flag: "--out",
            description: "ours",
            has_expected_format: |_| false,
            in_container: WayOut::Mount,
        };
        let path = env::temp_dir().join(format!("raft-lab Notizen {}", process::id()));

        let file = OutputFile::check(&KIND, &path).unwrap();
        fs::write(&path, "grüße").unwrap();
        assert!(file.write("output").unwrap_err().message().contains("exists and is not ours"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "grüße");

        // The shell has created this file, and the command also prints its messages there.
        fs::write(&path, "").unwrap();
        let file = OutputFile::check(&KIND, &path).unwrap();
        fs::write(&path, "message, ").unwrap();
        file.write("output").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "message, output");

        files::remove_file(&path).unwrap();
    }
}
