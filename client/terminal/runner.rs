//! Builds the commands that hints suggest. They depend on how the nodes run, which is inferred from their addresses.

use std::env;

use raft_lab::settings::cluster::Cluster;
use raft_lab::text::join_with_and;
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};

use super::container::in_project_container;
use super::shell::{quote_word, quoted_program_name};

/// The default port of node 1 of `client cluster`.
pub const FIRST_LOCAL_PORT: u16 = 26001;

/// The tool that started the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runner {
    /// Docker Compose, which runs each node in a container. The host names are `node_1`, `node_2`, and so on.
    Compose,
    /// The command `client cluster` with its default ports, which runs the nodes as local processes.
    ClientCluster,
    /// Either `client cluster --base-port` or the user: the nodes have neighbouring ports on this machine.
    Local,
    Other,
}

impl Runner {
    pub fn infer(cluster: &Cluster) -> Runner {
        let all_start_with =
            |hosts: &[&str]| cluster.members().all(|(_, at)| hosts.iter().any(|host| at.starts_with(host)));
        let ports = || cluster.members().map(|(node, _)| u64::from(cluster.port(node)));
        // The list may be incomplete, and in any order.
        let fits_base_port = |base| ports().all(|port| (base..base + MAX_CLUSTER_SIZE).contains(&port));
        match all_start_with(&["127.0.0.1:", "localhost:"]) {
            true if ports().eq((FIRST_LOCAL_PORT.into()..).take(ports().count())) => Runner::ClientCluster,
            true if ports().any(fits_base_port) => Runner::Local,
            _ if all_start_with(&["node_"]) => Runner::Compose,
            _ => Runner::Other,
        }
    }

    /// Returns a phrase that tells the user how to start `nodes`.
    pub fn start_hint(self, nodes: &[NodeId]) -> String {
        self.action_hint("start", nodes)
    }

    /// Returns a phrase that tells the user how to start or stop `nodes`. `verb` is the command, such as `stop`.
    pub fn action_hint(self, verb: &str, nodes: &[NodeId]) -> String {
        let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
        let commands = Vec::from_iter(nodes.iter().map(|node| format!("`{verb} {}`", node.0))).join(" and ");
        match self {
            Runner::Compose => format!("run `docker container {verb} {}`", names.join(" ")),
            Runner::ClientCluster => format!("type {commands} in the terminal of `client cluster`"),
            Runner::Local => format!("{verb} {} (with `client cluster`, type {commands} there)", join_with_and(nodes)),
            Runner::Other => format!("{verb} {}", join_with_and(nodes)),
        }
    }
}

/// Returns true if `cluster` uses the default local ports, so that other clients can find it without `--cluster`.
/// Always returns false in a container, where discovery does not try these ports.
pub fn is_discoverable(cluster: &Cluster) -> bool {
    Runner::infer(cluster) == Runner::ClientCluster && !in_project_container()
}

/// Returns the command line that runs the client's subcommand `command` for `cluster`. It has the option `--cluster`
/// unless the client would use the same addresses without it.
pub fn client_command(cluster: &Cluster, command: &str) -> String {
    let (program, is_default) = match (Runner::infer(cluster), env::var("CLUSTER").unwrap_or_default().as_str()) {
        (Runner::Compose, _) => {
            ("docker exec lab client".into(), Cluster::of_size(cluster.size()).as_ref() == Ok(cluster))
        }
        (_, "") => (quoted_program_name(), is_discoverable(cluster)),
        (_, list) => (quoted_program_name(), Cluster::parse(list).as_ref() == Ok(cluster)),
    };
    let list = quote_word(&Vec::from_iter(cluster.members().map(|(_, address)| address)).join(","));
    if is_default { format!("{program} {command}") } else { format!("{program} --cluster {list} {command}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_hint_names_only_tools_that_may_run_the_nodes() {
        for (list, expected) in [
            ("node_1:1234,node_2:1234", "run `docker container start node_1 node_2`"),
            ("127.0.0.1:26001,127.0.0.1:26002", "type `start 1` and `start 2` in the terminal of `client cluster`"),
            (
                "localhost:7002,127.0.0.1:7001",
                "start node_1 and node_2 (with `client cluster`, type `start 1` and `start 2` there)",
            ),
            ("127.0.0.1:26001,127.0.0.1:26010", "start node_1 and node_2"),
            ("127.0.0.1:26001,127.0.0.2:26002", "start node_1 and node_2"),
            ("a.example:1234,b.example:1234", "start node_1 and node_2"),
        ] {
            assert_eq!(Runner::infer(&Cluster::parse(list).unwrap()).start_hint(&[NodeId(1), NodeId(2)]), expected);
        }
    }

    #[test]
    fn command_for_compose_keeps_other_addresses() {
        let heal = |list| client_command(&Cluster::parse(list).unwrap(), "heal");
        assert_eq!(heal("node_1:1234,node_2:1234,node_3:1234"), "docker exec lab client heal");
        assert_eq!(heal("node_1:7,node_2:7"), "docker exec lab client --cluster 'node_1:7,node_2:7' heal");
    }
}
