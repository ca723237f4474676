//! Restarts a stopped node, or tells the user how to restart it.

use raft_lab::types::NodeId;

/// Starts a node, and returns what happened in words.
pub type Start = Box<dyn Fn(NodeId) -> Result<String, String> + Send + Sync>;

/// Who can start a node again.
pub enum Revive {
    /// This program started the nodes, so it can do it again.
    Here(Start),
    /// A person with Docker.
    Docker,
    /// A person, with the program that started the nodes.
    ByHand,
}

impl Revive {
    /// Its name for the page, which shows either a button or the command to type.
    pub fn name(&self) -> &'static str {
        match self {
            Revive::Here(_) => "here",
            Revive::Docker => "docker",
            Revive::ByHand => "by-hand",
        }
    }

    pub fn start(&self, node: NodeId) -> Result<String, String> {
        match self {
            Revive::Here(start) => start(node),
            Revive::Docker => Err(format!("this server cannot start containers; help: docker container start {node}")),
            Revive::ByHand => Err(format!(
                "this server did not start the nodes; help: type `start {}` in the terminal of `client cluster`, or \
                 restart your `node` process",
                node.0
            )),
        }
    }
}
