//! The definition of a subcommand, such as `append` in `client append hello`. Each command in `client/commands` is a
//! constant of the type [`Command`]. The command-line parser and the help pages read these definitions.

use raft_lab::settings::flags::Flag;

use super::arguments::Arguments;
use super::global::Options;
use crate::terminal::output::Failure;

/// The definition of a subcommand.
pub struct Command {
    /// The command's name followed by its arguments, such as `append TEXT…`.
    pub usage: &'static str,
    /// A one-line description for the list of commands.
    pub summary: &'static str,
    /// The text that `client COMMAND --help` prints after the usage line.
    pub help: &'static str,
    /// The command's flags, each with the name of its value if it takes one: `("--from", Some("INDEX"))`.
    pub flags: &'static [Flag],
    pub action: Action,
}

impl Command {
    /// Returns the first word of `usage`.
    pub fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }
}

/// Specifies which function handles a command, and which kind of cluster the command needs. If it needs a cluster and
/// the user has given no addresses, the client discovers them.
#[derive(Clone, Copy)]
pub enum Action {
    /// Needs a running cluster.
    WithCluster(Handler),
    /// Needs a cluster that may still be starting, as during `docker compose up`. Discovery waits for the first node.
    WaitForCluster(Handler),
    /// Needs no running cluster, so discovery is skipped. `--cluster` is still accepted. The environment variable
    /// `CLUSTER` is ignored, because the user may have set it for other commands.
    Standalone(Handler),
    /// Chooses the action based on the arguments.
    Dynamic(fn(&Arguments) -> Action),
    /// Prints the general help instead of running a handler.
    Help,
}

/// The function that runs a command.
pub(super) type Handler = fn(&Options, &Arguments) -> Result<(), Failure>;

/// The flags that every command accepts.
pub(super) const GLOBAL_FLAGS: [Flag; 3] =
    [("--cluster", Some("LIST")), ("--timeout", Some("SECONDS")), ("--help", None)];

/// Returns the global flags, followed by the flags of `commands`.
pub(super) fn accepted_flags(commands: &[&Command]) -> Vec<Flag> {
    let mut flags = GLOBAL_FLAGS.to_vec();
    for command in commands {
        flags.extend(command.flags);
    }
    flags
}
