//! Restarts a stopped node when the user asks for it on the web page, or tells the user how to restart it.

use raft_lab::types::NodeId;

/// A callback that starts a node, and returns a message for the user: a confirmation, or an error.
pub type StartNodeFn = Box<dyn Fn(NodeId) -> Result<String, String> + Send + Sync>;

/// The way in which a stopped node is restarted.
pub enum Restarter {
    /// This process started the nodes, and restarts them with this callback.
    Supervisor(StartNodeFn),
    /// The user must restart the node's Docker container.
    Docker,
    /// Another program started the nodes, so the user must restart the node with that program.
    Manual,
}

impl Restarter {
    /// Returns the variant's name as sent to the web page. The page uses it to choose between showing a restart button
    /// and showing a command for the user to type.
    pub fn name(&self) -> &'static str {
        match self {
            Restarter::Supervisor(_) => "here",
            Restarter::Docker => "docker",
            Restarter::Manual => "by-hand",
        }
    }

    /// Returns a message for the user. If this process cannot start nodes, the error says what to do instead.
    pub fn start(&self, node: NodeId) -> Result<String, String> {
        match self {
            Restarter::Supervisor(start_node) => start_node(node),
            Restarter::Docker => {
                Err(format!("this server cannot start containers; help: docker container start {node}"))
            }
            Restarter::Manual => Err(format!("this server did not start the nodes; help: restart {node} yourself")),
        }
    }
}
