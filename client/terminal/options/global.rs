//! The global options `--cluster` and `--timeout`. Every command receives them as [`Options`].

use std::time::Duration;

use raft_lab::settings::cluster::Cluster;

use crate::terminal::runner::{self, Runner};

/// The default value of `--timeout`.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The global options, which apply to every command.
#[derive(Clone)]
pub struct Options {
    /// The addresses of the nodes.
    pub cluster: Cluster,
    /// How long to keep retrying without progress before giving up.
    pub timeout: Duration,
    pub audience: Audience,
}

/// The recipient of progress and error messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// A user at the command line. Progress messages are printed to standard error.
    Terminal,
    /// A client of the HTTP API. It receives no progress messages, and may have neither Docker nor a shell.
    Http,
}

impl Options {
    /// Returns the tool that started the nodes, which determines the commands that error messages suggest.
    pub fn runner(&self) -> Runner {
        Runner::infer(&self.cluster)
    }

    /// Returns the line that a user can type to run the client's subcommand `command` for this cluster, such as
    /// `docker exec lab client status`.
    pub fn client_command(&self, command: &str) -> String {
        runner::client_command(&self.cluster, command)
    }
}
