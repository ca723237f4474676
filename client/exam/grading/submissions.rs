//! Finds the students' Python files that `client exam` grades. Each file implements a Raft node. A command-line
//! argument may name a file, a directory of files, or a directory with one subdirectory per student.
//!
//! So that no student is overlooked, each entry of a directory either gets a row in the table of grades, or is listed
//! at the end of the report. A listed entry does not affect the exit code, because it may be a stray file.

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
/// Files and directories that the operating system or Python creates, in lower case.
const SYSTEM_NAMES: [&str; 7] =
    ["__pycache__", "__macosx", "site-packages", "thumbs.db", "desktop.ini", "icon\r", "lost+found"];
const ARCHIVE_EXTENSIONS: [&str; 8] = ["zip", "rar", "7z", "tar", "tgz", "gz", "bz2", "xz"];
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

/// The contents of a student's directory, at any depth.
#[derive(Default)]
struct StudentDir {
    nodes: Vec<PathBuf>,
    /// The Python files that do not implement a node.
    other_files: Vec<PathBuf>,
    /// Describes the first archive or unreadable entry, in which the node may be.
    obstacle: Option<String>,
}

impl StudentDir {
    fn read(dir: &Path) -> StudentDir {
        let (mut contents, mut files) = (StudentDir::default(), Vec::new());
        contents.find_python_files(dir, &mut files);
        // Ignore Python files in the `venv` directory, unless the student has none elsewhere.
        let is_in_venv = |file: &PathBuf| file.parent().is_some_and(|dir| dir.ends_with("venv"));
        if !files.iter().all(is_in_venv) {
            files.retain(|file| !is_in_venv(file));
        }
        let is_node = |text: &[u8]| text.windows(REQUIRED_METHOD_NAME.len()).any(|part| part == REQUIRED_METHOD_NAME);
        for file in files {
            match fs::read(&file) {
                Ok(text) if is_node(&text) => contents.nodes.push(file),
                Ok(_) => contents.other_files.push(file),
                Err(error) => _ = contents.obstacle.get_or_insert(read_error(&file, &error)),
            }
        }
        contents
    }

    fn find_python_files(&mut self, dir: &Path, python_files: &mut Vec<PathBuf>) {
        match DirListing::read(dir) {
            Ok(DirListing { files, dirs }) => {
                self.obstacle = self.obstacle.take().or_else(|| files.iter().find_map(|file| archive_notice(file)));
                python_files.extend(files.into_iter().filter(|file| is_python_file(file) && file.is_file()));
                dirs.iter().for_each(|dir| self.find_python_files(dir, python_files));
            }
            Err(reason) => _ = self.obstacle.get_or_insert(reason),
        }
    }

    fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.other_files.is_empty() && self.obstacle.is_none()
    }
}

/// The entries of a directory, sorted by name. Hidden files and system files are omitted.
struct DirListing {
    /// Includes pipes, devices and all symbolic links. Following a link to a directory could loop.
    files: Vec<PathBuf>,
    dirs: Vec<PathBuf>,
}

impl DirListing {
    fn read(path: &Path) -> Result<DirListing, String> {
        let describe = |error| read_error(path, &error);
        let (mut files, mut dirs) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(path).map_err(describe)? {
            let entry = entry.map_err(describe)?;
            let (name, kind) = (entry.file_name(), entry.file_type().map_err(describe)?);
            let text = name.to_string_lossy().to_lowercase();
            // Windows adds a file `NAME:Zone.Identifier` when it copies a download to WSL.
            let is_system = text.ends_with(":zone.identifier") || SYSTEM_NAMES.contains(&&*text);
            let entry_path = if path == Path::new(".") { name.into() } else { entry.path() };
            match kind.is_dir() {
                _ if is_system || text.starts_with('.') => {}
                true => dirs.push(entry_path),
                false => files.push(entry_path),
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

/// Returns the reason why a submission cannot be tested, if it is packed or unreadable.
pub fn obstacle(path: &Path) -> Option<String> {
    match path.is_dir() {
        true => StudentDir::read(path).obstacle,
        false => archive_notice(path).or_else(|| File::open(path).err().map(|error| read_error(path, &error))),
    }
}

fn archive_notice(file: &Path) -> Option<String> {
    let extension = extension(file);
    ARCHIVE_EXTENSIONS.contains(&&*extension).then(|| format!("handed in as .{extension}: unpack it"))
}

fn extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Lists up to [`MAX_LISTED_FILES`] of the files, with paths relative to `dir`.
fn format_file_list(files: &[PathBuf], dir: &Path) -> String {
    let name = |file: &PathBuf| file.strip_prefix(dir).unwrap_or(file).display().to_string();
    let list = files.iter().take(MAX_LISTED_FILES).map(name).collect::<Vec<_>>().join(", ");
    let omitted = files.len().saturating_sub(MAX_LISTED_FILES);
    plain(&if omitted > 0 { format!("{list} and {omitted} more") } else { list })
}

fn read_error(path: &Path, error: &io::Error) -> String {
    let reason =
        container::explain_file_error_with_hint(error, "To run the exam in a container, see client/docs/exam.md");
    plain(&format!("cannot read {}: {reason}", path.display()))
}
