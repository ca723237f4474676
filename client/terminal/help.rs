//! Formats the output of `client --help`, `client help all` and `client COMMAND --help`, and of `--version`.

use raft_lab::program::DATA_FORMAT;
use raft_lab::settings;

use crate::terminal::options::{Command, HelpPage};

/// A group of commands that `client help all` lists under one title.
pub struct Group {
    pub title: &'static str,
    pub commands: &'static [&'static Command],
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

const USAGE: &str = "Usage: client [OPTIONS] COMMAND [ARGS]";

const OPTIONS: &str = "Options:
  --cluster LIST      Node addresses in order: host:port,host:port,…
                      (default: the nodes of Compose or of `client cluster`)
  --timeout SECONDS   Give up after this time without progress (default 30)
  -V, --version       Print the version and the data format
";

const ENVIRONMENT_AND_EXIT_CODES: &str = "Environment:
  CLUSTER        Default for --cluster. The list can also have node numbers:
                 1=host:port,2=host:port,…
  CLUSTER_SIZE   Number of nodes; the client connects to node_1:1234,
                 node_2:1234, … (default: the size that the cluster reports)
  NO_COLOR       Disable colours if set

Exit codes:
  0   Success
  1   Failure. The message says whether a failed write may still be committed
  2   Usage error
  3   No result: `verify` or `exam` could not check everything, or `export`
      could not tell whether it has the right writes
";

/// Returns the text of `page`. `groups` contains all commands of the client.
pub fn format_page(page: &HelpPage, groups: &[Group]) -> String {
    match page {
        HelpPage::Version => format!("client (raft-lab) {VERSION}, data format {DATA_FORMAT}\n"),
        HelpPage::Overview => format_overview(groups),
        HelpPage::AllCommands => format_all_commands(groups),
        HelpPage::Command(command) if command.name() == "node" => settings::node::help(),
        HelpPage::Command(command) => format!("Usage: client {}\n\n{}", command.usage, command.help),
    }
}

/// Lists only the first group of commands, so that the text fits an 80 × 24 terminal.
fn format_overview(groups: &[Group]) -> String {
    let commands = groups.first().map(format_group).unwrap_or_default();
    format!(
        "The command-line client of raft-lab, a replicated log of strings.\n\n\
         {USAGE}\n\n\
         {commands}{OPTIONS}\n\
         Run `client COMMAND --help` for details, or `client help all` for all commands.\n\
         New to Raft? Read the guide, client/docs/raft.md.\n"
    )
}

fn format_all_commands(groups: &[Group]) -> String {
    let commands: String = groups.iter().map(format_group).collect();
    format!("{USAGE}\n\n{commands}{OPTIONS}\n{ENVIRONMENT_AND_EXIT_CODES}\nRun `client COMMAND --help` for details.\n")
}

/// Returns the title, one row for each command, and an empty line.
fn format_group(group: &Group) -> String {
    let mut text = format!("{}:\n", group.title);
    for command in group.commands {
        text += &format!("  {:<10}   {}\n", command.name(), command.summary);
    }
    text.push('\n');
    text
}
