//! Decides which paths `client exam` grades. A teacher passes whatever the students have handed in, often as exported
//! by Moodle, Gradescope or GitHub Classroom, and no student may be overlooked. For example:
//!
//! ```text
//! handed-in/ada/node.py      graded: a *node file*, which is a Python file that contains the text `request_vote`
//! handed-in/ada/client.py    skipped, with a notice in the report on node.py
//! handed-in/bob/essay.pdf    the directory `bob` is graded, so that its report says what is wrong
//! handed-in/notes.txt        listed as "not graded" at the end of the report
//! ```
//!
//! A path that is graded gets a row in the table of grades, so it is called a *row* here. An entry that is listed as
//! "not graded" does not affect the exit code, because it may be a stray file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{self, Path, PathBuf};

use raft_lab::text::escape_free_text;

use super::directory::{DirListing, StudentDir, archive_notice, lowercase_extension, read_error, unreadable_reason};
use crate::exam::student::source::read_source;
use crate::terminal::options::is_python_file;
use crate::terminal::output::Failure;

#[derive(Default)]
pub struct Submissions {
    /// The paths to grade. A row is a directory if the student has no Python file.
    pub graded_paths: Vec<PathBuf>,
    /// Notices about skipped files in a student's directory. The key is the file in whose report it is printed.
    skip_notices: BTreeMap<PathBuf, String>,
    /// The directory entries that are not graded, each with the reason.
    ungraded: BTreeMap<PathBuf, String>,
}

impl Submissions {
    /// `names` are the command-line arguments. `is_output` recognises what the exam itself has written among the
    /// submissions, such as the table of grades.
    pub fn find(names: &[String], is_output: &dyn Fn(&Path) -> bool) -> Result<Submissions, Failure> {
        if names.is_empty() {
            return Err(Failure::Usage("exam expects the Python file of a node, like node_JaneDoe.py".to_string()));
        }

        let mut submissions = Submissions::default();
        for path in names.iter().map(Path::new) {
            let metadata = fs::metadata(path).map_err(|error| Failure::Usage(read_error(path, &error)))?;
            let result =
                if metadata.is_dir() { submissions.add_dir(path, is_output) } else { submissions.add_file(path) };

            if let Err(reason) = result {
                if names.len() == 1 {
                    return Err(Failure::Usage(reason));
                }
                // The argument is one student of several, as in `handed-in/*`, so do not stop. This path does not
                // pass the startup check, and the student's report then gives the reason.
                submissions.graded_paths.push(path.to_owned());
            }
        }

        submissions.skip_redundant_online_text();
        Ok(submissions)
    }

    pub fn absolute_paths(&self) -> Result<Vec<PathBuf>, Failure> {
        let usage_error = |file: &Path, error| Failure::Usage(format!("{}: {error}", file.display()));
        self.graded_paths.iter().map(|file| path::absolute(file).map_err(|error| usage_error(file, error))).collect()
    }

    fn add_file(&mut self, file: &Path) -> Result<(), String> {
        // An archive may have any size. Its report asks to unpack it.
        let readable =
            if archive_notice(file).is_some() { File::open(file).map(drop) } else { read_source(file).map(drop) };
        readable.map_err(|error| read_error(file, &error))?;

        self.graded_paths.push(file.to_owned());
        Ok(())
    }

    /// Adds the rows for a directory of submissions, and lists its other entries as not graded.
    fn add_dir(&mut self, path: &Path, is_output: &dyn Fn(&Path) -> bool) -> Result<(), String> {
        let listing = read_without_output_dirs(path, is_output)?;
        let Some(rows) = select_graded_paths(&listing) else {
            return Err(format!("{} contains no Python file", path.display()));
        };

        self.record_ungraded(listing, &count_graded_paths_below(&rows), is_output);
        self.graded_paths.extend(rows);
        Ok(())
    }

