//! Implements `client exam --save DIR`: for each failed check, writes an HTML page that replays the check's story. For
//! example, the page for the check `votes` and the file `ada/node.py` is `DIR/ada-node-votes.html`. A failure without a
//! story gets no page.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use raft_lab::files;
use raft_lab::text::escape_free_text;

use super::checks::{CHECKS, CheckGroup, CheckOutcome};
use super::report::replay_command;
use super::result::{CheckError, CheckFailure};
use crate::json::Json;
use crate::page::browser;
use crate::terminal::file::{OutputFile, OutputFileKind, WayOut, read_head};
use crate::terminal::output::Failure;

const HTML_FILE: OutputFileKind = OutputFileKind {
    flag: "--save",
    description: "a page of client exam",
    has_expected_format: browser::is_standalone_page,
    in_container: WayOut::Mount,
};

/// The directory of `--save`.
pub struct PageDir {
    path: PathBuf,
    /// The pages that this run has saved. Two files can have the same page names, as `ada/node.py` and `ada-node.py` do.
    saved_pages: BTreeSet<PathBuf>,
}

impl PageDir {
    pub fn create(path: &str) -> Result<PageDir, Failure> {
        fs::create_dir_all(path).map_err(|error| Failure::Usage(format!("--save: cannot create {path}: {error}")))?;
        Ok(PageDir { path: PathBuf::from(path), saved_pages: BTreeSet::new() })
    }

    /// Saves the pages for a student's `file`, and removes those whose failure is gone. Returns one report line per
    /// saved page, with its path, and one per error.
    pub fn update(&mut self, file: &str, outcomes: &[CheckOutcome]) -> String {
        // `../ada/node.py` becomes `ada-node`. A leading `.` would hide the page, and a leading `-` would look like a
        // flag.
        let flat_name = escape_free_text(file).trim_end_matches(".py").replace(['/', '\\'], "-");
        let name_prefix = flat_name.trim_start_matches(['.', '-']);

        let mut report_lines = String::new();
        for check in &CHECKS {
            // A check that `--only` leaves out keeps its page. But the startup check always runs, and has no outcome
            // only if it has passed.
            let outcome = outcomes.iter().find(|outcome| outcome.check.name == check.name);
            if outcome.is_none() && check.group != CheckGroup::Startup {
                continue;
            }

            let path = self.path.join(format!("{name_prefix}-{}.html", check.name));
            let shown_path = escape_free_text(&path.display().to_string());
            let Some(failure) = outcome.and_then(failure_with_story) else {
                if let Err(error) = self.remove_old_page(&path) {
                    let _ = writeln!(report_lines, "  cannot remove the outdated replay {shown_path}: {error}");
                }
                continue;
            };

            let line = match save_page(&path, file, failure) {
                Ok(()) => format!("  saved the replay of {}: {shown_path}\n", check.name),
                Err(error) => format!("  cannot save the replay of {}: {}\n", check.name, error.message()),
            };
            report_lines.push_str(&line);
            self.saved_pages.insert(path);
        }
        report_lines
    }

    /// Removes the file only if it is a page of an earlier run.
    fn remove_old_page(&self, path: &Path) -> io::Result<()> {
        let is_page = path.is_file() && read_head(path).is_ok_and(|head| browser::is_standalone_page(&head));
        if !is_page || path.is_symlink() || self.saved_pages.contains(path) {
            return Ok(());
        }
        files::remove_file(path)
    }
}

fn failure_with_story(outcome: &CheckOutcome) -> Option<&CheckFailure> {
    match &outcome.result {
        Err(CheckError::Fail(failure)) if !failure.story.is_empty() => Some(failure),
        _ => None,
    }
}

fn save_page(path: &Path, student_file: &str, failure: &CheckFailure) -> Result<(), Failure> {
    // Add a note to the page's data, with the command that replays the story in `client play`.
    let mut page = failure.page.clone();
    if let Json::Object(members) = &mut page
        && let Some(command) = replay_command(student_file, &failure.story)
    {
        let note = format!("See it: {command}");
        members.push(("notes".to_string(), Json::Array(vec![note.into()])));
    }

    let html = browser::standalone_page(&page);

    OutputFile::check(&HTML_FILE, path)?.write(&html)
}
