//! Adapts hints and error messages to the environment. Inside one of this project's Docker images, only mounted files
//! are visible, and suggested commands must use Docker. Any other container, such as a dev container, is treated as a
//! regular host.

use std::env;
use std::io::{self, ErrorKind};

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use super::shell::quoted_program_name;

/// The default hint for mounting the user's files. It suggests `docker compose run` rather than `docker run`, because
/// only the former joins the cluster's network, which some commands need.
const MOUNT_HINT: &str = "To mount the current directory: docker compose run --rm -v \"${PWD}:/w\" -w /w client …";
/// The hint for a permission error. On Linux, a mounted file belongs to its owner on the host, so the container's
/// default user may lack access to it. A rootless engine maps that owner to root.
const USER_HINT: &str = "On Linux, add -u \"$(id -u)\" after run --rm, or -u 0 with rootless Docker. SELinux also \
                         needs :z on the mount, which relabels the directory, so never use it on a home directory. \
                         See client/docs/troubleshooting.md";

/// Returns true inside this project's Docker images. `Dockerfile` and `client/exam/Dockerfile` set `RAFT_LAB_IMAGE`.
pub fn in_project_container() -> bool {
    env::var_os("RAFT_LAB_IMAGE").is_some()
}

/// The tool that started the nodes. It determines which commands the error messages suggest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runner {
    /// Docker Compose, which runs each node in a container.
    Compose,
    /// The command `client cluster`, which runs the nodes as local processes.
    ClientCluster,
}

impl Runner {
    /// Infers the runner from the addresses: `client cluster` uses loopback addresses, and Compose uses host names.
    pub fn infer(cluster: &Cluster) -> Runner {
        let is_loopback = |address: &str| address.starts_with("127.") || address.starts_with("localhost:");
        match cluster.members().all(|(_, address)| is_loopback(address)) {
            true => Runner::ClientCluster,
            false => Runner::Compose,
        }
    }

    /// Returns a phrase that tells the user how to start `nodes`.
    pub fn start_hint(self, nodes: &[NodeId]) -> String {
        self.action_hint("start", nodes)
    }

    /// Returns a phrase that tells the user how to start or stop `nodes`. `verb` is the command, such as `stop`.
    pub fn action_hint(self, verb: &str, nodes: &[NodeId]) -> String {
        match self {
            Runner::Compose => {
                let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
                format!("run `docker container {verb} {}`", names.join(" "))
            }
            Runner::ClientCluster => {
                let commands: Vec<String> = nodes.iter().map(|node| format!("`{verb} {}`", node.0)).collect();
                format!("type {} in the terminal of `client cluster`", commands.join(" and "))
            }
        }
    }

    /// Returns the full command line that runs the client's subcommand `command`.
    pub fn client_command(self, command: &str) -> String {
        match self {
            Runner::Compose => format!("docker exec lab client {command}"),
            Runner::ClientCluster => format!("{} {command}", quoted_program_name()),
        }
    }
}

/// Formats the error for a user-specified file or directory that cannot be opened. In a container, adds a hint.
pub fn explain_file_error(error: &io::Error) -> String {
    explain_file_error_with_hint(error, MOUNT_HINT)
}

/// Like [`explain_file_error`], but with a custom hint for mounting the files.
pub fn explain_file_error_with_hint(error: &io::Error, mount_hint: &str) -> String {
    match error.kind() {
        ErrorKind::NotFound if in_project_container() => {
            format!("{error}. This is a container, so it sees only mounted files. {mount_hint}")
        }
        ErrorKind::PermissionDenied if in_project_container() => format!("{error}. {USER_HINT}"),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_match_the_runner() {
        let hints = |list: &str| {
            let runner = Runner::infer(&Cluster::parse(list).unwrap_or_else(|error| panic!("{error}")));
            (runner.start_hint(&[NodeId(1), NodeId(3)]), runner.client_command("heal"))
        };
        let (start, heal) = hints("node_1:1234,node_2:1234,node_3:1234");
        assert_eq!([&*start, &heal], ["run `docker container start node_1 node_3`", "docker exec lab client heal"]);
        let (start, heal) = hints("127.0.0.1:26001,127.0.0.1:26002,127.0.0.1:26003");
        assert_eq!(
            [&*start, &heal],
            [
                "type `start 1` and `start 3` in the terminal of `client cluster`",
                &format!("{} heal", quoted_program_name())
            ]
        );
    }
}
