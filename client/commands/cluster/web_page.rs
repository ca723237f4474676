//! Starts the web page of `client cluster`, which shows the nodes' log output and can restart a node.

use raft_lab::settings::cluster::Cluster;

use crate::server::nodes::BuiltinNodes;
use crate::server::restart::StartNodeFn;
use crate::server::{self, ClusterPage};
use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

pub enum WebPage {
    Served(ClusterPage),
    /// The nodes run without a web page. The help text shows `error` to the user.
    Unavailable {
        error: String,
    },
}

impl WebPage {
    /// Serves the page in background threads. They call `start_node` when the user restarts a node on the page.
    ///
    /// If the page cannot be served on the default ports, the result is [`WebPage::Unavailable`]. If the user has
    /// chosen the ports with `--http-base`, the same failure is an error.
    pub fn serve(cluster: &Cluster, arguments: &Arguments, start_node: StartNodeFn) -> Result<WebPage, Failure> {
        let uses_default_ports = !arguments.has("--http-base");
        match server::serve_cluster(cluster, arguments, start_node, BuiltinNodes::new(cluster)) {
            Ok(page) => Ok(WebPage::Served(page)),
            Err(Failure::Failed(error)) if uses_default_ports => Ok(WebPage::Unavailable { error }),
            Err(failure) => Err(failure),
        }
    }
}
