//! Writes output files that are specified by a flag, such as `--csv grades.csv`.
//!
//! A glob like `--csv node_*.py` can make the flag point at an unrelated file. Therefore an existing file is checked
//! before the command runs. It may be replaced only if it is empty or looks like earlier output of the same command.
//!
//! The old contents are kept until the new contents are complete. The file is locked while the command runs, so that
//! concurrent runs cannot overwrite each other's output.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process;

use raft_lab::files;
use raft_lab::text::plain;

use super::container;
use super::output::{Failure, print_report};

/// The number of bytes at the start of an existing file that are inspected to recognise its format.
const HEAD_BYTES: u64 = 4096;

/// The byte order mark.
const BOM: char = '\u{feff}';

/// The kind of file that a flag writes.
pub struct OutputFileKind {
    pub flag: &'static str,
    /// A description of the file for error messages, such as `a table of client exam`.
    pub description: &'static str,
    /// Takes the start of an existing file, and returns true if it has this kind's format. It must also accept files
    /// that older versions of this program wrote.
    pub has_expected_format: fn(&str) -> bool,
}

/// An open output file.
pub struct OutputWriter {
    flag: &'static str,
    display_name: String,
    destination: Destination,
}

enum Destination {
    /// Standard output, which is selected by the path `-`.
    Stdout,
    /// A pipe or a device. It is opened on the first write, because opening a pipe may block until it has a reader.
    Device(PathBuf, Option<File>),
    /// A file that did not exist, or was empty.
    New(NewFile),
    /// A non-empty file. The output is buffered, and replaces the file's contents at the end.
    Existing { path: PathBuf, locked_file: File, new_contents: String },
}

/// A file that is written without buffering. On drop, it is deleted if this program created it and wrote nothing.
struct NewFile {
    path: PathBuf,
    file: File,
    existed: bool,
}

impl NewFile {
    /// If the contents are not plain ASCII, returns a destination that replaces them with a copy that starts with a BOM.
    fn with_bom(&mut self) -> io::Result<Option<Destination>> {
        // Read through the descriptor that holds the lock. On an SMB share, the lock blocks all other descriptors.
        self.file.rewind()?;
        let text = io::read_to_string(&self.file)?;
        let (path, locked_file) = (self.path.clone(), self.file.try_clone()?);
        Ok((!text.is_ascii()).then(|| Destination::Existing {
            path,
            locked_file,
            new_contents: format!("{BOM}{text}"),
        }))
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.existed && self.file.metadata().is_ok_and(|metadata| metadata.len() == 0) {
            let _ = files::remove_file(&self.path);
        }
    }
}

impl OutputFileKind {
    /// Opens the file, or standard output for `-`. Fails with a usage error if an existing file must not be
    /// overwritten, and with a runtime error if the file cannot be opened for writing.
    pub fn open(&self, path: &Path) -> Result<OutputWriter, Failure> {
        let (flag, display_name) = (self.flag, plain(&path.to_string_lossy()));
        let destination = if [Path::new("-"), Path::new("/dev/stdout")].contains(&path) {
            Destination::Stdout
        } else {
            self.open_destination(path, &display_name)?
        };
        Ok(OutputWriter { flag, display_name, destination })
    }

    fn open_destination(&self, path: &Path, display_name: &str) -> Result<Destination, Failure> {
        let OutputFileKind { flag, description, has_expected_format } = self;
        let refusal = |reason: String| {
            Failure::Usage(format!("{flag}: {display_name} {reason}, so it was not overwritten; choose another name"))
        };
        let metadata = fs::metadata(path);
        let mut head = String::new();
        match &metadata {
            Ok(metadata) if metadata.is_dir() => return Err(refusal("is a folder".to_string())),
            Ok(metadata) if !metadata.is_file() => return Ok(Destination::Device(path.to_owned(), None)),
            Ok(_) => head = read_head(path).map_err(|error| refusal(format!("exists and cannot be read ({error})")))?,
            Err(_) => {}
        }
        if !head.is_empty() && !has_expected_format(&head) {
            return Err(refusal(format!("exists and is not {description}")));
        }
        let write_error = |error| write_failure(flag, display_name, &error);
        // Request read access too, because Windows cannot lock a file that is open only for appending.
        let file = OpenOptions::new().read(true).append(true).create(true).open(path).map_err(write_error)?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(refusal("is being written by another process".to_string()));
        }
        // Resolve a symlink, so that its target is replaced and the link is kept. Only symlinks are canonicalised,
        // because `canonicalize` fails on some Windows RAM disks.
        let path = if path.is_symlink() { fs::canonicalize(path).map_err(write_error)? } else { path.to_owned() };
        Ok(match head.is_empty() {
            true => Destination::New(NewFile { path, file, existed: metadata.is_ok() }),
            false => Destination::Existing { path, locked_file: file, new_contents: String::new() },
        })
    }
}

