//! Reads the directories that students have handed in, and classifies their files:
//!
//! - A *node file* is a Python file that contains the text `request_vote`, and so probably implements a Raft node.
//! - Other Python files may be helpers, such as a client.
//! - An *unreadable entry* is an archive, or a path that cannot be read. It may contain a node file, but the exam
//!   cannot look inside.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use raft_lab::text::escape_free_text;

use crate::exam::student::source::read_source;
use crate::terminal::container;
use crate::terminal::options::is_python_file;

/// Every Raft node must define this method. A file that does not contain the name is not the student's node.
const REQUIRED_METHOD_NAME: &[u8] = b"request_vote";
/// Files and directories that the operating system or Python creates, in lower case. `icon\r` holds the icon of a
/// directory on macOS.
const SYSTEM_NAMES: [&str; 7] =
    ["__pycache__", "__macosx", "site-packages", "thumbs.db", "desktop.ini", "icon\r", "lost+found"];
const ARCHIVE_EXTENSIONS: [&str; 8] = ["zip", "rar", "7z", "tar", "tgz", "gz", "bz2", "xz"];

/// The contents of a student's directory, at any depth.
#[derive(Default)]
pub struct StudentDir {
    pub node_files: Vec<PathBuf>,
    pub other_python_files: Vec<PathBuf>,
    pub unreadable_entries: Vec<UnreadableEntry>,
}

pub struct UnreadableEntry {
    pub path: PathBuf,
    pub reason: String,
}

impl StudentDir {
    pub fn read(dir: &Path) -> StudentDir {
        let mut contents = StudentDir::default();
        let mut files = contents.find_python_files(dir);

        // Ignore the files in a directory named `venv`, unless the student has none elsewhere. Only its top level is
        // left to test, because `DirListing::read` omits its subdirectories.
        let is_outside_venv = |file: &PathBuf| !file.parent().is_some_and(|dir| dir.ends_with("venv"));
        if files.iter().any(is_outside_venv) {
            files.retain(is_outside_venv);
        }

        for file in files {
            match read_source(&file) {
                Ok(text) if contains_required_method(&text) => contents.node_files.push(file),
                Ok(_) => contents.other_python_files.push(file),
                Err(error) => {
                    contents.unreadable_entries.push(UnreadableEntry { reason: read_error(&file, &error), path: file })
                }
            }
        }
        contents
    }

    /// Returns the Python files at any depth below `dir`, and records the unreadable entries.
    fn find_python_files(&mut self, dir: &Path) -> Vec<PathBuf> {
        let listing = match DirListing::read(dir) {
            Ok(listing) => listing,
            Err(reason) => {
                self.unreadable_entries.push(UnreadableEntry { path: dir.to_owned(), reason });
                return Vec::new();
            }
        };

        let mut python_files = Vec::new();
        for file in listing.files {
            if let Some(reason) = archive_notice(&file) {
                self.unreadable_entries.push(UnreadableEntry { path: file, reason });
            } else if is_python_file(&file) && file.is_file() {
                python_files.push(file);
            }
        }
        for subdir in listing.dirs {
            python_files.extend(self.find_python_files(&subdir));
        }
        python_files
    }

    pub fn has_no_submission(&self) -> bool {
        self.node_files.is_empty() && self.other_python_files.is_empty() && self.unreadable_entries.is_empty()
    }
}

fn contains_required_method(text: &[u8]) -> bool {
    text.windows(REQUIRED_METHOD_NAME.len()).any(|part| part == REQUIRED_METHOD_NAME)
}

/// The entries of a directory, sorted by name. Hidden files and system files are omitted.
pub struct DirListing {
    /// Everything other than a directory, including pipes and devices. A symbolic link to a directory counts as a file
    /// too, because following it could lead into a loop.
    pub files: Vec<PathBuf>,
    pub dirs: Vec<PathBuf>,
}

impl DirListing {
    pub fn read(path: &Path) -> Result<DirListing, String> {
        let describe = |error| read_error(path, &error);
        let mut files = Vec::new();
        let mut dirs = Vec::new();
        for entry in fs::read_dir(path).map_err(describe)? {
            let entry = entry.map_err(describe)?;
            let file_type = entry.file_type().map_err(describe)?;
            let name = entry.file_name();
            if is_hidden_or_system_name(&name) {
                continue;
            }

            // In the current directory, write `node.py` and not `./node.py`.
            let entry_path = if path == Path::new(".") { PathBuf::from(name) } else { entry.path() };
            if file_type.is_dir() {
                dirs.push(entry_path);
            } else {
                files.push(entry_path);
            }
        }
        files.sort();
        dirs.sort();

        // Skip the subdirectories of a Python virtual environment, which hold only installed packages. Keep its
        // top-level files, because a student may have put the solution there.
        if path.ends_with("venv") || files.iter().any(|file| file.ends_with("pyvenv.cfg")) {
            dirs.clear();
        }
        Ok(DirListing { files, dirs })
    }
}

fn is_hidden_or_system_name(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();
    // Windows adds a file `NAME:Zone.Identifier` when it copies a download to WSL.
    name.starts_with('.') || name.ends_with(":zone.identifier") || SYSTEM_NAMES.contains(&name.as_str())
}

/// Returns the reason why a submission cannot be tested, if it is or contains an unreadable entry.
pub fn unreadable_reason(path: &Path) -> Option<String> {
    if path.is_dir() {
        return StudentDir::read(path).unreadable_entries.first().map(|entry| entry.reason.clone());
    }
    if let Some(notice) = archive_notice(path) {
        return Some(notice);
    }

    match read_source(path) {
        Ok(_) => None,
        Err(error) => Some(read_error(path, &error)),
    }
}

/// Returns the request to unpack the file, if its extension is that of an archive.
pub fn archive_notice(file: &Path) -> Option<String> {
    let extension = lowercase_extension(file);
    if !ARCHIVE_EXTENSIONS.contains(&extension.as_str()) {
        return None;
    }
    Some(format!("handed in as .{extension}: unpack it"))
}

pub fn lowercase_extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Returns the message for a failure to read `path`, with control characters escaped.
pub fn read_error(path: &Path, error: &io::Error) -> String {
    let reason =
        container::explain_file_error_with_hint(error, "To run the exam in a container, see client/docs/exam.md");
    escape_free_text(&format!("cannot read {}: {reason}", path.display()))
}