    /// Records each entry that has no row. Does the same in each subdirectory that may hold several students.
    fn record_ungraded(
        &mut self,
        listing: DirListing,
        row_counts: &BTreeMap<&Path, usize>,
        is_output: &dyn Fn(&Path) -> bool,
    ) {
        for file in listing.files {
            if !row_counts.contains_key(file.as_path()) && !is_output(&file) {
                let reason = ungraded_file_reason(&file);
                self.ungraded.insert(file, reason);
            }
        }

        let has_single_dir = listing.dirs.len() == 1;
        for dir in listing.dirs {
            let row_count = row_counts.get(dir.as_path()).copied().unwrap_or(0);
            if row_count == 0 {
                let reason = ungraded_dir_reason(&dir);
                self.ungraded.insert(dir, reason);
                continue;
            }

            // Gradescope and GitHub Classroom put all students into one outer directory: `export/class/ada/node.py`.
            // The directory of a student with two node files looks the same, and is treated the same.
            let may_hold_several_students = has_single_dir || row_count > 1;
            if !may_hold_several_students {
                self.record_skipped_files(&dir);
                continue;
            }

            match read_without_output_dirs(&dir, is_output) {
                Ok(entries) => self.record_ungraded(entries, row_counts, is_output),
                // The directory cannot be read, so there are no students to find in it.
                Err(_) => self.record_skipped_files(&dir),
            }
        }
    }

    /// Records the Python files and archives that are skipped in the directory of a student who has a row.
    fn record_skipped_files(&mut self, dir: &Path) {
        let StudentDir { node_files, other_python_files, unreadable_entries } = StudentDir::read(dir);
        if node_files.is_empty() && other_python_files.is_empty() {
            // The directory itself has the row, which gives the reason.
            return;
        }

        if !node_files.is_empty() && !other_python_files.is_empty() {
            let notice = format!("skipped (no request_vote): {}", format_file_list(&other_python_files, dir));
            self.skip_notices.insert(node_files[0].clone(), notice);
        }
        for entry in unreadable_entries {
            self.ungraded.insert(entry.path, entry.reason);
        }
    }

    /// Moodle exports the text that a student has typed into the submission form as a separate entry. Unless a Python
    /// file or an archive is attached to it, it keeps its row only if the student has no other.
    fn skip_redundant_online_text(&mut self) {
        let other_paths = self.graded_paths.iter().filter(|row| !is_online_text(row));
        let graded_students: BTreeSet<String> = other_paths.filter_map(|row| moodle_student(row)).collect();

        for row in std::mem::take(&mut self.graded_paths) {
            let is_redundant =
                is_online_text(&row) && moodle_student(&row).is_some_and(|student| graded_students.contains(&student));
            if is_redundant {
                self.ungraded.insert(row, "Moodle online text; this student has also submitted a file".to_string());
            } else {
                self.graded_paths.push(row);
            }
        }
    }

    /// Returns the report line about skipped files next to `file`, or an empty string.
    pub fn skip_notice(&self, file: &Path) -> String {
        self.skip_notices.get(file).map_or(String::new(), |notice| format!("{notice}\n"))
    }

    /// Returns the last section of the report, or an empty string if every entry is graded.
    pub fn ungraded_section(&self) -> String {
        if self.ungraded.is_empty() {
            return String::new();
        }

        let mut section = "\nnot graded:\n".to_string();
        for (path, reason) in &self.ungraded {
            let line = escape_free_text(&format!("{}: {reason}", path.display()));
            section.push_str(&format!("  {line}\n"));
        }
        section
    }
}

/// Reads a directory, and omits the subdirectories that hold output of the exam and no submission.
fn read_without_output_dirs(path: &Path, is_output: &dyn Fn(&Path) -> bool) -> Result<DirListing, String> {
    let mut listing = DirListing::read(path)?;
    listing.dirs.retain(|dir| !is_output_dir(dir, is_output));
    Ok(listing)
}

fn is_output_dir(dir: &Path, is_output: &dyn Fn(&Path) -> bool) -> bool {
    let holds_output = is_output(dir) || has_only_saved_pages(dir, is_output);
    holds_output && StudentDir::read(dir).has_no_submission()
}

/// Returns true if the directory holds HTML pages of `client exam --save`, and nothing else.
fn has_only_saved_pages(dir: &Path, is_output: &dyn Fn(&Path) -> bool) -> bool {
    let Ok(DirListing { files, dirs }) = DirListing::read(dir) else { return false };
    let is_saved_page = |file: &PathBuf| lowercase_extension(file) == "html" && is_output(file);
    dirs.is_empty() && !files.is_empty() && files.iter().all(is_saved_page)
}