impl OutputWriter {
    /// Appends text. If an existing file is being replaced, the text is buffered until `finish`.
    pub fn append(&mut self, chunk: &str) -> Result<(), Failure> {
        let result = match &mut self.destination {
            Destination::Stdout => return print_report(chunk),
            Destination::Existing { new_contents, .. } => {
                new_contents.push_str(chunk);
                Ok(())
            }
            Destination::New(NewFile { file, .. }) | Destination::Device(_, Some(file)) => {
                file.write_all(chunk.as_bytes())
            }
            Destination::Device(path, file) => OpenOptions::new().append(true).open(path).and_then(|opened| {
                let file = file.insert(opened);
                file.write_all(chunk.as_bytes())
            }),
        };
        // The file may be a pipe. As with standard output, its reader must not decide the exit code.
        let error = result.err().filter(|error| error.kind() != ErrorKind::BrokenPipe);
        error.map_or(Ok(()), |error| Err(write_failure(self.flag, &self.display_name, &error)))
    }

    /// Prepends a byte order mark if the contents are not plain ASCII. Excel needs it to recognise a file as UTF-8.
    #[cfg_attr(not(feature = "exam"), allow(dead_code))]
    pub fn add_bom_unless_ascii(&mut self) -> Result<(), Failure> {
        let result = match &mut self.destination {
            Destination::Existing { new_contents, .. } if !new_contents.is_ascii() => {
                new_contents.insert(0, BOM);
                Ok(())
            }
            Destination::New(new_file) => new_file.with_bom().map(|replacement| {
                if let Some(replacement) = replacement {
                    self.destination = replacement;
                }
            }),
            _ => Ok(()),
        };
        result.map_err(|error| write_failure(self.flag, &self.display_name, &error))
    }

    /// Completes the output. If an existing file is being replaced, writes the buffered text.
    pub fn finish(self) -> Result<(), Failure> {
        if let Destination::Existing { path, locked_file, new_contents } = self.destination {
            // Close the file first, because Windows and SMB shares cannot replace an open file.
            drop(locked_file);
            replace_file(&path, &new_contents).map_err(|error| write_failure(self.flag, &self.display_name, &error))?;
        }
        Ok(())
    }

    pub fn is_stdout(&self) -> bool {
        matches!(self.destination, Destination::Stdout)
    }
}

/// Returns the start of a file, which is enough to recognise its format.
pub fn read_head(path: &Path) -> io::Result<String> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(String::from_utf8_lossy(&head).into_owned())
}

fn write_failure(flag: &str, display_name: &str, error: &io::Error) -> Failure {
    Failure::Failed(format!("{flag}: cannot write {display_name}: {}", container::explain_file_error(error)))
}

/// Replaces the file atomically, by writing a temporary file and renaming it.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let mut temp_name = path.file_name().unwrap_or_default().to_owned();
    temp_name.push(format!(".{}.tmp", process::id()));
    let temp_path = path.with_file_name(temp_name);
    let result = File::create_new(&temp_path).and_then(|mut file| {
        let permissions = fs::metadata(path)?.permissions();
        let result = file.write_all(text.as_bytes()).and_then(|()| fs::set_permissions(&temp_path, permissions));
        result.and_then(|()| files::rename(&temp_path, path)).inspect_err(|_| _ = files::remove_file(&temp_path))
    });
    match result {
        // Fall back to writing in place if the directory is not writable, or the file is a mount point.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy
            ) =>
        {
            fs::write(path, text)
        }
        result => result,
    }
}
