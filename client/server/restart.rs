//! Restarts a stopped node, or tells the user how to restart it.

use raft_lab::types::NodeId;

/// Starts a node, and returns what happened in words.
pub type StartNode = Box<dyn Fn(NodeId) -> Result<String, String> + Send + Sync>;

/// Who can start a node again.
pub enum Restarter {
    /// This program started the nodes, so it can do it again.
    Supervisor(StartNode),
    /// A person with Docker.
    Docker,
    /// A person, with the program that started the nodes.
    Manual,
}

impl Restarter {
    /// Its name for the page, which shows either a button or the command to type.
    pub fn name(&self) -> &'static str {
        match self {
            Restarter::Supervisor(_) => "here",
            Restarter::Docker => "docker",
            Restarter::Manual => "by-hand",
        }
    }

    pub fn start(&self, node: NodeId) -> Result<String, String> {
        match self {
            Restarter::Supervisor(start) => start(node),
            Restarter::Docker => {
                Err(format!("this server cannot start containers; help: docker container start {node}"))
            }
            Restarter::Manual => Err(format!(
                "this server did not start the nodes; help: type `start {}` in the terminal of `client cluster`, or \
                 restart your `node` process",
                node.0
            )),
        }
    }
}