/// Returns the sorted paths that get a row in the table of grades, or `None` if nothing looks like a submission.
///
/// Each Python file and each zip file directly in the directory gets a row. The report on a zip file asks to unpack it.
/// For each subdirectory, the first of these rules applies:
///
/// 1. If it has node files, they get the rows.
/// 2. If there are `.py` files next to it, students hand in single files, so it is no student's and gets no row.
/// 3. If it has other Python files, they get the rows.
/// 4. The subdirectory itself gets the row.
fn select_graded_paths(listing: &DirListing) -> Option<Vec<PathBuf>> {
    let is_submission = |file: &Path| file.is_file() && (is_python_file(file) || lowercase_extension(file) == "zip");
    let mut rows: Vec<PathBuf> = listing.files.iter().filter(|file| is_submission(file)).cloned().collect();
    if rows.is_empty() && listing.dirs.iter().all(|dir| StudentDir::read(dir).has_no_submission()) {
        return None;
    }

    let has_top_level_py_file = rows.iter().any(|file| lowercase_extension(file) == "py");
    for dir in &listing.dirs {
        let contents = StudentDir::read(dir);
        if !contents.node_files.is_empty() {
            rows.extend(contents.node_files);
        } else if has_top_level_py_file {
            continue;
        } else if !contents.other_python_files.is_empty() {
            rows.extend(contents.other_python_files);
        } else {
            rows.push(dir.clone());
        }
    }

    rows.sort();
    Some(rows)
}

/// Returns the number of rows at or below each path. A path without any is absent.
fn count_graded_paths_below(rows: &[PathBuf]) -> BTreeMap<&Path, usize> {
    let mut row_counts = BTreeMap::new();
    for ancestor in rows.iter().flat_map(|row| row.ancestors()) {
        *row_counts.entry(ancestor).or_default() += 1;
    }
    row_counts
}

fn ungraded_file_reason(file: &Path) -> String {
    if !file.is_file() {
        "not a regular file".to_string()
    } else if is_python_file(file) {
        // This file is in a subdirectory. At the top level, every Python file gets a row.
        unreadable_reason(file).unwrap_or("it does not contain request_vote".to_string())
    } else {
        archive_notice(file).unwrap_or("its name does not end with .py".to_string())
    }
}

fn ungraded_dir_reason(dir: &Path) -> String {
    let contents = StudentDir::read(dir);
    if let Some(entry) = contents.unreadable_entries.first() {
        entry.reason.clone()
    } else if contents.node_files.is_empty() {
        "no Python file in it contains request_vote".to_string()
    } else {
        // A node file gets no row only in a case like `export/class/bob/venv/node.py`. The rows were selected by
        // reading all of `class`, which ignores the files in `venv` because other students have Python files elsewhere.
        // Reading `bob` alone, as above, finds the file.
        "its node is in a directory named venv".to_string()
    }
}

/// Returns the start of the path that identifies a student in a Moodle export, such as `in/Ada_41` for
/// `in/Ada_41_assignsubmission_file/node.py`.
fn moodle_student(row: &Path) -> Option<String> {
    let path = row.to_string_lossy();
    let (student, _) = path.split_once("_assignsubmission_")?;
    Some(student.to_string())
}

/// Returns true if the row is Moodle's online text, and has neither a Python file nor an archive attached.
fn is_online_text(row: &Path) -> bool {
    row.to_string_lossy().contains("_assignsubmission_onlinetext")
        && !is_python_file(row)
        && unreadable_reason(row).is_none()
}

/// Lists the first few files, with paths relative to `dir`. Escapes control characters in their names.
fn format_file_list(files: &[PathBuf], dir: &Path) -> String {
    const MAX_LISTED_FILES: usize = 5;

    let name = |file: &PathBuf| file.strip_prefix(dir).unwrap_or(file).display().to_string();
    let list = files.iter().take(MAX_LISTED_FILES).map(name).collect::<Vec<_>>().join(", ");

    let omitted = files.len().saturating_sub(MAX_LISTED_FILES);
    if omitted > 0 { escape_free_text(&format!("{list} and {omitted} more")) } else { escape_free_text(&list) }
}
