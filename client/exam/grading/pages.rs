//! Implements `client exam --save DIR`: for each failed check, writes an HTML page that replays the check's *story*,
//! the script of commands that reproduces the failure. For example, the page for the check `votes` and the file
//! `ada/node.py` is `DIR/ada-node-votes.html`. A failure without a story gets no page.

use std::path::Path;

use raft_lab::text::escape_free_text;

use super::checks::CheckOutcome;
use super::report::replay_command;
use super::result::{CheckError, CheckFailure};
use crate::json::Json;
use crate::page::browser;
use crate::terminal::file::OutputFileKind;
use crate::terminal::output::Failure;

/// Opening a file through this refuses to overwrite an existing file that is not such a page.
const HTML_FILE: OutputFileKind = OutputFileKind {
    flag: "--save",
    description: "a page of client exam",
    has_expected_format: browser::is_standalone_page,
};

/// Saves the pages for a student's `file`. Returns one report line per page, with its path, or with the reason why it
/// was not saved.
pub fn save_pages(dir: &Path, file: &str, outcomes: &[CheckOutcome]) -> String {
    // `../ada/node.py` becomes `ada-node`. A leading `.` would hide the page, and a leading `-` would look like a flag.
    let flat_name = escape_free_text(file).trim_end_matches(".py").replace(['/', '\\'], "-");
    let name_prefix = flat_name.trim_start_matches(['.', '-']);

    let mut report_lines = String::new();
    for CheckOutcome { check, result, .. } in outcomes {
        let Err(CheckError::Fail(failure)) = result else { continue };
        if failure.story.is_empty() {
            continue;
        }

        let path = dir.join(format!("{name_prefix}-{}.html", check.name));
        let line = match save_page(&path, file, failure) {
            Ok(()) => {
                format!("  saved the replay of {}: {}\n", check.name, escape_free_text(&path.display().to_string()))
            }
            Err(error) => format!("  cannot save the replay of {}: {}\n", check.name, error.message()),
        };
        report_lines.push_str(&line);
    }
    report_lines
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

    let mut writer = HTML_FILE.open(path)?;
    writer.append(&html)?;
    writer.finish()
}
