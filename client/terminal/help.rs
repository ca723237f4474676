//! Formats the output of `client --help`, `client help all` and `client COMMAND --help`.

use raft_lab::program::DATA_FORMAT;

use crate::terminal::options::{Command, HelpPage};

/// A group of commands that `client help all` lists under one title.
pub struct Group {
    pub title: &'static str,
    pub commands: &'static [&'static Command],
}

const USAGE: &str = "Usage: client [OPTIONS] COMMAND [ARGS]";

const OPTIONS: &str = "Options:
  --cluster LIST      Node addresses in order: host:port,host:port,…
                      (default: the nodes of Compose or of `client cluster`)
  --timeout SECONDS   Give up after this time without progress (default 30)
  -V, --version       Print the version and the data format
";

const ENVIRONMENT: &str = "Environment:
  CLUSTER        Default for --cluster. The list can also have node numbers:
                 1=host:port,2=host:port,…
  CLUSTER_SIZE   Number of nodes; the client connects to node_1:1234,
                 node_2:1234, … (default: the size that the cluster reports)
  NO_COLOR       Disable colours if set

Exit codes:
  0   Success
  1   Failure. The message says whether a failed write may still be committed
  2   Usage error
  3   No result: `verify` or `exam` could not check everything
";

pub fn format_page(page: &HelpPage, groups: &[Group]) -> String {
    match page {
        HelpPage::Version => format!("client (raft-lab) {}, data format {DATA_FORMAT}\n", env!("CARGO_PKG_VERSION")),
        HelpPage::Overview => format_overview(groups),
        HelpPage::AllCommands => format_all_commands(groups),
        HelpPage::Command(command) => format!("Usage: client {}\n\n{}", command.usage, command.help),
    }
}

/// Lists only the first group of commands, so that the text fits an 80 × 24 terminal.
fn format_overview(groups: &[Group]) -> String {
    let commands: String = groups.iter().take(1).map(format_group).collect();
    format!(
        "The command-line client of raft-lab, a replicated log of strings.\n\n{USAGE}\n\n{commands}{OPTIONS}\n\
         Run `client COMMAND --help` for details, or `client help all` for all commands.\n"
    )
}

fn format_all_commands(groups: &[Group]) -> String {
    let commands: String = groups.iter().map(format_group).collect();
    format!("{USAGE}\n\n{commands}{OPTIONS}\n{ENVIRONMENT}\nRun `client COMMAND --help` for details.\n")
}

fn format_group(group: &Group) -> String {
    let format_row = |command: &&Command| format!("  {:<10}   {}\n", command.name(), command.summary);
    format!("{}:\n{}\n", group.title, group.commands.iter().map(format_row).collect::<String>())
}
