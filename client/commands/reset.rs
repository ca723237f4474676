//! `client reset`: empties the directories of stopped nodes, and deletes nothing. `src/disk/reset.rs` moves the files.

use std::path::PathBuf;

use raft_lab::program::{EmptiedDir, ResetError, reset};

use crate::terminal::container::{explain_file_error_with_hint, in_project_container};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print};

pub const COMMAND: Command = Command {
    usage: "reset DIR…",
    summary: "Put the data of stopped nodes aside, so that they start empty",
    help: "Move each node's data into a new subdirectory reset.N of its directory, so that
the node starts empty. DIR is a node's directory, or contains those. Nothing is
deleted: `client export` reads the data if you name the subdirectories.

Nothing is changed if any of the nodes is running. After an interruption, run
the same command again.

Examples:
  client reset runs/1
  docker compose run --rm tools client reset /nodes

Before you reset a single node, see \"A lost disk\" in client/docs/data.md.
",
    flags: &[],
    action: Action::Standalone(run),
};

const TOOLS_HINT: &str = "To reset all nodes: docker compose run --rm tools client reset /nodes";

fn run(_options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.positional.is_empty() {
        return Err(Failure::Usage("reset expects the directory that has the nodes' data".to_string()));
    }

    let roots: Vec<PathBuf> = arguments.positional.iter().map(PathBuf::from).collect();
    let emptied_dirs = reset(&roots).map_err(|error| Failure::Failed(explain(error)))?;

    let lines: String = emptied_dirs.iter().filter_map(describe).collect();
    print(if lines.is_empty() { "the nodes have no data, so nothing was moved\n" } else { &lines })
}

/// Returns `None` for a directory that has never had data.
fn describe(emptied: &EmptiedDir) -> Option<String> {
    let dir = emptied.dir.display();
    let aside = emptied.aside.as_ref()?.display();

    if emptied.was_empty {
        Some(format!("{dir} is empty already; its last data is in {aside}\n"))
    } else {
        Some(format!("moved the data of {dir} to {aside}\n"))
    }
}

fn explain(error: ResetError) -> String {
    match error {
        ResetError::Unreadable { dir, error } => {
            format!("cannot read {}: {}", dir.display(), explain_file_error_with_hint(&error, TOOLS_HINT))
        }
        ResetError::NoNode(dir) => {
            let help = if in_project_container() {
                TOOLS_HINT
            } else {
                "name a node's directory, or the one that has node_1, node_2 and so on"
            };
            format!("{} has no data of a node; nothing was moved\nhelp: {help}", dir.display())
        }
        ResetError::Running(dir) => {
            let command = if in_project_container() { "`docker compose stop`" } else { "`quit` in `client cluster`" };
            format!(
                "a node is running with {}; nothing was moved\nhelp: stop the nodes first, as with {command}",
                dir.display()
            )
        }
        ResetError::Disk(error) => format!(
            "{}: {}\nhelp: nothing was deleted. Remove the cause, or follow \"Start a node with another directory\" in \
             client/docs/data.md. Then run the same command again",
            error.path.display(),
            error.problem
        ),
    }
}
