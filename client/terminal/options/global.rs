//! The global options `--cluster` and `--timeout`. Every command receives them as [`Options`].

use std::time::Duration;

use raft_lab::settings::cluster::Cluster;

use crate::net::Config;
use crate::terminal::output::print_stderr;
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
}

impl Options {
    /// Returns the configuration for requests to the nodes. The reason for a long wait goes to standard error.
    pub fn net_config(&self) -> Config {
        let on_wait = |reason: &str| print_stderr(format_args!("client: {reason}\n"));
        Config { cluster: self.cluster.clone(), timeout: self.timeout, on_wait: Some(on_wait) }
    }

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
