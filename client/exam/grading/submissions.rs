//! Finds the files to grade. Each argument is a file, a directory of files, or a directory of student directories.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{self, Path, PathBuf};

use raft_lab::text::plain;

use crate::terminal::container;
use crate::terminal::options::is_python;
use crate::terminal::output::Failure;

/// Each node defines this method. A student's other files do not contain its name.
const NODE: &[u8] = b"request_vote";
/// Folders with files that no student has written.
const NOT_HANDED_IN: [&str; 3] = ["__pycache__", "__MACOSX", "site-packages"];
/// How many files a message names.
const NAMED: usize = 5;

#[derive(Default)]
pub struct Submissions {
    /// The files to judge. If a student's folder has no Python file, the folder itself is here.
    pub files: Vec<PathBuf>,
    /// A message for a file if others beside it are not judged.
    left_out: BTreeMap<PathBuf, String>,
}

impl Submissions {
    pub fn find(names: &[String]) -> Result<Submissions, Failure> {
        if names.is_empty() {
            return Err(Failure::Usage("exam expects the Python file of a node, like node_JaneDoe.py".to_string()));
        }
        let mut found = Submissions::default();
        names.iter().try_for_each(|name| found.add(name))?;
        Ok(found)
    }

    pub fn absolute_paths(&self) -> Result<Vec<PathBuf>, Failure> {
        let wrong = |file: &Path, error| Failure::Usage(format!("{}: {error}", file.display()));
        self.files.iter().map(|file| path::absolute(file).map_err(|error| wrong(file, error))).collect()
    }

    /// Adds this file, or all Python files and zip archives in this folder. If it has no `.py`, each folder in it is a
    /// student's, too.
    fn add(&mut self, name: &str) -> Result<(), Failure> {
        let path = Path::new(name);
        if !fs::metadata(path).map_err(|error| unreadable(path, &error))?.is_dir() {
            return self.judge(path.to_owned());
        }
        let Folder { mut files, folders } = Folder::read(path)?;
        files.retain(|file| is_python(file) || is_zip(file));
        let is_py = |file: &PathBuf| file.extension().is_some_and(|end| end.eq_ignore_ascii_case("py"));
        let Some(last) = files.last().filter(|_| files.iter().any(is_py)) else {
            let before = self.files.len();
            folders.into_iter().try_for_each(|folder| self.add_student(folder))?;
            files.into_iter().try_for_each(|file| self.judge(file))?;
            let any = self.files[before..].iter().any(|found| found.is_file());
            return if any { Ok(()) } else { Err(Failure::Usage(format!("{name} contains no Python file"))) };
        };
        if !folders.is_empty() {
            let folders = names(&folders, path);
            let line = format!(
                "skipped the folders {folders}, because there are Python files next to them; name them to test them"
            );
            self.left_out.insert(last.clone(), line);
        }
        files.into_iter().try_for_each(|file| self.judge(file))
    }

    /// Adds a file. It is an error here if the file cannot be read: the check `starts` would blame the node.
    fn judge(&mut self, file: PathBuf) -> Result<(), Failure> {
        File::open(&file).map_err(|error| unreadable(&file, &error))?;
        self.files.push(file);
        Ok(())
    }

    /// Adds the nodes in a student's folder, at any depth.
    fn add_student(&mut self, folder: PathBuf) -> Result<(), Failure> {
        let mut files = Vec::new();
        Folder::read(&folder)?.add_python_files(&mut files)?;
        // A file in a virtual environment counts only if there is no other one.
        let is_in_venv = |file: &PathBuf| file.parent().is_some_and(|folder| folder.ends_with("venv"));
        if !files.iter().all(is_in_venv) {
            files.retain(|file| !is_in_venv(file));
        }
        let (mut nodes, mut others) = (Vec::new(), Vec::new());
        for file in files {
            let text = fs::read(&file).map_err(|error| unreadable(&file, &error))?;
            let is_node = text.windows(NODE.len()).any(|part| part == NODE);
            if is_node { nodes.push(file) } else { others.push(file) }
        }
        match (nodes.first(), others.is_empty()) {
            (None, true) => nodes.push(folder),
            (None, false) => nodes = others,
            (Some(_), true) => {}
            (Some(node), false) => {
                let line = format!("skipped (no request_vote): {}", names(&others, &folder));
                self.left_out.insert(node.clone(), line);
            }
        }
        self.files.append(&mut nodes);
        Ok(())
    }

    /// A line for the report on this file if others beside it are not judged.
    pub fn left_out(&self, file: &Path) -> String {
        self.left_out.get(file).map_or(String::new(), |line| format!("{line}\n"))
    }
}

/// The content of a folder, in the order of the names, without hidden files and without links to folders.
struct Folder {
    files: Vec<PathBuf>,
    folders: Vec<PathBuf>,
}

impl Folder {
    fn read(path: &Path) -> Result<Folder, Failure> {
        let cannot = |error| unreadable(path, &error);
        let (mut files, mut folders) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(path).map_err(cannot)? {
            let entry = entry.map_err(cannot)?;
            let (name, kind) = (entry.file_name(), entry.file_type().map_err(cannot)?);
            let is_hidden =
                name.as_encoded_bytes().starts_with(b".") || NOT_HANDED_IN.iter().any(|known| name == *known);
            let found = if path == Path::new(".") { name.into() } else { entry.path() };
            match kind.is_dir() {
                _ if is_hidden => {}
                true => folders.push(found),
                false => files.extend(found.is_file().then_some(found)),
            }
        }
        files.sort();
        folders.sort();
        // In the folder of a virtual environment, only its files can be the student's, not its folders.
        if path.ends_with("venv") || files.iter().any(|file| file.ends_with("pyvenv.cfg")) {
            folders.clear();
        }
        Ok(Folder { files, folders })
    }

    /// Adds the Python files in this folder, at any depth.
    fn add_python_files(self, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
        files.extend(self.files.into_iter().filter(|file| is_python(file)));
        self.folders.iter().try_for_each(|folder| Folder::read(folder)?.add_python_files(files))
    }
}

pub fn is_zip(file: &Path) -> bool {
    file.extension().is_some_and(|end| end.eq_ignore_ascii_case("zip"))
}

/// The first of these files, with paths from this folder.
fn names(files: &[PathBuf], folder: &Path) -> String {
    let name = |file: &PathBuf| file.strip_prefix(folder).unwrap_or(file).display().to_string();
    let names = files.iter().take(NAMED).map(name).collect::<Vec<_>>().join(", ");
    let more = files.len().saturating_sub(NAMED);
    plain(&if more > 0 { format!("{names} and {more} more") } else { names })
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    let why = container::why_with(error, "To run the exam in a container, see client/docs/exam.md");
    Failure::Usage(format!("cannot read {}: {why}", path.display()))
}
