//! Reads the directories that students have handed in, and classifies their files.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use raft_lab::text::plain;

use crate::terminal::container;
use crate::terminal::options::is_python_file;

/// Every Raft node must define this method. A file that does not contain the name is not the student's node.
const REQUIRED_METHOD_NAME: &[u8] = b"request_vote";
/// Files and directories that the operating system or Python creates, in lower case.
const SYSTEM_NAMES: [&str; 7] =
    ["__pycache__", "__macosx", "site-packages", "thumbs.db", "desktop.ini", "icon\r", "lost+found"];
const ARCHIVE_EXTENSIONS: [&str; 8] = ["zip", "rar", "7z", "tar", "tgz", "gz", "bz2", "xz"];

/// The contents of a student's directory, at any depth.
#[derive(Default)]
pub struct StudentDir {
    pub nodes: Vec<PathBuf>,
    /// The Python files that do not implement a node.
    pub other_files: Vec<PathBuf>,
    pub obstacles: Vec<Obstacle>,
}

/// An archive or an unreadable entry. It may contain a node, but the exam cannot look inside.
pub struct Obstacle {
    pub path: PathBuf,
    pub reason: String,
}

impl StudentDir {
    pub fn read(dir: &Path) -> StudentDir {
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
                Err(error) => contents.obstacles.push(Obstacle { reason: read_error(&file, &error), path: file }),
            }
        }
        contents
    }

    fn find_python_files(&mut self, dir: &Path, python_files: &mut Vec<PathBuf>) {
        let listing = match DirListing::read(dir) {
            Ok(listing) => listing,
            Err(reason) => {
                self.obstacles.push(Obstacle { path: dir.to_owned(), reason });
                return;
            }
        };

        for file in listing.files {
            if let Some(reason) = archive_notice(&file) {
                self.obstacles.push(Obstacle { path: file, reason });
            } else if is_python_file(&file) && file.is_file() {
                python_files.push(file);
            }
        }
        for subdir in listing.dirs {
            self.find_python_files(&subdir, python_files);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.other_files.is_empty() && self.obstacles.is_empty()
    }
}

/// The entries of a directory, sorted by name. Hidden files and system files are omitted.
pub struct DirListing {
    /// Includes pipes, devices and all symbolic links. Following a link to a directory could loop.
    pub files: Vec<PathBuf>,
    pub dirs: Vec<PathBuf>,
}

impl DirListing {
    pub fn read(path: &Path) -> Result<DirListing, String> {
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
        true => StudentDir::read(path).obstacles.first().map(|obstacle| obstacle.reason.clone()),
        false => archive_notice(path).or_else(|| File::open(path).err().map(|error| read_error(path, &error))),
    }
}

pub fn archive_notice(file: &Path) -> Option<String> {
    let extension = extension(file);
    ARCHIVE_EXTENSIONS.contains(&&*extension).then(|| format!("handed in as .{extension}: unpack it"))
}

pub fn extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().to_lowercase()
}

pub fn read_error(path: &Path, error: &io::Error) -> String {
    let reason =
        container::explain_file_error_with_hint(error, "To run the exam in a container, see client/docs/exam.md");
    plain(&format!("cannot read {}: {reason}", path.display()))
}
