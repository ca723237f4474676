//! The texts with which a running `client cluster` tells the user how to use the cluster.
//!
//! The parameter `page` is the cluster's web page, or the reason why it could not be served.

use std::env;
use std::path::Path;

use raft_lab::runs::OpenRun;
use raft_lab::settings::cluster::Cluster;

use super::config::ClusterConfig;
use crate::log_output::kept_runs::{self, LOCAL_RUNS_DIR};
use crate::server::ClusterPage;
use crate::terminal::runner::is_discoverable;
use crate::terminal::shell;

/// Returns the usage instructions, which are printed at startup and for the `help` command.
pub fn help_text(config: &ClusterConfig, page: &Result<ClusterPage, String>) -> String {
    let data_dir = config.data_dir.display();
    let mut lines = vec![format!("data in {data_dir}")];
    if let Some(OpenRun { run, .. }) = &config.run {
        if run.dir == config.data_dir {
            lines.push(format!("to continue with this data later, add --data-dir {data_dir} to this command"));
        }
        lines.push(format!("log output in {}; to check it, run {}", run.dir.display(), verify_command(&run.dir)));
    }

    lines.extend(example_commands(config));
    lines.push(format!("more commands: {}", more_commands(config).join(", ")));
    lines.push("commands to type here: stop 1, start 1, help, quit. Ctrl-C stops the cluster too".to_string());

    match page {
        Ok(page) => lines.push(format!("the page of this run, for a browser: {}", page.url_with_hint())),
        Err(error) => lines.push(format!("cannot serve the page: {error}")),
    }

    lines.join("\n") + "\n"
}

/// With `RUNS_DIR`, a plain `client verify` depends on that variable, which another terminal may lack.
fn verify_command(run_dir: &Path) -> String {
    if kept_runs::runs_dir() == Path::new(LOCAL_RUNS_DIR) {
        return "client verify in this directory".to_string();
    }
    format!("client verify {}", shell::quote_word(&run_dir.display().to_string()))
}

/// Returns a heading, and shell commands that the user can copy. For example:
///
/// ```text
/// to use the cluster, run in another terminal:
///   export CLUSTER=127.0.0.1:27001,127.0.0.1:27002
///   /usr/local/bin/client append "hello"
/// ```
fn example_commands(config: &ClusterConfig) -> Vec<String> {
    let program = match env::current_exe() {
        Ok(path) => shell::quote_program(&path.display().to_string()),
        Err(_) => "client".to_string(),
    };
    // The first command sets `CLUSTER`. It is optional if the nodes have addresses at which a client looks by default.
    let heading = if is_discoverable(&config.cluster) {
        "to use the cluster, run in another terminal (the first line is optional):"
    } else {
        "to use the cluster, run in another terminal:"
    };

    let mut lines = vec![heading.to_string()];
    lines.push(format!("  {}", cluster_variable_command(&config.cluster)));
    lines.push(format!("  {program} append \"hello\""));
    if config.allows_faults {
        lines.push(format!("  {program} fault 1 pause 5s"));
    }
    lines
}

/// Returns the shell command that sets the environment variable `CLUSTER` to the nodes' addresses.
fn cluster_variable_command(cluster: &Cluster) -> String {
    let addresses: Vec<&str> = cluster.members().map(|(_, address)| address).collect();
    let value = addresses.join(",");
    if cfg!(windows) { format!("$env:CLUSTER = \"{value}\"") } else { format!("export CLUSTER={value}") }
}

/// Returns further client commands to try. Of the fault injection commands, includes only those for which the cluster
/// has enough nodes.
fn more_commands(config: &ClusterConfig) -> Vec<&'static str> {
    let mut commands = vec!["log", "put", "get", "status", "watch"];
    if config.allows_faults {
        match config.cluster.size() {
            1 => commands.push("heal"),
            2 => commands.extend(["partition 1", "heal"]),
            _ => commands.extend(["partition 1", "heal", "split-vote"]),
        }
    }
    commands
}

/// Returns the text for the bottom row of the terminal.
pub fn footer(page: &Result<ClusterPage, String>) -> String {
    let commands = "commands: stop N, start N, help, quit";
    let Ok(page) = page else { return commands.to_string() };

    format!("page: {}  {commands}", page.url)
}
