//! `client scenario --keep DIR`: saves the log output of a scenario's nodes as `DIR/NAME/node_1.log`, and so on.
//!
//! The files are opened before the scenario runs, and written after it has ended.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{env, fs};

use raft_lab::text::TimeOfDay;
use raft_lab::types::NodeId;
use raft_lab::types::field::parse_node_id;

use crate::stories::scenario::narrator::Narrator;
use crate::stories::scenario::runnable_story::RunnableStory;
use crate::terminal::file::{OutputFile, OutputFileKind, WayOut};
use crate::terminal::output::Failure;
use crate::terminal::{container, shell};

/// The kind of file that `--keep` writes.
const LOG_FILE: OutputFileKind = OutputFileKind {
    flag: "--keep",
    description: "log output of client scenario",
    has_expected_format: is_log_output,
    in_container: WayOut::Mount,
};

/// Returns whether the text starts like a log line: with a time of day and a node name, as in `12:00:01.250 node_1 …`.
fn is_log_output(text: &str) -> bool {
    let mut words = text.split(' ');
    let Some(first_word) = words.next() else { return false };
    let Some(second_word) = words.next() else { return false };
    TimeOfDay::read(first_word).is_some() && parse_node_id(second_word).is_some()
}

/// The log files of one scenario.
pub struct LogFiles {
    directory: PathBuf,
    files: Vec<(NodeId, OutputFile)>,
}

impl LogFiles {
    /// Creates the scenario's directory in `keep_dir`, and checks that each node's file may be written.
    pub fn prepare(keep_dir: &Path, scenario: &RunnableStory) -> Result<LogFiles, Failure> {
        let directory = keep_dir.join(directory_name(scenario));
        if let Err(error) = fs::create_dir_all(&directory) {
            let path = directory.display();
            let reason = container::explain_file_error(&error);
            return Err(Failure::Failed(format!("--keep: cannot create the directory {path}: {reason}")));
        }

        let mut files = Vec::new();
        for node in (1..=scenario.size).map(NodeId) {
            let path = directory.join(format!("{node}.log"));
            let file = OutputFile::check(&LOG_FILE, &path)?;
            files.push((node, file));
        }
        Ok(LogFiles { directory, files })
    }

    /// Writes each node's log output to its file, and prints the commands with which the user can inspect the files.
    pub fn save(self, output_by_node: &BTreeMap<NodeId, String>, narrator: &Narrator) -> Result<(), Failure> {
        for (node, file) in self.files {
            let output = output_by_node.get(&node).map(String::as_str).unwrap_or_default();
            file.write(output)?;
        }
        print_inspection_commands(&self.directory, narrator)
    }
}

/// Returns the name of a built-in scenario, or the name of the scenario's file without its extension. A scenario from
/// standard input (`-`) is called `story`.
fn directory_name(scenario: &RunnableStory) -> &OsStr {
    match Path::new(&scenario.name).file_stem() {
        Some(stem) if stem != "-" => stem,
        _ => OsStr::new("story"),
    }
}

fn print_inspection_commands(directory: &Path, narrator: &Narrator) -> Result<(), Failure> {
    let file_pattern = shell::format_glob(&directory.to_string_lossy(), "node_*.log");
    narrator.print_paragraph("The log output is saved. To inspect it:")?;

    let program = match env::current_exe() {
        Ok(path) => shell::quote_program(&path.to_string_lossy()),
        Err(_) => "client".to_string(),
    };
    narrator.print_shell_command(&format!("{program} verify {file_pattern}"))?;
    narrator.print_shell_command(&format!("{program} columns {file_pattern}"))
}
