//! Finds the students' Python files that `client exam` grades. Each file implements a Raft node. A command-line
//! argument may name a file, a directory of files, or a directory with one subdirectory per student.
//!
//! So that no student is overlooked, each entry of a directory either gets a row in the table of grades, or is listed
//! at the end of the report. A listed entry does not affect the exit code, because it may be a stray file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{self, Path, PathBuf};

use raft_lab::text::plain;

use super::directory::{DirListing, StudentDir, archive_notice, extension, read_error};
use crate::terminal::options::is_python_file;
use crate::terminal::output::Failure;

/// The maximum number of file names in a message.
const MAX_LISTED_FILES: usize = 5;

#[derive(Default)]
pub struct Submissions {
    /// The files to grade. If a student's directory has no Python file, the directory itself is listed.
    pub files: Vec<PathBuf>,
    /// Notices about skipped files in a student's directory. The key is the file in whose report it is printed.
    skip_notices: BTreeMap<PathBuf, String>,
    /// The directory entries that are not graded, each with the reason.
    ungraded: BTreeMap<PathBuf, String>,
}

impl Submissions {
    /// `is_output` recognises what the exam itself has written among the submissions.
    pub fn find(names: &[String], is_output: &dyn Fn(&Path) -> bool) -> Result<Submissions, Failure> {
        if names.is_empty() {
            return Err(Failure::Usage("exam expects the Python file of a node, like node_JaneDoe.py".to_string()));
        }
        let mut submissions = Submissions::default();
        for path in names.iter().map(Path::new) {
            let is_dir = fs::metadata(path).map_err(|error| Failure::Usage(read_error(path, &error)))?.is_dir();
            match if is_dir { submissions.add_dir(path, is_output) } else { submissions.add_file(path) } {
                Err(reason) if names.len() == 1 => return Err(Failure::Usage(reason)),
                // The argument is one student of several, as in `handed-in/*`. Its row will have the reason.
                Err(_) => submissions.files.push(path.to_owned()),
                Ok(()) => {}
            }
        }
        Ok(submissions)
    }

    pub fn absolute_paths(&self) -> Result<Vec<PathBuf>, Failure> {
        let usage_error = |file: &Path, error| Failure::Usage(format!("{}: {error}", file.display()));
        self.files.iter().map(|file| path::absolute(file).map_err(|error| usage_error(file, error))).collect()
    }

    fn add_file(&mut self, file: &Path) -> Result<(), String> {
        File::open(file).map(|_| self.files.push(file.to_owned())).map_err(|error| read_error(file, &error))
    }

    /// Adds the Python files, the zip archives and the students' subdirectories. If there are `.py` files, only a
    /// subdirectory with a node counts as a student's.
    fn add_dir(&mut self, path: &Path, is_output: &dyn Fn(&Path) -> bool) -> Result<(), String> {
        let DirListing { files, dirs } = DirListing::read(path)?;
        let is_flat = files.iter().any(|file| file.is_file() && extension(file) == "py");
        let (files, stray_files): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|file| file.is_file() && (is_python_file(file) || extension(file) == "zip"));
        let dirs: Vec<_> = dirs.into_iter().map(|dir| (StudentDir::read(&dir), dir)).collect();
        if files.is_empty() && dirs.iter().all(|(contents, _)| contents.is_empty()) {
            return Err(format!("{} contains no Python file", path.display()));
        }
        let is_page = |file: &PathBuf| extension(file) == "html" && is_output(file);
        let has_only_pages =
            |DirListing { files, dirs }| dirs.is_empty() && !files.is_empty() && files.iter().all(is_page);
        let first_row = self.files.len();
        for (contents, dir) in dirs {
            let is_output_dir = || is_output(&dir) || DirListing::read(&dir).is_ok_and(has_only_pages);
            if !(contents.is_empty() && is_output_dir()) {
                self.add_subdir(dir, contents, is_flat);
            }
        }
        self.files.extend(files);
        self.files[first_row..].sort();
        for file in stray_files {
            if !file.is_file() {
                self.ungraded.insert(file, "not a regular file".to_string());
            } else if !is_output(&file) {
                let reason = archive_notice(&file).unwrap_or("its name does not end with .py".to_string());
                self.ungraded.insert(file, reason);
            }
        }
        Ok(())
    }

    /// Adds the Python files that implement a node. If there is none and `needs_node` is false, adds all Python files,
    /// or else the directory itself.
    fn add_subdir(&mut self, dir: PathBuf, StudentDir { nodes, other_files, obstacle }: StudentDir, needs_node: bool) {
        if let Some(node) = nodes.first() {
            if !other_files.is_empty() {
                let notice = format!("skipped (no request_vote): {}", format_file_list(&other_files, &dir));
                self.skip_notices.insert(node.clone(), notice);
            }
            self.files.extend(nodes);
        } else if needs_node {
            self.ungraded.insert(dir, obstacle.unwrap_or("no Python file in it contains request_vote".to_string()));
        } else if other_files.is_empty() {
            self.files.push(dir);
        } else {
            self.files.extend(other_files);
            self.ungraded.extend(obstacle.map(|reason| (dir, reason)));
        }
    }

    /// Returns the report line about skipped files next to `file`, or an empty string.
    pub fn skip_notice(&self, file: &Path) -> String {
        self.skip_notices.get(file).map_or(String::new(), |notice| format!("{notice}\n"))
    }

    /// Returns the last section of the report, or an empty string if every entry is graded.
    pub fn ungraded_section(&self) -> String {
        let lines = self.ungraded.iter().map(|(path, reason)| plain(&format!("{}: {reason}", path.display())));
        let list: String = lines.map(|line| format!("  {line}\n")).collect();
        if list.is_empty() { list } else { format!("\nnot graded:\n{list}") }
    }
}

/// Lists up to [`MAX_LISTED_FILES`] of the files, with paths relative to `dir`.
fn format_file_list(files: &[PathBuf], dir: &Path) -> String {
    let name = |file: &PathBuf| file.strip_prefix(dir).unwrap_or(file).display().to_string();
    let list = files.iter().take(MAX_LISTED_FILES).map(name).collect::<Vec<_>>().join(", ");
    let omitted = files.len().saturating_sub(MAX_LISTED_FILES);
    plain(&if omitted > 0 { format!("{list} and {omitted} more") } else { list })
}
