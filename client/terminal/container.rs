//! Adapts hints and error messages to running inside one of our Docker images, where only mounted files are visible and
//! suggested commands must use Docker. Any other container, such as a dev container, is treated as a regular host.

use std::env;
use std::io::{self, ErrorKind};

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use super::shell::this_program;

/// How to mount the user's files, for any command. Unlike `docker run`, it also connects to the cluster's network.
const MOUNT_HINT: &str = "To mount the current directory: docker compose run --rm -v \"${PWD}:/w\" -w /w client …";
/// On Linux a mounted file keeps its owner.
const USER_HINT: &str = "On Linux the container must run as your user: add -u \"$(id -u)\" after run --rm";

/// Does this program run in one of our images? `Dockerfile` and `client/exam/Dockerfile` set the variable.
pub fn in_container() -> bool {
    env::var_os("RAFT_LAB_IMAGE").is_some()
}

/// Who started the nodes. Error messages suggest commands that work there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runner {
    Compose,
    ClientCluster,
}

impl Runner {
    /// `client cluster` runs its nodes on loopback. Those of Compose have names.
    pub fn of(cluster: &Cluster) -> Runner {
        let is_loopback = |address: &str| address.starts_with("127.") || address.starts_with("localhost:");
        match cluster.members().all(|(_, address)| is_loopback(address)) {
            true => Runner::ClientCluster,
            false => Runner::Compose,
        }
    }

    /// How to start these nodes.
    pub fn start_hint(self, nodes: &[NodeId]) -> String {
        self.command("start", nodes)
    }

    /// An instruction to apply a verb such as `start` to these nodes, as part of a sentence.
    pub fn command(self, verb: &str, nodes: &[NodeId]) -> String {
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

    /// How to type this command of the client.
    pub fn client_command(self, command: &str) -> String {
        match self {
            Runner::Compose => format!("docker exec lab client {command}"),
            Runner::ClientCluster => format!("{} {command}", this_program()),
        }
    }
}

/// Why a file or folder that the user names cannot be opened.
pub fn explain_error(error: &io::Error) -> String {
    explain_error_with(error, MOUNT_HINT)
}

/// The same for a command whose files are mounted in another way.
pub fn explain_error_with(error: &io::Error, mount_hint: &str) -> String {
    match error.kind() {
        ErrorKind::NotFound if in_container() => {
            format!("{error}. This is a container, so it sees only mounted files. {mount_hint}")
        }
        ErrorKind::PermissionDenied if in_container() => format!("{error}. {USER_HINT}"),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_match_the_runner() {
        let hints = |list: &str| {
            let runner = Runner::of(&Cluster::parse(list).unwrap_or_else(|error| panic!("{error}")));
            (runner.start_hint(&[NodeId(1), NodeId(3)]), runner.client_command("heal"))
        };
        let (start, heal) = hints("node_1:1234,node_2:1234,node_3:1234");
        assert_eq!([&*start, &heal], ["run `docker container start node_1 node_3`", "docker exec lab client heal"]);
        let (start, heal) = hints("127.0.0.1:26001,127.0.0.1:26002,127.0.0.1:26003");
        assert_eq!(
            [&*start, &heal],
            ["type `start 1` and `start 3` in the terminal of `client cluster`", &format!("{} heal", this_program())]
        );
    }
}
