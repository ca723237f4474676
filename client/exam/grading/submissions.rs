//! Finds the students' Python files that `client exam` grades. Each file implements a Raft node. A command-line
//! argument may name a file, a directory of files, or a directory with one subdirectory per student.
//!
//! So that no student is overlooked, a zip archive and a student's directory without a Python file are listed too. Each
//! gets a row in the table of grades that says why it was not tested. Other files get no row.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{self, Path, PathBuf};

use raft_lab::text::plain;

use crate::terminal::container;
use crate::terminal::options::is_python_file;
use crate::terminal::output::Failure;

/// Every Raft node must define this method. A file that does not contain the name is not the student's node.
const REQUIRED_METHOD_NAME: &[u8] = b"request_vote";
/// Directories that contain only generated or installed files.
const IGNORED_DIRS: [&str; 3] = ["__pycache__", "__MACOSX", "site-packages"];
/// The maximum number of file names in a message.
const MAX_LISTED_FILES: usize = 5;

#[derive(Default)]
pub struct Submissions {
    /// The files to grade. If a student's directory has no Python file, the directory itself is listed.
    pub files: Vec<PathBuf>,
    /// Notices about skipped files and directories. The key is the graded file in whose report the notice is printed.
    skip_notices: BTreeMap<PathBuf, String>,
}

impl Submissions {
    pub fn find(names: &[String]) -> Result<Submissions, Failure> {
        if names.is_empty() {
            return Err(Failure::Usage("exam expects the Python file of a node, like node_JaneDoe.py".to_string()));
        }
        let mut submissions = Submissions::default();
        names.iter().try_for_each(|name| submissions.add_argument(name))?;
        Ok(submissions)
    }

    pub fn absolute_paths(&self) -> Result<Vec<PathBuf>, Failure> {
        let usage_error = |file: &Path, error| Failure::Usage(format!("{}: {error}", file.display()));
        self.files.iter().map(|file| path::absolute(file).map_err(|error| usage_error(file, error))).collect()
    }

    /// Adds the submissions for one command-line argument. For a directory, it adds all Python files and zip archives
    /// in the directory. If the directory has no `.py` file, it also treats each subdirectory as one student's
    /// submission.
    fn add_argument(&mut self, name: &str) -> Result<(), Failure> {
        let path = Path::new(name);
        if !fs::metadata(path).map_err(|error| read_error(path, &error))?.is_dir() {
            return self.add_file(path.to_owned());
        }
        let DirListing { mut files, dirs: subdirs } = DirListing::read(path)?;
        files.retain(|file| is_python_file(file) || is_zip(file));
        let has_py_extension =
            |file: &PathBuf| file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("py"));
        let Some(last_file) = files.last().filter(|_| files.iter().any(has_py_extension)) else {
            let count_before = self.files.len();
            subdirs.into_iter().try_for_each(|dir| self.add_student_dir(dir))?;
            files.into_iter().try_for_each(|file| self.add_file(file))?;
            let found_file = self.files[count_before..].iter().any(|path| path.is_file());
            return if found_file { Ok(()) } else { Err(Failure::Usage(format!("{name} contains no Python file"))) };
        };
        if !subdirs.is_empty() {
            let dirs = format_file_list(&subdirs, path);
            let notice = format!(
                "skipped the folders {dirs}, because there are Python files next to them; name them to test them"
            );
            self.skip_notices.insert(last_file.clone(), notice);
        }
        files.into_iter().try_for_each(|file| self.add_file(file))
    }

    /// Adds a file. Returns an error if the file is unreadable, so that it is not graded as a node that fails to start.
    fn add_file(&mut self, file: PathBuf) -> Result<(), Failure> {
        File::open(&file).map_err(|error| read_error(&file, &error))?;
        self.files.push(file);
        Ok(())
    }

    /// Searches a student's directory recursively, and adds the Python files that implement a node. If no file looks
    /// like a node, adds all Python files.
    fn add_student_dir(&mut self, dir: PathBuf) -> Result<(), Failure> {
        let mut files = Vec::new();
        DirListing::read(&dir)?.add_python_files(&mut files)?;
        // Ignore Python files in the `venv` directory, unless the student has none elsewhere.
        let is_in_venv = |file: &PathBuf| file.parent().is_some_and(|dir| dir.ends_with("venv"));
        if !files.iter().all(is_in_venv) {
            files.retain(|file| !is_in_venv(file));
        }
        let (mut node_files, mut other_files) = (Vec::new(), Vec::new());
        for file in files {
            let text = fs::read(&file).map_err(|error| read_error(&file, &error))?;
            let is_node_file = text.windows(REQUIRED_METHOD_NAME.len()).any(|part| part == REQUIRED_METHOD_NAME);
            if is_node_file { node_files.push(file) } else { other_files.push(file) }
        }
        match (node_files.first(), other_files.is_empty()) {
            (None, true) => node_files.push(dir),
            (None, false) => node_files = other_files,
            (Some(_), true) => {}
            (Some(node_file), false) => {
                let notice = format!("skipped (no request_vote): {}", format_file_list(&other_files, &dir));
                self.skip_notices.insert(node_file.clone(), notice);
            }
        }
        self.files.append(&mut node_files);
        Ok(())
    }

    /// Returns the report line about skipped files next to `file`, or an empty string.
    pub fn skip_notice(&self, file: &Path) -> String {
        self.skip_notices.get(file).map_or(String::new(), |notice| format!("{notice}\n"))
    }
}

/// The entries of a directory, sorted by name. Hidden entries and symbolic links to directories are omitted.
struct DirListing {
    files: Vec<PathBuf>,
    dirs: Vec<PathBuf>,
}

impl DirListing {
    fn read(path: &Path) -> Result<DirListing, Failure> {
        let to_failure = |error| read_error(path, &error);
        let (mut files, mut dirs) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(path).map_err(to_failure)? {
            let entry = entry.map_err(to_failure)?;
            let (name, kind) = (entry.file_name(), entry.file_type().map_err(to_failure)?);
            let is_ignored =
                name.as_encoded_bytes().starts_with(b".") || IGNORED_DIRS.iter().any(|ignored| name == *ignored);
            let entry_path = if path == Path::new(".") { name.into() } else { entry.path() };
            match kind.is_dir() {
                _ if is_ignored => {}
                true => dirs.push(entry_path),
                false => files.extend(entry_path.is_file().then_some(entry_path)),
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

    /// Adds the Python files in this directory to `files`, searching recursively.
    fn add_python_files(self, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
        files.extend(self.files.into_iter().filter(|file| is_python_file(file)));
        self.dirs.iter().try_for_each(|dir| DirListing::read(dir)?.add_python_files(files))
    }
}

pub fn is_zip(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("zip"))
}

/// Lists up to [`MAX_LISTED_FILES`] of the files, with paths relative to `dir`.
fn format_file_list(files: &[PathBuf], dir: &Path) -> String {
    let name = |file: &PathBuf| file.strip_prefix(dir).unwrap_or(file).display().to_string();
    let list = files.iter().take(MAX_LISTED_FILES).map(name).collect::<Vec<_>>().join(", ");
    let omitted = files.len().saturating_sub(MAX_LISTED_FILES);
    plain(&if omitted > 0 { format!("{list} and {omitted} more") } else { list })
}

fn read_error(path: &Path, error: &io::Error) -> Failure {
    let reason =
        container::explain_file_error_with_hint(error, "To run the exam in a container, see client/docs/exam.md");
    Failure::Usage(format!("cannot read {}: {reason}", path.display()))
}
